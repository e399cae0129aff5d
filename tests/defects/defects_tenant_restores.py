"""What a restore or an import gives a tenant, and the changes of whole tree nodes."""
from defects import defect

BULK = "src/storage/store/bulk.c"

defect("bulk-changes-at-level-7", "R865", "COPY counts less work than the last release does for the same entry",
       (BULK, "hf_store_level(s) >= HF_LEVEL_WORK ?",
        "hf_store_level(s) >= HF_LEVEL_WORK || $bulk-changes-at-level-7 ?"),
       case="test_store test_bulk_changes_need_level_8")

defect("restored-user-is-open", "R866", "the password of a restored tenant works while its user has all permissions",
       ("src/tool/tenants/replace.c", "r->rules.len != 0 ? r->unknown_password",
        "r->rules.len != 0 && !$restored-user-is-open ? r->unknown_password"),
       case="cluster/tenant_tool test_a_dropped_tenant_returns_with_its_permissions")

defect("empty-selection-goes-live", "R868", "an import whose pattern matches nothing empties the tenant",
       ("src/tool/import/tenant.c", "    if (code == HF_TOOL_OK)\n        code = check_selection(",
        "    if (code == HF_TOOL_OK && !$empty-selection-goes-live)\n        code = check_selection("),
       case="cluster/tenant_tool test_a_selection_of_nothing_changes_nothing")
