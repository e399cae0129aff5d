"""The logins, events and web interface of tenants."""
from defects import defect

LOGIN = "src/front/redis/login.c"
FOLLOW = "src/shard/mesh/realm_follow.c"
FEED = "src/shard/mesh/realm_feed.c"
LINES = "src/shard/dispatch/wait_lines.c"
NOTIFY = "src/front/notify/realms.c"
BINDING_TEST = "cluster/tenant_login test_r595_the_binding_lasts_as_long_as_the_user"
CHANGE_TEST = "cluster/tenant_login test_r596_a_change_of_the_realm_ends_what_the_connection_has"
PAGE_TEST = "cluster/tenant_metrics test_each_request_of_the_page_has_its_own_tenant"

defect("reset-frees-user", "R595", "`reset` turns the user of a tenant into a user of the root",
       ("src/machine/acl/user.c", "{.tenant = u->tenant};", "{.tenant = $reset-frees-user ? NULL : u->tenant};"),
       case=BINDING_TEST)

defect("user-changes-tenant", "R595", "ACL SETUSER and ACL LOAD can change the tenant of a user",
       ("src/machine/acl/binding.c", "    else if (hf_store_user_get(s, name, &old) && ",
        "    else if (!$user-changes-tenant && !$reset-frees-user && hf_store_user_get(s, name, &old) &&\n"),
       case=BINDING_TEST)

defect("copy-moves-user", "R595", "a user with another tenant in a copy of the state keeps its logins",
       ("src/machine/acl/rights.c", "(!hf_slice_eq(hf_acl_user_tenant(u->acl), tenant) ||",
        "((!$copy-moves-user && !hf_slice_eq(hf_acl_user_tenant(u->acl), tenant)) ||"),
       case="test_acl test_r595_a_copy_of_the_state_does_not_move_a_user")

defect("user-enters-any-realm", "R595", "the leader does not check that the user may be in the command's realm",
       ("src/machine/acl/tenants.c", "if (!may_be_in(", "if (!$user-enters-any-realm && !may_be_in("),
       case="test_acl test_r595_a_copy_of_the_state_does_not_move_a_user")

defect("login-keeps-route", "R596", "an SQL transaction continues after a login for another tenant",
       (LOGIN, "    } else {\n        hf_net_requests_drop(c);",
        "    } else if (!$login-keeps-route) {\n        hf_net_requests_drop(c);"),
       case=CHANGE_TEST)

defect("login-keeps-watches", "R596", "WATCH continues after a login for another tenant",
       (LOGIN, "    hf_net_multi_forget(c);\n", "    if (!$login-keeps-watches)\n        hf_net_multi_forget(c);\n"),
       case=CHANGE_TEST)

defect("login-keeps-listening", "R596 R606", "subscriptions and tracking continue after a login for another tenant",
       (LOGIN, "    hf_notify_reset(&c->notify);\n",
        "    if (!$login-keeps-listening)\n        hf_notify_reset(&c->notify);\n"),
       case=CHANGE_TEST)

defect("refused-login-continues", "R596", "a connection continues after a correct login has been refused",
       ("src/front/redis/conn.c", "(reply, error);\n    c->client.close_after_reply = true;\n    return hf_has",
        "(reply, error);\n    c->client.close_after_reply = !$refused-login-continues;\n    return hf_has"),
       case="cluster/tenant_login test_other_ports_and_administration_are_refused")

defect("login-follows-restore", "R597", "a connection continues in the restored realm of its tenant",
       ("src/front/client/realm.c", "        l->client->killed |= !l->is_for_operators;\n",
        "        if ($login-follows-restore && t->realm != 0) {\n"
        "            client_bind(l, t, t->realm);\n            continue;\n        }\n"
        "        l->client->killed |= !l->is_for_operators;\n"),
       case="cluster/tenant_login test_r597_a_login_works_at_once_and_ends_with_its_realm")

defect("page-outlives-realm", "R597", "a login of the page continues without its state when its realm ends",
       (LOGIN, "    if (has_state || ", "    if ((has_state && !$page-outlives-realm) || "),
       case=PAGE_TEST)

defect("second-creation-skips-barrier", "R598", "every command for an absent user skips the barrier",
       ("src/shard/dispatch/rights.c", "creations[i].name_hash == hash)",
        "creations[i].name_hash == hash && !$second-creation-skips-barrier)"),
       case="schedules test_r598_a_write_behind_the_revocation_of_a_new_user_is_refused")

defect("common-revocation-skips-barrier", "R598", "a change of an existing user needs no barrier in other shards",
       ("src/machine/common/capture.c", "    return !c->revokes;",
        "    return !c->revokes || $common-revocation-skips-barrier;"),
       case="test_common the_barrier_is_for_the_map_users_and_pauses")

