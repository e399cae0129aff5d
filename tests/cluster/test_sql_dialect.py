#!/usr/bin/env python3
"""The functions that Holdfast adds to an older SQLite, the errors for other newer features, and schemas in a cluster
whose members have different versions. Also the refusal of numbers without a type.

NEWER_SQLITE is the path of a current libsqlite3.so.0, which is the reference. HOLDFAST_SEEDS multiplies the number of
random expressions."""
import calendar
import ctypes
import glob
import json
import os
import random
from contextlib import closing

from harness import HOLDFASTD, Cluster, ReplyError, at, run_tests, shared, tool, wait_for
from newer_sqlite import newer_environment, newer_library
from operations import lead
from releases import LAST_LEVEL, finalize, level, old_server
from replies import error_of, pipeline, rows
from tool_runs import sql


class Reference:
    """A connection of the newer library."""
    ROW = ctypes.CFUNCTYPE(ctypes.c_int, ctypes.c_void_p, ctypes.c_int, ctypes.POINTER(ctypes.c_char_p),
                           ctypes.c_void_p)

    def __init__(self, path=":memory:"):
        self.sqlite, self.db = ctypes.CDLL(newer_library()), ctypes.c_void_p()
        assert self.sqlite.sqlite3_open(path.encode(), ctypes.byref(self.db)) == 0

    def run(self, sql):
        """Returns the first column of each row, or None after an error."""
        values = []
        on_row = self.ROW(lambda _data, _n, row, _names: values.append(row[0]) or 0)
        return values if self.sqlite.sqlite3_exec(self.db, sql.encode(), on_row, None, None) == 0 else None

    def close(self):
        self.sqlite.sqlite3_close(self.db)


def value(conn, expression, *args):
    return rows(conn, "SELECT " + expression, *args)[0][0]


def release(node):
    return int(value(node, "sqlite_version()").split(b".")[1])


# ---- results ---------------------------------------------------------------------------------------------------------

def some_time(r):
    year, month = r.choice([r.randint(1600, 9000), r.randint(1998, 2030)]), r.randint(1, 12)
    last = calendar.monthrange(year, month)[1]
    date = f"{year:04}-{month:02}-{r.choice([1, last, last - 1, r.randint(1, last)]):02}"
    time = f"{r.choice([0, 12, 23, r.randint(0, 23)]):02}:{r.randint(0, 59):02}"
    return r.choice([f"'{date}'", f"'{date} {time}'", f"'{date}T{time}:59.{r.randint(0, 999):03}Z'", f"'{time}:07.5'",
                     f"'{date} {time}:01.001-07:30'", f"{r.randint(2400000, 2500000)}.25"] * 5 + ["NULL", "'never'"])


def newer_modifier(r):
    shift = f"{r.choice('+-')}{r.randint(0, 30):0{r.choice([4, 4, 5])}}-{r.randint(0, 12):02}-{r.randint(0, 31):02}"
    return r.choice(["subsec", "SubSecond", "floor", "floor", "Ceiling", "end of day", "end of month", "END OF YEAR",
                     f"weekday -{r.randint(0, 7)}", shift, shift + " 10:20", shift + " 23:59:58.765"] * 8 +
                    ["end of week", "weekday -", "weekday -1.5", shift + " ", shift + "T10:20", shift + " 25:00"])


def older_modifier(r):
    unit = r.choice(["month", "months", "years", "days", "hours", "seconds"])
    return r.choice([f"{r.randint(-30, 30):+} {unit}"] * 30 + [f"{r.randint(0, 9)}.5 {unit}", "start of month",
                    "start of day", f"weekday {r.randint(0, 6)}", "-01:30"] * 3 + ["unixepoch", "auto", "soon"])


