#!/usr/bin/env python3
"""`holdfast archive list` and the choice of a moment, on the archive in tests/golden/archive, which every later release
must restore to the same digests. It has a plain and an encrypted history.

`test_moments.py --write` adds two histories of the current release to it."""
import datetime
import json
import os
import shutil
import sys
import time
from pathlib import Path

from archives import Bucket, Directory, moment, start_archive, status, take_base, wait_archived
from harness import Cluster, at, run_tests, tool, wait_for

GOLDEN = Path(__file__).resolve().parents[1] / "golden" / "archive"
KEY = str(GOLDEN / "key")
STEPS = [
    [("SET", "a", 1), ("HSET", "hash", "field", "value"), ("HF.TOPIC", "CREATE", "t", "SET", "segment.bytes", 16000)],
    [("HF.PRODUCE", "t", "VALUE", "x" * 20000), ("ACL", "SETUSER", "reader", "on", "nopass", "~*", "+get")],
    [("EVAL", "return redis.call('INCR', KEYS[1])", 1, "a"), ("RPUSH", "list", "a", "b")],
    [("SET", "b", 2), ("FLUSHALL",), ("SET", "c", 3)],
]


def write_golden():
    path = GOLDEN / "moments.json"
    histories = json.loads(path.read_text()) if path.exists() else []
    for options in (), ("--archive-key-file", KEY):
        with Directory() as store, Cluster(1, extra=options) as c:
            name, moments = start_archive(c, store), []
            for number, commands in enumerate(STEPS):
                conn = c.leader().conn()
                conn.raw(b"".join(conn.encode(*words) for words in commands))
                assert not any(isinstance(conn.read(), Exception) for _ in commands)
                index, digest = moment(c.leader())
                time.sleep(0.01)  # so that the time is after these entries and before the next ones
                moments.append({"index": index, "digest": digest, "ms": int(time.time() * 1000)})
                if number == 1:
                    take_base(c)
                wait_archived(c)
                time.sleep(0.3)
            c.leader().stop()
            shutil.copytree(f"{store.files}/{name}", GOLDEN / name)
            histories.append({"name": name, "encrypted": bool(options), "moments": moments})
    path.write_text(json.dumps(histories, indent=1) + "\n")


def golden(*names):
    """A copy of these histories, which the test may damage."""
    store = Directory()
    for name in names:
        shutil.copytree(GOLDEN / name, f"{store.files}/{name}")
    return store


def histories():
    return json.loads((GOLDEN / "moments.json").read_text())


def refused_restore(store, *options):
    folder = f"{store.scratch}/new"
    return store.refused("restore", store.url, "--dir", folder, "--peer-address", "127.0.0.1:1", *options)


def test_the_golden_archive_is_restored():
    with golden(*(history["name"] for history in histories())) as store:
        store.env = {"HOLDFAST_ARCHIVE_KEY_FILE": KEY}
        catalogs = store.histories()
        for history in histories():
            name, (first, *_, last) = history["name"], history["moments"]
            assert catalogs[name]["encrypted"] == history["encrypted"] and len(catalogs[name]["bases"]) == 2
            assert [r["last_index"] for r in catalogs[name]["ranges"]] == [last["index"]]
            assert store.restored("--history", name[:8].upper()) == last["digest"]
            assert store.restored("--at", str(first["ms"])) == first["digest"]  # only one history has that time
        assert "select one with --history" in refused_restore(store)
        store.env = {}
        assert "is encrypted, and no key file was given" in store.refused("archive", "list", store.url)
        assert "is not encrypted" in store.refused("archive", "list", store.url, "--key-file", KEY)
        assert "restorable" in store.run("archive", "list", f"{store.url}/{histories()[0]['name']}/")


def test_times_and_positions():
    history = histories()[0]
    *_, before, last = history["moments"]
    with golden(history["name"]) as store:
        store.env = {"TZ": "IST-5:30"}
        utc = datetime.datetime(1970, 1, 1) + datetime.timedelta(milliseconds=before["ms"])
        local = str(utc + datetime.timedelta(hours=5.5))
        code, out, errors = store.tool("sql", store.url, "--at", local, "SELECT count(*) FROM keys")
        notice = f"'{local}', read as local time, is {utc.isoformat(timespec='milliseconds')}Z ({local[:19]} IST)"
        assert code == 0 and f"--at {notice}" in errors, out + errors
        assert f"the state after entry {before['index']} " in errors, errors
        errors = store.tool("log", store.url, "--since", local, "--until", local)[2]
        assert f"--since {notice}" in errors and f"--until {notice}" in errors, errors
        assert store.restored("--before", f"{before['index'] + 1}.1") == before["digest"]
        assert store.restored("--index", f"{last['index']}.3") == last["digest"]
        assert "has no command 4: it has 3" in refused_restore(store, "--index", f"{last['index']}.4")
        assert "is complete only up to" in refused_restore(store, "--at", "9999-01-01")
        assert "restorable  " in refused_restore(store, "--at", "2001-01-01")
        assert "cannot be restored" in refused_restore(store, "--index", str(last["index"] + 1))
        for options in ("--at", "soon"), ("--index", "1.0"), ("--index", "5", "--before", "6"):
            assert store.tool("sql", store.url, *options, "SELECT 1")[0] == 2, options


