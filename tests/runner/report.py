"""Reads the result of a task from its log, and prints the results of a run."""
import dataclasses
import re

from changes import TOP

SKIP_STATUS = 77  # of a program that is a single test, as for meson
EXCERPT_LINES, EXCERPT_COLUMNS = 120, 500
COSTS_SHOWN = 20
ONLY_IN_FULL = "runs only in ./tests/run full"


@dataclasses.dataclass
class Result:
    passed: int = 0
    failures: list = dataclasses.field(default_factory=list)  # a line for each
    skips: list = dataclasses.field(default_factory=list)  # "TEST: REASON"
    output: str = ""


def output_of(task):
    return task.log.read_text(encoding="utf-8", errors="replace") if task.log else ""


def failed_tests(output):
    return list(dict.fromkeys(re.findall(r"(?m)^FAIL (.*)", output)))


def result_of(task, kind):
    """kind is "suite" for a program that ends with `N passed, N failed` and prints `skip TEST: REASON` and
    `FAIL TEST: REASON`, "test" for one that may instead be a single test, and "preparation" otherwise."""
    output = output_of(task)
    result = Result(skips=re.findall(r"(?m)^skip (.*)", output), output=output)
    counts = re.findall(r"(?m)^(\d+) passed, (\d+) failed", output)
    if counts and kind != "preparation":
        result.passed, failed = map(int, counts[-1])
        result.failures = (failed_tests(output) + ["see its log"] * failed)[:failed]
    elif kind == "test" and task.status == SKIP_STATUS:
        return Result(skips=[f"all: {' '.join(output.split())}"], output=output)
    elif kind == "test" and task.status == 0:
        result.passed = 1
    # A sanitizer can fail a program after its last test.
    if not result.failures and task.status != 0:
        result.failures = [task.problem or f"exit status {task.status}"]
    elif kind != "preparation" and not (result.passed or result.failures or result.skips):
        result.failures = ["no test ran"]
    return result


def fail_unexpected_skips(name, result, is_short):
    """name is that of a suite or a preparation. A short run is expected to skip the tests of the full tier."""
    expected = (TOP / ".ci/expected-skips").read_text(encoding="utf-8").splitlines()
    for skip in list(result.skips):
        test, _, reason = skip.partition(": ")
        if f"{name}/{test}" not in expected and not (is_short and reason == ONLY_IN_FULL):
            result.skips.remove(skip)
            result.failures.append(f"{test} was skipped unexpectedly: {reason}")


def print_result(task, result, is_whole):
    print(f"{'FAIL' if result.failures else 'ok  '} {task.name} ({task.used[0]:.0f} s)")
    lines = [line for line in result.output.splitlines() if is_whole or not re.match(r"ok  |\[\d+/\d+\] ", line)]
    if is_whole:
        print("\n".join(lines))
    elif result.failures:
        if len(lines) > EXCERPT_LINES:
            lines[EXCERPT_LINES // 2:-EXCERPT_LINES // 2] = ["..."]
        for line in [*lines, task.problem, f"The whole log is {task.log}" if task.log else ""]:
            if line:
                print(f"     {line[:EXCERPT_COLUMNS]}")


def cost_lines(tasks):
    return [f"{task.used[0]:7.1f} s {task.used[1]:7.1f} s  {task.name}"
            for task in sorted(tasks, key=lambda task: -task.used[1])]


def print_totals(results):
    """results: (name, Result). Returns the exit status."""
    failures = [f"FAIL {name}: {line}"[:EXCERPT_COLUMNS] for name, result in results for line in result.failures]
    skips = [f"skipped {name}/{line}" for name, result in results for line in result.skips]
    print("", *skips, *failures, sep="\n")
    print(f"{sum(result.passed for _, result in results)} passed, {len(failures)} failed, {len(skips)} skipped")
    return int(bool(failures))
