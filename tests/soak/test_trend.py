#!/usr/bin/env python3
"""The judge of the soak test, on seeded series of the length of a real run."""
import os
import random
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../cluster"))
from harness import run_tests  # noqa: E402
from trend import MIB, judge  # noqa: E402

N = 640


def verdicts(measure, node, control=lambda t, r: 1):
    """The verdicts for 20 seeds. The functions receive the time, from 0 to 1, and a random generator."""
    return {judge([{"node": {measure: node(i / N, r)}, "control": {measure: control(i / N, r)}}
                   for i in range(N)])[0][3] for r in map(random.Random, range(20))}


def heap(mib):
    return verdicts("heap", lambda t, r: (20 + mib(t) + r.gauss(0, 0.15) + 30 * (r.random() < 0.03)) * MIB)


def latency(node, machine):
    return verdicts("redis_us", lambda t, r: 900 * node(t) * machine(t) * r.lognormvariate(0, 0.3),
                    lambda t, r: 300 * machine(t) * r.lognormvariate(0, 0.3))


def test_leaks_are_trends():
    assert heap(lambda t: 3 * t) == {True}
    assert heap(lambda t: 4 * t + 5 * (t * 24 % 1)) == {True}, "below a sawtooth"
    assert heap(lambda t: 20 * max(0, t - 0.75)) == {True}, "beginning late"
    assert heap(lambda t: 4 * t * (int(t * 48) % 2)) == {True}, "only while leading"
    assert verdicts("descriptors", lambda t, r: 60 + int(t * 8) + (r.random() < 0.1)) == {True}, "at one kind of fault"


def test_noise_sawteeth_a_step_and_the_warm_up_are_not():
    assert heap(lambda t: 0) == {False}
    for teeth in (8, 19, 50):
        assert heap(lambda t: 5 * (t * teeth % 1)) == {False}, teeth
    for at in (0.4, 0.6, 0.9):
        assert heap(lambda t: 8 * (t > at)) == {False}, at
    assert heap(lambda t: 200 * min(t, 0.25)) == {False}


def test_a_slower_node_is_a_trend_and_a_change_of_the_machine_is_not():
    assert latency(lambda t: 1 + 6 * t, lambda t: 1) == {True}
    assert latency(lambda t: 1 + 6 * t, lambda t: 1 + 4 * (t > 0.5)) == {True}
    assert latency(lambda t: 1, lambda t: 1 + 9 * t) == {False}
    assert verdicts("redis_us", lambda t, r: 900, lambda t, r: 300 - 280 * t) == {False}


if __name__ == "__main__":
    run_tests([test for name, test in list(globals().items()) if name.startswith("test_")], programs=())
