#!/usr/bin/env python3
"""`holdfast log`: senders, filters, effects, secrets and damaged archives. The rendering of each op has a unit test.
Usage: HOLDFASTD=build/holdfastd test_log.py [NAME ...]"""
import hashlib
import json
import os
import subprocess

from archives import Directory, start_archive, wait_archived
from harness import CLEAN, HOLDFAST, PATIENCE, Cluster, at, run_tests, tool, wait_for
from kafka_clients import Login
from kafka_wire import batch
from replies import connect_as


def lines(store, *options):
    """Without position and time."""
    return [line.split(" ", 2)[2] for line in store.run("log", store.url, *options).splitlines()]


def objects(store, *options):
    return [json.loads(line) for line in store.run("log", store.url, "--json", *options).splitlines()]


def check_senders(c, store):
    ann, bob = connect_as(c.followers()[0], "ann", "secret"), connect_as(c.leader(), "bob", "secret")
    ann.send("BLPOP", "jobs", 0)
    bob.call("RPUSH", "jobs", "x")
    assert ann.read() == [b"jobs", b"x"]
    # Pipelines of several users share entries.
    conns = {"ann": ann, "bob": bob, "default": c.leader().conn()}
    for i in range(50):
        for name, conn in conns.items():
            conn.send("SET", f"by:{name}", i)
    for conn in conns.values():
        assert [conn.read() for _ in range(50)] == ["OK"] * 50
    wait_archived(c)
    assert lines(store, "--key", "jobs") == ["bob db0 RPUSH jobs x", "ann db0 BLPOP jobs 0"]
    found = objects(store, "--key", "by:*")
    assert len(found) == 150 and all(o["keys"] == [f"by:{o['user']}"] for o in found), found
    assert lines(store, "--by", "bob", "--command", "set") == [f"bob db0 SET by:bob {i}" for i in range(50)]
    middle = found[60:63]
    assert objects(store, "--from", middle[0]["position"], "--to", middle[-1]["position"]) == middle
    timed = objects(store, "--since", middle[0]["time"], "--until", middle[0]["time"])
    assert middle[0] in timed and {o["time"] for o in timed} == {middle[0]["time"]}, timed


def check_commands(c, store):
    ann = connect_as(c.leader(), "ann", "secret")
    for command in (("SELECT", 2), ("SET", "k", b"\x1b[2J\n" + b"v" * 200), ("MULTI",), ("GET", "k"), ("DEL", "k"),
                    ("SET", "other", 1), ("EXEC",), ("UNLINK", *range(40), "k", 40), ("FLUSHDB",), ("SELECT", 0),
                    ("HF.PRODUCE", "orders", "VALUE", "v")):
        ann.call(*command)
    kafka = Login(c.followers()[1], "PLAIN", False).enter("bob", "secret")
    kafka.produce("orders", 0, batch([(b"id", b"w")], timestamp=5))
    wait_archived(c)
    assert lines(store, "--key", "k") == [
        'ann db2 SET k "\\x1b[2J\\n' + "v" * 95 + '"...(205 bytes)', "ann db2 DEL k  # via MULTI",
        f"ann db2 UNLINK {' '.join(map(str, range(31)))} ...(9 more) k ...(1 more)", "ann db2 FLUSHDB"]
    assert lines(store, "--topic", "ord*") == [
        "ann db0 HF.PRODUCE orders VALUE v",
        "bob db0 HF.PRODUCE orders PARTITION 0 TIMESTAMP 5 KEY id VALUE w  # via Kafka"]
    assert [o["command"] for o in objects(store, "--command", "exec")] == [["DEL", "k"], ["SET", "other", "1"]]
    code, out, errors = tool("log", *at(c.followers()[0]), "--command", "FlushAll, flushdb")
    assert code == 0 and out.endswith(" ann db2 FLUSHDB\n") and out.count("\n") == 1, (out, errors)
    assert "the archive covers" in store.tool("log", store.url, "--topic", "absent")[2]
    assert "the archive covers" in store.tool("log", store.url, "--since", "2 days ago")[2]
    for wrong in (("--command", "flushal"), ("--user", "ann"), ("--from", "x"), ("--from", 9, "--to", 8)):
        assert store.tool("log", store.url, *wrong)[0] == 2, wrong


