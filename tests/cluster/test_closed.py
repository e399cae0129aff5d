#!/usr/bin/env python3
"""A cluster from `holdfast setup` is closed: another host tries every port, command, Kafka API and route without a
login. The node supplies the ports, commands and APIs, and the golden files the routes, so new ones are included.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_closed.py"""
import base64
import contextlib
import ctypes
import io
import json
import os
import re
import socket

from harness import PATIENCE, Conn, run_tests, wait_for
from isolation_cases import sql_bodies
from isolation_residents import golden_rows
from kafka_wire import API_VERSIONS, LAYOUTS, METADATA, decode, encode, fields_of, request
from real_redis import command_table
from shells import machines, pasted

NODE, STRANGER = "10.0.0.1", "10.0.0.100"
MARK = "xyzzy"  # in every name and value
NAME, PASSWORD = f"{MARK}_name", f"{MARK}-password"
CLONE_NEWNET = 0x40000000
SASL_HANDSHAKE, SASL_AUTHENTICATE = 17, 36
REFUSAL = re.compile(rb"-(EXECABORT .*)?NOAUTH |-ERR Protocol error: unauthenticated multibulk length")

# All that works without a login.
OPEN_COMMANDS = {"auth", "hello", "quit", "reset"}
OPEN_APIS = {API_VERSIONS, SASL_HANDSHAKE, SASL_AUTHENTICATE}
OPEN_ROUTES = {"http": {"/", "/healthz", "/readyz", "/leader", "/status", "/metrics", "/ui", "/ui/logout"},
               "sql": {"/health", "/version", "/v1", "/v2", "/v3"}}


@contextlib.contextmanager
def on_host_of(shell):
    """Moves this thread into the shell's network, where its address is STRANGER."""
    setns = ctypes.CDLL(None, use_errno=True).setns
    with open("/proc/self/ns/net", "rb") as own, open(f"/proc/{shell.bash.pid}/ns/net", "rb") as other:
        assert setns(other.fileno(), CLONE_NEWNET) == 0, os.strerror(ctypes.get_errno())
        try:
            yield
        finally:
            assert setns(own.fileno(), CLONE_NEWNET) == 0, os.strerror(ctypes.get_errno())


def listening_ports(shell):
    """{setting: port} for all sockets of the machine."""
    settings = {address: name for name, address in
                re.findall(r'(?m)^(\S*listen) "?([^"\s]+)', shell.run(f"ssh {NODE} cat /etc/holdfast.conf"))}
    addresses = [line.split()[4] for line in shell.run(f"ssh {NODE} ss -Hltun").splitlines()]
    assert sorted(addresses) == sorted(settings), (addresses, settings)
    return {settings[address]: int(address.rpartition(":")[2]) for address in addresses}


def fill(admin):
    admin.call("SET", NAME, f"{MARK} value")
    admin.call("ACL", "SETUSER", f"{MARK}_user", "on", f">{PASSWORD}", "~*", "+@all")
    admin.call("SQL.DATABASE", "CREATE", NAME)
    for database in "default", NAME:
        admin.call("SQL.EXEC", "DATABASE", database, f"CREATE TABLE {NAME} AS SELECT '{MARK} row' AS {MARK}_column")
    admin.call("HF.TOPIC", "CREATE", NAME, "PARTITIONS", 2)
    admin.call("HF.PRODUCE", NAME, "VALUE", f"{MARK} record")
    admin.call("HF.GROUP", "COMMIT", NAME, NAME, 0, 0)
    admin.call("HF.TENANT", "CREATE", f"{MARK}_tenant", PASSWORD)
    for user in f"{MARK}_tenant", f"{MARK}_user":
        admin.call("AUTH", user, PASSWORD)
        admin.call("SET", f"{MARK}_key", f"{MARK} value")
    admin.call("AUTH", "default", PASSWORD)


def state_of(admin):
    digest = re.search(rb"raft_digest:(\w+)", admin.call("INFO", "raft"))[1]
    return digest, len(admin.call("HF.MEMBER", "LIST")), admin.call("CONFIG", "GET", "*")


def unmarked(response, *case):
    assert MARK.encode() not in response, (*case, re.findall(rb".{0,80}%s.{0,80}" % MARK.encode(), response)[:5])
    return response


def exchange(port, data):
    """All that a new connection receives until the node closes it."""
    received = b""
    with socket.create_connection((NODE, port), PATIENCE) as sock, contextlib.suppress(ConnectionResetError):
        sock.sendall(data)
        while chunk := sock.recv(1 << 16):
            received += chunk
    return received


def try_commands(port, table):
    """A read follows each one, in case it has opened the connection."""
    commands = [(name.split("|") + [NAME] * abs(row[1]))[:abs(row[1])] for name, row in table.items()
                if not row[9] or row[1] == -1]
    commands += [["hello", 3], ["hello", 3, "AUTH", "default", ""], ["auth", ""], ["auth", f"{MARK}_tenant", ""]]
    assert len(commands) > 400
    for words in commands:
        received = exchange(port, b"".join(Conn.encode(*w) for w in (words, ["DBSIZE"], ["QUIT"])))
        replies = unmarked(received, port, words).splitlines()
        if words[0] != "quit":
            assert len(replies) == 3 and replies[1].startswith(b"-NOAUTH "), (port, words, replies)
        assert words[0] in OPEN_COMMANDS or REFUSAL.match(replies[0]), (port, words, replies)


