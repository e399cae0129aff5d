#!/usr/bin/python3
"""The recipe examples/uploads keeps the guarantees of docs/recipes/uploads.md.
Usage: HOLDFASTD=build/holdfastd test_uploads.py [NAME ...] [--rewrite]"""
import contextlib
import functools
import hashlib
import io
import os
import pathlib
import random
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

from support import EXAMPLES, PATIENCE, Dev, check_page, run_tests, wait_for

sys.path.insert(0, str(EXAMPLES / "uploads"))

import redis  # noqa: E402
from cluster import Cluster  # noqa: E402
from uploads import CHUNK_BYTES, LIBRARY, Failed, NoContent, Uploads  # noqa: E402

EMPTY = {"names": 0, "contents": 0, "stored": 0, "saved": 0}
CLEANUP = contextlib.ExitStack()


@functools.cache
def shared():
    dev = CLEANUP.enter_context(Dev())
    dev.client().load(LIBRARY)
    return dev


def open_store(prefix):
    return Uploads(shared().client(decode_responses=False), prefix)


def data_of(seed, size):
    return random.Random(seed).randbytes(size)


def sha(data):
    return hashlib.sha256(data).hexdigest()


def stored_digests(store):
    keys = store.cluster.call("KEYS", store.content("*"))
    return {key[-64:].decode() for key in keys}


def raises(kind, text, function, *args):
    try:
        function(*args)
    except kind as error:
        assert text in str(error), error
    else:
        raise AssertionError(f"no error: {text}")


class Hooked(io.BytesIO):
    """Calls `action` once, just before the chunk with this number is read for sending."""

    def __init__(self, data, number, action):
        super().__init__(data)
        self.actions = {number * CHUNK_BYTES: action}

    def seek(self, offset):
        self.actions.pop(offset, lambda: None)()
        return super().seek(offset)


class Workers:
    """Worker processes that record each computation in a file, and do not finish it while the gate is closed."""

    def __init__(self, prefix, timeout_ms):
        self.dir = pathlib.Path(shared().dir, prefix)
        self.dir.mkdir()
        (self.dir / "record").touch()
        self.command = (sys.executable, __file__, "--worker", prefix, self.dir, timeout_ms)
        self.programs = {}

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for program in self.programs.values():
            program.kill()

    def start(self):
        program = shared().start(*self.command)
        self.programs[program.pid] = program
        return program

    def open_gate(self):
        (self.dir / "open").touch()

    def computed(self, digest):
        """The workers that have begun to compute this digest, in order."""
        lines = map(str.split, (self.dir / "record").read_text().splitlines())
        return [self.programs[int(pid)] for pid, other in lines if other == digest]


def run_worker(prefix, folder, timeout_ms):
    def compute(digest):
        data = b"".join(store.read(digest))
        with open(f"{folder}/record", "a") as record:
            record.write(f"{os.getpid()} {digest}\n")
        wait_for("the gate", lambda: os.path.exists(f"{folder}/open"), patience=600)
        if data == b"poison":
            raise ValueError("expected by the test")
        return f"{hashlib.sha1(data).hexdigest()} {os.getpid()}".encode()

    sys.stderr = open(f"{folder}/errors", "a", buffering=1)
    store = Uploads(Cluster(decode_responses=False), prefix)
    store.work("sum", compute, int(timeout_ms))


def run_uploader(prefix, abandon_ms):
    """Dies after the second of four chunks."""
    file = Hooked(data_of(prefix, 4 * CHUNK_BYTES), 2, lambda: os.kill(os.getpid(), signal.SIGKILL))
    Uploads(Cluster(decode_responses=False), prefix).put("dead", file, int(abandon_ms))


def kill_uploader(prefix, abandon_ms):
    assert shared().start(sys.executable, __file__, "--uploader", prefix, abandon_ms).wait() == -signal.SIGKILL
    return data_of(prefix, 4 * CHUNK_BYTES)


