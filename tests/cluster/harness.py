"""Real nodes on loopback for the cluster suite: start, kill, pause, talk RESP, load with a ledger of what was
acknowledged. Standard library only. Waiting is always for a condition with a deadline."""
import atexit
import contextlib
import glob
import json
import mmap
import os
import random
import re
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
import traceback
import urllib.error
import urllib.request
from http.client import HTTPException

import in_tenant

HOLDFASTD = os.path.abspath(os.environ.get("HOLDFASTD", "build/holdfastd"))


def server_contains(*texts):
    if not os.path.isfile(HOLDFASTD):
        return False
    with open(HOLDFASTD, "rb") as f, mmap.mmap(f.fileno(), 0, access=mmap.ACCESS_READ) as program:
        return any(program.find(text) >= 0 for text in texts)


HAS_LEAK_SANITIZER = server_contains(b"__asan_init", b"__lsan_init")
# Every process of a suite writes its sanitizer's report to this directory, so a report is found even if the test
# ignores the exit status or discards the output. AddressSanitizer also reads LSAN_OPTIONS.
REPORTS = tempfile.mkdtemp(prefix="holdfast-reports-") if HAS_LEAK_SANITIZER else None
if REPORTS:
    os.chmod(REPORTS, 0o1733)  # some tests run a program as another user
    os.environ["LSAN_OPTIONS"] = f"{os.environ.get('LSAN_OPTIONS', '')}:log_path={REPORTS}/report:log_exe_name=1"
# The operators' tool is built beside the server.
HOLDFAST = os.path.join(os.path.dirname(HOLDFASTD), "holdfast")
# Nothing of the caller's settings may change what the programs do.
CLEAN = {k: v for k, v in os.environ.items() if not k.startswith(("HOLDFAST", "AWS_"))}
# The number of I/O threads, which otherwise follows the number of cores. Older releases ignore the variable.
if os.environ.get("HF_TEST_IO_THREADS"):
    CLEAN["HOLDFAST_IO_THREADS"] = os.environ["HF_TEST_IO_THREADS"]
if os.environ.get("HOLDFAST_DEFECT"):  # for a build with seeded defects
    CLEAN["HOLDFAST_DEFECT"] = os.environ["HOLDFAST_DEFECT"]
if in_tenant.NAME:
    CLEAN["HOLDFAST_LOGIN_AS"] = in_tenant.NAME
# Sanitized builds on a small machine are slow; deadlines are for hangs, not for speed.
PATIENCE = float(os.environ.get("HF_TEST_PATIENCE", "30"))
# A process checks for leaks, and writes its coverage counters, only when it exits. Otherwise, killing it is quicker.
STOPS_NODES = HAS_LEAK_SANITIZER or bool(os.environ.get("HF_TEST_COVERAGE"))
# For what several tests share. It is closed after the last test, and an error in closing it fails the suite.
SUITE = contextlib.ExitStack()


class ReplyError(Exception):
    """An error reply of the server."""


class Skip(Exception):
    """Raised by a test that cannot run here, with the reason."""


def need_crash_points():
    if not server_contains(b"HOLDFAST_CRASH_AT"):
        raise Skip("this build has no crash points (-Dcrash_points=true)")


def only_in_full():
    if "HF_TEST_SHORT" in os.environ:
        raise Skip("runs only in ./tests/run full")


def check_sanitizer_reports():
    """Prints and removes the reports that were written since the last call, and fails if there are any."""
    summaries = []
    for name in sorted(os.listdir(REPORTS)) if REPORTS else ():
        with open(os.path.join(REPORTS, name), encoding="utf-8", errors="replace") as f:
            text = f.read()
        if lines := [line for line in text.splitlines() if "Sanitizer" in line]:
            os.remove(f.name)
            print(f"--- {name}\n{text}", file=sys.stderr, flush=True)
            summaries.append(f"{name}: {lines[-1]}")
    if summaries:
        raise AssertionError(summaries[0])


def name_callbacks(text):
    """Replaces the addresses that base/loopwork.c logs with the names of the functions and their files."""
    for address in set(re.findall(r"callback=(0x\w+)", text)) if shutil.which("addr2line") else ():
        name = subprocess.run(["addr2line", "-fpe", HOLDFASTD, address], capture_output=True, text=True).stdout
        text = re.sub(rf"(?<=callback=){address}\b", re.sub(r" at .*src/", " at src/", name.strip()), text)
    return text