def values_for(layout):
    def value(field):
        if field[0] in "[{":
            return [values_for(field[1:-1]) if field[0] == "[" else value(field[1:-1])]
        return {"s": NAME, "y": b"", "u": bytes(16)}.get(field, 1)
    return [value(field) for field in fields_of(layout)]


def kafka_request(key, version, values=None):
    is_flexible, layout, _ = LAYOUTS[key, version]
    return request(key, version, 1, encode(layout, values or values_for(layout), is_flexible))


def try_apis(port):
    """The request for all topics ends each connection."""
    def responses(data):
        received, found = io.BytesIO(unmarked(exchange(port, data + kafka_request(METADATA, 1, [None])), data)), []
        while size := received.read(4):
            found.append(received.read(int.from_bytes(size, "big")))
        return found

    versions, = responses(kafka_request(API_VERSIONS, 0))
    _, error, apis = decode("ih[hhh]", io.BytesIO(versions), False)
    assert error == 0 and len(apis) > 30
    for key, first, last in apis:
        for version in range(first, last + 1):
            assert len(responses(kafka_request(key, version))) <= (key in OPEN_APIS), (key, version)
    handshake = kafka_request(SASL_HANDSHAKE, 1, ["PLAIN"])
    assert len(responses(handshake)) == 1
    assert len(responses(handshake + kafka_request(SASL_AUTHENTICATE, 0, [b"\0default\0"]))) == 2


def fetch(port, method, path, body=None, header=""):
    """(status, response). The request is one write, because the node may refuse it and close before the body."""
    text = json.dumps(body) if method == "POST" else ""
    response = exchange(port, f"{method} {path} HTTP/1.1\r\nHost: {NODE}:{port}\r\nConnection: close\r\n{header}"
                        f"Content-Type: application/json\r\nContent-Length: {len(text)}\r\n\r\n{text}".encode())
    assert response.startswith(b"HTTP/1.1 "), (method, path, response)
    return int(response.split()[1]), response


def try_routes(port, kind):
    bodies = {**sql_bodies(f"DELETE FROM {NAME} RETURNING *"), "/ui/login": {}}
    paths = [path for of, path, _ in golden_rows("acl/routes.txt") if of == kind]
    assert OPEN_ROUTES[kind] < set(paths)
    for path in paths:
        for prefix in ("", f"/db/{NAME}", "/db/unknown", "/session") if kind == "sql" else ("",):
            statuses = set()
            for method in "GET", "POST":
                status, response = fetch(port, method, prefix + path, bodies.get(path, {"commands": [["DEL", NAME]]}))
                statuses.add(status)
                if path != "/metrics":  # it has its own check
                    unmarked(response, method, prefix + path)
            assert path in OPEN_ROUTES[kind] or statuses - {404, 405} in ({401}, {403}), (prefix + path, statuses)


def try_joining(port, shell):
    """Without a certificate, and with one from another authority."""
    shell.run(f"holdfast certificates foreign certified={STRANGER}")
    files = "foreign/node-certified"
    certificate = (f"--tls-replication yes --tls-ca-cert-file holdfast-setup/ca.crt --tls-cert-file {files}/node.crt "
                   f"--tls-key-file {files}/node.key")
    for name, options, refusal in (("plain", "--peer-auth none", "we refused it: the link must be encrypted"),
                                   ("certified", certificate, "its certificate is refused")):
        shell.run(f"holdfastd --join {NODE}:{port} --name {name} --dir {name} --peer-listen {STRANGER}:{port} "
                  f"{options} >{name}.log 2>&1 &")
        wait_for(f"the refusal of the node {name}", lambda: refusal in shell.run(f"ssh {NODE} cat /var/lib/log"))
        assert shell.run(f"kill $!; wait $!; grep -rl {MARK} {name} {name}.log") == ""


def test_another_host_gets_nothing_without_a_login():
    with machines(NODE) as shell, on_host_of(shell):
        printed = shell.run(f"holdfast setup {NODE} --password {PASSWORD} --cluster-port 7879 --kafka-port 9092 "
                            f"--sql-port 8080 --set sentinel-listen={NODE}:26379")
        assert (said := shell.run(pasted(printed))).endswith("\nOK"), (printed, said)
        ports = listening_ports(shell)
        admin = Conn(ports["listen"], host=NODE)
        admin.call("AUTH", PASSWORD)
        fill(admin)
        table, before = command_table(admin), state_of(admin)

        attempts = {**dict.fromkeys(("listen", "cluster-listen", "sentinel-listen"), (try_commands, table)),
                    "kafka-listen": (try_apis,), "sql-listen": (try_routes, "sql"), "http-listen": (try_routes, "http"),
                    "peer-listen": (try_joining, shell)}
        assert ports.keys() == attempts.keys()
        for setting, (attempt, *arguments) in attempts.items():
            attempt(ports[setting], *arguments)
        assert state_of(admin) == before

        login = f"Authorization: Basic {base64.b64encode(f'default:{PASSWORD}'.encode()).decode()}\r\n"
        wait_for("names in the metrics",
                 lambda: MARK.encode() in fetch(ports["http-listen"], "GET", "/metrics", header=login)[1])
        unmarked(fetch(ports["http-listen"], "GET", "/metrics")[1], "/metrics")


if __name__ == "__main__":
    run_tests([v for k, v in list(globals().items()) if k.startswith("test_")])
