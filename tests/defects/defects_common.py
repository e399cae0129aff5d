"""The common log of several shards."""
from defects import defect

COMMANDS = "src/machine/common/commands.c"
EFFECTS = "src/machine/common/effects.c"
DISTRIBUTOR = "src/shard/distributor/distributor.c"

defect("lease-expires-in-every-shard", "R202", "a shard ends a lease by its own clock",
       (EFFECTS, "    lease.expires_at_ms = HF_HELD_MS + cx->now_ms",
        "    lease.expires_at_ms = ($lease-expires-in-every-shard ? 0 : HF_HELD_MS) + cx->now_ms"),
       case="schedules test_r202_a_lock_outlives_the_time_of_a_lease_that_is_renewed_elsewhere")

defect("new-session-has-ended", "R203", "a session that a shard has not received yet counts as ended",
       (COMMANDS, "    return hf_stored_shard(cx->store) != 0 && id <",
        "    return !$new-session-has-ended && hf_stored_shard(cx->store) != 0 && id <"),
       case="schedules test_r203_a_skipped_shard_does_not_report_a_new_session_as_ended")

defect("users-skip-a-shard", "R201", "a change of users is acknowledged although a shard lacks it",
       (DISTRIBUTOR, "    if (lacking != 0 && w->demand == DEMAND_STRICT",
        "    if (!$users-skip-a-shard && lacking != 0 && w->demand == DEMAND_STRICT"),
       case="schedules test_r201_a_change_of_users_is_not_acknowledged_without_every_shard")
