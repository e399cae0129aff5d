#!/usr/bin/env python3
"""Kafka's consumer group protocol: its requests, permissions, classic members, and librdkafka's consumers.
Run: HOLDFASTD=build/holdfastd [KAFKA_PYTHON=...] tests/cluster/test_consumer_groups.py [part of a test's name ...]
KAFKA_PYTHON is a Python that has confluent-kafka 2.12 or later."""
import io
import json
import os
import subprocess

from harness import PATIENCE, Cluster, Skip, at, run_tests, tool, wait_for
from kafka_clients import COMMIT, HEARTBEAT, JOIN, OFFSET_FETCH, SYNC, TXN_OFFSET_COMMIT, Producer, errors_of
from kafka_wire import METADATA, Kafka, decode, encode
from replies import error_of, pipeline
from shards import Sharded

BEAT, DESCRIBE, DESCRIBE_CLASSIC, LIST, DELETE = 68, 69, 15, 16, 42
DESCRIBE_CONFIGS, REPLACE_CONFIGS, ALTER_CONFIGS, GROUP = 32, 33, 44, 32
SESSION, INTERVAL = "consumer.session.timeout.ms", "consumer.heartbeat.interval.ms"


def state_of(node, group):
    found = dict(zip(*[iter(node.call("HF.GROUP", "DESCRIBE", group) or ())] * 2))
    return found.get(b"state"), found.get(b"protocol"), found.get(b"generation")


class Member:
    """Sends its subscription when it joins, and then only what it owns."""

    def __init__(self, node, group, name, topics=None, pattern=None, version=1):
        self.kafka, self.group, self.id, self.version = Kafka(node.kafka_port), group, name, version
        self.topics, self.pattern, self.epoch, self.owned = topics, pattern, 0, []

    def beat(self):
        """The error, or {topic: partitions}."""
        first = (60000, self.topics, self.pattern) if self.epoch == 0 else (-1, None, None)
        _, error, self.message, member, epoch, self.interval, _, owned, _ = self.kafka.ask(
            BEAT, self.version, self.group, self.id, self.epoch, None, None, *first[:2 + self.version], "range",
            self.owned)
        if error:
            return error
        self.id, self.epoch, self.owned = member, epoch, owned
        names = {t[2]: t[1] for t in self.kafka.ask(METADATA, 12, None, False, False)[4]}
        return {names[topic]: partitions for topic, partitions in owned}

    def leave(self):
        self.epoch = -1
        assert self.beat() == {}


class Classic:
    """A cooperative member."""

    def __init__(self, node, group, topics=("t",)):
        self.kafka, self.group, self.topics = Kafka(node.kafka_port), group, topics
        self.id, self.generation, self.owned = "", -1, []

    def send_join(self):
        metadata = encode("h{s}y[s{i}]", (1, self.topics, None, self.owned), False)
        self.kafka.send(JOIN, 2, "siiss[sy]", (self.group, 30000, 60000, self.id, "consumer", [("sticky", metadata)]))

    def receive_join(self):
        _, error, self.generation, protocol, self.leader, self.id, _ = self.kafka.receive("ihisss[sy]")
        assert error or protocol == "sticky"
        return error

    def join(self):
        self.send_join()
        return self.receive_join()

    def sync(self, *partitions, data=None):
        own = [(self.id, encode("h[s{i}]y", (0, [("t", partitions)], data), False))] if partitions else []
        _, error, assignment = self.kafka.ask(SYNC, 2, self.group, self.generation, self.id, own)
        if not error:
            self.owned = decode("h[s{i}]y", io.BytesIO(assignment), False)[1]
        return error or dict(self.owned)

    def heartbeat(self):
        return self.kafka.ask(HEARTBEAT, 2, self.group, self.generation, self.id)[1]


