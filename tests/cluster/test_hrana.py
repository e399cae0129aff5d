#!/usr/bin/env python3
"""Hrana over HTTP, request by request. The stock clients are in tests/clients/test_sql.py.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_hrana.py [part of a test's name ...]"""
import base64
import http.client
import json
import math
import re
import socket

import certificates
from harness import PATIENCE, Cluster, run_tests, wait_for
from hrana_wire import CLOSE, ENDLESS, Stream, execute, refusal

cluster = Cluster(3).with_sql()
OTHER_REQUESTS = [("/", {"statements": ["SELECT 1", "SELECT 2"]}), ("/v1/execute", {"stmt": {"sql": "SELECT 1"}}),
                  ("/v1/batch", {"batch": {"steps": [{"stmt": {"sql": "SELECT 1"}}]}}), ("/dump",)]


def sessions(node):
    return [line for line in node.call("CLIENT", "LIST").decode().splitlines() if "lib-name=hrana" in line]


def test_values_survive_the_round_trip():
    s = Stream(cluster.followers()[0])
    blob = base64.b64encode(bytes(range(256)) * 12000).decode()
    values = [{"type": "null"}, {"type": "integer", "value": str(-2**63)}, {"type": "float", "value": 0.1 + 0.2},
              {"type": "text", "value": "a\0\n\"é😀"}, {"type": "text", "value": ""}, {"type": "blob", "base64": ""},
              {"type": "blob", "base64": blob}]
    s.sql("CREATE TABLE v(x ANY)")
    s.sql("CREATE TABLE untyped(x)")
    for number, value in enumerate(values, 1):
        result = s.call(execute("INSERT INTO untyped VALUES(?)", value))[0]["result"]
        assert (result["affected_row_count"], result["last_insert_rowid"]) == (1, str(number)), result
    assert s.call(execute("SELECT x FROM untyped"))[0]["result"]["rows"] == [[value] for value in values]
    assert s.sql("SELECT 1e999, -1e999, CAST(x'61ff' AS TEXT)") == [[math.inf, -math.inf, "a\ufffd"]]
    assert s.call({"type": "describe", "sql": "SELECT x, ? AS y FROM v WHERE x = :a"})[0]["result"] == {
        "params": [{"name": None}, {"name": ":a"}], "is_explain": False, "is_readonly": True,
        "cols": [{"name": "x", "decltype": "ANY"}, {"name": "y", "decltype": None}]}
    assert refusal(s.sql, "SELECT 1; SELECT 2") == (200, "SQL_MANY_STATEMENTS")
    assert refusal(s.sql, "SELECT ?") == (200, "ARGS_INVALID")


def test_errors_have_an_extended_code_and_explain_needs_no_arguments():
    s = Stream(cluster.followers()[0])
    s.sql("CREATE TABLE strict(id INTEGER PRIMARY KEY, a INT UNIQUE NOT NULL CHECK (a < 9) REFERENCES strict) STRICT")
    s.sql("INSERT INTO strict VALUES(1, 1)")
    for row, kind in (("1, 2", "PRIMARYKEY"), ("2, 1", "UNIQUE"), ("2, NULL", "NOTNULL"), ("2, 9", "CHECK"),
                      ("2, 5", "FOREIGNKEY"), ("2, 2.5", "DATATYPE")):
        error = s.fetch("/v2/pipeline", {"requests": [execute(f"INSERT INTO strict VALUES({row})")]})[1]["results"][0]
        message, name = error["error"]["message"], "SQLITE_CONSTRAINT_" + kind
        assert error["error"] == {"message": message, "code": "SQLITE_CONSTRAINT", "extended_code": name,
                                  "error": f"{name}: {message}"}
    assert s.fetch("/nowhere")[1]["error"].startswith("NOT_FOUND: this port serves")
    one = {"type": "integer", "value": "1"}
    assert "SEARCH" in s.sql("EXPLAIN QUERY PLAN SELECT * FROM strict WHERE a = ?")[0][3]
    assert s.sql("EXPLAIN DELETE FROM strict WHERE a IN (?, ?)", one)
    assert s.fetch("/", {"statements": [{"q": "EXPLAIN SELECT :a, :b", "params": {"b": 1}}]})[1][0]["results"]
    assert refusal(s.sql, "EXPLAIN SELECT ?", one, one) == (200, "ARGS_INVALID")
    assert cluster.leader().call("SQL.QUERY", "EXPLAIN SELECT ?")[3]


