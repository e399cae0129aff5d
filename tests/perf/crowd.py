#!/usr/bin/env python3
"""Measure what quiet tenants cost one node, and the speed of keys in a tenant.

  tags      each tenant is a user, a SQL database, a key, a topic and a group of the root, named by one tag
  tenants   the same data in tenants that HF.TENANT has created
  empty     tenants without data: the time to create one, and its memory and files
  keys      SET, GET and new keys in a tenant and in the root, in turns

Each size has a new node, which is restarted after it has been filled."""
import argparse
import concurrent.futures
import itertools
import json
import os
import statistics
import subprocess
import sys
import time
from typing import Any, Callable

from measure import dirty_bytes
from page import Table, show
from quota import busy_s

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "cluster"))

PASSWORD = "a-long-password"
SCHEMA = "CREATE TABLE orders (id INTEGER PRIMARY KEY, cents)"
LOADERS, LOADED_TOGETHER = 50, 20
LIST_GROUPS = 16
Commands = list[tuple[Any, ...]]


def user(kind: str, name: str) -> tuple[Any, ...]:
    if kind != "tags":
        return "HF.TENANT", "CREATE", name, PASSWORD
    return ("ACL", "SETUSER", name, "on", f">{PASSWORD}", "+@all", f"~{{{name}}}:*", f"~topic:{name}",
            f"~group:{{{name}}}*")


def creation(kind: str, name: str) -> Commands:
    data: Commands = [("SET", f"{{{name}}}:revenue", 0), ("HF.PRODUCE", name, "VALUE", "first"),
                      ("HF.GROUP", "COMMIT", f"{{{name}}}billing", name, 0, 0)]
    if kind == "tags":
        return [("SQL.DATABASE", "CREATE", name), ("HF.TOPIC", "CREATE", name, "SET", "placement.tag", name), *data,
                ("SQL.EXEC", "DATABASE", name, SCHEMA)]
    return [("HF.TENANT", "USE", name), *data, ("SQL.EXEC", SCHEMA)] if kind == "tenants" else []


def fill(node: Any, kind: str, n: int) -> None:
    from replies import checked_pipeline

    def load(names: list[str]) -> None:
        own = node.conn(600)
        for at in range(0, len(names), LOADED_TOGETHER):
            checked_pipeline(own, [words for name in names[at:at + LOADED_TOGETHER]
                                   for words in creation(kind, name)])
        own.close()

    conn, everyone = node.conn(600), [f"shop-{i}" for i in range(n)]
    for first in range(0, n, 1000):
        checked_pipeline(conn, [user(kind, name) for name in everyone[first:first + 1000]])
    with concurrent.futures.ThreadPoolExecutor(LOADERS) as pool:
        list(pool.map(load, (everyone[i::LOADERS] for i in range(LOADERS))))


def wait_committed(node: Any) -> None:
    """The WAL may stay large: a checkpoint that a scrub has prevented follows only the next commit."""
    while dirty_bytes(node) != 0:
        time.sleep(1)


def wait_for_scans(node: Any) -> None:
    before = None
    while before != (now := [line for line in node.http("/metrics")[1].splitlines() if "duty_visits" in line]):
        before = now
        time.sleep(2)


def restart(node: Any, *extra: str) -> None:
    node.stop()
    node.start(*extra)
    node.wait_ready(600)
    wait_committed(node)
    wait_for_scans(node)


def percent_of_core(node: Any, seconds: int, action: Callable[[], object]) -> float:
    """Runs the action five times a second."""
    began, busy = time.monotonic(), busy_s(node.proc.pid)
    for i in range(5 * seconds):
        action()
        time.sleep(max(0, began + (i + 1) / 5 - time.monotonic()))
    return 100 * (busy_s(node.proc.pid) - busy) / (time.monotonic() - began)


def median_ms(*actions: Callable[[], object]) -> list[float]:
    """The actions take turns."""
    def timed(action: Callable[[], object]) -> float:
        began = time.monotonic()
        action()
        return 1000 * (time.monotonic() - began)
    return [statistics.median(times) for times in zip(*([timed(action) for action in actions] for _ in range(51)))]


def order(node: Any, kind: str, name: str) -> None:
    from replies import checked_pipeline
    conn, database = node.conn(), ("DATABASE", name) if kind == "tags" else ()
    checked_pipeline(conn, [("AUTH", name, PASSWORD), ("MULTI",), ("HF.ATOMIC",),
                            ("SQL.EXEC", *database, "INSERT INTO orders (cents) VALUES (100)"),
                            ("INCRBY", f"{{{name}}}:revenue", 100), ("HF.PRODUCE", name, "VALUE", "order"),
                            ("EXEC",)])
    conn.close()


def measure_use(node: Any, kind: str, n: int, seconds: int) -> dict[str, float]:
    from kafka_clients import Login
    numbers, kafka = itertools.count(), Login(node, "PLAIN").enter("shop-0", PASSWORD)
    found = {"five orders a second, % of a core":
             percent_of_core(node, seconds, lambda: order(node, kind, f"shop-{next(numbers) * 7919 % n}"))}
    assert len(kafka.metadata()[2]) == len(kafka.ask(LIST_GROUPS, 0)[1]) == 1
    wait_for_scans(node)
    found["Metadata for all topics, ms"], found["ListGroups, ms"] = median_ms(kafka.metadata,
                                                                              lambda: kafka.ask(LIST_GROUPS, 0))
    restart(node, "--state-memory", "128mb")
    return found | {"idle with `state-memory 128mb`, % of a core": percent_of_core(node, seconds, lambda: None)}


