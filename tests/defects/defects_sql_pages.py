"""The pages of the SQL database in the store, and their snapshots."""
from defects import defect

CACHE = "src/storage/store/page_cache.c"
DATABASES = "src/storage/store/page_databases.c"

defect("page-from-disk-is-trusted", "R127", "a snapshot uses a page that was replaced between its miss and its read",
       (CACHE, "page_load(c, id, snap->shown.index, &version, out);\n",
        "page_load(c, id, $page-from-disk-is-trusted ? UINT64_MAX : snap->shown.index, &version, out);\n"),
       (CACHE, "    err = read_memory(p, snap, id, out);\n    if (err == HF_E_NOENT && is_loaded) {\n",
        "    err = $page-from-disk-is-trusted ? HF_E_NOENT : read_memory(p, snap, id, out);\n"
        "    if (err == HF_E_NOENT && is_loaded) {\n"),
       case="test_store test_a_page_that_is_replaced_between_a_miss_and_its_read_is_not_seen")

defect("snapshots-never-end", "R135", "a forgotten snapshot keeps all replaced pages in memory",
       (CACHE, "> p->memory_max / PAGES_KEPT_SHARE) {",
        "> p->memory_max / PAGES_KEPT_SHARE && !$snapshots-never-end) {"),
       case="test_store test_a_forgotten_snapshot_ends_at_the_budget")

defect("regrown-pages-are-garbage", "R167", "pages that an entry cuts off and adds again are deleted as garbage",
       (DATABASES, "(after > before && !is_noted(t, file))",
        "(after > before && (!is_noted(t, file) || $regrown-pages-are-garbage))"),
       case="test_store test_random_changes_of_several_databases_match_the_model")

defect("copy-misses-changes", "R168", "an incomplete copy of an SQL database keeps pages that its source has changed",
       (DATABASES, "        if (number <= run->n)\n", "        if (number <= run->n && !$copy-misses-changes)\n"),
       case="test_store test_random_changes_of_several_databases_match_the_model")
