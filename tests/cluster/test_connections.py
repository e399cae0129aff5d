#!/usr/bin/env python3
"""The connections of administrators beyond maxclients, and the limit of a user on all three protocols."""
from harness import Cluster, at, run_tests, tool, wait_for
from hrana_wire import Stream, refusal
from kafka_clients import Login
from kafka_wire import METADATA, Kafka
from replies import as_map, connect_as, error_of, outcome

FULL = "ERR max number of clients reached"
USER_FULL = FULL + " for this user (max-connections)"
RESERVED = 16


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

        for words in (("AUTH", "shop", "p"), ("HELLO", 3, "AUTH", "shop", "p"), ("GET", "k"), ("SUBSCRIBE", "news")):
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
        for code, _, errors in (status(), status("root"), tool(*at(node), "sql", "SELECT 1")):
            assert code != 0 and FULL in errors and "password" not in errors, errors
        assert held[-1].call("CLIENT", "KILL", "USER", "shop") == 40
        wait_for("room for an ordinary client", lambda: outcome(node, "EXISTS", "k") == 0 or held.pop().close())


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
