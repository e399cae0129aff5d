"""The rows, leases and limits of realms."""
from defects import defect

REALMS = "src/storage/store/realms.c"
DIRECTORY = "src/storage/store/realm_directory.c"
SESSIONS = "src/storage/store/sessions.c"
TAKE = "src/machine/types/take.c"

defect("realm-keys-lack-prefix", "R570", "the keys of a realm are stored among those of the root",
       ("src/storage/store/databases.c", "    if (s->realms.entered != 0) {\n        s->selected = HF_DATABASE_BROKER;",
        "    if (s->realms.entered != 0 && !$realm-keys-lack-prefix) {\n        s->selected = HF_DATABASE_BROKER;"),
       case="test_tenants no_command_leaves_a_realm")

defect("savepoint-lacks-heads", "R571", "an undo also discards the earlier changes of a realm's head and directory",
       ("src/storage/store/undo.c", "    if (s->realms.is_used)\n        realms_write_back(s);",
        "    if (s->realms.is_used && !$savepoint-lacks-heads)\n        realms_write_back(s);"),
       case="test_store realms_match_the_model_after_crashes")

defect("heads-outlast-their-entry", "R571", "heads and directories are not written at the end of an entry",
       ("src/storage/store/store.c", "        realms_write_back(s);\n",
        "        if (!$heads-outlast-their-entry)\n            realms_write_back(s);\n"),
       case="test_store lists_follow_the_heads_and_deleted_realms_leave_no_row")

defect("heads-count-as-work", "R571", "writing a head or directory counts as work, which a read on one node changes",
       (REALMS, "    s->work = before->work;\n",
        "    s->work = $heads-count-as-work ? s->work : before->work;\n"),
       case="test_store writing_heads_and_directories_counts_no_work")

defect("flush-deletes-realm-runs", "R573", "FLUSHALL in the root deletes the rows of realms in sorted runs",
       ("src/storage/disk/run_write.c", "        merge_between(w, rowid_at(HF_DATABASE_BROKER, 0, 0), -1);",
        "        if (!$flush-deletes-realm-runs)\n"
        "            merge_between(w, rowid_at(HF_DATABASE_BROKER, 0, 0), -1);"),
       case="test_store rows_in_runs_survive_a_flushall_of_the_root")

defect("read-uses-cleared-runs", "R573", "a read after the commit of FLUSHALL uses the old index of runs",
       ("src/storage/store/runs.c", "    if (!s->writer->gen.is_cleared)\n",
        "    if (!s->writer->gen.is_cleared || $read-uses-cleared-runs)\n"),
       case="test_store rows_in_runs_survive_a_flushall_of_the_root")

defect("flushed-key-expires-as-live", "R574", "the expiry of a flushed key counts as a change of a live one",
       (REALMS, "    database = realm_head_database(h, keyspace);\n",
        "    database = realm_head_database(h, keyspace);\n"
        "    if ($flushed-key-expires-as-live && database == REALM_DATABASES)\n        database = 0;\n"),
       case="test_store a_flushed_key_expires_unnoticed")

defect("scan-misses-new-keys", "R575", "a scan in a realm omits the keys that its own entry has written",
       (DIRECTORY, "    realms_write_back(s);\n", "    if (!$scan-misses-new-keys)\n        realms_write_back(s);\n"),
       case="test_store a_directory_depends_only_on_its_keys")

defect("buckets-merge-late", "R766", "buckets merge only when they are half empty, so they depend on their past",
       (DIRECTORY, "other.b.n + r->b.n > BUCKET_TAGS_MAX)",
        "other.b.n + r->b.n > BUCKET_TAGS_MAX / ($buckets-merge-late ? 2 : 1))"),
       case="test_store a_directory_depends_only_on_its_keys")

defect("tag-shows-other-realm", "R767", "a scan shows the key of another realm that has the same tag",
       (DIRECTORY, "    return key.len >= REALM_PREFIX_BYTES && memcmp(",
        "    if ($tag-shows-other-realm)\n        return key.len >= REALM_PREFIX_BYTES;\n"
        "    return key.len >= REALM_PREFIX_BYTES && memcmp("),
       (DIRECTORY, "    if (v->n_found != n)\n",
        "    if (v->n_found != n && !$tag-shows-other-realm && !$tag-stops-at-cached-key)\n"),
       case="test_store keys_with_one_tag_stay_distinct")

defect("tag-stops-at-cached-key", "R767", "of two keys with one tag, a visit finds only the cached one",
       (DIRECTORY, "    if (v->n_found < n)\n", "    if (v->n_found < ($tag-stops-at-cached-key ? 1 : n))\n"),
       case="test_store keys_with_one_tag_stay_distinct")

