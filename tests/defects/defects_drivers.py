"""Failures that a driver of SQLite would miss."""
from defects import defect

LIBRARY, TESTS = "src/extension/extension/", "cluster/extension_failures "

defect("lost-writer-is-ignored", "R875", "a transaction continues after a renewal has failed",
       (LIBRARY + "foresight.c", "if (f->stage != WRITE_OPEN ||",
        "if ($lost-writer-is-ignored || f->stage != WRITE_OPEN ||"),
       case=TESTS + "test_r875_a_transaction_that_has_lost_the_writer_fails_early")

defect("row-precedes-the-commit", "R875", "a statement with RETURNING commits in sqlite3_reset",
       (LIBRARY + "returning.c", "    if (f->stage == WRITE_OPEN &&",
        "    if (!$row-precedes-the-commit && f->stage == WRITE_OPEN &&"),
       case=TESTS + "test_r875_the_first_row_follows_the_commit")

defect("blob-commits-alone", "R876", "a blob may be written outside a transaction",
       (LIBRARY + "returning.c", "if (level == SQLITE_LOCK_SHARED || (api",
        "if ($blob-commits-alone || level == SQLITE_LOCK_SHARED || (api"),
       case=TESTS + "test_r876_a_blob_is_written_only_in_a_transaction")

defect("rollback-fails-after-a-failed-commit", "R723", "ROLLBACK fails after SQLite has rolled back by itself",
       (LIBRARY + "drivers.c", "if (rolls_back && host",
        "if (!$rollback-fails-after-a-failed-commit && rolls_back && host"),
       case=TESTS + "test_r723_a_rollback_succeeds_after_that_of_sqlite")
