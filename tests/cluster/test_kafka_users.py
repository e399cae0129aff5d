#!/usr/bin/env python3
"""Kafka's calls for ACLs, SCRAM credentials and quotas, which read and change the cluster's users.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_kafka_users.py [part of a test's name ...]"""
import hashlib
import os
import struct
import tempfile

from clusters import Audited
from harness import HOLDFASTD, Cluster, at, run_tests, tool, wait_for
from kafka_clients import ALTER, BROKER, DELETE, DESCRIBE, GROW, MECHANISMS, Login, Refused, create, new
from kafka_wire import INIT_PRODUCER_ID, Kafka, batch

JOIN_GROUP, DESCRIBE_ACLS, CREATE_ACLS, DELETE_ACLS = 11, 29, 30, 31
DESCRIBE_QUOTAS, ALTER_QUOTAS, DESCRIBE_SCRAM, ALTER_SCRAM = 48, 49, 50, 51
ANY, TOPIC, GROUP, CLUSTER, TXN, TOKEN = range(1, 7)
MATCH, LITERAL, PREFIXED = 2, 3, 4
ALL, READ, WRITE, CREATE, REMOVE, CHANGE, SEE, _, SEE_CONFIGS, CHANGE_CONFIGS, IDEMPOTENT = range(2, 13)
DENY, ALLOW = 2, 3
GROUP_SETTINGS = 32
DENIED, UNSUPPORTED, INVALID, NOT_FOUND, DUPLICATE, UNACCEPTABLE = 31, 35, 42, 91, 92, 93
PLAIN, SHA_256, SHA_512 = MECHANISMS


def acl(user, resource, name, operation, pattern=LITERAL):
    return resource, name, pattern, f"User:{user}", "*", operation, ALLOW


def acls_of(user):
    return ANY, None, ANY, user and f"User:{user}", None, ANY, ANY


def grant(k, *acls):
    results = k.ask(CREATE_ACLS, 3, acls)[1]
    assert all(bool(error) == bool(message) for error, message in results)
    return [error for error, _ in results]


def listed(k, wanted):
    _, error, _, resources = k.ask(DESCRIBE_ACLS, 3, *wanted)
    return error or sorted((*r[:3], *entry) for r in resources for entry in r[3])


def revoke(k, *filters):
    """{ACL: error}"""
    results = k.ask(DELETE_ACLS, 3, filters)[1]
    assert [r[0] for r in results] == [0] * len(filters)
    return {match[2:]: match[0] for r in results for match in r[2]}


def credential(user, mechanism, password, iterations=4096, salt=b"some salt"):
    salted = hashlib.pbkdf2_hmac(("sha256", "sha512")[mechanism - 1], password.encode(), salt, iterations)
    return user, mechanism, iterations, salt, salted


def alter_scram(k, *upsertions, deletions=()):
    return {user: error for user, error, _ in k.ask(ALTER_SCRAM, 0, deletions, upsertions)[1]}


def credentials(k, *users):
    return {r[0]: r[1] or r[3] for r in k.ask(DESCRIBE_SCRAM, 0, [(user,) for user in users] or None)[3]}


def accepted(node, user, password):
    found = []
    for mechanism in MECHANISMS:
        k = Login(node, mechanism)
        try:
            k.enter(user, password)
            found.append(mechanism)
        except Refused:
            pass
        k.close()
    return found


def alter_quotas(k, entity, only_validates=False, **values):
    changes = [(key, struct.unpack("q", struct.pack("d", value or 0))[0], value is None)
               for key, value in values.items()]
    entity = [("user", entity)] if isinstance(entity, str) else entity
    return k.ask(ALTER_QUOTAS, 1, [(entity, changes)], only_validates)[1][0][0]


def quotas(k, *components, is_strict=False):
    return {entity[0][1]: {key: struct.unpack("d", struct.pack("q", bits))[0] for key, bits in values}
            for entity, values in k.ask(DESCRIBE_QUOTAS, 1, components, is_strict)[3]}


