#!/usr/bin/env python3
"""Archives whose objects are missing, damaged, foreign, encrypted or many, and two clusters that share an archive.
Run: HOLDFASTD=build/holdfastd [MINIO=path] tests/cluster/test_archive_objects.py [NAME ...]"""
import os

from archives import Bucket, Directory, moment, start_archive, status, take_base, wait_archived, with_each_store
from harness import PATIENCE, Cluster, only_in_full, run_tests, wait_for


def short_history(store, *options):
    """Returns its name and its last moment. Each of the writes is in another log object."""
    with Cluster(1, extra=[*store.node_options, *options]) as c:
        history = start_archive(c, store)
        for i in range(4):
            c.leader().call("SET", f"key:{i}", "a readable value")
            last = wait_archived(c)
        return history, last


def damaged_objects_are_named(store):
    history, (_, digest) = short_history(store)
    with Directory() as elsewhere:
        other, _ = short_history(elsewhere)
        foreign = {kind: elsewhere.get(elsewhere.names(f"{other}/{kind}")[0]) for kind in ("log", "base", "parts")}
    logs = store.names(f"{history}/log/")
    (base,), (part,) = store.names(f"{history}/base/"), store.names(f"{history}/parts/")
    assert store.restored() == digest

    def changed(content):
        return content[:-40] + bytes([content[-40] ^ 1]) + content[-39:]

    damages = [(logs[-2], None), (logs[-1], None), (part, None),
               *((name, store.get(name)[:-1]) for name in (logs[-2], base, part)), (logs[-1], b""),
               *((name, changed(store.get(name))) for name in (logs[-2], part)),
               (logs[-2], foreign["log"]), (base, foreign["base"]), (part, foreign["parts"]),
               (logs[-2], store.get(logs[-3]))]
    for name, content in damages:
        intact, target = store.get(name), os.path.join(store.scratch, "restored")
        store.delete(name) if content is None else store.put(name, content)
        for words in ("archive", "verify", store.url), ("restore", store.url, "--dir", target):
            said = store.refused(*words)
            assert name.split("/", 1)[1] in said, f"{words[0]} does not name {name}:\n{said}"
        assert not os.path.exists(f"{target}/CURRENT")
        store.put(name, intact)
    assert store.restored() == digest


def test_wrong_key_and_changed_byte_are_distinguished():
    with Directory() as store:
        key, wrong = store.key_file(), store.key_file("wrong")
        history, (_, digest) = short_history(store, "--archive-key-file", key)
        assert store.restored("--key-file", key) == digest
        verify = ("archive", "verify", store.url)
        assert "--key-file" in store.refused(*verify)
        assert "wrong key" in store.refused(*verify, "--key-file", wrong)
        name = store.names(f"{history}/log/")[-2]
        content = store.get(name)
        store.put(name, content[:-40] + bytes([content[-40] ^ 1]) + content[-39:])
        said = store.refused(*verify, "--key-file", key)
        assert name.split("/", 1)[1] in said and "wrong key" not in said, said


def test_listings_of_more_than_1000_objects_are_paged():
    """minio returns 1,000 names at a time. Objects of the second page must be found, and their absence too."""
    only_in_full()
    with Bucket(has_proxy=False) as store:
        with Cluster(1, extra=store.node_options) as c:
            node = c.node(1)
            history = start_archive(c, store, "archive-interval", 10)
            conn = node.conn()
            wait_for("1,020 log objects", lambda: conn.call("INCR", "n") % 200 == 0 and
                     len(store.names(f"{history}/log/")) >= 1020, 10 * PATIENCE, 0.005)
            index, digest = wait_archived(c)
        catalog = store.histories()[history]
        assert catalog["objects"] > 1020 and catalog["ranges"][0]["last_index"] >= index, catalog
        assert store.restored("--index", index) == digest
        store.delete(f"{history}/log/{1010:020}")
        assert f"log/{1010:020}" in store.refused("archive", "list", store.url)


def restored_cluster_leaves_its_parent_alone(store):
    with Cluster(1, extra=store.node_options) as parent:
        old = start_archive(parent, store)
        parent.leader().call("SET", "owner", "both")
        fork, _ = wait_archived(parent)
        child = Cluster(1, extra=store.node_options)
        node = child.node(1)
        node.is_alone = True
        store.run("restore", store.url, "--keep-archive", "--index", fork, "--dir", node.dir, "--peer-address",
                  f"127.0.0.1:{node.peer_port}")
        inherited = {name: store.get(name) for name in store.names(old) if not name.endswith(("/head", "/probe"))}
        with child:
            assert node.call("GET", "owner") == b"both" and moment(node)[0] > moment(parent.leader())[0]
            node.call("CONFIG", "SET", "archive-retention", 1)
            new = wait_for("a history", lambda: status(node)["history"])
            assert new != old
            wait_archived(child)  # otherwise the first log object may have the last write, and never be obsolete
            for c, name in (parent, "parent"), (child, "child"):
                c.leader().call("SET", "owner", name)
                wait_archived(c)
            take_base(child)
            wait_for("pruning", lambda: f"{new}/log/{1:020}" not in store.names(new))
            moments = {old: wait_archived(parent), new: wait_archived(child)}
    assert {name: store.get(name) for name in inherited} == inherited
    assert set(store.histories()) == {old, new}
    store.run("archive", "verify", store.url)
    for history, (index, digest) in moments.items():
        assert store.restored("--history", history, "--index", index) == digest


if __name__ == "__main__":
    run_tests([*with_each_store(damaged_objects_are_named), test_wrong_key_and_changed_byte_are_distinguished,
               test_listings_of_more_than_1000_objects_are_paged,
               *with_each_store(restored_cluster_leaves_its_parent_alone)])
