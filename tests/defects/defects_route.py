"""Routes, and the ownership of slots."""
from defects import defect

OWNER = "src/shard/dispatch/owner.c"
ROUTE = "src/shard/route/route.c"

defect("write-follows-split", "R230", "a write without a user is proposed while a split is in flight",
       (OWNER, "req->lane->d->untagged) != HF_SLOT_NONE;",
        "req->lane->d->untagged) != HF_SLOT_NONE && !$write-follows-split;"),
       case="unit_dispatch test_r230_a_write_does_not_follow_a_split_into_the_log")

defect("answer-for-a-foreign-slot", "R230", "a read is answered although its slot has left",
       ("src/shard/dispatch/read.c", "    if (hf_dispatch_checks_slots(lane) && hf_dispatch_is_foreign(req)) {",
        "    if (hf_dispatch_checks_slots(lane) && hf_dispatch_is_foreign(req) && !$answer-for-a-foreign-slot) {"),
       case="unit_dispatch test_r230_a_read_is_checked_with_its_answer")

defect("waiter-stays-in-parent", "R230 R232", "a blocked pop waits and retries in the parent after its slot has left",
       (OWNER, "    if (w->d->is_bypassing || ", "    if ($waiter-stays-in-parent || w->d->is_bypassing || "),
       case="unit_dispatch test_r230_a_waiter_moves_with_its_slot")

defect("misrouted-is-overtaken", "R231", "a lane answers the command after a misrouted one",
       (OWNER, "    return req->seq > req->lane->misrouted.after &&",
        "    return !$misrouted-is-overtaken && req->seq > req->lane->misrouted.after &&"),
       case="unit_dispatch test_r231_a_lane_refuses_the_commands_after_a_misrouted_one")

defect("new-map-at-once", "R231", "a route uses a new map while its lanes have commands",
       (ROUTE, "        if (!route_is_idle(route))\n            return false;\n",
        "        if (!route_is_idle(route) && !$new-map-at-once)\n            return false;\n"),
       case="unit_dispatch test_r231_a_newer_map_waits_for_the_commands_in_flight")

defect("moved-pop-starts-anew", "R232", "a blocked pop gets another sequence number in the child",
       (OWNER, "    w->d = req->lane->d;\n",
        "    w->d = req->lane->d;\n    w->header.seq += $moved-pop-starts-anew;\n"),
       case="unit_dispatch test_r232_the_retry_of_a_pop_goes_to_the_child")

defect("flush-by-any-map", "R233", "a shard runs FLUSHALL for a node that does not know its child",
       (OWNER, "req->context.n_shards == map->n_shards &&",
        "(req->context.n_shards == map->n_shards || $flush-by-any-map) &&"),
       case="unit_dispatch test_r233_a_flush_by_an_old_map_is_refused")
