"""Data of the kinds that feature level 6 added, for the tests of upgrades. The nodes need OPTIONS and a Kafka port."""
import contextlib

from harness import wait_for
from kafka_clients import COMMIT, errors_of
from kafka_wire import Kafka

OPTIONS = ["--state-memory", "2mb", "--commit-interval", "50"]
KEYS = 4000  # with that memory, a table of this size gets sorted runs
CHANGED = 300  # a commit with this many changes writes a run
FAR_SECONDS = 4000000000  # an expiry after the end of any test
SET_EXPIRING = "for i, key in ipairs(KEYS) do redis.call('SET', key, ARGV[1], 'EXAT', ARGV[2] + i) end"
GET_EXPIRING = """local found = {}
                  for i, key in ipairs(KEYS) do found[i] = {redis.call('GET', key), redis.call('EXPIRETIME', key)} end
                  return found"""
CONSUMER_HEARTBEAT = 68
NO_ERROR, UNKNOWN_MEMBER_ID = 0, 25


class Tenant:
    """A named SQL database, keys in sorted runs, a topic, and a group of the consumer protocol with one member. All of
    them have the slot of `name`. A `home` is a node of the shard that owns this slot; any `node` can serve the rest."""

    def __init__(self, name, home):
        self.name, self.group, self.steps, self.values = name, f"{{{name}}}", 0, {}
        self.expiring, self.rewrites = [f"{{{name}}}:expiring:{n}" for n in range(CHANGED)], 0
        home.call("CONFIG", "SET", "topic-group-session-timeout-ms", 1800000)
        home.call("SQL.DATABASE", "CREATE", name)
        home.call("SQL.EXEC", "DATABASE", name, "CREATE TABLE steps(n INTEGER PRIMARY KEY, note TEXT UNIQUE)")
        home.call("HF.TOPIC", "CREATE", name)
        for first in range(0, KEYS, 500):
            self.write(home, range(first, first + 500))
        self.epoch, self.owned = 0, []
        error, self.epoch, self.owned = self.heartbeat(home)
        assert error == NO_ERROR and [partitions for _, partitions in self.owned] == [[0]], (error, self.owned)

    def write(self, node, numbers):
        pairs = {f"{{{self.name}}}:{n}": b"value %d of step %d" % (n, self.steps) for n in numbers}
        node.call("MSET", *(word for pair in pairs.items() for word in pair))
        self.values.update(pairs)

    def heartbeat(self, home):
        """(error, epoch, assignment)"""
        timeout_ms, topics = (60000, [self.name]) if self.epoch == 0 else (-1, None)
        instance = rack = pattern = None
        with contextlib.closing(Kafka(home.kafka_port)) as kafka:
            _, error, _, _, epoch, _, _, assignment, _ = kafka.ask(
                CONSUMER_HEARTBEAT, 1, self.group, "member", self.epoch, instance, rack, timeout_ms, topics, pattern,
                "range", self.owned)
        return error, epoch, assignment

    def step(self, node, home):
        """Changes every kind of data. The member must have kept its epoch and its partition."""
        n = self.steps
        self.steps += 1
        self.write(node, range(n, KEYS, KEYS // CHANGED))
        node.call("SQL.EXEC", "DATABASE", self.name, f"INSERT INTO steps VALUES ({n}, 'step {n}')")
        assert node.call("HF.PRODUCE", self.name, "VALUE", n) == [0, n]
        assert self.heartbeat(home) == (NO_ERROR, self.epoch, self.owned)
        partition, instance, leader_epoch, metadata = 0, None, -1, ""
        with contextlib.closing(Kafka(home.kafka_port)) as kafka:
            response = kafka.ask(COMMIT, 9, self.group, self.epoch, "member", instance,
                                 [(self.name, [(partition, self.steps, leader_epoch, metadata)])])
        assert errors_of(response) == [NO_ERROR]

    def check(self, node):
        def query(statement):
            return node.call("SQL.QUERY", "DATABASE", self.name, statement)[3]

        assert node.call("MGET", *self.values) == list(self.values.values())
        if self.rewrites:
            expected = [[b"%d" % self.rewrites, FAR_SECONDS + self.rewrites + i + 1] for i in range(CHANGED)]
            assert node.call("EVAL_RO", GET_EXPIRING, CHANGED, *self.expiring) == expected
        assert query("SELECT * FROM steps ORDER BY n") == [[n, b"step %d" % n] for n in range(self.steps)]
        assert query("PRAGMA integrity_check") == [[b"ok"]]
        (_, _, records), = node.call("HF.FETCH", self.name, 0, 0)
        assert [(offset, value) for offset, _, _, value, *_ in records] == [(n, b"%d" % n) for n in range(self.steps)]
        assert node.call("HF.GROUP", "OFFSET", self.group, self.name, 0) == self.steps

    def check_fenced(self, home):
        """After a restore, the member must join again."""
        error, _, _ = self.heartbeat(home)
        assert error == UNKNOWN_MEMBER_ID, error

    def make_runs(self, homes):
        """Rewrites keys until the committed state of each of these nodes has sorted runs. From level 7 on, the runs
        also take the keys that expire."""
        def has_runs(home):
            home.call("EXISTS", self.group)  # a linearizable read, after which the node has applied the write
            index = int(home.info()["raft_applied_index"])
            wait_for("a commit", lambda: home.counter("state_durable_index") >= index)
            return home.counter("store_run_bytes") > 0

        def attempt():
            self.write(homes[0], range(0, KEYS, KEYS // CHANGED))
            self.rewrites += 1
            homes[0].call("EVAL", SET_EXPIRING, CHANGED, *self.expiring, self.rewrites, FAR_SECONDS + self.rewrites)
            return all(map(has_runs, homes))
        wait_for("sorted runs", attempt)
