#!/usr/bin/env python3
"""The dashboard and the alert rules in deploy/monitoring fit what nodes export, and Prometheus understands them.
Run: HOLDFASTD=build/holdfastd tests/monitoring/test_monitoring.py [part of a test's name ...]
Needs the programs prometheus and promtool; what needs them is skipped without."""
import contextlib
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import urllib.parse
import urllib.request

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "cluster"))
import certificates  # noqa: E402
from harness import Cluster, ReplyError, Skip, at, free_ports, run_tests, tool, wait_for  # noqa: E402
from shards import Sharded  # noqa: E402
from tenants import create, login  # noqa: E402

FILES = os.path.join(HERE, "..", "..", "deploy", "monitoring")


def text_of(name):
    with open(os.path.join(FILES, name), encoding="utf-8") as f:
        return f.read()


def program(name):
    if shutil.which(name) is None:
        raise Skip(f"no {name} here")
    return name


def panels():
    return [p for p in json.loads(text_of("dashboard.json"))["panels"] if p["type"] != "row"]


def queries():
    """(panel, expression as Grafana would send it)"""
    for panel in panels():
        for target in panel["targets"]:
            expr = target["expr"].replace("$__rate_interval", "10s")
            yield panel["title"], re.sub(r"\$(cluster|instance)\b", ".*", expr)


def test_every_metric_is_exported():
    """By each node that has TLS, once it has served a command."""
    named = {re.sub(r"_(bucket|sum|count)$", "", metric) for name in ("dashboard.json", "alerts.yml")
             for metric in re.findall(r"\bholdfast_\w+", text_of(name))}
    assert len(named) > 30, "are the files empty?"
    with Cluster(3) as c:
        c.leader().call("SET", "k", "v")
        for node in c.nodes:
            node.kill()
            node.start(*certificates.settings(free_ports(1), auth="no"))
            wait_for("the node to be ready", node.is_ready)
            node.call("GET", "k")
            exported = set(re.findall(r"(?m)^# TYPE (\w+)", node.http("/metrics")[1]))
            assert named <= exported, named - exported


def test_voters_and_learners_are_distinguished():
    with Cluster(3) as c:
        learner = c.followers()[0]
        c.leader().call("HF.MEMBER", "DEMOTE", learner.name)
        for node in c.nodes:
            wait_for("the new configuration", lambda: node.counter("raft_voters") == 2)
            assert node.counter("raft_members") == 3 and node.counter("raft_is_voter") == (node is not learner)
            node.wait_ready()
            wanted = (503, "the node is not a voter\n") if node is learner else (200, "ready\n")
            assert node.http("/readyz?voter") == wanted


def test_the_dashboard_can_be_imported():
    """What Grafana needs to show it with any data source."""
    board = json.loads(text_of("dashboard.json"))
    assert [v["name"] for v in board["templating"]["list"]] == ["datasource", "cluster", "instance"]
    ids = [p["id"] for p in board["panels"]]
    assert len(set(ids)) == len(ids) and "id" not in board, "an id would replace somebody's dashboard"
    taken = set()
    for panel in board["panels"]:
        at = panel["gridPos"]
        cells = {(at["x"] + i, at["y"] + k) for i in range(at["w"]) for k in range(at["h"])}
        assert at["x"] + at["w"] <= 24 and not cells & taken, f"{panel['title']} covers another panel"
        taken |= cells
    for panel in panels():
        assert panel["description"] and panel["title"]
        assert {t["datasource"]["uid"] for t in panel["targets"]} == {"${datasource}"} == {panel["datasource"]["uid"]}


def test_alerts_come_when_they_should():
    cases = [os.path.join(HERE, name) for name in ("alerts.test.yml", "days.test.yml", "shards.test.yml")]
    for command in (["check", "config", os.path.join(FILES, "prometheus.yml")], ["test", "rules", *cases]):
        p = subprocess.run([program("promtool"), *command], capture_output=True, text=True)
        assert p.returncode == 0, p.stdout + p.stderr
    alerts, tested = (set(re.findall(r"\bHoldfast\w+", text)) for text in
                      (text_of("alerts.yml"), "".join(text_of(case) for case in cases)))
    assert alerts == tested, alerts ^ tested


