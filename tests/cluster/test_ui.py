#!/usr/bin/env python3
"""The server side of the page at /ui on real nodes: who gets in, with which rights, what other nodes tell, and all of
it while the leader changes. The page itself has tests in tests/ui.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_ui.py [part of a test's name ...]"""
import base64
import http.client
import json
import os
import ssl
import threading
import time

from browser import Page, Refused, code_of
from harness import PATIENCE, Cluster, run_tests, wait_for


def error_in(reply):
    return reply["error"] if isinstance(reply, dict) and "error" in reply else ""


def test_commands_run_on_one_connection_and_replies_lose_nothing():
    with Cluster(1) as c:
        page = Page(c.nodes[0]).login()
        assert page.run("SELECT 3", ["SET", "k", "ä\0\"<b>"], "GET k") == ["OK", "OK", "ä\0\"<b>"]
        assert page.run("GET k", "SELECT 0", "GET k") == ["ä\0\"<b>", "OK", None]
        raw = {"base64": base64.b64encode(bytes(range(256))).decode()}
        assert page.run(["SET", raw, raw], ["GET", raw]) == ["OK", raw]
        assert page.run("HSET h a 1", "HGETALL h", "ZADD z 1.5 m", "ZSCORE z m", "SADD s x", "SMEMBERS s") == [
            1, {"map": [["a", "1"]]}, 1, {"double": "1.5"}, 1, ["x"]]
        assert page.run("SET n 9007199254740993", "INCRBY n 0", "LPUSH n 1")[1:] == [
            {"integer": "9007199254740993"},
            {"error": "WRONGTYPE Operation against a key holding the wrong kind of value"}]
        long = "x" * 1000000
        page.run(["SET", "long", long])
        got = page.one("GET long")
        assert got["bytes"] == len(long) and long.startswith(got["cut"]) and len(got["cut"]) > 100000
        assert page.run("MULTI", "INCR i", "INCR i", "EXEC") == ["OK", "QUEUED", "QUEUED", [1, 2]]
        assert page.run() == []
        for path, commands in ("/ui/run", [["SELECT", "3"], ["MULTI"], ["SELECT", "4"]]), ("/ui/check", []):
            assert page.post(path, {"commands": commands})["state"] == {"database": 3, "is_in_multi": True}
        assert page.run("DISCARD", "SELECT 0") == ["OK", "OK"]
        statements = ["SELECT '1', x'31'", "BEGIN", "CREATE TABLE t (a)"]
        rows, begin, write = page.post("/ui/sql", {"commands": [["SQL.QUERY", s] for s in statements]})["replies"]
        assert dict(rows["map"])["rows"] == [["1", ["1"]]]
        assert "a transaction of its own" in error_in(begin) and error_in(write).startswith("SQLITE_READONLY")


def test_a_session_is_a_connection_like_any_other():
    with Cluster(1) as c:
        node = c.nodes[0]
        page = Page(node).login()
        assert page.run("MULTI", "CLIENT SETNAME me", "INCR i", "CLIENT GETNAME", "EXEC")[-1] == ["OK", 1, "me"]
        assert f"laddr=127.0.0.1:{node.http_port} " in page.one("CLIENT INFO")
        # WATCH lasts between requests, and an invalidation is not taken for a reply.
        assert page.run("CLIENT TRACKING ON", "WATCH i", "GET i") == ["OK", "OK", "1"]
        node.call("INCR", "i")
        assert page.run("MULTI", "INCR i", "EXEC", "GET i") == ["OK", "QUEUED", None, "2"]
        # Replies whose form differs between RESP2 and RESP3.
        assert page.run("ZADD z 1 a", "ZRANGE z 0 -1 WITHSCORES", "XADD s 1-1 f v", "XREAD STREAMS s 0")[1::2] == [
            [["a", {"double": "1"}]], {"map": [["s", [["1-1", ["f", "v"]]]]]}]
        # More commands and replies than a connection may have in flight.
        node.call("SET", "long", "x" * 2000000)
        got = page.run(*["GET long"] * 30, *["INCR n", "PING"] * 485)
        assert [g["bytes"] for g in got[:30]] == [2000000] * 30 and got[30::2] == list(range(1, 486))
        node.call("CONFIG", "SET", "proto-max-bulk-len", "1mb")
        refused, length = page.run(["SET", "long", "x" * 1100000], "STRLEN long")
        assert "proto-max-bulk-len" in error_in(refused) and length == 2000000
        conn = node.conn()
        conn.call("CONFIG", "SET", "maxclients", "1")
        assert code_of(Page(node).login) == 503
        conn.call("CONFIG", "SET", "maxclients", "100")
        got = page.run(["CLIENT", "KILL", "ID", str(page.one("CLIENT ID")), "SKIPME", "no"], "INCR n")
        assert got[0] == 1 and error_in(got[1]).startswith("UNKNOWN") and code_of(page.one, "PING") == 401


