"""Producers, transactions and consumer groups with several shards."""
from defects import defect

EVENTS = "src/machine/topic/events.c"
PRODUCER = "src/machine/topic/producer.c"
COMMANDS = "src/machine/transaction/commands.c"
SHARDS = "src/machine/transaction/shards.c"
HISTORY = "src/machine/common/history.c"
DISTRIBUTOR = "src/shard/distributor/distributor.c"
REPEATED = "schedules test_r311_a_repeated_request_waits_for_the_shard_of_its_partition"
OVERTAKES = "schedules test_r312_the_second_batch_does_not_overtake_the_first_in_another_shard"
RECOVERED = "test_common a_recovered_shard_ends_its_transactions_like_the_others"
RECOVERED_0 = "test_common a_recovered_shard_0_ends_its_transactions_like_the_others"

defect("markers-skip-waiting-slots", "R310", "a partition that waits for a split receives no marker",
       (EVENTS, "    if (ownership == HF_FOREIGN)\n",
        "    if (ownership == HF_FOREIGN || (ownership == HF_WAITING && $markers-skip-waiting-slots))\n"),
       case="schedules test_r310_a_transaction_ends_during_a_split")

defect("repeated-change-has-events", "R310", "a shard applies the events of a change that it already has",
       ("src/machine/common/commands.c", "    if (!skip_known(cx->store, &head, &b)) {\n",
        "    for (struct batch old = b; $repeated-change-has-events && old.position++ < head.position &&\n"
        "                               hf_reader_left(&old.changes) != 0;) {\n"
        "        struct hf_buf history = {0};\n\n"
        "        hf_buf_put_u64(&history, 0);\n"
        "        common_history_add(&history, 1, common_events_of(hf_read_slice(&old.changes)));\n"
        "        common_history_apply(cx, hf_buf_slice(&history), 0);\n"
        "        hf_buf_free(&history);\n"
        "    }\n"
        "    if (!skip_known(cx->store, &head, &b)) {\n"),
       case="schedules test_r310_a_delayed_marker_does_not_end_the_next_transaction")

defect("repeated-end-succeeds-at-once", "R311", "a repeated EndTxn does not wait for the shards of its markers",
       (COMMANDS, "    *shards = t.shards;\n",
        "    *shards = $repeated-end-succeeds-at-once && was_ended ? 0 : t.shards;\n"),
       (COMMANDS, "    bool is_commit = hf_payload_int64(in) != 0;\n",
        "    bool is_commit = hf_payload_int64(in) != 0, was_ended = t.state != HF_TRANSACTION_OPEN;\n"),
       (COMMANDS, "        hf_transaction_await_commits(cx, &t, new_shards);\n",
        "        if (!($repeated-end-succeeds-at-once && was_ended))\n"
        "            hf_transaction_await_commits(cx, &t, new_shards);\n"),
       case=REPEATED)

defect("repeated-add-succeeds-at-once", "R311", "a repeated AddPartitionsToTxn does not wait for the partition's shard",
       (COMMANDS, "        *shards |= hf_partition_shard_bit(s, topic, partition);\n",
        "        if (!$repeated-add-succeeds-at-once || !hf_transaction_has_partition(s, t, topic, partition))\n"
        "            *shards |= hf_partition_shard_bit(s, topic, partition);\n"),
       case=REPEATED)

defect("transactions-wait-for-all-shards", "R311", "a transaction waits for a shard that it does not use",
       (DISTRIBUTOR, "        return DEMAND_NAMED;\n",
        "        return $transactions-wait-for-all-shards ? DEMAND_USUAL : DEMAND_NAMED;\n"),
       case="schedules test_r311_a_shard_that_is_down_delays_no_other_transaction")

defect("producer-stays-in-shard-0", "R312", "the other shards do not register a new producer",
       (EVENTS, "    if (e->kind == HF_BROKER_EVENT_PRODUCER)\n",
        "    if (e->kind == HF_BROKER_EVENT_PRODUCER && $producer-stays-in-shard-0 &&\n"
        "        hf_stored_shard(cx->store) != 0)\n"
        "        is_common = false;\n"
        "    else if (e->kind == HF_BROKER_EVENT_PRODUCER)\n"),
       case=OVERTAKES)

defect("new-producer-counts-as-expired", "R312", "a skipped shard accepts any first batch of a new producer",
       (PRODUCER, "    return hf_stored_shard(s) != 0 &&",
        "    return !$new-producer-counts-as-expired && hf_stored_shard(s) != 0 &&"),
       case=OVERTAKES)

defect("sessions-end-during-a-split", "R313", "the members of a group are expelled while it waits for a split",
       ("src/shard/broker/heartbeat.c", "        renew_if_waiting(h, g);\n",
        "        if (!$sessions-end-during-a-split)\n            renew_if_waiting(h, g);\n"),
       case="schedules test_r313_a_session_outlasts_the_wait_for_a_split")

defect("pending-offsets-leave-shard-0", "R314", "the first split moves a group that has pending offsets",
       (SHARDS, "    if (hf_transaction_has_tagged_group(cx->store, t))\n",
        "    if (hf_transaction_has_tagged_group(cx->store, t) && !$pending-offsets-leave-shard-0)\n"),
       case="schedules test_r314_the_first_split_aborts_a_transaction_with_a_tagged_group")

defect("transaction-outlives-a-recovery", "R315", "a transaction commits although a recovered shard has lost a part",
       (SHARDS, "    if (shards & bit)\n", "    if ((shards & bit) && !$transaction-outlives-a-recovery)\n"),
       case=RECOVERED)

defect("recovered-shard-aborts-alone", "R316", "a recovered shard aborts a transaction that the others have committed",
       (COMMANDS, "    else if (!is_recovered)\n", "    else if (!is_recovered || $recovered-shard-aborts-alone)\n"),
       case=RECOVERED)

defect("image-has-no-events", "R316", "a shard that receives an image misses markers",
       (HISTORY, "    common_history_events(history, after, &events);\n",
        "    if (!$image-has-no-events)\n        common_history_events(history, after, &events);\n"),
       case=RECOVERED_0)

defect("marker-follows-a-gap", "R316", "a marker after lost events ends an earlier transaction of its producer",
       (HISTORY, "    if (after < hf_load_u64(history.ptr))\n",
        "    if (after < hf_load_u64(history.ptr) && !$marker-follows-a-gap)\n"),
       case=RECOVERED)

defect("coordinator-ignores-decisions", "R317", "a recovered shard 0 aborts a committed transaction",
       (SHARDS, "    if (decisions.len != 0) {\n",
        "    if (decisions.len != 0 && !$coordinator-ignores-decisions) {\n"),
       case=RECOVERED_0)

defect("fence-precedes-the-common-log", "R318", "a recovered shard refuses a producer whose first batches it has lost",
       ("src/machine/topic/fence.c", "    if (c.restored_ms != 0) {\n",
        "    if (c.restored_ms != 0 && !$fence-precedes-the-common-log) {\n"),
       case=RECOVERED)

defect("cleanup-deletes-producers", "R319", "a child forgets the sequence numbers from before its split",
       ("src/machine/placement/drop.c", "name.ptr[0] == TRANSACTION_ROWS",
        "(name.ptr[0] == TRANSACTION_ROWS || (name.ptr[0] == 'P' && $cleanup-deletes-producers))"),
       case="schedules test_r319_the_child_recognizes_a_batch_from_before_the_split")
