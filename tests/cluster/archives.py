"""Fixtures for tests of the archive: both kinds of store with one interface, a cluster's status, and a mixed load that
records the digests of the nodes.

    with Directory() as store, Cluster(3, extra=store.node_options) as c:     # or Bucket()
        start_archive(c, store)
        ...
        wait_archived(c)
        store.run("archive", "verify", store.url)
"""
import atexit
import collections
import contextlib
import functools
import glob
import itertools
import json
import os
import random
import shutil
import sqlite3
import tempfile
import threading

from harness import PATIENCE, ReplyError, tool, wait_for
from replies import as_map
from stores import BUCKET, KEY, SECRET, Minio, Proxy


class Store(contextlib.ExitStack):
    """Names are relative to the archive's URL. `scratch` is a folder for the test's other files."""
    url, node_options, tool_options, env = "", (), (), {}

    def __init__(self):
        super().__init__()
        self.scratch = self.enter_context(tempfile.TemporaryDirectory(prefix="holdfast-test-"))

    def tool(self, *args):
        """(exit code, output, errors) of a subcommand that reads the archive."""
        return tool(*args, *self.tool_options, env={**self.env, "TMPDIR": self.scratch})

    def run(self, *args):
        code, out, errors = self.tool(*args)
        assert code == 0, f"{args}: {code}\n{out}{errors}"
        return out

    def refused(self, *args):
        """Everything that a failing subcommand prints."""
        code, out, errors = self.tool(*args)
        assert code == 1 and "Sanitizer" not in errors, f"{args}: {code}\n{out}{errors}"
        return out + errors

    def restored(self, *options):
        """The digest in the database that `holdfast restore` produces."""
        folder = tempfile.mkdtemp(dir=self.scratch)
        self.run("restore", self.url, "--dir", folder, "--peer-address", "127.0.0.1:1", "--keep-archive", *options)
        path, = glob.glob(f"{folder}/state-*.db")
        with contextlib.closing(sqlite3.connect(f"file:{path}?immutable=1", uri=True)) as db:
            digest, = db.execute("SELECT digest FROM meta").fetchone()
        shutil.rmtree(folder)
        return digest.hex()

    def histories(self, *options):
        """The catalogs of `holdfast archive list` by name. It fails if an object is missing."""
        catalogs = json.loads(self.run("archive", "list", self.url, "--json", *options))["histories"]
        return {catalog["history"]: catalog for catalog in catalogs}

    def key_file(self, name="key"):
        path = os.path.join(self.scratch, name)
        with open(os.open(path, os.O_WRONLY | os.O_CREAT, 0o600), "w", encoding="ascii") as f:
            f.write(os.urandom(32).hex() + "\n")
        return path

    def encrypt(self):
        """Adds a key to the options of the nodes and the tools."""
        key = self.key_file()
        self.node_options += ("--archive-key-file", key)
        self.tool_options += ("--key-file", key)


class Directory(Store):
    FAULTS = ("absent", "file")

    def __init__(self):
        super().__init__()
        self.url, self.files = os.path.join(self.scratch, "archive"), os.path.join(self.scratch, "files")
        os.mkdir(self.files)
        os.symlink(self.files, self.url)

    def set_fault(self, fault):
        """One of FAULTS, or None. The URL is a link, so that the change is atomic."""
        os.symlink({None: self.files, "absent": f"{self.scratch}/absent", "file": __file__}[fault], f"{self.url}.new")
        os.rename(f"{self.url}.new", self.url)

    def names(self, prefix=""):
        paths = (os.path.join(folder, name) for folder, _, names in os.walk(self.files) for name in names)
        return sorted(name for name in (os.path.relpath(path, self.files) for path in paths) if name.startswith(prefix))

    def get(self, name):
        with open(os.path.join(self.files, name), "rb") as f:
            return f.read()

    def put(self, name, content):
        with open(os.path.join(self.files, name), "wb") as f:
            f.write(content)

    def delete(self, name):
        os.unlink(os.path.join(self.files, name))


@functools.cache
def shared_minio():
    minio = Minio().__enter__()
    atexit.register(minio.__exit__)
    return minio