def test_leader_worker_and_uploader_killed():
    dev, store = shared(), open_store("kill")
    contents = [data_of(i, size) for i, size in enumerate((0, 1, 900, CHUNK_BYTES, CHUNK_BYTES + 1))]
    held = {f"keep-{i}": data for i, data in enumerate(contents)}
    for name, data in held.items():
        assert store.result(store.put(name, io.BytesIO(data)).digest, "sum") is None
    churned = [data_of("churned", CHUNK_BYTES + 5), b"small", contents[2]]
    rounds, stop = [0, 0, 0], []

    def churn(number):
        """Most contents lose their last reference again and again, while other threads upload them."""
        own, choose, name = open_store("kill"), random.Random(number).choice, f"churn-{number}"
        while not stop:
            own.release(name)
            held[name] = data = choose(churned)
            assert b"".join(own.read(own.put(name, io.BytesIO(data)).digest)) == data
            rounds[number] += 1

    def wait_for_rounds():
        goal = max(rounds) + 3
        wait_for("more uploads", lambda: min(rounds) >= goal or any(thread.done() for thread in threads))

    with Workers("kill", 4000) as workers, ThreadPoolExecutor() as pool:
        threads = [pool.submit(churn, number) for number in range(3)]
        try:
            victim = workers.start()
            wait_for("a computation", lambda: workers.computed(sha(contents[0])))
            survivor = workers.start()
            wait_for("a second computation", lambda: workers.computed(sha(contents[1])))
            held["resumed"] = large = kill_uploader("kill", 600_000)
            wait_for_rounds()
            killed = []
            upload = store.put("resumed", Hooked(large, 3, lambda: killed.extend([dev.kill_leader(), victim.kill()])))
            assert killed and upload.sent == 2 * CHUNK_BYTES, upload
            workers.open_gate()
            result = wait_for("the result of the survivor", lambda: store.result(sha(contents[1]), "sum"))
            assert int(result.split()[1]) == survivor.pid
            workers.start()
            wait_for_rounds()
        finally:
            stop.append(True)
        for thread in threads:
            thread.result()
        dev.dev("start", killed[0])

        for name, data in held.items():
            assert b"".join(store.read(store.digest(name))) == data, name
            result = wait_for("a result", lambda: store.result(store.digest(name), "sum"))
            assert result.split()[0].decode() == hashlib.sha1(data).hexdigest()
        distinct = set(held.values())
        for data in distinct:
            assert len(workers.computed(sha(data))) == (2 if data == contents[0] else 1)

    stored = sum(map(len, distinct))
    assert store.report() == {"names": len(held), "contents": len(distinct), "stored": stored,
                              "saved": sum(map(len, held.values())) - stored}
    assert stored_digests(store) == set(map(sha, distinct))
    for name in held:
        store.release(name)
    assert store.report() == EMPTY and not stored_digests(store)
    assert store.cluster.call("XLEN", store.jobs("sum")) == 0


def test_release_during_an_upload():
    store, data = open_store("race"), data_of("race", 3 * CHUNK_BYTES)

    def overtake():
        assert store.put("other", io.BytesIO(data)).sent == CHUNK_BYTES
        store.release("other")
        assert not stored_digests(store)

    digest, sent = store.put("slow", Hooked(data, 2, overtake))
    assert sent == 2 * len(data) and b"".join(store.read(digest)) == data
    assert store.cluster.call("PTTL", store.content(digest)) == -1
    assert store.put("copy", io.BytesIO(data)).sent == 0
    store.release("copy")
    chunks = store.read(digest)
    assert next(chunks) == data[:CHUNK_BYTES]
    store.release("slow")
    raises(NoContent, digest, next, chunks)
    raises(NoContent, digest, store.result, digest, "sum")
    assert store.report() == EMPTY and not stored_digests(store)


def test_repeated_and_delayed_calls():
    store, data = open_store("twice"), data_of("twice", 2 * CHUNK_BYTES + 1)
    once = store.fcall
    store.fcall = lambda *call: [once(*call), once(*call)][1]
    digest = store.put("a", io.BytesIO(data)).digest
    store.put("b", io.BytesIO(data))
    assert store.result(digest, "sum") is None and store.cluster.call("XLEN", store.jobs("sum")) == 1
    old = store.cluster.call("HGET", store.names, "b")
    store.release("b")
    store.put("b", io.BytesIO(data))
    assert once("uploads_release", digest, [store.names, store.totals], "b", old) == 0
    assert store.report() == {"names": 2, "contents": 1, "stored": len(data), "saved": len(data)}
    assert b"".join(store.read(digest)) == data


def test_abandoned_upload_is_freed():
    store = open_store("abandoned")
    digest = sha(kill_uploader("abandoned", 1000))
    raises(NoContent, digest, list, store.read(digest))
    raises(NoContent, digest, store.result, digest, "sum")
    wait_for("the expiry", lambda: not stored_digests(store))
    assert store.report() == EMPTY


