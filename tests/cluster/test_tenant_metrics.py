#!/usr/bin/env python3
"""What operators see of tenants: their load, metrics and log lines, and their data through the web interface.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_tenant_metrics.py [part of a test's name ...]"""
import concurrent.futures
import json
import pathlib
import re

from browser import Page, code_of
from harness import Cluster, at, need_crash_points, run_tests, tool, wait_for
from kafka_clients import JOIN
from kafka_wire import Kafka
from replies import error_of
from shards import Sharded
from tenants import create, info, kafka_login, listing, login, name_in, staged

LARGE = "v" * 100000
HOUR_US = 3600e6
MONITORING = pathlib.Path(__file__).resolve().parents[2] / "deploy/monitoring"


def run(node, *args):
    code, out, errors = tool(*args, *at(node))
    assert code == 0, (out, errors)
    return json.loads(out) if "--json" in args else out


def series(node, name):
    found = re.findall(rf'(?m)^holdfast_{name}{{tenant="(.*)"}} (\d+)', node.http("/metrics")[1])
    assert len(dict(found)) == len(found), found
    return {tenant: int(value) for tenant, value in found}


def wait_for_gauges(node, **wanted):
    wait_for(str(wanted), lambda: all(node.counter(f"tenants_{name}") == value for name, value in wanted.items()))


def test_load_is_attributed_to_the_tenant_in_any_shard():
    """The load of a key, topic or database is not added to that of a namesake in another tenant (R671)."""
    with Sharded(2, voters=1) as c:
        node, owner = c.named("a"), c.named("a-1")
        far, idle = name_in(c, 1), name_in(c, 0, "a")
        create(node, far)
        create(node, idle)
        conn = login(node, far)
        conn.call("SQL.EXEC", "CREATE TABLE t(a)")
        _, hidden = staged(node, idle)

        def sampled():
            hidden.call("SET", "imported", LARGE)
            node.call("SET", "k", LARGE)
            conn.call("SET", "k", LARGE)
            conn.call("HF.PRODUCE", "private", "VALUE", LARGE)
            conn.call("SQL.EXEC", "INSERT INTO hf_commands(words) VALUES (json_array('SET', 'row', ?))", LARGE)
            top = run(node, "top", "--json")
            busy = [row for kind in ("databases", "topics", "tenants") for row in top[kind] if row["busy"]]
            return len(busy) >= 3 and len(top["keys"]) >= 3 and top
        top = wait_for("samples", sampled)
        for kind, names in (("keys", {(None, "k"), (far, "k"), (far, "row")}), ("topics", {(far, "private")}),
                            ("databases", {(far, "default")}), ("tenants", {(None, far)})):
            assert {(row.get("tenant"), row["name"]) for row in top[kind]} == names, top
        assert re.search(rf"(?m)% +{far} +private$", run(node, "top"))
        first, second = run(node, "tenant", "list", "--json")
        assert first["name"] == far and first["load-us"] > 0 and first["load-requests"] > 0 == second["load-bytes"]
        assert series(owner, "top_tenant_busy_us")[far] > 0 and '"private"' not in node.http("/metrics")[1]
        wait_for("the shard", lambda: series(owner, "tenant_shard") == {far: 1})
        wait_for_gauges(node, in_shard=1, staged_bytes=info(node, idle)["staged-bytes"])
        assert run(node, "status").count("tenants: 1 of 2, with") == 2


def test_no_duration_is_negative_with_shards():
    """HF.SPACE ends while the replies of its parts are being delivered, always if only its own shard is left."""
    with Sharded(2, voters=1) as c:
        node, far = c.named("a"), name_in(c, 1)
        create(node, far)
        node.call("CONFIG", "SET", "slowlog-log-slower-than", 0)
        login(node, far).call("SET", "k", LARGE)
        wait_for("the tenant", lambda: space_of(node)["largest-tenants"] == [[far.encode(), info(node, far)["bytes"]]])
        assert space_of(node)["keys"] > len(LARGE)
        c.named("a-1").kill()
        wait_for("the outage", lambda: space_of(node)["refusals"])
        for _ in range(20):
            node.call("HF.SPACE")
        durations = [entry[2] for entry in node.call("SLOWLOG", "GET", 128)]
        assert len(durations) >= 20 and 0 <= min(durations) and max(durations) < HOUR_US, durations
        for name, value in metrics_of(node).items():
            assert not re.search("_(us|seconds)_sum", name) or 0 <= value < HOUR_US, name


