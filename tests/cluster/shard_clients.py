"""Clients of a cluster of two shards: keys, connections, keyspace events and tracking."""
import contextlib

from harness import Conn, ReplyError, wait_for
from shards import slot_of

LOW, HIGH = "b", "a"  # names in the lower and the upper half of the slots
assert slot_of(LOW) < 8192 <= slot_of(HIGH)
EVENTS = ["--notify-keyspace-events", "KEA"]
SETS = "__keyevent@0__:set"


def leader_of(c, shard):
    return c.leader(c.members_of(shard))


def cluster_conn(node):
    return Conn(node.cluster_port)


def read_to_end(conn):
    """The messages that arrive before the server closes the connection."""
    messages = []
    with contextlib.suppress(ConnectionError):
        while True:
            messages.append(conn.read())
    return messages


def eventually_set(node, key, value):
    def attempt():
        try:
            return node.call("SET", key, value)
        except ReplyError as e:
            assert str(e).startswith(("UNKNOWN", "NOLEADER")), e
            return None
    wait_for("a write to another shard", attempt)


@contextlib.contextmanager
def clients():
    """Yields a function that opens a RESP3 connection, or takes one, and runs commands on it."""
    def connect(to, *commands):
        conn = stack.enter_context(contextlib.closing(to if isinstance(to, Conn) else to.conn()))
        for command in (("HELLO", 3), *commands):
            conn.call(*command)
        return conn

    with contextlib.ExitStack() as stack:
        yield connect


def tracking(*options):
    return "CLIENT", "TRACKING", "ON", *options


def invalidation(key):
    return [b"invalidate", [key.encode()]]
