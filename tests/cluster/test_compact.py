#!/usr/bin/env python3
"""Compaction on real processes: disk space comes back, and deleted data is erased.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_compact.py [part of a test's name ...]"""
import json
import os
import re
import shutil
import signal

from harness import Cluster, Load, Skip, at, need_crash_points, run_tests, tool, wait_for
from replies import as_map, write_all

MB = 1000000
SMALL_JOURNAL = ["--journal-segment-bytes", "256kb"]


def status(node):
    return as_map(node.call("HF.COMPACT", "STATUS"))


def wait_compaction(node, number):
    wait_for(f"the end of compaction {number}", lambda: status(node)["ended"] >= number)
    return status(node)


def compact(node, *args):
    code, out, err = tool("compact", *at(node), "--json", *args)
    return code, json.loads(out), err


def fill(node, megabytes, prefix="filler"):
    write_all(node, (("SET", f"{prefix}:{i}", os.urandom(10000)) for i in range(megabytes * 100)))


def database_bytes(node):
    return sum(os.path.getsize(os.path.join(node.dir, name)) for name in os.listdir(node.dir)
               if name.startswith("state-"))


def database_files(node):
    return sorted(name for name in os.listdir(node.dir) if re.fullmatch(r"state-\d+\.db(-new)?", name))


def secrets_in(directory):
    """{(file, kind)} for each text SECRET-kind in the directory."""
    found = set()
    for folder, _, names in os.walk(directory):
        for name in names:
            try:
                with open(os.path.join(folder, name), "rb") as f:
                    found |= {(name, kind.decode()) for kind in re.findall(rb"SECRET-([a-z]+)-", f.read())}
            except FileNotFoundError:  # the next segment of the journal has got its name meanwhile
                assert name.endswith(".tmp"), name
    return found


def wait_committed(node):
    index = int(node.info()["raft_applied_index"])
    wait_for("a commit of the state", lambda: node.counter("state_durable_index") >= index)


# ---- disk space -----------------------------------------------------------------------------------------------

def test_the_database_shrinks_by_itself():
    """One cluster for each way of deleting, because each waits for the same delay."""
    def flushall(node):
        fill(node, 8)
        node.call("HSET", "hash", *[word for i in range(600) for word in (i, os.urandom(10000))])
        return [("FLUSHALL",)]

    def flushdb(node):
        fill(node, 14)
        return [("FLUSHDB",)]

    def collections(node):
        node.call("RPUSH", "list", *[os.urandom(700) for _ in range(10000)])
        node.call("SET", "long", os.urandom(7 * MB))
        return [("DEL", "list", "long")]

    with Cluster(1) as a, Cluster(1) as b, Cluster(1) as c, Cluster(1) as off:
        nodes = [cluster.leader() for cluster in (off, a, b, c)]
        assert nodes[0].call("CONFIG", "SET", "auto-compact", "no") == "OK"
        for node, prepare in zip(nodes, (flushall, flushall, flushdb, collections)):
            deletes = prepare(node)
            wait_for("a large database", lambda: status(node)["file-bytes"] > 12 * MB)
            write_all(node, [*deletes, ("SET", "kept", "value")])
        for node in nodes[1:]:
            wait_for("a small database", lambda: database_bytes(node) < MB, 120)
            assert node.call("GET", "kept") == b"value" and status(node)["checksums"] == 1
        assert status(nodes[0])["file-bytes"] > 12 * MB


def test_compact_shrinks_all_members_under_load():
    with Cluster(3, [*SMALL_JOURNAL, "--auto-compact", "no"]) as c:
        leader = c.leader()
        fill(leader, 6)
        for node in c.nodes:
            wait_for("a large database", lambda: status(node)["file-bytes"] > 6 * MB)
        write_all(leader, (("DEL", f"filler:{i}") for i in range(100, 600)))
        load = Load(c, writers=4).start()
        load.wait_acks(20)
        code, result, err = compact(c.followers()[0])
        load.wait_acks(20)
        load.stop().verify()
        assert code == 0 and result["ok"] and len(result["nodes"]) == 3, (result, err)
        for row in result["nodes"]:
            assert row["result"] == "ok" and row["bytes_before"] > 6 * MB and MB < row["bytes"] < 2 * MB, row
        assert (load.refused, load.unknown) == (0, 0)
        for node in c.nodes:
            assert len(database_files(node)) == 1
            assert node.counter("raft_state_installs_total") == 0, "the cut of a journal left a member behind"
        c.same_digest()
        for node in c.nodes:
            node.kill()
        for node in c.nodes:
            node.start()
        load.verify()
        assert c.leader().call("DBSIZE") >= 100
        c.same_digest()


