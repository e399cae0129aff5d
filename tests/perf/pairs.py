#!/usr/bin/env python3
"""Compare a release build with other servers, in paired turns on connections that stay open.

  tests/perf/pairs.py [--build DIR] peers      with Redis and Valkey, which have `appendfsync always`
  tests/perf/pairs.py [--build DIR] release    with the last release

`peers` reports two measures: the rate while all nodes and the load share this machine, and the processor time of the
leader's busiest thread other than I/O threads, which is the limit if each node has its own machine. The peers come
from conda-forge unless $NEWEST_REDIS and $VALKEY name them. The last release is built in build-earlier.

Exit status 1: a target was missed."""
import argparse
import contextlib
import os
import pathlib
import statistics
import subprocess
import sys
from collections.abc import Callable, Sequence

import threads
from machine import version
from page import Table, number, show, verdict
from threads import COMMANDS, OPTIONS, Server, Turn, in_turns, serial_us

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(TOP / "tests/runner"))

PEERS = {"Redis": "redis-newest", "Valkey": "valkey"}  # in tests/runner/needs.py
LEASE_MS = 300
RELEASE_SHARE = 0.97
# Tests of `holdfast bench`.
KEY_TESTS = "incr mset mget setex hset hget hgetall lpush lrange sadd zadd zrange xadd exec eval publish once".split()
SQL_TESTS = "sqlselect", "sqlinsert", "sqlupdate"


def installed(name: str) -> str:
    from needs import NEEDS
    (variable, path), = NEEDS[name].env
    if variable in os.environ:
        return os.environ[variable]
    if not (TOP / path).exists():
        subprocess.run(["bash", "-c", f". tests/runner/programs.sh && {NEEDS[name].command}"], cwd=TOP, check=True)
    if not (TOP / path).exists():
        sys.exit(f"{path} could not be installed; set {variable} to the program")
    return str(TOP / path)


def rate(turn: Turn) -> float:
    return turn.per_s


def busiest_us(turn: Turn) -> float:
    return serial_us(turn.us)


def ratios(figure: Callable[[Turn], float], these: list[Turn], those: list[Turn]) -> list[float]:
    return [figure(a) / figure(b) for a, b in zip(these, those)]


def title(name: str, clients: int, pipeline: int) -> str:
    return f"`{name}`, {clients} client{'s' * (clients > 1)}" + f", pipeline {pipeline}" * (pipeline > 1)


def add_peers(rows: Table, name: str, io_threads: int, seen: list[list[Turn]]) -> None:
    ours, *others = seen
    rows.add(name, str(io_threads), number(statistics.median(map(rate, ours))),
             *(f"{statistics.median(ratios(rate, ours, theirs)):.2f}" for theirs in others),
             f"{statistics.median(map(busiest_us, ours)):.2f} µs",
             *(f"{statistics.median(ratios(busiest_us, theirs, ours)):.2f}" for theirs in others))


def with_peers() -> Table:
    programs = {name: installed(need) for name, need in PEERS.items()}
    names = [f"{name} {version(program, '--version')}" for name, program in programs.items()]
    rows = Table("", "I/O threads", "Rate", *(f"Rate against {name}" for name in names), "Busiest thread",
                 *(f"Thread's rate against {name}" for name in PEERS))
    for io_threads in (0, threads.IO_THREADS):
        with contextlib.ExitStack() as stack:
            def holdfast(*extra: str) -> Server:
                return stack.enter_context(threads.holdfast("", OPTIONS.build, "--io-threads", str(io_threads), *extra))

            ours = holdfast()
            others = [stack.enter_context(threads.redis(program, io_threads)) for program in programs.values()]
            for name, words in COMMANDS.items():
                add_peers(rows, title(name, 50, 16), io_threads,
                          in_turns([ours, *others], OPTIONS.turns, words, clients=50, pipeline=16))
            if io_threads == 0:
                for server, how in (ours, ""), (holdfast("--lease-ms", str(LEASE_MS)), f", `lease-ms {LEASE_MS}`"):
                    add_peers(rows, title("GET", 1, 1) + how, io_threads,
                              in_turns([server, *others], OPTIONS.turns, COMMANDS["GET"], clients=1))
    return rows


def with_release() -> Table:
    import releases
    baseline = OPTIONS.baseline or os.path.dirname(releases.old_server(is_optimized=True))
    rows = Table("", "Last release", "This build", "Ratio of rates", "Its quartiles", "Busiest thread's time", "Target")

    def add(servers: Sequence[Server], name: str, words: Sequence[str], clients: int, pipeline: int,
            how: str = "", has_target: bool = True) -> None:
        name = title(name, clients, pipeline) + how
        if OPTIONS.only not in name:
            return
        old, new = in_turns(servers, OPTIONS.turns, words, how == ", TLS", clients, pipeline)
        low, middle, high = statistics.quantiles(ratios(rate, new, old), n=4, method="inclusive")
        rows.add(name, *(number(statistics.median(map(rate, turns))) for turns in (old, new)), f"{middle:.2f}",
                 f"{low:.2f} to {high:.2f}", f"{statistics.median(ratios(busiest_us, new, old)):.2f}",
                 verdict(RELEASE_SHARE, middle >= RELEASE_SHARE) if has_target else "")

    with threads.holdfast("", baseline) as old, threads.holdfast("", OPTIONS.build) as new:
        leaders, followers = (old, new), [server.follower for server in (old, new) if server.follower]
        for name, words in COMMANDS.items():
            for clients, pipeline in (1, 1), (256, 1), (50, 16):
                add(leaders, name, words, clients, pipeline)
                # A forwarded write also records what is needed to find its outcome after a failover.
                add(followers, name, words, clients, pipeline, ", at a follower", has_target=name != "SET")
            add(leaders, name, words, 256, 1, ", TLS")
        for test in SQL_TESTS:
            add(leaders, test, ("-t", test), 50, 1)
        for test in KEY_TESTS:
            add(leaders, test, ("-t", test), 50, 16)
    return rows


def run(argv: Sequence[str]) -> dict[str, Table]:
    p = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    p.add_argument("what", choices=["peers", "release"])
    p.add_argument("--build", default="build", help="release build folder")
    p.add_argument("--baseline", metavar="DIR", help="folder with another holdfastd than that of the last release")
    p.add_argument("--only", default="", metavar="TEXT", help="of `release`, only the rows that contain this text")
    p.add_argument("--turns", type=int, default=11, help="turns of each server for each row")
    p.add_argument("--seconds", type=float, default=0.4, help="length of a turn")
    p.parse_args(argv, namespace=OPTIONS)
    if OPTIONS.turns < 2 or OPTIONS.seconds <= 0:
        p.error("--turns must be at least 2, and --seconds positive")
    for folder in filter(None, (OPTIONS.build, OPTIONS.baseline)):
        if not os.access(os.path.join(folder, "holdfastd"), os.X_OK):
            p.error(f"there is no holdfastd in {folder}")
    os.environ["HOLDFASTD"] = os.path.join(OPTIONS.build, "holdfastd")  # the harness reads it when it is imported
    return {OPTIONS.what: with_peers() if OPTIONS.what == "peers" else with_release()}


if __name__ == "__main__":
    sys.exit(show(run(sys.argv[1:])))
