"""Defects of tenants."""
from defects import defect

REALMS = "src/machine/common/realms.c"
REALM = "src/machine/command/realm.c"
CHANGE = "src/machine/tenant/change.c"
DATABASE = "src/machine/types/database.c"
NEST = "src/machine/command/nest.c"
SCRIPT = "src/machine/script/call.c"

defect("replaced-realm-lives", "R581", "the old realm of a restored tenant stays alive",
       (REALMS, "if (live != t.record.realm && live != t.staged)",
        "if (live != t.record.realm && live != t.staged && !($replaced-realm-lives && t.record.realm != 0))"),
       case="test_tenants a_delayed_command_does_not_reach_the_next_realm")

defect("child-misses-realms", "R586", "the child of a pending split does not create or switch realms",
       (REALMS, "(own == map->n_shards && hf_map", "(!$child-misses-realms && own == map->n_shards && hf_map"),
       case="test_tenants both_sides_of_a_split_follow_a_tenant")

defect("flush-hides-realms-expiry", "R572", "FLUSHALL in the root delays the expiry of tenants' stored keys",
       ("src/storage/store/read.c", "return place == HF_DATABASE_BROKER && store_has_realms(s);",
        "return !$flush-hides-realms-expiry && place == HF_DATABASE_BROKER && store_has_realms(s);"),
       case="test_store stored_keys_expire_after_a_flushall_of_the_root")

defect("realm-id-repeats", "R580", "two realms that one entry creates get the same id",
       (CHANGE, "    if (hf_store_get(s, SERIAL_KEY, &row) && ",
        "    if (!$realm-id-repeats && hf_store_get(s, SERIAL_KEY, &row) && "),
       case="test_tenants ids_differ_within_one_entry")

defect("realm-id-ignores-index", "R580", "the ids of realms come from a counter, which a recovery sets back",
       (CHANGE, "serial = (c->cx->revision >> 16 << 16)",
        "serial = $realm-id-ignores-index ? 1 : (c->cx->revision >> 16 << 16)"),
       case="cluster/tenant_core test_recovered_shards_follow_the_tenants_and_reuse_no_id")

defect("root-write-in-realm", "R582", "a realm applies a write that is not for tenants",
       (NEST, "if (row != NULL && hf_realm_forbids(", "if (row != NULL && !$root-write-in-realm && hf_realm_forbids("),
       (DATABASE, "|| hf_realm_forbids(cx->store, row)) {",
        "|| (!$root-write-in-realm && hf_realm_forbids(cx->store, row))) {"),
       case="test_tenants no_command_leaves_a_realm")

defect("root-read-in-realm", "R582", "a realm runs a read that is not for tenants",
       (NEST, "    if (row == NULL || ((row->flags & HF_CMD_TENANT)",
        "    if (row == NULL || $root-read-in-realm || ((row->flags & HF_CMD_TENANT)"),
       case="test_tenants no_command_leaves_a_realm")

defect("script-leaves-realm", "R582", "a script in a realm calls a command that is not for tenants",
       (SCRIPT, "} else if (hf_realm_forbids(", "} else if (!$script-leaves-realm && hf_realm_forbids("),
       case="test_tenants no_command_leaves_a_realm")

defect("carrier-changes-realm", "R582", "a nested carrier enters another realm",
       (DATABASE, "        if (plan->realm != 0)\n", "        if (plan->realm != 0 && !$carrier-changes-realm)\n"),
       (DATABASE, "    if (hf_store_entered(cx->store) == 0)\n        return hf_realm_enter_for(",
        "    if (hf_store_entered(cx->store) == 0 || $carrier-changes-realm)\n        return hf_realm_enter_for("),
       case="test_tenants no_command_leaves_a_realm")

defect("realm-sees-map", "R583", "commands in a realm follow the rules for several shards",
       ("src/machine/command/stored_map.c", "value) && hf_store_entered(s) == 0;",
        "value) && (hf_store_entered(s) == 0 || $realm-sees-map);"),
       case="test_tenants a_realm_has_the_keys_of_all_slots")

