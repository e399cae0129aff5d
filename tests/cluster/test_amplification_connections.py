#!/usr/bin/env python3
"""Many connections that each hold or wait for many things end no node, and do not stop another tenant (I8). The crowd
of each case in holding_requests.py holds its things, receives the trigger, and disconnects at once.

SCALE multiplies the product of connections and things. CI runs a sample at a small scale, and the full tier every case
at 10.
Run: HOLDFASTD=build/holdfastd [SCALE=1] [CASES="blpop fetch"] tests/cluster/test_amplification_connections.py every"""
import asyncio
import collections
import contextlib
import http.client
import json
import math
import os
import re
import resource
import threading
import time

from clusters import MIB, cap
from crowds import PASSWORD, Client, Hrana, Page, Redis, Refusal, commands
from harness import PATIENCE, Cluster, ReplyError, name_callbacks, need_crash_points, run_tests, wait_for
from holding_requests import CASES, FOR_ADMINISTRATORS, STATELESS
from replies import checked_pipeline, connect_as

SCALE = float(os.environ.get("SCALE", "0.02"))
MEMORY_MIB = 768
# Without a payer are what a node allocates when it starts, its pools of spare requests, and the state of each socket.
IDLE_BYTES, SPARE_BYTES, SOCKET_BYTES = 8 * MIB, 8 * MIB, 4096
TURN_ITEMS_MAX = 64 << 20  # each step of the quiet tenant's request waits for one turn of the loop
DESCRIPTORS = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
resource.setrlimit(resource.RLIMIT_NOFILE, (DESCRIPTORS, DESCRIPTORS))
INSPECTIONS = [("CLIENT", "LIST"), ("INFO",), ("PUBSUB", "CHANNELS"), ("PUBSUB", "NUMPAT"), ("PUBSUB", "SHARDCHANNELS"),
               ("ACL", "SETUSER", "another", "on"), ("HF.TOP",)]

Heap = collections.namedtuple("Heap", "total clients unaccounted")


def sizes_of(case, scale):
    """(connections, things). If one of them reaches its limit, the other grows more."""
    product = case.connections * case.things * scale
    most = min(case.connections_max, DESCRIPTORS - 500)
    connections = max(2, min(most, math.ceil(max(case.connections * math.sqrt(scale), product / case.things_max))))
    return connections, max(2, min(case.things_max, math.ceil(product / connections)))


def heap_of(node):
    text = node.http("/metrics")[1]
    return Heap(*(int(re.search(rf"^holdfast_heap_{name}bytes (\d+)", text, re.M)[1])
                  for name in ("", "clients_", "unaccounted_")))


def wait_surveys(nodes):
    """Waits until each node has measured its heap again. The quiet tenant's writes change the total in the meantime."""
    for node, last in [(node, heap_of(node)) for node in nodes]:
        wait_for("a survey of the heap", lambda node=node, last=last: heap_of(node).total != last.total, every=0.05)


class Quiet(threading.Thread):
    """A tenant that writes and reads on one connection to each node."""

    def __init__(self, nodes):
        super().__init__(daemon=True)
        self.conns = [connect_as(node, "quiet", PASSWORD) for node in nodes]
        self.rounds, self.problem, self.is_over = 0, None, threading.Event()
        self.start()

    def run(self):
        try:
            while not self.is_over.wait(0.05):
                for conn in self.conns:
                    assert conn.call("SET", "k", self.rounds) == "OK" and int(conn.call("GET", "k")) == self.rounds
                self.rounds += 1
        except (OSError, ReplyError, AssertionError) as e:
            self.problem = f"the quiet tenant got {e!r}"

    def wait_round(self):
        goal = self.rounds + 2
        wait_for("the quiet tenant's requests", lambda: self.problem or self.rounds >= goal)
        assert not self.problem, self.problem

    def close(self):
        self.is_over.set()
        self.join()
        for conn in self.conns:
            conn.close()


