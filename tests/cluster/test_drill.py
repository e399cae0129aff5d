#!/usr/bin/env python3
"""Drills on copies of the learners, which can reach production, its archive and its tier: all are on one loopback.
Run: HOLDFASTD=build/holdfastd MINIO=path tests/cluster/test_drill.py [part of a test's name ...]"""
import json
import pathlib
import re
import shlex
import subprocess
import tempfile

import tiers
from harness import Cluster, Load, Node, at, run_tests, tool, wait_for
from kafka_wire import Kafka, batch
from replies import error_of
from shards import Machine
from sites import Sites
from stores import BUCKET, KEY, SECRET, Minio

PAGE = pathlib.Path(__file__).resolve().parents[2] / "docs/operate/second-site.md"
REFUSAL = "only one of the two nodes belongs to a drill"


def manual(beginning, words):
    """The command of the manual's section that begins so, with these words replaced."""
    section = PAGE.read_text(encoding="utf-8").split("## A drill\n")[1].split("\n## ")[0].replace("\\\n", "")
    command, = re.findall(rf"^ +({re.escape(beginning)}.*)$", section, re.M)
    return re.sub("|".join(map(re.escape, words)), lambda m: words[m[0]], command)


def copy_directory(original, copy):
    subprocess.run(manual("mkdir", {"/srv/drill": copy, "/var/lib/holdfast": original}), shell=True, check=True)


class Copy(Machine):
    def command(self, *extra):
        words = shlex.split(manual("holdfastd", {**self.cluster.words(self), "west1": self.name}))
        return [self.binary, *words[1:], "--http-listen", f"127.0.0.1:{self.http_port}", *self.cluster.extra,
                *self.extra[4:], *extra]  # the manual has the name and the processes


class Drill(Sites):
    def __init__(self, production):
        self.production, self.processes, self.wan = production, production.processes, None
        Cluster.__init__(self, 0, production.extra, room=3 * self.processes)
        self.machines = [Copy(self, i, name=machine.name) for i, machine in enumerate(production.west)]
        self.nodes = self.nodes_of(self.machines)

    def __enter__(self):
        return self

    def words(self, machine):
        words = {"--peer-listen 10.9.0.1:17379": f"--peer-listen 127.0.0.1:{machine.peer_port}",
                 "10.9.0.1:7379": f"127.0.0.1:{machine.port}", "/srv/drill": machine.dir,
                 "--peer-secret-file drill-secret": ""}  # a copy gets the settings of production
        for i, (original, copy) in enumerate(zip(self.production.west, self.machines), 1):
            words[f"10.2.0.{i}:17379"] = f"127.0.0.1:{original.peer_port}"
            words.setdefault(f"10.9.0.{i}:7379", f"127.0.0.1:{copy.port}")
            words[f"10.9.0.{i}:17379"] = f"127.0.0.1:{copy.peer_port}"
        return words

    def follow(self, beginning, *options):
        code, output, errors = tool(*shlex.split(manual(beginning, self.words(self.machines[0])))[1:], *options,
                                    patience=300)
        assert code == 0, output + errors
        return output

    def recover(self):
        lines = self.follow("holdfast rebalance --lost").splitlines()
        for comment, command in zip(lines[::2], lines[1::2]):
            machine = self.machine(comment[2:].split(",")[0])
            assert machine.dir in command, command
            machine.stop()
            code, output, errors = tool(*shlex.split(command)[1:])
            assert code == 0 and "drill: Start" in output and "WARNING" not in errors, output + errors
            machine.start()
        wait_for("the copies to serve", lambda: all(node.is_ready() for node in self.nodes), every=0.2)
        assert "drill: Done" in self.follow("holdfast rebalance --server")


def layout(c):
    """What a clone, a recovery or a supersession would change."""
    return ([[(row["name"], row["role"], row["number"]) for row in shard["nodes"]] for shard in c.listing()["shards"]],
            c.call("HF.SHARD", "MAP"), [node.proc.pid for node in c.nodes])


