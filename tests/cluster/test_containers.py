#!/usr/bin/env python3
"""Runs the command lines of deploy/Containerfile and deploy/compose.yaml, with real clients on the host. No image is
built: a container is a network namespace, which the host reaches only through the published ports.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_containers.py [part of a test's name ...]"""
import contextlib
import json
import pathlib
import re
import shlex

import yaml

from extension import exports
from harness import run_tests, wait_for
from releases import TOP
from shells import Shell

LOGIN = "-X security.protocol=SASL_PLAINTEXT -X sasl.mechanism=PLAIN -X sasl.username=acme -X sasl.password=secret"


def read(path):
    return pathlib.Path(TOP, path).read_text(encoding="utf-8")


def instruction(name):
    return json.loads(re.search(rf"(?m)^{name} .*?(\[.*)", read("deploy/Containerfile").replace("\\\n", ""))[1])


class Host(Shell):
    def ok(self, command):
        out, _, status = self.run(f"{{ {command}\n}} </dev/null; echo status $?").rpartition("status ")
        assert status == "0", f"{command}: {out}\n{self.run('tail -n 15 *.log')}"
        return out.strip()

    def make_namespace(self, name):
        """Afterwards, `$name COMMAND` runs a command there."""
        self.ok(f"unshare --net --mount sh -c 'mount --bind hosts /etc/hosts && ip link set lo up && touch {name}.up &&"
                f" exec sleep infinity' & {name}_pid=$!; {name}=\"nsenter --net --mount --wd=. --target $!\";"
                f"until [ -e {name}.up ] || ! kill -0 $!; do sleep 0.01; done")

    def up(self, services):
        addresses = {name: f"10.0.0.{i}" for i, name in enumerate(services, 1)}
        pathlib.Path(self.dir, "hosts").write_text("".join(f"{a} {name}\n" for name, a in addresses.items()))
        self.make_namespace("lan")
        self.ok("$lan sh -ec 'ip link add lan type bridge; ip addr add 10.0.0.100/24 dev lan; ip link set lan up'")
        for name, service in services.items():
            self.make_namespace(name)
            self.ok(f"$lan ip link add {name} up master lan type veth peer name eth0 netns ${name}_pid &&"
                    f"${name} sh -ec 'ip addr add {addresses[name]}/24 dev eth0; ip link set eth0 up'")
            for host, outer, inner in (mapping.split(":") for mapping in service["ports"]):
                self.ok(f"$lan socat UNIX-LISTEN:{outer}.port,fork TCP:{name}:{inner},nodelay 2>/dev/null &"
                        f"socat TCP-LISTEN:{outer},bind={host},fork,nodelay UNIX:{outer}.port 2>/dev/null &"
                        f"until [ -e {outer}.port ] && ss -Hltn | grep -q ':{outer} '; do sleep 0.01; done")
        for name, service in services.items():
            words = [*(f"{self.dir}/{name}" if word == "/data" else word for word in instruction("ENTRYPOINT")),
                     *service.get("command", instruction("CMD"))]
            self.ok(f"{self.inside(name, service)} {shlex.join(words)} >{name}.log 2>&1 &")

    @staticmethod
    def inside(name, service):
        """Begins a command in the container, which has only its own variables. Compose expands them like a shell."""
        variables = " ".join(f'{k}="{v}"' for k, v in service["environment"].items())
        return f"${name} env -i PATH=\"$PATH\" " + variables.replace("/var/tmp/", f"$PWD/{name}-")

    def wait_until_ready(self, http, redis):
        wait_for("/readyz", lambda: self.run(f"curl -so /dev/null -w %{{http_code}} 127.0.0.1:{http}/readyz") == "200",
                 every=0.1)
        wait_for("the level", lambda: re.search(r"(?s)feature_level:(\d+).*feature_level_max:\1",
                                                self.ok(f"redis-cli -p {redis} INFO members")), every=0.1)

    def use(self, redis, sql, kafka):
        """Writes and reads as the tenant, through these ports of the host."""
        self.ok(f"redis-cli -e -p {redis} --user acme --pass secret HF.TOPIC CREATE t{kafka}")
        self.ok(f"echo hello | kcat -b 127.0.0.1:{kafka} {LOGIN} -P -t t{kafka}")
        assert self.ok(f"kcat -b 127.0.0.1:{kafka} {LOGIN} -G g{kafka} -o beginning -c 1 -q t{kafka}") == "hello"
        self.ok(f"({exports()}; HOLDFAST_SERVER=127.0.0.1:{redis} HOLDFAST_USER=acme HOLDFAST_PASSWORD=secret "
                "HOLDFAST_SQLITE_NODES=given holdfast exec --links '' -- "
                f"sqlite3 'file:default?vfs=holdfast' 'CREATE TABLE t{sql} AS SELECT 7 AS a')")
        body = json.dumps({"requests": [{"type": "execute", "stmt": {"sql": f"SELECT a FROM t{sql}"}}]})
        reply = json.loads(self.ok(f"curl -sS -H 'Authorization: Bearer acme:secret' --json '{body}' "
                                   f"127.0.0.1:{sql}/v2/pipeline"))
        assert reply["results"][0]["response"]["result"]["rows"] == [[{"type": "integer", "value": "7"}]], reply
        assert reply["base_url"] is None, reply


