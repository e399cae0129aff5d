#!/usr/bin/env python3
"""Scripts behave exactly as in the last release, at feature level 4 and from level 5 on: the same replies, steps and
allocations. lua_trace.c is linked with the libraries of both builds, and runs the same random programs in each.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_script_traces.py [--seed=N] [part of a test's name ...]"""
import functools
import json
import os
import random
import resource
import shlex
import subprocess
import sys
import tempfile

import lua_programs
from harness import HOLDFASTD, Cluster, Skip, only_in_full, run_tests
from lua_scripts import reply_or_error
from releases import old_server

SEED = next((int(a.removeprefix("--seed=")) for a in sys.argv if a.startswith("--seed=")), 1)
ROUNDS = 40 if os.environ.get("HOLDFAST_LONG") else 1
STEPS, MEMORY = 2000000, 16 << 20
SCRATCH = tempfile.TemporaryDirectory(prefix="holdfast-traces-")


@functools.cache
def tracer(server):
    """Builds lua_trace.c with the commands that have built this server."""
    build = os.path.dirname(os.path.abspath(server))
    if not os.path.exists(os.path.join(build, "build.ninja")):
        raise Skip(f"{server} is not in a build directory")
    program = os.path.join(tempfile.mkdtemp(dir=SCRATCH.name), "lua_trace")
    with open(os.path.join(build, "compile_commands.json"), encoding="utf-8") as f:
        compiler = shlex.split(next(c["command"] for c in json.load(f) if c["file"].endswith("script/probe.c")))
    source = os.path.join(os.path.dirname(os.path.abspath(__file__)), "lua_trace.c")
    subprocess.run([*compiler[:compiler.index("-MD")], "-c", source, "-o", program + ".o"], cwd=build, check=True)
    commands = subprocess.run(["ninja", "-t", "commands", "holdfastd"], cwd=build, check=True, capture_output=True)
    linker = [word for word in shlex.split(commands.stdout.decode().splitlines()[-1]) if not word.endswith(".o")]
    at = linker.index("-o")
    linker[at:at + 2] = ["-o", program, program + ".o", "-Wl,--wrap=script_heap_change"]
    subprocess.run(linker, cwd=build, check=True)
    return program


def trace(server, runs):
    """A line for each run. A run is (text, is_legacy, is_library, steps)."""
    data = b"".join(b"%d %d %d %d %d\n%s" % (is_legacy, is_library, steps, MEMORY, len(text), text.encode())
                    for text, is_legacy, is_library, steps in runs)
    p = subprocess.run([tracer(server)], input=data, capture_output=True, timeout=120)
    lines = p.stdout.decode().splitlines()
    assert p.returncode == 0 and len(lines) == len(runs), (p.stderr, runs[len(lines):][:1])
    return lines


def compare(runs):
    """Returns the lines of this build."""
    only_in_full()
    lines = trace(HOLDFASTD, runs)
    for run, expected, line in zip(runs, trace(old_server(), runs), lines):
        assert expected == line, f"seed {SEED}:\n{run[0]}\n{run[1:]}\nlast:  {expected}\nnow:   {line}"
        assert "Error compiling" not in line, f"{run[0]}\n{line}"
    return lines


def at_both_levels(texts, is_library=False, steps=STEPS):
    return [(text, is_legacy, is_library, steps) for text in texts for is_legacy in (False, True)]


def compare_random(generate, n, is_library=False):
    rng = random.Random(SEED)
    for _ in range(ROUNDS):
        lines = compare(at_both_levels([generate(rng) for _ in range(n)], is_library))
        assert sum(line.split()[3] == "ok" for line in lines) > n, "most programs must run to their end"


def any_program(rng):
    return rng.choice((lua_programs.patterns, lua_programs.libraries, lua_programs.instructions))(rng)


def test_patterns():
    compare(at_both_levels([lua_programs.classes()]))
    compare_random(lua_programs.patterns, 200)
    compare_random(lua_programs.repeated_search, 100)


def test_libraries():
    compare_random(lua_programs.libraries, 200)
    compare_random(lua_programs.registration, 50, is_library=True)


def test_instructions_and_metamethods():
    compare_random(lua_programs.instructions, 300)


