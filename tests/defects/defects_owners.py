"""The leases and sessions of other users, and what a user may still do or see after a change."""
from defects import defect

CALLER, LEASES, VISIBLE = "src/machine/acl/caller.c", "src/shard/route/leases.c", "src/front/kafka/visible.c"
ONE_SHARD = "cluster/confinement test_leases_and_sessions_in_one_shard"

defect("lease-judged-by-shard-0", "R420", "a user revokes a lease whose forbidden keys are in another shard",
       (LEASES, "            flags |= take_flags(&shards[shard], uses[i].id);\n",
        "            flags |= take_flags(&shards[shard], uses[i].id) & ($lease-judged-by-shard-0 ? 0 : ~0u);\n"),
       case="cluster/confinement test_a_revoke_is_decided_once_for_all_shards")

defect("silent-shard-allows-revoke", "R420", "any user may revoke a lease whose keys are in an unreachable shard",
       (LEASES, "        if (!is_complete && uses[i]",
        "        if (!$silent-shard-allows-revoke && !is_complete && uses[i]"),
       case="cluster/confinement test_only_the_owner_revokes_while_a_shard_is_down")

defect("lease-without-keys-is-free", "R421", "any user may revoke a lease without keys, or attach its first key",
       (CALLER, "keys == HF_LEASE_EMPTY ? is_related_to_owner(c, id)",
        "keys == HF_LEASE_EMPTY ? $lease-without-keys-is-free || is_related_to_owner(c, id)"), case=ONE_SHARD)

defect("anyone-attaches-to-a-lease", "R421", "a user attaches a key to another user's lease",
       (CALLER, "hf_caller_owns(c, id)) || !hf_caller_is_confined(c))",
        "hf_caller_owns(c, id)) || !hf_caller_is_confined(c) ||\n"
        "        ($anyone-attaches-to-a-lease && c->row->op == HF_OP_LEASE_ATTACH))"), case=ONE_SHARD)

defect("default-owns-no-session", "R422", "an entry does not name `default`, so any user may close its sessions",
       ("src/shard/dispatch/wrap.c", "    if (d->config.rights == NULL || !hf_command_needs_caller(req->command) ||",
        "    if (d->config.rights == NULL || !hf_command_needs_caller(req->command) ||\n"
        "        ($default-owns-no-session && is_default) ||"), case=ONE_SHARD)

defect("stranger-renews-a-session", "R543", "a refused HF.ONCE renews another user's session",
       ("src/machine/coord/once.c", "hf_reply_int(out, is_refused ? 0 :",
        "hf_reply_int(out, is_refused && !$stranger-renews-a-session ? 0 :"),
       case="cluster/shards_parts test_use_renews_a_session")

defect("waiting-write-keeps-its-rights", "R380", "a write that has waited for its turn is not checked again",
       ("src/shard/dispatch/start.c", "HF_CMD_OPERATE) && hf_dispatch_is_refused(req)) {",
        "HF_CMD_OPERATE) && !($waiting-write-keeps-its-rights && req->turn.flow) &&\n"
        "        hf_dispatch_is_refused(req)) {"),
       case="unit_dispatch test_r380_waiting_calls_end_with_their_permission")

defect("names-without-a-read", "R639", "a lagging node omits a new topic from the list of a confined user",
       (VISIBLE, "    hf_kafka_choose_shard(call, own);\n",
        "    hf_kafka_choose_shard(call, own);\n"
        "    if ($names-without-a-read)\n        call->req.level = HF_READ_EVENTUAL;\n"),
       (VISIBLE, "    if (n > 1)\n",
        "    if ($names-without-a-read)\n        call->req.level = HF_READ_LINEARIZABLE;\n    if (n > 1)\n"),
       case="cluster/kafka_port test_a_lagging_node_lists_the_new_topic_of_a_confined_user")
