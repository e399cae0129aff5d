#!/usr/bin/env python3
"""The files in deploy/kubernetes: their pods run as machines with the names that Kubernetes would give them, and the
real API server and controllers manage them, if they are installed (kube-apiserver, kube-controller-manager, etcd and
kubectl on the PATH; conda-forge has them).
Run: HOLDFASTD=build/holdfastd tests/cluster/test_kubernetes.py [part of a test's name ...]"""
import contextlib
import json
import os
import re
import shlex
import subprocess
import textwrap

from api_server import ApiServer
from clusters import MIB, ShimCluster
from harness import PATIENCE, run_tests, wait_for
from releases import TOP
from replies import outcome
from shells import machines

FOLDER = os.path.join(TOP, "deploy", "kubernetes")
DOMAIN = "holdfast-nodes.shop.svc"


def manifest(name="holdfast.yaml"):
    with open(os.path.join(FOLDER, name), encoding="utf-8") as f:
        return f.read()


def probe(name="holdfast.yaml"):
    return re.search(r'readinessProbe:.*\n.*path: "(.*)"', manifest(name=name))[1]


class Pods:
    """Four machines that run what a pod runs, in the namespace `shop`."""

    ADDRESSES = [f"10.0.0.{i}" for i in range(1, 5)]

    def __init__(self, shell):
        self.shell = shell
        for i, address in enumerate(self.ADDRESSES):
            for file in "names", "inside":
                shell.run(f"echo {address} holdfast-shards-{i}.holdfast-shards.shop.svc >>{file}")
            shell.run(f"echo {address} holdfast-{i}.{DOMAIN} >>names")  # as in another namespace
            shell.run(f"echo {address} holdfast-{i}.{DOMAIN} holdfast-{i}.holdfast-nodes >>inside")
        shell.run("cat /etc/hosts >>names; mount --bind names /etc/hosts")
        shell.run(f"export HOLDFAST_PASSWORD=secret HOLDFAST_SERVER=holdfast-1.{DOMAIN}:7379")

    def stop(self, i):
        self.shell.run(f"ssh {self.ADDRESSES[i]} systemctl stop holdfast")

    def start(self, i, text=None, name="holdfast"):
        script = textwrap.dedent(re.search(r"\n( +)args:\n +- \|\n(.*?)\n\1env:", text or manifest(), re.S)[2])
        script = "echo $$ >/var/lib/pid\n" + script.replace("/data", "data")
        env = f"HOSTNAME={name}-{i} POD_NAMESPACE=shop HOLDFAST_PEER_SECRET=of-all-nodes-and-nobody-else " \
            f"HOLDFAST_REQUIREPASS=secret NODE_NAME=host{i % 3}.{'x' * 70}"
        home = f"machines/{self.ADDRESSES[i]}"
        self.stop(i)
        self.shell.run(f"cp inside {home}/etc/hosts; printf %s {shlex.quote(script)} >{home}/home/pod")
        self.shell.run(f"ssh {self.ADDRESSES[i]} '{env} setsid sh -e pod >>/var/lib/log 2>&1 </dev/null &'")

    def wait_ready(self, *numbers, name="holdfast.yaml"):
        for i in numbers:
            ask = f"curl -s --noproxy '*' -o page -w %{{http_code}} 'http://{self.ADDRESSES[i]}:8379{probe(name)}'"
            wait_for(f"pod {i}", lambda: self.shell.run(ask) == "200")


def test_pods_form_a_cluster_and_more_join_it():
    with machines(*Pods.ADDRESSES) as shell:
        pods = Pods(shell)
        for i in range(3):
            pods.start(i)
        pods.wait_ready(0, 1, 2)
        wait_for("all addresses", lambda: "3 of 3 nodes answer" in shell.run("holdfast status"))
        for address in Pods.ADDRESSES[:3]:  # two of them redirect
            said = shell.run(f"REDISCLI_AUTH=secret redis-cli -c -h {address} -p 7879 SET greeting hello")
            assert said.endswith("OK"), said
        said = shell.run("holdfast cli --raw --server 10.0.0.1:26379 SENTINEL GET-MASTER-ADDR-BY-NAME mymaster")
        assert re.fullmatch(rf"holdfast-\d\.{DOMAIN}\n7379", said), said
        pods.start(3)
        pods.wait_ready(3)
        assert re.search(r"holdfast-3 +voter", shell.run(f"holdfast member list --server {Pods.ADDRESSES[3]}:7379"))
        for i in range(4):
            pods.stop(i)
        for i in (1, 2, 3):  # pod 0 does not come back
            pods.start(i)
        pods.wait_ready(1, 2, 3)
        assert shell.run("holdfast cli --raw GET greeting") == "hello"