def test_limits_of_depth():
    compare(at_both_levels(lua_programs.DEPTHS))


def test_limit_of_steps():
    rng = random.Random(SEED)
    for _ in range(ROUNDS):
        runs = at_both_levels(any_program(rng) for _ in range(50))
        needed = [min(int(line.split()[0]), STEPS) for line in compare(runs)]
        lines = compare([(*run[:3], steps) for run, n in zip(runs, needed)
                         for steps in (n, n - 1, *(rng.randint(1, max(1, n - 8000)) for _ in range(3)))])
        assert 0 < sum("script-steps" in line for line in lines) < len(lines)


def test_limit_of_memory():
    rng, lines = random.Random(SEED), []
    for _ in range(ROUNDS):
        texts = [lua_programs.hoarding(rng, MEMORY) + any_program(rng) for _ in range(20)]
        lines += compare(at_both_levels(texts, steps=3 * STEPS))
    assert 0 < sum("bytes of memory" in line for line in lines) < len(lines), "only some programs must reach the limit"


FAILING_INDEX = "error(setmetatable({}, {__index = function() %s end}))"
ENDLESS = "function() while true do end end"
# Each of these ends or blocks a node of release 0.3.0. Parts of the replies follow: as a script, and as a library.
HOSTILE = [
    (FAILING_INDEX % "error('again')", "unknown error", "unknown error"),
    (FAILING_INDEX % "redis.call('PING') error()", "unknown error", "unknown error"),
    (FAILING_INDEX % "local s = string.rep('a', 1e5) while true do s:find('a') end", "steps", "steps"),
    (FAILING_INDEX % "local s = 'x' while true do s = s .. s end", "the script was ended", None),
    (f"xpcall({ENDLESS}, {ENDLESS})", "steps", None),
    (f"while true do coroutine.resume(coroutine.create(function() xpcall({ENDLESS}, {ENDLESS}) end)) end",
     "steps", None),
    # The comparisons use up the steps between two checks, so that the coroutine's stack cannot grow.
    ("local co, s = coroutine.create(function() end), string.rep(string.rep('x', 1000), 800) "
     "collectgarbage('stop') unpack({}, 1, 1000) "
     "local function f(...) for i = 1, 100 do local _ = s < s end coroutine.resume(co, ...) end f(unpack({}, 1, 100))",
     "steps", None),
    ("cjson.encode_sparse_array(false, 0/0) return cjson.encode{[2^31 - 1] = 1}", "bytes of memory", None),
    ("return bit.tohex(255, (struct.unpack('>d', '\\127\\248\\0\\0\\128\\0\\0\\0')))", "000000FF", None),
]


def test_hostile_scripts_get_an_error():
    for text, *replies in HOSTILE:
        for is_library, reply in enumerate(replies):
            if reply:
                lines = trace(HOLDFASTD, at_both_levels([text, "error('next')"], is_library))
                assert all(reply in line for line in lines[:2]), (text, lines)
                assert all("next" in line for line in lines[2:]), (text, lines)


def test_node_survives_abandoned_runs_and_lack_of_address_space():
    with Cluster(1) as c:
        node = c.nodes[0]
        conn = node.conn()
        assert "unknown error (what it had written was undone)" in reply_or_error(
            conn, ("EVAL", "redis.call('SET', 'k', 1) " + HOSTILE[0][0], 0))
        assert conn.call("GET", "k") is None
        assert "unknown error" in reply_or_error(conn, ("FUNCTION", "LOAD", "#!lua name=x\n" + HOSTILE[1][0]))
        with open(f"/proc/{node.proc.pid}/statm", encoding="ascii") as f:
            used = int(f.read().split()[0]) * resource.getpagesize()
        hard = resource.prlimit(node.proc.pid, resource.RLIMIT_AS)[1]
        before = resource.prlimit(node.proc.pid, resource.RLIMIT_AS, (used + (2 << 30), hard))
        assert "OOM this node has no address space" in reply_or_error(conn, ("EVAL_RO", "return 1", 0))
        resource.prlimit(node.proc.pid, resource.RLIMIT_AS, before)
        assert conn.call("EVAL_RO", "return 1", 0) == 1


if __name__ == "__main__":
    run_tests([v for k, v in list(globals().items()) if k.startswith("test_")])
