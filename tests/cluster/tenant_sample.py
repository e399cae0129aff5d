"""A tenant with keys, a table, sealed records and a group's offset, for the tests of backups and recoveries."""
import contextlib

from harness import wait_for
from tenants import create, login

BLOCK_BYTES = 4000


class Sample:
    """All samples use the same names, with different values. Any node of the cluster serves each method."""

    def __init__(self, node, name):
        self.name, self.steps = name, 0
        node.call("CONFIG", "SET", "topic-block-bytes", BLOCK_BYTES)
        create(node, name)
        with self.connect(node) as conn:
            conn.call("SQL.EXEC", "CREATE TABLE steps(n INTEGER PRIMARY KEY, note TEXT UNIQUE)")
            conn.call("HF.TOPIC", "CREATE", "steps")
        self.step(node)
        self.step(node)

    def connect(self, node):
        """Waits until the tenant's shard serves."""
        def attempt():
            conn = login(node, self.name)
            conn.call("DBSIZE")
            return conn
        return contextlib.closing(wait_for(f"the tenant {self.name}", attempt))

    def note(self, n):
        return f"{self.name} {n}".encode()

    def record(self, n):
        return self.note(n).ljust(BLOCK_BYTES)

    def step(self, node):
        """Adds to every kind of data, and returns the offset of the record."""
        n, self.steps = self.steps, self.steps + 1
        with self.connect(node) as conn:
            conn.call("SET", f"step{n}", self.note(n), "EX", 86400)
            conn.call("RPUSH", "steps", self.note(n))
            conn.call("SQL.EXEC", f"INSERT INTO steps VALUES ({n}, '{self.note(n).decode()}')")
            _, offset = conn.call("HF.PRODUCE", "steps", "VALUE", self.record(n))
            conn.call("HF.GROUP", "COMMIT", "group", "steps", 0, offset)
        return offset

    def check(self, node):
        notes, keys = [self.note(n) for n in range(self.steps)], [b"step%d" % n for n in range(self.steps)]
        with self.connect(node) as conn:
            assert sorted(conn.call("KEYS", "*")) == sorted([*keys, b"steps"])
            assert conn.call("MGET", *keys) == conn.call("LRANGE", "steps", 0, -1) == notes
            assert conn.call("TTL", "step0") > 0
            assert conn.call("SQL.QUERY", "SELECT note FROM steps ORDER BY n")[3] == [[note] for note in notes]
            records = []
            while more := (conn.call("HF.FETCH", "steps", 0, records[-1][0] + 1 if records else 0) or [[()] * 3])[0][2]:
                records += more
            assert [record[3] for record in records] == [self.record(n) for n in range(self.steps)]
            assert conn.call("HF.GROUP", "OFFSET", "group", "steps", 0) == records[-1][0]

    def check_writable(self, node):
        self.step(node)
        self.check(node)

    def check_empty(self, node):
        with self.connect(node) as conn:
            assert conn.call("DBSIZE") == 0 and conn.call("HF.TOPIC", "LIST") == []
            assert conn.call("SQL.QUERY", "SELECT name FROM sqlite_schema")[3] == []
