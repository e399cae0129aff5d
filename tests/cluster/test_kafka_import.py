#!/usr/bin/env python3
"""`holdfast import kafka://`, from a second Holdfast and from librdkafka's mock cluster. kcat reads both sides.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_kafka_import.py [part of a test's name ...]"""
import contextlib
import functools
import json
import os
import shutil
import signal
import struct
import subprocess
import sys
import tempfile
import zlib
from ctypes import CDLL, c_size_t

import certificates
import shells
from harness import (CLEAN, HOLDFAST, PATIENCE, Cluster, ReplyError, Skip, at, free_ports, need_crash_points, run_tests,
                     tool, wait_for)
from kafka_mock import MockCluster
from kafka_wire import Kafka, batch, batch_at, crc32c
from manual import check
from relay import Relay
from replies import as_raw_map

FETCH, OFFSET_COMMIT, JOIN_GROUP, LEAVE_GROUP, INIT_PRODUCER_ID, ADD_PARTITIONS, END_TXN = 1, 8, 11, 13, 22, 24, 26
OFFSET_FETCH, SYNC_GROUP, DESCRIBE_CONFIGS, ALTER_CONFIGS = 9, 14, 32, 33
TOO_LARGE, NOT_COORDINATOR = 10, 16
CODECS = ["none", "gzip", "snappy", "lz4", "zstd"]
SUPPRESSIONS = os.path.join(os.path.dirname(os.path.abspath(__file__)), "librdkafka.supp")
CLEAN["LSAN_OPTIONS"] = shells.CLEAN["LSAN_OPTIONS"] = (
    f"{CLEAN.get('LSAN_OPTIONS', '')}:suppressions={SUPPRESSIONS}:print_suppressions=0")
servers = contextlib.ExitStack()


@functools.cache
def pair():
    """The source and the target that most tests share. Each test has its own prefix for topics."""
    return [servers.enter_context(Cluster(1).with_kafka()).node(1) for _ in range(2)]


def address(node):
    return f"127.0.0.1:{node.kafka_port}"


def kcat(brokers, *args, text=""):
    if shutil.which("kcat") is None:
        raise Skip("no kcat here")
    options = [] if text else ["-X", "fetch.wait.max.ms=10"]
    return subprocess.run(["kcat", "-b", brokers, *options, *map(str, args)], input=text, text=True,
                          stdout=subprocess.PIPE, check=True, timeout=PATIENCE).stdout


def records(brokers, topic):
    """Everything that a consumer with read_committed sees."""
    found = [json.loads(line) for line in kcat(brokers, "-C", "-t", topic, "-e", "-q", "-J").splitlines()]
    return sorted(({**r, "broker": None} for r in found), key=lambda r: (r["partition"], r["offset"]))


def ranges(node, topic):
    return [(p["first"], p["stable"]) for p in map(as_raw_map, node.call("HF.TOPIC", "OFFSETS", topic))]


def describe(node, topic):
    return as_raw_map(node.call("HF.TOPIC", "DESCRIBE", topic))


def settings(node, topic):
    return as_raw_map(describe(node, topic)["settings"])


def offsets(node, group):
    return [(o["topic"], o["partition"], o["offset"], o["metadata"])
            for o in map(as_raw_map, node.call("HF.GROUP", "OFFSETS", group))]


def create(node, topic, partitions=1, **values):
    words = [word for name, value in values.items() for word in ("SET", name.replace("_", "."), value)]
    node.call("HF.TOPIC", "CREATE", topic, "PARTITIONS", partitions, *words)


def append(node, topic, *values, partition=0):
    for value in values:
        node.call("HF.PRODUCE", topic, "PARTITION", partition, "VALUE", value)


def produce(node, topic, data):
    with contextlib.closing(Kafka(node.kafka_port)) as kafka:
        return kafka.produce(topic, 0, data)


def compacted(node, topic, contents, **values):
    """Creates the topic anew, as compaction has left it. contents: {offset: (key, value)}."""
    node.call("HF.TOPIC", "DELETE", topic)
    create(node, topic, **{"cleanup_policy": "compact", **values})
    end = 0
    for offset, record in sorted(contents.items()):
        end = node.call("HF.TOPIC", "RESTORE", topic, 0, end, struct.pack(">q", offset) + batch([record])[8:])


class Transaction:
    def __init__(self, node, name, topic, *values):
        self.kafka, self.name = Kafka(node.kafka_port), name
        _, _, self.producer, self.epoch = self.kafka.ask(INIT_PRODUCER_ID, 0, name, 600000)
        self.kafka.ask(ADD_PARTITIONS, 0, name, self.producer, self.epoch, [(topic, [0])])
        assert self.kafka.produce(topic, 0, batch(values, self.producer, self.epoch, 0, 0x10), name)[0] == 0

    def end(self, commits):
        assert self.kafka.ask(END_TXN, 0, self.name, self.producer, self.epoch, commits)[1] == 0
        self.kafka.close()


def move(brokers, target, *args, code=0, env=None, scheme="kafka"):
    """Returns the output and the errors."""
    result = tool(*at(target), "import", f"{scheme}://{brokers}", "--quiet", *args, env=env)
    assert result[0] == code, result
    return result[1] + result[2]


