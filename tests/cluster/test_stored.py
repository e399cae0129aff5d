#!/usr/bin/env python3
"""What each release has stored opens with the same digests and answers. stored.py describes the fixtures.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_stored.py [part of a test's name ...]"""
import contextlib
import glob
import json
import os
import re
import shutil
import sqlite3

import tiers
from archives import status, wait_archived
from harness import at, run_tests, tool, wait_for
from kafka_clients import HEARTBEAT, Producer, ask
from kafka_wire import Kafka, batch
from releases import HAS_ASAN, NEW_LEVEL, finalize, level
from replies import error_of, rows
from stored import PEER_PORT, answers, cluster_here, machine_here, names, unpacked
from tenants import create, login
from tool_runs import refuse, succeed

RESTORED = "--dir", "node1", "--peer-address", f"127.0.0.1:{PEER_PORT + 1}"


def check_answers(node, facts, *groups):
    for group in groups or [name for name in facts if name.startswith(("keys", "rest", "tenant"))]:
        questions = [words for words, _ in facts[group]]
        for (words, expected), found in zip(facts[group], answers(node, questions)):
            assert found == expected, (node.number, words, found, expected)


def values(node, topic, partition=0, *options):
    return [record[3] for record in node.call("HF.FETCH", topic, partition, 0, *options)[0][2]]


def inspected(folder):
    """The tool verifies the journal, and computes the digest of the database from its rows."""
    return json.loads(succeed("inspect", "--dir", folder, "--json", "--quiet"))


def check_directories(facts):
    """Node 2 has the result of the old release. Node 1 has the entries from which this release must compute it."""
    assert inspected("node1")["state"]["unapplied_writes"] > 0
    found = inspected("node2")
    assert (found["state"]["level"], found["state"]["unapplied_writes"]) == (facts["level"], 0), found
    with contextlib.closing(sqlite3.connect(f"file:{found['state_path']}?immutable=1", uri=True)) as db:
        assert db.execute("SELECT digest FROM meta").fetchone()[0].hex() == facts["digest"]


def finalize_if_held(nodes):
    if level(nodes[0]) < NEW_LEVEL:
        finalize(nodes)


def check_topics(node):
    tiers.check(node, 0, 30)
    assert values(node, "once") == [b"0", b"1", b"2"]
    assert values(node, "open") == [] and values(node, "open", 0, "UNCOMMITTED") == [b"aborted", b"pending"]


def resume_clients(node, clients):
    """The error codes for the member of the group, and for the commit of the open transaction."""
    producer = Producer(node, "x")
    producer.id, producer.epoch = clients["producer"]
    return *ask(producer.kafka, HEARTBEAT, 2, 1, "readers", *clients["member"]), producer.end(True)


def directories_open(facts):
    check_directories(facts)
    c = cluster_here(3, facts.get("options", ())).with_kafka()
    del c.nodes[facts["nodes"]:]
    with c:
        c.same_digest()
        node = c.nodes[0]
        assert [n.counter("raft_state_installs_total") for n in c.nodes] == [0] * len(c.nodes)
        check_answers(node, facts)
        if facts["nodes"] == 3:
            finalize_if_held(c.nodes)
            check_answers(c.nodes[1], facts)
        if "clients" in facts:
            check_topics(node)
            assert tiers.segments(node)[0]["state"] == "remote"
            repeated = batch([b"2"], *facts["clients"]["idempotent"], 2)
            assert Kafka(node.kafka_port).produce("once", 0, repeated) == (0, 2)
            assert resume_clients(node, facts["clients"]) == (0, 0)
            assert values(node, "open") == [b"pending"] and node.call("HF.GROUP", "OFFSET", "g", "t", 0) == 3
            index, digest = wait_archived(c)  # in the history that the old release began
            assert len(json.loads(succeed("archive", "list", "archive", "--json"))["histories"]) == 1
            assert digest in succeed("restore", "archive", "--index", index, "--dir", "restored")
        assert node.call("INCR", "new") == 1
        c.same_digest()
        if facts["nodes"] == 3:
            succeed("check", *at(node))


def scripts_replay(facts):
    if HAS_ASAN:  # node 1 would compute other addresses
        check_directories(facts)
        shutil.rmtree("node1")
        c = cluster_here(3)
        del c.nodes[0]
        with c:
            check_answers(c.nodes[0], facts)
    else:
        directories_open(facts)


