#!/usr/bin/env python3
"""The client configurations of the manual, as printed, continue after their node has gone silent. Only addresses and
the tutorial's tenant are replaced. All clients run at once against one fault, in a new network namespace.
Run: HOLDFASTD=build/holdfastd tests/clients/test_silent.py [part of a test's name ...]
HF_TEST_CLIENTS is a regular expression that selects clients."""
import contextlib
import json
import os
import pathlib
import re
import socket
import subprocess
import sys
import tempfile
import threading
import time

HERE = pathlib.Path(__file__).resolve().parent
TOP = HERE.parents[1]
sys.path.insert(0, str(HERE.parent / "cluster"))
from harness import CLEAN, HOLDFAST, PATIENCE, Remote, ReplyError, Skip, run_tests, wait_for  # noqa: E402

PROMISED_MS = 10_000
FURTHER_SUCCESSES = 10  # a client must not merely succeed once
PORTS = (7379, 7879, 8379, 9379, 10379, 17379)  # of node 1 of `holdfast dev`
OUTGOING_PORTS = "61000-65000"  # above the default range, which the other processes use
WIRE, WIRE_SETTINGS = "02:00:00:00:00:01", ("route_localnet", "accept_local")
LOCAL_ROUTES_LAST = "rule add pref 100 lookup local", "rule del pref 0"
PYTHON = "/usr/bin/python3"
USE, DETAILS = "use/clients.md", "details/clients.md"
# These show only how to connect, so they must refer to the configurations that are tested here.
PAGES_WITH_ONE_ADDRESS = ("../README.md", "use/messages.md", "use/sql.md", "use/sql-drivers.md", "use/testing.md")
CONNECTS = (r"\bRedis(\.Cluster|Cluster)?\(|from_url\(|Sentinel\(|create(Client|Cluster)\(|\bKafka\(|"
            r"\b(Consumer|Producer)\(|bootstrap\.servers[\"=]|ConnectionMultiplexer|ClientOptions\.builder")

# A client prints the time at which each successful request began, or at which each received message was sent.
# Requests do not wait for each other, as in a server, because each one can restart a library's timer.
JS_WRITER = """setInterval(async () => {
  const began = Date.now();
  try { await %s; console.log(began); } catch (error) { console.error(Date.now(), error.message); }
}, 200);"""
JS_SERIAL_WRITER = "for (;;) { const began = Date.now(); await %s; console.log(began); await setTimeout(200); }"
PY_WRITER = """
import sys, time
while True:
    began = int(time.time() * 1000)
    try:
        %s
        print(began)
    except Exception as error:
        print(int(time.time() * 1000), repr(error), file=sys.stderr)
        %s
    time.sleep(0.2)
"""
JS_SET, PY_SET = JS_WRITER % "client.set('k', 'v')", PY_WRITER % ("client.set('k', 'v')", "")
IOREDIS_SUBSCRIBER = "client.on('message', (_, sent) => console.log(sent)); await client.subscribe('ticks');"
NODE_REDIS_SUBSCRIBER = "await client.subscribe('ticks', (sent) => console.log(sent));"
# In cluster mode, a subscriber uses a random node. A message counts when it has reached each of several.
SUBSCRIBERS = """const COUNT = 4, counts = {}, print = console.log;
console.log = (sent) => (counts[sent] = (counts[sent] ?? 0) + 1) === COUNT && print(sent);
for (let i = 0; i < COUNT; i++) { %s %s }"""
DJANGO = f"""import os, sys
sys.path.insert(0, "{TOP}/examples/django")
os.environ.update(DJANGO_SETTINGS_MODULE="shop.settings")
import django.core.management
django.setup()
django.core.management.call_command("migrate", verbosity=0)
from shop import orders"""
SQL_WRITER = JS_WRITER % "client.batch(['INSERT INTO writes VALUES (1)'], 'write')"
RDKAFKA_PRODUCER = """
import confluent_kafka, time
producer = confluent_kafka.Producer({**settings, "enable.idempotence": True})
while True:
    producer.produce("written", str(int(time.time() * 1000)), on_delivery=lambda e, m: e or print(int(m.value())))
    time.sleep(0.2)
    producer.poll(0)
"""
RDKAFKA_CONSUMER = """
import confluent_kafka
consumer = confluent_kafka.Consumer({**settings, "group.id": "debian"})
consumer.subscribe(["orders"])
while True:
    if (event := consumer.poll(1)) is not None and not event.error():
        print(int(event.value()))
"""


