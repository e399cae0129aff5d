#!/usr/bin/env python3
"""The segment files of topics in copies, repairs, backups and restores."""
import glob
import hashlib
import json
import os
import shutil
import sqlite3
import tempfile

import tiers
from clusters import ShimCluster
from harness import Cluster, at, run_tests, tool, wait_for
from node_files import check, overwrite, read, unpack
from operations import SMALL_JOURNAL
from replies import write_all
from restores import is_recent

RECORDS = 610  # in 12 segments of two partitions, and two tails


def value(i):
    return hashlib.shake_128(b"%d" % i).digest(10000)


def fill(c):
    leader = c.leader()
    leader.call("HF.TOPIC", "CREATE", "t", "PARTITIONS", 2, "SET", "segment.bytes", 500000)
    write_all(leader, [("HF.PRODUCE", "t", "PARTITION", i % 2, "VALUE", value(i)) for i in range(RECORDS - 2)])
    for i in RECORDS - 2, RECORDS - 1:
        leader.call("HF.PRODUCE", "t", "PARTITION", i % 2, "VALUE", value(i))
    c.same_digest()
    index = int(leader.info()["raft_applied_index"])
    wait_for("a commit", lambda: all(node.counter("state_durable_index") >= index for node in c.nodes))


def assert_records(node):
    """Returns the first offset of partition 0."""
    for partition in 1, 0:
        (_, end, records), = node.call("HF.FETCH", "t", partition, "FIRST", "COUNT", RECORDS)
        assert end == RECORDS // 2
        assert [r[3] for r in records] == [value(2 * i + partition) for i in range(end - len(records), end)]
    return end - len(records)


def segments(directory):
    return {os.path.basename(path): read(path) for path in glob.glob(os.path.join(directory, "*.seg"))}


def topics_dir(node):
    return os.path.join(node.dir, "topics")


def back_up(c, *options):
    path = os.path.join(c.dir, "backup.zst")
    code, out, errors = tool("backup", "--force", "--json", "--out", path, *options, *at(c.leader()))
    assert code == 0, errors
    return path, json.loads(out)


def restore(node, path, *options):
    shutil.rmtree(node.dir)
    code, out, errors = tool("restore", path, "--dir", node.dir, "--peer-address", f"127.0.0.1:{node.peer_port}",
                             *options)
    assert code == 0, errors
    return out


def test_new_member_gets_the_files_and_repairs_them():
    with Cluster(1, extra=SMALL_JOURNAL, room=1) as c:
        fill(c)
        expected = segments(topics_dir(c.node(1)))
        new = c.add("new").wait_ready()
        c.same_digest()
        assert new.counter("raft_state_installs_total") == 1 and segments(topics_dir(new)) == expected

        damaged = os.path.join(topics_dir(new), min(expected))
        new.stop()
        overwrite(damaged, 1000, b"damage")
        code, out, errors = tool("inspect", "--dir", new.dir, "--json")
        assert code == 1 and json.loads(out)["records"]["damaged_blocks"] == 1 and damaged in errors, (out, errors)
        assert tool("inspect", "--dir", new.dir, "--quick")[0] == 0
        new.start().wait_ready()
        code, rows = check(new)
        assert code == 1 and rows["new"]["result"] == "damaged" and rows["1"]["result"] == "ok", rows
        wait_for("the repair", lambda: new.info("integrity")["repaired_blocks"] == "1")
        assert check(new)[0] == 0

        new.stop()
        shutil.rmtree(topics_dir(new))
        new.start().wait_ready()
        wait_for("the files", lambda: segments(topics_dir(new)) == expected)
        wait_for("the end of the repair", lambda: new.info("integrity")["damaged_blocks"] == "0")


