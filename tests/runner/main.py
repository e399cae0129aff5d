#!/usr/bin/env python3
"""Builds and runs the suites of tests/suites.txt, and installs what they need (as root or with sudo only while packages
are missing). Ends with `N passed, N failed, N skipped`.

  tests/run                the quick tier
  tests/run rest           what CI adds to it; `ci` runs both
  tests/run full           everything that a release must pass. It continues where the last run on these files ended,
                           and keeps the failures of that run.
  tests/run long           the same with far more seeds and rounds; takes hours
  tests/run NAME ...       the suites with this name or part of a name, such as store, sql_named, unit or cluster/acl
  tests/run asan NAME ...  the same on another build: asan, tsan or release

Names and builds also select a part of a tier, as in `tests/run full tsan`."""
import argparse
import dataclasses
import os
import signal
import sys
import time

import changes
import report
import scheduler
import table
import tasks
from build import meson_tests
from needs import BUILDS
from progress import Progress

FOLDER = table.TOP / "build-runner"
SELECTIONS = {"quick": table.TIERS[:1], "rest": table.TIERS[1:2], "ci": table.TIERS[:2], "full": table.TIERS[:3],
              "long": table.TIERS}
# Minutes of processor time from cold, with the builds. Two cores then need about half of it.
AIMS = {"quick": 11, "rest": 55, "ci": 66}
CHANGED_SECONDS_MAX = 180  # of processor time, for the changed suites that CI takes from the full tier
LONG_ROUNDS = 20
FAILED = FOLDER / "failed.txt"  # the tier or "-", then the names of the jobs


def named(suites, name):
    """Each suite runs on its first build. Those that need a further build or a long time run only if no other has the
    name."""
    jobs = [table.jobs_of(suite)[0] for suite in suites if suite.has_name(name)]
    cheap = [job for job in jobs if job.tier in SELECTIONS["ci"] and job.build in ("checked", table.NO_BUILD)]
    return cheap or [job for job in jobs if job.tier != "long"] or jobs


def select(suites, tier, builds, names):
    if tier or builds:
        jobs = table.jobs_of_tiers(suites, SELECTIONS[tier or "full"])
    else:
        jobs = list(dict.fromkeys(job for name in names for job in named(suites, name)))
    if tier in ("rest", "ci"):
        changed, omitted = table.jobs_for_changes(suites, changes.changed_paths() or [], CHANGED_SECONDS_MAX)
        jobs += changed
        if omitted:
            print(f"not run: these changed suites of the full tier exceed the limit of {CHANGED_SECONDS_MAX} s:",
                  *(job.name for job in omitted))
    if tier == "long":
        repeated = [job for job in jobs if "rounds" in job.suite.needs and job.build == "asan"]
        jobs += [dataclasses.replace(job, round=n) for job in repeated for n in range(2, LONG_ROUNDS + 1)]
    jobs = [job for job in jobs if job.build in builds or not builds]
    for name in names:
        if not any(job.suite.has_name(name) for job in jobs):
            sys.exit(f"tests/run: no suite matches {name} (see --list and --help)")
    return [job for job in jobs if not names or any(job.suite.has_name(name) for name in names)]


def missing_rows(suites, builds):
    known = {suite.meson_test for suite in suites}
    missing = [*table.files_without_a_row(suites), *sorted({name for b in builds for name in meson_tests(b)} - known)]
    return [f"{name} has no row" for name in missing]


def run(jobs, suites, tier, progress, is_strict):
    """Returns the results, and the task of each job."""
    is_short = not progress
    if not tasks.install_packages(jobs):
        return [("packages", report.Result(failures=["they could not be installed"]))], {}
    preparations, task_of = tasks.tasks_of(jobs, is_short)
    job_of = {task: job for job, task in task_of.items()}
    results, ended, unprepared = [], set(), set()

    def add(name, result, listed_name=None):
        if is_strict:
            report.fail_unexpected_skips(listed_name or name, result, is_short)
        results.append((name, result))

    def keep_failures(task, lines):
        """A suite that lacks one of its programs proves nothing about the tree."""
        if progress and task.log and unprepared.isdisjoint(task.after):
            progress.keep_failures(task.name, lines, task.log)

    if not tasks.namespace():
        add("namespaces", report.Result(skips=["all: this system allows no network namespace, so the suites share its "
                                               "network"]))
    print(f"running {len(jobs)} suites; the logs are in {FOLDER / 'logs'}")
    failed = {job.name for job in jobs}  # including those that an interruption prevents
    try:
        for task in scheduler.run([*preparations, *job_of], FOLDER / "logs", tasks.CORES):
            job = job_of.get(task)
            result = report.result_of(task, "preparation" if not job else "test" if job.suite.meson_test else "suite")
            if job:
                keep_failures(task, result.failures)  # before skips become failures, because they can be made good
            elif result.skips:
                unprepared.add(task)
            ended.add(task)
            add(task.name, result, job and job.suite.name)
            is_passed = job and not result.failures and (not is_strict or unprepared.isdisjoint(task.after))
            if is_passed:
                failed.remove(job.name)
            if job and progress:
                progress.set_passed(job.name, result.passed if is_passed else None)
            report.print_result(task, result, is_whole=bool(job) and len(jobs) == 1)
    finally:
        for task in job_of.keys() - ended:  # An interruption is no failure, but a test may have failed before it.
            keep_failures(task, report.failed_tests(report.output_of(task)))
        FAILED.write_text("".join(f"{word}\n" for word in (tier or "-", *sorted(failed))), encoding="utf-8")
        costs = report.cost_lines(task for task in (*preparations, *job_of) if task.status is not None)
        (FOLDER / "costs.txt").write_text("".join(f"{line}\n" for line in costs), encoding="utf-8")
    if len(jobs) > report.COSTS_SHOWN:
        print(f"\nThe largest costs, as elapsed and processor time; {FOLDER / 'costs.txt'} has all:",
              *costs[:report.COSTS_SHOWN], sep="\n")
    built = {job.build for job, task in task_of.items() if job.build in BUILDS and task.log}
    missing = missing_rows(suites, built)
    add("tests/suites.txt", report.Result(failures=missing))
    if progress:  # a continued run may use fewer builds
        progress.keep_failures("tests/suites.txt", missing)
    return results, task_of


