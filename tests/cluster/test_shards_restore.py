#!/usr/bin/env python3
"""Shards without a survivor: holdfast recover --shard, and founders that return with empty disks."""
import copy
import datetime
import os
import re
import shutil
import tempfile

from archives import Directory, start_archive
from harness import at, run_tests, tool, wait_for
from kafka_clients import Producer
from replies import as_map, error_of
from shard_restores import backup, lose, recover, restore, served
from shards import Machines, Sharded
from tenant_sample import Sample
from tenants import name_in
from tiers import QUICK, objects_in, status, value
from tool_runs import succeed

# After one split, shard 0 has the tag `b`, and shard 1 the tag `a`.
TAGS = "ba"


def records(node, topic):
    return [r[3] for r in served(node, "HF.FETCH", topic, 0, 0)[0][2]]


def test_backups_and_empty_shards_reuse_no_token_or_offset():
    with tempfile.TemporaryDirectory() as tier, \
            Sharded(1, voters=1, room=1, extra=QUICK + ["--tier-url", tier]).with_kafka() as c:
        first = c.nodes[0]
        wait_for("the tier", lambda: status(first)["configured"])
        c.call("CONFIG", "SET", "topic-block-bytes", 4000, "topic-segment-bytes", 16000)
        for tag in TAGS:
            c.call("SET", tag, "single")
            c.call("HF.TOPIC", "CREATE", tag, "SET", "placement.tag", tag, "SET", "remote.storage.enable", "true",
                   "SET", "local.retention.bytes", 0)
            for offset in range(24):
                c.call("HF.PRODUCE", tag, "VALUE", value(offset))
            wait_for("an upload", lambda: as_map(c.call("HF.TIER", "SEGMENTS", tag, 0)[0])["state"] == "remote")
        c.call("HF.TOPIC", "CREATE", "t", "SET", "placement.tag", "a")
        c.call("ACL", "SETUSER", "revoked")
        samples = [Sample(first, tag) for tag in TAGS]
        producer = Producer(first, "open")
        assert producer.init() == 0 and producer.add(("t", [0])) == [0] and producer.produce(b"aborted") == 0
        single, objects = backup(c, "single"), set(objects_in(tier))
        assert producer.end(False) == 0
        c.split()
        for tag in TAGS:
            c.call("SET", tag, "set")
        both = backup(c, "both")
        assert "shard 1 loses all writes after" in succeed("restore", both, "--dir", os.path.join(c.dir, "full"))
        c.call("ACL", "DELUSER", "revoked")
        for tag in TAGS:
            c.call("HF.TOPIC", "CREATE", f"late-{tag}", "SET", "placement.tag", tag)
        lease = c.call("HF.LEASE", "GRANT", 600000)
        assert "a member of shard 1 is running" in recover(c.nodes[1], 1, both, first, "--yes")[2]
        assert "the shards 0 to 1" in recover(c.nodes[1], 2, both, first, "--yes")[2]

        def issue(tag, lock):
            with samples[TAGS.index(tag)].connect(first) as conn:
                in_tenant = conn.call("HF.LOCK", lock, 1), conn.call("HF.PRODUCE", "late", "VALUE", "x")[1]
            version = c.call("HF.CAS", f"{{{tag}}}{lock}-key", "VERSION", 0, "v")
            return [c.call("HF.LOCK", f"{{{tag}}}{lock}", 1), version, *in_tenant,
                    *(c.call("HF.PRODUCE", topic, "VALUE", "x")[1] for topic in (tag, f"late-{tag}"))]

        for i, (shard, source, kept) in enumerate([(1, both, b"set"), (1, "empty", None), (1, single, b"single"),
                                                   (0, single, b"single"), (0, "empty", None), (0, both, b"set")]):
            node, other, tag = c.nodes[shard], c.nodes[1 - shard], TAGS[shard]
            before = issue(tag, f"before{i}")
            lose(node)
            other.call("SET", TAGS[1 - shard], i)
            restore(node, shard, source, other).start()
            assert served(node, "GET", tag) == kept
            c.settle_shards(2)
            assert int(node.call("GET", TAGS[1 - shard])) == i
            assert sorted(node.call("ACL", "USERS")) == [b"a", b"b", b"default"]
            (samples[shard].check if kept else samples[shard].check_empty)(other)
            assert node.call("HF.LEASE", "KEEPALIVE", lease) == 600000
            assert records(node, tag)[:1] == ([value(0)] if kept else [])
            after = issue(tag, f"after{i}")
            assert all(new > old for new, old in zip(after, before)), (i, before, after)
            offset = c.call("HF.PRODUCE", "t", "VALUE", "stable")[1]
            assert c.call("HF.FETCH", "t", 0, offset)[0][2] and b"aborted" not in records(node, "t")
        assert objects <= set(objects_in(tier))


