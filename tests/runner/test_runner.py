#!/usr/bin/env python3
"""The runner itself, in a small project whose suites only print results: what it runs, what it counts, and when it
fails. Run: tests/runner/test_runner.py [part of a test's name ...]"""
import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

TOP = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(TOP / "tests/cluster"))
from harness import Skip, run_tests, wait_for  # noqa: E402
from scheduler import Task, may_start  # noqa: E402
from tasks import namespace  # noqa: E402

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
# It installs nothing, and fails unless the file build-online exists.
MICROMAMBA = "#!/bin/sh\ntest -e build-online\n"
CATALOGUE = """
from defects import DEFECTS, defect
defect("a", "R1", "", case="schedules r1, cluster/named test_a")
"""
DEFECTS_TABLE = """
import os, sys
assert "--named" in sys.argv
assert "--build-only" in sys.argv or not {"HF_TEST_IO_THREADS", "HOLDFAST_LONG"} & os.environ.keys()
print("build" if "--build-only" in sys.argv else "defects", file=open("build-ran", "a"))
print("7 passed, 0 failed")
"""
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
        self.write("bin/micromamba", MICROMAMBA)
        (self.top / "bin/micromamba").chmod(0o755)
        self.env = {**os.environ, "PYTHONPATH": str(TOP / "tests/cluster"),
                    "PATH": f"{self.top / 'bin'}:{os.environ['PATH']}"}
        self.last_full = self.top / ".ci/last-full"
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
                                stderr=subprocess.STDOUT, env=self.env)

    def run(self, *words, program="tests/run"):
        """Returns the status and the last line. self.lines has all lines, and self.ran what has recorded its run."""
        self.write("build-ran", "")
        process = self.start(*words, program=program)
        self.lines = process.communicate()[0].splitlines()
        self.ran = sorted((self.top / "build-ran").read_text().split())
        if not namespace():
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
    assert p.lines[-2].startswith("FAIL other: test_absent was skipped unexpectedly"), p.lines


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
    p.write("build-hold", "")
    with p.start("full", "a", "waits") as process:
        next(line for line in process.stdout if line.startswith("ok   a "))
        wait_for("the start of the second suite", (p.top / "build-runner/logs/waits.log").exists)
        process.terminate()
    (p.top / "build-hold").unlink()
    assert p.run("full", "b") == (0, "1 passed, 0 failed, 0 skipped") and not p.last_full.exists(), p.lines
    assert p.run("full") == (0, "3 passed, 0 failed, 0 skipped") and p.ran == [], p.lines
    assert p.last_full.read_text() == p.git("rev-parse", "HEAD")
    p.last_full.unlink()
    p.write("uncommitted", "")
    assert p.run("full")[0] == 0 and p.ran == ["a", "b"] and not p.last_full.exists(), p.lines


def test_a_repetition_does_not_undo_a_failure():
    p = Project(recording("a", "none - - -"), recording("b", "- - none -"))
    p.write("build-b", "")
    for _ in range(2):
        assert p.run("full") == (1, "1 passed, 1 failed, 0 skipped"), p.lines
    (p.top / "build-b").unlink()
    for words, ran in (("--failed", "b"), ("full", ""), ("full --again", "ab"), ("full b", ""), ("long", "ab")):
        assert p.run(*words.split())[0] == 1 and p.ran == list(ran) and not p.last_full.exists(), (words, p.lines)
        log = re.fullmatch(r"FAIL b, in an earlier run \((.*)\): exit status 1", p.lines[-2])[1]
        assert "passed" not in Path(log).read_text()
    p.write("change", "")
    assert p.run("full") == (0, "2 passed, 0 failed, 0 skipped"), p.lines
    (p.top / "change").unlink()
    assert p.run("full") == (1, "2 passed, 1 failed, 0 skipped") and not p.last_full.exists(), p.lines
    assert p.run("full", "--forget-failures") == (0, "2 passed, 0 failed, 0 skipped") and p.last_full.exists(), p.lines
    p.write("build-b", "")
    assert p.run("full", "--again")[0] == 1, p.lines
    assert p.run("full", "--forget-failures")[0] == 1 and p.ran == ["b"], p.lines


def test_a_test_that_fails_before_an_interruption_is_kept():
    p = Project(row("a", f'''sh -c "test -e build-ran || {{ echo FAIL test_x: wrong; sleep 600; }}; {PASSES}"'''))
    log = p.top / "build-runner/logs/a.log"
    with p.start("full") as process:
        wait_for("the failure", lambda: log.exists() and log.read_text())
        process.terminate()
        process.communicate()
    assert p.run("full") == (1, "1 passed, 1 failed, 0 skipped") and p.lines[-2].endswith("test_x: wrong"), p.lines


def test_a_range_runs_in_parts_and_continues():
    command = f'''sh -c "echo $0 >>build-ran; test ! -e build-$0 && {PASSES}" 1..8/3'''
    p = Project(row("seeds/*", command, "- - - none"))
    p.write("build-4..6", "")
    assert p.run("long") == (1, "2 passed, 1 failed, 0 skipped") and p.ran == ["1..3", "4..6", "7..8"], p.lines
    (p.top / "build-4..6").unlink()
    assert p.run("long") == (1, "3 passed, 1 failed, 0 skipped") and p.ran == ["4..6"], p.lines


