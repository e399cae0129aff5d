#!/usr/bin/env python3
"""Members that know each other by name, with name servers as they are: dead, silent, late. It all happens in a network
and a mount namespace of this process, with only loopback and an /etc/resolv.conf of its own; both end with it.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_names.py [part of a test's name ...]"""
import ctypes
import os
import socket
import subprocess
import tempfile
import threading
import time

from harness import Cluster, Load, Skip, run_tests, tool, wait_for

CLONE_NEWNS, CLONE_NEWNET = 0x20000, 0x40000000
DEAD_SERVER, SERVER = "127.0.0.97", "127.0.0.98"  # of names, on the loopback of the namespace


class Names:
    """A small name server: addresses by name, and names for which it says nothing at all."""

    def __init__(self):
        self.addresses, self.silent, self.asked = {}, set(), []
        self.socket = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self.socket.bind((SERVER, 53))
        # One that takes questions and never answers: without it the kernel would say at once that nobody is there.
        self.dead = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self.dead.bind((DEAD_SERVER, 53))
        threading.Thread(target=self.serve, daemon=True).start()

    def serve(self):
        while True:
            question, client = self.socket.recvfrom(512)
            name, at = [], 12
            while question[at]:
                name.append(question[at + 1:at + 1 + question[at]].decode())
                at += 1 + question[at]
            name, kind = ".".join(name), int.from_bytes(question[at + 1:at + 3], "big")
            self.asked.append(name)
            if name in self.silent:
                continue
            found = self.addresses.get(name, []) if kind == 1 else []
            answer = question[:2] + (b"\x81\x80" if name in self.addresses else b"\x81\x83")
            answer += b"\0\1" + len(found).to_bytes(2, "big") + bytes(4) + question[12:at + 5]
            for address in found:
                answer += b"\xc0\x0c\0\1\0\1\0\0\0\0\0\4" + socket.inet_aton(address)
            self.socket.sendto(answer, client)


names = None


def need_names():
    """Enters the namespaces with the first test that needs them."""
    global names
    if names:
        return names
    libc = ctypes.CDLL(None, use_errno=True)
    if os.geteuid() != 0:
        raise Skip("only root can have a network of its own")
    if libc.unshare(CLONE_NEWNS | CLONE_NEWNET) != 0:
        raise Skip(f"no namespaces: {os.strerror(ctypes.get_errno())}")
    with tempfile.NamedTemporaryFile("w", prefix="holdfast-resolv-") as f:
        f.write(f"nameserver {DEAD_SERVER}\nnameserver {SERVER}\noptions timeout:1 attempts:1\n")
        f.flush()
        os.chmod(f.name, 0o644)
        for command in (["mount", "--make-rprivate", "/"], ["ip", "link", "set", "lo", "up"],
                        ["mount", "--bind", f.name, os.path.realpath("/etc/resolv.conf")]):
            p = subprocess.run(command, capture_output=True, text=True, check=False)
            if p.returncode != 0:
                raise Skip(f"{' '.join(command)}: {p.stderr.strip()}")
    names = Names()
    return names


def named_cluster():
    """Three members n1.test ... that listen on 127.0.0.1."""
    c = Cluster(3)
    c.peers = ",".join(f"{n.number}=n{n.number}.test:{n.peer_port}" for n in c.nodes)
    names.addresses = {f"n{n.number}.test": ["127.0.0.1"] for n in c.nodes}
    names.silent = set()
    return c


def test_a_dead_first_name_server():
    need_names()
    with named_cluster() as c:  # it forms
        follower = c.followers()[0]
        follower.kill()
        follower.start()
        follower.wait_ready()  # and comes back
        # The name of a member that is gone gets no answer any more, as where names belong to containers.
        load = Load(c, writers=2).start()
        load.wait_acks(50)
        leader = c.leader()
        names.silent = {f"n{leader.number}.test"}
        began = time.monotonic()
        leader.kill()
        c.leader()
        took = time.monotonic() - began
        load.wait_acks(50)
        load.stop().verify()
        assert took < 4, f"failover took {took:.1f} s"
        # And no name server at all: the others know the way to a node that starts, and it follows them back.
        names.silent = set(names.addresses)
        leader.start()
        leader.wait_ready()
        c.same_digest()


def test_addresses_of_all_kinds():
    need_names()
    names.addresses, names.silent = {"two.test": ["127.0.0.2", "127.0.0.1"]}, set()
    with Cluster(1, room=1) as c:
        # The tool tries each address of a name: here nobody listens at the first.
        assert tool("cli", "--server", f"two.test:{c.nodes[0].port}", "PING")[1] == "PONG\n"
        # Where one listens at all addresses, nobody else can connect: that is no member's address.
        late = c.add("late", start=False)
        late.extra += ["--peer-auth", "none"]
        late.start("--peer-listen", f"*:{late.peer_port}")
        wait_for("a refusal", lambda: f"connect to (--peer-advertise), not 0.0.0.0:{late.peer_port}" in late.log_text())
        late.kill()
        late.start("--peer-listen", f"two.test:{late.peer_port}")
        late.wait_ready()
        late.wait_log("resolves only to a loopback address")
        assert c.nodes[0].members()["late"]["address"] == f"two.test:{late.peer_port}"


if __name__ == "__main__":
    run_tests([f for name, f in list(globals().items()) if name.startswith("test_")])
