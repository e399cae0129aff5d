"""Indexes whose entries depend on the library that computes them, in the server and in the SQLite extension."""
from defects import defect

INDEXES = "src/storage/engine/indexes.c"
LIBRARY = "src/extension/extension/"
SERVER = "cluster/sql_indexes "
PROGRAM = "cluster/extension_indexes "

defect("reader-uses-foreign-index", "R430", "a reader searches an index that another library has computed",
       (INDEXES, "    x->is_verified = read_record(e).library == e->library;\n",
        "    x->is_verified = $reader-uses-foreign-index || read_record(e).library == e->library;\n"),
       case=SERVER + "test_the_first_use_after_a_change_of_the_library_is_right")

defect("writer-uses-foreign-index", "R430", "the writer maintains an index that another library has computed",
       (INDEXES, "        x->is_verified = overlay_size(&e->overlay) == 0 ||",
        "        x->is_verified = $writer-uses-foreign-index || overlay_size(&e->overlay) == 0 ||"),
       case=SERVER + "test_a_rebuild_is_exempt_from_the_limits")

defect("verification-outlasts-term", "R431", "the writer trusts its verification after another leader has written",
       ("src/shard/tables/write_job.c",
        "job->term != job->verified_term || (job->resets && job->applied < job->verified_change)",
        "(job->term != job->verified_term && !$verification-outlasts-term) ||\n"
        "        (job->resets && job->applied < job->verified_change && !$verification-outlasts-overlay)"),
       case="schedules test_r431_an_index_is_verified_again_in_a_new_term")

defect("verification-outlasts-overlay", "R431", "the writer trusts a rebuilt index whose entry was lost",
       case="schedules test_r431_an_index_is_verified_again_if_its_rebuild_is_lost")

defect("snapshot-begins-on-other-library", "R432", "a read-only transaction begins where it cannot use an index",
       ("src/storage/engine/run.c", "!e->indexes.is_verified && !is_stopped;",
        "!e->indexes.is_verified && !is_stopped && !$snapshot-begins-on-other-library;"),
       case=SERVER + "test_a_member_that_computes_differently_forwards")

defect("update-breaks-stored-index", "R433", "`UPDATE` changes an outdated stored column without its index",
       (INDEXES, "(action == SQLITE_UPDATE && is_outdated(t, rowid));",
        "(action == SQLITE_UPDATE && is_outdated(t, rowid) && !$update-breaks-stored-index);"),
       case=SERVER + "test_stored_values_are_kept_and_their_indexes_stay_right")

defect("delete-removes-other-entry", "R433", "`DELETE` removes the index entry of a duplicate instead of its own",
       (INDEXES, "    return t->has_duplicates && t->has_not_null_key;",
        "    return t->has_duplicates && t->has_not_null_key && !$delete-removes-other-entry;"),
       case=SERVER + "test_duplicates_are_kept_reported_and_deletable")

defect("program-reads-differing-index", "R736", "a program searches an index that it computes differently",
       (LIBRARY + "indexes.c", "    if (is_of_index)\n", "    if (is_of_index && !$program-reads-differing-index)\n"),
       case=PROGRAM + "test_only_a_differing_index_is_refused_and_it_can_be_dropped")

defect("program-omits-index-entry", "R736", "a write commits because it has not read the index that it should change",
       (LIBRARY + "indexes.c", "    if (former == NULL || former->is_suspect ||",
        "    if (former == NULL ? !$program-creates-differing-index\n"
        "                       : (former->is_suspect && !$program-omits-index-entry) ||"),
       case=PROGRAM + "test_only_a_differing_index_is_refused_and_it_can_be_dropped")

defect("program-creates-differing-index", "R736", "a program creates an index that the server computes differently",
       case=PROGRAM + "test_a_program_creates_exactly_the_indexes_on_which_it_agrees")

defect("probes-of-any-library-count", "R737", "a program accepts probes of another library than the recorded one",
       (LIBRARY + "indexes.c", "    if (hf_load_u64(value.ptr) != 0)\n",
        "    if (hf_load_u64(value.ptr) != 0 && !$probes-of-any-library-count)\n"),
       case=PROGRAM + "test_programs_follow_the_record_when_the_library_of_the_leader_changes")

defect("pages-keep-flagged-record", "R738", "a program's commit keeps the record although it can break an index",
       ("src/storage/engine/patch.c",
        "    if (record.flags != 0 || (p->changes_cookie && record.library != e->library))",
        "    if ((record.flags != 0 && !$pages-keep-flagged-record) ||\n"
        "        (p->changes_cookie && record.library != e->library && !$pages-keep-foreign-record))"),
       case=PROGRAM + "test_a_program_deletes_rows_that_have_become_equal")

defect("pages-keep-foreign-record", "R738", "the record of another library covers an index that a program has added",
       case=PROGRAM + "test_the_record_of_another_library_does_not_cover_a_new_index")

defect("import-substitutes-collation", "R740", "an import sorts an index with a substitute for a program's collation",
       ("src/storage/inspect/sqlite_file.c", "static int open_file(struct conversion *c,",
        "static int compare_bytes(void *data, int n, const void *a, int m, const void *b)\n{\n"
        "    (void)data;\n    return hf_slice_cmp(hf_slice(a, (size_t)n), hf_slice(b, (size_t)m));\n}\n\n"
        "static void substitute(void *data, sqlite3 *db, int encoding, const char *name)\n{\n"
        "    sqlite3_create_collation(db, name, encoding, data, compare_bytes);\n}\n\n"
        "static int open_file(struct conversion *c,"),
       ("src/storage/inspect/sqlite_file.c", "    sqlite3_busy_timeout(c->r.db, BUSY_MS);\n",
        "    if ($import-substitutes-collation && !c->is_checking)\n"
        "        sqlite3_collation_needed(c->r.db, NULL, substitute);\n"
        "    sqlite3_busy_timeout(c->r.db, BUSY_MS);\n"),
       case=PROGRAM + "test_an_import_keeps_the_order_of_a_collation_and_checks_the_other_tables")

defect("probe-runs-any-query", "R741", "a probe may use the program's tables and direct-only functions",
       (LIBRARY + "probe.c", "    result = is_harmless(", "    result = $probe-runs-any-query || is_harmless("),
       case=PROGRAM + "test_a_probe_reads_no_table_of_the_program")

defect("callback-commits-during-probe", "R741", "a callback of a probe commits the transaction that is being checked",
       (LIBRARY + "indexes.c", "    if (!f->indexes.is_probing && f->stage == WRITE_OPEN)\n",
        "    if ($callback-commits-during-probe && f->indexes.is_probing)\n        return SQLITE_OK;\n"
        "    if (!f->indexes.is_probing && f->stage == WRITE_OPEN)\n"),
       case=PROGRAM + "test_callbacks_of_the_program_during_probes")
