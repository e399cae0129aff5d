#!/usr/bin/env python3
"""The SQL database of a tenant: commands, the libSQL port, limits, imports, migrations and a split.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_tenant_sql.py [part of a test's name ...]"""
import concurrent.futures
import json
import pathlib

from clusters import ShimCluster
from harness import Cluster, at, only_in_full, run_tests, tool, wait_for
from hrana_wire import CLOSE, ENDLESS, Stream, execute, refusal
from replies import as_map, error_if_any, error_of, new_user, outcome, pipeline, rows, write_all
from shards import SLOTS, Sharded
from tenants import create, info, login, name_with_slot, password_of, staged, switch

ROUTES = pathlib.Path(__file__).parent.parent / "golden" / "hrana" / "routes.txt"
TRIGGER = """CREATE TRIGGER capture AFTER INSERT ON t BEGIN
    INSERT INTO hf_commands(words) VALUES (json_array('RPUSH', 'seen', new.v)),
        (json_array('HF.PRODUCE', 'changes', 'VALUE', new.v)),
        (json_array('EVAL', 'return redis.call("INCR", "{any}count")', 0)); END"""
GROW = "INSERT INTO t VALUES (zeroblob(100000))"


def run(conn, *statements):
    for statement in statements:
        conn.call("SQL.EXEC", statement)


def tenant(node, name, *limits):
    create(node, name, *limits)
    return login(node, name)


def stream(node, name, **options):
    return Stream(node, f"{name}:{password_of(name)}", **options)


def values(conn):
    return [v.decode() for v, in rows(conn, "SELECT v FROM t")]


def holdfast(node, *args, code=0):
    found, out, err = tool(*at(node), *args)
    assert found == code, (args, found, out, err)
    return out if code == 0 else out + err


def check_writes(conn, name):
    """Leaves four rows."""
    insert = "SQL.EXEC", "INSERT INTO t VALUES (?)", name
    assert rows(conn, "SELECT * FROM sqlite_schema") == []
    pipeline(conn, ("MULTI",), ("SQL.EXEC", "CREATE TABLE t(v)"), ("SQL.EXEC", TRIGGER), ("SELECT", 1), insert,
             ("SELECT", 0), ("EXEC",))
    conn.call("SQL.EXEC", "DATABASE", "default", *insert[1:])
    conn.call("HF.TXN", "THEN", 1, 3, *insert)
    once = "HF.ONCE", conn.call("HF.SESSION", "OPEN"), 1, *insert
    assert conn.call(*once) == conn.call(*once)


def check_data(conn, name, n=4):
    assert values(conn) == [name] * n
    assert conn.call("LRANGE", "seen", 0, -1) == [name.encode()] * n and int(conn.call("GET", "{any}count")) == n
    assert str(conn.call("HF.FETCH", "changes", 0, "FIRST")).count(repr(name.encode())) == n