def test_version_1_of_the_protocol():
    node = cluster.followers()[0]
    s = Stream(node)

    def run(sql, *args):
        return s.fetch("/v1/execute", {"stmt": {"sql": sql, "args": args}})

    assert s.fetch("/v1") == (200, {})
    assert re.fullmatch(rb"holdfast [0-9.]+ \(.+\)\n", s.fetch("/version")[1])
    assert run("CREATE TABLE v1(x UNIQUE)")[0] == 200
    assert run("INSERT INTO v1 VALUES(?) RETURNING x", {"type": "real", "value": 0.5}) == (200, {"result": {
        "cols": [{"name": "x", "decltype": None}], "rows": [[{"type": "float", "value": 0.5}]],
        "affected_row_count": 1, "last_insert_rowid": "1"}})
    refused = node.counter("hrana_refused_total")
    status, error = run("INSERT INTO v1 VALUES(0.5)")
    assert (status, error["extended_code"]) == (400, "SQLITE_CONSTRAINT_UNIQUE")
    assert node.counter("hrana_refused_total") == refused + 1
    assert len(run("SELECT hex(zeroblob(1000000))")[1]["result"]["rows"][0][0]["value"]) == 2000000
    steps = [{"stmt": {"sql": sql}} for sql in ("BEGIN", "INSERT INTO v1 VALUES(2)", "wrong")]
    result = s.fetch("/v1/batch", {"batch": {"steps": steps}})[1]["result"]
    assert [r is None for r in result["step_results"]] == [e is not None for e in result["step_errors"]] == [0, 0, 1]
    assert run("INSERT INTO v1 VALUES(3)")[1]["result"]["last_insert_rowid"] == "2"
    assert s.fetch("/v1/batch", {"batch": {"steps": []}}) == (200, {"result": {"step_results": [], "step_errors": []}})
    assert s.fetch("/v1/execute", {})[0] == 400 and s.fetch("/v1/execute")[0] == 405 and s.fetch("/")[0] == 404


def test_statements_posted_to_the_root_are_one_transaction():
    s = Stream(cluster.followers()[0])

    def post(*statements):
        status, answer = s.fetch("/", {"statements": statements})
        if status != 200:
            return status, answer["code"]
        return [item and (item["code"] if "error" in item else item["results"]["rows"]) for item in answer]

    values = [None, -2**63, 2.0, 0.1, 1e300, "a\0\"é", {"base64": "AP8"}]
    rows, = post({"q": "SELECT ?, ?, ?, ?, ?, ?, ?", "params": values})
    assert rows == [values] and [*map(type, rows[0])] == [*map(type, values)]
    assert post({"q": "SELECT :a, @b", "params": {"a": True, "@b": False}}) == [[[1, 0]]] and post() == []
    assert post("CREATE TABLE v0(id INTEGER PRIMARY KEY, up REFERENCES v0 DEFERRABLE INITIALLY DEFERRED)",
                "INSERT INTO v0 VALUES(1, 1)") == [[], []]
    assert s.fetch("/", {"statements": ["UPDATE v0 SET up = 1 RETURNING id, up"]})[1] == [{"results": {
        "columns": ["id", "up"], "rows": [[1, 1]], "rows_written": 1}}]
    assert post("INSERT INTO v0 VALUES(2, 1)", "INSERT INTO v0 VALUES(1, 1)", "SELECT 1") == [
        [], "SQLITE_CONSTRAINT", None]
    assert post("INSERT INTO v0 VALUES(3, 1)", "INSERT INTO v0 VALUES(4, 99)") == (400, "SQLITE_CONSTRAINT")
    assert post("BEGIN", "INSERT INTO v0 VALUES(5, 1)", "wrong", "COMMIT") == [[], [], "SQLITE_ERROR", None]
    assert post("begin", "INSERT INTO v0 VALUES(6, 1)", "end;") == [[], [], []]
    assert post("PRAGMA foreign_keys = OFF", "INSERT INTO v0 VALUES(7, 99)", "SELECT id FROM v0")[2] == [[1], [6], [7]]
    for wrong in (["BEGIN", "DELETE FROM v0"], ["SAVEPOINT a"], [1], [{"q": "SELECT ?", "params": [[]]}]):
        assert post(*wrong) == (400, "PROTOCOL_ERROR")