class Conn:
    """A blocking RESP2/RESP3 connection."""

    def __init__(self, port, timeout=PATIENCE, host="127.0.0.1"):
        self.sock = socket.create_connection((host, port), timeout)
        self.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.file = self.sock.makefile("rb")

    def close(self):
        for closing in (self.file.close, self.sock.close):
            try:
                closing()
            except OSError:
                pass

    @staticmethod
    def encode(*args):
        out = [b"*%d\r\n" % len(args)]
        for a in args:
            a = a if isinstance(a, bytes) else str(a).encode()
            out.append(b"$%d\r\n%s\r\n" % (len(a), a))
        return b"".join(out)

    def send(self, *args):
        self.sock.sendall(self.encode(*args))

    def raw(self, data):
        self.sock.sendall(data)

    def read(self):
        line = self.file.readline()
        if not line.endswith(b"\r\n"):
            raise ConnectionError("connection closed")
        kind, rest = line[:1], line[1:-2]
        if kind == b"+":
            return rest.decode()
        if kind == b"-":
            return ReplyError(rest.decode())
        if kind == b":":
            return int(rest)
        if kind in b"$=":
            n = int(rest)
            if n < 0:
                return None
            data = self.file.read(n + 2)
            if len(data) != n + 2:
                raise ConnectionError("connection closed")
            return data[:-2]
        if kind in b"*~>":
            n = int(rest)
            return None if n < 0 else [self.read() for _ in range(n)]
        if kind == b"%":
            return {self.read(): self.read() for _ in range(int(rest))}
        if kind == b"_":
            return None
        if kind == b",":
            return float(rest)
        if kind == b"#":
            return rest == b"t"
        raise ValueError(f"unknown reply {line!r}")

    def call(self, *args):
        self.send(*args)
        reply = self.read()
        if isinstance(reply, ReplyError):
            raise reply
        return reply


PORTS = range(11000, 21000, 2000)  # where the ranges begin: 1000 ports of nodes, and 1000 of their HTTP servers
port_range = None  # (the socket that holds it, its first port, the next one to try)


def take_port_range():
    """A range that no other suite on this machine uses at the same time: whoever has the socket of that name, which is
    gone with the process. When all are taken one is shared, at another place."""
    for first in random.sample(PORTS, len(PORTS)):
        holder = socket.socket(socket.AF_UNIX)
        try:
            holder.bind(f"\0holdfast-test-ports-{first}")
            return holder, first, 0
        except OSError:
            holder.close()
    return None, first, random.randrange(1000)


def free_ports(n, step=17):
    """n consecutive ports, free now together with their +10000 and +1000 companions. All below those that the kernel
    gives to outgoing connections (32768 on), so that they stay free while a node is down. The range is reused
    after 1,000 ports, of which each call takes at least `step`."""
    global port_range
    holder, first, used = port_range or take_port_range()
    while True:
        base = first + used % (1000 - n)
        used += max(n, step)
        candidates = [base + i + shift for i in range(n) for shift in (0, 10000, 1000)]
        sockets = []
        try:
            for port in candidates:
                s = socket.socket()
                s.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
                sockets.append(s)
                s.bind(("127.0.0.1", port))
            port_range = holder, first, used
            return base
        except OSError:
            continue
        finally:
            for s in sockets:
                s.close()


def wait_for(what, condition, patience=PATIENCE, every=0.02):
    """Poll until condition() is truthy; its value is returned. Fails loudly, naming what was waited for.
    every: seconds between two looks."""
    end = time.monotonic() + patience
    last = None
    while time.monotonic() < end:
        try:
            value = condition()
            if value:
                return value
        except (OSError, ConnectionError, ReplyError, ValueError) as e:
            last = e
        time.sleep(every)
    raise AssertionError(f"waited {patience:.0f} s for: {what} (last problem: {last})")


def is_paused(process):
    with open(f"/proc/{process.pid}/stat", encoding="ascii", errors="replace") as f:
        return f.read().rsplit(")", 1)[1].split()[0] == "T"