def now_ms():
    return int(time.time() * 1000)


def blocks(page):
    found = re.findall(r"(?ms)^```(\w+)\n(.*?)^```", (TOP / "docs" / page).read_text())
    return [block for language, block in found if language != "console"]


def printed(page, text):
    """The one block of the page that contains the text, with the addresses of `holdfast dev`."""
    block, = [block for block in blocks(page) if text in block]
    # These nodes differ in their ports instead of their hosts, also for HAProxy's checks.
    block = re.sub(r"(?m)^ *server n(\d) .*", lambda m: f"{m[0]} port {8378 + int(m[1])}", block)
    return re.sub(r"10\.0\.0\.(\d)(\D+)(\d+)", lambda m: f"127.0.0.1{m[2]}{int(m[3]) + int(m[1]) - 1}", block)


def programs():
    """By the name of its file, the source of each client."""
    ioredis, node_redis = printed(USE, "new Redis("), printed(USE, "createSentinel(")
    node_redis = re.search(r"const nodes.*\n", ioredis)[0] + node_redis
    redis_py = printed(USE, "Sentinel(nodes, socket")
    rdkafka, sql = printed(USE, "bootstrap.servers"), printed(USE, "@libsql/client")
    py_subscriber = printed(USE, "def messages") + "for sent in messages('ticks'): print(int(sent))"
    py_tenant = redis_py + printed(USE, "sentinel_kwargs")
    py_cluster = printed(DETAILS, "RedisCluster(")
    io_cluster = "const Redis = require('ioredis');" + printed(DETAILS, "Redis.Cluster(")
    node_cluster = "const { createCluster } = require('redis');" + printed(DETAILS, "createCluster(")
    balanced = "const client = new (require('ioredis'))(6379, '127.0.0.1');"
    return {
        "ioredis.cjs": ioredis + JS_SET,
        "ioredis_subscriber.cjs": ioredis + IOREDIS_SUBSCRIBER,
        "ioredis_cluster.cjs": io_cluster + JS_SET,
        "ioredis_cluster_subscriber.cjs": SUBSCRIBERS % (io_cluster, IOREDIS_SUBSCRIBER),
        "node_redis.cjs": node_redis + JS_SET,
        "node_redis_subscriber.cjs": node_redis + NODE_REDIS_SUBSCRIBER,
        "node_redis_cluster.cjs": node_cluster + JS_SET,
        "redis_py.py": redis_py + PY_SET,
        "redis_py_subscriber.py": redis_py + py_subscriber,
        "redis_py_tenant.py": py_tenant + PY_SET,
        "redis_py_cluster.py": "import contextlib\n" + py_cluster + PY_WRITER % (
            "client.set('k', 'v')", f"with contextlib.suppress(Exception): exec({py_cluster!r})"),
        "haproxy_redis.cjs": balanced + JS_SET,
        "haproxy_subscriber.cjs": balanced + IOREDIS_SUBSCRIBER,
        "haproxy_sql.cjs": "const client = require('@libsql/client').createClient({ url: 'http://127.0.0.1:8080' });" +
                           SQL_WRITER,
        "libsql.cjs": sql + SQL_WRITER,
        "example_send.mjs": f"import {{ send }} from '{TOP}/examples/orm/send.js';" +
                            JS_WRITER % "send({ topic: 'written', messages: [{ value: 'v' }] })",
        "rdkafka_producer.py": rdkafka + RDKAFKA_PRODUCER,
        "rdkafka_consumer.py": rdkafka + RDKAFKA_CONSUMER,
        "newest_rdkafka_producer.py": rdkafka + RDKAFKA_PRODUCER,
        "newest_rdkafka_consumer.py": rdkafka + RDKAFKA_CONSUMER.replace("debian", "newest"),
        "tutorial_order.py": "from db import transact" + PY_WRITER % ("transact(['INCR', 'n'])", ""),
        "tutorial_order.mjs": "import { setTimeout } from 'node:timers/promises';"
                              "import { transact } from './db.mjs';" +
                              JS_SERIAL_WRITER % "transact(['INCR', 'n'])",
        "tutorial_ship.py": printed("tutorial.md", "# shop/ship.py"),
        "tutorial_ship.mjs": printed("tutorial.md", "// shop/ship.mjs").replace("'shop'", "'shopjs'"),
        "example_ship.mjs": f"import '{TOP}/examples/orm/ship.js';",
        "example_django.py": DJANGO + PY_WRITER % ("orders.place(str(began), 1), orders.totals()", ""),
        "example_common.cjs": f"const client = new (require('{TOP}/examples/common/cluster.js').Cluster)();" +
                              JS_WRITER % "client.untilDone((node) => node.set('k', 'v'))",
        "example_common.py": (TOP / "examples/common/cluster.py").read_text() + "client = Cluster()" +
                             PY_WRITER % ("client.call('SET', 'k', 'v')", ""),
    }


