"""Gaps in the offsets of topics: empty batches, replaced topics and --offset-gap."""
from defects import defect

EMPTY, TOPIC, FENCE = "src/common/batch/empty.c", "src/tool/import/topic.c", "src/machine/topic/fence.c"
UNUSED = "cluster/gaps test_unused_gaps_add_up"

defect("fetch-returns-empty-batch", "R447", "a consumer receives batches without records",
       (EMPTY, "AT_COUNT) == 0)\n", "AT_COUNT) == 0 && !$fetch-returns-empty-batch)\n"),
       case="cluster/kafka_gaps test_only_the_last_empty_batch_is_replaced")

defect("gap-marker-has-producer", "R447", "the marker for an empty batch commits the transaction of its producer",
       (EMPTY, "hf_batch_put_marker(out, -1, -1, true,",
        "hf_batch_put_marker(out, $gap-marker-has-producer ? empty->producer_id : -1,\n"
        "                        $gap-marker-has-producer ? empty->producer_epoch : -1, true,"),
       case="cluster/kafka_gaps test_compaction_empties_a_batch_of_an_aborted_transaction")

defect("gap-marker-is-delivered", "R448", "a client that does not filter markers delivers the marker of a gap",
       (EMPTY, "        if (!hides_marker)\n", "        if (!hides_marker || $gap-marker-is-delivered)\n"),
       case="cluster/kafka_gaps test_the_marker_precedes_the_position_of_clients_that_would_deliver_it")

defect("transactional-batch-extended", "R449", "a transactional batch is extended over a gap",
       (EMPTY, "(!(kept.attributes & HF_BATCH_TRANSACTIONAL))",
        "(!(kept.attributes & HF_BATCH_TRANSACTIONAL) || $transactional-batch-extended)"),
       case="cluster/kafka_gaps test_a_transactional_batch_is_not_extended")

defect("replacement-uses-read-ends", "R450", "a replaced topic continues at the ends that the import has read",
       ("src/machine/topic/definition.c", "    if (!topic_get(s, topic_name(t), &old) || old.id == t->id) {",
        "    if (!topic_get(s, topic_name(t), &old) || old.id == t->id || $replacement-uses-read-ends) {"),
       case="cluster/gaps test_a_replaced_topic_continues_its_offsets")

defect("leaving-partition-stays-open", "R450", "a partition that leaves its shard accepts records during a replacement",
       (TOPIC, "    return !must_close ||", "    return !must_close || $leaving-partition-stays-open ||"),
       case="cluster/gaps test_replacement_with_shards")

defect("replacement-is-not-checked", "R451", "an import replaces topics before it finds that it cannot finish",
       ("src/tool/import/topic_check.c", "    if (im->plan->existing != IMPORT_REPLACE ||",
        "    if ($replacement-is-not-checked || im->plan->existing != IMPORT_REPLACE ||"),
       case="cluster/gaps test_a_refusal_precedes_every_change")

defect("gap-begins-at-the-end", "R452", "a chosen gap replaces one that no record has passed",
       (FENCE, "p.floor = fence_next_offset(cx->store, &p) + n_offsets;",
        "p.floor = ($gap-begins-at-the-end ? p.end : fence_next_offset(cx->store, &p)) + n_offsets;"), case=UNUSED)

defect("new-partition-has-no-gap", "R452", "a lost partition that is added again reuses its offsets",
       (FENCE, "    if (p->topic <= c.gap_id)\n", "    if (p->topic <= c.gap_id && !$new-partition-has-no-gap)\n"),
       case=UNUSED)

defect("ends-omit-open-transactions", "R454", "a replaced topic reuses the offset of a late transaction marker",
       (TOPIC, "next + end - hf_tool_uint(row, \"stable\"));",
        "next + ($ends-omit-open-transactions ? 0 : end - hf_tool_uint(row, \"stable\")));"),
       case="cluster/gaps test_replacement_leaves_room_for_the_markers_of_open_transactions")

defect("gap-raises-one-shard", "R455", "recover --offset-gap raises the feature level of one shard alone",
       ("src/tool/data/recover.c", "r->raises_level = rc == 0 &&",
        "r->raises_level = !$gap-raises-one-shard && rc == 0 &&"),
       case="cluster/stored test_a_recovery_does_not_raise_one_shard_of_0_4_0")
