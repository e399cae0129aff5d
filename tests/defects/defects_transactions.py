"""Kafka's transactions: requests that are repeated, delayed or sent by a former producer."""
from defects import defect

COMMANDS = "src/machine/transaction/commands.c"
STATE = "src/machine/transaction/state.c"
PARTITION = "src/machine/topic/transactional.c"

defect("batch-after-its-marker", "R96", "a partition accepts a transactional batch after the transaction has ended",
       (PARTITION, "    hf_store_item_del(cx->store, PART(&p, PART_ENLISTED), cx->revision, name_of(&e));\n",
        "    if (!$batch-after-its-marker)\n"
        "        hf_store_item_del(cx->store, PART(&p, PART_ENLISTED), cx->revision, name_of(&e));\n"),
       case="schedules test_a_batch_after_its_marker_is_refused")

defect("outcome-is-forgotten", "R97", "a repeated commit of a transaction returns an error",
       (COMMANDS, "    } else if (t.state != (is_commit ?",
        "    } else if ($outcome-is-forgotten || t.state != (is_commit ?"),
       case="schedules test_a_commit_is_repeated_at_the_next_leader",
       jepsen="--workload broker --faults kill,pause")

defect("delayed-end-of-a-transaction", "R98", "a delayed EndTxn ends the producer's next transaction",
       (COMMANDS, "        if (seen < t.end_floor)\n",
        "        if (seen < t.end_floor && !$delayed-end-of-a-transaction)\n"),
       case="schedules test_a_delayed_commit_does_not_end_the_next_transaction",
       jepsen="--workload broker --faults pause,partition")

defect("delayed-offsets-of-a-transaction", "R98",
       "a delayed TxnOffsetCommit replaces the offsets of the next transaction",
       (COMMANDS, "    if (seen < t->offsets_floor)\n",
        "    if (seen < t->offsets_floor && !$delayed-offsets-of-a-transaction)\n"),
       case="schedules test_delayed_offsets_do_not_replace_later_ones")

defect("only-aborts-that-begin-in-a-fetch", "R99",
       "a fetch omits the aborted transactions that began before its offset",
       (PARTITION, "    list_aborted(s, p, from, (struct listing){until, false, to});\n",
        "    size_t kept = to->len, at = kept;\n\n"
        "    list_aborted(s, p, from, (struct listing){until, false, to});\n"
        "    for (; at < to->len; at += 16) {\n"
        "        memmove(to->data + kept, to->data + at, 16);\n"
        "        if (!$only-aborts-that-begin-in-a-fetch || (int64_t)hf_load_u64(to->data + kept + 8) >= from)\n"
        "            kept += 16;\n"
        "    }\n"
        "    to->len = kept;\n"),
       case="schedules test_a_fetch_begins_inside_an_aborted_transaction",
       jepsen="--workload broker --faults pause")

defect("offsets-of-a-former-member", "R100", "TxnOffsetCommit accepts offsets from a member of an earlier generation",
       (COMMANDS, "    return hf_group_begin_pending(cx, sender);\n",
        "    if ($offsets-of-a-former-member)\n"
        "        *sender = (struct hf_group_sender){.group = sender->group, .generation = -1};\n"
        "    return hf_group_begin_pending(cx, sender);\n"),
       case="schedules test_offsets_are_unstable_until_their_transaction_ends")

defect("new-instance-keeps-the-epoch", "R96", "a new instance of a transactional producer does not fence the old one",
       (STATE, "        t->current.epoch++;\n",
        "        if (!$new-instance-keeps-the-epoch)\n            t->current.epoch++;\n"),
       case="schedules test_a_new_instance_fences_the_old_one",
       jepsen="--workload broker --faults pause")