class Bucket(Store):
    """A new prefix in the one minio of this process. Nodes and tools reach it through `proxy`."""
    FAULTS = ("down", "hang", "lost", 0.3, 500, 503, 403)
    numbers = itertools.count(1)

    def __init__(self, has_proxy=True):
        super().__init__()
        self.minio = shared_minio()
        self.proxy = self.enter_context(Proxy(self.minio)) if has_proxy else None
        endpoint = (self.proxy or self.minio).endpoint
        self.prefix = f"archives/{next(self.numbers)}/"
        self.url = f"s3://{BUCKET}/{self.prefix[:-1]}"
        self.node_options = ("--archive-endpoint", endpoint, "--archive-access-key", KEY,
                             "--archive-secret-key", SECRET)
        self.tool_options = ("--endpoint", endpoint)
        self.env = {"AWS_ACCESS_KEY_ID": KEY, "AWS_SECRET_ACCESS_KEY": SECRET}

    def set_fault(self, fault):
        self.proxy.fault = fault

    def names(self, prefix=""):
        return [name.removeprefix(self.prefix) for name in self.minio.names(self.prefix + prefix)]

    def get(self, name):
        return self.minio.get(self.prefix + name)

    def put(self, name, content):
        self.minio.put(self.prefix + name, content)

    def delete(self, name):
        self.minio.delete(self.prefix + name)


def with_each_store(test):
    """One test for each kind of store, which `test` receives."""
    def bound(kind):
        def run():
            with kind() as store:
                test(store)
        run.__name__ = f"test_{test.__name__}_in_a_{kind.__name__.lower()}"
        return run
    return [bound(Directory), bound(Bucket)]


def status(node):
    return as_map(node.call("HF.ARCHIVE", "STATUS"))


def moment(node):
    """(index, digest) of the node's state."""
    info = node.info()
    return int(info["raft_applied_index"]), info["raft_digest"]


def wait_archived(c):
    """Waits until the leader's current state is restorable, and returns its moment."""
    index, digest = moment(c.leader())
    wait_for(f"index {index} to be restorable", lambda: status(c.leader())["newest-index"] >= index, 2 * PATIENCE)
    return index, digest


def take_base(c):
    def attempt():
        c.leader().call("HF.ARCHIVE", "BASE")
        return True
    index = moment(c.leader())[0]
    wait_for("the request for a base", attempt)
    wait_for("the base", lambda: status(c.leader())["base-index"] >= index, 2 * PATIENCE)


def start_archive(c, store, *settings):
    """Returns the name of the history when its first base is complete."""
    c.leader().call("CONFIG", "SET", "archive-interval", 100)
    for name, value in zip(settings[::2], settings[1::2]):
        c.leader().call("CONFIG", "SET", name, value)
    c.leader().call("CONFIG", "SET", "archive", store.url)
    wait_archived(c)
    return status(c.leader())["history"]


SCRIPT = """redis.call('HINCRBY', KEYS[1], 'n', math.random(100))
            return redis.call('SET', 'time', redis.call('TIME')[2], 'PX', 300)"""
LIBRARY = "#!lua name=lib\nredis.register_function('add', function(keys) return redis.call('INCRBY', keys[1], %d) end)"