def test_a_cursor_returns_lines():
    s = Stream(cluster.followers()[0])
    steps = [{"stmt": {"sql": "VALUES(1), (2)"}}, {"stmt": {"sql": "wrong"}},
             {"stmt": {"sql": "SELECT 3"}, "condition": {"type": "ok", "step": 1}}]
    s.http.request("POST", "/v3/cursor", iter([b'{"batch":', json.dumps({"steps": steps}).encode(), b"}"]))
    head, *entries = [json.loads(line) for line in s.body().splitlines()]
    assert head["baton"] and [e["type"] for e in entries] == ["step_begin", "row", "row", "step_end", "step_error"]
    assert entries[2]["row"] == [{"type": "integer", "value": "2"}] and entries[4]["step"] == 1


def test_any_node_continues_a_stream():
    s = Stream(cluster.nodes[0], prefix="/session")
    s.call({"type": "sequence", "sql": "CREATE TABLE moved(x); PRAGMA foreign_keys = OFF"},
           execute("INSERT INTO moved(rowid) VALUES(42)"),
           {"type": "store_sql", "sql_id": -1,
            "sql": "SELECT last_insert_rowid(), count(*), foreign_keys FROM moved, pragma_foreign_keys"})
    for node in cluster.nodes:
        results = Stream(node, prefix="/session", baton=s.baton).call({"type": "execute", "stmt": {"sql_id": -1}})
        assert [value["value"] for value in results[0]["result"]["rows"][0]] == ["42", "1", "0"], results
    assert s.call(CLOSE) == [CLOSE] and s.baton is None
    assert s.sql("PRAGMA foreign_keys") == [["1"]]


def test_a_transaction_continues_only_with_its_latest_baton_on_its_node():
    node, other = cluster.followers()
    s = Stream(node)
    s.call(execute("CREATE TABLE t(x)"), execute("BEGIN"), execute("INSERT INTO t VALUES(1)"))
    first = s.baton
    s = Stream(node, baton=first)
    assert s.call({"type": "get_autocommit"})[0]["is_autocommit"] is False
    for wrong in (Stream(node, baton=first), Stream(other, baton=s.baton), Stream(node, "x", baton=s.baton)):
        for _ in range(2):
            assert refusal(wrong.sql, "INSERT INTO t VALUES(2)") == (200, "TRANSACTION_ABORTED")
        assert wrong.sql("ROLLBACK") == [] and wrong.sql("SELECT * FROM t") == []
    assert Stream(node).sql("SELECT * FROM t") == []
    s.sql("COMMIT")
    s.call(execute("BEGIN"), execute("INSERT INTO t VALUES(3)"))
    s.call(CLOSE)
    Stream(other).sql("INSERT INTO t VALUES(4)")
    assert s.sql("SELECT * FROM t") == [["1"], ["4"]]


def test_a_client_that_disconnects_frees_the_writer():
    node = cluster.followers()[0]
    s = Stream(node)
    s.call(execute("CREATE TABLE gone(x)"), execute("BEGIN"), execute("INSERT INTO gone VALUES(1)"))
    s.send(execute(ENDLESS))
    s.http.close()
    s = Stream(node)
    s.http.timeout = 20  # less than sql-statement-timeout
    assert s.call(execute("INSERT INTO gone VALUES(2)"))[0]["result"]["last_insert_rowid"] == "1"


def test_read_levels_and_tokens():
    writer, reader = Stream(cluster.leader()), Stream(cluster.followers()[0], prefix="/session")
    writer.sql("CREATE TABLE level(x)")
    for n in range(1, 11):
        writer.sql("INSERT INTO level VALUES(1)")
        reader.headers["Holdfast-Token"] = writer.token
        assert reader.sql("SELECT count(*) FROM level") == [[str(n)]] and int(reader.token) >= int(writer.token)
    reader.prefix, reader.headers = f"/session/{writer.token}", {}
    assert reader.sql("SELECT count(*) FROM level") == [["10"]]
    others = [cluster.leader(), cluster.followers()[1]]
    try:
        for node in others:
            node.pause()
        for reader.prefix in ("/eventual", "/session"):
            assert reader.sql("SELECT count(*) FROM level") == [["10"]]
            assert [reader.fetch(*request)[0] for request in OTHER_REQUESTS] == [200] * 4
    finally:
        for node in others:
            node.resume()
    reader.prefix = "/bounded/500"
    assert reader.sql("SELECT 1") == [["1"]]
    for reader.prefix in ("/bounded", "/strong", "/eventual/1"):
        assert refusal(reader.sql, "SELECT 1") == (404, "NOT_FOUND")


