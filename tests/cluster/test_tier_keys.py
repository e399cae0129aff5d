#!/usr/bin/env python3
"""The encryption of the tier with archive-key-file: rotation, nodes that lack a key, restores, and the upgrade.
Run: HOLDFASTD=build/holdfastd [MINIO=path] tests/cluster/test_tier_keys.py [part of a test's name ...]"""
import json
import os
import pathlib
import tempfile

import archives
import releases
import restores
from harness import HOLDFASTD, Cluster, at, run_tests, tool, wait_for
from replies import as_map, error_of
from stores import BUCKET, KEY, SECRET, Minio
from tiers import (QUICK, check, create_tiered, files_of, key_options, keys, objects_in, produce, segments, status,
                   value, wait_states)
from tool_runs import succeed


class Storage(archives.Directory):
    """An archive, and a tier beside it."""

    def __init__(self):
        super().__init__()
        self.tier = tempfile.mkdtemp(dir=self.scratch)
        self.options = [*QUICK, "--tier-url", self.tier]

    def clear_objects(self):
        return {name for name in objects_in(self.tier) if is_clear(pathlib.Path(self.tier, name).read_bytes())}


def is_clear(content):
    return any(value(offset)[:32] in content for offset in range(64))


def restart(node, *options):
    node.stop()
    node.extra = list(options)
    return node.start().wait_ready()


def joined(*options):
    """The options for one file with the keys of these, in this order."""
    path = f"{options[0][1]}-and-more"
    pathlib.Path(path).write_text("".join(pathlib.Path(file).read_text("ascii") for _, file in options), "ascii")
    return ["--archive-key-file", path]


def needed(node):
    return {key["id"]: (key["objects"], key["unused-objects"]) for key in map(as_map, keys(node)["keys"])}


def wait_remote(node, n):
    wait_states(node, *["remote"] * n)
    wait_for("the files to go", lambda: not files_of(node))


def test_objects_in_minio_are_encrypted_and_read_in_ranges():
    with Minio() as minio, tempfile.TemporaryDirectory() as folder, Cluster(1, extra=[
            *QUICK, "--tier-url", f"{minio.endpoint}/{BUCKET}/prefix", "--tier-access-key", KEY, "--tier-secret-key",
            SECRET, *key_options(folder)]) as c:
        node = c.nodes[0]
        create_tiered(c, "local.retention.bytes", 0)
        node.call("HF.TOPIC", "ALTER", "t", "SET", "segment.bytes", 400000)
        produce(node, 0, 400)
        wait_for("two objects", lambda: [s["state"] for s in segments(node)][:2] == ["remote"] * 2
                 and not files_of(node) & {1, 2})
        assert len(minio.names()) == 2 and not any(is_clear(minio.get(name)) for name in minio.names())
        check(node, 150, 152)
        check(node, 0, 400)
        assert node.counter("tier_read_bytes_total") > 0 and status(node)["node-error"] == ""


def test_a_rotation_keeps_the_old_key_until_its_objects_are_deleted():
    with Storage() as store, Cluster(1, extra=store.options) as c:
        node, old, new = c.nodes[0], key_options(store.scratch), key_options(store.scratch)
        old_id = keys(restart(node, *old))["node-key"]
        create_tiered(c, "local.retention.bytes", 0)
        produce(node, 0, 16)
        wait_remote(node, 2)
        new_id = keys(restart(node, *joined(new, old)))["node-key"]
        produce(node, 16, 24)
        wait_remote(node, 3)
        check(node, 0, 24)
        assert not store.clear_objects() and needed(node) == {old_id: (2, 0), new_id: (1, 0)}
        said = succeed("status", *at(node))
        assert f"key {old_id} is needed by 2 objects\n" in said and f"key {new_id} is needed by 1 object\n" in said
        assert f"new objects are encrypted with key {new_id}" in said and "cannot use the tier" not in said, said

        restart(node, *new)
        assert "lacks the key" in error_of(node, "HF.FETCH", "t", 0, 0)
        check(node, 16, 24)
        code, _, errors = tool("backup", *at(node), "--out", f"{store.scratch}/backup")
        assert code == 1 and "lacks the key" in errors, errors
        code, said, _ = tool("status", *at(node))
        assert code == 1 and f"cannot use the tier: objects of the tier need the key {old_id}" in said, said
        code, said, _ = tool("status", "--json", *at(node))
        report = json.loads(said)
        assert code == 1 and {"id": old_id, "objects": 2, "unused_objects": 0} in report["tier_keys"], report
        assert report["nodes"][0]["tier_key"] == new_id and old_id in report["nodes"][0]["tier_error"], report
        assert node.counter("segment_read_errors_total") == 0 and "damaged" not in node.log_text()

        restart(node, *joined(new, old)).call("CONFIG", "SET", "tier-grace", 3600)
        node.call("HF.TOPIC", "TRIM", "t", 0, 16)
        assert f"key {old_id} is needed by 2 objects, of which 2 only for backups" in succeed("status", *at(node))
        node.call("CONFIG", "SET", "tier-grace", 0)
        wait_for("the old objects to go", lambda: needed(node) == {new_id: (1, 0)})
        assert old_id not in succeed("status", *at(restart(node, *new)))
        produce(node, 24, 32)
        wait_remote(node, 2)
        check(node, 16, 32)


