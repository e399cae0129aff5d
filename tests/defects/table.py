#!/usr/bin/env python3
"""Runs the tests against each seeded defect, and writes the table in tests/defects/results.md.

    tests/defects/table.py [--named | --part P | --jepsen] [--only WORD] [--seeds N] [--jobs K] [--commit C]

The woven source (weave.py) is built once, in --dir (build-defects). Each defect of the catalogue is then tested with:

  cases      the tests that the catalogue names; each must pass without the defect, and fail with it
  simulator  the clusters of seeds 1..N, until --enough of them have failed
  harness    with --jepsen: holdfast-jepsen with the catalogue's arguments, up to --runs runs of 15 s, one at a time

--named runs the cases, and the harness for a defect that names none; it writes no table. The script fails if nothing
detects a defect, if one of its cases misses it, or if a test fails for the row `nothing`.

Each result is saved in DIR/results.json immediately, with a hash of its inputs, so a later run repeats only what is
missing, outdated or wrong. --only repeats the matching rows; the table still contains all known results. --write
writes the table without running anything.
"""
import argparse
import concurrent.futures
import fcntl
import functools
import hashlib
import json
import os
import pathlib
import re
import signal
import subprocess
import sys
import tempfile
import threading
import time

import weave
from catalogue import DEFECTS

sys.path.insert(0, str(weave.ROOT / "tests/runner"))  # first, because it has a module with the name of this script
import table as suites  # noqa: E402
import tasks  # noqa: E402

PAGE = weave.HERE / "results.md"
TEST_SECONDS = 60      # one test of a C program
PROGRAM_SECONDS = 600  # one program
SEED_SECONDS = 20      # of processor time
LOAD_SECONDS = 15
NOTHING = "nothing"
# Kills a test's process group when this script is killed. Otherwise a test that hangs by its defect would never end.
TIED = ["setpriv", "--pdeathsig", "ALRM", "timeout", "--signal", "KILL", "infinity"]
SIMULATED = ("src/common/", "src/raft/", "src/storage/", "src/machine/", "src/shard/", "src/front/local/")
# The columns, and the folders besides src and include on which their programs depend.
PARTS = {
    "cases": ("tests/schedules/", "tests/sim/", "tests/unit/", "tests/golden/", "tests/cluster/", "tests/clients/",
              "tests/ui/"),
    "sim": ("tests/sim/",),
    "jepsen": ("tests/jepsen/",),
}


def is_simulated(d):
    """Whether the simulator contains any code that the defect changes."""
    return d is None or any(e.file.startswith(SIMULATED) for o in DEFECTS for e in o.edits
                            if d.id in weave.names_in(e.new))


def run(cmd, seconds, **env):
    """Returns the exit code and the output. On a timeout, kills the process group and returns None as the code."""
    p = subprocess.Popen([*TIED, *tasks.namespace(), *map(str, cmd)], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                         stderr=subprocess.STDOUT, text=True, errors="replace", preexec_fn=os.setpgrp,
                         cwd=weave.ROOT, env=dict(os.environ, **env))
    try:
        out, _ = p.communicate(timeout=seconds)
        return p.returncode, out
    except subprocess.TimeoutExpired:
        os.killpg(p.pid, signal.SIGKILL)
        return None, p.communicate()[0]


# ---- the three instruments -----------------------------------------------------------------------------------


def is_suite(program):
    return "/" in program or program == "browser"


class Cases:
    """Runs single tests. Their program is an executable of the build, or a suite of tests/suites.txt on real nodes."""

    def __init__(self, build):
        self.build, self.suites = build, {suite.name: suite for suite in suites.read()}
        self.without_defect = functools.cache(lambda program, test: self.passes(program, test, ""))

    def passes(self, program, test, defect):
        code, out = self.run(program, test, defect)
        is_passed = code == 0 and (defect != "" or not re.search(r"(?m)^skip ", out))
        if not is_passed and defect == "":
            print(*(f"     {line}" for line in out.splitlines()), sep="\n", flush=True)
        return is_passed

    def run(self, program, test, defect):
        if not is_suite(program):
            path = next(p for p in (self.build / "tests").rglob(program) if p.is_file())
            return run([path], PROGRAM_SECONDS, CK_FORK="yes", CK_DEFAULT_TIMEOUT=str(TEST_SECONDS),
                       HF_TEST_NAME=test, HOLDFAST_DEFECT=defect)
        [script] = [word for word in self.suites[program].command if word.endswith(".py")]
        env = tasks.environment(suites.jobs_of(self.suites[program])[0], is_short=False, folder=self.build)
        env["HOLDFAST_DEFECT"] = defect
        return run([sys.executable, weave.ROOT / script, test], PROGRAM_SECONDS, **env)

    def problems(self, d):
        found = []
        for program, test in d.cases:
            if not self.without_defect(program, test):
                found.append(f"{test} of {program} fails or is skipped without it")
            elif self.passes(program, test, d.id):
                found.append(f"{test} of {program} does not detect it")
        return {"problems": found}


