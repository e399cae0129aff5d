#!/usr/bin/env python3
"""The page at /ui, driven by a real browser on a real cluster, also while its leader is killed.
Needs chromium on PATH (or in $CHROMIUM), node, and once `npm ci` in this folder.
Run: HOLDFASTD=build/holdfastd tests/ui/test_ui.py [part of a test's name ...]
     HOLDFASTD=build/holdfastd tests/ui/test_ui.py --pictures   takes those of docs/operate/ui.md anew

The tests are in JavaScript (run.js). What they need of the cluster they ask for here, in lines that begin with `> `."""
import base64
import contextlib
import json
import os
import shutil
import subprocess
import sys
import urllib.request

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "cluster"))
import certificates  # noqa: E402
from harness import CLEAN, HOLDFASTD, Cluster, ReplyError, Skip, at, need_crash_points, tool, wait_for  # noqa: E402
from kafka_clients import TRANSACTIONAL, Producer  # noqa: E402
from kafka_wire import Kafka, batch  # noqa: E402
from operations import SMALL, cut_journals, fill  # noqa: E402
from releases import old_server  # noqa: E402
from shards import Sharded  # noqa: E402
from tool_runs import succeed  # noqa: E402

CONSUMER_GROUP_HEARTBEAT = 68


def from_text(arg):
    return base64.b64decode(arg["base64"]) if isinstance(arg, dict) else str(arg)


def to_text(reply):
    if isinstance(reply, (list, tuple)):
        return [to_text(r) for r in reply]
    if isinstance(reply, bytes):
        return reply.decode("utf-8", "backslashreplace")
    return {"error": str(reply)} if isinstance(reply, ReplyError) else reply


