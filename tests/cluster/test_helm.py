#!/usr/bin/env python3
"""The chart in deploy/helm, which Helm installs in the Kubernetes of kubelet.py, with real nodes and jobs.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_helm.py [part of a test's name ...]"""
import atexit
import base64
import contextlib
import functools
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys

from extension import PYTHON
from harness import CLEAN, HOLDFASTD, PATIENCE, Skip, run_tests, wait_for
from kubelet import ZONES, Kubernetes, isolate, programs
from operator_shell import commands_for_tls
from releases import LAST_COMMIT, LAST_LEVEL, TOP, old_server
from shells import TOOL
from stores import BUCKET, KEY, SECRET, Minio

CHART = os.path.join(TOP, "deploy", "helm")
VERSION = re.search(r"appVersion: (.*)", pathlib.Path(CHART, "Chart.yaml").read_text(encoding="utf-8"))[1]
IMAGE = f"holdfast:{VERSION}"
TEXT = "a\"b'c\\ $(POD_NAMESPACE) $$ `id` #: {{x}}"
NAME = "shop-holdfast"


@functools.cache
def kubernetes():
    if shutil.which("helm") is None:
        raise Skip("helm is not there")
    image = programs(HOLDFASTD, kubectl="kubectl")
    cluster = Kubernetes({IMAGE: image, "holdfast:latest": image}).__enter__()
    atexit.register(cluster.__exit__)
    return cluster


class Namespace:
    def __init__(self, name):
        self.cluster, self.name = kubernetes(), name
        self.dir = pathlib.Path(self.cluster.dir, name)
        self.dir.mkdir()
        self.env = {**{k: v for k, v in CLEAN.items() if not k.lower().endswith("_proxy")}, "HOME": str(self.dir),
                    "KUBECONFIG": self.cluster.env["KUBECONFIG"]}
        self.kubectl("create", "namespace", name)
        self.kubectl("label", "namespace", name, "pod-security.kubernetes.io/enforce=restricted")
        self.secret("holdfast", {"peer-secret": "of-all-nodes-and-nobody-else", "password": "secret",
                                 "metrics-password": "for-prometheus"})

    def __enter__(self):
        self.cluster.stops.clear()
        return self

    def __exit__(self, kind, *_):
        if kind is not None:
            logs = self.run("sh", "-c", f"tail -n 12 ../logs/{self.name}.* || true")
            print(logs, *self.cluster.faults, file=sys.stderr)
        self.kubectl("delete", "statefulsets,jobs", "--all")
        self.wait_for_pods(0)
        assert not self.cluster.faults, self.cluster.faults

    def run(self, *words, text=None, fails=False):
        p = subprocess.run(words, input=text or "", cwd=self.dir, env=self.env, capture_output=True, text=True,
                           timeout=12 * PATIENCE, check=False)
        assert bool(p.returncode) == fails, (words[-6:], p.stdout, p.stderr)
        return (p.stdout + p.stderr if fails else p.stdout).strip()

    def kubectl(self, *words, text=None):
        return self.cluster.kubectl("-n", self.name, *words, text=text)

    def secret(self, name, data):
        self.kubectl("create", "secret", "generic", name, *(f"--from-literal={k}={v}" for k, v in data.items()))

    def helm(self, *words, fails=False):
        return self.run("helm", "-n", self.name, *words, fails=fails)

    def apply(self, values, *options, release="shop", fails=False):
        return self.run("helm", "-n", self.name, "upgrade", "--install", release, CHART, "-f", "-", *options,
                        text=json.dumps({"existingSecret": "holdfast", **values}), fails=fails)

    def log_of(self, job):
        logs = pathlib.Path(self.cluster.dir, "logs").glob(f"{self.name}.{NAME}-{job}-*")
        return max(logs, key=os.path.getmtime).read_text()

    def pods(self):
        return {pod.name: pod for pod in self.cluster.nodes(self.name)}

    def wait_for_pods(self, n):
        wait_for(f"{n} pods", lambda: len(self.pods()) == n, every=0.2)

    def holdfast(self, *words, pod=f"{NAME}-0"):
        """As kubectl exec would run it."""
        it = self.pods()[pod]
        return self.run(*it.command(it.spec["containers"][0], ["holdfast", *words]))

    def images(self):
        return [pod.spec["containers"][0]["image"] for _, pod in sorted(self.pods().items())]

    def take_stops(self):
        stops, self.cluster.stops[:] = list(self.cluster.stops), []
        return stops

    def check_rolled(self, name=NAME):
        """Each pod was stopped once, while the two others answered that they were ready."""
        stops = self.take_stops()
        assert stops == [(f"{name}-{i}", []) for i in (2, 1, 0)], stops

    def order(self, service=NAME, ca=None):
        """Runs the program of the README through the service, and reads its results with each protocol."""
        host = self.cluster.host_of(self.name, service)
        login = ["--server", f"{host}:7379", "-a", "secret", *(["--tls", "--cacert", ca] if ca else [])]
        self.run(TOOL, "sql", *login, "CREATE TABLE orders(item)")
        self.run(TOOL, "topic", *login, "create", "placed")
        program = re.search(r"(?s)```python\n(.*?)```", pathlib.Path(TOP, "README.md").read_text(encoding="utf-8"))[1]
        options = f"host={host!r}, password='secret', ssl={bool(ca)}, ssl_ca_certs={ca!r}, "
        self.run(PYTHON, "-c", program.replace("Redis(", f"Redis({options}"))
        secure = ["--cacert", ca] if ca else []
        assert self.run("redis-cli", "-h", host, "-p", "7379", "-a", "secret", *(["--tls"] if ca else []), *secure,
                        "GET", "sold:book") == "1"
        query = {"requests": [{"type": "execute", "stmt": {"sql": "SELECT item FROM orders"}}, {"type": "close"}]}
        answer = self.run("curl", "-sSf", *secure, "-u", "default:secret", "--json", json.dumps(query),
                          f"http{'s' if ca else ''}://{host}:8080/v2/pipeline")
        assert json.loads(answer)["results"][0]["response"]["result"]["rows"] == [[{"type": "text", "value": "book"}]]
        settings = ["sasl.mechanism=PLAIN", "sasl.username=default", "sasl.password=secret",
                    f"security.protocol=SASL_{'SSL' if ca else 'PLAINTEXT'}",
                    *([f"ssl.ca.location={ca}", "ssl.endpoint.identification.algorithm=https"] if ca else [])]
        assert self.run("kcat", "-b", f"{host}:9092", *(f"-X{s}" for s in settings), "-Ceq", "-t", "placed") == "book"