class Crowd:
    """The connections of one case. Unless it is strict, the node may refuse or close any of them."""

    def __init__(self, case, node, sizes, is_strict):
        self.case, self.node, self.plan, self.is_strict = case, node, case.plan(*sizes), is_strict
        self.clients = [case.client(node, "busy", i) for i in range(sizes[0])]
        self.loop, self.losses = asyncio.new_event_loop(), collections.Counter()

    async def attempt(self, client, step, may_close):
        try:
            await step(client)
            if client.errors:
                raise Refusal(client.errors[0])
        except (ConnectionError, Refusal) as e:
            assert not self.is_strict or (may_close and isinstance(e, ConnectionError)), f"{self.case.name}: {e!r}"
            self.losses[str(e)[:60]] += 1
            client.sock.close()

    def each(self, step, may_close=False):
        return [self.attempt(client, step, may_close) for client in self.clients if step and client.sock.fileno() >= 0]

    def run(self, what, coroutines):
        """A step may take any time while clients make progress."""
        async def watch():
            pending = {asyncio.ensure_future(each) for each in coroutines}
            try:
                while pending:
                    before = Client.progress, len(pending)
                    ended, pending = await asyncio.wait(pending, timeout=4 * PATIENCE, return_when="FIRST_EXCEPTION")
                    await asyncio.gather(*ended)
                    assert before != (Client.progress, len(pending)), f"{self.case.name}: clients cannot {what}"
            finally:
                for task in pending:
                    task.cancel()
                await asyncio.gather(*pending, return_exceptions=True)
        self.loop.run_until_complete(watch())

    async def command(self, all_words):
        """The writer belongs to the crowd's user, so it can be closed or refused while memory is short."""
        data, end = commands(*all_words), time.monotonic() + 20 * PATIENCE
        while all_words:
            writer = Redis(self.node, "busy", 0)
            await self.attempt(writer, lambda c: c.open(), False)
            if writer.sock.fileno() >= 0:
                await self.attempt(writer, lambda c: c.ask(data), False)
            if writer.sock.fileno() >= 0:
                return writer.sock.close()
            assert self.node.alive() and time.monotonic() < end, f"the writer is never served: {self.losses}"
            await asyncio.sleep(0.1)

    def count_unread(self):
        ports = {f":{port:04X}" for port in (self.node.port, self.node.kafka_port, self.node.sql_port)}
        with open("/proc/net/tcp", encoding="ascii") as f:
            return sum(row[1][-5:] in ports and int(row[4][-8:], 16) != 0 for row in map(str.split, list(f)[1:]))

    def open(self):
        self.run("prepare", [self.command(self.plan.prepare)])
        opening = self.each(lambda c: c.open())
        for first in range(0, len(opening), 100):
            self.run("log in", opening[first:first + 100])

    def hold(self):
        self.run("hold", self.each(self.plan.hold))
        while n := not self.is_strict and self.count_unread():
            wait_for("the node to read or close the crowd", lambda n=n: self.count_unread() < n, 4 * PATIENCE)

    def trigger(self, admin):
        checked_pipeline(admin, self.plan.operate)
        self.run("finish", [self.command(self.plan.trigger), *self.each(self.plan.finish, self.plan.closes)])

    def close(self):
        for client in self.clients:
            client.sock.close()
        self.loop.close()


def add_user(c, case):
    admin = c.leader().conn()
    if case.is_for_tenants:
        admin.call("HF.TENANT", "CREATE", "busy", PASSWORD, "MAX-PARTITIONS", 10000)
    else:
        admin.call("ACL", "SETUSER", "busy", "on", f">{PASSWORD}", "~*", "&*", "+@all")
    admin.close()
    if c.n > 1:
        c.settle()


def drop_user(admin, case):
    admin.call(*("HF.TENANT", "DROP") if case.is_for_tenants else ("ACL", "DELUSER"), "busy")


