#!/usr/bin/env python3
"""The base backups of an archive, its retention, and what operators see of both.
Run: HOLDFASTD=build/holdfastd [MINIO=path] tests/cluster/test_bases.py [part of a test's name ...]"""
import json
import os
import re
import time

import tiers
from archives import Bucket, Directory, moment, start_archive, status, take_base, wait_archived
from harness import PATIENCE, Cluster, Node, at, run_tests, tool, wait_for
from stores import KEY, SECRET


def test_retention_keeps_the_last_base_before_the_horizon():
    with Directory() as store, Cluster(1, extra=store.node_options) as c:
        node = c.nodes[0]
        history = start_archive(c, store, "archive-base-interval", 1, "archive-retention", 2)
        first = status(node)

        def is_pruned():
            node.call("INCR", "n")
            now = status(node)
            assert now["oldest-index"] == first["oldest-index"] or now["oldest-ms"] <= now["now-ms"] - 2000, now
            return now["oldest-index"] > first["oldest-index"] and f"{history}/log/{1:020}" not in store.names()
        wait_for("the first base and log object to expire", is_pruned, PATIENCE, 0.1)
        index, digest = wait_archived(c)
        node.stop()
        store.run("archive", "verify", store.url)
        assert store.restored("--index", index) == digest


def test_the_range_of_a_new_archive_is_not_reversed():
    """The first base is taken after the last upload of the log, and the survey that follows it reads its time."""
    with Directory() as store, Cluster(1, extra=store.node_options) as c:
        node = c.leader()
        node.call("SET", "k", "v")
        node.call("CONFIG", "SET", "archive-interval", 3600000)
        node.call("CONFIG", "SET", "archive", store.url)

        def has_bases(n):
            now = status(node)
            assert now["oldest-ms"] <= now["newest-ms"] or now["newest-index"] == 0, now
            return node.counter("archive_bases_total") >= n and now["newest-index"] != 0
        wait_for("the first base", lambda: has_bases(1))
        node.call("HF.ARCHIVE", "BASE")
        wait_for("the next base, which follows the survey", lambda: has_bases(2))
        first, last = re.search(r"restorable from (\S+) to (\S+)", tool("status", *at(node))[1]).groups()
        assert first <= last


def test_a_lost_log_object_causes_a_new_base():
    with Directory() as store, Cluster(1, extra=store.node_options) as c:
        node = c.nodes[0]
        history = start_archive(c, store)
        node.call("SET", "lost", 1)
        lost_index = wait_archived(c)[0]
        lost = store.names(f"{history}/log/0")[-1]
        node.call("SET", "later", 1)
        index, digest = wait_archived(c)
        store.delete(lost)
        node.call("CONFIG", "SET", "archive-retention", 4)  # shortens the time to the next survey
        wait_for("a new base", lambda: status(node)["base-index"] > lost_index)
        node.wait_log("missing or damaged")
        assert index <= status(node)["base-index"]
        index, digest = wait_archived(c)
        node.stop()
        assert store.restored("--index", index) == digest


def test_a_part_is_retried_and_does_not_delay_the_log():
    with Bucket() as store, Cluster(1, extra=store.node_options) as c:
        node = c.nodes[0]
        start_archive(c, store)
        copies = node.counter("snapshot_copies_total")
        node.call("SET", "two parts", os.urandom(9 << 20))
        store.proxy.once(503, "PUT", "/parts/")
        store.proxy.once("lost", "PUT", "/parts/")
        is_held = store.proxy.once("hang", "PUT", "/parts/.*1$")
        node.call("HF.ARCHIVE", "BASE")
        assert is_held.wait(PATIENCE)
        node.call("SET", "meanwhile", 1)
        index, digest = wait_archived(c)
        assert "next base" in tool("archive", "status", *at(node))[1]
        store.proxy.release()
        wait_for("the base", lambda: status(node)["bases"] == 2)
        assert status(node)["error"] == "" and node.counter("snapshot_copies_total") == copies + 1

        is_held = store.proxy.once("hang", "PUT", "/parts/")
        node.call("HF.ARCHIVE", "BASE")
        assert is_held.wait(PATIENCE)
        node.stop()
        store.proxy.release()
        assert store.restored("--index", index) == digest


