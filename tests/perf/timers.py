#!/usr/bin/env python3
"""Measure timers on a three-node cluster on this machine.

  rate       timers that are due at once, with INCR and with SQL.EXEC in one database
  lateness   from the due time until a subscriber has the message that a timer publishes, on a quiet cluster
  idle       the processor time of nodes that have no timers, many waiting ones, and many tenants with one each

Processor times are those of the three nodes together."""
import argparse
import os
import random
import statistics
import sys
import time
from collections.abc import Iterable
from typing import Any

from machine import thread_ns

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "cluster"))

DAY_MS = 86400000
PATIENCE_S = 600
# KEYS is empty, so it works only with one shard. ARGV: the first number, the count, the time, its spread, the command.
FILL = """for i = ARGV[1], ARGV[1] + ARGV[2] - 1 do
  redis.call('HF.TIMER', 'SET', 'timer:' .. i, 'AT', string.format('%d', ARGV[3] + i % ARGV[4]), unpack(ARGV, 5))
end"""
COMMANDS = {"INCR": ("INCR", "counter"), "SQL.EXEC": ("SQL.EXEC", "UPDATE counter SET n = n + 1")}


def now_ms() -> float:
    return time.time() * 1000


def busy_us(c: Any) -> float:
    return sum(ns for node in c.nodes for _, ns in thread_ns(node.proc.pid)) / 1000


def fill(conn: Any, n: int, due_ms: float, spread_ms: int, command: Iterable[str]) -> None:
    for first in range(0, n, 1000):
        conn.call("EVAL", FILL, 0, first, min(1000, n - first), int(due_ms), spread_ms, *command)


def wait_pending(leader: Any, n: int) -> None:
    from harness import wait_for
    wait_for(f"{n} pending timers", lambda: int(leader.info("timers")["timers_pending"]) == n, PATIENCE_S, 0.05)


def rate(c: Any, options: argparse.Namespace) -> None:
    leader, n = c.leader(), options.firings
    conn = leader.conn()
    conn.call("SQL.EXEC", "CREATE TABLE counter AS SELECT 0 AS n")
    for name, command in COMMANDS.items():
        start_ms = now_ms()
        fill(conn, n, start_ms + DAY_MS, 1, command)  # shows how long that takes
        due_ms = now_ms() + 4 * (now_ms() - start_ms) + 1000
        fill(conn, n, due_ms, 1, command)
        if now_ms() > due_ms:
            sys.exit("the timers were due before all of them were set: the machine is too busy")
        time.sleep((due_ms - now_ms()) / 1000)
        before_us = busy_us(c)
        wait_pending(leader, 0)
        per_second, each_us = n / (now_ms() - due_ms) * 1000, (busy_us(c) - before_us) / n
        print(f"rate {name:9s} {per_second:7.0f} firings/s  {each_us:5.1f} us each")
    assert int(conn.call("GET", "counter")) == conn.call("SQL.QUERY", "SELECT n FROM counter")[3][0][0] == n


def lateness(c: Any, options: argparse.Namespace) -> None:
    conn, subscriber, n = c.leader().conn(), c.leader().conn(), 1000
    subscriber.call("SUBSCRIBE", "due")
    start_ms = int(now_ms()) + 1000
    conn.call("MULTI")
    for i in range(n):
        due_ms = start_ms + random.randrange(int(options.seconds * 1000))
        conn.call("HF.TIMER", "SET", i, "AT", due_ms, "PUBLISH", "due", due_ms)
    conn.call("EXEC")
    late = [-int(subscriber.read()[2]) + now_ms() for _ in range(n)]
    cuts = statistics.quantiles(late, n=100)
    print(f"lateness least {min(late):.1f} ms  p50 {cuts[49]:.1f} ms  p99 {cuts[98]:.1f} ms  most {max(late):.1f} ms")


def print_idle(c: Any, name: str, options: argparse.Namespace) -> None:
    """The least of three periods, because the store writes the changes in one of them."""
    shares = []
    for _ in range(3):
        before_us = busy_us(c)
        time.sleep(options.seconds)
        shares.append((busy_us(c) - before_us) / options.seconds / 1e4)
    print(f"idle {name:28s} {min(shares):5.2f} % of a core", flush=True)


def print_election(c: Any, n: int) -> None:
    c.leader().call("HF.TRANSFER")
    start_ms = now_ms()
    wait_pending(c.leader(), n)
    print(f"idle {'counted by a new leader in':28s} {now_ms() - start_ms:5.0f} ms", flush=True)


def idle(c: Any, options: argparse.Namespace) -> None:
    from replies import write_all
    leader = c.leader()
    print_idle(c, "without timers", options)
    fill(leader.conn(), options.timers, now_ms() + DAY_MS, DAY_MS, COMMANDS["INCR"])
    wait_pending(leader, options.timers)
    print_idle(c, f"{options.timers} timers", options)
    print_election(c, options.timers)
    leader, names = c.leader(), [f"tenant{i}" for i in range(options.tenants)]
    write_all(leader, (("HF.TENANT", "CREATE", name, "password") for name in names))
    print_idle(c, f"and {options.tenants} tenants", options)
    connections = [leader.conn() for _ in range(100)]
    for first in range(0, len(names), len(connections)):
        for conn, name in zip(connections, names[first:]):
            conn.send("HF.TENANT", "USE", name)
            conn.send("HF.TIMER", "SET", "timer", "IN", DAY_MS, *COMMANDS["INCR"])
        for conn, _ in zip(connections, names[first:]):
            assert [conn.read(), conn.read()][1] == "OK"
    wait_pending(leader, options.timers + options.tenants)
    print_idle(c, "and a timer in each", options)
    print_election(c, options.timers + options.tenants)


def main() -> None:
    rows = {row.__name__: row for row in (rate, lateness, idle)}
    p = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    p.add_argument("rows", nargs="*", metavar="ROW", help="what to measure (default: all)")
    p.add_argument("--build", default="build", help="release build folder")
    p.add_argument("--seconds", type=float, default=5)
    p.add_argument("--firings", type=int, default=100000)
    p.add_argument("--timers", type=int, default=1000000)
    p.add_argument("--tenants", type=int, default=100000)
    options = p.parse_args()
    if unknown := set(options.rows) - set(rows):
        p.error(f"no row {unknown.pop()}")
    os.environ["HOLDFASTD"] = os.path.join(options.build, "holdfastd")
    from harness import Cluster
    for name in options.rows or rows:
        with Cluster(3) as c:
            rows[name](c, options)


if __name__ == "__main__":
    main()