class SixPods(Pods):
    ADDRESSES = [f"10.0.0.{i}" for i in range(1, 7)]


def test_idle_pods_are_ready_and_become_a_shard():
    with machines(*SixPods.ADDRESSES) as shell:
        pods = SixPods(shell)
        for i in range(3):
            pods.start(i)
            pods.start(i + 3, manifest(name="shards.yaml"), name="holdfast-shards")
        pods.wait_ready(0, 1, 2)
        pods.wait_ready(3, 4, 5, name="shards.yaml")
        assert shell.run(f"curl -s --noproxy '*' -o page -w %{{http_code}} 'http://10.0.0.4:8379{probe()}'") == "503"
        said = shell.run("holdfast rebalance --shards 2 && echo done")
        assert said.endswith("done"), said
        pods.wait_ready(*range(6))
        for key in "ab":
            assert shell.run(f"REDISCLI_AUTH=secret redis-cli -c -h 10.0.0.1 -p 7879 SET {key} 1").endswith("OK")
        for address in "10.0.0.1", "10.0.0.4":
            assert f"machine:host0.{'x' * 58}" in shell.run(f"holdfast cli --server {address}:7379 INFO shards").split()
        pods.stop(1)
        pods.stop(2)
        ask = f"curl -s --noproxy '*' 'http://10.0.0.1:8379{probe()}'"
        wait_for("the outage of shard 0", lambda: shell.run(ask).startswith("ready for other shards"))
        assert shell.run("REDISCLI_AUTH=secret redis-cli --raw -h 10.0.0.1 -p 7379 GET a") == "1"
        pods.stop(0)
        pods.wait_ready(3, 4, 5, name="all-pods.yaml")


def test_pods_with_new_volumes_join_again():
    with machines(*Pods.ADDRESSES) as shell:
        pods = Pods(shell)
        for i in range(4):
            pods.start(i)
        pods.wait_ready(0, 1, 2, 3)
        assert shell.run("holdfast cli --raw SET greeting hello") == "OK"
        for i in (0, 3):  # one that formed the cluster, and one that joined it
            pods.stop(i)
            assert shell.run(f"rm -r machines/{Pods.ADDRESSES[i]}/home/data") == ""
            pods.start(i)
            pods.wait_ready(i)
            assert shell.run(f"holdfast cli --raw --server {Pods.ADDRESSES[i]}:7379 GET greeting") == "hello"
        members = shell.run("holdfast member list --server 10.0.0.4:7379").splitlines()[1:]
        assert [line.split()[:3] for line in members] == [
            ["2", "2", "voter"], ["3", "3", "voter"], ["5", "1", "voter"], ["6", "holdfast-3", "voter"]], members


def test_pods_stay_ready_when_disk_space_is_low():
    with ShimCluster() as c:
        c.leader().call("SET", "k", "v")
        for node in c.nodes:
            node.rules(f"free * {200 * MIB}")
        for node in c.nodes:
            wait_for("low disk space", lambda: node.http("/readyz")[0] == 503)
            code, text = node.http(probe())
            assert code == 200 and "disk space is low" in text, text
        leader, (follower, other) = c.leader(), c.followers()
        wait_for("the leader to learn of the shortage", lambda: "NOSPACE" in outcome(follower, "SET", "more", "v"))
        assert follower.call("DEL", "k") == 1
        leader.kill()
        other.kill()
        wait_for("a node without a leader to be unready", lambda: follower.http(probe())[0] == 503)


