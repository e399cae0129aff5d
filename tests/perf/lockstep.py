"""Three unmodified servers that take turns on virtual time, so that every run executes the same instructions.

    with Lockstep("build/holdfastd") as cluster:
        with cluster.counting() as counts:
            cluster.redis().call("SET", "key", "value")
        print(counts["leader"].instructions)

A preloaded library (lockstep_shim.c) schedules the threads of each server. The servers run only while a client waits
for them, or in `finish_period`. The leader and one follower run under Callgrind. Needs cc and glibc."""
import contextlib
import http.client
import io
import os
import pathlib
import re
import socket
import struct
import subprocess
import sys
import tempfile
from typing import Any, Callable, Iterable, Iterator, NamedTuple

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "cluster"))
from harness import PATIENCE, Conn  # noqa: E402
from kafka_wire import Kafka  # noqa: E402

ROLES = ("leader", "follower")
REDIS, PEER, HTTP, KAFKA, SQL = 7000, 7100, 7200, 7300, 7400  # plus the id of the node
RUN, BEGIN_COUNT, END_COUNT = range(3)
TURN_US, IDLE_TURN_US = 50, 50_000
TURNS_MAX = 5000  # for one wait
# The address moves Valgrind's own memory out of the fixed range of scripts.
VALGRIND_OPTIONS = ("-q", "--vgdb=no", "--aspace-minaddr=0x200000000")
# Valgrind counts each byte of `rep movsb` as an instruction, and the defaults depend on the processor.
TUNABLES = ":".join(f"glibc.cpu.x86_{name}_threshold={1 << 30}" for name in ("rep_movsb", "rep_stosb", "non_temporal"))


def callgrind(number: int) -> list[str]:
    return ["valgrind", "--tool=callgrind", *VALGRIND_OPTIONS, f"--callgrind-out-file=profile{number}"]


class Count(NamedTuple):
    instructions: int
    allocations: int
    profile: bytes  # for callgrind_annotate


class Server:
    def __init__(self, program: list[str], number: int, folder: pathlib.Path, n_nodes: int = 3,
                 options: Iterable[str] = (), uncounted_threads: str = "") -> None:
        self.number, self.folder, self.allocations = number, folder, 0
        peers = ",".join(f"{i}=127.0.0.1:{PEER + i}" for i in range(1, n_nodes + 1))
        # The defaults of the last two settings depend on the machine.
        command = [*program, "--id", str(number), "--peers", peers, "--dir", f"node{number}", *options,
                   "--io-threads", "1", "--state-memory", "1gb"]
        for name, port in (("listen", REDIS), ("peer-listen", PEER), ("http-listen", HTTP), ("kafka-listen", KAFKA),
                           ("sql-listen", SQL)):
            command += [f"--{name}", f"127.0.0.1:{port + number}"]
        env = {"LD_PRELOAD": "./shim.so", "HF_LOCKSTEP_SEED": str(number), "GLIBC_TUNABLES": TUNABLES,
               "HF_LOCKSTEP_UNCOUNTED": uncounted_threads, "PATH": "/usr/local/bin:/usr/bin:/bin",
               "HOLDFAST_DEFECT": os.environ.get("HOLDFAST_DEFECT", "")}
        self.control, theirs = socket.socketpair()
        self.control.settimeout(20 * PATIENCE)
        with theirs, open(folder / f"log{number}", "wb") as log:
            self.process = subprocess.Popen(command, cwd=folder, env=env, stdin=theirs.fileno(), stdout=log, stderr=log)

    def await_end_of_turn(self) -> None:
        report = self.control.recv(8)
        assert report, f"node {self.number} has ended:\n" + (self.folder / f"log{self.number}").read_text()
        self.allocations, = struct.unpack("Q", report)

    def run_turn(self, step_us: int, action: int) -> None:
        self.control.sendall(struct.pack("QQ", step_us * 1000, action))
        self.await_end_of_turn()

    def take_count(self) -> Count:
        path, = self.folder.glob(f"profile{self.number}.*")
        profile = path.read_bytes()
        path.unlink()
        return Count(int(re.findall(rb"^totals: (\d+)", profile, re.M)[0]), self.allocations, profile)

    def close(self) -> None:
        self.control.close()  # the server then exits
        try:
            self.process.wait(20 * PATIENCE)
        finally:
            self.process.kill()


