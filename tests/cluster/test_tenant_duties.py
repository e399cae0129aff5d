#!/usr/bin/env python3
"""Retention, compaction, the tier, timeouts and the limits on topics apply in each tenant separately.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_tenant_duties.py [part of a test's name ...]"""
import functools
import tempfile

import tenants
import tiers
from harness import SUITE, Cluster, run_tests, wait_for
from kafka_clients import HEARTBEAT, JOIN, SYNC, Login, Producer
from replies import as_map, error_of
from shards import Sharded

DESCRIBE_GROUPS = 15


@functools.cache
def tier():
    return SUITE.enter_context(tempfile.TemporaryDirectory())


@functools.cache
def server():
    return SUITE.enter_context(Cluster(1, ["--tier-url", f"file://{tier()}", *tiers.QUICK]).with_kafka()).leader()


def new_tenant(node, name):
    tenants.create(node, name)
    return tenants.login(node, name)


def kafka_of(node, name):
    return Login(node, "PLAIN").enter(name, tenants.password_of(name))


def fill(conn, settings, n=1):
    conn.call("HF.TOPIC", "CREATE", "t", *(word for pair in settings.items() for word in ("SET", *pair)))
    for offset in range(n):
        conn.call("HF.PRODUCE", "t", "KEY", "k", "VALUE", tiers.value(offset))
    return conn


def offsets(conn):
    return [record[0] for record in conn.call("HF.FETCH", "t", 0, "FIRST")[0][2]]


def topic_bytes(node):
    return as_map(node.call("HF.SPACE"))["topics"]


def test_each_tenant_has_its_own_retention_compaction_and_tier():
    node = server()
    wait_for("the tier", lambda: tiers.status(node)["configured"])
    tiered = {"remote.storage.enable": "true", "local.retention.ms": 1}
    settings = {"kept": {}, "brief": {"retention.ms": 1}, "compacted": {"cleanup.policy": "compact"}, "far1": tiered,
                "far2": tiered}
    conns = {name: fill(new_tenant(node, name), {"segment.ms": 1000, **own}, 3) for name, own in settings.items()}
    wait_for("retention", lambda: offsets(conns["brief"]) == [], every=0.1)
    wait_for("compaction", lambda: offsets(conns["compacted"]) == [2], every=0.1)
    node.call("HF.TENANT", "DROP", "compacted")
    kept = as_map(conns["kept"].call("HF.TOPIC", "DESCRIBE", "t"))["bytes"]
    wait_for("the tier", lambda: topic_bytes(node) == kept and not tiers.files_of(node), every=0.1)
    assert len(tiers.objects_in(tier())) >= 2
    assert "space_topic_bytes{" not in node.http("/metrics")[1]
    for name in "kept", "far1", "far2":
        tiers.check(conns[name], 0, 3)
        node.call("HF.TENANT", "DROP", name)
    wait_for("the deletion", lambda: topic_bytes(node) == 0 and not tiers.objects_in(tier()), every=0.1)


def test_r637_retention_begins_when_a_hidden_realm_becomes_live():
    node = server()
    realm, hidden = tenants.staged(node, "staged")
    fill(hidden, {"retention.ms": 1})
    witness = fill(new_tenant(node, "witness"), {"retention.ms": 1})
    wait_for("retention", lambda: offsets(witness) == [], every=0.1)
    wait_for("the size of the hidden topic", lambda: topic_bytes(node) > 0)
    assert offsets(hidden) == [0]
    tenants.switch(node, "staged", realm, hidden)
    live = tenants.login(node, "staged")
    wait_for("retention", lambda: offsets(live) == [], every=0.1)


def test_a_full_topic_does_not_stop_another_of_its_name():
    node = server()
    full, other = fill(new_tenant(node, "full"), {}, 3), fill(new_tenant(node, "other"), {})
    node.call("CONFIG", "SET", "topic-max-bytes", 5000)
    assert "topic 't' has reached" in error_of(full, "HF.PRODUCE", "t", "VALUE", "v")
    assert "NOSPACE" in error_of(full, "EVAL", "return redis.call('HF.PRODUCE', 't', 'VALUE', 'v')", 0)
    for conn in other, node:
        conn.call("HF.PRODUCE", "t", "VALUE", "v")
    full.call("HF.TOPIC", "TRIM", "t", 0, "END")
    full.call("HF.PRODUCE", "t", "VALUE", "v")
    node.call("CONFIG", "SET", "topic-max-bytes", 0)


def test_a_new_leader_finds_the_timeouts_of_tenants():
    node, members = server(), {}
    for name, session_ms in ("patient", 600000), ("silent", 2000):
        fill(new_tenant(node, name), {})
        kafka = kafka_of(node, name)
        members[name] = kafka.ask(JOIN, 1, "g", session_ms, 2000, "", "consumer", [("range", b"")])[-2]
        assert kafka.ask(SYNC, 0, "g", 1, members[name], [])[0] == 0
    producer = Producer(node, "id")
    producer.kafka = kafka
    assert (producer.init(3000), producer.add(("t", [0])), producer.produce(b"v")) == (0, [0], 0)
    node.kill()
    node.start()
    node.wait_ready()
    conn, kafka = tenants.login(node, "silent"), kafka_of(node, "silent")
    wait_for("the abort", lambda: as_map(conn.call("HF.TOPIC", "OFFSETS", "t")[0])["stable"] == 3, every=0.1)
    wait_for("the expulsion", lambda: kafka.ask(DESCRIBE_GROUPS, 0, ["g"])[0][0][2] == "Empty", every=0.1)
    assert kafka_of(node, "patient").ask(HEARTBEAT, 0, "g", 1, members["patient"]) == (0,)
    assert 'group="' not in node.http("/metrics")[1]


def test_duties_follow_a_tenant_through_a_split():
    with Sharded(1, voters=1, room=1) as c:
        node, names = c.named("a"), [tenants.name_with_slot(range(low, low + 8192)) for low in (0, 8192)]
        conns = [fill(new_tenant(node, name), {"retention.ms": 4000}) for name in names]
        c.split()
        wait_for("retention", lambda: not any(map(offsets, conns)) and topic_bytes(node) == 0, every=0.1)
        c.same_digests()


if __name__ == "__main__":
    run_tests([value for name, value in list(globals().items()) if name.startswith("test_")])
