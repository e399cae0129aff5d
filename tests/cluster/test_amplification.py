#!/usr/bin/env python3
"""No small request makes a node use memory in proportion to the data that it touches (I8). Each command of the table
runs on more data than the cap: alone, pipelined, in transactions, in a script and from a trigger.

CI runs a sample on large data, the full tier every command, and the long tier every command in every form.
Run: HOLDFASTD=build/holdfastd [SEED=7] [COMMANDS="copy sort"] tests/cluster/test_amplification.py every"""
import collections
import contextlib
import functools
import os
import random
import shutil
import threading

import large_requests
from harness import PATIENCE, Cluster, ReplyError, run_tests
from large_requests import ELEMENT_BYTES, FORMS, KEYS, TARGET
from replies import pipeline

SEED = int(os.environ.get("SEED", "1"))
MB = 1 << 20
DATA_BYTES = 128 * MB
MEMORY_CAP = 96 * MB  # above that of a node that has just started
PROCESSOR_SECONDS_CAP = 30  # a pass over the data takes about one
KEY_COUNTS = (1, 64, 2560)  # that share the data
IS_THOROUGH = "HOLDFAST_LONG" in os.environ or "COMMANDS" in os.environ
OPTIONS = ["--state-memory", "16mb", "--client-output-buffer-limit", "normal 16mb 0 0", "--watch-history", "1mb"]
SETTINGS = {"apply-memory": "16mb", "script-memory": "16mb", "sql-memory": "16mb", "sql-result-bytes": "16mb"}
# These contain other commands or code, as the forms do, or their cost follows the size of the request.
OMITTED = {"eval_ro", "evalsha_ro", "fcall_ro", "function|delete", "function|load", "function|restore", "hf.atomic",
           "hf.fenced", "hf.once", "hf.read", "hf.session|keepalive", "hf.tier|adopt", "hf.topic|create", "hf.txn",
           "hf.watch", "himport|set", "restore", "hf.mrestore", "sql.run"}
# These read at most 256 pages, or send them.
OMITTED |= {f"sql.pages|{name}" for name in ("begin", "read", "end", "lock", "unlock", "write", "commit")}


def connect(node):
    conn = node.conn(4 * PATIENCE)
    conn.call("HELLO", 3)
    return contextlib.closing(conn)


def exchange(node, commands):
    """Returns the last reply, or None if the node has closed the connection for its limit on output."""
    def send():
        with contextlib.suppress(ConnectionError):
            conn.raw(b"".join(conn.encode(*words) for words in commands))

    with contextlib.closing(node.conn(4 * PATIENCE)) as conn, contextlib.suppress(ConnectionError):
        sender = threading.Thread(target=send)
        sender.start()
        try:
            return collections.deque((conn.read() for _ in commands), 1)[0]
        finally:
            sender.join()
    return None


def is_refusal(reply):
    return isinstance(reply, ReplyError) and "apply-memory" in str(reply)


def processor_seconds(node):
    with open(f"/proc/{node.proc.pid}/stat", encoding="ascii") as f:
        return sum(map(int, f.read().rsplit(")", 1)[1].split()[11:13])) / os.sysconf("SC_CLK_TCK")