def with_last_release(ns):
    """Its image lacks kubectl here, so the jobs need another one."""
    ns.cluster.images["holdfast:last"] = programs(old_server())
    return {"image": {"tag": "last"}, "hooks": {"image": IMAGE}}


def check_held(ns, pod=f"{NAME}-0"):
    assert f"feature_level:{LAST_LEVEL}" in ns.holdfast("cli", "INFO", "members", pod=pod).split()


def test_upgrade_and_rollback_stop_one_voter_at_a_time_and_do_not_finalize():
    with Namespace("upgrade") as ns:
        last = with_last_release(ns)
        ns.apply({"image": last["image"]}, fails=True)
        assert "set hooks.image" in ns.log_of("check") and not ns.pods()
        ns.apply(last)
        assert ns.holdfast("cli", "INCR", "steps") == "1"
        ns.apply({}, "--wait")
        ns.check_rolled()
        assert ns.images() == [IMAGE] * 3 and ns.holdfast("cli", "INCR", "steps") == "2"
        check_held(ns)
        ns.helm("rollback", "shop")
        ns.check_rolled()
        assert ns.images() == ["holdfast:last"] * 3 and ns.holdfast("cli", "INCR", "steps") == "3"
        check_held(ns)


def test_a_bad_upgrade_ends_at_the_first_pod():
    with Namespace("bad") as ns:
        ns.apply({})
        pods = ns.pods()
        ns.apply({"settings": {"maxclient": 5}}, fails=True)
        assert "maxclient" in ns.log_of("check") and ns.pods() == pods

        # A pod is already down, and its successor does not start either.
        pods[f"{NAME}-0"].signal(9)
        wait_for("two endpoints", lambda: len(ns.cluster.endpoints(ns.name, NAME)) == 2, every=0.2)
        ns.apply({"settings": {"log-file": "/usr/log"}}, "--timeout", "15s", fails=True)
        assert ns.take_stops() == [(f"{NAME}-0", [])]
        assert f"replacing {NAME}-0\nwaiting until all 3 pods are available" in ns.log_of("rollout")
        assert ns.holdfast("cli", "SET", "k", "v", pod=f"{NAME}-1") == "OK"
        ns.helm("rollback", "shop", "1", "--wait")
        assert ns.take_stops() == [(f"{NAME}-0", [])]
        assert ns.holdfast("cli", "GET", "k") == "v"


