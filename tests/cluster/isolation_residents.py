"""A tenant or the root with one of everything, under the same names as all others. See test_tenant_isolation.py."""
import contextlib
import pathlib
import re

from harness import wait_for
from hrana_wire import Stream
from isolation_cases import DATA, HOUR, SHA, commands_of, kafka_cases
from kafka_clients import ADD_PARTITIONS, COMMIT, JOIN, SYNC, TRANSACTIONAL, Login, create, new
from kafka_wire import INIT_PRODUCER_ID, METADATA, batch
from replies import checked_pipeline, pipeline

GOLDEN = pathlib.Path(__file__).resolve().parents[1] / "golden"
PASSWORD = "password"
GRANTS = {"lease": ("HF.LEASE", "GRANT", HOUR), "session": ("HF.SESSION", "OPEN", HOUR),
          "token": ("HF.LOCK", "lock", HOUR)}


def golden_rows(name):
    return [line.split() for line in (GOLDEN / name).read_text().splitlines() if line[0] != "#"]


API_KEYS = {name: int(key) for name, key, _ in golden_rows("kafka/tenant.txt")}


class Resident:
    """Its values, and some additional names, contain `mark`. Before fill(), its ids are those of nothing."""

    def __init__(self, node, broker, user, mark, database="default"):
        self.node, self.broker, self.user, self.mark, self.database = node, broker, user, mark, database
        self.lease = self.session = self.token = self.client = self.producer = 1 << 40
        self.address, self.member, self.generation, self.topic_id = "127.0.0.1:1", "nobody", 1, bytes(range(16))
        self.version = bytes(range(24))

    def connect(self):
        conn = self.node.conn()
        conn.call("HELLO", 3, "AUTH", self.user, PASSWORD, "SETNAME", self.mark)
        return conn

    def kafka(self, node=None):
        return Login(node or self.broker, "PLAIN").enter(self.user, PASSWORD)

    def stream(self, prefix=""):
        return Stream(self.node, f"{self.user}:{PASSWORD}", prefix)

    def run(self, *lines):
        with contextlib.closing(self.connect()) as conn:
            return checked_pipeline(conn, commands_of(" ; ".join(lines), vars(self)))

    def fill(self):
        vars(self).update(zip(GRANTS, checked_pipeline(self.connect(), GRANTS.values())))
        self.run("CONFIG SET notify-keyspace-events KEA", *DATA.values(), "SET {mark} 1", "SET item {mark}",
                 "HF.LEASE ATTACH {lease} {mark}", "SET once {mark}", "HF.ONCE {session} 1 GETSET once word",
                 "HF.TOPIC CREATE {mark}", "HF.GROUP COMMIT {mark} {mark} 0 0", "SQL.EXEC 'CREATE TABLE {mark}(v)'",
                 "PUBLISH channel {mark}", "SPUBLISH channel {mark}", "RPUSH queue {mark}", "DEL queue",
                 "XADD events 1-1 f {mark}", "DEL events", "SELECT 1", "SET string {mark}")
        self.version = self.run("SQL.PAGES BEGIN default")[0][0]
        k, mark = self.kafka(), self.mark.encode()
        assert create(k, new("t", settings=[("placement.tag", "06S")])) == [0]  # the root's is with its groups
        assert k.produce("t", 0, batch([mark]))[0] == 0
        self.topic_id = k.ask(METADATA, 12, [(bytes(16), "t")], False, False)[4][0][2]
        _, _, self.generation, _, _, self.member, _ = k.ask(JOIN, 3, "g", 600000, 600000, "", "c", [("range", mark)])
        assert k.ask(SYNC, 2, "g", self.generation, self.member, [(self.member, mark)])[1] == 0
        k.ask(COMMIT, 5, "g", self.generation, self.member, [("t", [(0, 1, self.mark)])])
        assert k.ask(API_KEYS["ConsumerGroupHeartbeat"], 0, "modern", "m", 0, None, self.mark, 60000, ["t"], None,
                     [])[1] == 0
        self.producer = k.ask(INIT_PRODUCER_ID, 1, "x", 900000)[2]
        k.ask(ADD_PARTITIONS, 3, "x", self.producer, 0, [("t", [0])])
        assert k.produce("t", 0, batch([mark], self.producer, 0, 0, TRANSACTIONAL), "x")[0] == 0
        k.close()

    def snapshot(self):
        """{request: reply} for everything that it has."""
        conn, k, state = self.connect(), self.kafka(), {}
        for database in range(15, -1, -1):
            keys = pipeline(conn, ("SELECT", database), ("KEYS", "*"))[1]
            for key in keys:
                state[database, key] = repr(pipeline(conn, ("DUMP", key), ("PEXPIRETIME", key), ("HF.GETV", key)))
        lines = [f"SCRIPT EXISTS {SHA}", "FUNCTION LIST WITHCODE", "HF.LEASE LIST", "HF.SESSION LIST",
                 "HF.ONCE {session} 1 GETSET once word", "CONFIG GET *", "ACL GETUSER {user}",
                 "SQL.QUERY DATABASE {database} 'SELECT * FROM rows'"]
        for topic in map(bytes.decode, conn.call("HF.TOPIC", "LIST")):
            lines += [f"HF.TOPIC DESCRIBE {topic}", f"HF.TOPIC OFFSETS {topic}", f"HF.FETCH {topic} 0 FIRST"]
        lines += ["HF.GROUP LIST", "HF.GROUP OFFSETS group", "HF.GROUP OFFSETS g"]
        state.update(zip(lines, map(repr, pipeline(conn, *commands_of(" ; ".join(lines), vars(self))))))
        lease, = pipeline(conn, ("HF.LEASE", "INFO", self.lease))
        state["lease"] = re.sub(r"\d{5,}", "", repr(lease))
        state["tables"] = self.stream().fetch("/dump")
        for api, *request in kafka_cases(self):
            if api in ("Fetch", "OffsetFetch", "DescribeGroups", "ConsumerGroupDescribe", "DescribeProducers",
                       "DescribeTransactions", "ListTransactions", "DescribeConfigs"):
                state[api] = k.ask(API_KEYS[api], *request)
        return state

    def listen(self, can_watch=True):
        """Opens a connection for each way of waiting."""
        self.run("CONFIG SET notify-keyspace-events KEA", "HF.TOPIC DELETE waited", "HF.TOPIC CREATE waited",
                 "DEL queue", "DEL events")
        self.listeners = {}
        for line in ["SUBSCRIBE channel", "SSUBSCRIBE channel", "PSUBSCRIBE *", "CLIENT TRACKING ON BCAST",
                     *["HF.WATCH s PREFIX"] * can_watch]:
            self.listeners[line] = self.connect()
            self.listeners[line].call(*line.split())
        self.listeners["SUBSCRIBE channel"].call("SUBSCRIBE", self.mark)
        n_blocked = int(self.node.info("clients")["blocked_clients"])
        for line in "HF.FETCH waited 0 0 BLOCK 0", "XREAD BLOCK 0 STREAMS events 0", "BLPOP queue 0":
            conn = self.listeners[line] = self.connect()
            self.client, self.address = conn.call("CLIENT", "ID"), "%s:%d" % conn.sock.getsockname()
            conn.send(*line.split())
        wait_for("blocked clients", lambda: int(self.node.info("clients")["blocked_clients"]) >= n_blocked + 3)

    def disturbed(self):
        """Sends a signal to each listener. Returns those that first received something else, or were closed."""
        found = []

        def expect(*prefixes):
            for line, conn in self.listeners.items():
                if line.startswith(prefixes):
                    try:
                        first = conn.read()
                    except OSError as e:
                        first = e
                    conn.close()
                    if "signal" not in repr(first):
                        found.append((line, first))
        self.run("PUBLISH channel signal", "SPUBLISH channel signal", "SET signal 1")
        expect("SUB", "SSUB", "PSUB", "CLIENT", "HF.WATCH")
        self.run("RPUSH queue signal", "XADD events * f signal", "HF.PRODUCE waited VALUE signal")
        expect("BLPOP", "XREAD", "HF.FETCH")
        return found
