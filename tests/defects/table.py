#!/usr/bin/env python3
"""Runs the tests against each seeded defect, and writes the table in tests/defects/results.md.

    tests/defects/table.py [--only WORD] [--seeds N] [--jobs K] [--jepsen] [--part P] [--named] [--commit C]

The woven source (weave.py) is built once, in --dir (build-defects). Each defect of the catalogue is then tested with:

  cases      the scripted case that the catalogue names and the other cases of its group; the failing ones are listed
  simulator  the clusters of seeds 1..N, until --enough of them have failed
  harness    with --jepsen: holdfast-jepsen with the catalogue's arguments, up to --runs runs of 15 s, one at a time

The script fails if none of the three detects a defect, if a defect's own scripted case misses it, or if any of them
fails for the row `nothing`. Each result is saved in DIR/results.json immediately, with a hash of its inputs, so a later
run repeats only what is missing or outdated. --only repeats the matching rows; the table still contains all known
results. --write writes the table without running anything.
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

PAGE = weave.HERE / "results.md"
TEST_SECONDS = 20      # one test
PROGRAM_SECONDS = 300  # one program
SEED_SECONDS = 20      # of processor time
LOAD_SECONDS = 15
NOTHING = "nothing"
# The columns, and the folders besides src on which their programs depend.
PARTS = {
    "cases": ("tests/schedules/", "tests/sim/", "tests/unit/"),
    "sim": ("tests/sim/",),
    "jepsen": ("tests/jepsen/",),
}


def run(cmd, seconds, **env):
    """Returns the exit code and the output. On a timeout, kills the process group and returns None as the code."""
    p = subprocess.Popen(["nice", *map(str, cmd)], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                         stderr=subprocess.STDOUT, text=True, errors="replace", start_new_session=True,
                         env=dict(os.environ, **env))
    try:
        out, _ = p.communicate(timeout=seconds)
        return p.returncode, out
    except subprocess.TimeoutExpired:
        os.killpg(p.pid, signal.SIGKILL)
        return None, p.communicate()[0]


# ---- the three instruments -----------------------------------------------------------------------------------


def run_tests(build, program, **env):
    """Returns the exit code and the tests that ran, as {name: (group, passed)}."""
    path = next(p for p in (build / "tests").rglob(program) if p.is_file())
    code, out = run([path], PROGRAM_SECONDS, CK_FORK="yes", CK_DEFAULT_TIMEOUT=str(TEST_SECONDS),
                    CK_VERBOSITY="verbose", **env)
    tests = {}
    for result, group, name in re.findall(r"^\S+:\d+:([PFE]):([^:]*):(\w+):", out, re.M):
        tests[name] = (group, result == "P" and tests.get(name, (group, True))[1])
    return code, tests


class Groups:
    """Maps each test to its group, which is the unit that runs for a defect. The groups are found by running each
    program once without a defect."""

    def __init__(self, build):
        self.build, self.lock, self.programs = build, threading.Lock(), {}

    def tests_of(self, program):
        with self.lock:
            if program not in self.programs:
                self.programs[program] = run_tests(self.build, program)[1]
            return self.programs[program]

    def named_by(self, d):
        """Returns (program, group) pairs. An empty group means the whole program."""
        groups = {(p, self.tests_of(p).get(name, ("",))[0]) for p, name in cases_of(d)}
        return sorted(groups or {("schedules", "")})


def failing_cases(groups, d):
    """{program: [names of failing tests]}"""
    found = {}
    if d is None:
        for program in sorted({p for o in DEFECTS for p, _ in cases_of(o)}):
            found[program] = [name for name, (_, passes) in groups.tests_of(program).items() if not passes]
        return {program: names for program, names in found.items() if names}
    for program, group in groups.named_by(d):
        only = {"CK_RUN_CASE": group} if group else {}
        code, tests = run_tests(groups.build, program, HOLDFAST_DEFECT=d.id, **only)
        names = [name for name, (_, passes) in tests.items() if not passes]
        if code != 0:
            found.setdefault(program, []).extend(names or ["hangs" if code is None else "dies"])
    return found


def check_named_cases(build, picked, jobs, runs):
    """Returns whether the tests that each defect names pass without it and fail with it."""
    @functools.cache
    def result(program, test, defect):
        return run_tests(build, program, HOLDFAST_DEFECT=defect, HF_TEST_NAME=test)[0]

    def one(d):
        is_tested = cases_of(d) or d.jepsen and harness(build, d, runs)["seconds"]
        problems = [] if is_tested else ["it names no test, and the harness does not detect it"]
        for program, test in cases_of(d):
            if result(program, test, "") != 0:
                problems.append(f"{test} of {program} fails without it")
            elif result(program, test, d.id) == 0:
                problems.append(f"{test} of {program} does not detect it")
        print(f"FAIL {d.id}: {'; '.join(problems)}" if problems else f"ok   {d.id}", flush=True)
        return not problems

    with concurrent.futures.ThreadPoolExecutor(jobs) as pool:
        results = list(pool.map(one, [d for _, d in picked if d]))
    print(f"{sum(results)} passed, {len(results) - sum(results)} failed")
    return bool(results) and all(results)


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
        self.trees = {part: digest(files, ("src/", *folders)) for part, folders in PARTS.items()}

    def read(self):
        return json.loads(self.path.read_text()) if self.path.exists() else {}

    def stamp(self, name, part):
        """Returns a hash of everything on which this cell depends."""
        edits = sorted((e.file, e.old, e.new) for d in DEFECTS for e in d.edits if name in weave.names_in(e.new))
        return hashlib.sha256(repr((self.trees[part], edits)).encode()).hexdigest()[:16]

    def has(self, name, part):
        return self.rows.get(name, {}).get(part, {}).get("stamp") == self.stamp(name, part)

    def get(self, name, part):
        return self.rows.get(name, {}).get(part, {}).get("value")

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


def cases_of(d):
    return [c.split() for c in d.case.split(",") if c.strip()]


def judge(results, name, d):
    """Returns the problem with a row, or None."""
    cases, sim, jepsen = (results.get(name, part) for part in ("cases", "sim", "jepsen"))
    noticed = bool(cases) or bool(sim and sim["failed"]) or bool(jepsen and jepsen["seconds"])
    if d is None:
        return "a test fails without any defect" if noticed else None
    if cases is None and sim is None and not noticed:
        return "not run yet"
    if jepsen and jepsen.get("error"):
        return "the harness could not be run: " + jepsen["error"]
    if not noticed:
        return "no test detects it"
    for program, test in cases_of(d):
        if cases is not None and test not in cases.get(program, []):
            return f"{test} of {program} does not detect it"
    return None


def cell_of_cases(cases, d):
    if cases is None:
        return "?"
    named = {t for p, t in cases_of(d)} if d else set()
    parts = []
    for program, names in sorted(cases.items(), key=lambda p: (p[0] != "schedules", p[0])):
        names = sorted(names, key=lambda n: (n not in named, names.index(n)))
        more = f" and {len(names) - 2} more" if len(names) > 2 else ""
        parts.append(f"{program}: " + ", ".join(n.removeprefix("test_") for n in names[:2]) + more)
    return "; ".join(parts)


def line_of(results, name, d):
    cases, sim, jepsen = (results.get(name, part) for part in ("cases", "sim", "jepsen"))
    clusters = f"{sim['failed']} of {sim['ran']}" if sim else "?"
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
    ap.add_argument("--target", action="append", default=[], help="target to build (default: all)")
    ap.add_argument("--write", action="store_true", help="write the table from the saved results")
    ap.add_argument("--keep-page", action="store_true", help="do not write tests/defects/results.md")
    args = ap.parse_args()
    files = weave.sources(args.commit)
    try:
        woven = weave.weave(files)
    except weave.Misfit as wrong:
        sys.exit(str(wrong))
    tree, build = args.dir / "tree", args.dir / "build"
    args.dir.mkdir(parents=True, exist_ok=True)
    results = Results(args.dir / "results.json", files)
    rows = [(NOTHING, None)] + [(d.id, d) for d in DEFECTS]
    picked = [(n, d) for n, d in rows
              if not args.only or any(w in n or (d and w in d.rules) for w in args.only)]
    if not args.write:
        weave.write(tree, woven)
        weave.build(tree, build, args.target)
        if args.named:
            sys.exit(not check_named_cases(build, picked, args.jobs, args.runs))
        work(args, build, results, picked)
    if not args.keep_page:
        write_page(results)
    wrong = [(n, why) for n, d in picked for why in [judge(results, n, d)] if why]
    for name, why in wrong:
        print(f"{name}: {why}")
    sys.exit(1 if wrong else 0)


def work(args, build, results, picked):
    parts = ["jepsen"] if args.jepsen else [args.part] if args.part else ["cases", "sim"]
    todo = [(n, d) for n, d in picked if (not args.jepsen or d is None or d.jepsen) and
            (args.only or not all(results.has(n, p) for p in parts))]
    began, lock, done, groups = time.monotonic(), threading.Lock(), [0], Groups(build)

    def one(row):
        name, d = row
        for part in parts:
            if results.has(name, part) and not args.only:
                continue
            if part == "cases":
                value = failing_cases(groups, d)
            elif part == "sim":
                value = failing_seeds(build, d, args.seeds, args.enough)
            else:
                value = harness(build, d, args.runs)
            results.put(name, part, value)
        with lock:
            done[0] += 1
            spent = time.monotonic() - began
            print(f"[{done[0]}/{len(todo)}, {spent:.0f} s, {spent / done[0] * (len(todo) - done[0]):.0f} s left] " +
                  line_of(results, name, d), flush=True)

    with concurrent.futures.ThreadPoolExecutor(1 if args.jepsen else args.jobs) as pool:
        for future in [pool.submit(one, row) for row in todo]:
            future.result()


if __name__ == "__main__":
    main()
