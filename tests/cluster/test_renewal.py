#!/usr/bin/env python3
"""Renewed certificates and authorities, refused links, and client ports without a password.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_renewal.py [part of a test's name ...]"""
import json
import os
import shutil
import signal
import ssl
import subprocess

import certificates
from certificates import certified, make_certificates, shown_by
from harness import CLEAN, HOLDFASTD, Cluster, only_in_full, run_tests, tool, wait_for
from releases import old_tool
from shells import machines, pasted

HOSTS = ["10.0.0.1", "10.0.0.2", "10.0.0.3"]


def status(c, *words):
    return tool("status", "--server", ",".join(f"127.0.0.1:{n.port}" for n in c.nodes), *words)


def certified_cluster():
    c = Cluster(3)
    path = make_certificates(c, *(f"{name}=127.0.0.1" for name in ("1", "2", "3", "node1")))
    for node in c.nodes:
        node.extra = certified(path, f"node-{node.number}")
    return c, path


def put(source, target, names=("node.crt", "node.key")):
    for name in names:
        shutil.copy(f"{source}/{name}", target)


def test_a_node_keeps_its_working_certificate():
    c, path = certified_cluster()
    foreign = make_certificates(c, "1=127.0.0.1", name="foreign")
    home, good, server_only = f"{path}/node-1", f"{path}/good", f"{path}/server-only"
    shutil.copytree(home, good)
    shutil.copytree(home, server_only)
    with open(f"{path}/extensions", "w", encoding="ascii") as f:
        f.write("subjectAltName=DNS:1.holdfast\nextendedKeyUsage=serverAuth\n")
    certificates.path("ca.pem")
    certificates.openssl("req", "-new", "-key", f"{good}/node.key", "-subj", "/CN=1", "-out", f"{path}/request")
    certificates.openssl("x509", "-req", "-in", f"{path}/request", "-CA", f"{path}/ca.crt", "-CAkey", f"{path}/ca.key",
                         "-extfile", f"{path}/extensions", "-out", f"{server_only}/node.crt")
    with c:
        node = c.nodes[0]
        working, everything = shown_by(node, path), ("node.crt", "node.key", "ca.crt")

        def wait_warning(text):
            node.proc.send_signal(signal.SIGHUP)
            wait_for(f"the warning {text!r}", lambda: text in node.info()["raft_warning"] if text
                     else not node.info()["raft_warning"])
            assert shown_by(node, path) == working

        for source, names, reason in ((f"{foreign}/node-1", everything, "the new authorities do not include"),
                                      (f"{foreign}/node-1", everything[:2], "unable to get local issuer"),
                                      (server_only, everything, "purpose"),
                                      (f"{path}/node-node1", everything, "it lacks the name 1.holdfast")):
            put(good, home, everything)
            wait_warning("")
            put(source, home, names)
            wait_warning(reason)
            assert reason in node.log_text() and reason in node.http("/readyz")[1]
        code, out, _ = status(c)
        assert code == 0 and reason in out, out
        check = subprocess.run([HOLDFASTD, "--check", "--dir", node.dir, "--peers", c.peers, "--id", "1", *node.extra],
                               capture_output=True, text=True, env=CLEAN)
        assert check.returncode == 78 and reason in check.stderr, check
        code, out, err = tool("cli", "--server", f"127.0.0.1:{node.port}", "CONFIG", "SET", "tls-cert-file",
                              f"{path}/node-2/node.crt", "tls-key-file", f"{path}/node-2/node.key")
        assert reason in out + err, (out, err)

        assert os.stat(f"{node.dir}/certificate.pem").st_mode & 0o777 == 0o600
        assert node.stop() == 0
        node.start().wait_ready()
        assert shown_by(node, path) == working and reason in node.info()["raft_warning"]
        c.nodes[1].kill()
        wait_for("a write with this node's vote", lambda: tool("cli", "--server", f"127.0.0.1:{node.port}", "SET", "a",
                                                               "1")[1] == "OK\n")
        shutil.rmtree(home)
        make_certificates(c, "1=127.0.0.1")
        with open(f"{home}/node.crt", encoding="ascii") as f:
            working = ssl.PEM_cert_to_DER_cert(f.read())
        wait_warning("")


def test_restoring_the_files_cures_a_restart_with_another_ca():
    c, path = certified_cluster()
    foreign = make_certificates(c, "1=127.0.0.1", name="foreign")
    home, good, everything = f"{path}/node-1", f"{path}/good", ("node.crt", "node.key", "ca.crt")
    shutil.copytree(home, good)
    with c:
        node, reason = c.nodes[0], "if the CA has changed, restore the files"
        wait_for("the copy of the certificate", lambda: os.path.exists(f"{node.dir}/certificate.pem"))
        put(f"{foreign}/node-1", home, everything)
        for _ in range(2):  # the second start still has the copy
            assert node.stop() == 0
            node.start()
            wait_for("the reason", lambda: reason in node.http("/readyz")[1])
            assert node.http("/readyz")[0] == 503 and reason in node.log_text()
        put(good, home, everything)
        node.proc.send_signal(signal.SIGHUP)
        node.wait_ready()
        assert not node.info()["raft_warning"]


