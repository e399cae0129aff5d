#!/usr/bin/env python3
"""The programs of the last release, for the tests of the rolling upgrade. Run as a program, this builds them from the
repository's history. Earlier releases are not built: tests/stored has their data."""
import fcntl
import os
import shutil
import subprocess
import time

from harness import Skip, server_contains, wait_for
from tool_runs import succeed

TOP = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
LAST_COMMIT, LAST_LEVEL = "cc515d99", 8  # 0.6.0
NEW_LEVEL = 9
HAS_ASAN = server_contains(b"__asan_init")
# Scripts can observe the address of Lua's memory, which AddressSanitizer moves (src/machine/script/memory.c).
# Nodes with different addresses refuse each other, so every cluster of mixed releases needs this.
ASAN_ADDRESS = "-DFIXED_ADDRESS=0x200000000000"
# For a test that tolerates no failed command.
PATIENT = ["--no-leader-disconnect", "0", "--no-leader-timeout", "15000"]
# A busy machine must not cause an election. A stop waits twice as long for its successor, and is limited to 10 s.
ELECTION_TIMEOUT_MS = 4000


def old_server(*, is_optimized=False):
    """The holdfastd of the last release, which is built once. is_optimized: as a release build."""
    suffix = "-release" * is_optimized + "-beside-asan" * HAS_ASAN
    at = os.path.join(TOP, "build-earlier", LAST_COMMIT + suffix)
    server = os.path.join(at, "build", "holdfastd")
    os.makedirs(os.path.dirname(at), exist_ok=True)
    with open(f"{at}.lock", "w", encoding="ascii") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # another suite may be building it
        if not all(os.access(program, os.X_OK) for program in (server, server[:-1])):
            build(LAST_COMMIT, at, 3 if is_optimized else 0)  # CI builds it with an empty cache
    return server


def old_tool():
    """The program holdfast of the same release."""
    return old_server()[:-1]


def old_library():
    """The SQLite extension of the same release."""
    return os.path.join(os.path.dirname(old_server()), "libholdfast-sqlite.so")


def build(commit, at, optimization):
    git = ["git", "-C", TOP]
    try:
        found = subprocess.run([*git, "cat-file", "-e", commit + "^{commit}"], capture_output=True).returncode
    except FileNotFoundError:
        raise Skip("git is not installed, so the last release cannot be built") from None
    if found != 0:
        raise Skip("the history of this repository does not reach back to the last release "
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
    if HAS_ASAN:
        options.append(f"-Dc_args={ASAN_ADDRESS}")
    programs = ["holdfastd", "holdfast", "libholdfast-sqlite.so"]
    for command in (["meson", "setup", "build", *options], ["ninja", "-C", "build", *programs]):
        p = subprocess.run(command, cwd=at, env=env, capture_output=True, text=True)
        assert p.returncode == 0, f"release {commit} does not build: {p.stdout[-2000:]}{p.stderr[-2000:]}"
    print(f"     built the release {commit} in {time.monotonic() - began:.0f} s")


def level(node):
    """The cluster's feature level as this node knows it."""
    return int(node.info("members")["feature_level"])


def finalize(nodes):
    """Ends the hold of an upgrade. The nodes are all members of the cluster."""
    succeed("upgrade", "finalize", "--yes", "--server", f"127.0.0.1:{nodes[0].port}")
    wait_for("the new level", lambda: all(level(node) == NEW_LEVEL for node in nodes))


if __name__ == "__main__":
    try:
        old_server()
    except Skip as e:
        print(f"     the release {LAST_COMMIT} was not built: {e}")
