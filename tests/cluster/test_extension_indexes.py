#!/usr/bin/env python3
"""Computed indexes when the program's SQLite or functions differ from the server's, and schemas that only the program
can compute (R736 to R741, R890). NEWER_SQLITE is the path of a current libsqlite3.so.0."""
import json
import os
import random
import sqlite3
from contextlib import closing

import tenants
from extension import Program, uri
from harness import Cluster, ReplyError, Skip, at, run_tests, tool, wait_for
from newer_sqlite import newer_environment
from operations import lead
from releases import level
from replies import error_of, new_user, rows
from tool_runs import sql, succeed

# The text of this number is 0.3 with the SQLite of Debian 12 or 13, and has 17 digits with a current one.
ODD = "(0.1 + 0.2)"
DIFFERING = f"""CREATE TABLE e(x REAL, note); CREATE UNIQUE INDEX e_text ON e(x || ''); CREATE TABLE plain(x);
                INSERT INTO e VALUES ({ODD}, 1);"""
FIND = f"SELECT count(*) FROM e INDEXED BY e_text WHERE x || '' = {ODD} || ''"
USERS = """CREATE TABLE "users" ("id" integer NOT NULL PRIMARY KEY AUTOINCREMENT, "email" varchar(254) NOT NULL UNIQUE,
           "name" text NULL, "active" bool, "deleted_at" datetime(6), "price" decimal(8, 2), "data" json, "end" bigint,
           match TEXT, short AS (substr(full, 1, 3)), full TEXT AS (name || ' ' || id) UNIQUE, label TEXT AS (price))"""
AGREEING = ['("email") WHERE "deleted_at" IS NULL', '(id) WHERE ("users"."active" AND NOT ("name" = \'x\'))',
            "(id) WHERE name IN ('a', 'b') AND price > 0.5", "(id) WHERE email LIKE '%@x' ESCAPE '\\'", "(match)",
            "(trim(name) COLLATE NOCASE DESC, id) /* comment */", "(coalesce(name, ''), -id)", "(short)",
            "(json_extract(data, '$.a.b'))", "(data -> 'a' ->> 'b')", "(date(deleted_at))", "(price * \"end\")",
            "(CASE WHEN active THEN abs(\"end\") END)", "(id) WHERE main.users.rowid % 2", "(id || '-' || name)"]
CASED = ["(lower(email))", "(id) WHERE active = 5 AND upper(name) = 'X'", "(id) WHERE name LIKE 'é%'"]
REFUSED = ["(round(price, 2))", "(label)", "(CAST(price AS TEXT))", "(id) WHERE price || '' = '17.5'",
           "(length(data ->> 'a'))", "(printf('%.2f', price))"]

OWN_FUNCTIONS = """
def define(db):
    db.create_function("mirror", 1, lambda text: text[::-1], deterministic=True)
    db.create_collation("backwards", lambda a, b: (a[::-1] > b[::-1]) - (a[::-1] < b[::-1]))
"""
OWN_SCHEMA = f"""
    CREATE TABLE f(id INTEGER PRIMARY KEY AUTOINCREMENT, a TEXT, x REAL); CREATE INDEX f_mirror ON f(mirror(a));
    CREATE INDEX f_some ON f(a) WHERE mirror(a) > '5'; CREATE INDEX f_text ON f(x || '');
    CREATE TABLE c(a TEXT UNIQUE, UNIQUE (a COLLATE backwards)); CREATE INDEX c_down ON c(a COLLATE backwards DESC);
    CREATE INDEX c_some ON c(a COLLATE backwards) WHERE length(a) > 2;
    CREATE TABLE w(a TEXT COLLATE backwards PRIMARY KEY, b) WITHOUT ROWID;
    CREATE TABLE g(a TEXT CHECK (mirror(a) != ''), s AS (mirror(a)) STORED UNIQUE, v AS (mirror(a)) UNIQUE);
    CREATE VIEW mirrored AS SELECT mirror(a) FROM f; CREATE TABLE plain(a UNIQUE); CREATE VIRTUAL TABLE m USING fts4(a);
    CREATE TRIGGER spread AFTER INSERT ON f BEGIN INSERT INTO c VALUES (mirror(new.a)); INSERT INTO g VALUES (new.a);
        INSERT INTO w VALUES (new.a, zeroblob(new.id * 5)); INSERT INTO m VALUES (new.a); END;
    WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 600) INSERT INTO f SELECT i * 2, i * 7, {ODD} FROM n;
    ANALYZE;
"""