def space_of(node):
    reply = node.call("HF.SPACE")
    return {name.decode(): value for name, value in zip(reply[::2], reply[1::2])}


def metrics_of(node):
    return {name: float(value) for name, value in re.findall(r"(?m)^holdfast_(.*) (\S+)$", node.http("/metrics")[1])}


def run_application(conn, kafka):
    """A group with a member lags by 7 records, and one without by 5."""
    for command in (("SET", "secret", LARGE), ("GET", "secret"), ("GET", "none"), ("SET", "brief", "v", "PX", 1),
                    ("HF.TOPIC", "CREATE", "secret"), *[("HF.PRODUCE", "secret", "VALUE", "v")] * 8,
                    ("HF.GROUP", "COMMIT", "secret", "secret", 0, 1), ("HF.GROUP", "COMMIT", "idle", "secret", 0, 3),
                    ("HF.FETCH", "secret", 0, 0), ("SQL.EXEC", "CREATE TABLE secret(a)"),
                    ("SQL.EXEC", "INSERT INTO secret VALUES (?)", LARGE), ("SQL.QUERY", "SELECT 1 FROM secret"),
                    ("SQL.EXEC", "CALL hf_deploy('', 'return {secret = function() end}')"),
                    ("SQL.EXEC", "CALL secret()"), ("EVAL", "return 1", 0), ("PUBLISH", "secret", "v"),
                    ("HF.LOCK", "lock", 600000), ("HF.LEASE", "GRANT", 600000), ("HF.SESSION", "OPEN", 600000),
                    ("XADD", "stream", "*", "a", "b"), ("HF.TIMER", "SET", "later", "IN", 600000, "INCR", "fired"),
                    ("HF.TIMER", "SET", "due", "IN", 1, "INCR", "fired"),
                    ("HF.TIMER", "SET", "failing", "IN", 1, "INCR", "secret"), ("SUBSCRIBE", "secret")):
        conn.call(*command)
    assert kafka.ask(JOIN, 2, "secret", 60000, 60000, "", "consumer", [("range", b"")])[1] == 0


# The metrics that describe only the root, with those that describe tenants instead.
SUMMED = {"keyspace_keys": "tenants_keys", "sql_database_bytes": "tenants_sql_bytes",
          "consumer_group_lag": "tenant_group_lag", "consumer_group_members": "tenant_active_group_lag"}
COUNTERPARTS = SUMMED | dict.fromkeys(("keyspace_bytes", "space_table_bytes", "space_topic_bytes"), "tenant_bytes") | {
    f"top_{kind}_{unit}": "top_tenant_requests" for kind in ("database", "topic")
    for unit in ("requests", "bytes", "busy_us")}
TIMERS = 'timers{{state="{}",owner="{}"}}'
KINDS = "keys", "topics", "tables"
SAME = (*(f'space_used_bytes{{kind="{kind}"}}' for kind in KINDS), "consumer_groups", "topic_appended_records_total",
        "topic_fetched_records_total", "keyspace_expired_total", "keyspace_hits_total", "timer_firings_total")


# A tenant has one slot, and sql-max-bytes does not apply to it.
ONLY_ROOT = 'cross_slot_commands_total{', 'space_limited_bytes{setting="sql-max-bytes"}'
NAMES = 'database|function|group|owner|slot|table|tenant|topic|user'
# Figures that depend on timing, and those of the parts below the commands.
TIMED = (r"_(sum|bucket)\b|_(long|idle|slow|reruns|cache|busy_us|queue)|^(top_slot|thread|heap|client_buffer|reply|io|"
         r"log|clock|probe|propose|raft|journal|state|store|snapshot|scrubs?|integrity|dispatch|duty)_")


def families(metrics):
    """The series that are not 0, without names in their labels, and without those that depend on timing."""
    shown = {name for name, value in metrics.items() if value != 0 and not name.startswith(ONLY_ROOT)}
    return {re.sub(rf',?({NAMES})="[^"]*"', "", name).removesuffix("{}")
            for name in shown if not re.search(TIMED, name)}


