"""Finds out which passwords the user `default` has."""
import hashlib

from replies import outcome

OLD = ["--requirepass", "old"]


def digest(password):
    return hashlib.sha256(password.encode()).hexdigest()


def accepts(node, password):
    said = outcome(node.conn(), "AUTH", password)
    assert said == "OK" or said.startswith("WRONGPASS"), said
    return said == "OK"


def is_open(node):
    return outcome(node.conn(), "PING") == "PONG"


def shown(conn):
    """The passwords of `default` in ACL LIST, which ACL GETUSER must agree with."""
    line = next(x.decode() for x in conn.call("ACL", "LIST") if x.startswith(b"user default "))
    hashes = {word[1:] for word in line.split() if word.startswith("#")}
    user = conn.call("ACL", "GETUSER", "default")
    assert {h.decode() for h in user[3]} == hashes and (b"nopass" in user[1]) == ("nopass" in line)
    return hashes | ({"nopass"} if "nopass" in line else set())


def restart(node, *extra):
    if node.alive():
        node.kill()
    node.extra = list(extra)
    return node.start().wait_ready()


def valid(nodes, *candidates):
    """The candidates that these nodes accept, which must be the same on all. None may be open."""
    found = [{password for password in candidates if accepts(node, password)} for node in nodes]
    assert all(passwords == found[0] for passwords in found) and not any(map(is_open, nodes)), found
    return found[0]
