#!/usr/bin/env python3
"""Measure the p99 of SET at a fixed rate on three nodes, before and during work that moves the whole state.

  tests/perf/stalls.py [--build DIR] [--megabytes N] [WORK ...]

scaling.py measures the same for a split."""
import argparse
import os
import pathlib
import signal
import sys
import time
from collections.abc import Callable
from typing import Any

import measure
from page import Table, show, verdict

PATIENCE = 600
Action = Callable[[], object]


def repair(c: Any) -> Action:
    from harness import wait_for
    node = c.followers()[0]
    node.stop()
    with open(node.state_file(), "r+b") as f:
        f.write(bytes(4096))
    pathlib.Path(node.state_file() + "-wal").unlink(missing_ok=True)
    node.start("--auto-repair", "no")
    wait_for("forwarding", lambda: node.call("SET", "probe", 1))

    def act() -> None:
        node.call("CONFIG", "SET", "auto-repair", "yes")
        wait_for("the repair", lambda: "serves from its state again" in node.log_text(), PATIENCE, every=0.2)
    return act


def copy(c: Any) -> Action:
    from harness import wait_for
    leader = c.leader()

    def act() -> None:
        c.add("fourth")
        wait_for("its promotion", lambda: leader.members().get("fourth", {}).get("role") == "voter", PATIENCE,
                 every=0.2)
    return act


def base(c: Any) -> Action:
    from archives import status
    from harness import wait_for
    leader, folder = c.leader(), pathlib.Path(c.dir, "archive")
    folder.mkdir()

    def act() -> None:
        leader.call("CONFIG", "SET", "archive", str(folder))
        wait_for("the base", lambda: status(leader).get("base-index"), PATIENCE, every=0.2)
    return act


def vacuum(c: Any) -> Action:
    """The rows of the second table must move to the pages of the first."""
    leader = c.leader()
    for name in ("dropped", "kept"):
        leader.call("SQL.EXEC", f"CREATE TABLE {name} (bytes)")
        for _ in range(measure.OPTIONS.megabytes // 2):
            leader.call("SQL.EXEC", "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 1000) "
                                    f"INSERT INTO {name} SELECT randomblob(1000) FROM n")
    leader.call("SQL.EXEC", "DROP TABLE dropped")
    measure.wait_written(c)
    return lambda: leader.call("SQL.EXEC", "VACUUM")


WORK = {"repair": (repair, "Repair of a follower"), "copy": (copy, "Copy for a new member"),
        "base": (base, "Base backup"), "vacuum": (vacuum, "`VACUUM`")}


def beside(port: int, action: Action) -> Any:
    load = measure.start_load([port], "SET", "probe:__rand_int__", "__data__", keys=1000, rate=measure.OPTIONS.rate,
                              pipeline=100, seconds=PATIENCE)
    began = time.monotonic()
    try:
        action()
    finally:
        load.send_signal(signal.SIGINT)
    return {"took_s": time.monotonic() - began, **measure.result(load)[-1]}


def run(argv: list[str]) -> dict[str, Table]:
    p = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    p.add_argument("work", nargs="*", default=list(WORK), help=", ".join(WORK))
    p.add_argument("--build", default="build", help="release build folder")
    p.add_argument("--megabytes", type=int, default=300, help="size of the state")
    p.add_argument("--rate", type=int, default=5000, help="SETs per second")
    p.add_argument("--seconds", type=float, default=4, help="length of each of three turns before the work")
    measure.OPTIONS = args = p.parse_args(argv)
    args.bench = os.path.join(args.build, "holdfast")
    os.environ["HOLDFASTD"] = os.path.join(args.build, "holdfastd")  # the harness reads it when it is imported
    from harness import Cluster
    table = Table("Work", "Duration", "p99 before", "p99 meanwhile", "Longest write", "Target")
    for name in args.work:
        prepare, label = WORK[name]
        with Cluster(3, ["--scrub-period", "0"], room=1) as c:
            port = c.leader().port
            if name != "vacuum":
                measure.fill(port, 1000 * args.megabytes, size=1000)
                measure.wait_written(c)
            action = prepare(c)
            # The nodes are still freeing the files of the preparation, which would lower the ratio.
            before = min(beside(port, lambda: time.sleep(args.seconds))["p99_ms"] for _ in range(3))
            during = beside(port, action)
        ratio = during["p99_ms"] / before
        table.add(label, f"{during['took_s']:.1f} s", f"{before:.1f} ms",
                  f"{during['p99_ms']:.1f} ms ({ratio:.1f} ×)", f"{during['max_ms']:.0f} ms",
                  verdict("3 ×", ratio <= 3))
    return {"stalls": table}


if __name__ == "__main__":
    sys.exit(show(run(sys.argv[1:])))
