"""Restore points of several shards."""
from defects import defect

POINT = "src/machine/common/point.c"

defect("point-holds-no-writes", "R250", "clients write between the pause and the resume of a restore point",
       ("src/shard/dispatch/pause.c", "    if (pause.until_ms >= point_ms)",
        "    if (pause.until_ms >= point_ms || $point-holds-no-writes)"),
       case="schedules test_r250_a_write_waits_for_the_resume_of_its_shard")

defect("point-outlasts-its-pause", "R250", "a shard keeps a restore point although its pause has expired",
       (POINT, "&& (uint64_t)cx->now_ms < old.until_ms)\n        p.index",
        "&& ((uint64_t)cx->now_ms < old.until_ms || $point-outlasts-its-pause))\n        p.index"),
       case="schedules test_r250_a_point_is_void_in_a_shard_whose_pause_has_expired")

defect("point-outlasts-its-term", "R250", "a shard keeps a restore point although its leader has changed in the pause",
       (POINT, "old.term == p.term", "(old.term == p.term || $point-outlasts-its-term)"),
       case="test_common a_restore_point_needs_an_unbroken_pause")

defect("resume-before-all-pause", "R250", "shard 0 logs resume although a shard has not applied the pause",
       ("src/shard/distributor/distributor.c", "    case HF_OP_POINT_PAUSE:\n",
        "    case HF_OP_POINT_PAUSE:\n        return $resume-before-all-pause ? DEMAND_NONE : DEMAND_STRICT;\n"),
       case="schedules test_r250_resume_waits_for_the_pause_of_every_shard")

defect("point-during-split", "R250", "a restore point has a parent after its split, but not the child",
       (POINT, "m && !m->split.is_pending ?", "m && (!m->split.is_pending || $point-during-split) ?"),
       case="schedules test_r250_no_point_is_made_during_a_split")

defect("change-follows-resume", "R251", "the entry of a restore point applies later changes of the common log",
       ("src/machine/common/commands.c", "        if (hf_common_point(cx->store).index == cx->revision >> 16)",
        "        if (hf_common_point(cx->store).index == cx->revision >> 16 && !$change-follows-resume)"),
       case="test_common no_change_shares_the_entry_of_a_restore_point")
