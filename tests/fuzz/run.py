#!/usr/bin/env python3
"""Runs one fuzzer from its corpus: with the same inputs every time for about two seconds, or with --long for five
minutes, continuing from what earlier long runs have found. An input that crashes it is kept in the build's folder.

    tests/fuzz/run.py BUILD [--long] NAME"""
import shutil
import subprocess
import sys
from pathlib import Path

HERE = Path(__file__).resolve().parent
RUNS = {**dict.fromkeys("batch codec entry frame kafka reply resp scram ui".split(), 50000), "backup": 150,
        "command": 250}
RUNS_DEFAULT = 1500
COMMANDS_PER_INPUT = 30


def add_golden_commands(folder):
    """The commands of all types, a few at a time."""
    lines = [line[2:] for path in sorted(HERE.parent.glob("golden/command/*.txt"))
             for line in path.read_bytes().splitlines(keepends=True) if line.startswith(b"> ")]
    for at in range(0, len(lines), COMMANDS_PER_INPUT):
        (folder / f"golden-{at}").write_bytes(b"".join(lines[at:at + COMMANDS_PER_INPUT]))


def main():
    build, name, is_long = Path(sys.argv[1]), sys.argv[-1], "--long" in sys.argv
    found = build / ("found" if is_long else "scratch") / name
    if not is_long:
        shutil.rmtree(found, ignore_errors=True)
    found.mkdir(parents=True, exist_ok=True)
    if name == "command":
        add_golden_commands(found)
    limit = "-max_total_time=300" if is_long else f"-runs={RUNS.get(name, RUNS_DEFAULT)}"
    status = subprocess.call([build / f"tests/fuzz/fuzz_{name}", "-seed=1", limit, "-timeout=600", "-rss_limit_mb=3072",
                              "-max_len=4096", f"-artifact_prefix={build}/{name}-", found, HERE / "corpus" / name])
    print(f"{int(status == 0)} passed, {int(status != 0)} failed")
    return status


if __name__ == "__main__":
    sys.exit(main())