class Data:
    """A node with DATA_BYTES of one kind. Each case starts it from the same files, with empty caches."""

    def __init__(self, c, kind, n_keys):
        self.node, self.saved, self.keys = c.leader(), f"{c.dir}/saved", [f"k{i}" for i in range(n_keys)]
        with connect(self.node) as conn:
            self.lease = large_requests.prepare(conn)
            commands = [words for key in self.keys
                        for words in large_requests.filling(kind, key, DATA_BYTES // ELEMENT_BYTES // n_keys)]
            for first in range(0, len(commands), 16):
                replies = pipeline(conn, *commands[first:first + 16])
                assert not any(isinstance(reply, ReplyError) for reply in replies), replies
            for name, value in SETTINGS.items():
                conn.call("CONFIG", "SET", name, value)
        assert self.node.stop() == 0
        os.rename(self.node.dir, self.saved)

    def commands(self, template, form):
        if form == "alone" and KEYS in template.words:
            return [template.command(self.keys, self.lease)]
        return FORMS[form]([template.command([key], self.lease, f"{key}:target") for key in self.keys])

    def contents(self):
        """A summary that does not depend on versions or on the time."""
        ends = [key + suffix for key in (self.keys[0], self.keys[-1]) for suffix in ("", ":target")]
        with connect(self.node) as conn:
            return pipeline(conn, *[
                ("DBSIZE",), ("SQL.QUERY", "SELECT max(rowid) FROM requests"),
                ("SQL.QUERY", "SELECT rowid, n FROM t WHERE rowid IN (1, (SELECT max(rowid) FROM t))"),
                *((*words, key) for key in ends for words in (("MEMORY", "USAGE"), ("PEXPIRETIME",)))])

    def memory_cap(self, template, form):
        if template.kind == "string" and len(self.keys) == 1 and form in ("alone", "pipelined"):
            return MEMORY_CAP + 3 * DATA_BYTES  # a read returns a single value of any size
        if template.kind == "table" and form == "pipelined":
            return 2 * MEMORY_CAP  # the leader keeps the pages of the writes in flight
        return MEMORY_CAP

    def problem(self, template, form):
        node = self.node
        shutil.copytree(self.saved, node.dir, ignore=shutil.ignore_patterns("ballast"))
        node.start().wait_ready()
        try:
            before, memory, seconds = self.contents(), node.rss(), processor_seconds(node)
            reply = exchange(node, self.commands(template, form))
            node.call("PUBLISH", "after", "all entries")
            memory, seconds = node.rss(is_peak=True) - memory, processor_seconds(node) - seconds
            if memory > self.memory_cap(template, form) or seconds > PROCESSOR_SECONDS_CAP:
                return f"it took {memory // MB} MB and {seconds:.1f} s; the reply was {str(reply)[:80]}"
            if is_refusal(reply) and form != "pipelined" and self.contents() != before:
                return "it was refused, but had an effect"
            return None
        except OSError as e:
            return f"{e!r}; the log ends with {node.log_text().splitlines()[-1]}"
        finally:
            node.kill()
            shutil.rmtree(node.dir)


@functools.cache
def generate():
    """{command: its templates}"""
    with Cluster(1, OPTIONS) as c, connect(c.leader()) as conn:
        large_requests.prepare(conn)
        known = large_requests.data_commands(conn)
        assert OMITTED <= set(known), OMITTED - set(known)
        found = {name: large_requests.templates(conn, name, known[name], SEED)
                 for name in os.environ.get("COMMANDS", "").split() or sorted(set(known) - OMITTED)}
    assert all(found.values()), f"large_requests.VALUES lacks arguments for {[n for n in found if not found[n]]}"
    return found


def check(cases):
    """cases: (template, number of keys, form)"""
    groups, problems = collections.defaultdict(list), []
    for template, n_keys, form in cases:
        groups[template.kind, n_keys].append((template, form))
    for (kind, n_keys), group in sorted(groups.items()):
        with Cluster(1, OPTIONS) as c:
            data = Data(c, kind, n_keys)
            for template, form in group:
                if problem := data.problem(template, form):
                    problems.append(f"{template} in {n_keys} keys, {form}: {problem}")
                    print(f"     {problems[-1]}", flush=True)
    assert groups and not problems, f"{len(problems)} cases with SEED={SEED}"


def test_every_command_can_be_stopped_midway():
    """A small budget ends each command at a random point of its work. The follower, which computes no replies, must
    come to the same decision."""
    rng, outcomes = random.Random(SEED), collections.Counter()
    contents = [("DBSIZE",), ("DUMP", "k"), ("DUMP", "target"), ("PEXPIRETIME", "k"), ("HF.TOPIC", "OFFSETS", "k"),
                ("SQL.QUERY", "SELECT count(*), sum(n), (SELECT max(rowid) FROM requests) FROM t")]
    cases = [template for templates in generate().values() for template in templates]
    with Cluster(2) as c:
        c.prevent_elections()
        with connect(c.leader()) as conn:
            large_requests.prepare(conn)
            for template in cases * (10 if IS_THOROUGH else 1):
                form = rng.choice([form for form in FORMS if form != "pipelined"])
                budget = int(2 ** rng.uniform(9, 17))
                conn.call("CONFIG", "SET", "apply-memory", 0)
                lease, *_ = pipeline(conn, ("HF.LEASE", "GRANT", 86400000), *large_requests.sample(template.kind))
                before = str(pipeline(conn, *contents))
                conn.call("CONFIG", "SET", "apply-memory", budget)
                commands = [template.command(["k"], lease), ("SETRANGE", "padding", rng.randrange(budget), "x")]
                reply = pipeline(conn, *FORMS[form](commands if form == "alone" else rng.sample(commands, 2)))[-1]
                outcomes[form, is_refusal(reply)] += 1
                if is_refusal(reply):
                    assert str(pipeline(conn, *contents)) == before, f"{template}, {form}, with {budget} bytes"
                if outcomes.total() % 50 == 0:
                    c.same_digest()
        c.same_digest()
    assert "COMMANDS" in os.environ or len(outcomes) == 2 * (len(FORMS) - 1), outcomes


def test_some_commands_on_large_data():
    rng = random.Random(SEED)
    cases = [template for templates in generate().values() for template in templates]
    copying = [template for template in cases if template.kind == "set" and TARGET in template.words]
    creating = [template for template in cases if template.kind == "absent" and "500000" in template.words]
    check((rng.choice(some), KEY_COUNTS[-1], form) for some in (copying, creating) for form in FORMS)


def test_some_commands_merge_many_sets_of_long_members():
    """Each source is read in batches of one member."""
    rng = random.Random(SEED)
    members = [b"%30000d" % i for i in range(12)]
    sets = {f"k{i}": {*members[:8], *rng.sample(members[8:], 2)} for i in range(500)}
    with Cluster(1, OPTIONS) as c:
        node = c.leader()
        for key, some in sets.items():
            node.call("SADD", key, *some)
        assert node.stop() == 0
        node.start().wait_ready()
        memory = node.rss()
        assert sorted(node.call("SINTER", *sets)) == members[:8]
        assert sorted(node.call("SUNION", *sets)) == members
        assert node.rss(is_peak=True) - memory < MEMORY_CAP


def test_some_commands_of_one_entry_return_large_values():
    """The memory of each reply is released while its neighbors are still in use. Followers receive them too."""
    rng = random.Random(SEED)
    sizes = [rng.choice((10, 70000, MB, 3 * MB)) for _ in range(24)]
    with Cluster(2) as c:
        c.prevent_elections()
        for node, middle in zip(c.nodes * 2, (1, 1, 40 * MB, 40 * MB), strict=True):
            values = [rng.randbytes(size) for size in (*sizes[:12], middle, *sizes[12:])]
            with connect(node) as conn:
                for key, value in enumerate(values):
                    conn.call("SET", key, value)
                assert pipeline(conn, *[("GETDEL", key) for key in range(len(values))]) == values


def test_every_command_on_large_data():
    """With PERCENT=A..B, it runs that part of the cases of all forms."""
    rng = random.Random(SEED)
    has_all_forms = "PERCENT" in os.environ or "COMMANDS" in os.environ
    cases = [(rng.choice(templates), n_keys, form) for templates in generate().values() for n_keys in KEY_COUNTS
             for form in (FORMS if has_all_forms else [rng.choice(list(FORMS))])]
    cases.sort(key=lambda case: (case[0].kind, case[1]))  # so that a part loads few kinds of data
    first, last = map(int, os.environ.get("PERCENT", "1..100").split(".."))
    check(cases[len(cases) * (first - 1) // 100:len(cases) * last // 100])


if __name__ == "__main__":
    run_tests([test for name, test in list(globals().items()) if name.startswith("test_")])
