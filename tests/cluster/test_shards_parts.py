#!/usr/bin/env python3
"""The ordinary port of several shards as one server: commands in parts, cached scripts, renewals, and the manual's
transfer between two tags. The tests share one cluster with a node for each shard, and run in order.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_shards_parts.py [part of a test's name ...]"""
import concurrent.futures
import contextlib
import hashlib
import itertools
import pathlib
import re
import threading

from harness import Conn, run_tests, wait_for
from replies import outcome, outcomes
from shards import Sharded, slot_of

# One tag of each shard after the second split.
TAGS = [next(f"{{t{i}}}" for i in itertools.count() if first <= slot_of(f"t{i}") <= last)
        for first, last in ((1, 8191), (8192, 12287), (12288, 16383))]
NUMBERS = itertools.count()


def connect(shard, *rules):
    """With rules, as a new user."""
    conn = exits.enter_context(contextlib.closing(c.nodes[shard].conn()))
    if rules:
        name = f"user{next(NUMBERS)}"
        conn.call("ACL", "SETUSER", name, "on", ">p", *rules)
        conn.call("AUTH", name, "p")
    return conn


def new_script(text="return redis.call('INCR', KEYS[1])"):
    """Returns the text, its SHA-1, and a new key in each shard."""
    text += f" -- {next(NUMBERS)}"
    sha = hashlib.sha1(text.encode()).hexdigest()
    return text, sha, [tag + sha for tag in TAGS]


def mset(keys, value=None):
    return ["MSET", *(word for key in keys for word in (key, key if value is None else value))]


def entries(shard):
    return int(c.nodes[shard].info()["raft_applied_index"])


def write_in_parts(stop):
    """Any error, loss, repetition or change of order fails it."""
    conn, keys = connect(0), [f"load{i}" for i in range(20)]
    while not stop.wait(0.02):
        assert outcomes(conn, mset(keys, 1), *(["INCR", key] for key in keys), ["MGET", *keys], ["DEL", *keys],
                        ["EXISTS", *keys]) == ["OK", *[2] * 20, [b"2"] * 20, 20, 0]


def split_under_load():
    conn, stop = connect(0), threading.Event()
    text, sha, keys = new_script()
    assert conn.call("CONFIG", "GET", "cross-slot")[1] == b"refuse"
    conn.call("CONFIG", "SET", "cross-slot", "parts")
    conn.call("EVAL", text, 1, keys[0])
    with concurrent.futures.ThreadPoolExecutor() as pool:
        load = pool.submit(write_in_parts, stop)
        try:
            c.split()
            c.split(parent=1)
        finally:
            stop.set()
        load.result()
    assert [conn.call("EVALSHA", sha, 1, key) for key in keys] == [2, 1, 1]
    assert "cross_slot_mget" not in c.nodes[0].info("shards")


def test_parts_are_merged_and_batched():
    conn, keys = connect(1), [b"many%d" % i for i in range(10000)]
    conn.call("SELECT", 3)
    before = entries(0)
    assert outcomes(conn, mset(keys), ["MGET", "absent", *keys, keys[0]]) == ["OK", [None, *keys, keys[0]]]
    assert entries(0) - before < 1000
    assert connect(1).call("EXISTS", *keys[:9]) == 0
    assert outcomes(conn, ["MSET", "a", 1, "b", 2, "a", 3], ["LPUSH", "c", 1], ["MGET", "a", "b", "c"],
                    ["EXISTS", "a", "b", "a", "d"], ["TOUCH", "a", "b", "d"], ["UNLINK", "a", "b", "a"],
                    ["DEL", *keys]) == ["OK", 1, [b"3", b"2", None], 3, 2, 2, len(keys)]
    for n in (3, 5000):  # the client leaves after or before the last part has started
        with contextlib.closing(c.nodes[1].conn()) as gone:
            gone.raw(gone.encode("DEL", *keys[:n]) + gone.encode("MGET", *keys[:n]))


