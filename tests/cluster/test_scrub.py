#!/usr/bin/env python3
"""The scrub, `holdfast check` and `holdfast inspect`; backups and copies of damaged or deleted data."""
import contextlib
import glob
import hashlib
import json
import os
import re
import sqlite3
import subprocess

from clusters import ShimCluster
from harness import Cluster, Load, at, run_tests, tool, wait_for
from node_files import check, overwrite, read, unpack
from operations import SMALL_JOURNAL
from releases import old_tool
from replies import write_all

PAGE = 4096
NO_REPAIR = ("--auto-repair", "no")


def fill(node, mark="first", n=3000):
    write_all(node, [("SET", f"key:{i}", f"{mark}-{i:05}-" + "x" * 200) for i in range(n)])


def flip_bit(node, text=b"first-01500"):
    path = node.state_file()
    content = read(path)
    for found in re.finditer(text, content):
        overwrite(path, found.start(), bytes([content[found.start()] ^ 1]))
    assert read(path) != content


def lose_write(c, node):
    """One page of the stopped node has its earlier content, with a valid checksum."""
    node.stop()
    before = read(node.state_file())
    node.start().wait_ready()
    c.leader().call("SET", "key:1500", "later-01500-" + "x" * 200)
    c.same_digest()
    node.stop()
    page = read(node.state_file()).index(b"later-01500") // PAGE * PAGE
    overwrite(node.state_file(), page, before[page:page + PAGE])


def fault(node):
    return node.info("integrity")["integrity_status"]


def scrubs(node, result):
    return node.counter(f'scrubs_total{{result="{result}"}}')


def backup(c, *options):
    """The path of the unpacked database, and what the tool printed on stderr."""
    path = os.path.join(c.dir, "backup.zst")
    code, _, errors = tool("backup", "--force", "--out", path, *options, *at(c.leader()))
    assert code == 0, errors
    assert tool("backup", "verify", path)[0] == 0
    assert sorted(glob.glob(path + "*")) in ([path], [path, path + ".db"])
    return unpack(path), errors


def backup_by_command(node):
    conn = node.conn()
    reply = conn.call("HF.BACKUP", "START", "RECORDS", "NONE")
    copy = dict(zip(reply[::2], reply[1::2]))
    content = b""
    while len(content) < copy[b"bytes"]:
        content += conn.call("HF.BACKUP", "READ", copy[b"id"], len(content), 1 << 20)
    conn.call("HF.BACKUP", "END", copy[b"id"])
    conn.close()
    return content, copy[b"live-only"]


def test_check_finds_a_flipped_bit_and_a_lost_write():
    with Cluster(5, extra=NO_REPAIR) as c:
        fill(c.leader())
        c.settle()
        code, rows = check(c.node(1))
        assert code == 0 and [row["result"] for row in rows.values()] == ["ok"] * 5, rows
        flipped, stale = c.followers()[:2]
        lose_write(c, stale)
        os.remove(stale.state_file() + "-synced")  # without fingerprints, only the digest shows it
        flipped.stop()
        flip_bit(flipped, b"first-00700")
        code, rows = check(c.leader())
        assert code == 1 and rows[stale.name]["result"] == "unreachable", rows
        for node, reason in (flipped, "checksum"), (stale, "digest"):
            code, _, errors = tool("inspect", "--dir", node.dir)
            assert code == 1 and reason in errors, errors
            assert tool("inspect", "--quick", "--dir", node.dir)[0] == 0
            node.start().wait_listening()
        code, rows = check(c.leader())
        assert code == 1 and sorted(row["result"] for row in rows.values()) == ["damaged"] * 2 + ["ok"] * 3, rows
        assert "checksum" in rows[flipped.name]["detail"] and "digest" in rows[stale.name]["detail"], rows
        assert fault(flipped) == fault(stale) == "state-damaged"
        assert flipped.info("integrity")["integrity_suspect_from_index"] == "0"
        assert stale.info("integrity")["integrity_suspect_from_index"] != "0"
        assert check(c.leader(), "--node", f"127.0.0.1:{c.leader().port}")[0] == 0


def test_periodic_scrub_raises_no_alarm_under_load_and_finds_damage():
    with Cluster(extra=("--scrub-period", "1", "--commit-interval", "20", *NO_REPAIR)) as c:
        fill(c.leader())
        c.settle()
        load = Load(c, writers=2)
        load.start()
        try:
            for _ in range(3):
                before = [scrubs(node, "ok") for node in c.nodes]
                backup(c)
                wait_for("a scrub on each node", lambda: all(scrubs(n, "ok") > k for n, k in zip(c.nodes, before)))
        finally:
            load.stop()
        assert [(fault(node), scrubs(node, "damaged")) for node in c.nodes] == [("ok", 0)] * 3
        victim = c.followers()[0]
        victim.stop()
        flip_bit(victim)
        victim.start()
        wait_for("the scrub to find the damage", lambda: fault(victim) == "state-damaged")


