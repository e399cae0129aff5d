#!/usr/bin/env python3
"""Certificate files as they occur in practice: chains in any order, files that are incomplete or were saved on another
system, and authorities that expire before what they have signed.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_chains.py [part of a test's name ...]"""
import contextlib
import os
import re
import shutil
import signal
import ssl
import subprocess
import tempfile

from harness import PATIENCE, Cluster, ReplyError, Skip, free_ports, run_tests, tool, wait_for

DAY = 86400


class Files:
    """NAME.crt and NAME.key in a directory. At first: root signs middle, which signs node."""

    def __init__(self, directory):
        self.dir = directory
        self.issue("root")
        self.issue("middle", by="root")
        self.issue("node", by="middle", is_authority=False)

    def path(self, name):
        return os.path.join(self.dir, name)

    def openssl(self, *words):
        return subprocess.run(["openssl", *words], check=True, capture_output=True, text=True, cwd=self.dir,
                              stdin=subprocess.DEVNULL, timeout=PATIENCE).stdout

    def issue(self, name, by=None, days=100, is_authority=True, renews=None):
        """renews: the certificate whose subject and key it has."""
        if not renews:
            self.openssl("ecparam", "-genkey", "-name", "prime256v1", "-noout", "-out", f"{name}.key")
        key = f"{renews or name}.key"
        self.write("extensions", "basicConstraints=CA:TRUE\nkeyUsage=keyCertSign" if is_authority else
                   "subjectAltName=IP:127.0.0.1")
        self.openssl("req", "-new", "-key", key, "-subj", f"/CN={renews or name}", "-out", "request")
        signer = ["-CA", f"{by}.crt", "-CAkey", f"{by}.key"] if by else ["-key", key]
        self.openssl("x509", "-req", "-in", "request", *signer, "-days", str(days), "-extfile", "extensions", "-out",
                     f"{name}.crt")

    def read(self, name):
        with open(self.path(name), encoding="ascii") as f:
            return f.read()

    def text(self, names):
        return "".join(self.read(f"{name}.crt") for name in names.split())

    def write(self, name, text, encoding="ascii"):
        with open(self.path(name), "w", encoding=encoding, newline="") as f:
            f.write(text)
        return self.path(name)

    def end_of(self, file):
        return ssl.cert_time_to_seconds(self.openssl("x509", "-noout", "-enddate", "-in", file).strip().split("=")[1])


@contextlib.contextmanager
def files():
    if shutil.which("openssl") is None:
        raise Skip("no openssl here")
    with tempfile.TemporaryDirectory(prefix="holdfast-chains-") as directory:
        yield Files(directory)


@contextlib.contextmanager
def serving(f, chain, *settings):
    """A node that presents the file chain.pem, at node.tls_port."""
    port = free_ports(1)
    with Cluster(1, extra=["--tls-port", str(port), "--tls-cert-file", f.write("chain.pem", chain), "--tls-key-file",
                           f.path("node.key"), "--tls-auth-clients", "no", *settings]) as c:
        c.nodes[0].tls_port = port
        yield c.nodes[0]


def presented(f, node):
    """The chain as a client that has only the root receives it."""
    said = f.openssl("s_client", "-connect", f"127.0.0.1:{node.tls_port}", "-CAfile", "root.crt",
                     "-verify_return_error")
    return " ".join(re.findall(r"(?m)^ *\d+ s:CN ?= ?(\w+)", said))


def reload(node):
    """Whether the node has accepted the changed files."""
    def counts():
        return [node.counter(f"tls_certificate_{what}_total") for what in ("renewals", "refusals")]

    before = counts()
    node.proc.send_signal(signal.SIGHUP)
    wait_for("the reload", lambda: counts() != before)
    return counts()[0] > before[0]


def days_left(node):
    metrics = node.http("/metrics")[1]
    found = re.findall(r'(?m)^holdfast_tls_certificate_left_seconds{certificate="(\w+)"} (-?\d+)', metrics)
    return {which: round(int(seconds) / DAY) for which, seconds in found}


