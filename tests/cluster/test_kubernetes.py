#!/usr/bin/env python3
"""The files in deploy/kubernetes: their pods run as machines with the names that Kubernetes would give them, and an API
server takes them, if there is one (kube-apiserver, etcd and kubectl on the PATH; conda-forge has them).
Run: HOLDFASTD=build/holdfastd tests/cluster/test_kubernetes.py [part of a test's name ...]"""
import os
import re
import shlex
import shutil
import ssl
import subprocess
import tempfile
import textwrap
import urllib.error
import urllib.request

from harness import Skip, free_ports, run_tests, wait_for
from test_docs import TOP
from test_setup import machines

FOLDER = os.path.join(TOP, "deploy", "kubernetes")
TOKEN = "of-this-test"


def pod_script():
    """What a pod runs."""
    with open(os.path.join(FOLDER, "holdfast.yaml"), encoding="utf-8") as f:
        text = f.read()
    script = re.search(r"\n( +)args:\n +- \|\n(.*?)\n\1env:", text, re.S).group(2)
    return textwrap.dedent(script).replace("/data", "data")


def test_pods_form_a_cluster_and_more_join_it():
    addresses = [f"10.0.0.{i}" for i in range(1, 5)]
    with machines(*addresses) as shell:
        hosts = "".join(f"{a} holdfast-{i}.holdfast-nodes\n" for i, a in enumerate(addresses))
        shell.run(f"printf %s {shlex.quote(hosts)} >names; cat /etc/hosts >>names; mount --bind names /etc/hosts")

        def start(i):
            env = f"HOSTNAME=holdfast-{i} HOLDFAST_PEER_SECRET=of-all-nodes-and-nobody-else HOLDFAST_REQUIREPASS=secret"
            home = f"machines/{addresses[i]}"
            shell.run(f"cp names {home}/etc/hosts; printf %s {shlex.quote(pod_script())} >{home}/home/pod")
            shell.run(f"ssh {addresses[i]} 'systemctl stop holdfast; {env} setsid sh -e pod >log 2>&1 </dev/null &'")

        for i in range(3):
            start(i)
        shell.run("export HOLDFAST_PASSWORD=secret HOLDFAST_SERVER=holdfast-1.holdfast-nodes:7379")
        wait_for("a cluster", lambda: "3 of 3 nodes answer" in shell.run("holdfast status"))
        said = shell.run("holdfast cli SET greeting hello")
        assert said == "OK", said
        start(3)
        wait_for("its vote", lambda: re.search(r"holdfast-3 +voter", shell.run("holdfast member list")))
        for path, code in (("healthz", "200"), ("readyz", "200")):
            assert shell.run(f"curl -s -o page -w %{{http_code}} http://holdfast-3.holdfast-nodes:8379/{path}") == code


class ApiServer:
    """Kubernetes without machines: it checks what it is given, and keeps it."""

    def __init__(self):
        for program in ("etcd", "kube-apiserver", "kubectl"):
            if shutil.which(program) is None:
                raise Skip(f"{program} is not there")

    def __enter__(self):
        self.dir = tempfile.mkdtemp(prefix="holdfast-kubernetes-")
        port = free_ports(3)
        self.url = f"https://127.0.0.1:{port}"
        store, peers = (f"http://127.0.0.1:{port + i}" for i in (1, 2))
        key = os.path.join(self.dir, "key.pem")
        subprocess.run(["openssl", "genrsa", "-out", key, "2048"], check=True, capture_output=True)
        with open(os.path.join(self.dir, "tokens"), "w", encoding="utf-8") as f:
            f.write(f'{TOKEN},admin,1,"system:masters"\n')
        self.processes = [self.start(*command) for command in (
            ("etcd", "--data-dir", "etcd", "--listen-client-urls", store, "--advertise-client-urls", store,
             "--listen-peer-urls", peers, "--initial-advertise-peer-urls", peers, "--initial-cluster",
             f"default={peers}"),
            ("kube-apiserver", "--etcd-servers", store, "--secure-port", str(port), "--bind-address", "127.0.0.1",
             "--cert-dir", "certificates", "--service-account-key-file", key, "--service-account-signing-key-file", key,
             "--service-account-issuer", "https://localhost", "--service-cluster-ip-range", "10.96.0.0/16",
             "--token-auth-file", "tokens", "--disable-admission-plugins", "ServiceAccount"))]
        wait_for("the API server", self.is_ready)
        return self

    def start(self, *command):
        with open(os.path.join(self.dir, "log"), "ab") as log:
            return subprocess.Popen(command, cwd=self.dir, stdout=log, stderr=log, stdin=subprocess.DEVNULL)

    def is_ready(self):
        request = urllib.request.Request(f"{self.url}/readyz", headers={"Authorization": f"Bearer {TOKEN}"})
        context = ssl.create_default_context()
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE  # its certificate is made at the start
        try:
            with urllib.request.urlopen(request, timeout=5, context=context) as answer:
                return answer.status == 200
        except (urllib.error.URLError, OSError):
            return False

    def kubectl(self, *words):
        there = ["--server", self.url, "--insecure-skip-tls-verify=true", "--token", TOKEN]
        p = subprocess.run(["kubectl", *there, *words], capture_output=True, text=True, check=False)
        assert p.returncode == 0, p.stderr
        return p.stdout

    def __exit__(self, *_):
        for p in reversed(self.processes):
            p.kill()
            p.wait()
        shutil.rmtree(self.dir)


def test_kubernetes_takes_the_files():
    with ApiServer() as server:
        said = server.kubectl("apply", "--validate=strict", "-k", FOLDER)
        assert "statefulset.apps/holdfast created" in said and said.count("created") == 4, said
        image = "jsonpath={.spec.template.spec.containers[0].image}"
        stored = server.kubectl("get", "statefulset", "holdfast", "-o", image)
        assert stored == "holdfast:latest", stored


if __name__ == "__main__":
    run_tests([test_pods_form_a_cluster_and_more_join_it, test_kubernetes_takes_the_files])
