#!/usr/bin/env python3
"""Random statements give the same answers in a cluster as in plain SQLite, and the export has the same content.
Run: HOLDFASTD=build/holdfastd [SEED=N] tests/cluster/test_sql_random.py"""
import os
import random
import sqlite3

from harness import Cluster, at, run_tests, tool
from random_sql import READS, TABLES, WRITES, compare, expand, first_schema

SEED = int(os.environ.get("SEED", 1))
# Its pages are sent ahead.
LARGE = ("CREATE TABLE large AS WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 600) "
         "SELECT i, printf('%.3000c', char(65 + i % 26)) AS v FROM n")


def run_rounds(rng, plain, nodes):
    conns = [node.conn() for node in nodes]
    for _ in range(15):
        kinds = rng.choices([("SQL.EXEC", WRITES), ("SQL.QUERY", READS), ("SQL.EXEC", TABLES),
                             ("SQL.EXEC", ["DROP TABLE a#"])], [70, 20, 8, 1], k=20)
        compare(plain, rng.choice(conns), [(name, expand(rng, rng.choice(templates))) for name, templates in kinds])


def content(db):
    schema = db.execute("SELECT name, type, sql FROM sqlite_master ORDER BY name").fetchall()
    # The shadow tables of FTS5 depend on the size of a page.
    return schema, [sorted(db.execute(f"SELECT * FROM {name}"), key=repr)
                    for name, kind, _ in schema if kind == "table" and not name.startswith("notes_")]


def test_random_statements_answer_as_in_sqlite():
    rng = random.Random(SEED)
    plain = sqlite3.connect(":memory:", isolation_level=None, cached_statements=0)
    plain.execute("PRAGMA foreign_keys = ON")
    with Cluster(3) as c:
        compare(plain, c.leader().conn(), [("SQL.EXEC", s) for s in [*first_schema(rng), LARGE]])
        run_rounds(rng, plain, c.nodes)
        former = c.leader()
        former.kill()
        others = [node for node in c.nodes if node is not former]
        c.leader(others)
        run_rounds(rng, plain, others)
        former.start()
        c.settle()
        c.same_digest()

        path = os.path.join(c.dir, "tables.db")
        done = tool("export", "--sqlite", path, *at(former))
        assert done[0] == 0, done
        exported = sqlite3.connect(path)
        assert exported.execute("PRAGMA integrity_check").fetchall() == [("ok",)]
        assert content(exported) == content(plain)


if __name__ == "__main__":
    run_tests([test_random_statements_answer_as_in_sqlite])
