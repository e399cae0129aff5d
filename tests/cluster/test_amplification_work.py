#!/usr/bin/env python3
"""The instructions of a tenant's request grow no faster than its counted work, and no request ends a node (I8).

Each command, Kafka API and HTTP route has templates (growing_requests.py), which are sent in each shape of the data and
the arguments (growing_data.py). docs/internals/testing.md describes the method.

The node runs under tests/perf/counter_tool.c, which counts like Callgrind at seven times its speed. The count
includes the loop thread. It omits the threads of SQL, which have a time limit, and those that write the database.
All data is in the cache.

The steps of a request are the increase of work_steps_total, plus an allowance for the values in the request and the
reply, and for the data that it removes. A request with more than INSTRUCTIONS_PER_STEP_USUAL runs again at four
times the size. It fails if it then exceeds INSTRUCTIONS_PER_STEP_MAX or GROWTH_MAX. No limit can end a Kafka write,
so its steps must not grow with the product of its size and that of the data.

Run: HOLDFASTD=build-counted/holdfastd [SEED=7] [NAMES="lrem Fetch /dump"] [PROFILES=DIR] \\
     tests/cluster/test_amplification_work.py every_request_counts"""
import contextlib
import dataclasses
import functools
import itertools
import json
import os
import pathlib
import random
import re
import selectors
import sys
from http.client import HTTPConnection

import growing_requests as requests
import large_requests
import tenants
from growing_data import BROKER_KINDS, PASSWORD, SHAPES, TENANT, TYPES, Shape, Tenant, create_tenant, size_of
from growing_requests import Template, commands_of, filled
from harness import HOLDFASTD, PATIENCE, SUITE, Cluster, Conn, ReplyError, run_tests, wait_for
from isolation_cases import AFTER_USE, KAFKA_NOT_ZERO
from isolation_residents import API_KEYS, golden_rows
from kafka_wire import LAYOUTS, Kafka, fields_in
from large_requests import FORMS, TABLES
from replies import pipeline

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "perf"))
from counted_node import CountedNode  # noqa: E402
from lockstep import Count  # noqa: E402

SEED = int(os.environ.get("SEED", "1"))
NAMES = os.environ.get("NAMES", "").split()
PROFILES = os.environ.get("PROFILES")
SMALL, LARGE = 1024, 4096  # the scales of the shapes
SHAPES_OF_ALL = ("many elements", "repeated arguments")  # the others need the usual kind, or the first options
VARIANTS_MAX = 3  # of the options of one command

# A request may execute this many instructions for each step that it counts or is allowed.
INSTRUCTIONS_PER_STEP_MAX = 400
# Above this number, they must also not grow by more than GROWTH_MAX from SMALL to LARGE. Uncounted work grows by 4.
INSTRUCTIONS_PER_STEP_USUAL, GROWTH_MAX = 80, 1.6
# The allowance, in steps, for receiving and logging a request, and for sending its reply.
STEPS_PER_REQUEST, STEPS_PER_VALUE, BYTES_PER_STEP = 2500, 12, 16
STEPS_PER_DELETED_KEY = 100

OPTIONS = ["--commit-interval", "60000", "--topic-group-session-timeout-ms", "1800000"]
NESTED = [form for form in FORMS if form not in ("alone", "pipelined")]
CROWD, CONNECTIONS = "from many connections", 4
END = b"the end"
# For CI: a shape of each name, and a part of the text of its case.
SAMPLE = {
    "lrem": ("many elements", ""), "sdiffstore": ("many arguments", ""), "keys": ("long patterns", "on keys"),
    "sort": ("long elements", ""), "zadd": ("long names", ""), "restore": ("many elements", "packed dump"),
    "xackdel": ("repeated arguments", "with groups"), "mset": ("many commands", ""), "eval": ("many elements", "2^52"),
    "OffsetCommit": ("repeated arguments", "on partitions"), "/v3/pipeline": ("many elements", "hf_commands"),
    "ConsumerGroupHeartbeat": ("long patterns", "on partitions"),
}
MEMORY_CAP, FLOOD_CONNECTIONS = 512 << 20, 300
HEAVY = Shape(elements=256, element_bytes=1000000, arguments=1024, is_repeated=True, commands=1024)


@dataclasses.dataclass(frozen=True)
class Case:
    template: Template
    shape: str
    form: str

    def __str__(self):
        return f"{self.template}; {self.shape}; {self.form}"


# ---- the three protocols. A request is prepared first, so that only its own work is counted.

