#!/usr/bin/env python3
"""A cluster whose disks were all reverted, the list of histories, and the choice of `setup --restore`."""
import contextlib
import json
import os
import re
import shlex
import shutil
import subprocess
import tempfile

import tiers
from archives import Bucket, Directory, moment, start_archive, status, wait_archived
from harness import (CLEAN, HOLDFASTD, Cluster, Node, ReplyError, at, only_in_full, run_tests, stop_together, tool,
                     wait_for)
from operations import SMALL_JOURNAL
from releases import old_server, old_tool
from shards import Sharded

LACKS = "the archive has writes that this cluster lacks"
SHORT_JOURNAL = (*SMALL_JOURNAL, "--journal-max-bytes", "1mb")


@contextlib.contextmanager
def stopped(c):
    assert not stop_together(c.nodes)
    yield
    for node in c.nodes:
        node.start()
    for node in c.nodes:
        node.wait_ready()


def restart(c):
    with stopped(c):
        pass


def snapshot(c):
    with stopped(c):
        for node in c.nodes:
            shutil.copytree(node.dir, f"{node.dir}.snapshot")


def revert(c, store, fault=None):
    """Returns the objects of the archive."""
    with stopped(c):
        objects = contents(store)
        if fault:
            store.set_fault(fault)
        for node in c.nodes:
            shutil.rmtree(node.dir)
            shutil.copytree(f"{node.dir}.snapshot", node.dir)
    return objects


def contents(store):
    return {name: store.get(name) for name in store.names() if not name.startswith("after-")}


def sync(node):
    def attempt():
        with contextlib.suppress(ReplyError):
            return node.call("HF.ARCHIVE", "SYNC")
    wait_for("the archive to be current", attempt)


def lose_a_write(c, store, keys=("k",), fault=None):
    start_archive(c, store)
    snapshot(c)
    for key in keys:
        c.nodes[0].call("SET", key, "lost")
    sync(c.nodes[0])
    return revert(c, store, fault)


def wait_report(c):
    """Returns the two commands that the report names, as arguments of the tool."""
    for node in c.nodes:
        wait_for("the report", lambda: node.info("archive")["archive_warning"].count("`") == 4 and
                 node.info("archive")["archive_diverged"] == "1")
        wait_for("the metric", lambda: node.counter("archive_diverged") == 1)
    for command in ["status"], ["archive", "status"]:
        code, out, _ = tool(*command, *at(c.nodes[0]))
        assert code == 1 and re.search(LACKS + r", up to \d{4}-", out) and "nothing can be" not in out, out
    return [shlex.split(command)[1:] for command in re.findall("`(.*?)`", out)[-2:]]


def value_in(store, url, key, *options):
    return store.run("sql", url, f"SELECT value FROM strings WHERE key = '{key}'", *options).strip()


def follow_the_report(c, store, objects, keys=("k",)):
    restore, go_on = wait_report(c)
    assert ("--key-file" in restore) == ("--key-file" in store.tool_options), restore
    store.run(*restore[:2], "--dir", f"{store.scratch}/restored")
    for key in keys:
        c.nodes[0].call("SET", key, "new")
    assert tool(*at(c.nodes[0]), *go_on)[:2] == (0, "OK\n")
    for command in ["archive", "status"], ["status"]:
        wait_for(f"{command} to succeed", lambda: tool(*command, *at(c.nodes[0]))[0] == 0, every=0.2)
    sync(c.nodes[0])
    for shard, key in enumerate(keys):
        options = ("--shard", str(shard)) if len(keys) > 1 else ()
        assert [value_in(store, url, key, *options) for url in (store.url, go_on[-1])] == ["lost", "new"]
    assert f"/{os.path.basename(go_on[-1])}, which has" in store.tool("archive", "list", store.url)[2]
    assert contents(store) == objects


def cut_journal(node):
    index = moment(node)[0] + 20
    wait_for("the journal to be cut", lambda: node.call("SET", "filler", os.urandom(50000)) and
             int(node.info()["raft_first_index"]) > index)


def test_three_nodes_with_encryption():
    with Directory() as store:
        store.encrypt()
        with Cluster(3, extra=store.node_options) as c:
            follow_the_report(c, store, lose_a_write(c, store))