def test_two_releases_serve_three_protocols_and_keep_their_volumes():
    with Namespace("two") as ns:
        assert "the secret absent does not exist" in ns.apply({"existingSecret": "absent"}, fails=True)
        assert "the secret absent does not exist" in ns.apply({"tls": {"existingSecret": "absent"}}, fails=True)
        ns.secret("half", {"password": "secret"})
        assert "key peer-secret of the secret half" in ns.apply({"existingSecret": "half"}, fails=True)
        assert ns.helm("list", "-q") == ""

        values = {"shards": {"serveClients": True}}  # the wider selector
        for release, name in ("shop", NAME), ("holdfast", "holdfast"):
            ns.apply(values, release=release)
            ns.order(name)
        for name in NAME, "holdfast":
            assert [e[0] for e in ns.cluster.endpoints(ns.name, name)] == [f"{name}-{i}" for i in range(3)]
            assert ns.kubectl("get", "pdb", name, "-o", "jsonpath={.status.expectedPods}") == "3"

        ns.helm("uninstall", "shop")
        ns.wait_for_pods(3)
        left = ns.kubectl("get", "all,pvc,secrets,roles,rolebindings,configmaps,serviceaccounts,pdb", "-o", "name")
        assert [line for line in left.split() if "shop" in line] == [
            f"persistentvolumeclaim/data-{NAME}-{i}" for i in range(3)], left
        assert ns.holdfast("cli", "INCR", "sold:book", pod="holdfast-0") == "2"
        ns.apply(values)
        assert ns.holdfast("cli", "GET", "sold:book") == "1"


def test_scaling_down_requires_the_removal_of_members():
    with Namespace("scale") as ns:
        ns.apply({})
        ns.apply({"replicas": 4})
        assert re.search(rf"{NAME}-3 +voter", ns.holdfast("member", "list"))
        for attempt in (lambda: ns.apply({}, fails=True)), (lambda: ns.helm("rollback", "shop", "1", fails=True)):
            attempt()
            assert f"would have no pod: {NAME}-3." in ns.log_of("check")
        # Helm leaves a refused rollback pending. The manual has the remedy.
        assert "another operation" in ns.apply({"replicas": 4}, fails=True)
        ns.kubectl("delete", "secret", "-l", "owner=helm,name=shop,status=pending-rollback")
        for i in 1, 2:
            ns.pods()[f"{NAME}-{i}"].signal(9)
        wait_for("the loss of the leader", lambda: not ns.cluster.endpoints(ns.name, NAME), every=0.2)
        ns.apply({}, fails=True)
        assert "cannot be lowered" in ns.log_of("check")
        assert len(ns.pods()) == 4 and not ns.take_stops()

        ns.helm("uninstall", "shop")
        ns.wait_for_pods(0)
        ns.apply({}, fails=True)  # the volumes remember four members
        assert f"would have no pod: {NAME}-3." in ns.log_of("rollout")
        ns.apply({"replicas": 4})
        ns.take_stops()
        ns.holdfast("member", "remove", f"{NAME}-3")
        ns.apply({})
        ns.wait_for_pods(3)
        assert ns.take_stops() == [(f"{NAME}-3", [])]
        assert "3 of 3 nodes answer" in ns.holdfast("status")


def add_claim(ns, name):
    ns.kubectl("create", "-f", "-", text=json.dumps({
        "apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": name},
        "spec": {"accessModes": ["ReadWriteMany"], "resources": {"requests": {"storage": "1Gi"}}}}))