def join(k, group):
    return k.ask(JOIN_GROUP, 4, group, 10000, 10000, "", "consumer", [("range", b"")])[1]


def test_acls_allow_what_they_do_in_kafka_on_all_nodes_and_are_audited():
    with Audited().with_kafka() as c:
        redis, (node, other) = c.leader().conn(), c.followers()
        admin = Kafka(node.kafka_port)
        for topic in ("orders", "orders2", "shop.a"):
            redis.call("HF.TOPIC", "CREATE", topic)
        producer = [acl("ann", TOPIC, "orders", operation) for operation in (WRITE, SEE, CREATE)] + [
            acl("ann", TXN, "tx", WRITE), acl("ann", TXN, "tx", SEE), acl("ann", CLUSTER, "kafka-cluster", IDEMPOTENT)]
        consumer = [acl("ann", TOPIC, "shop.", READ, PREFIXED), acl("ann", TOPIC, "shop.", SEE, PREFIXED),
                    acl("ann", GROUP, "a* [b]=%ü", READ), acl("ann", GROUP, "*", READ, PREFIXED)]
        for _ in range(2):
            assert grant(admin, *producer, *consumer) == [0] * 10
            assert listed(admin, acls_of("ann")) == sorted(producer + consumer)
        assert listed(admin, (TOPIC, "shop.a", MATCH, None, None, READ, ANY)) == consumer[:1]
        assert accepted(other, "ann", "") == []
        secret = credential("ann", 1, "pw")
        assert alter_scram(admin, secret) == {"ann": 0}

        k = Login(other, SHA_256).enter("ann", "pw")
        assert sorted(k.metadata()[2]) == ["orders", "shop.a"]
        assert k.metadata("shop.new", create=True)[2]["shop.new"][0] != 0
        assert [k.produce(t, 0, batch([b"x"]))[0] for t in ("orders", "orders2", "shop.a")] == [0, 29, 29]
        assert [k.fetch(t, 0, 0)[0] for t in ("orders", "shop.a")] == [29, 0]
        assert [join(k, group) for group in ("a* [b]=%ü", "*x", "ax b=%ü", "x")] == [79, 79, 30, 30]
        assert [k.ask(INIT_PRODUCER_ID, 0, name, 10000)[1] for name in (None, "tx", "tx2")] == [0, 0, 53]
        assert create(k, new("orders"), new("other")) == [36, 29]
        assert k.ask(DELETE, 0, ["orders"], 1000) == ([("orders", 29)],)
        for command in (("GET", "topic:shop.a"), ("HF.PRODUCE", "orders", "VALUE", "x"), ("SQL.QUERY", "SELECT 1")):
            assert b"no permissions" in redis.call("ACL", "DRYRUN", "ann", *command)

        def may():
            return [k.ask(ALTER, 0, [(2, "orders", [])], True)[1][0][0],
                    k.ask(GROW, 0, [("orders", 9, None)], 1000, True)[1][0][1],
                    k.ask(DESCRIBE, 0, [(BROKER, "", None)])[1][0][0], k.ask(DESCRIBE_ACLS, 3, *acls_of(None))[1]]

        assert may() == [29, 29, DENIED, DENIED]
        grant(admin, acl("ann", TOPIC, "*", CHANGE_CONFIGS), acl("ann", CLUSTER, "kafka-cluster", SEE))
        assert may() == [0, 29, DENIED, 0]
        grant(admin, acl("ann", TOPIC, "*", CHANGE), acl("ann", CLUSTER, "kafka-cluster", SEE_CONFIGS))
        assert may() == [0, 0, 0, 0]
        assert grant(k, acl("ann", TOPIC, "*", ALL)) == [DENIED]
        assert k.ask(DELETE_ACLS, 3, [acls_of(None)])[1][0][0] == alter_quotas(k, "ann", request_rate=1) == DENIED
        assert alter_scram(k, credential("bob", 1, "pw")) == {"bob": DENIED}

        assert revoke(admin, producer[0], acl("nobody", TOPIC, "orders", WRITE)) == {producer[0]: 0}
        assert k.produce("orders", 0, batch([b"x"]))[0] == 29
        assert set(revoke(admin, acls_of("ann")).values()) == {0}
        assert listed(admin, acls_of("ann")) == [] and k.fetch("shop.a", 0, 0)[0] == 29
        c.same_digest()

        def events():
            return [line for line in c.lines(node) if line["event"] == "users"]

        wait_for("the audit log", lambda: len(events()) == 7)
        assert {(e["command"], *e["objects"], e["result"], e["index"] > 0) for e in events()} == {
            ("acl|setuser", "ann", "ok", True)}
        assert secret[3].hex() not in str(c.lines(node))
        for connection in (k, admin, redis):
            connection.close()


