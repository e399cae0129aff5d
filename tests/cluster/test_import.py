#!/usr/bin/env python3
"""holdfast import of backups and of moments of an archive. test_types.py imports the files of Redis.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_import.py [part of a test's name ...]"""
import json
import os
import signal
import subprocess

from archives import Directory, moment, start_archive
from commands_dump import content, stream
from harness import CLEAN, HOLDFAST, PATIENCE, Cluster, ReplyError, at, need_crash_points, run_tests, tool, wait_for
from replies import pipeline
from sources import LIBRARY, fill


def run(node, *args, code=0):
    """Returns the counts that are not 0, and the messages."""
    status, out, err = tool("import", *args, *at(node), "--json")
    assert status == code, (args, status, out, err)
    return {name: n for name, n in json.loads(out or "{}").items() if n}, err


def back_up(c, *options):
    path = os.path.join(c.dir, "saved")
    status, _, err = tool("backup", "--out", path, "--force", *at(c.leader()), *options)
    assert status == 0, err
    return path


def keyspace(conn):
    found = {}
    for database in 3, 0:
        conn.call("SELECT", database)
        for key in (key.decode() for key in conn.call("KEYS", "*")):
            value = stream(conn, key) if conn.call("TYPE", key) == "stream" else content(conn, key)
            found[database, key] = value, conn.call("PEXPIRETIME", key)
    return found


def check_policies(node, conn, saved):
    pipeline(conn, ("SET", "string", "later"), ("DEL", "set"), ("RPUSH", "list-large", "later"))
    before = keyspace(conn)
    chosen = saved, "--match", "s?t", "--match", "string", "--match", "list-l*", "--database", 0
    counts, _ = run(node, *chosen, "--dry-run")
    assert counts == {"changes": [{"action": "create", "kind": "key", "name": "set", "database": 0}], "imported": 1,
                      "kept": 2}
    _, out, _ = tool("import", *chosen, "--dry-run", "--existing", "replace", *at(node))
    assert sorted(out.splitlines()) == ["3 keys would be imported, 2 in place of existing ones", 'create "set"',
                                        'replace "list-large"', 'replace "string"']
    counts, err = run(node, *chosen, "--existing", "fail", code=1)
    assert counts == {"conflicts": 2} and '"string": it already exists' in err and "nothing was imported" in err
    assert keyspace(conn) == before
    assert run(node, *chosen)[0] == {"imported": 1, "kept": 2}
    assert conn.call("GET", "string") == b"later" and conn.call("LLEN", "list-large") == 8301
    assert run(node, *chosen, "--existing", "REPLACE")[0] == {"imported": 3}
    conn.call("DEL", "set")
    token = conn.call("HF.LOCK", "set", 600000)
    for options in ["--dry-run"], []:
        _, err = run(node, saved, "--match", "set", "--existing", "replace", *options, code=1)
        assert "a lock" in err.split('"set"')[1], err
    assert conn.call("HF.UNLOCK", "set", token) == 1 and run(node, saved, "--match", "set")[0] == {"imported": 1}
    for wrong in ["--existing", "merge"], ["--keep", "--existing", "fail"], ["--topic-prefix", "x"], ["--index", 1]:
        run(node, saved, *wrong, code=2)


def test_keys_of_a_backup():
    with Cluster(1) as c:
        node = c.leader()
        conn = node.conn()
        fill(conn)
        original = keyspace(conn)
        conn.call("SET", "leased", 1)
        conn.call("HF.LEASE", "ATTACH", conn.call("HF.LEASE", "GRANT", 600000), "leased")
        token = conn.call("HF.LOCK", "lock", 600000)
        pipeline(conn, ("SET", "brief", 1, "PX", 1500), ("HSETEX", "brief-hash", "PX", 1500, "FIELDS", 1, "a", 1))
        saved = back_up(c)
        brief = int(tool("sql", saved, "--raw", "SELECT count(*) FROM keys WHERE key LIKE 'brief%'")[1].split()[-1])
        wait_for("the expiry", lambda: conn.call("EXISTS", "brief", "brief-hash") == 0)
        conn.call("FLUSHALL")
        assert run(node, saved, "--dry-run", code=1)[0]["failed"] == 2
        counts, err = run(node, saved, "--allow-loss")
        assert counts.pop("expired", 0) == brief and counts == {"imported": len(original), "left_out": 2}, counts
        assert '"lock": it is a lock' in err and '"leased": it belongs to a lease' in err and "1 leases" in err, err
        assert "lower than" not in err
        assert keyspace(conn) == original
        assert conn.call("HF.GETV", "string")[1] > token
        check_policies(node, conn, saved)
        assert keyspace(conn) == original
        with open(saved, "r+b") as f:
            f.seek(1000)
            f.write(b"????")
        assert "nothing was imported" in run(node, saved, code=1)[1]
        assert [name for name in os.listdir(c.dir) if name.startswith("saved")] == ["saved"]


def calls(node, *commands):
    """Since the last call."""
    stats = node.info("commandstats")
    node.call("CONFIG", "RESETSTAT")
    return [int(stats.get("cmdstat_" + name, "calls=0,").split(",")[0][6:]) for name in commands]