def test_commands_and_triggers_stay_in_their_realm():
    with Cluster(3) as c:
        leader = c.settle()
        follower = c.followers()[0]
        conns = {"a": tenant(leader, "a"), "b": tenant(follower, "b"), "root": leader.conn()}
        leader.call("SQL.DATABASE", "CREATE", "named")
        for name, conn in conns.items():
            check_writes(conn, name)
        for name, conn in conns.items():
            check_data(conn, name)
        internal = f"~{info(leader, 'a')['realm']:016x}"
        for command in "SQL.EXEC", "SQL.QUERY":
            for conn, name in (leader, internal), (conns["b"], internal), (conns["b"], "named"), (conns["b"], ""):
                assert error_of(conn, command, "DATABASE", name, "SELECT 1").startswith("NODATABASE")
        for words in (("SQL.DATABASE", "DROP", internal), ("SQL.DATABASE", "CREATE", "x", "FROM", internal),
                      ("SQL.EXPORT", 1, "DATABASE", internal), ("SQL.IMPORT", "PAGES", 1, 1, "", "DATABASE", internal)):
            assert error_of(leader, *words).startswith("NODATABASE")
        assert [row[1] for row in leader.call("SQL.DATABASE", "LIST")[1]] == [b"default", b"named"]
        assert leader.call("SQL.DATABASE", "LIST", "AFTER", "~") == [None, []]
        assert as_map(leader.call("HF.SPACE"))["sql-databases"] == 2
        for words in (("SQL.DATABASE", "LIST"), ("SQL.DATABASE", "CREATE", "x"), ("SQL.DATABASE", "DISMISS", "default"),
                      ("SQL.EXPORT", 1), ("SQL.IMPORT", "PAGES", 1, 1, "")):
            assert error_of(conns["a"], *words).startswith("NOPERM"), words

        reader = new_user(leader, leader, "reader", "tenant=a", "+@all", "%R~table:t")
        run(conns["a"], "CREATE TABLE secret(v)")
        assert values(reader) == ["a"] * 4
        for statement in "SELECT * FROM secret", "DELETE FROM t":
            assert error_of(reader, "SQL.EXEC", statement).startswith("SQLITE_AUTH")
        leader.call("ACL", "SETUSER", "reader", "~table:secret")
        run(reader, "INSERT INTO secret VALUES (1)")

        run(conns["b"], "CREATE TABLE p(id INTEGER PRIMARY KEY)", "CREATE TABLE c(p REFERENCES p ON DELETE CASCADE)",
            "INSERT INTO p VALUES (1)", "INSERT INTO c VALUES (1)", "PRAGMA foreign_keys = OFF")
        leader.kill()
        c.leader()
        run(conns["b"], "DROP TABLE p", "INSERT INTO t VALUES ('b')")
        assert rows(conns["b"], "SELECT * FROM c") == [[1]]
        check_data(conns["b"], "b", 5)
        leader.start()
        c.settle()
        c.same_digest()


def test_each_tenant_remembers_its_own_pragmas():
    """R617"""
    def keeps_referring_rows(conn):
        run(conn, "CREATE TABLE p(id INTEGER PRIMARY KEY)", "CREATE TABLE c(p REFERENCES p ON DELETE CASCADE)",
            "INSERT INTO p VALUES (1)", "INSERT INTO c VALUES (1)")
        error = error_if_any(run, conn, "DROP TABLE p")
        assert rows(conn, "SELECT * FROM c") == [[1]]
        run(conn, "DROP TABLE c", "DROP TABLE IF EXISTS p")
        return "DROP TABLE would delete" not in error

    with Cluster(1) as c:
        node = c.settle()
        conns = [node.conn(), tenant(node, "a"), tenant(node, "limited", "MAX-BYTES", "1mb")]
        off = "PRAGMA foreign_keys = OFF"
        for conn in conns:
            assert not keeps_referring_rows(conn)
            run(conn, off)
        others = [f"t{i}" for i in range(170)]
        write_all(node, (("HF.TENANT", "CREATE", name, "password") for name in others))
        admin = node.conn()
        for name in others:
            admin.call("HF.TENANT", "USE", name)
            run(admin, off)
        for conn in conns:
            assert keeps_referring_rows(conn)
            run(conn, "PRAGMA foreign_keys = ON")
            assert not keeps_referring_rows(conn)


def test_a_drop_or_restore_ends_open_transactions():
    with Cluster(1).with_sql() as c:
        node = c.settle()
        for name, end in (("a", lambda: node.call("HF.TENANT", "DROP", "a")),
                          ("b", lambda: switch(node, "b", *staged(node, "b")))):
            run(tenant(node, name), "CREATE TABLE t(v)")
            reader, writer = stream(node, name), stream(node, name)
            reader.call(execute("BEGIN TRANSACTION READONLY"), execute("SELECT * FROM t"))
            writer.call(execute("BEGIN"), execute("INSERT INTO t VALUES (1)"))
            end()
            conn = login(node, name) if info(node, name) else tenant(node, name)
            for old, sql in (reader, "SELECT * FROM t"), (writer, "COMMIT"):
                assert refusal(stream(node, name, baton=old.baton).sql, sql)[1] == "TRANSACTION_ABORTED"
                try:
                    assert refusal(old.sql, sql)
                except ConnectionError:
                    pass
            run(conn, "CREATE TABLE t(v)")
            assert values(conn) == []


