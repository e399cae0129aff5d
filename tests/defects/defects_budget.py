"""The limits on memory: apply-memory with its savepoints, and the shares of maxmemory."""
from defects import defect

defect("savepoint-drops-a-patch", "R370", "a savepoint leaves a leaf with a patch to the database",
       ("src/storage/store/undo.c", "(r->is_node && cache_find_patch(c, (uint64_t)r->rowid)))",
        "(r->is_node && !$savepoint-drops-a-patch && cache_find_patch(c, (uint64_t)r->rowid)))"),
       case="test_store test_undone_commands_leave_no_trace")

defect("meter-follows-the-cache", "R371", "the meter counts a new expiry by the form of the row in this node's cache",
       ("src/storage/store/meter.c", "(r->form == ROW_BARE || bytes > KEPT_VALUE_BYTES))",
        "((r->form == ROW_BARE && !$meter-follows-the-cache) || bytes > KEPT_VALUE_BYTES))"),
       case="property_meter apply_to_both")

defect("every-shard-evicts-the-excess", "R550", "each shard evicts the whole excess over maxmemory",
       ("src/shard/evictor/share.c", "            if (others[k].bytes > share)\n",
        "            if ($every-shard-evicts-the-excess)\n"
        "                rest -= others[k].bytes < rest ? others[k].bytes : rest;\n"
        "            else if (others[k].bytes > share)\n"),
       case="cluster/shards_limits test_maxmemory_limits_the_keys_of_all_shards")
