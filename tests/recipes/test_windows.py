#!/usr/bin/python3
"""examples/windows: every read of the counts equals a recount of the topic."""
import collections
import itertools
import json
import random
import subprocess
import sys
import threading

from support import EXAMPLES, HOLDFAST, PATIENCE, Dev, check_page, run_tests, wait_for

import kafka
import redis

HERE = EXAMPLES / "windows"
sys.path.append(str(HERE))
from windows import Windows, parse  # noqa: E402

WORKER = [sys.executable, HERE / "worker.py"]
# With small batches, a small backlog takes many transactions, between and during which the kills happen.
SLOW_WORKER = [sys.executable, "-c", f"import sys; sys.path[0] = {str(HERE)!r}; import windows, worker; "
               "windows.BATCH = 4; worker.main()"]
SNAPSHOT = """SELECT width,
    (SELECT json_group_array(json_array(part, next)) FROM window_positions WHERE state = 'live'),
    (SELECT json_group_array(json_array(start, key, count)) FROM window_counts),
    (SELECT json_group_array(json_array(part, offset)) FROM window_rejects)
    FROM window_generations WHERE state = 'live'"""


def event(time, key):
    return json.dumps({"time": time, "key": key}).encode()


def read_topic(cluster, partitions):
    """(partition, offset, value) of all records, through the Redis port."""
    for part in range(partitions):
        offset = 0
        while records := cluster.call("HF.FETCH", "views", part, offset, "COUNT", 5000)[0][2]:
            yield from ((part, record[0], record[3]) for record in records)
            offset = records[-1][0] + 1


def test_every_read_equals_a_recount_despite_kills():
    with Dev() as dev:
        cluster = dev.client()
        cluster.call("HF.TOPIC", "CREATE", "views", "PARTITIONS", 3)
        windows = Windows(cluster, "views")
        windows.load()
        windows.execute("INSERT INTO window_build VALUES ('views', 60000)")
        producer = kafka.KafkaProducer(bootstrap_servers=[f"127.0.0.1:{dev.port + 2000 + i}" for i in range(3)],
                                       acks="all", retries=10000, linger_ms=10)
        dice, numbers, sent, snapshots = random.Random(1), itertools.count(), [], set()
        meaning = {}  # value -> (time, key), or None if it is malformed
        is_done = threading.Event()

        def send():
            number = next(numbers)
            time, key = dice.randrange(600) * 1000 + number % 1000, dice.choice("abé")  # in no order, so most are late
            value = b"<%d>" % number if number % 97 == 0 else event(time, key)
            meaning[value] = None if number % 97 == 0 else (time, key)
            sent.append(producer.send("views", value))

        def trickle():
            while not is_done.wait(0.02):
                send()

        def n_done(state):
            snapshots.add(tuple(*windows.query(SNAPSHOT)))
            return sum((windows.offsets(state) or {}).values())

        def kill(program, state):
            """Kills the leader and the program while it has work left, and returns the node's number."""
            wait_for("some progress", lambda: n_done(state) >= 60)
            node = dev.kill_leader()
            assert program.poll() is None
            program.kill()
            assert 0 < n_done(state) < backlog, "the work was finished before the kill"
            return node

        backlog = 3000
        for _ in range(backlog):
            send()
        producer.flush(PATIENCE)
        thread = threading.Thread(target=trickle, daemon=True)
        thread.start()
        try:
            first, second = (dev.start(*SLOW_WORKER, "count", "views") for _ in range(2))
            node = kill(first, "live")
            before = n_done("live")
            wait_for("the surviving worker", lambda: n_done("live") > before + 20)
            third = dev.start(*WORKER, "count", "views")  # starts while a node is down
            wait_for("the backlog", lambda: n_done("live") >= backlog, every=0.1)
            dev.dev("start", node)

            kill(dev.start(*SLOW_WORKER, "build", "views", 90), "building")
            generations = windows.query("SELECT id FROM window_generations WHERE state = 'building'")
            build = dev.start(*WORKER, "build", "views", 90)
            wait_for("the rebuild under load", lambda: n_done("live") and build.poll() is not None, every=0.1)
            assert build.returncode == 0
            assert windows.query("SELECT id FROM window_generations") == generations, "the rebuild was not resumed"
            assert windows.query("SELECT DISTINCT generation FROM window_rows") == generations
        finally:
            is_done.set()
            thread.join()
        send()
        for future in sent:
            future.get(PATIENCE)
        producer.close()
        topic = list(read_topic(dev.client(decode_responses=False), 3))
        assert len(topic) >= len(sent) and {value for _, _, value in topic} == meaning.keys()
        wait_for("all records", lambda: n_done("live") == len(topic))
        n_done("live")
        assert second.poll() is None and third.poll() is None
        committed = {row[3]: row[5] for row in cluster.call("HF.GROUP", "OFFSETS", "windows.views")}
        assert committed == windows.offsets("live")

    totals = collections.defaultdict(list)
    for width, offsets, counts, rejects in snapshots:
        offsets = dict(json.loads(offsets))
        seen = [(part, offset, meaning[value]) for part, offset, value in topic if offset < offsets.get(part, 0)]
        recount = collections.Counter((m[0] - m[0] % width, m[1]) for _, _, m in seen if m)
        assert {(start, key): n for start, key, n in json.loads(counts)} == recount, f"wrong counts at {offsets}"
        assert sorted(json.loads(rejects)) == [[part, offset] for part, offset, m in seen if not m]
        totals[width].append(len(seen))
    assert max(totals[60000]) <= min(totals[90000]), "the switch has lost records"


