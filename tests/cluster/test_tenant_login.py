#!/usr/bin/env python3
"""The users and connections of tenants: the rule tenant=, logins, HF.TENANT USE, local commands and limits.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_tenant_login.py [part of a test's name ...]"""
import concurrent.futures
import pathlib
import re

import certificates
from browser import Page, code_of
from clusters import Audited
from harness import PATIENCE, Cluster, Conn, ReplyError, free_ports, only_in_full, run_tests, wait_for
from hrana_wire import Stream
from kafka_clients import Login
from replies import error_of, pipeline
from shards import Sharded
from tenants import create, info, login, name_in, password_of, staged, switch

TOP = pathlib.Path(__file__).resolve().parents[2]
ALL = ("on", ">pw", "~*", "&*", "+@all")


def as_user(node, user, password="pw"):
    conn = node.conn()
    conn.call("AUTH", user, password)
    return conn


def send_lines(conn, *lines):
    return pipeline(conn, *(line.split() for line in lines))


def is_closed(conn):
    try:
        return conn.sock.recv(1) == b""
    except ConnectionError:
        return True


def fields(conn, *sections):
    return dict(re.findall(r"(\w+):(.*)\r", conn.call("INFO", *sections).decode()))


def test_r595_the_binding_lasts_as_long_as_the_user():
    c = Cluster(1)
    node, file, first = c.nodes[0], pathlib.Path(c.dir, "users.acl"), "user default on nopass ~* &* +@all\n"
    file.write_text(first)
    node.extra += ["--aclfile", str(file)]
    with c:
        create(node, "a"), create(node, "b")
        node.call("SET", "k", "root")
        node.call("ACL", "SETUSER", "plain", *ALL)
        node.call("ACL", "SETUSER", "app", "tenant=a")
        node.call("ACL", "SETUSER", "app", "reset", *ALL)
        assert as_user(node, "app").call("GET", "k") is None
        assert node.call("ACL", "USERS") == [b"a", b"app", b"b", b"default", b"plain"]
        assert node.call("ACL", "GETUSER", " a") is None and node.call("ACL", "DELUSER", " a") == 0
        assert node.call("ACL", "GETUSER", "app")[-2:] == [b"tenant", b"a"]
        assert b"no permissions" in node.call("ACL", "DRYRUN", "app", "SHUTDOWN")
        before = node.call("ACL", "LIST")
        for user, rule, text in (("app", "tenant=b", "delete the user"), ("plain", "tenant=a", "delete the user"),
                                 ("default", "tenant=a", "cannot belong"), ("new", "tenant=c", "does not exist"),
                                 ("app", "tenant=", "valid name"), ("new", "(tenant=a)", "Syntax")):
            assert text in error_of(node, "ACL", "SETUSER", user, rule)
            file.write_text(f"user {user} on nopass {rule}\n")
            assert text in error_of(node, "ACL", "LOAD")
        file.write_text(first + "user app on nopass ~* +@all\n")
        assert "delete the user" in error_of(node, "ACL", "LOAD")
        many = [f"user u{i} tenant=a\n" for i in range(1000)]
        file.write_text(first + "".join(many))
        assert "more than 1000 users" in error_of(node, "ACL", "LOAD")
        node.call("ACL", "SAVE"), node.call("ACL", "LOAD")
        assert node.call("ACL", "LIST") == before

        file.write_text(first + "".join(many[1:]))
        node.call("ACL", "LOAD")
        assert "more than 1000 users" in error_of(node, "ACL", "SETUSER", "u0", "tenant=a")
        node.call("ACL", "DELUSER", "u1")
        node.call("ACL", "SETUSER", "u1"), node.call("ACL", "SETUSER", "app")
        node.stop()
        assert login(node.start().wait_ready(), "a").call("GET", "k") is None
        node.call("HF.TENANT", "DROP", "a")
        assert node.call("ACL", "USERS") == [b"app", b"b", b"default", b"u1"]


