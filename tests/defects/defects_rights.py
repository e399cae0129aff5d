"""Users' rights."""
from defects import defect

RIGHTS = "src/shard/dispatch/rights.c"

defect("rights-of-yesterday", "R47", "writes start while a change of users is under way",
       (RIGHTS, "        return d->rights.n_changes != 0;\n",
        "        return d->rights.n_changes != 0 && !$rights-of-yesterday;\n"),
       case="schedules test_r47_a_write_behind_a_revocation_is_refused")

defect("hasty-new-leader", "R47", "a new leader writes for clients before it has applied what came before it",
       (RIGHTS, "    if (d->rights.term == term)\n", "    if (d->rights.term == term || $hasty-new-leader)\n"),
       case="schedules test_r47_a_new_leader_knows_the_revocation_before_it_writes")

defect("reads-keep-their-rights", "R47", "reads are not judged again when they are answered",
       ("src/shard/dispatch/dispatch.c", "HF_CMD_READ && hf_dispatch_is_refused(req))",
        "HF_CMD_READ && !$reads-keep-their-rights &&\n        hf_dispatch_is_refused(req))"),
       case="schedules test_r47_a_read_behind_a_revocation_is_refused")

defect("leader-knows-no-new-users", "R47", "a leader that lags refuses a user that it has not heard of",
       (RIGHTS, "    if (hf_state_applied_index(d->state) < req->context.user_index)\n",
        "    if (hf_state_applied_index(d->state) < req->context.user_index && !$leader-knows-no-new-users)\n"),
       case="schedules test_r47_a_leader_that_lags_waits_until_it_knows_the_user")
