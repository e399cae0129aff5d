"""Defects of the hold of an upgrade."""
from defects import defect

LEVEL = "src/shard/operate/level.c"
TOOL = "src/tool/tool/upgrade.c"
HOLD = "cluster/upgrade_hold"

defect("upgrade-is-not-held", "R800", "the level of an upgraded cluster rises without a command",
       (LEVEL, "if (level > hf_level_automatic(present))",
        "if (level > hf_level_automatic(present) && !$upgrade-is-not-held)"),
       (LEVEL, "if (hf_level_is_served(present) ||",
        "if ($child-ends-the-hold && hf_consensus_shard(o->consensus) != 0 && hf_level_is_held(present) &&\n"
        "        !o->is_raising && hf_consensus_members_level(o->consensus) == HF_LEVEL_MAX)\n"
        "        (void)raise_to(o, HF_LEVEL_MAX);\n"
        "    if (hf_level_is_served(present) ||"),
       case="unit_operate test_r800_an_upgraded_cluster_stays_at_the_automatic_level")

defect("child-ends-the-hold", "R800", "the child of a split without an old member rises without a command",
       case=f"{HOLD} test_r800_a_split_keeps_the_hold")

defect("recovery-ends-the-hold", "R800", "the fence of a recovery raises the state to the newest level",
       ("src/tool/data/fence.c", "hf_store_u32(level, gap != 0",
        "hf_store_u32(level, $recovery-ends-the-hold ? HF_LEVEL_MAX : gap != 0"),
       case=f"{HOLD} test_a_recovery_keeps_the_hold")

defect("replaying-leader-seems-new", "R801", "a leader that has not applied its journal rises from level 1",
       (LEVEL, "!has_applied_journal(o))", "!($replaying-leader-seems-new || has_applied_journal(o)))"),
       case="unit_operate test_r801_a_leader_that_replays_its_log_is_not_a_new_cluster")

defect("commands-below-the-floor", "R26", "a node runs commands on a state below the floor",
       ("src/shard/dispatch/start.c", "if (!hf_level_is_served(hf_state_level(d->state)) &&",
        "if (!$commands-below-the-floor && !hf_level_is_served(hf_state_level(d->state)) &&"),
       case="unit_dispatch test_r26_commands_wait_for_the_floor")

defect("leader-ends-an-earlier-hold", "R800", "a leader raises level 7 although a member of 0.6.0 holds it",
       (LEVEL, "if (hf_level_was_held(present) &&",
        "if (!$leader-ends-an-earlier-hold && hf_level_was_held(present) &&"),
       case="unit_operate test_r800_a_leader_does_not_end_the_hold_of_0_6_0")

defect("finalize-ignores-members", "R802", "a leader ends the hold although a member is down or old",
       (LEVEL, "if (hf_consensus_members_level(o->consensus) < HF_LEVEL_MAX)",
        "if (!$finalize-ignores-members && hf_consensus_members_level(o->consensus) < HF_LEVEL_MAX)"),
       case="unit_operate test_r802_finalize_needs_every_member_and_has_no_later_effect")

defect("finalize-checks-one-shard", "R802", "the tool raises a shard while another one has an old member",
       (TOOL, "if (!are_all_upgraded(u))", "if (!$finalize-checks-one-shard && !are_all_upgraded(u))"),
       case=f"{HOLD} test_finalize_is_repeated_after_a_failure_at_each_step")

defect("finalize-skips-the-archive", "R802", "the tool does not complete the archive before it ends the hold",
       (TOOL, 'ask_archive(u, "HF.ARCHIVE SYNC")',
        'ask_archive(u, $finalize-skips-the-archive ? "PING" : "HF.ARCHIVE SYNC")'),
       case=f"{HOLD} test_status_shows_the_hold_and_finalize_ends_it")

defect("shard-0-is-finalized-first", "R207", "shard 0 ends its hold before the other shards",
       (LEVEL, "if (level_of_other_shards(o) < HF_LEVEL_MAX)",
        "if (!$shard-0-is-finalized-first && level_of_other_shards(o) < HF_LEVEL_MAX)"),
       case="unit_operate test_r207_shard_0_is_finalized_last")

defect("held-command-waits", "R803", "a command of a held level waits for its time limit",
       ("src/shard/dispatch/start.c", "return level > hf_level_automatic(",
        "return !$held-command-waits && level > hf_level_automatic("),
       case="unit_dispatch test_r803_a_held_command_fails_at_once")

defect("script-knows-held-commands", "R804", "a script gets another error for a new command than in the last release",
       ("src/machine/script/api.c", "if (level <= HF_LEVEL_AUTOMATIC &&",
        "if (!$script-knows-held-commands && level <= HF_LEVEL_AUTOMATIC &&"),
       case="cluster/stored test_scripts_of_0_5_0_replay_with_its_errors_and_steps")
