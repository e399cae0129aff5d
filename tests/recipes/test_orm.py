#!/usr/bin/python3
"""docs/use/orm.md and examples/orm, with Drizzle, BullMQ and kafkajs.
Run: HOLDFASTD=build/holdfastd tests/recipes/test_orm.py [part of a test's name ...]"""
import contextlib
import json
import re
import subprocess

from support import EXAMPLES, TOP, run_tests

import manual
from harness import CLEAN, PATIENCE, Cluster, wait_for
from hrana_wire import Stream
from kafka_wire import Kafka
from replies import as_map, rows

ORM = EXAMPLES / "orm"
LEAVE = 13


def prepare(cluster, node):
    """Returns the environment of programs that use this node."""
    for statement in (ORM / "schema.sql").read_text().splitlines():
        node.call("SQL.EXEC", statement)
    return {**CLEAN, "SQL_URL": f"http://127.0.0.1:{node.sql_port}", "REDIS_URL": f"redis://127.0.0.1:{node.port}",
            "KAFKA_BROKERS": cluster.bootstrap()}


def test_page():
    programs = " ".join("".join(path.read_text() for path in ORM.glob("*.js")).split())
    for block in re.findall(r"(?s)```js\n(.*?)```", (TOP / "docs/use/orm.md").read_text()):
        for part in block.split("\n\n"):
            assert " ".join(part.split()) in programs, part
    manual.check("use/orm.md", before=f"ln -s '{EXAMPLES}' examples; holdfast dev up", is_exact=True)


def test_a_job_exists_only_with_its_row():
    with Cluster(1).with_kafka().with_sql() as cluster:
        node = cluster.leader()
        env = prepare(cluster, node)

        def order(number, **options):
            return subprocess.run(["node", ORM / "receipt.js", str(number), "book", json.dumps(options)], env=env,
                                  stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                                  timeout=4 * PATIENCE).stdout

        assert order(1, delay=50, jobId="first") == "receipt for order 1\n"
        assert "UNIQUE" in order(1)
        assert "BullMQ returned -5" in order(2, parent={"id": "absent", "queue": "bull:mail"})
        assert order(3, priority=2) == "receipt for order 3\n"
        assert rows(node, "SELECT id FROM orders") == [[1], [3]]
        assert node.call("ZRANGE", "bull:mail:completed", 0, -1) == [b"first", b"2"]


def test_each_event_has_one_row():
    with Cluster(3).with_kafka().with_sql() as cluster, contextlib.ExitStack() as stack:
        node, items = cluster.followers()[0], []
        env = prepare(cluster, node)
        node.call("HF.TOPIC", "CREATE", "orders", "PARTITIONS", 2)

        def start():
            process = stack.enter_context(subprocess.Popen(["node", ORM / "ship.js"], env=env,
                                                           stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL))
            stack.callback(process.kill)

        def produce(n):
            for i in range(len(items), len(items) + n):
                node.call("HF.PRODUCE", "orders", "PARTITION", i % 2, "VALUE", i)
                items.append([i])

        def members():
            return [as_map(m)["id"] for m in as_map(node.call("HF.GROUP", "DESCRIBE", "shipping"))["members"]]

        def check():
            wait_for("the offsets", lambda: len(items) == sum(
                node.call("HF.GROUP", "OFFSET", "shipping", "orders", p) or 0 for p in (0, 1)), 4 * PATIENCE)
            assert rows(node, "SELECT item + 0 FROM shipments ORDER BY 1") == items

        start()
        produce(10)
        check()
        # The member is removed while its transaction waits for the writer, and its successor reads the same events.
        node.call("CONFIG", "SET", "sql-idle-timeout", 600000, "sql-transaction-timeout", 600000)
        writer = Stream(node)
        writer.sql("BEGIN IMMEDIATE")
        produce(10)
        wait_for("the member's transaction", lambda: cluster.leader().counter("sql_write_queue") >= 1)
        assert Kafka(node.kafka_port).ask(LEAVE, 0, "shipping", members()[0]) == (0,)
        start()
        wait_for("the successor", members)
        writer.sql("ROLLBACK")
        check()
        produce(200)
        next(n for n in (cluster.leader(), *cluster.nodes) if n is not node).kill()
        check()


def test_batches_with_gaps_and_overlaps():
    with Cluster(1).with_kafka().with_sql() as cluster:
        node = cluster.leader()
        env = prepare(cluster, node)
        node.call("HF.TOPIC", "CREATE", "orders", "PARTITIONS", 1)

        def ship(count):
            return subprocess.Popen(["node", ORM / "ship.js", str(count)], env=env, stdout=subprocess.DEVNULL)

        def produce(values):
            """The marker of the transaction takes an offset."""
            subprocess.run(["kcat", "-b", cluster.bootstrap(), "-P", "-t", "orders", "-X", "transactional.id=a"],
                           input="".join(f"{n}\n" for n in values), text=True, check=True, timeout=PATIENCE)

        def finish(process, items):
            try:
                assert process.wait(4 * PATIENCE) == 0
            finally:
                process.kill()
            assert rows(node, "SELECT item + 0 FROM shipments ORDER BY 1") == [[n] for n in items]

        produce(range(3))
        produce(range(3, 1200))
        finish(ship(1200), range(1200))
        assert node.call("HF.GROUP", "OFFSET", "shipping", "orders", 0) == 1201
        # While a batch that begins after a gap waits for the writer, another transaction ships its first event.
        produce(range(1200, 1210))
        node.call("CONFIG", "SET", "sql-idle-timeout", 600000, "sql-transaction-timeout", 600000)
        writer = Stream(node)
        writer.sql("BEGIN IMMEDIATE")
        writer.sql("INSERT INTO shipments(item) VALUES (1200)")
        process = ship(9)
        try:
            wait_for("the member's transaction", lambda: node.counter("sql_write_queue") >= 1)
            member = as_map(as_map(node.call("HF.GROUP", "DESCRIBE", "shipping"))["members"][0])["id"]
            node.call("HF.GROUP", "COMMIT", "shipping", "orders", 0, 1203, "MEMBER", member)
            writer.sql("COMMIT")
        finally:
            finish(process, range(1210))


if __name__ == "__main__":
    run_tests(globals())