def check_effects(c, store):
    ann = connect_as(c.leader(), "ann", "secret")
    ann.call("SET", "e:timed", 1, "PX", 1)
    wait_for("the expiry", lambda: ann.call("GET", "e:timed") is None)
    ann.call("MSET", "e:hidden", 1, "e:leased", 1)
    ann.call("DEL", "e:absent")
    ann.call("EVAL", "redis.call('DEL', 'e:hidden')", 0)
    lease = ann.call("HF.LEASE", "GRANT", 60000)
    ann.call("HF.LEASE", "ATTACH", lease, "e:leased")
    ann.call("HF.LEASE", "REVOKE", lease)
    for command in (("MULTI",), ("INCR", "e:n"), ("RENAME", "e:n", "moved"), ("EXEC",), ("FLUSHALL",)):
        ann.call(*command)
    wait_archived(c)
    found = [line for line in lines(store, "--effects", "--key", "e:*") if " db0 " in line]
    assert found == [
        "ann db0 created e:timed  # by SET e:timed 1 PX 1",
        "- db0 expired e:timed  # by its expiry time",
        "ann db0 created e:hidden  # by MSET e:hidden 1 e:leased 1",
        "ann db0 created e:leased  # by MSET e:hidden 1 e:leased 1",
        "ann db0 deleted e:hidden  # by DEL in EVAL \"redis.call('DEL', 'e:hidden')\" 0",
        f"ann db0 changed e:leased  # by HF.LEASE ATTACH {lease} e:leased",
        f"- db0 expired e:leased  # by the end of lease {lease}",
        "ann db0 created e:n  # by INCR in MULTI",
        "ann db0 deleted e:n  # by RENAME in MULTI",
        "ann db0 flushed  # by FLUSHALL"], "\n".join(found)
    found, = objects(store, "--effects", "--key", "e:*", "--command", "eval")
    assert (found["effect"], found["key"], found["user"]) == ("deleted", "e:hidden", "ann"), found
    assert not [name for name in os.listdir(store.scratch) if name not in ("archive", "files")]


def check_secrets(c, store):
    c.leader().call("CONFIG", "SET", "cluster-requirepass", "secret")
    for node in c.nodes:
        node.stop()
    for options in (("--full",), ("--json",)):
        text = store.run("log", store.url, "--all", *options)
        assert "resetpass" in text and "SETUSER" in text, text
        assert "secret" not in text and hashlib.sha256(b"secret").hexdigest()[:8] not in text, text


def check_incomplete_output(store):
    read, write = os.pipe()
    os.close(read)
    with open(write, "wb") as closed, open("/dev/full", "wb") as full:
        for to, code, errors in ((closed, 0, ""), (full, 1, "cannot write the output")):
            p = subprocess.run([HOLDFAST, "log", store.url], stdout=to, stderr=subprocess.PIPE, text=True, env=CLEAN,
                               timeout=PATIENCE)
            assert p.returncode == code and errors in p.stderr and (errors or not p.stderr), p

    names = [name for name in store.names() if "/log/" in name]
    content = store.get(names[-2])
    store.put(names[-2], content[:-1])
    assert names[-2] in store.refused("log", store.url)
    store.delete(names[-2])
    text = store.refused("log", store.url)
    assert "are not in the archive" in text and "by:ann" in text, text
    store.put(names[-2], content)
    # The head reveals a missing end, but the nodes may have stopped before it named the very last object.
    for name in names[len(names) // 2:]:
        store.delete(name)
    assert "are not in the archive" in store.refused("log", store.url)


def test_the_history_is_printed_and_filtered():
    with Directory() as store, Cluster(3).with_kafka() as c:
        start_archive(c, store)
        for user in ("ann", "bob"):
            c.leader().call("ACL", "SETUSER", user, "on", ">secret", "~*", "&*", "+@all")
        for node in c.nodes:
            wait_for("the users", lambda: b"bob" in node.call("ACL", "USERS"))
        check_senders(c, store)
        check_commands(c, store)
        check_effects(c, store)
        c.same_digest()
        check_secrets(c, store)
        check_incomplete_output(store)


if __name__ == "__main__":
    run_tests([test for name, test in list(globals().items()) if name.startswith("test_")])