@contextlib.contextmanager
def cluster(n_nodes, sizes, memory_mib=MEMORY_MIB):
    """A callback has room for a slice of long work, a pass over the connections, and one request."""
    need_crash_points()
    c = Cluster(n_nodes).with_kafka().with_sql()
    for node in c.nodes:
        cap(node, memory_mib)
        node.env["HOLDFAST_LOG_LOOP_WORK"] = str(1000000 + 200 * sizes[0] + 100 * sizes[1])
    with c:
        c.leader().call("CONFIG", "SET", "election-timeout", 15000, "sql-idle-timeout", 600000)
        c.leader().call("HF.TENANT", "CREATE", "quiet", PASSWORD)
        yield c


def heap_problems(when, nodes, unaccounted_bytes, clients_bytes=math.inf):
    """Memory that is about to be freed need not have a payer, so only a lasting excess is a problem. The queued reads
    of closed connections still run, so the wait continues while the heaps shrink."""
    def problems():
        return [f"{when}, node {node.number} has {heap}" for node in nodes for heap in [heap_of(node)]
                if heap.unaccounted > unaccounted_bytes + heap.clients // 8 or heap.clients > clients_bytes]
    wait_surveys(nodes)
    before = math.inf
    while (total := sum(heap_of(node).total for node in nodes)) < before - SPARE_BYTES:
        before = total
        with contextlib.suppress(AssertionError):
            return wait_for("the accounts", lambda: not problems(), every=0.1) and []
    return problems()


def long_work(c, kind):
    """{callback: its most items}"""
    lines = "\n".join(line for node in c.nodes for line in re.findall(f"{kind}.*", node.log_text()))
    found = re.findall(r"items=(\d+) callback=(.*)", name_callbacks(lines))
    return {name: items for items, name in sorted((int(items), name) for items, name in found)}


def problems_of(c, case, sizes):
    add_user(c, case)
    node = (c.followers() or c.nodes)[0]
    with contextlib.closing(node.conn(4 * PATIENCE)) as admin, contextlib.closing(Quiet(c.nodes)) as quiet:
        with contextlib.closing(Crowd(case, node, sizes, False)) as crowd:
            crowd.open()
            crowd.hold()
            quiet.wait_round()
            yield from heap_problems("while the crowd holds", c.nodes, IDLE_BYTES + SOCKET_BYTES * sizes[0])
            held = [heap_of(each) for each in c.nodes]
            checked_pipeline(admin, INSPECTIONS)
            crowd.trigger(admin)
            if crowd.plan.waits:
                crowd.hold()
            quiet.wait_round()
        # Transactions and sessions outlive their HTTP connections until a timeout.
        if case.client is Hrana:
            admin.call("CONFIG", "SET", "sql-idle-timeout", 100)
        if case.client is Page:
            drop_user(admin, case)
        yield from heap_problems("afterwards", c.nodes, IDLE_BYTES + SPARE_BYTES, MIB)
        quiet.wait_round()
    turns = long_work(c, "longest turn")
    yield from (f"{items} items in one call of {name}" for name, items in long_work(c, "long callback").items())
    yield from (f"{items} items in a turn with {name}" for name, items in turns.items() if items > TURN_ITEMS_MAX)
    print(f"     {case.name}, {sizes[0]} x {sizes[1]}: {[heap.clients // MIB for heap in held]} MiB accounted, "
          f"{[heap.unaccounted // MIB for heap in held]} not, longest turn {max(turns.values(), default=0)}, "
          f"lost {dict(crowd.losses)}", flush=True)


def check(names, n_nodes):
    failed = []
    for name in names:
        problems, sizes = [], sizes_of(CASES[name], SCALE)
        try:
            with cluster(n_nodes, sizes) as c:
                problems.extend(problems_of(c, CASES[name], sizes))
        except (AssertionError, OSError, ReplyError) as e:
            problems.append(repr(e))
        for problem in problems:
            print(f"     {name}: {problem}", flush=True)
        failed += [name] * bool(problems)
    assert names and not failed, f"with SCALE={SCALE}: {' '.join(failed)}"


def selected():
    """With PERCENT=A..B, that part of the cases."""
    first, last = map(int, os.environ.get("PERCENT", "1..100").split(".."))
    return os.environ.get("CASES", "").split() or list(CASES)[len(CASES) * (first - 1) // 100:len(CASES) * last // 100]


def golden_rows(path):
    with open(os.path.join(os.path.dirname(__file__), "../golden", path), encoding="ascii") as f:
        return [line.split() for line in f if not line.startswith("#")]


def test_whatever_can_leave_state_has_a_case():
    with Cluster(1) as c:
        rows = [each for row in c.leader().call("COMMAND") for each in row[9] or [row]]
    known = {row[0].decode() for row in rows} | {row[0] for row in golden_rows("kafka/tenant.txt")}
    known |= {" ".join(row[:2]) for row in golden_rows("hrana/routes.txt") if row[2] != "public"}
    plain = {row[0].decode() for row in rows if row[0].endswith(b"|help") or (
        {"write", "readonly"} & set(row[2]) and "blocking" not in row[2] and b"." not in row[0])}
    covered = {name for case in CASES.values() for name in case.covers}
    listed = covered | STATELESS | FOR_ADMINISTRATORS
    assert not known - plain - listed, f"holding_requests.py has no case for {sorted(known - plain - listed)}"
    assert not listed - known and not covered & STATELESS, (listed - known, covered & STATELESS)


def test_cases_are_valid():
    """Without a shortage, no request of a case is refused, and its trigger reaches the clients."""
    with cluster(1, (2, 3)) as c, contextlib.closing(c.leader().conn()) as admin:
        for case in CASES.values():
            add_user(c, case)
            with contextlib.closing(Crowd(case, c.nodes[0], (2, 3), True)) as crowd:
                crowd.open()
                crowd.hold()
                crowd.trigger(admin)
            drop_user(admin, case)


def test_a_crowd_beyond_the_memory_is_charged_and_waits():
    sizes = 1100, 20
    with cluster(1, sizes, 256) as c:
        problems = list(problems_of(c, CASES["long_fieldsets"], sizes))
        assert not problems, problems
        assert c.nodes[0].counter("heap_waits_total") > 0 and c.nodes[0].counter("heap_ended_clients_total") > 0


def check_stored_statements(n_connections, *settings):
    sizes = n_connections, 1024
    with cluster(2, sizes, 256) as c:
        for node in c.nodes if settings else []:
            node.call("CONFIG", "SET", *settings)
        problems = list(problems_of(c, CASES["stored_statements"], sizes))
        assert not problems, problems


def test_stored_statements_beyond_the_memory_end_no_node():
    check_stored_statements(1500)


def test_requests_beyond_the_memory_do_not_wait_for_themselves():
    """With maxmemory-clients, the requests that wait for it would time out, and so end the stall."""
    check_stored_statements(1000, "maxmemory-clients", 0)


def test_stored_statements_of_a_waiting_request_count_as_buffers():
    """The request waits for the writer. Until its body is parsed, twice the size of that is reserved."""
    def buffer_bytes():
        return int(re.search(r"^holdfast_client_buffer_bytes (\d+)", node.http("/metrics")[1], re.M)[1])
    begin = {"type": "execute", "stmt": {"sql": "BEGIN IMMEDIATE"}}
    store = {"type": "store_sql", "sql_id": 0, "sql": "x" * 3 * MIB}
    with cluster(1, (2, 2)) as c:
        node = c.nodes[0]
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", node.sql_port)) as conn:
            conn.request("POST", "/v3/pipeline", json.dumps({"requests": [begin]}))
            assert json.load(conn.getresponse())["results"][0]["type"] == "ok"
            conn.request("POST", "/v3/pipeline", json.dumps({"requests": [store, begin]}))
            wait_for("the statements to be counted", lambda: 3 * MIB <= buffer_bytes() < 6 * MIB)


def test_some_cases_directly():
    check(["messages", "broadcast", "read_transactions"], 1)


def test_some_cases_through_a_follower():
    check(["blpop", "fetch"], 2)


def test_every_case_directly():
    check(selected(), 1)


def test_every_case_through_a_follower():
    check(selected(), 2)


if __name__ == "__main__":
    run_tests([test for name, test in list(globals().items()) if name.startswith("test_")])