class Hands:
    """What the tests may ask for; each method is one such request."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.stack, self.sharded = contextlib.ExitStack(), None

    def nodes(self):
        return [{"number": n.number, "url": f"http://127.0.0.1:{n.http_port}/ui"} for n in self.cluster.nodes]

    def leader(self):
        return self.cluster.leader().number

    def run(self, *commands):
        """Their replies, errors too."""
        conn = self.cluster.leader().conn()
        for command in commands:
            conn.send(*map(from_text, command))
        replies = [to_text(conn.read()) for _ in commands]
        conn.close()
        return replies

    def reset_statistics(self):
        for node in self.cluster.nodes:
            node.call("CONFIG", "RESETSTAT")

    def kill(self, number):
        self.cluster.node(number).kill()

    def start(self, number):
        self.cluster.node(number).start().wait_ready()

    def start_all(self):
        for node in [node.start() for node in self.cluster.nodes if not node.alive()]:
            node.wait_ready()

    def back_up(self, number):
        node = f"127.0.0.1:{self.cluster.node(number).port}"
        code, out, err = tool("backup", "--node", node, "--force", "--out", f"{self.cluster.dir}/backup.zst")
        assert code == 0, (out, err)

    def replace_topic(self, topic, *commands):
        """Runs the commands, and then returns the topic to its earlier state."""
        self.back_up(self.leader())
        self.run(*commands)
        code, out, err = tool("import", f"{self.cluster.dir}/backup.zst", "--topic", topic, "--existing", "replace",
                              *at(self.cluster.leader()))
        assert code == 0, (out, err)

    def join_group(self, group, topic):
        """A consumer gets all partitions of the topic, and commits nothing."""
        kafka = Kafka(self.cluster.leader().kafka_port)
        reply = kafka.ask(CONSUMER_GROUP_HEARTBEAT, 1, group, "idle", 0, None, None, 60000, [topic], None, "range", [])
        assert reply[1] == 0, reply

    def append_aborted(self, topic, n):
        producer = Producer(self.cluster.leader(), "aborter")
        assert producer.init() == 0
        producer.add((topic, [0]))
        for first in range(0, n, 1000):
            data = batch([b"aborted"] * 1000, producer.id, producer.epoch, first, TRANSACTIONAL)
            assert producer.kafka.produce(topic, 0, data, producer.name)[0] == 0
        assert producer.end(False) == 0

    def check(self):
        code, out, err = tool("check", *at(self.cluster.leader()))
        assert code == 0, (out, err)

    def add(self, name):
        """A node that gets a copy of the state, slowly."""
        leader = self.cluster.leader()
        fill(leader, 200, 100000)
        cut_journals(self.cluster)
        leader.call("CONFIG", "SET", "transfer-rate", "2mb")
        self.cluster.add(name)

    def end_copies(self):
        self.cluster.leader().call("CONFIG", "SET", "transfer-rate", "0")

    def make_wrong(self):
        """A follower applies a command wrongly and is not repaired. None if this build cannot do that."""
        try:
            need_crash_points()
        except Skip:
            return None
        node = self.cluster.followers()[0]
        node.kill()
        node.start(env={"HOLDFAST_WRONG_APPLY": "applied-wrongly"}).wait_ready()
        node.call("CONFIG", "SET", "auto-repair", "no")
        self.cluster.leader().call("SET", "victim", "applied-wrongly")
        wait_for("the verdict", lambda: node.info("integrity")["integrity_status"] == "outvoted")
        info = node.info("integrity")
        return {"number": node.number, "from": info["integrity_suspect_from_index"],
                "to": info["integrity_suspect_to_index"]}

    def allow_repairs(self):
        for node in self.cluster.nodes:
            node.call("CONFIG", "SET", "auto-repair", "yes")

    def start_archive(self):
        leader, location = self.cluster.leader(), f"{self.cluster.dir}/archive"
        os.mkdir(location)
        leader.call("CONFIG", "SET", "archive", location)
        wait_for("the first base", lambda: leader.info("archive")["archive_newest_index"] != "0")
        return location

    def break_archive(self):
        os.rename(f"{self.cluster.dir}/archive", f"{self.cluster.dir}/unmounted")
        self.cluster.leader().call("HF.ARCHIVE", "BASE")

    def begin_shards(self):
        """Starts a second cluster, with one member and two idle nodes. Returns the address of its page."""
        c = self.sharded = self.stack.enter_context(Sharded(1, voters=1, room=3))
        c.add_idle("a")
        c.add_idle("d")
        wait_for("the idle nodes", lambda: len(c.listing()["idle"]) == 2)
        return f"http://127.0.0.1:{c.nodes[0].http_port}/ui"

    def split(self):
        """Returns the page of shard 1, and a key of each shard."""
        c = self.sharded
        c.split(nodes=[c.named("a-1")])
        keys = [c.key_in(shard) for shard in range(2)]
        for key in keys:
            c.call("SET", key, "v" * 100000)  # too large for the samples of the load to miss
        c.call("SQL.EXEC", "CREATE TABLE of_shard_0(a)")
        c.call("HF.TOPIC", "CREATE", "spread", "PARTITIONS", 2)
        for partition in range(2):
            c.call("HF.PRODUCE", "spread", "PARTITION", partition, "VALUE", "v")
        return {"url": f"http://127.0.0.1:{c.named('a-1').http_port}/ui", "keys": keys}

    def lock_shards(self, owner):
        self.sharded.call("HF.SHARD", "LOCK", owner, 600000)

    def run_in_shards(self, command):
        self.sharded.named("a").call(*command)

    def add_voter_on_a(self):
        c = self.sharded
        c.assign([c.add_idle("a")], 0)
        c.retry("HF.MEMBER", "PROMOTE", "a-2")

    def kill_first_shard(self):
        self.sharded.named("a").kill()

    def begin_full_shards(self):
        """Starts a second cluster, of two shards with three voters. Returns the address of a page in shard 0."""
        c = self.sharded = self.stack.enter_context(Sharded(2))
        return f"http://127.0.0.1:{c.named('a').http_port}/ui"

    def read_on_follower(self, shard, n):
        leader, key = self.sharded.leader_of(shard), self.sharded.key_in(shard)
        conn = next(node for node in self.sharded.members_of(shard) if node is not leader).conn()
        for _ in range(n):
            conn.call("GET", key)
        conn.close()

    def kill_majority(self, shard):
        alive, *dead = self.sharded.members_of(shard)
        for node in dead:
            node.kill()
        return {"alive": alive.name, "dead": [node.name for node in dead]}

    def certificate(self):
        return [certificates.path("server.pem"), certificates.path("server.key")]

    def begin_https(self, *commands):
        """Starts a second cluster, of one node, and runs the commands. Returns the address of its page."""
        certificate, key = self.certificate()
        node = self.stack.enter_context(Cluster(1)).nodes[0]
        for command in commands:
            node.call(*command)
        assert node.stop() == 0
        node.start("--tls-cert-file", certificate, "--tls-key-file", key, "--tls-auth-clients", "no",
                   "--http-tls", "yes")
        url, context = f"https://127.0.0.1:{node.http_port}", certificates.context()
        wait_for("the node", lambda: urllib.request.urlopen(f"{url}/readyz", context=context).status == 200)
        return f"{url}/ui"

    def begin_sites(self):
        """Starts a second cluster, of two shards. Only shard 0 has a learner in another zone. Returns its page."""
        c = self.sharded = self.stack.enter_context(Sharded(2, voters=1, room=2))
        self.add_far_learner(0)
        return f"http://127.0.0.1:{c.nodes[0].http_port}/ui"

    def add_far_learner(self, shard):
        self.sharded.assign([self.sharded.add_idle("d", ["--zone", "far"])], shard)

    def hold_upgrade(self):
        """Upgrades a second cluster, of two shards. Returns the address of its page."""
        c = self.sharded = Sharded(2, voters=1)
        c.binary = c.nodes[0].binary = old_server()
        self.stack.enter_context(c)
        for node in c.nodes:
            assert node.stop() == 0
            node.binary = HOLDFASTD
            node.start().wait_ready()
        c.settle_shards()
        return f"http://127.0.0.1:{c.nodes[0].http_port}/ui"

    def finalize(self):
        succeed("upgrade", "finalize", "--yes", *at(self.sharded.nodes[0]))

    def end_shards(self):
        self.stack.close()

    def processor_ms(self, number):
        """Of a node, since it was started."""
        with open(f"/proc/{self.cluster.node(number).proc.pid}/stat", encoding="ascii") as f:
            ticks = f.read().rpartition(")")[2].split()[11:13]
        return sum(map(int, ticks)) * 1000 / os.sysconf("SC_CLK_TCK")


def main():
    browser = os.environ.get("CHROMIUM") or shutil.which("chromium") or shutil.which("chromium-browser")
    if not browser:
        sys.exit("chromium is not on PATH: apt-get install chromium")
    if not os.path.isdir(os.path.join(HERE, "node_modules")):
        sys.exit("playwright-core is not there: npm ci in tests/ui")
    with Cluster(3, extra=SMALL, room=1).with_kafka() as cluster:
        hands = Hands(cluster)
        tests = subprocess.Popen(["node", "run.js", *sys.argv[1:]], cwd=HERE, text=True, stdin=subprocess.PIPE,
                                 stdout=subprocess.PIPE, env={**CLEAN, "CHROMIUM": browser})
        try:
            for line in tests.stdout:
                if not line.startswith("> "):
                    print(line, end="", flush=True)
                    continue
                name, *args = json.loads(line[2:])
                tests.stdin.write(json.dumps(getattr(hands, name)(*args)) + "\n")
                tests.stdin.flush()
            status = tests.wait()
        finally:
            tests.terminate()
            hands.end_shards()
    sys.exit(status)


if __name__ == "__main__":
    main()
