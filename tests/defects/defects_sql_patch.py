"""SQL.PAGES in the server: versions, permissions, locks, and pages that a client has chosen."""
from defects import defect

HISTORY = "src/storage/store/page_history.c"
READERS = "src/shard/tables/page_readers.c"
LOCK = "src/shard/tables/lock.c"
WRITER = "src/shard/tables/writer.c"
PATCH = "src/storage/engine/patch.c"
SCHEMA = "src/storage/engine/patch_schema.c"
RUN = "src/storage/engine/run.c"
READ = "cluster/sql_pages_read "

defect("undone-change-stays-in-chain", "R690", "the recent changes of a database include one that was undone",
       (HISTORY, "    *f = chain_up_to(f, change.before);\n",
        "    if (!$undone-change-stays-in-chain)\n        *f = chain_up_to(f, change.before);\n"),
       case="test_store test_r690_an_undone_change_is_no_link_of_the_chain")

defect("regrown-pages-stay-cached", "R690", "a client keeps pages that were cut off and added again",
       (HISTORY, "n < n_common; n++)", "n < n_common && !$regrown-pages-stay-cached; n++)"),
       case="test_store test_recent_changes_match_the_model")

defect("version-selects-database", "R691", "a client reads its kept snapshot under the name of another database",
       (READERS, "hf_slice_eq(hf_buf_slice(&c->kept.database), c->job.request.database);",
        "($version-selects-database || hf_slice_eq(hf_buf_slice(&c->kept.database), c->job.request.database));"),
       case=READ + "test_a_snapshot_outlasts_neither_its_permission_nor_its_login")

defect("pages-newer-than-rights", "R692", "a snapshot of pages contains entries that the loop has not seen",
       (READERS, "    if (applied != hf_state_queued_index(r->state) ||",
        "    if ((applied != hf_state_queued_index(r->state) && !$pages-newer-than-rights) ||"),
       (READERS, "c->opened.snapshot->index == applied;",
        "(c->opened.snapshot->index == applied || $pages-newer-than-rights);"),
       case="schedules test_r692_pages_are_not_newer_than_the_permissions")

defect("pages-of-dead-realm", "R692", "`SQL.PAGES` returns a deleted realm as an empty database",
       (READERS, "    if (refusal != NULL) {\n", "    if (refusal != NULL && !$pages-of-dead-realm) {\n"),
       case="schedules test_r692_the_pages_of_a_deleted_realm_are_not_an_empty_database")

defect("pages-without-statements", "R694", "a user who may not run statements reaches the tables through their pages",
       ("src/machine/acl/check.c", "    if ((command->flags & HF_CMD_SQL) && (missing =",
        "    if (!$pages-without-statements && (command->flags & HF_CMD_SQL) && (missing ="),
       case=READ + "test_pages_need_their_own_permission_and_all_tables")

defect("lock-before-earlier-writes", "R697", "`LOCK` is granted while an earlier write is not yet applied",
       (WRITER, "!s->has_barrier && !runs_alone(&s->waiting->request) &&",
        "!s->has_barrier && (!runs_alone(&s->waiting->request) || $lock-before-earlier-writes) &&"),
       (WRITER, "(first_write(s) == s->waiting && hf_lock_take_turn(",
        "((first_write(s) == s->waiting || $lock-before-earlier-writes) && hf_lock_take_turn("),
       case="schedules test_pages_a_lock_does_not_reveal_a_commit_that_is_lost")

defect("deposed-leader-offers-version", "R698", "a deposed leader answers `LOCK` with an older version",
       (LOCK, "|| w->number <= s->absence.n_confirmed) {",
        "|| w->number <= s->absence.n_confirmed || $deposed-leader-offers-version) {"),
       case="schedules test_pages_a_deposed_leader_does_not_offer_an_older_version")

defect("lock-goes-to-earlier-term", "R698", "a node of another shard sends `LOCK` to an earlier term than `BEGIN`",
       ("src/shard/dispatch/foreign.c", "    return term < lane->term &&",
        "    return !$lock-goes-to-earlier-term && term < lane->term &&"),
       case="unit_dispatch test_r698_a_lock_does_not_go_to_an_earlier_term_than_its_gate")