def pause(process):
    """Returns when the process has stopped. Its other threads continue until one thread has run to take the signal."""
    process.send_signal(signal.SIGSTOP)
    wait_for("a process to stop", lambda: process.poll() is not None or is_paused(process), every=0.001)


class Remote:
    """A server that runs somewhere."""

    def __init__(self, port, host="127.0.0.1"):
        self.host, self.port, self.http_port = host, port, port + 1000

    def conn(self, timeout=PATIENCE):
        return Conn(self.port, timeout, self.host)

    def call(self, *args, password=None):
        with contextlib.closing(self.conn()) as c:
            if password is not None:
                c.call("AUTH", password)
            return in_tenant.call(c, *args) if in_tenant.NAME else c.call(*args)

    def info(self, section="raft", password=None):
        text = self.call("INFO", section, password=password).decode()
        return dict(line.split(":", 1) for line in text.split("\r\n") if ":" in line)

    def status(self):
        """The document at /status, which needs no password and counts as no command."""
        return json.loads(self.http("/status")[1])

    def member_rows(self):
        """HF.MEMBER LIST as this node knows it: [{field: value}]."""
        rows = []
        for row in self.call("HF.MEMBER", "LIST"):
            pairs = list(row.items()) if isinstance(row, dict) else list(zip(row[::2], row[1::2]))
            rows.append({k.decode(): v.decode() if isinstance(v, bytes) else v for k, v in pairs})
        return rows

    def members(self):
        """By name: one that is being replaced by another of its name is hidden by it."""
        return {row["name"]: row for row in self.member_rows()}

    def is_ready(self):
        return self.http("/readyz")[0] == 200

    def wait_ready(self, patience=PATIENCE):
        wait_for(f"the node on port {self.port} to be ready", self.is_ready, patience)
        return self

    def http(self, path, timeout=PATIENCE):
        try:
            with urllib.request.urlopen(f"http://{self.host}:{self.http_port}{path}", timeout=timeout) as r:
                return r.status, r.read().decode()
        except urllib.error.HTTPError as e:
            return e.code, e.read().decode()

    def counter(self, name):
        """A metric without labels."""
        status, text = self.http("/metrics")
        for line in text.splitlines():
            if line.startswith(f"holdfast_{name} "):
                return int(line.split()[1])
        raise AssertionError(f"no metric {name} in a response with status {status}")


