"""Kubernetes that runs its pods. The API server, its permissions, the controllers and the scheduler are real. This file
takes the place of the kubelet, the container runtime, the volumes, the name server and kube-proxy.

A pod has its own network. A container runs as the pod's user, in a read-only root with this machine's /usr and the
programs of its image. The caller must be root in namespaces of its own: see isolate()."""
import base64
import contextlib
import http.client
import json
import os
import pathlib
import re
import shlex
import shutil
import socket
import subprocess
import sys
import threading
import time
import traceback
import urllib.error

from api_server import UNVERIFIED, ApiServer
from harness import Skip, wait_for

ZONES = {"host0": "east", "host1": "east", "host2": "east", "host3": "west", "host4": "north"}
SCHEDULER = {"apiVersion": "kubescheduler.config.k8s.io/v1", "kind": "KubeSchedulerConfiguration",
             "clientConnection": {"kubeconfig": "config"}, "leaderElection": {"leaderElect": False},
             "profiles": [{"plugins": {"multiPoint": {"disabled": [  # no claim is ever bound
                 {"name": name} for name in ("VolumeBinding", "VolumeZone", "NodeVolumeLimits")]}}}]}


def isolate():
    """Runs this program again in namespaces of its own, which end with it."""
    if os.geteuid() == 0 and os.getpid() != 1:
        os.execvp("unshare", ["unshare", "--net", "--pid", "--fork", "--kill-child", "--mount-proc", sys.executable,
                              *sys.argv])


def sh(command):
    subprocess.run(["sh", "-ec", command], check=True)


def expand(text, env):
    """As Kubernetes treats `command`, `args` and `env`."""
    return re.sub(r"\$\$|\$\(([^)]*)\)", lambda m: "$" if m[0] == "$$" else env.get(m[1], m[0]), text)


