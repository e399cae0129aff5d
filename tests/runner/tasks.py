"""Turns jobs into tasks for the scheduler: the packages, builds and programs that they need, and their commands."""
import functools
import importlib
import os
import re
import string
import subprocess
import sys

from build import folder_of, meson_tests
from needs import BUILDS, NEEDS, PACKAGES_OF_ALL
from scheduler import Task
from table import NO_BUILD, TOP, read

CORES = len(os.sched_getaffinity(0))
# What suites on real processes run. The libraries are small.
SERVERS = ["holdfastd", "holdfast", "libholdfast-sqlite.so", "libholdfast-sqlite.a"]
SHIMS = ["tests/jepsen/libholdfast_clock.so", "tests/jepsen/libholdfast_disk.so", "tests/jepsen/libholdfast_undo.so",
         "tests/cluster/libdisk_shim.so", "tests/soak/libheap_shim.so", "tests/clients/hiredis_test"]
MAN_PAGES = ["holdfast.1", "holdfastd.8", "holdfast.conf.5", "holdfast-jepsen.1"]
TIMEOUT_SECONDS, TIMEOUT_FACTOR = 900, 10  # for hangs: the former plus the usual time multiplied by the latter
BATCH_TIMEOUT_SECONDS = 1800  # more, because the other tasks come first
LONG_ENV = {"HOLDFAST_LONG": "1", "HF_STORE_SEEDS": "200", "HF_JOURNAL_SEEDS": "4000", "HF_TEST_STATE_MIB": "4096"}


def is_long():
    return bool(os.environ.get("HOLDFAST_LONG"))


@functools.cache
def namespace():
    """The prefix of a command that runs in a new network namespace with loopback only, or [] if the system allows none.
    Another user than root keeps its identity, and has capabilities only until the interface is up."""
    prefix = ["unshare", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "sh"]
    if os.getuid() != 0:
        prefix = ["unshare", "--net", "--map-current-user", "--keep-caps", "sh", "-c",
                  'PATH=$PATH:/sbin ip link set lo up && exec setpriv --inh-caps=-all --ambient-caps=-all "$@"', "sh"]
    return prefix if subprocess.call([*prefix, "true"], stderr=subprocess.DEVNULL) == 0 else []


@functools.cache
def needs_of_defects():
    """The needs of the suites whose tests the catalogue of seeded defects names."""
    sys.path.append(str(TOP / "tests/defects"))
    programs = {program for d in importlib.import_module("catalogue").DEFECTS for program, _ in d.cases}
    return {need for suite in read() if suite.name in programs for need in suite.needs}


def needs_of(job):
    implied = needs_of_defects() if "defects" in job.suite.needs else set()
    return sorted((job.suite.needs | implied | {job.build}) & NEEDS.keys())


def install_packages(jobs):
    """Runs in the foreground, because sudo may ask for a password."""
    packages = {package for job in jobs for name in needs_of(job) for package in NEEDS[name].packages.split()}
    script = '. deploy/packages.sh && install_packages $BUILD_PACKAGES "$@"'
    return subprocess.call(["bash", "-c", script, "bash", *PACKAGES_OF_ALL.split(), *sorted(packages)], cwd=TOP) == 0


def environment(job, is_short, folder=None):
    folder = folder or folder_of(job.build)
    # With its defaults (256 MB, 30 frames), ASan spends a third of a test's time on page faults and stack traces.
    asan = "detect_leaks=1:abort_on_error=0" + ("" if is_long() else ":quarantine_size_mb=64:malloc_context_size=6")
    if job.suite.is_batch:  # These measure no resident memory, and what ASan returns to the system is faulted in again.
        asan += ":allocator_release_to_os_interval_ms=-1"
    env = {
        # The default of io-threads follows the number of cores, and results must not. The caller's value has priority.
        "HF_TEST_IO_THREADS": "2" if "io-threads" in job.suite.needs else "0",
        **os.environ,
        "ASAN_OPTIONS": asan,
        "UBSAN_OPTIONS": "print_stacktrace=1:halt_on_error=1",
        "TSAN_OPTIONS": "halt_on_error=1:second_deadlock_stack=1",
        "BUILD": str(folder),
        "CORES": str(CORES),
        "HOLDFASTD": str(folder / "holdfastd"),
        "HIREDIS_TEST": str(folder / "tests/clients/hiredis_test"),
        "HOLDFAST_JEPSEN": str(folder / "tests/jepsen/holdfast-jepsen"),
    }
    env.pop("HF_TEST_SHORT", None)
    if "defects" in job.suite.needs:  # Its cases have their usual size, and the I/O threads of their own suites.
        for variable in ("HF_TEST_IO_THREADS", *LONG_ENV):
            env.pop(variable, None)
    if is_short and job.tier in ("quick", "ci"):  # a suite of a later tier runs whole
        env["HF_TEST_SHORT"] = "1"
    for name in needs_of(job):
        for variable, path in NEEDS[name].env:
            if (TOP / path).exists():
                env[variable] = f"{env['PATH']}:" * (variable == "PATH") + str(TOP / path)
    return env


