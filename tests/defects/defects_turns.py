"""The turns of users in reads and in the log."""
from defects import defect

PAUSE = "src/storage/store/pause.c"

defect("very-long-read-keeps-its-reader", "R840", "a short read waits until one of two very long reads has ended",
       ("src/machine/apply/long_queue.c", "    if (youngest && find_next(t, true))",
        "    if (youngest && find_next(t, true) && !$very-long-read-keeps-its-reader)"),
       case="test_apply test_r840_a_short_read_waits_for_no_very_long_one")

defect("paused-read-misses-a-change", "R843", "a paused read continues although a key that it has read has changed",
       (PAUSE, "    pauses_touch_id(s, r->hash);\n",
        "    if (!$paused-read-misses-a-change)\n        pauses_touch_id(s, r->hash);\n"),
       case="test_store r843_a_paused_read_of_many_keys_depends_only_on_its_realm")