def test_slow_scrub_gives_way_and_its_record_survives_a_restart():
    with Cluster(1, extra=("--scrub-period", "0")) as c:
        node = c.node(1)
        fill(node, n=8000)
        c.settle()
        node.call("CONFIG", "SET", "scrub-period", "1")
        wait_for("a scrub", lambda: scrubs(node, "ok") > 0)
        node.call("CONFIG", "SET", "scrub-rate", "300kb")
        wait_for("a step that holds the database", lambda: node.info("integrity")["scrub_step"] == "structure")
        node.call("CONFIG", "SET", "scrub-rate", "1")
        backup(c)
        assert check(node)[0] == 0
        node.call("CONFIG", "SET", "scrub-period", "86400")
        completed = node.counter("scrub_last_completed_seconds")
        assert completed > 0 and node.stop() == 0
        assert node.start().wait_ready().counter("scrub_last_completed_seconds") == completed


def test_an_idle_node_truncates_the_wal_that_a_scrub_has_held():
    with Cluster(1, extra=("--scrub-period", "0", "--commit-interval", "50")) as c:
        node = c.node(1)
        fill(node, n=8000)
        wait_for("page checksums", node.is_past_first_rewrite)
        c.settle()
        node.call("CONFIG", "SET", "scrub-rate", "1mb")
        node.call("CONFIG", "SET", "scrub-period", "1")
        wait_for("a step that holds the database", lambda: node.info("integrity")["scrub_step"] == "structure")
        node.call("CONFIG", "SET", "scrub-rate", "1")
        node.call("CONFIG", "SET", "scrub-period", "86400")
        node.call("SET", "large", b"x" * (36 << 20))
        index = int(node.info()["raft_applied_index"])
        wait_for("a commit", lambda: node.counter("state_durable_index") >= index, 180)
        node.call("CONFIG", "SET", "scrub-rate", "0")
        wait_for("the truncation", lambda: os.path.getsize(node.state_file() + "-wal") <= 32 << 20, 180)


def postpone_scrub(node):
    """Without a later commit, the WAL keeps the size of the large one."""
    wait_for("page checksums", node.is_past_first_rewrite)
    node.call("CONFIG", "SET", "commit-interval", "60000")
    node.call("SET", "large", b"x" * (65 << 20))
    wait_for("a large WAL", lambda: os.path.getsize(node.state_file() + "-wal") > 64 << 20, 180)
    node.call("CONFIG", "SET", "scrub-period", "1")
    wait_for("a scrub", lambda: node.counter("scrub_running") == 1)
    node.call("CONFIG", "SET", "scrub-period", "86400")
    node.call("CONFIG", "SET", "scrub-rate", "0")
    wait_for("the postponement", lambda: "scrub waits" in node.log_text())
    assert scrubs(node, "ok") == 0


def test_scrub_waits_for_heavy_writing_to_end_but_not_forever():
    for words in ("CONFIG SET commit-interval 50", "CONFIG SET scrub-period 1", "HF.CHECK START"):
        with Cluster(1, extra=("--scrub-period", "0", "--scrub-rate", "1", "--commit-bytes", "32mb")) as c:
            node = c.node(1)
            postpone_scrub(node)
            node.call(*words.split())
            wait_for(f"the end of the scrub after {words}", lambda n=node: scrubs(n, "ok") > 0, 180)
            assert (os.path.getsize(node.state_file() + "-wal") <= 64 << 20) == ("commit-interval" in words), words


def test_inspect_reads_the_wal_of_a_killed_node_and_changes_nothing():
    def files():
        paths = glob.glob(f"{node.dir}/**", recursive=True)
        return {path: hashlib.sha256(read(path)).digest() for path in paths if os.path.isfile(path)}

    with Cluster(1) as c:
        node = c.node(1)
        fill(node)
        c.settle()
        node.stop()
        node.start().wait_ready().call("SET", "one", "more")
        index = int(node.info()["raft_applied_index"])
        wait_for("a commit", lambda: node.counter("state_durable_index") >= index)
        node.kill()
        before = files()
        code, out, errors = tool("inspect", "--json", "--dir", node.dir)
        assert code == 0 and json.loads(out)["state"]["keys"] == 3001, errors
        assert files() == before
        flip_bit(node)
        code, out, _ = tool("inspect", "--json", "--dir", node.dir)
        assert code == 1 and "checksum" in json.loads(out)["state_problem"], out


def test_backup_of_damaged_data_comes_from_another_member():
    with Cluster(extra=NO_REPAIR) as c:
        fill(c.leader())
        c.settle()
        victim = c.followers()[0]
        lose_write(c, victim)
        victim.start()
        c.settle()
        path, errors = backup(c)
        assert "damaged" in errors and b"later-01500" in read(path), errors
        assert fault(victim) == "state-damaged"
        code, _, errors = tool("backup", "--out", f"{c.dir}/none.zst", "--node", f"127.0.0.1:{victim.port}")
        assert code == 1 and "damaged" in errors and not glob.glob(f"{c.dir}/none*"), errors


