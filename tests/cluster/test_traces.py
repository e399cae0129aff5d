#!/usr/bin/env python3
"""Traces of commands: an OpenTelemetry collector of this test's own gets the spans of all nodes, and they fit together.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_traces.py [part of a test's name ...]"""
import collections
import http.server
import json
import threading
import time

from harness import Cluster, ReplyError, run_tests, wait_for


class Collector:
    """Takes OTLP over HTTP as JSON. `first` are the responses to the first requests and `then` is the one to all
    others, each as (status, headers, body); status 0 closes the connection instead."""

    def __init__(self, *first, then=(200, {}, {})):
        outer = self
        self.spans, self.requests, self.batches, self.times = [], [], [], []
        responses = iter(first)

        class Handler(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def do_POST(self):
                body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
                outer.requests.append((self.path, dict(self.headers)))
                outer.times.append(time.monotonic())
                outer.batches.append(body["resourceSpans"][0]["scopeSpans"][0]["spans"])
                status, headers, answer = next(responses, then)
                if status == 0:
                    self.close_connection = True
                    return
                if status == 200:
                    for resource in body["resourceSpans"]:
                        about = values(resource["resource"])
                        for scope in resource["scopeSpans"]:
                            outer.spans += [{**span, "node": about["service.instance.id"], "about": about}
                                            for span in scope["spans"]]
                answer = answer if isinstance(answer, bytes) else json.dumps(answer).encode()
                self.send_response(status)
                for name, value in headers.items():
                    self.send_header(name, value)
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


def traced(collector, *settings, one_in=1):
    return Cluster(1, extra=["--otlp-endpoint", collector.endpoint, "--trace-one-in", str(one_in), *settings])


def test_headers_are_percent_decoded():
    text = "Authorization=Basic%20YTpi%3D%3d, X-List = a%2Cb+c ,X-Rate=100%,X-Once=%2541,X-Empty=,"
    with Collector() as collector, traced(collector, "--otlp-headers", text) as c:
        c.nodes[0].call("SET", "k", "v")
        _, headers = wait_for("a request", lambda: collector.requests)[0]
        wanted = {"Authorization": "Basic YTpi==", "X-List": "a,b+c", "X-Rate": "100%", "X-Once": "%41", "X-Empty": ""}
        assert wanted.items() <= headers.items(), headers


def test_retryable_failures_lose_no_spans():
    soon = {"Retry-After": "1"}
    for failures in ([(429, {"Retry-After": "2"}, {}), (502, soon, b"<html>"), (503, soon, {}), (504, soon, b"")],
                     [(0, {}, b""), (503, {}, {})]):
        with Collector(*failures) as collector, traced(collector) as c:
            node = c.nodes[0]
            node.call("SET", "k", "v")
            wait_for("the spans", lambda: node.counter("trace_spans_sent_total"))
            n = len(failures)
            assert collector.batches[:n + 1] == [collector.batches[0]] * (n + 1)
            assert node.counter("trace_retries_total") == n and node.counter("trace_spans_lost_total") == 0
            for i, (_, headers, _) in enumerate(failures):  # never earlier than asked, or than half of the backoff
                least = int(headers.get("Retry-After", 0)) or 2 ** i / 2
                assert collector.times[i + 1] - collector.times[i] > least - 0.1, (i, collector.times)


def test_a_node_stops_while_it_waits_to_retry():
    with Collector(then=(429, {"Retry-After": "3600"}, {})) as collector, traced(collector) as c:
        node = c.nodes[0]
        node.call("SET", "k", "v")
        wait_for("a request", lambda: collector.requests)
        assert node.stop() == 0
        assert "status 429" in node.log_text() and len(collector.requests) == 1


def test_rejected_spans_are_counted_and_not_repeated():
    every = None
    cases = [((200, {}, {"partialSuccess": {"rejectedSpans": "2", "errorMessage": "too\nold"}}), 2),
             ((200, {}, {"partialSuccess": {"rejectedSpans": 1}}), 1),
             ((200, {}, {"partialSuccess": {"rejectedSpans": "9" * 30}}), every),
             ((400, {}, {"message": "unknown tenant"}), every),
             ((500, {}, b"\xff"), every),
             ((200, {}, b"[not JSON"), 0)]
    with Collector(*(response for response, _ in cases)) as collector, traced(collector) as c:
        node, total, rejected = c.nodes[0], 0, 0
        for i, (_, n) in enumerate(cases):
            node.call("SET", "k", "v")
            wait_for("a request", lambda: len(collector.batches) > i)
            total += len(collector.batches[i])
            rejected += len(collector.batches[i]) if n is every else n
            wanted = {"sent": total - rejected, "lost": rejected, "rejected": rejected}
            wait_for(f"{wanted}", lambda: {k: node.counter(f"trace_spans_{k}_total") for k in wanted} == wanted)
        assert node.counter("trace_retries_total") == 0
        assert "status 400: unknown tenant" in node.log_text() and "\nold" not in node.log_text()


def test_a_collector_that_is_gone_costs_nothing_but_traces():
    with Collector(then=(503, {"Retry-After": "1"}, {})) as collector, traced(collector, one_in=3) as c:
        node = c.nodes[0]
        conn = node.conn()
        for i in range(300):
            conn.call("SET", f"k{i}", "v")

        def lost():
            return node.counter("trace_spans_lost_total")

        # Each of a hundred, more or less, has five spans.
        wait_for("the loss of several batches", lambda: lost() > 0 and lost() + len(collector.spans) > 50 * 5, 120)
        assert lost() + len(collector.spans) < 200 * 5, lost()
        wait_for("the log", lambda: "status 503" in node.log_text())
        assert collector.batches[:5] == [collector.batches[0]] * 5 and node.counter("trace_spans_rejected_total") == 0
        assert conn.call("GET", "k299") == b"v"


def test_wrong_settings_are_named():
    c = Cluster(1)
    node = c.nodes[0]
    for words, why in ((["--otlp-endpoint", "collector:4318"], "must begin with http:// or https://"),
                       (["--otlp-endpoint", "http://127.0.0.1:4318", "--otlp-headers", "Bearer"], "NAME=VALUE"),
                       (["--trace-one-in", "0"], "trace-one-in")):
        code, said = node.run(*words)
        assert code == 78 and why in said, (words, code, said)
    for headers, why in (("A=secret%0D%0AB: c", "control character"), ("A=secret%0a", "control character"),
                         ("A=secret%00", "control character"), ("A=b,C%0AD=secret", "not valid"),
                         ("A: b=secret", "not valid"), ("=secret", "not valid"), ("A=b,secret", "%2C")):
        code, said = node.run("--otlp-endpoint", "http://127.0.0.1:4318", "--otlp-headers", headers)
        assert code == 78 and why in said and "secret" not in said, (headers, code, said)


if __name__ == "__main__":
    run_tests([f for name, f in list(globals().items()) if name.startswith("test_")])
