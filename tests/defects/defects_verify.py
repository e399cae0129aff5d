"""Seeded defects of the scrub, and of the verification of backups and copies."""
from defects import defect

defect("scrub-without-digest", "R64", "the scrub does not recompute the digest from the rows",
       ("src/storage/inspect/scrub.c", "return end_reading(&g, store_verify_rows(&g.r));",
        "return end_reading(&g, $scrub-without-digest ? 0 : store_verify_rows(&g.r));"),
       case="test_store test_scrub_finds_a_lost_write")

defect("scrub-ignores-wal", "R65", "the scrub keeps its pace however much the write-ahead log grows",
       ("src/storage/inspect/scrub.c", "if (bytes <= g->wal_bytes_before)",
        "if ($scrub-ignores-wal || bytes <= g->wal_bytes_before)"),
       case="test_store test_scrub_bounds_the_wal")

defect("canceled-scrub-is-damage", "R65", "a read that was canceled is reported as SQLite describes it",
       ("src/storage/inspect/scrub.c", "if (g->stop != 0 && err != 0)",
        "if (!$canceled-scrub-is-damage && g->stop != 0 && err != 0)"),
       case="test_store test_canceled_scrub_is_not_damage")

defect("scrub-holds-for-pages", "R787", "the scrub keeps its hold while it verifies the pages",
       ("src/storage/inspect/scrub.c", "    hold_end_transaction(h);",
        "    if (!$scrub-holds-for-pages)\n        hold_end_transaction(h);"),
       case="test_store test_wal_is_reset_while_pages_are_checked")

defect("backup-not-verified", "R66", "the digest of a backup is not compared with its rows",
       ("src/storage/inspect/scrub.c", "    if (err == 0)\n        err = hf_store_check_rows(h, t, why, why_size);",
        "    if (err == 0 && !$backup-not-verified)\n        err = hf_store_check_rows(h, t, why, why_size);"),
       case="test_store test_copy_of_a_damaged_database_is_refused")

defect("refused-copy-ignored", "R66", "the source of a refused copy does not verify its database",
       ("src/shard/snapshot/local_copy.c", "c->wants.is_verified = s->is_doubted;",
        "c->wants.is_verified = s->is_doubted = s->is_doubted && !$refused-copy-ignored;"),
       case="unit_snapshot test_refused_copy_makes_the_source_verify_itself")
