"""Feeds that are relayed from other shards, for subscribers and the caches of clients."""
from defects import defect

FOLLOW, FOREIGN = "src/shard/mesh/follow.c", "src/front/notify/tracking_foreign.c"
SILENT = "cluster/shards_relay test_silent_shard"

defect("feed-resumes-at-present", "R520", "a relayed feed skips what happened during a failover",
       (FOLLOW, "        after = s->after;\n", "        after = $feed-resumes-at-present ? AFTER_NOW : s->after;\n"),
       case="test_mesh a_feed_resumes_at_its_last_index_or_has_a_gap")

defect("feed-hides-its-gap", "R520", "subscribers and caches do not learn that a leader lacks records of its feed",
       (FOLLOW, "    if (is_gap)\n", "    if (is_gap && !$feed-hides-its-gap)\n"),
       case="test_mesh a_feed_resumes_at_its_last_index_or_has_a_gap")

defect("feed-crosses-a-recovery", "R520", "a relayed feed continues at an index of another incarnation",
       (FOLLOW, "        if (s->after != AFTER_NOW &&",
        "        if (!$feed-crosses-a-recovery && s->after != AFTER_NOW &&"),
       case="test_mesh a_feed_continues_only_in_its_incarnation")

defect("subscribe-precedes-feed", "R521", "SUBSCRIBE and CLIENT TRACKING return before other shards relay their feeds",
       (FOLLOW, "            awaits = true;\n        else\n            o->stream.missed |= f->wants &",
        "            awaits = !$subscribe-precedes-feed;\n        else if (!$late-feed-is-no-gap)\n"
        "            o->stream.missed |= f->wants &"),
       case="test_mesh a_confirmation_after_the_reply_is_a_gap")

defect("late-feed-is-no-gap", "R521", "a feed that begins after the reply to SUBSCRIBE counts as complete",
       case="test_mesh a_confirmation_after_the_reply_is_a_gap")

defect("any-message-proves-feed", "R522", "a message of a deposed leader proves that its feed is complete",
       (FOLLOW, "    if (number >= f->raised && s->proof != 0 && number >= s->proof) {",
        "    if (number >= f->raised && ($any-message-proves-feed || (s->proof != 0 && number >= s->proof))) {"),
       case="test_mesh only_a_read_proves_that_a_feed_is_complete")

defect("silent-feed-keeps-caches", "R522", "caches stay valid although another shard's feed is silent",
       (FOREIGN, "        if (is_lagging(nt, shard)",
        "        if (!$silent-feed-keeps-caches && is_lagging(nt, shard)"), case=SILENT)

defect("relayed-change-overtakes", "R523", "a reply with an old value follows the invalidation from another shard",
       (FOREIGN, "           (is_ignored ? place->other_number : place->number) > number;",
        "           ((is_ignored ? place->other_number : place->number) > number && !$relayed-change-overtakes);"),
       case="cluster/shards_relay test_invalidation_follows_a_delayed_reply")

defect("ended-counts-stay-lost", "R524", "a node does not report its subscribers again after a shard has deleted them",
       ("src/front/notify/report.c", "    if (r->number != 0 && !has_own)\n",
        "    if (r->number != 0 && !has_own && !($ended-counts-stay-lost && !is_own(r)))\n"), case=SILENT)