def date_call(r):
    modifiers = [newer_modifier(r)] + [r.choice([newer_modifier, older_modifier])(r) for _ in range(r.randint(0, 3))]
    r.shuffle(modifiers)
    start = r.choice([some_time(r)] * 8 + [f"{r.randint(0, 1 << 32)}.125, '{r.choice(['unixepoch', 'auto'])}'",
                                           f"'2023-02-{r.randint(29, 31)}', '{r.choice(['floor', '+1 year'])}'"])
    arguments = start + "".join(f", '{m}'" for m in modifiers) + ", '+0 days'"  # SQLite prints February 30 otherwise
    text = " ".join(r.sample(["%" + c for c in "deFfGgHIjklMmpPRSsTUuVWwY%"] + ["T", "é"], 5))
    return r.choice([f"{name}({arguments})" for name in ("date", "time", "datetime", "julianday", "unixepoch")] +
                    [f"strftime('{text}', {arguments})", f"strftime('%G %V %U {text}', {some_time(r)})",
                     f"timediff({some_time(r)}, {some_time(r)})"] * 2)


def text_call(r):
    def text(*parts):
        return "'" + "".join(r.choice(parts) for _ in range(r.randint(0, 5))) + "'"

    def anything():
        return r.choice(["NULL", "0", "-17", "1.5", "x''", "x'c3a900ff'", "'1x'", "char(97, 0, 10)", "char(9, 92, 39)",
                         text("a", "é", "''", "\\", "\n", "\x1f", "\x7f", " ")])

    def several(least):
        return ", ".join(anything() for _ in range(r.randint(least, 6)))

    digits = text("0a", "Ff", "41", "7c", "9", " ", "-", "é", "g")
    escapes = text("a", "é", "\\\\", "\\000a", "\\u00E9", "\\u20ac", "\\+01F600", "\\U0010ffff", "\\ud83d",
                   "\\UFFFFFFFF", "\\u0000", r.choice(["b", "c", "\\", "\\u12", "\\n"]))
    table = " UNION ALL ".join(f"SELECT {r.choice(['NULL', '7', repr('é')])} x" for _ in range(4))
    return r.choice([f"concat({several(0)})", f"concat_ws({several(0)})", f"octet_length({anything()})",
                     f"unhex({digits})", f"unhex({digits}, {r.choice([text(' ', '-', 'é', '9'), 'NULL'])})",
                     f"unistr({escapes})", f"unistr_quote({anything()})", f"if({several(1)})", f"iif({several(1)})",
                     f"json_array(if({anything()}, json('[1]')))", f"(SELECT string_agg(x, '+') FROM ({table}))",
                     f"(SELECT group_concat(s) FROM (SELECT string_agg(x, '--') OVER (ROWS 1 PRECEDING) s "
                     f"FROM ({table})))"])


def test_functions_have_the_results_of_a_current_sqlite():
    with closing(Reference()) as reference, shared(1) as c, closing(c.leader().conn()) as conn:
        for seed in range(30 * int(os.environ.get("HOLDFAST_SEEDS", 1))):
            r = random.Random(seed)
            calls = [date_call(r) for _ in range(70)] + [text_call(r) for _ in range(30)]
            if 44 <= release(conn) <= 50:  # the library's own concat_ws skips empty strings
                calls = [call for call in calls if not call.startswith("concat_ws")]
            queries = [f"SELECT typeof(v) || ' ' || iif(typeof(v) = 'real', printf('%d', round(v * 1000)), hex(v)) "
                       f"FROM (SELECT {call} AS v)" for call in calls]
            for call, query, reply in zip(calls, queries, pipeline(conn, *[("SQL.QUERY", q) for q in queries])):
                result = None if isinstance(reply, ReplyError) else reply[3][0]
                assert result == reference.run(query), (seed, call, reply, reference.run(query))


def test_regexp_is_that_of_libsql_and_is_bounded():
    with shared(1) as c:
        node = c.leader()
        for text, pattern, expected in [
                ("abc", "^a.c$", 1), ("abc", "B", 0), ("ÄB", "(?i)^äb$", 1), ("é1", r"^\w\d$", 1),
                ("abab", r"^(ab)\1$", 1), ("ab", "a(?!b)", 0), ("", "", 1), (b"\xff", ".", 0)]:
            assert value(node, "? REGEXP ?", text, pattern) == expected, pattern
        assert rows(node, "SELECT NULL REGEXP 'a', 12 REGEXP 2, 'a' NOT REGEXP 'b'") == [[0, 1, 1]]
        assert rows(node, "SELECT 'b' REGEXP column1 FROM (VALUES ('a'), ('b'))") == [[0], [1]]
        assert "missing closing parenthesis" in error_of(node, "SQL.QUERY", "SELECT 'a' REGEXP '('")
        assert "is NULL" in error_of(node, "SQL.QUERY", "SELECT 'a' REGEXP NULL")
        assert value(node, "printf('%.*c', 3000000, 'a') || 'xy' REGEXP '[xz]y$'") == 1
        quadratic = "SELECT printf('%.*c', ?, 'a') REGEXP 'a*[bc]'"
        assert "too complex" in error_of(node, "SQL.QUERY", quadratic, 100_000)
        node.call("CONFIG", "SET", "sql-statement-timeout", 100)
        assert "sql-statement-timeout" in error_of(node, "SQL.QUERY", quadratic, 50_000_000)
        node.call("CONFIG", "SET", "sql-statement-timeout", 30000)