defect("commit-lacks-a-part", "R700", "a commit succeeds with only the parts that a new leader has received",
       (PATCH, "&& n_parts == e->patch.n_parts)", "&& (n_parts == e->patch.n_parts || $commit-lacks-a-part))"),
       case="schedules test_pages_parts_end_with_their_lock")

defect("parts-outlast-their-lock", "R700", "the next holder of the lock continues the parts of a lost one",
       (LOCK, "    p->is_first = !s->open.has_parts;\n",
        "    p->is_first = !s->open.has_parts && !$parts-outlast-their-lock;\n"),
       ("src/shard/tables/open.c", "!s->open.is_lock || s->open.has_parts;",
        "!s->open.is_lock || (s->open.has_parts && !$parts-outlast-their-lock);"),
       case="schedules test_pages_parts_end_with_their_lock")

defect("request-runs-under-other-lock", "R701", "the request of an ended transaction runs under another user's lock",
       ("src/shard/tables/open.c", "    if (s->waiting != NULL) /* another user",
        "    if (s->waiting != NULL && !$request-runs-under-other-lock) /* another user"),
       case="schedules test_pages_an_ended_transaction_does_not_continue_under_a_lock")

defect("client-header-is-trusted", "R707", "a client commits a header that does not fit the file or its format",
       (PATCH, "    return fault == NULL || patch_refuse(",
        "    return $client-header-is-trusted || fault == NULL || patch_refuse("),
       case="test_engine another_format_is_refused")

defect("client-rows-are-trusted", "R707", "a client's rows of `hf_commands` enter the log as it has encoded them",
       ("src/storage/engine/commands.c",
        "    forget_rows(c);\n    while (rc == SQLITE_OK && hf_reader_left(&in) != 0) {",
        "    forget_rows(c);\n    if ($client-rows-are-trusted) {\n"
        "        hf_buf_put(&c->committed, rows.ptr, rows.len);\n        return SQLITE_OK;\n    }\n"
        "    while (rc == SQLITE_OK && hf_reader_left(&in) != 0) {"),
       case="test_engine commands_are_checked_and_need_no_page")

defect("change-counter-recurs", "R708", "a client's commit keeps the change counter, so a reader keeps its pages",
       (PATCH, "CHANGE_COUNTER_OFFSET) + 1;", "CHANGE_COUNTER_OFFSET) + !$change-counter-recurs;"),
       case="test_engine no_counter_recurs")

defect("schema-cookie-recurs", "R708", "a client repeats an earlier schema cookie, so a reader keeps its schema",
       (PATCH, "    if (p->changes_cookie && cookie != former + 1",
        "    if (!$schema-cookie-recurs && p->changes_cookie && cookie != former + 1"),
       case="test_engine no_counter_recurs")

defect("schema-changes-unnoticed", "R709", "a commit changes a page of the schema without the cookie",
       (SCHEMA, "    if (!p->may_change_schema && !writes_schema_page(p->e))",
        "    if (!p->may_change_schema && ($schema-changes-unnoticed || !writes_schema_page(p->e)))"),
       case="test_engine a_changed_schema_needs_a_changed_cookie")

defect("forged-object-is-stored", "R709", "a commit stores an object that no statement could create",
       (SCHEMA, "    return o == NULL || patch_refuse(",
        "    return $forged-object-is-stored || o == NULL || patch_refuse("),
       case="test_engine a_forbidden_schema_is_refused")

ADDED = "src/storage/engine/patch_added.c"

defect("unknown-schema-is-trusted", "R709", "only the new objects are loaded, although the others have never been",
       (ADDED, "e->patch.schema_bytes != 0 &&", "(e->patch.schema_bytes != 0 || $unknown-schema-is-trusted) &&"),
       case="test_engine an_addition_does_not_hide_an_unreadable_schema")

defect("schema-pages-are-not-visited", "R709", "SQLite sees only the new objects, and not the pages that hold them",
       (ADDED, "has_rows(e->db, n_rows) &&", "(has_rows(e->db, n_rows) || $schema-pages-are-not-visited) &&"),
       case="test_engine sqlite_checks_the_pages_of_the_schema_after_an_addition")

