#!/usr/bin/python3
"""The recipe examples/cache. The source is an HTTP server of the test, and the independent record."""
import collections
import contextlib
import http.client
import http.server
import itertools
import json
import random
import signal
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import redis
from support import EXAMPLES, PATIENCE, Dev, check_page, run_tests, wait_for

LONG = 600000  # milliseconds that no test outlasts
LOCAL_BOUND = 7  # seconds, with the default trustMs
STACK = contextlib.ExitStack()
NAMES = itertools.count()
shared_dev = None


class Gate:
    """Holds one request to the source, before or after it takes effect."""

    def __init__(self):
        self.reached, self.opened = threading.Event(), threading.Event()

    def wait(self):
        assert self.reached.wait(PATIENCE), "no request reached the gate"


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        source, key = self.server, self.path[1:]
        source.loads.append(key)
        value = source.values.get(key)
        source.pass_gate("read", key)
        self.reply(500 if key in source.broken else 404 if value is None else 200, value or "")

    def do_PUT(self):
        source, key = self.server, self.path[1:]
        value = self.rfile.read(int(self.headers["Content-Length"])).decode()
        source.pass_gate("writing", key)
        source.values[key] = value
        source.pass_gate("written", key)
        self.reply(500 if key in source.broken else 200, "")

    def reply(self, status, text):
        with contextlib.suppress(OSError):  # the worker was killed
            self.send_response(status)
            self.end_headers()
            self.wfile.write(text.encode())

    def log_message(self, *_):
        pass


class Source(http.server.ThreadingHTTPServer):
    request_queue_size = 128

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Handler)
        self.values, self.loads, self.gates, self.broken = {}, [], {}, set()
        threading.Thread(target=self.serve_forever, args=(0.02,), daemon=True).start()

    def hold(self, stage, key):
        gate = self.gates[stage, key] = Gate()
        return gate

    def pass_gate(self, stage, key):
        if gate := self.gates.pop((stage, key), None):
            gate.reached.set()
            gate.opened.wait(2 * PATIENCE)


class Worker:
    def __init__(self, process):
        self.process = process
        self.port = int(process.stdout.readline().rsplit(b":", 1)[1])

    def request(self, method, key, body=None):
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port, timeout=PATIENCE)) as conn:
            conn.request(method, f"/{key}", body)
            reply = conn.getresponse()
            return reply.status, reply.read().decode(), reply.getheader("X-Layer")

    def get(self, key):
        status, value, layer = self.request("GET", key)
        assert status in (200, 404), value
        return value if status == 200 else None, layer

    def put(self, key, value):
        assert self.request("PUT", key, value.encode())[0] == 204

    def until(self, key, value, layer):
        wait_for(f"{key} = {value} from {layer}", lambda: self.get(key) == (value, layer))


class Setup:
    """A cache with its own name and source, on a cluster that the tests share."""

    def __enter__(self):
        global shared_dev
        self.dev = shared_dev = shared_dev or STACK.enter_context(Dev())
        self.client = self.dev.client()
        self.client.load(EXAMPLES / "cache/cache.lua")
        self.name, self.source, self.pool = f"test{next(NAMES)}", Source(), ThreadPoolExecutor(40)
        self.processes, self.stopping = [], threading.Event()
        self.configure("local,shared", 0)
        return self

    def __exit__(self, *_):
        self.stopping.set()
        for process in self.processes:
            process.kill()
        self.pool.shutdown()
        self.source.shutdown()
        self.source.server_close()

    def workers(self, *nodes, **options):
        """One worker for each node number, connected to that node first."""
        for number in nodes:
            addresses = self.dev.nodes[number - 1:] + self.dev.nodes[:number - 1]
            settings = {"ttlMs": LONG, "loadMs": LONG, "writeMs": LONG, "trustMs": LONG, "addresses": addresses}
            self.processes.append(self.dev.start(
                "node", EXAMPLES / "cache/worker.js", self.name, f"http://127.0.0.1:{self.source.server_port}",
                json.dumps({**settings, **options}), stdout=subprocess.PIPE))
        return [Worker(process) for process in self.processes[-len(nodes):]]

    def key(self, rest):
        return f"cache:{self.name}:{rest}"

    def configure(self, layers, sample):
        self.client.call("FCALL", "cache_configure", 1, self.key("settings"), layers, sample)

    def report(self):
        counts = self.client.until_done(lambda node: node.hgetall(self.key("report")))
        return collections.Counter({field: int(count) for field, count in counts.items()})