def test_a_reverted_cluster_serves_with_higher_numbers_and_leaves_the_tier_alone():
    def issue(node):
        return node.call("HF.LOCK", os.urandom(8), 1000), node.call("HF.PRODUCE", "orders", "VALUE", "v")[1]
    with Directory() as store, tempfile.TemporaryDirectory() as tier, \
            Cluster(1, extra=[*tiers.QUICK, "--tier-url", tier]) as c:
        node, = c.nodes
        issue(node)
        tiers.create_tiered(c)
        tiers.produce(node, 0, 9)
        wait_for("an upload", lambda: [s["state"] for s in tiers.segments(node)] == ["uploaded"])
        start_archive(c, store)
        snapshot(c)
        lost = [issue(node) for _ in range(20)][-1]
        sync(node)
        revert(c, store)
        objects, (_, go_on) = tiers.objects_in(tier), wait_report(c)
        new = issue(node)
        assert new[0] > lost[0] and new[1] > lost[1]
        node.call("HF.TOPIC", "DELETE", "t")
        node.wait_log("recorded")
        restart(c)
        wait_report(c)
        assert issue(node) == (new[0] + 1, new[1] + 1), "there is only one gap"
        assert tiers.objects_in(tier) == objects
        assert tool(*at(node), *go_on)[0] == 0
        wait_for("the deletion", lambda: not tiers.objects_in(tier))


def test_a_restored_cluster_uploads_nothing_until_it_is_told():
    def start(*options):
        node = Node(trial, 1)
        shutil.rmtree(node.dir, ignore_errors=True)
        out = store.run("restore", saved, "--dir", node.dir, "--peer-address", f"127.0.0.1:{node.peer_port}", *options)
        node.is_alone, trial.nodes[:] = True, [node]
        assert ("CONFIG SET archive" in out) == (not options), out
        return node.start().wait_ready()

    def is_undecided(node):
        return node.counter("archive_undecided") == 1
    with Directory() as store, tempfile.TemporaryDirectory() as tier, \
            Cluster(1, extra=[*tiers.QUICK, "--tier-url", tier]) as c, Cluster(0, room=1, extra=c.extra) as trial:
        saved = f"{store.scratch}/saved"
        tiers.create_tiered(c)
        start_archive(c, store)
        assert tool("backup", "--out", saved, *at(c.nodes[0]))[0] == 0
        c.nodes[0].stop()
        objects = contents(store)
        assert store.tool("restore", saved, "--dir", f"{saved}.d", "--keep-archive", "--no-archive")[0] == 2

        node = start()
        for value in range(20):
            node.call("HF.PRODUCE", "t", "VALUE", tiers.value(value))
        node.stop()
        node.start().wait_ready()
        assert is_undecided(node) and node.call("CONFIG", "GET", "archive")[1] == b""
        for command in ["status"], ["archive", "status"], ["status", "--json"]:
            assert f"CONFIG SET archive {store.url};" in tool(*command, *at(node))[1], command
        assert contents(store) == objects and not tiers.objects_in(tier)
        node.call("CONFIG", "SET", "archive", "")
        wait_for("the tier", lambda: tiers.objects_in(tier) and not is_undecided(node))
        assert "warning: archive" not in tool("status", *at(node))[1]
        node.stop()

        node = start("--no-archive")
        assert node.info("archive") == {"archive_enabled": "0"}
        node.stop()
        assert contents(store) == objects

        node = start()
        node.call("CONFIG", "SET", "archive", store.url)
        wait_archived(trial)
        assert not is_undecided(node) and len(store.histories()) == 2


def test_a_bucket():
    only_in_full()
    with Bucket() as store, Cluster(1, extra=store.node_options) as c:
        follow_the_report(c, store, lose_a_write(c, store))
        code, _, errors = tool("setup", "--restore", store.url, "--index", "999999", "--out", f"{store.scratch}/setup",
                               "--set", f"archive-endpoint={store.tool_options[1]}", "192.0.2.1", env=store.env)
        assert code == 1 and "cannot be restored" in errors, errors


def test_shards():
    with Directory() as store, Sharded(2, voters=1) as c:
        keys = [c.key_in(0), c.key_in(1)]
        follow_the_report(c, store, lose_a_write(c, store, keys), keys)
        restored = re.search(r"incarnation (\w+)", tool("inspect", "--dir", f"{store.scratch}/restored")[1])
        assert restored and restored[1].endswith(status(c.nodes[0])["history"][:8]), restored


def repeat_the_last_barrier(c, store):
    """Both logs end with a barrier of the same index and term, after different writes. The store is left absent."""
    node, = c.nodes
    start_archive(c, store)
    snapshot(c)
    node.call("SET", "k", "lost")
    restart(c)
    sync(node)
    end = moment(node)[0], node.info()["raft_term"]
    objects = revert(c, store, "absent")
    node.call("SET", "k", "else")
    restart(c)
    assert (moment(node)[0], node.info()["raft_term"]) == end
    return objects


def test_the_last_entry_is_repeated_with_its_index_and_term():
    with Directory() as store, Cluster(1) as c:
        objects = repeat_the_last_barrier(c, store)
        store.set_fault(None)
        follow_the_report(c, store, objects)


