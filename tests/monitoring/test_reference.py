#!/usr/bin/env python3
"""docs/reference/metrics.md lists every metric, as a cluster with all features exports it.
Run: HOLDFASTD=build/holdfastd tests/monitoring/test_reference.py [--rewrite]"""
import os
import re
import sys
from pathlib import Path

TOP = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(TOP / "tests/cluster"))
import certificates  # noqa: E402
from harness import Cluster, free_ports, run_tests, wait_for  # noqa: E402
from kafka_clients import JOIN  # noqa: E402
from kafka_wire import Kafka  # noqa: E402
from tenants import create, kafka_login, login  # noqa: E402

PAGE = TOP / "docs/reference/metrics.md"
PRIVATE = {"tenant", "user", "database", "table", "function", "topic", "group"}
INTRODUCTION = """# Metrics

This page is generated from the output of a cluster (`tests/monitoring/test_reference.py --rewrite`); do not edit it.
Each node serves its own metrics at `/metrics` on its HTTP port. Some appear only when their feature is in use, or only
on the leader. Series with the label `tenant`, `user`, `database`, `table`, `function`, `topic` or `group` can need a
login. [Monitoring](../operate/monitoring.md) describes that login, the alerts and the dashboard.
"""
SECTIONS = [
    ({"counter", "gauge"}, "Counters and gauges",
     "A metric whose name ends in `_total` is a counter, which restarts from 0 with the node. The others are gauges."),
    ({"histogram"}, "Histograms", "Each has the series `_bucket`, `_sum` and `_count`."),
]


def registered():
    """The names that the source passes to the registry directly or through a macro."""
    source = "".join(path.read_text() for path in (TOP / "src").rglob("*.[ch]"))
    macros = dict(re.findall(r'#define (\w+) +"(\w+)"', source))
    names = re.findall(r'hf_stats_(?:counter|gauge|histogram|set_series)\(\s*[^,;]+,\s*(?:"(\w+)"|([A-Z_]+)),', source)
    assert len(names) > 200, "has the form of these calls changed?"
    return {f"holdfast_{name or macros[macro]}" for name, macro in names}


def exported(nodes):
    """{name: (type, labels, help)}"""
    text = "".join(node.http("/metrics")[1] for node in nodes)
    found = {}
    for name, description, kind in re.findall(r"(?m)^# HELP (\w+) (.*)\n# TYPE \1 (\w+)", text):
        series = re.findall(rf"(?m)^{name}{'_count' * (kind == 'histogram')}{{(.*)}}", text)
        found[name] = kind, sorted({label for s in series for label in re.findall(r'(\w+)="', s)}), description
    return found


def page_of(metrics):
    page = INTRODUCTION
    for kinds, title, text in SECTIONS:
        page += f"\n## {title}\n\n{text}\n\n| Metric | Labels | Description |\n| --- | --- | --- |\n"
        page += "".join(f"| `{name}` | {', '.join(f'`{label}`' for label in labels)} | {description} |\n"
                        for name, (kind, labels, description) in sorted(metrics.items()) if kind in kinds)
    return page


def use_every_feature(c):
    leader = c.leader()
    leader.call("CONFIG", "SET", "archive", f"{c.dir}/archive")
    leader.call("HF.PRODUCE", "events", "VALUE", "v")
    leader.call("HF.GROUP", "COMMIT", "readers", "events", 0, 0)
    leader.call("SQL.EXEC", "CREATE TABLE t(a)")
    leader.call("SQL.DATABASE", "CREATE", "acme")
    create(leader, "shop")
    tenant = login(leader, "shop")
    for conn in leader, tenant:
        conn.call("SQL.EXEC", "CALL hf_deploy('', 'return {f = function() end}')")
        conn.call("SQL.EXEC", "CALL f()")
    kafka_login(leader, "shop").ask(JOIN, 2, "readers", 120000, 120000, "", "consumer", [("range", b"")])
    Kafka(leader.kafka_port).metadata("events")
    wait_for("a base", lambda: leader.info("archive")["archive_newest_index"] != "0")
    leader.call("SET", "k", "v")
    leader.call("HF.ARCHIVE", "SYNC")
    os.rename(f"{c.dir}/archive", f"{c.dir}/unmounted")
    leader.call("SET", "k", "w")
    for series in ("archive_log_objects_total ", "archive_errors_total{", "consumer_group_lag{", "space_table_bytes{",
                   "space_sql_database_bytes{", "tenant_bytes{", "tenant_active_group_lag{"):
        wait_for(series, lambda: any(f"\nholdfast_{series}" in node.http("/metrics")[1] for node in c.nodes))
    return tenant


def under_load(conns, nodes, labels):
    """As exported, when the metrics of the load have samples for these labels. Samples are random and expire, so the
    result is the very scrape that had them."""
    def scrape():
        for conn in conns:
            for command in ("SET", "k", "w"), ("SQL.QUERY", "SELECT 1"), ("HF.PRODUCE", "events", "VALUE", "v"):
                conn.call(*command)
        found = exported(nodes)
        return all(label in found[f"holdfast_top_{label}_{unit}"][1]
                   for label in labels for unit in ("requests", "bytes", "busy_us")) and found
    return wait_for(f"samples of the load by {labels}", scrape)


def test_the_reference_has_every_metric():
    c = Cluster(3).with_kafka().with_sql()
    for name in "archive", "tier":
        os.mkdir(f"{c.dir}/{name}")
    for node in c.nodes:
        node.extra += [*certificates.settings(free_ports(1), auth="no"), "--zone", f"zone{node.number}",
                       "--tier-url", f"{c.dir}/tier", "--audit-log", f"{c.dir}/audit{node.number}.log",
                       "--otlp-endpoint", f"http://127.0.0.1:{free_ports(1)}"]
    with c:
        conns = c.leader().conn(), use_every_feature(c)
        metrics = under_load(conns, c.nodes, ("user", "database", "topic", "slot", "tenant"))
        c.leader().call("CONFIG", "SET", "cluster-requirepass", "secret")
        for node in c.nodes:
            wait_for("the password", lambda: node.counter("metrics_restricted"))
        public = under_load(conns[1:], c.nodes, ("slot",))
    omitted = {label for name in public for label in set(metrics.get(name, public[name])[1]) - set(public[name][1])}
    assert omitted == PRIVATE, f"src/front/http/names.c must list the labels that are harmless: {omitted ^ PRIVATE}"
    assert registered() <= set(metrics), f"use_every_feature must bring about {registered() - set(metrics)}"
    assert all(text for _, _, text in metrics.values()), [name for name in metrics if not metrics[name][2]]
    misnamed = [name for name, (kind, _, _) in metrics.items() if (kind == "counter") != name.endswith("_total")]
    assert not misnamed, f"the names of counters, and no others, must end in _total: {misnamed}"
    if "--rewrite" in sys.argv:
        PAGE.write_text(page_of(metrics))
    differences = set(PAGE.read_text().splitlines()) ^ set(page_of(metrics).splitlines())
    assert not differences, f"{PAGE.name} is outdated; run this with --rewrite: {sorted(differences)}"


if __name__ == "__main__":
    run_tests([test_the_reference_has_every_metric])
