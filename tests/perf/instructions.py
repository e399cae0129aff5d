#!/usr/bin/env python3
"""Count the instructions and allocations of each kind of request, on a leader and on a follower.

  tests/perf/instructions.py [--build DIR] [--profiles DIR] [WORKLOAD ...]

docs/internals/instructions.md describes the method.

In most workloads, 50 clients send their requests to the leader in rounds, with 1,000 keys of 16 bytes and values of
100 bytes. Kafka's batches have 16 KB and come from four idempotent producers. An error reply fails the run."""
import argparse
import contextlib
import pathlib
import random
import sys
import types
from typing import Any, Callable, Iterable, Iterator, NamedTuple, Optional

import page
from lockstep import ROLES, Lockstep
from hrana_wire import CLOSE, Stream, execute
from kafka_wire import INIT_PRODUCER_ID, batch

KEYS, VALUE = 1000, b"v" * 100
SCRIPT = "local n = redis.call('INCR', KEYS[1]) if n == 1 then redis.call('EXPIRE', KEYS[1], 3600) end return n"
READING_SCRIPT = "return redis.call('GET', KEYS[1])"
LIBRARY = "#!lua name=many\n" + "".join(
    f"redis.register_function('f{i}', function(keys) return redis.call('INCR', keys[1]) end)\n" for i in range(100))
PROGRAM = """return {move = function(from, to)
  if sql.exec('UPDATE accounts SET n = n - 1 WHERE id = ? AND n > 0', from) == 0 then sql.fail('overdraft') end
  sql.exec('UPDATE accounts SET n = n + 1 WHERE id = ?', to)
end}"""
PERIOD_US = 1_500_000  # the load, and then more than commit-interval
Round = Callable[[], int]  # sends requests from all clients, checks the replies, and returns their number
Words = tuple[Any, ...]
Costs = dict[str, float]  # of one request, such as {"leader instructions": 2500}


def prepare(cluster: Lockstep, commands: Iterable[Words]) -> None:
    for words in commands:
        with contextlib.closing(cluster.redis()) as client:
            client.call(*words)


class Commands(NamedTuple):
    title: str
    words: Callable[[int], Words]  # for the number of a key
    reply: Any  # or its type
    clients: int = 50
    pipeline: int = 1
    rounds: int = 80
    role: str = "leader"  # of the clients' node
    data: tuple[Words, ...] = ()  # commands that create it
    second: Optional[tuple[Callable[[int], Words], Any]] = None  # the words and the reply of every second command

    @contextlib.contextmanager
    def connect(self, cluster: Lockstep) -> Iterator[Round]:
        prepare(cluster, self.data)
        clients, chance = [cluster.redis(self.role) for _ in range(self.clients)], random.Random(1)
        pipeline = [self.second if self.second and i % 2 else (self.words, self.reply) for i in range(self.pipeline)]

        def run_round() -> int:
            for client in clients:
                client.raw(b"".join(client.encode(*words(chance.randrange(KEYS))) for words, _ in pipeline))
            for _, expected in pipeline:
                for client in clients:
                    reply = client.read()
                    assert expected in (reply, type(reply)), f"{self.title}: {reply!r}"
            return self.clients * self.pipeline
        yield run_round
        for client in clients:
            client.close()


class Batches(NamedTuple):
    """Each idempotent producer writes to its own partition."""
    title: str
    records: list[bytes]
    clients: int = 4
    rounds: int = 64

    @contextlib.contextmanager
    def connect(self, cluster: Lockstep) -> Iterator[Round]:
        topic, offset = f"topic{len(self.records)}", 0
        with contextlib.closing(cluster.redis()) as admin:
            admin.call("HF.TOPIC", "CREATE", topic, "PARTITIONS", self.clients)
        clients = [cluster.kafka() for _ in range(self.clients)]
        ids = [client.ask(INIT_PRODUCER_ID, 1, None, 60000)[2] for client in clients]

        def run_round() -> int:
            nonlocal offset
            for partition, client in enumerate(clients):
                client.send_produce(topic, partition, batch(self.records, ids[partition], 0, offset))
            for client in clients:
                assert client.receive_produce() == (0, offset), self.title
            offset += len(self.records)
            return self.clients
        yield run_round
        for client in clients:
            client.close()


class Jobs(NamedTuple):
    """The consumers of a group block. Then entries are added one at a time, until each consumer has got one."""
    title: str
    stream: str
    data: tuple[Words, ...]
    options: Words = ()  # of XREADGROUP
    consumers: int = 50
    rounds: int = 4

    @contextlib.contextmanager
    def connect(self, cluster: Lockstep) -> Iterator[Round]:
        prepare(cluster, self.data)
        producer, *consumers = (cluster.redis() for _ in range(1 + self.consumers))

        def run_round() -> int:
            for i, consumer in enumerate(consumers):
                consumer.send("XREADGROUP", "GROUP", "g", i, "COUNT", 1, "BLOCK", 0, *self.options,
                              "STREAMS", self.stream, ">")
            cluster.run_turns()
            ids = {producer.call("XADD", self.stream, "*", "field", VALUE) for _ in consumers}
            assert {consumer.read()[0][1][0][0] for consumer in consumers} == ids, self.title
            return self.consumers
        yield run_round
        for client in producer, *consumers:
            client.close()


