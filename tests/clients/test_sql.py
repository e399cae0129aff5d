#!/usr/bin/env python3
"""@libsql/client, Drizzle, Kysely and Prisma, unmodified, on three nodes and through the death of the leader.
Needs node and (once) `npm ci --ignore-scripts` in the folder sql.
Run: HOLDFASTD=build/holdfastd tests/clients/test_sql.py"""
import os
import re
import subprocess
import sys
import threading

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "cluster"))
from harness import CLEAN, Cluster, PATIENCE, run_tests, wait_level  # noqa: E402

FOLDER = os.path.join(HERE, "sql")


def test_the_stock_clients_through_a_killed_leader():
    # With these variables Prisma neither downloads an engine nor reports its use.
    subprocess.run(["node_modules/.bin/prisma", "generate"], cwd=FOLDER, check=True, stdout=subprocess.DEVNULL,
                   env={**CLEAN, "PRISMA_SCHEMA_ENGINE_BINARY": "/bin/false", "CHECKPOINT_DISABLE": "1"})
    with Cluster(3).with_sql() as c:
        wait_level(c)
        with subprocess.Popen(["node", "main.js", *(str(n.sql_port) for n in c.nodes)], stdout=subprocess.PIPE,
                              text=True, cwd=FOLDER, env=CLEAN) as program:
            watchdog = threading.Timer(PATIENCE * 4, program.kill)
            watchdog.start()
            try:
                assert program.stdout.readline() == "READY\n"
                killed = c.leader()
                killed.kill()
                summary = program.stdout.read()
                assert program.wait() == 0, summary
            finally:
                watchdog.cancel()
                program.kill()
        print("     " + summary.strip())
        killed.start()
        c.leader()
        c.same_digest()


def test_the_example_of_the_manual():
    with open(os.path.join(HERE, "..", "..", "docs", "use", "sql.md"), encoding="utf-8") as f:
        page = f.read()
    example, = re.findall(r"^```js\n(.*?)^```", page, re.M | re.S)
    assert "127.0.0.1:10379" in example
    with Cluster(1).with_sql() as c:
        wait_level(c)
        node = c.node(1)
        for statement in re.findall(r'^\$ holdfast sql "(.*)"$', page[:page.index(example)], re.M):
            node.call("SQL.EXEC", statement)
        subprocess.run(["node", "--input-type=module"], input=example.replace("10379", str(node.sql_port)), text=True,
                       cwd=FOLDER, env=CLEAN, check=True, timeout=PATIENCE)
        assert [[b"ada", b"12.5"], [b"bob", b"7"]] in node.call("SQL.QUERY", "SELECT customer, total FROM orders")


if __name__ == "__main__":
    run_tests([test_the_stock_clients_through_a_killed_leader, test_the_example_of_the_manual])
