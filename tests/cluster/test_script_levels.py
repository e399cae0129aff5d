#!/usr/bin/env python3
"""Scripts and functions: read-only libraries, names in any case, and permissions.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_script_levels.py [part of a test's name ...]"""
import random

from harness import Cluster, run_tests
from lua_scripts import reply_or_error

READ_ONLY = "Attempt to modify a readonly table"


def library(name, *functions):
    return f"#!lua name={name}\n" + "\n".join(
        f"redis.register_function('{f}', function() return '{f}' end)" for f in functions)


# A script, and a part of its result.
SCRIPTS = [
    ("for i = 1, 3e6 do end return 'done'", "done"),
    ("return #cjson.decode('[1' .. string.rep(string.rep(' ', 3e3), 3e3) .. ']') .. ' item'", "1 item"),
    *((f"{change} return 'changed'", READ_ONLY) for change in (
        "redis.call = nil", "cjson.encode = 1", "string.rep = 1", "redis = 1", "_G = {}", "KEYS = {}",
        "getmetatable(_G).__index = {}", "getmetatable(bit).x = 1", "table.insert(math, 1)")),
    ("KEYS[1] = 'own' local s = string s = 1 return KEYS[1]", "own"),
    ("local n = 0 for _ in pairs(os) do n = n + 1 end return n .. ' field'", "1 field"),
]


def test_libraries_are_read_only_and_names_have_no_case():
    with Cluster(1) as c:
        conn = c.nodes[0].conn()
        for script, expected in SCRIPTS:
            assert expected in str(reply_or_error(conn, ("EVAL", script, 0))), script
        conn.call("FUNCTION", "LOAD", library("old", "twin"))
        assert "already exists" in reply_or_error(conn, ("FUNCTION", "LOAD", library("new", "tWIN")))
        assert "already exists" in reply_or_error(conn, ("FUNCTION", "LOAD", library("new", "a", "A")))
        assert "can only contain" in reply_or_error(conn, ("FUNCTION", "LOAD", library("new", "a\\0b")))
        assert conn.call("FUNCTION", "LOAD", library('"new"', "Mixed")) == b"new"
        assert conn.call("FUNCTION", "LOAD", "REPLACE", library("new", "MIXED")) == b"new"
        assert conn.call("FCALL", "mixed", 0) == b"MIXED"
        assert "Unknown argument" in reply_or_error(conn, ("FUNCTION", "LIST", "WITHCODE", "WITHCODE"))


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
