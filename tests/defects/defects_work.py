"""The limit on the work of a request."""
from defects import defect

BUDGET = "src/machine/command/budget.c"
REFUSED = "cluster/work test_a_refused_request_has_no_effect_on_any_node_or_in_a_replay"

defect("unheard-reads-are-free", "R820", "a node that discards the reply does not count the reads of a transaction",
       (BUDGET, "out->discard && cx->budget.steps != 0;",
        "out->discard && cx->budget.steps != 0 && !$unheard-reads-are-free;"),
       case="property_meter apply_to_both")

defect("steps-are-counted-after-the-excess", "R820", "the count of a refused request depends on the leaf that ended it",
       ("src/storage/store/meter.c", "meter_is_spent(s) ? m->limit_steps + 1",
        "meter_is_spent(s) && !$steps-are-counted-after-the-excess ? m->limit_steps + 1"),
       case="property_meter apply_to_both")

defect("waivers-outlast-the-upgrade", "R821", "a finalized cluster has no limits on the work and memory of a request",
       ("src/machine/types/setting.c", "if (level >= HF_LEVEL_NO_WAIVERS)",
        "if (level >= HF_LEVEL_NO_WAIVERS && !$waivers-outlast-the-upgrade)"),
       case="cluster/stored test_finalize_ends_the_waivers")

defect("each-call-of-an-entry-has-a-budget", "R822", "every request of an entry may take the whole limit of steps",
       (BUDGET, "if (steps >= NOTED_STEPS_MIN)",
        "if (steps >= NOTED_STEPS_MIN && !$each-call-of-an-entry-has-a-budget)"),
       case="property_meter check_shared_steps")

defect("resize-into-one-chain-is-free", "R823", "the collisions of a table's resize count no steps",
       ("src/machine/script/machine.c", "m->counts_chains && old_size == 0)",
        "m->counts_chains && old_size == 0 && !$resize-into-one-chain-is-free)"),
       case=REFUSED)

defect("trigger-has-the-limit-of-the-root", "I8", "the rows of a tenant's hf_commands have no limit of steps",
       (BUDGET, "w->realm != 0 ? w->realm", "w->realm != 0 && !$trigger-has-the-limit-of-the-root ? w->realm"),
       case=REFUSED)