def check_offsets(node):
    x, y = Member(node, "g", "", ["t"], version=0), Member(node, "g", "y", ["t"])
    assert x.beat() == {"t": [0, 1]} and x.id.startswith("test-")
    producer = Producer(node, "txn")
    assert producer.init() == 0 and producer.add_group() == 0

    def commit(epoch):
        plain = x.kafka.ask(COMMIT, 9, "g", epoch, x.id, None, [("t", [(0, 5, -1, "")])])
        pending = producer.kafka.ask(TXN_OFFSET_COMMIT, 3, "txn", "g", producer.id, producer.epoch, epoch, x.id, None,
                                     [("t", [(0, 5, -1, "")])])
        return errors_of(plain) + errors_of(pending)

    assert commit(1) == [0, 0]
    assert [y.beat(), x.beat(), y.beat(), x.beat(), y.beat()] == [{}, {"t": [0]}, {}, {"t": [0]}, {"t": [1]}]
    assert commit(1) == [113, 22] and commit(2) == [0, 0]
    stored, asked = [("t", [(0, 5, -1, "", 0)])], [("t", [0])]
    groups = [("g", x.id, 2, asked), ("none", None, -1, asked), ("g", None, -1, None)]
    assert x.kafka.ask(OFFSET_FETCH, 9, groups, False)[1] == [
        ("g", stored, 0), ("none", [("t", [(0, -1, -1, "", 0)])], 0)]
    assert x.kafka.ask(OFFSET_FETCH, 8, [("g", None)], False)[1] == [("g", stored, 0)]
    for member, epoch, error in (x.id, 1, 113), ("z", 2, 25):
        assert x.kafka.ask(OFFSET_FETCH, 9, [("g", member, epoch, None)], False)[1] == [("g", [], error)]


def check_classic_members(node):
    old, new = Classic(node, "mixed"), Member(node, "mixed", "z", ["t"])
    assert old.join() == 0 and old.sync(0, 1) == {"t": [0, 1]}
    assert new.beat() == {} and old.heartbeat() == 27
    assert old.join() == 0 and old.leader == "" and old.sync() == {"t": [0]}
    assert new.beat() == {} and old.heartbeat() == 27
    assert old.join() == 0 and old.sync() == {"t": [0]} and old.heartbeat() == 0
    assert new.beat() == {"t": [1]} and state_of(node, "mixed")[:2] == (b"Stable", b"range")
    new.leave()
    assert old.heartbeat() == 27 and old.join() == 0 and old.leader == old.id

    # The group has no assignment now, and a newcomer waits for its generation.
    waiting, new = Classic(node, "mixed"), Member(node, "mixed", "a", ["t"])
    waiting.send_join()
    wait_for("the rebalance", lambda: state_of(node, "mixed")[0] == b"PreparingRebalance")
    assert new.beat() == {} and waiting.receive_join() == 0 and waiting.sync() == 27
    assert old.join() == 0 and old.sync() == {} and new.beat() == {}
    assert old.join() == 0 and new.beat() == {"t": [0]}