def tiered_cluster(store, n=1):
    return Cluster(n, extra=[*store.node_options, *tiers.QUICK, "--tier-url", tier_of(store)])


def tier_of(store):
    os.makedirs(f"{store.scratch}/tier", exist_ok=True)
    return f"{store.scratch}/tier"


def fill_tier(c, n_segments):
    """Returns the names of the objects, once the nodes have no files of them."""
    tiers.create_tiered(c, "local.retention.bytes", 0)
    tiers.produce(c.leader(), 0, 8 * n_segments)
    tiers.wait_states(c.leader(), *["remote"] * n_segments)
    wait_for("the files to be deleted", lambda: not any(tiers.files_of(node) for node in c.nodes))
    return [segment["object"] for segment in tiers.segments(c.leader())]


def next_base(c):
    c.leader().call("INCR", "n")
    take_base(c)


def copies(store, history):
    """The names of the objects with bytes of segments, by the id of the segment."""
    found = {}
    for name in store.names(f"{history}/segments/"):
        found.setdefault(int(os.path.basename(name).split("-")[0]), []).append(name)
    return found


def restore(store, trial, *options):
    """Returns the running node and the output of the tool."""
    node = Node(trial, 1)
    out = store.run("restore", store.url, "--dir", node.dir, "--peer-address", f"127.0.0.1:{node.peer_port}",
                    "--keep-archive", *options)
    node.is_alone = True
    trial.nodes.append(node)
    return node.start().wait_ready(), out


def test_bases_share_one_copy_of_each_segment():
    with Directory() as store:
        store.encrypt()
        with tiered_cluster(store, 3) as c, Cluster(0, room=1) as trial:
            fill_tier(c, 3)
            tiers.produce(c.leader(), 24, 26)
            history = start_archive(c, store)
            first = copies(store, history)
            assert sorted(first) == [1, 2, 3, 4] and all(store.get(names[0])[11] == 1 for names in first.values())

            successor = c.followers()[0]
            c.leader().call("HF.TRANSFER", successor.name)
            wait_for("the new leader", lambda: c.leader() is successor)
            tiers.produce(successor, 26, 30)
            next_base(c)
            second = copies(store, history)
            assert second == {**first, 4: first[4] + second[4][1:2]} and len(second[4]) == 2, second
            assert successor.counter("tier_read_bytes_total") == 0

            successor.call("HF.TOPIC", "TRIM", "t", 0, 8)
            next_base(c)
            assert copies(store, history) == second  # the earlier bases still need segment 1
            store.run("archive", "verify", store.url)
            successor.call("CONFIG", "SET", "archive-retention", 1)
            del second[1]
            wait_for("the copy of the trimmed segment to go", lambda: copies(store, history) == second)
            tiers.produce(successor, 30, 40)
            wait_archived(c)
            successor.call("CONFIG", "SET", "archive", "")
            tiers.check(restore(store, trial)[0], 8, 40)  # that node has no tier


def test_segments_are_sealed_again_after_a_rotation_of_the_key():
    with Directory() as store:
        store.encrypt()
        path, new = store.tool_options[-1], store.key_file("new")
        with tiered_cluster(store) as c, Cluster(0, room=1) as trial:
            node = c.nodes[0]
            fill_tier(c, 2)
            history = start_archive(c, store)
            first = copies(store, history)
            node.stop()
            with open(path, "r+", encoding="ascii") as keys, open(new, encoding="ascii") as key:
                both = key.read() + keys.read()
                keys.seek(0)
                keys.write(both)
            node.start().wait_ready()
            next_base(c)
            node.call("CONFIG", "SET", "archive-retention", 1)
            wait_for("the old copies to go", lambda: not {*first[1], *first[2]} & set(store.names()))
            index = status(node)["base-index"]
            node.stop()
            store.tool_options = ("--key-file", new)
            tiers.check(restore(store, trial, "--index", index)[0], 0, 16)


