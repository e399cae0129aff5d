#!/usr/bin/env python3
"""holdfast topic, produce, consume and group.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_topic_tools.py [part of a test's name ...]"""
import json
import os
import pty
import select
import subprocess

from harness import CLEAN, HOLDFAST, PATIENCE, Cluster, run_tests, wait_for

NOON = 1772366400000  # 2026-03-01T12:00:00Z


class Tool:
    def __init__(self, cluster):
        leader = cluster.leader()
        wait_for("all client addresses", lambda: all(m["client-address"] for m in leader.member_rows()))
        self.env = {**CLEAN, "HOLDFAST_SERVER": f"127.0.0.1:{leader.port}"}  # the tool learns the other members

    def start(self, line, **streams):
        streams = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE, **streams}
        return subprocess.Popen([HOLDFAST, *line.split(" ")], env=self.env, bufsize=0, **streams)

    def __call__(self, line, given=b"", code=0):
        """Returns the output, or the errors if the exit status is to be other than 0."""
        process = self.start(line)
        out, err = process.communicate(given, timeout=PATIENCE * 2)
        assert process.returncode == code, f"{line}: exit status {process.returncode}: {err}"
        return out if code == 0 else err.decode()

    def json(self, line):
        return json.loads(self(line + " --json"))


def read_line(process):
    assert select.select([process.stdout], [], [], PATIENCE)[0], "no output"
    return process.stdout.readline()


def check_topics(tool):
    tool("topic create orders --partitions 2 --set retention.ms=3600000 --set segment.ms=60000")
    assert "TOPICEXISTS" in tool("topic create orders", code=1)
    tool("topic alter orders --partitions 3 --reset segment.ms")
    assert tool("produce orders --partition 2 -v", b"a\nb\nc\n") == b"2\t0\n2\t1\n2\t2\n"
    assert "--yes" in tool("topic trim orders 2 1", code=2)
    assert tool("topic trim orders 2 1 --yes") == b"1\n"
    tool("cli HF.GROUP COMMIT late orders 2 0")
    assert "offsets 0 to 0 have been deleted" in tool("consume orders --group late", code=1)
    assert tool("consume orders --group late") == b""
    tool("cli HF.GROUP DELETE late")
    described = tool.json("topic describe orders")
    assert [(p["first"], p["end"]) for p in described["partitions"]] == [(0, 0), (0, 0), (1, 3)]
    assert [(s["setting"], s["value"]) for s in described["settings"] if s["source"] == "topic"] == [
        ("retention.ms", "3600000")]
    assert tool("topic list").split()[:5] == [b"NAME", b"PARTITIONS", b"BYTES", b"orders", b"3"]
    assert tool("consume orders --from 0") == b"b\nc\n"
    tool("topic delete orders --yes")
    assert tool.json("topic list") == []
    for line in "topic delete orders --yes", "topic describe orders", "consume orders", "group lag nobody":
        assert tool(line, code=1)
    for line in ("topic", "topic list --partitions 2", "topic alter t", "topic create t --set x", "produce", "consume",
                 "produce t -k a -K :", "consume t --from soon", "consume t --since 2026-02-30", "group reset g t",
                 "consume t --last 1 --from end", "group list --to end"):
        assert tool(line, code=2)


def check_records(tool):
    tool("produce a -K = -H by=me --tombstones", b"\xef\xbb\xbfk=v=w\r\nplain\n\xff=\x1b[2J\x00\nk=")
    assert tool("consume a -K =") == b"k=v=w\n=plain\n\xff=\x1b[2J\x00\nk=\n"
    lines = tool("consume a --json")
    assert [(r["key"], r["value"], r["headers"]) for r in map(json.loads, lines.splitlines())] == [
        (key, value, [["by", "me"]]) for key, value in
        (("k", "v=w"), (None, "plain"), ({"hex": "ff"}, "\x1b[2J\x00"), ("k", None))]
    tool("produce copy --json", lines)
    assert tool("consume copy --json") == lines

    ours, theirs = pty.openpty()
    assert tool.start("consume a --from 2 -n 1 -K =", stdout=theirs).wait(PATIENCE) == 0
    assert os.read(ours, 100) == b"\\xff=\\x1b[2J\\x00\r\n"
    os.close(ours)
    os.close(theirs)

    tool("produce binary -z", b"one\r\n\0two")
    tool("produce binary --whole", b"three\n\0")
    assert tool("consume binary -z") == b"one\r\n\0two\0three\n\0\0"
    assert "record 2" in tool("produce bad --json", b'{"value":"1"}\n{"value":2}\n{"value":"3"}\n', code=2)
    assert "1 appended, 1 refused" in tool("produce bad", b"4\n" + b"x" * (2 << 20) + b"\n", code=1)
    assert "UTF-16" in tool("produce bad", "5\n".encode("utf-16"), code=2)
    assert tool("consume bad") == b"1\n4\n"