def metric(node, name):
    return int(node.info("sql")["sql_" + name])


def stats(db):
    return json.loads(db.value("PRAGMA holdfast_stats"))


def refusal(db, statement):
    assert db.error(statement).sqlite_errorname.startswith("SQLITE_IOERR"), statement
    return db.value("PRAGMA holdfast_error")


def restart(node, env):
    assert node.stop() == 0
    node.env = env
    node.start().wait_ready()


def test_only_a_differing_index_is_refused_and_it_can_be_dropped():
    with Cluster(1) as c, Program(c, **newer_environment()) as p:
        node, db = c.leader(), p.connect()
        sql(node, DIFFERING)
        for statement in FIND, "INSERT INTO e VALUES (1, 1)", "DELETE FROM e WHERE note", "REINDEX":
            message = refusal(db, statement)
            assert "index e_text " in message and "x || ''" in message and "DROP INDEX" in message, message
        db.script("INSERT INTO plain VALUES (1); SELECT note FROM e; CREATE TABLE more(x)")
        assert db.value("SELECT note FROM e") == 1 and "e_text" in p.stderr()

        # SQLite has read the root for a DROP that is undone.
        db.script("BEGIN; DROP INDEX e_text; ROLLBACK")
        assert "e_text" in refusal(db, FIND)
        db.script(f"SAVEPOINT s; DROP INDEX e_text; ROLLBACK TO s; INSERT INTO e VALUES ({ODD}, 3)")
        assert "e_text" in refusal(db, "COMMIT")
        db.script("\ufeff/* a migration */\fDROP INDEX e_text; INSERT INTO e VALUES (1, 4)")

        sql(node, "CREATE INDEX again ON e(note) WHERE length(x) = 3")
        assert db.value("SELECT max(note) FROM e") == 4
        assert "index again " in refusal(db, f"INSERT INTO e VALUES ({ODD}, 5)")  # it does not read the index
        sql(node, "DROP INDEX again")
        db.execute("DELETE FROM e WHERE note = 4")
        assert rows(node, "SELECT note FROM e") == [[1]] and rows(node, "PRAGMA integrity_check") == [[b"ok"]]


def test_a_program_creates_exactly_the_indexes_on_which_it_agrees():
    with Cluster(1) as c, Program(c, **newer_environment()) as newer, Program(c) as same:
        node, db = c.leader(), newer.connect()
        db.execute(USERS)
        has_icu = db.value("SELECT lower('É')") == "é"
        for i, definition in enumerate(AGREEING + CASED * (not has_icu)):
            db.execute(f"CREATE INDEX a{i} ON users{definition}")
        db.execute("INSERT INTO users(email, name, price, data) VALUES ('É@x', 'é', 2.675, '{\"a\": {\"b\": 1.5}}')")
        for definition in REFUSED + CASED * has_icu:
            message = refusal(db, f"CREATE INDEX refused ON users{definition}")
            assert "no effect: the index refused " in message and "differently" in message, (definition, message)
        assert "sqlite_autoindex_v_1" in refusal(db, "CREATE TABLE v(x, g AS (x || ''), UNIQUE (g))")
        db = same.connect()
        for i, definition in enumerate(REFUSED + CASED):
            db.execute(f"CREATE INDEX r{i} ON users{definition}")
        assert rows(node, "PRAGMA integrity_check") == [[b"ok"]] and metric(node, "index_verifications_total") == 0