def test_acls_report_other_rules_and_refuse_what_cannot_be_expressed():
    with Cluster(1).with_kafka() as c:
        node = c.leader()
        k, good = Kafka(node.kafka_port), acl("ann", TOPIC, "t", READ)
        refused = [good[:6] + (DENY,), good[:4] + ("10.0.0.1",) + good[5:], good[:3] + ("Group:a",) + good[4:],
                   acl("ann", TOPIC, "", READ), acl("ann", TOPIC, "t", READ, MATCH), acl("ann", TOPIC, "t", ANY),
                   acl("ann", GROUP, "g", WRITE), acl("ann", TOKEN, "t", SEE), acl("ann", CLUSTER, "other", CREATE),
                   *(acl("ann", CLUSTER, "kafka-cluster", operation) for operation in (ALL, CHANGE, CHANGE_CONFIGS)),
                   *(acl(user, TOPIC, "t", READ) for user in ("*", "", "a b", "CN=a", "ANONYMOUS", "a" * 256))]
        assert grant(k, *refused, good) == [INVALID] * len(refused) + [0]
        assert node.call("ACL", "USERS") == [b"ann", b"default"]
        assert grant(k, *(acl("ann", TOPIC, f"{i:0200}", READ) for i in range(400))) == [INVALID] * 400
        assert revoke(k, good[:6] + (DENY,), good[:4] + ("h",) + good[5:], good[:3] + ("User:",) + good[4:]) == {}
        assert listed(k, acls_of("ann")) == [good]

        assert acl("default", TOPIC, "*", ALL) in listed(k, acls_of(None))
        assert set(revoke(k, acls_of("default")).values()) == {INVALID}
        node.call("ACL", "SETUSER", "old", "~topic:a", "%R~topic:b*", "%R~topic:c?", "~keys:*", "+hf.fetch",
                  "+hf.produce")
        of_a = [acl("old", TOPIC, "a", operation) for operation in (READ, WRITE, SEE)]
        others = [acl("old", TOPIC, name, operation, pattern) for operation in (READ, SEE)
                  for name, pattern in (("b", PREFIXED), ("c?", LITERAL))]
        assert listed(k, acls_of("old")) == sorted(of_a + others)
        hidden = acl("old", TOPIC, "c1", READ)
        assert grant(k, of_a[0], hidden) == [0, 0]
        assert revoke(k, of_a[0], hidden) == {of_a[0]: INVALID, hidden: INVALID}
        assert listed(k, acls_of("old")) == sorted(of_a + others + [hidden])
        assert revoke(k, *of_a) == dict.fromkeys(of_a, 0)
        assert b"no permissions" in node.call("ACL", "DRYRUN", "old", "HF.PRODUCE", "a", "VALUE", "x")
        assert set(revoke(k, acls_of("old")).values()) == {0}
        assert node.call("ACL", "LIST")[2].endswith(b"sanitize-payload ~keys:* resetchannels -@all +hf.fetch "
                                                    b"+hf.produce")

        node.call("ACL", "SETUSER", "ops", "on", ">pw", "~group:g", "+hf.group")
        ops, settings = Login(node, PLAIN).enter("ops", "pw"), acl("ops", GROUP, "g", CHANGE_CONFIGS)

        def may_alter():
            return [ops.ask(ALTER, 0, [(GROUP_SETTINGS, name, [])], True)[1][0][0] for name in "gh"]

        assert listed(k, acls_of("ops")) == [acl("ops", GROUP, "g", o) for o in (READ, REMOVE, SEE, SEE_CONFIGS)]
        assert may_alter() == [30, 30]
        assert grant(k, settings) == [0] and may_alter() == [0, 30]
        assert ops.ask(ALTER, 0, [(BROKER, "", [])], True)[1][0][0] == DENIED
        assert revoke(k, settings) == {settings: 0} and may_alter() == [30, 30]
        node.call("ACL", "SETUSER", "ops", "+config|set")
        assert listed(k, acls_of("ops")) == [acl("ops", GROUP, "g", ALL)] and may_alter() == [0, 30]
        assert grant(k, settings) == [0] and revoke(k, settings) == {settings: INVALID}
        ops.close()
        k.close()