def test_keys_travel_together():
    n = 6000
    with Cluster(1) as c:
        node = c.leader()
        conn = node.conn()
        pipeline(conn, *[("SET", f"k{i}", i, "EX", 9000 + i) if i % 3 else ("SADD", f"k{i}", i) for i in range(n)])
        dump = os.path.join(c.dir, "dump.rdb")
        assert tool("export", "--rdb", dump, *at(node))[0] == 0
        expiry, unbroken = conn.call("PEXPIRETIME", "k5999"), conn.call("HF.SHARD", "CHECK")
        conn.call("FLUSHALL")
        assert run(node, dump)[0] == {"imported": n}
        assert conn.call("HF.SHARD", "CHECK") == unbroken
        together, *singly = calls(node, "hf.mrestore", "restore", "type")
        assert 1 < together < n / 100 and singly == [0, 0], (together, singly)

        def is_complete():
            return (conn.call("DBSIZE"), conn.call("PEXPIRETIME", "k5999"), conn.call("SMEMBERS", "k3")) == (
                n, expiry, [b"3"])
        assert is_complete()
        assert run(node, dump, code=1)[0] == {"conflicts": n}
        pipeline(conn, *[("DEL", f"k{i}") for i in range(0, n, 3)])
        assert run(node, dump, "--keep")[0] == {"imported": n / 3, "kept": n - n / 3} and is_complete()

        conn.call("DEL", "k4321")
        token = conn.call("HF.LOCK", "k4321", 600000)
        counts, err = run(node, dump, "--existing", "replace", code=1)
        assert counts == {"imported": n - 1, "failed": 1} and "a lock" in err.split('"k4321"')[1], err
        assert calls(node, "restore") == [0] and conn.call("HF.UNLOCK", "k4321", token) == 1

        # After a refusal of several keys, each gets its own reply.
        conn.call("FLUSHALL")
        conn.call("ACL", "SETUSER", "some", "on", ">secret", "+@all", "~k?", "~k??", "~k???", "~k[1-5]??[0-8]")
        counts, err = run(node, dump, "--user", "some", "-a", "secret", code=1)
        assert counts == {"imported": n - 500, "failed": 500} and '"k1239": NOPERM' in err, counts
        conn.call("FLUSHALL")
        conn.call("CONFIG", "SET", "shard-rules", "spread")
        assert run(node, dump)[0] == {"imported": n} and is_complete()


def records(conn, topic):
    return [conn.call("HF.FETCH", topic, partition, "FIRST", "COUNT", 10000) for partition in range(3)]


def offsets(conn, topic):
    return [row[:8] for row in conn.call("HF.TOPIC", "OFFSETS", topic)]


def test_other_objects_into_a_younger_cluster():
    with Cluster(1) as old, Cluster(1) as young:
        source, node = old.leader().conn(), young.leader()
        conn = node.conn()
        sha = source.call("SCRIPT", "LOAD", "return 1")
        for words in [("FUNCTION", "LOAD", LIBRARY), ("EVAL", "return 2", 0), *[("INCR", "key")] * 30,
                      ("ACL", "SETUSER", "shop", "on", ">secret", "~shop:*", "+get", "(~other:* +set)"),
                      ("CONFIG", "SET", "topic-block-bytes", "64kb", "scrub-period", 1000, "tier-grace", 5),
                      ("HF.TOPIC", "CREATE", "orders", "PARTITIONS", 3, "SET", "retention.ms", -1)]:
            source.call(*words)
        pipeline(source, *[("HF.PRODUCE", "orders", "PARTITION", int(i % 10 == 0), "KEY", i, "TIMESTAMP", 1000 + i,
                            "HEADER", "by", "me", "VALUE", "v" * 5000) for i in range(300)])
        pipeline(source, ("HF.TOPIC", "TRIM", "orders", 0, 17), ("HF.TOPIC", "TRIM", "orders", 1, "END"),
                 ("HF.GROUP", "COMMIT", "billing", "orders", 0, 40, "METADATA", "note"))
        saved = back_up(old)
        assert "only the keys with --keys" in run(node, saved, "--quiet", code=1)[1] and conn.call("DBSIZE") == 0
        counts, err = run(node, saved, "--keys")
        assert counts == {"imported": 1} and "lower than the source's" in err and "1 topics (--topic)" in err, err

        conn.call("CONFIG", "SET", "tier-grace", 6)
        everything = saved, "--functions", "--users", "--settings", "--topic", "ord*"
        expected = {"function_libraries": 1, "scripts": 1, "users": 1, "settings": 2, "topics": 1, "group_offsets": 1,
                    "kept": 1}
        counts, _ = run(node, *everything, "--dry-run")
        assert len(counts.pop("changes")) == 7 and counts == expected and conn.call("HF.TOPIC", "LIST") == [], counts
        assert run(node, *everything)[0] == {**expected, "records": 253}
        assert conn.call("FCALL", "price", 0) == 7 and conn.call("EVALSHA", sha, 0) == 1
        assert conn.call("ACL", "GETUSER", "shop") == source.call("ACL", "GETUSER", "shop")
        assert conn.call("CONFIG", "GET", "scrub-period")[1] == b"1000"
        assert conn.call("CONFIG", "GET", "tier-grace")[1] == b"6"
        assert records(conn, "orders") == records(source, "orders")
        assert offsets(conn, "orders") == offsets(source, "orders")
        assert conn.call("HF.TOPIC", "DESCRIBE", "orders")[8:] == source.call("HF.TOPIC", "DESCRIBE", "orders")[8:]
        assert conn.call("HF.GROUP", "OFFSET", "billing", "orders", 0) == 40
        assert conn.call("HF.PRODUCE", "orders", "PARTITION", 1, "VALUE", "later") == [1, 30]

        assert run(node, *everything)[0] == {"kept": 7}
        assert run(node, saved, "--topic", "orders", "--topic-prefix", "old.")[0]["topics"] == 1
        assert offsets(conn, "old.orders") == offsets(source, "orders") != offsets(conn, "orders")
        run(node, *everything, "--existing", "replace")
        assert offsets(conn, "orders") == offsets(source, "orders")
        assert conn.call("CONFIG", "GET", "tier-grace")[1] == b"5"
        assert "no such topic" in run(node, saved, "--topic", "other", code=1)[1]