def test_a_drill_with_two_shards_runs_beside_production():
    with Minio() as minio, tempfile.TemporaryDirectory() as folder:
        keys = [word for store in ("tier", "archive") for word in (f"--{store}-access-key", KEY,
                                                                   f"--{store}-secret-key", SECRET)]
        keys += tiers.key_options(folder)
        url = f"{minio.endpoint}/{BUCKET}"
        with Sites(shards=2, extra=[*tiers.QUICK, "--tier-url", f"{url}/tier", *keys]).with_kafka() as c:
            beside(c, minio, f"{url}/archive")


def beside(c, minio, archive):
    def tier():
        return {name: minio.get(name) for name in minio.names("tier/")}

    def histories():
        return {name.split("/")[1] for name in minio.names("archive/")}

    def check(cluster, text):
        for name in names:
            assert cluster.call("GET", name) == text
            assert repr(text) in repr(cluster.call("SQL.QUERY", "DATABASE", name, "SELECT CAST(v AS BLOB) FROM t"))

    east, names = c.east[0], [c.key_in(shard) for shard in range(2)]
    c.call("CONFIG", "SET", "archive", archive)
    c.call("CONFIG", "SET", "topic-block-bytes", 4000)
    c.retry("HF.TOPIC", "CREATE", "t", "SET", "segment.bytes", 16000, "SET", "remote.storage.enable", "true",
            "SET", "local.retention.bytes", 0)
    tiers.produce(east, 0, 24)
    for name in names:
        c.call("SET", name, "production")
        c.call("SQL.DATABASE", "CREATE", name)
        c.call("SQL.EXEC", "DATABASE", name, "CREATE TABLE t AS SELECT 'production' AS v")
    tiers.wait_states(east, "remote", "remote", "remote")
    wait_for("the files to go", lambda: not any(tiers.files_of(node) for node in c.nodes))
    c.retry("HF.ARCHIVE", "SYNC")
    c.wait_current()

    load = Load(c, writers=1).start()
    with Drill(c).with_kafka() as d:
        for original, copy in zip(c.west, d.machines):
            original.stop()
            copy_directory(original.dir, copy.dir)
            original.start()
        for node in c.nodes:
            node.wait_ready()
        c.settle_shards()
        before, objects, archived, owners = layout(c), tier(), set(minio.names("archive/")), histories()
        assert len(objects) == 3 and len(owners) >= 2

        for machine in d.machines:
            machine.start()
        wait_for("the copies to meet", lambda: "3 of 6 nodes answer" in tool("status", *at(d.machines[0]))[1])
        assert all("DRILL" in tool("status", *at(machine))[1] for machine in d.machines)
        d.recover()
        assert d.roles() == [d.layout(d.machines)] * 2
        status = d.tool("status")
        assert "DRILL" in status and json.loads(d.tool("status", "--json"))["drill"], status
        assert not any(f":{node.port} " in status for node in c.nodes), status

        check(d, b"production")
        tiers.check(d.machines[0], 0, 24)
        for name in names:
            d.call("SET", name, "drill")
            d.call("SQL.EXEC", "DATABASE", name, "UPDATE t SET v = 'drill'")
        check(d, b"drill")
        brokers, _, topics = Kafka(d.machines[0].kafka_port).metadata("t")
        assert {port for _, port in brokers.values()} <= {node.kafka_port for node in d.nodes}
        kafka = Kafka(brokers[topics["t"][1][0]][1])
        appended = [kafka.produce("t", 0, batch([tiers.value(i)])) for i in range(24)]
        assert kafka.fetch("t", 0, appended[-1][1])[2] == [(appended[-1][1], None, tiers.value(23))]

        d.call("CONFIG", "SET", "archive-retention", 1)
        assert "archive" in error_of(d.machines[0], "HF.ARCHIVE", "BASE")
        assert "a drill changes no objects" in error_of(d.machines[0], "CONFIG", "SET", "archive", archive + "2")
        d.retry("HF.TIER", "ADOPT")
        d.call("HF.TOPIC", "DELETE", "t")
        wait_for("the objects to be unused", lambda: tiers.status(d.machines[0])["unused-objects"] == 3)
        # Production's duties take as long as the drill's would.
        c.call("HF.TOPIC", "CREATE", "u", "SET", "segment.bytes", 16000, "SET", "remote.storage.enable", "true")
        for i in range(8):
            c.call("HF.PRODUCE", "u", "VALUE", tiers.value(i))
        wait_for("an upload of production", lambda: set(minio.names("tier/")) - set(objects))
        c.call("HF.TOPIC", "DELETE", "u")
        wait_for("only its deletion", lambda: tier() == objects)
        load.wait_acks(50)

    load.stop()
    assert all(int(c.call("GET", key)) >= acked for key, acked in load.acked.items())
    assert layout(c) == before and tier() == objects
    assert histories() == owners and archived <= set(minio.names("archive/")) and not minio.names("archive2")
    assert not any(word in node.log_text() for node in c.nodes
                   for word in ("drill", "clone")), "a copy has dialed production"
    check(c, b"production")
    tiers.check(east, 0, 24)
    assert "DRILL" not in c.tool("status")
    c.retry("HF.ARCHIVE", "SYNC")


