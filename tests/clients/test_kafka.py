#!/usr/bin/env python3
"""Kafka's clients with their default settings: kcat, confluent-kafka, two versions of kafka-python, and kafkajs.
Needs kcat, python3-kafka, node and (once) npm install in this folder. KAFKA_PYTHON names an interpreter that has
confluent-kafka and kafka-python. The tests of the Java client run only if KAFKA_CLASSPATH names its jar files.
Run: HOLDFASTD=build/holdfastd tests/clients/test_kafka.py [part of a test's name ...]

A producer sends each line of its input, a number, as key and value, and prints "acked N" or "failed N". A consumer
joins a group, by default that of the topic's name, and prints "assigned" after each rebalance and
"got PARTITION OFFSET N"."""
import concurrent.futures
import contextlib
import functools
import os
import re
import shutil
import signal
import subprocess
import sys
import threading

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "cluster"))
import in_tenant  # noqa: E402
import restores  # noqa: E402
from harness import PATIENCE, Cluster, Skip, at, pause, run_tests, tool, wait_for  # noqa: E402
from kafka_wire import Kafka, batch_at  # noqa: E402
from operations import LONG  # noqa: E402
from programs import debian_python  # noqa: E402
from shards import Machines, Sharded, parse_slots, slot_of  # noqa: E402

PARTITIONS = 4
OFFSET_FETCH = 9
STACK = contextlib.ExitStack()


def recent_python():
    if not os.environ.get("KAFKA_PYTHON"):
        raise Skip("KAFKA_PYTHON does not name an interpreter with confluent-kafka and kafka-python")
    return os.environ["KAFKA_PYTHON"]


def java():
    if not os.environ.get("KAFKA_CLASSPATH"):
        raise Skip("KAFKA_CLASSPATH does not name the jar files of Kafka's Java client")
    return ["java", "-XX:TieredStopAtLevel=1", "-cp", os.environ["KAFKA_CLASSPATH"], "KafkaTest.java"]


def kcat(c, *args):
    if shutil.which("kcat") is None:
        raise Skip("no kcat here: apt-get install kcat")
    return ["kcat", "-b", c.bootstrap(), *args]


def run(command, text=None):
    p = subprocess.run(command, input=text, capture_output=True, text=True, timeout=PATIENCE * 4, cwd=HERE)
    assert p.returncode == 0, (command, p.stdout[-3000:], p.stderr[-3000:])
    return p.stdout


class Program:
    def __init__(self, command):
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                        stderr=subprocess.STDOUT, text=True, cwd=HERE)
        self.lines = []
        self.reader = threading.Thread(target=self.lines.extend, args=(self.process.stdout,), daemon=True)
        self.reader.start()

    def numbers(self, word):
        return [tuple(map(int, line.split()[1:])) for line in self.lines[:] if line.startswith(word + " ")]

    def remarks(self):
        routine = ("acked ", "got ", "% Reached end")
        return "".join(line for line in self.lines[:] if not line.startswith(routine))[-3000:]