class Node(Remote):
    """One server of ours. `binary`, `extra` (arguments) and `env` may be changed between two starts. A node with `join`
    is started with --join and --name instead of an id and the list of members; one that is_alone with neither."""

    def __init__(self, cluster, number, name=None, join=None, extra=()):
        super().__init__(cluster.base + number - 1)
        self.cluster, self.number, self.name, self.join = cluster, number, name or str(number), join
        self.peer_port = self.port + 10000
        self.cluster_port = self.port + 11000  # see Cluster.with_cluster_ports
        self.dir = os.path.join(cluster.dir, f"node{number}")
        self.log = os.path.join(cluster.dir, f"node{number}.log")
        self.binary, self.extra, self.env = cluster.binary or HOLDFASTD, list(extra), {}
        self.is_alone = self.is_starting = False
        self.is_wedged = False  # the test has made an orderly stop impossible; reset by each start
        self.log_start = 0  # the size of the log at the last start
        self.proc = self.kafka_port = self.sql_port = None

    def add_kafka(self):
        """From the next start on, the node serves Kafka's clients on kafka_port."""
        self.kafka_port = free_ports(1, step=1)
        self.extra += ["--kafka-listen", f"127.0.0.1:{self.kafka_port}"]
        return self

    def command(self, *extra):
        who = ["--id", str(self.number), "--peers", self.cluster.peers]
        if self.join is not None:
            who = ["--name", self.name, "--join", self.join]
        elif self.is_alone:
            who = ["--id", str(self.number)]
        return [self.binary, *who, "--listen", f"127.0.0.1:{self.port}",
                "--peer-listen", f"127.0.0.1:{self.peer_port}", "--http-listen", f"127.0.0.1:{self.http_port}",
                "--dir", self.dir, *self.cluster.extra, *self.extra, *extra]

    def start(self, *extra, env=None):
        """env: for this process only, on top of self.env."""
        assert self.proc is None or self.proc.poll() is not None
        env = {**CLEAN, **self.env, **(env or {})}
        with open(self.log, "ab") as log:
            self.log_start = log.tell()
            self.proc = subprocess.Popen(self.command(*extra), stdout=log, stderr=log, stdin=subprocess.DEVNULL,
                                         env=env)
        self.is_starting = True
        self.is_wedged = "HOLDFAST_CRASH_AT" in env or "HOLDFAST_PAUSE_AT" in env  # the stop could reach that point
        if "HOLDFAST_WRONG_APPLY" in env:
            self.cluster.expects_divergence = True
        return self

    def wait_listening(self):
        """Once after each start, unless the process ends, is paused or is idle."""
        def is_settled():
            if self.alive() and not self.is_paused():
                try:
                    self.conn().close()
                except ConnectionRefusedError:
                    return self.status()["role"] == "idle"
            return True
        if self.is_starting:
            wait_for(f"node {self.number} to listen", is_settled)
        self.is_starting = False

    def run(self, *extra, patience=PATIENCE):
        """Start and wait for the end: (exit code, what it said)."""
        p = subprocess.run(self.command(*extra), capture_output=True, text=True, timeout=patience,
                           stdin=subprocess.DEVNULL, env={**CLEAN, **self.env})
        return p.returncode, p.stdout + p.stderr

    def alive(self):
        return self.proc is not None and self.proc.poll() is None

    def kill(self):
        self.proc.kill()
        self.proc.wait()

    def stop(self):
        """SIGTERM; the exit code."""
        self.proc.terminate()
        return self.proc.wait(PATIENCE)

    def must_stop_cleanly(self):
        """Whether the end of the cluster checks this node's stop. An earlier release is not under test."""
        return not self.is_wedged and self.proc.args[0] == HOLDFASTD

    def may_lead(self):
        try:
            return json.loads(self.http("/status", timeout=2)[1])["role"] == "leader"
        except (OSError, HTTPException, ValueError, KeyError):
            return True

    def wait_end(self, patience=PATIENCE):
        """The exit code of a node that ends by itself; negative: the signal."""
        return self.proc.wait(patience)

    def pause(self):
        pause(self.proc)

    def is_paused(self):
        return is_paused(self.proc)

    def resume(self):
        self.proc.send_signal(signal.SIGCONT)

    def rss(self, is_peak=False):
        """Bytes of memory in use, now or at most so far."""
        name = "VmHWM:" if is_peak else "VmRSS:"
        with open(f"/proc/{self.proc.pid}/status", encoding="ascii") as f:
            return next(int(line.split()[1]) << 10 for line in f if line.startswith(name))

    def state_file(self):
        """The path of the newest database. It changes with each rewrite, first when the node gets its checksums."""
        numbers = [int(name[6:-3]) for name in os.listdir(self.dir) if re.fullmatch(r"state-\d+\.db", name)]
        return os.path.join(self.dir, f"state-{max(numbers)}.db")

    def is_past_first_rewrite(self):
        """After it reaches feature level 5, a node replaces its database with one that has page checksums."""
        log = self.log_since(self.log_start)
        if "cannot be rewritten" in log:
            return True
        with open(self.state_file(), "rb") as f:
            has_checksums = f.read(21)[20:] not in (b"", b"\0")
        ended = max(log.rfind("the database is rewritten"), log.rfind("the copy of the state is installed"))
        return (has_checksums and len(glob.glob(f"{self.dir}/state-*.db")) == 1 and
                log.rfind("rewriting the database") <= ended)

    def wait_log(self, text):
        """A thread writes the log, so a line can appear later than the reply or the metric of the same event."""
        wait_for(f"'{text}' in the log of node {self.number}", lambda: text in self.log_text())

    def log_text(self):
        with open(self.log, encoding="utf-8", errors="replace") as f:
            return f.read()

    def log_size(self):
        return os.path.getsize(self.log)

    def log_since(self, size):
        with open(self.log, "rb") as f:
            f.seek(size)
            return f.read().decode("utf-8", "replace")


