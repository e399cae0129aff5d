#!/usr/bin/env python3
"""The segment files of topics under real processes: the tier in minio and in a directory, topics-dir, and a full disk.
Run: HOLDFASTD=build/holdfastd [MINIO=path] tests/cluster/test_tier.py [part of a test's name ...]"""
import glob
import os
import shutil
import tempfile

from clusters import MIB, ShimCluster
from harness import Cluster, Node, at, run_tests, tool, wait_for
from replies import as_map, error_of
from stores import BUCKET, KEY, SECRET, Minio
from tiers import (QUICK, check, create, create_tiered, files_of, objects_in, produce, segments, status, value,
                   wait_states)


def objects_of(minio):
    return {name.removeprefix("prefix/") for name in minio.names()}


def flags_for(minio):
    return ["--tier-url", f"{minio.endpoint}/{BUCKET}/prefix", "--tier-access-key", KEY, "--tier-secret-key", SECRET]


def test_records_move_to_minio_and_are_read_from_there():
    with Minio() as minio, Cluster(3, extra=QUICK + flags_for(minio)) as c:
        create_tiered(c, "local.retention.bytes", 16000)
        leader, wrong = c.leader(), c.followers()[0]
        wrong.stop()
        wrong.start("--tier-secret-key", "a-wrong-secret").wait_ready()
        produce(leader, 0, 32)
        wait_states(leader, "remote", "remote", "remote", "uploaded")
        assert objects_of(minio) == {s["object"] for s in segments(leader)}
        for node in c.nodes:
            wait_for("the files to go", lambda: files_of(node) == {4} or "SignatureDoesNotMatch" in node.log_text())
            check(node, 0, 32)
        assert files_of(wrong) == {1, 2, 3, 4} and "a-wrong-secret" not in wrong.log_text()
        assert leader.counter("tier_read_bytes_total") > 0 and leader.counter("segment_read_errors_total") == 0
        wrong.stop()
        wrong.start()
        wait_for("the files to go after the correction", lambda: files_of(wrong) == {4})

        minio.kill()
        produce(leader, 32, 48)
        wait_for("a stalled upload", lambda: [s["state"] for s in segments(leader)[3:5]] == ["remote", "uploading"])
        check(leader, 0, 48)  # from its cache and its files
        wrong.stop()
        wrong.start().wait_ready()
        assert error_of(wrong, "HF.FETCH", "t", 0, 0).startswith("TRYAGAIN")
        check(wrong, 24, 48)
        leader.kill()
        minio.start()
        successor = c.leader()
        wait_states(successor, *["remote"] * 5, "uploaded")
        wait_for("the end of the read errors", lambda: len(successor.call("HF.FETCH", "t", 0, 0)[0][2]) == 48)
        check(successor, 0, 48)

        successor.call("HF.TOPIC", "TRIM", "t", 0, 20)
        wait_for("the trimmed objects to go", lambda: objects_of(minio) == {s["object"] for s in segments(successor)})
        assert len(objects_of(minio)) == 4
        leader.start().wait_ready()
        check(leader, 20, 48)
        wait_for("the former leader's files to go", lambda: files_of(leader) == {6})
        c.same_digest()


def test_a_restored_cluster_deletes_other_objects_only_after_adoption():
    with tempfile.TemporaryDirectory() as tier, Cluster(1, extra=QUICK + ["--tier-url", tier]) as c, \
            Cluster(0, room=1, extra=c.extra) as trial:
        live, restored = c.nodes[0], Node(trial, 1)
        create_tiered(c, "local.retention.bytes", 16000)
        produce(live, 0, 24)
        wait_states(live, "remote", "remote", "uploaded")
        theirs = objects_in(tier)
        assert tool("backup", *at(live), "--records", "local", "--out", f"{c.dir}/backup")[0] == 0
        assert tool("restore", f"{c.dir}/backup", "--dir", restored.dir, "--peer-address",
                    f"127.0.0.1:{restored.peer_port}")[0] == 0
        restored.is_alone = True
        trial.nodes.append(restored)
        restored.start().wait_ready()
        check(restored, 0, 24)
        wait_for("an object of its own", lambda: [s["state"] for s in segments(restored) if s["object"] not in theirs]
                 == ["uploaded"])
        restored.call("HF.TOPIC", "DELETE", "t")
        wait_for("only the other objects to remain", lambda: status(restored)["unused-objects"] == 3)
        assert objects_in(tier) == theirs
        check(live, 0, 24)

        live.stop()
        restored.call("HF.TIER", "ADOPT")
        wait_for("the adopted objects to go", lambda: status(restored)["unused-objects"] == 0)
        assert not objects_in(tier)