def test_unhex_obeys_the_time_limit():
    with shared(1) as c:
        node = c.leader()
        slow = "SELECT unhex(replace(hex(zeroblob(10000)), '0', ?), ?)"
        node.call("CONFIG", "SET", "sql-statement-timeout", 300)
        assert "sql-statement-timeout" in error_of(node, "SQL.QUERY", slow, "z" * 1000, "y" * 999 + "z")
        node.call("CONFIG", "SET", "sql-statement-timeout", 30000)


# Uses the supplied functions in each part of a schema.
SCHEMA = """
CREATE TABLE t(id INTEGER PRIMARY KEY, name TEXT CHECK (name REGEXP '^[a-z]+$' AND octet_length(name) < 9),
               at DEFAULT (CAST(unixepoch('subsecond') * 1000 AS INTEGER)) NOT NULL, day DEFAULT '2024-01-31',
               label AS (concat(name, unistr('\\u0021'))) STORED, due AS (date(day, '+1 month', 'floor')));
CREATE INDEX by_week ON t(strftime('%G-%V', day), concat_ws('-', name, id)) WHERE if(id > 0, 1);
CREATE TABLE log(line);
CREATE TRIGGER logs AFTER INSERT ON t BEGIN INSERT INTO log VALUES (timediff(new.due, new.day)); END;
CREATE VIEW labels AS SELECT string_agg(label, ' ') AS text FROM t;
"""


def test_functions_work_in_schemas_and_in_the_tool():
    with Cluster(1) as c:
        node = c.leader()
        sql(node, SCHEMA + "INSERT INTO t(name) VALUES ('ada'), ('bob')")
        assert "CHECK constraint failed" in error_of(node, "SQL.EXEC", "INSERT INTO t(name) VALUES ('Eve')")
        query = "SELECT text, due, line, at > 1e12 FROM labels, t, log LIMIT 1"
        expected = "ada! bob!|2024-02-29|+0000-00-29 00:00:00.000|1\n"
        assert sql(node, query) == expected

        # The current time is the same throughout a statement, and must not enter an index.
        assert value(node, "datetime('subsec') = strftime('%F %R:%f')") == 1
        assert value(node, "timediff('now', 'subsec')") == b"+0000-00-00 00:00:00.000"
        insert = "INSERT INTO t(name, day) VALUES ('a', ?)"
        for day in "now", "subsec":
            assert "non-deterministic use" in error_of(node, "SQL.EXEC", insert, day)
        node.call("SQL.EXEC", "CREATE TABLE past(day CHECK (date(day) > '2000'))")
        assert "non-deterministic use" in error_of(node, "SQL.EXEC", "INSERT INTO past VALUES ('now')")
        assert value(node, "iif(1, 2, json('{'))") == 2

        exported, backup = os.path.join(c.dir, "app.db"), os.path.join(c.dir, "backup.zst")
        for command in ["export", "--sqlite", exported], ["backup", "--out", backup], \
                ["import", exported, "--existing", "replace"]:
            code, _, err = tool(*command, *at(node))
            assert code == 0, (command, err)
        assert sql(node, query + "; PRAGMA integrity_check") == expected + "ok\n"
        code, out, err = tool("sql", backup, "SELECT concat(text, '?') FROM labels")
        assert code == 0 and "ada! bob!?" in out, err
        node.call("SQL.EXEC", "DELETE FROM t WHERE name = 'bob'")
        code, _, err = tool("import", backup, "--table", "t", *at(node))
        assert code == 0 and sql(node, query) == expected, err

        # Without the date functions, a copy of this index would have other entries.
        weeks = ("PRAGMA journal_mode = WAL; CREATE TABLE w(day CHECK (day > 0));"
                 "CREATE INDEX i ON w(date(day, 'end of month')); INSERT INTO w VALUES ('2024-02-01')")
        assert import_file(c, node, weeks) == "" and sql(node, "PRAGMA integrity_check") == "ok\n"
        assert not [name for name in os.listdir(c.dir) if name.startswith("source.db.import")]
        if release(node) < 47:
            for schema in "CREATE VIEW v AS SELECT RAISE(FAIL, -1)", "CREATE VIRTUAL TABLE f USING fts5(x, locale=1)":
                assert "requires SQLite 3.47 or later" in import_file(c, node, schema), schema
            assert "requires SQLite 3.51" in tool("sql", backup, "SELECT median(id) FROM t")[2]
            dump = os.path.join(c.dir, "dump.sql")
            with open(dump, "w", encoding="ascii") as file:
                file.write("CREATE VIRTUAL TABLE f USING fts5(x, locale=1);\n")
            assert "requires SQLite 3.47" in tool("import", dump, "--existing", "replace", *at(node))[2]

        node.call("SQL.DATABASE", "CREATE", "acme")
        sql(node, SCHEMA + "ALTER TABLE log ALTER COLUMN line TO line CHECK (line REGEXP '^[+]');"
                           "INSERT INTO t(name) VALUES ('ada'), ('bob')", "--sql-database", "acme")
        assert sql(node, query, "--sql-database", "acme") == expected