def check_admin_calls(node, leader):
    k, x, y = Kafka(node.kafka_port), Member(node, "seen", "x", ["t"]), Member(node, "seen", "y", [], "t.*")
    assert x.beat() == {"t": [0, 1]} and y.beat() == {}
    node.call("HF.GROUP", "COMMIT", "seen-plain", "t", 0, 0)
    uuid = x.owned[0][0]
    seen, *others = k.ask(DESCRIBE, 1, ["seen", "seen-plain", "none", ""], True)[1]
    assert seen[:7] == (0, None, "seen", "Reconciling", 2, 2, "range") and seen[8] == 328
    assert sorted(seen[7]) == [
        ("x", None, None, 1, "test", "/127.0.0.1", ["t"], None, [(uuid, "t", [0, 1])], 0, [(uuid, "t", [0])], 0, 1),
        ("y", None, None, 2, "test", "/127.0.0.1", [], "t.*", [], 0, [(uuid, "t", [1])], 0, 1)]
    assert [group[0] for group in others] == [69, 69, 24]
    assert k.ask(DESCRIBE_CLASSIC, 5, ["seen"], False)[1][0][:6] == (0, "seen", "Dead", "", "", [])

    def listed(states, types):
        return [g for g in Kafka(leader.kafka_port).ask(LIST, 5, states, types)[2] if g[0].startswith("seen")]

    both = [("seen", "consumer", "Reconciling", "consumer"), ("seen-plain", "", "Empty", "classic")]
    assert listed([], []) == both and listed([], ["Classic"]) == both[1:]
    assert listed(["reconciling"], ["share", "CONSUMER"]) == both[:1] and listed(["Empty"], ["consumer"]) == []
    for rules, error in (("~group:seen",), 29), (("~topic:t",), 30), (("allkeys",), 0):
        node.call("ACL", "SETUSER", "default", "resetkeys", *rules)
        (group,) = k.ask(DESCRIBE, 0, ["seen"], False)[1]
        assert group[0] == error and len(group[7]) == (0 if error else 2)
    node.call("HF.PRODUCE", "t", "PARTITION", 1, "VALUE", "v")
    assert errors_of(k.ask(COMMIT, 9, "seen", x.epoch, "x", None, [("t", [(1, 0, -1, "")])])) == [0]
    assert node.call("HF.GROUP", "LIST", "seen")[0][1::2] == [b"seen", b"Reconciling", 2, 1]
    code, shown, _ = tool("group", "describe", "seen", *at(node))
    assert code == 0 and "Reconciling" in shown and "t:0,1" in shown, shown
    series = 'holdfast_consumer_group_lag{group="seen"} 1\n', 'holdfast_consumer_group_members{group="seen"} 2\n'
    wait_for("the metrics", lambda: all(line in leader.http("/metrics")[1] for line in series), every=0.2)
    assert k.ask(DELETE, 2, ["seen"])[1] == [("seen", 68)]
    x.leave()
    y.leave()
    assert listed([], ["consumer"]) == [("seen", "consumer", "Empty", "consumer")]
    assert k.ask(DELETE, 2, ["seen"])[1] == [("seen", 0)] and listed([], []) == both[1:]


def check_settings(node):
    k, x = Kafka(node.kafka_port), Member(node, "timed", "x", ["t"])

    def alter(*changes, only_validates=False):
        changes = [(name, int(value is None), value) for name, value in changes]
        return k.ask(ALTER_CONFIGS, 1, [(GROUP, "timed", changes)], only_validates)[1][0][0]

    def settings():
        error, _, _, _, found = k.ask(DESCRIBE_CONFIGS, 4, [(GROUP, "timed", None)], True, True)[1][0]
        return error or [(s[1], s[3]) for s in sorted(found)]

    assert settings() == [("5000", 5), ("45000", 5)]
    node.call("CONFIG", "SET", "group.consumer.heartbeat.interval.ms", 4000)
    assert alter((SESSION, "60000")) == 0 and settings() == [("4000", 3), ("60000", 8)]
    assert x.beat() and x.interval == 4000
    for change in (SESSION, "4000"), (SESSION, "0"), (INTERVAL, "-1"), (INTERVAL, "1s"), ("other", "1"):
        assert alter((INTERVAL, None), change) == 40
    assert alter((INTERVAL, "100"), only_validates=True) == 0 and x.beat() and x.interval == 4000
    assert alter((INTERVAL, "50000"), ("other", None)) == 0 and x.beat() and x.interval == 30000
    assert k.ask(REPLACE_CONFIGS, 2, [(GROUP, "timed", [(INTERVAL, "200")])], False)[1][0][0] == 0
    assert settings() == [("200", 8), ("45000", 5)]
    for rule, readable, error in (("%R~group:timed", True, 30), ("kafka:group:timed=read", False, 30),
                                  ("kafka:group:timed=alter-configs", True, 0)):
        node.call("ACL", "SETUSER", "default", "resetkeys", rule)
        assert (settings() != 30, alter((INTERVAL, "200"))) == (readable, error)
    node.call("ACL", "SETUSER", "default", "reset", "on", "nopass", "allkeys", "allchannels", "allcommands")
    assert alter((SESSION, "1000")) == 0 and x.beat()
    wait_for("the end of the session", lambda: state_of(node, "timed")[0] == b"Empty")
    node.call("CONFIG", "SET", "topic-group-heartbeat-interval-ms", 5000)
    assert alter((SESSION, None), (INTERVAL, None)) == 0 and settings() == [("5000", 3), ("45000", 5)]


