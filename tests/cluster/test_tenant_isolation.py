#!/usr/bin/env python3
"""A tenant sends every command, Kafka request and HTTP request, beside another tenant and the root (R680).

Each request is sent with the names and ids of the neighbours' data, and again with data of the tenant's own, where it
must succeed. No reply may contain the neighbours' mark, or differ from the reply in a cluster without neighbours. Their
data must stay the same, and their waiting clients must receive nothing. isolation_cases.py has the requests.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_tenant_isolation.py [part of a test's name ...]"""
import collections
import concurrent.futures
import contextlib
import copy
import functools
import json
import re
import struct

import isolation_cases as cases
from browser import Page
from harness import Cluster, Conn, run_tests, wait_for
from isolation_cases import commands_of
from isolation_residents import API_KEYS, GRANTS, PASSWORD, Resident, golden_rows
from kafka_wire import API_VERSIONS, LAYOUTS, fields_in
from real_redis import command_table
from replies import pipeline
from shards import SLOTS, Sharded
from tenants import name_with_slot

MARK = "secret"
UPPER = range(SLOTS // 2, SLOTS)
ACTOR, NEIGHBOUR = name_with_slot(UPPER, "actor"), name_with_slot(UPPER, "neighbour")
SENDERS = 16  # tenants that divide the commands among them, so that their writes share commits
CLUSTER_AUTHORIZATION_FAILED = 31
DELETE = "DELETE FROM rows RETURNING v"
SETTINGS = ["--topic-group-session-timeout-ms", "1800000", "--sql-idle-timeout", "60000"]


def forms_of(words):
    """{form: commands}"""
    forms = {"direct": [words], "MULTI": [["MULTI"], words, ["EXEC"]],
             "script": [["EVAL", "return redis.call(unpack(ARGV))", 0, *words]]}
    if not any(isinstance(word, bytes) for word in words):
        forms["hf_commands"] = [["SQL.EXEC", "INSERT INTO hf_commands(words) VALUES (?)",
                                 json.dumps([str(word) for word in words])]]
    return forms


def comparable(name, reply):
    """Omits revisions, times, UUIDs, and the order of elements, which differs between stores."""
    if name in ("slowlog|get", "slowlog|len"):  # its entries depend on the load of the machine
        return ""
    if isinstance(reply, (list, tuple, dict)):
        parts = reply.items() if isinstance(reply, dict) else reply
        if name == "sentinel|sentinels":  # it has a map for each other member; test_sentinel.py checks those
            parts = [part for part in parts if not isinstance(part, dict)]
        if name == "sql.stats" and isinstance(reply, dict):  # the clusters differ in their members
            parts = [part for part in parts if part[0] not in (b"node", b"leader")]
        texts = [comparable(name, part) for part in parts]
        if name == "sql.pages|nodes":  # the clusters differ in their number of members
            texts = set(texts)
        return f"[{' '.join(sorted(texts))}]"
    if name == "client|list":  # it can include a connection that is closing
        return str(sorted(set(re.findall(r"user=\S+", repr(reply)))))
    if name.startswith("sql.pages") and isinstance(reply, bytes) and len(reply) == 24:
        reply = reply[4:]  # a version begins with a file number, which the shard counts like revisions
    text = re.sub(r"~[0-9a-f]{16}|named", "DATABASE", repr(reply)) if name.startswith("sql.") else repr(reply)
    return re.sub(r"[0-9a-f]*\d[0-9a-f.]*" if name in cases.VARYING else r"\b[0-9a-f]{32}\b|\d{5,}", "N", text)


class Probe:
    """Sends the requests through `node`. `owner` is the leader of the tenants' shard."""

    def __init__(self, node, owner):
        self.node, self.owner = node, owner
        self.actor = Resident(node, owner, ACTOR, "public")
        self.targets = [Resident(node, owner, "nobody", MARK, "named")]
        self.replies, self.problems, self.removal = collections.defaultdict(list), [], []
        self.values = {"password": PASSWORD, "differences": b"", "steps": b"\1\0" + bytes(52) + struct.pack(
            "<II", 0, len(DELETE)) + DELETE.encode() + bytes(4)}

    def renew_actor(self):
        self.node.call("HF.TENANT", "DROP", self.actor.user)
        self.node.call("HF.TENANT", "CREATE", self.actor.user, PASSWORD)
        wait_for("the user", lambda: self.owner.call("AUTH", self.actor.user, PASSWORD))

    def add_neighbours(self, root_leader):
        realm = self.node.call("HF.TENANT", "CREATE", NEIGHBOUR, PASSWORD)
        self.node.call("ACL", "SETUSER", "root", "on", f">{PASSWORD}", "~*", "&*", "+@all")
        self.node.call("ACL", "SETUSER", MARK)
        self.node.call("SQL.DATABASE", "CREATE", "named")
        self.node.call("SQL.EXEC", "DATABASE", "named", f"CREATE TABLE rows AS SELECT '{MARK}' AS v")
        self.targets = [Resident(self.node, self.owner, NEIGHBOUR, f"{MARK}2", f"~{realm:016x}"),
                        Resident(self.node, root_leader, "root", MARK, "named")]
        self.actor.listen()
        for target in self.targets:
            target.fill()
        self.problems += [("heard", *event) for event in self.actor.disturbed()]
        for target in self.targets:
            target.listen(can_watch=target.broker is self.owner)

    def require(self, condition, kind, *details):
        if not condition:
            self.problems.append((kind, *details))

    def note(self, case, reply, compared=None):
        before, mark, after = repr(reply).partition(MARK)
        self.require(not mark, "revealed", *case, before[-200:] + mark + after[:200])
        if compared is not None:
            self.replies[case].append(compared)

    @contextlib.contextmanager
    def changing_nothing(self, part):
        before = [target.snapshot() for target in self.targets]
        yield
        for old, new in zip(before, (target.snapshot() for target in self.targets)):
            for key in old.keys() | new.keys():
                self.require(old.get(key) == new.get(key), "changed", part, key, old.get(key), new.get(key))

    # ---- commands

    def exchange(self, preparation, commands):
        """Returns all that a new connection receives for the commands."""
        preparation = [["HELLO", 3, "AUTH", self.actor.user, PASSWORD], *preparation]
        with contextlib.closing(self.node.conn()) as conn:
            conn.raw(b"".join(Conn.encode(*words) for words in (*preparation, *commands, ["QUIT"])))
            replies = []
            with contextlib.suppress(ConnectionError):
                while True:
                    replies.append(conn.read())
        assert len(replies) > len(preparation), (commands, replies)
        return replies[len(preparation):]

    def send_command(self, name, line, target, form):
        rest, _, first = line.partition(" < ")
        names = [word for word in cases.DATA if word in re.findall(r"\w+", rest)]
        is_own, preparation = target is self.actor, self.removal
        for grant, words in GRANTS.items():
            if is_own and f"{{{grant}}}" in line:
                setattr(target, grant, self.exchange(preparation, [words])[0])
                preparation = []
        if is_own and "{version}" in line:
            preparation = preparation + commands_of(cases.DATA["rows"], vars(target))
            target.version, preparation = self.exchange(preparation, [["SQL.PAGES", "BEGIN", "default"]])[0][0], []
        values = {**vars(target), **self.values, "login": self.actor.user}
        words = name.split("|") + sum(commands_of(rest.partition(" # ")[0], values), [])
        if form not in forms_of(words):
            return
        preparation = preparation + commands_of(" ; ".join([cases.DATA[n] for n in names if is_own] + [first]), values)
        replies = self.exchange(preparation, forms_of(words)[form])
        self.removal = commands_of(" ; ".join(["FLUSHALL", *(cases.REMOVAL.get(n, "") for n in names)]), {})
        self.note((name, line, form, is_own), replies, comparable(name, replies))
        if is_own and form == "direct":
            self.require(str(replies[0]).startswith(cases.ALWAYS_FAIL[name]) if name in cases.ALWAYS_FAIL else
                         "ReplyError" not in repr(replies), "invalid", name, line, replies)

    def send_refused(self, name, arity):
        words = (name.split("|") + ["1"] * abs(arity))[:abs(arity)]
        forms = forms_of(words)
        replies = self.exchange([], sum(forms.values(), []))
        self.note((name,), replies)
        direct, _, _, *nested, _ = map(repr, replies)
        error = "cluster support disabled" if name.startswith(("cluster|", "asking")) else "NOPERM"
        self.require(error in direct and all("ReplyError" in reply for reply in nested), "allowed", name, replies)

    def send_commands(self):
        table = {name: row for name, row in command_table(self.node).items() if not row[9] or row[1] == -1}
        allowed = ({name for name, in golden_rows("acl/tenant.txt")} - cases.AFTER_USE) & table.keys()
        lines = cases.command_cases() + [(name, "") for name in sorted(allowed) if name.endswith("|help")]
        differing = allowed ^ {name for name, _ in lines}
        assert not differing, f"COMMANDS must have exactly the commands of tenants: {differing}"
        refused = [(name, table[name][1]) for name in sorted(table.keys() - allowed)]
        with concurrent.futures.ThreadPoolExecutor(SENDERS) as pool:
            list(pool.map(lambda n: copy.copy(self).send_share(n, lines[n::SENDERS], refused[n::SENDERS]),
                          range(SENDERS)))

    def send_share(self, number, lines, refused):
        self.actor = Resident(self.node, self.owner, name_with_slot(UPPER, f"sender{number}-"), "public")
        self.values = dict(self.values)
        self.renew_actor()
        own = self.actor.connect()
        self.actor.client, _, self.values["dumped"], self.values["functions"], _ = pipeline(
            own, ("CLIENT", "ID"), ("SET", "k", 1), ("DUMP", "k"), ("FUNCTION", "DUMP"), ("DEL", "k"))
        for name, line in lines:
            has_ids = re.search(r"{(lease|session|token|client|address|user|database|version)}", line)
            has_data = has_ids or cases.DATA.keys() & set(re.findall(r"\w+", line))
            for target in (self.targets if has_ids else self.targets[:1] if has_data else []) + [self.actor]:
                for form in ["direct"] if name == "command" or name.endswith("|help") else forms_of([]):
                    self.send_command(name, line, target, form)
            if name == "client|kill":
                own.close()
                own = self.actor.connect()
                self.actor.client = own.call("CLIENT", "ID")
        for name, arity in refused:
            self.send_refused(name, arity)

    # ---- Kafka

    def send_apis(self, target, node, refused=None):
        k, refused = self.actor.kafka(node), refused or cases.refused_kafka_cases(target)
        for n, (api, version, *request) in enumerate(refused + cases.kafka_cases(target)):
            k = self.actor.kafka(node) if api == "SaslAuthenticate" else k  # a second login ends the connection
            response = k.ask(API_KEYS[api], version, *request)
            fields = list(fields_in(LAYOUTS[API_KEYS[api], version][2], response))
            errors = [value for letter, value in fields if letter == "h"]
            outline = [value for letter, value in fields if letter == "h" or (letter == "q" and value < 100)]
            self.note((api, n, target is self.actor), response, outline if node is self.owner else None)
            if n < len(refused):
                self.require(CLUSTER_AUTHORIZATION_FAILED in errors, "allowed", api, response)
            elif target is self.actor:
                self.require(api in cases.KAFKA_NOT_ZERO or not any(errors), "invalid", api, response)

    def send_kafka(self):
        served = {key for key, _, _ in self.actor.kafka().ask(API_VERSIONS, 0)[1]}
        assert served <= set(API_KEYS.values()), served
        for api, _, is_allowed in golden_rows("kafka/tenant.txt"):
            listed = (cases.kafka_cases if is_allowed == "yes" else cases.refused_kafka_cases)(self.actor)
            assert api in [case[0] for case in listed], f"{api} has no case"
        for target in self.targets:
            for node in dict.fromkeys((self.node, self.owner)):
                self.renew_actor()
                self.send_apis(target, node)
        self.renew_actor()
        self.actor.fill()
        self.send_apis(self.actor, self.owner)

    # ---- HTTP

    def send_sql_route(self, path, target):
        for sql in "SELECT * FROM rows", "SELECT name FROM sqlite_schema", DELETE:
            for prefix in "", f"/db/{target.database}":
                status, body = self.actor.stream(prefix).fetch(path, cases.sql_bodies(sql)[path])
                has_failed = status != 200 or "message" in repr(body)
                self.note((path, sql, bool(prefix), target is self.actor), body, has_failed)
                self.require(target is not self.actor or not has_failed, "invalid", path, body)
        if target.user in (NEIGHBOUR, "root"):
            stream = target.stream()
            stream.sql("BEGIN IMMEDIATE")
            stream.sql("INSERT INTO rows VALUES ('open')")
            if "baton" in (body := cases.sql_bodies(DELETE, stream.baton)[path] or {}):
                self.note((path, "baton"), self.actor.stream().fetch(path, body))
            self.require(["open"] in stream.sql("SELECT * FROM rows"), "changed", path, "transaction")
            stream.sql("ROLLBACK")

    def send_http(self):
        routes = golden_rows("acl/routes.txt")
        assert {(path, kind) for port, path, kind in routes if port == "sql"} == {
            (path, kind) for _, path, kind in golden_rows("hrana/routes.txt")}
        page = Page(self.node, Authorization=f"Bearer {ACTOR}:{PASSWORD}")
        for port, path, kind in routes:
            if kind == "operator":
                body = {"user": ACTOR, "password": PASSWORD} if "login" in path else {"commands": [["GET", "string"]]}
                status, _, text = page.request("POST", path, json.dumps(body))
                self.note((path,), text)
                self.require(status in (401, 403) or path == "/ui/logout", "allowed", path, status, text)
            elif kind == "public":
                text = self.actor.stream().fetch(path) if port == "sql" else page.request("GET", path)[2]
                self.note((path,), text)
            else:
                for target in self.targets:
                    self.send_sql_route(path, target)
                self.actor.run(cases.DATA["rows"])
                self.send_sql_route(path, self.actor)
                self.actor.run(cases.REMOVAL["rows"])

    def parts(self):
        return self.send_kafka, self.send_http, self.send_commands

    def check(self):
        assert not self.problems, f"{len(self.problems)} problems:\n" + "\n".join(
            f"{problem!r:.700}" for problem in self.problems[:80])


@functools.cache
def without_neighbours():
    with Cluster(1, SETTINGS).with_kafka().with_sql() as c:
        probe = Probe(c.node(1), c.node(1))
        for send in probe.parts():
            probe.renew_actor()
            send()
    return probe


def check_isolation(node, owner, root_leader):
    probe = Probe(node, owner)
    probe.renew_actor()
    probe.add_neighbours(root_leader)
    for send in probe.parts():
        with probe.changing_nothing(send.__name__):
            probe.renew_actor()
            send()
    probe.problems += [("disturbed", *event) for target in probe.targets for event in target.disturbed()]
    expected = without_neighbours().replies
    assert probe.replies.keys() == expected.keys()
    for case, (alone,) in expected.items():
        for reply in probe.replies[case]:
            probe.require(reply == alone, "differs", *case, reply, alone)
    probe.check()


def test_one_shard_through_a_follower():
    with Cluster(2, SETTINGS).with_kafka().with_sql() as c:
        leader = c.prevent_elections().leader()
        check_isolation(c.followers()[0], leader, leader)
        c.same_digest()


def test_two_shards_through_the_other_shard():
    with Sharded(2, 1, SETTINGS).with_kafka().with_sql() as c:
        check_isolation(c.node(1), c.node(2), c.node(1))


def test_each_check_fails_for_a_user_of_the_root():
    with Cluster(1, SETTINGS).with_kafka().with_sql() as c:
        node = c.node(1)
        probe = Probe(node, node)
        node.call("ACL", "SETUSER", ACTOR, "on", f">{PASSWORD}", "~*", "&*", "+@all")
        probe.add_neighbours(node)
        root, lines = probe.targets[1], dict(cases.command_cases())
        changes = {"incr": "hf_commands", "sadd": "script", "xack": "MULTI", "script|flush": "direct",
                   "function|delete": "direct", "hf.session|close": "direct", "hf.lease|revoke": "direct",
                   "hf.group|reset": "direct", "hf.topic|trim": "direct", "config|set": "direct"}
        reads = ["get", "scan", "fcall", "pubsub|channels", "client|list", "hf.once", "hf.fetch", "sql.query"]
        for name in [*reads, "publish", "client|unblock", *changes]:
            probe.removal = []
            with probe.changing_nothing(name) if name in changes else contextlib.nullcontext():
                probe.send_command(name, lines[name], root, changes.get(name, "direct"))
        probe.send_refused("acl|users", 2)
        probe.problems += [("disturbed", *event) for event in root.disturbed()]
        with probe.changing_nothing("HTTP"):
            probe.send_sql_route("/v1/execute", root)
        with probe.changing_nothing("Kafka"):
            probe.send_apis(root, node, cases.refused_kafka_cases(root)[:1])
    missing = {*(("revealed", name) for name in (*reads, "/v1/execute", "Fetch", "Metadata", "DescribeGroups")),
               *(("changed", name) for name in (*changes, "HTTP", "Kafka")), ("allowed", "acl|users"),
               ("allowed", "DescribeAcls"), ("heard", "PSUBSCRIBE *"), ("disturbed", "SUBSCRIBE channel"),
               ("disturbed", "BLPOP queue 0")} - {problem[:2] for problem in probe.problems}
    assert not missing, missing


if __name__ == "__main__":
    run_tests([value for name, value in list(globals().items()) if name.startswith("test_")])