def test_r596_a_change_of_the_realm_ends_what_the_connection_has():
    with Cluster(1) as c:
        node = c.nodes[0]
        create(node, "a"), create(node, "b")
        a, b = (f"AUTH {name} {password_of(name)}" for name in "ab")
        conn = node.conn()
        assert send_lines(conn, "SET k root", "BLPOP none 0.01", "GET k", a, "SET k a", "SELECT 3", b, "SET k b", a,
                          "GET k") == ["OK", None, b"root", *["OK"] * 6, b"a"]
        conn = node.conn()
        assert send_lines(conn, "HF.TENANT USE a", "RESET", "GET k", "HF.TENANT USE b", "GET k", "HF.TENANT USE",
                          "GET k") == ["OK", "RESET", b"root", "OK", b"b", "OK", b"root"]
        send_lines(conn, "HELLO 3", "WATCH k", "CLIENT TRACKING ON", "GET k", "SUBSCRIBE news", a)
        assert re.search(rb"flags=N db=0 sub=0 .* watch=0 .* tenant=a\n", conn.call("CLIENT", "INFO"))
        watcher = node.conn()
        watcher.call("MONITOR")
        assert "OK" in [*send_lines(watcher, a), watcher.read()]
        node.call("SET", "k", "changed"), node.call("PUBLISH", "news", "secret")
        assert conn.call("GET", "k") == watcher.call("GET", "k") == b"a"

        writer = login(node, "a")
        writer.call("SQL.PAGES", "LOCK", "default", bytes(24), 0, 3600000)
        assert node.counter("sql_write_transactions") == 1
        assert send_lines(writer, b, "GET k") == ["OK", b"b"] and node.counter("sql_write_transactions") == 0

        assert send_lines(conn, "MULTI", "SET k lost", "RESET", a, "GET k")[-1] == b"a"
        assert "cannot change the tenant" in str(send_lines(conn, "MULTI", b, "GET k", "EXEC")[-1][0])
        assert is_closed(conn)


def test_use_needs_its_permission_and_keeps_the_rules_of_the_user():
    with Cluster(1) as c:
        node = c.nodes[0]
        create(node, "a", "MAX-CONNECTIONS", 1)
        other, own = create(node, "b"), login(node, "a")
        for words in ((), ("a",), ("b",)):
            assert error_of(own, "HF.TENANT", "USE", *words).startswith("NOPERM")
        for words in (("c",), ("",), ("a", "REALM", other), ("a", "REALM", 0), ("a", "REALM"), ("x" * 300, "REALM", 1)):
            assert error_of(node, "HF.TENANT", "USE", *words).startswith("ERR")
        node.call("ACL", "SETUSER", "support", "on", ">pw", "~k", "+@all")
        conn = as_user(node, "support")
        assert send_lines(conn, "HF.TENANT USE a", "SET k v") == ["OK", "OK"] and own.call("GET", "k") == b"v"
        assert error_of(conn, "GET", "l").startswith("NOPERM") and error_of(conn, "ACL", "LIST").startswith("NOPERM")
        assert b"support" not in own.call("CLIENT", "LIST")
        node.call("ACL", "SETUSER", "support", "-@admin")
        assert is_closed(conn)


def test_r597_a_login_works_at_once_and_ends_with_its_realm():
    with Sharded(2, voters=2).with_kafka() as c:
        first = c.leader_of(0)[0]
        for i, node in enumerate(c.nodes):
            name = name_in(c, i % 2, f"n{i}-")
            create(first, name)
            own, admin = as_user(node, name, password_of(name)), node.conn()
            kafka = Login(node, "SCRAM-SHA-256").enter(name, password_of(name))
            admin.call("HF.TENANT", "USE", name)
            own.call("SET", "k", name)
            assert fields(own)["db0"].startswith("keys=1,") and admin.call("GET", "k") == name.encode()
            assert own.call("HF.WAIT", own.call("HF.TOKEN")) and own.call("HF.READ", "session", "EXISTS", "k") == 1
            assert own.call("AUTH", name, password_of(name)) == "OK"
            switch(first, name, *staged(first, name))
            assert is_closed(own) and is_closed(admin) and is_closed(kafka)
            admin = node.conn()
            assert send_lines(admin, f"HF.TENANT USE {name}", "GET k") == ["OK", None]
            first.call("HF.TENANT", "DROP", name)
            assert is_closed(admin)


