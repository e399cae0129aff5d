#!/usr/bin/env python3
"""The shares of maxclients, the connections of administrators beyond it, and max-connections, in all protocols."""
import select

from browser import Page
from clusters import add_sentinel_ports
from harness import Cluster, Conn, at, run_tests, tool, wait_for
from hrana_wire import Stream, refusal
from kafka_clients import Login
from kafka_wire import METADATA, Kafka
from replies import as_map, connect_as, error_of, outcome
from tenants import create, password_of

FULL = "ERR max number of clients reached"
USER_FULL = FULL + " for this user (max-connections)"
RESERVED = 16
EVICTED = "connections_evicted_total"


def wait_connected(admin, n):
    wait_for(f"{n} connections", lambda: b"connected_clients:%d\r" % n in admin.call("INFO", "clients"))


def test_administrators_connect_to_a_full_node():
    with Cluster(1) as c:
        node = c.nodes[0]
        admin = node.conn()
        admin.call("ACL", "SETUSER", "shop", "on", ">p", "~*", "+@read", "+@write", "+@connection", "-client|kill")
        admin.call("ACL", "SETUSER", "root", "on", ">p", "~*", "+@all")
        held = [connect_as(node, "shop", "p") for _ in range(40)]
        admin.call("CONFIG", "SET", "maxclients", 5)

        def status(name=None):
            return tool(*at(node), *(("--user", name, "--password", "p") if name else ()), "status")

        for words in (("AUTH", "shop", "p"), ("HELLO", 3, "AUTH", "shop", "p")):
            conn = node.conn()
            assert error_of(conn, *words) == FULL and conn.file.read() == b"", words
        assert error_of(connect_as(node, "root", "p"), "AUTH", "shop", "p") == FULL
        silent = [node.conn() for _ in range(RESERVED + 4)]
        for name in (None, "root"):
            assert (result := status(name))[0] == 0, result
        assert FULL in status("shop")[2]
        assert all(str(conn.read()) == FULL and conn.file.read() == b"" for conn in silent)

        wait_connected(admin, 41)
        held += [connect_as(node, "root", "p") for _ in range(RESERVED)]
        assert node.counter(EVICTED) == 0
        held.append(connect_as(node, "root", "p"))  # beyond the reserve, it has the share of any user
        assert held[-1].call("CLIENT", "KILL", "USER", "shop") == 39
        wait_for("room for an ordinary client", lambda: outcome(node, "EXISTS", "k") == 0 or held.pop().close())


def test_a_node_with_one_user_closes_no_connection_for_another():
    with Cluster(1, ["--requirepass", "p"]).with_kafka() as c:
        node = c.nodes[0]
        admin, silent = connect_as(node, "p"), [node.conn() for _ in range(4)]
        wait_connected(admin, 5)
        admin.call("CONFIG", "SET", "maxclients", 5)
        for words in ("GET", "k"), ("SUBSCRIBE", "news"):
            conn = connect_as(node, "p")
            assert error_of(conn, *words) == FULL and conn.file.read() == b"", words
        assert Kafka(node.kafka_port).is_closed()
        reserve = [connect_as(node, "p") for _ in range(RESERVED)]
        assert all(conn.call("CONFIG", "GET", "maxclients") for conn in reserve)
        assert str(node.conn().read()) == FULL
        code, _, errors = tool(*at(node), "--password", "p", "status")
        assert code != 0 and FULL in errors and "password" not in errors, errors
        assert closed(silent) == [] and node.counter(EVICTED) == 0


def as_tenant(node, name):
    return connect_as(node, name, password_of(name))


def closed(conns):
    """The positions of those that the node has closed. None of them may expect a reply."""
    ended = select.select([conn.sock for conn in conns], [], [], 0)[0]
    return [i for i, conn in enumerate(conns) if conn.sock in ended]


def wait_closed(conns, positions):
    wait_for(f"the end of the connections {positions}", lambda: closed(conns) == positions)


def fill(admin, n):
    wait_connected(admin, n)
    admin.call("CONFIG", "SET", "maxclients", n)


