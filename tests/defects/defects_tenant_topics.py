"""The topics of tenants."""
from defects import defect

REALM = "src/machine/topic/realm.c"

defect("realm-topic-is-common", "R625", "the topics of a tenant in shard 0 are reported to the common log",
       ("src/machine/topic/definition.c", "    if (hf_store_entered(s) == 0)\n",
        "    if (hf_store_entered(s) == 0 || $realm-topic-is-common)\n"),
       case="test_tenants nothing_in_a_realm_enters_the_common_log")

defect("realm-event-is-common", "R625", "the producers and transactions of a tenant are reported to the common log",
       ("src/machine/topic/events.c", "is_common && hf_store_entered(cx->store) == 0;",
        "is_common && (hf_store_entered(cx->store) == 0 || $realm-event-is-common);"),
       case="test_tenants nothing_in_a_realm_enters_the_common_log")

defect("switch-reuses-offsets", "R626", "a restored tenant appends at the offsets of its old realm",
       (REALM, "measure_reach(cx, old)", "measure_reach(cx, $switch-reuses-offsets ? 0 : old)"),
       case="cluster/tenant_topics test_offsets_after_a_switch_are_above_those_of_the_old_realm")

defect("realm-writes-before-restore", "R627", "a realm writes before it has applied the restores of the cluster",
       (REALM, "} else if (n > 0 && count_applied(",
        "} else if (n > 0 && !$realm-writes-before-restore && count_applied("),
       case="test_topic the_first_write_applies_all_restores_once")

defect("kafka-login-changes-realm", "R628", "a Kafka connection that has been used can log in for another realm",
       ("src/front/kafka/tenant.c", "    if (!c->is_bound) {", "    if (!c->is_bound || $kafka-login-changes-realm) {"),
       case="cluster/tenant_topics test_a_login_binds_the_connection_until_the_tenant_ends")

defect("end-follows-without-revision", "R629", "EndTxn is forwarded to the child with a revision of the parent",
       ("src/front/kafka/call.c", "if (f->needs_own_log && ",
        "if (!$end-follows-without-revision && f->needs_own_log && "),
       case="cluster/tenant_topics test_clients_follow_their_tenant_through_a_split")

defect("drop-forgets-offsets", "R651", "a tenant that is imported after its drop reuses offsets",
       (REALM, "    if (reach != NO_REACH) {\n        reach = merge_dropped(",
        "    if (reach != NO_REACH && !$drop-forgets-offsets) {\n        reach = merge_dropped("),
       case="cluster/tenant_tool test_no_offset_is_used_twice")

defect("drop-raises-other-offsets", "R651", "a dropped tenant raises the offsets of others in its slot without bound",
       (REALM, "&& reach > SHARED_REACH_MAX)", "&& reach > SHARED_REACH_MAX && !$drop-raises-other-offsets)"),
       case="cluster/tenant_tool test_dropped_tenants_of_a_crowded_slot_share_a_bounded_gap")

defect("recovery-forgets-realms", "R678", "a tenant reuses the offsets of a topic that a recovery has lost",
       (REALM, "    put_string(cx, RECOVERED_KEY,",
        "    if (!$recovery-forgets-realms)\n        put_string(cx, RECOVERED_KEY,"),
       case="cluster/shards_restore test_offset_gap_covers_the_lost_topics_of_a_tenant")
