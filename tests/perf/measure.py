#!/usr/bin/env python3
"""Measure a three-node cluster on this machine in special situations. keys.py measures the rates of ordinary commands.

  tests/perf/measure.py [--build DIR] ROW ...       measure these rows
  tests/perf/measure.py --list                      what the rows measure
  tests/perf/measure.py --json FILE ...             also append every figure as a JSON line

All nodes and the load, which `holdfast bench` makes, share the machine, on loopback. Values vary: a store may skip
writes that change nothing. Some rows need redis-server and redis-benchmark."""
import argparse
import collections
import json
import os
import pathlib
import re
import shutil
import signal
import socket
import statistics
import subprocess
import sys
import tempfile
import threading
import time

from machine import (overwrite, percent_of_machine, sync_beside_busy_cores, thread_files, thread_ns, unused, watch_disk,
                     watch_machine)

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "cluster"))

# 16 bytes and 100.
KEY = "key:__rand_int__"
SET, GET, FILL = ("SET", KEY, "__data__"), ("GET", KEY), ("SET", "key:{scattered}", "__data__")
FLAGS = {"clients": "-c", "pipeline": "-P", "requests": "-n", "keys": "-r", "size": "-d", "rate": "--rate",
         "seconds": "--time", "level": "--level", "test": "-t"}
REDIS_SERVER = os.environ.get("REDIS_SERVER", "redis-server")
ROWS = {}
RESULTS = []
OPTIONS = None


def row(f):
    ROWS[f.__name__] = f
    return f


def note(name, **figures):
    RESULTS.append({"row": name, **figures})
    print(f"{name:34s} " + "  ".join(f"{k} {v}" for k, v in figures.items()), flush=True)
    if OPTIONS.json:
        with open(OPTIONS.json, "a") as f:
            f.write(json.dumps(RESULTS[-1]) + "\n")


def start_load(ports, *command, **options):
    """`holdfast bench` with a command, or one of its own tests; it prints JSON."""
    words = [OPTIONS.bench, "bench", "--json", "--server", ",".join(f"127.0.0.1:{p}" for p in ports), "--spread"]
    if "requests" not in options:
        options.setdefault("seconds", OPTIONS.seconds)
    if options.pop("is_secure", False):
        words += ["--tls", "--insecure"]
    if "user" in options:
        words += ["--user", options.pop("user"), "--password", "pw"]
    for name, value in options.items():
        words += [FLAGS[name], str(value)] if name in FLAGS else ["--interval"] if value else []
    return subprocess.Popen([*words, *command], stdout=subprocess.PIPE, text=True)


def result(process, may_fail=False):
    """Its JSON lines: those of the seconds, if they were asked for, and the whole."""
    lines = [json.loads(line) for line in process.communicate()[0].splitlines()]
    assert lines and (may_fail or process.returncode == 0), lines[-1:]
    return lines


def load(ports, *command, **options):
    return result(start_load(ports, *command, **options))[-1]


class Redis:
    """One unreplicated Redis that syncs every write: what a single machine can do."""

    def __init__(self):
        from harness import Conn, free_ports, wait_for
        self.port, self.dir = free_ports(1), tempfile.mkdtemp(prefix="holdfast-perf-redis-")
        self.proc = subprocess.Popen([REDIS_SERVER, "--port", str(self.port), "--dir", self.dir, "--save", "",
                                      "--appendonly", "yes", "--appendfsync", "always"], stdout=subprocess.DEVNULL)
        wait_for("Redis", lambda: Conn(self.port).call("PING"))

    def close(self):
        self.proc.kill()
        self.proc.wait()
        shutil.rmtree(self.dir, ignore_errors=True)


def leader_cluster(**kw):
    from harness import Cluster
    return Cluster(3, **kw)


RATES = [("SET 256 clients", 256, 1, SET), ("SET 50 clients pipeline 16", 50, 16, SET),
         ("GET 256 clients", 256, 1, GET), ("GET 50 clients pipeline 16", 50, 16, GET)]


def busy_us(process):
    """Processor time of all its threads."""
    return sum(ns for _, ns in thread_ns(process.pid)) / 1000