def test_a_restore_uses_the_intact_objects_of_the_tier():
    with Directory() as store, Bucket(has_proxy=False) as tier:
        settings = ["--tier-url", tier.url, "--tier-endpoint", tier.minio.endpoint]
        extra = [*tiers.QUICK, *settings, "--tier-access-key", KEY, "--tier-secret-key", SECRET]
        store.env = {"HOLDFAST_TIER_ACCESS_KEY": KEY, "HOLDFAST_TIER_SECRET_KEY": SECRET}
        with Cluster(1, extra=extra) as c, Cluster(0, room=1, extra=extra) as trial:
            live = c.nodes[0]
            objects = fill_tier(c, 3)
            start_archive(c, store)
            tiers.produce(live, 24, 42)
            tiers.wait_states(live, *["remote"] * 5, "open")
            wait_archived(c)
            live.stop()
            tier.delete(objects[0])
            tier.put(objects[1], tier.get(objects[1])[:-1] + b"x")
            tier.delete(tier.names()[-1])  # only the log has its records
            left = tier.names()

            restored, out = restore(store, trial, *settings)
            assert "2 segments of topics were verified" in out and "3 segments of the tier were" in out, out
            assert not tiers.files_of(restored) & {3, 4}
            tiers.check(restored, 0, 42)

            wait_for("the end of its own uploads", lambda: tiers.segments(restored)[4]["state"] == "remote")
            restored.call("HF.TOPIC", "DELETE", "t")
            wait_for("only the objects of the old cluster to remain",
                     lambda: tiers.status(restored)["unused-objects"] == 2 and tier.names() == left)


def test_a_base_completes_without_a_lost_object():
    with Directory() as store, tiered_cluster(store) as c, Cluster(0, room=1) as trial:
        node = c.nodes[0]
        paths = [f"{tier_of(store)}/{name}" for name in fill_tier(c, 5)]
        os.rename(paths[0], f"{store.scratch}/first")
        os.truncate(paths[2], 100)
        node.call("SET", "balance", 17)
        os.rename(tier_of(store), f"{store.scratch}/unmounted")  # an outage is no loss
        node.call("CONFIG", "SET", "archive-interval", 100, "archive", store.url)
        wait_for("the base to fail", lambda: "cannot read a block" in node.info("archive")["archive_warning"])
        os.rename(f"{store.scratch}/unmounted", f"{store.scratch}/tier")
        start_archive(c, store)
        lost = "offsets 0 to 7 of topic t, partition 0, and offsets 16 to 23 of topic t, partition 0"
        for command, expected in (("status",), 0), (("archive", "status"), 1), (("check", "--quiet"), 1):
            code, out, _ = tool(*command, *at(node))
            assert code == expected and f"the tier has lost {lost}, which the last base backup lacks" in out, out
        assert lost in json.loads(tool("check", "--quiet", "--json", *at(node))[1])["lost_records"]
        assert lost in store.run("archive", "verify", store.url)
        os.mkdir(f"{store.files}/{'1' * 32}")
        store.put(f"{'1' * 32}/probe", b"x")
        assert "only copy" in tool("archive", "delete", "--history", "1" * 32, *at(node))[2]
        assert store.run("sql", store.url, "SELECT value FROM strings WHERE key = 'balance'") == "17\n"

        restored, out = restore(store, trial)
        assert f"omit them: {lost}" in out, out
        restored.call("CONFIG", "SET", "archive", "")
        assert restored.call("GET", "balance") == b"17" and tool("check", "--quiet", *at(restored))[0] == 0
        assert restored.call("HF.FETCH", "t", 0, "FIRST", "COUNT", 1)[0][2][0][0] == 8
        assert restored.call("HF.FETCH", "t", 0, 16, "COUNT", 1)[0][2][0][0] == 24
        tiers.check(restored, 8, 16)
        tiers.check(restored, 24, 40)

        os.rename(f"{store.scratch}/first", paths[0])
        os.unlink(paths[4])
        next_base(c)
        assert status(node)["lost-records"] == (
            "the tier has lost offsets 16 to 23 of topic t, partition 0, which the last base backup lacks; "
            "the tier has lost offsets 32 to 39 of topic t, partition 0, of which the archive has a copy")
        node.call("HF.TOPIC", "TRIM", "t", 0, "END")
        next_base(c)
        assert tool("check", "--quiet", *at(node))[0] == 0 and status(node)["lost-segments"] == 0