def other_files():
    return {"db.py": printed("tutorial.md", "# shop/db.py"),
            "db.mjs": printed("tutorial.md", "// shop/db.mjs").replace("//shop:", "//shopjs:"),
            "haproxy.cfg": printed(USE, "httpchk")}


class Client:
    def __init__(self, stack, path, source):
        self.name, self.errors, self.successes = path.name, path.with_name(path.name + ".log"), []
        path.write_text(f"(async () => {{\n{source}\n}})();" if path.suffix == ".cjs" else source)
        python = os.environ["KAFKA_PYTHON"] if self.name.startswith("newest") else PYTHON
        env = {**CLEAN, "PYTHONUNBUFFERED": "1", "NODE_PATH": f"{TOP}/examples/orm/node_modules"}
        words = [python if path.suffix == ".py" else "node", path]
        if "django" in self.name:
            words = [HOLDFAST, "exec", "--links", "", "--", *words]
            env.update(HOLDFAST_SERVER=",".join(f"127.0.0.1:{PORTS[0] + i}" for i in range(3)),
                       HOLDFAST_USER="acme", HOLDFAST_PASSWORD="secret", PYTHONDONTWRITEBYTECODE="1")
        self.process = start(stack, words, env=env, text=True, stdout=subprocess.PIPE,
                             stderr=stack.enter_context(self.errors.open("a")))
        threading.Thread(target=self.read, daemon=True).start()

    def read(self):
        with contextlib.suppress(ValueError), self.errors.open("a") as log:  # the pipe is closed at the end
            for line in self.process.stdout:
                if found := re.fullmatch(r"(?:shipped )?(\d+)\n", line):
                    self.succeed(int(found[1]))
                else:
                    print(line, end="", file=log, flush=True)

    def succeed(self, began):
        self.successes.append((began, now_ms()))

    def ends_since(self, ms):
        return [ended for began, ended in self.successes if began > ms]

    def has_continued(self, ms):
        ends = self.ends_since(ms)
        return bool(ends) and len(self.ends_since(ends[0])) >= FURTHER_SUCCESSES

    def describe(self):
        if self.process.poll() is None:
            ran, waited = pathlib.Path(f"/proc/{self.process.pid}/schedstat").read_text().split()[:2]
            state = f"ran {int(ran) / 1e9:.1f} s, waited {int(waited) / 1e9:.1f} s for a processor"
        else:
            state = f"exit status {self.process.returncode}"
        return f"{self.name} ({state}): {self.errors.read_text()[-1500:]}"


def start(stack, words, **options):
    process = subprocess.Popen(words, stdin=subprocess.DEVNULL, **options)
    stack.callback(process.wait)
    stack.callback(process.kill)
    return process


def ip(*lines, within=()):
    subprocess.run([*within, "ip", "-batch", "-"], input="\n".join(lines), text=True, check=True)