class Pair:
    """A producer and a consumer of one library, on a topic of their own."""

    def __init__(self, topic, producer, consumer, group=None, is_idempotent=False, joins_again=False,
                 n_used=PARTITIONS):
        self.topic, self.group, self.commands, self.n_used = topic, group or topic, (producer, consumer), n_used
        self.is_idempotent, self.joins_again = is_idempotent, joins_again
        self.producer = self.consumer = None
        self.n_sent = 0

    @staticmethod
    def of(c, topic, program, *group, **traits):
        commands = ([*program, role, c.bootstrap(), topic, *group] for role in ("produce", "consume"))
        return Pair(topic, *commands, *group, **traits)

    def start(self, c):
        c.leader().call("HF.TOPIC", "CREATE", self.topic, "PARTITIONS", PARTITIONS)
        self.producer, self.consumer = map(Program, self.commands)

    def values(self):
        return [value for _, _, value in self.consumer.numbers("got")]

    def send(self):
        """The padding is for kcat, which reads its input in blocks."""
        assert self.producer.process.poll() is None and self.consumer.process.poll() is None, f"{self.topic} has ended"
        if self.n_sent - max(self.values(), default=0) < 200:
            print(f"{self.n_sent:0200}", file=self.producer.process.stdin, flush=True)
            self.n_sent += 1

    def finish(self):
        self.producer.process.stdin.close()
        assert self.producer.process.wait(PATIENCE * 2) == 0, self.topic
        self.producer.reader.join()
        failed = {n for n, in self.producer.numbers("failed")}
        assert not (failed and self.is_idempotent), (self.topic, failed)
        wait_for(f"all records of {self.topic}", lambda: set(range(self.n_sent)) - failed <= set(self.values()))

    def has_committed(self, c):
        kafka = Kafka(c.leader().kafka_port)
        topics, = kafka.ask(OFFSET_FETCH, 1, self.group, [(self.topic, range(PARTITIONS))])
        kafka.close()
        return sum(max(offset, 0) for _, offset, _, _ in topics[0][1]) == len(set(self.consumer.numbers("got")))

    def check(self):
        got = self.consumer.numbers("got")
        if self.joins_again:  # and continues at its committed offsets
            got = list(dict.fromkeys(got))
        for partition in range(PARTITIONS):
            offsets, values = ([record[i] for record in got if record[0] == partition] for i in (1, 2))
            assert offsets == list(range(len(offsets))), f"{self.topic} has skipped or repeated an offset: {offsets}"
            assert not self.is_idempotent or values == sorted(set(values)), (self.topic, values)
        n_assignments = sum("assigned" in line for line in self.consumer.lines)
        assert n_assignments == 1 or self.joins_again, f"{self.topic} has had a rebalance"

    def check_order(self):
        """So far no record has failed, and each partition has its records once and in order."""
        assert not self.producer.numbers("failed"), self.topic
        got = sorted(set(self.consumer.numbers("got")))
        assert all(a[2] < b[2] for a, b in zip(got, got[1:]) if a[0] == b[0]), (self.topic, got)

    def check_once(self):
        """Only kafka-python may have reported failures, because it repeats nothing by default."""
        assert "kafka-python" in self.commands[0] or not self.producer.numbers("failed"), self.topic
        values = sorted(n for _, _, n in set(self.consumer.numbers("got")))
        assert len(values) == len(set(values)), (self.topic, [a for a, b in zip(values, values[1:]) if a == b])


def one_shard(n):
    return Cluster(n).with_kafka()


def four_shards(n):
    return Sharded(4, voters=n).with_kafka()


@functools.cache
def small_shards():
    return STACK.enter_context(four_shards(1))


def shared_shards(_):
    """Four shards of one node, for the tests that inject no fault."""
    return contextlib.nullcontext(small_shards())


def also_with_shards(in_ci=False):
    """The test takes a function that returns a cluster with a number of voters. It runs again with four shards: in CI
    with one voter each, if at all."""
    def add(test):
        def with_shards():
            test(four_shards if LONG else shared_shards)
        with_shards.__name__ = test.__name__ + "_with_four_shards"
        if LONG or in_ci:
            globals()[with_shards.__name__] = with_shards
        return functools.wraps(test)(lambda: test(one_shard))
    return add


def members_of(c, shard):
    """In a tenant, shards are counted from the tenant's, which has all its partitions and coordinators."""
    if not isinstance(c, Sharded):
        return c.nodes
    if in_tenant.NAME:
        owned = [parse_slots(row["slots"]) for row in c.listing()["shards"]]
        shard = (shard + next(i for i, slots in enumerate(owned) if slot_of(in_tenant.NAME) in slots)) % len(owned)
    return c.members_of(shard)


@contextlib.contextmanager
def flowing(c, pairs):
    """Records flow at the start of the block. After it, all of them must have arrived."""
    try:
        for pair in pairs:
            pair.start(c)
        flow(pairs)
        yield
        for pair in pairs:
            pair.finish()
        for pair in pairs:
            wait_for(f"{pair.topic} to commit its offsets", lambda: pair.has_committed(c), PATIENCE * 2, 0.2)
            pair.check()
        c.same_digests() if isinstance(c, Sharded) else c.same_digest()
    except Exception:
        for pair in filter(lambda p: p.consumer, pairs):
            print(f"--- {pair.topic}: sent {pair.n_sent}, received {len(pair.values())}", pair.producer.remarks(),
                  pair.consumer.remarks(), sep="\n", file=sys.stderr)
        raise
    finally:
        for program in filter(None, (program for pair in pairs for program in (pair.producer, pair.consumer))):
            program.process.kill()


def flow(pairs):
    """Until every consumer has received records that were sent after this call, from every partition."""
    marks = [pair.n_sent + 20 for pair in pairs]

    def have_arrived():
        for pair in pairs:
            pair.send()
        return all(len({p for p, _, n in pair.consumer.numbers("got") if n >= mark}) >= pair.n_used
                   for pair, mark in zip(pairs, marks))
    wait_for("records to flow", have_arrived, PATIENCE * 5, every=0.05)


