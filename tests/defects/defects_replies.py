"""The pool of memory for replies."""
from defects import defect

defect("smaller-holder-waits-too", "R835", "the largest holder of memory for replies makes all others wait",
       ("src/common/value/claim.c", "    n_favors += hf_tally_of(",
        "    n_favors += !$smaller-holder-waits-too && hf_tally_of("),
       case="unit_dispatch test_r835_the_largest_holder_is_refused_first")

defect("pool-decides-a-transaction", "R836", "an atomic transaction continues on the node that refuses its reply",
       ("src/machine/coord/txn.c", "heeds_errors ? NULL : claim;",
        "heeds_errors && !$pool-decides-a-transaction ? NULL : claim;"),
       case="cluster/reply_memory test_r836_a_discarded_reply_changes_no_result")

defect("pool-changes-the-steps", "R836", "the node that refuses a reply counts fewer steps",
       ("src/machine/command/budget.c", "cx->budget.steps != 0 ? NULL : claim;",
        "cx->budget.steps != 0 && !$pool-changes-the-steps ? NULL : claim;"),
       case="cluster/reply_memory test_r836_a_discarded_reply_changes_no_result")

defect("unsent-reply-is-released", "R837", "a reply that waits for its link counts in no account",
       ("src/shard/proxy/proxy.c", "release_claims(s, s->replies.len + hf_link_queued(s->link));",
        "release_claims(s, $unsent-reply-is-released ? 0 : s->replies.len + hf_link_queued(s->link));"),
       case="unit_dispatch test_r837_a_reply_counts_until_it_has_left_for_another_node")