def test_a_credential_serves_one_mechanism_and_is_part_of_its_user():
    with tempfile.TemporaryDirectory() as folder:
        path = os.path.join(folder, "users.acl")
        with open(path, "w", encoding="ascii") as f:
            f.write("user default on nopass ~* &* +@all\n")
        with Cluster(1, extra=["--aclfile", path]).with_kafka() as c:
            node = c.leader()
            k = Kafka(node.kafka_port)
            node.call("ACL", "SETUSER", "old", "on", ">word")
            assert credentials(k) == {"old": [(1, 4096), (2, 4096)]}
            assert alter_scram(k, credential("ann", 1, "a"), credential("ann", 2, "b", 8192, b"s" * 64),
                               credential("old", 1, "new")) == {"ann": 0, "old": 0}
            assert credentials(k, "ann", "nobody") == {"ann": [(1, 4096), (2, 8192)], "nobody": NOT_FOUND}
            assert listed(k, acls_of("ann")) == []
            assert (accepted(node, "old", "word"), accepted(node, "old", "new")) == ([PLAIN, SHA_512], [SHA_256])
            assert alter_scram(k, deletions=[("old", 1), ("old", 2), ("nobody", 1)]) == {"old": 0, "nobody": NOT_FOUND}
            assert (accepted(node, "old", "word"), accepted(node, "old", "new")) == ([PLAIN], [])
            assert credentials(k, "old") == {"old": NOT_FOUND}

            assert alter_scram(k, credential("ann", 1, "x"), credential("ann", 2, "x", 4095), credential("", 1, "x"),
                               credential("twice", 1, "x"), credential("twice", 1, "y"), ("short", 1, 4096, b"s", b"p"),
                               ("unknown", 3, 4096, b"s", b"p"), credential("default", 1, "x")) == {
                "ann": UNACCEPTABLE, "": UNACCEPTABLE, "twice": DUPLICATE, "short": UNACCEPTABLE, "unknown": 33,
                "default": INVALID}
            grant(k, acl("ann", GROUP, "a b\n", READ))
            alter_quotas(k, "ann", consumer_byte_rate=10 ** 6)
            users = node.call("ACL", "LIST")
            node.call("ACL", "SAVE")
            assert node.call("ACL", "DELUSER", "ann") == 1 and len(users) == 3
            node.call("ACL", "LOAD")
            k.close()
            backup = os.path.join(folder, "backup")
            assert tool("backup", "--out", backup, *at(node))[0] == 0
            node.stop()
            os.truncate(path, 0)
            node.dir, node.is_alone = os.path.join(c.dir, "restored"), True
            assert tool("restore", backup, "--dir", node.dir, "--peer-address", f"127.0.0.1:{node.peer_port}")[0] == 0
            node.start().wait_ready()
            assert c.leader().call("ACL", "LIST") == users
            assert (accepted(node, "ann", "a"), accepted(node, "ann", "b")) == ([SHA_256], [SHA_512])

            k, late = Kafka(node.kafka_port), Login(node, SHA_256)
            fields = late.challenge("ann")
            alter_scram(k, credential("ann", 1, "c"))
            try:
                late.prove(fields, "a")
                raise AssertionError("a credential that was replaced after the challenge was accepted")
            except Refused:
                late.close()
            node.call("ACL", "SETUSER", "ann", "off")
            alter_scram(k, credential("ann", 1, "d"))
            assert accepted(node, "ann", "d") == []
            node.call("ACL", "SETUSER", "ann", "on", "resetpass")
            assert accepted(node, "ann", "d") == [] and credentials(k) == {}
            k.close()