def test_races_with_the_source():
    with Setup() as s:
        a, b = s.workers(1, 2)
        source = s.source
        source.values.update(dict.fromkeys(("hot", "slow", "late", "broken", "doubt"), "1"))

        # Concurrent misses in two processes cause one load.
        gate = source.hold("read", "hot")
        reads = [s.pool.submit(a.get, "hot")]
        gate.wait()
        reads += [s.pool.submit(worker.get, "hot") for worker in (a, b) * 15]
        assert b.get("absent") == (None, "source")
        b.until("absent", None, "local")
        assert not any(read.done() for read in reads)
        gate.opened.set()
        assert {read.result()[0] for read in reads} == {"1"} and source.loads.count("hot") == 1

        # A load that a write overtakes is neither stored nor shared with a later reader.
        gate = source.hold("read", "slow")
        early = s.pool.submit(a.get, "slow")
        gate.wait()
        b.put("slow", "2")
        later = s.pool.submit(a.get, "slow")
        a.get("hot")
        gate.opened.set()
        assert (early.result()[0], later.result()[0], b.get("slow")[0]) == ("1", "2", "2")

        # A write that outlasts its deadline invalidates what was cached meanwhile.
        gate = source.hold("writing", "late")
        write = s.pool.submit(a.put, "late", "2")
        gate.wait()
        assert [b.get("late"), b.get("late")] == [("1", "source")] * 2
        s.client.call("PEXPIRE", s.key("writers:late"), 1)
        b.until("late", "1", "local")
        gate.opened.set()
        write.result()
        b.until("late", "2", "local")

        # A failed load releases its claim. After a failed write, nothing is cached.
        source.broken = {"broken", "doubt"}
        assert a.request("GET", "broken")[0] == a.request("PUT", "doubt", b"2")[0] == 502
        source.broken = set()
        assert b.get("broken") == ("1", "source")
        assert [b.get("doubt"), b.get("doubt")] == [("2", "source")] * 2

        # Every process follows a switch, and a write while the layers are off still invalidates.
        for layers, layer in ("shared", "shared"), ("none", "source"):
            s.configure(layers, 0)
            for worker in a, b:
                worker.until("hot", "1", layer)
                assert worker.get("hot") == ("1", layer)
        a.put("hot", "é\r\n")
        s.configure("local,shared", 0)
        for worker in a, b:
            worker.until("hot", "é\r\n", "local")

        # A write between an answer and its comparison is not reported as stale.
        s.configure("shared", 1)
        a.until("hot", "é\r\n", "shared")
        a.until("absent", None, "shared")
        source.values["raced"] = "1"
        assert b.get("raced") == ("1", "source")
        source.values["raced"] = "2"
        gate = source.hold("read", "raced")
        assert a.get("raced") == ("1", "shared")
        gate.wait()
        b.put("raced", "1")  # the same value is cached again, by another load
        assert b.get("raced") == ("1", "source")
        gate.opened.set()
        wait_for("the comparison", lambda: s.report()["shared:changed"] == 1)
        assert s.report()["shared:stale"] == 0


def test_silent_node():
    """A process that cannot receive invalidations stops using its local layer, and moves to another node."""
    with Setup() as s:
        follower = s.dev.leader() % 3 + 1
        a, = s.workers(follower, trustMs=1000)
        s.source.values["k"] = "1"
        a.until("k", "1", "local")
        s.dev.dev("pause", follower)
        try:
            paused = time.monotonic()
            s.source.values["k"] = "2"
            others = [node for node in s.dev.nodes if node != s.dev.nodes[follower - 1]]
            type(s.client)(others).call("DEL", s.key("value:k"))

            def is_current():
                age = time.monotonic() - paused
                value, layer = a.get("k")
                assert value == "2" or age < 1, f"{value} from {layer} after {age} s"
                return (value, layer) == ("2", "local")
            wait_for("the new value from the local layer", is_current)
        finally:
            s.dev.dev("resume", follower)