def test_the_figures_of_a_tenant_match_those_of_the_root():
    """Whatever the root's data makes visible, the same data in a tenant does too, but without its names (R671)."""
    with Cluster(1).with_kafka() as plain, Cluster(1).with_kafka() as other:
        root, node = plain.leader(), other.leader()
        create(node, "shop")
        run_application(root.conn(), Kafka(root.kafka_port))
        run_application(login(node, "shop"), kafka_login(node, "shop"))
        wait_for("the root", lambda: metrics_of(root).get('consumer_group_members{group="secret"}') == 1)
        wait_for("the tenant", lambda: series(node, "tenant_active_group_lag") == {"shop": 7})
        assert series(node, "tenant_group_lag") == {"shop": 12}

        def match():
            wanted, found = metrics_of(root), metrics_of(node)
            missing = {COUNTERPARTS.get(name, name) for name in families(wanted)} - families(found)
            missing |= {state for state in ("pending", "failing") if not 0 < wanted[TIMERS.format(state, "root")] ==
                        found[TIMERS.format(state, "tenants")]}
            if wrong := missing | {name for name in SAME if not 0 < wanted[name] == found[name]}:
                raise ValueError(wrong)
            return True
        wait_for("the figures", match)
        assert "secret" not in node.http("/metrics")[1]
        # An alert or a panel that uses a figure of the root needs that of tenants too.
        for path in MONITORING / "alerts.yml", MONITORING / "dashboard.json":
            used = set(re.findall(r"holdfast_(\w+)", path.read_text()))
            assert {COUNTERPARTS[name] for name in used & set(COUNTERPARTS)} <= used, path

        wanted, found = (run(n, "status", "--json") for n in (root, node))
        assert wanted["sql"]["database_bytes"] == found["sql"]["database_bytes"]
        assert found["space"]["largest_tenants"] == [{"name": "shop", "bytes": found["tenants"]["bytes"]}]
        assert all(wanted["space"][f"{kind}_bytes"] == found["space"][f"{kind}_bytes"] for kind in KINDS)
        wanted, found = ({line.split(":")[0] for line in run(n, "status").splitlines()[2:]} for n in (root, node))
        assert wanted - found == {"largest topics", "largest tables"} and "largest tenants" in found

        node.call("ACL", "SETUSER", "ann", "on", ">pw", "allkeys", "+hf.space")
        ann = node.conn()
        ann.call("AUTH", "ann", "pw")
        assert space_of(ann)["largest-tenants"] == [] and space_of(ann)["keys"] > len(LARGE)
        login(node, "shop").call("HF.PRODUCE", "secret", "VALUE", "v")
        wait_for("more lag", lambda: series(node, "tenant_group_lag") == {"shop": 14})
        node.call("HF.TENANT", "DROP", "shop")
        wait_for("no groups", lambda: node.counter("consumer_groups") == 0 and not series(node, "tenant_group_lag"))
        wait_for("no data", lambda: [space_of(node)[kind] for kind in KINDS] == [0, 0, 0])


def test_series_are_bounded_and_idle_tenants_are_not_read():
    """A scrape reads only the tenants that have changed, and has series for a bounded number of them."""
    with Cluster(1) as c:
        node = c.leader()
        assert "tenant" not in run(node, "status") and "tenants" not in node.info("stats")
        conn = node.conn()
        for i in range(150):
            create(conn, f"t{i}", "MAX-BYTES", "1gb")
            conn.call("HF.TENANT", "USE", f"t{i}")
            conn.call("SET", "k", "v" * 100 * i)
            conn.call("HF.TENANT", "USE")
        limit = info(node, "t9")["bytes"] + 1
        conn.call("HF.TENANT", "LIMIT", "t9", "MAX-BYTES", limit)
        total = sum(row["bytes"] for row in listing(node, "COUNT", 1000))
        wait_for_gauges(node, in_shard=150, keys=150, bytes=total, near_limit=1)
        node.stop()
        node.start().wait_ready()
        wait_for_gauges(node, in_shard=150, keys=150, bytes=total, near_limit=1)
        assert set(series(node, "tenant_bytes")) == {"t9", *(f"t{i}" for i in range(130, 150))}
        assert series(node, "tenant_near_limit")["t9"] == 1 and series(node, "tenant_max_bytes")["t9"] == limit
        assert "near their size limit: 1" in run(node, "status")
        assert run(node, "status", "--json")["tenants"]["bytes"] == total

        before, busy = node.counter("tenant_measurements_total"), login(node, "t1")
        assert b"tenants" not in busy.call("INFO", "everything")
        wait_for("the busiest", lambda: busy.call("EVAL_RO", "return 1", 0) and "t1" in series(node, "tenant_bytes"))
        assert run(node, "tenant", "list", "--json")[0]["name"] == "t1"
        node.call("HF.TENANT", "DROP", "t149")
        wait_for_gauges(node, in_shard=149, garbage_bytes=0)
        assert {"t129", "t149"} & set(series(node, "tenant_bytes")) == {"t129"}
        assert node.counter("tenant_measurements_total") - before < 5


