"""One queue for builds and suites. A task starts as soon as what it needs is done and the expected load allows it.

Suites on real processes mostly wait for timeouts and disks, and they fail if they are starved. Together they may use
most of the cores. Batch tasks, whose results do not depend on timing, use the rest at the lowest priority."""
import contextlib
import dataclasses
import os
import signal
import subprocess
import time
from pathlib import Path
from typing import Callable

TIMED_SHARE = 0.85  # of the cores
LOAD_MIN = 0.2  # of a task. The costs omit the processes that end together with their PID namespace.
BATCH_NICENESS = 19
POLL_SECONDS = 0.05


@dataclasses.dataclass(eq=False)
class Task:
    name: str
    launch: Callable  # returns the command, its environment and its directory, once the tasks in `after` are done
    seconds: float  # expected, like processor_seconds
    processor_seconds: float
    is_batch: bool
    after: list = dataclasses.field(default_factory=list)
    is_alone: bool = False  # no other task runs meanwhile
    timeout: float = float("inf")
    # Set by run():
    log: Path = None
    status: int = None  # the exit status; negative for a signal
    problem: str = ""  # why it did not run, or was ended
    used: tuple = (0, 0)  # elapsed and processor seconds

    @property
    def load(self):
        return max(self.processor_seconds / max(self.seconds, 1), LOAD_MIN)


def may_start(task, running, cores):
    if task.is_alone or any(other.is_alone for other in running):
        return not running
    timed = [other for other in running if not other.is_batch]
    if task.is_batch:
        batch = [other for other in running if other.is_batch]
        return not batch or sum(other.load for other in (*running, task)) <= cores + 1
    return not timed or sum(min(other.load, 1) for other in (*timed, task)) <= TIMED_SHARE * cores


def start(task, folder):
    """The task gets a process group, but no session: Linux with autogroups applies niceness only within a session."""
    def prepare():
        os.setpgid(0, 0)
        os.nice(BATCH_NICENESS if task.is_batch else 0)

    command, env, cwd = task.launch()
    task.log = folder / f"{task.name.replace('/', '-').replace(' ', '-')}.log"
    with task.log.open("wb") as log:
        return subprocess.Popen(command, env=env, cwd=cwd, stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                                preexec_fn=prepare)


def kill_group(process):
    with contextlib.suppress(ProcessLookupError, PermissionError):
        os.killpg(process.pid, signal.SIGKILL)


def has_ended(task, process, began):
    if time.monotonic() - began > task.timeout and not task.problem:
        task.problem = f"it did not end within {task.timeout:.0f} s"
        kill_group(process)
    pid, status, usage = os.wait4(process.pid, os.WNOHANG)
    if pid:
        task.status = process.returncode = os.waitstatus_to_exitcode(status)
        task.used = (time.monotonic() - began, usage.ru_utime + usage.ru_stime)
        kill_group(process)
    return pid != 0


def run(tasks, folder, cores):
    """Starts the tasks in the order of the list where possible, with their logs in `folder`. Yields each at its end."""
    waiting, running = list(tasks), {}
    try:
        while waiting or running:
            is_batch_held = False  # so that small batch tasks do not keep a build waiting
            for task in [task for task in waiting if all(before.status is not None for before in task.after)]:
                if failed := next((before for before in task.after if before.status != 0), None):
                    task.status, task.problem = 1, f"it needs '{failed.name}', which failed"
                    waiting.remove(task)
                    yield task
                elif not (task.is_batch and is_batch_held) and may_start(task, running, cores):
                    waiting.remove(task)
                    running[task] = (start(task, folder), time.monotonic())
                else:
                    is_batch_held |= task.is_batch and not task.is_alone
            while running and not (ended := [task for task in running if has_ended(task, *running[task])]):
                time.sleep(POLL_SECONDS)
            for task in ended if running else []:
                del running[task]
                yield task
    finally:
        for process, _ in running.values():
            kill_group(process)
