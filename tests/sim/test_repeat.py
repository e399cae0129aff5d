#!/usr/bin/env python3
"""The same seed gives the same run, byte for byte: test_repeat.py SIM

Compares the hash of all that happens (every step, every chunk that arrives, every operation of a disk with its bytes,
every entry, answer and digest) of the same seeds

- each in a process of its own, several at a time;
- all in one process, so that whatever one leaves behind meets the next;
- at other addresses (each process has its own), in another environment, with another pattern in fresh memory.

The faults of a run can be named: with all of them named the run is the same, and without the last one it is the same up
to there. Closes with `N passed, N failed`.
"""
import os
import re
import subprocess
import sys

SIM = sys.argv[1]
SEEDS = "1..20"
FAILED = []
PASSED = []


def sim(*args, **environment):
    env = dict(os.environ, **environment)
    result = subprocess.run([SIM, *args], env=env, stdout=subprocess.PIPE, check=True, text=True)
    return result.stdout


def check(name, is_right):
    (PASSED if is_right else FAILED).append(name)
    print(("ok      " if is_right else "FAILED  ") + name)


def main():
    base = sim("--seeds", SEEDS, "--hash", "--jobs", "2", MALLOC_PERTURB_="0")
    hashes = re.findall(r"hash ([0-9a-f]+)", base)
    check("every seed has a hash of its own", len(set(hashes)) == 20)
    check("in one process", sim("--seeds", SEEDS, "--hash", "--jobs", "0") == base)
    other = {"MALLOC_PERTURB_": "165", "TZ": "Asia/Tokyo", "LC_ALL": "C", "HOME": "/nowhere", "X": "y" * 5000}
    check("elsewhere", sim("--seeds", SEEDS, "--hash", "--jobs", "3", **other) == base)

    trace = sim("--seed", "7", "--trace", "--hash")
    check("its trace", sim("--seed", "7", "--trace", "--hash", **other) == trace)
    turns = sorted({int(t) for t in re.findall(r" fault @(\d+) ", trace)})
    check("it has faults", len(turns) > 20)
    named = sim("--seed", "7", "--trace", "--hash", "--only-faults", ",".join(map(str, turns)))
    check("all faults named", named == trace)
    fewer = sim("--seed", "7", "--trace", "--hash", "--only-faults", ",".join(map(str, turns[:-1])))
    before = trace[:trace.index(f" fault @{turns[-1]} ")].rsplit("\n", 1)[0]
    check("the last fault left out: the same before it", fewer.startswith(before))
    check("and another run after it", fewer != trace)

    shards = ("--seeds", "1..3", "--with", "shards", "--hash")
    sharded = sim(*shards, "--jobs", "0")
    check("with shards", sharded == sim(*shards, "--jobs", "2", **other))
    check("they split", re.search(r" [1-9]\d* splits", sharded))
    print(f"{len(PASSED)} passed, {len(FAILED)} failed")
    return 1 if FAILED else 0


if __name__ == "__main__":
    sys.exit(main())