def test_a_warm_process_sends_no_probe_and_commits_keep_the_record():
    with Cluster(1) as c, Program(c) as p:
        node = c.leader()
        tenants.create(node, "acme")
        conn, path = tenants.login(node, "acme"), uri(user="acme", password=tenants.password_of("acme"))
        db = p.connect(path)
        # The schema has interior and overflow pages.
        db.script("BEGIN;" + "".join(f"CREATE TABLE t{i}(a TEXT UNIQUE, b DEFAULT '{'x' * 300 * i}');"
                                     f'CREATE INDEX i{i} ON t{i}("a" COLLATE NOCASE, b DESC);' for i in range(30)))
        db.execute("COMMIT")
        assert stats(db)["probes"] == 0
        db.script("CREATE INDEX low ON t29(lower(a)); INSERT INTO t29(a) VALUES ('A')")
        assert stats(db)["probes"] > 0
        for i in range(3):
            db = p.connect(path)
            p.run(f"seen = []; {db.name}.set_trace_callback(seen.append)")
            db.execute("INSERT INTO t29(a) VALUES (?)", f"B{i}")
            assert stats(db)["probes"] == 0 and not [text for text in p.run("seen") if "lower" in text]
            assert rows(conn, "SELECT count(*) FROM t29 INDEXED BY low WHERE lower(a) = ?", f"b{i}") == [[1]]
        assert metric(node, "index_verifications_total") == 0


def test_programs_follow_the_record_when_the_library_of_the_leader_changes():
    c = Cluster(2)
    c.nodes[1].env = newer_environment()
    with c, Program(c) as p, Program(c, **newer_environment()) as q:
        c.prevent_elections()
        old, new = c.nodes
        lead(c, old)
        db = p.connect()
        db.script(DIFFERING + "CREATE INDEX plain_abs ON plain(abs(x))")
        probe = "SELECT hf_probe('CREATE TABLE t(x)', 'CREATE INDEX i ON t(abs(x))', 0, 0)"
        assert rows(new, probe) == rows(old, probe)
        assert db.value(FIND) == 1 and "e_text" in refusal(q.connect(), FIND)

        # The indexes agree with the former library until the new leader needs them.
        lead(c, new)
        db.execute("INSERT INTO e VALUES (1.0 / 3, 2)")
        assert metric(new, "index_verifications_total") == 0
        assert rows(new, FIND) == [[1]] and metric(new, "index_rebuilds_total") == 1
        assert "e_text" in refusal(db, FIND) and q.connect().value(FIND) == 1
        db.execute("INSERT INTO plain VALUES (1)")

        # No member has the recorded library any more. The first statement of the program holds the writer.
        lead(c, old)
        restart(new, {})
        with Program(c) as cold:
            db = cold.connect()
            db.execute("BEGIN IMMEDIATE")
            assert "UNIQUE" in str(db.error(f"INSERT INTO e VALUES ({ODD}, 3)"))
            assert db.value("PRAGMA integrity_check") == "ok"


def test_the_record_of_another_library_does_not_cover_a_new_index():
    """R738. The second library verifies nothing, because the server runs no statement that writes."""
    with Cluster(1) as c, Program(c, **newer_environment()) as p:
        node = c.leader()
        wait_for_level(node)
        sql(node, f"CREATE TABLE e(x REAL); INSERT INTO e VALUES ({ODD})")
        restart(node, newer_environment())
        p.connect().execute("CREATE INDEX e_text ON e(x || '')")
        restart(node, {})
        assert rows(node, FIND) == [[1]]


def test_a_program_deletes_rows_that_have_become_equal():
    c = Cluster(1)
    c.nodes[0].env = newer_environment()
    with c, Program(c) as p:
        node = c.leader()
        sql(node, "CREATE TABLE v(x, g AS (x || '') NOT NULL UNIQUE);"
                  f"INSERT INTO v VALUES (0.3), ({ODD}), ({ODD} + 6e-17), ({ODD} + 12e-17)")
        restart(node, {})
        db, left = p.connect(), [1, 2, 3, 4]
        for rowid in 4, 1, 3:
            db.execute("DELETE FROM v WHERE rowid = ?", rowid)
            left.remove(rowid)
            assert db.execute("SELECT rowid FROM v WHERE g > '' ORDER BY g") == [(i,) for i in left]
        assert db.value("PRAGMA integrity_check") == "ok"


