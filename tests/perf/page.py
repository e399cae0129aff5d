#!/usr/bin/env python3
"""What the page at /ui costs idle nodes: processor time of three of them, without a browser and with one that shows the
overview of all (its requests are played here, every five seconds). In percent of a core.
Run: HOLDFASTD=build/holdfastd tests/perf/page.py [seconds]"""
import http.client
import json
import os
import sys
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "cluster"))
from harness import Cluster  # noqa: E402

EVERY_S = 5


def busy_s(node):
    """Of all its threads, exactly."""
    total = 0
    for task in os.listdir(f"/proc/{node.proc.pid}/task"):
        with open(f"/proc/{node.proc.pid}/task/{task}/schedstat", encoding="ascii") as f:
            total += int(f.read().split()[0])
    return total / 1e9


class Browser:
    def __init__(self, port):
        self.conn = http.client.HTTPConnection("127.0.0.1", port)
        self.headers = {"Content-Type": "application/json"}
        self.headers["Authorization"] = "Bearer " + self.ask("POST", "/ui/login", {})["token"]

    def ask(self, method, path, body=None):
        self.conn.request(method, path, json.dumps(body), self.headers)
        return json.loads(self.conn.getresponse().read())

    def look(self, nodes):
        self.ask("GET", "/status")
        replies = self.ask("POST", "/ui/run", {"commands": [
            ["HF.NODE", str(n.number), *what] for n in nodes for what in (["INFO"], ["HF.HISTORY", "20"])]})["replies"]
        assert not any(isinstance(r, dict) and "error" in r for r in replies), replies


def measure(nodes, seconds, look):
    began, before = time.monotonic(), [busy_s(n) for n in nodes]
    while (passed := time.monotonic() - began) < seconds:
        look()
        time.sleep(min(EVERY_S, seconds - passed))
    passed = time.monotonic() - began
    return [100 * (busy_s(n) - b) / passed for n, b in zip(nodes, before)]


def main():
    seconds = int(sys.argv[1]) if len(sys.argv) > 1 else 60
    with Cluster(3) as c:
        nodes = sorted(c.nodes, key=lambda n: n is not c.leader())
        time.sleep(2)  # the start is over
        alone = measure(nodes, seconds, lambda: None)
        browser = Browser(nodes[1].http_port)
        seen = measure(nodes, seconds, lambda: browser.look(nodes))
        for who, a, b in zip(("leader", "node of the page", "third node"), alone, seen):
            print(f"{who:18} {a:.3f} %  with the page {b:.3f} %  more {b - a:.3f} %")


if __name__ == "__main__":
    main()