def test_status_shows_why_links_are_refused():
    c, path = certified_cluster()
    foreign = make_certificates(c, "1=127.0.0.1", name="foreign")
    with c:
        node, good = c.nodes[0], c.nodes[0].extra

        def refusals():
            return {n["id"]: " ".join(n.get("refusals", [])) for n in json.loads(status(c, "--json")[1])["nodes"]}

        wait_for("the copy of the certificate", lambda: os.path.exists(f"{node.dir}/certificate.pem"))
        node.kill()
        os.remove(f"{node.dir}/certificate.pem")
        node.extra = certified(path, "node-node1")
        node.start()
        reason = "the certificate is not for node 1 of this cluster"
        wait_for("both sides to say why", lambda: f"it refused us: {reason}" in refusals()[1]
                 and f"we refused it: {reason}" in refusals()[2])
        assert f"warning: node 2: no link to node 1 at 127.0.0.1:{node.peer_port}: we refused it" in status(c)[1]
        node.kill()
        node.extra = good
        node.start()
        wait_for("the reasons to disappear", lambda: not any(refusals().values()))
        node.kill()
        node.extra = certified(foreign, "node-1")
        node.start()
        wait_for("failed handshakes", lambda: all("its certificate is refused" in r for r in refusals().values()))
        wait_for("the side that accepts", lambda: "no link from 127.0.0.1: " in refusals()[2])


def installed(shell, name="node.crt"):
    return shell.run(f"sha256sum machines/10.0.0.*/etc/holdfast/{name} | cut -c 1-64").split()


def check_install_keeps_certificates(program):
    with machines("10.0.0.1") as shell:
        install = pasted(shell.run(f"{program} setup 10.0.0.1")).splitlines()[0]
        assert " sh " in install, install
        # ssh clears the environment, which selects the defect in a build with seeded defects.
        install = install.replace(" sh ", " env ${HOLDFAST_DEFECT:+HOLDFAST_DEFECT=$HOLDFAST_DEFECT} sh ")
        assert "the node has started" in shell.run(install)
        for directory in "holdfast-setup", "other":  # a renewal, and a new CA
            shell.run(f"holdfast certificates {directory} 1=10.0.0.1; cp {directory}/node-1/* machines/*1/etc/holdfast")
            renewed = installed(shell) + installed(shell, "ca.crt")
            answer = shell.run(install)
            assert "are kept" in answer and "the node has started" in answer and "moved" not in answer, answer
            assert installed(shell) + installed(shell, "ca.crt") == renewed
        answer = shell.run("holdfast setup --renew")
        assert "nothing was changed" in answer and installed(shell) == renewed[:1], answer


def test_install_keeps_newer_certificates():
    check_install_keeps_certificates("holdfast")


def test_install_of_the_last_release_keeps_newer_certificates():
    only_in_full()
    check_install_keeps_certificates(old_tool())


def test_renewal_and_rotation_under_load():
    with machines(*HOSTS) as shell:
        def succeeds(command):
            answer = shell.run(f"{command}; echo $?")
            assert answer.endswith("\n0"), answer
            return answer

        printed = pasted(shell.run("holdfast setup 10.0.0.1 10.0.0.2 rome=10.0.0.3 --tls --processes 2"))
        assert shell.run(printed).endswith("\nOK")
        for name in "1-1", "2-1", "rome-1":
            wait_for(name, lambda n=name: n in shell.run("holdfast status"), every=0.2)
        succeeds("holdfast rebalance --shards 2")
        shell.run("""cp -r holdfast-setup first; cp first/ca.crt clients.crt; export HOLDFAST_CACERT=$PWD/clients.crt
            holdfast certificates extra --client app; cat extra/ca.crt >>machines/10.0.0.2/etc/holdfast/ca.crt
            while [ ! -e stop ]; do for i in 1 2 3; do for key in a b; do
                holdfast cli --server 10.0.0.$i:7379 INCR $key
            done; done; done >replies 2>&1 </dev/null & load=$!""")
        before = installed(shell)
        assert succeeds("holdfast setup --renew --days 90").count("is in use") == 3
        assert not set(before) & set(installed(shell))

        shell.run("mv machines/10.0.0.2/etc/holdfast/installed .")
        assert "1 of 3 machines were not updated" in shell.run("holdfast setup --rotate-ca")
        shell.run("mv installed machines/10.0.0.2/etc/holdfast")
        assert "unfinished" in shell.run("holdfast setup --renew")
        answer = shell.run("holdfast setup --rotate-ca --clients-ready")
        assert "paused" in answer and "Step 2" not in answer, answer
        shell.run("cp holdfast-setup/ca.crt new.crt; mv new.crt clients.crt")
        answer = succeeds("holdfast setup --rotate-ca --clients-ready")
        assert "Step 1" not in answer and answer.count("is in use") == 6, answer
        replies = shell.run("touch stop; wait $load; cat replies").split("\n")
        assert replies == [str(i // 2 + 1) for i in range(len(replies))] and len(replies) >= 12, replies

        authorities = shell.run("grep -hc BEGIN holdfast-setup/ca.crt machines/10.*/etc/holdfast/ca.crt")
        assert authorities.split() == ["1", "1", "2", "1"]
        assert "certificate" in shell.run("HOLDFAST_CACERT=first/ca.crt holdfast cli PING")
        shell.run("export HOLDFAST_CACERT=holdfast-setup/ca.crt")
        # New links work, whether a machine restarts from its present folder or from an outdated one.
        rotated = installed(shell)
        for folder, host in ("first/node1", HOSTS[0]), ("holdfast-setup/rome", HOSTS[2]):
            answer = succeeds(f"scp -qr {folder} {host}: && ssh {host} sh {os.path.basename(folder)}/install")
            assert ("are kept" in answer) == folder.startswith("first") and "moved" not in answer, answer
            wait_for("all nodes", lambda: shell.run("holdfast status >/dev/null; echo $?") == "0", every=0.2)
        assert installed(shell) == rotated


if __name__ == "__main__":
    run_tests([v for k, v in list(globals().items()) if k.startswith("test_") and callable(v)])