def test_functions_that_the_program_replaces_or_lacks():
    like_django = "lambda pattern, text: None if text is None else bool(re.search(pattern, text))"
    with Cluster(1) as c:
        node = c.leader()
        sql(node, """CREATE TABLE t(a TEXT); CREATE INDEX low ON t(lower(a));
                     CREATE TABLE l(a TEXT); CREATE INDEX b ON l(a) WHERE a LIKE 'b%';
                     CREATE TABLE r(a TEXT); CREATE INDEX matching ON r(a) WHERE a REGEXP '[0-9]$';
                     CREATE TABLE n(a TEXT); CREATE INDEX others ON n(a) WHERE a NOT REGEXP '[0-9]$'""")
        with Program(c) as p:
            db = p.connect()
            assert db.execute("SELECT * FROM r") == [] and "regexp" in str(db.error("INSERT INTO r VALUES (1)")).lower()
            p.run(f"import re; {db.name}.create_function('regexp', 2, {like_django}, deterministic=True)")
            db.execute("INSERT INTO r VALUES ('a1'), ('a'), (NULL)")
            assert "index others " in refusal(db, "INSERT INTO n VALUES (NULL)")
            p.run(f"{db.name}.create_function('lower', 1, str.lower, deterministic=True)")
            assert "index low " in refusal(db, "SELECT * FROM t WHERE lower(a) = 'a'")
            db = p.connect()
            db.script("SELECT * FROM r; PRAGMA case_sensitive_like = ON")
            assert "index b " in refusal(db, "INSERT INTO l VALUES ('B')")
        assert rows(node, "PRAGMA integrity_check") == [[b"ok"]]


def test_callbacks_of_the_program_during_probes():
    with Cluster(1) as c, Program(c) as p:
        node, db = c.leader(), p.connect()
        sql(node, "CREATE TABLE t(a TEXT); CREATE INDEX low ON t(lower(a)); INSERT INTO t VALUES ('A'); "
                  "CREATE TABLE plain(a TEXT)")
        find = "SELECT count(*) FROM t INDEXED BY low WHERE lower(a) = 'a'"
        p.run(f"""
            db, seen = {db.name}, set()
            def trace(text):
                if "WITH hf_" in text:
                    seen.update(db.execute("SELECT a FROM t NOT INDEXED"), db.execute(find + " "))
            db.set_authorizer(lambda action, *_: sqlite3.SQLITE_DENY * (action == sqlite3.SQLITE_SELECT))
        """, find=find)
        assert "refused in this connection" in refusal(db, "INSERT INTO t VALUES ('B')")
        p.run("db.set_authorizer(None); db.set_trace_callback(trace)")
        db.execute("INSERT INTO plain(rowid) VALUES (76), (77)")
        assert db.value(find) == 1 and p.run("seen") == {("A",), (1,)}
        assert db.execute("SELECT last_insert_rowid(), changes()") == [(77, 2)]
        db.script("BEGIN; CREATE INDEX up ON plain(upper(a))")
        assert "a callback used the connection" in refusal(db, "COMMIT")
        p.run("db.set_trace_callback(None)")
        db.execute("CREATE INDEX up ON plain(upper(a))")
        assert rows(node, "PRAGMA integrity_check") == [[b"ok"]]


def test_a_probe_reads_no_table_of_the_program():
    with Cluster(1) as c, Program(c) as p:
        db = p.connect()
        db.script("CREATE TABLE t(a INT); CREATE INDEX i ON t(a) WHERE a; PRAGMA writable_schema = ON")
        edit = "UPDATE sqlite_schema SET sql = sql || ? WHERE name = 'i'"
        db.execute("BEGIN")
        db.execute(edit, " + abs((SELECT 1 FROM json_each('[1]')))")
        assert "refused in this connection" in refusal(db, "COMMIT")


def wait_for_level(node):
    wait_for("the feature level", lambda: level(node) >= 7)


def open_local(path):
    names, db = {}, sqlite3.connect(path, isolation_level=None)
    exec(OWN_FUNCTIONS, names)
    names["define"](db)
    return closing(db)