def actions(rng):
    """Lists of commands. LAST stands for the reply to the first command of its list."""
    n, key, data = rng.randrange(1000), rng.randrange(20), rng.randbytes(rng.choice((10, 100, 3000)))
    return [
        [("SET", f"s{key}", data), ("APPEND", f"s{key}", n), ("RENAME", f"s{key}", "renamed")],
        [("SET", f"e{key}", n, "PX", 1 + n), ("INCRBYFLOAT", "float", n / 7), ("DEL", f"s{key}")],
        [("HSET", "hash", key, data), ("HPEXPIRE", "hash", 1 + n, "FIELDS", 1, key)],
        [("LPUSH", "list", n, data), ("BLMOVE", "list", "moved", "LEFT", "RIGHT", 1), ("LTRIM", "list", 0, 20)],
        [("SADD", "set", n, n + 1), ("SPOP", "set"), ("ZADD", "zset", n, key), ("PFADD", "hll", n)],
        [("XADD", "stream", "MAXLEN", 50, "*", "n", n), ("XGROUP", "CREATE", "stream", f"g{key}", 0),
         ("XREADGROUP", "GROUP", f"g{key}", "reader", "COUNT", 2, "STREAMS", "stream", ">")],
        [("MULTI",), ("INCR", "counter"), ("HF.PRODUCE", "t", "VALUE", n), ("EXEC",)],
        [("SELECT", 1), ("MSET", key, n, n, key), ("SELECT", 0), ("SWAPDB", 1, 2)],
        [("SELECT", 2), ("FLUSHDB",), ("SELECT", 0), ("PUBLISH", "channel", n)],
        [("EVAL", SCRIPT, 1, "scripted"), ("SCRIPT", "LOAD", f"return {key}")],
        [("FUNCTION", "LOAD", "REPLACE", LIBRARY % n), ("FCALL", "add", 1, "called")],
        [("ACL", "SETUSER", f"u{key}", "on", "nopass", f"~k{n}", "+get"), ("ACL", "DELUSER", f"u{n % 20}")],
        [("CONFIG", "SET", "topic-block-bytes", 4000 + n)],
        [("HF.LEASE", "GRANT", 200 + n), ("HF.LEASE", "ATTACH", "LAST", f"s{key}"), ("HF.LOCK", f"l{key}", 1 + n)],
        [("HF.SESSION", "OPEN", 1000), ("HF.ONCE", "LAST", 1, "INCR", "once")],
        [("HF.PRODUCE", "t", "VALUE", data), ("HF.GROUP", "COMMIT", "group", "t", 0, n)],
        [("HF.PRODUCE", "compacted", "KEY", key, "VALUE", data)],
        [("HF.PRODUCE", "short", "VALUE", data), ("HF.TOPIC", "TRIM", "short", 0, "END")],
    ]


class MixedLoad:
    """Sends every kind of write through all nodes. `digests` maps the indexes that a node reported to their digests."""

    def __init__(self, cluster, writers=2):
        self.cluster, self.digests, self.succeeded = cluster, {}, collections.Counter()
        self.stopping, self.count, self.failures = threading.Event(), 0, []
        self.threads = [threading.Thread(target=self.run, args=(i,), daemon=True) for i in range(writers)]

    def __enter__(self):
        small = ("SET", "segment.bytes", 16000)
        self.cluster.leader().call("HF.TOPIC", "CREATE", "t", "PARTITIONS", 2, *small)
        self.cluster.leader().call("HF.TOPIC", "CREATE", "short", *small)
        self.cluster.leader().call("HF.TOPIC", "CREATE", "compacted", *small, "SET", "cleanup.policy", "compact")
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, kind, *_):
        self.stopping.set()
        for thread in self.threads:
            thread.join(PATIENCE)
        assert kind or not self.failures, self.failures

    def run(self, seed):
        rng = random.Random(seed)
        while not self.stopping.wait(0.02):  # the pause bounds the length of the log that the test must replay
            node = rng.choice(self.cluster.nodes)
            with contextlib.suppress(OSError, ReplyError), contextlib.closing(node.conn(timeout=2)) as conn:
                self.send(conn, rng.choice(actions(rng)))
                index, digest = moment(node)
                if self.digests.setdefault(index, digest) != digest:
                    self.failures.append(f"the nodes have different digests at index {index}")

    def send(self, conn, commands):
        replies = []
        for words in commands:
            conn.send(*(replies[0] if word == "LAST" else word for word in words))
            replies.append(conn.read())
            if not isinstance(replies[-1], ReplyError):
                self.succeeded[words[0]] += 1
                self.count += 1

    def wait(self, n):
        target = self.count + n
        wait_for(f"{n} more commands", lambda: self.count >= target, 2 * PATIENCE)

    def wait_every_kind(self):
        kinds = {words[0] for commands in actions(random.Random()) for words in commands}
        try:
            wait_for("each kind of command to succeed", lambda: kinds <= set(self.succeeded), 2 * PATIENCE)
        except AssertionError as e:
            raise AssertionError(f"{e}: {kinds - set(self.succeeded)}") from None
