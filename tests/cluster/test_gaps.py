#!/usr/bin/env python3
"""Gaps in the offsets of topics: those of a replaced topic, --offset-gap, and the commands that count across them.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_gaps.py [part of a test's name ...]"""
import json
import os
import signal
import subprocess

import restores
from archives import Directory, start_archive
from harness import (CLEAN, HOLDFAST, PATIENCE, Cluster, ReplyError, at, need_crash_points, only_in_full, run_tests,
                     tool, wait_for)
from kafka_clients import JOIN, Producer, ask
from kafka_wire import Kafka
from releases import old_server
from replies import as_map
from shards import Machines, Sharded

STEP = 10 ** 12  # HF_OFFSET_STEP


def run(node, *args, code=0):
    status, out, err = tool(*args, *at(node))
    assert status == code, (args, status, out, err)
    return err if code else out


def produce(node, topic, values, partition=0):
    """Appends a record for each character, and returns the offset of the first."""
    return [node.call("HF.PRODUCE", topic, "PARTITION", partition, "VALUE", value)[1] for value in values][0]


def consume(node, topic, *options):
    return "".join(run(node, "consume", topic, *options).split())


def back_up(c, name="saved", *options):
    """Returns the start of the command that replaces topics."""
    run(c.nodes[0], "backup", "--out", f"{c.dir}/{name}", *options)
    return "import", f"{c.dir}/{name}", "--existing", "replace", "--quiet", "--topic"


def lags(node, topic):
    return [as_map(row)["lag"] for row in node.call("HF.GROUP", "OFFSETS", "g", topic)]


def shift(node, n):
    command = "group", "reset", "g", "t", "--shift", n, "--json"
    predicted = run(node, *command, "--dry-run")
    assert run(node, *command) == predicted
    return [row["offset"] for row in json.loads(predicted)]


def replace_during(node, command, action):
    """Calls action() when the import has read the ends of the old topic."""
    with subprocess.Popen([HOLDFAST, *command, *at(node)], env={**CLEAN, "HOLDFAST_PAUSE_AT": "import-replace"},
                          stdout=subprocess.DEVNULL) as process:
        assert os.WIFSTOPPED(os.waitpid(process.pid, os.WUNTRACED)[1])
        try:
            action()
        finally:
            process.send_signal(signal.SIGCONT)
        assert process.wait(PATIENCE * 4) == 0


def test_a_replaced_topic_continues_its_offsets():
    need_crash_points()
    with Cluster(1).with_kafka() as c:
        node = c.leader()
        produce(node, "t", "ab")
        node.call("HF.GROUP", "COMMIT", "g", "t", 0, 1)
        replace = *back_up(c), "t"
        node.call("HF.TOPIC", "ALTER", "t", "PARTITIONS", 2)
        produce(node, "t", "xxx", 1)
        replace_during(node, replace, lambda: produce(node, "t", "xxxxx"))
        assert Kafka(node.kafka_port).fetch("t", 0, 7) == (0, 2, [])
        assert produce(node, "t", "c") == 7 and consume(node, "t") == "abc" and lags(node, "t") == [2]

        for offset, options in (8, ()), (9, ("--restart",)):
            for point in "import-replace", "import-records":
                assert tool(*replace, *at(node), env={"HOLDFAST_CRASH_AT": point})[0] == -signal.SIGKILL
            run(node, *replace, *options)
            assert produce(node, "t", "d") == offset and consume(node, "t") == "abd" and lags(node, "t") == [2]
        assert len(node.call("HF.TOPIC", "OFFSETS", "t")) == 1
        node.call("HF.TOPIC", "ALTER", "t", "PARTITIONS", 3)
        assert [produce(node, "t", "e", i) for i in (1, 2)] == [3, 0]

        larger = *back_up(c, "larger"), "t"
        node.call("HF.TOPIC", "DELETE", "t")
        assert produce(node, "t", "x") == 0
        run(node, *larger)
        assert lags(node, "t") == [2], "the copy has the gap of the original"
        assert [produce(node, "t", "f", i) for i in range(3)] == [10, 4, 1]

        restores.backup(c)()
        run(node, *replace)
        assert restores.is_recent(produce(node, "t", "g")), "the gap of the restore was still pending"