def test_only_the_path_selects_a_database():
    node = cluster.followers()[0]
    for name in ("acme", "v2"):
        node.call("SQL.DATABASE", "CREATE", name)
        assert Stream(node).fetch(f"/db/{name}", {"statements": [f"CREATE TABLE whose AS SELECT '{name}'"]})[0] == 200
    s = Stream(node, prefix="/db/acme/session")
    assert s.sql("SELECT * FROM whose") == [["acme"]]
    assert [s.fetch(*request)[0] for request in (*OTHER_REQUESTS, ("/version",), ("/v3",))] == [200] * 6
    assert s.fetch("/dump")[1].count(b"INSERT INTO") == 1
    s.call(execute("BEGIN"), execute("INSERT INTO whose VALUES('open')"))
    for prefix in ("", "/db/default", "/db/v2", "/db/Acme"):
        assert refusal(Stream(node, prefix=prefix, baton=s.baton).sql, "COMMIT") == (400, "BATON_INVALID")
    assert s.sql("COMMIT") == [] and s.sql("SELECT count(*) FROM whose") == [["2"]]

    s = Stream(node)
    s.headers["X-Namespace"] = "acme"
    for s.prefix in "", "/db/default":
        assert refusal(s.sql, "SELECT * FROM whose") == (400, "PROTOCOL_ERROR")
    s.prefix = "/db/acme"
    assert s.sql("SELECT 1") == [["1"]]
    node.call("ACL", "SETUSER", "tenant", "on", ">secret", "~{acme}:*", "+@read", "+@write")
    assert Stream(node, "tenant:secret", "/db/acme").fetch("/dump")[0] == 200
    for token, prefix, code, status in ((None, "/db/none", "NODATABASE", 404), (None, "/db/a%20b", "NODATABASE", 404),
                                        ("tenant:secret", "/db/v2", "NOPERM", 403)):
        s = Stream(node, token, prefix)
        assert refusal(s.sql, "SELECT 1") == (200, code)
        assert [s.fetch(*request)[0] for request in OTHER_REQUESTS] == [status] * 4
    assert refusal(Stream(node, prefix="/db").sql, "SELECT 1") == (404, "NOT_FOUND")


def test_many_connections_and_pipelined_requests():
    node = cluster.leader()
    streams = [Stream(node) for _ in range(300)]
    streams[0].sql("CREATE TABLE many(x)")
    for s in streams:
        s.send(execute("INSERT INTO many VALUES(1)"), CLOSE)
    assert {s.receive()[0]["result"]["last_insert_rowid"] for s in streams} == {str(n) for n in range(1, 301)}
    for s in streams:
        s.http.close()
    wait_for("the end of the sessions", lambda: len(sessions(node)) < 20)
    body = json.dumps({"requests": [execute("DELETE FROM many WHERE rowid = (SELECT min(rowid) FROM many)")]})
    request = f"POST /v2/pipeline HTTP/1.1\r\nExpect: 100-continue\r\nContent-Length: {len(body)}\r\n\r\n{body}"
    with socket.create_connection(("127.0.0.1", node.sql_port), PATIENCE) as raw:
        raw.sendall((request * 5 + "GET /v2 HTTP/1.0\r\n\r\n").encode())
        output = raw.makefile("rb").read()
    assert output.count(b"HTTP/1.1 200") == 6 and output.count(b"HTTP/1.1 100") == 5, output
    assert Stream(node).sql("SELECT count(*) FROM many") == [["295"]]


def test_browsers_need_their_own_site_and_a_password():
    node = cluster.followers()[0]
    node.call("ACL", "SETUSER", "web", "on", ">secret", "~*", "+@all")
    own = f"http://127.0.0.1:{node.sql_port}"
    for origin, token in (("http://other.test", "web:secret"), ("null", "web:secret"), (own, None), (own, "any")):
        s = Stream(node, token)
        s.headers["Origin"] = origin
        assert refusal(s.sql, "SELECT 1") == (403, "NOPERM")
        for request in OTHER_REQUESTS:
            s.http.close()
            assert s.fetch(*request)[0] == 403
    s = Stream(node, "web:secret")
    s.headers["Origin"] = own
    assert s.sql("SELECT 1") == [["1"]]