def test_r860_the_largest_holder_pays_with_its_idlest_connection():
    c = Cluster(1).with_kafka().with_sql()
    node, sentinel = c.nodes[0], add_sentinel_ports(c.nodes)[c.nodes[0]]
    with c:
        admin = node.conn()
        for name in "big", "small":
            create(admin, name)
        admin.call("ACL", "SETUSER", "big2", "on", ">p", "~*", "+@all", "tenant=big")
        admin.call("ACL", "SETUSER", "plain", "on", ">p", "~*", "+@read", "+@connection", "-client|kill")
        blocked, listener, in_multi = (as_tenant(node, "big") for _ in range(3))
        blocked.send("BLPOP", "list", 0), listener.call("SUBSCRIBE", "news"), in_multi.call("MULTI")
        wait_for("the blocked client", lambda: b"blocked_clients:1" in admin.call("INFO", "clients"))
        idle = [connect_as(node, "big2", "p") for _ in range(9)]
        fill(admin, 13)
        assert error_of(node, "AUTH", "big", password_of("big")) == FULL
        assert error_of(node, "AUTH", "small", "wrong").startswith("WRONGPASS")
        assert Login(node, "PLAIN").enter("big2", "p").is_closed()
        assert "OVERLOADED" in refusal(Stream(node, "big2:p").sql, "SELECT 1")
        assert idle[0].call("PING") and node.counter(EVICTED) == 0

        own = "small", password_of("small")
        newcomers = [as_tenant(node, "small"), Login(node, "SCRAM-SHA-256").enter(*own), Stream(node, ":".join(own)),
                     Conn(sentinel), Page(node).login("plain", "p"), node.conn()]
        assert newcomers[1].metadata() and newcomers[2].sql("SELECT 1") and newcomers[3].call("AUTH", *own)
        assert newcomers[4].one("EXISTS k") == 0 and newcomers[5].call("EXISTS", "k") == 0
        wait_for("six closed connections", lambda: len(closed(idle)) == 6)
        assert closed([blocked, listener, in_multi, idle[0]]) == []

        # With 5 of each, neither gets another.
        newcomers.append(as_tenant(node, "small"))
        for name in "big", "small":
            assert error_of(node, "AUTH", name, password_of(name)) == FULL
        assert node.counter(EVICTED) == 7
        node.wait_log("its tenant or user has the most connections")


def test_r860_connections_of_kafka_and_sql_pay_too():
    with Cluster(1).with_kafka().with_sql() as c:
        node = c.nodes[0]
        admin, big = node.conn(), ("big", password_of("big"))
        for name in "big", "small":
            create(admin, name)
        for connect in lambda: Login(node, "PLAIN").enter(*big), lambda: Stream(node, ":".join(big)):
            admin.call("CONFIG", "SET", "maxclients", 100)
            held = [connect() for _ in range(8)]
            assert all(conn.metadata() if isinstance(conn, Kafka) else conn.sql("SELECT 1") for conn in held)
            held = [conn if isinstance(conn, Kafka) else conn.http for conn in held]
            fill(admin, 9)
            admin.call("CONFIG", "SET", "maxclients", 8)  # the SQL port alone has reached it too
            newcomer = Stream(node, f"small:{password_of('small')}")
            assert newcomer.sql("SELECT 1")
            wait_for("one closed connection", lambda: len(closed(held)) == 1)
            for conn in *held, newcomer.http:
                conn.close()
            wait_connected(admin, 1)


def test_r860_clients_without_a_login_keep_nobody_out():
    """They fill maxclients, and then all places for trials, on every port."""
    with Cluster(1, ["--requirepass", "p"]).with_kafka().with_sql() as c:
        node = c.nodes[0]
        admin = connect_as(node, "p")
        create(admin, "small")
        silent = [node.conn() for _ in range(60)]
        fill(admin, 61)
        for port in node.port, node.kafka_port, node.sql_port:
            silent += [Conn(port) for _ in range(100)]
        wait_for("the displacement of a trial", lambda: closed(silent))
        burst = [node.conn() for _ in range(25)]
        assert all(conn.call("AUTH", "small", password_of("small")) == "OK" for conn in burst)
        assert connect_as(node, "p").call("EXISTS", "k") == 0
        assert admin.call("PING") == "PONG" and closed(burst) == []