class Pod(threading.Thread):
    def __init__(self, cluster, pod):
        super().__init__(daemon=True)
        self.cluster, self.spec, self.meta = cluster, pod["spec"], pod["metadata"]
        self.name, self.namespace = self.meta["name"], self.meta["namespace"]
        self.api = f"/api/v1/namespaces/{self.namespace}"
        self.dir = pathlib.Path(cluster.dir, "pods", self.meta["uid"])
        self.log = pathlib.Path(cluster.dir, "logs", f"{self.namespace}.{self.name}")
        self.address, self.network = cluster.network_of(self.namespace, self.name)
        self.is_deleted, self.processes, self.reported = threading.Event(), [], None

    def data(self, kind, name):
        data = self.cluster.request(f"{self.api}/{kind}/{name}")["data"]
        return {key: base64.b64decode(text).decode() if kind == "secrets" else text for key, text in data.items()}

    def field(self, source):
        part, name = source["fieldRef"]["fieldPath"].split(".")
        return {"metadata": self.meta, "spec": self.spec}[part][name]

    def files_of(self, source):
        if "secret" in source:
            secret = source["secret"]
            data = self.data("secrets", secret.get("secretName") or secret["name"])
            return {item["path"]: data[item["key"]] for item in secret["items"]} if "items" in secret else data
        if "configMap" in source:
            return self.data("configmaps", source["configMap"]["name"])
        if "downwardAPI" in source:
            return {item["path"]: self.field(item) for item in source["downwardAPI"]["items"]}
        if "serviceAccountToken" in source:
            path = f"{self.api}/serviceaccounts/{self.spec['serviceAccountName']}/token"
            return {"token": self.cluster.request(path, {"spec": {}}, "POST")["status"]["token"]}
        if "projected" in source:
            return {name: text for part in source["projected"]["sources"] for name, text in self.files_of(part).items()}
        assert "emptyDir" in source, source
        return {}

    def make_volume(self, volume):
        claim = volume.get("persistentVolumeClaim")
        path = self.cluster.volume(self.namespace, claim["claimName"]) if claim else self.dir / volume["name"]
        path.mkdir(parents=True, exist_ok=True)
        group = self.spec["securityContext"]["fsGroup"]
        os.chown(path, 0, group)
        path.chmod(0o2770)
        for name, text in ({} if claim else self.files_of(volume)).items():
            (path / name).write_text(text)
            os.chown(path / name, 0, group)
            (path / name).chmod(volume.get("secret", volume.get("projected", {})).get("defaultMode", 0o644))
        return path

    def update_volumes(self):
        """The real kubelet does this about once a minute."""
        self.volumes = {volume["name"]: self.make_volume(volume) for volume in self.spec.get("volumes", [])}

    def command(self, container, words=None):
        """What runs a container, or other words in a copy of it."""
        env = {"PATH": "/image:/usr/sbin:/usr/bin:/sbin:/bin", "HOSTNAME": self.name, "HOME": "/data",
               "KUBERNETES_SERVICE_HOST": self.cluster.ADDRESS,
               "KUBERNETES_SERVICE_PORT": self.cluster.url.rsplit(":", 1)[1]}
        for variable in container.get("env", []):
            source = variable.get("valueFrom")
            if source is None:
                env[variable["name"]] = expand(variable.get("value", ""), env)
            elif "fieldRef" in source:
                env[variable["name"]] = self.field(source)
            else:
                secret = source["secretKeyRef"]
                env[variable["name"]] = self.data("secrets", secret["name"])[secret["key"]]
        mounts = [(f"/{name}", f"/{name}", True) for name in ("usr", "etc", "dev", "proc")]
        mounts += [("/dev/null", path, True) for path in ("/usr/bin/kubectl",) if os.path.exists(path)]
        mounts += [(path, f"/image/{name}", True) for name, path in self.cluster.images[container["image"]].items()]
        mounts += [(self.volumes[m["name"]], m["mountPath"], not m.get("readOnly"))
                   for m in container.get("volumeMounts", [])]
        lines = [f"mount -t tmpfs -o mode=755 root {self.dir}/root", f"cd {self.dir}/root",
                 "mkdir image; ln -s usr/bin usr/sbin usr/lib usr/lib64 ."]
        for source, target, is_writable in mounts:
            lines += [f"[ -e .{target} ] || {'mkdir -p' if os.path.isdir(source) else 'touch'} .{target}",
                      f"mount --rbind {'' if is_writable else '-r'} {shlex.quote(str(source))} .{target}"]
        user = self.spec["securityContext"]
        lines += ["mount -o remount,ro .", f'exec chroot --userspec={user["runAsUser"]}:{user["runAsGroup"]} . "$@"']
        words = words or [expand(word, env) for word in container["command"] + container.get("args", [])]
        return ["nsenter", "--net", "--target", str(self.network.pid), "unshare", "--mount", "sh", "-ec",
                "\n".join(lines), "sh", "env", "-i", *map("=".join, env.items()), *words]

    def launch(self, container):
        with open(self.log, "ab") as log:
            self.processes.append(subprocess.Popen(self.command(container), stdin=subprocess.DEVNULL, stdout=log,
                                                   stderr=log, start_new_session=True))
        return self.processes[-1]

    def is_ready(self):
        container = self.spec["containers"][0]
        probe = container["readinessProbe"]["httpGet"]
        port, = (p["containerPort"] for p in container["ports"] if p["name"] == probe["port"])
        connection = http.client.HTTPConnection(self.address, port, timeout=3) if probe["scheme"] == "HTTP" else \
            http.client.HTTPSConnection(self.address, port, timeout=3, context=UNVERIFIED)
        try:
            with contextlib.closing(connection):
                connection.request("GET", probe["path"])
                return connection.getresponse().status == 200
        except (OSError, http.client.HTTPException):
            return False

    def report(self, phase, is_ready=False):
        if self.reported != (phase, is_ready):
            self.reported = phase, is_ready
            now = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
            self.cluster.request(f"{self.api}/pods/{self.name}/status", {"status": {
                "phase": phase, "podIP": self.address, "podIPs": [{"ip": self.address}],
                "conditions": [{"type": "Ready", "status": str(is_ready), "lastTransitionTime": now}]}})

    def initialize(self):
        return all(self.launch(container).wait() == 0 for container in self.spec.get("initContainers", []))

    def run_job(self):
        if not self.initialize():
            self.report("Failed")
            return
        running = [self.launch(container) for container in self.spec["containers"]]
        self.report("Running")
        while any(p.poll() is None for p in running):
            if self.is_deleted.wait(0.1):
                return
        self.report("Failed" if any(p.returncode for p in running) else "Succeeded")

    def run_node(self):
        """A container that ends is not restarted, so that a test notices it."""
        if self.initialize():
            self.launch(self.spec["containers"][0])
        while not self.is_deleted.wait(0.3):
            self.report("Running", self.is_ready())
        others = [pod for pod in self.cluster.nodes(self.namespace) if pod is not self]
        self.cluster.stops.append((self.name, sorted(pod.name for pod in others if not pod.is_ready())))

    def run(self):
        try:
            with contextlib.suppress(urllib.error.HTTPError):  # the pod, or what it needs, does not exist
                (self.dir / "root").mkdir(parents=True)
                self.update_volumes()
                (self.run_job if self.spec["restartPolicy"] == "Never" else self.run_node)()
            self.is_deleted.wait()
            self.signal(15)
            with contextlib.suppress(urllib.error.HTTPError):
                self.report("Succeeded" if self.reported == ("Succeeded", False) else "Failed")
                self.cluster.request(f"{self.api}/pods/{self.name}", {
                    "gracePeriodSeconds": 0, "preconditions": {"uid": self.meta["uid"]}}, "DELETE")
        except Exception:
            self.cluster.faults.append(traceback.format_exc())

    def signal(self, number):
        for p in self.processes:
            if p.poll() is None:
                os.killpg(p.pid, number)
                p.wait()


