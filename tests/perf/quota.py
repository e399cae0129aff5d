"""Simulated machines: control groups with equal processor quotas, in either version of cgroups. It needs root."""
import os
import pathlib
import time

PERIOD_US = 20000
ROOT = pathlib.Path("/sys/fs/cgroup")


class Machines:
    """`with` removes the groups at the end, when their processes must have ended or been released."""

    def __init__(self, cores: float) -> None:
        self.cores = cores
        self.is_unified = (ROOT / "cgroup.controllers").exists()
        self.top = ROOT if self.is_unified else ROOT / "cpu"
        self.pids: dict[str, list[int]] = {}

    def __enter__(self) -> "Machines":
        return self

    def __exit__(self, *error: object) -> None:
        for machine in self.pids:
            for pid in (self.group(machine) / "cgroup.procs").read_text().split():
                (self.top / "cgroup.procs").write_text(pid)
            self.group(machine).rmdir()

    def group(self, machine: str) -> pathlib.Path:
        return self.top / f"holdfast-perf-{os.getpid()}-{machine}"

    def add(self, machine: str, pid: int) -> None:
        group, quota_us = self.group(machine), round(self.cores * PERIOD_US)
        if machine not in self.pids:
            group.mkdir()
            self.pids[machine] = []
            if self.is_unified:
                (group / "cpu.max").write_text(f"{quota_us} {PERIOD_US}")
            else:
                (group / "cpu.cfs_period_us").write_text(str(PERIOD_US))
                (group / "cpu.cfs_quota_us").write_text(str(quota_us))
        (group / "cgroup.procs").write_text(str(pid))
        self.pids[machine].append(pid)

    def used(self) -> dict[str, float]:
        """The processor time of each machine so far, in seconds of its quota, and the clock under the name ""."""
        seconds = {machine: sum(map(busy_s, pids)) / self.cores for machine, pids in self.pids.items()}
        return {"": time.monotonic(), **seconds}

    def busiest_since(self, before: dict[str, float]) -> float:
        """The share of its quota that the busiest machine has used."""
        spent = {name: now - before[name] for name, now in self.used().items()}
        return max(spent[machine] for machine in self.pids) / spent[""]


def busy_s(pid: int) -> float:
    return time.clock_gettime((~pid << 3) | 2)  # the clock that clock_getcpuclockid returns