def refuses_to_upload(store, node, first, reason):
    """Then it gets its key back, and uploads the segment."""
    key, before = node.extra, objects_in(store.tier)
    restart(node)
    produce(node, first, first + 8)
    n_errors = node.counter('tier_errors_total{operation="upload"}')
    wait_for("another round", lambda: node.counter('tier_errors_total{operation="upload"}') > n_errors)
    assert reason in status(node)["node-error"] and "has no archive-key-file" in keys(node)["node-error"]
    assert [s["state"] for s in segments(node)] == ["local"] and objects_in(store.tier) == before
    assert tool("status", *at(node))[0] == 1
    wait_remote(restart(node, *key), 1)
    assert not store.clear_objects()
    check(node, first, first + 8)


def test_a_leader_without_the_key_uploads_no_clear_text():
    with Storage() as store, Cluster(1, extra=store.options) as c:
        node = restart(c.nodes[0], *key_options(store.scratch))
        create_tiered(c, "local.retention.bytes", 0)
        archives.start_archive(c, store)
        refuses_to_upload(store, node, 0, "the archive is encrypted with the key")
        node.call("CONFIG", "SET", "archive", "")
        node.call("HF.TOPIC", "TRIM", "t", 0, 8)
        wait_for("the last object to go", lambda: not needed(node))
        refuses_to_upload(store, node, 8, "the tier is encrypted")


def test_a_follower_without_the_key_keeps_its_files():
    with Storage() as store, Cluster(3, extra=store.options) as c:
        key = key_options(store.scratch)
        for node in c.nodes:
            restart(node, *key)
        leader, blind = c.prevent_elections().leader(), c.followers()[0]
        restart(blind)
        assert "would not encrypt the tier" in succeed("status", *at(leader))
        create_tiered(c, "local.retention.bytes", 16000)
        produce(leader, 0, 8)
        wait_for("its file", lambda: files_of(blind) == {1})
        leader.call("HF.TOPIC", "ALTER", "t", "SET", "local.retention.bytes", 0)
        wait_remote(leader, 1)
        blind.wait_log("no key file is set")
        check(blind, 0, 8)
        code, said, _ = tool("status", *at(leader))
        assert code == 1 and said.count("cannot use the tier") == 1 and files_of(blind) == {1}, said
        wait_remote(restart(blind, *key), 1)
        check(blind, 0, 8)
        c.same_digest()


def test_backups_and_archives_restore_encrypted_objects():
    with Storage() as store, Cluster(1, extra=store.options) as c:
        old, new = key_options(store.scratch), key_options(store.scratch)
        node = restart(c.nodes[0], *old)
        create_tiered(c, "local.retention.bytes", 0)
        produce(node, 0, 16)
        wait_remote(node, 2)
        uses, both, complete = needed(node), joined(new, old), f"{store.scratch}/complete"
        succeed("backup", *at(node), "--out", complete)
        assert "2 segments of topics are only in the tier" in restores.backup(c, "--records", "local")()
        check(node, 0, 16)
        assert needed(node) == uses

        restart(node, *both)
        archives.start_archive(c, store)
        node.call("SET", "after", "the first base")
        archives.take_base(c)  # it finds the last byte of each object
        assert node.info("archive")["archive_lost_segments"] == "0"
        store.run("archive", "verify", store.url, "--key-file", new[1])
        _, out, errors = store.tool("restore", store.url, "--dir", f"{store.scratch}/copy", "--peer-address",
                                    "127.0.0.1:1", "--tier-url", store.tier, "--key-file", new[1])
        assert "2 segments of the tier were restored from the archive" in out, out + errors
        assert errors.count(f"objects of the tier need the key {next(iter(uses))}") == 1, errors

        name = segments(node)[0]["object"]
        encrypt = ("archive", "encrypt", min(pathlib.Path(store.scratch).glob("copy/topics/*.seg")), name,
                   "--out", store.tier, "--key-file")
        assert "exists" in store.refused(*encrypt, old[1])
        os.unlink(f"{store.tier}/{name}")
        assert "the key file lacks it" in store.refused(*encrypt, new[1])
        store.run(*encrypt, both[1])
        assert "2 segments of topics were verified in the tier" in restores.archive(c)(
            "--tier-url", store.tier, "--key-file", both[1])
        check(node, 0, 16)
        assert needed(node) == uses and not store.clear_objects()

        node.extra = new
        restores.go_back(c, lambda _: ("restore", complete))()
        wait_remote(node, 2)
        check(node, 0, 16)
        assert needed(node) == {keys(node)["node-key"]: (2, 0)}


def test_objects_are_encrypted_from_finalize_on():
    old = releases.old_server()
    with Storage() as store, Cluster(1, extra=store.options + key_options(store.scratch), binary=old) as c:
        node = c.nodes[0]
        create_tiered(c, "local.retention.bytes", 0)
        for n, binary in enumerate((old, HOLDFASTD, old, HOLDFASTD)):
            node.binary = binary
            produce(restart(node), 8 * n, 8 * n + 8)
            wait_remote(node, n + 1)
            check(node, 0, 8 * n + 8)
            assert "tier" not in succeed("status", *at(node))
        clear = store.clear_objects()
        assert len(clear) == 4 and keys(node)["node-key"] == ""
        releases.finalize([node])
        produce(node, 32, 40)
        wait_remote(node, 5)
        check(restart(node), 0, 40)
        assert store.clear_objects() == clear and list(needed(node).values()) == [(1, 0)]


if __name__ == "__main__":
    run_tests([test for name, test in list(globals().items()) if name.startswith("test_")])