def test_malformed_records():
    for value in (None, b"", b"\xff", b"[]", b"7", b"[" * 100000, b'{"time": 1}', b'{"time": %s}' % (b"9" * 5000),
                  *(event(time, "a") for time in (-1, 1.5, True, "1", None, 2**63, float("nan"))),
                  *(event(1, key) for key in (1, None, "a\0b", "\ud800", "é" * 513))):
        assert parse(value)[0] is None, value
    assert parse(event(0, "é" * 512)) == (0, "é" * 512)


def test_edge_cases():
    def refused(text, work, *args):
        try:
            work(*args)
        except redis.ResponseError as error:
            assert text in str(error), error
        else:
            raise AssertionError(f"accepted: {args}")

    def worker(*words):
        done = subprocess.run([*WORKER, *map(str, words)], env=dev.env, capture_output=True, text=True,
                              timeout=PATIENCE)
        assert done.returncode == bool(done.stderr) and done.stderr.count("\n") <= 1, done.stderr
        return done.stderr

    def counts():
        return windows.query("SELECT start, key, count FROM window_counts WHERE topic = 'views'")

    with Dev() as dev:
        for _ in range(2):
            subprocess.run([HOLDFAST, "sql"], input=(HERE / "windows.sql").read_bytes(), env=dev.env, check=True)
        cluster = dev.client()
        windows = Windows(cluster, "views")
        assert "does not exist" in worker("build", "views", 1)
        cluster.call("HF.TOPIC", "CREATE", "views", "PARTITIONS", 1)
        assert "no partition 1" in worker("count", "views", 1)
        refused("no windows", windows.add, [(0, 0, 1, [])])
        refused("positive integer", windows.build, 0)
        assert worker("build", "views", 1) == ""

        odd = "'\"\\\n\U0001f600"
        records = [(0, 999, "007"), (1, 1000, "007"), (2, 0, odd), (3, 1, "007")]
        for _, time, key in records:
            cluster.call("HF.PRODUCE", "views", "VALUE", event(time, key))
        for first, end in (0, 2), (0, 2), (1, 4), (0, 1):  # repeated, overlapping and outdated batches
            windows.add([(0, first, end, records[first:end])])
        expected = [[0, odd, 1], [0, "007", 2], [1000, "007", 1]]
        assert counts() == expected and cluster.call("HF.GROUP", "OFFSET", "windows.views", "views", 0) == 4
        refused("after the stored offset", windows.add, [(0, 5, 6, [])])
        refused("less than next", windows.add, [(0, 4, 4, [])])
        for bad in {}, [7], [(5, 1, "a")], [(4, -1, "a")], [(4, "1", "a")], [(4, 1, None)]:
            refused("records must be", windows.add, [(0, 4, 5, bad)])

        cluster.call("HF.TOPIC", "TRIM", "views", 0, 2)
        assert "offsets 0 to 1 of partition 0 were deleted" in worker("build", "views", 2)
        assert counts() == expected
        assert worker("build", "views", 3, "--skip-deleted") == ""
        assert counts() == [[0, odd, 1], [0, "007", 1]]
        assert windows.query("SELECT part, offset FROM window_rejects") == [[0, 1]]

        running = dev.start(*WORKER, "count", "views", stderr=subprocess.PIPE, text=True)
        cluster.call("HF.PRODUCE", "views", "TOMBSTONE", "KEY", "a")
        wait_for("the worker", lambda: windows.offsets("live") == {0: 5})
        cluster.call("HF.TOPIC", "ALTER", "views", "PARTITIONS", 2)
        cluster.call("HF.PRODUCE", "views", "PARTITION", 1, "VALUE", event(3000, "new"))
        wait_for("the new partition", lambda: [3000, "new", 1] in counts())

        # A rebuild stays level in a partition that it has finished, and goes live with the last one.
        windows.execute("INSERT INTO window_build VALUES ('views', 10000)")
        windows.add([(1, 0, 1, [(0, 3000, "new")])])
        cluster.call("HF.PRODUCE", "views", "PARTITION", 1, "VALUE", event(3001, "new"))
        wait_for("the worker", lambda: [3000, "new", 2] in counts())
        windows.add([(0, 0, 4, records)])
        assert windows.offsets("building") == {0: 4, 1: 2} and [3000, "new", 2] in counts()
        windows.add([(0, 4, 5, [])])
        assert counts() == [[0, odd, 1], [0, "007", 3], [0, "new", 2]]

        windows.drop()
        assert "has no windows" in running.communicate(timeout=PATIENCE)[1]
        for table in "generations", "offsets", "rows", "errors":
            assert windows.query(f"SELECT * FROM window_{table}") == []


def test_page():
    check_page("windows")


run_tests(globals())