def test_a_write_whose_reply_is_too_long_is_not_reported_as_failed():
    with Cluster(1) as c:
        c.nodes[0].call("RPUSH", "list", *["x" * 200000] * 50)
        read, popped, left = Page(c.nodes[0]).login().run("LRANGE list 0 -1", "LPOP list 50", "LLEN list")
        assert error_in(read).startswith("ERR the reply is too long"), read
        assert error_in(popped).startswith("UNKNOWN outcome: the reply is too long") and left == 0, popped


def test_commands_that_hold_the_connection_are_refused_at_once():
    with Cluster(1) as c:
        page = Page(c.nodes[0]).login()
        for command in ("BLPOP q 0", "XREAD BLOCK 0 STREAMS s $", "SUBSCRIBE a", "PSUBSCRIBE a", "SSUBSCRIBE a",
                        "HF.WATCH k", "CLIENT REPLY OFF", "HELLO 2", "AUTH x", "RESET", "QUIT", "HF.WAIT 1"):
            before, got, after = page.run("PING", command, "PING")
            assert (before, after) == ("PONG", "PONG") and error_in(got).startswith("ERR this command"), (command, got)


def test_who_is_let_in_without_a_password():
    with Cluster(1) as c:
        node = c.nodes[0]
        host = f"127.0.0.1:{node.http_port}"
        assert code_of(Page(node, Origin=f"http://{host}").login) == 200
        assert code_of(Page(node, Host="localhost").login) == 200
        # A site whose name leads here, another site, and somebody behind a proxy.
        assert code_of(Page(node, Host="evil.example").login) == 403
        assert code_of(Page(node, Origin="http://evil.example").login) == 403
        far = {"X-Forwarded-For": "10.0.0.9"}
        assert code_of(Page(node, **far).login) == 403
        # Users without a password take any.
        assert code_of(Page(node, **far).login, "default", "x") == 403
        node.call("ACL", "SETUSER", "open", "on", "nopass", "+@all", "~*")
        node.call("ACL", "SETUSER", "ada", "on", ">pw", "+@all", "~*")
        assert code_of(Page(node, **far).login, "open", "x") == 403
        assert code_of(Page(node, **far).login, "ada", "x") == 401
        assert Page(node, **far).login("ada", "pw").one("ACL WHOAMI") == "ada"
        # Forms of other sites have no such type.
        assert Page(node).request("POST", "/ui/login", "{}", {"Content-Type": "text/plain"})[0] == 415


