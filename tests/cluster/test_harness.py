#!/usr/bin/env python3
"""The harness finds a node whose state has diverged. With a leak sanitizer, it also finds one that leaks, whatever the
test does with its status and log."""
import contextlib
import io
import os
import shutil
import subprocess

from harness import HAS_LEAK_SANITIZER, Cluster, Skip, check_sanitizer_reports, need_crash_points, run_tests, wait_for

# Several blocks, because a stale pointer on the stack could hide one.
LEAK = """#include <stdlib.h>
__attribute__((constructor)) static void leak(void) { for (int i = 0; i < 9; i++) { void *volatile p = malloc(77); } }
"""


def leaking_cluster():
    if not HAS_LEAK_SANITIZER:
        raise Skip("this build has no leak sanitizer")
    c = Cluster(1)
    path = os.path.join(c.dir, "leak.so")
    subprocess.run(["cc", "-shared", "-fPIC", "-x", "c", "-o", path, "-"], input=LEAK, text=True, check=True)
    c.node(1).env = {"LD_PRELOAD": path,
                     "ASAN_OPTIONS": os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"}
    return c


@contextlib.contextmanager
def fails_with(text):
    """Also discards the expected logs and reports."""
    try:
        with contextlib.redirect_stderr(io.StringIO()):
            yield
    except AssertionError as e:
        assert text in str(e), e
    else:
        raise AssertionError(f"no failure with '{text}'")


def test_the_end_of_a_cluster_finds_a_leak():
    c = leaking_cluster()
    with fails_with("unclean stop: node 1 exited with status"), c:
        c.expects_fatal = True
    with fails_with("leaked in"):
        check_sanitizer_reports()
    shutil.rmtree(c.dir)


def test_the_end_of_a_cluster_finds_a_divergence_that_was_repaired():
    need_crash_points()
    c = Cluster(3)
    c.node(3).env["HOLDFAST_WRONG_APPLY"] = "wrong"
    with fails_with("kind=outvoted"), c:
        c.expects_divergence = False
        c.leader().call("SET", "k", "wrong")
        wait_for("the repair", lambda: c.node(3).counter('repairs_total{kind="state"}') == 1)
        c.same_digest()
    shutil.rmtree(c.dir)


def test_a_leak_is_found_without_the_status_and_the_log():
    with leaking_cluster() as c:
        c.node(1).stop()
        os.remove(c.node(1).log)
    with fails_with("leaked in"):
        check_sanitizer_reports()


if __name__ == "__main__":
    run_tests([test_the_end_of_a_cluster_finds_a_leak, test_the_end_of_a_cluster_finds_a_divergence_that_was_repaired,
               test_a_leak_is_found_without_the_status_and_the_log])
