#!/usr/bin/env python3
"""Frameworks with their default settings before, during and after a split that keeps the untagged keys together, or
that moves a tenant. It needs what test_frameworks.py does, and python3-rq and python3-django-redis.
Run: HOLDFASTD=build/holdfastd tests/clients/test_frameworks_split.py [part of a test's name ...]"""
import contextlib
import os
import signal
import subprocess
import sys

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "cluster"))
from harness import CLEAN, PATIENCE, run_tests, wait_for  # noqa: E402
from replies import as_map  # noqa: E402
from shards import Sharded  # noqa: E402
from tenants import create, login, name_with_slot, password_of  # noqa: E402


@contextlib.contextmanager
def working(command, nodes, tenant=None):
    """Starts the program without any keys, and waits for its success at the end. Yields its process group."""
    (login(nodes[0], tenant) if tenant else nodes[0]).call("FLUSHALL")
    env = {**CLEAN, "LOGIN": f"{tenant}:{password_of(tenant)}@"} if tenant else CLEAN
    with subprocess.Popen([*command, *(str(node.port) for node in nodes)], stdout=subprocess.PIPE, text=True,
                          stderr=subprocess.STDOUT, cwd=os.path.join(HERE, "frameworks"), env=env,
                          process_group=0) as process:
        try:
            yield process.pid
            out = process.communicate(timeout=4 * PATIENCE)[0]
            assert process.returncode == 0, out
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)


def through_a_split(*command):
    with Sharded(1, voters=1, room=1) as c:
        parent, child = c.nodes[0], c.add_idle("a")
        with working(command, [parent] * 3):
            c.call("HF.SHARD", "UNTAGGED", "TOGETHER")
            c.assign([child], 0)
        rows = [as_map(row) for row in parent.call("HF.SHARD", "CHECK")]
        assert rows and not any(row["fails-together"] for row in rows), rows
        with working(command, [parent] * 3) as group:
            wait_for("the first key", lambda: parent.call("DBSIZE"), every=0.005)
            os.killpg(group, signal.SIGSTOP)  # so that it does not end before the split begins
            c.retry("HF.SHARD", "SPLIT", 0, "8192-16383", child.name)
            os.killpg(group, signal.SIGCONT)
        c.settle_shards(2)
        with working(command, [child, parent, child]):
            pass
        for node in c.nodes:  # a framework may hide an error
            assert "errorstat_CROSSSLOT" not in node.info("errorstats")


def in_two_tenants(*command, started=("DBSIZE",)):
    """Both use the same names at the same time, and each program checks that exactly its own jobs run."""
    with Sharded(1, voters=1, room=1) as c:
        parent, child = c.nodes[0], c.add_idle("a")
        stays, moves = name_with_slot(range(8192)), name_with_slot(range(8192, 16384))
        for name in stays, moves:
            create(parent, name)
        c.assign([child], 0)
        conn = login(parent, moves)
        with working(command, [parent] * 3, stays), working(command, [parent] * 3, moves) as group:
            wait_for("a worker", lambda: conn.call(*started), every=0.005)
            os.killpg(group, signal.SIGSTOP)
            c.retry("HF.SHARD", "SPLIT", 0, "8192-16383", child.name)
            os.killpg(group, signal.SIGCONT)
        c.settle_shards(2)
        with working(command, [child, parent, child], stays), working(command, [parent, child, parent], moves):
            pass
        assert parent.call("DBSIZE") == 0
        for node in c.nodes:
            assert not {"errorstat_CROSSSLOT", "errorstat_NOPERM"} & set(node.info("errorstats"))


def test_bullmq():
    through_a_split("node", "bullmq.js")


def test_celery():
    through_a_split("/usr/bin/python3", "celery_test.py")


def test_rq():
    through_a_split("/usr/bin/python3", "rq_test.py")


def test_sidekiq():
    through_a_split("/usr/bin/ruby", "sidekiq_test.rb")


def test_django_redis():
    through_a_split("/usr/bin/python3", "django_redis_test.py")


def test_bullmq_in_tenants():
    in_two_tenants("node", "bullmq.js")


def test_celery_in_tenants():
    in_two_tenants("/usr/bin/python3", "celery_test.py", started=("KEYS", "celery-task-meta-*"))


def test_rq_in_tenants():
    in_two_tenants("/usr/bin/python3", "rq_test.py", started=("KEYS", "rq:worker:*"))


def test_sidekiq_in_tenants():
    in_two_tenants("/usr/bin/ruby", "sidekiq_test.rb", started=("EXISTS", "processes"))


if __name__ == "__main__":
    run_tests([test for name, test in list(globals().items()) if name.startswith("test_")])