def contents(db):
    """The last element depends on the page size."""
    assert list(db.execute("PRAGMA integrity_check")) == [("ok",)]
    return [list(db.execute(f"SELECT {query}")) for query in (
        "type, name, tbl_name, sql FROM sqlite_schema ORDER BY name", "* FROM f", "rowid, * FROM c ORDER BY 1",
        "* FROM w", "* FROM g", "* FROM mirrored ORDER BY 1", "rowid FROM m WHERE m MATCH '77'",
        "* FROM sqlite_sequence", "* FROM sqlite_stat1")]


def test_a_schema_with_the_functions_collations_and_modules_of_its_program():
    with Cluster(1) as c, Program(c) as p:
        node, source, saved = c.leader(), os.path.join(c.dir, "source"), os.path.join(c.dir, "saved")
        wait_for_level(node)
        with open_local(source) as local:
            local.executescript("PRAGMA page_size = 1024; PRAGMA auto_vacuum = FULL; PRAGMA journal_mode = WAL;"
                                + OWN_SCHEMA)
            expected = contents(local)
            code, _, err = tool("import", source, "--sql-database", "imported", *at(node))
            assert code == 0 and "table m (no such module: fts4)" in err and "table c (" in err, err
            assert "table plain" not in err
        made, imported = p.connect(), p.connect(uri("imported"))
        p.run(OWN_FUNCTIONS + f"define({made.name}); define({imported.name})")
        made.script("CREATE TABLE gap AS SELECT zeroblob(100000);" + OWN_SCHEMA + "DROP TABLE gap")
        assert contents(imported) == expected
        assert contents(made)[:-1] == expected[:-1]

        # Only f_text and the index of the stored column are rebuilt, and no flag remains that would repeat this.
        for env in newer_environment(), {}:
            restart(node, env)
            assert rows(node, f"SELECT count(*) FROM f INDEXED BY f_text WHERE x || '' = {ODD} || ''") == [[600]]
            assert metric(node, "index_rebuilds_total") == 2 and metric(node, "index_faults") == 0
        verifications = metric(node, "index_verifications_total")
        made.execute("INSERT INTO plain VALUES (1)")
        sql(node, "INSERT INTO plain VALUES (2); VACUUM")
        assert metric(node, "index_verifications_total") == verifications
        assert rows(node, "SELECT s, (SELECT count(a) FROM c) FROM g WHERE s = '41'") == [[b"41", 600]]
        for statement, cause in [("DELETE FROM f WHERE id = 2", "mirror"), ("INSERT INTO c VALUES (1)", "backwards"),
                                 ("SELECT * FROM mirrored", "mirror"), ("SELECT * FROM m", "fts4")]:
            assert cause in error_of(node, "SQL.EXEC", statement), statement
        made.execute("VACUUM")

        code, out, err = tool("check", *at(node))
        unchecked = "".join(line for line in err.splitlines() if "not checked" in line)
        assert code == 0 and "f_mirror" in unchecked and "c_down" in unchecked and "plain" not in err, (out, err)
        succeed("backup", "--out", saved, *at(node))
        made.execute("DROP TABLE plain")
        succeed("import", saved, "--table", "plain", *at(node))
        assert made.value("SELECT count(*) FROM plain") == 2
        assert succeed("sql", saved, "SELECT max(id) FROM f") == "1200\n"
        made.execute("DELETE FROM f")
        succeed("import", saved, "--tables", "--existing", "replace", *at(node))
        for i, origin in enumerate([[saved], ["--sql-database", "imported", *at(node)]]):
            succeed("export", *origin, "--sqlite", f"{source}.{i}")
            with open_local(f"{source}.{i}") as local:
                assert contents(local)[:-1] == expected[:-1]
        assert contents(made)[:-1] == expected[:-1]