def parse_arguments():
    parser = argparse.ArgumentParser(prog="tests/run", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("words", nargs="*", metavar="TIER|BUILD|NAME")
    parser.add_argument("--failed", action="store_true", help="run what failed or was interrupted in the last run")
    parser.add_argument("--again", action="store_true", help="with full or long: also run what has already passed")
    parser.add_argument("--forget-failures", action="store_true",
                        help="with full or long: first discard the failures of earlier runs on these files")
    parser.add_argument("--strict", action="store_true",
                        help="fail on a skip that .ci/expected-skips does not list, as full and long always do")
    parser.add_argument("--list", action="store_true", help="print the selected suites and their usual costs")
    parser.add_argument("--write-costs", action="store_true", help="write the measured costs into tests/suites.txt")
    args = parser.parse_intermixed_args()
    tiers = [word for word in args.words if word in SELECTIONS]
    if len(tiers) > 1:
        parser.error("only one tier can be selected")
    args.builds = [word for word in args.words if word in BUILDS]
    args.names = [word for word in args.words if word not in SELECTIONS and word not in BUILDS]
    args.tier = tiers[0] if tiers else None if args.words else "quick"
    if args.forget_failures and args.tier not in ("full", "long"):
        parser.error("--forget-failures requires the tier full or long")
    return args


def main():
    began = time.monotonic()
    sys.stdout.reconfigure(line_buffering=True)
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    (FOLDER / "logs").mkdir(parents=True, exist_ok=True)
    args, suites = parse_arguments(), table.read()
    if args.failed:
        tier, *failed = FAILED.read_text(encoding="utf-8").split() if FAILED.exists() else ["-"]
        args.tier = tier if tier in ("full", "long") else None
        jobs = [job for suite in suites for job in table.jobs_of(suite)
                if job.name in {name.split("#")[0] for name in failed}]
    else:
        jobs = select(suites, args.tier, args.builds, args.names)
    if not jobs:
        sys.exit("tests/run: no suite is selected")
    if args.list:
        print(*(f"{job.seconds:6.0f} s {job.processor_seconds:6.0f} s  {job.name}" for job in jobs), sep="\n")
        return 0
    if args.tier == "long":
        os.environ.update(tasks.LONG_ENV)
    progress = Progress(FOLDER, args.tier) if args.tier in ("full", "long") else None
    if progress and args.forget_failures:
        progress.forget_failures()
    done = [job for job in jobs if progress and progress.tree and job.name in progress.passed and not args.again]
    if done:
        print(f"{len(done)} suites have already passed with these files")
    results = [(job.name, report.Result(passed=progress.passed[job.name])) for job in done]
    more, task_of = run([job for job in jobs if job not in done], suites, args.tier, progress,
                        is_strict=args.strict or bool(progress))
    if args.write_costs:  # The seeded defects are omitted, because their run may have been a continuation.
        table.write_costs({job.suite.name: task.used for job, task in task_of.items()
                           if task.status == 0 and job.build == job.suite.builds[0][0]
                           and "defects" not in job.suite.needs})
    minutes = sum(os.times()[2:4]) / 60
    print(f"\n{time.monotonic() - began:.0f} s, and {minutes:.1f} minutes of processor time")
    if minutes > AIMS.get(args.tier, minutes):
        print(f"warning: the aim for this tier is {AIMS[args.tier]} minutes of processor time")
    if progress and (earlier := progress.earlier_failures(more)):
        print("Earlier runs on these files have failed, and a repetition does not undo that. If the cause was outside "
              "the files, --forget-failures discards them.")
        more += earlier
    if args.tier == "full" and not any(result.failures for _, result in more):
        left = [job for job in table.jobs_of_tiers(suites, SELECTIONS["full"]) if job.name not in progress.passed]
        if left:
            print(f"{len(left)} suites of the full tier have not passed yet")
        elif progress.tree == changes.tree_id() and changes.record_full():
            print(f"The full tier has passed. Commit {changes.LAST_FULL}.")
    return report.print_totals(results + more)


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(130)