class Kubernetes(ApiServer):
    """images: for the name of an image, its programs by their names."""

    ADDRESS = "10.0.0.1"
    OPTIONS = ("--authorization-mode", "RBAC", "--disable-admission-plugins",
               "TaintNodesByCondition,StorageObjectInUseProtection")
    CONTROLLERS = "statefulset,disruption,job,garbagecollector,serviceaccount,root-ca-cert-publisher,endpointslice"

    def __init__(self, images):
        if os.getpid() != 1:
            raise Skip("only root can run pods")
        super().__init__()
        self.images, self.pods, self.networks, self.services = images, {}, {}, set()
        self.stops = []  # for each node that was stopped: its name, and those of the namespace that were not ready
        self.faults, self.is_closed = [], threading.Event()

    def __enter__(self):
        sh(f"ip link set lo up; ip link add lan up type bridge; ip addr add {self.ADDRESS}/24 dev lan")
        super().__enter__()
        os.mkdir(f"{self.dir}/logs")
        pathlib.Path(self.dir, "hosts").write_text("127.0.0.1 localhost\n")
        pathlib.Path(self.dir, "resolv.conf").write_text("nameserver 127.0.0.1\n")  # other names fail at once
        sh(f"cd {self.dir}; for file in hosts resolv.conf; do chmod 644 $file; mount --bind $file /etc/$file; done")
        pathlib.Path(self.dir, "scheduler").write_text(json.dumps(SCHEDULER))
        self.processes.append(self.start("kube-scheduler", "--config", "scheduler", "--secure-port", "0"))
        for name, zone in ZONES.items():
            self.request("/api/v1/nodes", {
                "metadata": {"name": name,
                             "labels": {"kubernetes.io/hostname": name, "topology.kubernetes.io/zone": zone}},
                "status": {"capacity": {"cpu": "64", "memory": "256Gi", "pods": "110"}}}, "POST")
        self.watcher = threading.Thread(target=self.watch, daemon=True)
        self.watcher.start()
        return self

    def __exit__(self, *_):
        self.is_closed.set()
        for pod in list(self.pods.values()):
            pod.signal(9)
        super().__exit__()

    def watch(self):
        while not self.is_closed.wait(0.3):
            listed = {pod["metadata"]["uid"]: pod for pod in self.request("/api/v1/pods")["items"]}
            for uid, pod in listed.items():
                if uid not in self.pods and "nodeName" in pod["spec"]:
                    self.add_name(pod)
                    self.pods[uid] = Pod(self, pod)
                    self.pods[uid].start()
            for uid, pod in list(self.pods.items()):
                if uid not in listed or "deletionTimestamp" in listed[uid]["metadata"]:
                    pod.is_deleted.set()
                if uid not in listed:
                    del self.pods[uid]

    def add_name(self, pod):
        name, namespace = pod["metadata"]["name"], pod["metadata"]["namespace"]
        if "subdomain" in pod["spec"] and (namespace, name) not in self.networks:
            self.add_host(self.network_of(namespace, name)[0], f"{name}.{pod['spec']['subdomain']}.{namespace}.svc")

    def add_host(self, address, name):
        with open("/etc/hosts", "a", encoding="ascii") as f:
            f.write(f"{address} {name}\n")

    def network_of(self, namespace, name):
        """The address of a pod, and a process in its network. Its successors have the same."""
        if (namespace, name) not in self.networks:
            i = len(self.networks) + 2
            p = subprocess.Popen(["unshare", "--net", "sh", "-c", "echo; exec sleep infinity"], stdout=subprocess.PIPE)
            p.stdout.readline()
            self.processes.append(p)
            sh(f"ip link add pod{i} up master lan type veth peer name eth0 netns {p.pid}")
            sh(f"nsenter --net --target {p.pid} "
               f"sh -ec 'ip link set lo up; ip addr add 10.0.0.{i}/24 dev eth0; ip link set eth0 up'")
            self.networks[namespace, name] = f"10.0.0.{i}", p
        return self.networks[namespace, name]

    def volume(self, namespace, claim):
        """A claim that is deleted and made again is empty."""
        uid = self.request(f"/api/v1/namespaces/{namespace}/persistentvolumeclaims/{claim}")["metadata"]["uid"]
        return pathlib.Path(self.dir, "volumes", uid)

    def nodes(self, namespace):
        return [pod for pod in list(self.pods.values())
                if pod.namespace == namespace and pod.spec["restartPolicy"] == "Always"]

    def endpoints(self, namespace, service):
        """The ready pods of a service according to the controller: (name, address, ports)."""
        slices = self.request(f"/apis/discovery.k8s.io/v1/namespaces/{namespace}/endpointslices"
                              f"?labelSelector=kubernetes.io/service-name={service}")["items"]
        return sorted(((e["targetRef"]["name"], e["addresses"][0], s["ports"])
                       for s in slices for e in s["endpoints"] or [] if e["conditions"]["ready"]), key=lambda e: e[0])

    def host_of(self, namespace, service):
        """The name of a service, whose ports from now on lead to its ready pods in turn."""
        host = f"{service}.{namespace}.svc"
        wait_for(f"a pod of {host}", lambda: self.endpoints(namespace, service), every=0.2)
        if host not in self.services:
            self.services.add(host)
            spec = self.request(f"/api/v1/namespaces/{namespace}/services/{service}")["spec"]
            sh(f"ip addr add {spec['clusterIP']}/32 dev lo")
            self.add_host(spec["clusterIP"], host)
            for port in spec["ports"]:
                listener = socket.create_server((spec["clusterIP"], port["port"]))
                threading.Thread(target=self.forward, args=(listener, namespace, service, port), daemon=True).start()
        return host

    def forward(self, listener, namespace, service, port):
        def copy(source, sink):
            with contextlib.suppress(OSError):
                while data := source.recv(65536):
                    sink.sendall(data)
                sink.shutdown(socket.SHUT_WR)
        turn = 0
        while True:
            client, turn = listener.accept()[0], turn + 1
            endpoints = self.endpoints(namespace, service)
            _, address, ports = endpoints[turn % len(endpoints)]
            server = socket.create_connection((address, next(p["port"] for p in ports if p["name"] == port["name"])))
            for pair in (client, server), (server, client):
                threading.Thread(target=copy, args=pair, daemon=True).start()


def programs(server, **others):
    """An image with this server and its tool."""
    return {"holdfastd": os.path.realpath(server), "holdfast": os.path.realpath(server[:-1]),
            **{name: shutil.which(program) for name, program in others.items()}}
