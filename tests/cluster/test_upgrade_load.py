#!/usr/bin/env python3
"""The steps of docs/operate/upgrading.md under load: from the last release to this one, back, forward again,
and finalize. Restricted users write through every port, and no acknowledged write may be lost. A feature that changes
what is replicated or stored belongs in this load.
Needs a Python with confluent-kafka.
Run: HOLDFASTD=build/holdfastd KAFKA_PYTHON=... tests/cluster/test_upgrade_load.py"""
import collections
import contextlib
import http.client
import itertools
import os
import subprocess
import threading

import extension
from harness import CLEAN, HOLDFASTD, PATIENCE, Conn, ReplyError, Skip, at, run_tests, tool, wait_for
from hrana_wire import Refused, Stream
from releases import LAST_LEVEL, NEW_LEVEL, TOP, level, old_server, old_tool
from shards import Machines
from tenant_sample import Sample
from tenants import name_in
from tool_runs import succeed

PARTITIONS = 4
PASSWORD = "secret"
INTERVAL = 0.1  # between the writes of a client
REFUSALS = ("NOLEADER", "LOADING", "TRYAGAIN", "CLUSTERDOWN", "MOVED", "TRANSACTION_ABORTED", "TRANSACTION_TIMEOUT")


class Writer(threading.Thread):
    """Appends rising numbers to a list as the user `tag`, and moves to the next node after each failure."""

    def __init__(self, nodes, tag):
        super().__init__(daemon=True)
        self.nodes, self.tag, self.key = itertools.cycle(nodes), tag, f"{{{tag}}}:{type(self).__name__}"
        self.acknowledged, self.unknown, self.errors = [], set(), collections.Counter()
        self.stopping, self.conn = threading.Event(), None

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *_):
        self.stopping.set()
        self.join()

    def log_in(self, port):
        conn = Conn(port)
        conn.call("AUTH", self.tag, PASSWORD)
        return conn

    def connect(self):
        return self.log_in(next(self.nodes).port)

    def write(self, n):
        self.conn.call("EVAL", "return redis.call('RPUSH', KEYS[1], ARGV[1])", 1, self.key, n)

    def attempt(self, n):
        """Returns the code of the error, if any."""
        try:
            self.conn = self.conn or self.connect()
            return self.write(n)
        except (OSError, http.client.HTTPException):
            return "UNKNOWN" if self.conn else "unreachable"
        except (ReplyError, Refused) as e:
            code = e.args[1] if isinstance(e, Refused) else str(e).split()[0]
            is_stopping = code == "OVERLOADED" and "is stopping" in str(e)
            assert is_stopping or code in ("UNKNOWN", *REFUSALS), (self.key, e)
            return code

    def run(self):
        for n in itertools.count(1):
            if self.stopping.wait(INTERVAL):
                return
            error = self.attempt(n)
            if error is None:
                self.acknowledged.append(n)
                continue
            self.conn = None
            self.errors[error] += 1
            if error == "UNKNOWN":
                self.unknown.add(n)

    def progress(self):
        assert self.is_alive(), f"the writer of {self.key} has failed"
        return len(self.acknowledged)

    def verify(self, node):
        stored = [int(n) for n in node.call("LRANGE", self.key, 0, -1)]
        assert len(set(stored)) == len(stored), f"{self.key} has a write twice"
        assert [n for n in stored if n not in self.unknown] == self.acknowledged, self.key
        return stored


class ClusterWriter(Writer):
    def connect(self):
        return self.log_in(next(self.nodes).cluster_port)

    def write(self, n):
        try:
            self.conn.call("RPUSH", self.key, n)
        except ReplyError as e:
            if not str(e).startswith("MOVED"):
                raise
            self.conn = self.log_in(int(str(e).rsplit(":", 1)[1]))
            self.conn.call("RPUSH", self.key, n)