def test_other_ports_and_administration_are_refused():
    c, port = Cluster(1).with_cluster_ports(), free_ports(1)
    node = c.nodes[0]
    node.extra += [*certificates.settings(port), "--tls-auth-clients-user", "CN"]
    with c:
        create(node, "alice")
        conn = Conn(node.cluster_port)
        assert error_of(conn, "AUTH", "alice", "wrong").startswith("WRONGPASS")
        assert "tenants cannot use" in error_of(conn, "AUTH", "alice", password_of("alice")) and is_closed(conn)
        assert "tenants cannot use" in error_of(Conn(node.cluster_port), "HF.TENANT", "USE", "alice")
        assert code_of(Page(node).login, "alice", password_of("alice")) == 403
        conn = certificates.SecureConn(port, "alice")
        assert conn.call("SET", "k", "v") == "OK" and node.call("DBSIZE") == 0
        for line in ("MONITOR", "SYNC", "ACL LIST", "ACL LOG", "ACL SETUSER x", "SLOWLOG RESET", "CLIENT PAUSE 1",
                     "HF.NODE 1 INFO", "HF.TENANT LIST", "HF.MEMBER LIST", "MEMORY STATS",
                     "HF.READ eventual ACL USERS"):
            assert error_of(conn, *line.split()).startswith("NOPERM"), line
        admin = Conn(node.port)
        assert b"raft_state:" in admin.call("INFO", "nowait") and admin.call("HF.TENANT", "USE", "alice") == "OK"
        for inside in conn, admin:
            assert error_of(inside, "HF.READ", "eventual", "INFO", "nowait") and inside.call("INFO", "nowait") == b""
            assert "raft_state" not in repr(send_lines(inside, "MULTI", "INFO nowait", "EXEC"))
        assert all(isinstance(reply, ReplyError) for reply in send_lines(conn, "MULTI", "SLOWLOG RESET", "EXEC")[1:])


def test_each_http_route_is_classified():
    front = TOP / "src/front"
    found = {("http", path) for file in [*front.glob("http/*.c"), *front.glob("ui/*.c")]
             for path in re.findall(r'url, "(/[^"]*)"', file.read_text())}
    found |= {("sql", "/" + "/".join(re.findall(r'"(.*?)"', words)))
              for words in re.findall(r"^    \{\d, \{(.*?)\}", (front / "hrana/route.c").read_text(), re.M)}
    lines = (TOP / "tests/golden/acl/routes.txt").read_text().splitlines()
    listed = {tuple(line.split()[:2]) for line in lines if not line.startswith("#")}
    assert listed == found, listed ^ found


def test_local_commands_show_only_the_tenant():
    with Audited(1) as c:
        node = c.nodes[0]
        node.call("CONFIG", "SET", "slowlog-log-slower-than", 0, "slowlog-max-len", 10000)
        create(node, "a", "MAX-BYTES", "1mb", "EVICTION", "allkeys-lru"), create(node, "b")
        a, second, b, monitor = login(node, "a"), login(node, "a"), login(node, "b"), node.conn()
        node.call("MSET", "x", 1, "y", 2)
        monitor.call("MONITOR")
        a.call("SET", "k", "v")
        assert re.search(r'\[0 a@127.0.0.1:\d+\] "SET"', monitor.read())
        got = fields(a, "everything")
        assert (got["tenant"], got["connected_clients"], got["db0"]) == ("a", "2", "keys=1,expires=0,avg_ttl=0")
        assert (got["maxmemory"], got["maxmemory_policy"]) == ("1048576", "allkeys-lru") and "data_dir" not in got
        assert int(got["used_memory"]) == info(node, "a")["bytes"] and list(fields(a, "keyspace")) == ["db0"]
        settings = login(node, "a", 3).call("CONFIG", "GET", "*")
        assert settings[b"maxmemory"] == b"1048576" and settings[b"databases"] == b"16" and b"dir" not in settings
        for words in (("CONFIG", "GET", *["*"] * 127), ("CONFIG", "GET", "x" * 4096), ("COMMAND", "DOCS", *["x"] * 127),
                      ("CLIENT", "LIST", "ID", *range(1, 127))):
            assert "can have 128 words" in error_of(a, *words) and node.call(*words) is not None

        ids = [conn.call("CLIENT", "ID") for conn in (second, b)]
        second.send("BLPOP", "l", 0), b.send("BLPOP", "l", 0)
        wait_for("blocked clients", lambda: node.call("CLIENT", "LIST").count(b"flags=b") == 2)
        assert set(re.findall(rb" user=(\w+)", a.call("CLIENT", "LIST"))) == {b"a"}
        assert [a.call("CLIENT", "UNBLOCK", i) for i in ids] == [1, 0]
        assert [a.call("CLIENT", "KILL", "ID", i) for i in ids] == [1, 0]
        assert [a.call("CLIENT", "KILL", "USER", user) for user in ("b", "default", "nobody")] == [0, 0, 0]

        error_of(a, "SHUTDOWN")
        slow = str(node.call("SLOWLOG", "GET", -1))
        assert "a@127.0.0.1" in slow and "CREATE" in slow and password_of("a") not in slow
        assert " tenant=a" in str(node.call("ACL", "LOG"))
        wait_for("the audit log", lambda: any(e["event"] == "denied" and e["tenant"] == "a" for e in c.lines(node)))


