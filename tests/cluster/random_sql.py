"""Random SQL statements, and the comparison of a node's replies with plain SQLite."""
import re
import sqlite3

from harness import ReplyError

# In a template, # is the digit of a table, @ a small number, and ~ a value.
TABLES = [
    "CREATE TABLE a#(id INTEGER PRIMARY KEY AUTOINCREMENT, k UNIQUE, v CHECK (v IS NOT 13))",
    "CREATE TABLE a#(id INT PRIMARY KEY, k, v) WITHOUT ROWID",
    "CREATE TABLE a#(id INTEGER PRIMARY KEY, k REFERENCES a#(id) ON DELETE CASCADE, v)",
]
WRITES = [
    "CREATE INDEX i@ ON a#(v, k)",
    "CREATE TRIGGER g@ AFTER UPDATE ON a# BEGIN INSERT INTO notes VALUES (new.id || ' w#'); END",
    "ALTER TABLE a# ADD COLUMN c# DEFAULT @",
    "INSERT INTO a#(id, k, v) VALUES (@, @, ~) RETURNING *",
    "INSERT OR FAIL INTO a#(id, k, v) VALUES (@, @, ~), (@, @, ~)",
    "INSERT OR ROLLBACK INTO a#(id, k, v) VALUES (@, @, ~), (@, @, ~)",
    "INSERT INTO a#(id, k, v) VALUES (@, @, ~) ON CONFLICT DO UPDATE SET v = excluded.v",
    "WITH n(i) AS (SELECT @ UNION ALL SELECT i + 3 FROM n LIMIT @) REPLACE INTO a#(id, k, v) SELECT i, i, ~ FROM n",
    "UPDATE a# SET v = ~ WHERE id % 5 = #",
    "DELETE FROM a# WHERE id BETWEEN @ AND @ RETURNING id",
    "INSERT INTO notes VALUES ('w# w@')",
]
READS = [
    "SELECT * FROM a# WHERE id > @ ORDER BY id LIMIT 5",
    "SELECT count(*), sum(length(v)), json_group_array(id) FROM (SELECT * FROM a# ORDER BY id)",
    "SELECT rowid, * FROM notes('w#') ORDER BY rank, rowid LIMIT 5",
]
VALUES = ["NULL", "@", "'text @'", "x'0#ff'", "printf('%.@00c', 'a')"]


def expand(rng, template):
    template = re.sub("~", lambda _: rng.choice(VALUES), template)
    return re.sub("[#@]", lambda m: str(rng.randrange(3 if m[0] == "#" else 60)), template)


def compare(plain, conn, commands):
    """The commands are pipelined, so later ones run on the leader's overlay."""
    for words in commands:
        conn.send(*words)
    for _, statement in commands:
        reply = conn.read()
        try:
            rows = [[v.encode() if isinstance(v, str) else v for v in row] for row in plain.execute(statement)]
        except sqlite3.Error as error:
            assert isinstance(reply, ReplyError) and str(reply).endswith(f" {error}"), (statement, reply, error)
        else:
            assert not isinstance(reply, ReplyError) and reply[3] == rows, (statement, reply, rows)


def first_schema(rng):
    tables = [expand(rng, template.replace("#", str(i), 1)) for i, template in enumerate(TABLES)]
    return [*tables, "CREATE VIRTUAL TABLE notes USING fts5(text)"]