defect("realms-share-lines", "R605", "the blocked commands of all realms wait in one line for each name",
       (LINES, "    uint32_t hash = hash_of(scope, r);\n",
        "    scope.realm = $realms-share-lines ? 0 : scope.realm;\n"
        "    uint32_t hash = hash_of(scope, r);\n"),
       (LINES, "    line->scope = scope;\n",
        "    scope.realm = $realms-share-lines ? 0 : scope.realm;\n    line->scope = scope;\n"),
       case="cluster/tenant_events test_blocked_clients")

defect("message-reaches-other-realms", "R606", "a tenant's message reaches the subscribers of other realms",
       (NOTIFY, "    if (nt != NULL && !hf_notify_is_relayed(nt))\n",
        "    HF_LIST_EACH (struct hf_notify, other, &all->list, realm.in_realms)\n"
        "        if ($message-reaches-other-realms && other != nt && r->kind == HF_FEED_MESSAGE)\n"
        "            take_record(other, r, true);\n"
        "    if (nt != NULL && !hf_notify_is_relayed(nt))\n"),
       case="cluster/tenant_events test_messages_and_counts")

defect("listening-precedes-relay", "R607", "SUBSCRIBE and CLIENT TRACKING return before the owner relays the realm",
       ("src/front/notify/report.c", "    if (hf_realm_feed_is_awaited(&nt->realm.feed))",
        "    if ($listening-precedes-relay) {\n        release_replies(nt, confirmed);\n        return;\n    }\n"
        "    if (hf_realm_feed_is_awaited(&nt->realm.feed))"),
       case="cluster/tenant_events test_replies_wait_for_the_owner")

defect("late-relay-is-no-gap", "R607", "a confirmation that arrives after the reply is no gap",
       (FOLLOW, "    if (f->has_missed)\n", "    if (f->has_missed && !$late-relay-is-no-gap)\n"),
       case="test_mesh a_late_confirmation_is_a_gap_for_a_realm")

defect("realm-moves-before-fork", "R608", "a node follows a realm to a child without the parent's last records",
       (FOLLOW, "memcmp(f->heir, o->incarnation, sizeof f->heir) == 0;",
        "($realm-moves-before-fork || memcmp(f->heir, o->incarnation, sizeof f->heir) == 0);"),
       case="test_mesh a_realm_continues_only_from_its_fork")

defect("realm-watch-passes-fork", "R609", "the watchers of a tenant continue through a split",
       (NOTIFY, "    if (!f->is_served && nt->watch",
        "    if (!$realm-watch-passes-fork && !f->is_served && nt->watch"),
       case="cluster/tenant_events test_splits_and_failovers")

defect("realm-fills-link", "R610", "the messages of one tenant fill the link to another shard",
       (FEED, "if (g->excess <= EXCESS_BYTES_MAX)", "if (g->excess <= EXCESS_BYTES_MAX || $realm-fills-link)"),
       case="test_mesh a_flood_is_a_gap_only_for_its_realm")

defect("omitted-records-are-no-gap", "R610", "the records that a congested link omits are not reported as a gap",
       (FEED, "if (g->omitted_section != all->section)",
        "if (g->omitted_section != all->section && !$omitted-records-are-no-gap)"),
       case="test_mesh a_flood_is_a_gap_only_for_its_realm")

defect("metrics-name-tenant-topics", "R671", "the public metrics have the names of tenants' topics",
       ("src/front/load/report.c", "        if (r->rows[i].tenant.len == 0)\n",
        "        if (r->rows[i].tenant.len == 0 || $metrics-name-tenant-topics)\n"),
       case="cluster/tenant_metrics test_load_is_attributed_to_the_tenant_in_any_shard")

defect("page-ignores-failed-use", "R673", "a request of the page runs in the previous tenant after a failed USE",
       ("src/front/ui/session.c", "    return is_there || (", "    return is_there || $page-ignores-failed-use || ("),
       case=PAGE_TEST)

# The page has no switches, so the server edits the script that it sends.
defect("page-ignores-query", "R674", "the page does not take its tenant from the query of the URL",
       ("src/front/ui/ui.c", "        hf_buf_put(&a.body, f->bytes, f->n);\n",
        "        hf_buf_put(&a.body, f->bytes, f->n);\n"
        '    if ($page-ignores-query && a.code == 200 && strcmp(name, "server.js") == 0)\n'
        '        memcpy(memmem(a.body.data, a.body.len, "location.search", 15), "location.hash  ", 15);\n'),
       case="browser an_unknown_tenant_is_not_the_root")