def test_sessions_end():
    with Cluster(1) as c:
        node = c.nodes[0]
        one, two = Page(node).login(), Page(node).login()
        assert one.headers != two.headers
        assert one.request("POST", "/ui/logout", "")[0] == 204
        assert code_of(one.one, "PING") == 401 and two.one("PING") == "PONG"
        assert code_of(Page(node, Authorization="Bearer ").one, "PING") == 401
        assert error_in(two.one(["EVAL", "return {err='NOAUTH of a script'}", "0"])).startswith("NOAUTH")
        assert two.one("PING") == "PONG", "the text of an error does not end a session"
        # Whoever logs in often pushes out sessions of his own.
        node.call("ACL", "SETUSER", "ada", "on", ">pw", "+@all", "~*")
        ada = Page(node).login("ada", "pw")
        pages = [Page(node).login() for _ in range(70)]
        assert ada.one("PING") == pages[-1].one("PING") == "PONG" and code_of(two.one, "PING") == 401
        wait_for("the connections of old sessions to end",
                 lambda: node.call("CLIENT", "LIST").count(b"holdfast-ui") == 64)
        # A killed connection, and a user that is gone.
        node.call("CLIENT", "KILL", "USER", "ada")
        wait_for("the session to end", lambda: code_of(ada.one, "PING") == 401)
        # A password for those who come from now on.
        node.call("CONFIG", "SET", "requirepass", "pw")
        assert code_of(Page(node).login) == 401 and pages[-1].one("PING") == "PONG"
        conn = node.conn()
        conn.call("AUTH", "pw")
        conn.call("CONFIG", "SET", "requirepass", "")
        wait_for("logins without a password", lambda: code_of(Page(node).login) == 200)
        node.call("CONFIG", "SET", "ui", "no")
        wait_for("the page to be closed", lambda: code_of(Page(node).login) == 403)
        assert node.call("CLIENT", "LIST").count(b"holdfast-ui") == 0
        node.call("CONFIG", "SET", "ui", "yes")
        wait_for("the page to be open", lambda: code_of(Page(node).login) == 200)


def test_a_node_that_did_not_know_of_the_password():
    """It let somebody in without one while it was alone."""
    with Cluster(3) as c:
        alone, others = c.nodes[0], c.nodes[1:]
        alone.kill()
        c.leader(others)
        others[0].call("CONFIG", "SET", "cluster-requirepass", "pw")
        for node in others:
            node.kill()
        alone.start()
        page = Page(alone)
        wait_for("the node to let clients in", lambda: code_of(page.login) == 200)
        assert page.one("PING") == "PONG"
        for node in others:
            node.start()
        wait_for("the end of the session", lambda: code_of(page.one, "PING") == 401)
        assert code_of(Page(alone).login) == 401
        assert Page(alone).login("default", "pw").one("PING") == "PONG"


def test_sizes_and_forms_have_limits():
    with Cluster(1) as c:
        page = Page(c.nodes[0])
        assert page.request("POST", "/ui/login", json.dumps({"user": "x" * 20000}))[0] == 413
        assert page.request("POST", "/ui/run", "x" * 2000000)[0] == 401, "nobody's megabytes are read"
        page.login()
        assert page.one(["STRLEN", "k"]) == 0 and page.one(["ECHO", "x" * 10000000])["bytes"] == 10000000
        assert page.request("POST", "/ui/run", "x" * (17 << 20))[0] == 413
        for body in ("", "{", "[]", '{"commands":[[]]}', '{"commands":[["GET",1]]}', "[" * 100000):
            assert page.request("POST", "/ui/run", body)[0] == 400, body[:50]
        assert page.request("POST", "/ui/nothing", "{}")[0] == 404
        assert page.request("GET", "/ui/nothing")[0] == 404
        assert page.request("PUT", "/ui", "{}")[0] == 405
        assert page.one("PING") == "PONG"
        # Other routes stay as they are.
        assert page.request("POST", "/metrics", "{}")[0] == 405
        assert page.request("GET", "/uix")[0] == 404


def test_files_of_the_page():
    with Cluster(1) as c:
        page = Page(c.nodes[0])
        code, headers, body = page.request("GET", "/ui")
        assert code == 200 and headers["Content-Type"] == "text/html; charset=utf-8" and body.startswith(b"<!")
        assert "default-src 'none'" in headers["Content-Security-Policy"]
        assert headers["X-Content-Type-Options"] == "nosniff"
        assert page.request("GET", "/ui", headers={"If-None-Match": headers["ETag"]})[0] == 304
        assert page.request("HEAD", "/ui")[2] == b""