def test_a_lower_limit_closes_the_excess():
    with Cluster(1).with_kafka().with_sql() as c:
        node = c.nodes[0]
        admin, own = node.conn(), ("acme", password_of("acme"))
        create(admin, "acme"), create(admin, "other")
        admin.call("ACL", "SETUSER", "app", "on", ">p", "~*", "+@all", "tenant=acme")
        other, blocked, sql = as_tenant(node, "other"), as_tenant(node, "acme"), Stream(node, ":".join(own))
        blocked.send("BLPOP", "list", 0), sql.sql("SELECT 1")
        wait_for("the blocked client", lambda: b"blocked_clients:1" in admin.call("INFO", "clients"))
        apps = [connect_as(node, "app", "p") for _ in range(4)]
        idle = [Login(node, "PLAIN").enter(*own), sql.http, as_tenant(node, "acme")]
        admin.call("ACL", "SETUSER", "app", "max-connections=1")
        wait_for("three closed connections", lambda: len(closed(apps)) == 3)
        assert closed(idle) == []
        admin.call("HF.TENANT", "LIMIT", "acme", "MAX-CONNECTIONS", 1)
        wait_closed([blocked, other, *apps, *idle], list(range(2, 9)))
        admin.call("HF.TENANT", "USE", "acme"), admin.call("RPUSH", "list", "x")
        assert blocked.read() == [b"list", b"x"] and node.counter(EVICTED) == 7


def test_a_user_has_one_limit_for_all_protocols():
    with Cluster(1).with_kafka().with_sql() as c:
        node = c.nodes[0]
        admin = node.conn()
        for rule in ("max-connections=-1", "max-connections=1kb", "max-connections=", "(max-connections=1)"):
            assert "Error in ACL SETUSER" in error_of(admin, "ACL", "SETUSER", "shop", rule)
        admin.call("ACL", "SETUSER", "shop", "on", ">p", "~*", "+@all", "max-connections=3")
        assert as_map(admin.call("ACL", "GETUSER", "shop"))["max-connections"] == 3
        admin.call("CONFIG", "SET", "sql-idle-timeout", 30000, "sql-transaction-timeout", 30000)
        redis, kafka = connect_as(node, "shop", "p"), Login(node, "PLAIN").enter("shop", "p")
        sql = Stream(node, "shop:p")
        for statement in ("CREATE TABLE t(n)", "BEGIN IMMEDIATE", "INSERT INTO t VALUES (1)", "COMMIT", "SELECT 1"):
            sql.sql(statement)
            assert error_of(node, "AUTH", "shop", "p") == USER_FULL, statement
            admin.call("ACL", "SETUSER", "other", "on")  # the next HTTP request logs in again
        assert error_of(node, "AUTH", "shop", "wrong").startswith("WRONGPASS")
        assert redis.call("AUTH", "shop", "p") == "OK"
        assert "OVERLOADED" in refusal(Stream(node, "shop:p").sql, "SELECT 1")
        assert Login(node, "SCRAM-SHA-256").enter("shop", "p").is_closed()
        kafka.metadata()
        node.wait_log("its user has reached max-connections")

        redis.call("RESET")
        kafka.close()
        sql.http.close()
        wait_connected(admin, 2)
        held = [connect_as(node, "shop", "p") for _ in range(3)]
        assert error_of(node, "AUTH", "shop", "p") == USER_FULL
        admin.call("ACL", "SETUSER", "shop", "max-connections=0")

        # A client of another user is one of `default` until its login.
        admin.call("ACL", "SETUSER", "default", "max-connections=1")
        conn, kafka = node.conn(), Kafka(node.kafka_port)
        assert conn.call("HELLO", 2) and conn.call("AUTH", "shop", "p") == "OK" and held[0].call("PING") == "PONG"
        kafka.send(METADATA, 1, "[s]", ([],))
        assert error_of(node, "PING") == USER_FULL and kafka.is_closed()
        admin.call("ACL", "SETUSER", "default", "max-connections=0")


if __name__ == "__main__":
    run_tests([value for name, value in list(globals().items()) if name.startswith("test_")])