def tool(*args, patience=PATIENCE * 4, env=None):
    """The program holdfast: (exit code, output, errors)."""
    args = [*args, *in_tenant.options_of_tool(args)]
    p = subprocess.run([HOLDFAST, *map(str, args)], capture_output=True, text=True, timeout=patience,
                       stdin=subprocess.DEVNULL, env={**CLEAN, **(env or {})})
    return p.returncode, p.stdout, p.stderr


def at(node):
    return ("--server", f"127.0.0.1:{node.port}")


def stop_together(nodes):
    """Sends SIGTERM to all these nodes, and returns a description of each stop that was not clean."""
    problems, end = [], time.monotonic() + PATIENCE
    for node in nodes:
        node.proc.terminate()
    for node in nodes:
        try:
            status = node.wait_end(max(0, end - time.monotonic()))
            if status not in (0, -signal.SIGTERM):  # a node that is still starting has no handler
                problems.append(f"node {node.number} exited with status {status}")
        except subprocess.TimeoutExpired:
            problems.append(f"node {node.number} still ran {PATIENCE:.0f} s after SIGTERM")
    return problems


class Cluster:
    """n members of a list, and room for more nodes that join. binary: another server than $HOLDFASTD.
    `with` starts the nodes and waits until they have settled."""

    def __init__(self, n=3, extra=(), dir=None, room=0, binary=None):
        self.n, self.extra, self.binary = n, list(extra), binary
        self.base = free_ports(n + room)
        self.room = room
        self.owns_dir = dir is None
        self.dir = dir or tempfile.mkdtemp(prefix="holdfast-test-")
        self.peers = ",".join(f"{i}=127.0.0.1:{self.base + 10000 + i - 1}" for i in range(1, n + 1))
        self.nodes = [Node(self, i) for i in range(1, n + 1)]
        self.former = []  # nodes that are no members any more
        self.expects_fatal = self.expects_divergence = self.has_kafka = False
        self.password = self.extra[self.extra.index("--requirepass") + 1] if "--requirepass" in self.extra else None

    def __enter__(self):
        try:
            for node in self.nodes:
                node.start()
            if self.nodes:
                self.settle(self.nodes, self.password)
            if in_tenant.NAME:
                self.add_tenant()
        except BaseException:
            self.__exit__(*sys.exc_info())  # Python does not call it after a failure in here
            raise
        return self

    def add_tenant(self):
        """The orderly stop writes the user to each database, so a node knows it from the first moment of any start."""
        need_crash_points()
        self.nodes[0].call("HF.TENANT", "CREATE", in_tenant.NAME, in_tenant.PASSWORD)
        self.settle()
        assert not self.stop_cleanly()
        self.settle([node.start() for node in self.nodes])

    def __exit__(self, kind, value, trace):
        everyone = self.nodes + self.former
        try:
            if in_tenant.NAME and kind is None:
                in_tenant.check_empty_root(self.leader().conn())
            problems = self.stop_cleanly() if STOPS_NODES and kind is None else []
        finally:
            self.kill_all()
        problems = [f"a node complained: {line}" for line in self.complaints(self.expects_fatal)] + problems
        if kind is not None or problems:
            for node in everyone:
                if os.path.exists(node.log):
                    print(f"--- log of node {node.number}, last lines", file=sys.stderr)
                    print(name_callbacks("\n".join(node.log_text().splitlines()[-25:])), file=sys.stderr)
        elif self.owns_dir:
            shutil.rmtree(self.dir, ignore_errors=True)
        if kind is None and problems:
            raise AssertionError(problems[0])

    def started(self):
        """The running processes that the harness itself has started."""
        return [node for node in self.nodes + self.former if node.alive()]

    def kill_all(self):
        for node in self.started():
            node.kill()

    def stop_order(self, nodes):
        """Groups of nodes that stop together. A leader without followers does not wait to transfer its leadership."""
        leaders = [node for node in nodes if node.may_lead()]
        return [node for node in nodes if node not in leaders], leaders

    def stop_cleanly(self):
        """Stops the nodes with SIGTERM, and returns the problems."""
        sizes = {node: node.log_size() for node in self.nodes + self.former if os.path.exists(node.log)}
        for node in self.started():
            node.resume() if node.must_stop_cleanly() else node.kill()
        problems = [problem for group in self.stop_order(self.started()) for problem in stop_together(group)]
        # Such a node exits with status 0, but without a check for leaks.
        problems += [f"node {node.number} gave up its orderly stop" for node, size in sizes.items()
                     if "exiting with clients still connected" in node.log_since(size)]
        return [f"unclean stop: {problem}" for problem in problems]

    def complaints(self, allows_fatal=False):
        """The lines that report a defect, in the nodes' logs and their rotated copies."""
        signs = ["Sanitizer", "runtime error:"] + ([] if allows_fatal else [" FATAL "])
        if not self.expects_divergence:  # Such a node repairs itself, after which the digests are equal again.
            signs += [" kind=outvoted ", " kind=undecided "]
        found = []
        for node in self.nodes + self.former:
            for path in glob.glob(glob.escape(node.log) + "*"):
                with open(path, encoding="utf-8", errors="replace") as f:
                    found += [f"node {node.number}: {line.rstrip()}" for line in f if any(s in line for s in signs)]
        return [name_callbacks(line) for line in found]

    def with_cluster_ports(self, without=()):
        """Before the start: all nodes but those with these numbers serve clients of Redis Cluster as well."""
        for node in self.nodes:
            if node.number not in without:
                node.extra += ["--cluster-listen", f"127.0.0.1:{node.cluster_port}"]
        return self

    def with_sql(self):
        """Before the start: all nodes serve libSQL clients on their sql_port."""
        for node in self.nodes:
            node.sql_port = free_ports(1)
            node.extra += ["--sql-listen", f"127.0.0.1:{node.sql_port}"]
        return self

    def with_kafka(self, without=()):
        """Before the start: all nodes but those with these numbers, and all that join, serve Kafka's clients."""
        self.has_kafka = True
        for node in self.nodes:
            if node.number not in without:
                node.add_kafka()
        return self

    def bootstrap(self):
        """For bootstrap.servers of Kafka's clients."""
        return ",".join(f"127.0.0.1:{n.kafka_port}" for n in self.nodes if n.kafka_port)

    def node(self, number):
        return self.nodes[number - 1]

    def up(self):
        return [n for n in self.nodes if n.alive()]

    def add(self, name, extra=(), through=None, start=True):
        """A node that joins by the members' peer addresses; not waited for."""
        number = 1 + max((n.number for n in self.nodes + self.former), default=0)
        assert number <= self.n + self.room, "make more room"
        join = ",".join(f"127.0.0.1:{n.peer_port}" for n in (through or self.up()))
        node = Node(self, number, name, join, extra)
        if self.has_kafka:
            node.add_kafka()
        self.nodes.append(node)
        return node.start() if start else node

    def forget(self, node):
        """It is no member any more."""
        self.nodes.remove(node)
        self.former.append(node)

    def settle(self, nodes=None, password=None):
        """Waits until these nodes (by default all that run) have finished what follows a start or a change of members:

        - each is ready, is connected to the others, and knows the same leader, which is returned;
        - if they are all the members, the feature level is the highest that all support;
        - the first rewrite of each database is over;
        - each has applied the leader's whole log, so no change of members is pending.

        The only commands that this sends are INFO and, with a password, AUTH."""
        nodes = list(nodes or self.up())

        def levels(field):
            return [int(node.info("members", password).get(field, 1)) for node in nodes]

        _, status = wait_for("the nodes to agree on a leader", lambda: agreed_leader(nodes), every=0.05)
        if len(status["peers"]) + 1 == len(nodes):
            wait_for("the feature level", lambda: min(levels("feature_level")) >= min(levels("feature_level_max")))
        if max(levels("feature_level")) >= 5:
            for node in nodes:
                wait_for(f"the first rewrite of node {node.number}", node.is_past_first_rewrite)
        ends = {}  # of the log, by term: clients may go on writing, and a new leader may have a shorter log

        def has_applied():
            leader, status = agreed_leader(nodes)
            end = ends.setdefault(status["term"], leader.status()["last_index"])
            return all(node.status()["applied_index"] >= end for node in nodes) and leader
        return wait_for("the nodes to apply the leader's log", has_applied, every=0.05)

    def prevent_elections(self):
        """For a test that keeps its leader: on a busy machine, a node can be silent for longer than the default."""
        self.leader().call("CONFIG", "SET", "election-timeout", 15000)
        self.settle()
        return self

    def leader(self, among=None):
        """The node that leads and answers a linearizable read, or refuses it with REVERTED. Others that were just
        started may have been slower than the election: they listen too by then."""
        for n in among or self.up():
            n.wait_listening()

        def find():
            for n in among or self.up():
                try:
                    if n.info()["raft_state"] == "leader":
                        n.call("GET", "no-such-key")
                        return n
                except (OSError, ReplyError) as e:
                    if str(e).startswith("REVERTED "):
                        return n
            return None
        return wait_for("a leader", find)

    def followers(self):
        leader = self.leader()
        return [n for n in self.up() if n is not leader]

    def same_digest(self, nodes=None):
        """All nodes reach the same applied index with the same digest."""
        same_digest(nodes or self.nodes)