def test_the_libsql_port_needs_only_the_login():
    with Cluster(2, ["--sql-begin", "deferred"]).with_sql() as c:
        node = c.prevent_elections().followers()[0]
        run(node, "CREATE TABLE t AS SELECT 'of-root' AS v")
        node.call("SQL.DATABASE", "CREATE", "named")
        for name in "a", "b":
            tenant(node, name)
            early, first = stream(node, name), stream(node, name)
            early.sql("BEGIN TRANSACTION READONLY")
            assert early.sql("SELECT * FROM sqlite_schema") == []
            for sql in "BEGIN", "SELECT * FROM sqlite_schema", f"CREATE TABLE t AS SELECT 'of-{name}' AS v", "COMMIT":
                first.sql(sql)
            assert early.sql("SELECT * FROM sqlite_schema") == [], "it began before the database existed"
        statement = {"sql": "SELECT v FROM t"}
        body = {"requests": [execute(statement["sql"]), CLOSE], "stmt": statement, "statements": [statement["sql"]],
                "batch": {"steps": [{"stmt": statement}]}}
        shared = Stream(node)
        for method, path, mark in map(str.split, ROUTES.read_text().splitlines()):
            for name in "a", "b", "root":
                shared.http.request(method, path, json.dumps(body).encode() if method == "POST" else None,
                                    {} if name == "root" else stream(node, name).headers)
                text = shared.http.getresponse().read().decode()
                assert [n for n in ("a", "b", "root") if f"of-{n}" in text] == [name] * (mark == "tenant"), (path, text)
        assert refusal(stream(node, "a", prefix="/db/named").sql, "SELECT 1")[1] == "NODATABASE"
        a = stream(node, "a")
        a.call(execute("BEGIN"), execute("INSERT INTO t VALUES ('open')"))
        for other in stream(node, "b", baton=a.baton), Stream(node, baton=a.baton):
            assert refusal(other.sql, "SELECT v FROM t")[1] == "TRANSACTION_ABORTED"
        assert a.sql("SELECT v FROM t") == [["of-a"], ["open"]]
        node.call("HF.TENANT", "DROP", "a")
        conn = tenant(node, "a")
        assert refusal(stream(node, "a", baton=a.baton).sql, "COMMIT")[1] == "TRANSACTION_ABORTED"
        assert rows(conn, "SELECT * FROM sqlite_schema") == []


def test_pages_count_towards_the_limit_of_the_tenant():
    with ShimCluster(1, ["--min-free-disk", "64mb", "--disk-reserve-for-keys", "100mb"]) as c:
        node = c.settle()
        node.call("CONFIG", "SET", "sql-max-bytes", "1mb")
        conn, other = tenant(node, "a", "MAX-BYTES", "1mb"), tenant(node, "b")
        run(other, "CREATE TABLE t AS SELECT zeroblob(2000000) AS v")
        run(node, "CREATE TABLE t(v)", GROW)
        conn.call("SET", "k", "v" * 500000)
        run(conn, "CREATE TABLE t(v)")
        results = pipeline(conn, *[("SQL.EXEC", GROW)] * 8)
        assert [str(r).startswith("NOSPACE") for r in results] == [False] * 5 + [True] * 3, results
        assert "NOSPACE" in str(pipeline(conn, ("MULTI",), ("DEL", "k"), ("SQL.EXEC", GROW), ("EXEC",))[-1])
        assert conn.call("DEL", "k") == 1
        run(conn, GROW)
        for name, each in ("a", conn), ("b", other):
            assert info(node, name)["sql-bytes"] == rows(each, "PRAGMA page_count")[0][0] * 4096
        node.call("HF.TENANT", "LIMIT", "a", "MAX-BYTES", "200kb")
        assert error_of(conn, "SQL.EXEC", GROW).startswith("NOSPACE")
        run(conn, "DELETE FROM t", "VACUUM")
        assert info(node, "a")["sql-bytes"] == 8192
        run(conn, GROW)

        node.rules(f"free * {100 << 20}")
        wait_for("the reserve for keys", lambda: isinstance(outcome(other, "SQL.EXEC", GROW), str))
        assert error_of(other, "SQL.EXEC", GROW) == (
            "SQLITE_FULL a disk of the cluster is nearly full, so the database cannot grow")
        run(other, "DELETE FROM t")