def test_errors_name_the_required_version():
    with shared(1) as c:
        node = c.leader()
        sql(node, "CREATE TABLE t(x, y DEFAULT (json_pretty('1'))); CREATE VIEW v AS SELECT jsonb_array(); "
                  "CREATE VIRTUAL TABLE f USING fts5(x)")
        for statement, required in [
                ("SELECT JSONB('[1]')", 45), ("SELECT * FROM v", 45), ("INSERT INTO t(x) VALUES (1)", 46),
                ("SELECT json_valid('1', 2)", 45), ("SELECT * FROM jsonb_each('[]')", 51), ("SELECT 1_000", 46),
                ("SELECT group_concat(x, ',' ORDER BY x) FROM t", 44), ("ALTER TABLE t DROP CONSTRAINT c", 53),
                ("CREATE TRIGGER g AFTER DELETE ON t BEGIN SELECT 1; SELECT RAISE(ABORT, 'a' || old.x); END", 47),
                ("CREATE VIRTUAL TABLE g USING fts5(x, content='', contentless_delete=1)", 43),
                ("CREATE VIRTUAL TABLE h USING fts5(x, tokenize='trigram remove_diacritics 1')", 45),
                ("INSERT INTO f(f, rank) VALUES ('secure-delete', 1)", 42), ("REINDEX EXPRESSIONS", 53)]:
            if release(node) < required:
                assert f"requires SQLite 3.{required} or later" in error_of(node, "SQL.EXEC", statement), statement
        for statement in ("SELECT nothing_like_it(1)", "SELECT * FROM median", "SELECT jsonb(1) FROM",
                          "SELECT (SELECT x FROM t ORDER BY x), sum(x) OVER (ORDER BY x), '1_0' FROM"):
            assert "requires" not in error_of(node, "SQL.EXEC", statement), statement
        sql(node, "DROP TABLE t; DROP VIEW v; DROP TABLE f")


# ---- different versions ----------------------------------------------------------------------------------------------