idle_clusters = {}  # by the number of nodes


@contextlib.contextmanager
def shared(n=3):
    """In place of Cluster(n), for a test that changes only keys and injects no fault. The cluster has no keys and no
    clients, and keeps its leader, but its counters include earlier tests. It is stopped if a test fails."""
    with contextlib.ExitStack() as stack:
        if n in idle_clusters:
            c = stack.push(idle_clusters.pop(n))
        else:
            c = stack.enter_context(Cluster(n)).prevent_elections()
        yield c
        for node in c.nodes:
            node.call("CLIENT", "KILL", "USER", "default")
        leader = c.leader()
        wait_for("the end of blocked commands", lambda: leader.counter("dispatch_waiting") == 0)
        leader.call("FLUSHALL")
        c.settle(c.nodes)
        assert not c.complaints(), c.complaints()[0]
        stack.pop_all()
        idle_clusters[n] = c


def close_suite():
    """Stops everything that the tests have shared."""
    with contextlib.ExitStack() as stack:
        stack.callback(check_sanitizer_reports)
        stack.callback(SUITE.close)
        while idle_clusters:
            stack.callback(idle_clusters.popitem()[1].__exit__, None, None, None)


@atexit.register
def close_at_exit():
    """For a program that does not use run_tests. An exception in here would not change the exit status."""
    has_failed = False
    try:
        close_suite()
    except Exception:  # noqa: BLE001
        traceback.print_exc()
        has_failed = True
    if REPORTS:
        shutil.rmtree(REPORTS, ignore_errors=True)
    if has_failed:
        sys.stdout.flush()
        os._exit(1)


