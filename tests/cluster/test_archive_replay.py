#!/usr/bin/env python3
"""A long log starts a base backup, and two clusters that write to one archive warn of each other."""
import json
import os
import struct
import subprocess
import time

import releases
from archives import Directory, start_archive, status, take_base, wait_archived
from harness import HOLDFASTD, PATIENCE, Cluster, Node, at, only_in_full, run_tests, tool, wait_for
from shards import Sharded

LIMIT = 4 << 20
STEP = LIMIT // 16
GLANCE_S = 5
OPTIONS = ("--archive-min-replay", str(LIMIT))


def write(node, steps, key="k"):
    """The log grows, but the state does not."""
    for _ in range(steps * 8):
        node.call("SET", key, os.urandom(STEP // 8))
    wait_for("the upload", lambda: node.call("HF.ARCHIVE", "SYNC"))


def stored_replay(store, history):
    """The uncompressed size of the log objects after the last manifest, from their headers."""
    base = max(int(name.split("/")[2][:20]) for name in store.names(f"{history}/base/") if name[-1].isdigit())
    fields = [struct.unpack_from("<12Q", store.get(name), 72) for name in store.names(f"{history}/log/")
              if name[-1].isdigit()]
    return sum(f[11] for f in fields if f[1] > base)


def wait_counted(nodes, store, history):
    def agrees():
        return {status(node)["replay-bytes"] for node in nodes} == {stored_replay(store, history)}
    wait_for("the count to equal the archive's log", agrees)
    return stored_replay(store, history)


def test_the_log_to_replay_is_bounded_across_failovers_and_restarts():
    with Directory() as store:
        store.encrypt()
        with Cluster(3, extra=store.node_options + OPTIONS) as c:
            history = start_archive(c, store)
            for turn in range(8):  # no leader writes as much as the limit
                for _ in range(6):
                    write(c.leader(), 1)
                    assert stored_replay(store, history) < 2 * LIMIT
                stopped = c.nodes if turn % 4 == 1 else [c.leader()]
                for node in stopped:
                    node.kill()
                if len(stopped) == 1:
                    c.leader(among=c.up())
                for node in stopped:
                    node.start()
                c.settle()
            wait_for("the last base", lambda: stored_replay(store, history) <= LIMIT)
            assert 3 <= len(store.histories()[history]["bases"]) <= 4
            wait_counted(c.nodes, store, history)
            follower = c.followers()[0]
            report = json.loads(tool("archive", "status", "--json", *at(follower))[1])
            assert report["replay_limit_bytes"] == LIMIT and report["replay_bytes"] <= LIMIT, report
            assert "\nto replay   " in tool("archive", "status", *at(follower))[1]
            wait_for("the metric", lambda: follower.counter("archive_replay_bytes") == stored_replay(store, history))
            index, digest = wait_archived(c)
            assert store.restored("--index", index) == digest


def test_only_new_records_raise_the_limit():
    with Directory() as store, Cluster(1, extra=OPTIONS) as c:
        node = c.leader()
        node.call("HF.TOPIC", "CREATE", "t")
        for _ in range(8):
            node.call("HF.PRODUCE", "t", "VALUE", os.urandom(STEP))
        history = start_archive(c, store)
        wait_for("the limit", lambda: status(node)["replay-limit-bytes"] > 2 * LIMIT)
        write(node, 20)
        assert wait_counted([node], store, history) > LIMIT and status(node)["bases"] == 1
        take_base(c)
        wait_for("the limit without the shared records", lambda: status(node)["replay-limit-bytes"] == LIMIT)


def test_more_log_does_not_restart_a_failing_base():
    with Directory() as store, Cluster(1, extra=OPTIONS) as c:
        node = c.leader()
        history = start_archive(c, store)
        parts = os.path.join(store.files, history, "parts")
        os.chmod(parts, 0o500)
        if os.access(parts, os.W_OK):  # root, also in a user namespace
            os.rename(parts, f"{parts}.aside")
            os.symlink("absent", parts)
        began = time.monotonic()
        write(node, 18)
        wait_for("the failure", lambda: status(node)["error"])
        for _ in range(30):
            node.call("INCR", "n")
            node.call("HF.ARCHIVE", "SYNC")
        assert node.log_text().count("base backup started") <= 2 + (time.monotonic() - began) / 20
        if os.path.islink(parts):
            os.unlink(parts)
            os.rename(f"{parts}.aside", parts)
        os.chmod(parts, 0o700)
        wait_for("the base", lambda: stored_replay(store, history) < LIMIT, 2 * PATIENCE)


def test_each_shard_counts_its_own_log():
    with Directory() as store, Sharded(1, voters=1, room=1, extra=OPTIONS) as c:
        start_archive(c, store)
        c.split()
        first, second = c.nodes
        wait_for("a restore point", lambda: first.call("HF.ARCHIVE", "SYNC"))
        before = [status(node) for node in (first, second)]
        write(second, 8, c.key_in(1))

        def shown():
            return [row["replay_bytes"] for row in json.loads(tool("archive", "status", "--json", *at(first))[1])
                    ["shard_list"]]
        wait_for("the summary", lambda: shown()[1] > LIMIT // 2 > shown()[0])
        write(second, 9, c.key_in(1))
        wait_for("the base", lambda: status(second)["base-index"] > before[1]["base-index"])
        wait_for("the summary", lambda: shown()[1] < LIMIT // 2)
        assert status(first)["base-index"] == before[0]["base-index"]
        assert {node.info("archive")["archive_other_writer"] for node in (first, second)} == {"0"}


def test_the_last_release_reads_and_continues_the_log():
    only_in_full()
    old = releases.old_server()
    with Directory() as store, Cluster(1, binary=old) as c:
        node = c.leader()
        history = start_archive(c, store)
        for binary, options in [(HOLDFASTD, OPTIONS), (old, ()), (HOLDFASTD, OPTIONS)]:
            node.stop()
            node.binary = binary
            node.start(*options).wait_ready()
            before = len(store.names(f"{history}/base/"))
            write(node, 17 if options else 1)
            wait_for("the base", lambda: len(store.names(f"{history}/base/")) == before + bool(options))
        wait_archived(c)
        subprocess.run([releases.old_tool(), "archive", "verify", store.url], check=True,
                       stdout=subprocess.DEVNULL, env={"TMPDIR": store.scratch}, timeout=4 * PATIENCE)


def test_both_clusters_warn_when_the_old_site_returns():
    def warns(node):
        return node.info("archive")["archive_other_writer"] == "1"

    with Directory() as store, Cluster(1) as c, Cluster(0, room=1) as site:
        old = c.leader()
        start_archive(c, store)
        old.kill()
        new = Node(site, 1)
        store.run("restore", store.url, "--keep-archive", "--dir", new.dir, "--peer-address",
                  f"127.0.0.1:{new.peer_port}")
        new.is_alone = True
        site.nodes.append(new)
        new.start().wait_ready()
        wait_archived(site)
        time.sleep(GLANCE_S + 1)  # the leader's first glance finds the other history unchanged
        assert status(new)["other-histories"] == 1 and tool("archive", "status", *at(new))[0] == 0

        old.start().wait_ready()
        wait_for("the warnings", lambda: all([node.call("INCR", "n") and warns(node) for node in (old, new)]),
                 2 * PATIENCE, 0.2)
        for node in (old, new):
            assert "warning: archive: another cluster is writing" in tool("status", *at(node))[1]
            assert tool("archive", "status", *at(node))[0] == 1 and node.counter("archive_other_writer") == 1
        history = status(old)["history"]
        old.stop()
        assert tool("archive", "delete", "--history", history, "--force", *at(new))[0] == 0
        wait_for("the end of the warning", lambda: not warns(new))


if __name__ == "__main__":
    run_tests([f for name, f in globals().items() if name.startswith("test_") and callable(f)])