def test_a_member_that_is_down_is_reported_and_returns():
    with Cluster(3, SMALL_JOURNAL) as c:
        away = c.followers()[0]
        away.kill()
        c.leader().call("SET", "while-away", "1")
        code, out, _ = tool("compact", *at(c.leader()), "--quiet")
        assert code == 1 and out.count(": ok: database ") == 2 and f"node {away.number} " in out, out
        assert ": unreachable: " in out, out
        away.start().wait_ready()
        c.same_digest()
        code, result, _ = compact(c.leader(), "--node", f"127.0.0.1:{away.port}")
        assert code == 0 and [row["name"] for row in result["nodes"]] == [away.name], result


def test_a_single_node_serves_while_it_compacts():
    with Cluster(1, SMALL_JOURNAL) as c:
        node = c.leader()
        fill(node, 10)
        number, conn, n = node.call("HF.COMPACT", "START"), node.conn(), 0
        while status(node)["ended"] < number:
            n += 1
            assert conn.call("INCR", "counter") == n and conn.call("STRLEN", f"filler:{n % 1000}") == 10000
        assert status(node)["result"] == "ok"
        assert node.call("DBSIZE") == 1001 and node.counter("store_rewrites_total") == 2


def test_compact_works_while_writes_are_refused_for_lack_of_space():
    with Cluster(1, SMALL_JOURNAL) as c:
        node = c.leader()
        if shutil.disk_usage(node.dir).free >= 1 << 39:
            raise Skip("the disk is larger than min-free-disk can be")
        fill(node, 2)
        wait_for("a large database", lambda: status(node)["file-bytes"] > 2 * MB)
        node.call("CONFIG", "SET", "min-free-disk", "1024gb")
        wait_for("a full disk", lambda: node.counter("disk_space_level") >= 2)
        write_all(node, (("DEL", f"filler:{i}") for i in range(1, 200)))
        assert compact(node)[0] == 0
        assert database_bytes(node) < MB and node.call("STRLEN", "filler:0") == 10000


# ---- erasure --------------------------------------------------------------------------------------------------

def secret(kind, i, size):
    return f"SECRET-{kind}-{i}-".ljust(size, ".")


def write_secrets(node):
    """Returns the commands that delete them."""
    many = range(300)
    write_all(node, [
        *[("SET", f"small:{i}", secret("small", i, 100)) for i in many],
        *[("SET", secret("name", i, 20), "value", "EX", 1000) for i in many],
        *[("SET", f"replaced:{i}", secret("replaced", i, 100)) for i in many],
        *[("SET", f"expired:{i}", secret("expired", i, 100)) for i in many],
        *[("HSET", "hash", i, secret("hash", i, 200 if i % 10 else 3000)) for i in many],
        *[("HSET", "fields", i, secret("field", i, 200) if i % 2 else "kept") for i in many],
        *[("RPUSH", "list", secret("list", i, 200)) for i in many],
        *[("ZADD", "zset", i, secret("zset", i, 50)) for i in many],
        *[("XADD", "stream", f"1-{i + 1}", "field", secret("stream", i, 100)) for i in many],
        ("SET", "long", "".join(secret("long", i, 1000) for i in many)),
        ("SELECT", 1),
        *[("SET", i, secret("flushed", i, 100)) for i in range(3000)],
    ])
    return [
        *[("DEL", f"small:{i}", secret("name", i, 20)) for i in many],
        *[("SET", f"replaced:{i}", "new") for i in many],
        *[("PEXPIRE", f"expired:{i}", 1) for i in many],
        *[("HDEL", "fields", i) for i in many if i % 2],
        ("DEL", "hash", "long", "zset"), ("RPUSH", "list", "kept"), ("LTRIM", "list", -1, -1),
        ("XTRIM", "stream", "MAXLEN", 0), ("SELECT", 1), ("FLUSHDB",),
    ]