@contextlib.contextmanager
def watching(c):
    """Runs Prometheus with the files as they are but for ports and times. Yields a function that calls its API."""
    with tempfile.TemporaryDirectory(prefix="holdfast-prometheus-") as where:
        port = free_ports(1)
        config = re.sub(r"targets: .*", f"targets: {[f'127.0.0.1:{n.http_port}' for n in c.nodes]}",
                        text_of("prometheus.yml")).replace("15s", "1s")
        for name, text in (("prometheus.yml", config), ("alerts.yml", text_of("alerts.yml"))):
            with open(os.path.join(where, name), "w", encoding="utf-8") as f:
                f.write(text)
        server = subprocess.Popen(["prometheus", f"--config.file={where}/prometheus.yml",
                                   f"--storage.tsdb.path={where}", f"--web.listen-address=127.0.0.1:{port}"],
                                  stderr=subprocess.DEVNULL)

        def ask(path, **fields):
            with urllib.request.urlopen(f"http://127.0.0.1:{port}/api/v1/{path}?{urllib.parse.urlencode(fields)}") as f:
                return json.load(f)["data"]

        def is_ready():
            try:
                return len(ask("query", query="up == 1")["result"]) == len(c.nodes)
            except OSError:
                return False

        try:
            wait_for("Prometheus to see all nodes", is_ready)
            yield ask
        finally:
            server.kill()
            server.wait()


def test_every_panel_shows_something():
    """Prometheus itself watches a cluster that works."""
    program("prometheus")
    with Cluster(3) as c, watching(c) as ask:
        create(c.leader(), "shop", "MAX-BYTES", "1gb")
        tenant = login(c.leader(), "shop")

        def work():
            tenant.call("SET", "k", "v")
            for node in c.nodes:
                node.call("SET", "k", "v")
                node.call("GET", "k")
                node.call("SQL.QUERY", "SELECT 1")
                node.call("HF.TOPIC", "OFFSETS", "events")
                try:
                    node.call("INCR", "k")
                except ReplyError:
                    pass

        code, _, err = tool("backup", *at(c.node(2)), "--out", os.path.join(c.dir, "backup"))
        assert code == 0, err
        os.mkdir(f"{c.dir}/archive")
        c.leader().call("CONFIG", "SET", "archive", f"{c.dir}/archive")
        for conn in c.leader(), tenant:
            conn.call("HF.PRODUCE", "events", "VALUE", "v")
            conn.call("HF.GROUP", "COMMIT", "readers", "events", 0, 0)
        c.leader().call("SQL.EXEC", "CREATE TABLE t (a)")
        for title, query in queries():
            def has_values():
                work()
                values = [float(r["value"][1]) for r in ask("query", query=query)["result"]]
                return values and all(v == v for v in values)  # NaN is not equal to itself
            wait_for(f"something in {title}: {query}", has_values)
        rules = [rule for group in ask("rules")["groups"] for rule in group["rules"]]
        assert len(rules) > 10 and {r["health"] for r in rules} == {"ok"}, rules
        assert not [r["name"] for r in rules if r.get("state") == "firing"], "nothing is wrong with this cluster"


def test_shards_are_shown_separately_and_added_up():
    program("prometheus")
    with Sharded(2, voters=1, room=1) as c:
        c.add_idle("d")
        for shard, prefix in (0, "a"), (1, "b"), (1, "c"):
            c.call("SET", c.key_in(shard, prefix), "v")
        with watching(c) as ask:
            def expect(query, label, wanted):
                query = next((q for title, q in queries() if title == query), query)
                wait_for(f"{wanted} from {query}", lambda: wanted == {
                    r["metric"].get(label): float(r["value"][1]) for r in ask("query", query=query)["result"]})

            expect("Keys", None, {None: 3})
            expect("Keys by shard", "shard", {"0": 1, "1": 2})
            expect("Slots by shard", "shard", {"0": 8192, "1": 8192})
            expect("count(holdfast_applied_index)", None, {None: 2})  # the idle node would appear to lag
            expect("Entries behind", "shard", {None: 0, "1": 0})
            expect("Placement", "name", {"a": 3, "a-1": 3})
            expect("holdfast:node", "shard", {"0": 1, "1": 1, None: 1})
            expect("count(ALERTS) or vector(0)", None, {None: 0})
            c.call("HF.SHARD", "STAGE", 1, 1, "d")
            expect("holdfast_shard_activity == 1", "kind", {"rebalance": 1})
            c.named("a-1").kill()
            c.call("SCRIPT", "LOAD", "return 1")
            expect('ALERTS{alertname="HoldfastShardUnreachable"}', "shard", {"1": 1})
            expect("sgn(holdfast_shard_common_lag_changes * holdfast_shard_common_stalled_seconds)", "shard",
                   {"0": 0, "1": 1})


if __name__ == "__main__":
    run_tests([f for name, f in sorted(globals().items()) if name.startswith("test_") and callable(f)])