def agreed_leader(nodes):
    """(the leader, its status). Raises ValueError unless all nodes are ready, connected, and in the leader's term."""
    statuses = {}
    for node in nodes:
        assert node.alive(), f"node {node.number} has ended"
        statuses[node] = status = node.status()
        if not status["ready"]:
            raise ValueError(f"node {node.number} is not ready: {status['problem']}")
    for node, status in statuses.items():
        reached = {status["id"], *(peer["id"] for peer in status["peers"] if peer["connected"])}
        for other in nodes:
            if statuses[other]["id"] not in reached:
                raise ValueError(f"node {node.number} is not connected to node {other.number}")
    for node, status in statuses.items():
        if all((other["term"], other["leader_id"]) == (status["term"], status["id"]) for other in statuses.values()):
            return node, status
    raise ValueError(f"terms and leaders: {[(s['term'], s['leader_id']) for s in statuses.values()]}")


def same_digest(nodes):
    def compare():
        infos = [n.info() for n in nodes]
        if len({i["raft_applied_index"] for i in infos}) != 1:
            return False
        digests = {i["raft_digest"] for i in infos}
        assert len(digests) == 1, f"digests differ at index {infos[0]['raft_applied_index']}: {digests}"
        return True
    wait_for("equal applied indexes on all nodes", compare)


