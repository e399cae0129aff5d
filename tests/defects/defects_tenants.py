"""Defects of tenants."""
from defects import defect

REALMS = "src/machine/common/realms.c"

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