class Namespace:
    def __init__(self, server, name):
        self.server, self.name, self.log = server, name, os.path.join(server.dir, f"{name}.log")
        server.kubectl("create", "namespace", name)

    def kubectl(self, *words, text=None):
        return self.server.kubectl("-n", self.name, *words, text=text)

    def uids(self):
        """By the name without "holdfast-": 0, or "shards-0"."""
        pods = self.server.request(f"/api/v1/namespaces/{self.name}/pods")["items"]
        names = {pod["metadata"]["name"].split("-", 1)[1]: pod["metadata"]["uid"] for pod in pods}
        return {int(name) if name.isdigit() else name: uid for name, uid in names.items()}

    def report(self, i, is_ready):
        """A ready pod has been so for longer than minReadySeconds."""
        condition = {"type": "Ready", "status": str(is_ready), "lastTransitionTime": "2020-01-01T00:00:00Z"}
        self.server.request(f"/api/v1/namespaces/{self.name}/pods/holdfast-{i}/status",
                            {"status": {"phase": "Running", "conditions": [condition]}})

    def start(self, *ready):
        """All pods exist before any is ready, as a new cluster and one that restarts need it."""
        wait_for("three pods", lambda: len(self.uids()) == 3, every=0.2)
        for i in range(3):
            self.report(i, i in ready)
        return self.settle(len(ready))

    def settle(self, n_available):
        """Waits until the controller has acted on the latest changes."""
        def has_acted():
            it = self.server.request(f"/apis/apps/v1/namespaces/{self.name}/statefulsets/holdfast")
            return it["status"].get("observedGeneration") == it["metadata"]["generation"] and \
                it["status"].get("availableReplicas") == n_available
        wait_for("the controller", has_acted, every=0.2)
        return self.uids()

    def wait_replaced(self, before):
        """The pods that are new, when at least one is."""
        return wait_for("a new pod", lambda: {i for i, uid in self.uids().items() if uid != before[i]}, every=0.2)

    def wait_said(self, last_line):
        def has_said():
            with open(self.log, encoding="utf-8") as f:
                return f.read().endswith(last_line + "\n")
        wait_for(last_line, has_said)

    @contextlib.contextmanager
    def rollout(self):
        with open(self.log, "wb") as log:
            p = subprocess.Popen([os.path.join(FOLDER, "rollout"), "-n", self.name], env=self.server.env, stdout=log)
        try:
            yield
            assert p.wait(PATIENCE) == 0
        finally:
            p.kill()
            p.wait()


def check_rollout_with_a_pod_down(ns):
    said = ns.kubectl("apply", "--validate=strict", "-k", FOLDER)
    assert "statefulset.apps/holdfast created" in said and said.count("created") == 4, said
    pods = ns.start(1, 2)
    spec = json.loads(ns.kubectl("get", "pod", "holdfast-0", "-o", "json"))["spec"]
    assert spec["containers"][0]["image"] == "holdfast:latest" and spec["enableServiceLinks"] is False, spec
    ns.kubectl("rollout", "restart", "statefulset/holdfast")
    assert ns.settle(2) == pods, "the controller has stopped a second pod"
    with ns.rollout():
        for i in (0, 2, 1):
            assert ns.wait_replaced(pods) == {i}
            pods = ns.uids()
            ns.report(i, False)
            ns.wait_said("waiting until all 3 pods are available")
            assert ns.uids() == pods
            ns.report(i, True)


def check_rollout_without_a_majority(ns):
    """Pods that are unready may only be waiting for each other, and the budget protects them as well."""
    ns.kubectl("apply", "-k", FOLDER)
    pods = ns.start(2)
    ns.kubectl("rollout", "restart", "statefulset/holdfast")
    with ns.rollout():
        ns.wait_said("waiting: the disruption budget does not allow stopping holdfast-1")
        assert ns.uids() == pods
        ns.kubectl("delete", "pods", "--all", "--wait=false")
        ns.start(0, 1, 2)


def check_rollout_with_shards(ns):
    """One budget covers both sets, and the service selects no pod that may be idle."""
    further = [f"shards-{i}" for i in range(3)]
    ns.kubectl("apply", "-k", FOLDER)
    ns.start(0, 1, 2)
    ns.kubectl("apply", "--validate=strict", "-f", os.path.join(FOLDER, "shards.yaml"))
    wait_for("six pods", lambda: len(ns.uids()) == 6, every=0.2)
    for name in further:
        ns.report(name, name != "shards-0")
    selector = json.loads(ns.kubectl("get", "service", "holdfast", "-o", "json"))["spec"]["selector"]
    assert "shards" not in ns.kubectl("get", "pods", "-l", ",".join(map("=".join, selector.items())))
    wait_for("the budget to count six pods", lambda: [
        ns.server.request(f"/apis/policy/v1/namespaces/{ns.name}/poddisruptionbudgets/holdfast")["status"][field]
        for field in ("expectedPods", "currentHealthy", "disruptionsAllowed")] == [6, 5, 0], every=0.2)
    pods = ns.uids()
    ns.kubectl("rollout", "restart", "statefulset/holdfast-shards")
    with ns.rollout():
        for name in "shards-0", "shards-2", "shards-1":
            assert ns.wait_replaced(pods) == {name}
            pods = ns.uids()
            ns.wait_said("waiting until all 6 pods are available")
            ns.report(name, True)


def test_rollouts_keep_the_majority():
    with ApiServer() as server:
        check_rollout_with_a_pod_down(Namespace(server, "one-down"))
        check_rollout_without_a_majority(Namespace(server, "two-down"))
        check_rollout_with_shards(Namespace(server, "shards"))


if __name__ == "__main__":
    run_tests([f for name, f in list(globals().items()) if name.startswith("test_")])
