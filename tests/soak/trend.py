#!/usr/bin/env python3
"""Judges the samples of a soak test, also of one that is still running. See docs/internals/endurance.md.

Times depend on the machine's other work, so a time has a trend only if its ratio to that of the control has one too.
The control is a single node that is created anew after each fault.

Run: tests/soak/trend.py SAMPLES"""
import json
import sys

MIB = 1 << 20
WARM_UP = 0.25  # of the samples
SAMPLES_MIN = 48
# The growth that is tolerated: an amount, or a share of the first level if that is more.
SIZES = {"heap": (MIB // 2, 0), "memory": (0, 0.2), "mappings": (8, 0), "descriptors": (3, 0), "threads": (2, 0),
         "files": (4, 0.05), "disk": (2 * MIB, 0), "database": (MIB // 2, 0)}
TIMES = {"redis_us": (0, 0.5), "kafka_us": (0, 0.5), "sql_us": (0, 0.5), "processor_us": (0, 0.3)}


def levels(values, quantile):
    """The quantile of each third."""
    n = len(values) // 3
    return [sorted(values[len(values) - i * n:][:n])[int(n * quantile)] for i in (3, 2, 1)]


def rises(values, quantile, amount, share):
    """A single step is no trend: many threads and buffers are created at their first use. Nor is growth that is small
    beside the spread, because the thirds contain different parts of a sawtooth."""
    first, middle, last = levels(values, quantile)
    growth, spread = last - first, levels(values, 0.75)[0] - levels(values, 0.25)[0]
    return growth > max(amount, share * first, spread / 2) and min(middle - first, last - middle) > growth / 8


def has_trend(samples, subject, measure):
    values = [sample[subject][measure] for sample in samples]
    if measure in SIZES:  # the second half alone shows growth that begins late
        return any(rises(part, quantile, *SIZES[measure])
                   for part in (values, values[len(values) // 2:]) for quantile in (0.25, 0.75))
    relative = [value / sample["control"][measure] for value, sample in zip(values, samples)]
    return all(rises(series, 0.25, *TIMES[measure]) for series in (values, relative))


def judge(samples):
    """A sample is {subject: {measure: value}}. Returns [(subject, measure, medians, has a trend)]."""
    assert len(samples) >= SAMPLES_MIN, f"{len(samples)} samples are too few"
    samples = samples[int(len(samples) * WARM_UP):]
    return [(subject, measure, levels([sample[subject][measure] for sample in samples], 0.5),
             subject != "control" and has_trend(samples, subject, measure))
            for measure in (*SIZES, *TIMES) for subject in samples[0] if measure in samples[0][subject]]


def report(path):
    """Prints the medians, and returns the names of the series that have a trend."""
    with open(path, encoding="ascii") as f:
        rows = judge([json.loads(line) for line in f])
    for subject, measure, medians, is_trend in rows:
        print(f"{measure:13}{subject:8}" + "".join(f"{median:14,}" for median in medians) + "  TREND" * is_trend)
    return [f"{measure} of {subject}" for subject, measure, _, is_trend in rows if is_trend]


if __name__ == "__main__":
    sys.exit(__doc__ if len(sys.argv) != 2 else bool(report(sys.argv[1])))
