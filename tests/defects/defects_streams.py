"""Consumer groups of streams, messages, and changes that clients hear of (HF.WATCH)."""
from defects import defect

GROUP = "src/machine/stream/group.c"
READ = "src/machine/stream/read.c"
PENDING = "src/machine/stream/pending.c"
LISTEN = "src/front/notify/queue.c"
WATCH = "src/front/notify/watch.c"

# ---- consumer groups -----------------------------------------------------------------------------------------

defect("group-gives-entries-again", "I2", "a group does not note how far it has read",
       (READ, "        g->read = stream_added_upto(h->st, id);\n    g->last = id;",
        "        g->read = stream_added_upto(h->st, id);\n    if (!$group-gives-entries-again)\n        g->last = id;"),
       case="schedules test_i2_a_group_gives_each_entry_once",
       jepsen="--workload group --faults kill,pause")

defect("given-entry-is-not-pending", "I2", "what a consumer was given is not pending: it is lost with the consumer",
       (READ, "        if (!d->is_not_pending)\n            stream_hand_over(h, &pending);",
        "        if (!d->is_not_pending && !$given-entry-is-not-pending)\n            stream_hand_over(h, &pending);"),
       case="schedules test_i2_what_a_consumer_has_is_pending_until_it_acknowledges")

defect("acknowledged-entry-stays-pending", "I2", "an entry stays pending when it was acknowledged",
       (GROUP, "    if (is_there) {\n        stream_fill_slot(",
        "    if (is_there) {\n        if (!$acknowledged-entry-stays-pending)\n            stream_fill_slot("),
       case="schedules test_i2_what_a_consumer_has_is_pending_until_it_acknowledges")

defect("claim-takes-the-neighbour", "I2", "who claims an entry that is not pending gets the one behind it",
       (GROUP, "    out->pending.id = id;\n",
        "    if (!$claim-takes-the-neighbour)\n        out->pending.id = id;\n"),
       (GROUP, "    if (stream_find_slot(st, group, id, &slot))\n",
        "    if (stream_find_slot(st, group, id, &slot) || ($claim-takes-the-neighbour && slot.pending.count != 0))\n"),
       case="schedules test_i2_a_claim_takes_what_it_names")

defect("claim-ignores-idle-time", "I2", "XCLAIM takes an entry from a consumer that is at work on it",
       (PENDING, "        if (is_pending ? !p.is_released && idle_ms > 0 && cx->now_ms - p.delivered_ms < idle_ms",
        "        if (is_pending ? !p.is_released && idle_ms > 0 && cx->now_ms - p.delivered_ms < idle_ms &&\n"
        "                             !$claim-ignores-idle-time"),
       case="schedules test_i2_a_claim_takes_what_it_names")

# ---- messages ------------------------------------------------------------------------------------------------

defect("message-told-by-one-node", "I2", "a message is told by the node that has proposed it, and by no other",
       ("src/machine/types/publish.c", "    hf_feed_message(cx->feed, channel, message, is_shard);",
        "    if (!$message-told-by-one-node || !out->discard)\n"
        "        hf_feed_message(cx->feed, channel, message, is_shard);"),
       case="schedules test_i2_every_node_tells_of_a_message",
       jepsen="--workload news --faults kill,pause")

defect("last-listener-is-forgotten", "I2", "of several who listen to a channel the last one gets nothing",
       (LISTEN, "            hf_notify_push(s->conn, hf_buf_slice(&q->push.buf));\n",
        "            if (!$last-listener-is-forgotten || s->in_topic.next || !s->in_topic.prev)\n"
        "                hf_notify_push(s->conn, hf_buf_slice(&q->push.buf));\n"),
       case="test_net test_messages_go_to_all_who_listen_in_their_order",
       jepsen="--workload news --faults kill,pause")

defect("listeners-outlive-a-copy", "I2", "who may have missed messages, as its node took over a copy, is not closed",
       ("src/front/notify/notify.c", "            close_listeners(nt);",
        "            if (!$listeners-outlive-a-copy)\n                close_listeners(nt);"),
       case="test_net test_who_may_have_missed_a_message_is_closed",
       jepsen="--workload news --faults pause,partition")

# ---- HF.WATCH ------------------------------------------------------------------------------------------------

defect("watch-tells-again", "I2", "who watches keys hears again what another node has told it",
       (WATCH, "    if (s->after < index) /*",
        "    if (s->after < index || $watch-tells-again) /*"),
       case="test_net test_a_watch_goes_on_behind_an_index")

defect("watch-splits-an-entry", "I2", "the changes of one entry come as several messages",
       (WATCH, "    if (r->index != nt->watch.index)\n",
        "    if (r->index != nt->watch.index || $watch-splits-an-entry)\n"),
       case="test_net test_an_entry_is_one_message_for_each_watch")

defect("watch-hides-what-it-forgot", "I2", "a watch goes on behind changes that its node has forgotten",
       ("src/front/notify/backlog.c", "    hf_notify_backlog_free(h);\n    h->after = index;",
        "    hf_notify_backlog_free(h);\n    if (!$watch-hides-what-it-forgot)\n        h->after = index;"),
       case="test_net test_what_history_no_longer_has_is_an_error")