defect("early-login-is-served", "R584", "a shard runs the commands of a tenant before it has received its realm",
       ("src/shard/dispatch/owner.c", "!= 0 && lacks_realm(d, req))",
        "!= 0 && !$early-login-is-served && lacks_realm(d, req))"),
       case="cluster/tenant_core test_a_login_before_the_owner_has_the_tenant_waits_for_it")

defect("complete-realm-takes-writes", "R584", "a hidden realm accepts writes after COMPLETE",
       (REALM, "(flags & IS_COMPLETE) && writes ?",
        "(flags & IS_COMPLETE) && writes && !$complete-realm-takes-writes ?"),
       case="test_tenants a_recovered_shard_refuses_half_an_import")

defect("half-import-is-served", "R585", "a live realm without the mark of COMPLETE accepts commands",
       (REALM, "return flags & IS_COMPLETE ? NULL", "return flags & IS_COMPLETE || $half-import-is-served ? NULL"),
       case="test_tenants a_recovered_shard_refuses_half_an_import")

defect("import-survives-recovery", "R585", "an import continues in a recovered shard",
       (REALM, "note.is_spoiled = !note.is_complete;",
        "note.is_spoiled = !note.is_complete && !$import-survives-recovery;"),
       case="test_tenants an_import_cannot_continue_after_a_recovery")

defect("missed-import-continues", "R585", "an import continues in a recovered shard that had missed its STAGE",
       (REALMS, "note.is_spoiled = state ==", "note.is_spoiled = !$missed-import-continues && state =="),
       case="test_tenants an_import_cannot_continue_after_a_recovery")

defect("reaper-drops-live-realm", "R587", "the DROP of an idle hidden realm also takes effect after SWITCH",
       (CHANGE, "    uint64_t staged = hf_read_u64(in);\n",
        "    uint64_t staged = hf_read_u64(in);\n\n"
        "    if ($reaper-drops-live-realm && staged == c->tenant.record.realm)\n        staged = 0;\n"),
       case="test_tenants a_hidden_realm_is_abandoned_an_hour_after_its_last_write")

defect("read-script-runs-on-one-node", "R588", "only the replying node counts the steps of a read-only script",
       (NEST, "else if (row->doc.group == HF_GROUP_SCRIPTING &&",
        "else if (!$read-script-runs-on-one-node && row->doc.group == HF_GROUP_SCRIPTING &&"),
       case="cluster/stored test_scripts_of_0_5_0_replay_with_its_errors_and_steps")

defect("read-script-has-own-steps", "R588", "each read-only script of a tenant's transaction has its own steps",
       (SCRIPT, "        w.sharing = nested->request;\n",
        "        w.sharing = $read-script-has-own-steps ? NULL : nested->request;\n"),
       case="cluster/stored test_scripts_of_0_5_0_replay_with_its_errors_and_steps")

defect("root-command-is-marked", "R680", "tenants may run ACL USERS, which lists the users of all others",
       ("src/machine/command/table.c", "        if (table.subrows[i].local == hf_local_help)\n",
        "        if (table.subrows[i].local == hf_local_help ||\n"
        '            ($root-command-is-marked && table.subrows[i].name &&\n'
        '             strcmp(table.subrows[i].name, "acl|users") == 0))\n'),
       case="test_acl test_commands_of_tenants_are_listed, cluster/tenant_isolation test_one_shard_through_a_follower")

defect("tenants-share-pragmas", "R617", "the remembered pragmas of all tenants and of the root displace each other",
       ("src/shard/tables/migrations.c", "    if (hf_realm_of_database(m.database) != 0)",
        "    if (hf_realm_of_database(m.database) != 0 && !$tenants-share-pragmas)"),
       ("src/shard/tables/migrations.c", "    if (realm != 0) {\n",
        "    if (realm != 0 && !$tenants-share-pragmas) {\n"),
       case="cluster/tenant_sql test_each_tenant_remembers_its_own_pragmas")