def test_member_joins_although_the_leader_is_damaged():
    with Cluster(extra=SMALL_JOURNAL, room=1) as c:
        fill(c.leader())
        c.settle()
        victim = c.followers()[0]
        lose_write(c, victim)
        victim.start()
        c.settle().call("HF.TRANSFER", victim.name)
        wait_for("the damaged node to lead", lambda: c.leader() is victim)
        # A new leader's first marker may cut nothing, and the next one needs snapshot-journal-bytes of entries.
        wait_for("a journal that a new member cannot start from", lambda: (
            victim.call("PUBLISH", "entry", "x" * 20000) == 0 and int(victim.info()["raft_first_index"]) > 2))
        new = c.add("new").wait_ready()
        wait_for("the repair", lambda: victim.info("integrity").get("integrity_last_status") == "state-damaged")
        c.same_digest()
        assert new.call("GET", "key:1500").startswith(b"later")
        assert check(new)[0] == 0


def delete_secrets(node, has_collections=True):
    """Leaves deleted data in free pages, within used pages, in dropped trees and in a flushed database."""
    write_all(node, [("SET", f"key:{i}", ("secret" if i % 3 else "kept") + "x" * 100) for i in range(3000)])
    if has_collections:
        write_all(node, [("HSET", "hash", f"secret{i}", "secret" * 300) for i in range(2000)])
        write_all(node, [("SELECT", 1), *[("SET", f"secret{i}", "secret") for i in range(20000)]])
    index = int(node.info()["raft_applied_index"])
    wait_for("a commit", lambda: node.counter("state_durable_index") >= index)
    write_all(node, [("DEL", f"key:{i}") for i in range(3000) if i % 3])
    if has_collections:
        write_all(node, [("DEL", "hash"), ("SELECT", 1), ("FLUSHDB",)])


def assert_live_only(path):
    content = read(path)
    assert content.count(b"secret") == 0 and content.count(b"kept") == 1000
    db = sqlite3.connect(path)
    assert db.execute("PRAGMA integrity_check").fetchall() == [("ok",)]
    assert db.execute("PRAGMA freelist_count").fetchone() == (0,)
    db.close()


def data_bytes(path):
    """The size of a database without the table for WATCH, which has a fixed limit."""
    with contextlib.closing(sqlite3.connect(f"file:{path}?immutable=1", uri=True)) as db:
        query = "SELECT total(pgsize) FROM dbstat WHERE name = 'deletions'"
        return os.path.getsize(path) - db.execute(query).fetchone()[0]


def test_backup_has_live_data_only():
    with Cluster(1) as c:
        node = c.node(1)
        c.settle()
        delete_secrets(node)
        content, is_live_only = backup_by_command(node)
        assert is_live_only and b"secret" not in content
        assert_live_only(backup(c)[0])
        node.call("FLUSHALL")
        assert data_bytes(backup(c)[0]) < 100000
        assert tool("restore", f"{c.dir}/backup.zst", "--dir", f"{c.dir}/restored")[0] == 0
        assert data_bytes(glob.glob(f"{c.dir}/restored/state-*.db")[0]) < 100000


def test_tool_removes_deleted_data_if_the_node_has_no_room():
    with ShimCluster(1) as c:
        node = c.node(1)
        c.settle()
        delete_secrets(node)
        node.rules("write *copy-* ENOSPC")
        assert not backup_by_command(node)[1]
        assert_live_only(backup(c)[0])
        node.rules("free * 20000000")
        node.call("DEL", "a change")
        assert_live_only(backup(c)[0])


def leave_mostly_free(node):
    for commands in [("SET", i, "x" * 3000) for i in range(1500)], [("DEL", i) for i in range(1, 1500)]:
        write_all(node, commands)
        index = int(node.info()["raft_applied_index"])
        wait_for("a commit", lambda: node.counter("state_durable_index") >= index)


def test_new_member_does_not_inherit_free_pages():
    with Cluster(1, extra=(*SMALL_JOURNAL, "--auto-compact", "no"), room=1) as c:
        c.settle()
        leave_mostly_free(c.node(1))
        new = c.add("new").wait_ready()
        c.same_digest()
        assert os.path.getsize(new.state_file()) < 1000000 and os.path.getsize(c.node(1).state_file()) > 4000000


def test_the_tool_of_the_last_release_takes_a_backup():
    with Cluster(1) as c:
        fill(c.leader())
        c.settle()
        path = f"{c.dir}/backup.zst"
        subprocess.run([old_tool(), "backup", "--out", path, *at(c.leader())], check=True, capture_output=True)
        assert tool("backup", "verify", path)[0] == 0
        assert b"key:1500" in live_keys(unpack(path))


def live_keys(path):
    db = sqlite3.connect(path)
    keys = b" ".join(row[0] for row in db.execute("SELECT key FROM keys"))
    db.close()
    return keys


if __name__ == "__main__":
    run_tests([f for name, f in sorted(globals().items()) if name.startswith("test_") and callable(f)])
