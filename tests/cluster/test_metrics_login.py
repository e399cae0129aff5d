#!/usr/bin/env python3
"""The HTTP port shows the names of tenants, users, databases, tables, topics and groups only to permitted users.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_metrics_login.py [part of a test's name ...]"""
import base64
import concurrent.futures
import contextlib
import json
import pathlib
import re

import certificates
from browser import Page, code_of
from harness import Cluster, ReplyError, free_ports, run_tests, wait_for
from replies import error_of
from tenants import create, fields_of, password_of

ROOT = ["--requirepass", "root"]
READER = "reader", "a:b"
NAMES = {f"private{kind}" for kind in ("tenant", "user", "database", "table", "topic", "group")}
RESTRICTED = "\nholdfast_metrics_restricted 1\n"


def scrape(node, login=None, context=None, **headers):
    if login:
        headers["Authorization"] = "Basic " + base64.b64encode(":".join(login).encode()).decode()
    code, _, body = Page(node, context, **headers).request("GET", "/metrics")
    return code, body.decode()


def access(*args, **options):
    """The status of an error, or else what the response has."""
    code, text = scrape(*args, **options)
    assert ("\nholdfast_ready " in text) == (code == 200), (code, text)
    return code if code != 200 else "no names" if RESTRICTED in text else "names"


def names_in(text):
    return set(re.findall(r"private[a-z]+", text))


def connect(node, *login):
    conn = node.conn()
    conn.call("AUTH", *(login or ["root"]))
    return conn


def add_reader(conn):
    conn.call("ACL", "SETUSER", READER[0], "on", f">{READER[1]}", "+hf.top|metrics")


def test_only_a_permitted_user_sees_names():
    with Cluster(1, ROOT) as c:
        node = c.node(1)
        root = connect(node)
        add_reader(root)
        create(root, "privatetenant")
        root.call("ACL", "SETUSER", "privateuser", "on", ">pw", "~t*", "~*", "+@all", "-@admin")
        root.call("ACL", "SETUSER", "privatebroad", "on", ">pw", "~t*", "+@all")  # such a pattern causes a warning
        root.call("SQL.DATABASE", "CREATE", "privatedatabase")
        root.call("SQL.EXEC", "CREATE TABLE privatetable(a)")
        user = connect(node, "privateuser", "pw")
        user.call("HF.PRODUCE", "privatetopic", "VALUE", "v")
        root.call("HF.GROUP", "COMMIT", "privategroup", "privatetopic", 0, 0)

        def shows_all():
            user.call("SET", "k", "v" * 100000)
            return names_in(scrape(node, READER)[1]) == NAMES
        wait_for("all names", shows_all, every=0.1)
        for path in "/", "/metrics", "/status", "/healthz", "/readyz", "/readyz?voter", "/readyz?leader", "/leader":
            code, text = node.http(path)
            assert code == 200 and not names_in(text), (path, text)

        def series(text):
            return {line.split()[0] for line in text.splitlines() if "_top_" not in line}
        before, public = series(scrape(node, READER)[1]), series(scrape(node)[1])
        assert all(re.search('{(tenant|database|table|topic|group)="', line) for line in before - public), \
            before - public

        logins = {None: "no names", READER: "names", ("default", "root"): "names", ("privateuser", "pw"): 403,
                  ("privatetenant", password_of("privatetenant")): 403}
        with concurrent.futures.ThreadPoolExecutor(len(logins)) as pool:  # these share the pages that the node makes
            assert list(pool.map(lambda login: access(node, login), [*logins] * 20)) == [*logins.values()] * 20

        reader = connect(node, *READER)
        for words in "HF.TOP", "HF.TOP NODES", "HF.TOP 5", "INFO", "GET k", "HF.NODE 1 HF.TOP", "HF.TENANT LIST":
            assert str(error_of(reader, *words.split())).startswith("NOPERM"), words
        assert str(error_of(reader, "HF.TOP", "METRICS")).startswith("ERR")
        root.call("ACL", "SETUSER", READER[0], "off")
        assert access(node, READER) == 401


