#!/usr/bin/env python3
"""Measures topics on a cluster of three nodes on this machine, beside XADD and NATS JetStream in the same run.

  tests/perf/topics.py [--build DIR] [ROW ...]     measure these rows, or all

The load comes from `holdfast bench topic`. The comparison with JetStream is omitted without nats-server.
Exit status 1: a target was missed."""
import argparse
import contextlib
import json
import os
import pathlib
import shutil
import socket
import statistics
import subprocess
import sys
import tempfile
import time

from machine import unused, written_bytes
from page import Table, number, show, verdict

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "cluster"))

NATS_SERVER = os.environ.get("NATS_SERVER", "nats-server")
OPTIONS = None
ROWS = {}
RESULTS = Table()


def row(f):
    ROWS[f.__name__] = f
    return f


def note(what, result, target="", is_met=None):
    RESULTS.add(what, result, target and verdict(target, is_met))


@contextlib.contextmanager
def cluster(is_warm=True):
    """A warm cluster has as many journal files as it reuses under load. Each new one is first filled with zeros."""
    from harness import Cluster
    os.sync()  # the files of the previous cluster are being discarded
    with Cluster(3).with_kafka() as c:
        while is_warm and c.leader().counter("journal_bytes_total") < OPTIONS.warm_megabytes * 1e6:
            bench(c, "topic", "-d", 1000, "--topic", "warm", seconds=2)
        os.sync()
        yield c


def start(c, *words, seconds=None):
    """`holdfast bench` against the leader."""
    return subprocess.Popen([os.path.join(OPTIONS.build, "holdfast"), "bench", *map(str, words), "--json", "--server",
                             f"127.0.0.1:{c.leader().port}", "--time", str(seconds or OPTIONS.seconds)],
                            stdout=subprocess.PIPE, text=True)


def finish(process):
    lines = [json.loads(line) for line in process.communicate()[0].splitlines()]
    assert process.returncode == 0, lines
    return lines


def bench(c, *words, seconds=None):
    return finish(start(c, *words, seconds=seconds))


def cpu_us(processes):
    ticks = sum(int(n) for p in processes for n in pathlib.Path(f"/proc/{p.pid}/stat").read_text().split()[13:15])
    return ticks * 1e6 / os.sysconf("SC_CLK_TCK")


def in_turns(ways):
    """A way returns (rate, processes' microseconds for each record). Returns the medians of each."""
    turns = [{name: ways[name]() for name in (ways if turn % 2 == 0 else reversed(ways))}
             for turn in range(OPTIONS.runs)]
    return {name: [statistics.median(t[name][i] for t in turns) for i in range(2)] for name in ways}


def rate_and_cost(c, *words, seconds=None):
    before = cpu_us(n.proc for n in c.nodes)
    got = bench(c, *words, seconds=seconds)[0]
    return got["per_s"], (cpu_us(n.proc for n in c.nodes) - before) / (got.get("records") or got["ok"])


def describe(figures):
    return f"{number(figures[0])}/s, {figures[1]:.2g} µs of processor time each"