DOCUMENTS = """
    CREATE TABLE d(id INTEGER PRIMARY KEY, body TEXT, x REAL); CREATE UNIQUE INDEX d_n ON d(body ->> 'n' DESC, x);
    CREATE INDEX d_some ON d(x) WHERE json_extract(d.body, '$.n') > 1 -- a comment
    ; CREATE INDEX d_length ON d(length(body));
    CREATE TABLE [w"%](a, [b c] TEXT, body, n AS (body ->> 'n') UNIQUE, PRIMARY KEY ([b c], a)) WITHOUT ROWID;
    CREATE TABLE s(body BLOB, n INT AS (body ->> 'n') STORED UNIQUE); CREATE TABLE plain(a UNIQUE);
    CREATE TRIGGER spread AFTER INSERT ON d BEGIN
        INSERT INTO [w"%] VALUES (new.id, 'b', new.body); INSERT INTO s VALUES (new.body); END;
"""


def need_library_without_json5(node):
    if rows(node, "SELECT count(*) FROM pragma_function_list WHERE name = 'json_error_position'") != [[0]]:
        raise Skip("the server's SQLite can read JSON5")


def export_and_import(node, directory):
    """An imported database has no record, so the leader verifies it as after a change of its library."""
    path = os.path.join(directory, "export.db")
    succeed("export", "--sqlite", path, *at(node))
    code, _, err = tool("import", path, "--existing", "replace", *at(node))
    assert code == 0, err
    os.remove(path)
    return err


def test_indexes_on_values_that_only_the_program_can_read():
    with Cluster(1) as c, Program(c, **newer_environment()) as p:
        node, db, saved = c.leader(), p.connect(), os.path.join(c.dir, "saved")
        need_library_without_json5(node)
        db.script(DOCUMENTS + """INSERT INTO d(body) VALUES ('{"n": 1}'), (jsonb('{"n": 2}')), ('{n: 3}'), (NULL),
                                                            ('{"n": 5}')""")
        code, out, err = tool("check", *at(node))
        assert code == 0 and "table d: not checked: SQLITE_ERROR malformed JSON; run PRAGMA" in err, (out, err)
        succeed("backup", "--out", saved, *at(node))
        assert succeed("sql", saved, "SELECT count(*) FROM d; SELECT max(n) FROM s") == "5\n5\n"
        err = export_and_import(node, c.dir)
        assert "table d (malformed JSON) was not checked" in err and "plain" not in err, err

        db.execute("""INSERT INTO d(body) VALUES (jsonb('{"n": 6}'))""")
        verifications = metric(node, "index_verifications_total")
        sql(node, """INSERT INTO d(body) VALUES ('{"n": 7}'); DELETE FROM d WHERE id = 1""")
        assert "malformed JSON" in error_of(node, "SQL.EXEC", "DELETE FROM d WHERE id = 2")
        db.execute("DELETE FROM d WHERE id = 2")
        assert rows(node, "SELECT id FROM d INDEXED BY d_n WHERE body ->> 'n' = 7") == [[7]]
        assert db.value("PRAGMA integrity_check") == "ok" and tool("check", *at(node))[0] == 0
        assert metric(node, "index_verifications_total") == verifications > 0 and metric(node, "index_faults") == 0


def test_a_value_that_only_the_program_can_read_hides_no_difference():
    """R890. The row that the libraries compute differently follows the one for which the leader fails."""
    text = "(body ->> 'n') || ''"
    with Cluster(1) as c, Program(c) as p:
        node = c.leader()
        need_library_without_json5(node)
        restart(node, newer_environment())
        sql(node, f"""CREATE TABLE k(body); CREATE INDEX k_text ON k({text});
                      CREATE TABLE p(body); CREATE INDEX p_long ON p(body) WHERE length({text}) > 3;
                      CREATE TABLE q(body); CREATE INDEX q_short ON q(body) WHERE length({text}) = 3;
                      CREATE TABLE s(body, x, note, n AS (body ->> 'n') STORED, t AS (x || '') STORED UNIQUE);
                      INSERT INTO k VALUES (jsonb('{{"n": 1}}')), ('{{"n": 0.30000000000000004}}');
                      INSERT INTO p SELECT * FROM k; INSERT INTO q SELECT * FROM k;
                      INSERT INTO s VALUES (jsonb('1'), {ODD}, 0)""")
        restart(node, {})
        for table in "kpq":
            message = error_of(node, "SQL.EXEC", f"DELETE FROM {table}")
            assert "cannot be rebuilt for the leader's SQLite (malformed JSON)" in message, (table, message)
        code, out, _ = tool("check", *at(node))
        assert code == 1 and all(f"table {table}: failed" in out for table in "kpq"), out
        db = p.connect()
        assert "drop them" in refusal(db, "INSERT INTO k VALUES (NULL)")
        db.script("DROP INDEX k_text; DROP INDEX p_long; DROP INDEX q_short; INSERT INTO k VALUES (NULL)")
        sql(node, "UPDATE s SET body = '1'")
        assert rows(node, "PRAGMA integrity_check") == [[b"ok"]]