def test_full_and_long_fail_on_an_unexpected_skip():
    p = Project(row("expected", "suite.py"))
    assert p.run("full") == (0, "1 passed, 0 failed, 1 skipped") and p.last_full.exists(), p.lines
    for tier, reason in (("full", "runs only in ./tests/run full"), ("long", "no such program")):
        p = Project(row("a", f'''sh -c "test -e build-program || echo skip test_x: {reason}; {PASSES}"'''))
        assert p.run(tier) == (1, "1 passed, 1 failed, 0 skipped") and not p.last_full.exists(), p.lines
        assert p.lines[-2] == f"FAIL a: test_x was skipped unexpectedly: {reason}", p.lines
        p.write("build-program", "")
        assert p.run(tier) == (0, "1 passed, 0 failed, 0 skipped"), p.lines


def test_full_fails_until_a_missing_program_is_installed():
    p = Project(recording("checks-less", "none - - -", needs="redis"),
                row("fails", f'''sh -c "test -e build-online && {PASSES}"''', needs="redis"),
                recording("waits", "none - - -", needs="last"))
    p.write("tests/cluster/releases.py", "open('build-online')")
    p.commit()
    assert p.run("full", "checks-less") == (1, "1 passed, 1 failed, 0 skipped"), p.lines
    assert p.lines[-2].startswith("FAIL get redis: conda-forge was skipped unexpectedly"), p.lines
    assert p.run("full") == (1, "1 passed, 4 failed, 0 skipped") and not p.last_full.exists(), p.lines
    p.write("build-online", "")
    assert p.run("--failed") == (0, "3 passed, 0 failed, 0 skipped") and p.ran == ["checks-less", "waits"], p.lines
    assert p.last_full.exists()


def test_full_fails_without_namespaces():
    p = Project(row("a", PASSES))
    p.write("bin/unshare", "#!/bin/sh\nexit 1\n")
    (p.top / "bin/unshare").chmod(0o755)
    p.commit()
    assert p.run() == (0, "1 passed, 0 failed, 1 skipped"), p.lines
    for _ in range(2):
        assert p.run("full") == (1, "1 passed, 1 failed, 0 skipped") and not p.last_full.exists(), p.lines


def test_only_full_runs_the_seeded_defects_and_installs_what_they_need():
    [line] = [line for line in (TOP / "tests/suites.txt").read_text().split("\n") if "defects/table.py" in line]
    p = Project(re.sub(r"\d+ +\d+", "1 1", line), recording("always", "- none - -"),
                recording("cluster/named", "- - - -", needs="redis,last"),
                recording("cluster/other", "- - - -", needs="minio"))
    p.write(".ci/last-full", p.git("rev-parse", "HEAD"))
    p.write("tests/defects/defects.py", (TOP / "tests/defects/defects.py").read_text())
    p.write("tests/defects/catalogue.py", CATALOGUE)
    p.write("tests/defects/table.py", DEFECTS_TABLE)
    p.write("tests/cluster/releases.py", "import os; open(os.environ['HOLDFASTD'])")
    p.write("build-online", "")
    p.env["HOLDFASTD"] = "absent"
    assert p.run("rest")[0] == 0 and p.ran == ["always"] and "seeded-defects" not in "".join(p.lines), p.lines
    assert p.run("full") == (0, "8 passed, 0 failed, 0 skipped") and p.ran == ["always", "build", "defects"], p.lines
    assert sorted(line.split()[2] for line in p.lines if line.startswith("ok   get ")) == ["defects", "last", "redis"]
    assert p.run("long")[0] == 0 and "defects" in p.ran, p.lines


def test_the_tests_of_a_defect_end_with_their_script():
    with tempfile.TemporaryDirectory() as folder:
        os.mkfifo(fifo := f"{folder}/fifo")
        code = f"import runpy; runpy.run_path('table.py')['run'](['sh', '-c', 'sleep 100 >{fifo} & wait'], 100)"
        reader = os.open(fifo, os.O_RDONLY | os.O_NONBLOCK)

        def has_writer():
            try:
                return os.read(reader, 1) != b""
            except BlockingIOError:
                return True
        with subprocess.Popen([sys.executable, "-c", code], cwd=TOP / "tests/defects") as script:
            wait_for("the start of the test", has_writer)
            script.kill()
        wait_for("the end of the test", lambda: not has_writer())
        os.close(reader)


def test_ci_adds_the_latest_changed_suites_within_its_budget():
    p = Project(recording("first", "none - - -"), recording("always", "- none - -"),
                *(recording(name, "- - none -", "80 80", f"files/{name}") for name in "abcd"))
    p.write(".ci/last-full", p.git("rev-parse", "HEAD"))
    assert p.run("rest")[0] == 0 and p.ran == ["always"] and "not run" not in "".join(p.lines), p.lines
    for name in "cab":
        p.write(f"files/{name}", "")
        p.commit()
    assert p.run(program=".ci/run")[0] == 0 and p.ran == ["a", "always", "b", "first"], p.lines
    assert p.lines[-2].startswith("not run: ") and p.lines[-2].endswith(" 180 s: c"), p.lines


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