def test_rights_are_those_of_the_user_and_wrong_passwords_are_slowed():
    c = Cluster(2)
    for node in c.nodes:
        node.extra = ["--audit-log", os.path.join(c.dir, f"audit{node.number}")]
    with c:
        node = c.nodes[0]
        node.call("ACL", "SETUSER", "ada", "on", ">pw", "~mine:*", "+get", "+set", "+hf.node", "+role")
        page = Page(node).login("ada", "pw")
        assert page.run("SET mine:a 1", "GET mine:a") == ["OK", "1"]
        for command in ("GET other", "DEL mine:a", "HF.NODE 2 INFO", "HF.NODE 1 INFO", "HF.NODE 2 CONFIG GET *",
                        "HF.HOTKEYS", "HF.HISTORY", "SLOWLOG GET"):
            assert error_in(page.one(command)).startswith("NOPERM"), command
        node.call("CONFIG", "SET", "slowlog-log-slower-than", "0")
        assert not error_in(page.one("HF.NODE 2 ROLE")) and page.one("GET mine:a") == "1"
        logged = [entry[3][0] for entry in node.call("SLOWLOG", "GET", "100")]
        assert b"GET" in logged and b"HF.NODE" not in logged, logged
        # Everybody but who is logged in at this address has to wait a little.
        codes = [code_of(Page(node).login, "ada", "wrong") for _ in range(12)]
        assert codes[:10] == [401] * 10 and codes[11] == 429, codes
        assert code_of(Page(node).login, "ada", "pw") == 429 and page.one("GET mine:a") == "1"
        wait_for("the next try", lambda: code_of(Page(node).login, "ada", "pw") == 200)

        def audited():
            with open(os.path.join(c.dir, "audit1"), encoding="utf-8") as f:
                lines = [json.loads(line) for line in f]
            return {(e.get("user"), e["result"]) for e in lines
                    if e["event"] == "login" and e["client"].startswith("127.0.0.1:")}
        wait_for("the audit log", lambda: {("ada", "ok"), ("ada", "refused")} <= audited() or
                 len({r for u, r in audited() if u == "ada"}) == 2)


def test_other_nodes_are_asked_through_this_one():
    with Cluster(3) as c:
        page = Page(c.nodes[0]).login()
        for node in c.nodes:
            listen = f"127.0.0.1:{node.port}"
            assert page.one(f"HF.NODE {node.number} CONFIG GET listen") == {"map": [["listen", listen]]}
            assert f"tcp_port:{node.port}" in page.one(f"HF.NODE {node.number} INFO server")
            # As that node tells it: its clients, not ours.
            with_client = node.conn()
            with_client.call("CLIENT", "SETNAME", f"here{node.number}")
            assert f"name=here{node.number}" in page.one(f"HF.NODE {node.number} CLIENT LIST")
            with_client.close()
        for command in ("HF.NODE 9 ROLE", "HF.NODE 2 GET k", "HF.NODE 2 CONFIG SET maxclients 5", "HF.NODE 2 NOTHING",
                        "HF.NODE 2 HF.NODE 3 ROLE", "HF.NODE 2 CLIENT KILL ID 1", "HF.NODE 2 SHUTDOWN"):
            assert error_in(page.one(command)).startswith("ERR"), command
        c.nodes[2].pause()
        began = time.monotonic()
        answers = page.run("HF.NODE 3 ROLE", "HF.NODE 2 ROLE", "HF.NODE 1 ROLE")
        assert error_in(answers[0]).startswith("TIMEOUT node 3") and not error_in(answers[1]), answers
        assert time.monotonic() - began < PATIENCE / 2
        c.nodes[2].resume()
        wait_for("node 3 to answer", lambda: not error_in(page.one("HF.NODE 3 ROLE")))
        c.nodes[2].kill()
        wait_for("the end of node 3 to be seen",
                 lambda: error_in(page.one("HF.NODE 3 ROLE")) == "ERR node 3 cannot be reached from this node")