def test_slow_worker_renews_its_claim():
    store = open_store("slow")
    digest = store.put("a", io.BytesIO(b"a")).digest

    def pending():
        return store.cluster.node.xpending_range(store.jobs("sum"), "workers", "-", "+", 1)[0]

    with Workers("slow", 2000) as workers:
        workers.start()
        store.result(digest, "sum")
        wait_for("a computation", lambda: workers.computed(digest))
        idle = wait_for("an idle job", lambda: (ms := pending()["time_since_delivered"]) > 200 and ms)
        wait_for("the renewal", lambda: pending()["time_since_delivered"] < idle)
        assert pending()["times_delivered"] == 1
        workers.open_gate()
        wait_for("the result", lambda: store.result(digest, "sum"))
        assert len(workers.computed(digest)) == 1


def test_late_worker_changes_nothing():
    store, jobs = open_store("late"), ["late:jobs:sum"]
    store.cluster.call("XGROUP", "CREATE", *jobs, "workers", 0, "MKSTREAM")

    def receive():
        store.result(store.put("a", io.BytesIO(b"a")).digest, "sum")
        return store.cluster.node.xreadgroup("workers", "any", {jobs[0]: ">"})[0][1][0][0]

    def call(function, *args):
        return store.fcall(function, sha(b"a"), jobs, "sum", *args)

    freed = receive()
    store.release("a")
    assert call("uploads_finish", freed, "freed") == 0 and not stored_digests(store)
    outdated = receive()
    store.release("a")
    current = receive()
    assert [call("uploads_start", job) for job in (outdated, current)] == [0, 1]
    assert [call("uploads_finish", current, result) for result in ("", "second")] == [1, 0]
    assert call("uploads_start", current) == 0 and store.result(sha(b"a"), "sum") == b""
    assert store.cluster.call("XLEN", *jobs) == store.cluster.call("XPENDING", *jobs, "workers")["pending"] == 0


def test_failing_computation_ends():
    store = open_store("poison")
    digest = store.put("a", io.BytesIO(b"poison")).digest
    with Workers("poison", 50) as workers:
        workers.open_gate()
        workers.start()
        raises(Failed, "after 5 attempts", wait_for, "the failure", lambda: store.result(digest, "sum"))
        assert len(workers.computed(digest)) == 5
        store.cluster.call("HDEL", store.content(digest), "error:sum")
        raises(Failed, "after 5 attempts", wait_for, "the failure", lambda: store.result(digest, "sum"))
        assert len(workers.computed(digest)) == 10


def test_bad_input():
    store, data = open_store("bad"), data_of("bad", 2 * CHUNK_BYTES)
    file = Hooked(data, 1, lambda: file.truncate(CHUNK_BYTES + 1))
    raises(ValueError, "changed during the upload", store.put, "a", file)
    digest, sent = store.put("a", io.BytesIO(data))
    assert sent == CHUNK_BYTES and b"".join(store.read(digest)) == data
    raises(redis.ResponseError, "NAMEINUSE", store.put, "a", io.BytesIO(b"other"))

    def put(key, *args):
        return store.fcall("uploads_put", key, [store.names, store.totals], "b", *args)

    new = sha(b"new")
    for text, *args in (("usage", new, new, 3), ("lowercase hex", new, new.upper(), 3, 1000),
                        ("must end with", digest, new, 3, 1000), ("size must be", new, new, -1, 1000),
                        ("must be positive", new, new, 3, 0), ("different size", digest, digest, 3, 1000),
                        ("offset must be", new, new, 3, 1000, "x", "new"), ("3 bytes", new, new, 3, 1000, 0, "ne")):
        raises(redis.ResponseError, text, put, *args)
    assert stored_digests(store) == {digest}
    assert put(new, new, 3, 1000, 0, "old") == -1
    raises(ValueError, "does not match", list, store.read(new))


def test_release_above_maxmemory():
    store = open_store("full")
    store.put("a", io.BytesIO(b"a"))
    store.cluster.call("CONFIG", "SET", "maxmemory", 1)
    try:
        raises(redis.ResponseError, "OOM", store.put, "b", io.BytesIO(b"b"))
        store.release("a")
        assert store.report() == EMPTY
    finally:
        store.cluster.call("CONFIG", "SET", "maxmemory", 0)


def test_run_leaves_nothing_behind():
    node = shared().client()
    assert shared().start(EXAMPLES / "uploads/run", stdout=subprocess.DEVNULL).wait(4 * PATIENCE) == 0
    assert node.call("KEYS", "uploads*") == []


def test_page():
    check_page("uploads")


if __name__ == "__main__":
    if program := {"--worker": run_worker, "--uploader": run_uploader}.get("".join(sys.argv[1:2])):
        sys.exit(program(*sys.argv[2:]))
    with CLEANUP:
        run_tests(globals())