def add_machine(stack, number):
    """A further network namespace for one node, whose address is also 127.0.0.1. Packets for the node's ports, and for
    those of its outgoing connections, cross a link. Returns the words that run a program there."""
    holder = start(stack, ["unshare", "--net", "sh", "-c", "echo; exec sleep infinity"], stdout=subprocess.PIPE)
    holder.stdout.readline()
    machine = ["nsenter", f"--net=/proc/{holder.pid}/ns/net"]
    ports = [*(port + number - 1 for port in PORTS), OUTGOING_PORTS]
    ip(f"link add wire address {WIRE} type veth peer name wire address {WIRE} netns {holder.pid}")
    stack.callback(ip, "link del wire")
    for within in (), machine:
        # With an address of IPv6 on the link, getaddrinfo would refuse those of IPv4.
        ip("link set lo up", "link set wire addrgenmode none", "link set wire up arp off",
           "route add 127.0.0.1 dev wire src 127.0.0.1 table 9", within=within)
        subprocess.run([*within, "tee", *(f"/proc/sys/net/ipv4/conf/wire/{name}" for name in WIRE_SETTINGS)],
                       input=b"1", stdout=subprocess.DEVNULL, check=True)
    subprocess.run([*machine, "tee", "/proc/sys/net/ipv4/ip_local_port_range"], text=True, check=True,
                   input=OUTGOING_PORTS.replace("-", " "), stdout=subprocess.DEVNULL)
    ip(*(f"rule add pref 8 dport {port} lookup local" for port in ports), "rule add pref 9 iif lo lookup 9",
       *LOCAL_ROUTES_LAST, within=machine)
    rules = [f"pref 9 iif lo dport {port} lookup 9" for port in ports]
    ip(*(f"rule add {rule}" for rule in rules))
    stack.callback(ip, *(f"rule del {rule}" for rule in rules))
    return machine


def drop_packets(stack, machine):
    """Each end of the link discards the frames for another address, and the sender gets no error."""
    ip("link set wire address 02:00:00:00:00:02", within=machine)
    stack.callback(ip, f"link set wire address {WIRE}", within=machine)


def is_dropped(number):
    try:
        socket.create_connection(("127.0.0.1", PORTS[0] + number - 1), timeout=1).close()
        return False
    except TimeoutError:
        return True


def feed(stack, node, clients):
    """Sends messages and events through a node that stays up, and watches what the tutorial's consumers ship."""
    root, shops, is_over = node.conn(), {}, threading.Event()
    for name, tenant in ("tutorial_ship.py", "shop"), ("tutorial_ship.mjs", "shopjs"):
        shops[name] = shop = node.conn()
        shop.call("AUTH", tenant, "secret")
        shop.call("HF.TOPIC", "CREATE", "placed")
        shop.call("SQL.EXEC", "CREATE TABLE orders(id INTEGER PRIMARY KEY, status)")

    def run():
        while not is_over.wait(0.2):
            with contextlib.suppress(ReplyError):  # during the election
                sent = now_ms()
                root.call("PUBLISH", "ticks", sent)
                root.call("HF.PRODUCE", "orders", "VALUE", sent)
                for name, shop in shops.items():
                    shop.call("SQL.EXEC", "INSERT INTO orders VALUES (?, 'new')", sent)
                    shop.call("HF.PRODUCE", "placed", "KEY", sent, "VALUE", "book")
                    (last,), = shop.call("SQL.QUERY", "SELECT max(id) FROM orders WHERE status = 'shipped'")[3]
                    if last and name in clients and not clients[name].ends_since(last - 1):
                        clients[name].succeed(last)
    thread = threading.Thread(target=run)
    thread.start()
    stack.callback(thread.join)
    stack.callback(is_over.set)