def add_monitoring_types(ns):
    for kind in "PodMonitor", "PrometheusRule":
        plural = f"{kind.lower()}s"
        ns.kubectl("apply", "-f", "-", text=json.dumps({
            "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
            "metadata": {"name": f"{plural}.monitoring.coreos.com"},
            "spec": {"group": "monitoring.coreos.com", "scope": "Namespaced", "names": {"kind": kind, "plural": plural},
                     "versions": [{"name": "v1", "served": True, "storage": True, "schema": {
                         "openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}}]}}))
    ns.kubectl("wait", "--for=condition=Established", "crd", "--all")


def scrape(ns):
    """The metrics of each pod that the PodMonitor selects, fetched as it says."""
    spec = json.loads(ns.kubectl("get", "podmonitor", NAME, "-o", "json"))["spec"]
    (rule,), (endpoint,) = spec["selector"]["matchExpressions"], spec["podMetricsEndpoints"]
    login = ":".join(base64.b64decode(ns.kubectl("get", "secret", it["name"], "-o", f"jsonpath={{.data.{it['key']}}}"))
                     .decode() for it in map(endpoint["basicAuth"].get, ("username", "password")))
    selector = f"{rule['key']} in ({','.join(rule['values'])})"
    for pod in json.loads(ns.kubectl("get", "pods", "-l", selector, "-o", "json"))["items"]:
        port, = (p["containerPort"] for p in pod["spec"]["containers"][0]["ports"] if p["name"] == endpoint["port"])
        host = f"{endpoint['tlsConfig']['serverName']}:{port}"
        yield ns.run("curl", "-sSf", "-u", login, "--cacert", "ca.crt", "--resolve", f"{host}:{pod['status']['podIP']}",
                     f"{endpoint['scheme']}://{host}{endpoint['path']}")


def make_certificate(ns, *, is_trusted=True):
    """With the commands of the manual, and a new CA."""
    create, issue = commands_for_tls()
    create = create.replace("kubectl", f"kubectl -n {ns.name}" if is_trusted else ":")
    ns.run("bash", "-ec", f"{create}\n{issue}".replace("=default", f"={ns.name}"))
    return {"existingSecret": "holdfast-tls"}


def test_tls_zones_monitoring_and_shards():
    with Namespace("all") as ns:
        add_monitoring_types(ns)
        values = {"tls": make_certificate(ns), "zones": {"enabled": True}, "shards": {"replicas": 3},
                  "monitoring": {"podMonitor": True, "rules": True, "dashboard": True}}
        ns.apply({**values, "shards": {"replicas": 6}}, fails=True)
        assert f"lacks these DNS names: {NAME}-shards-3.{NAME} " in ns.log_of("check")
        ns.apply(values)
        ns.order(ca="ca.crt")
        host = ns.cluster.host_of(ns.name, NAME)
        ns.run("redis-cli", "-e", "-h", host, "-p", "7379", "-a", "secret", "PING", fails=True)
        assert [e[0] for e in ns.cluster.endpoints(ns.name, NAME)] == [f"{NAME}-{i}" for i in range(3)]

        listing = json.loads(ns.holdfast("shard", "list", "--json"))
        for nodes in listing["shards"][0]["nodes"], listing["idle"]:
            assert sorted(node["zone"] for node in nodes) == ["east", "north", "west"], nodes
            assert all(node["zone"] == ZONES[node["machine"]] for node in nodes), nodes
        metrics = list(scrape(ns))
        assert ["\nholdfast_idle 1" in text for text in metrics] == [False] * 3 + [True] * 3
        assert all("\nholdfast_peer_links_plain 0" in text for text in metrics[:3])
        assert all("\nholdfast_metrics_restricted 0" in text for text in metrics[:3])

        ns.apply({**values, "shards": {"replicas": 0}})  # idle pods can go
        ns.wait_for_pods(3)
        ns.apply(values)
        ns.holdfast("rebalance", "--shards", "2", "--force")
        ns.apply({**values, "shards": {"replicas": 0}}, fails=True)
        assert f"would have no pod: {NAME}-shards-0 {NAME}-shards-1 {NAME}-shards-2." in ns.log_of("check")
        ns.apply({**values, "replicas": 4}, fails=True)
        assert "cannot be raised after a split" in ns.log_of("check")
        ns.take_stops()
        ns.apply({**values, "shards": {"replicas": 3, "serveClients": True}})
        assert ns.take_stops() == [(f"{NAME}-shards-{i}", []) for i in (2, 1, 0)]
        assert len(ns.cluster.endpoints(ns.name, NAME)) == 6


def test_two_upgrades_enable_tls():
    with Namespace("secure") as ns:
        ns.apply({})
        tls = make_certificate(ns)
        for step in {"replication": "optional"}, {"clientCertificates": "yes"}:
            ns.apply({"tls": {**tls, **step}})
            ns.check_rolled()
        assert "3 of 3 nodes answer" in ns.holdfast("status")
        assert ns.holdfast("cli", "CONFIG", "GET", "tls-replication") == "tls-replication\nyes"


def test_a_change_of_the_ca_is_refused_until_the_pods_trust_both():
    def is_renewed(pod):
        shown = ns.run("sh", "-c", f"openssl s_client -connect {pod.address}:7379 || true")
        return (ns.dir / "tls.crt").read_text() in shown

    def trust(text):
        ns.kubectl("delete", "secret", "holdfast-tls-trust")
        ns.secret("holdfast-tls-trust", {"ca.crt": text})

    def restart():
        former = ns.pods()[f"{NAME}-0"]
        ns.kubectl("delete", "pod", former.name)
        wait_for("its successor", lambda: ns.pods().get(former.name, former) is not former, every=0.2)
        return ns.pods()[former.name]

    def reload(pod):
        pod.update_volumes()
        os.kill(pod.processes[-1].pid, signal.SIGHUP)

    with Namespace("rotate") as ns:
        values = {"tls": make_certificate(ns)}
        ns.kubectl("annotate", "secret", "holdfast-tls-trust", "cert-manager.io/certificate-name=shop")
        assert "name that in tls.caSecret" in ns.apply(values, fails=True)
        old = (ns.dir / "ca.crt").read_text()
        trust(old)
        ns.apply(values)

        # Both secrets change without Helm. A pod that restarts stays unready until they are restored.
        files = {name: (ns.dir / name).read_text() for name in ("tls.crt", "tls.key")}
        make_certificate(ns, is_trusted=False)
        trust((ns.dir / "ca.crt").read_text())
        pod = restart()
        wait_for("failed handshakes", lambda: "its certificate is refused" in pod.log.read_text(), every=0.2)
        assert "restore the files" in pod.log.read_text() and not pod.is_ready()
        assert ns.holdfast("cli", "SET", "k", "u", pod=f"{NAME}-1") == "OK"
        trust(old)
        ns.kubectl("delete", "secret", "holdfast-tls")
        ns.secret("holdfast-tls", files)
        reload(pod)
        wait_for("the cure", pod.is_ready, every=0.2)

        # As after a renewal of cert-manager's CA. A pod that restarts now uses the copy of its certificate.
        make_certificate(ns, is_trusted=False)
        new = (ns.dir / "ca.crt").read_text()
        wait_for("a ready successor", restart().is_ready, every=0.2)
        assert ns.holdfast("cli", "SET", "k", "v") == "OK"
        ns.take_stops()

        values["podAnnotations"] = {"restart": "1"}
        for authorities, reason in (old, "other nodes would refuse"), (new, "ca.crt lacks the CA"), \
                (new + old, "does not trust the CA of tls.crt"):
            trust(authorities)
            ns.apply(values, fails=True)
            assert reason in ns.log_of("check") and not ns.take_stops()
        for pod in ns.pods().values():
            reload(pod)
            wait_for("the new certificate", functools.partial(is_renewed, pod), every=0.2)
        trust(new)
        ns.apply(values)
        ns.check_rolled()
        assert ns.holdfast("cli", "GET", "k") == "v"


def test_without_hooks_as_another_user_and_on_ipv6():
    def sync(values, until="condition=Complete"):
        """As Argo CD does, Helm only renders, and earlier jobs are pruned."""
        ns.kubectl("delete", "jobs", "--all")
        text = ns.run("helm", "-n", ns.name, "template", "shop", CHART, "--no-hooks", "-f", "-", text=json.dumps(
            {"existingSecret": "holdfast", "runAs": {"user": 1000680000, "group": 1000680000}, **values}))
        ns.kubectl("apply", "-f", "-", text=text)
        ns.run("kubectl", "-n", ns.name, "wait", f"--for={until}", "jobs", "--all", "--timeout=5m")

    with Namespace("plain") as ns:
        sync({"clusterSettings": {"maxmemory": 5000000000}})
        assert ns.holdfast("cli", "CONFIG", "GET", "maxmemory") == "maxmemory\n5000000000"
        pod = ns.pods()[f"{NAME}-0"]
        assert pathlib.Path(f"/proc/{pod.processes[-1].pid}/status").read_text().count("\t1000680000") >= 8
        for port in pod.spec["containers"][0]["ports"]:
            ns.run(*pod.command(pod.spec["containers"][0], ["bash", "-c", f": </dev/tcp/::1/{port['containerPort']}"]))

        sync({"clusterSettings": {"maxmemory": 1}, "settings": {"maxclient": 5}}, until="jsonpath={.status.failed}")
        assert "maxclient" in ns.log_of("apply") and not ns.take_stops()

        add_claim(ns, "backups")
        sync({"archive": {"existingClaim": "backups"}})  # which the running pods have not mounted
        ns.check_rolled()
        wait_for("a base backup", lambda: list(ns.cluster.volume(ns.name, "backups").glob("**/base/*")), every=0.2)


def test_archive_in_s3_and_free_settings():
    with Namespace("archive") as ns, Minio() as minio, contextlib.ExitStack() as stack:
        relay = subprocess.Popen(["socat", f"TCP-LISTEN:9000,bind={ns.cluster.ADDRESS},fork",
                                  f"TCP:127.0.0.1:{minio.port}"])
        stack.callback(relay.kill)
        ns.secret("s3", {"access-key": KEY, "secret-key": SECRET})
        ns.secret("key", {"archive.key": "5a" * 32})
        url = f"s3://{BUCKET}/shop"
        ns.apply({"archive": {"url": url, "endpoint": f"http://{ns.cluster.ADDRESS}:9000", "region": "us-east-1",
                              "existingSecret": "s3", "encryptionSecret": "key"},
                  "settings": {"max-args": 2000000, "ui": False, "log-file": f"/data/{TEXT}"},
                  "clusterSettings": {"maxmemory": 5000000000, "archive-interval": 100, "topic-retention-ms": -1}})
        for setting, value in (("max-args", "2000000"), ("ui", "no"), ("log-file", f"/data/{TEXT}"), ("archive", url),
                               ("maxmemory", "5000000000"), ("topic-retention-ms", "-1")):
            assert ns.holdfast("cli", "CONFIG", "GET", setting) == f"{setting}\n{value}"
        ns.holdfast("cli", "SET", "k", "v")
        wait_for("a base backup", lambda: any("base" in name for name in minio.names("shop/")), every=0.2)
        ns.holdfast("cli", "HF.ARCHIVE", "SYNC")
        assert "restorable" in ns.holdfast("archive", "list")


def test_archive_on_a_shared_volume():
    with Namespace("shared") as ns:
        add_claim(ns, "backups")
        values = {"archive": {"existingClaim": "backups"}}
        ns.apply(values)
        wait_for("a base backup", lambda: list(ns.cluster.volume(ns.name, "backups").glob("**/base/*")), every=0.2)
        ns.apply({**values, "clusterSettings": {"maxmemory": TEXT}}, fails=True)
        assert re.search("setting maxmemory\nERR", ns.log_of("rollout")) and not ns.take_stops()


def test_the_manifests_replace_those_of_the_last_release():
    folder = os.path.join(TOP, "deploy", "kubernetes")
    with Namespace("manifests") as ns:
        with_last_release(ns)
        former = ns.run("git", "-C", TOP, "show", f"{LAST_COMMIT}:deploy/kubernetes/holdfast.yaml")
        ns.kubectl("apply", "-f", "-", text=former.replace("holdfast:latest", "holdfast:last"))
        ns.run(f"{folder}/rollout", "-n", ns.name)
        assert ns.run(TOOL, "cli", "--server", f"holdfast-0.holdfast-nodes.{ns.name}.svc:7379", "-a",
                      "secret", "SET", "k", "v") == "OK"
        ns.kubectl("apply", "--validate=strict", "-k", folder)
        ns.run(f"{folder}/rollout", "-n", ns.name)
        ns.check_rolled("holdfast")
        check_held(ns, "holdfast-0")
        assert ns.holdfast("cli", "GET", "k", pod="holdfast-0") == "v"
        ns.order("holdfast")


if __name__ == "__main__":
    isolate()
    run_tests([f for name, f in list(globals().items()) if name.startswith("test_")])