class SessionWriter(Writer):
    """Keeps a session and a lease of the earlier release. It repeats each write until it is acknowledged."""

    def __init__(self, nodes, tag):
        super().__init__(nodes, tag)
        self.conn = self.connect()
        self.session = self.conn.call("HF.SESSION", "OPEN", 600000)
        self.lease = self.conn.call("HF.LEASE", "GRANT", 600000)

    def write(self, _):
        n = len(self.acknowledged) + 1
        assert self.conn.call("HF.ONCE", self.session, n, "ACK", n, "INCR", self.key) == n
        self.conn.call("HF.LEASE", "KEEPALIVE", self.lease)

    def verify(self, node):
        assert int(node.call("GET", self.key)) - len(self.acknowledged) in (0, 1)


class SqlWriter(Writer):
    """A trigger appends each row to the list. Every second write is a transaction of several requests."""

    def connect(self):
        return Stream(next(self.nodes), f"{self.tag}:{PASSWORD}", f"/db/{self.tag}")

    def write(self, n):
        insert = f"INSERT INTO orders VALUES ({n}, 'Mail{n}')"
        for statement in ("BEGIN", insert, "COMMIT") if n % 2 else (insert,):
            self.conn.sql(statement)

    def verify(self, node):
        rows = node.call("SQL.QUERY", "DATABASE", self.tag, "SELECT n FROM orders ORDER BY rowid")[3]
        assert [n for n, in rows] == super().verify(node)


class KafkaClients(subprocess.Popen):
    def __init__(self, c, n_shards):
        for topic in "source", "copy":
            c.call("HF.TOPIC", "CREATE", topic, "PARTITIONS", PARTITIONS)
            assert len(set(c.shards_of(topic, PARTITIONS))) == n_shards
        c.call("ACL", "SETUSER", "events", "on", f">{PASSWORD}", "~topic:source", "~topic:copy", "~group:*",
               "~txn:copier", "+hf.produce", "+hf.fetch", "+hf.group")
        super().__init__([os.environ["KAFKA_PYTHON"], os.path.join(TOP, "tests/cluster/upgrade_kafka.py"),
                          c.bootstrap(), "events", PASSWORD, str(PARTITIONS)],
                         stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, env=CLEAN)

    def __exit__(self, *_):
        self.kill()
        self.wait()

    def progress(self):
        assert self.poll() is None, "a Kafka client has failed"
        print(file=self.stdin, flush=True)
        return int(self.stdout.readline())

    def verify(self):
        summary, _ = self.communicate(timeout=4 * PATIENCE)
        assert self.returncode == 0, "a Kafka client has failed"
        print(f"     {summary.strip()}")


def add_application(c, shard):
    """Returns the name of a user, of its hash tag and of its database, which has a computed index."""
    tag = c.key_in(shard, "shop")
    c.call("ACL", "SETUSER", tag, "on", f">{PASSWORD}", f"~{{{tag}}}:*", "+@all", "-@admin")
    c.call("SQL.DATABASE", "CREATE", tag)
    for statement in ("CREATE TABLE orders(n INTEGER, mail TEXT)", "CREATE INDEX by_mail ON orders(lower(mail))",
                      "CREATE TRIGGER listed AFTER INSERT ON orders BEGIN "
                      f"INSERT INTO hf_commands VALUES (json_array('RPUSH', '{{{tag}}}:SqlWriter', new.n)); END"):
        c.call("SQL.EXEC", "DATABASE", tag, statement)
    return tag


def wait_for_writes(clients):
    for client, before in [(client, client.progress()) for client in clients]:
        wait_for(f"writes of a {type(client).__name__}", lambda: client.progress() >= before + 3, 2 * PATIENCE, 0.1)


def wait_for_status(node, text=""):
    def succeeds():
        code, out, err = tool("status", *at(node))
        if code != 0 or text not in out:
            raise ValueError(out + err)
        return True
    wait_for("holdfast status to succeed", succeeds, 2 * PATIENCE, 0.2)