def test_wrong_logins_are_refused_logged_and_limited():
    c = Cluster(1, ROOT)
    audit = pathlib.Path(c.dir, "audit.log")
    c.extra += ["--audit-log", str(audit)]
    with c:
        node = c.node(1)
        root = connect(node)
        add_reader(root)
        assert access(node, Authorization="Bearer root") == "no names"
        for header in "Basic", "Basic !", "Basic " + base64.b64encode(b"root").decode():
            code, headers, _ = Page(node, Authorization=header).request("GET", "/metrics")
            assert code == 401 and headers["WWW-Authenticate"].startswith("Basic "), header
        assert access(node, ("reader", "wrong")) == access(node, ("nobody", "root")) == access(node, ("", "")) == 401
        assert {fields_of(row)["username"] for row in root.call("ACL", "LOG")} == {"reader", "nobody", ""}
        wait_for("the audit log", lambda: any(line.get("user") == "reader" and "WRONGPASS" in line.values()
                                              for line in map(json.loads, audit.read_text().splitlines())))
        wait_for("the limit", lambda: access(node, ("reader", "wrong")) == 429)
        wait_for("the same limit on the page", lambda: access(node, ("reader", "wrong")) == 429
                 and code_of(Page(node).login, "default", "root") == 429)
        assert access(node) == "no names"


def test_without_a_password_only_this_machine_sees_names():
    with Cluster(1) as c:
        node = c.node(1)
        add_reader(node)
        node.call("ACL", "SETUSER", "open", "on", "nopass", "+hf.top")
        assert access(node) == access(node, ("open", "any")) == "names"
        for elsewhere in {"X-Forwarded-For": "198.51.100.1"}, {"Host": "rebound.example"}:
            assert access(node, **elsewhere) == "no names" and access(node, READER, **elsewhere) == "names"
            assert access(node, ("open", "any"), **elsewhere) == access(node, ("default", "any"), **elsewhere) == 401
        node.call("CONFIG", "SET", "protected-mode", "no")
        assert access(node, **{"X-Forwarded-For": "198.51.100.1"}) == "names"
        node.call("ACL", "SETUSER", "default", "-@admin")
        assert access(node) == "no names" and node.call("ACL", "WHOAMI") == b"default"


def test_a_password_replaces_the_certificate_and_needs_tls():
    with Cluster(1) as c:
        node, tls = c.node(1), certificates.context()
        add_reader(node)
        secure = ["--listen", "127.0.0.1:0", *certificates.settings(free_ports(1))]
        node.stop()
        node.start(*secure, "--http-tls", "yes")
        wait_for("the login", lambda: access(node, READER, tls) == "names")
        assert access(node, None, tls) == "no names" and access(node, ("default", "any"), tls) == 401
        node.stop()
        node.start(*secure).wait_ready()
        assert access(node, READER) == 403 and access(node) == "no names"


def test_a_login_needs_neither_a_leader_nor_a_free_connection():
    with Cluster(3, [*ROOT, "--maxclients", "20"]) as c, contextlib.ExitStack() as stack:
        leader = c.settle(password="root")
        node = next(other for other in c.nodes if other is not leader)
        add_reader(connect(node))
        wait_for("the user", lambda: access(node, READER) == "names", every=0.5)
        with contextlib.suppress(ReplyError, ConnectionError):
            for _ in range(100):
                stack.enter_context(contextlib.closing(connect(node))).call("GET", "k")
        assert node.counter("connected_clients") >= 20
        for other in c.nodes:
            if other is not node:
                other.kill()
        assert access(node, READER) == "names" and node.counter("connections_evicted_total") == 0
        wait_for("the loss of the leader", lambda: not node.is_ready())
        assert access(node, READER) == "names" and access(node, ("unknown", "here")) == "no names"
        wait_for("the limit on wrong passwords", lambda: access(node, ("unknown", "here")) == 429)


if __name__ == "__main__":
    run_tests([test for name, test in list(globals().items()) if name.startswith("test_")])