def test_one_mistake_does_not_reach_production():
    with Cluster(1, room=2) as c:
        voter, learner = c.nodes[0], c.add("west1", ["--join-as-learner", "yes"], start=False)
        topics = f"{c.dir}/topics"
        learner.start("--topics-dir", topics).wait_ready()
        learner.stop()
        copy = Node(c, 3, "west1", learner.join)
        copy_directory(learner.dir, copy.dir)
        pair = f"127.0.0.1:{learner.peer_port}=127.0.0.1:{copy.peer_port}"

        def roster():
            return [(row["id"], row["role"], row["address"]) for row in voter.member_rows()]

        def refuses(text, *options):
            code, said = copy.run(*options)
            assert code == 78 and text in said, said

        refuses("starts only with the setting drill")
        refuses("only on copies", "--drill", pair, "--topics-dir", topics)
        refuses("only on copies", "--drill", pair, "--dir", learner.dir)
        refuses("advertise no others", "--drill", pair, "--advertise", f"127.0.0.1:{learner.port}")
        refuses("peer-listen must be", "--drill", pair, "--peer-listen", f"127.0.0.1:{learner.peer_port}")
        refuses("overlap", "--drill", f"{pair},{pair}")
        for invalid in ("west1", pair + ",", pair + "=127.0.0.1:1", pair.split("=")[0], "=", "127.0.0.1:1=*:2"):
            refuses("ORIGINAL=COPY", "--drill", invalid)
        code, _, errors = tool("recover", "--dir", copy.dir, "--topics-dir", topics, "--yes")
        assert code == 1 and "name its copy with --topics-dir" in errors, errors

        # The list names production's voter as a copy.
        learner.start("--topics-dir", topics).wait_ready()
        members = roster()
        copy_directory(topics, f"{topics}-copy")
        c.former.append(copy)
        copy.start("--topics-dir", f"{topics}-copy", "--drill", f"{pair},127.0.0.1:1=127.0.0.1:{voter.peer_port}")
        voter.wait_log(REFUSAL)
        voter.call("SET", "k", "v")
        assert learner.call("GET", "k") == b"v" and roster() == members
        assert copy.alive() and "clone" not in voter.log_text()


def test_a_copy_has_the_password_of_production():
    with Cluster(1, ["--requirepass", "production"], room=2) as c:
        learner = c.add("west1", ["--join-as-learner", "yes"]).wait_ready()
        learner.stop()
        c.extra = []
        copy = Node(c, 3, "west1", learner.join)
        copy_directory(learner.dir, copy.dir)
        c.former.append(copy)
        copy.start("--drill", f"127.0.0.1:{learner.peer_port}=127.0.0.1:{copy.peer_port}")
        conn = wait_for("the client port", copy.conn)
        assert error_of(conn, "HF.BACKUP", "START", "STALE").startswith("NOAUTH")
        assert conn.call("AUTH", "production") == "OK"


if __name__ == "__main__":
    run_tests([test for name, test in list(globals().items()) if name.startswith("test_")])