@contextlib.contextmanager
def restored(facts, *source):
    """Yields the node, and the output of the tool."""
    for folder in glob.glob("node?"):
        shutil.rmtree(folder)
    said = succeed("restore", *source, *RESTORED)
    c = cluster_here(1, facts.get("options", ())).with_kafka()
    c.nodes[0].is_alone = True
    with c:
        yield c.nodes[0], said


def check_restored(node, facts):
    check_answers(node, facts)
    finalize_if_held([node])
    check_answers(node, facts)
    if "clients" in facts:
        check_topics(node)
        assert 0 not in resume_clients(node, facts["clients"]) and values(node, "open") == [], "they are fenced"


def backup_is_restored_and_imported(facts):
    assert facts["backup"] in succeed("backup", "verify", "backup", "--partial")  # it refers to the tier
    with restored(facts, "backup") as (node, _):
        check_restored(node, facts)
        node.call("FLUSHALL")
        succeed("import", "backup", "--allow-loss", *at(node))
        check_answers(node, facts, "keys")
        if os.path.exists("export"):
            node.call("HF.TENANT", "DROP", "acme")
            create(node, "acme")
            succeed("tenant", "import", "acme", "export", "--yes", *at(node))
            check_answers(node, facts, "tenant")


def archive_is_restored(facts):
    """The tool applies every entry since the first base."""
    succeed("archive", "verify", "archive")
    index, digest = facts["archived"]
    with restored(facts, "archive", "--index", index) as (node, said):
        assert digest in said
        check_restored(node, facts)


def encrypted_files_are_read(facts):
    index, digest = facts["archived"]
    assert digest in succeed("backup", "verify", "backup", "--key-file", "key")
    assert digest in succeed("restore", "archive", "--index", index, "--key-file", "key", "--dir", "restored")
    for source in "backup", "archive":
        refuse("key", "restore", source, "--dir", "none")
        assert succeed("sql", source, "--key-file", "key", "SELECT key, value FROM strings") == "secret|value\n"


def shards_open(facts):
    shutil.copytree("archive", "frozen")
    for source in None, "backup", "frozen":
        if source:
            shutil.rmtree("node1")
            succeed("restore", source, "--name", "a", *RESTORED)
        with machine_here() as c:
            c.settle_shards(2)
            check_answers(c.nodes[0], facts)
            if not source:
                wait_for("a restore point", lambda: c.call("HF.ARCHIVE", "SYNC"))
                assert not status(c.nodes[0])["error"]
            finalize_if_held(c.nodes)
            check_answers(c.nodes[1], facts)
            assert [values(c.nodes[0], "t", p) for p in (0, 1)] == [[key.encode()] for key in facts["records"]]


def test_no_node_ends_the_hold_of_0_6_0():
    """Node 1 was killed, and the others have stopped. The directories of 0.5.0 have the same level, and rise."""
    with unpacked("0.6.0/held-at-level-7") as facts:
        for node in cluster_here(3).nodes:
            for options in ("--check",), ():
                code, said = node.run(*options)
                assert code == 78 and "still held at feature level 7: run holdfast upgrade finalize" in said, said
        assert facts["level"] == 7
        check_directories(facts)
    with unpacked("0.5.0/cluster"):
        assert [node.run("--check")[0] for node in cluster_here(3).nodes] == [0] * 3


def test_finalize_ends_the_waivers():
    """The cluster was upgraded from 0.5.0 to 0.6.0, which gave its tenants no limit on their work."""
    with unpacked("0.6.0/finalized"), cluster_here(3) as c:
        node = c.leader()
        node.call("CONFIG", "SET", "script-steps", 500000000)
        create(node, "busy")
        conn, loop = login(node, "busy"), ("EVAL", "for i = 1, 1.5e8 do end", 0)
        assert "50000000 steps that a tenant may use" in error_of(conn, *loop)
        assert node.info("stats")["apply_steps"] == "0" and "until the upgrade is" in succeed("status", *at(node))
        finalize(c.nodes)
        assert "the tenant's max-steps allows (100000000)" in error_of(conn, *loop)
        assert node.info("stats")["apply_steps"] == "100000000"
        c.settle()  # status reports a follower that is still running the script
        assert "until the upgrade is" not in succeed("status", *at(node))


def test_scripts_of_0_5_0_replay_with_its_errors_and_steps():
    """R588, R804"""
    with unpacked("0.5.0/cluster") as facts, cluster_here(3, facts["options"]) as c:
        c.same_digest()
        check_answers(c.nodes[0], facts, "keys", "tenant")


