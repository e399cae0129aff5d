#!/usr/bin/env python3
"""The runner itself, in a small project whose suites only print results: what it runs, what it counts, and when it
fails. Run: tests/runner/test_runner.py [part of a test's name ...]"""
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

TOP = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(TOP / "tests/cluster"))
from harness import Skip, run_tests, wait_for  # noqa: E402
from scheduler import Task, may_start  # noqa: E402

PYTHON_SUITE = """
from harness import Skip, run_tests
def test_good(): pass
def test_absent(): raise Skip("no such program")
run_tests([test_good, test_absent], programs=())
"""
MESON = """project('p')
foreach name, status : {'good': 0, 'bad': 1, 'absent': 77}
  made = custom_target(name, output: name, command: ['touch', '@OUTPUT@'])
  test(name, find_program('sh'), args: ['-c', 'echo the reason; exit @0@'.format(status)], depends: made)
endforeach
"""
OPTIONS = "".join(f"option('{name}', type: 'boolean')\n" for name in ("crash_points", "slow_asserts"))
PASSES = "echo '1 passed, 0 failed'"


def row(name, command, tiers="none - - -", costs="1 1", needs="-"):
    return f"{name} {tiers} {costs} {needs} | {command}"


def recording(name, tiers, costs="1 1", needs="-"):
    """A suite that records its run in the file build-ran, and fails while the file build-NAME exists."""
    return row(name, f'''sh -c "echo {name} >>build-ran; test ! -e build-{name} && {PASSES}"''', tiers, costs, needs)


class Project:
    """A clone with a copy of the runner, and with these rows in its table."""

    def __init__(self, *rows):
        self.folder = tempfile.TemporaryDirectory()
        self.top = Path(self.folder.name)
        shutil.copytree(TOP / "tests/runner", self.top / "tests/runner", ignore=shutil.ignore_patterns("test_*", "__*"))
        for path in (".ci/run", "tests/run"):
            self.write(path, "")
            shutil.copy(TOP / path, self.top / path)
        self.write(".gitignore", "build-*\n__pycache__\n")
        self.write("deploy/packages.sh", "check_system() { true; }; install_packages() { true; }")
        self.write(".ci/expected-skips", "# a comment\nexpected/test_absent\n")
        self.write("suite.py", PYTHON_SUITE)
        self.write("tests/suites.txt", "\n".join(rows))
        self.git("init")
        self.commit()

    def write(self, path, text):
        (self.top / path).parent.mkdir(parents=True, exist_ok=True)
        (self.top / path).write_text(text)

    def git(self, *words):
        return subprocess.run(["git", "-c", "user.name=test", "-c", "user.email=test@example.org", *words],
                              cwd=self.top, check=True, capture_output=True, text=True).stdout

    def commit(self):
        self.git("add", "--all")
        self.git("commit", "--message", "change")

    def start(self, *words, program="tests/run"):
        return subprocess.Popen([self.top / program, *words], text=True, stdout=subprocess.PIPE,
                                stderr=subprocess.STDOUT, env={**os.environ, "PYTHONPATH": str(TOP / "tests/cluster")})

    def run(self, *words, program="tests/run"):
        """Returns the status and the last line. self.lines has all lines, and self.ran what has recorded its run."""
        self.write("build-ran", "")
        process = self.start(*words, program=program)
        self.lines = process.communicate()[0].splitlines()
        self.ran = sorted((self.top / "build-ran").read_text().split())
        if any(line.startswith("skipped namespaces") for line in self.lines):
            raise Skip("no network namespace can be made here")
        return process.returncode, self.lines[-1]


def test_skips_are_listed_and_counted():
    p = Project(row("a", "suite.py"), row("b", "suite.py"))
    assert p.run() == (0, "2 passed, 0 failed, 2 skipped"), p.lines
    assert sorted(p.lines[-3:-1]) == [f"skipped {name}/test_absent: no such program" for name in "ab"], p.lines


def test_ci_fails_on_a_skip_that_it_does_not_expect():
    later = row("later", "echo 'skip test_old: runs only in ./tests/run full'", "- none - -")
    p = Project(row("expected", "suite.py"), later)
    assert p.run(program=".ci/run") == (0, "1 passed, 0 failed, 2 skipped"), p.lines
    p = Project(row("other", "suite.py"), later)
    assert p.run(program=".ci/run") == (1, "1 passed, 1 failed, 1 skipped"), p.lines
    assert p.lines[-2].startswith("FAIL other/test_absent was skipped unexpectedly"), p.lines


def test_a_suite_without_a_result_fails():
    p = Project(row("a", "true"), row("b", "echo '0 passed, 0 failed'"), row("c", "suite.py good misspelled"),
                row("d", f'''sh -c "{PASSES}; exit 1"'''), row("e", "no-such-program"))
    assert p.run() == (1, "2 passed, 5 failed, 0 skipped"), p.lines
    assert p.run("misspelled") == (1, "tests/run: no suite matches misspelled (see --list and --help)"), p.lines


def test_a_test_file_without_a_row_fails():
    p = Project(row("a", PASSES))
    p.write("tests/cluster/test_new.py", "")
    assert p.run() == (1, "1 passed, 1 failed, 0 skipped"), p.lines
    assert "tests/cluster/test_new.py has no row" in p.lines[-2], p.lines


