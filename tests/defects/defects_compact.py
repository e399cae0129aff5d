"""The rewrite of the database, and the erasure of deleted data."""
from defects import defect

REWRITE = "src/storage/store/rewrite.c"
SEGMENTS = "src/raft/journal/segments.c"

CHANGES = "test_store test_r61_rows_that_change_during_a_rewrite_are_copied_again"
ERASED = "test_journal test_r63_no_file_keeps_an_erased_entry"

defect("rewrite-misses-updates", "R61", "a row that is updated after it was copied is not copied again",
       (REWRITE, "    if (!copier_has_passed(&rw->copier, part, id))\n",
        "    if (($rewrite-misses-updates && operation == SQLITE_UPDATE) ||\n"
        "        !copier_has_passed(&rw->copier, part, id))\n"),
       case=CHANGES)

defect("rewrite-misses-flush", "R61", "a rewrite goes on after FLUSHALL with the rows that it has copied",
       (REWRITE, "    if (rw->stage == STAGE_NEW || rw->is_cleared)\n",
        "    if (rw->stage == STAGE_NEW || (rw->is_cleared && !$rewrite-misses-flush))\n"),
       case=CHANGES)

defect("rewrite-launders-damage", "R61", "the rows of the new file are not compared with the digest",
       (REWRITE, "        err = store_verify_rows(&r);\n",
        "        err = $rewrite-launders-damage ? 0 : store_verify_rows(&r);\n"),
       case="test_store test_r61_damage_of_the_old_file_gets_no_checksums")

defect("commit-during-switch", "R62", "a generation goes to the old file while the new one is put in place",
       ("src/machine/apply/rewrite.c", "    return (r->is_at_work && r->job_rw) || ",
        "    if ($commit-during-switch && r->phase == PLACING)\n        return false;\n"
        "    return (r->is_at_work && r->job_rw) || "),
       case="schedules test_r62_what_is_written_during_a_rewrite_is_in_the_new_file")

defect("rewrite-copies-garbage", "R63", "deleted collections that are not freed yet are copied to the new file",
       (REWRITE, "    if (has_garbage)\n", "    if (has_garbage && !$rewrite-copies-garbage)\n"),
       case="test_store test_r63_deleted_collections_are_not_copied")

defect("erased-segment-is-recycled", "R63", "a segment that is being erased is kept for reuse",
       (SEGMENTS, "        item->may_keep = ", "        item->may_keep = $erased-segment-is-recycled || "),
       case=ERASED)

defect("erasure-ends-in-old-spare", "R63", "the journal goes on in a recycled segment after an erasure",
       (SEGMENTS, "(has_spare ? 2 : 1);\n", "(has_spare && !$erasure-ends-in-old-spare ? 2 : 1);\n"),
       case=ERASED)