def test_a_recovery_does_not_raise_one_shard_of_0_4_0():
    """R455"""
    with unpacked("0.4.0/shards"):
        for folder in "node1/node-1", "node1":
            refuse("feature level 7", "recover", "--dir", folder, "--yes", "--offset-gap", 5)
            succeed("recover", "--dir", folder, "--yes")


def test_the_maxmemory_of_0_2_0_has_no_effect_and_its_keys_are_measured():
    with unpacked("0.2.0/obsolete"), cluster_here(1) as c:
        node = c.leader()
        wait_for("the size", lambda: node.info("memory")["used_memory_dataset_partial"] == "0")
        assert int(node.info("memory")["used_memory_dataset"]) == 10 * (48 + len("key:0") + 3000)
        assert node.call("SET", "new", "v") == "OK" and node.call("CONFIG", "GET", "maxmemory")[1] == b"0"
        assert "the stored maxmemory has no effect; set it again with CONFIG SET" in tool("status", *at(node))[1]
        node.call("CONFIG", "SET", "maxmemory", 1000)
        assert error_of(node, "SET", "new", "v").startswith("OOM") and node.call("DBSIZE") == 11
        assert node.info()["raft_warning"].startswith("the stored maxmemory-policy has no effect")


def test_functions_of_0_2_0_whose_names_differ_in_case_stay_callable():
    with unpacked("0.2.0/obsolete"), cluster_here(1) as c:
        node = c.leader()
        assert [node.call("FCALL", name, 0) for name in ("twin", "TWIN", "Twin", "CUT")] == [
            b"twin", b"TWIN", b"TWIN", b"cut\0off"]
        # The library cannot be loaded any more, and must survive the rollback.
        listed = node.call("FUNCTION", "LIST")
        assert "can only contain" in error_of(node, "FUNCTION", "RESTORE", node.call("FUNCTION", "DUMP"), "FLUSH")
        assert node.call("FUNCTION", "LIST") == listed and node.call("FCALL", "twin", 0) == b"twin"


def test_the_database_of_0_2_0_gets_checksums_and_loses_its_free_pages():
    with unpacked("0.2.0/obsolete"):
        assert os.path.getsize("node1/state-1.db") > 1500000
        succeed("restore", "backup", "--dir", "restored")
        assert os.path.getsize("restored/state-1.db") < 500000
        with cluster_here(1) as c:
            node = c.leader()
            wait_for("the checksums", lambda: node.counter("store_checksums") == 1)
            assert os.path.getsize(node.state_file()) < 500000 and node.call("DBSIZE") == 10


def test_indexes_that_0_3_0_computed_differently_are_rebuilt():
    with unpacked("0.3.0/indexes"), cluster_here(1) as c:
        node = c.leader()
        assert rows(node, "SELECT rowid FROM d INDEXED BY f WHERE unixepoch(x, 'subsec') = 1767225600") == [[1]]
        assert rows(node, "SELECT rowid FROM d WHERE strftime('%F', x) = '2026-01-01'") == [[1]]
        node.call("SQL.EXEC", "DELETE FROM d WHERE rowid = 1")


def test_an_archive_of_0_5_0_that_ends_with_the_same_barrier_has_diverged():
    """R940"""
    with unpacked("0.5.0/reverted"), cluster_here(1) as c:
        wait_for("the report", lambda: c.nodes[0].info("archive")["archive_diverged"] == "1")
        assert succeed("sql", "archive", "SELECT value FROM strings WHERE key = 'k'") == "lost\n"


def for_each(test, *patterns):
    def bound(name):
        def run():
            with unpacked(name) as facts:
                test(facts)
        run.__name__ = re.sub(r"\W", "_", f"test_{test.__name__}_{name}")
        return run
    assert all(map(names, patterns)), patterns
    return [bound(name) for pattern in patterns for name in names(pattern)]


if __name__ == "__main__":
    run_tests([*for_each(directories_open, "*/cluster", "*/level-?", "*/finalized"),
               *for_each(scripts_replay, "*/scripts"),
               *for_each(backup_is_restored_and_imported, "*/cluster"),
               *for_each(archive_is_restored, "*/cluster")[2:],  # 0.3.0 added the archive
               *for_each(encrypted_files_are_read, "*/encrypted"),
               *for_each(shards_open, "*/shards"),
               *(test for name, test in list(globals().items()) if name.startswith("test_"))])