def test_the_finding_outlasts_the_journal():
    with Directory() as store, Cluster(1, extra=SHORT_JOURNAL) as c:
        objects = lose_a_write(c, store)
        c.leader().wait_log("recorded")
        cut_journal(c.leader())
        restart(c)
        follow_the_report(c, store, objects)


def test_the_journal_is_cut_before_the_store_returns():
    with Directory() as store, Cluster(1, extra=SHORT_JOURNAL) as c:
        objects = lose_a_write(c, store, fault="absent")
        cut_journal(c.leader())
        c.leader().wait_log("recorded")
        restart(c)
        store.set_fault(None)
        follow_the_report(c, store, objects)


def test_a_crash_and_a_gap_are_no_revert():
    with Directory() as store, Cluster(1, extra=SHORT_JOURNAL) as c:
        node, = c.nodes
        start_archive(c, store)
        node.call("SET", "k", "v")
        sync(node)
        node.kill()
        store.set_fault("absent")
        node.start().wait_ready()
        cut_journal(node)
        node.wait_log("recorded")
        restart(c)
        store.set_fault(None)
        wait_archived(c)
        assert status(node)["gap-last-index"] != 0 and LACKS not in node.log_text()


def test_the_previous_release_opens_everything_during_a_held_upgrade():
    only_in_full()
    with Directory() as store, Cluster(1, binary=old_server()) as c:
        node, = c.nodes
        start_archive(c, store)
        snapshot(c)
        node.call("SET", "k", "lost")
        sync(node)
        node.binary = HOLDFASTD
        revert(c, store)
        node.wait_log("recorded")
        _, go_on = wait_report(c)
        assert tool(*at(node), *go_on)[0] == 0
        wait_archived(c)
        node.binary = old_server()
        restart(c)
        node.call("SET", "k", "new")
        wait_archived(c)
        for url in store.url, go_on[-1]:
            subprocess.run([old_tool(), "archive", "verify", "--quiet", url], check=True, env=CLEAN)


def test_the_list_shows_the_state_and_the_descent_of_histories():
    with Directory() as store, Cluster(1) as c:
        node, = c.nodes
        names = [start_archive(c, store)]
        assert tool("backup", "--out", f"{store.scratch}/saved", *at(node))[0] == 0
        node.is_alone = True
        for source in f"{store.scratch}/saved", store.url, None:
            with stopped(c):
                address = "--peer-address", f"127.0.0.1:{node.peer_port}"
                if source:
                    shutil.rmtree(node.dir)
                    history = ("--history", names[-1]) if source == store.url else ()
                    store.run("restore", source, "--dir", node.dir, "--keep-archive", *address, *history)
                else:
                    store.run("recover", "--dir", node.dir, "--yes")
            wait_archived(c)
            names.append(status(node)["history"])
        listed = store.histories()
        assert [listed[name].get("descends_from") for name in names] == [None, *names[:-1]], listed
        text = store.run("archive", "list", store.url)
        assert text.count("(the latest)") == 1 and re.search(
            rf"history {names[-1]}:.*\n  state +active, last written \S+ \(the latest\)\n"
            rf"  descends +from history {names[-2]}\n", text), text
        own, = json.loads(tool("archive", "list", "--json", *at(node))[1])["histories"]
        assert (own["state"], own["descends_from"]) == ("current", names[-2]), own


def test_setup_checks_its_choice_at_once():
    with Directory() as store:
        store.encrypt()
        with Cluster(1, extra=store.node_options) as c:
            history = start_archive(c, store)
        out, key = f"{store.scratch}/setup", store.tool_options

        def setup(url, *options):
            return tool("setup", "--restore", url, "--out", out, "192.0.2.1", *options)
        for options, text in (((), "--key-file"), (("--key-file", store.key_file("wrong")), "key"),
                              ((*key, "--history", "f" * 32), "nothing of history"),
                              ((*key, "--index", "999999"), "cannot be restored"),
                              ((*key, "--at", "2020-01-01T00:00Z"), "cannot be restored")):
            code, _, errors = setup(store.url, *options)
            assert code == 1 and text in errors and not os.path.exists(out), (options, errors)
        code, _, errors = setup(store.url, *key)
        assert code == 0 and f"history {history}: the state after" in errors, errors
        code, _, errors = setup(store.url, "--index", "999999")  # with the key that the first call has saved
        assert code == 1 and "cannot be restored" in errors, errors
        code, text, errors = setup(f"file://{store.url}", "--index", "999999")  # only the machine has it
        assert code == 0 and "only the install script checks" in text, (text, errors)


if __name__ == "__main__":
    run_tests([v for k, v in list(globals().items()) if k.startswith("test_")])
