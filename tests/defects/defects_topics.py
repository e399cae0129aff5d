"""Topics: idempotent producers, fetches, compaction and deletion."""
from defects import defect

PRODUCER = "src/machine/topic/producer.c"
COMPACT = "src/machine/topic/compact.c"
PASS = "src/shard/compactor/pass.c"

defect("repeated-batch-is-appended", "R88", "a batch that its producer repeats is appended again",
       (PRODUCER, "            *offset = q->at[i].offset;\n",
        "            *offset = $repeated-batch-is-appended ? -1 : q->at[i].offset;\n"),
       case="schedules test_a_batch_whose_reply_is_lost_is_stored_once")

defect("first-batch-has-any-sequence", "R89",
       "a new producer's first batch in a partition may have any sequence number",
       (PRODUCER, "producer.is_whole && batch->base_sequence != 0",
        "producer.is_whole && batch->base_sequence != 0 && !$first-batch-has-any-sequence"),
       case="schedules test_the_second_batch_does_not_overtake_the_first")

defect("fetch-without-the-gate", "R91", "a node answers fetches from its own state without the gate",
       ("src/shard/dispatch/read.c", "    switch (level) {\n    case HF_READ_LINEARIZABLE:\n",
        "    if ($fetch-without-the-gate && req->command->doc.group == HF_GROUP_TOPIC)\n"
        "        level = HF_READ_EVENTUAL;\n    switch (level) {\n    case HF_READ_LINEARIZABLE:\n"),
       case="schedules test_a_lagging_node_reports_no_offset_as_out_of_range, "
            "schedules test_a_deposed_leader_does_not_report_that_nothing_is_new")

defect("only-the-leader-compacts", "R93", "a step of compaction changes only the node that has proposed it",
       (COMPACT, "    hf_reply_int(out, replace(cx, in));\n",
        "    if ($only-the-leader-compacts && out->discard)\n        (void)hf_read_bytes(in, hf_reader_left(in));\n"
        "    else\n        hf_reply_int(out, replace(cx, in));\n"),
       case="schedules test_a_member_that_has_missed_a_tombstone_does_not_return_the_key")

defect("tombstone-goes-at-once", "R93", "compaction removes a tombstone together with the records that it covers",
       (PASS, "    return offset < p->plan.horizon;\n",
        "    return offset < p->plan.horizon || $tombstone-goes-at-once;\n"),
       case="test_compactor test_tombstones_outlast_what_they_cover")

defect("aborted-record-displaces", "R94", "an aborted record replaces the committed one with its key",
       (PASS, "HF_BATCH_CONTROL) || is_aborted(p, batch) ||",
        "HF_BATCH_CONTROL) || (is_aborted(p, batch) && !$aborted-record-displaces) ||"),
       case="test_compactor test_only_committed_records_count")

defect("open-record-displaces", "R94", "compaction covers records of open transactions",
       (COMPACT, "g.last >= v->stable ||", "(g.last >= v->stable && !$open-record-displaces) ||"),
       case="test_compactor test_only_committed_records_count")

defect("step-replaces-other-blocks", "R94", "a step of compaction replaces blocks that the leader has not read",
       (COMPACT, "        if (in.failed || !block_at(s, p, rank, &b) ||",
        "        if ($step-replaces-other-blocks && block_at(s, p, rank, &b))\n            continue;\n"
        "        if (in.failed || !block_at(s, p, rank, &b) ||"),
       case="test_compactor test_a_step_for_another_state_does_nothing")

defect("topic-id-is-used-again", "R95", "a new topic gets the id of a deleted one",
       ("src/machine/topic/catalog.c", "        t->id = ++c.last_id;\n",
        "        t->id = $topic-id-is-used-again ? catalog_count(cx->store) + 1 : ++c.last_id;\n"),
       case="schedules test_nothing_of_a_deleted_topic_meets_its_namesake")

STALE = "src/shard/broker/stale.c"

defect("stale-request-is-forwarded", "R160", "a former leader forwards the Kafka requests in its sockets",
       (STALE, "    if (client->is_refused)\n", "    if (client->is_refused && !$stale-request-is-forwarded)\n"),
       case="schedules test_a_leader_that_has_stalled_refuses_an_abandoned_commit",
       jepsen="--workload broker --faults pause")

defect("queued-request-is-forwarded", "R160", "a Kafka request that has waited for a leader goes to the next one",
       (STALE, " && !request->is_guarded)\n", " && !request->is_guarded && !$queued-request-is-forwarded)\n"),
       case="schedules test_a_leader_that_was_cut_off_refuses_an_abandoned_commit")

defect("foreign-lane-is-unguarded", "R327", "an abandoned Kafka request is forwarded to another shard",
       ("src/shard/dispatch/foreign.c", "    if (lane->guard && ",
        "    if (!$foreign-lane-is-unguarded && lane->guard && "),
       case="schedules test_r327_a_commit_for_another_shard_is_guarded")

defect("stall-is-not-noticed", "R160", "a follower that has stalled forwards the Kafka requests in its sockets",
       (STALE, "    if (gap_ms > HF_STALE_MS && ", "    if (!$stall-is-not-noticed && gap_ms > HF_STALE_MS && "),
       case="schedules test_a_follower_that_has_stalled_forwards_only_for_a_client_that_waits")