@contextlib.contextmanager
def importing(brokers, target, *args):
    with tempfile.TemporaryFile() as log:
        process = subprocess.Popen([HOLDFAST, *at(target), "import", f"kafka://{brokers}", *args], env=CLEAN,
                                   stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        process.text = lambda: os.pread(log.fileno(), 1 << 20, 0).decode()
        process.expect = lambda text: wait_for(text, lambda: text in process.text())
        try:
            yield process
        except BaseException:
            print(process.text())
            raise
        finally:
            process.kill()
            process.wait()


@contextlib.contextmanager
def following(brokers, target, *args):
    with importing(brokers, target, "--follow", *args) as process:
        process.expect("caught up")
        yield process
        process.terminate()
        assert process.wait(PATIENCE) == 0


def await_ranges(source, target, topic):
    def is_equal():
        with contextlib.suppress(ReplyError):
            return ranges(source, topic) == ranges(target, topic)
    wait_for(f"the copy of {topic}", is_equal)


def test_records_keep_their_offsets_and_contents():
    source, target = pair()
    create(source, "a.plain", 3)
    kcat(address(source), "-P", "-t", "a.plain", "-p", 1, "-K:", "-Z", "-H", "h=1", "-H", "h=", "-H", "null",
         text="k:v\n:no key\nno value:\n")
    assert produce(source, "a.plain", batch([(b"", b""), (None, None)], timestamp=-1))[0] == 0
    append(source, "a.plain", "x" * 900000, "y" * 900000, "z")
    append(source, "a.plain", 0, 1, 2, partition=2)
    source.call("HF.TOPIC", "TRIM", "a.plain", 0, 1)
    source.call("HF.TOPIC", "TRIM", "a.plain", 2, "END")

    create(source, "a.times")
    for kind in ("CreateTime", "LogAppendTime", "LogAppendTime", "CreateTime"):
        source.call("HF.TOPIC", "ALTER", "a.times", "SET", "message.timestamp.type", kind)
        kcat(address(source), "-P", "-t", "a.times", text="1\n2\n")

    create(source, "a.gaps", cleanup_policy="compact")
    end = 0
    for offset in (5, 7, 1 << 33):
        data = struct.pack(">q", offset) + batch([(b"%d" % offset, b"v")])[8:]
        end = source.call("HF.TOPIC", "RESTORE", "a.gaps", 0, end, data)

    create(source, "a.txn")
    Transaction(source, "a1", "a.txn", b"aborted").end(False)
    Transaction(source, "a2", "a.txn", b"committed").end(True)
    Transaction(source, "a3", "a.txn", b"aborted", b"too").end(False)

    create(source, "a.omitted")
    source.call("HF.GROUP", "COMMIT", "a-group", "a.plain", 1, 2, "METADATA", "note")
    source.call("HF.GROUP", "COMMIT", "a-group", "a.txn", 0, 4)
    source.call("HF.GROUP", "COMMIT", "a-omitted", "a.txn", 0, 1)
    selection = ("--topic", "a.*", "--exclude-topic", "*omitted", "--exclude-group", "*omitted")
    assert move(address(source), target, "--check", *selection).endswith("1 group\n0 errors, 0 warnings\n")
    assert move(address(source), target, *selection) == "4 topics, 19 records and 2 group offsets imported\n"
    for topic in ("a.plain", "a.times", "a.gaps", "a.txn"):
        assert ranges(target, topic) == ranges(source, topic)
        assert records(address(target), topic) == records(address(source), topic) != []
    assert [r[3] for r in target.call("HF.FETCH", "a.txn", 0, 0, "UNCOMMITTED")[0][2]] == [b"committed"]
    assert offsets(target, "a-group") == offsets(source, "a-group") and offsets(target, "a-omitted") == []
    assert b"a.omitted" not in target.call("HF.TOPIC", "LIST")
    assert produce(target, "a.plain", batch([b"new"])) == (0, 5)
    assert move(address(source), target, "--verify", *selection).endswith("in the source, 0 differences\n")

    assert "nothing was imported" in move(address(source), target, *selection, code=1)
    assert ranges(target, "a.plain")[0] == (1, 6)
    Transaction(source, "a4", "a.txn", b"later").end(True)
    move(address(source), target, *selection, "--replace")
    assert ranges(target, "a.plain")[0] == (1, 5)
    assert records(address(target), "a.txn") == records(address(source), "a.txn")


def test_records_without_a_timestamp():
    """The mock cluster checks only the first batch of a request, and assigns as many offsets as that claims."""
    _, target = pair()
    first, now = bytearray(batch([b"a"], timestamp=-1)), 1700000000000
    struct.pack_into(">i", first, 57, 3)
    struct.pack_into(">I", first, 17, crc32c(first[21:]))
    body = struct.pack(">bbii1s", 0, 0, -1, 1, b"b")
    format_0 = struct.pack(">qiI", 1, len(body) + 4, zlib.crc32(body)) + body
    with MockCluster(1) as mock:
        mock.do("topic_create", "timeless", 1, 1)
        with contextlib.closing(Kafka(mock.port(1))) as kafka:
            assert kafka.produce("timeless", 0, bytes(first) + format_0 + batch_at(2, [b"c"])) == (0, 0)
        assert "not report the settings" in move(mock.bootstrap, target, "--group", "none", code=1)
        assert produce(target, "timeless", batch([b"too early"]))[0] == TOO_LARGE
        move(mock.bootstrap, target, "--group", "none", "--allow-loss")
    assert [r["ts"] for r in records(address(target), "timeless")] == [-1, -1, now]
    assert target.call("HF.TOPIC", "SEEK", "timeless", 0) == [2]
    with contextlib.closing(Kafka(target.kafka_port)) as kafka:
        assert kafka.fetch("timeless", 0, 2)[2] == [(2, None, b"c")], "the record begins a batch"


def test_records_keep_their_codec():
    source, target = pair()
    text = "".join(f'{{"order": {i}, "state": "shipped", "customer": "c{i % 97}"}}\n' for i in range(5000))
    for codec in CODECS:
        kcat(address(source), "-P", "-t", f"b.{codec}", "-z", codec, "-X", "batch.num.messages=5000", "-X",
             "linger.ms=10000", text=text)

    def codec_of(node, topic):
        with contextlib.closing(Kafka(node.kafka_port)) as kafka:
            data = kafka.ask(FETCH, 10, -1, 0, 1, 1 << 20, 0, 0, -1, [(topic, [(0, -1, 2500, -1, 1 << 20)])], [])
            return CODECS[data[3][0][1][0][-1][22] & 7]
    move(address(source), target, "--topic", "b.*")
    for codec in CODECS:
        assert codec_of(target, f"b.{codec}") == codec_of(source, f"b.{codec}")
        assert describe(target, f"b.{codec}")["bytes"] < 1.1 * describe(source, f"b.{codec}")["bytes"]
    assert "25000 records and 0 group offsets in the source, 0 differences" in move(address(source), target, "--verify",
                                                                                    "--topic", "b.*")
    move(address(source), target, "--topic", "b.none", "--replace", "--compression", "zstd")
    assert codec_of(target, "b.none") == "zstd"


def test_a_warning_if_librdkafka_does_not_log_the_codec():
    """The tool loads a copy of the library in which the line has other words."""
    source, target = pair()
    kcat(address(source), "-P", "-t", "quiet.first", text="uncompressed\n")
    kcat(address(source), "-P", "-t", "quiet.second", text="uncompressed\n")
    warning, args = "does not report the codec", (address(source), target, "--topic", "quiet.*", "--replace")
    assert warning not in move(*args)
    CDLL("librdkafka.so.1")
    with open("/proc/self/maps") as maps:
        path = next(line.split()[-1] for line in maps if "/librdkafka.so" in line)
    with tempfile.TemporaryDirectory() as folder:
        with open(path, "rb") as original, open(os.path.join(folder, "librdkafka.so.1"), "wb") as changed:
            changed.write(original.read().replace(b" ops) on ", b" ops) in "))
        env = {"LD_LIBRARY_PATH": folder}
        assert warning not in move(*args, "--compression", "lz4", env=env)
        assert move(*args, env=env).count(warning) == 1
    assert records(address(target), "quiet.second") == records(address(source), "quiet.second") != []


def test_settings_and_internal_topics():
    source_defaults = ["--topic-retention-ms", "-1", "--topic-max-message-bytes", "5000000"]
    target_defaults = ["--topic-retention-ms", "60000", "--topic-cleanup-policy", "compact"]
    with Cluster(1, extra=source_defaults).with_kafka() as s, Cluster(1, extra=target_defaults).with_kafka() as t:
        source, target = s.node(1), t.node(1)
        create(source, "inherits")
        create(source, "own", retention_ms=12345678, compression_type="lz4", segment_bytes=1 << 20)
        for name in ("__consumer_offsets", "__transaction_state", "_schemas", "__debezium-heartbeat.db"):
            create(source, name)
        move(address(source), target)
        assert target.call("HF.TOPIC", "LIST") == [b"__debezium-heartbeat.db", b"_schemas", b"inherits", b"own"]
        for topic in ("inherits", "own"):
            assert settings(target, topic) == settings(source, topic)
        assert settings(target, "inherits")["retention.ms"] == b"-1"


def test_verify_reports_differences():
    source, target = pair()
    for node, value, headers, retention in ((source, "same", (), -1), (target, "other", ("HEADER", "h", 1), 1 << 40)):
        create(node, "c.t", retention_ms=retention)
        node.call("HF.PRODUCE", "c.t", "TIMESTAMP", 1, "VALUE", value)
        node.call("HF.PRODUCE", "c.t", "TIMESTAMP", 1, *headers, "VALUE", "v")
        node.call("HF.PRODUCE", "c.t", "TIMESTAMP", len(value), "VALUE", "v")
        node.call("HF.PRODUCE", "c.t", "TIMESTAMP", 1, *(("VALUE", "") if headers else ("TOMBSTONE",)))
        node.call("HF.TOPIC", "RESTORE", "c.t", 0, 4, struct.pack(">q", len(value)) + batch([b"v"])[8:])
    append(source, "c.t", 5, 6)
    source.call("HF.GROUP", "COMMIT", "c-group", "c.t", 0, 2)
    create(source, "c.missing")
    lines = move(address(source), target, "--verify", "--topic", "c.*", code=1).splitlines()
    assert lines == ["topic c.missing: the cluster does not have it",
                     "topic c.t: retention.ms is -1 only in the source",
                     "topic c.t, partition 0: it ends at 7 in the source, at 6 in the cluster",
                     "topic c.t, partition 0, offset 0: the records differ in the value",
                     "topic c.t, partition 0, offset 1: the records differ in the headers",
                     "topic c.t, partition 0, offset 2: the records differ in the timestamp",
                     "topic c.t, partition 0, offset 3: the records differ in the value",
                     "topic c.t, partition 0, offset 4: the record is only in the source",
                     "topic c.t, partition 0, offset 5: the records differ in the value",
                     "group c-group, topic c.t, partition 0: offset 2 in the source, none in the cluster",
                     "2 topics, 6 records and 1 group offset in the source, 10 differences"], lines


def test_follow_and_cut_over():
    source, target = pair()
    brokers, selection = address(source), ("--topic", "d.*")
    create(source, "d.t", max_message_bytes=2000000)
    append(source, "d.t", *range(5))
    with following(brokers, target, *selection) as follower:
        assert produce(target, "d.t", batch([b"too early"]))[0] == TOO_LARGE
        source.call("HF.TOPIC", "ALTER", "d.t", "PARTITIONS", 2, "SET", "retention.ms", -1)
        append(source, "d.t", "new partition", partition=1)
        source.call("HF.TOPIC", "TRIM", "d.t", 0, 2)
        append(source, "d.new", "new topic")
        await_ranges(source, target, "d.t")
        await_ranges(source, target, "d.new")
        assert settings(target, "d.t")["retention.ms"] == b"-1"

        source.call("HF.GROUP", "COMMIT", "d-group", "d.t", 0, 3)
        assert json.loads(move(brokers, target, "--verify", "--json", *selection))["differences"] == 0
        kafka = Kafka(source.kafka_port)
        member = kafka.ask(JOIN_GROUP, 0, "d-group", 600000, "", "consumer", [("range", b"")])[4]
        unfinished = Transaction(source, "d1", "d.t", b"last")
        with importing(brokers, target, "--cut-over", "--then", "echo switched", *selection) as cut:
            cut.expect("waiting, because group d-group has members")
            kafka.ask(LEAVE_GROUP, 0, "d-group", member)
            source.call("HF.GROUP", "COMMIT", "d-group", "d.t", 0, 4)
            cut.expect("waiting, because topic d.t has an open transaction at offset 5 of partition 0")
            assert produce(target, "d.t", batch([b"too early"]))[0] == TOO_LARGE
            unfinished.end(True)
            assert cut.wait(PATIENCE) == 0 and cut.text().endswith("switched\n")
        assert follower.wait(PATIENCE) == 0
    assert settings(target, "d.t").items() >= settings(source, "d.t").items()
    assert produce(target, "d.t", batch([b"after"])) == (0, 7)
    read = kcat(address(target), "-G", "d-group", "-X", "auto.offset.reset=earliest", "-e", "-q", "d.t")
    assert sorted(read.splitlines()) == ["4", "after", "last", "new partition"]
    for step in ("--follow", "--cut-over"):
        assert "nothing was imported" in move(brokers, target, step, *selection, code=1)
    assert offsets(target, "d-group")[0][2] == 8


def test_a_cut_over_is_refused_while_the_source_is_in_use():
    source, target = pair()
    create(source, "h.t")
    unfinished = Transaction(source, "h1", "h.t", b"open")
    assert "no cut-over" in move(address(source), target, "--cut-over", "--topic", "h.t", "--timeout", 4000, code=1)
    unfinished.end(False)
    assert produce(target, "h.t", batch([b"too early"]))[0] == TOO_LARGE


def test_every_step_notices_an_open_transaction():
    """R440"""
    source, target = pair()
    args, text = (address(source), target, "--topic", "n.t"), "topic n.t has an open transaction at offset 1"
    append(source, "n.t", "before")
    unfinished = Transaction(source, "n1", "n.t", b"open")
    append(source, "n.t", "after")
    with importing(*args, "--check") as checker:
        assert text in move(*args, "--timeout", 4000, code=1)
        assert checker.wait(PATIENCE) == 0
        assert f"warning: {text}" in checker.text() and "up to 3 records" in checker.text()
    assert produce(target, "n.t", batch([b"too early"]))[0] == TOO_LARGE
    with importing(*args, "--follow", "--json") as follower:
        assert text in move(*args, "--verify", "--timeout", 4000, code=1)
        follower.expect(text)
        follower.expect('"lag":2')
        assert "caught up" not in follower.text()
    with importing(*args, "--allow-loss") as copy:
        copy.expect("waiting for open transactions")
        later = Transaction(source, "n2", "n.t", b"not awaited")
        unfinished.end(False)
        assert copy.wait(PATIENCE) == 0 and "the source is in use" in copy.text()
    later.end(False)
    assert [r["payload"] for r in records(address(target), "n.t")] == ["before", "after"]


def test_a_move_keeps_the_topics_that_it_has_opened():
    """R441, R442"""
    source, target = pair()
    args, everything = (address(source), target), ("--topic", "o.*")
    for topic in ("o.first", "o.late", "o.last"):
        append(source, topic, "moved")
    source.call("HF.GROUP", "COMMIT", "o-group", "o.first", 0, 1)
    with following(*args, *everything, "--replace"):
        move(*args, "--cut-over", "--topic", "o.first", "--topic", "o.late")
    append(target, "o.first", "new")
    target.call("HF.GROUP", "COMMIT", "o-group", "o.first", 0, 2)
    with contextlib.closing(Kafka(target.kafka_port)) as kafka:
        assert kafka.ask(ALTER_CONFIGS, 0, [(2, "o.first", [])], False)[1][0][0] == 0
        listed = str(kafka.ask(DESCRIBE_CONFIGS, 1, [(2, "o.first", None)], False))
        assert "retention.ms" in listed and "import." not in listed
    with following(*args, *everything) as follower:
        assert "topic o.first: this move has already opened it" in follower.text()
    with following(*args, *everything, "--replace") as follower:
        assert ranges(target, "o.first") == [(0, 2)]
        append(source, "o.late", "forgotten producer")
        assert "topic o.late: the source has changed since" in move(*args, "--cut-over", *everything, code=1)
        move(*args, "--cut-over", *everything, "--exclude-topic", "o.late")
        assert follower.wait(PATIENCE) == 0
    for step in (("--follow",), ()):
        assert "the move has ended" in move(*args, *step, "--replace", *everything, code=1)
    assert produce(target, "o.first", batch([b"newer"])) == (0, 2) and offsets(target, "o-group")[0][2] == 2
    target.call("HF.TOPIC", "ALTER", "o.first", "RESET", "import.source")
    move(*args, "--replace", "--topic", "o.first")
    assert ranges(target, "o.first") == [(0, 1)]


def test_compacted_topics_that_change_during_an_interruption():
    """R444, R445"""
    source, target = pair()
    args = (address(source), target, "--topic", "q.*")
    old, hot, hotter = (b"old", b"1"), (b"hot", b"1"), (b"hot", b"2")
    later = {"q.again": {0: (b"new", b"1"), 5: hotter}, "q.cleaned": {5: hotter}, "q.tombstone": {1: hot, 5: hotter},
             "q.same": {0: old, 5: hotter}, "q.gap": {0: old, 1: hot, 5: hotter}}
    for topic in later:
        compacted(source, topic, {0: old, 1: hot})
    with following(*args):
        pass
    for topic, contents in later.items():
        compacted(source, topic, contents)
    for _ in range(2):
        text = move(*args, "--cut-over", code=1)
        for topic, contents in later.items():
            is_same = old in contents.values()
            assert (f"topic {topic}: the source lacks records" not in text) == is_same, text
            assert ranges(target, topic) == [(0, 6 if is_same else 2)]
    move(*args, "--replace")
    assert " 0 differences" in move(*args, "--verify")
    assert [r["key"] for r in records(address(target), "q.again")] == ["new", "hot"]


def test_verify_compares_the_last_value_of_each_key():
    """R443"""
    source, target = pair()
    common = {0: (b"undeleted", b"1"), 9: (b"replaced", b"3")}
    compacted(source, "r.t", {**common, 1: (b"replaced", b"1"), 3: (b"undeleted", None), 5: (b"lost", b"1"),
                              8: (b"continued", b"1")})
    compacted(target, "r.t", {**common, 2: (b"replaced", b"2"), 4: (b"alive", b""), 6: (b"deleted", b"1"),
                              7: (b"deleted", None), 10: (b"continued", b"2")})
    unfinished = Transaction(target, "r1", "r.t", (b"lost", b"2"))
    result = json.loads(move(address(source), target, "--verify", "--json", "--topic", "r.t", code=1))
    unfinished.end(False)
    assert sorted(result["listed"]) == [
        f"topic r.t, partition 0, offset {offset}: the last value of its key is only in the {side}"
        for offset, side in ((3, "source"), (4, "cluster"), (5, "source"))] and result["compacted"] == 5, result
    for node, first in ((source, 1), (target, 0)):
        compacted(node, "r.trimmed", {0: (b"a", b"1"), 1: (b"b", b"1")}, cleanup_policy="compact,delete")
        node.call("HF.TOPIC", "TRIM", "r.trimmed", 0, first)
    assert " 0 differences" in move(address(source), target, "--verify", "--topic", "r.trimmed")


def test_check_warns_of_a_shorter_retention():
    with Cluster(1, extra=["--topic-retention-ms", "2592000000"]).with_kafka() as c:
        source, target = c.node(1), pair()[1]
        for topic, limit, codec in (("full", 2100000, "none"), ("roomy", 4000000, "none"), ("packed", 900000, "zstd")):
            create(source, topic, 2, retention_bytes=limit, retention_ms=-1)
            kcat(address(source), "-P", "-t", topic, "-p", 1, "-z", codec, text=("v" * 1000 + "\n") * 2000)
        text = move(address(source), target, "--check")
        assert "default of retention.ms is 2592000000, and the cluster's is 604800000" in text, text
        assert "topic full: partition 1 is near or above" in text and text.endswith(" 2 warnings\n"), text
        assert "default of" not in move(address(source), source, "--check")
        code, text, _ = tool("--server", f"127.0.0.1:{free_ports(1)}", "import", "--check",
                             f"kafka://{address(source)}")
        assert code == 0 and "built-in one is 604800000" in text, text


def slow_cut_over_outwaits_a_member_that_does_not_leave():
    source, target = pair()
    append(source, "s.t", "v")
    source.call("HF.GROUP", "COMMIT", "s-group", "s.t", 0, 1)
    with contextlib.closing(Kafka(source.kafka_port)) as kafka:
        joined = kafka.ask(JOIN_GROUP, 0, "s-group", 45000, "", "consumer", [("stream", b"")])
        assert kafka.ask(SYNC_GROUP, 0, "s-group", joined[1], joined[4], [(joined[4], b"")])[0] == 0
    with importing(address(source), target, "--cut-over", "--topic", "s.t") as cut:
        cut.expect("group s-group has members")
        assert cut.wait(60 + PATIENCE) == 0


def slow_verify_has_more_keys_than_its_memory():
    source, target = pair()
    args, n = (address(source), target, "--topic", "u.t"), 600000
    create(source, "u.t", cleanup_policy="compact")
    kcat(address(source), "-P", "-t", "u.t", "-K:", text="".join(f"{i}:v\n" for i in range(n)))
    move(*args)
    produce(target, "u.t", batch([(b"alive", b"v"), (b"last", b"v")]))
    source.call("HF.TOPIC", "RESTORE", "u.t", 0, n, struct.pack(">q", n + 1) + batch([(b"last", b"v")])[8:])
    with tempfile.TemporaryDirectory() as folder:
        text = move(*args, "--verify", "--tmp", folder, code=1)
        assert f"offset {n}: the last value" in text and text.endswith(" 1 difference\n") and not os.listdir(folder)
    assert "cannot use a temporary file" in move(*args, "--verify", "--tmp", folder, code=1)


def test_groups_outside_of_the_copy():
    source, target = pair()
    brokers, selection = address(source), ("--topic", "l.t")
    create(source, "l.t", retention_bytes=1 << 30)
    append(source, "l.t", *range(5))
    source.call("HF.GROUP", "COMMIT", "l-behind", "l.t", 0, 1)
    with contextlib.closing(Kafka(source.kafka_port)) as kafka:
        assert kafka.ask(OFFSET_COMMIT, 2, "l-ahead", -1, "", -1, [("l.t", [(0, 9, "")])]) == ([("l.t", [(0, 0)])],)
    with following(brokers, target, *selection) as follower:
        assert "topics with retention.bytes can lack the oldest records" in follower.text()
    target.call("HF.TOPIC", "TRIM", "l.t", 0, 2)
    assert "group l-behind: the cluster has deleted records" in move(brokers, target, "--cut-over", *selection, code=1)
    assert produce(target, "l.t", batch([b"too early"]))[0] == TOO_LARGE
    source.call("HF.GROUP", "COMMIT", "l-behind", "l.t", 0, 2)
    for options, code in ((), 1), (("--allow-loss",), 0):
        assert "l.t, partition 0 is after the end" in move(brokers, target, *selection, *options, code=code)
    assert offsets(target, "l-ahead") == [(b"l.t", 0, 5, b"")]
    assert " 0 differences" in move(brokers, target, "--verify", *selection)
    target.call("HF.GROUP", "COMMIT", "l-ahead", "l.t", 0, 4)
    assert "offset 9 in the source, 4 in the cluster" in move(brokers, target, "--verify", *selection, code=1)


def test_progress_on_a_terminal():
    source, target = pair()
    append(source, "m.t", *range(5))
    source.call("HF.TOPIC", "TRIM", "m.t", 0, 2)
    terminal, other = os.openpty()
    with open(terminal, "rb", buffering=0) as screen:
        with open(other, "wb") as stderr:
            subprocess.run([HOLDFAST, *at(target), "import", f"kafka://{address(source)}", "--topic", "m.t"], env=CLEAN,
                           stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=stderr, check=True,
                           timeout=PATIENCE * 4)
        text = screen.readline()
    assert b"importing records [" in text and b"100%  3 of 3 offsets" in text, text


def test_a_source_that_changes_during_an_interruption():
    source, target = pair()
    brokers, selection = address(source), ("--topic", "e.*")
    for topic in ("e.deleted", "e.longer", "e.shorter", "e.equal", "e.trimmed"):
        append(source, topic, "old", "old")
    with following(brokers, target, *selection) as follower:
        source.call("HF.TOPIC", "DELETE", "e.deleted")
        follower.expect("topic e.deleted: the source no longer has it")
    for topic, n in (("e.longer", 3), ("e.shorter", 1), ("e.equal", 2)):
        source.call("HF.TOPIC", "DELETE", topic)
        append(source, topic, *["new"] * n)
    append(source, "e.trimmed", "missed", "kept")
    source.call("HF.TOPIC", "TRIM", "e.trimmed", 0, 3)
    text = move(brokers, target, "--cut-over", *selection, code=1)
    for topic in ("e.longer", "e.shorter", "e.equal"):
        assert f"topic {topic}: the source lacks records that were copied" in text
        assert [r[3] for r in target.call("HF.FETCH", topic, 0, 0)[0][2]] == [b"old", b"old"]
    assert ranges(target, "e.trimmed") == [(3, 4)]
    with following(brokers, target, *selection, "--replace"):
        source.call("HF.TOPIC", "DELETE", "e.longer")
        append(source, "e.longer", *["newest"] * 5)
        await_ranges(source, target, "e.longer")
    assert "0 differences" in move(brokers, target, "--verify", *selection)
    assert move("127.0.0.1:1", target, "--abandon", *selection).startswith("5 topics opened")
    assert produce(target, "e.deleted", batch([b"new"])) == (0, 2)


def test_the_mock_cluster_changes_leaders_and_deletes_records():
    with MockCluster(3) as mock, Cluster(3).with_kafka() as c:
        def fill(n, size, *options):
            text = "".join(f"{i}:{'v' * size}\n" for i in range(n))
            kcat(mock.bootstrap, "-P", "-t", "t", "-K:", *options, text=text)
        mock.do("topic_create", "t", 3, 3)
        mock.do("coordinator_set", "group", "g", 3)
        fill(300, 10)
        with contextlib.closing(Kafka(mock.port(3))) as kafka:
            assert kafka.ask(OFFSET_COMMIT, 2, "g", -1, "", -1, [("t", [(1, 17, "")])]) == ([("t", [(1, 0)])],)
        with following(mock.bootstrap, c.leader(), "--group", "g", "--allow-loss") as follower:
            assert "so the copies keep their records forever" in follower.text()
            for partition in range(3):
                mock.do("partition_set_leader", "t", partition, 2 + partition % 2)
            fill(300, 10)
            c.leader().kill()
            for partition in range(3):
                mock.do("partition_set_leader", "t", partition, 3 - partition % 2)
            fill(60, 100000, "-p", 0)
            target = c.leader()
            move(mock.bootstrap, target, "--cut-over", "--group", "g", "--allow-loss")
            assert follower.wait(PATIENCE) == 0
        assert ranges(target, "t")[0][0] > 0
        assert records(address(target), "t") == records(mock.bootstrap, "t")
        assert offsets(target, "g") == [(b"t", 1, 17, b"")]
        assert settings(target, "t")["retention.ms"] == b"-1"


def test_the_coordinator_of_a_group_moves():
    target = pair()[1]
    with MockCluster(3) as mock:
        def commit(broker, offset):
            mock.do("coordinator_set", "group", "k-group", broker)
            with contextlib.closing(Kafka(mock.port(broker))) as kafka:
                reply = kafka.ask(OFFSET_COMMIT, 2, "k-group", -1, "", -1, [("k.t", [(0, offset, "")])])
                assert reply == ([("k.t", [(0, 0)])],)
        mock.do("topic_create", "k.t", 1, 3)
        kcat(mock.bootstrap, "-P", "-t", "k.t", text="1\n2\n3\n")
        commit(3, 1)
        with following(mock.bootstrap, target, "--group", "k-group", "--allow-loss"):
            # The mock's brokers return the offsets of every group unless they have errors to return.
            for _ in range(1000):
                mock.do("broker_push_request_error_rtts", 3, OFFSET_FETCH, c_size_t(1), NOT_COORDINATOR, 0)
            commit(1, 2)
            wait_for("the new offset", lambda: offsets(target, "k-group") == [(b"k.t", 0, 2, b"")])


def test_an_import_of_many_partitions_resumes():
    need_crash_points()
    source, target = pair()
    create(source, "f.t", 150)
    with contextlib.closing(source.conn()) as conn:
        for i in range(450):
            conn.send("HF.PRODUCE", "f.t", "PARTITION", i % 150, "VALUE", os.urandom(13000))
        for _ in range(450):
            conn.read()
    move(address(source), target, "--topic", "f.t", env={"HOLDFAST_CRASH_AT": "import-records"}, code=-signal.SIGKILL)
    copied = sum(end for _, end in ranges(target, "f.t"))
    assert 0 < copied < 450 and produce(target, "f.t", batch([b"too early"]))[0] == TOO_LARGE
    assert json.loads(move(address(source), target, "--topic", "f.t", "--json"))["records"] == 450 - copied
    assert "450 records and 0 group offsets in the source, 0 differences" in move(address(source), target, "--verify",
                                                                                  "--topic", "f.t")


def test_a_source_that_deletes_records_in_every_round():
    source, target = pair()
    append(source, "i.t", *range(100))

    class Trimming(Relay):
        """The tool describes the copy between reading the source's first offset and fetching from it."""

        def forward(self, conn, is_reply, data):
            if b"DESCRIBE" in data:
                source.call("HF.TOPIC", "TRIM", "i.t", 0, ranges(source, "i.t")[0][0] + 1)
            if b"HF.FETCH" in data:
                target.call("HF.TOPIC", "TRIM", "i.t", 0, 50)
            return data
    with Trimming(target.port) as relay:
        move(address(source), relay, "--topic", "i.t")
        assert ranges(target, "i.t") == ranges(source, "i.t") != [(0, 100)]
        result = json.loads(move(address(source), relay, "--verify", "--json", "--topic", "i.t"))
        assert result["differences"] == 0 and result["records"] - result["expired"] == 50, result


def test_permissions():
    source, target = pair()
    append(source, "j.t", "v")
    source.call("HF.GROUP", "COMMIT", "j-group", "j.t", 0, 1)
    source.call("ACL", "SETUSER", "writer", "on", ">w", "%W~*", "+@all")
    target.call("ACL", "SETUSER", "mover", "on", ">m", "~topic:j.*", "~group:j-*",
                *"+hf.topic +hf.group +hf.fetch +hf.txn +info".split())
    for step in (("--check",), ()):
        assert "topic j.t: the source's user may not" in move(f"writer:w@{address(source)}", target, *step,
                                                              "--topic", "j.t", code=1)
    for step in ((), ("--verify",)):
        move(address(source), target, *step, "--topic", "j.t", "--user", "mover", "--password", "m")
    assert offsets(target, "j-group") == offsets(source, "j-group")


def test_tls_and_sasl():
    target, secret = pair()[1], "s3cret/word"
    with Cluster(1, extra=[*certificates.settings(0), "--kafka-tls", "yes"]).with_kafka() as c:
        source = c.node(1)
        append(source, "g.t", "v")
        source.call("ACL", "SETUSER", "mover", "on", f">{secret}", "%R~*", "+@all")
        source.call("ACL", "SETUSER", "default", "resetpass", ">other")
        tls = ("--source-cacert", certificates.path("ca.pem"), "--source-cert", certificates.path("alice.pem"),
               "--source-key", certificates.path("alice.key"))
        path = os.path.join(c.dir, "file")

        def run(*args, credentials="", content="", **options):
            with open(path, "w", encoding="utf-8", newline="") as f:
                f.write(content)
            text = move(credentials + address(source), target, *args, scheme="kafkas", **options)
            assert "s3cret" not in text, text
            return text
        run(*tls, credentials="mover@", env={"HOLDFAST_SOURCE_PASSWORD": secret})
        assert ranges(target, "g.t") == [(0, 1)]
        run("--check", *tls, "--source-user", "mover", "--source-password-file", path, "--source-mechanism",
            "scram-sha-512", content=secret + "\r\n")
        run("--check", *tls[2:], "--source-insecure", credentials="mover:s3cret%2Fword@")
        run("--check", *tls, "--source-config", path, content="\ufeff# login\r\nsecurity.protocol = SASL_SSL\r\n\r\n"
            f"sasl.mechanism=SCRAM-SHA-256\r\nsasl.username=mover\r\nsasl.password={secret}\r\n")
        assert f"{path}:1: expected NAME=VALUE" in run("--source-config", path, content=f"jaas={secret}", code=2)
        for mechanism in ("plain", "scram-sha-256"):
            text = run(*tls, "--source-mechanism", mechanism, credentials="mover:s3cret@", code=3)
            is_faulty = mechanism != "plain" and CDLL("librdkafka.so.1").rd_kafka_version() < 0x02060100
            assert "SASL authentication error" in text and ("needs librdkafka 2.6.1" in text) == is_faulty, text
        assert "certificate verify failed" in run("--source-cacert", certificates.path("foreign.pem"), *tls[2:], code=3)


def test_invalid_command_lines():
    source, target = pair()
    for brokers, args, code, text in (
            ("", (), 2, "the source must be kafka://"),
            ("mover:s3cret", (), 2, "the source must be kafka://"),
            ("mover:s3/cret@127.0.0.1:1", (), 2, "the source must be kafka://"),
            ("s3cret@127.0.0.1:1", (), 2, "SASL needs a user and a password"),
            ("127.0.0.1:1", ("--source-insecure",), 2, "begins with kafkas://"),
            ("127.0.0.1:1", ("--follow", "--verify"), 2, "only one of"),
            ("127.0.0.1:1", ("--dry-run",), 2, "only --topic and --group"),
            ("127.0.0.1:1", ("--compression", "xz"), 2, "--compression takes"),
            (f"127.0.0.1:{free_ports(1)}", (), 3, "Connection refused"),
            (address(source), ("--topic", "mistyped"), 1, "no topic to import that matches 'mistyped'"),
            (address(target), ("--replace",), 2, "belongs to the cluster into which it would be imported")):
        output = move(brokers, target, *args, code=code)
        assert text in output and "s3" not in output, output


def test_the_page_of_the_manual():
    if shutil.which("kcat") is None:
        raise Skip("no kcat here")
    check("use/moving-from-kafka.md", is_exact=True,
          before="deploy/cluster up; until holdfast status | grep 'feature level [7-9]'; do sleep 0.05; done")


if __name__ == "__main__":
    with contextlib.closing(servers):
        prefixes = ("test_", "slow_") if sys.argv[1:] else "test_"
        run_tests([f for name, f in list(globals().items()) if name.startswith(prefixes)])
