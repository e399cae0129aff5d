"""A topic `t` whose segments move to the tier, and the state of its segments."""
import glob
import os
import tempfile

from harness import wait_for
from replies import as_map

QUICK = ["--commit-interval", "50", "--tier-grace", "0"]


def key_options(folder):
    """The options of a node for a new key file in this folder."""
    descriptor, path = tempfile.mkstemp(dir=folder)
    with open(descriptor, "w", encoding="ascii") as f:
        f.write(os.urandom(32).hex() + "\n")
    return ["--archive-key-file", path]


def objects_in(folder):
    return {os.path.relpath(path, folder) for path in glob.glob(f"{folder}/*/*.seg")}


def files_of(node, folder=None):
    return {int(os.path.basename(path)[:-4]) for path in glob.glob(f"{folder or node.dir + '/topics'}/*.seg")}


def value(offset):
    return b"%08d" % offset * 250


def create(c, *settings):
    """A block has 2 records, and a segment 8."""
    c.leader().call("CONFIG", "SET", "topic-block-bytes", "4000")
    words = [word for pair in zip(settings[::2], settings[1::2]) for word in ("SET", *pair)]
    c.leader().call("HF.TOPIC", "CREATE", "t", "SET", "segment.bytes", 16000, *words)


def create_tiered(c, *settings):
    wait_for("the tier to be announced", lambda: status(c.leader())["configured"])
    create(c, "remote.storage.enable", "true", *settings)


def produce(node, first, end):
    conn = node.conn()
    for offset in range(first, end):
        assert conn.call("HF.PRODUCE", "t", "VALUE", value(offset)) == [0, offset]
    conn.close()


def check(node, first, end):
    """A fetch ends early at a block for which the tier is slow, so this continues at its next offset."""
    while first < end:
        (_, after, records), = node.call("HF.FETCH", "t", 0, first, "COUNT", end - first)
        assert first < after <= end, (first, after, end)
        assert [(r[0], r[3]) for r in records] == [(offset, value(offset)) for offset in range(first, after)]
        first = after


def status(node):
    return as_map(node.call("HF.TIER", "STATUS"))


def keys(node):
    return as_map(node.call("HF.TIER", "KEYS"))


def segments(node):
    return [as_map(s) for s in node.call("HF.TIER", "SEGMENTS", "t", 0)]


def wait_states(node, *states):
    wait_for(f"segments {states}", lambda: tuple(s["state"] for s in segments(node)) == states)