class Link(io.RawIOBase):
    """A client's socket, which runs the servers instead of blocking."""

    def __init__(self, cluster: "Lockstep", port: int) -> None:
        self.cluster, self.sock = cluster, socket.socket(socket.AF_UNIX)
        self.sock.connect(str(cluster.folder / str(port)))
        self.sock.setblocking(False)
        self.early = bytearray()  # what has arrived while a send was blocked
        cluster.run_turns()

    def transfer(self, call: Callable[[Any], int], data: Any) -> int:
        for n in range(TURNS_MAX):
            try:
                return call(data)
            except BlockingIOError:
                self.cluster.run_turns(self.cluster.step_of_wait_us(n))
        raise AssertionError("the cluster does not reply")

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        if not self.early:
            return self.transfer(self.sock.recv_into, buffer)
        n = min(len(buffer), len(self.early))
        buffer[:n] = self.early[:n]
        del self.early[:n]
        return n

    def send_some(self, data: memoryview) -> int:
        try:
            return self.sock.send(data)
        except BlockingIOError:
            self.early += self.sock.recv(1 << 20)  # the server may be waiting for that
            return 0

    def sendall(self, data: bytes) -> None:
        rest = memoryview(data)
        while rest:
            rest = rest[self.transfer(self.send_some, rest):]

    def close(self) -> None:
        self.sock.close()


class HttpLink(Link):
    def makefile(self, _mode: str) -> Any:
        reader = io.BufferedReader(self)
        setattr(reader, "close", lambda: None)  # the connection serves further requests
        return reader


class RedisClient(Conn):
    def __init__(self, link: Link) -> None:
        self.sock, self.file = link, io.BufferedReader(link)


class KafkaClient(Kafka):
    def __init__(self, link: Link) -> None:
        self.sock, self.file, self.correlation, self.pending = link, io.BufferedReader(link), 0, []


class Lockstep(contextlib.ExitStack):
    def __init__(self, program: str, is_counted: bool = True) -> None:
        super().__init__()
        self.program, self.is_counted = str(pathlib.Path(program).resolve()), is_counted
        self.folder = pathlib.Path(self.enter_context(tempfile.TemporaryDirectory(prefix="holdfast-lockstep-")))
        self.servers: list[Server] = []
        self.now_us = 0

    def __enter__(self) -> "Lockstep":
        try:
            self.start()
        except BaseException:
            self.close()
            raise
        return self

    def build_shim(self) -> None:
        subprocess.run(["cc", "-O2", "-D_GNU_SOURCE", "-shared", "-fPIC", "-o", self.folder / "shim.so",
                        HERE / "lockstep_shim.c", *["-DHF_LOCKSTEP_COUNTED"] * self.is_counted], check=True)

    def add(self, server: Server) -> None:
        self.callback(server.close)
        self.servers.append(server)
        server.await_end_of_turn()

    def start(self) -> None:
        self.build_shim()
        for number in (1, 2, 3):
            tool = callgrind(number) if self.is_counted and number <= len(ROLES) else []
            self.add(Server([*tool, self.program], number, self.folder, options=("--scrub-period", "0")))
        self.finish_period(5_000_000)  # for the election, the feature level and the first rewrite
        with contextlib.closing(self.redis()) as client:
            if b"role:master" not in client.call("INFO", "replication"):
                client.call("HF.TRANSFER", 1)
            self.finish_period(1_000_000)
            assert b"role:master" in client.call("INFO", "replication")

    def step_of_wait_us(self, _n_turns: int) -> int:
        return TURN_US

    def run_turns(self, step_us: int = TURN_US, action: int = RUN) -> None:
        self.now_us += step_us
        for server in self.servers:
            server.run_turn(step_us, action)

    def finish_period(self, period_us: int) -> None:
        """Runs until the next multiple of the period, so that the timers of a node keep their phase."""
        end_us = self.now_us + period_us - self.now_us % period_us
        while self.now_us < end_us:
            # The turns without a step complete the exchanges between nodes, which adapt to the round trip.
            for step_us in (IDLE_TURN_US - self.now_us % IDLE_TURN_US, 0, 0):
                self.run_turns(step_us)

    def redis(self, role: str = "leader") -> RedisClient:
        return RedisClient(Link(self, REDIS + 1 + ROLES.index(role)))

    def kafka(self) -> KafkaClient:
        return KafkaClient(Link(self, KAFKA + 1))

    def http(self, port: str) -> http.client.HTTPConnection:
        conn = http.client.HTTPConnection("127.0.0.1")
        conn.sock = HttpLink(self, (SQL if port == "sql" else HTTP) + 1)
        return conn

    @contextlib.contextmanager
    def counting(self) -> Iterator[dict[str, Count]]:
        """The counts, by role, are available after the block."""
        counts: dict[str, Count] = {}
        self.run_turns(0, BEGIN_COUNT)
        yield counts
        self.run_turns(0, END_COUNT)
        if self.is_counted:
            counts.update((role, server.take_count()) for role, server in zip(ROLES, self.servers))