def check_permissions(node):
    x = Member(node, "ours", "x", pattern="t|u")
    node.call("ACL", "SETUSER", "default", "resetkeys", "~group:ours", "%R~topic:t", "%W~topic:u")
    assert x.beat() == {"t": [0, 1]}
    assert Member(node, "theirs", "y", ["t"]).beat() == 30
    assert Member(node, "ours", "y", ["t", "u"]).beat() == 29
    assert Classic(node, "ours", ["u"]).join() == 29
    groups = x.kafka.ask(OFFSET_FETCH, 8, [("g", None), ("ours", None)], False)[1]
    assert groups == [("g", [], 30), ("ours", [], 0)]
    node.call("ACL", "SETUSER", "default", "resetkeys", "~group:ours", "%W~topic:t", "%R~topic:u")
    assert [x.beat(), x.beat()] == [{}, {"u": [0]}]
    invalid = Member(node, "ours", "y", pattern="(t")
    assert invalid.beat() == 128 and invalid.message.startswith("The pattern is invalid: ")


def check_classic_commits(node, group, commit):
    a, b = Classic(node, group), Classic(node, group)
    assert a.join() == 0 and "rebalancing" in commit(a, 0, 1) and "rebalancing" in commit(a, 0, 1, "GENERATION", 1)
    assert a.sync(0) == {"t": [0]} and commit(a, 0, 2) is None and "not assigned" in commit(a, 1, 1)
    assert "offset is 2" in commit(a, 0, 2) and "offset is 2" in commit(a, 0, 3, "IFEQ", 1)
    assert commit(a, 0, 1, "IFEQ", 2) is None and commit(a, 0, 0, "GENERATION", 1) is None
    b.send_join()
    wait_for("the rebalance", lambda: a.heartbeat() == 27)
    assert commit(a, 0, 3) is None and commit(a, 0, 4, "GENERATION", 1) is None
    assert a.join() == 0 and b.receive_join() == 0 and a.sync(1) == {"t": [1]}
    assert "not assigned" in commit(a, 0, 5) and "another generation" in commit(a, 0, 5, "GENERATION", 1)
    assert "not assigned" in commit(b, 1, 5) and commit(a, 1, 5) is None
    for error, *options in (("GROUPBUSY",), ("ERR", "MEMBER", ""), ("ERR", "MEMBER", "m" * 1025), ("ERR", "MEMBER"),
                            ("ERR", "GENERATION", 2), ("ERR", "MEMBER", a.id, "GENERATION", -1)):
        assert error_of(node.conn(), "HF.GROUP", "COMMIT", group, "t", 1, 9, *options).startswith(error)


def check_consumer_commits(node, group, commit):
    x, y = Member(node, group, "x", ["t"]), Member(node, group, "y", ["t"])
    assert "no such member" in commit(x, 0, 1)
    assert x.beat() == {"t": [0, 1]} and commit(x, 1, 1) is None and "not assigned" in commit(x, 65536, 1)
    assert [y.beat(), x.beat()] == [{}, {"t": [0]}]
    assert commit(x, 1, 2) is None and "not assigned" in commit(y, 1, 3)  # x has not revoked it yet
    assert [x.beat(), y.beat()] == [{"t": [0]}, {"t": [1]}]
    assert "not assigned" in commit(x, 1, 3) and "another generation" in commit(x, 1, 3, "GENERATION", 1)
    assert commit(y, 1, 3, "GENERATION", y.epoch) is None
    y.leave()
    assert "no such member" in commit(y, 1, 4)
    assert x.beat() == {"t": [0, 1]} and "offset is 3" in commit(x, 1, 3)