def measure_crowd(kind: str, n: int, seconds: int) -> dict[str, float]:
    from harness import Cluster
    with Cluster(1) as c:
        node, numbers = c.leader(), itertools.count()
        memory, began = node.rss(), time.monotonic()
        fill(node, kind, n)
        found = {"time to load, s": time.monotonic() - began}
        wait_committed(node)
        restart(node)
        found["idle, % of a core"] = percent_of_core(node, seconds, lambda: None)
        found["memory for each, with caches, bytes"] = (node.rss() - memory) / n
        found["files of the node"] = sum(len(files) for _, _, files in os.walk(node.dir))
        conn = node.conn()
        found["a write, ms"], found["creating a tenant, ms"], found["creating a user, and the next query, ms"] = (
            median_ms(lambda: conn.call("INCR", "n"), lambda: conn.call(*user("tenants", f"new-{next(numbers)}")),
                      lambda: (conn.call(*user("tags", f"new-{next(numbers)}")), conn.call("SQL.QUERY", "SELECT 1"))))
        node.add_kafka()  # from now on, the node computes SCRAM verifiers for each new password
        restart(node)
        conn = node.conn()
        found["creating a tenant with Kafka's port, ms"], = median_ms(
            lambda: conn.call(*user("tenants", f"new-{next(numbers)}")))
        if kind != "empty":
            found |= measure_use(node, kind, n, seconds)
        return found


def bench(node: Any, is_tenant: bool, requests: int, keys: int, *command: str) -> tuple[float, float]:
    """Returns the requests a second, and the node's processor time for each in microseconds."""
    login = ["--user", "acme", "--password", PASSWORD] if is_tenant else []
    busy = busy_s(node.proc.pid)
    text = subprocess.check_output([os.environ["HOLDFAST"], "bench", "--json", "--server", f"127.0.0.1:{node.port}",
                                    *login, "-c", "50", "-P", "16", "-n", str(requests), "-r", str(keys), *command])
    return json.loads(text.splitlines()[-1])["per_s"], 1e6 * (busy_s(node.proc.pid) - busy) / requests


def measure_keys(keys: int, requests: int, turns: int, details: Table) -> list[float]:
    """Returns the ratios of the tenant's rates to the root's."""
    from harness import Cluster
    ratios = []
    with Cluster(1) as c:
        node = c.leader()
        node.call(*user("tenants", "acme"))
        for is_tenant in False, True:
            bench(node, is_tenant, keys // 2, keys // 2, "SET", "key:{scattered}", "__data__")
        for name, n, command in (("SET", keys // 2, "SET key:__rand_int__ __data__"),
                                 ("GET", keys // 2, "GET key:__rand_int__"),
                                 ("new keys", requests, "SET TURN:{scattered} __data__")):
            runs: list[list[tuple[float, float]]] = [[], []]
            for turn in range(2 * turns):
                is_tenant = (turn + turn // 2) % 2 == 1  # neither is always the first
                runs[is_tenant].append(bench(node, is_tenant, requests, n, *command.replace("TURN", str(turn)).split()))
            root, tenant = ([statistics.median(figures) for figures in zip(*side)] for side in runs)
            ratios.append(statistics.median(b[0] / a[0] for a, b in zip(*runs)))
            details.add(f"{keys:,}", name, f"{root[0]:,.0f}", f"{tenant[0]:,.0f}", f"{root[1]:.2f}", f"{tenant[1]:.2f}")
    return ratios


def keys_tables(options: argparse.Namespace) -> dict[str, Table]:
    rows = Table("Keys in all, at the start", "`SET`", "`GET`", "New keys")
    details = Table("Keys in all", "Command", "Root, 1/s", "Tenant, 1/s", "Root, µs", "Tenant, µs")
    for keys in options.keys:
        ratios = measure_keys(keys, options.requests, options.turns, details)
        rows.add(f"{keys:,}", *(f"{100 * ratio:.0f} %" for ratio in ratios))
    return {"tenant-keys": rows, "tenant-rates": details}


def crowd_table(kind: str, options: argparse.Namespace) -> Table:
    columns = [measure_crowd(kind, n, options.seconds) for n in options.sizes]
    rows = Table(kind.capitalize(), *(f"{n:,}" for n in options.sizes))
    for name in columns[0]:
        rows.add(name, *(f"{round(column[name], 2 if column[name] < 1 else 1):,g}" for column in columns))
    return rows


def run(argv: list[str]) -> dict[str, Table]:
    parts = ["tags", "tenants", "empty", "keys"]
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--build", default="build", help="the directory with the programs")
    parser.add_argument("--parts", nargs="+", choices=parts, default=parts)
    parser.add_argument("--sizes", nargs="+", type=int, default=[1000, 100000], help="numbers of tenants")
    parser.add_argument("--seconds", type=int, default=20, help="for each share of a core")
    parser.add_argument("--keys", nargs="+", type=int, default=[200000], help="half of them are in the tenant")
    parser.add_argument("--requests", type=int, default=300000, help="in each turn")
    parser.add_argument("--turns", type=int, default=6, help="of each side")
    options = parser.parse_args(argv)
    for program in "holdfastd", "holdfast":
        os.environ[program.upper()] = os.path.abspath(os.path.join(options.build, program))
    blocks: dict[str, Table] = {}
    for part in options.parts:
        blocks |= keys_tables(options) if part == "keys" else {part: crowd_table(part, options)}
    return blocks


if __name__ == "__main__":
    sys.exit(show(run(sys.argv[1:])))