def launch(job, is_short):
    env, cwd = environment(job, is_short), TOP
    words = [string.Template(word).safe_substitute(env) for word in job.suite.command]
    assignments = {}
    while assignment := re.fullmatch(r"(\w+)=(.*)", words[0]):
        assignments[assignment[1]] = assignment[2]
        words.pop(0)
    if job.suite.meson_test:
        test = meson_tests(job.build)[job.suite.meson_test]
        words = [word for word in test["cmd"] if os.path.isfile(word)] + words[1:] if words[1:] else test["cmd"]
        cwd = test["workdir"] or folder_of(job.build)
        env.update(test["env"])
        if job.suite.is_batch:
            env["MALLOC_PERTURB_"] = "165"  # glibc fills new and freed memory, as it does under `meson test`
    elif words[0].endswith(".py"):
        words.insert(0, sys.executable)
    # env starts the program, so that a missing one is a failure of the suite, with a log.
    return [*([] if "online" in job.suite.needs else namespace()), "env", *words], {**env, **assignments}, cwd


def targets_of(job):
    if job.suite.meson_test:
        return [f"meson:{job.suite.meson_test}"]
    if job.build.startswith("fuzzers"):
        return [f"tests/fuzz/fuzz_{job.suite.command[-1]}"]
    if job.suite.name == "install":
        return [*SERVERS, *SHIMS, *(f"deploy/{page}" for page in MAN_PAGES)]
    return SERVERS + SHIMS if job.build != "counted" else ["holdfastd"]


def shell_task(name, command, seconds, processor_seconds, after=()):
    """A build is a batch task. A download is not, because it mostly waits."""
    return Task(name, lambda: (["bash", "-c", command], None, TOP), seconds, processor_seconds,
                is_batch=processor_seconds > seconds, after=list(after))


def build_tasks(build, jobs):
    """Returns the task that each job waits for. The suites on real processes come first, so that they wait for their
    timeouts while the rest is built."""
    waits, steps = {}, []
    for title, is_batch in (("programs", False), ("tests", True)):
        if some := [job for job in jobs if job.build == build and job.suite.is_batch == is_batch]:
            targets = " ".join(sorted({target for job in some for target in targets_of(job)}))
            cost = BUILDS[build].processor_seconds / (len(steps) + 1)
            steps.append(shell_task(f"build {build} {title}", f"python3 tests/runner/build.py {build} {targets}",
                                    cost / max(CORES, 2), cost, steps))
            waits.update(dict.fromkeys(some, steps[-1]))
    return waits


def tasks_of(jobs, is_short):
    """Returns the preparations, and the task of each job with the longest first."""
    waits = {build: build_tasks(build, jobs) for build in BUILDS}
    builds = {build: list(dict.fromkeys(steps.values())) for build, steps in waits.items()}
    if builds["counted"]:
        builds["counted"][0].after += builds["checked"][:1]
    programs, suites = {}, {}
    for job in sorted(jobs, key=lambda job: -job.seconds):
        after = [] if job.build == NO_BUILD else [waits[job.build][job]]
        for name in needs_of(job):
            need, title, env, server = NEEDS[name], f"get {name}", "", []
            if name == "last" and job.build in BUILDS:  # ASan moves the memory of scripts, so it has its own build
                title += "@asan" * (job.build == "asan")
                env, server = f"export HOLDFASTD=build-{job.build}/holdfastd; ", after[:1]
            elif name == "last":
                env = "export HOLDFASTD=/dev/null; "  # like a server without ASan
            if need.command:
                after.append(programs.setdefault(title, shell_task(
                    title, f"{env}. tests/runner/programs.sh; {need.command}", need.seconds, need.processor_seconds,
                    server)))
        timeout = TIMEOUT_SECONDS + TIMEOUT_FACTOR * job.seconds + BATCH_TIMEOUT_SECONDS * job.suite.is_batch
        suites[job] = Task(job.name, functools.partial(launch, job, is_short), job.seconds, job.processor_seconds,
                           job.suite.is_batch, after, "alone" in job.suite.needs,
                           float("inf") if is_long() else timeout)
    first = builds.pop("checked")
    return [*first[:1], *sorted(programs.values(), key=lambda task: task.seconds), *first[1:],
            *(task for steps in builds.values() for task in steps)], suites
