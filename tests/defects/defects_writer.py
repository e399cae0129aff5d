"""The writer: changes that are on their way into the database while others are made."""
from defects import defect

CACHE = "src/storage/store/cache.c"
EXPIRY = "src/storage/store/expiry.c"
GENERATION = "src/storage/store/generation.c"
RUNS = "src/storage/disk/run_write.c"
WRITER = "src/storage/disk/writer.c"

CHANGES = "test_store test_r33_changes_hold_while_older_ones_are_written"
ONCE = "test_store test_r34_a_write_runs_once_though_its_result_came_after_the_freezing"

defect("deletion-leaves-no-trace", "R33", "a key that only the writer has leaves no trace when it is deleted",
       (CACHE, "        copy->rowid = ROWID_UNKNOWN;",
        "        copy->rowid = $deletion-leaves-no-trace ? 0 : ROWID_UNKNOWN;"),
       case="schedules test_s01_keys_change_while_the_writer_has_them, " + CHANGES)

defect("cleared-keys-show-again", "R33", "after FLUSHALL the database counts again as soon as an older commit is done",
       (GENERATION, "        s->hides_below = s->is_cleared;\n",
        "        s->hides_below = s->is_cleared && !$cleared-keys-show-again;\n"),
       case="schedules test_s01_keys_change_while_the_writer_has_them, " + CHANGES)

defect("taken-over-unseen", "R33", "changes are taken over by a node that still reads the database from before them",
       (GENERATION, "    hf_store_rest(s); /* so that the next read sees the commit */\n",
        "    if (!$taken-over-unseen)\n        hf_store_rest(s);\n"),
       case="test_store test_r33_what_is_taken_over_is_seen_in_the_database")

defect("frozen-rows-change", "R34", "a row that the writer has changes with the next write",
       (CACHE, "    r = own(c, cell, value ? value->len : r->value_len, !value);\n",
        "    if ($frozen-rows-change && row_is_frozen(c, r) && value &&\n"
        "        needed_size(row_key_len(r), value->len) <= r->size) {\n"
        "        r->value_len = (uint32_t)value->len;\n"
        "        memcpy(r->canon + CANON_HEADER + row_key_len(r), value->ptr, value->len);\n    }\n"
        "    r = own(c, cell, value ? value->len : r->value_len, !value);\n"),
       case="schedules test_s02_a_result_that_came_after_the_freezing_is_not_written, " + ONCE)

defect("results-written-later", "R34", "results of HF.ONCE are written with a later entry than the keys",
       (GENERATION, "    sessions_freeze(s);\n",
        "    if (!$results-written-later || s->meta.applied_index % 2 == 0)\n        sessions_freeze(s);\n"),
       case="schedules test_s02_a_result_that_came_after_the_freezing_is_not_written, " + ONCE)

defect("freed-before-the-deletion", "R35", "the nodes of a hash are freed before its deletion is committed",
       (WRITER, "    run(w, STMT_BEGIN);\n    if (w->runs.n_runs",
        "    if ($freed-before-the-deletion) {\n        steps_run(&w->c, &w->gen.steps);\n"
        "        w->committed_dropped = w->gen.last_dropped;\n        w->has_garbage = true;\n"
        "        dropped_free(w, 100);\n    }\n"
        "    run(w, STMT_BEGIN);\n    if (w->runs.n_runs"),
       case="schedules test_s03_a_deleted_hash_is_whole_until_that_is_committed, "
            "test_store test_r35_a_deleted_hash_is_whole_until_that_is_committed")

defect("garbage-piles-up", "R36", "a commit frees one node, however many it adds",
       (WRITER, "    if (!w->has_garbage)\n        w->n_free = 0;\n",
        "    if (!w->has_garbage)\n        w->n_free = 0;\n    else if ($garbage-piles-up)\n        w->n_free = 1;\n"),
       case="schedules test_s22_commits_free_more_than_they_add, "
            "test_store test_commits_free_more_than_they_add")

defect("due-keys-are-missed", "R37", "the place in the index of expiries never goes back",
       (EXPIRY, "    if (at <= x->from_at)\n", "    if (at <= x->from_at && !$due-keys-are-missed)\n"),
       case="schedules test_s04_due_keys_that_are_taken_over_are_not_missed, "
            "test_store test_r37_due_keys_that_are_taken_over_are_not_missed")

