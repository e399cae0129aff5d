#!/usr/bin/env python3
"""`holdfast tenant` and the option --tenant."""
import concurrent.futures
import contextlib
import datetime
import glob
import json
import os
import pathlib
import shutil
import signal
import sqlite3
import subprocess
import threading
import time

import small_disks
import tiers
from archives import Directory, start_archive
from clusters import ShimCluster
from harness import (CLEAN, HOLDFAST, PATIENCE, Cluster, ReplyError, Skip, at, is_paused, need_crash_points,
                     only_in_full, run_tests, tool, wait_for)
from hrana_wire import Stream, execute
from kafka_clients import MECHANISMS, Login
from relay import Relay
from replies import error_of
from shards import Sharded, slot_of
from tenants import create, fields_of, info, login, name_in, name_with_slot, password_of, staged, switch
from tool_runs import refuse, succeed

LATER_MS = 4102444800000
LIBRARY = "#!lua name=lib\nredis.register_function('Seven', function() return 7 end)"
SCHEMA = ("CREATE TABLE orders(id INTEGER PRIMARY KEY, item)",
          "CREATE TRIGGER announce AFTER INSERT ON orders BEGIN INSERT INTO hf_commands(words) VALUES "
          "(json_array('INCR', 'count')), (json_array('HF.PRODUCE', 'orders', 'VALUE', new.item)); END")
READS = {"string": ("GET",), "hash": ("HGETALL",), "list": ("LRANGE", 0, -1), "set": ("SMEMBERS",),
         "zset": ("ZRANGE", 0, -1, "WITHSCORES"), "stream": ("XRANGE", "-", "+")}


def run(node, *args):
    return json.loads(succeed("tenant", *args, *at(node), "--json"))


def fails(cause, node, *args):
    return refuse(cause, "tenant", *args, *at(node))


def inside(node, name):
    conn = node.conn()
    conn.call("HF.TENANT", "USE", name)
    return conn


def order(conn, item="item"):
    conn.call("SQL.EXEC", f"INSERT INTO orders(item) VALUES ('{item}')")


def open_shop(conn, item="item"):
    """Each order changes a table, a key and a topic in one transaction."""
    conn.call("HF.TOPIC", "CREATE", "orders")
    for statement in SCHEMA:
        conn.call("SQL.EXEC", statement)
    order(conn, item)
    return conn


def shop(node, name, item="item"):
    create(node, name)
    return open_shop(login(node, name), item)


def records(conn, topic):
    return conn.call("HF.FETCH", topic, 0, "FIRST", "COUNT", 10000)[0][2]


def count_orders(conn):
    n = int(conn.call("GET", "count"))
    assert conn.call("SQL.QUERY", "SELECT count(*) FROM orders")[3] == [[n]]
    assert len(records(conn, "orders")) == n
    return n


def keys_of(conn):
    found = {}
    for database in reversed(range(16)):
        conn.call("SELECT", database)
        for key in conn.call("KEYS", "*"):
            command, *args = READS[conn.call("TYPE", key)]
            expiry = round(conn.call("PEXPIRETIME", key), -4)
            found[database, key] = conn.call(command, key, *args), expiry
    return found