def test_members_commit_with_their_rows():
    """The groups and the database are in shard 1, and the topic has a partition in each shard."""
    with Sharded(voters=1).with_kafka() as cluster:
        node, conn, name = cluster.members_of(1)[0], cluster.members_of(0)[0].conn(), cluster.key_in(1, "tenant")
        sql = ("SQL.EXEC", "DATABASE", name)
        conn.call("HF.TOPIC", "CREATE", "t", "PARTITIONS", 2)
        conn.call("SQL.DATABASE", "CREATE", name)
        conn.call(*sql, "CREATE TABLE done(words)")
        conn.call(*sql, "CREATE TRIGGER c AFTER INSERT ON done BEGIN INSERT INTO hf_commands VALUES (new.words); END")

        def commit(member, partition, offset, *options):
            """Returns None, or the error."""
            def stored():
                return (conn.call(*sql, "SELECT count(*) FROM done")[3][0][0],
                        conn.call("HF.GROUP", "OFFSET", member.group, "t", partition))
            before = stored()
            words = ["HF.GROUP", "COMMIT", member.group, "t", partition, offset, "MEMBER", member.id, *options]
            reply, = pipeline(conn, (*sql, "INSERT INTO done VALUES (?)", json.dumps(words)))
            is_fenced = str(reply).startswith("FENCED")
            assert stored() == (before if is_fenced else (before[0] + 1, offset)), reply
            return str(reply) if is_fenced else None

        check_classic_commits(node, f"{{{name}}}classic", commit)
        check_consumer_commits(node, f"{{{name}}}consumer", commit)


def test_requests_through_a_follower():
    with Cluster(3).with_kafka() as cluster:
        node = cluster.prevent_elections().followers()[0]
        node.call("HF.TOPIC", "CREATE", "t", "PARTITIONS", 2)
        node.call("HF.TOPIC", "CREATE", "u")
        check_offsets(node)
        check_classic_members(node)
        check_admin_calls(node, cluster.leader())
        check_settings(node)
        check_permissions(node)
        cluster.same_digest()


# Runs the consumers that the lines of its input start and stop. It answers each line with the partitions of each
# consumer, the number of partitions that have moved, and those that have had two owners or have been lost.
CONSUMERS = """
import json, sys, threading
from confluent_kafka import Consumer
lock, running, owned, faults, calls = threading.Lock(), {}, {}, [], [0]

def consume(name, group, protocol, topic):
    def change(how):
        def call(_, partitions):
            with lock:
                given, calls[0] = {p.partition for p in partitions}, calls[0] + len(partitions)
                others = set().union(*(parts for (g, n), parts in owned.items() if g == group and n != name))
                if given and (how == "lost" or how == "assigned" and given & others):
                    faults.append(f"{how}: {group} {name} {given}")
                owned[group, name] = owned[group, name] | given if how == "assigned" else owned[group, name] - given
        return call
    settings = {"group.protocol": "consumer"} if protocol == "consumer" else {
        "partition.assignment.strategy": protocol, "heartbeat.interval.ms": 200}
    consumer = Consumer({"bootstrap.servers": sys.argv[1], "group.id": group, "log_level": 0, **settings,
                         "auto.offset.reset": "earliest", "auto.commit.interval.ms": 200})
    consumer.subscribe([topic], on_assign=change("assigned"), on_revoke=change("revoked"), on_lost=change("lost"))
    while running[group, name]:
        consumer.poll(0.1)
    consumer.close()
    with lock:
        del owned[group, name]

for line in sys.stdin:
    verb, name, group, *rest = json.loads(line)
    with lock:
        if verb == "start":
            running[group, name], owned[group, name] = True, set()
            threading.Thread(target=consume, args=(name, group, *rest), daemon=True).start()
        elif verb == "stop":
            running[group, name] = False
        sizes = {g: sorted(len(parts) for key, parts in owned.items() if key[0] == g) for g, _ in owned}
        print(json.dumps([sizes, calls[0], faults]), flush=True)
"""


