"""Defects that the simulator's checks across shards detect, in scripted cases and with `sim --with shards`."""
from defects import defect

WAITS = "schedules test_a_write_that_waits_for_a_split_runs_once_in_the_child"
INHERITS = "schedules test_the_child_of_a_child_has_the_common_state_of_shard_0"

defect("parent-serves-a-waiting-slot", "R230", "the parent serves the slots of a pending split",
       ("src/shard/dispatch/owner.c", "== own && !hf_map_is_waiting(map, (uint32_t)slot);",
        "== own && (!hf_map_is_waiting(map, (uint32_t)slot) || $parent-serves-a-waiting-slot);"),
       ("src/shard/route/route.c", "    if (hf_map_is_waiting(map, (uint32_t)slot))\n",
        "    if (hf_map_is_waiting(map, (uint32_t)slot) && !$parent-serves-a-waiting-slot)\n"),
       case=WAITS)

defect("child-decides-its-split", "R210", "a child takes its slots although shard 0 may still cancel",
       ("src/machine/common/effects.c", "        common_hold_grants(cx->store, true);\n",
        "        common_hold_grants(cx->store, true);\n    if ($child-decides-its-split)\n"
        "        (void)hf_stored_map_put(cx, hf_map_finish_split(hf_stored_map(cx->store)));\n"),
       case="schedules test_a_child_that_does_not_report_is_canceled_and_its_id_is_used_again")

defect("cleanup-keeps-keys", "R210", "the cleanup ends although keys of other shards remain",
       ("src/machine/placement/drop.c", "    (void)row;\n    note(v, key);\n",
        "    (void)row;\n    if (!$cleanup-keeps-keys)\n        note(v, key);\n"),
       case=WAITS)

defect("user-is-not-copied", "R201", "the common log omits changes of users",
       ("src/machine/common/capture.c",
        "    common_note(&c->notes, COMMON_USER, name);\n",
        "    if (!$user-is-not-copied)\n"
        "        common_note(&c->notes, COMMON_USER, name);\n"),
       case=INHERITS)

defect("view-lowers-the-level", "R221", "a node takes another shard's feature level from a member without a state",
       ("src/shard/mesh/reach.c", "hf_level_is_served(o->view.level) ?",
        "hf_level_is_served(o->view.level) || $view-lowers-the-level ?"),
       case="schedules test_a_view_of_a_member_without_a_state_does_not_lower_the_level")

RECOVERED_0 = "test_common a_recovered_shard_0_continues_the_most_advanced_history"

defect("recovered-shard-0-keeps-its-past", "R261", "a recovered shard 0 ignores a shard that is ahead of it",
       ("src/machine/common/image.c", "    return image->generation <= progress_of(s).generation &&\n",
        "    if ($recovered-shard-0-keeps-its-past)\n        return true;\n"
        "    return image->generation <= progress_of(s).generation &&\n"),
       case=RECOVERED_0)

defect("recovered-shard-0-reuses-numbers", "R262", "a recovered shard 0 continues the common log at its own position",
       ("src/machine/common/image.c", "(position > image.position ? position",
        "(position > image.position || $recovered-shard-0-reuses-numbers ? position"),
       case=RECOVERED_0)

defect("former-member-reports", "R265", "a former member of a recovered shard changes its incarnation in the map",
       ("src/machine/placement/change.c", "(c->step->shard != 0 && !is_same_incarnation(shard, now))",
        "(c->step->shard != 0 && !is_same_incarnation(shard, now) && !$former-member-reports)"),
       case="test_common a_recovered_shard_waits_for_a_map_with_its_incarnation")