def take_turns(c, name, clients, pipeline, command, ways):
    """Two loads of the same kind at the leader, in turns of half a second on connections that stay: the rate, and
    the processor time of a request, of the nodes and the load generator together. ways: port and options of each."""
    from harness import wait_for
    leader, loads, seen = c.leader(), [], [[], []]
    for to, options in ways:
        n = leader.counter("commands_processed_total") + 10 * clients
        loads.append(start_load([to], *command, clients=clients, pipeline=pipeline, seconds=3600, **options))
        wait_for("all to be connected", lambda: leader.counter("commands_processed_total") > n)
        loads[-1].send_signal(signal.SIGSTOP)
    for turn in range(OPTIONS.runs * 8):
        way = (turn + turn // 2) % 2  # neither is always the first
        loads[way].send_signal(signal.SIGCONT)
        time.sleep(0.1)
        everyone = [loads[way], *(node.proc for node in c.nodes)]
        began, n, us = time.monotonic(), leader.counter("commands_processed_total"), sum(map(busy_us, everyone))
        time.sleep(0.5)
        us, n = sum(map(busy_us, everyone)) - us, leader.counter("commands_processed_total") - n
        seen[way].append((n / (time.monotonic() - began), us / n))
        loads[way].send_signal(signal.SIGSTOP)
    for process in loads:
        process.kill()
        process.wait()
    rates, costs = zip(*([statistics.median(x) for x in zip(*way)] for way in seen))
    note(name, per_s=int(rates[1]), plain_per_s=int(rates[0]), ratio=round(rates[1] / rates[0], 2),
         us=round(costs[1], 2), plain_us=round(costs[0], 2), us_ratio=round(costs[0] / costs[1], 2))


def share_of(process, pattern):
    """What its functions of such names take of its processor time, in percent; linux-perf samples it."""
    with tempfile.NamedTemporaryFile() as samples:
        subprocess.run(["perf", "record", "-q", "-F", "2500", "-p", str(process.pid), "-o", samples.name, "--", "sleep",
                        str(OPTIONS.seconds / 2)], check=True, capture_output=True)
        report = subprocess.run(["perf", "report", "-i", samples.name, "--no-children", "-g", "none", "--fields",
                                 "overhead,symbol", "--percent-limit=0"], check=True, capture_output=True,
                                text=True).stdout
    shares = re.findall(r"^ *([0-9.]+)% +\[.\] (\w+)", report, re.M)
    assert shares, report
    return sum(float(share) for share, name in shares if re.match(pattern, name))


@row
def users():
    """A user with rules about keys and commands beside `default`, who may do everything."""
    from harness import Cluster
    with Cluster(3) as c:
        leader = c.leader()
        leader.call("ACL", "SETUSER", "u", "on", ">pw", "~key:*", "~other:*", "+@read", "+@write", "+@connection",
                    "+info", "-@dangerous")
        fill(leader.port, 100000)
        for name, clients, pipeline, command in RATES:
            take_turns(c, f"{name}: a user", clients, pipeline, command,
                       ((leader.port, {}), (leader.port, {"user": "u"})))
            if shutil.which("perf"):
                of_user = start_load([leader.port], *command, clients=clients, pipeline=pipeline, user="u")
                note(f"{name}: rules", percent=round(share_of(leader.proc, "hf_acl_|hf_rights_|hf_glob_"), 2))
                result(of_user)


def compare(name, ways):
    """Medians of several ways to do one thing, taken in turns."""
    seen = {way: [] for way in ways}
    for _ in range(OPTIONS.runs):
        for way, run in ways.items():
            seen[way].append(run())
    base = None
    for way, got in seen.items():
        rate = statistics.median(g["per_s"] for g in got)
        base = base or rate or 1
        note(f"{name}: {way}", per_s=int(rate), p50_ms=statistics.median(g["p50_ms"] for g in got),
             p99_ms=statistics.median(g["p99_ms"] for g in got), ratio=round(rate / base, 2))


def fill(port, n, *command, **options):
    """Every key below n once, in a mixed order."""
    return load([port], *(command or FILL), **{"clients": 50, "pipeline": 16, "keys": n, "requests": n, **options})


def rss_mb(node):
    with open(f"/proc/{node.proc.pid}/status") as f:
        return next(int(line.split()[1]) for line in f if line.startswith("VmRSS")) / 1024


def disk_mb(node):
    return int(subprocess.run(["du", "-sk", node.dir], capture_output=True, text=True).stdout.split()[0]) / 1024


@row
def soak():
    """SET/GET/DEL over the keys; memory in minute 3 against the end."""
    with leader_cluster() as c:
        port = c.leader().port
        began, early, keys = time.monotonic(), None, keys_or(1000000)
        fill(port, keys)
        while time.monotonic() - began < OPTIONS.minutes * 60:
            for command in (SET, GET, ("DEL", KEY)):
                load([port], *command, clients=50, pipeline=8, requests=200000, keys=keys)
            now = [round(rss_mb(n), 1) for n in c.nodes]
            note("soak", minute=round((time.monotonic() - began) / 60, 1), rss_mb=now,
                 disk_mb=[round(disk_mb(n)) for n in c.nodes])
            if early is None and time.monotonic() - began >= 180:
                early = now
        if early:
            note("soak growth", percent=[round((b / a - 1) * 100, 1) for a, b in zip(early, now)])
        c.same_digest()


def copy_seconds(path, to):
    """cp FILE X && sync -d X, beside it. X stays until the end: blocks that were just freed are written faster."""
    began = time.monotonic()
    subprocess.run(f"cp '{path}' '{path}.{to}' && sync -d '{path}.{to}'", shell=True, check=True)
    return time.monotonic() - began


class Writes:
    """50 clients that write without a pause, in short runs of which each tells its rate."""

    def __init__(self, port):
        self.port, self.rates, self.is_over = port, [], threading.Event()
        self.thread = threading.Thread(target=self.run)
        self.thread.start()

    def run(self):
        while not self.is_over.is_set():
            began = time.monotonic()
            load([self.port], *SET, clients=50, requests=4000)
            self.rates.append((began, time.monotonic()))

    def rate(self, begin, end):
        """Writes a second of the runs that lie in it for the most part."""
        runs = [b - a for a, b in self.rates if begin <= (a + b) / 2 <= end]
        return 4000 * len(runs) / sum(runs) if runs else 0

    def close(self):
        self.is_over.set()
        self.thread.join()


def one_catchup(c, name, is_loaded):
    from harness import wait_for
    leader = c.leader()
    state = next(os.path.join(leader.dir, f) for f in os.listdir(leader.dir) if f.endswith(".db"))
    wait_written(c)
    writes = Writes(leader.port) if is_loaded else None
    started = time.monotonic()
    time.sleep(4 * OPTIONS.seconds if is_loaded else 1)  # the rate varies threefold with the turns of the writers
    copied = time.monotonic()
    plain = [copy_seconds(state, "cp1")]
    time.sleep(5)  # the disk goes on with that for a while, and holds up the journals
    began, leader_rss = time.monotonic(), rss_mb(leader)
    node = c.add(name)
    node_rss, most = 0, leader_rss
    while leader.members().get(name, {}).get("role") != "voter":
        node_rss, most = max(node_rss, rss_mb(node)), max(most, rss_mb(leader))
        time.sleep(0.02)
    ended = time.monotonic()
    plain.append(copy_seconds(state, "cp2"))
    figures = {}
    if writes:
        writes.close()
        figures["writes_percent"] = round(100 * writes.rate(began, ended) / writes.rate(started, copied))
    assert "the copy of the state is installed" in node.log_text(), "it caught up by the log"
    note("catch-up, 50 writers" if writes else "catch-up, idle", state_mb=round(os.path.getsize(state) / 2**20),
         seconds=round(ended - began, 2), cp_seconds=[round(s, 2) for s in plain],
         times_cp=round((ended - began) / statistics.mean(plain), 1), **figures,
         leader_rss_grew_mb=round(most - leader_rss), node_rss_mb=round(node_rss))
    for x in ("cp1", "cp2"):
        os.unlink(f"{state}.{x}")
    c.same_digest()
    leader.call("HF.MEMBER", "REMOVE", name)
    wait_for("its end", lambda: not node.alive())
    c.forget(node)


@row
def catchup():
    """An empty node joins a cluster whose journal no longer holds the beginning, until it votes: its time against plain
    copies of the file just before and after, without and with writes, and those against before; memory of both."""
    with leader_cluster(extra=["--journal-max-bytes", "64mb"], room=2 * OPTIONS.runs) as c:
        fill(c.leader().port, OPTIONS.megabytes * 1049, "SET", "big:{n}", "__data__", size=1000)
        for run in range(OPTIONS.runs):
            for is_loaded in (False, True):
                one_catchup(c, f"late{run}{'w' if is_loaded else 'i'}", is_loaded)


# ---- a state that grows -------------------------------------------------------------------------------------------


def keys_or(default):
    return OPTIONS.keys or default


def most_mb(c):
    """The most memory that a node ever had."""
    return max(n.rss(is_peak=True) for n in c.nodes) >> 20


def dirty_bytes(node):
    return int(re.search(r"^holdfast_store_dirty_bytes (\d+)", node.http("/metrics")[1], re.M)[1])


def wait_written(c):
    """Until all changes are in the main files of the databases."""
    from harness import wait_for
    wait_for("all changes to be written",
             lambda: all(dirty_bytes(n) == 0 and n.counter("store_wal_bytes") < 16 << 20 for n in c.nodes), 600)


def spent(c):
    """So far, by all nodes: microseconds of processor time of the two threads that use SQLite and of the others, and
    the bytes that SQLite has written. Of the machine: what was unused."""
    so_far = collections.Counter()
    for node in c.nodes:
        for thread, ns in thread_ns(node.proc.pid):
            so_far[{"hf-state": "state_us", "hf-writer": "writer_us"}.get(thread, "rest_us")] += ns / 1000
        so_far["writer_bytes"] += sum(int(re.search(r"wchar: (\d+)", text)[1])
                                      for thread, text in thread_files(node.proc.pid, "io") if thread == "hf-writer")
    so_far.update(unused())
    return so_far


def spent_since(c, before, n_commands):
    return {what: round(much / n_commands, 1) for what, much in sorted((spent(c) - before).items())}


def latencies(got):
    return {name: round(got[name], 2) for name in ("p50_ms", "p99_ms", "p99.9_ms", "max_ms")}


@row
def tails():
    """p99 of SET by 256 clients over 100 k keys, in turns with nodes whose files are in memory, and with bare logs."""
    from harness import Cluster
    clients, waits = 256, []
    with tempfile.TemporaryDirectory(prefix="holdfast-perf-", dir="/dev/shm") as folder, \
            Cluster(3) as on_disk, Cluster(3, dir=folder) as in_memory:
        ports = {"on the disk": on_disk.leader().port, "files in memory": in_memory.leader().port}
        runs = {name: [] for name in ports}
        for port in ports.values():
            fill(port, 100000)
        for _ in range(OPTIONS.runs):
            for name, port in ports.items():
                runs[name].append(load([port], *SET, clients=clients))
            waits += sync_beside_busy_cores(on_disk.dir, OPTIONS.seconds)
    for name, got in runs.items():
        note(f"SET, {name}", per_s=int(statistics.median(r["per_s"] for r in got)),
             **{k: round(statistics.median(r[k] for r in got), 1) for k in ("p50_ms", "p99_ms")},
             each_p99_ms=[round(r["p99_ms"], 1) for r in got])
    # A sync that hangs holds up one request of each client: so many of them make a hundredth of all requests.
    n_slow = max(1, int(sum(r["ok"] for r in runs["on the disk"]) / 100 / clients))
    seconds = OPTIONS.runs * OPTIONS.seconds
    note("a bare log beside busy cores", p50_ms=round(statistics.median(waits), 1),
         over_4_ms_a_second=round(sum(ms > 4 for ms in waits) / seconds, 1), enough_for_p99=round(n_slow / seconds, 1),
         so_many_wait_ms=round(sorted(waits)[-n_slow:][0], 1))


def write_new_keys(c, keys):
    *seconds, whole = result(start_load([c.leader().port], *FILL, clients=50, pipeline=16, keys=keys, requests=keys,
                                        interval=True))
    # The last second is not whole.
    slowest = min((s["ok"] for s in seconds[:-1]), default=int(whole["per_s"]))
    slowest_five = min((sum(s["ok"] for s in seconds[i:i + 5]) // 5 for i in range(len(seconds) - 5)), default=slowest)
    note("new keys", keys=keys, per_s=int(whole["per_s"]), slowest_second=slowest, slowest_five=slowest_five,
         seconds=len(seconds), below_15000=sum(s["ok"] < 15000 for s in seconds[:-1]), **latencies(whole),
         most_mb=most_mb(c))


@row
def newkeys():
    """10 M new keys by 50 clients with pipeline 16: the whole, and the slowest second."""
    with leader_cluster() as c:
        write_new_keys(c, keys_or(10000000))
        c.same_digest()


@row
def expiring():
    """SET over 3 M keys by 256 clients, without and with EX, in turns."""
    with leader_cluster() as c:
        port, keys = c.leader().port, keys_or(3000000)
        fill(port, keys)
        compare("256 clients", {"SET": lambda: load([port], *SET, clients=256, keys=keys),
                                "SET EX": lambda: load([port], *SET, "EX", "86400", clients=256, keys=keys)})
        note("memory", most_mb=most_mb(c))


def is_removed(leader, name):
    """Asks for it, unless the change before it is still under way."""
    from harness import ReplyError
    try:
        leader.call("HF.MEMBER", "REMOVE", name)
        return True
    except ReplyError as e:
        assert "try again" in str(e), e
        return False


@row
def disk():
    """Without Holdfast: what three writers get from the disk, and a bare log for --minutes beside 135 MB/s."""
    with tempfile.TemporaryDirectory(prefix="holdfast-perf-disk-") as folder:
        for name, mb_per_s, seconds in (("as fast as they can", 1e6, 4 * OPTIONS.seconds),
                                        ("at the pace of `steady`", 45, 60 * OPTIONS.minutes)):
            steps, syncs, is_over = [], [], threading.Event()
            threads = [threading.Thread(target=overwrite,
                                        args=(f"{folder}/{mb_per_s}-{i}", OPTIONS.megabytes, mb_per_s, is_over, steps))
                       for i in range(3)]
            threads.append(threading.Thread(target=watch_disk, args=(f"{folder}/probe", syncs, is_over)))
            for thread in threads:
                thread.start()
            time.sleep(seconds)
            is_over.set()
            for thread in threads:
                thread.join()
            note(f"three writers {name}", mb_per_s=round(len(steps) / seconds), syncs=len(syncs),
                 p50_ms=round(statistics.median(syncs), 1), over_100_ms=sum(ms > 100 for ms in syncs),
                 over_250_ms=sum(ms > 250 for ms in syncs), max_ms=round(max(syncs)))


def join_and_leave(c, leader, name):
    from harness import wait_for
    node = c.add(name)
    wait_for("the new node to vote", lambda: leader.members().get(name, {}).get("role") == "voter", 600)
    wait_for("its removal", lambda: is_removed(leader, name))
    wait_for("its end", lambda: not node.alive())
    c.forget(node)


def highest_beside_a_fourth(c, leader, keys):
    """What clients that never rest get while a node joins: a fixed rate above that piles up."""
    writes = start_load([leader.port], *SET, clients=256, keys=keys, seconds=3600, interval=True)
    join_and_leave(c, leader, "rival")
    writes.send_signal(signal.SIGINT)
    rates = [s["ok"] for s in result(writes, may_fail=True)[:-2]] or [0]  # the last second is not whole
    note("highest rate with a fourth", seconds=len(rates), median_per_s=int(statistics.median(rates)),
         slowest_second=min(rates))


@row
def steady():
    """SET over 3 M keys for --minutes at half the highest rate, while backups are taken and nodes copy the state."""
    from harness import at, tool
    every_s = 60  # a backup and a copy
    with leader_cluster(room=int(OPTIONS.minutes * 60 / every_s) + 2) as c:
        leader, keys, copies = c.leader(), keys_or(3000000), 0
        fill(leader.port, keys)
        # Long enough for the writer's turns: each of them takes a part of the disk and of the processors.
        peak = load([leader.port], *SET, clients=256, keys=keys, seconds=max(30, OPTIONS.seconds))["per_s"]
        seconds, began = OPTIONS.minutes * 60, time.monotonic()
        writes = start_load([leader.port], *SET, clients=256, keys=keys, rate=int(peak / 2) or 1, seconds=seconds,
                            interval=True)
        lines, machine, syncs, with_four, is_over = [], [], [], set(), threading.Event()
        watches = [threading.Thread(target=lambda: lines.extend(result(writes, may_fail=True)), daemon=True),
                   threading.Thread(target=watch_machine, args=(machine, syncs, is_over), daemon=True),
                   threading.Thread(target=watch_disk, args=(f"{c.dir}/probe", syncs, is_over), daemon=True)]
        for watch in watches:
            watch.start()
        while time.monotonic() < began + seconds * 0.8:
            path, name = os.path.join(c.dir, f"backup{copies}"), f"late{copies}"
            code, _, err = tool("backup", *at(leader), "--out", path)
            assert code == 0, err
            added = time.monotonic()
            join_and_leave(c, leader, name)
            with_four.update(range(int(added - began), int(time.monotonic() - began) + 3))  # and what piled up
            copies += 1
            time.sleep(max(0, began + min(copies * every_s, seconds * 0.8) - time.monotonic()))
        watches[0].join()
        is_over.set()
        for watch in watches:
            watch.join()
        *each, got = lines
        for name, has_four in (("seconds with three nodes", False), ("seconds with a fourth", True)):
            longest = [s["max_ms"] for s in each if (s["second"] in with_four) == has_four]
            used = [m for second, m in enumerate(machine, 1) if (second in with_four) == has_four]
            note(name, n=len(longest), over_250_ms=sum(ms > 250 for ms in longest), max_ms=max(longest, default=0),
                 idle_percent=percent_of_machine(used, "idle_us"), stolen_percent=percent_of_machine(used, "stolen_us"))
        for s, then, next_one in zip(each, machine, each[1:]):
            if max(s["max_ms"], next_one["max_ms"]) > 250:
                note(f"second {s['second']}", nodes=4 if s["second"] in with_four else 3, ok=s["ok"],
                     max_ms=round(s["max_ms"]), idle_percent=percent_of_machine([then], "idle_us"),
                     stolen_percent=percent_of_machine([then], "stolen_us"), log_max_ms=round(then["log_max_ms"]),
                     log_mean_ms=round(then["log_mean_ms"], 1))
        note("a bare log on that disk", n=len(syncs), over_250_ms=sum(ms > 250 for ms in syncs),
             max_ms=round(max(syncs, default=0)))
        note("steady", peak_per_s=int(peak), asked_per_s=got["rate"], per_s=int(got["per_s"]), **latencies(got),
             copies=copies, errors=got["errors"], unsent=got["unsent"], most_mb=most_mb(c))
        highest_beside_a_fourth(c, leader, keys)


@row
def checksums():
    """SET over 100 k and 3 M keys, in turns with the build in --baseline, which has neither checksums nor the
    comparison of replicas. The processor time of a turn includes writing its changes to the databases."""
    with leader_cluster() as new, leader_cluster(binary=os.path.join(OPTIONS.baseline, "holdfastd")) as old:
        for keys in 100000, keys_or(3000000):
            turns = {new: [], old: []}
            for c in turns:
                fill(c.leader().port, keys)
                wait_written(c)
            for run in range(OPTIONS.runs):
                for c in (new, old) if run % 2 else (old, new):
                    before = spent(c)
                    got = load([c.leader().port], *SET, clients=256, keys=keys)
                    wait_written(c)
                    us = sum((spent(c) - before)[name] for name in ("state_us", "writer_us", "rest_us"))
                    turns[c].append((got["per_s"], us / got["ok"]))
            for i, name in enumerate(("rate", "processor time")):
                ratios = sorted(round(100 * a[i] / b[i], 1) for a, b in zip(turns[new], turns[old]))
                note(f"{name}, {keys} keys", percent_of_baseline=round(statistics.median(ratios), 1), turns=ratios,
                     baseline=round(statistics.median(turn[i] for turn in turns[old]), 1))


@row
def heal():
    """GET and SET at all nodes at half the highest rate, before and while a follower with --megabytes is repaired."""
    from harness import wait_for
    with leader_cluster(extra=["--auto-repair", "no", "--transfer-rate", OPTIONS.transfer_rate]) as c:
        leader, bad, keys, size = c.leader(), c.followers()[0], OPTIONS.megabytes * 1024, 1000
        ports = [node.port for node in c.nodes]
        fill(leader.port, keys, size=size)
        wait_written(c)
        options = {"clients": 24, "keys": keys, "size": size}
        rates = [int(load(ports, *command, **options)["per_s"] / 4) or 1 for command in (GET, SET)]

        def measure(name, until):
            loads = [start_load(ports, *command, rate=rate, seconds=3600, **options)
                     for command, rate in zip((GET, SET), rates)]
            began = time.monotonic()
            until()
            for process in loads:
                process.send_signal(signal.SIGINT)
            for command, process in zip((GET, SET), loads):
                got = result(process, may_fail=True)[-1]
                note(f"{command[0]} {name}", seconds=round(time.monotonic() - began, 1), per_s=int(got["per_s"]),
                     **latencies(got), errors=got["errors"])

        def repair():
            bad.call("CONFIG", "SET", "auto-repair", "yes")
            wait_for("the repair", lambda: "serves from its state again" in bad.log_text(), 3000, every=0.2)

        measure("usual", lambda: time.sleep(max(OPTIONS.seconds, 10)))
        bad.stop()
        with open(bad.state_file(), "r+b") as f:
            f.write(bytes(4096))
        pathlib.Path(bad.state_file() + "-wal").unlink(missing_ok=True)
        bad.start()
        wait_for("forwarding", lambda: bad.call("SET", "probe", 1))
        measure("during the repair", repair)


def wait_just_before_a_commit(c):
    """Under load: until the leader has nearly as many changes again as at its largest commit. Return their bytes."""
    from harness import wait_for
    leader, peaks = c.leader(), [0]

    def is_time():
        now = dirty_bytes(leader)
        if now < peaks[-1] * 0.8:
            peaks.append(0)
        peaks[-1] = max(peaks[-1], now)
        # The first commit after a start has what was restored, and the second may be small.
        return len(peaks) > 3 and now > max(peaks[1:-1]) * 0.85 and now

    return wait_for("the moment before a commit", is_time, 900, 0.2)


@row
def restarts():
    """With 10 M keys: the time to stop, and to the first answer after a clean stop and after kill -9 at peak load."""
    from harness import wait_for
    with leader_cluster() as c:
        keys = keys_or(10000000)
        write_new_keys(c, keys)

        def start():
            began = time.monotonic()
            for n in c.nodes:
                n.start()
            wait_for("an answer", lambda: c.nodes[0].call("GET", "key:000000000001"))
            return round(time.monotonic() - began, 2)

        def restart(name):
            began = time.monotonic()
            for n in c.nodes:
                n.proc.terminate()
            for n in c.nodes:
                n.proc.wait()
            note(name, keys=keys, stop_s=round(time.monotonic() - began, 2), first_answer_s=start())

        for _ in range(OPTIONS.runs):
            restart("clean stop right after a load")
            writes = start_load([c.leader().port], *SET, clients=256, keys=keys, seconds=3600)
            unwritten = wait_just_before_a_commit(c)
            for n in c.nodes:
                n.proc.kill()
            for n in c.nodes:
                n.proc.wait()
            writes.kill()
            writes.communicate()
            note("start after kill -9", keys=keys, unwritten_mb=unwritten >> 20, first_answer_s=start())
        wait_written(c)
        for _ in range(OPTIONS.runs):
            restart("clean stop with all written")
        c.same_digest()


def has_hashes(c):
    is_known = bool(c.leader().call("COMMAND", "INFO", "HSET")[0])
    if not is_known:
        note("hashes", not_measured="these servers have no HSET")
    return is_known


def use_all_at_once(c, keys, seconds):
    """Writes to all small hashes and to the large one, while a value of 64 MiB is set and read at each node in turn."""
    from harness import ReplyError
    port, took = c.leader().port, []
    loads = [start_load([port], "HSET", *words, "__data__", clients=128, keys=keys, seconds=seconds)
             for words in (("small:__rand_int__", "f"), ("one", "f:__rand_int__"))]
    for node in c.nodes:
        time.sleep(seconds / 5)
        conn, value, began = node.conn(60), os.urandom(64 << 20), time.monotonic()
        try:
            conn.call("SET", "value", value)
            took.append(round(time.monotonic() - began, 1))
            assert conn.call("GET", "value") == value
        except ReplyError as e:
            note("the large value failed", error=str(e))
        conn.close()
    got = [result(process, may_fail=True)[-1] for process in loads]
    note("all at once", set_s=took, others_per_s=int(sum(g["per_s"] for g in got)), errors=[g["errors"] for g in got],
         most_mb=most_mb(c))


@row
def bighash():
    """HSET into one hash of 10 M fields against many small ones; both beside a value of 64 MiB; DEL of the hash."""
    with leader_cluster() as c:
        port, keys = c.leader().port, keys_or(10000000)
        if not has_hashes(c):
            return
        one, small = ("HSET", "one", "f:{scattered}", "__data__"), ("HSET", "small:{scattered}", "f", "__data__")

        def write(*command):
            before, got = spent(c), fill(port, keys, *command)
            note(f"for each {command[1]}", **spent_since(c, before, keys))
            return got

        compare("HSET", {"many small hashes": lambda: write(*small), "one hash": lambda: write(*one)})

        def others():
            return start_load([port], *SET, clients=50, rate=2000)

        note("memory", most_mb=most_mb(c))
        wait_written(c)
        use_all_at_once(c, keys, 10 * OPTIONS.seconds)
        wait_written(c)
        port = c.leader().port
        idle, busy = result(others())[-1], others()
        time.sleep(OPTIONS.seconds / 4)
        began = time.monotonic()
        c.leader().call("DEL", "one")
        took = time.monotonic() - began
        busy = result(busy)[-1]
        note("DEL of the hash", fields=keys, seconds=round(took, 3), idle_p99_ms=idle["p99_ms"],
             others_p99_ms=busy["p99_ms"], others_max_ms=busy["max_ms"], most_mb=most_mb(c))


@row
def lagging():
    """The memory of a follower that catches up with a growing hash, after it was stopped for a while."""
    from harness import wait_for
    with leader_cluster() as c:
        leader = c.leader()
        follower = next(n for n in c.nodes if n is not leader)
        writes = start_load([leader.port], "HSET", "one", "f:{scattered}", "__data__", clients=50, pipeline=16,
                            keys=keys_or(10000000), seconds=22 * OPTIONS.seconds)
        time.sleep(14 * OPTIONS.seconds)
        follower.pause()
        time.sleep(2.5 * OPTIONS.seconds)
        follower.resume()
        result(writes)
        index = leader.counter("applied_index")
        wait_for("it to catch up", lambda: follower.counter("applied_index") >= index, 600)
        note("memory", leader_mb=leader.rss(is_peak=True) >> 20, follower_mb=follower.rss(is_peak=True) >> 20)


@row
def deep():
    """A queue and a leaderboard of 10 M elements beside small ones."""
    with leader_cluster() as c:
        port, keys, small = c.leader().port, keys_or(10000000), 1000
        for n, size in ((small, "small"), (keys, "large")):
            fill(port, n, "RPUSH", f"queue:{size}", "__data__")
            fill(port, n, "ZADD", f"board:{size}", "{scattered}", "member:{scattered}")
        wait_written(c)
        for name, *words in (("put into the queue", "LPUSH", "queue"), ("take from it", "RPOP", "queue"),
                             ("ZADD", "ZADD", "board", "{n}", "member:{scattered}"),
                             ("ZRANK", "ZRANK", "board", "member:{scattered}"),
                             ("top 100", "ZREVRANGE", "board", "0", "99")):
            more = words[2:] or (["__data__"] if words[0] == "LPUSH" else [])
            compare(name, {size: lambda size=size, n=n: load([port], words[0], f"{words[1]}:{size}", *more, clients=50,
                                                             keys=n)
                           for n, size in ((small, "small"), (keys, "large"))})
            wait_written(c)  # or the next command pays for this one
        note("memory", most_mb=most_mb(c))
        c.same_digest()


AT_ONCE = 5000
LONG = {"KEYS": ("MSET", lambda i: (f"key:{i}", "value"), "KEYS *"),
        "HGETALL": ("HSET hash", lambda i: (f"field:{i}", f"value:{i}"), "HGETALL hash"),
        "SMEMBERS": ("SADD set", lambda i: (f"member:{i}",), "SMEMBERS set"),
        "LRANGE": ("RPUSH list", lambda i: (f"element:{i}",), "LRANGE list 0 -1"),
        "ZUNION": ("ZADD zset", lambda i: (str(i * 7919 % 1000003), f"member:{i}"), "ZUNION 2 zset set WITHSCORES"),
        "SORT": (None, None, "SORT list ALPHA")}


def ask(port, stopping, words, took):
    """The same command again and again, by one client that reads fast."""
    from harness import Conn
    end = b"the end of the answer"
    with socket.create_connection(("127.0.0.1", port)) as sock:
        while not stopping.is_set():
            began, tail = time.monotonic(), b""
            sock.sendall(Conn.encode(*words) + Conn.encode("ECHO", end))
            while not tail.endswith(end + b"\r\n"):
                tail = (tail[-64:] + sock.recv(1 << 20))[-64:]
            took.append(time.monotonic() - began)


@row
def long():
    """What other clients notice while one asks for all keys, or all elements of a large collection, without a pause."""
    from harness import wait_for
    with leader_cluster() as c:
        port, keys = c.leader().port, keys_or(1000000)
        conn = c.leader().conn(600)
        for command, elements, _ in LONG.values():
            for i in range(0, keys if command else 0, AT_ONCE):
                conn.call(*command.split(), *[word for k in range(i, i + AT_ONCE) for word in elements(k)])
        conn.close()
        wait_for("all that was written to be in the database", lambda: max(dirty_bytes(n) for n in c.nodes) < 1 << 20,
                 600)
        for name, words in {"nobody asks": None, **{name: v[2].split() for name, v in LONG.items()}}.items():
            stopping, took = threading.Event(), []
            asking = threading.Thread(target=ask, args=(port, stopping, words, took))
            if words:
                asking.start()
            got = load([port], *SET, clients=50, rate=2000)
            stopping.set()
            if words:
                asking.join()
            note(name, elements=keys, answer_ms=round(statistics.median(took or [0]) * 1e3),
                 others_p99_ms=got["p99_ms"], others_max_ms=got["max_ms"])
        c.same_digest()


# The tests of redis-benchmark, and what they send.


def rate_of(port, requests, pipeline, *words, keys=1000000):
    """Requests a second of 50 clients of redis-benchmark that send this command, or run this test of its own."""
    command = ["redis-benchmark", "-p", str(port), "-n", str(requests), "-c", "50", "-P", str(pipeline),
               "-r", str(keys), "--csv", *words]
    out = subprocess.run(command, check=True, capture_output=True, text=True).stdout
    return float(out.splitlines()[-1].rsplit('"', 1)[0].split('","')[1])


def xadd(port, requests, pipeline=1):
    return rate_of(port, requests, pipeline, "XADD", "mystream", "*", "myfield", "__data__")


@row
def streams():
    """XADD by 50 clients on a stream of 10 million entries, beside a small one."""
    with leader_cluster() as c:
        leader = c.leader()
        small = xadd(leader.port, 200000)
        while (n := leader.call("XLEN", "mystream")) < keys_or(10000000):
            xadd(leader.port, min(1000000, keys_or(10000000) - n), 16)
        large = xadd(leader.port, 200000)
        note("XADD on a large stream", entries=n, small_per_s=int(small), per_s=int(large),
             share=round(large / small, 2))


RELEASE = "if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) else return 0 end"
BUCKET = """
local bucket = redis.call('HMGET', KEYS[1], 'tokens', 'at')
local now, rate, size = tonumber(redis.call('TIME')[1]), tonumber(ARGV[1]), tonumber(ARGV[2])
local tokens = math.min(size, (tonumber(bucket[1]) or size) + (now - (tonumber(bucket[2]) or now)) * rate)
local is_allowed = tokens >= 1
redis.call('HSET', KEYS[1], 'tokens', is_allowed and tokens - 1 or tokens, 'at', now)
redis.call('EXPIRE', KEYS[1], 60)
return is_allowed and 1 or 0
"""


@row
def scripts():
    """EVALSHA of a lock's release and of a token bucket by 50 clients, in turns with one Redis that syncs always."""
    from harness import Conn
    redis = Redis()
    with leader_cluster() as c:
        for name, script, arguments in ("lock's release", RELEASE, ["x"]), ("token bucket", BUCKET, ["10", "100"]):
            for pipeline, requests in ((1, 100000), (16, 400000)):
                theirs, ours = [], []
                for _ in range(OPTIONS.runs):
                    for port, got in (redis.port, theirs), (c.leader().port, ours):
                        sha = Conn(port).call("SCRIPT", "LOAD", script).decode()
                        if script == RELEASE:  # what it releases
                            rate_of(port, 1000000, 16, "SET", "lock:__rand_int__", "x")
                        key = "lock:__rand_int__" if script == RELEASE else "bucket:__rand_int__"
                        got.append(rate_of(port, requests, pipeline, "EVALSHA", sha, "1", key, *arguments))
                redis_per_s, per_s = statistics.median(theirs), statistics.median(ours)
                note(f"{name}, pipeline {pipeline}", redis_per_s=int(redis_per_s), per_s=int(per_s),
                     share=round(per_s / redis_per_s, 2))
    redis.close()


@row
def following():
    """50 clients at the port to which a Redis Cluster client follows the leader, in turns with its ordinary port."""
    from harness import Cluster
    with Cluster(3).with_cluster_ports() as c:
        for command in (("SET", "key:__rand_int__", "__data__"), ("GET", "key:__rand_int__")):
            for pipeline, requests in ((1, 200000), (16, 1000000)):
                follow, by_hand = [], []
                for _ in range(OPTIONS.runs):
                    by_hand.append(rate_of(c.leader().port, requests, pipeline, *command))
                    follow.append(rate_of(c.leader().cluster_port, requests, pipeline, *command))
                note(f"{command[0]}, pipeline {pipeline}", follow_per_s=int(statistics.median(follow)),
                     by_hand_per_s=int(statistics.median(by_hand)),
                     share=round(statistics.median(follow) / statistics.median(by_hand), 2))


@row
def groups():
    """Three groups read a stream to which 50 clients write: how far they are behind when the writers end."""
    with leader_cluster() as c:
        leader = c.leader()
        readers = []
        for i in range(3):
            leader.call("XGROUP", "CREATE", "mystream", f"g{i}", "$", "MKSTREAM")
            readers.append(subprocess.Popen(
                ["redis-benchmark", "-p", str(c.nodes[i].port), "-c", "1", "-n", "100000000", "XREADGROUP", "GROUP",
                 f"g{i}", "reader", "COUNT", "1000", "NOACK", "BLOCK", "1000", "STREAMS", "mystream", ">"],
                stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL))
        rate = xadd(leader.port, 500000)
        lags = [dict(zip(g[::2], g[1::2]))[b"lag"] for g in leader.call("XINFO", "GROUPS", "mystream")]
        for reader in readers:
            reader.kill()
            reader.wait()
        note("three groups beside 50 writers", per_s=int(rate), most_behind=max(lags))


@row
def handover():
    """From a push at the leader to a client that waits at another node, and what 10,000 waiting clients cost."""
    with leader_cluster() as c:
        push, wait = c.leader().conn(), c.followers()[0].conn()
        took = []
        for _ in range(2000):
            wait.send("BLPOP", "q", 0)
            time.sleep(0.002)  # it stands in line by then
            began = time.monotonic()
            push.send("RPUSH", "q", "x")
            wait.read()
            took.append((time.monotonic() - began) * 1000)
            push.read()
        took.sort()
        note("push to client at another node", median_ms=round(took[1000], 2), p99_ms=round(took[1980], 2))
        node = c.followers()[0]

        def busy():
            with open(f"/proc/{node.proc.pid}/stat", encoding="ascii") as f:
                fields = f.read().rsplit(")", 1)[1].split()
            return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")

        def share(seconds=10):
            began = busy()
            time.sleep(seconds)
            return round(100 * (busy() - began) / seconds, 1)
        before, crowd = share(), []
        for i in range(9900):
            crowd.append(node.conn())
            crowd[-1].send(*(("BLPOP", f"k{i}", 0) if i % 2 else ("SUBSCRIBE", f"c{i}")))
        time.sleep(2)
        note("9,900 clients that wait or listen", processor_percent_before=before, processor_percent=share(),
             rss_mb=rss_mb(node))


@row
def page():
    """What idle nodes spend on a browser that shows the overview of /ui; its requests are played here."""
    from browser import Page
    every_s, settle_s = 5, 0.02  # the former as in overview.js
    with leader_cluster() as c:
        nodes = dict(zip(("leader", "node of the page", "third node"), (c.leader(), *c.followers())))
        browser = Page(nodes["node of the page"]).login()
        commands = [f"HF.NODE {node.number} {what}" for node in c.nodes for what in ("INFO", "HF.HISTORY 20")]
        took_us = {who: [] for who in nodes}
        # Heartbeats cost more than the page and vary, so only the moments of its requests are counted.
        for _ in range(OPTIONS.runs * 4):
            time.sleep(every_s)
            before = {who: busy_us(node.proc) for who, node in nodes.items()}
            assert browser.request("GET", "/status")[0] == 200
            replies = browser.run(*commands)
            assert not any(isinstance(reply, dict) and "error" in reply for reply in replies), replies
            time.sleep(settle_s)
            for who, node in nodes.items():
                took_us[who].append(busy_us(node.proc) - before[who])
        for who, us in took_us.items():
            note(f"the page: {who}", us_a_look=int(statistics.mean(us)),
                 percent=round(statistics.mean(us) / every_s / 1e4, 3))


def main():
    global OPTIONS
    p = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    p.add_argument("rows", nargs="*", metavar="ROW", help="what to measure")
    p.add_argument("--list", action="store_true", help="print the rows")
    p.add_argument("--build", default="build", help="release build folder")
    p.add_argument("--baseline", default="build-before", help="release build that the row checksums compares with")
    p.add_argument("--bench", help="the program that makes the load (default: holdfast in the build folder)")
    p.add_argument("--runs", type=int, default=3)
    p.add_argument("--seconds", type=float, default=5)
    p.add_argument("--keys", type=int, help="another number than the row's own")
    p.add_argument("--megabytes", type=int, default=1024, help="state of catchup; each file of disk")
    p.add_argument("--transfer-rate", default="0", help="that setting, in the row heal")
    p.add_argument("--minutes", type=float, default=10)
    p.add_argument("--json", metavar="FILE")
    OPTIONS = p.parse_args()
    OPTIONS.bench = OPTIONS.bench or os.path.join(OPTIONS.build, "holdfast")
    os.environ["HOLDFASTD"] = os.path.join(OPTIONS.build, "holdfastd")
    if OPTIONS.list or not OPTIONS.rows:
        for name, f in ROWS.items():
            print(f"{name:10s} {' '.join(f.__doc__.split())}")
        return
    unknown = [name for name in OPTIONS.rows if name not in ROWS]
    if unknown:
        p.error(f"no row {unknown[0]} (try --list)")
    for name in OPTIONS.rows:
        ROWS[name]()


if __name__ == "__main__":
    main()