def test_parts_are_refused_as_a_whole():
    conn, keys = connect(2), [tag + "refused" for tag in TAGS]
    session = conn.call("HF.SESSION", "OPEN")
    for words in (["MSETNX", *mset(keys)[1:]], ["RENAME", *keys[:2]], ["SUNIONSTORE", *keys],
                  ["HF.ONCE", session, 1, *mset(keys)], ["EVAL", "redis.call('DEL', unpack(KEYS))", 3, *keys]):
        assert outcome(conn, *words).startswith("CROSSSLOT"), words
    assert outcomes(conn, ["MULTI"], mset(keys), ["EXEC"])[1].startswith("CROSSSLOT")
    with contextlib.closing(Conn(c.nodes[0].cluster_port)) as direct:
        assert outcome(direct, *mset(keys)).startswith("CROSSSLOT")
    assert outcome(conn, *mset(keys)[:-1]).startswith("ERR wrong number")
    tenant = connect(2, f"~{TAGS[0]}*", f"~{TAGS[1]}*", "+@all")
    assert outcome(tenant, *mset(keys)).startswith("NOPERM")
    conn.call("CONFIG", "SET", "cross-slot", "refuse")
    assert outcome(conn, *mset(keys)).startswith("CROSSSLOT")
    conn.call("CONFIG", "SET", "cross-slot", "parts")
    assert conn.call("EXISTS", *keys) == 0
    assert tenant.call(*mset(keys[:2])) == "OK"


def test_a_deletion_with_one_large_part_deletes_nothing():
    conn, keys = connect(0), [tag + "kept" for tag in TAGS]
    many = [f"{TAGS[1]}{i}" for i in range(10000)]
    conn.call(*mset(keys))
    conn.call("CONFIG", "SET", "apply-memory", "1mb")
    for words in keys + many, keys[1:2] + many:
        assert outcome(conn, "DEL", *words).endswith("nothing was executed: send it in smaller parts")
    conn.call("CONFIG", "SET", "apply-memory", 0)
    assert conn.call("DEL", *keys, *many) == 3


def test_the_merged_reply_is_limited():
    conn, keys = connect(0), [tag + "large" for tag in TAGS]
    conn.call(*mset(keys, "x" * 500000))
    assert outcome(conn, "MGET", *keys * 4).startswith("ERR the reply is longer")
    assert conn.call("DEL", *keys) == 3


def test_evalsha_follows_eval():
    conn = connect(0)
    session = conn.call("HF.SESSION", "OPEN")
    for here, there in itertools.permutations(range(3), 2):
        text, sha, keys = new_script()
        assert outcomes(conn, ["MULTI"], ["EVAL", text, 1, keys[here]], ["EXEC"], ["MULTI"],
                        ["EVALSHA", sha.upper(), 1, keys[there]], ["INCR", keys[there]], ["EXEC"])[-1] == [1, 2]
    text, sha, keys = new_script()
    conn.call("EVAL", text, 1, keys[0])
    assert conn.call("HF.TXN", "IF", 0, "THEN", 1, 4, "EVALSHA", sha, 1, keys[1])[1] == [1]
    for node in c.nodes:
        assert node.call("HF.ONCE", session, 1, "EVALSHA", sha, 1, keys[2]) == 1
    text, sha, keys = new_script("return 7")
    conn.call("EVAL", text, 0)
    assert c.nodes[1].call("SCRIPT", "EXISTS", sha, "0" * 40, "x") == [1, 0, 0]
    assert c.nodes[2].call("EVALSHA_RO", sha, 1, keys[2]) == 7


def test_a_copied_script_runs_as_its_caller():
    text, sha, keys = new_script()
    c.nodes[0].call("EVAL", text, 1, keys[0])
    assert connect(0, f"~{TAGS[1]}*", "+evalsha", "+incr").call("EVALSHA", sha, 1, keys[1]) == 1
    assert "permission" in outcome(connect(0, "~*", "+evalsha"), "EVALSHA", sha, 1, keys[2])


def test_flushed_and_invalid_scripts_are_not_copied():
    conn = connect(1)
    for flusher in (conn, connect(2)):
        text, sha, keys = new_script()
        assert outcomes(conn, ["EVAL", text, 1, keys[0]], ["EVALSHA", sha, 1, keys[1]]) == [1, 1]
        flusher.call("SCRIPT", "FLUSH")
        assert all(outcome(conn, "EVALSHA", sha, 1, key).startswith("NOSCRIPT") for key in keys)
        assert conn.call("SCRIPT", "EXISTS", sha) == [0]
        assert outcomes(conn, ["EVAL", text, 1, keys[0]], ["EVALSHA", sha, 1, keys[1]]) == [2, 2]
    text, sha, keys = new_script("return (")
    assert outcomes(conn, ["EVAL", text, 1, keys[0]], ["EVALSHA", sha, 1, keys[1]])[1].startswith("NOSCRIPT")


def test_evicted_scripts():
    conn = connect(0)
    text, sha, keys = new_script()
    for n in (1, 2):  # from the cache of a shard
        assert outcomes(conn, ["EVAL", text, 1, keys[0]], ["EVALSHA", sha, 1, keys[1]]) == [n, n]
        outcomes(conn, *(["EVAL", new_script()[0], 1, TAGS[1]] for _ in range(500)))
    large = [new_script("return 1 --" + "x" * 900000) for _ in range(20)]
    for other, _, _ in large:  # from the node's texts. No shard receives these
        assert outcome(conn, "EVAL", other, 3, *keys).startswith("CROSSSLOT")
    assert conn.call("SCRIPT", "EXISTS", large[0][1], large[-1][1]) == [0, 1]
    assert conn.call("EVALSHA", sha, 1, keys[2]) == 1