def use_extension(c, writer):
    with extension.Program(c.members_of(0), HOLDFAST_USER=writer.tag, HOLDFAST_PASSWORD=PASSWORD) as program:
        db, n = program.connect(extension.uri(writer.tag)), writer.acknowledged[0]
        assert db.value("SELECT n FROM orders INDEXED BY by_mail WHERE lower(mail) = ?", f"mail{n}") == n
        db.execute("INSERT INTO orders VALUES (0, 'Extension')")
        writer.acknowledged.append(0)


@contextlib.contextmanager
def restored(backup, n_shards):
    c = Machines(1, processes=n_shards)
    machine = c.machines[0]
    succeed("restore", backup, "--dir", machine.dir, "--name", machine.name, "--peer-address",
            f"127.0.0.1:{machine.peer_port}")
    with c:
        c.settle_shards(n_shards)
        yield c.nodes[0]


def there_and_back(n_shards):
    def change_release(binary):
        for machine in c.machines:
            wait_for_writes(clients)
            subprocess.run([binary, *machine.command("--check")[1:]], env=CLEAN, capture_output=True, check=True)
            assert machine.stop() == 0
            machine.binary = binary
            machine.start()
            wait_for_status(first)
            for tenant in tenants:
                tenant.step(machine)
            assert {level(node) for node in nodes} == {LAST_LEVEL}
        wait_for_writes(clients)
        succeed("check", *at(first))

    if not os.environ.get("KAFKA_PYTHON"):
        raise Skip("needs KAFKA_PYTHON")
    c = Machines(3, processes=n_shards + 1, shards=n_shards).with_kafka().with_sql()
    for machine in c.machines:
        machine.binary = old_server()
    with c, contextlib.ExitStack() as load:
        first, nodes = c.machines[0], [node for node in c.nodes if node.index < n_shards]
        tags = [add_application(c, shard) for shard in range(n_shards)]
        tenants = [Sample(first, name_in(c, shard)) for shard in range(n_shards)]
        kinds = itertools.product((Writer, ClusterWriter, SessionWriter, SqlWriter), tags)
        writers = [load.enter_context(kind(nodes[2 * i % len(nodes):] + nodes, tag))
                   for i, (kind, tag) in enumerate(kinds)]
        kafka = load.enter_context(KafkaClients(c, n_shards))
        clients = [*writers, kafka]

        for binary in HOLDFASTD, old_server(), HOLDFASTD:
            change_release(binary)
        wait_for_status(first, "upgrade: held")
        succeed("upgrade", "finalize", "--yes", *at(first))
        assert {level(node) for node in nodes} == {NEW_LEVEL}
        wait_for_writes(clients)
        for words in ("status",), ("shard", "list"), ("topic", "list"), ("group", "list"), ("database", "list"):
            subprocess.run([old_tool(), *words, *at(first)], env=CLEAN, stdout=subprocess.DEVNULL, check=True)

        if n_shards > 1:
            n_shards += 1
            succeed("rebalance", "--shards", n_shards, *at(first))
            c.settle_shards(n_shards)
            wait_for_writes(clients)
        kafka.verify()
        load.close()
        print(f"     {sum(len(writer.acknowledged) for writer in writers)} writes; errors: "
              f"{dict(sum((writer.errors for writer in writers), collections.Counter()))}")

        use_extension(c, writers[-1])
        c.same_digests()
        backup = os.path.join(c.dir, "backup")
        succeed("backup", "--out", backup, *at(first))
        with restored(backup, n_shards) as copy:
            for node in c.members_of(n_shards - 1)[-1], copy:
                for writer in writers:
                    writer.verify(node)
                for tenant in tenants:
                    tenant.check(node)


def test_there_and_back_with_one_shard():
    there_and_back(1)


def test_there_and_back_with_three_shards():
    there_and_back(3)


if __name__ == "__main__":
    run_tests([test_there_and_back_with_one_shard, test_there_and_back_with_three_shards])