def test_a_backup_reads_remote_segments_that_are_deleted_meanwhile():
    with tempfile.TemporaryDirectory() as tier, Cluster(1, extra=["--commit-interval", "50", "--tier-url", tier]) as c:
        node = c.nodes[0]
        create_tiered(c, "local.retention.bytes", 16000)
        produce(node, 0, 24)
        wait_states(node, "remote", "remote", "uploaded")
        wait_for("the files to go", lambda: files_of(node) == {3})
        backup = as_map(node.call("HF.BACKUP", "START", "RECORDS", "ALL"))
        node.call("HF.TOPIC", "DELETE", "t")
        blocks = node.call("HF.BACKUP", "READ", backup["id"], backup["bytes"], backup["record-bytes"])
        assert all(value(offset) in blocks for offset in range(24))


def test_records_stay_local_until_a_tier_is_configured():
    with tempfile.TemporaryDirectory() as tier, Cluster(1, extra=QUICK) as c:
        node = c.nodes[0]
        create(c, "remote.storage.enable", "true", "local.retention.bytes", 0)
        node.wait_log("the cluster has no tier")
        produce(node, 0, 16)
        wait_states(node, "local", "local")
        assert "tier-url" in error_of(node, "HF.TIER", "ADOPT")
        node.stop()
        code, said = node.run("--tier-url", "bucket/prefix")
        assert code != 0 and "https://HOST/BUCKET" in said, said
        node.start("--tier-url", tier).wait_ready()
        c.settle()
        wait_states(node, "remote", "remote")
        check(node, 0, 16)


def test_topics_dir_belongs_to_one_node():
    with Cluster(1, extra=QUICK) as c, Cluster(0, room=1) as second:
        node, other, folder = c.nodes[0], Node(second, 1), f"{c.dir}/records"
        other.is_alone = True

        def refusal(which, *flags):
            code, said = which.run(*flags)
            assert code != 0, said
            return said

        create(c)
        produce(node, 0, 12)
        node.stop()
        assert "move its files" in refusal(node, "--topics-dir", folder)
        for path in glob.glob(f"{node.dir}/topics/*"):
            shutil.move(path, folder)
        node.start("--topics-dir", folder).wait_ready()
        produce(node, 12, 20)
        check(node, 0, 20)
        assert "locked" in refusal(other, "--topics-dir", folder)
        node.stop()
        assert files_of(node, folder) == {1, 2, 3} and not files_of(node)
        assert "another data directory" in refusal(other, "--topics-dir", folder)
        assert "check topics-dir" in refusal(node)
        assert "check topics-dir" in refusal(node, "--topics-dir", f"{c.dir}/not-mounted")


def test_a_full_topics_dir_refuses_appends_and_can_be_trimmed():
    c = ShimCluster(1, QUICK + ["--min-free-disk", "16mb"])
    node, folder = c.nodes[0], f"{c.dir}/records"
    node.extra += ["--topics-dir", folder]
    with c:
        create(c)
        produce(node, 0, 16)
        wait_for("the files and the reserve", lambda: files_of(node, folder) == {1, 2} and os.path.exists(
            f"{folder}/ballast"))
        node.rules("write */records/*.seg ENOSPC")
        produce(node, 16, 20)
        wait_for("a failed write", lambda: "records cannot be written now" in node.log_text())
        check(node, 0, 20)
        node.rules("write */records/*.seg ENOSPC", f"free */records {MIB}")
        wait_for("the shortage to be known", lambda: "in topics-dir" in node.http("/readyz")[1])
        assert error_of(node, "HF.PRODUCE", "t", "VALUE", "x").startswith("NOSPACE")
        wait_for("the reserve to be given up", lambda: not os.path.exists(f"{folder}/ballast"))
        node.rules(f"free */records {5 * MIB}")
        node.call("HF.TOPIC", "TRIM", "t", 0, 16)
        wait_for("the trimmed files to go", lambda: files_of(node, folder) == {3})
        node.rules()
        node.wait_ready()
        produce(node, 20, 24)
        node.kill()
        node.start().wait_ready()
        check(node, 16, 24)


if __name__ == "__main__":
    run_tests([test for name, test in list(globals().items()) if name.startswith("test_")])