def test_an_older_state_never_passes_for_the_latest():
    history = histories()[0]
    *_, before, last = history["moments"]
    with golden(history["name"]) as store:
        part = store.names(f"{history['name']}/parts/")[-1]
        store.put(part, store.get(part)[:-1])
        assert f"{part} is truncated" in refused_restore(store)
        assert store.restored("--base", str(history["moments"][0]["index"])) == last["digest"]
        lost = store.names(f"{history['name']}/log/")[-1]
        store.delete(lost)
        assert f"{lost} is missing" in store.refused("archive", "list", store.url, "--json")
        assert "the latest state cannot be restored" in refused_restore(store)
        assert f"{lost} is missing" in refused_restore(store, "--at", str(last["ms"]))


def test_the_cluster_names_its_archive():
    with Bucket(has_proxy=False) as store, Cluster(1, extra=store.node_options) as c:
        code, _, errors = tool("archive", "list", *at(c.leader()))
        assert code == 1 and "has no archive" in errors, errors
        name = start_archive(c, store)
        code, out, errors = tool("archive", *at(c.leader()), "list", env=store.env)
        assert code == 0 and out.startswith(f"history {name}: "), out + errors
        c.leader().call("CONFIG", "SET", "archive-interval", 60000)
        c.leader().call("SET", "just", "written")
        code, out, errors = tool("import", *at(c.leader()), "--at", "now", "--keys", "--dry-run", env=store.env)
        assert code == 0 and f"the state after entry {moment(c.leader())[0]} " in errors, out + errors
        store.env = {**store.env, "AWS_SECRET_ACCESS_KEY": "wrong-secret"}
        errors = store.refused("archive", "list", store.url)
        assert "403" in errors and "wrong-secret" not in errors, errors
    with Directory() as store:
        assert "contains no archive" in store.refused("archive", "list", store.url)
        assert "is a file" in store.refused("archive", "list", __file__)
        assert "cannot open the archive" in store.refused("archive", "list", os.path.join(store.url, "absent"))


def test_a_recent_time_of_an_idle_cluster():
    def sql_at(ms):
        return store.tool("sql", store.url, "--at", str(ms), "SELECT value FROM strings")

    def head():
        return store.get(f"{name}/head")

    def is_idle():
        return int.from_bytes(head()[80:88], "little") >= index and any(head()[112:120])

    with Directory() as store, Cluster(1) as c:
        node, name = c.leader(), start_archive(c, store)
        node.call("SET", "k", "v")
        index, _ = wait_archived(c)
        wait_for("the head of an idle cluster", is_idle)
        idle, recent = head(), status(node)["now-ms"] + 1
        wait_for("the status to advance", lambda: status(node)["newest-ms"] > recent + 1000)
        assert head() == idle and store.restored("--at", str(recent)) == moment(node)[1]
        code, out, errors = sql_at(recent)
        assert code == 0 and out == "v\n" and "warning: the cluster was idle at" in errors, out + errors
        assert sql_at(recent + 600000)[0] == 1

        node.call("HF.ARCHIVE", "SYNC")
        code, out, errors = sql_at(recent)
        assert head() != idle and code == 0 and out == "v\n" and "warning" not in errors, out + errors

        node.call("CONFIG", "SET", "archive-interval", 3600000)  # a write may now wait for its upload
        wait_archived(c)
        node.call("HF.ARCHIVE", "SYNC")
        node.call("SET", "k", "unarchived")
        code, out, errors = sql_at(status(node)["now-ms"] + 1)
        assert code == 1 and "HF.ARCHIVE SYNC" in errors, out + errors


if __name__ == "__main__":
    if sys.argv[1:] == ["--write"]:
        write_golden()
    else:
        run_tests([test_the_golden_archive_is_restored, test_times_and_positions,
                   test_an_older_state_never_passes_for_the_latest, test_the_cluster_names_its_archive,
                   test_a_recent_time_of_an_idle_cluster])
