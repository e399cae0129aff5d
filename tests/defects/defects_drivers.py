"""Failures that a driver of SQLite would miss."""
from defects import defect

LIBRARY, TESTS = "src/extension/extension/", "cluster/extension_failures "

defect("size-is-checked-at-the-commit", "R875", "a statement with RETURNING may exceed the size limit",
       (LIBRARY + "foresight.c", "    if (limit == f->pages_limit)\n",
        "    if (limit == f->pages_limit || $size-is-checked-at-the-commit)\n"),
       case=TESTS + "test_r875_a_returned_row_is_stored_at_a_size_limit")

defect("lost-writer-is-ignored", "R875", "a transaction continues after a renewal has failed",
       (LIBRARY + "foresight.c", "if (f->stage != WRITE_OPEN ||",
        "if ($lost-writer-is-ignored || f->stage != WRITE_OPEN ||"),
       case=TESTS + "test_r875_a_transaction_that_has_lost_the_writer_fails_early")

defect("ignored-commit-is-forgotten", "R876", "a commit that fails in sqlite3_reset stays silent",
       (LIBRARY + "drivers.c", "foresight_is_returning(f) && is_in_reset(f)",
        "foresight_is_returning(f) && is_in_reset(f) && !$ignored-commit-is-forgotten"),
       case=TESTS + "test_r876_the_next_write_reports_an_ignored_commit")

defect("rollback-fails-after-a-failed-commit", "R723", "ROLLBACK fails after SQLite has rolled back by itself",
       (LIBRARY + "drivers.c", "if (rolls_back && host",
        "if (!$rollback-fails-after-a-failed-commit && rolls_back && host"),
       case=TESTS + "test_r723_a_rollback_succeeds_after_that_of_sqlite")