def test_use_renews_a_session():
    rules = [f"~{tag}*" for tag in TAGS] + ["+hf.session|open", "+hf.once", "+incr"]
    owner, stranger, admin = connect(1, *rules), connect(1, *rules), connect(0)
    *used, refused, idle = (owner.call("HF.SESSION", "OPEN", 16000) for _ in range(5))

    def is_renewed(session, margin_ms=1500):  # normally this takes a second renewal
        """`idle` was opened last and is read first, so without a renewal it has more time left."""
        return admin.call("HF.SESSION", "INFO", idle)[5] < admin.call("HF.SESSION", "INFO", session)[5] - margin_ms

    def use():
        for session, tag in zip(used, TAGS):
            for foreign in (refused, session):
                assert outcome(stranger, "HF.ONCE", foreign, 1, "INCR", tag + "once").startswith("NOPERM")
            assert owner.call("HF.ONCE", session, 1, "INCR", tag + "once") == 1
        return all(map(is_renewed, used))

    wait_for("the renewals", use, every=0.2)
    assert not is_renewed(refused, 0), "R543"


def test_pipelined_renewals_share_entries():
    for conn in (connect(0), connect(1, f"~{TAGS[1]}*", "+@all")):
        lease, session = conn.call("HF.LEASE", "GRANT", 600000), conn.call("HF.SESSION", "OPEN", 500000)
        before = entries(0)
        renewals = [["HF.LEASE", "KEEPALIVE", lease], ["HF.SESSION", "KEEPALIVE", session]]
        assert outcomes(conn, *renewals * 1000) == [600000, 500000] * 1000
        assert entries(0) - before < 500


def test_the_manuals_transfer_runs_once():
    page = (pathlib.Path(__file__).parent / "../../docs/use/shards.md").read_text(encoding="utf-8")
    debit, credit = re.findall(r'> EVAL "(.*)"', page.split("## Transfer between")[1].split("\n## ")[0])
    conn, balances = connect(1), [TAGS[0] + "balance", TAGS[2] + "balance"]
    conn.call("HF.TOPIC", "CREATE", "acme-to-globex", "PARTITIONS", 1, "SET", "placement.tag", TAGS[0][1:-1])
    for n in range(3):
        assert outcomes(conn, *[["EVAL", debit, 2, balances[0], f"{TAGS[0]}sent{n}", 30]] * 2) == [1, 0]
        position = conn.call("GET", TAGS[2] + "position") or 0
        (_, end, records), = conn.call("HF.FETCH", "acme-to-globex", 0, position)
        words = ["EVAL", credit, 2, balances[1], TAGS[2] + "position", position, end, sum(int(r[3]) for r in records)]
        assert outcomes(conn, words, words) == [1, 0]
    assert conn.call("MGET", *balances) == [b"-90", b"90"]


def test_without_shard_0():
    conn = connect(1)
    session = conn.call("HF.SESSION", "OPEN")
    text, sha, keys = new_script()
    conn.call("EVAL", text, 1, keys[0])
    c.nodes[0].kill()
    assert conn.call("HF.ONCE", session, 1, "EVALSHA", sha, 1, keys[2]) == 1
    assert outcome(conn, "EVALSHA", "0" * 40, 1, keys[1]).startswith("NOSCRIPT")
    replies = outcomes(conn, mset(keys, 5), ["MGET", *keys], ["DEL", keys[0], "b"], ["MGET", *keys[1:]],
                       ["EVALSHA", sha, 1, keys[0]])
    assert replies.pop(3) == [b"5"] * 2
    assert [reply.split()[0] for reply in replies] == ["UNKNOWN", "NOLEADER", "NOLEADER", "NOLEADER"], replies


if __name__ == "__main__":
    with contextlib.ExitStack() as exits:
        c = Sharded(1, voters=1, room=2, extra=["--client-output-buffer-limit", "4mb"])
        c.nodes[0].extra += ["--no-leader-timeout", "30000"]  # its client waits for the splits
        exits.enter_context(c)
        split_under_load()
        try:
            run_tests([test for name, test in list(globals().items()) if name.startswith("test_")])
        except SystemExit as end:  # after a success, the cluster checks the logs of its nodes
            if end.code != 0:
                raise