def test_the_triggers_of_an_imported_copy_change_only_the_copy():
    with Cluster(1) as c:
        node = c.settle()
        source, admin = tenant(node, "a"), node.conn()
        admin.call("HF.TENANT", "USE", "a")
        assert admin.call("SQL.EXPORT", 1)[1] == 0
        run(source, "CREATE TABLE t(v)", TRIGGER)
        _, n, checksum, pages = admin.call("SQL.EXPORT", 1)
        realm, hidden = staged(node, "copy")
        hidden.call("SQL.IMPORT", "PAGES", 7, 1, pages)
        hidden.call("SQL.IMPORT", "FINISH", 7, n, checksum)
        hidden.call("SQL.DATABASE", "ALTER", "default", "RECURSIVETRIGGERS", "ON")
        assert values(hidden) == [] and hidden.call("SQL.EXPORT", 1)[3] == pages
        switch(node, "copy", realm, hidden)
        copy = login(node, "copy")
        run(copy, "INSERT INTO t VALUES ('copy')")
        check_data(copy, "copy", 1)
        assert [rows(x, "PRAGMA recursive_triggers") for x in (copy, source, node)] == [[[1]], [[0]], [[0]]]
        assert source.call("DBSIZE") == node.call("DBSIZE") == 0 and node.call("SQL.EXPORT", 1)[1] == 0
        assert info(node, "copy")["sql-bytes"] == n * 4096
        node.call("HF.TENANT", "LIMIT", "a", "MAX-BYTES", 5000)
        assert error_of(admin, "SQL.IMPORT", "PAGES", 8, 1, pages, "REPLACE").startswith("NOSPACE")


def test_the_tool_migrates_tenants_and_reports_their_lost_triggers():
    with Cluster(1) as c:
        node = c.settle()
        conns = {name: tenant(node, name) for name in ("other", "shop-1", "shop-2", "shop-3")}
        folder = pathlib.Path(c.dir, "migrations")
        folder.mkdir()
        (folder / "1.sql").write_text(f"CREATE TABLE t(v UNIQUE); {TRIGGER};")
        migrate = "database", "migrate", "--jobs", "2", "--tenants"
        run(conns["shop-2"], "CREATE TABLE t(v)")
        text = holdfast(node, *migrate, "shop-*", folder, code=1)
        assert "3 tenants: 2 migrated, 0 up to date, 1 failed" in text and "shop-2: 1, line 1" in text, text
        run(conns["shop-2"], "DROP TABLE t")
        assert holdfast(node, *migrate, "shop-*", folder, "--dry-run").startswith("shop-2: 1\n")
        assert holdfast(node, *migrate, "shop-*", folder) == "3 tenants: 1 migrated, 2 up to date\n"
        assert "no tenant matches" in holdfast(node, *migrate, "x*", folder, code=1)
        assert "ERR no such tenant" in holdfast(node, *migrate, "x", folder, code=1)
        assert [rows(x, "SELECT * FROM sqlite_schema") for x in (node, conns["other"])] == [[], []]
        assert holdfast(node, "database", "migrate", "default", folder, "--user", "other", "--password",
                        password_of("other")) == "1 database: 1 migrated, 0 up to date\n"

        run(conns["shop-1"], "DROP TABLE t", "CREATE TABLE t(v)")
        notice = "shop-1: the table t was rebuilt without its trigger capture\n"
        assert f"tenant:{notice}" in holdfast(node, "status")
        node.wait_log("tenant=shop-1 table=")
        assert holdfast(node, "database", "notices") == ""
        assert holdfast(node, "database", "notices", "--tenants") == notice
        assert holdfast(node, "database", "notices", "--tenant", "shop-1") == notice.replace("shop-1", "default")
        for words in ("create", "x"), ("drop", "x"), ("notices", "--tenants"):
            assert "--tenant" in holdfast(node, "database", *words, "--tenant", "other", code=2)
        assert holdfast(node, "database", "dismiss", "--tenants", "*") == "1 notice dismissed\n"
        assert holdfast(node, "database", "notices", "--tenants") == ""


