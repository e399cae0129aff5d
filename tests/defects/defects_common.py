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
       (COMMANDS, " || id >= HF_SESSION_OF_NODES ||", " || $new-session-has-ended || id >= HF_SESSION_OF_NODES ||"),
       case="schedules test_r203_a_skipped_shard_does_not_report_a_new_session_as_ended")

defect("users-skip-a-shard", "R201", "a change of users is acknowledged although a shard lacks it",
       (DISTRIBUTOR, "        if (demand == DEMAND_STRICT)\n",
        "        if (demand == DEMAND_STRICT && !$users-skip-a-shard)\n"),
       case="schedules test_r201_a_change_of_users_is_not_acknowledged_without_every_shard")

defect("script-skips-a-shard", "R470", "a script succeeds although a shard lacks its change of a topic",
       ("src/shard/dispatch/start.c", "req->awaited != 0 ||", "(req->awaited != 0 && !$script-skips-a-shard) ||"),
       case="schedules test_r470_a_nested_change_waits_and_keeps_the_order_of_replies")

defect("repetition-skips-a-shard", "R471", "a repeated change of a topic succeeds although a shard lacks the first",
       ("src/machine/command/debts.c", "        if (position > hf_common",
        "        if (!$repetition-skips-a-shard && position > hf_common"),
       case="schedules test_r471_a_change_of_a_topic_waits_for_its_old_and_new_shards")

defect("absent-shard-uses-lease", "R472", "a shard uses a lease whose revocation has not waited for it",
       ("src/machine/common/absent.c", "    return shards != 0 &&", "    return !$absent-shard-uses-lease &&"),
       case="test_common an_absent_shard_defers_only_newer_leases")

defect("skipped-shard-lacks-outcomes", "R473 R474", "a skipped shard aborts a transaction that has committed",
       ("src/machine/common/image.c", "    if (head.skipped >> shard & 1)",
        "    if ((head.skipped >> shard & 1) && !$skipped-shard-lacks-outcomes)"),
       case="test_common a_skipped_shard_receives_the_outcomes_of_its_transactions")

defect("held-topic-accepts-records", "R475", "a record is appended to a partition that a new tag then moves",
       ("src/machine/topic/hold.c", "    if (p->end != 0 ||", "    if ($held-topic-accepts-records || p->end != 0 ||"),
       case="schedules test_r475_a_record_precedes_a_new_tag_or_is_refused")

defect("tag-moves-enlisted-partition", "R476", "a new tag moves a partition that a transaction has added",
       ("src/machine/topic/events.c", "        hold_end(cx);",
        "        if (!$tag-moves-enlisted-partition) hold_end(cx);"),
       case="schedules test_r476_a_transaction_keeps_its_partition_during_a_new_tag")

CHILD_OF_0 = "schedules test_r204_a_child_of_shard_0_neither_ends_leases_nor_logs_changes"

defect("inherited-lease-expires", "R202 R204", "a child of shard 0 ends the leases that it has inherited",
       (EFFECTS, "lease.expires_at_ms % HF_HELD_MS + HF_HELD_MS :",
        "lease.expires_at_ms % HF_HELD_MS + ($inherited-lease-expires ? 0 : HF_HELD_MS) :"),
       case=CHILD_OF_0)

defect("child-logs-changes", "R204", "a child of shard 0 appends to its copy of the common log",
       ("src/machine/common/capture.c", "c->renewals.len != 0 && hf_stored_shard(s) == 0)",
        "c->renewals.len != 0 && (hf_stored_shard(s) == 0 || $child-logs-changes))"),
       case=CHILD_OF_0)

defect("canceled-child-follows-on", "R205", "the child of a canceled split applies the changes for its successor",
       (COMMANDS, "    return hf_store_setting_get(s, hf_slice_str(name), &value);",
        "    return hf_store_setting_get(s, hf_slice_str(name), &value) || $canceled-child-follows-on;"),
       case="test_common a_canceled_child_does_not_follow_its_successor")

defect("common-log-is-unbounded", "R206", "the common log grows while a shard confirms nothing",
       ("src/machine/command/common_head.c", "    return adds && hf_common_is_full(&head) &&",
        "    return adds && !$common-log-is-unbounded && hf_common_is_full(&head) &&"),
       case="test_common the_log_is_bounded")

defect("full-log-refuses-deletions", "R206", "a user cannot be deleted while the common log is full",
       (COMMANDS, "    case HF_OP_ACL_DELUSER:\n",
        "    case HF_OP_ACL_DELUSER:\n        return $full-log-refuses-deletions;\n"),
       case="test_common the_log_is_bounded")

defect("level-ignores-other-shards", "R207", "shard 0 raises its feature level above that of another shard",
       ("src/shard/operate/level.c", "        if (map->shards[i].level < level)",
        "        if (map->shards[i].level < level && !$level-ignores-other-shards)"),
       case="unit_operate test_r207_shard_0_is_finalized_last")

defect("pause-keeps-foreign-time", "R209", "a shard compares the end of a pause in shard 0's log time with its own",
       (EFFECTS, "put_pause(value, -hf_store_log_time_ms(s), out);",
        "put_pause(value, $pause-keeps-foreign-time ? 0 : -hf_store_log_time_ms(s), out);"),
       (EFFECTS, "put_pause(value, cx->now_ms, &own);",
        "put_pause(value, $pause-keeps-foreign-time ? 0 : cx->now_ms, &own);"),
       case="test_common the_barrier_is_for_the_map_users_and_pauses")
