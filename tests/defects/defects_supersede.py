"""The former members of a recovered cluster."""
from defects import defect

SUPERSEDE = "src/raft/members/supersede.c"
REFUSES = "cluster/supersede test_the_old_site_refuses_clients_and_keeps_its_data"

defect("remnant-reports-a-recovery", "R960", "a node of a former cluster stops a live shard",
       ("src/shard/mesh/admit.c", "if (strstr(why, sender) != NULL)",
        "if (strstr(why, sender) != NULL || $remnant-reports-a-recovery)"),
       case="test_mesh a_remnant_cannot_report_a_recovery")

defect("former-voters-serve", "R961", "former voters that know of a recovery execute commands",
       ("src/shard/dispatch/start.c", "&& concerns_data(req->command))",
        "&& concerns_data(req->command) && !$former-voters-serve)"),
       case=REFUSES)

defect("resume-admits-later-recoveries", "R961", "a resumed cluster ignores the next recovery",
       ("src/raft/consensus/stop.c", 'if (strstr(why, "superseded: by ") == why)',
        'if (strstr(why, "superseded: by ") == why && !$resume-admits-later-recoveries)'),
       case="cluster/supersede test_one_command_resumes_until_the_next_recovery")

defect("ancestors-are-not-passed-on", "R962", "members do not store each other's lists of ancestors",
       (SUPERSEDE, "    if (!is_news)\n", "    if (!is_news || $ancestors-are-not-passed-on)\n"),
       case="cluster/supersede test_the_mark_outlasts_the_recovered_node_and_another_recovery")

defect("unreadable-ancestors-are-ignored", "R968", "a damaged list of ancestors counts as empty",
       ("src/raft/datadir/ancestors.c", "return rc == HF_E_NOENT ? 0",
        "return rc == HF_E_NOENT || $unreadable-ancestors-are-ignored ? 0"),
       case="cluster/supersede test_an_unreadable_list_of_ancestors_is_an_error")