class RedisRequest:
    byte_weight = 1

    def __init__(self, tenant, template, shape, form):
        self.commands = commands_of(template, tenant, shape)
        if form == "in a script":
            self.commands = [("EVAL", f"for i = 1, {shape.commands} do redis.pcall(unpack(ARGV)) end", 0,
                              *self.commands[0])]
        elif form == "from a trigger":
            self.commands = FORMS[form]([[str(word) for word in self.commands[0]]] * shape.commands)
        elif form in NESTED:
            self.commands = FORMS[form](self.commands * shape.commands)
        self.conn = tenant.redis()
        self.sent = [json.loads(words[2]) if form == "from a trigger" else words for words in self.commands]

    def send(self):
        last = ("QUIT",) if str(self.commands[0][0]).upper() == "RESET" else ("ECHO", END)  # RESET ends the login
        self.conn.raw(b"".join(Conn.encode(*words) for words in (*self.commands, last)))

    def receive(self):
        replies = []
        with contextlib.suppress(ConnectionError):  # QUIT
            replies += iter(self.conn.read, END)
        return replies

    @staticmethod
    def has_failed(replies):
        return any(isinstance(reply, ReplyError) for reply in replies)


class KafkaRequest:
    byte_weight = 1

    def __init__(self, tenant, template, shape, _form):
        self.name, (self.version, *self.sent) = template.name, filled(template.parts, tenant, shape)
        _, self.layout, self.response_layout = LAYOUTS[API_KEYS[self.name], self.version]
        self.conn = tenant.kafka()

    def send(self):
        self.conn.send(API_KEYS[self.name], self.version, self.layout, self.sent)

    def receive(self):
        return self.conn.receive(self.response_layout)

    def has_failed(self, response):
        return self.name not in {*KAFKA_NOT_ZERO, "CreateTopics", "DescribeTransactions"} and any(
            value for letter, value in fields_in(self.response_layout, response) if letter == "h")


class HttpRequest:
    byte_weight = 4  # text is escaped byte by byte

    def __init__(self, tenant, template, shape, _form):
        self.path, (self.sent,) = template.name, filled(template.parts, tenant, shape)
        self.conn = tenant.node.http(template.protocol)

    def send(self):
        self.conn.request("POST" if self.sent else "GET", self.path, self.sent and json.dumps(self.sent).encode(),
                          {"Authorization": f"Bearer {TENANT}:{PASSWORD}"})

    def receive(self):
        response = self.conn.getresponse()
        return [response.status, *response.read().replace(b'"', b" ").split()]

    @staticmethod
    def has_failed(response):
        return response[0] >= 400


def prepare(tenant, template, shape, form="alone"):
    return {"redis": RedisRequest, "kafka": KafkaRequest}.get(template.protocol, HttpRequest)(tenant, template, shape,
                                                                                              form)


# ---- counting

@dataclasses.dataclass
class Cost:
    instructions: int
    steps: int
    size: int  # the allowance for the values of the requests and the replies
    n_requests: int
    is_write: bool
    has_failed: bool
    reply: str
    reply_bytes: int

    def ratio(self):
        return self.instructions / (self.steps + self.size + STEPS_PER_REQUEST * self.n_requests)

    def __str__(self):
        return f"{self.instructions:,} instructions for {self.steps:,} steps and a size of {self.size:,}"


