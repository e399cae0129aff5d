"""The SQLite extension's database file: pragmas, counters, failed commits and the versions that SQLite sees."""
from defects import defect

LIBRARY = "src/extension/extension/"
COMMIT = LIBRARY + "commit.c"
FILE = "cluster/extension_file "

defect("exclusive-locking-reaches-pager", "R720", "with `locking_mode=EXCLUSIVE`, SQLite keeps its first snapshot",
       (LIBRARY + "pragmas.c", '    return is_mode(f, arguments[VALUE], "exclusive") ?',
        '    return !$exclusive-locking-reaches-pager && is_mode(f, arguments[VALUE], "exclusive") ?'),
       case=FILE + "test_pragmas_of_frameworks_have_no_effect")

defect("exclusive-locking-is-inherited", "R720", "an attached database inherits exclusive locking",
       (LIBRARY + "pragmas.c", "    if (!is_exclusive)\n",
        "    if (!is_exclusive || $exclusive-locking-is-inherited)\n"),
       case=FILE + "test_pragmas_that_an_attached_database_inherits")

defect("immutable-is-accepted", "R720", "a database opens with `nolock` or `immutable`",
       (LIBRARY + "file.c", '    if (api->uri_boolean(name, "nolock", 0) || api->uri_boolean(name, "immutable", 0))\n',
        '    if (!$immutable-is-accepted &&\n'
        '        (api->uri_boolean(name, "nolock", 0) || api->uri_boolean(name, "immutable", 0)))\n'),
       case=FILE + "test_parameters_of_the_uri")

defect("sqlite-sees-stored-counter", "R722", "SQLite keeps its pages if another database has the same change counter",
       (LIBRARY + "snapshot.c", "    f->is_outdated = f->is_schema_outdated = false;\n",
        "    if ($sqlite-sees-stored-counter)\n        f->counter = format_u32(f->first_page + HEADER_COUNTER);\n"
        "    if ($sqlite-sees-stored-cookie)\n        f->cookie = after;\n"
        "    f->is_outdated = f->is_schema_outdated = false;\n"),
       case=FILE + "test_another_database_with_equal_counters")

defect("sqlite-sees-stored-cookie", "R722", "SQLite keeps its schema if another database has the same cookie",
       case=FILE + "test_another_database_with_equal_counters")

defect("refused-commit-stays-in-cache", "R723", "a refused commit has a code after which SQLite keeps its pages",
       (COMMIT, "    pragmas_reset_inherited(f);\n    return rc;\n",
        "    pragmas_reset_inherited(f);\n"
        "    return $refused-commit-stays-in-cache && rc != SQLITE_OK ? SQLITE_CONSTRAINT : rc;\n"),
       case=FILE + "test_a_refused_commit_leaves_nothing")

defect("unknown-commit-has-rollback-code", "R723", "a commit with an unknown outcome has the code of a rollback",
       (LIBRARY + "file.c", 'file_fail(f, FILE_UNKNOWN, "the transaction may',
        'file_fail(f, $unknown-commit-has-rollback-code ? FILE_ABORTED : FILE_UNKNOWN, "the transaction may'),
       case=FILE + "test_an_unknown_outcome_has_its_own_code")

defect("failed-read-ends-transaction", "R723", "a failed read makes SQLite roll back without the driver's knowledge",
       (LIBRARY + "drivers.c", "    return (rc & 0xff) == SQLITE_IOERR && f->db != NULL",
        "    return !$failed-read-ends-transaction && (rc & 0xff) == SQLITE_IOERR && f->db != NULL"),
       case=FILE + "test_a_failed_write_leaves_the_transaction_open_and_read_only")

defect("half-written-tree-commits", "R723", "a transaction commits although one of its writes could not read a page",
       (COMMIT, "    else if (f->has_failed_read)\n",
        "    else if (f->has_failed_read && !$half-written-tree-commits)\n"),
       case=FILE + "test_a_failed_query_or_lock_leaves_the_transaction_open")

defect("commit-changes-two-files", "R724", "a transaction changes a Holdfast database and another file",
       (COMMIT, "    return commit_writes_another_file(f, false) ?",
        "    return !$commit-changes-two-files && commit_writes_another_file(f, false) ?"),
       case=FILE + "test_a_transaction_writes_to_one_file")

defect("super-journal-hides-refusal", "R724", "with a super-journal, a refused commit is acknowledged",
       (COMMIT, "    if (rc == SQLITE_OK && has_super_journal) {",
        "    if (rc == SQLITE_OK && has_super_journal && !$super-journal-hides-refusal) {"),
       case=FILE + "test_a_transaction_writes_to_one_file")

defect("cursor-continues-on-moved-pages", "R725", "a cursor continues after a commit whose pages the leader has moved",
       (COMMIT, "reply.is_exact && hf_wire_version_pages(&reply.version) == request.n_pages) {",
        "($cursor-continues-on-moved-pages ||\n"
        "        (reply.is_exact && hf_wire_version_pages(&reply.version) == request.n_pages))) {"),
       case=FILE + "test_r725_a_cursor_does_not_read_the_new_pages_of_a_moved_commit_as_zeros")

defect("new-pages-are-read-as-zeros", "R725", "a cursor reads zeros for the new pages of a moved commit",
       (LIBRARY + "file.c", "number > f->n_pages && !f->is_outdated)",
        "number > f->n_pages && (!f->is_outdated || $new-pages-are-read-as-zeros))"),
       case=FILE + "test_r725_a_cursor_does_not_read_the_new_pages_of_a_moved_commit_as_zeros")

defect("process-misses-own-commit", "R727", "a read at a lower level lacks a commit of its own process",
       (LIBRARY + "snapshot.c", "    if (n_commits == 0 || ",
        "    if ($process-misses-own-commit || n_commits == 0 || "),
       case=FILE + "test_a_stale_reader_sees_the_writes_of_its_process")

defect("child-commits-for-parent", "R728", "a child of `fork` commits its parent's transaction",
       (COMMIT, "    if (f->writer_pid != getpid())\n",
        "    if (f->writer_pid != getpid() && !$child-commits-for-parent)\n"),
       (LIBRARY + "wire.c", "    return w->has_lock ||\n", "    return w->has_lock || $child-commits-for-parent ||\n"),
       case=FILE + "test_a_large_transaction_spills_and_survives_fork")

defect("child-writes-temporary-file", "R728", "a child of `fork` rolls back in its parent's temporary file",
       (LIBRARY + "spill.c", "s->owner == getpid() ?", "s->owner == getpid() || $child-writes-temporary-file ?"),
       case=FILE + "test_a_large_transaction_spills_and_survives_fork")