def test_a_migration_continues_after_its_tenant_is_dropped():
    with concurrent.futures.ThreadPoolExecutor() as pool, Cluster(1) as c:
        node = c.settle()
        for name, query in ("a", ENDLESS), ("b", ENDLESS), ("c", "SELECT 1"):
            run(tenant(node, name), f"CREATE VIEW source AS {query}")
        file = pathlib.Path(c.dir, "1.sql")
        file.write_text("CREATE TABLE t AS SELECT * FROM source;")
        out = pool.submit(holdfast, node, "database", "migrate", "--jobs", "1", "--tenants", "*", file)
        wait_for("the first migration", lambda: node.counter("sql_write_queue") == 1)
        write_all(node, [("HF.TENANT", "DROP", name) for name in "ba"])
        assert out.result() == "3 tenants: 1 migrated, 0 up to date, 2 dropped meanwhile\n"
        wait_for("the end of its statement", lambda: node.counter("sql_write_queue") == 0)


def test_thousands_of_tenants_are_migrated_on_few_connections():
    only_in_full()
    with Cluster(1) as c:
        node = c.settle()
        write_all(node, (("HF.TENANT", "CREATE", f"t{i}", "password") for i in range(2500)))
        file = pathlib.Path(c.dir, "1.sql")
        file.write_text("CREATE TABLE t(v);")
        before = int(node.info("stats")["total_connections_received"])
        assert holdfast(node, "database", "migrate", "--tenants", "*", file).startswith("2500 tenants: 2500 migrated")
        assert int(node.info("stats")["total_connections_received"]) - before < 50


def test_a_database_moves_with_its_tenant():
    with Sharded(1, 1, room=1) as c:
        parent = c.settle()
        stays, moves = name_with_slot(range(SLOTS // 2)), name_with_slot(range(SLOTS // 2, SLOTS))
        conns = {name: tenant(parent, name) for name in (stays, moves)}
        for name, conn in conns.items():
            check_writes(conn, name)
            run(conn, "CREATE TABLE u(v)", "CREATE TRIGGER lost AFTER INSERT ON u BEGIN SELECT 1; END", "DROP TABLE u",
                "CREATE TABLE u(v)")
        child = c.members_of(c.split())[0]
        for name, conn in conns.items():
            for n, each in enumerate((conn, login(child, name)), 5):
                each.call("SQL.EXEC", "INSERT INTO t VALUES (?)", name)
                check_data(each, name, n)
        # A notice ends with its database.
        wait_for("the foreign databases to be deleted",
                 lambda: [node.counter("sql_lost_triggers") for node in (parent, child)] == [1, 1])
        parent.call("HF.TENANT", "DROP", moves)
        conn = tenant(parent, moves)
        check_writes(conn, moves)
        check_data(conn, moves)
        wait_for("the dropped database to be deleted", lambda: child.counter("sql_lost_triggers") == 0)


if __name__ == "__main__":
    run_tests([v for k, v in sorted(globals().items()) if k.startswith("test_")])