class Counter:
    """A node, and a tenant that is replaced when a request has changed it or needs other data."""

    def __init__(self, is_counted):
        self.node = SUITE.enter_context(CountedNode(HOLDFASTD, OPTIONS, is_counted, bool(PROFILES)))
        self.admin, self.has_trigger = self.node.redis(), False
        self.tenant = self.kind = self.data = None
        self.admin.call("HELLO", 3)
        create_tenant(self.admin, "MAX-STEPS", 5000000)

    def info(self):
        text, row = pipeline(self.admin, ("INFO", "stats", "raft"), ("HF.TENANT", "INFO", TENANT))
        return {"size": row[b"bytes"], **dict(line.split(":", 1) for line in text.decode().split() if ":" in line)}

    def provide(self, kind, shape, has_trigger):
        if self.data != (kind, shape.data()):
            if {self.kind, kind} <= TYPES.keys():
                self.tenant.refill(kind, shape)
            else:
                if self.tenant:
                    self.tenant.close()
                self.tenant, self.has_trigger = Tenant(self.node, kind, shape), False
            # The leader scans new topics within a second, and those steps must not be attributed to a request.
            for _ in range(2 * (kind in BROKER_KINDS)):
                self.node.finish_period(1_000_000)
            self.kind, self.data = kind, (kind, shape.data())
        if has_trigger and not self.has_trigger:
            self.has_trigger = self.tenant.run(("SQL.EXEC", statement) for statement in TABLES[-2:])

    def cost(self, template, shape, form="alone"):
        self.provide(template.kind, template.sized(shape), form == "from a trigger")
        sent = [prepare(self.tenant, template, shape, form) for _ in range(CONNECTIONS if form == CROWD else 1)]
        self.node.finish_work()
        before = self.info()
        with self.node.counting() as counts:
            for request in sent:
                request.send()
            replies = [request.receive() for request in sent]
            self.node.run_turns()  # for the listeners
        after = self.info()
        for request in sent:
            request.conn.close()
        has_changed = after["raft_digest"] != before["raft_digest"] and template.name not in requests.KEEPING
        if has_changed or template.name.startswith(("client|kill", "sql.pages")):
            self.data = None
        n_values, n_bytes = size_of([replies, [request.sent for request in sent]])
        growth = after["size"] - before["size"]  # the log has the pages that SQL has written
        n_bytes = n_bytes * sent[0].byte_weight + (abs(growth) if template.kind == "tables" else max(0, -growth))
        size = STEPS_PER_VALUE * n_values + n_bytes // BYTES_PER_STEP
        size += STEPS_PER_DELETED_KEY * shape.elements * (template.name in requests.DELETING_LATER)
        n_fixed = 1 + shape.commands * (form in NESTED) * (template.name not in data_commands())
        count = counts.get("leader", Count(0, 0, b""))
        if PROFILES and count.profile:
            pathlib.Path(PROFILES).mkdir(exist_ok=True)
            pathlib.Path(PROFILES, str(count.instructions)).write_bytes(count.profile)
        return Cost(count.instructions, int(after["work_steps_total"]) - int(before["work_steps_total"]),
                    size, len(sent) * n_fixed, before["raft_applied_index"] != after["raft_applied_index"],
                    sent[0].has_failed(replies[0]), f"{replies[0]!r:.100}", size_of(replies)[1])

    def problem(self, case):
        small = self.cost(case.template, SHAPES[case.shape](SMALL), case.form)
        if "VERBOSE" in os.environ:
            print(f"       {case}: {small.ratio():.0f}; {small}; {small.reply:.60}", flush=True)
        if case.template.protocol == "kafka" and case.shape == "repeated arguments" and small.is_write:
            tiny = self.cost(case.template, SHAPES[case.shape](SMALL // 4), case.form)
            if small.steps > 4 * GROWTH_MAX * tiny.steps:
                return f"no limit ends this write, and its steps grow from {tiny.steps:,} to {small.steps:,}"
        if small.ratio() <= INSTRUCTIONS_PER_STEP_USUAL:
            return None
        large = self.cost(case.template, SHAPES[case.shape](LARGE), case.form)
        growth = large.instructions / small.instructions / ((large.steps + large.size) / (small.steps + small.size))
        if large.ratio() <= INSTRUCTIONS_PER_STEP_MAX and growth <= GROWTH_MAX:
            return None
        return f"{large}: {large.ratio():.0f} for each step, and a growth of {growth:.1f}"


counter = functools.cache(lambda: Counter(is_counted=True))
sampler = functools.cache(lambda: Counter(is_counted=False))  # tries requests on a little data


# ---- the templates

@functools.cache
def grammar():
    """{name: (group, arguments)} of the commands of tenants."""
    allowed = {name for name, in golden_rows("acl/tenant.txt") if not name.endswith("|help")} - AFTER_USE
    docs = sampler().admin.call("COMMAND", "DOCS")
    rows = [row for name, doc in docs.items() for row in [*doc.get(b"subcommands", {name: doc}).items()]]
    return {name.decode(): (doc[b"group"].decode(), doc.get(b"arguments", []))
            for name, doc in [*rows, (b"command", docs[b"command"])] if name.decode() in allowed}


@functools.cache
def data_commands():
    return large_requests.data_commands(sampler().admin)


def words_of(part):
    return {word for each in part for word in words_of(each)} if isinstance(part, (list, tuple)) else {part}


def command_templates(name, variants_max):
    """Those that succeed on a little data. It prefers the most work, and then options that the others lack."""
    group, arguments = grammar()[name]
    kinds, written = requests.kinds_of(name, group), requests.written().get(name)
    valid = []
    for parts in written or requests.drawn(name, group, arguments, SEED):
        if len(valid) == 3 * variants_max - 2 and not written:
            break
        for kind in kinds[:2]:
            cost = sampler().cost(Template("redis", name, kind, parts), Shape(16, arguments=1 if written else 2))
            if not cost.has_failed:
                valid.append((cost.steps + cost.size, parts))
                break
        assert not (written and cost.has_failed), f"{name} {parts}: {cost.reply}"
    assert valid, f"growing_requests.py has no valid arguments for {name}, and no exemption: {cost.reply}"
    chosen, seen = [], set()
    while valid and (written or len(chosen) < variants_max):
        best = max(valid, key=lambda each: (each[0] * (10 + len(words_of(each[1]) - seen))))
        chosen.append(best[1])
        seen |= words_of(best[1])
        valid = [each for each in valid if each is not best and (written or words_of(each[1]) - seen)]
    return [Template("redis", name, kind, parts) for parts in chosen for kind in kinds]


def checked(templates):
    cost = sampler().cost(templates[0], Shape())
    assert not cost.has_failed, f"{templates[0]}: {cost.reply}"
    return templates


def api_templates(name, _variants_max):
    found = [template for api, *request in requests.KAFKA if api == name
             for template in checked([Template("kafka", name, kind, parts)
                                      for parts in requests.each_list(tuple(request))
                                      for kind in requests.broker_kinds_of(name)])]
    assert found, f"growing_requests.py has no request for {name}, and no exemption"
    return found


def route_templates(port, access, name, _variants_max):
    if access == "public":
        return checked([Template(port, name, kind, (None,)) for kind in ("tables", "topics", "groups", "watchers")])
    assert name in requests.ROUTES, f"growing_requests.py has no request for {name}"
    return [checked([Template(port, name, "tables", (body,))])[0] for body in requests.ROUTES[name]]


def sources():
    """[(name, the function that returns its templates)] of everything that a tenant can send."""
    commands = [(name, command_templates) for name in grammar()]
    apis = [(name, api_templates) for name, _, is_allowed in golden_rows("kafka/tenant.txt") if is_allowed == "yes"]
    routes = [(path, functools.partial(route_templates, port, access))
              for port, path, access in golden_rows("acl/routes.txt") if access != "operator"]
    exempt = {*requests.EXEMPT, *requests.KAFKA_EXEMPT}
    unknown = {*exempt, *requests.written(), *NAMES} - {name for name, _ in commands + apis + routes}
    assert not unknown, unknown
    return [(name, source) for name, source in commands + apis + routes
            if name not in exempt and name in (NAMES or [name])]


def forms_of(template):
    """Those in which it is allowed."""
    nested = NESTED if template.can_nest() else []
    if nested and "noscript" in sampler().admin.call("COMMAND", "INFO", template.name)[0][2]:
        nested = [form for form in nested if form != "in a script"]
    nested = [form for form in nested if not sampler().cost(template, Shape(elements=16), form).has_failed]
    return ["alone", *nested, CROWD]


def cases_of(templates):
    """Each template in each shape. The forms take turns, and each is used at least once."""
    templates = [each for each in templates if not any(re.search(text, str(each)) for text in requests.BOUNDED)]
    forms = forms_of(templates[0])
    pairs, seen = [], set()
    for template, (name, shape) in itertools.product(templates, ((name, at(SMALL)) for name, at in SHAPES.items())):
        is_usual = template.kind == templates[0].kind or (template.parts == templates[0].parts and not shape.name_bytes)
        words = str(template.parts) if shape.arguments > 1 else re.sub(r"[][(),]", "", str(template.parts))
        if template.fits(shape) and (is_usual or name in SHAPES_OF_ALL) and (template.kind, words, name) not in seen:
            seen.add((template.kind, words, name))
            pairs += [(template, name)] * (name != "many commands")
    random.Random(f"{SEED} {templates[0].name}").shuffle(pairs)
    for i in range(max(len(pairs), len(forms))):
        template, shape = pairs[i % len(pairs)]
        yield Case(template, shape, forms[i] if i < len(forms) else forms[i % (len(forms) - 1)])
    if nested := [form for form in forms if form in NESTED]:
        yield Case(templates[0], "many commands", nested[len(pairs) % len(nested)])


def check(cases):
    cases = sorted(cases, key=lambda case: (case.template.kind, case.template.sized(SHAPES[case.shape](SMALL)).data()))
    problems = []
    for case in cases:
        if problem := counter().problem(case):
            problems.append(case.template.name)
            print(f"     {case}: {problem}", flush=True)
    assert cases and not problems, f"{len(problems)} of {len(cases)} cases with SEED={SEED}: {sorted(set(problems))}"


# ---- a node with little memory

class CappedNode(contextlib.ExitStack):
    """An ordinary node, which ends if it allocates more than MEMORY_CAP."""

    def __init__(self):
        super().__init__()
        c = Cluster(1, OPTIONS[2:]).with_kafka().with_sql()
        self.node, command = c.node(1), c.node(1).command()
        self.node.command = lambda: ["prlimit", "--core=0", f"--data={MEMORY_CAP}", *command]
        self.enter_context(c)
        with contextlib.closing(self.redis()) as admin:
            create_tenant(admin)
        tenants.create(self.node, "quiet")
        self.quiet = tenants.login(self.node, "quiet")

    def redis(self):
        return self.node.conn(4 * PATIENCE)

    def kafka(self):
        return Kafka(self.node.kafka_port)

    def http(self, port):
        return HTTPConnection("127.0.0.1", self.node.sql_port if port == "sql" else self.node.http_port, PATIENCE)

    def flood(self, template, form, shape=HEAVY):
        """No client reads its reply. They leave when all have one, or when the node may be waiting for that."""
        shape = shape if form == "alone" else dataclasses.replace(shape, arguments=1)
        with Tenant(self, template.kind, shape) as tenant, selectors.DefaultSelector() as waiting:
            tenant.run(("SQL.EXEC", statement) for statement in TABLES[-2:] if form == "from a trigger")
            sent = [prepare(tenant, template, shape, form) for _ in range(FLOOD_CONNECTIONS if form == CROWD else 1)]
            for request in sent:
                tenant.keep(request.conn)
                with contextlib.suppress(ConnectionError):
                    request.send()
                    waiting.register(request.conn.sock, selectors.EVENT_READ, request)
            served = []

            def are_served():
                ready = [key.data for key, _ in waiting.select(0.1)]
                for request in ready:
                    waiting.unregister(request.conn.sock)
                served.extend(ready)
                while served and not ready:
                    served.pop().conn.close()
                return not waiting.get_map()
            wait_for("the replies", are_served, 4 * PATIENCE, every=0)
            assert pipeline(self.quiet, ("SET", "k", form), ("GET", "k")) == ["OK", form.encode()]


def heaviest(templates):
    shape = Shape(element_bytes=4096, arguments=8, is_repeated=True)
    costs = {sampler().cost(template, shape).reply_bytes: template for template in reversed(templates)}
    return costs[max(costs)]


def check_memory(chosen):
    forms = itertools.cycle(NESTED)
    templates = (heaviest(source(name, VARIANTS_MAX)) for name, source in chosen)
    cases = ((each, form) for each in templates for form in ["alone", CROWD] + [next(forms)] * each.can_nest())
    problems, case = [], next(cases)
    while case:
        try:
            with CappedNode() as node:
                while case:
                    node.flood(*case)
                    if "VERBOSE" in os.environ:
                        print(f"       {case[0]}; {case[1]}: {node.node.rss(is_peak=True) >> 20} MB", flush=True)
                    case = next(cases, None)
        except (OSError, AssertionError, ReplyError) as e:
            problems.append(f"{case[0]}; {case[1]}: {e!r}" if case else repr(e))
            print(f"     {problems[-1]}", flush=True)
            case = next(cases, None)
    assert not problems, problems


def test_every_request_has_a_case():
    for name, source in sources():
        source(name, 1)


def test_some_requests_count_their_work():
    rng = random.Random(SEED)
    found = {name: list(cases_of(source(name, VARIANTS_MAX))) for name, source in sources() if name in SAMPLE}
    check(case for name, (shape, text) in SAMPLE.items()
          for case in [rng.choice([each for each in found[name] if each.shape == shape and text in str(each)])])


def test_some_requests_leave_the_node_alive():
    check_memory((name, source) for name, source in sources() if name in ("mget", "sinter", "Fetch"))


def test_every_request_counts_its_work():
    check(case for name, source in sources() for case in cases_of(source(name, VARIANTS_MAX)))


def test_every_request_leaves_the_node_alive():
    check_memory(sources())


def test_a_repeated_partition_leaves_the_node_alive():
    """The lists of its producers would take a gigabyte."""
    with CappedNode() as node:
        node.flood(Template("kafka", "DescribeProducers", "producers", (0, (("t0", [0]),))), "alone",
                   Shape(elements=1000, arguments=200000))


if __name__ == "__main__":
    run_tests([test for name, test in list(globals().items()) if name.startswith("test_")], [HOLDFASTD])
