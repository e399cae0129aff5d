"""The API server and the controllers of Kubernetes, from conda-forge."""
import json
import os
import shutil
import ssl
import subprocess
import tempfile
import urllib.request

from harness import PATIENCE, Skip, free_ports, wait_for

TOKEN = "of-this-test"
START_PATIENCE = 5 * PATIENCE  # the start needs many seconds of processor time, which other suites may be using
UNVERIFIED = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)  # the certificates are made at the start
UNVERIFIED.check_hostname, UNVERIFIED.verify_mode = False, ssl.CERT_NONE


class ApiServer:
    """Kubernetes without machines. The test takes the place of the kubelet, which reports the state of pods."""

    ADDRESS = "127.0.0.1"
    OPTIONS = ("--disable-admission-plugins", "ServiceAccount")
    CONTROLLERS = "statefulset,disruption"

    def __init__(self):
        for program in ("etcd", "kube-apiserver", "kube-controller-manager", "kubectl"):
            if shutil.which(program) is None:
                raise Skip(f"{program} is not there")

    def __enter__(self):
        self.dir = tempfile.mkdtemp(prefix="holdfast-kubernetes-")
        port = free_ports(3)
        self.url = f"https://{self.ADDRESS}:{port}"
        store, peers = (f"http://127.0.0.1:{port + i}" for i in (1, 2))
        key = os.path.join(self.dir, "key.pem")
        subprocess.run(["openssl", "genrsa", "-out", key, "2048"], check=True, capture_output=True)
        with open(os.path.join(self.dir, "tokens"), "w", encoding="utf-8") as f:
            f.write(f'{TOKEN},admin,1,"system:masters"\n')
        self.processes = [self.start(*command) for command in (
            ("etcd", "--data-dir", "etcd", "--listen-client-urls", store, "--advertise-client-urls", store,
             "--listen-peer-urls", peers, "--initial-advertise-peer-urls", peers, "--initial-cluster",
             f"default={peers}"),
            ("kube-apiserver", "--etcd-servers", store, "--secure-port", str(port), "--bind-address", self.ADDRESS,
             "--cert-dir", "certificates", "--service-account-key-file", key, "--service-account-signing-key-file", key,
             "--service-account-issuer", "https://localhost", "--service-cluster-ip-range", "10.96.0.0/16",
             "--token-auth-file", "tokens", *self.OPTIONS,
             "--advertise-address", self.ADDRESS, "--endpoint-reconciler-type", "none"))]
        self.env = {**os.environ, "KUBECONFIG": os.path.join(self.dir, "config"), "KUBECACHEDIR": self.dir}
        with open(self.env["KUBECONFIG"], "w", encoding="utf-8") as f:
            json.dump({"apiVersion": "v1", "kind": "Config", "current-context": "test",
                       "clusters": [{"name": "test",
                                     "cluster": {"server": self.url, "insecure-skip-tls-verify": True}}],
                       "users": [{"name": "test", "user": {"token": TOKEN}}],
                       "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}]}, f)
        try:
            wait_for("the API server", lambda: self.request("/api/v1/namespaces/default"), START_PATIENCE, every=0.2)
            # The controller manager gives up after 10 s.
            wait_for("its health", self.is_healthy, START_PATIENCE, every=0.2)
        except AssertionError:
            self.__exit__()
            raise
        self.processes.append(self.start("kube-controller-manager", "--kubeconfig", "config", "--leader-elect=false",
                                         "--secure-port", "0", "--controllers", self.CONTROLLERS,
                                         "--root-ca-file", "certificates/apiserver.crt"))
        return self

    def is_healthy(self):
        request = urllib.request.Request(f"{self.url}/healthz", headers={"Authorization": f"Bearer {TOKEN}"})
        with urllib.request.urlopen(request, timeout=PATIENCE, context=UNVERIFIED) as answer:
            return answer.read() == b"ok"

    def start(self, *command):
        with open(os.path.join(self.dir, "log"), "ab") as log:
            return subprocess.Popen(command, cwd=self.dir, stdout=log, stderr=log, stdin=subprocess.DEVNULL)

    def request(self, path, body=None, method=None):
        method = method or ("PATCH" if body else "GET")
        headers = {"Authorization": f"Bearer {TOKEN}",
                   "Content-Type": "application/merge-patch+json" if method == "PATCH" else "application/json"}
        request = urllib.request.Request(self.url + path, body and json.dumps(body).encode(), headers, method=method)
        with urllib.request.urlopen(request, timeout=PATIENCE, context=UNVERIFIED) as answer:
            return json.load(answer)

    def kubectl(self, *words, text=None):
        p = subprocess.run(["kubectl", *words], input=text, env=self.env, capture_output=True, text=True, check=False)
        assert p.returncode == 0, p.stderr
        return p.stdout

    def __exit__(self, *_):
        for p in reversed(self.processes):
            p.kill()
            p.wait()
        shutil.rmtree(self.dir)
