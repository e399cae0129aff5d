"""Defects in the sessions of consumer groups."""
from defects import defect

HEARTBEAT = "src/shard/broker/heartbeat.c"

defect("sessions-start-before-the-election", "R92", "a new leader expels the members that it has not heard yet",
       (HEARTBEAT, "    s->timeout_ms = (uint64_t)hf_take_int(in);\n",
        "    s->timeout_ms = (uint64_t)hf_take_int(in);\n"
        "    if ($sessions-start-before-the-election && h->checked_ms <= ROUND_MS + STALL_MS)\n"
        "        s->timeout_ms = 0;\n"),
       case="schedules test_a_new_leader_starts_all_sessions_anew")

defect("sessions-outlive-the-term", "R92", "a node that leads again continues the sessions of its earlier term",
       (HEARTBEAT, "    (void)term;\n    forget_all(duty->data);\n",
        "    (void)term;\n    if (!$sessions-outlive-the-term)\n        forget_all(duty->data);\n"),
       case="schedules test_a_leader_that_returns_has_forgotten_its_sessions")

defect("stall-counts-against-members", "R92", "after a stall, the leader expels members with unread heartbeats",
       (HEARTBEAT, "    return now < limit ? now : limit;",
        "    return now < limit || $stall-counts-against-members ? now : limit;"),
       case="schedules test_a_stall_of_the_leader_expels_nobody")

defect("expulsion-ignores-the-stamp", "R92", "an expulsion removes a member that has joined again since the decision",
       ("src/machine/group/timeouts.c", "&& stamp_of(&before, &m) == stamp) {",
        "&& (stamp_of(&before, &m) == stamp || $expulsion-ignores-the-stamp)) {"),
       case="schedules test_an_expulsion_spares_a_member_that_has_joined_again")

CONSUMER = "src/machine/group/consumer.c"
WORKLOAD = "schedules test_random_consumers_never_share_a_partition"

defect("held-partition-is-assigned", "R172", "a consumer receives a partition that another one still holds",
       (CONSUMER, "    parts_remove(&c->assigned, &blocked);\n",
        "    if (!$held-partition-is-assigned)\n        parts_remove(&c->assigned, &blocked);\n"),
       case=WORKLOAD)

defect("revocation-is-not-awaited", "R172", "a partition is free before its owner has reported its release",
       (CONSUMER, "(!owned || parts_overlap(&c->revoking, owned)))",
        "(!owned || parts_overlap(&c->revoking, owned)) && !$revocation-is-not-awaited)"),
       case=WORKLOAD)

defect("upgrade-forgets-partitions", "R172", "the change of protocol frees the partitions of cooperative members",
       ("src/machine/group/migrate.c", "    adopt(g, m, &c, &metadata.owned);\n",
        "    if ($upgrade-forgets-partitions)\n        metadata.owned.len = 0;\n"
        "    adopt(g, m, &c, &metadata.owned);\n"),
       case=WORKLOAD)

defect("stale-epoch-commits", "R172", "a commit from before the loss of a partition is accepted",
       (CONSUMER, "(epoch, c.commit_epoch, ", "(epoch, $stale-epoch-commits ? 0 : c.commit_epoch, "),
       case=WORKLOAD)