def test_backup_has_the_records():
    with Cluster(1) as c:
        node = c.node(1)
        fill(c)
        expected = segments(topics_dir(node))
        path, result = back_up(c)
        assert result["records"] == "all" and result["record_bytes"] == sum(map(len, expected.values())), result
        assert tool("backup", "verify", path)[0] == 0
        assert tool("sql", path, "SELECT count(*) FROM keys")[:2] == (0, "0\n")
        db = sqlite3.connect(unpack(path))
        assert db.execute("PRAGMA quick_check").fetchone() == ("ok",)
        db.close()
        node.stop()

        restore(node, path)
        assert segments(topics_dir(node)) == expected and tool("inspect", "--dir", node.dir)[0] == 0
        assert assert_records(node.start().wait_ready()) == 0
        node.stop()

        elsewhere = os.path.join(c.dir, "elsewhere")
        assert f"--topics-dir {elsewhere}" in restore(node, path, "--topics-dir", elsewhere)
        assert "--topics-dir" in tool("inspect", "--dir", node.dir)[2]
        assert tool("inspect", "--dir", node.dir, "--topics-dir", elsewhere)[0] == 0
        other = os.path.join(c.dir, "other")
        code, _, errors = tool("restore", path, "--dir", other, "--topics-dir", elsewhere)
        assert code == 1 and "empty it" in errors and segments(elsewhere) == expected, errors

        content = read(path)
        for damaged in content[:-200000], content[:-200000] + b"damage" + content[-199994:]:
            with open(path, "wb") as f:
                f.write(damaged)
            assert "damaged" in tool("backup", "verify", path)[2]
            shutil.rmtree(other, ignore_errors=True)
            assert tool("restore", path, "--dir", other)[0] == 1 and not os.path.exists(other)


def test_backup_without_records_begins_at_the_tails():
    with Cluster(1) as c:
        node = c.node(1)
        fill(c)
        path, result = back_up(c, "--records", "none")
        assert result["file_bytes"] < 600000 and tool("backup", "verify", path)[0] == 0, result
        node.stop()
        assert "omits" in restore(node, path)
        assert tool("inspect", "--dir", node.dir)[0] == 0
        assert RECORDS // 2 - 27 < assert_records(node.start().wait_ready()) <= RECORDS // 2
        assert is_recent(node.call("HF.PRODUCE", "t", "PARTITION", 0, "VALUE", "next")[1])


def test_backup_of_a_database_without_page_checksums():
    c = ShimCluster(1)
    node = c.node(1)
    node.rules("write *.db-new ENOSPC")  # the rewrite that adds the checksums fails
    with c:
        fill(c)
        for records in "none", "all":
            path, _ = back_up(c, "--records", records, "--raw")
            assert read(unpack(path))[20] == 0, "the header reserves bytes for checksums"
            code, _, errors = tool("restore", path, "--dir", os.path.join(c.dir, records))
            assert code == 0, errors


def test_records_follow_a_database_that_the_tool_rewrites():
    with ShimCluster(1) as c:
        node = c.node(1)
        fill(c)
        expected = segments(topics_dir(node))
        node.rules("write *copy-* ENOSPC")
        path, _ = back_up(c, "--records", "all")
        node.wait_log("too little free disk space")
        node.stop()
        restore(node, path)
        assert segments(topics_dir(node)) == expected
        assert assert_records(node.start().wait_ready()) == 0


def test_backup_of_a_tiered_topic():
    with tempfile.TemporaryDirectory() as tier, Cluster(1, [*tiers.QUICK, "--tier-url", f"file://{tier}"]) as c:
        node = c.node(1)
        tiers.create_tiered(c, "local.retention.bytes", 16000)
        tiers.produce(node, 0, 32)
        wait_for("the files to go", lambda: tiers.files_of(node) == {4})
        path, result = back_up(c, "--records", "local")
        assert result["remote_segments"] == 3, result
        local = shutil.move(path, path + ".local")
        code, output, errors = tool("backup", "verify", local)
        assert (code, output) == (1, "") and "it only names 3 segments in the tier" in errors, errors
        assert "is a sound partial backup" in tool("backup", "verify", local, "--partial")[1]
        path, result = back_up(c)
        assert result["remote_segments"] == 0 and tool("backup", "verify", path)[0] == 0, result
        node.stop()

        assert "3 segments of topics are only in the tier" in restore(node, local)
        tiers.check(node.start().wait_ready(), 0, 32)
        node.stop()

        restore(node, path)
        c.extra = []
        tiers.check(node.start().wait_ready(), 0, 32)
        assert [s["state"] for s in tiers.segments(node)] == ["local"] * 4


if __name__ == "__main__":
    run_tests([f for name, f in sorted(globals().items()) if name.startswith("test_") and callable(f)])
