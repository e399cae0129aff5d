#!/usr/bin/env python3
"""Traces of commands: an OpenTelemetry collector of this test's own gets the spans of all nodes, and they fit together.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_traces.py [part of a test's name ...]"""
import collections
import http.server
import json
import threading
import time

from harness import Cluster, ReplyError, run_tests, wait_for, wait_level


class Collector:
    """Takes OTLP over HTTP as JSON. status: what it answers."""

    def __init__(self, status=200):
        outer = self
        self.spans, self.requests, self.status = [], [], status

        class Handler(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def do_POST(self):
                body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
                outer.requests.append((self.path, dict(self.headers)))
                if outer.status == 200:
                    for resource in body["resourceSpans"]:
                        about = values(resource["resource"])
                        for scope in resource["scopeSpans"]:
                            outer.spans += [{**span, "node": about["service.instance.id"], "about": about}
                                            for span in scope["spans"]]
                answer = b"{}"
                self.send_response(outer.status)
                self.send_header("Content-Type", "application/json")
                self.send_header("Content-Length", str(len(answer)))
                self.end_headers()
                self.wfile.write(answer)

            def log_message(self, *_):
                pass

        self.server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.endpoint = f"http://127.0.0.1:{self.server.server_port}"
        threading.Thread(target=self.server.serve_forever, daemon=True).start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.server.shutdown()
        self.server.server_close()

    def trace_of(self, command, node):
        """The spans of the one trace whose command came to this node."""
        roots = [s for s in self.spans if s["name"] == command and s["node"] == node.name]
        assert len(roots) <= 1, roots
        return [s for s in self.spans if roots and s["traceId"] == roots[0]["traceId"]]


def values(thing):
    """Attributes as a dict."""
    return {a["key"]: next(iter(a["value"].values())) for a in thing["attributes"]}


def stages(spans):
    return collections.Counter(s["name"] for s in spans)


def check_tree(spans, command):
    """One root, which all others name as their parent; each within the time of the test."""
    root, = (s for s in spans if "parentSpanId" not in s)
    assert root["name"] == command and root["kind"] == 2, root
    assert len({s["spanId"] for s in spans}) == len(spans), spans
    for s in spans:
        assert len(s["traceId"]) == 32 and len(s["spanId"]) == 16, s
        assert s is root or s["parentSpanId"] == root["spanId"], (root, s)
        start, end = int(s["startTimeUnixNano"]), int(s["endTimeUnixNano"])
        assert start <= end and abs(time.time() - start / 1e9) < 600, s
        assert s["about"]["service.name"] == "holdfast" and s["about"]["service.version"], s
    return root


def test_a_write_is_seen_on_every_node():
    with Collector() as collector:
        with Cluster(extra=["--otlp-endpoint", collector.endpoint, "--otlp-headers", "Authorization=Bearer x=y,X-Org=7",
                            "--trace-one-in", "1"]) as c:
            wait_level(c)
            leader, follower = c.leader(), c.followers()[0]
            follower.conn().call("LPUSH", "orders:1", "values are in no trace")
            spans = []

            def has_all():
                spans[:] = collector.trace_of("lpush", follower)
                return stages(spans)["apply"] == 3 and stages(spans)["journal"] == 3 and "lpush" in stages(spans)

            wait_for("the spans of all nodes", has_all)
            root = check_tree(spans, "lpush")
            assert stages(spans) == dict(lpush=1, forward=1, gather=1, commit=1, journal=3, apply=3), spans
            nodes = {name: {s["node"] for s in spans if s["name"] == name} for name in stages(spans)}
            assert nodes["forward"] == {follower.name} and nodes["gather"] == nodes["commit"] == {leader.name}, nodes
            assert nodes["journal"] == nodes["apply"] == {n.name for n in c.nodes}, nodes
            index, = {values(s)["holdfast.log.index"] for s in spans if s["name"] not in ("forward", "gather")}
            assert int(index) > 0
            commit, = (s for s in spans if s["name"] == "commit")
            assert int(root["startTimeUnixNano"]) <= int(commit["startTimeUnixNano"]), (root, commit)
            assert int(commit["endTimeUnixNano"]) <= int(root["endTimeUnixNano"]), (root, commit)
            assert values(root)["db.operation.name"] == "lpush"

            leader.conn().call("HSET", "h", "f", "v")
            wait_for("the write at the leader", lambda: stages(collector.trace_of("hset", leader))["apply"] == 3)
            assert "forward" not in stages(collector.trace_of("hset", leader))
            path, headers = collector.requests[0]
            assert path == "/v1/traces" and headers["Content-Type"] == "application/json", (path, headers)
            assert headers["Authorization"] == "Bearer x=y" and headers["X-Org"] == "7", headers
            assert "orders" not in json.dumps(collector.spans) and "values are" not in json.dumps(collector.spans)


def test_reads_and_errors():
    with Collector() as collector, Cluster(1, extra=["--otlp-endpoint", collector.endpoint + "/v1/traces",
                                                     "--trace-one-in", "1"]) as c:
        wait_level(c)
        node = c.nodes[0]
        conn = node.conn()
        conn.call("SET", "k", "v")
        conn.call("STRLEN", "k")
        try:
            conn.call("LPUSH", "k", "v")
            raise AssertionError("a string took an element")
        except ReplyError:
            pass
        wait_for("the spans", lambda: collector.trace_of("strlen", node) and collector.trace_of("lpush", node))
        spans = collector.trace_of("strlen", node)
        check_tree(spans, "strlen")
        assert stages(spans) == {"strlen": 1, "confirm": 1, "read": 1}, spans
        root = check_tree(collector.trace_of("lpush", node), "lpush")
        assert root["status"] == {"code": 2, "message": "WRONGTYPE"}, root


def test_a_restart_tells_no_old_spans():
    with Collector() as collector, Cluster(1, extra=["--otlp-endpoint", collector.endpoint, "--trace-one-in", "1",
                                                     "--commit-interval", "60000"]) as c:
        node = c.nodes[0]
        node.call("SET", "k", "v")
        wait_for("its spans", lambda: stages(collector.trace_of("set", node))["apply"] == 1)
        node.kill()  # what was not committed to the database is applied again
        node.start().wait_ready()
        node.call("INCR", "n")
        wait_for("later spans", lambda: stages(collector.trace_of("incr", node))["apply"] == 1)
        assert stages(collector.trace_of("set", node))["apply"] == 1


def test_a_collector_that_is_gone_costs_nothing_but_traces():
    with Collector(status=503) as collector, Cluster(1, extra=["--otlp-endpoint", collector.endpoint,
                                                               "--trace-one-in", "3"]) as c:
        node = c.nodes[0]
        conn = node.conn()
        for i in range(300):
            conn.call("SET", f"k{i}", "v")

        def lost():
            return node.counter("trace_spans_lost_total")

        # Each of a hundred, more or less, has five spans.
        wait_for("the loss", lambda: lost() > 0)
        assert 50 * 5 < lost() + len(collector.spans) < 200 * 5, lost()
        assert "status 503" in node.log_text()
        assert conn.call("GET", "k299") == b"v"


def test_wrong_settings_are_named():
    c = Cluster(1)
    node = c.nodes[0]
    for words, why in ((["--otlp-endpoint", "collector:4318"], "must begin with http:// or https://"),
                       (["--otlp-endpoint", "http://127.0.0.1:4318", "--otlp-headers", "Bearer"], "NAME=VALUE"),
                       (["--trace-one-in", "0"], "trace-one-in")):
        code, said = node.run(*words)
        assert code == 78 and why in said, (words, code, said)


if __name__ == "__main__":
    run_tests([test_a_write_is_seen_on_every_node, test_reads_and_errors, test_a_restart_tells_no_old_spans,
               test_a_collector_that_is_gone_costs_nothing_but_traces, test_wrong_settings_are_named])