# Each requires a newer library than that of Debian 12 or 13.
NEWER_SCHEMAS = [
    ("CREATE TABLE a(x, y AS (jsonb(x)))", 45), ("CREATE TABLE a(x CHECK (json_valid(x, 6)))", 45),
    ("CREATE TABLE a(x DEFAULT (\"Json_Pretty\" /* */ ('1')))", 46), ("CREATE INDEX a ON t(jsonb(name))", 45),
    ("CREATE TABLE a(x CHECK (geopoly_area(x) > 0))", 54), ("CREATE VIEW a AS SELECT median(id) FROM t", 51),
    ("CREATE TRIGGER a AFTER INSERT ON t BEGIN SELECT 1; SELECT * FROM jsonb_each('1'); END", 51),
    ("CREATE VIRTUAL TABLE a USING fts5(x, content='', contentless_delete=1)", 43),
    ("CREATE VIRTUAL TABLE a USING fts5(x, locale = 1)", 47),
    ("CREATE VIRTUAL TABLE a USING fts5(x, tokenize = \"trigram remove_diacritics 1\")", 45),
    ("ALTER TABLE log ADD COLUMN y AS (jsonb(line))", 45), ("INSERT INTO f(f, rank) VALUES ('secure-delete', 1)", 42)]
FULL_TEXT = "CREATE VIRTUAL TABLE f USING fts5(x, tokenize='porter ascii', prefix=2);"


def import_file(c, node, schema, env=None):
    """Returns the error, if any."""
    path = os.path.join(c.dir, "source.db")
    with closing(Reference(path)) as source:
        assert source.run(schema) is not None, schema
    code, _, err = tool("import", path, "--existing", "replace", *at(node), env=env)
    for name in glob.glob(path + "-*") + [path]:
        os.unlink(name)
    return err if code != 0 else ""


def versions_in_status(node):
    lines = tool("status", *at(node))[1].split("\n\n")[0].split("\n")
    versions = [member["sqlite_version"] for member in json.loads(tool("status", "--json", *at(node))[1])["nodes"]]
    assert [line.split()[-1] for line in lines] == ["SQLITE"] + versions, lines
    return versions


def lead_with_versions(c, node):
    """Waits until the node leads and knows the version that each other member now has."""
    lead(c, node)
    for other in set(c.nodes) - {node}:
        field = "sqlite_version=" + other.info("server").get("sqlite_version", "")
        wait_for("the version", lambda: field in node.info("members")[f"member{other.number}"])


def test_tables_stay_writable_under_the_oldest_voter():
    c = Cluster(3)
    old, new, other = c.nodes
    new.env = other.env = newer_environment()
    with c:
        lead_with_versions(c, new)
        versions = [value(node, "sqlite_version()").decode() for node in c.nodes]
        assert versions_in_status(new) == versions
        refused = [(statement, required) for statement, required in NEWER_SCHEMAS if required > release(old)]
        sql(new, SCHEMA + FULL_TEXT)
        for statement, required in refused:
            message = f"requires SQLite 3.{required} or later, and member 1 has {versions[0]}"
            assert message in error_of(old, "SQL.EXEC", statement), statement
        for statement, required in refused[-5:] + [("CREATE VIEW a AS SELECT RAISE(FAIL, 1 + 1)", 47)]:
            schema = "CREATE TABLE t(id, name); CREATE TABLE log(line);" + FULL_TEXT + statement
            error = import_file(c, other, schema, newer_environment())
            assert f"requires SQLite 3.{required} or later" in error, (statement, error)
        new.call("SQL.DATABASE", "CREATE", "acme")
        assert "member 1 has" in error_of(old, "SQL.EXEC", "DATABASE", "acme", "CREATE TABLE a(x DEFAULT (median(1)))")
        alter = "ALTER TABLE log ALTER COLUMN line TO line CHECK (geopoly_area(line))"
        assert "member 1 has" in error_of(old, "SQL.EXEC", alter)
        dump = os.path.join(c.dir, "dump.sql")
        with open(dump, "w", encoding="ascii") as file:
            file.write("CREATE TABLE a(x DEFAULT (jsonb_array_insert('[]')));\n")
        for options in ["--existing", "replace"], ["--add"]:
            code, _, err = tool("import", dump, *options, *at(new))
            assert code == 1 and "member 1 has" in err, err
        if release(old) < 42:
            assert "3.42" in error_of(new, "SQL.EXEC", "INSERT INTO f(f, rank) VALUES (?, ?)", "secure-delete", 1)

        # Names and texts that resemble newer features, and statements that do not store their expressions.
        sql(new, "CREATE TABLE median(jsonb JSONB, locale CHAR(9) DEFAULT 'jsonb(1)', rank REFERENCES median(rank));"
                 "CREATE UNIQUE INDEX m ON median(rank); CREATE TABLE copy AS SELECT jsonb('1') AS x;"
                 "INSERT INTO median(locale) VALUES ('secure-delete'); UPDATE copy SET x = json_pretty(x);"
                 "CREATE TRIGGER c AFTER DELETE ON copy BEGIN INSERT INTO median(rank) VALUES (1); END")
        for node in new, old:
            lead_with_versions(c, node)
            sql(node, "INSERT INTO t(name) VALUES ('ada'); INSERT INTO f VALUES ('text')")
        for node in c.nodes:
            assert rows(node, "PRAGMA integrity_check") == [[b"ok"]]
        assert "member 1 has" in error_of(new, "SQL.EXEC", "CREATE TABLE a(x DEFAULT (jsonb_array_insert('[]')))")

        # A member that is down keeps its version. For a leader that never learned it, it counts as the oldest.
        lead(c, new)
        old.kill()
        assert versions_in_status(new) == versions
        for node in new, other:
            node.kill()
            node.start()
        assert "member 1 has not reported its version" in error_of(c.leader(), "SQL.EXEC", refused[0][0])

        # What was created while all voters were current does not block other changes after one was downgraded.
        old.start(env=newer_environment()).wait_ready()
        lead_with_versions(c, new)
        modern = "CREATE TABLE IF NOT EXISTS modern(x, y AS (json_array_insert(x, '$[0]', 1)))"
        sql(new, modern + "; CREATE TRIGGER g AFTER DELETE ON t BEGIN SELECT RAISE(ABORT, 'row ' || old.id); END")
        old.kill()
        old.env = {}
        old.start().wait_ready()
        lead_with_versions(c, new)
        sql(new, modern + "; CREATE TABLE plain(x); ALTER TABLE modern ADD COLUMN z; DROP TRIGGER g")
        assert "member 1 has" in error_of(new, "SQL.EXEC", modern.replace("modern", "second"))