def test_the_log_names_the_tenant_of_a_script():
    with Cluster(1) as c:
        node = c.leader()
        create(node, "acme")
        node.call("CONFIG", "SET", "script-steps", 100000)
        assert error_of(login(node, "acme"), "EVAL", "while true do end", 0)
        wait_for("the line", lambda: re.search("exceeded a limit.* tenant=acme", node.log_text()))


def test_the_log_names_the_tenant_of_a_stalled_entry():
    need_crash_points()
    c = Cluster(1)
    node, hold = c.nodes[0], pathlib.Path(c.dir, "apply-marked")
    node.env.update(HOLDFAST_MARKED_APPLY="poison", HOLDFAST_HOLD_DIR=c.dir)
    with c:
        create(node, "acme")
        conn = node.conn()
        conn.call("HF.TENANT", "USE", "acme")
        hold.touch()
        conn.send("SET", "k", "poison")
        node.wait_log(" user=default tenant=acme ms=")
        hold.unlink()
        assert conn.read() == "OK"


def run_in(page, tenant, *lines, path="/ui/run"):
    body = {"commands": [line.split() for line in lines], **({} if tenant is None else {"tenant": tenant})}
    return page.post(path, body)["replies"]


def test_each_request_of_the_page_has_its_own_tenant():
    """R673."""
    with Cluster(1) as c:
        node = c.leader()
        page, names = Page(node).login(), [None, "a", "b"]
        for name in names[1:]:
            create(node, name)
        with concurrent.futures.ThreadPoolExecutor(6) as pool:
            list(pool.map(lambda name: run_in(page, name, f"INCR {name}", f"INCR {name}"), names * 20))
        for name in names:
            assert run_in(page, name, "KEYS *", f"GET {name}") == [[str(name)], "40"]
        for name in "missing", "", "a\0":
            assert run_in(page, name, "FLUSHALL", "FLUSHALL") == [{"error": "ERR no such tenant"}] * 2
            assert run_in(page, name, "GET k", path="/ui/check") == [False]
        assert code_of(page.post, "/ui/run", {"tenant": None, "commands": [["FLUSHALL"]]}) == 400
        assert run_in(page, "a", "HF.TENANT USE", "RESET", "KEYS *")[2] == ["a"]
        assert [run_in(page, name, "ACL LIST", path="/ui/check") for name in (None, "a")] == [[True], [False]]
        run_in(page, "a", "MULTI", "FLUSHALL")
        refused, _ = run_in(page, "b", "EXEC", "DISCARD")
        assert "DISCARD" in refused["error"] and run_in(page, "b", "DBSIZE") == [1] == run_in(page, "a", "DBSIZE")

        node.call("ACL", "SETUSER", "ann", "on", ">pw", "~*", "+@all", "-hf.tenant|use")
        ann = Page(node).login("ann", "pw")
        assert run_in(ann, "a", "FLUSHALL")[0]["error"].startswith("NOPERM") and ann.one("DBSIZE") == 1
        node.call("ACL", "SETUSER", "ann", "+hf.tenant|use")
        assert run_in(ann, "a", "KEYS *") == [["a"]]
        node.call("ACL", "SETUSER", "ann", "-hf.tenant|use")
        # The session ends one turn of the loop after that reply, but no command may run meanwhile.
        wait_for("the session to end", lambda: code_of(run_in, ann, "a", "FLUSHALL") == 401)
        assert run_in(page, "a", "DBSIZE") == [1]
        with_state = {line: Page(node).login() for line in ("SELECT 1", "MULTI", "WATCH k")}
        for line, other in with_state.items():
            assert run_in(other, "a", line) == [run_in(page, "a", "SELECT 0")[0]]
        node.call("HF.TENANT", "DROP", "a")
        assert [code_of(run_in, other, "a", "FLUSHALL") for other in with_state.values()] == [401] * 3
        assert run_in(page, "a", "FLUSHALL") == [{"error": "ERR no such tenant"}] and page.one("DBSIZE") == 1


if __name__ == "__main__":
    run_tests([test for name, test in list(globals().items()) if name.startswith("test_")])
