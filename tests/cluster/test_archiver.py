#!/usr/bin/env python3
"""The server's side of the archive: its settings, its status, and the ends of archiving."""
import os
import shutil
import time

from archives import Bucket, Directory, moment, start_archive, status, wait_archived
from harness import Cluster, run_tests, wait_for
from replies import error_of

HOUR_MS = 3600000


def restorable(store, history):
    """The last index that the tool finds."""
    return store.histories()[history]["ranges"][-1]["last_index"]


def write_unarchived(node):
    """Returns the index of a write that only a flush archives."""
    node.call("CONFIG", "SET", "archive-interval", HOUR_MS)
    node.call("HF.ARCHIVE", "SYNC")
    node.call("SET", "last", time.time())
    return moment(node)[0]


def test_config_set_refuses_an_archive_that_cannot_work():
    with Bucket() as store, Cluster(1, extra=store.node_options) as c:
        node = c.leader()
        for url, reason in [("relative/path", "absolute"), (f"{store.scratch}/absent", "absent"), (__file__, __file__),
                            ("s3://absent-bucket/x", "absent-bucket"), (f"{node.dir}/journal", "outside the data")]:
            error = error_of(node, "CONFIG", "SET", "maxclients", 77, "archive", url)
            assert error.startswith("ERR CONFIG SET failed") and reason in error, error
        store.proxy.ignores_conditions = True
        assert error_of(node, "CONFIG", "SET", "archive", store.url).startswith("ERR CONFIG SET failed")
        assert node.call("CONFIG", "GET", "archive") == [b"archive", b""] and status(node)["archive"] == ""
        assert node.call("CONFIG", "GET", "maxclients")[1] != b"77"
        assert node.call("CONFIG", "GET", "archive-secret-key") == []
        assert "has no archive" in error_of(node, "HF.ARCHIVE", "BASE")

        store.proxy.ignores_conditions = False
        start_archive(c, store)
        store.set_fault(500)
        assert error_of(node, "HF.ARCHIVE", "SYNC").startswith("ERR the log cannot be archived")
        store.set_fault(None)
        wait_for("the store", lambda: node.call("HF.ARCHIVE", "SYNC"))
        store.set_fault("hang")
        node.call("SET", "k", "v")
        node.stop()
        assert node.proc.returncode == 0 and "stops before its last entries are archived" in node.log_text()


def test_a_follower_reports_the_archive_and_its_own_problems():
    with Directory() as store:
        store.encrypt()
        with Cluster(3, extra=store.node_options) as c:
            history = start_archive(c, store)
            follower, keyless = c.followers()
            keyless.stop()
            keyless.start("--archive-key-file", "")
            number = follower.call("HF.ARCHIVE", "BASE")
            wait_for("the base", lambda: status(follower)["bases-ended"] == number)
            index, _ = wait_archived(c)
            wait_for("the progress", lambda: status(follower)["newest-index"] >= index)
            shown = status(follower)
            assert shown["history"] == history and shown["key-id"] and not shown["error"] + shown["node-error"], shown
            wait_for("the report of the missing key", lambda: "key" in status(keyless)["node-error"])

            leader = c.leader()
            index = write_unarchived(leader)
            assert follower.call("HF.ARCHIVE", "SYNC") >= index and restorable(store, history) >= index
            index = write_unarchived(leader)
            for node in follower, keyless, leader:
                node.stop()
            assert restorable(store, history) >= index


def test_the_last_entries_are_archived_at_a_change_of_the_setting_and_at_a_stop():
    with Directory() as first, Directory() as second, Cluster(1) as c:
        node = c.leader()
        history = start_archive(c, first)
        index = write_unarchived(node)
        node.call("CONFIG", "SET", "archive", second.url)
        wait_archived(c)
        assert restorable(first, history) >= index

        index = write_unarchived(node)
        node.call("CONFIG", "SET", "archive", "")
        wait_for("the last entries", lambda: restorable(second, history) >= index)
        last = restorable(second, history)
        node.call("SET", "while", "off")
        node.call("CONFIG", "SET", "archive", first.url)  # the journal still has everything
        wait_archived(c)
        index = write_unarchived(node)
        node.stop()
        assert [r["last_index"] for r in first.histories()[history]["ranges"]] == [index]
        assert restorable(second, history) == last


def test_objects_that_disappear_are_written_again():
    with Directory() as store, Cluster(1) as c:
        history = start_archive(c, store)
        index = write_unarchived(c.leader())
        c.leader().stop()
        store.delete(store.names(f"{history}/log/")[-1])
        c.nodes[0].start().wait_ready()
        assert c.leader().call("HF.ARCHIVE", "SYNC") > index and len(store.histories()[history]["ranges"]) == 1

        c.leader().call("CONFIG", "SET", "archive-interval", 100)
        c.leader().call("HF.ARCHIVE", "SYNC")
        os.rename(f"{store.files}/{history}", f"{store.scratch}/old")
        wait_for("a new base", lambda: store.names(f"{history}/base/"))
        c.leader().call("SET", "k", "v")
        index, _ = wait_archived(c)
        assert restorable(store, history) >= index
        c.leader().wait_log("disappeared")


def test_a_copy_of_the_data_directory_does_not_continue_the_history():
    with Directory() as store, Cluster(1) as c:
        node = c.leader()
        start_archive(c, store)
        node.stop()
        shutil.copytree(node.dir, f"{store.scratch}/copy")
        node.start().wait_ready()
        node.call("SET", "k", "original")
        wait_archived(c)
        node.stop()
        objects = {name: store.get(name) for name in store.names()}
        node.dir = f"{store.scratch}/copy"
        node.start().wait_ready()
        for i in range(10):
            node.call("SET", "k", i)
        assert "another cluster writes" in error_of(node, "HF.ARCHIVE", "SYNC")
        assert objects == {name: store.get(name) for name in store.names()}


if __name__ == "__main__":
    run_tests([v for k, v in list(globals().items()) if k.startswith("test_")])
