#!/usr/bin/env python3
"""What feature level 5 changes for scripts and functions. Below it, this release computes what 0.2.0 computes.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_script_levels.py [part of a test's name ...]"""
import random

from harness import HOLDFASTD, Cluster, run_tests
from lua_scripts import random_script, reply_or_error
from releases import old_server

READ_ONLY = "Attempt to modify a readonly table"


def library(name, *functions):
    return f"#!lua name={name}\n" + "\n".join(
        f"redis.register_function('{f}', function() return '{f}' end)" for f in functions)


# A script, and a part of its result at level 4 and at level 5.
SCRIPTS = [
    ("for i = 1, 3e6 do end return 'done'", "2500000 steps", "done"),
    ("return #cjson.decode('[1' .. string.rep(string.rep(' ', 3e3), 3e3) .. ']') .. ' item'", "error", "1 item"),
    *((f"{change} return 'changed'", "changed", READ_ONLY) for change in (
        "redis.call = nil", "cjson.encode = 1", "string.rep = 1", "redis = 1", "_G = {}", "KEYS = {}",
        "getmetatable(_G).__index = {}", "getmetatable(bit).x = 1", "table.insert(math, 1)")),
    ("KEYS[1] = 'own' local s = string s = 1 return KEYS[1]", "own", "own"),
    ("local n = 0 for _ in pairs(os) do n = n + 1 end return n .. ' field'", "1 field", "1 field"),
]
# The result shows addresses, the order of long keys, and the state of the collector.
LAYOUT = """local t, seen = {}, {}
for i = 1, 300 do t[i .. string.rep('-', 90)] = i t[{}] = i end
for _, v in pairs(t) do seen[#seen + 1] = v end
return tostring(t) .. tostring(redis.call) .. collectgarbage('count') .. table.concat(seen, ',')"""


def upgrade(node):
    node.stop()
    node.binary = HOLDFASTD
    node.start()
    node.cluster.settle()


def check_level_4(c):
    """Each result is stored, so that the digests compare what the two releases computed."""
    rng = random.Random(5)
    conn = c.nodes[0].conn()
    for script, expected, _ in SCRIPTS:
        assert expected in str(reply_or_error(conn, ("EVAL", script, 0))), script
    for i, script in enumerate([LAYOUT, *(row[0] for row in SCRIPTS)]):
        reply_or_error(conn, ("EVAL", f"redis.call('SET', KEYS[1], (function() {script} end)())", 1, f"result:{i}"))
    assert conn.call("GET", "result:0").startswith(b"table: ")
    for i in range(100):
        reply_or_error(conn, ("EVAL", random_script(rng), 1, "found", i))
    assert conn.call("FUNCTION", "LOAD", library("old", "twin", "TWIN", "cut\\0off")) == b"old"
    assert "not found" in reply_or_error(conn, ("FCALL", "Twin", 0))
    assert "error" in reply_or_error(conn, ("FUNCTION", "LOAD", library('"quoted"', "q")))
    assert "feature level" in reply_or_error(conn, ("CONFIG", "SET", "script-memory", "1gb"))
    c.same_digest()


def check_functions(conn):
    assert [conn.call("FCALL", name, 0) for name in ("twin", "TWIN", "Twin", "CUT")] == [
        b"twin", b"TWIN", b"TWIN", b"cut\0off"]
    assert "already exists" in reply_or_error(conn, ("FUNCTION", "LOAD", library("new", "tWIN")))
    assert "already exists" in reply_or_error(conn, ("FUNCTION", "LOAD", library("new", "a", "A")))
    assert "can only contain" in reply_or_error(conn, ("FUNCTION", "LOAD", library("new", "a\\0b")))
    assert conn.call("FUNCTION", "LOAD", library('"new"', "Mixed")) == b"new"
    assert conn.call("FUNCTION", "LOAD", "REPLACE", library("new", "MIXED")) == b"new"
    assert conn.call("FCALL", "mixed", 0) == b"MIXED"
    assert "Unknown argument" in reply_or_error(conn, ("FUNCTION", "LIST", "WITHCODE", "WITHCODE"))
    # The library from level 4 cannot be loaded any more, and must survive the rollback.
    listed = conn.call("FUNCTION", "LIST")
    assert "can only contain" in reply_or_error(conn, ("FUNCTION", "RESTORE", conn.call("FUNCTION", "DUMP"), "FLUSH"))
    assert conn.call("FUNCTION", "LIST") == listed and conn.call("FCALL", "twin", 0) == b"twin"


def test_restore_finds_conflicts_in_any_case():
    """The model loads the libraries one by one."""
    rng = random.Random(1)

    def load_some(conn):
        conn.call("FUNCTION", "FLUSH")
        names = [rng.choice((str.lower, str.upper, str.title))(f) for f in rng.sample(["ab", "cd", "ef", "gh"], 3)]
        libraries = dict(zip(rng.sample("wxyz", 3), names))
        for pair in libraries.items():
            conn.call("FUNCTION", "LOAD", library(*pair))
        return libraries

    with Cluster(1) as c:
        conn = c.nodes[0].conn()
        for _ in range(40):
            dumped, dump = load_some(conn), conn.call("FUNCTION", "DUMP")
            stored, expected = load_some(conn), "OK"
            for name, function in sorted(dumped.items()):
                stored[name] = function
                if [f.lower() for f in stored.values()].count(function.lower()) > 1:
                    expected = f"Function {function} already exists"
                    break
            assert expected in str(reply_or_error(conn, ("FUNCTION", "RESTORE", dump, "REPLACE")))


def test_mixed_cluster_and_upgrade():
    with Cluster(3, binary=old_server(4)) as c:
        for node in c.nodes[:2]:
            upgrade(node)
        check_level_4(c)
        upgrade(c.nodes[2])
        conn = c.nodes[0].conn()
        for script, _, expected in SCRIPTS:
            assert expected in str(reply_or_error(conn, ("EVAL", script, 0))), script
        conn.call("EVAL", f"redis.call('SET', 'layout', (function() {LAYOUT} end)())", 0)
        check_functions(conn)
        c.same_digest()


def test_acl_check_cmd_applies_the_rights_of_the_user():
    with Cluster(1) as c:
        conn = c.nodes[0].conn()
        conn.call("ACL", "SETUSER", "ann", "on", ">secret", "+@scripting", "+set", "~mine:*")
        conn.call("AUTH", "ann", "secret")
        checks = [("SET", "mine:1", 1), ("SET", "other", 1), ("GET", "mine:1")]
        assert [conn.call("EVAL", "return redis.acl_check_cmd(unpack(ARGV))", 0, *words) for words in checks] == [
            1, None, None]


if __name__ == "__main__":
    run_tests([v for k, v in list(globals().items()) if k.startswith("test_")])