def test_a_refusal_precedes_every_change():
    with Cluster(1).with_kafka() as c:
        node = c.leader()
        for topic in "abc":
            produce(node, topic, "k")
        produce(node, "large", ["v" * 600000] * 3)
        node.call("SET", "key", "old")
        node.call("HF.GROUP", "COMMIT", "g", "b", 0, 1)
        whole, partial = back_up(c), back_up(c, "partial", "--records", "none")
        node.call("SET", "key", "new")
        produce(node, "a", "n")

        def refused(why, *command):
            err = run(node, *command, "--topic", "a", "--keys", code=1)
            assert why in err and "nothing was changed" in err, err
            assert consume(node, "a") == "kn" and node.call("GET", "key") == b"new" and node.call("DBSIZE") == 1
        refused("does not contain", *partial, "large")
        for rule in ("-hf.topic|restore", "-hf.topic|alter", "-hf.topic|delete", "-hf.topic|create",
                     "-hf.topic|replace", "-hf.group|commit"):
            node.call("ACL", "SETUSER", "limited", "on", ">secret", "~*", "+@all", rule)
            refused("NOPERM", *whole, "b", "--user", "limited", "--password", "secret")
        node.call("CONFIG", "SET", "topic-max-bytes", "100kb")
        refused("topic-max-bytes", *whole, "large")
        assert ask(Kafka(node.kafka_port), JOIN, 3, 2, "g", 600000, 600000, "", "consumer", [("range", b"m")])[0] == 0
        for options in ("b",), ("b", "--dry-run"), ("c", "--group", "g"):
            refused("GROUPBUSY", *whole, *options)
        produce(node, "c", ["v" * 600000])
        run(node, *whole, "[ac]")
        assert consume(node, "a") == consume(node, "c") == "k"


def test_replacement_with_shards():
    need_crash_points()
    with Sharded(2, voters=1) as c:
        node = c.nodes[0]
        node.call("HF.TOPIC", "CREATE", "t", "PARTITIONS", 2)
        for i in 0, 1:
            produce(node, "t", "ab", i)
            node.call("HF.GROUP", "COMMIT", "g", "t", i, 1)
        replace = *back_up(c), "t"
        replace_during(node, replace, lambda: [produce(node, "t", "x" * (3 + i), i) for i in (0, 1)])
        assert [produce(node, "t", "cd", i) for i in (0, 1)] == [5, 6] and lags(node, "t") == [3, 3]
        assert shift(node, 2) == [6, 7] and shift(node, -3) == [0, 0]
        assert consume(node, "t", "--last", 3) == "bcdbcd"

        # Of the first two partitions, one changes its shard. The others cease to exist.
        node.call("HF.TOPIC", "DELETE", "t")
        node.call("HF.TOPIC", "CREATE", "t", "PARTITIONS", 4, "SET", "placement.tag", "a")
        for i in range(4):
            produce(node, "t", "x" * (3 + i), i)
        assert tool(*replace, *at(node), env={"HOLDFAST_CRASH_AT": "import-replace"})[0] == -signal.SIGKILL
        try:
            assert not produce(node, "t", "x")
        except ReplyError as error:
            assert "max.message.bytes" in str(error)
        run(node, *replace)
        assert consume(node, "t") == "abab"
        node.call("HF.TOPIC", "ALTER", "t", "PARTITIONS", 4)
        assert [produce(node, "t", "c", i) for i in range(4)] == [3, 4, 5, 6]

        c.nodes[1].kill()
        run(node, *replace, "--timeout", 3000, code=4)
        c.nodes[1].start().wait_ready()
        assert sorted(consume(node, "t")) == sorted("ababcccc") and produce(node, "t", "d") == 4


def test_replacement_leaves_room_for_the_markers_of_open_transactions():
    with Cluster(1).with_kafka() as c:
        node = c.leader()
        produce(node, "t", "ab")
        replace = *back_up(c), "t"
        producer = Producer(node, "p")
        producer.init()
        producer.add(("t", [0]))
        assert producer.produce(b"x") == 0
        run(node, *replace)
        assert produce(node, "t", "c") == 4, "a marker could have had offset 3"


def test_a_chosen_gap_from_an_archive():
    with Directory() as store, Cluster(1) as c:
        start_archive(c, store)
        produce(c.leader(), "t", "ab")
        restores.archive(c)("--offset-gap", 100)
        assert produce(c.leader(), "t", "c") == 102


