"""What triggers do: the options of a database, scripts and commits in hf_commands, and lost triggers."""
from defects import defect

TRIGGERS = "cluster/sql_triggers "

defect("discarded-commands-run", "R456", "apply runs the commands of a database that discards them",
       ("src/machine/sql/apply.c", "!(hf_store_pages_selected(cx->store).options & HF_PAGES_DISCARDS_COMMANDS);",
        "($discarded-commands-run || !(hf_store_pages_selected(cx->store).options & HF_PAGES_DISCARDS_COMMANDS));"),
       case=TRIGGERS + "test_the_pragma_belongs_to_its_stream_and_the_switch_acts_at_the_commit")

defect("copy-begins-without-options", "R457", "a copy of a database lacks the options that its `CREATE` names",
       ("src/storage/store/page_databases.c", "    out->options = hf_pages_switched(options, step->switches); /*",
        "    out->options = $copy-begins-without-options ? options : hf_pages_switched(options, step->switches); /*"),
       case=TRIGGERS + "test_a_database_can_discard_its_commands")

defect("recursion-is-inherited", "R458", "a stream has the `recursive_triggers` of the previous one",
       ("src/storage/engine/engine.c", "    if (rc == SQLITE_OK)\n        rc = triggers_set_recursion(e);",
        "    if (rc == SQLITE_OK && !($recursion-is-inherited && e->recursion == HF_SQL_RECURSION_ON))\n"
        "        rc = triggers_set_recursion(e);"),
       case=TRIGGERS + "test_the_pragma_belongs_to_its_stream_and_the_switch_acts_at_the_commit")

defect("compiled-pragma-sets-recursion", "R458", "a pragma that is only compiled changes `recursive_triggers`",
       ("src/storage/engine/run.c", "        e->recursion = HF_SQL_RECURSION_DEFAULT;\n",
        "        if (counts || !$compiled-pragma-sets-recursion)\n"
        "            e->recursion = HF_SQL_RECURSION_DEFAULT;\n"),
       case=TRIGGERS + "test_the_pragma_belongs_to_its_stream_and_the_switch_acts_at_the_commit")

defect("detached-trigger-is-forgotten", "R459", "a trigger is reported as lost only if one entry rebuilds its table",
       ("src/machine/sql/triggers.c", "        if (has(&before, &after.at[i]))\n",
        "        if (has(&before, &after.at[i]) || ($detached-trigger-is-forgotten && !after.at[i].is_lost))\n"),
       case=TRIGGERS + "test_options_and_notices_outlast_the_leader_and_a_restart")

defect("member-commits-lost-partition", "R466", "a member commits its rows for a partition that it no longer owns",
       ("src/machine/group/owner.c", "    if (g->is_consumer ? consumer_owns(",
        "    if ($member-commits-lost-partition)\n        return NULL;\n    if (g->is_consumer ? consumer_owns("),
       case="cluster/consumer_groups test_members_commit_with_their_rows")

defect("member-commits-twice", "R466", "a member commits its rows again for an offset that the group has passed",
       ("src/machine/group/client.c", "must_advance = sender.generation < 0;",
        "must_advance = sender.generation < 0 && !$member-commits-twice;"),
       case="cluster/consumer_groups test_members_commit_with_their_rows")

defect("cached-script-loads-for-free", "R464", "a trigger's script takes fewer steps on a node that has cached it",
       ("src/machine/script/machine.c", "        if (m->over != OVER_NOT && m->over != OVER_CANCELED)\n",
        "        static thread_local const void *previous;\n"
        "        if ($cached-script-loads-for-free && image == previous)\n"
        "            call->loading_steps = HOOK_STEPS;\n"
        "        previous = image;\n        if (m->over != OVER_NOT && m->over != OVER_CANCELED)\n"),
       case="cluster/sql_scripts test_scripts_and_rows_commit_together")
