"""Lost writes to other shards."""
from defects import defect

WITNESS, INQUIRE, RESOLVE = (f"src/shard/dispatch/{name}.c" for name in ("witness", "inquire", "resolve"))
FORGOTTEN = "schedules test_a_write_that_the_other_shard_has_forgotten_is_unknown"
APPLYING = "schedules test_an_inquiry_waits_for_the_entries_that_the_shard_is_applying"
BOUNDED = "schedules test_a_shard_keeps_a_bounded_amount_of_replies"

defect("dropped-marks-are-denied", "R995", "a node reports that entries whose marks it has dropped have none",
       (WITNESS, "    if (index > d->witness.after)",
        "    if (index > d->witness.after && !$dropped-marks-are-denied)"),
       case=FORGOTTEN)

defect("marks-before-a-start-are-denied", "R995", "a node reports that the entries before its start have no marks",
       ("src/shard/dispatch/dispatch.c", "    d->watch.index = d->witness.after = hf_state_queued_index(state);",
        "    d->watch.index = hf_state_queued_index(state);\n"
        "    d->witness.after = $marks-before-a-start-are-denied ? 0 : d->watch.index;"),
       case="schedules test_a_restarted_shard_does_not_deny_a_write")

defect("unapplied-marks-are-denied", "R996", "an answer covers entries whose marks are not recorded yet",
       (WITNESS, "    if (after < begin)\n",
        "    if ($unapplied-marks-are-denied)\n        p = NULL;\n    if (after < begin)\n"),
       case=APPLYING)

defect("gap-in-an-answer-is-ignored", "R997", "a write counts as absent although the answer begins after its sending",
       (INQUIRE, "w->has_gap |= is_omitted;", "w->has_gap |= is_omitted && !$gap-in-an-answer-is-ignored;"),
       case=FORGOTTEN)

defect("recovered-shard-is-believed", "R998", "a write is sent again because a recovered shard lacks it",
       (INQUIRE, "    hf_watch_skip(d, 0);", "    if (!$recovered-shard-is-believed)\n        hf_watch_skip(d, 0);"),
       case="schedules test_a_write_to_a_recovered_shard_is_not_sent_again")

defect("new-view-closes-calls", "R999", "a write to another shard is sent again as soon as that has a new leader",
       (RESOLVE, "    struct hf_link *link;\n    struct fence *f;\n",
        "    struct hf_link *link;\n    struct fence *f;\n\n"
        "    if ($new-view-closes-calls && d->foreign)\n        seen_term = d->foreign->term;\n"),
       case=APPLYING)

defect("foreign-fence-closes-at-once", "R999", "a write to another shard is sent again once its fence is answered",
       (RESOLVE, "hf_inquiry_seen_index(d, &req->op.watch);",
        "$foreign-fence-closes-at-once && d->foreign ? UINT64_MAX : hf_inquiry_seen_index(d, &req->op.watch);"),
       case=APPLYING)

defect("idle-link-has-an-old-index", "R1000", "a node learns the index of another shard only from replies",
       ("src/shard/mesh/serve.c", "    refresh_index(m);",
        "    if (!$idle-link-has-an-old-index)\n        refresh_index(m);"),
       case="schedules test_the_first_write_after_a_long_pause_gets_its_reply")

defect("foreign-replies-fill-memory", "R1001", "a node keeps any amount of replies for other shards",
       (WITNESS, "    while (d->witness.bytes > KEPT_BYTES_MAX)",
        "    while (d->witness.bytes > KEPT_BYTES_MAX && !$foreign-replies-fill-memory)"),
       case=BOUNDED)

defect("inquiry-begins-at-the-loss", "R1002", "an inquiry begins at the newest index that the node knows",
       (INQUIRE, "    d->inquiry.next_ms = now_ms + PAUSE_MS;\n",
        "    d->inquiry.next_ms = now_ms + PAUSE_MS;\n"
        "    HF_LIST_EACH (struct hf_watch, w, &d->watch.calls, in_list)\n"
        "        if ($inquiry-begins-at-the-loss && d->foreign)\n"
        "            w->seen_index = d->foreign->index;\n"),
       case="schedules test_lost_writes_to_another_shard_get_their_replies")
