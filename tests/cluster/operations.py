"""Steps of tests that operate a cluster: filling and truncating journals, changing members, and crashing nodes."""
import glob
import os
import signal
import sys
import time

from harness import wait_for
from releases import TOP

LONG = bool(os.environ.get("HOLDFAST_LONG")) or "--long" in sys.argv
# A journal that is soon cut beyond a member that is away.
SMALL = ["--journal-segment-bytes", "1mb", "--journal-retain-bytes", "1mb", "--snapshot-journal-bytes", "1mb",
         "--journal-max-bytes", "4mb"]
# AddressSanitizer keeps freed memory back, which is not the server's doing.
LEAN = {"ASAN_OPTIONS": os.environ.get("ASAN_OPTIONS", "") + ":quarantine_size_mb=1:thread_local_quarantine_size_kb=64:"
        "malloc_context_size=1", "MALLOC_ARENA_MAX": "2"}
SMALL_JOURNAL = ("--journal-segment-bytes", "64kb", "--journal-retain-bytes", "64kb", "--snapshot-journal-bytes",
                 "64kb")


def finish(c, load, nodes=None):
    """The load ends well and everyone has the same."""
    ledger = load.stop()
    ledger.verify(*(nodes or c.nodes))
    c.same_digest(nodes)
    print(f"     {ledger.summary()}")
    return ledger


def fill(node, n, size, name="fill"):
    """n values of this size, each different."""
    conn = node.conn()
    blob = os.urandom(size)
    for begin in range(0, n, 32):
        for i in range(begin, min(n, begin + 32)):
            conn.send("SET", f"{name}:{i}", b"%d:" % i + blob)
        for i in range(begin, min(n, begin + 32)):
            reply = conn.read()
            assert reply == "OK", reply
    conn.close()
    return blob


def cut_journals(c, beyond=None):
    """Write until the journal of every node that is up begins after `beyond` (default: all there is now)."""
    leader = c.leader()
    beyond = int(leader.info()["raft_last_index"]) if beyond is None else beyond
    end = time.monotonic() + 120
    while not all(int(n.info()["raft_first_index"]) > beyond + 1 for n in c.up()):
        assert time.monotonic() < end, "the journals are not cut"
        fill(leader, 50, 20000, "cut")


def role(c, name):
    """voter, learner, or None when it is no member, as the leader knows it."""
    row = c.leader().members().get(name)
    return row and row["role"]


def wait_role(c, name, wanted):
    """Also waits for the commit: the leader lists a change earlier, and refuses the next one until then."""
    wait_for(f"{name} to be {wanted}", lambda: role(c, name) == wanted)
    last = int(c.leader().info()["raft_last_index"])
    wait_for("the change to be committed", lambda: int(c.leader().info()["raft_commit_index"]) >= last)


def wait_caught_up(c, name):
    def is_near():
        row = c.leader().members()[name]
        return row["connected"] and row["lag"] is not None and row["lag"] < 50
    wait_for(f"{name} to have caught up", is_near)


def wait_back(c, node, ids):
    """A repaired node is a voter under its name, with an id that was none of these, and the old one is gone."""
    def is_back():
        rows = [r for r in c.leader().member_rows() if r["name"] == node.name]
        return rows[0] if len(rows) == 1 and rows[0]["role"] == "voter" and rows[0]["id"] > max(ids) else None
    row = wait_for(f"{node.name} to be a voter again, with a new id", is_back)
    node.wait_ready()
    return row


def refuses_to_start(node, *texts):
    code, said = node.run()
    assert code > 0, f"it ran, or died of signal {-code}: {said[-1000:]}"
    for text in texts:
        assert text in said, f"'{text}' is not said: {said[-1500:]}"
    return said


def dies(node, point):
    code = node.wait_end(90)
    assert code == -signal.SIGKILL, f"at {point} it ended with {code}"


def points(prefix):
    """The crash points of this name in the sources."""
    found = []
    for path in glob.glob(os.path.join(TOP, "src", "*", "*", "*.c")):
        with open(path, encoding="utf-8") as f:
            for part in f.read().split('hf_crash_point("')[1:]:
                name = part.split('"', 1)[0]
                if name.startswith(prefix):
                    found.append(name)
    assert found, prefix
    return sorted(set(found))


def lead(c, node):
    if c.leader() is not node:
        c.leader().call("HF.TRANSFER", node.number)
    wait_for("the new leader", lambda: c.leader() is node)