defect("covered-keys-are-passed-again", "R37", "each entry steps over all keys that have changed since the index was "
       "written",
       (EXPIRY, "    x->from_at = at;\n",
        "    if ($covered-keys-are-passed-again && at != 0)\n        return;\n    x->from_at = at;\n"),
       case="schedules test_s08_refreshed_keys_are_passed_once, "
            "test_store test_r37_keys_that_expire_together_are_passed_once")

defect("reads-stay-open", "R38", "a read of the database stays open while the writer is at work",
       ("src/storage/store/read.c", "    if (s->is_reading && s->err == 0)\n",
        "    if ($reads-stay-open && s->writer->phase != PHASE_IDLE)\n        return;\n"
        "    if (s->is_reading && s->err == 0)\n"),
       case="schedules test_s04_what_is_taken_over_is_read_from_the_database, "
            "schedules test_s15_the_log_of_the_database_begins_again_beside_reads, "
            "test_store test_r38_the_log_of_the_database_begins_again_beside_reads")

defect("late-report-counts", "R39", "what the writer of a replaced database reports is taken for the new one's",
       ("src/machine/apply/commit.c", "    if (c->job_writer != c->writer || c->database != st->database) {\n",
        "    if ((c->job_writer != c->writer || c->database != st->database) && !$late-report-counts) {\n"),
       case="schedules test_r39_a_late_report_of_the_writer_is_not_the_new_databases")

defect("write-is-blind", "R50", "a write takes a key that is not in memory for a new one",
       ("src/storage/store/read.c", "    struct row *r = NULL;\n\n    if (!st)\n",
        "    struct row *r = NULL;\n\n    if (!st || ($write-is-blind && s->in_entry))\n"),
       case="schedules test_s05_a_write_knows_what_it_replaces")

defect("digest-is-settled-late", "R51", "the digest of a node is renewed only when its changes are frozen",
       ("src/storage/store/store.c", "    for (unsigned i = 0; i < 2; i++)\n        hf_store_u64(s->meta.digest",
        "    for (unsigned i = 0; i < 2 && !$digest-is-settled-late; i++)\n        hf_store_u64(s->meta.digest"),
       (GENERATION, "    redo_freeze(s);\n",
        "    for (unsigned i = 0; i < 2 && $digest-is-settled-late; i++)\n"
        "        hf_store_u64(s->meta.digest + i * 8,\n"
        "                     s->digest[i] + s->leases.t.digest[i] + s->sessions.t.digest[i]);\n"
        "    redo_freeze(s);\n"),
       case="schedules test_s06_digests_agree_wherever_nodes_freeze")

defect("copy-waits-for-the-writer", "R52", "no copy of the state is begun while the writer has a transaction open",
       ("src/storage/inspect/hold.c", "        err = hold(h, &pages);\n",
        "        err = $copy-waits-for-the-writer && execute(h->writer, \"BEGIN IMMEDIATE; ROLLBACK\") != SQLITE_OK\n"
        "                  ? fail_source(h, HF_E_AGAIN, \"it is written\")\n                  : hold(h, &pages);\n"),
       case="schedules test_s16_a_copy_is_made_beside_a_writer_at_work")

defect("one-large-sync", "R53", "all pages of a generation wait for the sync at its end",
       ("src/storage/disk/pace.c",
        "    if (is_step(p, weight) && ", "    if (!$one-large-sync && is_step(p, weight) && "),
       case="schedules test_s17_a_large_generation_does_not_hold_up_the_journal, "
            "test_store test_pages_are_sent_however_small_the_steps_of_the_writer")

defect("synced-log-is-written-again", "R54", "a start writes all of SQLite's log again, though it was synced",
       ("src/storage/disk/recover.c", "    bool is_known = synced->end > 0 && ",
        "    bool is_known = !$synced-log-is-written-again && synced->end > 0 && "),
       case="schedules test_s18_a_start_does_not_write_a_synced_log_again")

defect("long-commit-is-a-hung-disk", "R55", "a node ends when a commit takes long, although it goes on",
       ("src/machine/apply/commit.c", "    return now_ms - c->stepped_ms;\n",
        "    return now_ms - ($long-commit-is-a-hung-disk ? c->begun_ms : c->stepped_ms);\n"),
       case="schedules test_s19_a_long_commit_that_goes_on_is_no_hung_disk")

RESTORE = "src/storage/store/restore.c"
FOREIGN = "test_store test_r48_a_file_counts_only_on_the_state_that_it_was_written_on"

