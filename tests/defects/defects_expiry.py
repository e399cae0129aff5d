"""The expiry of keys in sorted runs, and during a hold."""
from defects import defect

INDEXES = "src/storage/disk/indexes.c"
SCHEMA = "test_store test_r760_the_schema_is_unchanged_after_a_failure_and_a_commit"

defect("run-leaves-indexes", "R759", "the indexes lack an expiry that is only in a sorted run",
       (INDEXES, "    index_generation_free(&w->gen.indexes);",
        "    if ($run-leaves-indexes)\n        return;\n    index_generation_free(&w->gen.indexes);"),
       case="test_store test_r759_keys_in_runs_expire_at_their_latest_time")

defect("redo-forgets-index-entry", "R759", "a row from a redo file does not record its stored index entry",
       ("src/storage/store/restore.c", "    r->indexed_at = indexed_at;\n",
        "    r->indexed_at = $redo-forgets-index-entry ? 0 : indexed_at;\n"),
       case="test_store commits_and_starts_do_not_change_what_expires_during_a_hold")

defect("indexes-committed-as-tables", "R760", "a commit stores the declarations of the detached indexes",
       (INDEXES, "    execute(w, restore_sql);\n",
        "    if (!$indexes-committed-as-tables)\n        execute(w, restore_sql);\n"), case=SCHEMA)

defect("indexes-stay-detached", "R760", "the writer's connection keeps the detached indexes after its transaction",
       (INDEXES, "    if (!w->gen.indexes.is_detached)\n",
        "    if (!w->gen.indexes.is_detached || $indexes-stay-detached)\n"), case=SCHEMA)

defect("expiring-runs-at-any-level", "R761", "sorted runs have keys with an expiry below feature level 7",
       ("src/storage/store/runs.c", "hf_store_level(s) >= HF_LEVEL_EXPIRING_RUNS;",
        "hf_store_level(s) >= HF_LEVEL_EXPIRING_RUNS || $expiring-runs-at-any-level;"),
       case="test_store test_r761_keys_that_expire_go_to_runs_from_level_7")

defect("hold-cursor-passes-overdue", "R775", "a start during a hold skips the overdue keys of tenants",
       ("src/storage/store/expiry.c", "    if (saves_cursor(s))\n",
        "    if ($hold-cursor-passes-overdue)\n        at = 0;\n    if (saves_cursor(s))\n"),
       case="test_store a_start_during_a_hold_finds_the_overdue_rows_of_realms")