def survive(leader, silent, drops):
    if "KAFKA_PYTHON" not in os.environ:
        raise Skip("KAFKA_PYTHON does not name a Python with the newest confluent-kafka")
    with contextlib.ExitStack() as stack:
        folder = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="holdfast-test-")))

        def holdfast(*words, within=()):
            return subprocess.run([*within, HOLDFAST, *map(str, words)], cwd=folder, env=CLEAN, check=True, text=True,
                                  stdout=subprocess.PIPE, timeout=4 * PATIENCE).stdout

        def lead():
            if json.loads(holdfast("dev", "status", "--json"))["leader"] != leader:
                holdfast("transfer", leader)

        stack.callback(holdfast, "dev", "wipe")
        holdfast("dev", "up", "--base-port", PORTS[0])
        holdfast("dev", "kill", silent)
        machine = add_machine(stack, silent)
        stack.callback(holdfast, "dev", "kill", silent)
        holdfast("dev", "start", silent, within=machine)
        holdfast("dev", "up")  # waits for all nodes
        lead()
        survivor = Remote(PORTS[0] + 1)
        for tenant in "acme", "shop", "shopjs":
            survivor.call("HF.TENANT", "CREATE", tenant, "secret")
        for topic in "orders", "written":
            survivor.call("HF.TOPIC", "CREATE", topic)
        holdfast("topic", "--tenant", "acme", "create", "orders")
        for table in "writes(n)", "shipments(id INTEGER PRIMARY KEY, item)":
            survivor.call("SQL.EXEC", f"CREATE TABLE {table}")
        (folder / "node_modules").symlink_to(HERE / "node_modules")
        for name, text in other_files().items():
            (folder / name).write_text(text)
        start(stack, ["/usr/sbin/haproxy", "-q", "-db", "-f", folder / "haproxy.cfg"])
        clients = {}
        feed(stack, survivor, clients)
        for name, source in programs().items():
            if re.search(os.environ.get("HF_TEST_CLIENTS", ""), name):
                # One at a time, because starting all at once could stall the others beyond their timeouts.
                client = clients[name] = Client(stack, folder / name, source)
                with contextlib.suppress(AssertionError):
                    wait_for(name, lambda c=client: c.successes or c.process.poll() is not None, 2 * PATIENCE)
                assert client.successes, client.describe()
        lead()

        def wait_for_all(ms):
            with contextlib.suppress(AssertionError):  # the caller names the clients
                wait_for("the clients", lambda: all(c.has_continued(ms) for c in clients.values()), every=0.2)
            return [c.describe() for c in clients.values() if not c.has_continued(ms)]

        stuck = wait_for_all(now_ms())
        assert not stuck, "before the fault:\n" + "\n".join(stuck)
        if drops:
            drop_packets(stack, machine)
        else:
            holdfast("dev", "pause", silent)
        fault = now_ms()
        assert is_dropped(silent) == drops
        if drops:  # the node itself still runs
            assert holdfast("cli", "-p", PORTS[0] + silent - 1, "PING", within=machine) == "PONG\n"
        stuck = wait_for_all(fault)
        waits = {name: c.ends_since(fault)[0] - fault for name, c in clients.items() if c.ends_since(fault)}
        print("     " + ", ".join(f"{name} {ms / 1000:.1f} s" for name, ms in waits.items()))
        stuck += [clients[name].describe() for name, ms in waits.items() if ms > PROMISED_MS]
        assert not stuck, "after the fault:\n" + "\n".join(stuck)
        assert survivor.call("SQL.QUERY", "SELECT count(*) - count(DISTINCT item) FROM shipments")[3] == [[0]]


def test_each_printed_configuration_is_run():
    sources = "".join([*programs().values(), *other_files().values()]).replace("shopjs", "shop")
    for path in [TOP / "README.md", *(TOP / "docs").rglob("*.md")]:
        page, text = os.path.relpath(path, TOP / "docs"), path.read_text()
        if page in PAGES_WITH_ONE_ADDRESS:
            assert re.search(r"\]\((docs/use/)?clients\.md", text), f"{page} does not refer to {USE}"
            continue
        for block in blocks(page):
            if page in (USE, DETAILS) or re.search(CONNECTS, block):
                assert printed(page, block) in sources, f"{page}: {block}"
            text = text.replace(block, "")
        assert not (found := re.search(CONNECTS, text)), f"{page}: no test runs {found[0]}"


def test_frozen_leader_that_is_listed_first():
    survive(leader=1, silent=1, drops=False)


def test_dropped_packets_of_the_leader():
    survive(leader=1, silent=1, drops=True)


def test_frozen_leader_that_is_listed_last():
    survive(leader=3, silent=3, drops=False)


def test_dropped_packets_of_a_follower():
    survive(leader=3, silent=1, drops=True)


if __name__ == "__main__":
    if "--in-namespace" not in sys.argv:
        user = [] if os.geteuid() == 0 else ["--map-root-user"]
        os.execvp("unshare", ["unshare", "--net", *user, sys.executable, *sys.argv, "--in-namespace"])
    assert not subprocess.check_output(["ip", "link", "show", "up"]), "the network namespace is not new"
    ip("link set lo up", *LOCAL_ROUTES_LAST)
    run_tests([value for name, value in list(globals().items()) if name.startswith("test_")])
