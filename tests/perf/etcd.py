"""A three-node etcd cluster on loopback with default settings, for comparisons."""
import json
import os
import pathlib
import subprocess
import tempfile
import urllib.request

from harness import free_ports, wait_for

# Debian's golang-etcd-server-dev installs the client library in this GOPATH.
GO = {"GO111MODULE": "off", "GOPATH": "/usr/share/gocode"}


def post(port, path, body, timeout=5):
    request = urllib.request.Request(f"http://127.0.0.1:{port}/v3/{path}", json.dumps(body).encode())
    with urllib.request.urlopen(request, timeout=timeout) as reply:
        return json.load(reply)


class Etcd:
    def __init__(self, keys):
        self.keys = keys
        self.dir, first = tempfile.TemporaryDirectory(prefix="holdfast-perf-etcd-"), free_ports(6)
        self.ports, self.processes = [first, first + 2, first + 4], {}  # each is followed by its peer port
        self.generator = os.path.join(self.dir.name, "load")

    def __enter__(self):
        source = pathlib.Path(__file__).with_name("etcd_load.go")
        subprocess.run(["/usr/bin/go", "build", "-o", self.generator, source], check=True, env={**os.environ, **GO})
        for port in self.ports:
            self.start(port)
        return self

    def __exit__(self, *_):
        for port in list(self.processes):
            self.kill(port)
        self.dir.cleanup()

    def start(self, port):
        client, peer = f"http://127.0.0.1:{port}", f"http://127.0.0.1:{port + 1}"
        members = ",".join(f"n{p}=http://127.0.0.1:{p + 1}" for p in self.ports)
        self.processes[port] = subprocess.Popen(
            ["etcd", f"--name=n{port}", f"--data-dir={self.dir.name}/{port}", f"--initial-cluster={members}",
             f"--listen-client-urls={client}", f"--advertise-client-urls={client}", f"--listen-peer-urls={peer}",
             f"--initial-advertise-peer-urls={peer}"], stderr=subprocess.DEVNULL)

    def kill(self, port):
        process = self.processes.pop(port)
        process.kill()
        process.wait()

    def leader(self):
        """The leader's client port, once all members agree on it."""
        def find():
            status = {port: post(port, "maintenance/status", {}) for port in self.ports}
            leaders = {s.get("leader") for s in status.values()}
            return next((port for port, s in status.items() if leaders == {s["header"]["member_id"]}), None)
        return wait_for("a leader of etcd", find, 60)

    def load(self, op, clients, seconds):
        return json.loads(subprocess.check_output([self.generator, f"-server=127.0.0.1:{self.leader()}", f"-op={op}",
                                                   f"-clients={clients}", f"-seconds={seconds}",
                                                   f"-keys={self.keys}"]))