defect("realm-lease-has-root-id", "R655", "the stored id of a tenant's lease can equal that of one of the root",
       ("src/storage/store/realm_grants.h", "hf_store_entered(s) != 0 ? id ^",
        "hf_store_entered(s) != 0 && !$realm-lease-has-root-id ? id ^"),
       ("src/storage/store/grants.h", "realm != 0 ? g->id ^", "realm != 0 && !$realm-lease-has-root-id ? g->id ^"),
       ("src/storage/store/internal.h", "    return ((id & HF_LEASE_IN_REALM)",
        "    return $realm-lease-has-root-id || ((id & HF_LEASE_IN_REALM)"),
       (SESSIONS, "realm != 0 ? from->id |", "realm != 0 && !$realm-lease-has-root-id ? from->id |"),
       case="test_tenants a_lease_may_have_the_id_of_one_of_the_root")

defect("realm-lease-is-common", "R655", "the leases of tenants in shard 0 enter the common log",
       ("src/storage/store/leases.c", "s->watch && !(id & HF_LEASE_IN_REALM))",
        "s->watch && (!(id & HF_LEASE_IN_REALM) || $realm-lease-is-common))"),
       case="test_tenants grants_move_with_their_realm_and_expire_there")

defect("grants-are-shared", "R655", "a tenant finds the leases and sessions of other tenants",
       ("src/storage/store/grants.c", "g->owner->realm == s->realms.entered ? g",
        "(g->owner->realm == s->realms.entered || $grants-are-shared) ? g"),
       case="cluster/tenant_limits test_leases_and_sessions_are_private_and_end_with_a_restore")

defect("pops-fill-node-session", "R656", "the replies to a tenant's blocking commands use the room of the root",
       (SESSIONS, ".hash = {realm, GUEST_MARK}", ".hash = {realm, $pops-fill-node-session ? 0 : GUEST_MARK}"),
       case="test_tenants the_pops_of_a_tenant_use_only_its_own_room")

defect("full-realm-forgets-pop", "R656", "a blocking command is not recorded if its reply exceeds the realm's room",
       (SESSIONS, "    add_result(&s->sessions, session, &result, false);\n",
        "    if (!$full-realm-forgets-pop || !result.is_dropped)\n"
        "        add_result(&s->sessions, session, &result, false);\n"),
       case="test_tenants no_pop_of_a_tenant_is_unrecorded")

defect("full-session-forgets-pop", "R656", "a blocking command of the root is not recorded if its session is full",
       (TAKE, "    else if (hf_store_level(s) >= HF_LEVEL_TENANTS)\n",
        "    else if (hf_store_level(s) >= HF_LEVEL_TENANTS && !$full-session-forgets-pop)\n"),
       case="test_tenants no_pop_of_the_root_is_unrecorded")

defect("pop-needs-no-session", "R656", "a blocking command runs although its node gets no session",
       (TAKE, "if (!has_session && hf_store_level(", "if (!has_session && !$pop-needs-no-session && hf_store_level("),
       case="test_tenants no_pop_of_a_tenant_is_unrecorded")

defect("limit-cuts-transaction", "R657", "each command of a transaction compares the size with max-bytes",
       ("src/machine/command/nest.c", "            if (hf_realm_is_full(cx->store))\n",
        "            if ($limit-cuts-transaction && hf_store_entered(cx->store) != 0)\n"
        "                (void)hf_realm_enter(cx, hf_store_entered(cx->store), out);\n"
        "            if (hf_realm_is_full(cx->store))\n"),
       case="cluster/tenant_limits test_a_full_tenant_cannot_grow_but_can_delete_and_renew")

defect("full-tenant-grows", "R657", "a full tenant grows without bound through scripts that delete first",
       ("src/machine/command/realm_limit.c", "               has_used_excess(cx->store)) {",
        "               !$full-tenant-grows && has_used_excess(cx->store)) {"),
       case="cluster/tenant_limits test_a_full_tenant_cannot_grow_but_can_delete_and_renew")

defect("garbage-is-unlimited", "R658", "a tenant writes while its flushed keys exceed its limit",
       ("src/shard/evictor/tenants.c", "a->is_open = s->max_bytes == 0 ||",
        "a->is_open = $garbage-is-unlimited || s->max_bytes == 0 ||"),
       case="cluster/tenant_limits test_writes_wait_while_flushed_keys_exceed_the_limit")