def failing_seeds(build, d, seeds, enough):
    """Returns how many seeds ran and failed, the first failing seed, and its message."""
    failed, ran, first, said = 0, 0, None, ""
    for size in [10, 10, 20, 20, 40] + [100] * 1000:
        if ran >= seeds or failed >= enough:
            break
        to = min(ran + size, seeds)
        code, out = run([build / "tests/sim/sim", "--seeds", f"{ran + 1}..{to}", "--jobs", "1", "--timeout",
                         str(SEED_SECONDS)], size * SEED_SECONDS * 3, HOLDFAST_DEFECT=d.id if d else "")
        lines = re.findall(r"^seed (\d+) FAILED:?(.*)$", out, re.M)
        if code not in (0, 1) or (code == 1) != bool(lines):
            raise RuntimeError(f"sim: exit code {code}\n{out[-2000:]}")
        failed += len(lines)
        if lines and first is None:
            first, said = int(lines[0][0]), lines[0][1].strip()
        ran = to
    return {"failed": failed, "ran": ran, "first": first, "said": said[:200]}


def harness(build, d, runs):
    """Returns the first anomaly, if any, and the seconds of load that it took to find it."""
    arguments = d.jepsen if d else "--workload all --faults kill,pause,partition"
    with tempfile.TemporaryDirectory(prefix="holdfast-defects-") as out:
        for seed in range(1, runs + 1):
            code, text = run([build / "tests/jepsen/holdfast-jepsen", "--server", build / "holdfastd",
                              *arguments.split(), "--time", LOAD_SECONDS, "--rate", 800, "--seed", seed, "--out",
                              os.path.join(out, str(seed))], 20 * LOAD_SECONDS, HOLDFAST_DEFECT=d.id if d else "")
            verdict = re.search(r"^verdict: INVALID(?:: (.*))?$", text, re.M)
            if code == 1 and verdict:
                return {"seconds": seed * LOAD_SECONDS, "said": verdict[1] or "", "arguments": arguments}
            if code != 0:
                return {"seconds": 0, "said": "", "arguments": arguments, "error": f"exit code {code}: {text[-400:]}"}
    return {"seconds": 0, "said": "", "arguments": arguments, "ran": runs * LOAD_SECONDS}


# ---- rows ----------------------------------------------------------------------------------------------------


class Results:
    """The known results of each row, stored in a file."""

    def __init__(self, path, files):
        self.path, self.lock = path, threading.Lock()
        self.rows = self.read()
        self.trees = {part: digest(files, ("src/", "include/", *folders)) for part, folders in PARTS.items()}

    def read(self):
        return json.loads(self.path.read_text()) if self.path.exists() else {}

    @functools.cache
    def stamp(self, name, part):
        """Returns a hash of everything on which this cell depends."""
        edits = sorted((e.file, e.old, e.new) for d in DEFECTS for e in d.edits if name in weave.names_in(e.new))
        tests = [(d.case, d.jepsen) for d in DEFECTS if d.id == name]
        return hashlib.sha256(repr((self.trees[part], edits, tests)).encode()).hexdigest()[:16]

    def has(self, name, part):
        return self.rows.get(name, {}).get(part, {}).get("stamp") == self.stamp(name, part)

    def get(self, name, part):
        """An outdated result is not known."""
        return self.rows[name][part]["value"] if self.has(name, part) else None

    def put(self, name, part, value):
        with self.lock, open(self.path.with_suffix(".lock"), "w") as other:
            fcntl.flock(other, fcntl.LOCK_EX)  # a run with --jepsen may write at the same time
            self.rows = self.read()
            self.rows.setdefault(name, {})[part] = {"stamp": self.stamp(name, part), "value": value}
            temporary = self.path.with_suffix(".tmp")
            temporary.write_text(json.dumps(self.rows, indent=1))
            temporary.replace(self.path)