def test_every_request_has_its_own_user():
    node = cluster.followers()[0]
    node.call("ACL", "SETUSER", "ada", "on", ">a:b", "%R~table:own", "+@all")
    s, anonymous = Stream(node), Stream(node)
    anonymous.sql("CREATE TABLE own(x)")
    s.headers["Authorization"] = "Basic " + base64.b64encode(b"ada:a:b").decode()
    assert s.sql("SELECT * FROM own") == []
    assert refusal(s.sql, "INSERT INTO own VALUES(1)")[1] in ("NOPERM", "SQLITE_AUTH")
    s.headers = {}
    s.sql("INSERT INTO own VALUES(1)")
    s.headers["Authorization"] = "Bearer ada:a:b"
    assert s.sql("SELECT * FROM own") == [["1"]]
    admin = node.conn()
    admin.call("ACL", "SETUSER", "ada", "resetpass", ">new")
    admin.call("EXISTS", "any")  # a follower acknowledges a write before it has applied it, but not a read
    assert refusal(s.sql, "SELECT 1") == (401, "WRONGPASS")
    admin.call("ACL", "SETUSER", "default", "resetpass", ">open")
    admin.call("EXISTS", "any")
    try:
        assert refusal(anonymous.sql, "SELECT 1") == (401, "NOAUTH")
        assert [anonymous.fetch(*request)[0] for request in OTHER_REQUESTS] == [401] * 4
        assert refusal(anonymous.sql, "SELECT 1" + " " * 3000000) == (401, "NOAUTH")
        assert Stream(node, "open").sql("SELECT 1" + " " * 3000000) == [["1"]]
    finally:
        admin.call("ACL", "SETUSER", "default", "nopass")


def test_tls_certificates_limits_and_a_stop():
    c = Cluster(1).with_sql()
    node = c.nodes[0]
    node.extra += [*certificates.settings(0, auth="optional")[2:], "--sql-tls", "yes", "--tls-auth-clients-user", "CN"]
    with c:
        node.call("ACL", "SETUSER", "alice", "on", ">unused", "~*", "+@all")
        s = Stream(node, tls=certificates.context("alice"))
        s.sql("CREATE TABLE t(x)")
        assert "user=alice" in sessions(node)[0]
        assert refusal(Stream(node).sql, "SELECT 1") == (400, "PROTOCOL_ERROR")

        admin = node.conn()
        admin.call("CONFIG", "SET", "sql-idle-timeout", "50")
        s.call(execute("BEGIN"), execute("INSERT INTO t VALUES(1)"))
        admin.call("SQL.EXEC", "INSERT INTO t VALUES(2)")  # waits for the timeout
        assert refusal(s.sql, "INSERT INTO t VALUES(3)") == (200, "TRANSACTION_TIMEOUT")
        assert refusal(s.sql, "COMMIT")[0] == 200
        s.baton = None
        assert s.sql("SELECT * FROM t") == [["2"]]

        s.send(execute(f"INSERT INTO t {ENDLESS}"))
        admin.call("CONFIG", "SET", "maxclients", "2")
        rejected = Stream(node, tls=certificates.context())
        rejected.http.request("GET", "/health")  # one write: a second could fail on the closed connection
        assert refusal(rejected.body) == (503, "OVERLOADED")
        node.stop()
        assert refusal(s.receive)[1] in ("UNKNOWN", "NOLEADER", "CLOSED")
        assert node.proc.returncode == 0 and "clients still connected" not in node.log_text()


def test_io_threads_keep_the_order_of_small_and_large_responses():
    def post(size, padding=0):
        body = json.dumps({"requests": [execute(f"SELECT printf('%.*c', {size}, 'x')")]}) + " " * padding
        return f"POST /v2/pipeline HTTP/1.1\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode()

    with Cluster(1, extra=["--io-threads", "2"]).with_sql() as c:
        node, sizes = c.node(1), (1, 5000, 3000000, 2)
        with socket.create_connection(("127.0.0.1", node.sql_port), PATIENCE) as raw:
            raw.sendall(post(3, padding=100000) + b"".join(map(post, sizes)) + b"nonsense\r\n")
            output = raw.makefile("rb")
            for size in (3, *sizes):
                assert output.readline() == b"HTTP/1.1 200 OK\r\n"
                answer = json.loads(output.read(int(http.client.parse_headers(output)["Content-Length"])))
                assert answer["results"][0]["response"]["result"]["rows"][0][0]["value"] == "x" * size
            assert output.readline().startswith(b"HTTP/1.1 400")
        wait_for("the end of the session", lambda: not sessions(node))
        assert node.stop() == 0


def main():
    with cluster:
        try:
            run_tests([v for k, v in globals().items() if k.startswith("test_") and callable(v)])
        except SystemExit as end:
            if end.code != 0:
                raise


if __name__ == "__main__":
    main()