def test_tests_of_meson():
    p = Project(*(f"unit/{name} checked - - - 1 1 -" for name in ("good", "bad", "absent")))
    p.write("meson.build", MESON)
    p.write("meson_options.txt", OPTIONS)
    assert p.run("good") == (0, "1 passed, 0 failed, 0 skipped"), p.lines
    assert [(p.top / "build-checked" / name).exists() for name in ("good", "bad")] == [True, False]
    assert p.run() == (1, "1 passed, 1 failed, 1 skipped"), p.lines
    assert "skipped unit/absent/all: the reason" in p.lines, p.lines
    p.write("tests/suites.txt", "unit/good checked - - - 1 1 -")
    assert p.run() == (1, "1 passed, 2 failed, 0 skipped"), p.lines
    p.write("meson.build", "broken")
    assert p.run() == (1, "0 passed, 2 failed, 0 skipped"), p.lines


def test_a_suite_has_a_network_of_its_own():
    p = Project(row("a", "sh -c 'readlink /proc/self/ns/net; ip -brief link show up'"))
    p.run()
    [network] = [line for line in p.lines if line.startswith("net:")]
    assert network != os.readlink("/proc/self/ns/net")
    assert [line.split()[0] for line in p.lines if ",UP," in line] == ["lo"], p.lines


def test_tiers_names_and_failures_select_suites():
    p = Project(recording("a", "none - - -"), recording("b", "- none - -"), recording("c", "- - none -"),
                recording("d", "- - - none"), recording("e", "- - - -"))
    for words, ran in (("", "a"), ("rest", "b"), ("ci", "ab"), ("full", "abc"), ("long", "abcd"), ("e a", "ae"),
                       ("full c --again", "c")):
        assert p.run(*words.split())[0] == 0 and p.ran == list(ran), (words, p.lines)
    p.write("build-b", "")
    assert p.run("ci") == (1, "1 passed, 1 failed, 0 skipped"), p.lines
    assert p.run("--failed")[0] == 1 and p.ran == ["b"], p.lines


def test_a_full_run_continues_and_records_its_commit():
    p = Project(recording("a", "none - - -", costs="9 1"), recording("b", "- - none -"),
                row("waits", f'''sh -c "while test -e build-hold; do sleep 0.05; done; {PASSES}"''', "- none - -"))
    last_full = p.top / ".ci/last-full"
    p.write("build-hold", "")
    with p.start("full", "a", "waits") as process:
        next(line for line in process.stdout if line.startswith("ok   a "))
        wait_for("the record of the first suite", (p.top / "build-runner/passed-full.json").exists)
        process.terminate()
    (p.top / "build-hold").unlink()
    p.write("build-b", "")
    assert p.run("full") == (1, "2 passed, 1 failed, 0 skipped") and p.ran == ["b"], p.lines
    assert not last_full.exists()
    (p.top / "build-b").unlink()
    assert p.run("full") == (0, "3 passed, 0 failed, 0 skipped") and p.ran == ["b"], p.lines
    assert last_full.read_text() == p.git("rev-parse", "HEAD")
    last_full.unlink()
    p.write("uncommitted", "")
    assert p.run("full")[0] == 0 and p.ran == ["a", "b"] and not last_full.exists(), p.lines


def test_a_range_runs_in_parts_and_continues():
    command = f'''sh -c "echo $0 >>build-ran; test ! -e build-$0 && {PASSES}" 1..8/3'''
    p = Project(row("seeds/*", command, "- - - none"))
    p.write("build-4..6", "")
    assert p.run("long") == (1, "2 passed, 1 failed, 0 skipped") and p.ran == ["1..3", "4..6", "7..8"], p.lines
    (p.top / "build-4..6").unlink()
    assert p.run("long") == (0, "3 passed, 0 failed, 0 skipped") and p.ran == ["4..6"], p.lines


def test_an_unexpected_skip_prevents_the_record_of_a_full_run():
    for name, is_recorded in (("expected", True), ("other", False)):
        p = Project(row(name, "suite.py"))
        assert p.run("full")[0] == 0 and (p.top / ".ci/last-full").exists() == is_recorded, p.lines


def test_ci_adds_the_latest_changed_suites_within_its_budget():
    p = Project(recording("always", "- none - -"),
                *(recording(name, "- - none -", "80 80", f"files/{name}") for name in "abcd"))
    p.write(".ci/last-full", p.git("rev-parse", "HEAD"))
    assert p.run("rest")[0] == 0 and p.ran == ["always"], p.lines
    for name in "cab":
        p.write(f"files/{name}", "")
        p.commit()
    assert p.run("rest")[0] == 0 and p.ran == ["a", "always", "b"], p.lines


def test_costs_are_written_into_the_table():
    rows = ["a    none  -  -  -  700  600  -  | " + PASSES, "b    -  -  -  -    9    9  -  | " + PASSES]
    p = Project(*rows)
    assert p.run("--write-costs")[0] == 0, p.lines
    first, second = (p.top / "tests/suites.txt").read_text().split("\n")
    assert second == rows[1] and len(first) == len(rows[0]) and all(int(n) < 600 for n in first.split()[5:7]), first


def test_the_expected_load_limits_what_starts():
    def task(load, is_batch=False, is_alone=False):
        return Task("", None, 100, 100 * load, is_batch, is_alone=is_alone)

    assert may_start(task(0.5), [task(0.5), task(0.5), task(2, True)], cores=2)
    assert not may_start(task(0.5), [task(0.5)] * 3, cores=2)
    assert may_start(task(2, True), [task(0.5)] * 3, cores=2)
    assert not may_start(task(1, True), [task(0.5), task(2, True)], cores=2)
    assert not may_start(task(0, is_alone=True), [task(0)], cores=2)
    assert not may_start(task(0), [task(0, is_alone=True)], cores=2)


if __name__ == "__main__":
    run_tests([v for k, v in sorted(globals().items()) if k.startswith("test_")], programs=())