def test_irregular_chains_are_served_in_order():
    with files() as f:
        f.issue("stray")
        f.issue("former", by="root", days=-1, renews="middle")
        for name in ("node", "middle"):
            f.openssl("x509", "-in", f"{name}.crt", "-addtrust", "serverAuth", "-out", f"trusted-{name}.crt")
        for chain, wanted, warning in (("node middle", "node middle", None),
                                       ("node middle middle", "node middle", "more than once"),
                                       ("node node middle", "node middle", "more than once"),
                                       ("node root middle", "node middle root", "out of order"),
                                       ("root middle node", "node middle root", "out of order"),
                                       ("node stray middle", "node middle stray", "not part of"),
                                       ("node former middle", "node middle middle", "not part of"),
                                       ("node" + " middle" * 200, "node middle", "more than once"),
                                       ("trusted-node trusted-middle", "node middle", "TRUSTED CERTIFICATE")):
            with serving(f, f.text(chain)) as node:
                assert presented(f, node) == wanted, chain
                assert days_left(node)["node"] == 100, chain
                warnings = re.findall("WARN.*chain.pem.*", node.log_text())
                assert len(warnings) == bool(warning) and all(warning in w for w in warnings), (chain, warnings)


def test_files_from_other_systems():
    with files() as f, serving(f, f.text("node middle")) as node:
        f.openssl("x509", "-in", "root.crt", "-addtrust", "clientAuth", "-out", "trusted.crt")
        for line_end, encoding in (("\r", "ascii"), ("\r\n", "utf-8-sig")):
            def saved(name, text):
                return f.write(f"saved-{name}", text.replace("\n", line_end), encoding)

            node.call("CONFIG", "SET", "tls-cert-file", saved("chain", f.text("node middle")), "tls-key-file",
                      saved("key", f.read("node.key")), "tls-ca-cert-file", saved("ca", f.text("trusted")))
            assert presented(f, node) == "node middle"
            saved("ca.crt", f.text("root"))
            saved("ca.key", f.read("root.key"))
            node.call("CONFIG", "SET", "tls-auth-clients", "optional")
            said = tool("cli", "-p", str(node.tls_port), "--tls", "--cacert", f.path("saved-ca.crt"), "--cert",
                        saved("client", f.text("node middle")), "--key", f.path("saved-key"), "PING")
            assert said[:2] == (0, "PONG\n"), said
            with tempfile.TemporaryDirectory(dir=f.dir) as made:
                for name in ("ca.crt", "ca.key"):
                    shutil.copy(f.path(f"saved-{name}"), os.path.join(made, name))
                code, _, err = tool("certificates", made, "1=127.0.0.1")
                assert code == 0, err


def test_an_incomplete_chain_does_not_replace_a_complete_one():
    with files() as f:
        f.issue("other", by="root")
        f.issue("moved", by="other", is_authority=False, renews="node")
        whole = f.text("node middle")
        for settings in ([], ["--tls-ca-cert-file", f.path("root.crt")]):
            with serving(f, whole, *settings) as node:
                for text in (whole[:-200], whole[:-10], f.text("node"), f.text("node root"), f.text("node other"),
                             f.text("moved"), f.text("moved middle"), whole + f.text("root")[:300], ""):
                    f.write("chain.pem", text)
                    assert not reload(node), text
                    assert presented(f, node) == "node middle"
                for text, why in ((whole[:-200], "certificate 2 in"), (f.text("node"), "certificate of /CN=middle")):
                    try:
                        node.call("CONFIG", "SET", "tls-cert-file", f.write("next.pem", text))
                        raise AssertionError("accepted")
                    except ReplyError as e:
                        assert why in str(e) and "incomplete" in str(e), e
                f.issue("direct", by="root", is_authority=False, renews="node")
                for chain in ("moved other root", "moved other", "direct"):  # shorter is not always incomplete
                    f.write("chain.pem", f.text(chain))
                    assert reload(node), chain
                    assert presented(f, node).split()[1:] == (chain.split()[1:] or ["root"] * bool(settings)), chain