def flow_during(pairs, action):
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        result = pool.submit(action)
        while concurrent.futures.wait([result], 0.01).not_done:
            for pair in pairs:
                pair.send()
        result.result()
    flow(pairs)


def through_failovers(c, n_failovers, pairs, stalls=False):
    """With several shards, the first failover is in shard 0, and the next in shard 1."""
    with flowing(c, pairs):
        if stalls:
            members = members_of(c, 0)
            stalled = c.leader(members)
            stalled.pause()
            for pair in pairs * 20:
                pair.send()
            c.leader([node for node in members if node is not stalled])
            stalled.resume()
            flow(pairs)
            assert stalled.counter("kafka_stale_requests_total") >= len(pairs)
            assert not any(pair.producer.numbers("failed") for pair in pairs)
        for shard in range(n_failovers):
            killed = c.leader(members_of(c, shard))
            for pair in pairs * 10:  # some are in flight
                pair.send()
            killed.kill()
            flow(pairs)
            killed.start().wait_ready()


def kcat_pair(c):
    """Records without keys stay in one partition for a while."""
    consumer = kcat(c, "-G", "kcat", "-X", "auto.offset.reset=earliest", "-u", "-f", r"got %p %o %s\n", "kcat")
    return Pair("kcat", kcat(c, "-P", "-t", "kcat"), consumer, n_used=1)


@also_with_shards()
def test_failover_of_debians_clients_and_kafkajs(cluster):
    """kafkajs looks for the coordinator only when it joins. It retries the dead one for about a minute, and then
    joins as a new member."""
    with cluster(3) as c:
        through_failovers(c, 1, [
            kcat_pair(c),
            Pair.of(c, "python3-kafka", [debian_python("kafka", "python3-kafka"), "kafka_test.py", "kafka-python"]),
            Pair.of(c, "kafkajs", ["node", "kafka_test.js"], joins_again=True)])


@also_with_shards()
def test_failover_of_recent_python_clients(cluster):
    python = recent_python()
    with cluster(3) as c:
        through_failovers(c, 2, [
            Pair.of(c, library, [python, "kafka_test.py", library], is_idempotent=library.endswith("idempotent"))
            for library in ("confluent", "confluent-idempotent", "kafka-python")])


@also_with_shards()
def test_clients_repeat_what_a_stalled_leader_refuses(cluster):
    """kafka-python is left out: its producer repeats nothing by default."""
    if not LONG:
        raise Skip("HOLDFAST_LONG is not set")
    python = recent_python()
    with cluster(3) as c:
        through_failovers(c, 0, stalls=True, pairs=[
            Pair.of(c, "kafkajs", ["node", "kafka_test.js"], joins_again=True),
            Pair.of(c, "confluent", [python, "kafka_test.py", "confluent"]),
            Pair.of(c, "idempotent", [python, "kafka_test.py", "confluent-idempotent"], is_idempotent=True)])


@also_with_shards()
def test_failover_of_java(cluster):
    program = java()
    with cluster(3) as c:
        through_failovers(c, 2, [Pair.of(c, "java", program, is_idempotent=True)])


def pairs_for_moves(c):
    """The groups with a tag move to shard 1."""
    python, debian = recent_python(), debian_python("kafka", "python3-kafka")
    pairs = [kcat_pair(c), Pair.of(c, "kafkajs", ["node", "kafka_test.js"], joins_again=True),
             Pair.of(c, "python3-kafka", [debian, "kafka_test.py", "kafka-python"])]
    for library in ("confluent", "confluent-idempotent", "kafka-python"):
        pairs.append(Pair.of(c, library, [python, "kafka_test.py", library], "{a}" + library,
                             is_idempotent=library.endswith("idempotent")))
    if os.environ.get("KAFKA_CLASSPATH"):
        pairs.append(Pair.of(c, "java", java(), is_idempotent=True))
    return pairs


def test_clients_follow_a_split_and_a_move():
    """The move has the steps of `holdfast rebalance`, which needs three voters for each shard."""
    with Sharded(1, voters=1, room=2).with_kafka() as c:
        old, new, pairs = c.add_idle("a"), c.add_idle("b"), pairs_for_moves(c)

        def move():
            c.call("HF.SHARD", "STAGE", 1, 1, new.name)
            c.assign([new], 1)
            old.call("HF.MEMBER", "PROMOTE", new.name)
            old.call("HF.MEMBER", "REMOVE", old.name)
            wait_for("the node to be idle", lambda: old.name in [row["name"] for row in c.listing()["idle"]], every=0.1)
            c.call("HF.SHARD", "STAGE", 1)
        with flowing(c, pairs):
            flow_during(pairs, lambda: c.split(nodes=[old]))
            for pair in pairs:
                pair.check_order()
            flow_during(pairs, move)
        for pair in pairs:
            pair.check_once()