defect("redo-file-unchecked", "R48", "the pieces of a redo file are believed whatever their checksum",
       (RESTORE, "        if (checksum != hf_load_u64(header + 4) ||",
        "        if ((checksum != hf_load_u64(header + 4) && !$redo-file-unchecked) ||"),
       case="test_store test_r48_a_file_counts_as_far_as_it_is_whole")

defect("redo-file-on-any-commit", "R48", "a redo file counts on a database of the same index that another run wrote",
       (RESTORE, "    if (link == 0 && (flags & REDO_BASE_IS_COMMITTED))\n",
        "    if (link == 0 && ((flags & REDO_BASE_IS_COMMITTED) || $redo-file-on-any-commit))\n"),
       case=FOREIGN)

defect("redo-file-on-any-file", "R48", "a redo file counts behind one of another run that ends at the same index",
       (RESTORE, "    if ((link != 0 && its_link != link) ||",
        "    if ((link != 0 && its_link != link && !$redo-file-on-any-file) ||"),
       case=FOREIGN)

defect("restored-rows-trust-a-lost-commit", "R48", "a row of a second redo file says what the database has of it",
       (RESTORE, "        r->due_at = cell->row->due_at;\n",
        "        if (!$restored-rows-trust-a-lost-commit)\n            r->due_at = cell->row->due_at;\n"
        "        else if (row_due(r) != 0)\n            r->due_at = row_due(r);\n"),
       case="test_store test_r48_rows_of_two_files_are_written_as_the_database_needs_it")

defect("filter-misses-new-rows", "R33", "the filter of absent keys does not learn of rows that are taken over",
       ("src/storage/store/filter.c", "    if (r->is_node || !r->present)\n",
        "    if (r->is_node || !r->present || $filter-misses-new-rows)\n"),
       case="test_store test_rows_on_their_way_join_the_filter")

PATCH = "src/storage/store/patch.c"
EACH_ONCE = "test_store test_r49_a_leaf_has_each_change_once_whenever_it_is_read"

defect("patch-applied-twice", "R49", "a leaf gets all changes of its patch, also those that are committed",
       ("src/storage/disk/row.c", "    bool is_lacking = hash == stored_hash;",
        "    bool is_lacking = hash == stored_hash || $patch-applied-twice;"),
       case=EACH_ONCE)

defect("patch-trusts-the-writer", "R49", "a new patch leaves out the changes that are frozen",
       (PATCH, "        hf_store_u64(patch->canon, kept - HASH_BYTES);\n",
        "        hf_store_u64(patch->canon, kept - HASH_BYTES);\n        if ($patch-trusts-the-writer) {\n"
        "            patch = cache_resize(c, patch, HASH_BYTES + n);\n            patch_claim_all(patch);\n"
        "            hf_store_u64(value_of(patch), patch_hash_leaf(row_value(leaf), s->key_seed));\n        }\n"),
       case=EACH_ONCE)

defect("patch-outlives-undoing", "R49", "a command that is undone leaves both a changed leaf and its patch",
       (PATCH, "    c->undo.is_open = false;", "    if (is_open && $patch-outlives-undoing)\n        return;\n"
        "    c->undo.is_open = false;"),
       case=EACH_ONCE)

defect("restored-patch-trusts-a-lost-commit", "R49", "the changes that a patch has from an earlier redo file count as "
       "committed",
       (RESTORE, "    if (row_is_patch(r))", "    if (row_is_patch(r) && !$restored-patch-trusts-a-lost-commit)"),
       case="test_store test_r49_a_restored_patch_keeps_the_changes_of_a_lost_commit")

defect("merged-runs-are-deleted-at-once", "R360", "the commit that merges a sorted run also deletes it",
       (RUNS, "if (run->merged_at <= g->before->cursor) {",
        "if (run->merged_at <= ($merged-runs-are-deleted-at-once ? g->cursor : g->before->cursor)) {"),
       case="test_store test_r360_keys_are_readable_between_a_merge_and_its_settling")

defect("runs-hide-the-table", "R362", "a sorted run keeps a key that was changed in the table afterwards",
       (RUNS, "|| runs_find(w->gen.runs.before, r->rowid) != 0;",
        "|| (!$runs-hide-the-table && runs_find(w->gen.runs.before, r->rowid) != 0);"),
       case="test_store test_r362_a_row_in_the_table_supersedes_older_runs")