class JetStream:
    """Three servers and a stream in files with three replicas. They acknowledge without a sync."""

    def __init__(self):
        from harness import free_ports, wait_for
        self.port, self.dir = free_ports(6), tempfile.mkdtemp(prefix="holdfast-perf-nats-")
        routes = [f"nats://127.0.0.1:{self.port + 3 + i}" for i in range(3)]
        self.procs = [subprocess.Popen([NATS_SERVER, "-js", "-sd", f"{self.dir}/{i}", "-a", "127.0.0.1", "-p",
                                        str(self.port + i), "-n", str(i), "--cluster_name", "c", "--cluster", routes[i],
                                        "--routes", ",".join(routes)], stderr=subprocess.DEVNULL) for i in range(3)]
        try:
            self.port += int(wait_for("a stream", self.create, every=0.5))
        except BaseException:
            self.close()
            raise

    def close(self):
        for proc in self.procs:
            proc.kill()
            proc.wait()
        shutil.rmtree(self.dir)

    def connect(self, timeout):
        sock = socket.create_connection(("127.0.0.1", self.port), timeout)
        sock.sendall(b'CONNECT {"verbose":false}\r\nSUB ack 1\r\n')
        return sock

    def create(self):
        """Returns the name of the stream's leader."""
        config = b'{"name":"s","subjects":["s"],"num_replicas":3,"storage":"file"}'
        with self.connect(2) as sock:
            sock.sendall(b"PUB $JS.API.STREAM.CREATE.s ack %d\r\n%s\r\n" % (len(config), config))
            reply = next(line for line in sock.makefile("rb") if line.startswith(b"{"))
        return json.loads(reply).get("cluster", {}).get("leader")

    def load(self, size, window=4000):
        """Keeps at least half a window of messages in flight."""
        half = b"".join(b"PUB s ack %d\r\n%s\r\n" % (size, os.urandom(size)) for _ in range(window // 2))
        before, began, sent, acknowledged, rest = cpu_us(self.procs), time.monotonic(), 0, 0, b""
        with self.connect(60) as sock:
            while (is_on := time.monotonic() < began + OPTIONS.seconds) or acknowledged < sent:
                if is_on and sent - acknowledged <= window // 2:
                    sock.sendall(half)
                    sent += window // 2
                    continue
                lines, _, rest = (rest + sock.recv(1 << 20)).rpartition(b"\n")
                assert b"error" not in lines, lines[:300]
                acknowledged += lines.count(b'"seq"')
                if b"PING" in lines:
                    sock.sendall(b"PONG\r\n")
        return sent / (time.monotonic() - began), (cpu_us(self.procs) - before) / sent


@row
def small():
    with cluster() as c, contextlib.ExitStack() as stack:
        ways = {"topic": lambda: rate_and_cost(c, "topic"),
                "xadd": lambda: rate_and_cost(c, "-t", "xadd", "-r", 80, "-c", 20, "-P", 200)}
        if shutil.which(NATS_SERVER):
            nats = stack.enter_context(contextlib.closing(JetStream()))
            ways["nats"] = lambda: nats.load(100)
        got = in_turns(ways)
    ratio = got["topic"][0] / got["xadd"][0]
    note("Records of 100 B", describe(got["topic"]), "400,000/s", got["topic"][0] >= 400000)
    note("The same by pipelined `XADD`", f"{describe(got['xadd'])}; topics are {ratio:.1f} times as fast", "3 times",
         ratio >= 3)
    if "nats" in got:
        note("The same by JetStream, 3 replicas, no sync", describe(got["nats"]))


def disk_mb_per_s(seconds):
    """Appends to a file, with a sync after each 16 MiB."""
    piece, began, n = os.urandom(16 << 20), time.monotonic(), 0
    with tempfile.TemporaryFile(buffering=0) as f:
        while time.monotonic() < began + seconds:
            n += f.write(piece)
            os.fdatasync(f.fileno())
        return n / 1e6 / (time.monotonic() - began)


@row
def large():
    disk = disk_mb_per_s(2 * OPTIONS.seconds)
    with cluster() as c:
        before = written_bytes()
        got = bench(c, "topic", "-d", 1000, "--topic", "large", seconds=OPTIONS.long_seconds)[0]
        for node in c.nodes:
            node.call("HF.FETCH", "large", 0, "END")
        factor = (written_bytes() - before) / len(c.nodes) / (got["records"] * 1000)
    share = got["mb_per_s"] / (disk / 6)
    note(f"Records of 1 KB for {OPTIONS.long_seconds:g} s",
         f"{got['mb_per_s']:.0f} MB/s, which is {100 * share:.0f} % of a sixth of the disk's {disk:.0f} MB/s", "70 %",
         share >= 0.7)
    note("Bytes that a node writes for each of their bytes", f"{factor:.2f}", "2.3", factor <= 2.3)


@row
def partitions():
    with cluster() as c:
        got = in_turns({n: lambda n=n: rate_and_cost(c, "topic", "--partitions", n, seconds=3 * OPTIONS.seconds)
                        for n in (8, 1000)})
    share = got[1000][0] / got[8][0]
    note("1,000 busy partitions", f"{describe(got[1000])}; {100 * share:.0f} % of the rate of 8", "70 %", share >= 0.7)


@row
def latency():
    with cluster(is_warm=False) as c:
        got = bench(c, "topic", "-c", 1, "--groups", 1, "--rate", 100)[1]
    note("From a producer to a waiting consumer, 100 records/s",
         f"median {got['p50_ms']:.1f} ms, p99 {got['p99_ms']:.1f} ms", "median 3 ms", got["p50_ms"] <= 3)


def cost_of_a_record(c, n_partitions, is_full):
    """The leader's microseconds and the bytes of the response, for one record and a consumer that waits for it."""
    from fetch_sessions import Session, from_start
    leader = c.leader()
    session, n = Session(leader, from_start("wide", n_partitions), is_full=is_full), 0
    with contextlib.closing(leader.conn()) as producer, contextlib.closing(session.kafka):
        while session.poll():
            pass
        before, sent, began = cpu_us([leader.proc]), leader.counter("net_output_bytes_total"), time.monotonic()
        while time.monotonic() < began + OPTIONS.seconds:
            session.send(wait_ms=10000)
            time.sleep(0.05 if is_full else 0.002)  # until the fetch waits
            producer.call("HF.PRODUCE", "wide", "PARTITION", n % 10, "VALUE", "x" * 100)
            assert len(session.consume(session.receive())) == 1
            n += 1
        return (cpu_us([leader.proc]) - before) / n, (leader.counter("net_output_bytes_total") - sent) / n


@row
def sessions():
    """All consumers use one topic, because the leader's checks of retention also cost time for each partition."""
    with cluster(is_warm=False) as c:
        c.leader().call("HF.TOPIC", "CREATE", "wide", "PARTITIONS", 10000)
        few, many, full = in_turns({way: lambda way=way: cost_of_a_record(c, *way)
                                    for way in ((10, False), (10000, False), (10000, True))}).values()
    form = "{:.0f} µs of the leader's processor time, {:.0f} bytes"
    note("One record for a consumer of 10 partitions", form.format(*few))
    note("The same with 10,000 partitions", form.format(*many), "within 1.5 times", many[0] < 1.5 * few[0])
    note("The same without a fetch session", form.format(*full))


@row
def groups():
    with cluster() as c:
        produced, *consumed = bench(c, "topic", "--groups", 3, seconds=3 * OPTIONS.seconds)
    behind_ms = max(g["lag"] for g in consumed) / produced["per_s"] * 1000
    note("Three groups beside the producers",
         f"{number(produced['per_s'])} records/s; the slowest group ends {behind_ms:.0f} ms behind",
         "less than a second", behind_ms < 1000)


@row
def keys():
    """A named topic is kept. Deleting one after each turn would stall the disk, and inflate the baseline."""
    with cluster() as c:
        full = bench(c, "topic", "--topic", "kept")[0]["per_s"]
        alone, beside = [], []
        for _ in range(OPTIONS.runs):
            os.sync()
            alone.append(bench(c, "-t", "set", "--rate", 1000, "--warmup", 1)[0]["p99_ms"])
            producer = start(c, "topic", "--topic", "kept", "--rate", int(full / 2), seconds=OPTIONS.seconds + 1)
            beside.append(bench(c, "-t", "set", "--rate", 1000, "--warmup", 1)[0]["p99_ms"])
            finish(producer)
    alone, beside = statistics.median(alone), statistics.median(beside)
    note(f"1,000 `SET`/s beside {number(full / 2)} records/s", f"p99 {beside:.1f} ms; alone {alone:.1f} ms",
         "3 times", beside < 3 * alone)


@row
def limited():
    """Producers send as fast as they may: without a limit, and with shares of that rate as their user's byte-rate."""
    def measure(c, byte_rate):
        c.leader().call("ACL", "SETUSER", "bulk", "on", ">bulk", "~*", "+@all", f"byte-rate={byte_rate}")
        os.sync()
        producer = start(c, "topic", "--topic", "kept", "--user", "bulk", "--password", "bulk", "--warmup", 2,
                         seconds=OPTIONS.seconds + 1)
        p99_ms = bench(c, "-t", "set", "--rate", 1000, "--warmup", 2)[0]["p99_ms"]
        return p99_ms, finish(producer)[0]["mb_per_s"]

    with cluster() as c:
        full = bench(c, "topic", "--topic", "kept")[0]["mb_per_s"] * 1e6
        alone, beside = [], {0: [], int(full / 4): [], int(full / 10): []}
        for _ in range(OPTIONS.runs):
            os.sync()
            alone.append(bench(c, "-t", "set", "--rate", 1000, "--warmup", 1)[0]["p99_ms"])
            for byte_rate, runs in beside.items():
                runs.append(measure(c, byte_rate))
    alone = statistics.median(alone)
    for byte_rate, runs in beside.items():
        p99_ms, mb_per_s = map(statistics.median, zip(*runs))
        note("1,000 `SET`/s beside producers " + (f"with a `byte-rate` of {byte_rate / 1e6:.1f} MB" if byte_rate else
                                                  "without a limit"),
             f"p99 {p99_ms:.1f} ms beside {mb_per_s:.1f} MB/s; alone {alone:.1f} ms",
             "2 times" if byte_rate else "", p99_ms < 2 * alone)


@row
def moving():
    """kcat and the import write the same records to one cluster. The source is one more node on the same machine."""
    from harness import Cluster
    n = OPTIONS.moved_records
    with cluster() as c, Cluster(1).with_kafka() as source, tempfile.NamedTemporaryFile("w") as lines:
        lines.writelines(f'{{"order": {i}, "state": "shipped", "token": "{os.urandom(24).hex()}"}}\n' for i in range(n))
        lines.flush()

        def timed(*command):
            before, began = os.times(), time.monotonic()
            subprocess.run(command, check=True, stdout=subprocess.DEVNULL)
            return n / (time.monotonic() - began), (sum(os.times()[2:4]) - sum(before[2:4])) * 1e6 / n

        def produce(to, topic, codec):
            to.leader().call("HF.TOPIC", "DELETE", topic)
            to.leader().call("HF.TOPIC", "CREATE", topic, "PARTITIONS", 8)
            return timed("kcat", "-b", to.bootstrap(), "-P", "-t", topic, "-z", codec, "-X", "enable.idempotence=true",
                         "-l", lines.name)

        def copy():
            c.leader().call("HF.TOPIC", "DELETE", "moved")
            return timed(os.path.join(OPTIONS.build, "holdfast"), "import", f"kafka://{source.bootstrap()}", "--quiet",
                         "--server", f"127.0.0.1:{c.leader().port}")

        def bytes_of(node):
            description = node.call("HF.TOPIC", "DESCRIBE", "moved")
            return description[description.index(b"bytes") + 1]

        for codec in ("none", "lz4"):
            produce(source, "moved", codec)
            got = in_turns({"import": copy, "kcat": lambda codec=codec: produce(c, "produced", codec)})
            share = got["import"][0] / got["kcat"][0]
            note(f"`holdfast import kafka://`, records of 100 B, compression {codec}",
                 f"{describe(got['import'])}; {100 * share:.0f} % of kcat's {number(got['kcat'][0])}/s; "
                 f"{100 * bytes_of(c.leader()) / bytes_of(source.leader()):.0f} % of the source's bytes", "80 %",
                 share >= 0.8)


def restart(c):
    """The median over the nodes of the seconds from a start to the first read, and of the memory in MB then."""
    from harness import wait_for
    seconds, memory = [], []
    for node in c.nodes:
        node.stop()
        c.leader()
        began = time.monotonic()
        node.start()
        wait_for("a read", lambda node=node: node.call("HF.FETCH", "sized", 0, "FIRST"), every=0.002)
        seconds.append(time.monotonic() - began)
        memory.append(node.rss() / 1e6)
    return statistics.median(seconds), statistics.median(memory)


@row
def size():
    with cluster(is_warm=False) as c:
        bench(c, "topic", "--topic", "sized", "-d", 1000, "--rate", 25000, seconds=2)
        before, n_bytes = restart(c), 50e6
        while n_bytes < OPTIONS.gigabytes * 1e9:
            n_bytes += 1000 * bench(c, "topic", "--topic", "sized", "-d", 1000, seconds=5)[0]["records"]
        first, after = restart(c), restart(c)  # a start also verifies the journal, which the first one finds long
    note(f"A node with a topic of {n_bytes / 1e9:.1f} GB", "starts in %.2f s with %.0f MB of memory; " % after +
         "with 50 MB, in %.2f s with %.0f MB" % before + f". Directly after the load: {first[0]:.2f} s",
         "within 1.5 times",
         after[0] < 1.5 * before[0] and after[1] < 1.5 * before[1])


def run(argv):
    global OPTIONS
    p = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    p.add_argument("rows", nargs="*", metavar="ROW", help=", ".join(ROWS))
    p.add_argument("--build", default="build", help="release build folder")
    p.add_argument("--runs", type=int, default=3)
    p.add_argument("--seconds", type=float, default=4, help="of a turn")
    p.add_argument("--long-seconds", type=float, default=60, help="of the row large")
    p.add_argument("--gigabytes", type=float, default=5, help="of the row size")
    p.add_argument("--moved-records", type=int, default=3000000, help="of the row moving")
    p.add_argument("--warm-megabytes", type=float, default=300, help="written before a rate is measured")
    OPTIONS = p.parse_args(argv)
    if set(OPTIONS.rows) - set(ROWS):
        p.error(f"the rows are {', '.join(ROWS)}")
    os.environ["HOLDFASTD"] = os.path.join(OPTIONS.build, "holdfastd")
    before, began = unused(), time.monotonic()
    for name in OPTIONS.rows or ROWS:
        ROWS[name]()
    stolen = (unused() - before)["stolen_us"] / 1e4 / os.cpu_count() / (time.monotonic() - began)
    note("Processor time that the host withheld", f"{stolen:.0f} % on average")
    return {"topics": RESULTS}


if __name__ == "__main__":
    sys.exit(show(run(sys.argv[1:])))