def test_quotas_are_the_rates_of_a_user():
    with Cluster(1).with_kafka() as c:
        node = c.leader()
        k = Kafka(node.kafka_port)

        def rates():
            return [word for word in node.call("ACL", "LIST")[0].split() if b"-rate=" in word]

        assert alter_quotas(k, "ann", only_validates=True, request_rate=5) == 0
        assert alter_quotas(k, "ann", request_rate=None) == 0 and node.call("ACL", "USERS") == [b"default"]
        assert alter_quotas(k, "ann", producer_byte_rate=1000, request_rate=5) == 0
        assert rates() == [b"request-rate=5", b"byte-rate=1000"]
        assert quotas(k) == quotas(k, ("user", 0, "ann"), is_strict=True) == quotas(k, ("user", 2, None)) == {
            "ann": {"producer_byte_rate": 1000, "request_rate": 5}}
        assert quotas(k, ("client-id", 2, None)) == quotas(k, ("user", 1, None)) == quotas(k, ("user", 0, "b")) == {}

        for values in ({"consumer_byte_rate": 2000, "request_rate": 6}, {"request_percentage": 50},
                       *({"producer_byte_rate": rate} for rate in (0, -1, 1.5, 1e13, float("nan")))):
            assert alter_quotas(k, "ann", **values) == alter_quotas(k, "ann", True, **values) == INVALID
        for entity in ([("user", None)], [("client-id", "c")], [("user", "ann"), ("client-id", "c")], []):
            assert alter_quotas(k, entity, producer_byte_rate=1) == INVALID
        assert rates() == [b"request-rate=5", b"byte-rate=1000"]

        node.call("ACL", "SETUSER", "ann", "byte-rate=3000", "request-rate=0")
        assert quotas(k) == {"ann": {"producer_byte_rate": 3000, "consumer_byte_rate": 3000}}
        assert alter_quotas(k, "ann", producer_byte_rate=None) == 0 and rates() == [b"byte-rate=3000"]
        assert alter_quotas(k, "ann", consumer_byte_rate=None) == 0 and rates() == []
        k.close()


def test_edits_keep_a_user_in_its_tenant():
    with Cluster(1).with_kafka() as c:
        node = c.settle()
        admin, right = Kafka(node.kafka_port), acl("ann", TOPIC, "*", ALL)
        node.call("HF.TOPIC", "CREATE", "orders")
        node.call("HF.TENANT", "CREATE", "acme", "pw")
        node.call("ACL", "SETUSER", "ann", "on", "tenant=acme")
        assert grant(admin, right, acl("ann", CLUSTER, "kafka-cluster", SEE)) == [0, 0]
        assert grant(admin, acl(" acme", TOPIC, "*", ALL)) == [INVALID]
        assert alter_scram(admin, credential("ann", 1, "pw")) == {"ann": 0}
        assert alter_quotas(admin, "ann", request_rate=1000) == 0
        k = Login(node, SHA_256).enter("ann", "pw")
        assert not k.metadata()[2] and create(k, new("orders")) == [0]
        assert listed(k, acls_of(None)) == alter_quotas(k, "ann", request_rate=None) == DENIED
        assert grant(k, right) == [DENIED] and alter_scram(k, credential("bob", 1, "pw")) == {"bob": DENIED}
        assert revoke(admin, acls_of(None))[right] == 0 and b"acme" in node.call("ACL", "GETUSER", "ann")
        node.call("HF.TENANT", "DROP", "acme")
        assert node.call("ACL", "USERS") == [b"default"] and credentials(admin) == {}


if __name__ == "__main__":
    run_tests([f for name, f in list(globals().items()) if name.startswith("test_")], programs=(HOLDFASTD,))
