#!/usr/bin/env python3
"""A node that may lack a new user or password returns a temporary error for its login, in every protocol (R861).
Run: HOLDFASTD=build/holdfastd tests/cluster/test_login_lag.py [part of a test's name ...]"""
import certificates
from clusters import ShimCluster
from harness import Cluster, Conn, free_ports, run_tests, wait_for
from kafka_clients import Login
from logins import ALL, by_redis, verdicts
from relay import Relay, Relays
from replies import connect_as, error_of, outcome, outcomes
from shards import Sharded
from tenants import create, name_in, password_of

IN_DOUBT = "LOADING This node cannot verify the login"


def add_logins(node):
    """Returns logins that differ in what is new about them."""
    create(node, "acme")
    node.call("ACL", "SETUSER", "new", ">pw", *ALL)
    node.call("ACL", "SETUSER", "known", ">second")
    return ("acme", password_of("acme")), ("new", "pw"), ("known", "second")


def test_r861_a_follower_that_lags_behind_its_leader():
    with ShimCluster(3).with_kafka().with_sql() as c:
        leader, node = c.prevent_elections().leader(), c.followers()[0]
        leader.call("ACL", "SETUSER", "known", ">first", *ALL)
        for each in leader, node:
            assert verdicts(each, ("known", "wrong"), ("nobody", "pw")) == {"wrong"}
        node.stop_applying(leader)
        new = add_logins(leader)
        assert verdicts(node, *new, ("known", "wrong"), ("nobody", "pw")) == {"later"}
        assert verdicts(node, ("known", "first")) == {"in"}

        # A challenge can have an outdated salt, so catching up does not make the failure of its proof final.
        scram = Login(node, "SCRAM-SHA-256")
        challenge = scram.challenge("nobody")
        node.rules()
        c.settle()
        try:
            scram.prove(challenge, "pw")
        except ConnectionError:
            assert verdicts(node, *new) == {"in"} and by_redis(node, "AUTH", "new", "wrong") == "wrong"
        else:
            raise AssertionError("an unknown user has logged in")


def test_r861_a_node_that_is_cut_off():
    """First it believes that it leads, and then it knows no leader."""
    c = Cluster(3, ["--no-leader-timeout", "500"]).with_kafka().with_sql()
    with Relays(c) as relays, c:
        node = c.leader()
        node.call("ACL", "SETUSER", "known", ">first", *ALL)
        relays.isolate(node)
        waiting, others = node.conn(), [other for other in c.nodes if other is not node]
        new = add_logins(c.leader(others))
        assert verdicts(node, *new) == {"later"}
        wait_for("the node to lose its leader", lambda: node.info()["raft_leader_id"] == "0")
        assert verdicts(node, ("known", "first"), scram=False) == {"in"}
        assert error_of(node, "AUTH", "known", "wrong") == error_of(node, "AUTH", "nobody", "pw")
        assert b"nobody" in node.call("ACL", "LOG", 1)[0]

        # What follows the login must not run in the root.
        waiting.raw(waiting.encode("AUTH", *new[0]) + waiting.encode("ACL", "WHOAMI"))
        assert str(waiting.read()).startswith(IN_DOUBT) and waiting.file.read() == b""


def test_r861_a_certificate_at_a_node_that_is_cut_off():
    c, port = Cluster(3, ["--no-leader-timeout", "500", "--requirepass", "word"]), free_ports(3)
    for i, node in enumerate(c.nodes):
        node.extra += [*certificates.settings(port + i), "--tls-auth-clients-user", "CN"]
    with Relays(c) as relays, c:
        node = c.settle(password="word")
        relays.isolate(node)
        leader = c.settle([other for other in c.nodes if other is not node], "word")
        wait_for("the node to lose its leader", lambda: node.info("raft", "word")["raft_leader_id"] == "0")
        secure = certificates.SecureConn(port + node.number - 1, "alice")
        assert error_of(secure, "PING").startswith(IN_DOUBT)
        leader.call("ACL", "SETUSER", "alice", *ALL, password="word")
        relays.heal()
        wait_for("the login by the certificate", lambda: outcome(secure, "ACL", "WHOAMI") == b"alice")


def test_r861_a_shard_that_lags_behind_shard_0():
    """First shard 0 cannot send to the other shard, and then it is down."""
    with Sharded(1, 1, ["--no-leader-timeout", "500"], room=1).with_kafka() as c, Relay(c.base + 10001) as relay:
        first, sql_port = c.nodes[0], free_ports(1)
        node = c.add_idle("a", ["--peer-advertise", relay.address, "--sql-listen", f"127.0.0.1:{sql_port}"])
        node.sql_port = sql_port
        c.split(nodes=[node])
        first.call("ACL", "SETUSER", "known", ">first", *ALL)
        assert verdicts(node, ("known", "wrong"), ("nobody", "pw")) == {"wrong"}
        before = first.counter("proxy_served_total")
        assert all(reply.startswith("WRONGPASS") for reply in outcomes(node.conn(), *[("AUTH", "known", "no")] * 500))
        assert first.counter("proxy_served_total") - before < 50

        name = name_in(c, 0)
        create(first, name)
        tenant, special = connect_as(node, name, password_of(name)), Conn(node.cluster_port)
        for conn in tenant, special:
            tenant.call("INCR", "n")
            before = first.counter("proxy_served_total")

            def has_asked():
                assert by_redis(conn, "AUTH", "known", "wrong") == "wrong"
                return first.counter("proxy_served_total") > before
            wait_for("a query to shard 0", has_asked)
        assert tenant.call("GET", "n") == b"2" and first.call("DBSIZE") == 0

        relay.refuses = True
        relay.cut()
        assert error_of(first, "ACL", "SETUSER", "new", ">pw", *ALL).startswith("UNKNOWN")
        assert verdicts(node, ("new", "pw"), ("nobody", "pw")) == {"later"}
        relay.refuses = False
        assert wait_for("a verdict", lambda: {by_redis(node, "AUTH", "new", "pw")} - {"later"}) == {"in"}

        first.stop()
        wait_for("a temporary error", lambda: by_redis(node, "AUTH", "nobody", "pw") == "later")
        assert verdicts(node, ("known", "wrong"), ("nobody", "pw")) == {"later"}
        assert verdicts(node, ("known", "first")) == {"in"}
        first.start()
        wait_for("a final error", lambda: by_redis(node, "AUTH", "nobody", "pw") == "wrong")


if __name__ == "__main__":
    run_tests([value for name, value in list(globals().items()) if name.startswith("test_")])