def digest(files, folders):
    h = hashlib.sha256()
    for path in sorted(files):
        if path.startswith(folders):
            h.update(path.encode() + b"\0" + files[path] + b"\0")
    return h.hexdigest()


def judge(results, name, d):
    """Returns the problem with a row, or None."""
    cases, sim, jepsen = (results.get(name, part) for part in ("cases", "sim", "jepsen"))
    if cases and cases["problems"]:
        return "; ".join(cases["problems"])
    noticed = bool(cases) or bool(sim and sim["failed"]) or bool(jepsen and jepsen["seconds"])
    if jepsen and jepsen.get("error"):
        return "the harness could not be run: " + jepsen["error"]
    if d is None:
        return "a test fails without any defect" if noticed else None
    return None if noticed else "no test detects it, or none has run"


def cell_of_cases(cases, d):
    if not d or not d.cases:
        return ""
    if cases is None:
        return "?"
    return "; ".join(cases["problems"] or [f"{p}: {test.removeprefix('test_')}" for p, test in d.cases])


def line_of(results, name, d):
    cases, sim, jepsen = (results.get(name, part) for part in ("cases", "sim", "jepsen"))
    clusters = f"{sim['failed']} of {sim['ran']}" if sim else "?" * is_simulated(d)
    load = ""
    if jepsen:
        said = f"{jepsen['said'].replace('|', '/')}, {jepsen['seconds']} s"
        load = said if jepsen["seconds"] else f"not in {jepsen.get('ran', 0)} s"
    elif d and d.jepsen:
        load = "?"
    what = d.broken if d else "nothing (all switches off)"
    return f"| `{name}` | {what} | {' '.join(d.rules) if d else ''} | {cell_of_cases(cases, d)} | {clusters} | {load} |"


def summary(lines):
    """Returns how many defects each kind of test detects, out of those that it was run against."""
    cells = [[cell.strip() for cell in line.split("|")[1:-1]] for line in lines]
    cases, sim, load = ([row[column] for row in cells if row[column] not in ("", "?")] for column in (3, 4, 5))
    whole = sum("schedules: " in cell for cell in cases)
    return (f"{len(lines)} defects. Scripted cases detect {len(cases)} of {len(lines)}, {whole} of them in simulated "
            f"clusters; random clusters {sum(not cell.startswith('0 of') for cell in sim)} of {len(sim)}; the "
            f"fault harness {sum(not cell.startswith('not in') for cell in load)} of {len(load)}.")


def table(results, page):
    """Returns the table. A cell without a known result keeps its value from the page."""
    old = {m[1]: m[0] for m in re.finditer(r"^\| `([a-z0-9-]+)` \|.*$", page, re.M)}

    def line(name, d):
        new = line_of(results, name, d)
        cells = zip(new.split("|"), old.get(name, new).split("|"))
        return "|".join(before if cell == " ? " else cell for cell, before in cells)
    head = ["| `HOLDFAST_DEFECT=` | Defect | Rule | Scripted cases | Simulated clusters | Fault harness |",
            "| --- | --- | --- | --- | --- | --- |", line(NOTHING, None)]
    lines = [line(d.id, d) for d in DEFECTS]
    return "\n".join([summary(lines), "", *head, *lines])


def write_page(results):
    text = PAGE.read_text()
    new, n = re.subn(r"(<!-- defects -->\n).*?(<!-- end -->)",
                     lambda m: m[1] + table(results, text) + "\n" + m[2], text,
                     flags=re.S)
    if n != 1:
        sys.exit(f"{PAGE} lacks the markers for the table")
    PAGE.write_text(new)


