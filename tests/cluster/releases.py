#!/usr/bin/env python3
"""The programs of earlier releases, built from the repository's history. With HOLDFAST_LONG=1 these include two commits
of lower feature levels that preceded the first release. With HF_TEST_SHORT=1 only the last release is available.

    releases.py [LEVEL...]    builds the releases of these feature levels, or all that are available
"""
import fcntl
import os
import shutil
import subprocess
import sys
import time

from harness import HOLDFASTD, Skip, wait_for
from tool_runs import succeed

TOP = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
# By feature level: 0.1.0 to 0.6.0.
RELEASES = {3: "0462b04", 4: "6cce441", 5: "48baf259", 6: "399fc5e0", 7: "e62bbdfe", 8: "cc515d99"}
if os.environ.get("HOLDFAST_LONG"):
    RELEASES = {1: "675e5cabe0c956003f9245476c8d7dffc6a922dc", 2: "d72157b", **RELEASES}
LAST_LEVEL = max(RELEASES)
NEW_LEVEL = 9
AUTOMATIC_LEVEL = 7  # an upgrade rises to it without a command
# Scripts can observe the address of Lua's memory, which AddressSanitizer moves (src/machine/script/memory.c).
# Nodes with different addresses refuse each other, so every cluster of mixed releases needs this.
ASAN_ADDRESS = "-DFIXED_ADDRESS=0x200000000000"
# For a test that tolerates no failed command. Release 0.4.0 can close its clients at the moment when the leader
# changes, unless no-leader-disconnect is 0.
PATIENT = ["--no-leader-disconnect", "0", "--no-leader-timeout", "15000"]
# A busy machine must not cause an election. A stop waits twice as long for its successor, and is limited to 10 s.
ELECTION_TIMEOUT_MS = 4000


def has_asan():
    with open(HOLDFASTD, "rb") as f:
        return b"__asan_init" in f.read()


def is_available(level):
    return level == LAST_LEVEL or os.environ.get("HF_TEST_SHORT") != "1"


def old_server(level, is_optimized=False):
    """The holdfastd of the last release of this feature level. It is built once. is_optimized: as a release build."""
    if not is_available(level):
        raise Skip("runs only in ./tests/run full")
    suffix = "-release" * is_optimized + "-beside-asan" * has_asan()
    at = os.path.join(TOP, "build-earlier", RELEASES[level] + suffix)
    server = os.path.join(at, "build", "holdfastd")
    os.makedirs(os.path.dirname(at), exist_ok=True)
    with open(f"{at}.lock", "w", encoding="ascii") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # another suite may be building it
        if not all(os.access(program, os.X_OK) for program in (server, server[:-1])):
            # CI builds the last one with an empty cache.
            build(RELEASES[level], at, 3 if is_optimized else 0 if level == LAST_LEVEL else 1)
    return server


def old_tool(level):
    """The program holdfast of the same release."""
    return old_server(level)[:-1]


def old_library(level):
    """The SQLite extension of the same release."""
    return os.path.join(os.path.dirname(old_server(level)), "libholdfast-sqlite.so")


def build(commit, at, optimization):
    git = ["git", "-C", TOP]
    try:
        found = subprocess.run([*git, "cat-file", "-e", commit + "^{commit}"], capture_output=True).returncode
    except FileNotFoundError:
        raise Skip("git is not installed, so an earlier release cannot be built") from None
    if found != 0:
        raise Skip("the history of this repository does not reach back to the earlier releases "
                   "(a shallow clone: git fetch --unshallow)")
    began = time.monotonic()
    shutil.rmtree(at, ignore_errors=True)
    os.makedirs(at)
    archive = subprocess.run([*git, "archive", commit], check=True, capture_output=True).stdout
    subprocess.run(["tar", "x", "-C", at], input=archive, check=True)
    # With these settings ccache shares its results between clones in different directories.
    env = {**os.environ, "CCACHE_NOHASHDIR": "1", "CCACHE_BASEDIR": at, "CCACHE_DEPEND": "1"}
    if "CC" not in env and shutil.which("ccache"):
        env["CC"] = "ccache gcc"
    options = [f"-Doptimization={optimization}", "-Ddebug=false", "-Dwerror=false", "-Dtests=false"]
    if has_asan():
        options.append(f"-Dc_args={ASAN_ADDRESS}")
    programs = ["holdfastd", "holdfast"]
    if os.path.exists(os.path.join(at, "include/holdfast/sqlite.h")):
        programs.append("libholdfast-sqlite.so")
    for command in (["meson", "setup", "build", *options], ["ninja", "-C", "build", *programs]):
        p = subprocess.run(command, cwd=at, env=env, capture_output=True, text=True)
        assert p.returncode == 0, f"release {commit} does not build: {p.stdout[-2000:]}{p.stderr[-2000:]}"
    print(f"     built the release {commit} in {time.monotonic() - began:.0f} s")


def levels_from(first):
    return [known for known in RELEASES if known >= first]


def for_each_release(test, levels=RELEASES):
    """One test for each release; `test` gets its feature level."""
    def bound(level):
        def run():
            test(level)
        run.__name__ = f"{test.__name__}_from_level_{level}"
        return run
    return [bound(level) for level in levels]


def level(node):
    """The cluster's feature level as this node knows it; a server of the first release knows only its own."""
    return int(node.info("members").get("feature_level", 1))


def level_after_upgrade(old):
    """Level 1 is also that of an empty state, so it is not held."""
    return NEW_LEVEL if old == 1 else max(old, AUTOMATIC_LEVEL)


def finalize(nodes):
    """Ends the hold of an upgrade. The nodes are all members of the cluster."""
    succeed("upgrade", "finalize", "--yes", "--server", f"127.0.0.1:{nodes[0].port}")
    wait_for("the new level", lambda: all(level(node) == NEW_LEVEL for node in nodes))


def main(words):
    if not set(words) <= set(map(str, RELEASES)):
        sys.exit(f"usage: releases.py [LEVEL...], where LEVEL is one of {', '.join(map(str, RELEASES))}")
    for wanted in map(int, words) if words else filter(is_available, RELEASES):
        try:
            old_server(wanted)
        except Skip as e:
            print(f"     the release {RELEASES[wanted]} was not built: {e}")


if __name__ == "__main__":
    main(sys.argv[1:])
