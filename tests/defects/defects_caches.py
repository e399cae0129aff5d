"""Clients that keep what they read (CLIENT TRACKING)."""
from defects import defect

TRACKING = "src/front/notify/tracking.c"
TRACKED = "src/front/notify/tracked.c"

defect("outdated-before-the-answer", "R46", "a change that was told before the answer to a read is not told again",
       (TRACKING, "bool is_old = index < nt->tracking.complete_after || ",
        "bool is_old = !$outdated-before-the-answer &&\n"
        "                      (index < nt->tracking.complete_after || "),
       (TRACKING, "> index && !is_ignored);\n", "> index && !is_ignored));\n"),
       case="test_net test_the_feed_may_be_ahead_of_the_answer",
       jepsen="--workload cache --faults partition,net,pause")

defect("newest-answer-counts", "R46", "of two answers that a client keeps, changes since the newer one are told",
       (TRACKED, "h->after = after < h->after ? after : h->after;",
        "h->after = (after < h->after) != $newest-answer-counts ? after : h->after;"),
       case="test_net test_the_answer_may_be_ahead_of_the_feed")

defect("transaction-reads-last", "R46", "what EXEC reads is taken for the state behind its entry",
       (TRACKING, "    if (((req->command->flags & HF_CMD_WRITE) ||",
        "    if ((((req->command->flags & HF_CMD_WRITE) && !$transaction-reads-last) ||"),
       case="test_net test_a_transaction_may_have_read_before_a_change_of_its_entry")

defect("copies-outdate-nothing", "R46", "clients hear nothing of the changes that a copy of the state replaces",
       (TRACKING, "    if (r->kind == HF_FEED_GAP || r->change.is_all) {",
        "    if (r->kind == HF_FEED_GAP && $copies-outdate-nothing)\n        return;\n"
        "    if (r->kind == HF_FEED_GAP || r->change.is_all) {"),
       case="test_net test_everything_is_outdated_at_once")

defect("a-node-behind-is-relied-on", "R46", "clients keep values although their node is cut off or behind",
       (TRACKING, "    if (now_ms - tr->sure_ms >= HF_NOTIFY_TRACKING_BEHIND_MS) {",
        "    if (now_ms - tr->sure_ms >= HF_NOTIFY_TRACKING_BEHIND_MS && !$a-node-behind-is-relied-on) {"),
       case="test_net test_clients_of_a_node_that_is_behind_keep_nothing_for_long")

defect("reply-passes-invalidation", "R46", "a reply is sent before an invalidation that is still queued",
       ("src/front/notify/queue.c", "    return c->tracker != NULL && ",
        "    return !$reply-passes-invalidation && c->tracker != NULL && "),
       case="test_net test_a_reply_does_not_pass_a_queued_invalidation")