def test_clients_follow_a_rebalance_that_empties_a_machine():
    if not LONG:
        raise Skip("HOLDFAST_LONG is not set")
    with Machines(3, processes=3, room=1).with_kafka() as c:
        pairs, s = pairs_for_moves(c), at(c.named("b"))

        def rebalance(*options):
            code, out, errors = tool("rebalance", *options, *s, patience=PATIENCE * 20)
            assert code == 0, (out, errors)
        c.add_machine()
        c.wait_idle(9)
        with flowing(c, pairs):
            flow_during(pairs, lambda: rebalance("--shards", 3))
            flow_during(pairs, lambda: rebalance("--without", "a"))
        for pair in pairs:
            pair.check_once()


@also_with_shards()
def test_clients_live_through_a_restore(cluster):
    """The consumers return after the new records have outnumbered the lost ones."""
    python, debian = recent_python(), debian_python("kafka", "python3-kafka")
    with cluster(1) if cluster is one_shard else Machines(1, processes=4, shards=4).with_kafka() as c:
        node, printing = c.nodes[0], ("-E", "-u", "-f", r"got %p %o %s\n")
        commands = {"kcat": kcat(c, "-G", "kcat", "-X", "auto.offset.reset=earliest", *printing, "kcat"),
                    "no-group": kcat(c, "-C", "-t", "no-group", *printing)}
        for topic, command in commands.items():  # kcat's warnings would split its lines
            commands[topic] = ["sh", "-c", 'exec "$@" 2>/dev/null', "sh", *command]
        for topic, program in (("kafkajs", ["node", "kafka_test.js"]),
                               ("python3-kafka", [debian, "kafka_test.py", "kafka-python"]),
                               ("kafka-python", [python, "kafka_test.py", "kafka-python"]),
                               ("confluent", [python, "kafka_test.py", "confluent"])):
            commands[topic] = [*program, "consume", c.bootstrap(), topic]
        for topic in commands:
            node.call("HF.TOPIC", "CREATE", topic)
        consumers = {topic: Program(command) for topic, command in commands.items()}
        producer = Program([python, "kafka_test.py", "confluent-idempotent", "produce", c.bootstrap(), "confluent"])

        def produce(numbers):
            for n in numbers:
                print(n, file=producer.process.stdin, flush=True)
                for topic in consumers.keys() - {"confluent"}:
                    node.call("HF.PRODUCE", topic, "VALUE", n)
            wait_for("the idempotent producer", patience=PATIENCE * 3, condition=lambda: set(numbers) <= {
                int(record[3]) for record in node.call("HF.FETCH", "confluent", 0, 0)[0][2]})

        def receive(numbers):
            for topic, consumer in consumers.items():
                wait_for(f"the consumer of {topic}", patience=PATIENCE * 5,
                         condition=lambda: set(numbers) <= {n for _, _, n in consumer.numbers("got")})
        try:
            produce(range(10))
            go_back = restores.backup(c) if cluster is one_shard else restores.backup_of_shards(c)
            produce(range(10, 20))
            receive(range(20))
            for consumer in consumers.values():
                pause(consumer.process)
            go_back()
            produce(range(20, 50))
            for consumer in consumers.values():
                consumer.process.send_signal(signal.SIGCONT)
            receive(range(20, 50))
            producer.process.stdin.close()
            assert producer.process.wait(PATIENCE) == 0 and not producer.numbers("failed")
        except Exception:
            for name, program in ("producer", producer), *consumers.items():
                print(f"--- {name}", program.remarks(), sep="\n", file=sys.stderr)
            raise
        finally:
            for program in producer, *consumers.values():
                program.process.kill()