def test_chosen_gaps_and_counting_across_them():
    only_in_full()
    with Cluster(1, binary=old_server()) as c:
        node = c.leader()
        node.call("HF.TOPIC", "CREATE", "two", "PARTITIONS", 2)
        produce(node, "two", "abc")
        produce(node, "t", "ab")
        restores.backup(c)("--offset-gap", 100)
        assert node.call("HF.FETCH", "t", 0, 50)[0][2] == []
        node.call("HF.GROUP", "COMMIT", "g", "t", 0, 50)
        assert shift(node, -1) == [1]
        assert produce(node, "t", "cd") == 102 and produce(node, "later", "a") == 0

        restores.survivor(c)("--offset-gap", 10)
        node.call("HF.TOPIC", "ALTER", "two", "PARTITIONS", 3)
        assert [produce(node, "two", "d", i) for i in range(3)] == [113, 110, 110], "unused gaps add up"
        assert produce(node, "t", "e") == 114 and produce(node, "later", "b") == 11 and lags(node, "t") == [4]
        restores.backup(c)()
        assert produce(node, "t", "f") == 3 * STEP and produce(node, "last", "a") == 0
        restores.backup(c)("--offset-gap", 5)
        assert produce(node, "t", "g") == 3 * STEP + 6 and produce(node, "last", "b") == 6

        assert [consume(node, "t", "--last", n) for n in (0, 1, 2, 4, 6, 99)] == ",g,fg,defg,bcdefg,abcdefg".split(",")
        for n, offset in (1, 102), (3, 3 * STEP), (-2, 103), (2 ** 63 - 1, 3 * STEP + 7), (-6, 1), (-2 ** 63, 0):
            assert shift(node, n) == [offset], n

        restore = "restore", f"{c.dir}/saved", "--dir", f"{c.dir}/new", "--offset-gap"
        for wrong in (0,), (STEP + 1,), (5, "--keep-offsets"):
            assert tool(*restore, *wrong)[0] == tool("recover", *restore[2:], *wrong)[0] == 2
        assert "must exceed" in tool(*restore, 5)[2]


def test_unused_gaps_add_up():
    """R452"""
    with Cluster(1) as c:
        node = c.leader()
        produce(node, "t", "ab")
        for gap in 100, 10:
            restores.backup(c)("--offset-gap", gap)
        node.call("HF.TOPIC", "ALTER", "t", "PARTITIONS", 2)
        assert [produce(node, "t", "c", i) for i in (0, 1)] == [112, 110]


def test_a_chosen_gap_with_shards():
    with Machines(1, shards=2) as c:
        node = c.machines[0]
        node.call("HF.TOPIC", "CREATE", "t", "PARTITIONS", 2)
        produce(node, "t", "ab")
        node.call("HF.TOPIC", "CREATE", "u", "PARTITIONS", 1)
        produce(node, "u", "a")
        replace = *back_up(c, "small"), "u"
        node.call("HF.TOPIC", "ALTER", "u", "PARTITIONS", 3)
        assert [produce(node, "u", "ab", i) for i in (1, 2)] == [0, 0]
        restores.backup_of_shards(c)("--offset-gap", 100)
        run(node, *replace)
        node.call("HF.TOPIC", "ALTER", "u", "PARTITIONS", 3)
        assert [produce(node, "u", "c", i) for i in range(3)] == [101, 102, 102], "removed partitions keep their gaps"
        assert [produce(node, "t", "c", i) for i in (0, 1)] == [102, 100]
        code, out, err = tool("restore", back_up(c)[1], "--dir", f"{c.dir}/new", "--only", 0, "--offset-gap", 7)
        assert code == 0 and " --offset-gap 7" in out, (out, err)


def test_a_recovered_shard_leaves_the_chosen_gap_in_topics_that_it_had_missed():
    with Sharded(2, voters=1) as c:
        first, second = c.nodes
        second.pause()
        subprocess.run(["cp", "-a", "--sparse=always", second.dir, second.dir + "-saved"], check=True)
        second.resume()
        first.call("HF.TOPIC", "CREATE", "t", "PARTITIONS", 2)
        assert [produce(first, "t", "ab", i) for i in (0, 1)] == [0, 0]
        second.kill()
        second.dir, second.is_alone = second.dir + "-saved", True
        assert tool("recover", "--dir", second.dir, "--yes", "--offset-gap", 100)[0] == 0
        second.start().wait_ready()
        wait_for("both partitions", lambda: tool("topic", "describe", "t", *at(second))[0] == 0)
        assert sorted(produce(second, "t", "c", i) for i in (0, 1)) == [2, 100]
        second.call("HF.TOPIC", "CREATE", "later", "PARTITIONS", 2)
        assert [produce(second, "later", "a", i) for i in (0, 1)] == [0, 0]


if __name__ == "__main__":
    run_tests([f for name, f in list(globals().items()) if name.startswith("test_")])