def test_compose():
    with contextlib.closing(Host()) as host:
        services = yaml.safe_load(read("deploy/compose.yaml"))["services"]
        assert "HOLDFAST_REQUIREPASS: set it" in host.run(f"({host.inside('node1', services['node1'])} true)")
        host.ok("export HOLDFAST_REQUIREPASS=root REDISCLI_AUTH=root")
        host.up(services)
        for i in range(3):
            host.wait_until_ready(8379 + i, 7379 + i)
        wait_for("a stable leader", lambda: host.run("holdfast cli CONFIG SET election-timeout 15000") == "OK")
        host.ok("holdfast tenant create acme --password secret")
        for i in range(3):
            wait_for("the user", lambda: host.run(f"redis-cli -p {7379 + i} AUTH acme secret") == "OK")
            host.use(7379 + i, 10379 + i, 9379 + i)
        assert host.ok(f"$lan kcat -b node2:9092 {LOGIN} -C -t t9379 -c 1 -q") == "hello"
        assert "leader" in host.ok(f"{host.inside('node1', services['node1'])} holdfast status --server node1:7379")
        assert "NOAUTH" in host.run("(unset REDISCLI_AUTH; redis-cli -p 7379 GET k)")
        assert "holdfast_peer_port_open 0" in host.ok("curl -sS 127.0.0.1:8379/metrics")


def test_one_container_with_mapped_ports():
    page = read("docs/operate/kubernetes.md")
    ports = [f"127.0.0.1:{outer}:{inner}" for outer, inner in enumerate((7379, 8080, 8379, 9092), 31001)]
    with contextlib.closing(Host()) as host:
        one = {"environment": dict(re.findall(r"(?m)^    (HOLDFAST_\w+)=(\S+)$", page)), "ports": ports}
        host.ok(f"export REDISCLI_AUTH={one['environment']['HOLDFAST_REQUIREPASS']}")
        host.up({"one": one})
        host.wait_until_ready(31003, 31001)
        host.ok("holdfast tenant create acme --password secret -p 31001")
        host.ok(f"$one {shlex.join(instruction('HEALTHCHECK'))}")
        assert host.ok("redis-cli -p 31001 CONFIG SET kafka-advertise 127.0.0.1:31004") == "OK"
        host.use(31001, 31002, 31004)


def test_the_image_needs_one_variable():
    one = {"environment": {"HOLDFAST_REQUIREPASS": "root"}, "ports": ["127.0.0.1:7379:7379", "127.0.0.1:8379:8379"]}
    with contextlib.closing(Host()) as host:
        host.up({"one": one})
        host.ok("export REDISCLI_AUTH=root")
        host.wait_until_ready(8379, 7379)
        host.ok("redis-cli -e -p 7379 SET k v && unset REDISCLI_AUTH")
        value = host.ok(f"{host.inside('one', one)} holdfast cli GET k")
        assert value == "v", value
        assert "NOAUTH" in host.run("redis-cli -p 7379 GET k")
        host.ok(f"$one {shlex.join(instruction('HEALTHCHECK'))}")


if __name__ == "__main__":
    run_tests([value for name, value in list(globals().items()) if name.startswith("test_")])
