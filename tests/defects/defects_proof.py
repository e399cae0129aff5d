"""Work that no step counts."""
from defects import defect

SAMPLE = "cluster/amplification_work test_some_requests_count_their_work"

defect("patterns-take-any-time", "R870", "the patterns of a tenant are matched with its events for any time",
       ("src/front/notify/subscribe.c", "uint64_t left = given;",
        "uint64_t left = $patterns-take-any-time ? UINT64_MAX : given;"),
       case="cluster/tenant_limits test_r870_patterns_that_stall_the_loop_lose_their_subscribers")

defect("matching-is-free", "R871", "the matching of a pattern counts no steps",
       ("src/machine/command/lookup.c", "hf_store_charge(s, (given - left) /",
        "hf_store_charge(s, ($matching-is-free ? 0 : given - left) /"),
       case=SAMPLE)

defect("unpacking-is-free", "R871", "RESTORE counts no steps for validating a compressed value",
       ("src/machine/dump/dump.c", "if (!hf_store_charge(cx->store, ITEM_STEPS",
        "if (!$unpacking-is-free && !hf_store_charge(cx->store, ITEM_STEPS"),
       case=SAMPLE)

defect("slow-commands-are-free", "R870", "a tenant's slow commands take any share of the loop thread",
       ("src/front/client/throttle.c", "ns >= SLOW_NS_MIN && l->user != NULL",
        "!$slow-commands-are-free && ns >= SLOW_NS_MIN && l->user != NULL"),
       case="cluster/tenant_limits test_r870_slow_commands_of_the_node_make_only_their_tenant_wait")