def test_clients_pass_batches_without_records():
    """The large record does not fit into a response with the empty batches before it."""
    python = debian_python("kafka", "python3-kafka")
    stored = [batch_at(0, [b"1"]), batch_at(1), batch_at(5, span=5), batch_at(10, [b"2".ljust(1 << 20)]), batch_at(11),
              batch_at(10**10)]
    with one_shard(1) as c, contextlib.ExitStack() as stack:
        node, expected = c.node(1), [(0, 0, 1), (0, 10, 2), (0, 10**10 + 1, 3)]
        for topic, command in (
                ("kcat", kcat(c, "-C", "-q", "-u", "-f", r"got %p %o %s\n", "-t")),
                ("kafkajs", ["node", "kafka_test.js", "consume", c.bootstrap()]),
                ("python3-kafka", [python, "kafka_test.py", "kafka-python", "consume", c.bootstrap()])):
            node.call("HF.TOPIC", "CREATE", topic)
            for end, data in zip((0, 1, 2, 10, 11, 12), stored):
                node.call("HF.TOPIC", "RESTORE", topic, 0, end, data)
            consumer = Program([*command, topic])
            stack.callback(consumer.process.kill)
            wait_for(f"{topic} to pass the first gap", lambda: consumer.numbers("got") == expected[:2], PATIENCE * 2)
            node.call("HF.PRODUCE", topic, "VALUE", 3)
            wait_for(f"{topic} to pass the second gap", lambda: consumer.numbers("got") == expected)


@also_with_shards(in_ci=True)
def test_kcat_with_every_codec(cluster):
    with cluster(1) as c:
        lines = [f"key{i}:{'value' * 20}{i}" for i in range(5000)] + ["deleted:"]
        for codec in ("none", "gzip", "snappy", "lz4", "zstd"):
            run(kcat(c, "-P", "-t", codec, "-z", codec, "-K:", "-Z", "-H", "origin=test"), "\n".join(lines) + "\n")
            read = run(kcat(c, "-C", "-t", codec, "-e", "-X", "fetch.wait.max.ms=10", "-f", r"%k:%s %h\n"))
            assert read.splitlines() == [f"{line} origin=test" for line in lines], codec
            assert run(kcat(c, "-C", "-t", codec, "-o", "-2", "-c", "1", "-f", "%o %k")) == "4999 key4999"
            assert run(kcat(c, "-Q", "-t", f"{codec}:0:1")).split() == [codec, "[0]", "offset", "0"]
        assert 'topic "zstd" with 1 partitions' in run(kcat(c, "-L"))


@also_with_shards(in_ci=True)
def test_tour_of_kafkajs(cluster):
    with cluster(3) as c:
        run(["node", "kafka_test.js", "tour", c.bootstrap(), "tour"])


@also_with_shards()
def test_kafkajs_commits_after_a_reconnect_or_a_transfer(cluster):
    with cluster(3) as c:
        members = members_of(c, 0)
        first = c.leader(members)
        second = next(node for node in members if node is not first)
        first.call("HF.TOPIC", "CREATE", "t")

        def transfer(node):
            assert tool("transfer", node.name, *at(c.leader(members)))[0] == 0 and c.leader([node])

        def disconnect():
            ids = [re.match(r"id=(\d+)", line)[1] for line in first.call("CLIENT", "LIST").decode().splitlines()
                   if " resp=0" in line]
            assert ids and all(first.call("CLIENT", "KILL", "ID", i) for i in ids)
            wait_for("the connections to close", lambda: first.counter("kafka_connected_clients") == 0)
        events = [lambda: None, disconnect, lambda: transfer(second), lambda: transfer(first), lambda: transfer(second)]
        program = Program(["node", "kafka_test.js", "transact", c.bootstrap(), "t"])
        try:
            for n, event in enumerate(events):
                wait_for("a transaction", lambda: (n,) in program.numbers("acked") or program.process.poll())
                assert program.process.poll() is None, program.remarks()
                event()
                print(file=program.process.stdin, flush=True)
            program.process.stdin.close()
            assert program.process.wait(PATIENCE) == 0, program.remarks()
        finally:
            program.process.kill()
        assert [int(record[3]) for record in first.call("HF.FETCH", "t", 0, 0)[0][2]] == list(range(len(events) + 1))


@also_with_shards(in_ci=True)
def test_a_user_is_managed_with_admin_clients(cluster):
    python = recent_python()
    with cluster(1) as c:
        c.leader().call("HF.TOPIC", "CREATE", "t")
        run([python, "kafka_users.py", c.bootstrap()])


@also_with_shards()
def test_tour_of_java(cluster):
    program = java()
    with cluster(3) as c:
        run([*program, "tour", c.bootstrap(), "tour"])


if __name__ == "__main__":
    with contextlib.closing(STACK):
        run_tests([f for name, f in list(globals().items()) if name.startswith("test_")])
