"""The exports, imports and archives of tenants."""
from defects import defect

EXPORT = "src/machine/export/tenant.c"
COPY = "src/shard/snapshot/local_copy.c"
CHANGE = "src/machine/tenant/change.c"
REPLACE = "src/tool/tenants/replace.c"
TOOL = "src/tool/tenants/change.c"
EXPORT_TEST = "cluster/tenant_tool test_an_export_has_all_of_one_tenant_and_nothing_else"

defect("export-has-root-scripts", "R645", "the export of a tenant includes the scripts of the root",
       (EXPORT, "    copy_segments(x, realm);\n",
        "    if ($export-has-root-scripts)\n"
        '        hf_store_script_visit(x->from, hf_slice_str("s"), copy_script, x);\n'
        "    copy_segments(x, realm);\n"),
       case=EXPORT_TEST)

defect("export-names-users", "R645", "the export of a tenant names the users of the root that own its leases",
       (EXPORT, "        (hf_slice_eq(name, HF_OWNERS_KEY) ||",
        "        !$export-names-users && (hf_slice_eq(name, HF_OWNERS_KEY) ||"),
       case=EXPORT_TEST)

defect("parent-exports-tenant", "R646", "the parent of a split exports its outdated realm",
       (EXPORT, "    if (hf_slot_ownership(", "    if (!$parent-exports-tenant && hf_slot_ownership("),
       case="test_tenants the_parent_of_a_split_exports_no_outdated_realm")

defect("export-lacks-read-index", "R646", "a node exports a tenant without asking the leader for a read index",
       ("src/shard/operate/backup.c", "    b->request.part = is_whole ? NULL : &b->tenant;\n",
        "    b->request.part = is_whole ? NULL : &b->tenant;\n"
        "    if ($export-lacks-read-index) {\n"
        "        b->request.at_least = hf_state_applied_index(b->o->state);\n"
        "        go_on(b->o, b);\n        return;\n    }\n"),
       case="schedules test_r646_a_node_that_is_cut_off_exports_no_tenant")

defect("member-receives-part", "R647", "a member receives the copy of one tenant as its state",
       (COPY, "if (is_usable(c) && !is_part(c) && c->held",
        "if (is_usable(c) && (!is_part(c) || $member-receives-part) && c->held"),
       case="unit_snapshot test_a_part_serves_only_its_request")

defect("part-serves-any-request", "R647", "a backup or an export receives the copy that was made for another",
       (COPY, "    return part == NULL ? !is_part(c)",
        "    if ($part-serves-any-request)\n        return true;\n    return part == NULL ? !is_part(c)"),
       (COPY, "c->is_spent = is_part(c);",
        "c->is_spent = is_part(c) && !$part-serves-any-request && !$member-receives-part;"),
       case="unit_snapshot test_a_part_serves_only_its_request")

defect("import-guesses-root", "R648", "a tenant that the source lacks receives the data of the root",
       ("src/tool/import/tenant.c", "    return !has_tenants || ",
        "    return $import-guesses-root || !has_tenants || "),
       case="cluster/tenant_tool test_moving_in")

defect("failed-import-goes-live", "R649", "the tool switches to a hidden realm whose import has failed",
       (REPLACE, "        code = hf_import_tenant(c->tool, &c->import);\n",
        "        code = hf_import_tenant(c->tool, &c->import);\n"
        "    if ($failed-import-goes-live && r->realm != 0)\n        code = HF_TOOL_OK;\n"),
       case="cluster/tenant_tool test_a_failed_import_changes_nothing")

defect("switch-replaces-any-realm", "R649", "SWITCH replaces a realm that became live after the import began",
       (CHANGE, "else if (c->tenant.record.realm != old)",
        "else if (c->tenant.record.realm != old && !$switch-replaces-any-realm)"),
       case="test_tenants a_switch_replaces_only_the_realm_that_it_names")

defect("create-claims-other-tenant", "R650", "a repeated CREATE reports the tenant of another client as its own",
       (TOOL, "|| !tenant_accepts_password(c))", "|| (!$create-claims-other-tenant && !tenant_accepts_password(c)))"),
       case="cluster/tenant_tool test_lost_replies")

defect("drop-reaches-successor", "R650", "a repeated DROP drops a new tenant of the same name",
       (TOOL, "else if (now.realm != before->realm || now.staged != before->staged)",
        "else if (!$drop-reaches-successor && (now.realm != before->realm || now.staged != before->staged))"),
       case="cluster/tenant_tool test_lost_replies")

defect("full-tenant-is-not-restored", "R652", "a tenant that has exceeded max-bytes cannot be restored",
       (REPLACE, "    return past && past->max_bytes != 0 && past->max_bytes <= max_bytes &&",
        "    return !$full-tenant-is-not-restored && past && past->max_bytes != 0 &&\n"
        "           (past->max_bytes <= max_bytes || $restore-ignores-lower-limit) &&"),
       case="cluster/tenant_tool test_a_full_tenant_is_restored")

defect("restore-ignores-lower-limit", "R652", "a restore exceeds a limit that has been lowered since",
       case="cluster/tenant_tool test_a_full_tenant_is_restored")

defect("imports-share-realm", "R653", "a second STAGE continues the hidden realm of the first",
       (CHANGE, "    c->tenant.staged = new_realm(c);\n",
        "    if (!$imports-share-realm || c->tenant.staged == 0)\n        c->tenant.staged = new_realm(c);\n"),
       case="cluster/tenant_tool test_the_later_of_two_imports_wins")

defect("stage-limits-live-tenant", "R653", "STAGE sets the limits of a tenant that another client has created",
       (CHANGE, "if (has_limits && ", "if (has_limits && !$stage-limits-live-tenant && "),
       case="cluster/tenant_tool test_the_later_of_two_imports_wins")

defect("switch-is-not-confirmed", "R654", "an import succeeds while the tenant's shard still serves the old realm",
       (REPLACE, "if (tenant_await", "if ($switch-is-not-confirmed || tenant_await"),
       case="cluster/tenant_tool test_an_import_needs_the_switch_in_its_own_shard")

defect("sender-lacks-tenant", "R675", "the sender of an entry does not name the tenant",
       ("src/shard/dispatch/rights.c", "    if (req->context.carrier.realm != 0 && req->lane",
        "    if (!$sender-lacks-tenant && req->context.carrier.realm != 0 && req->lane"),
       case="cluster/tenant_archive test_the_log_names_the_tenant_of_every_sender")

defect("tenant-flush-is-paired", "R676", "an undo takes the flush of a tenant for a part of that of the root",
       ("src/tool/replay/counterpart.c", "carrier.realm == 0 ?", "carrier.realm == 0 || $tenant-flush-is-paired ?"),
       case="cluster/tenant_archive test_the_flush_of_a_tenant_is_no_part_of_that_of_the_root")

defect("tenant-query-reads-whole-state", "R677", "a query of one tenant in a backup runs on the whole state",
       ("src/tool/data/state_file.c", "    show = hf_export_is_of_tenant(",
        "    show = $tenant-query-reads-whole-state || hf_export_is_of_tenant("),
       case="cluster/tenant_archive test_sql_and_export_read_one_tenant")
