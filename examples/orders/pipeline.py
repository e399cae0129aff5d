"""Starts a cluster of three nodes and the programs of an example, and kills them on request."""
import os
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from typing import Any

from cluster import Cluster

HERE = os.path.dirname(os.path.abspath(__file__))


def free_ports() -> int:
    """The first of three ports that are free, as are those for HTTP and Kafka's clients (see deploy/cluster)."""
    for first in range(30000, 30600, 10):
        try:
            for port in [first + i + shift for i in range(3) for shift in (0, 1000, 2000)]:
                with socket.socket() as s:
                    s.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
                    s.bind(("127.0.0.1", port))
            return first
        except OSError:
            continue
    sys.exit("no free ports")


class Pipeline:
    def __init__(self, folder: str):
        self.folder, self.port = folder, free_ports()
        self.nodes = [f"127.0.0.1:{self.port + i}" for i in range(3)]
        self.programs: dict[str, subprocess.Popen[bytes]] = {}
        self.cluster = Cluster(self.nodes)

    def count_orders(self) -> int:
        raise NotImplementedError

    def run(self) -> None:
        raise NotImplementedError

    def check(self) -> dict[str, bool]:
        """Statements about the result, and whether each is right."""
        raise NotImplementedError

    def manage(self, *words: str) -> None:
        """deploy/cluster starts and kills the nodes."""
        tool = [os.path.join(HERE, "../../deploy/cluster"), "--dir", self.folder, "--base-port", str(self.port)]
        if subprocess.run([*tool, *words], stdout=subprocess.DEVNULL).returncode != 0:
            sys.exit("deploy/cluster " + " ".join(words) + " failed")

    def start(self, name: str, *command: str) -> None:
        self.programs[name] = subprocess.Popen([*command, *self.nodes], cwd=HERE)

    def kill(self, name: str) -> None:
        self.programs.pop(name).kill()
        self.say(f"{name} killed")

    def find(self, role: str) -> str | None:
        """The number of a node that is leader or follower."""
        for number, node in enumerate(self.nodes, 1):
            if Cluster([node]).until_done(lambda node: node.info("raft"))["raft_state"] == role:
                return str(number)
        return None

    def kill_node(self, role: str) -> str:
        number: str = self.wait_for(f"a node that is {role}", lambda: self.find(role))
        self.manage("kill", number)
        self.say(f"{role} killed: node {number}")
        return number

    def start_node(self, number: str) -> None:
        self.manage("start", number)
        self.say(f"node {number} started again")

    def ask(self, *words: str | int) -> Any:
        return self.cluster.call(*words)

    def say(self, what: str) -> None:
        print(f"{self.count_orders():6} orders  {what}", flush=True)

    def wait_for(self, what: str, condition: Callable[[], Any]) -> Any:
        end = time.monotonic() + 120
        while not (value := condition()):
            for name, program in self.programs.items():
                if program.poll():
                    sys.exit(f"{name} has ended with an error")
            if time.monotonic() > end:
                sys.exit(f"waited two minutes for {what}")
            time.sleep(0.02)
        return value

    def wait_for_orders(self, n: float) -> None:
        self.wait_for(f"{n} orders", lambda: self.count_orders() >= n)


def main(kind: type[Pipeline]) -> int:
    with tempfile.TemporaryDirectory(prefix="holdfast-orders-") as folder:
        pipeline = kind(folder)
        try:
            pipeline.run()
            findings = pipeline.check()
        finally:
            for program in pipeline.programs.values():
                program.kill()
                program.wait()
            pipeline.manage("wipe")
    for text, is_right in findings.items():
        print(f"{'right' if is_right else 'WRONG'}: {text}")
    is_right = all(findings.values())
    print("No order is lost, and none was billed or shipped twice." if is_right else "Something is wrong.")
    return 0 if is_right else 1