def test_an_import_keeps_the_order_of_a_collation_and_checks_the_other_tables():
    with Cluster(1) as c, open_local(os.path.join(c.dir, "source")) as local, Program(c) as p:
        command = "import", os.path.join(c.dir, "source"), "--existing", "replace", *at(c.leader())
        local.executescript("""CREATE TABLE t(a, b); CREATE INDEX i ON t(a); INSERT INTO t VALUES (1, 2);
                               CREATE TABLE c(a COLLATE backwards UNIQUE); INSERT INTO c VALUES ('ab'), ('ba')""")
        wait_for_level(c.leader())
        succeed(*command)
        db = p.connect()
        p.run(OWN_FUNCTIONS + f"define({db.name})")
        assert db.execute("SELECT a FROM c ORDER BY a") == [("ba",), ("ab",)]
        local.executescript("PRAGMA writable_schema = ON; UPDATE sqlite_schema SET sql = replace(sql, 't(a)', 't(b)')")
        assert "it is damaged" in tool(*command)[2]


def test_probes_of_any_text_stay_within_the_limits_and_permissions():
    with Cluster(1, ["--sql-statement-timeout", "300"]) as c:
        node, rng = c.leader(), random.Random(1)
        sql(node, "CREATE TABLE secret(x)")
        conn = new_user(node, node, "reader", "+sql.query", "%R~table:other")
        query = "SQL.QUERY", "SELECT length(hf_probe(?, ?, 0, 0))"
        assert "no such table" in error_of(conn, *query, "t(x)", "t(abs((SELECT x FROM secret)))")
        endless = "t((WITH n(i) AS (SELECT 1 UNION ALL SELECT i FROM n) SELECT max(i) FROM n))"
        assert error_of(conn, *query, "t(x)", endless).startswith("SQLITE_INTERRUPT")
        cases = [("", ""), ("t(x)", "t" + "(" * 50000 + "x + 1"), ("t(" + "a," * 5000, "t(" + "b + " * 100000),
                 ("t(" + "".join(f"a{i} AS (a{i + 1})," for i in range(1900)), "t(a0)"), ("t(a AS (a))", "t(a)")]
        for _ in range(200 if os.environ.get("HF_TEST_SHORT") else 5000):
            texts = [list(USERS), list("i ON users" + rng.choice(AGREEING + CASED + REFUSED))]
            for text in rng.choices(texts, k=rng.randint(1, 4)):
                start = rng.randint(0, len(text))
                text[start:start + rng.choice([0, 1, 5, 999])] = rng.choice([*"()'\"[,.;?\0", "", "/*", " AS ("])
            cases.append(["".join(text) for text in texts])
        for case in cases:
            try:
                conn.call(*query, *case)
            except ReplyError as e:
                assert str(e).startswith("SQLITE_"), (case, e)


def test_a_probe_creates_no_temporary_file():
    large = ("t((WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 500) "
             "SELECT count(DISTINCT i || zeroblob(60000)) FROM n WHERE x = 255))")
    with Cluster(1, ["--sql-memory", "16mb"]) as c:
        assert "sql-memory" in error_of(c.leader(), "SQL.QUERY", "SELECT hf_probe('t(x)', ?, 0, 0)", large)


if __name__ == "__main__":
    run_tests([value for name, value in list(globals().items()) if name.startswith("test_")])