def test_tenants_return_to_an_empty_shard_above_their_lost_offsets():
    """R678"""
    with Sharded(2, voters=1) as c:
        other, node = c.nodes
        samples = [Sample(other, name_in(c, 1, prefix)) for prefix in ("replaced", "merged")]
        saved = backup(c, "saved")
        lost = max(copy.copy(sample).step(other) for sample in samples)
        lose(node)
        restore(node, 1, "empty", other).start()
        samples[0].check_empty(other)
        succeed("tenant", "import", samples[0].name, saved, "--yes", *at(other))
        succeed("import", "--tenant", samples[1].name, saved, "--keys", "--table", "*", "--topic", "*", *at(other))
        for sample in samples:
            assert sample.step(other) > lost
            sample.check(other)
        assert Sample(other, name_in(c, 1, "later")).step(other) == lost


def test_offset_gap_covers_the_lost_topics_of_a_tenant():
    """R678"""
    with Sharded(2, voters=1) as c:
        other, node = c.nodes
        sample = Sample(other, name_in(c, 1))
        saved = backup(c, "saved")
        lose(node)
        restore(node, 1, saved, other, "--offset-gap", 100).start()
        assert sample.step(other) == 102
        with sample.connect(other) as conn:
            assert conn.call("HF.PRODUCE", "lost", "VALUE", 1) == [0, 100]


def test_several_shards_return_at_new_and_former_addresses():
    with Sharded(2, voters=1, room=3) as c:
        first, intact = c.nodes
        c.call("SET", "a", "old")
        older = backup(c, "older")
        child = c.members_of(c.split(parent=1))[0]
        new = [c.add(name, ["--machine", name], start=False) for name in "xy"]
        for node in first, child:
            node.kill()
            c.forget(node)
        assert "lacks the slots" in recover(new[1], 2, os.path.join(older, "shard-0.zst"), intact, "--yes")[2]
        assert recover(new[1], 2, older, intact)[0] == 1 and not os.path.exists(new[1].dir)
        restore(new[0], 0, older, intact).start()
        wait_for("shard 0 to be found", lambda: str(new[0].peer_port).encode() in intact.call("HF.SHARD", "MAP"))
        os.remove(os.path.join(older, "shard-0.zst"))
        restore(new[1], 2, older, intact).start()
        assert served(new[1], "GET", "a") == b"old"
        c.settle_shards(3)
        child.start().wait_log("another incarnation of shard 2")
        wait_for("the report", lambda: child.counter("raft_recovered_elsewhere") == 1)
        assert "recovered elsewhere" in error_of(child, "SET", "a", "former")
        child.kill()

        lose(*new)
        restore(new[0], 0, "empty", intact)
        restore(new[1], 2, "empty", intact).start().wait_listening()
        assert error_of(new[1].conn(), "GET", "d").startswith("NOAUTH")
        new[0].start()
        assert served(new[1], "SET", "a", "new") == "OK"


def test_the_archive_restores_a_shard_and_continues():
    with Directory() as store, Sharded(1, voters=1, room=1) as c:
        start_archive(c, store)
        samples = [Sample(c.nodes[0], tag) for tag in TAGS]
        c.split()
        for shard in 1, 0:
            node, other = c.nodes[shard], c.nodes[1 - shard]
            c.call("SET", TAGS[shard], "archived")
            samples[shard].step(other)
            served(node, "HF.ARCHIVE", "SYNC")
            lose(node)
            other.call("SET", TAGS[1 - shard], f"later{shard}")
            wait_for("the write to be archived", lambda: f"later{shard}" in tool("log", store.url)[1])
            out = succeed("restore", store.url, "--dir", os.path.join(c.dir, f"full{shard}"))
            assert re.search(rf"shard {1 - shard} loses \d+ archived", out) and "recover --shard" in out, out
            if shard == 0:  # a second cluster writes the newest history
                other.stop()
                node.start().wait_ready()
                start_archive(c, store)
                other.start().wait_ready()
                assert node.wait_end() == 70
                shutil.rmtree(node.dir)
            restore(node, shard, store.url, other).start()
            assert served(node, "GET", TAGS[shard]) == b"archived"
            c.settle_shards(2)
            samples[shard].check_writable(other)
        served(node, "HF.ARCHIVE", "SYNC")
        history = as_map(node.call("HF.ARCHIVE", "STATUS"))["history"]
        succeed("export", store.url, "--history", history, "--rdb", os.path.join(c.dir, "dump.rdb"), "--allow-loss")
        with open(os.path.join(c.dir, "dump.rdb"), "rb") as f:
            assert sorted(re.findall(b"archived|later.", f.read())) == [b"archived", b"later0"]