class Load:
    """Writers that set keys of their own to rising values, each through some node, and remember what was answered.
    After verify(): for every key the stored value is the last acknowledged one or a later one of unknown outcome."""

    def __init__(self, cluster, writers=8):
        self.cluster = cluster
        self.stopping = threading.Event()
        # For each key the last acknowledged value and the last one that may be there, and what was refused.
        self.acked, self.attempted, self.never = {}, {}, set()
        self.count = self.unknown = self.refused = 0
        self.longest_gap, self.last_ack = 0.0, time.monotonic()
        self.lock = threading.Lock()
        self.threads = [threading.Thread(target=self.run, args=(i,), daemon=True) for i in range(writers)]

    def start(self):
        for t in self.threads:
            t.start()
        return self

    def run(self, writer):
        rng = random.Random(writer)
        conn, value = None, 0
        while not self.stopping.is_set():
            key = f"load:{writer}:{rng.randrange(50)}"
            value += 1
            try:
                if conn is None:
                    conn = rng.choice(self.cluster.nodes).conn(timeout=10)
            except OSError:
                time.sleep(0.01)
                continue
            with self.lock:
                before = self.attempted.get(key, 0)
                self.attempted[key] = value
            try:
                conn.call("SET", key, value)
            except ReplyError as e:
                with self.lock:
                    if str(e).startswith("UNKNOWN"):
                        self.unknown += 1
                    else:
                        self.refused += 1
                        # Definite: it may not appear, but an earlier one of unknown outcome still may.
                        self.attempted[key] = before
                        self.never.add((key, value))
                continue
            except (OSError, ConnectionError, ValueError):
                self.unknown += 1
                conn.close()
                conn = None
                continue
            now = time.monotonic()
            with self.lock:
                self.acked[key] = value
                self.count += 1
                self.longest_gap = max(self.longest_gap, now - self.last_ack)
                self.last_ack = now
        if conn:
            conn.close()

    def wait_acks(self, n):
        target = self.count + n
        wait_for(f"{n} more acknowledged writes", lambda: self.count >= target, PATIENCE * 2)

    def stop(self):
        self.stopping.set()
        for t in self.threads:
            t.join(PATIENCE)
            assert not t.is_alive(), "a writer hangs"
        return self

    def verify(self):
        conn = self.cluster.leader().conn()
        assert self.count > 0
        for key, acked in self.acked.items():
            stored = conn.call("GET", key)
            assert stored is not None, f"{key}: {acked} was acknowledged and is gone"
            stored = int(stored)
            assert (key, stored) not in self.never, f"{key}: {stored} was refused, yet it is there"
            assert acked <= stored <= self.attempted[key], \
                f"{key}: acknowledged {acked}, stored {stored}, last attempt {self.attempted[key]}"
        conn.close()


def run_tests(tests, programs=(HOLDFASTD, HOLDFAST)):
    """Runs the functions whose names contain an argument of the command line, or all of them. Prints a line for each,
    and the totals. An argument that selects no test is a failure. programs: what the tests need."""
    for program in programs:
        if not os.access(program, os.X_OK):
            sys.exit(f"{program} does not exist: build it, or set HOLDFASTD to the path of the server")
    tests = [test for test in tests if in_tenant.can_run(test.__name__)]
    chosen = [a for a in sys.argv[1:] if not a.startswith("--")]
    passed = failed = skipped = 0
    for part in chosen or [""]:
        if not any(part in test.__name__ for test in tests):
            failed += 1
            print(f"FAIL {part}: no test matches", flush=True)
    for test in tests:
        if chosen and not any(c in test.__name__ for c in chosen):
            continue
        began = time.monotonic()
        try:
            try:
                test()
            finally:
                check_sanitizer_reports()
            passed += 1
            print(f"ok   {test.__name__} ({time.monotonic() - began:.1f} s)", flush=True)
        except Skip as e:
            skipped += 1
            print(f"skip {test.__name__}: {e}", flush=True)
        except Exception as e:  # noqa: BLE001 - a test may fail in any way
            traceback.print_exc()
            failed += 1
            print(f"FAIL {test.__name__}: {e}", flush=True)
    try:
        close_suite()
    except Exception as e:  # noqa: BLE001
        traceback.print_exc()
        failed += 1
        print(f"FAIL the end of the suite: {e}", flush=True)
    print(f"{passed} passed, {failed} failed, {skipped} skipped")
    sys.exit(1 if failed else 0)
