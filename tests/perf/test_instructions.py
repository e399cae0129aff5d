#!/usr/bin/env python3
"""Compares the counts of instructions.py with the baseline for the compiler of HOLDFASTD. --rewrite updates it."""
import functools
import json
import pathlib
import platform
import re
import sys
from typing import Iterator

from instructions import WORKLOADS, Costs, measure_all
from harness import HOLDFASTD, Skip, run_tests

BASELINES = pathlib.Path(__file__).with_name("instructions.json")
INCREASE_MAX, DIFFERENCE_MAX = 0.03, 0.005
NEGLIGIBLE = 0.01  # allocations for each request


def compiler() -> str:
    """Each object names its compiler in the program. Those of static libraries have the system's GCC."""
    found = re.findall(rb"(GCC|clang)(?:: \(.*?\)| version) (\d+)\.", pathlib.Path(HOLDFASTD).read_bytes())
    names = sorted({b" ".join(pair).decode() for pair in found})
    has_avx2 = "avx2" in pathlib.Path("/proc/cpuinfo").read_text().split()
    return ", ".join([*names, platform.machine(), *["AVX2"] * has_avx2])


@functools.cache
def counted() -> dict[str, Costs]:
    return measure_all(HOLDFASTD, WORKLOADS)


def increases(before: dict[str, Costs], after: dict[str, Costs], share: float) -> Iterator[str]:
    for name, costs in after.items():
        for what, cost in costs.items():
            if cost - before[name][what] >= max(share * before[name][what], NEGLIGIBLE):
                yield f"{name}, {what}: {cost} against {before[name][what]}"


def test_three_percent_are_an_increase() -> None:
    before = {"set": {"a": 1000.0, "b": 1000.0, "c": 1000.0, "d": 0.0, "e": 0.0}}
    after = {"set": {"a": 1029.0, "b": 1030.0, "c": 500.0, "d": 0.001, "e": 1.0}}
    assert [line[:6] for line in increases(before, after, INCREASE_MAX)] == ["set, b", "set, e"]


def test_no_request_costs_more_than_its_baseline() -> None:
    baselines = json.loads(BASELINES.read_text())
    if "--rewrite" in sys.argv:
        baselines[compiler()] = counted()
        BASELINES.write_text(json.dumps(baselines, indent=1) + "\n")
    if compiler() not in baselines:
        raise Skip(f"{BASELINES.name} has no baseline for {compiler()}")
    baseline = baselines[compiler()]
    assert list(baseline) == list(WORKLOADS), "the baseline has other workloads"
    for line in increases(counted(), baseline, INCREASE_MAX):
        print(f"     the baseline can be lowered for {line}")
    found = "; ".join(increases(baseline, counted(), INCREASE_MAX))
    assert not found, f"{found}. See docs/internals/instructions.md"


def test_two_runs_agree() -> None:
    second = measure_all(HOLDFASTD, list(WORKLOADS)[:3])
    first = {name: counted()[name] for name in second}
    found = [*increases(first, second, DIFFERENCE_MAX), *increases(second, first, DIFFERENCE_MAX)]
    assert not found, found


if __name__ == "__main__":
    run_tests([test_three_percent_are_an_increase, test_no_request_costs_more_than_its_baseline, test_two_runs_agree],
              [HOLDFASTD])