def test_a_shard_returns_to_a_moment():
    with Directory() as store, Sharded(1, voters=1, room=1) as c:
        def mark(text):
            c.call("SET", "a", text)
            served(c.nodes[-1], "HF.ARCHIVE", "SYNC")
            moment = datetime.datetime.now(datetime.timezone.utc).isoformat(timespec="milliseconds")
            served(c.nodes[-1], "HF.ARCHIVE", "SYNC")
            return moment

        start_archive(c, store)
        moments = {b"single": mark("single")}
        c.split()
        moments[b"split"] = mark("split")
        other, node = c.nodes
        c.call("SET", "b", "kept")
        mark("last")
        code, _, errors = recover(node, 1, store.url, other, "--join", f"127.0.0.1:{other.peer_port}")
        assert code == 2 and "use --server" in errors, errors
        for text, moment in moments.items():
            lose(node)
            code, _, errors = recover(node, 1, store.url, other, "--at", moment, "--dry-run", "--yes")
            assert code == 0 and "loses its writes after" in errors and not os.path.exists(node.dir), errors
            restore(node, 1, store.url, other, "--at", moment).start()
            assert [served(node, "GET", tag) for tag in TAGS] == [b"kept", text]
            c.settle_shards(2)


def empty_first_node(machine):
    for entry in os.scandir(machine.dir):
        if not entry.name.startswith("node-"):
            (shutil.rmtree if entry.is_dir() else os.remove)(entry.path)


def test_empty_founders_stop_and_return_to_their_cluster():
    with Machines(3, processes=2, shards=2) as c:
        for tag in TAGS:
            c.call("SET", tag, "old")
        source = backup(c, "backup")
        for machine in c.machines:
            machine.kill()
            empty_first_node(machine)
        for machine in c.machines:
            machine.start(wait=False)
        wait_for("a founder to stop", lambda: any(os.path.exists(f"{m.dir}/second-cluster") for m in c.machines))
        wait_for("no founder to serve", lambda: not any(m.nodes[0].alive() and m.is_ready() for m in c.machines))
        a, b, _ = c.machines
        assert served(b.nodes[1], "SET", "a", "new") == "OK"
        for machine in c.machines:
            machine.kill()
            empty_first_node(machine)
            if machine is a:
                restore(a, 0, source, b.nodes[1])
        # Without a leader of shard 1, the recovery waits, and the map still lists the former members.
        a.start().nodes[1].pause()
        size = b.nodes[0].log_size()
        b.start()
        wait_for("a reply to the claim", lambda: "not admitted yet" in b.nodes[0].log_since(size))
        a.nodes[1].resume()
        c.machines[2].start()
        assert [served(a, "GET", tag) for tag in TAGS] == [b"old", b"new"]
        c.wait_idle(2)
        succeed("rebalance", *at(a))
        assert [row["role"] for row in c.listing()["shards"][0]["nodes"]] == ["voter"] * 3


def test_old_nodes_stop_only_a_second_cluster():
    with Sharded(1, voters=1, room=3, extra=["--cluster-id", "same"]) as c:
        first, single = c.nodes[0], backup(c, "single")
        old = c.members_of(c.split(nodes=[c.add_idle(machine) for machine in "ab"]))
        for node in old:
            node.kill()
        lose(first)
        served(first.start(), "SET", "a", "new")
        old[0].start()
        first.wait_log("the node that has dialed it is outdated")
        assert first.call("GET", "a") == b"new"
        old[1].start()
        assert first.wait_end() == 70
        for node in old:
            node.kill()
        code, text = first.run()
        assert code == 78 and "second-cluster" in text and "recover --shard 0" in text, (code, text)
        os.remove(os.path.join(first.dir, "second-cluster"))
        assert served(first.start(), "GET", "a") == b"new"

        lose(first)
        c.settle([node.start() for node in old])
        first.start("--cluster-id", "other").wait_log("belongs to another cluster")
        assert served(first, "SET", "a", "other") == "OK"
        lose(first)
        succeed("restore", single, "--dir", first.dir, "--name", "a", "--cluster-id", "same", "--peer-address",
                f"127.0.0.1:{first.peer_port}")
        os.truncate(first.log, 0)
        first.start().wait_log("another incarnation of shard 0")
        assert served(first, "SET", "a", "restored") == "OK"

        for node in old:
            node.kill()
            c.forget(node)
        c.split()
        succeed("recover", "--dir", old[0].dir, "--yes")
        os.truncate(old[0].log, 0)
        old[0].start().wait_log("another incarnation of shard 0")
        assert served(first, "GET", "a") == b"restored"
        old[0].kill()


if __name__ == "__main__":
    run_tests([test for name, test in list(globals().items()) if name.startswith("test_")])