def main():
    ap = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    ap.add_argument("--only", action="append", default=[], metavar="WORD", help="select rows by id or rule")
    ap.add_argument("--seeds", type=int, default=100)
    ap.add_argument("--enough", type=int, default=2)
    ap.add_argument("--jobs", type=int, default=2)
    ap.add_argument("--jepsen", action="store_true", help="run the fault harness instead of the other tests")
    ap.add_argument("--runs", type=int, default=3)
    ap.add_argument("--part", choices=["cases", "sim"], help="run only this column")
    ap.add_argument("--named", action="store_true", help="run only the tests that each defect names; write no table")
    ap.add_argument("--commit", metavar="C", help="weave this commit instead of the working copy")
    ap.add_argument("--dir", type=pathlib.Path, default=weave.ROOT / "build-defects")
    ap.add_argument("--build-only", action="store_true", help="build what the selected rows need, and run nothing")
    ap.add_argument("--write", action="store_true", help="write the table from the saved results")
    ap.add_argument("--keep-page", action="store_true", help="do not write tests/defects/results.md")
    args = ap.parse_args()
    files = weave.sources(args.commit)
    try:
        woven = weave.weave(files)
    except weave.Misfit as wrong:
        sys.exit(str(wrong))
    tree, build = args.dir.resolve() / "tree", args.dir.resolve() / "build"
    args.dir.mkdir(parents=True, exist_ok=True)
    results = Results(args.dir / "results.json", files)
    rows = [(NOTHING, None)] + [(d.id, d) for d in DEFECTS]
    picked = [(n, d) for n, d in rows
              if not args.only or any(w in n or (d and w in d.rules) for w in args.only)]
    if not args.write:
        todo = [(n, d, parts_for(args, d)) for n, d in picked]
        weave.write(tree, woven)
        weave.build(tree, build, lambda: targets_for(build, todo))
        if args.build_only:
            return
        work(args, build, results, todo)
    if not args.keep_page and not args.named:
        write_page(results)
    judged = [(n, judge(results, n, d)) for n, d in picked if d or not args.named]
    wrong = [f"FAIL {name}: {why}" for name, why in judged if why]
    print(*wrong, f"{len(judged) - len(wrong)} passed, {len(wrong)} failed", sep="\n")
    sys.exit(1 if wrong or not judged else 0)


def parts_for(args, d):
    cases = ["cases"] if d and d.cases else []
    if args.jepsen:
        return ["jepsen"] if d is None or d.jepsen else []
    if args.named:
        return cases or (["jepsen"] if d and d.jepsen else [])
    return [part for part in (*cases, *["sim"] * is_simulated(d)) if args.part in (None, part)]


def targets_for(build, todo):
    """Linking all tests would take longer than a few rows."""
    files = [os.path.relpath(target["filename"][0], build)
             for target in json.loads((build / "meson-info/intro-targets.json").read_text())]
    programs = {program for _, d, parts in todo if "cases" in parts for program, _ in d.cases}
    programs |= {{"sim": "sim", "jepsen": "holdfast-jepsen"}.get(part) for _, _, parts in todo for part in parts}
    has_nodes = any(program and (is_suite(program) or program == "holdfast-jepsen") for program in programs)
    return [file for file in files if os.path.basename(file) in programs] + (tasks.SERVERS + tasks.SHIMS) * has_nodes


def work(args, build, results, rows):
    def is_due(name, d, part):
        return args.only or not results.has(name, part) or part != "sim" and judge(results, name, d)

    todo = [(n, d, due) for n, d, parts in rows if (due := [part for part in parts if is_due(n, d, part)])]
    began, lock, done, cases = time.monotonic(), threading.Lock(), [0], Cases(build)
    instruments = {"cases": cases.problems, "sim": lambda d: failing_seeds(build, d, args.seeds, args.enough),
                   "jepsen": lambda d: harness(build, d, args.runs)}

    def one(name, d, parts):
        for part in parts:
            results.put(name, part, instruments[part](d))
        with lock:
            done[0] += 1
            print(f"[{done[0]}/{len(todo)}] {time.monotonic() - began:.0f} s {line_of(results, name, d)}", flush=True)
            if args.named and (why := judge(results, name, d)):  # tests/run keeps it even after an interruption
                print(f"FAIL {name}: {why}", flush=True)

    with concurrent.futures.ThreadPoolExecutor(1 if args.jepsen else args.jobs) as pool:
        for future in [pool.submit(one, *row) for row in todo]:
            future.result()


if __name__ == "__main__":
    main()