ADMIN = """
import sys
from confluent_kafka import ConsumerGroupType
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource
admin, name = AdminClient({"bootstrap.servers": sys.argv[1]}), "consumer.session.timeout.ms"
for group in admin.describe_consumer_groups(["range", "plain"]).values():
    g = group.result()
    print(g.group_id, g.type.name, g.state.name, [len(m.assignment.topic_partitions) for m in g.members])
print(sorted(g.group_id for g in admin.list_consumer_groups(types={ConsumerGroupType.CONSUMER}).result().valid))
change = ConfigEntry(name, "50000", incremental_operation=AlterConfigOpType.SET)
resource = ConfigResource("group", "range", incremental_configs=[change])
admin.incremental_alter_configs([resource])[resource].result()
print(admin.describe_configs([resource])[resource].result()[name].value)
"""


def test_librdkafka_changes_the_protocol_online_and_survives_the_leader():
    """Each group is named after the assignor of its classic members: one is eager, the other cooperative."""
    python, groups = os.environ.get("KAFKA_PYTHON"), ("range", "cooperative-sticky")
    if not python:
        raise Skip("KAFKA_PYTHON is not set")
    with Cluster(3).with_kafka() as cluster:
        node = cluster.followers()[0]
        node.call("HF.TOPIC", "CREATE", "t", "PARTITIONS", 6)
        process = subprocess.Popen([python, "-c", CONSUMERS, cluster.bootstrap()], stdin=subprocess.PIPE,
                                   stdout=subprocess.PIPE, text=True)

        def ask(*words):
            print(json.dumps(words or ["", "", ""]), file=process.stdin, flush=True)
            sizes, n_calls, faults = json.loads(process.stdout.readline())
            assert not faults, faults
            return sizes, n_calls

        def settle(sizes, is_classic):
            def is_done(group):
                return state_of(node, group)[:2] == (b"Stable", group.encode() if is_classic else b"uniform")
            wait_for(f"{sizes} partitions", lambda: all(is_done(g) and ask()[0][g] == sizes for g in groups),
                     PATIENCE * 2, 0.1)

        def consume_all(end):
            for partition in range(6):
                node.call("HF.PRODUCE", "t", "PARTITION", partition, "VALUE", end)
            wait_for("the commits", lambda: all(node.call("HF.GROUP", "OFFSET", g, "t", p) == end
                                                for g in groups for p in range(6)), PATIENCE * 2, 0.1)

        try:
            for group in groups:
                for name in "a", "b":
                    ask("start", name, group, group, "t")
            settle([3, 3], True)
            for group, topic in zip(groups, ("t", "^t.*")):
                ask("start", "new", group, "consumer", topic)
            settle([2, 2, 2], False)
            consume_all(1)
            node.call("HF.GROUP", "COMMIT", "plain", "t", 0, 0)
            shown = subprocess.check_output([python, "-c", ADMIN, cluster.bootstrap()], text=True, timeout=PATIENCE * 2)
            assert shown.splitlines() == ["range CONSUMER STABLE [2, 2, 2]", "plain CLASSIC EMPTY []",
                                          str(sorted(groups)), "50000"], shown
            before = ask(), [state_of(node, g) for g in groups]
            cluster.leader().kill()
            cluster.leader()
            consume_all(2)
            assert (ask(), [state_of(node, g) for g in groups]) == before
            for group in groups:
                ask("stop", "b", group)
            settle([3, 3], False)
            for group in groups:
                ask("stop", "new", group)
            settle([6], True)
            consume_all(3)
        finally:
            process.kill()
            process.wait()


if __name__ == "__main__":
    run_tests([test_requests_through_a_follower, test_members_commit_with_their_rows,
               test_librdkafka_changes_the_protocol_online_and_survives_the_leader])