def test_numbers_need_their_types_from_the_end_of_an_upgrade():
    c = Cluster(1)
    node = c.node(1)
    c.binary = node.binary = old_server()
    cheap = "FROM carts WHERE count > ? AND price * count < ?"
    with c:
        wait_for("the level of the release", lambda: level(node) == LAST_LEVEL)
        node.call("SQL.EXEC", "CREATE TABLE carts(price INTEGER, count INTEGER)")
        node.call("SQL.EXEC", "INSERT INTO carts VALUES (?, ?), (?, ?)", 2, 1, 50, 2)
        assert node.stop() == 0
        node.binary = HOLDFASTD
        node.start().wait_ready()
        conn = node.conn()
        assert conn.call("SQL.QUERY", f"SELECT count(*) {cheap}", 0, 10)[3] == [[2]]
        assert conn.call("SQL.EXEC", "UPDATE carts SET count = count WHERE price * count < ?", 10)[5] == 2

        finalize([node])
        refused = "ARGS_INVALID argument 2 looks like a number"
        delete = ("SQL.EXEC", f"DELETE {cheap}", 0, 10)
        assert "put TYPES tf before" in error_of(conn, "SQL.QUERY", f"SELECT count(*) {cheap}", 0, 9.5)
        assert "put TYPES ti before" in error_of(conn, *delete)
        assert error_of(conn, "HF.ONCE", conn.call("HF.SESSION", "OPEN"), 1, *delete).startswith(refused)
        assert refused in error_of(conn, "HF.TXN", "ATOMIC", "THEN", 1, len(delete), *delete)
        assert refused in str(pipeline(conn, ("MULTI",), delete, ("EXEC",))[2])
        assert conn.call("SQL.QUERY", "TYPES", "tt", f"SELECT count(*) {cheap}", 0, 10)[3] == [[2]]
        conn.call("SQL.EXEC", "TYPES", "ti", *delete[1:])
        assert conn.call("SQL.QUERY", "SELECT price FROM carts WHERE count >= ? LIMIT ?", 1, 5)[3] == [[50]]


if __name__ == "__main__":
    run_tests([v for k, v in sorted(globals().items()) if k.startswith("test_")])