def test_library():
    with Setup() as s:
        keys = [s.key(kind) for kind in ("value", "loader", "writers")]

        def call(name, *args):
            return s.client.call("FCALL", f"cache_{name}", 3, *keys, *args)

        assert call("claim", "a", LONG) == call("claim", "a", LONG) == ["load"]
        assert call("claim", "b", LONG) == ["wait", "a"] and call("fill", "b", LONG, "x") == 0
        assert [call("fill", "a", LONG, "x"), call("fill", "a", LONG, "y")] == [1, 0]
        assert call("claim", "b", LONG) == ["hit", "x"] and 0 < s.client.call("PTTL", keys[0]) <= LONG

        # Caching resumes when every writer has finished or exceeded its deadline.
        call("begin_write", "long", LONG)
        call("begin_write", "dead", 50)
        call("begin_write", "short", 50)
        call("end_write", "short")
        assert call("claim", "c", 50) == ["bypass"] and s.client.call("PTTL", keys[2]) > LONG / 2
        call("end_write", "long")
        wait_for("the deadline of the dead writer", lambda: call("claim", "c", 50) == ["load"])
        wait_for("the end of the claim", lambda: call("claim", "d", LONG) == ["load"])
        assert call("fill", "c", LONG, "x") == 0

        report = [s.key(kind) for kind in ("report", "stale", "batch")]
        for number in 1, 1, 2, 1:
            s.client.call("FCALL", "cache_record", 3, *report, number, '{"local:stale": 3}',
                          json.dumps([f"{number}-{i}" for i in range(80)]))
        assert s.report() == {"local:stale": 6} and s.client.call("ZCARD", report[1]) == 100

        for message, bad in (("usage: FCALL cache_claim", lambda: call("claim", "a")),
                             ("milliseconds", lambda: call("claim", "a", "1.5")),
                             ("milliseconds", lambda: call("begin_write", "a", 0)),
                             ("layers must be", lambda: s.configure("local", 0)),
                             ("sample must be", lambda: s.configure("none", "nan"))):
            try:
                bad()
            except redis.ResponseError as error:
                assert message in str(error), error
            else:
                raise AssertionError(f"no error: {message}")


def test_kill_leader_and_worker():
    with Setup() as s:
        source, keys = s.source, [f"k{i}" for i in range(4)]
        source.values.update(dict.fromkeys([*keys, "half-written", "half-loaded"], "0"))
        s.configure("local,shared", 0.5)
        leader = s.dev.leader()
        a, b, victim = s.workers(leader, leader % 3 + 1, leader, loadMs=1500, trustMs=2000)
        acknowledged = {key: [(0, 0)] for key in keys}  # the time and value of each write
        answers = []

        def read(worker):
            while not s.stopping.wait(0.005):
                key = random.choice(keys)
                began, current = time.monotonic(), int(source.values[key])
                value, layer = worker.get(key)
                if layer == "local":
                    current = max(v for at, v in acknowledged[key] if at < began - LOCAL_BOUND or v == 0)
                assert int(value) >= current, f"{key} = {value} from {layer}, but the source had {current}"
                answers.append((worker, layer))

        def write():
            for value in itertools.count(1):
                if s.stopping.wait(0.03):
                    return
                key = random.choice(keys)
                random.choice((a, b)).put(key, str(value))
                acknowledged[key].append((time.monotonic(), value))

        def progress():
            def writes():
                return sum(map(len, acknowledged.values()))
            first, target = len(answers), writes() + 15
            wait_for("writes, and answers from every layer of both workers", lambda: any(t.done() for t in tasks) or (
                writes() >= target and len(set(answers[first:])) == 6))

        tasks = [s.pool.submit(write), *(s.pool.submit(read, worker) for worker in (a, a, b, b))]
        for worker in a, b:
            worker.until("half-written", "0", "local")
        progress()

        # The victim dies with one value written to the source but not invalidated, and one claimed but not loaded.
        gates = [source.hold("written", "half-written"), source.hold("read", "half-loaded")]
        s.pool.submit(victim.put, "half-written", "1")
        s.pool.submit(victim.get, "half-loaded")
        for gate in gates:
            gate.wait()
        waiting = s.pool.submit(b.get, "half-loaded")
        victim.process.send_signal(signal.SIGKILL)
        killed = s.dev.kill_leader()
        for gate in gates:
            gate.opened.set()
        assert waiting.result()[0] == "0"
        progress()
        s.stopping.set()
        for task in tasks:
            task.result()

        # Nothing expires during the test, so a lost invalidation would remain.
        for worker in a, b:
            assert worker.get("half-written") == ("1", "source")
            for key in [*keys, "half-loaded"]:
                worker.until(key, source.values[key], "local")
        assert s.report()["shared:compared"] > 0 and s.report()["shared:stale"] == 0, s.report()

        # The report finds a change that bypassed the cache.
        source.values["half-loaded"] = "1"
        wait_for("a stale local answer in the report", lambda: a.get("half-loaded") and s.client.call(
            "ZSCORE", s.key("stale"), "half-loaded") and s.report()["local:stale"] > 0)
        assert s.report()["shared:stale"] == 0
        s.configure("shared", 1)
        wait_for("a stale shared answer in the report", lambda: b.get("half-loaded") and s.report()["shared:stale"])

        # Without a majority, the source answers.
        second = s.dev.kill_leader()
        for worker in a, b:
            worker.until("half-loaded", "1", "source")
        for number in killed, second:
            s.dev.dev("start", number)


def test_page():
    check_page("cache")


if __name__ == "__main__":
    with contextlib.closing(STACK):
        run_tests(globals())