def test_hot_keys_and_history():
    with Cluster(1) as c:
        node = c.nodes[0]
        page, conn = Page(node).login(), node.conn()
        for i in range(500):
            conn.call("INCR", "hot")
            if i % 5 == 0:
                conn.call("GET", "warm")
            conn.call("SET", f"cold{i}", i)
        hot = dict(page.one("HF.HOTKEYS 2")["map"])
        keys = [dict(k["map"]) for k in hot["keys"]]
        assert [k["key"] for k in keys] == ["hot", "warm"] and hot["commands"] > 100, hot
        assert float(keys[0]["writes"]["double"]) > 0 == float(keys[0]["reads"]["double"]), keys
        wait_for("the first row", lambda: dict(page.one("HF.HISTORY")["map"])["rows"])
        history = dict(page.one("HF.HISTORY")["map"])
        row = dict(zip(history["columns"], history["rows"][0]))
        assert history["step"] == 10 and abs(history["end"] / 1000 - time.time()) < PATIENCE
        assert row["writes"] > 0 and row["memory_bytes"] > 1 << 20 and row["lag"] == 0, row
        assert 0 < row["request_p50"] <= row["request_p99"] and row["sync_p50"] > 0, row
        assert dict(page.one("HF.HISTORY 0")["map"])["rows"] == []


def test_the_leader_changes():
    """The session goes on; what was answered with OK is there."""
    with Cluster(3) as c:
        leader = c.leader()
        page = Page(c.followers()[0]).login()
        page.one("SET n 0")
        done, stop, problems = [0], threading.Event(), []

        def write():
            while not stop.is_set():
                got = page.one("INCR n")
                if isinstance(got, int):
                    done.append(got)
                elif not error_in(got).startswith(("UNKNOWN", "NOLEADER")):
                    problems.append(got)
        writer = threading.Thread(target=write)
        writer.start()
        wait_for("writes", lambda: len(done) > 10)
        leader.kill()
        n = len(done)
        wait_for("writes through the next leader", lambda: len(done) > n + 10)
        stop.set()
        writer.join()
        assert not problems and done == sorted(set(done)), (problems, done)
        assert int(page.one("GET n")) >= done[-1]


def test_a_node_stops_with_browsers_on_it():
    with Cluster(1) as c:
        node = c.nodes[0]
        pages = [Page(node).login() for _ in range(5)]
        ends = []

        def ask(page):
            try:
                while True:
                    page.one("INCR n")
            except (Refused, OSError, http.client.HTTPException) as e:
                ends.append(e)
        threads = [threading.Thread(target=ask, args=(p,)) for p in pages]
        for t in threads:
            t.start()
        wait_for("commands", lambda: int(node.call("GET", "n") or 0) > 20)
        assert node.stop() == 0
        for t in threads:
            t.join(PATIENCE)
        assert len(ends) == 5 and all(e.code in (401, 503) for e in ends if isinstance(e, Refused)), ends


def test_where_clients_need_tls_so_does_the_page():
    from certificates import path, settings
    with Cluster(0, room=1) as c:
        port = c.base
        node = c.add("a", start=False, through=[])
        node.join, node.is_alone = None, True
        node.extra = [*settings(port, auth="no"), "--http-tls", "no"]
        # No plain port for clients.
        command = node.command
        node.command = lambda *extra: [("127.0.0.1:0" if a == f"127.0.0.1:{port}" else a) for a in command(*extra)]
        node.start()
        wait_for("the node", node.is_ready)
        assert code_of(Page(node).login) == 403
        node.stop()
        node.extra = [*settings(port, auth="no"), "--http-tls", "yes"]
        node.start()
        page = Page(node, context=ssl.create_default_context(cafile=path("ca.pem")))
        wait_for("the node", lambda: page.request("GET", "/readyz")[0] == 200)
        assert page.login().one("CLIENT LIST").count(" addr=127.0.0.1:") == 1
        node.stop()
        node.extra = [*settings(port, auth="yes"), "--http-tls", "yes"]
        node.start()
        wait_for("the node", lambda: page.request("GET", "/readyz")[0] == 200)
        assert code_of(page.login) == 403


if __name__ == "__main__":
    run_tests([v for k, v in sorted(globals().items()) if k.startswith("test_")])