def check_positions(tool):
    tool("produce t --json", "".join(f'{{"value":"{i}","timestamp":{NOON + i * 1000}}}\n' for i in range(6)).encode())
    for options, values in (("--last 2", b"45"), ("--from end", b""), ("--from 3 -n 2", b"34"),
                            ("--since 2026-03-01T13:00:02.5+01:00", b"345"), (f"--since {NOON + 5000}", b"5"),
                            ("--since 2026-03-02Z", b""), ("--since 36500d", b"012345"), ("--group g -n 2", b"01"),
                            ("--group g -n 1 --from end", b"2")):
        assert tool(f"consume t {options}").replace(b"\n", b"") == values, options
    assert tool("consume t --last 1 -v") == b"0\t5\t2026-03-01T12:00:05.000Z\t5\n"
    assert tool.json("group list") == [{"name": "g", "state": "Empty", "members": 0, "lag": 3}]
    for options, old, offset in (("--shift -2", 3, 1), ("--to end", 1, 6), ("--since 2026-03-01T12:00:04Z", 6, 4),
                                 ("--shift -9", 4, 0), ("--to 9 --partition 0", 0, 6), ("--to first", 6, 0)):
        for dry in " --dry-run", "":
            assert tool.json(f"group reset g t {options}{dry}") == [
                {"topic": "t", "partition": 0, "offset": offset, "end": 6, "lag": 6 - offset, "old": old}]
    assert tool.json("group reset new t --shift 2 --dry-run")[0]["old"] is None
    assert "NOTOPIC" in tool("group reset g t --to 0 --partition 1 --dry-run", code=1)
    assert tool.json("group describe g")["lag"] == 6
    tool.env["TZ"] = "IST-5:30"
    for line, wanted in ("consume t", b"4\n5\n"), ("group reset g t --json", b'"offset":4'):
        assert "needs a time zone" in tool(f"{line} --since 2026-03-01T12:00:04", code=2)
        for time in "12:00:04Z", "17:30:04IST":
            out, err = tool.start(f"{line} --since 2026-03-01T{time}").communicate(timeout=PATIENCE)
            assert wanted in out and err == b"", (line, out, err)
    tool("group delete g")
    assert tool.json("group list") == []


def test_commands():
    with Cluster(1) as cluster:
        tool = Tool(cluster)
        check_topics(tool)
        check_records(tool)
        check_positions(tool)


def test_a_pipe_survives_the_death_of_the_leader():
    """Both tools are connected to the leader, and it dies while batches are in flight."""
    with Cluster(3) as cluster:
        tool, leader, n = Tool(cluster), cluster.leader(), 20000
        survivor = cluster.followers()[0]
        producer = tool.start("produce t")
        producer.stdin.write(b"first\n")
        wait_for("a record before the input ends", lambda: leader.call("HF.TOPIC", "LIST"))
        consumer = tool.start("consume t --follow")
        assert read_line(consumer) == b"first\n"
        source = subprocess.Popen(["seq", str(n)], stdout=producer.stdin)
        producer.stdin.close()
        assert read_line(consumer) == b"1\n"
        leader.kill()
        with open(consumer.stdout.fileno(), "rb", closefd=False) as lines:
            assert [int(lines.readline()) for _ in range(n - 1)] == list(range(2, n + 1))
        assert source.wait(PATIENCE) == 0 and producer.wait(PATIENCE) == 0, producer.stderr.read()
        consumer.stdout.close()
        tool.env["HOLDFAST_SERVER"] = f"127.0.0.1:{survivor.port}"
        assert tool.json("topic describe t")["partitions"][0]["end"] == n + 1
        assert consumer.wait(PATIENCE) == 0


if __name__ == "__main__":
    run_tests([test_commands, test_a_pipe_survives_the_death_of_the_leader])
