#!/usr/bin/env python3
"""The archive under faults of the nodes, the network and the store. The result is compared with the digests that the
nodes reported at the time, which the archive never sees.
Run: HOLDFASTD=build/holdfastd [MINIO=path] [HF_TEST_SEED=N] tests/cluster/test_archive_faults.py [NAME ...]"""
import glob
import os
import random
import re
import signal

from archives import Bucket, MixedLoad, moment, start_archive, status, take_base, wait_archived, with_each_store
from harness import PATIENCE, Cluster, need_crash_points, only_in_full, run_tests, wait_for
from operations import SMALL_JOURNAL
from relay import Relays
from releases import TOP

SEED = int(os.environ.get("HF_TEST_SEED", "1"))
ROUNDS = 10 if os.environ.get("HOLDFAST_LONG") else 1
RESTORES = 50


def crash_points():
    points = set()
    for path in glob.glob(f"{TOP}/src/shard/archiver/*.c"):
        with open(path, encoding="utf-8") as f:
            points.update(re.findall(r'hf_crash_point\("([\w-]+)"\)', f.read()))
    assert {"archive-after-log", "archive-base-part", "archive-prune-log"} <= points, points
    return sorted(points)


def assert_restores(store, digests, indexes):
    for index in indexes:
        assert store.restored("--index", index) == digests[index], f"the state at index {index} differs"


class Faults:
    """Each fault lasts until the cluster has acknowledged more writes."""

    def __init__(self, c, relays, load):
        self.c, self.relays, self.load = c, relays, load

    def kill_leader(self):
        leader = self.c.leader()
        leader.kill()
        self.c.leader()
        self.load.wait(20)
        leader.start().wait_ready()

    def kill_all(self):
        for node in self.c.nodes:
            node.kill()
        for node in self.c.nodes:
            node.start()
        self.load.wait(20)

    def isolate_leader(self):
        """It still reaches the store, and believes for a while that it leads."""
        old = self.c.leader()
        others = [node for node in self.c.nodes if node is not old]
        self.relays.isolate(old)
        self.c.leader(others)
        self.load.wait(10)
        self.relays.heal()
        wait_for("the old leader to follow", lambda: old.info()["raft_state"] == "follower")

    def pause_leader(self):
        old = self.c.leader()
        old.pause()
        self.c.leader([node for node in self.c.nodes if node is not old])
        self.load.wait(10)
        old.resume()
        wait_for("the old leader to follow", lambda: old.info()["raft_state"] == "follower")

    def replace_leader(self):
        old, new = self.c.leader(), self.c.add("new")
        wait_for("a new voter", lambda: self.c.leader().members().get("new", {}).get("role") == "voter")
        wait_for("the transfer", lambda: new.info()["raft_state"] == "leader" or
                 self.c.leader().call("HF.TRANSFER", "new") is None)
        wait_for("the removal", lambda: old.name not in self.c.leader().members() or
                 self.c.leader().call("HF.MEMBER", "REMOVE", old.name) is None)
        self.c.forget(old)
        self.load.wait(20)


def random_indexes_restore_after_faults(store):
    """The journals are small, so that they would lose entries if they were not kept for the archive."""
    if isinstance(store, Bucket):
        only_in_full()
    rng = random.Random(SEED)
    store.encrypt()
    c = Cluster(3, extra=[*store.node_options, *SMALL_JOURNAL], room=1)
    with Relays(c) as relays, c:
        history, first = start_archive(c, store), moment(c.leader())[0]
        with MixedLoad(c) as load:
            faults = Faults(c, relays, load)
            kinds = [faults.kill_leader, faults.isolate_leader, faults.pause_leader, faults.kill_all]
            for _ in range(ROUNDS):
                for fault in store.FAULTS:  # writes go on, and the archive catches up
                    store.set_fault(fault)
                    load.wait(40)
                    store.set_fault(None)
                for kind in rng.sample(kinds, len(kinds)):
                    store.set_fault(rng.choice([None, rng.choice(store.FAULTS)]))
                    load.wait(10)
                    kind()
                    store.set_fault(None)
                take_base(c)
            faults.replace_leader()
            load.wait_every_kind()
        last, load.digests[last] = wait_archived(c)
        assert status(c.leader())["gap-last-index"] == 0
    catalog = store.histories()[history]
    (restorable,), gaps = catalog["ranges"], catalog["gaps"]
    assert not gaps and restorable["first_index"] <= first and restorable["last_index"] >= last, (first, last, catalog)
    store.run("archive", "verify", store.url)
    indexes = sorted(i for i in load.digests if first <= i < last)  # a node that has restarted reports earlier ones
    assert_restores(store, load.digests, [last, *rng.sample(indexes, RESTORES - 1)])


def kill_at_each_step_of_uploads_and_pruning(store):
    """After each crash the archive is sound as it is, and the restarted node continues it without a gap."""
    need_crash_points()
    with Cluster(1, extra=store.node_options) as c:
        node = c.node(1)
        history = start_archive(c, store, "archive-base-interval", 1, "archive-retention", 1)
        with MixedLoad(c, writers=1) as load:
            node.kill()
            for point in crash_points():
                node.start(env={"HOLDFAST_CRASH_AT": point})
                assert node.wait_end(2 * PATIENCE) == -signal.SIGKILL, point
                store.run("archive", "verify", store.url)
                catalog = store.histories()[history]
                assert len(catalog["ranges"]) == 1 and not catalog["gaps"], (point, catalog)
            node.start().wait_ready()
            node.call("CONFIG", "SET", "archive-retention", 3600)
            load.wait(20)
        last, load.digests[last] = wait_archived(c)
    catalog = store.histories()[history]
    restorable, = catalog["ranges"]
    indexes = sorted(i for i in load.digests if restorable["first_index"] <= i <= last)
    assert_restores(store, load.digests, {indexes[0], indexes[len(indexes) // 2], last})
    assert store.names(f"{history}/log/")[0] != f"{history}/log/{1:020}", "nothing was pruned"


def full_journal_leaves_a_reported_gap(store):
    with Cluster(1, extra=[*store.node_options, *SMALL_JOURNAL, "--journal-max-bytes", "1mb"]) as c:
        node = c.node(1)
        history = start_archive(c, store)
        node.call("SET", "before", 1)
        before = wait_archived(c)
        store.set_fault(store.FAULTS[0])
        wait_for("the error", lambda: status(node)["error"])
        node.call("SET", "lost", 1)
        lost = moment(node)[0]
        wait_for("the journal to be cut", lambda: node.call("SET", "filler", os.urandom(50000)) and
                 int(node.info()["raft_first_index"]) > lost + 1)
        assert status(node)["newest-index"] < lost
        store.set_fault(None)
        node.call("SET", "after", 1)
        after = wait_archived(c)
        gap = status(node)
        assert before[0] < gap["gap-first-index"] <= lost <= gap["gap-last-index"] <= gap["base-index"], gap
    catalog = store.histories()[history]
    assert len(catalog["ranges"]) == 2 and len(catalog["gaps"]) == 1, catalog
    assert_restores(store, dict([before, after]), [before[0], after[0]])
    assert "gap" in store.refused("sql", store.url, "--index", lost, "SELECT 1")


if __name__ == "__main__":
    run_tests([*with_each_store(random_indexes_restore_after_faults),
               *with_each_store(kill_at_each_step_of_uploads_and_pruning),
               *with_each_store(full_journal_leaves_a_reported_gap)])