KINDS = {"small", "name", "replaced", "expired", "hash", "field", "list", "zset", "stream", "long", "flushed"}


def test_r63_no_file_has_deleted_data_after_compact():
    with Cluster(3, [*SMALL_JOURNAL, "--journal-retain-bytes", "512kb"]) as c:
        leader = c.leader()
        deletes = write_secrets(leader)
        c.same_digest()
        for node in c.nodes:
            wait_committed(node)
            for name in ("damaged-1.db", "damaged-1.db-wal"):  # as a repair keeps them
                with open(os.path.join(node.dir, name), "w", encoding="ascii") as f:
                    f.write(secret("aside", 0, 100))
        backup = leader.call("HF.BACKUP", "START", "RECORDS", "NONE")
        write_all(leader, deletes)
        for node in c.nodes:
            found = secrets_in(node.dir)
            assert {kind for _, kind in found} == KINDS | {"aside"}, found
            assert any(name.endswith(".seg") for name, _ in found) and any("state-" in name for name, _ in found)
        number = leader.call("HF.COMPACT", "START")
        wait_for("the wait for the open backup", lambda: status(leader)["step"] == "copies")
        leader.call("HF.BACKUP", "END", backup[1])
        assert wait_compaction(leader, number)["result"] == "ok"
        assert secrets_in(leader.dir) == set()
        for node in c.nodes:
            if node is not leader:
                assert compact(node, "--node", f"127.0.0.1:{node.port}")[0] == 0
                assert secrets_in(node.dir) == set()
        assert leader.call("HLEN", "fields") == 150 and leader.call("LRANGE", "list", 0, -1) == [b"kept"]
        c.same_digest()


def test_compact_twice_on_an_idle_node():
    with Cluster(1, SMALL_JOURNAL) as c:
        node = c.leader()
        for i in range(2):
            write_all(node, [("SET", "key", secret("small", i, 100)), ("DEL", "key")])
            assert compact(node)[0] == 0 and compact(node)[0] == 0
            assert secrets_in(node.dir) == set()
        assert node.stop() == 0
        node.start().wait_ready()


# ---- crashes --------------------------------------------------------------------------------------------------

CRASH_POINTS = ["compaction-journal-moved", "compact-marker-saved", "compact-journal-cut", "compaction-journal-erased",
                "rewrite-copying", "rewrite-copied", "rewrite-ready", "install-before-rename", "install-after-rename",
                "install-current-pending", "rewrite-placed", "rewrite-switched", "rewrite-old-deleted"]


def test_r62_a_crash_at_any_step_loses_nothing():
    """A single node, so that no other member can make up for a loss."""
    need_crash_points()
    with Cluster(1, [*SMALL_JOURNAL, "--commit-interval", "20"]) as c:
        node = c.leader()
        fill(node, 3)
        load = Load(c, writers=2).start()
        for point in CRASH_POINTS:
            node.kill()
            node.start(env={"HOLDFAST_CRASH_AT": point}).wait_ready()
            assert len(database_files(node)) == 1, "a start leaves no other database"
            load.wait_acks(5)
            try:
                node.call("HF.COMPACT", "START")
            except OSError:  # it has crashed before the reply was sent
                pass
            assert node.wait_end() == -signal.SIGKILL, point
        node.start().wait_ready()
        load.wait_acks(5)
        load.stop().verify()
        assert len(database_files(node)) == 1 and status(node)["checksums"] == 1
        assert node.call("EXISTS", *[f"filler:{i}" for i in range(300)]) == 300
        assert compact(node)[0] == 0 and node.stop() == 0
        assert tool("inspect", "--dir", node.dir)[0] == 0


# ---- earlier releases -----------------------------------------------------------------------------------------

if __name__ == "__main__":
    run_tests([v for k, v in list(globals().items()) if k.startswith("test_")])