def test_flushall_is_undone():
    with Directory() as store, Cluster(1) as c:
        node = c.leader()
        conn = node.conn()
        conn.call("SET", "in-the-base", 1)
        start_archive(c, store)
        pipeline(conn, ("SET", "in-the-log", 1), ("SET", "rewritten", "old"),
                 ("HF.PRODUCE", "t", "VALUE", "v" * 300000))
        pipeline(conn, ("FLUSHALL",))
        mistake = conn.call("HF.TOKEN")
        pipeline(conn, ("SET", "rewritten", "new"), ("HF.TOPIC", "DELETE", "t"))
        counts, _ = run(node, "--before", mistake, "--tmp", store.scratch, "--keys", "--topic", "t", "--settings")
        assert counts.pop("left_out") >= 2 and counts == {"imported": 2, "kept": 1, "topics": 1, "records": 1}, counts
        assert conn.call("MGET", "in-the-base", "in-the-log", "rewritten") == [b"1", b"1", b"new"]
        assert run(node, store.url, "--index", mistake, "--keys", "--tmp", store.scratch)[0] == {}
        run(node, "--index", moment(node)[0] + 1000, "--tmp", store.scratch, code=1)
        assert sorted(os.listdir(store.scratch)) == ["archive", "files"]


def test_resume_and_failover():
    need_crash_points()
    n = 3500
    with Cluster(3) as c:
        leader, node = c.leader(), c.followers()[0]
        conn = node.conn()
        conn.call("MSET", *(word for i in range(n) for word in (i, i)))
        pipeline(conn, *[("HF.PRODUCE", "t", "VALUE", "v" * 600000)] * 3)
        original = conn.call("HF.FETCH", "t", 0, "FIRST")
        saved = back_up(c)
        pipeline(conn, ("FLUSHALL",), ("HF.TOPIC", "DELETE", "t"))
        command = "import", saved, "--keys", "--topic", "t", "--existing", "fail", "--json", "--quiet"

        assert tool(*command, *at(node), env={"HOLDFAST_CRASH_AT": "import-keys:2"})[0] == -signal.SIGKILL
        assert 1000 < conn.call("DBSIZE") < n

        wait_for("all client addresses", lambda: all(m["client-address"] for m in leader.member_rows()))
        process = subprocess.Popen(
            [HOLDFAST, *command, *at(leader)], text=True, stderr=subprocess.PIPE,
            env={**CLEAN, "HOLDFAST_PAUSE_AT": "import-keys", "HOLDFAST_CRASH_AT": "import-records"})
        assert os.WIFSTOPPED(os.waitpid(process.pid, os.WUNTRACED)[1])
        leader.kill()
        process.send_signal(signal.SIGCONT)
        err = process.communicate(timeout=PATIENCE * 4)[1]
        assert process.returncode == -signal.SIGKILL and "resuming an" in err and "now connected to" in err, err
        conn = node.conn()
        try:
            assert not conn.call("HF.PRODUCE", "t", "VALUE", "too early")
        except ReplyError as error:
            assert "max.message.bytes" in str(error)
        assert "left it incomplete" in run(node, saved, "--topic", "t", code=1)[1]

        counts, _ = run(node, *command[1:])
        assert counts["imported"] + counts.get("kept", 0) == n == conn.call("DBSIZE") and counts["topics"] == 1, counts
        assert conn.call("HF.FETCH", "t", 0, "FIRST") == original
        assert [name for name in os.listdir(c.dir) if name.startswith("saved")] == ["saved"]


if __name__ == "__main__":
    run_tests([test_keys_of_a_backup, test_keys_travel_together, test_other_objects_into_a_younger_cluster,
               test_flushall_is_undone, test_resume_and_failover])