class Transactions(NamedTuple):
    """One client of libSQL, which waits for the reply to each statement."""
    title: str
    rounds: int = 48

    @contextlib.contextmanager
    def connect(self, cluster: Lockstep) -> Iterator[Round]:
        stream, chance = Stream(types.SimpleNamespace(sql_port=0)), random.Random(1)
        stream.http = cluster.http("sql")

        def run_round() -> int:
            row = chance.randrange(KEYS) + 1
            stream.sql("BEGIN IMMEDIATE")
            assert stream.sql(f"SELECT id FROM t WHERE id = {row}") == [[str(row)]], self.title
            stream.sql(f"UPDATE t SET data = '{chance.randrange(10**9):0100}' WHERE id = {row}")
            stream.call(execute("COMMIT"), CLOSE)
            return 1
        yield run_round
        stream.http.close()


def long_stream(key: str, group_at: str) -> tuple[Words, ...]:
    return (("EVAL", "for i = 1, 1000 do redis.call('XADD', KEYS[1], '*', 'n', i) end", 1, key),
            ("XGROUP", "CREATE", key, "g", group_at))


def set_key(i: int) -> Words:
    return "SET", f"key:{i:012}", VALUE


def get_key(i: int) -> Words:
    return "GET", f"key:{i:012}"


def insert_row(_: int) -> Words:
    return "SQL.EXEC", "INSERT INTO t(data) VALUES (?)", VALUE


WORKLOADS: dict[str, Commands | Batches | Jobs | Transactions] = {
    "set-alone": Commands("`SET`, 1 client", set_key, "OK", clients=1, rounds=500),
    "set": Commands("`SET`", set_key, "OK"),
    "set-pipelined": Commands("`SET`, pipeline 16", set_key, "OK", pipeline=16, rounds=16),
    "get-alone": Commands("`GET`, 1 client", get_key, VALUE, clients=1, rounds=500),
    "get": Commands("`GET`", get_key, VALUE),
    "get-pipelined": Commands("`GET`, pipeline 16", get_key, VALUE, pipeline=16, rounds=16),
    "hset": Commands("`HSET`", lambda i: ("HSET", f"hash:{i // 10}", f"field:{i % 10}", VALUE), int),
    "xadd": Commands("`XADD`", lambda i: ("XADD", f"stream:{i % 10}", "*", "field", VALUE), bytes),
    "script": Commands("a short script", lambda i: ("EVAL", SCRIPT, 1, f"count:{i}"), int, rounds=40),
    "batch": Batches("a Kafka batch, 150 records of 100 B", [VALUE] * 150),
    "batch-large": Batches("a Kafka batch, 16 records of 1 KB", [VALUE * 10] * 16),
    "insert": Commands("an SQL insert", insert_row, list, rounds=40),
    "select": Commands("an SQL read by primary key", lambda i: ("SQL.QUERY", "SELECT data FROM t WHERE id = ?", i + 1),
                       list, rounds=40),
    "select-literal": Commands("the same with a literal",
                               lambda i: ("SQL.QUERY", f"SELECT data FROM t WHERE id = {i + 1}"), list, rounds=40),
    "set-forwarded": Commands("`SET` at the follower", set_key, "OK", role="follower"),
    "set-pipelined-forwarded": Commands("`SET` at the follower, pipeline 16", set_key, "OK", pipeline=16, rounds=16,
                                        role="follower"),
    "insert-forwarded": Commands("an SQL insert at the follower", insert_row, list, rounds=40, role="follower"),
    "mixed": Commands("`SET` and `GET` alternating, pipeline 16", set_key, "OK", pipeline=16, rounds=4,
                      second=(get_key, VALUE)),
    "mixed-forwarded": Commands("the same at the follower", set_key, "OK", pipeline=16, rounds=4, role="follower",
                                second=(get_key, VALUE)),
    "pop-empty": Commands("`RPOP` of an empty list", lambda i: ("RPOP", f"queue:{i}"), None, rounds=32),
    "script-reading": Commands("a script that only reads", lambda i: ("EVAL", READING_SCRIPT, 1, get_key(i)[1]), VALUE,
                               rounds=16),
    "fcall": Commands("`FCALL` in a library of 100", lambda i: ("FCALL", "f1", 1, f"count:{i}"), int, rounds=12,
                      data=(("FUNCTION", "LOAD", LIBRARY),)),
    "job": Jobs("a job among blocked consumers", "jobs", (("XGROUP", "CREATE", "jobs", "g", "$", "MKSTREAM"),),
                consumers=25),
    "job-claim": Jobs("the same with `CLAIM`, 1,000 pending", "held",
                      (*long_stream("held", "0"), ("XREADGROUP", "GROUP", "g", "slow", "STREAMS", "held", ">")),
                      ("CLAIM", 3_600_000), consumers=4, rounds=16),
    "xadd-acked": Commands("`XADD` with `ACKED`, 1,000 entries",
                           lambda i: ("XADD", "capped", "MAXLEN", 1000, "ACKED", "*", "n", i), bytes, rounds=8,
                           data=long_stream("capped", "$")),
    "pfadd-sparse": Commands("`PFADD`, sparse", lambda i: ("PFADD", f"sparse:{i % 10}", i), int, rounds=12,
                             data=tuple(("PFADD", f"sparse:{i}", *range(-200, 0)) for i in range(10))),
    "pfcount": Commands("`PFCOUNT`, dense", lambda _: ("PFCOUNT", "dense"), int, rounds=12,
                        data=(("PFADD", "dense", *range(3000)),)),
    "bitcount": Commands("`BITCOUNT` of 50 KB", lambda _: ("BITCOUNT", "bits"), 200_000, rounds=8,
                         data=(("SET", "bits", b"\x55" * 50_000),)),
    "randomkey": Commands("`RANDOMKEY`", lambda _: ("RANDOMKEY",), bytes, rounds=12),
    "info": Commands("`INFO`", lambda _: ("INFO",), bytes, rounds=4),
    "transaction-alone": Transactions("an interactive SQL transaction, 1 client"),
    "call": Commands("`CALL` of a function with two updates",
                     lambda i: ("SQL.EXEC", "TYPES", "ii", "CALL move(?, ?)", i + 1, KEYS - i), list, rounds=20,
                     data=(("SQL.EXEC", "CREATE TABLE accounts(id INTEGER PRIMARY KEY, n INTEGER)"),
                           ("SQL.EXEC", "INSERT INTO accounts SELECT id, 1000000 FROM t"),
                           ("SQL.EXEC", "CALL hf_deploy('first', ?)", PROGRAM)))}