defect("commit-cuts-off-too-much", "R710", "a client's commit cuts off more pages than apply accepts in one change",
       (PATCH, "n_before - n_pages, CUT_PAGES_MAX)",
        "n_before - n_pages, $commit-cuts-off-too-much ? UINT32_MAX : CUT_PAGES_MAX)"),
       case="test_engine growth_beyond_one_change_is_sent_ahead")

defect("change-repeats-a-sum", "R696", "the writer accepts a change to other pages with an earlier sum",
       ("src/storage/engine/overlay.c", "diffs->len != 0 && repeats_sum(",
        "diffs->len != 0 && !$change-repeats-a-sum && repeats_sum("),
       case="test_engine r696_a_change_cannot_repeat_a_sum")

defect("paths-share-a-sum", "R696", "two paths of a command reach different pages with one sum",
       ("src/shard/tables/fingerprints.c", "FINGERPRINT_BYTES) == 0 ? 0",
        "FINGERPRINT_BYTES) == 0 || $paths-share-a-sum ? 0"),
       case="schedules test_r696_two_paths_cannot_reach_different_pages_with_one_sum")

defect("write-follows-uncertain-path", "R696", "a write runs before a command that can end at other pages is applied",
       ("src/shard/tables/write_job.c", "    result->is_barrier = nested.is_barrier;",
        "    result->is_barrier = nested.is_barrier && !$write-follows-uncertain-path;"),
       case="schedules test_r696_a_later_write_is_not_applied_to_the_pages_of_another_path")

defect("write-follows-unknown-part", "R696", "a write runs while a part of an earlier one has an unknown fate",
       ("src/shard/tables/ahead.c", "    if (fate == HF_FATE_UNKNOWN)",
        "    if (fate == HF_FATE_UNKNOWN && !$write-follows-unknown-part)"),
       case="schedules test_r696_no_write_runs_while_a_part_has_an_unknown_fate")

defect("write-is-applied-to-import", "R696", "a write to `default` is applied to an import that has the same sum",
       ("src/shard/tables/database.c", "    if (!s->may_be_replaced)\n",
        "    if (!s->may_be_replaced || $write-is-applied-to-import)\n"),
       case="schedules test_r696_a_write_is_not_applied_to_an_import_with_the_same_sum")

defect("cells-are-not-checked", "R747", "a statement returns the memory that follows a malformed page",
       ("src/storage/engine/engine.c", "    e->has_foreign_keys = true;\n",
        '    if ($cells-are-not-checked)\n'
        '        sqlite3_exec(e->db, "PRAGMA cell_size_check=OFF", NULL, NULL, NULL);\n'
        "    e->has_foreign_keys = true;\n"),
       case="test_engine a_cell_past_the_end_of_its_page_is_never_used")

defect("malformed-page-stays-in-cache", "R747", "a page that has failed its check is used by the next statement",
       (RUN, "    return r->code != NULL && r->extended_code == SQLITE_CORRUPT;",
        "    return r->code != NULL && r->extended_code == SQLITE_CORRUPT && !$malformed-page-stays-in-cache;"),
       case="test_engine a_cell_past_the_end_of_its_page_is_never_used")

defect("statistics-leave-malformed-page", "R747", "a malformed page that was read as statistics is not checked again",
       ("src/storage/engine/engine.c", "    else /* SQLite ignores malformed pages",
        "    else if (!$statistics-leave-malformed-page) /* SQLite ignores malformed pages"),
       case="test_engine a_cell_past_the_end_of_its_page_is_never_used")

defect("leaked-lock-keeps-cache", "R786", "after a failed write to FTS5, the writer overwrites a later commit",
       (RUN, "    return sqlite3_get_autocommit(e->db) && sqlite3_txn_state(",
        "    return !$leaked-lock-keeps-cache && sqlite3_get_autocommit(e->db) && sqlite3_txn_state("),
       case="cluster/extension_file test_r786_a_failed_write_to_fts5_leaves_no_outdated_pages_on_the_server")