def test_a_damaged_copy_of_a_segment_is_named_and_replaced():
    with Directory() as store, tiered_cluster(store) as c:
        node = c.nodes[0]
        fill_tier(c, 2)
        history = start_archive(c, store)
        index = status(node)["base-index"]
        next_base(c)
        name, = copies(store, history)[2]
        content = store.get(name)
        store.put(name, content[:-1] + bytes([content[-1] ^ 1]))
        assert store.refused("archive", "verify", store.url).count(f"{name} is damaged") == 1
        target = ("restore", store.url, "--index", index, "--dir")
        assert "--skip-damaged-records" in store.refused(*target, f"{store.scratch}/a")
        out = store.run(*target, f"{store.scratch}/a", "--skip-damaged-records")
        assert "omit them: offsets 8 to 15 of topic t" in out, out

        store.delete(name)
        next_base(c)
        node.stop()
        assert "omit them" not in store.run(*target, f"{store.scratch}/b")  # the new copy serves the old base too
        assert [tiers.files_of(None, f"{store.scratch}/{folder}/topics") for folder in "ab"] == [{1}, {1, 2}]


def test_the_history_from_before_a_restore_is_shown_and_deleted():
    with Directory() as store, tiered_cluster(store) as c, Cluster(0, room=1) as trial:
        fill_tier(c, 1)
        old = start_archive(c, store)
        c.leader().call("SET", "before", 1)
        wait_archived(c)
        c.nodes[0].stop()
        node, _ = restore(store, trial)
        wait_archived(trial)
        own = status(node)["history"]
        assert f"history {old} of another cluster, last written 2" in tool("status", *at(node))[1]
        assert f"history {old} of another cluster" in tool("archive", "status", *at(node))[1]
        assert f"also has history {old}" in tool("log", *at(node))[2]
        assert "SET before 1" in tool("log", "--history", old, *at(node))[1]

        names = store.names(old)
        refusals = [((old[:8], "--force"), 2, "all 32 digits"), ((own, "--force"), 1, "of this cluster"),
                    (("0" * 32,), 1, "has no history"), ((old,), 1, "may still be running")]
        for words, code, message in refusals:
            result = tool("archive", "delete", "--history", *words, *at(node))
            assert result[0] == code and message in result[2], result
        assert store.names(old) == names
        assert tool("archive", "delete", "--history", old, "--force", *at(node))[0] == 0
        assert os.listdir(store.files) == [own]
        store.run("archive", "verify", store.url)
        wait_for("the status", lambda: status(node)["other-histories"] == 0)


def test_every_node_reports_the_archive_and_its_failure():
    with Directory() as store, Cluster(3, extra=store.node_options) as c:
        node = c.followers()[0]
        code, _, errors = tool("archive", "status", *at(node))
        assert code == 1 and "has no archive" in errors, errors
        assert json.loads(tool("status", *at(node), "--json")[1])["archive"] is None
        history = start_archive(c, store)
        take_base(c)
        index = moment(c.leader())[0]
        wait_for("the follower's metrics", lambda: node.counter("archive_newest_index") >= index)
        assert abs(node.counter("archive_newest_seconds") - time.time()) < 120
        code, out, _ = tool("archive", "status", *at(node), "--json")
        assert code == 0 and (json.loads(out)["history"], json.loads(out)["url"]) == (history, store.url), out
        assert "archive: restorable from " in tool("status", *at(node))[1]

        store.set_fault("absent")
        wait_for("the failure", lambda: node.counter("archive_failing") == 1)
        code, out, _ = tool("archive", "status", *at(node))
        assert code == 1 and "warning: " in out, out
        code, out, _ = tool("status", *at(node))
        assert code == 0 and "warning: archive: " in out, out
        store.set_fault(None)
        wait_for("the recovery", lambda: tool("archive", "status", *at(node))[0] == 0)


if __name__ == "__main__":
    run_tests([f for name, f in sorted(globals().items()) if name.startswith("test_") and callable(f)])