def now():
    """A time that separates the earlier writes from the later ones."""
    ms = time.time_ns() // 1000000 + 20
    wait_for("the clock", lambda: time.time_ns() // 1000000 > ms + 20)
    return datetime.datetime.fromtimestamp(ms / 1000, datetime.timezone.utc).isoformat(timespec="milliseconds")


@contextlib.contextmanager
def paused_at(point, *args):
    """Yields a function that lets the tool continue after some signals, and returns its exit code and errors."""
    with subprocess.Popen([HOLDFAST, *map(str, args)], env={**CLEAN, "HOLDFAST_PAUSE_AT": point}, text=True,
                          stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE) as process:
        def finish(*signals):
            for number in (*signals, signal.SIGCONT):
                process.send_signal(number)
            errors = process.communicate(timeout=4 * PATIENCE)[1]
            return process.returncode, errors
        try:
            wait_for(point, lambda: process.poll() is not None or is_paused(process))
            assert process.poll() is None, process.stderr.read()
            yield finish
        finally:
            process.kill()


def test_create_limit_list_and_drop():
    with Cluster(1).with_kafka().with_sql() as c:
        node = c.leader()
        code, out, errors = tool("tenant", "create", "acme", "--password", "p@ss/1", *at(node))
        assert (code, errors) == (0, "")
        for text in (f"redis://acme:p%40ss%2F1@127.0.0.1:{node.port}", f":{node.kafka_port}", f":{node.sql_port}"):
            assert text in out, out
        made = run(node, "create", "big", "--max-bytes", "1mb")
        assert len(made["password"]) == 32 and made["kafka"]["bootstrap_servers"] == c.bootstrap()
        assert made["sql"]["url"] == f"http://127.0.0.1:{node.sql_port}"
        succeed("cli", "-u", made["redis"]["url"], "SET", "k", "v")
        assert Stream(node, made["sql"]["token"]).fetch("/v2/pipeline", {"requests": [execute("SELECT 1")]})[0] == 200
        for printed in (made, run(node, "create", "copy", "--from", "big")):
            for mechanism in {printed["kafka"]["sasl_mechanism"], *MECHANISMS}:
                Login(node, mechanism).enter(printed["user"], printed["password"]).close()
        fails("ACL SETUSER copy resetpass", node, "create", "copy")
        node.call("ACL", "SETUSER", "copy", "resetpass", ">" + password_of("copy"))
        assert login(node, "copy").call("GET", "k") == b"v"
        node.call("HF.TENANT", "DROP", "copy")

        run(node, "limit", "big", "--eviction", "allkeys-lru", "--request-rate", 500, "--byte-rate", "2mb")
        big, acme = run(node, "list")
        assert (big["keys"], big["max-bytes"], big["byte-rate"], acme["name"]) == (1, 1 << 20, 2 << 20, "acme")
        _, line = succeed("tenant", "list", "b*", *at(node)).splitlines()
        assert line.split()[:2] == ["big", "0"] and "eviction=allkeys-lru  request-rate=500" in line, line

        node.call("ACL", "SETUSER", "ann")
        for options in ((), ("--from", "big")):
            fails("user 'ann' already exists", node, "create", "ann", *options)
            fails("tenant 'acme' already exists", node, "create", "acme", *options)
        for args in (("limit", "no", "--max-bytes", 1), ("drop", "no", "--yes"), ("create", "x", "--from", "no"),
                     ("export", "no", "--out", f"{c.dir}/no")):
            fails("no such tenant 'no'", node, *args)
        fails("no archive", node, "restore", "big", "--at", "1s ago", "--yes")
        for args in (("create", "a b"), ("create", "default"), ("create", "x", "--at", "now"), ("limit", "big"),
                     ("create", "x", "--password", ""), ("restore", "big", "--yes"), ("export", "big"), ("drop", "big"),
                     ("restore", "big", "--at", "now"), ("import", "big", "file"), ("list", "--max-bytes", 1), ()):
            assert tool("tenant", *args, *at(node))[0] == 2, args
        out = succeed("tenant", "drop", "big", "--yes", *at(node))
        assert "no archive" in out and "holdfast compact" in out
        assert [row["name"] for row in run(node, "list")] == ["acme"]

        conn = node.conn()
        conn.call("CONFIG", "SET", "requirepass", "root")
        assert tool("tenant", "create", "safe", "-a", "root", "--password", "own", *at(node))[::2] == (0, "")
        assert len(run(node, "list", "--password", "root")) == 2
        run(node, "export", "safe", "--out", f"{c.dir}/safe", "--password", "root")
        for login_options in (), ("--user", "default"), ("-a", "root"), ("-a", "outdated"):
            run(node, "import", "safe", f"{c.dir}/safe", "--yes", *login_options, "--password", "root")
        run(node, "import", "new", f"{c.dir}/safe", "-a", "root", "--password", "its own")
        assert node.conn().call("AUTH", "new", "its own") == "OK"
        conn.call("CONFIG", "SET", "requirepass", "")


def test_the_option_never_reaches_the_root():
    with Cluster(1) as c:
        node = c.leader()
        conn, option = shop(node, "acme"), ("--tenant", "acme", *at(node))
        node.call("SET", "of-the-root", 1)
        succeed("sql", *option, "INSERT INTO orders(item) VALUES ('second')")
        assert succeed(*option, "cli", "GET", "count") == "2\n" and "orders" in succeed("topic", "list", *option)
        for mode in ((), ("--pipe",)):
            subprocess.run([HOLDFAST, "cli", *option, *mode], input=b"RESET\nINCR n\n", env=CLEAN, capture_output=True,
                           check=False, timeout=PATIENCE)
        assert conn.call("GET", "n") == b"2"
        conn.call("HF.TOPIC", "CREATE", "lines")
        subprocess.run([HOLDFAST, "produce", "lines", *option], input=b"line\n", env=CLEAN, capture_output=True,
                       check=True, timeout=PATIENCE)
        assert succeed("consume", "lines", *option) == "line\n"
        conn.call("SET", "holdfast:import:mine", 1)
        succeed("export", *option, "--rdb", f"{c.dir}/dump.rdb", "--allow-loss")
        succeed("backup", *at(node), "--out", f"{c.dir}/backup")
        for source in ("dump.rdb", "backup"):
            conn.call("FLUSHALL")
            succeed("import", *option, f"{c.dir}/{source}")
            assert sorted(conn.call("KEYS", "*")) == [b"count", b"holdfast:import:mine", b"n"]
        conn.call("SQL.EXEC", "DELETE FROM orders")
        succeed("import", *option, f"{c.dir}/backup", "--table", "orders")
        assert count_orders(conn) == 2

        create(node, "later")
        refuse("no tenant 'later'", "import", "--tenant", "later", *at(node), f"{c.dir}/backup")
        code, _, errors = tool("cli", "--tenant", "absent", *at(node), "FLUSHALL")
        assert code == 3 and "cannot use the tenant absent" in errors, errors
        for args in (("backup", "--out", f"{c.dir}/b"), ("bench",), ("compact",), ("tenant", "list"),
                     ("import", "--follow", f"redis://127.0.0.1:{node.port}"),
                     ("import", f"{c.dir}/backup", "--users")):
            for words in ((*option, *args), (*args, *option)):
                code, _, errors = tool(*words)
                assert code == 2 and "--tenant does not apply" in errors, (words, errors)
        assert node.call("KEYS", "*") == [b"of-the-root"]


def add_every_type(conn):
    for command in (("SET", "long", os.urandom(600000) * 2, "PXAT", LATER_MS), ("SET", b"\xff\0", ""),
                    ("HSET", "hash", "a", 1, "b", 2), ("HPEXPIREAT", "hash", LATER_MS, "FIELDS", 1, "a"),
                    ("RPUSH", "list", *range(9000)), ("PEXPIREAT", "list", LATER_MS), ("SADD", "set", "x"),
                    ("SELECT", 15), ("ZADD", "zset", -1.5, "a", "inf", "b"), ("SELECT", 0),
                    ("XADD", "stream", "1-1", "f", "v"), ("XGROUP", "CREATE", "stream", "g", 0),
                    ("XREADGROUP", "GROUP", "g", "c", "STREAMS", "stream", ">"), ("FUNCTION", "LOAD", LIBRARY),
                    ("MSET", "holdfast:import:mine", 1, "holdfast:import:ends:orders", "8 bytes!"),
                    ("HF.GROUP", "COMMIT", "readers", "orders", 0, 1)):
        conn.call(*command)


def test_an_export_has_all_of_one_tenant_and_nothing_else():
    """R645, R647"""
    with Directory() as tier, Cluster(1, extra=[*tiers.QUICK, "--tier-url", f"file://{tier.scratch}",
                                                *tiers.key_options(tier.scratch)]) as c:
        node, path = c.leader(), f"{c.dir}/export"
        node.call("CONFIG", "SET", "topic-block-bytes", 4000)
        node.call("ACL", "SETUSER", "FOREIGN-user", "on", ">password", "~*", "+@all")
        for other in (open_shop(node.conn(), "FOREIGN" * 999), shop(node, "FOREIGN-tenant", "FOREIGN" * 999)):
            other.call("SET", "FOREIGN", "FOREIGN")
            other.call("SCRIPT", "LOAD", "return 'FOREIGN'")
        conn = shop(node, "acme")
        add_every_type(conn)
        operator = node.conn()
        for command in (("AUTH", "FOREIGN-user", "password"), ("HF.TENANT", "USE", "acme"),
                        ("HF.LEASE", "GRANT", 600000), ("HF.SESSION", "OPEN", 600000)):
            operator.call(*command)
        inside(node, "acme").call("SQL.DATABASE", "ALTER", "default", "RECURSIVETRIGGERS", "ON")
        wait_for("the tier", lambda: tiers.status(node)["configured"])
        conn.call("HF.TOPIC", "CREATE", "t", "SET", "segment.bytes", 16000, "SET", "remote.storage.enable", "true",
                  "SET", "local.retention.bytes", 1)
        for offset in range(11):
            conn.call("HF.PRODUCE", "t", "VALUE", tiers.value(offset))
        wait_for("a segment only in the tier", lambda: tiers.objects_in(tier.scratch) and 3 not in tiers.files_of(node))

        succeed("backup", *at(node), "--out", f"{c.dir}/before")
        run(node, "export", "acme", "--out", path)
        succeed("backup", *at(node), "--out", f"{c.dir}/after")
        assert succeed("sql", f"{c.dir}/after", "SELECT value FROM strings WHERE key = 'FOREIGN'") == "FOREIGN\n"
        fails("exists", node, "export", "acme", "--out", path)
        database = subprocess.run(["zstd", "-dc", path], capture_output=True, check=True).stdout
        for text in ("FOREIGN", "tenant=", "topic-block-bytes", "127.0.0.1"):
            assert text.encode() not in database, text
        assert b"fSeven" in database and b"fseven" not in database  # the root keeps the spelling of a function
        verified = json.loads(succeed("backup", "verify", path, "--json"))
        assert 20000 < verified["record_bytes"] < 24000 and not verified["cluster_id"], verified
        assert succeed("sql", path, "SELECT item, value FROM orders, strings WHERE key = 'count'") == "item|1\n"
        succeed("restore", path, "--dir", f"{c.dir}/own", "--peer-address", "127.0.0.1:1")

        assert run(node, "import", "twin", path)["records"] == 12
        twin = inside(node, "twin")
        assert keys_of(twin) == keys_of(conn) and twin.call("HPEXPIRETIME", "hash", "FIELDS", 1, "a")[0] > 0
        for command in (("FCALL", "seven", 0), ("XPENDING", "stream", "g"), ("SQL.QUERY", "PRAGMA recursive_triggers")):
            assert twin.call(*command) == conn.call(*command), command
        assert [fields_of(row)["offset"] for row in twin.call("HF.GROUP", "OFFSETS", "readers")] == [1]
        tiers.check(twin, 0, 11)
        order(twin)
        assert (count_orders(twin), count_orders(conn), count_orders(node)) == (2, 1, 1)
        assert records(twin, "orders")[-1][0] == 1
        assert not glob.glob(f"{node.dir}/copy-*.db-*")

        lease = conn.call("HF.LEASE", "GRANT", 600000)
        conn.call("HF.LOCK", "held", "LEASE", lease, "OWNER", "me")
        assert conn.call("HF.LEASE", "ATTACH", lease, "count", "hash") == 2
        run(node, "export", "acme", "--out", path, "--force")
        succeed("backup", "verify", path)
        assert succeed("sql", path, "SELECT count(*) FROM keys WHERE key IN ('held', 'count', 'hash')") == "3\n"
        fails("--allow-loss", node, "import", "third", path)
        run(node, "import", "third", path, "--allow-loss")
        assert inside(node, "third").call("EXISTS", "held", "count", "hash") == 0


def test_copies_under_load_have_one_instant():
    with Cluster(1, extra=["--commit-interval", "10"]) as c, concurrent.futures.ThreadPoolExecutor() as pool:
        node, done = c.leader(), threading.Event()
        node.call("CONFIG", "SET", "topic-block-bytes", 4000)
        conn = shop(node, "acme")
        shop(node, "quiet")

        def write():
            for _ in range(9000):
                if not done.is_set():
                    order(conn)

        def copy(i, source):
            before = int(inside(node, source).call("GET", "count"))
            run(node, "create", f"copy{i}", "--from", source, "--tmp", c.dir)
            assert before <= count_orders(inside(node, f"copy{i}")) <= int(inside(node, source).call("GET", "count"))
        writer = pool.submit(write)
        try:
            list(pool.map(copy, range(5), ["acme", "quiet", "acme", "acme", "quiet"]))
        finally:
            done.set()
        writer.result()
        wait_for("the copies to be deleted", lambda: not glob.glob(f"{node.dir}/copy-*"))
        assert not glob.glob(f"{c.dir}/holdfast-*")


def test_a_failed_import_changes_nothing():
    """R649"""
    with ShimCluster(1, ["--min-free-disk", "64mb"]) as c:
        node, path = c.leader(), pathlib.Path(c.dir, "export")
        conn = shop(node, "acme")
        conn.call("MSET", *(word for i in range(100) for word in (i, os.urandom(2000))))
        run(node, "export", "acme", "--out", path)
        order(conn)
        before, good = info(node, "acme")["realm"], path.read_bytes()
        for damaged in (good[:2], good[:50000], good[:-1], good[:50000] + bytes([good[50000] ^ 1]) + good[50001:]):
            path.write_bytes(damaged)
            fails("acme is unchanged", node, "import", "acme", path, "--yes")
            fails("new was not created", node, "import", "new", path)
        path.write_bytes(good)
        fails("no such topic", node, "import", "acme", path, "--yes", "--keys", "--topic", "absent")
        assert len(fails("max-bytes", node, "create", "new", "--from", "acme", "--max-bytes", "50kb").splitlines()) < 6
        create(node, "small", "MAX-BYTES", 50000, "EVICTION", "allkeys-lru")
        assert fails("OOM", node, "import", "small", path, "--keys").count("OOM") == 1
        assert (info(node, "small")["keys"], info(node, "small")["staged"]) == (0, 0)
        node.call("HF.TENANT", "DROP", "small")
        node.rules(f"free * {20 << 20}")
        wait_for("the shortage", lambda: "NOSPACE" in tool("cli", *at(node), "SET", "k", 1)[1])
        fails("NOSPACE", node, "import", "acme", path, "--yes")
        assert [(row["realm"], row["staged"]) for row in run(node, "list")] == [(before, 0)]
        assert count_orders(conn) == 2 and node.call("ACL", "GETUSER", "new") is None


def test_moving_in():
    """R648"""
    with Cluster(1) as c:
        node, path = c.leader(), f"{c.dir}/backup"
        node.call("MSET", "{acme}:a", 1, "{other}:a", 2)
        node.call("SQL.DATABASE", "CREATE", "acme")
        node.call("SQL.EXEC", "DATABASE", "acme", "CREATE TABLE t AS SELECT 5 AS x")
        for topic in ("acme-t", "other-t"):
            node.call("HF.TOPIC", "CREATE", topic, "SET", "placement.tag", "acme")
            node.call("HF.PRODUCE", topic, "VALUE", "v")
        succeed("backup", *at(node), "--out", path)
        fails("named SQL databases", node, "import", "all", path)
        assert run(node, "import", "all", path, "--allow-loss")["keys"] == 2
        create(node, "acme")
        shop(node, "shop")
        succeed("backup", *at(node), "--out", path, "--force")
        run(node, "import", "acme", path, "--match", "{acme}*", "--sql-database", "acme", "--topic", "acme-*")
        conn = login(node, "acme")
        assert conn.call("KEYS", "*") == [b"{acme}:a"] and conn.call("HF.TOPIC", "LIST") == [b"acme-t"]
        assert conn.call("SQL.QUERY", "SELECT x FROM t")[3] == [[5]]
        assert conn.call("HF.PRODUCE", "acme-t", "VALUE", "w") == [0, 1]

        for args in (("mistyped", path), ("shop", path, "--keys", "--yes")):
            code, _, errors = tool("tenant", "import", *args, *at(node))
            assert code == 2 and "--from-root" in errors, errors
        run(node, "import", "shop", path, "--yes")
        run(node, "import", "second", path, "--from", "shop")
        assert count_orders(login(node, "shop")) == count_orders(inside(node, "second")) == 1
        assert run(node, "import", "third", path, "--from-root", "--allow-loss")["topics"] == 2

        with contextlib.closing(sqlite3.connect(f"{c.dir}/plain.db")) as db:
            db.execute("CREATE TABLE t AS SELECT 6 AS x")
        run(node, "import", "acme", f"{c.dir}/plain.db", "--yes")
        assert login(node, "acme").call("SQL.QUERY", "SELECT x FROM t")[3] == [[6]]
        succeed("export", path, "--rdb", f"{c.dir}/dump.rdb", "--allow-loss")
        assert run(node, "import", "rdb", f"{c.dir}/dump.rdb")["keys"] == 2
        pathlib.Path(c.dir, "log.aof").write_bytes(conn.encode("INCR", "n") * 3)
        run(node, "import", "aof", f"{c.dir}/log.aof")
        assert inside(node, "aof").call("GET", "n") == b"3"


def test_an_interrupted_copy_is_repeated():
    """R649"""
    need_crash_points()
    with Cluster(1) as c:
        node = c.leader()
        shop(node, "acme")
        copy = ("tenant", "create", "copy", "--from", "acme", "--tmp", c.dir, *at(node))
        with paused_at("import-keys", *copy) as finish:
            assert finish(signal.SIGINT)[0] == 1 and info(node, "copy") is None
        for point in ("tenant-staged", "import-pages", "import-records", "tenant-complete"):
            assert tool(*copy, "--max-connections", 9, env={"HOLDFAST_CRASH_AT": point})[0] == -signal.SIGKILL
            assert info(node, "copy")["realm"] == 0 and node.call("ACL", "GETUSER", "copy") is None
        with paused_at("tenant-complete", *copy, "--password", "late") as finish:
            succeed(*copy, "--password", password_of("copy"))
            assert finish()[0] == 1
        assert count_orders(login(node, "copy")) == 1 and info(node, "copy")["max-connections"] == 0
        assert not glob.glob(f"{c.dir}/holdfast-*")


def test_the_later_of_two_imports_wins():
    """R653"""
    need_crash_points()
    with Cluster(1) as c:
        node = c.leader()
        conn = shop(node, "acme")
        run(node, "export", "acme", "--out", f"{c.dir}/first")
        order(conn)
        run(node, "export", "acme", "--out", f"{c.dir}/second")
        command = ("tenant", "import", "acme", "--yes", *at(node))
        for point in ("import-keys", "tenant-complete"):
            order(login(node, "acme"))
            with paused_at(point, *command, f"{c.dir}/first") as first, \
                    paused_at("import-keys", *command, f"{c.dir}/second") as second:
                code, errors = first()
                assert code == 1 and "another client" in errors and "unavailable" not in errors, errors
                assert count_orders(login(node, "acme")) == 3
                code, errors = second()
                assert code == 0 and "unfinished import" in errors, errors
            assert count_orders(login(node, "acme")) == 2 and node.call("DBSIZE") == 0
        assert "already exists" in error_of(node, "HF.TENANT", "STAGE", "acme", "MAX-BYTES", 1)
        assert (info(node, "acme")["max-bytes"], info(node, "acme")["staged"]) == (0, 0)


def test_a_full_tenant_is_restored():
    """R652"""
    with Directory() as store, Cluster(1, extra=store.node_options) as c:
        node = c.leader()
        start_archive(c, store)
        conn = shop(node, "acme")
        run(node, "limit", "acme", "--max-bytes", 100000)
        conn.call("MSET", *(word for i in range(100) for word in (i, os.urandom(6000))))
        restore = ("restore", "acme", "--at", now(), "--yes", "--tmp", store.scratch)
        for is_dropped in (False, True):
            if is_dropped:
                run(node, "drop", "acme", "--yes")
            assert run(node, *restore)["keys"] == 101
            conn = inside(node, "acme")
            assert count_orders(conn) == 1 and error_of(conn, "SET", "k", 1).startswith("OOM")
        run(node, "limit", "acme", "--max-bytes", 90000)
        fails("max-bytes", node, *restore)


def events_of(node, name):
    return inside(node, name).call("CONFIG", "GET", "notify-keyspace-events")[1]


def rights_of(node, user):
    return {name: value for name, value in fields_of(node.call("ACL", "GETUSER", user)).items() if name != "passwords"}


def test_a_dropped_tenant_returns_with_its_permissions():
    """R866"""
    need_crash_points()
    with Directory() as store, Cluster(1, extra=store.node_options) as c:
        node = c.leader()
        start_archive(c, store)
        shop(node, "acme").call("CONFIG", "SET", "notify-keyspace-events", "Ex")
        node.call("ACL", "SETUSER", "acme", "-@all", "+get", "(~tmp:* +set)", "request-rate=900")
        for user in ("reports", "taken"):
            node.call("ACL", "SETUSER", user, "tenant=acme", "on", ">old", "%R~count", "+@read")
        run(node, "limit", "acme", "--max-steps", 7000000)
        create(node, "headless")
        node.call("ACL", "DELUSER", "headless")
        before = [rights_of(node, user) for user in ("acme", "reports")]
        options = ("--at", now(), "--yes", "--tmp", store.scratch, "--password", "new secret")
        restore = ("tenant", "restore", "acme", *options, *at(node))
        code, _, errors = tool(*restore)
        assert code == 2 and "--password" in errors, errors
        run(node, "drop", "acme", "--yes")
        node.call("ACL", "SETUSER", "taken", "on", ">own", "+ping")

        refuse('another user has the name "taken"', *restore)
        with paused_at("tenant-switched", *restore, "--allow-loss") as finish:
            assert error_of(node.conn(), "AUTH", "acme", "new secret").startswith("WRONGPASS")
            code, errors = finish()
        assert code == 0 and "reports" in errors and "taken" in errors, errors
        assert [rights_of(node, user) for user in ("acme", "reports")] == before and events_of(node, "acme") == b"xE"
        for user, password in (("acme", password_of("acme")), ("reports", "old")):
            assert error_of(node.conn(), "AUTH", user, password).startswith("WRONGPASS")
        node.conn().call("AUTH", "taken", "own")
        assert info(node, "acme")["max-steps"] == 7000000
        conn = node.conn()
        conn.call("AUTH", "acme", "new secret")
        assert conn.call("GET", "count") == b"1" and error_of(conn, "DEL", "count").startswith("NOPERM")
        succeed(*restore)

        conn = node.conn()
        run(node, "drop", "headless", "--yes")
        run(node, "restore", "headless", *options)
        conn.call("AUTH", "headless", "new secret")
        assert error_of(conn, "GET", "k").startswith("NOPERM")


def test_a_copy_keeps_the_keyspace_events():
    with Cluster(1) as c:
        node, path = c.leader(), f"{c.dir}/export"
        node.call("CONFIG", "SET", "notify-keyspace-events", "KA")
        for name in ("acme", "plain"):
            create(node, name)
        login(node, "acme").call("CONFIG", "SET", "notify-keyspace-events", "Ex")
        run(node, "create", "copy", "--from", "acme")
        run(node, "create", "plain-copy", "--from", "plain")
        run(node, "export", "acme", "--out", path)
        run(node, "import", "imported", path, "--password", password_of("imported"))
        run(node, "import", "plain", path)
        assert login(node, "imported").call("DBSIZE") == 0
        assert events_of(node, "copy") == events_of(node, "imported") == b"xE"
        assert events_of(node, "plain-copy") == events_of(node, "plain") == b""


def test_a_selection_of_nothing_changes_nothing():
    """R868"""
    with Cluster(1) as c:
        node, path = c.leader(), f"{c.dir}/backup"
        open_shop(node.conn())
        node.call("SQL.DATABASE", "CREATE", "empty")
        succeed("backup", *at(node), "--out", path)
        succeed("export", path, "--rdb", f"{c.dir}/dump.rdb", "--allow-loss")
        conn = shop(node, "acme")
        for source in ((path, "--match", "typo*"), (path, "--match", "typo*", "--topic", "orders"),
                       (path, "--topic", "typo*"), (path, "--sql-database", "typo"), (path, "--sql-database", "empty"),
                       (path, "--table", "typo"), (path, "--database", 3), (path, "--functions"),
                       (f"{c.dir}/dump.rdb", "--match", "typo*")):
            fails("acme is unchanged", node, "import", "acme", *source, "--yes")
        fails("new was not created", node, "import", "new", path, "--match", "typo*")
        assert count_orders(conn) == 1 and [row["staged"] for row in run(node, "list")] == [0]


def test_interrupted_exports_block_no_backup():
    """The copies of clients that were killed give way to a new backup."""
    need_crash_points()
    c = Cluster(1)
    node, hold = c.nodes[0], pathlib.Path(c.dir, "copy-part")
    node.env.update(HOLDFAST_HOLD_DIR=c.dir)
    with c:
        shop(node, "acme").call("SET", "large", os.urandom(2000000))
        for command in (("tenant", "export", "acme"), ("backup",)):
            with paused_at("backup-chunk", *command, "--out", f"{c.dir}/stopped", *at(node)) as finish:
                assert node.counter("backups_open") == 1 and finish(signal.SIGINT)[0] == 1
            wait_for("the end of the copy", lambda: node.counter("backups_open") == 0)
        for _ in range(3):
            with paused_at("backup-chunk", "tenant", "export", "acme", "--out", f"{c.dir}/killed", *at(node)):
                pass
        succeed("backup", *at(node), "--out", f"{c.dir}/backup")

        shop(node, "other")
        hold.touch()
        kept, started = node.conn(), node.counter("backups_total")
        with subprocess.Popen([HOLDFAST, "tenant", "export", "acme", "--out", f"{c.dir}/killed", *map(str, at(node))],
                              env=CLEAN) as process:
            try:
                wait_for("the copy to begin", lambda: hold.stat().st_size)
            finally:
                process.kill()
        wait_for("the end of its connection", lambda: b"hf.backup" not in node.call("CLIENT", "LIST"))
        kept.send("HF.BACKUP", "START", "TENANT", "other")
        wait_for("the next request", lambda: b"hf.backup" in node.call("CLIENT", "LIST"))
        hold.unlink()
        assert fields_of(kept.read())["bytes"] < 1000000 and node.counter("backups_total") == started + 1


def test_offsets_are_copied_in_batches():
    with Cluster(1) as c:
        node = c.leader()
        create(node, "acme")
        conn = login(node, "acme")
        for topic in "tua":
            conn.call("HF.TOPIC", "CREATE", topic, "PARTITIONS", 25)
        commits = [("HF.GROUP", "COMMIT", f"g{g}", topic, p, 0, "METADATA", f"{g}.{topic}.{p}")
                   for g in range(50) for topic in "ua" for p in range(25)]
        conn.raw(b"".join(conn.encode(*commit) for commit in commits))
        assert not any(isinstance(conn.read(), ReplyError) for _ in commits)
        before = int(node.info()["raft_applied_index"])
        assert run(node, "create", "copy", "--from", "acme")["group_offsets"] == len(commits)
        assert int(node.info()["raft_applied_index"]) - before < len(commits) // 2
        rows = inside(node, "copy").call("HF.GROUP", "OFFSETS", "g49")
        assert [(row["topic"], row["metadata"]) for row in map(fields_of, rows)] == [
            (topic, f"49.{topic}.{p}") for topic in "au" for p in range(25)]


def test_no_offset_is_used_twice():
    """R626, R651"""
    with Cluster(1) as c, concurrent.futures.ThreadPoolExecutor() as pool:
        node, path, offsets, done = c.leader(), f"{c.dir}/export", [0], threading.Event()
        shop(node, "acme")
        run(node, "export", "acme", "--out", path)

        def produce(conn, topic):
            with contextlib.suppress(OSError, EOFError, ReplyError):  # the switch closes the connection
                while not done.is_set():
                    offsets.append(conn.call("HF.PRODUCE", topic, "VALUE", "lost")[1])

        def check():
            conn = inside(node, "acme")
            new = [conn.call("HF.PRODUCE", topic, "VALUE", "new")[1] for topic in ("orders", "later")]
            assert min(new) > max(offsets) and len(records(conn, "orders")) == 2
            assert [record[3] for record in conn.call("HF.FETCH", "orders", 0, max(offsets) + 1)[0][2]] == [b"new"]
            offsets.extend(new)
        producers = [pool.submit(produce, login(node, "acme"), topic) for topic in ("orders", "later")]
        try:
            wait_for("the producers", lambda: len(offsets) > 10)
            run(node, "import", "acme", path, "--yes")
        finally:
            done.set()
        for producer in producers:
            producer.result()
        check()
        for is_created_first in (False, False, True):
            run(node, "drop", "acme", "--yes")
            if is_created_first:
                create(node, "acme")
            run(node, "import", "acme", path, "--yes")
            check()
        neighbor = name_with_slot({slot_of("acme")})
        run(node, "import", neighbor, path)
        assert inside(node, neighbor).call("HF.PRODUCE", "orders", "VALUE", "v")[1] == 1


def test_dropped_tenants_of_a_crowded_slot_share_a_bounded_gap():
    """R651"""
    only_in_full()
    with Cluster(1) as c:
        node, step = c.leader(), 10 ** 12
        names = [name_with_slot({0}, f"t{i}-") for i in range(66)]
        for name, offset in zip(names, [1] * 64 + [10 ** 6 * step, 4096 * step]):
            create(node, name)
            conn = inside(node, name)
            conn.call("HF.TOPIC", "CREATE", "t")
            conn.call("HF.TOPIC", "RESTORE", "t", 0, offset)
            node.call("HF.TENANT", "DROP", name)
        for name, offset in ((names[62], 1), (names[63], 4097), (names[63], 4098), (names[64], 10 ** 6 + 1),
                             (names[65], 4097)):
            switch(node, name, *staged(node, name))
            assert inside(node, name).call("HF.PRODUCE", "t", "VALUE", "v")[1] == offset * step, offset
            node.call("HF.TENANT", "DROP", name)


class LosingRelay(Relay):
    """Loses the first reply to each of the subcommands in `words`, and calls `meanwhile` in its place."""
    words, is_losing, meanwhile = [], False, None

    def forward(self, conn, is_reply, data):
        if is_reply and self.is_losing and data:
            self.is_losing = False
            if self.meanwhile:
                self.meanwhile()
            return b""
        if self.words and b"HF.TENANT" in data and self.words[0] in data:
            self.words, self.is_losing = self.words[1:], True
        return data


def test_lost_replies():
    """R650"""
    with Cluster(1) as c, LosingRelay(c.leader().port) as relay:
        node, user = c.leader(), ("--user", "relayed", "-a", "p")
        node.call("ACL", "SETUSER", "relayed", "on", ">p", "~*", "+@all", "-hf.member")
        relay.words = [b"CREATE", b"STAGE", b"COMPLETE", b"SWITCH", b"DROP"]
        succeed("cli", "-u", run(relay, "create", "acme", *user)["redis"]["url"], "SET", "k", "v")
        copy = run(relay, "create", "b", "--from", "acme", *user)
        assert succeed("cli", "-u", copy["redis"]["url"], "GET", "k") == "v\n"
        run(relay, "drop", "acme", "--yes", *user)
        assert not relay.words and [row["name"] for row in run(node, "list")] == ["b"]
        relay.words = [b"CREATE"]
        assert tool("tenant", "create", "b", *user, *at(relay))[:2] == (4, "")
        relay.words, relay.meanwhile = [b"DROP"], lambda: shop(node, "b")
        assert tool("tenant", "drop", "b", "--yes", *user, *at(relay))[0] == 4
        assert count_orders(login(node, "b")) == 1


def test_failover_during_a_copy():
    need_crash_points()
    with Cluster(3) as c:
        leader = c.leader()
        shop(leader, "acme")
        with paused_at("import-pages", "tenant", "create", "copy", "--from", "acme", *at(leader)) as finish:
            leader.kill()
            code, errors = finish()
            assert code == 0, errors
        node = c.leader()
        assert count_orders(inside(node, "copy")) == 1
        assert node.call("DBSIZE") == 0 and node.call("HF.TOPIC", "LIST") == []
        run(node, "export", "copy", "--out", f"{c.dir}/export")


def test_restores_across_a_split_a_restore_and_a_drop():
    """R646"""
    with Directory() as store, Sharded(1, voters=1, extra=store.node_options, room=1) as c:
        node, options = c.leader(), ("--yes", "--tmp", store.scratch)
        start_archive(c, store)
        too_early = now()
        conn, neighbor = shop(node, "acme"), shop(node, "neighbor")
        node.call("HF.TENANT", "LIMIT", "acme", "MAX-BYTES", 9000000, "MAX-GROUPS", 5)
        node.call("MSET", "{acme}", 1, "other", 2)
        moments = {1: now()}
        c.split(slots=f"{slot_of('acme')}-{slot_of('acme')}")
        order(conn)
        order(neighbor)
        moments[2] = now()
        assert error_of(node, "HF.BACKUP", "START", "TENANT", "acme").startswith("TRYAGAIN")
        near = name_in(c, 0)
        run(node, "create", near, "--from", "acme")
        assert count_orders(inside(node, near)) == 2
        assert {row["name"]: row["shard"] for row in run(node, "list")} == {"acme": 1, "neighbor": 0, near: 0}
        succeed("backup", *at(node), "--out", f"{c.dir}/shards")

        fails("no tenant 'acme' at that moment", node, "restore", "acme", "--at", too_early, *options)
        end = 1
        for n, moment in moments.items():
            assert "password" not in run(node, "restore", "acme", "--at", moment, *options)
            conn = login(node, "acme")
            order(conn)
            assert count_orders(conn) == n + 1 and records(conn, "orders")[-1][0] > end
            end = records(conn, "orders")[-1][0]
        last = now()
        dropped = run(node, "drop", "acme", "--yes")
        assert last < dropped["restorable_until"] < dropped["archived_until"]
        run(node, "create", "past", "--from", "acme", "--at", moments[1], *options[1:])
        run(node, "import", "saved", f"{c.dir}/shards", "--from", "acme")
        assert run(node, "import", "rooted", f"{c.dir}/shards", "--keys")["keys"] == 2
        conn = node.conn()
        conn.call("AUTH", "acme", run(node, "restore", "acme", "--at", last, *options)["password"])
        assert [count_orders(x) for x in (inside(node, "past"), inside(node, "saved"), conn, neighbor)] == [1, 2, 3, 2]
        assert (info(node, "acme")["max-bytes"], info(node, "acme")["max-groups"]) == (9000000, 5)
        order(conn)
        assert records(conn, "orders")[-1][0] > end + 1


def test_a_dead_shard():
    only_in_full()
    with Sharded(2, voters=1) as c:
        node, near, far = c.nodes[0], name_in(c, 0), name_in(c, 1)
        shop(node, near)
        shop(node, far)
        c.members_of(1)[0].kill()
        assert {row["name"] for row in run(node, "list")} == {near, far}
        fails("unreachable", node, "export", far, "--out", f"{c.dir}/export", "--timeout", 3000)
        copy = name_in(c, 0, "copy")
        code, _, errors = tool("tenant", "create", copy, "--from", near, "--max-bytes", "1mb", *at(node))
        assert code == 0 and "shard 1 has not confirmed" in errors, errors
        assert count_orders(inside(node, copy)) == 1
        run(node, "create", name_in(c, 0, "new"))
        run(node, "drop", far, "--yes")


def test_an_import_needs_the_switch_in_its_own_shard():
    """R654"""
    only_in_full()
    need_crash_points()
    with Sharded(2, voters=1) as c:
        node, owner, near, far = c.nodes[0], c.members_of(1)[0], name_in(c, 0), name_in(c, 1)
        shop(node, near)
        order(shop(node, far))
        run(node, "export", near, "--out", f"{c.dir}/export")
        options = (f"{c.dir}/export", "--yes", *at(node))
        with paused_at("tenant-complete", "tenant", "import", far, *options, "--timeout", 8000) as finish:
            owner.kill()
            code, errors = finish()
        assert code == 4 and "may still serve the old data" in errors, errors
        succeed("tenant", "import", near, *options)
        owner.start()
        wait_for("the new realm", lambda: info(node, far)["realm"] == int(errors.split()[-1]))
        assert count_orders(inside(node, far)) == 1


def test_a_full_disk_does_not_prevent_an_export():
    only_in_full()
    c = Cluster(1, extra=["--min-free-disk", "0"])
    problem = small_disks.small_disk(c.nodes[0].dir, 256)
    if problem:
        shutil.rmtree(c.dir)
        raise Skip(problem)
    with contextlib.ExitStack() as cleanup, c:
        cleanup.callback(shutil.rmtree, c.dir, ignore_errors=True)
        cleanup.callback(subprocess.run, ["umount", "-l", c.nodes[0].dir], check=False)
        node, export = c.leader(), ("export", "acme", "--out", f"{c.dir}/export", "--force")
        conn = shop(node, "acme")
        conn.call("SET", "large", os.urandom(8000000))
        for _ in range(2):
            conn.call("HF.PRODUCE", "orders", "VALUE", os.urandom(300000))
        conn.call("HF.TOPIC", "TRIM", "orders", 0, 2)
        run(node, *export)
        wait_for("the copy to be deleted", lambda: not glob.glob(f"{node.dir}/copy-*"))
        filler = small_disks.fill(node.dir, leave=6000000)
        assert error_of(node, "HF.BACKUP", "START", "TENANT", "acme").startswith("NOSPACE")
        run(node, *export)
        assert 300000 < json.loads(succeed("backup", "verify", f"{c.dir}/export", "--json"))["record_bytes"] < 301000
        wait_for("the copy to be deleted", lambda: not glob.glob(f"{node.dir}/copy-*"))
        os.unlink(filler)
        run(node, *export)


def test_a_large_tenant():
    """The export commits several generations, also within one collection."""
    only_in_full()
    with Cluster(1) as c:
        node = c.leader()
        conn = shop(node, "acme")
        conn.call("SQL.EXEC", "CREATE TABLE blobs(b)")
        for i in range(100):
            conn.call("MSET", *(word for k in range(3000) for word in (f"key:{i}:{k}", "v" * 30)))
            conn.call("SQL.EXEC", "INSERT INTO blobs VALUES (randomblob(500000))")
            conn.call("HF.PRODUCE", "large", "VALUE", os.urandom(500000))
            conn.call("RPUSH", "list", *[os.urandom(2000)] * 100)
        code, out, errors = tool("tenant", "create", "copy", "--from", "acme", "--tmp", c.dir, *at(node),
                                 patience=20 * PATIENCE)
        assert code == 0 and "300002 keys" in out and "101 records" in out, (out, errors)
        copy = inside(node, "copy")
        for command in (("DBSIZE",), ("LRANGE", "list", 0, -1), ("HF.FETCH", "large", 0, 99),
                        ("SQL.QUERY", "SELECT substr(b, -8) FROM blobs")):
            assert copy.call(*command) == conn.call(*command), command


if __name__ == "__main__":
    run_tests([test_create_limit_list_and_drop, test_the_option_never_reaches_the_root,
               test_an_export_has_all_of_one_tenant_and_nothing_else, test_copies_under_load_have_one_instant,
               test_a_failed_import_changes_nothing, test_moving_in, test_an_interrupted_copy_is_repeated,
               test_the_later_of_two_imports_wins, test_a_full_tenant_is_restored, test_no_offset_is_used_twice,
               test_a_dropped_tenant_returns_with_its_permissions, test_a_copy_keeps_the_keyspace_events,
               test_a_selection_of_nothing_changes_nothing, test_interrupted_exports_block_no_backup,
               test_offsets_are_copied_in_batches, test_dropped_tenants_of_a_crowded_slot_share_a_bounded_gap,
               test_lost_replies, test_failover_during_a_copy, test_restores_across_a_split_a_restore_and_a_drop,
               test_a_dead_shard, test_an_import_needs_the_switch_in_its_own_shard,
               test_a_full_disk_does_not_prevent_an_export, test_a_large_tenant])