def test_a_damaged_file_is_refused_except_at_the_start():
    with files() as f:
        authorities = f.write("ca.pem", f.text("root"))
        with serving(f, f.text("node middle root")[:-200], "--tls-ca-cert-file", authorities) as node:
            assert presented(f, node) == "node middle"
            node.wait_log("incomplete or damaged")
            code, said = node.run("--check")
            assert code == 78 and "certificate 3 in" in said, said
            f.write("chain.pem", f.text("node middle"))
            assert reload(node)
            f.write("ca.pem", f.text("root middle")[:-200])
            assert not reload(node)


def test_the_expiry_of_authorities_counts():
    with files() as f:
        f.issue("ending", days=-1, renews="root")
        f.issue("short", days=20, renews="root")
        f.issue("brief", by="root", days=30, renews="middle")
        f.issue("clients", days=40)
        f.issue("retired", days=-1)
        os.mkdir(f.path("hashed"))
        shutil.copy(f.path("short.crt"), f.path("hashed"))
        f.openssl("rehash", "hashed")
        with serving(f, f.text("node middle")) as node:
            for i, (chain, authorities, wanted) in enumerate((
                    ("node middle", "short", 20), ("node middle", "short root", 100),
                    ("node middle", "root short", 100), ("node middle", "retired root", 100),
                    ("node middle", "short clients", 20),
                    ("node", "brief root", 30), ("node brief", "root", 30), ("node middle root", "clients", 40),
                    ("node middle", "ending", -1))):
                node.call("CONFIG", "SET", "tls-cert-file", f.write(f"{i}.pem", f.text(chain)), "tls-ca-cert-file",
                          f.write(f"ca{i}.pem", f.text(authorities)))
                assert days_left(node)["authority"] == wanted, (chain, authorities, days_left(node))
                status = tool("status", "--server", f"127.0.0.1:{node.port}")[1]
                assert ("a TLS certificate authority has expired" in status) == (wanted < 0), status
            node.call("CONFIG", "SET", "tls-ca-cert-file", "", "tls-ca-cert-dir", f.path("hashed"))
            assert days_left(node) == {"node": 100, "authority": 20}
            f.write("hashed/short.crt", f.text("root"))
            assert reload(node) and days_left(node)["authority"] == 100


def test_certificates_last_no_longer_than_their_authority():
    with files() as f:
        f.issue("short", days=20, renews="root")
        f.issue("ended", days=-1, renews="root")
        for i, (chain, key, first) in enumerate((("root", "root", "root"), ("short root", "root", "root"),
                                                 ("middle short", "middle", "short"), ("ended", "root", None))):
            os.mkdir(f.path(str(i)))
            f.write(f"{i}/ca.crt", f.text(chain))
            f.write(f"{i}/ca.key", f.read(f"{key}.key"))
            code, _, err = tool("certificates", f.path(str(i)), "1=127.0.0.1", "--client", "app")
            if first is None:
                assert code == 1 and "expired on" in err and not os.path.exists(f.path(f"{i}/node-1")), err
                continue
            assert code == 0 and "and so do the new certificates" in err, err
            for made in ("node-1/node.crt", "client-app/client.crt"):
                assert f.end_of(f"{i}/{made}") == f.end_of(f"{first}.crt")
            f.openssl("verify", "-CAfile", f"{i}/node-1/ca.crt", f"{i}/node-1/node.crt")
        code, _, err = tool("certificates", f.path("0"), "2=127.0.0.1", "--days", "5")
        assert code == 0 and not err and f.end_of("0/node-2/node.crt") < f.end_of("short.crt"), err
        code, _, err = tool("certificates", f.path("new"), "1=127.0.0.1", "--days", "5000")
        assert code == 0 and not err and f.end_of("new/node-1/node.crt") == f.end_of("new/ca.crt"), err


if __name__ == "__main__":
    run_tests([f for name, f in list(globals().items()) if name.startswith("test_")])