def fill(cluster: Lockstep) -> None:
    with contextlib.closing(cluster.redis()) as client:
        client.call("MSET", *(word for i in range(KEYS) for word in set_key(i)[1:]))
        client.call("SQL.EXEC", "CREATE TABLE t(id INTEGER PRIMARY KEY, data TEXT)")
        client.call("SQL.EXEC", f"WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT {KEYS}) "
                                "INSERT INTO t SELECT i, ? FROM n", VALUE)


def measure(cluster: Lockstep, name: str, profiles: Optional[pathlib.Path]) -> Costs:
    workload, costs = WORKLOADS[name], {}
    with workload.connect(cluster) as run_round:
        for _ in range(workload.rounds // 4):
            run_round()
        cluster.finish_period(PERIOD_US)
        with cluster.counting() as counts:
            requests = sum(run_round() for _ in range(workload.rounds))
            cluster.finish_period(PERIOD_US)
    for role, count in counts.items():
        costs[f"{role} instructions"] = round(count.instructions / requests, 1)
        costs[f"{role} allocations"] = round(count.allocations / requests, 3)
        if profiles:
            profiles.mkdir(exist_ok=True)
            (profiles / f"{name}.{role}").write_bytes(count.profile)
    return costs


def measure_all(program: str, names: Iterable[str], profiles: Optional[pathlib.Path] = None,
                is_counted: bool = True) -> dict[str, Costs]:
    with Lockstep(program, is_counted) as cluster:
        fill(cluster)
        return {name: measure(cluster, name, profiles) for name in names}


def run(argv: list[str]) -> dict[str, str]:
    p = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    p.add_argument("names", nargs="*", metavar="WORKLOAD", default=list(WORKLOADS), help=", ".join(WORKLOADS))
    p.add_argument("--build", default="build", help="release build folder")
    p.add_argument("--profiles", type=pathlib.Path, metavar="DIR", help="write the profiles for callgrind_annotate")
    p.add_argument("--train", action="store_true", help="only run the workloads, for profile-guided optimization")
    options = p.parse_args(argv)
    for name in set(options.names) - set(WORKLOADS):
        p.error(f"there is no workload {name}; the workloads are {', '.join(WORKLOADS)}")
    results = measure_all(f"{options.build}/holdfastd", options.names, options.profiles, not options.train)
    if options.train:
        return {}
    rows = [[WORKLOADS[name].title, *(f"{costs[role + ' instructions']:,.0f}" for role in ROLES),
             *(f"{costs[role + ' allocations']:.2f}" for role in ROLES)] for name, costs in results.items()]
    head = ["Request", "Instructions, leader", "Follower", "Allocations, leader", "Follower"]
    return {"instructions": page.table(head, *rows)}


if __name__ == "__main__":
    sys.exit(page.show(run(sys.argv[1:])))