def test_users_and_protocols_share_the_limits():
    with concurrent.futures.ThreadPoolExecutor() as pool, Cluster(1).with_kafka().with_sql() as c:
        node = c.nodes[0]
        create(node, "a", "MAX-CONNECTIONS", 2), create(node, "b")
        node.call("ACL", "SETUSER", "app", "tenant=a", *ALL, "byte-rate=1")
        own, kafka = login(node, "a"), Login(node, "PLAIN").enter("a", password_of("a"))
        assert "for this tenant" in error_of(node, "AUTH", "app", "pw")
        kafka.sock.shutdown(2)
        wait_for("a free connection", lambda: fields(own)["connected_clients"] == "1")
        app = as_user(node, "app")

        # Each large value leaves a debt of hours.
        node.call("HF.TENANT", "LIMIT", "a", "BYTE-RATE", 1, "MAX-CONNECTIONS", 0)
        app.call("SET", "k", "x" * 20000)
        app.send("INCR", "m"), own.send("INCR", "n")
        row = pool.submit(Stream(node, f"a:{password_of('a')}").sql, "SELECT 1")
        wait_for("throttled clients", lambda: node.counter("throttled_clients") == 3)
        node.call("ACL", "SETUSER", "app", "byte-rate=0")
        wait_for("the user's queue to empty", lambda: node.counter("throttle_delay_seconds_count") == 1)
        assert node.counter("throttled_clients") == 3 and login(node, "b").call("INCR", "n") == 1
        assert send_lines(node.conn(), "HF.TENANT USE a", "EXISTS m n") == ["OK", 0]
        node.call("HF.TENANT", "LIMIT", "a", "BYTE-RATE", 0)
        assert (app.read(), own.read(), row.result()) == (1, 1, [["1"]])


def test_the_rates_cover_requests_and_all_shards():
    with Sharded(2, voters=1) as c:
        first = c.nodes[0]
        for i, (spender, other) in enumerate((c.nodes, c.nodes[::-1])):
            create(first, f"t{i}", "BYTE-RATE", 1000)
            conn, sent = login(other, f"t{i}"), []
            login(spender, f"t{i}").call("ECHO", "x" * 1000000)

            def is_throttled(conn=conn, node=other, sent=sent):
                sent.append(conn.send("GET", "k"))  # far below the rate
                return node.counter("throttled_clients") == 1

            wait_for("the debt to reach the other shard", is_throttled, every=0.1)
            first.call("HF.TENANT", "LIMIT", f"t{i}", "BYTE-RATE", 0)
            assert [conn.read() for _ in sent] == [None] * len(sent)

        create(first, "slow", "REQUEST-RATE", 1)
        conn = login(first, "slow")
        conn.raw(Conn.encode("CONFIG", "GET", "none") * 1000)  # which is free in the root
        wait_for("a throttled client", lambda: first.counter("throttled_clients") == 1)
        first.call("HF.TENANT", "DROP", "slow")
        wait_for("the end of its wait", lambda: first.counter("throttled_clients") == 0)


def test_the_limit_on_users():
    only_in_full()
    c = Cluster(1)
    node, file = c.nodes[0], pathlib.Path(c.dir, "users.acl")
    file.touch()
    node.extra += ["--aclfile", str(file)]
    with c:
        conn = node.conn()
        for first in range(0, 250000, 1000):
            lines = [f"ACL SETUSER u{i * 7919 % 250000} on >pw +ping" for i in range(first, first + 1000)]
            assert set(send_lines(conn, *lines)) == {"OK"}
        assert "250000 users" in error_of(conn, "ACL", "SETUSER", "more")
        assert "250000 users" in error_of(conn, "HF.TENANT", "CREATE", "more", "pw") and info(node, "more") is None
        conn.call("ACL", "DELUSER", "u0")  # the file also has `default`
        conn.call("ACL", "SAVE"), conn.call("ACL", "LOAD")
        node.stop()
        node.start().wait_ready(4 * PATIENCE)  # loading all users is slow with sanitizers
        names = node.call("ACL", "USERS")
        assert names == sorted(set(names)) and len(names) == 250000 and as_user(node, "u249999").call("PING")


if __name__ == "__main__":
    run_tests([v for k, v in sorted(globals().items()) if k.startswith("test_")])
