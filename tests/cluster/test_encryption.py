#!/usr/bin/env python3
"""Encrypted backup files, and the programs that read them.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_encryption.py [part of a test's name ...]"""
import json
import os
import secrets
from pathlib import Path

from harness import Cluster, at, need_crash_points, run_tests, tool
from tool_runs import refuse, succeed

VALUE = secrets.token_hex(50_000)  # several chunks after compression


def new_key(path):
    path.write_text(secrets.token_hex(32) + "\n")
    return path


def test_a_wrong_key_and_damage_are_named():
    with Cluster(1) as c:
        top, server = Path(c.dir), at(c.leader())
        key, other, file, bad = new_key(top / "key"), new_key(top / "other"), top / "backup", top / "bad"
        c.leader().call("SET", "k", VALUE)
        made = json.loads(succeed("backup", *server, "--out", file, "--key-file", key, "--json"))
        content = file.read_bytes()
        assert made["file_bytes"] == len(content) and b"holdfast_backup" not in content
        rotated = top / "rotated"
        rotated.write_text(f"# new\r\n{other.read_text()}{key.read_text().upper()}", encoding="utf-8-sig")
        assert made["key_id"] in succeed("backup", "verify", file, "--key-file", rotated)
        refuse("use --key-file", "backup", "verify", file)
        refuse("wrong key", "backup", "verify", file, "--key-file", other)
        refuse("/no/such/", "backup", "verify", file, "--key-file", key, env={"TMPDIR": "/no/such"})
        for text, damaged in (("has changed", b"X" + content[1:]), ("is truncated", content[:-1]),
                              ("has changed", content[:-1] + bytes([content[-1] ^ 1])),
                              ("after its end", content + b"\n")):
            bad.write_bytes(damaged)
            refuse(text, "backup", "verify", bad, "--key-file", key)
        refuse("key file", "backup", *server, "--out", top / "plain", "--key-file", top / "missing")
        succeed("backup", *server, "--out", top / "plain")
        refuse("is not encrypted", "backup", "verify", top / "plain", "--key-file", key)


def test_a_complete_part_is_kept():
    need_crash_points()
    with Cluster(1) as c:
        top = Path(c.dir)
        key, part, old = new_key(top / "key"), top / "backup.part", top / "backup.part.old"
        words = ["backup", *at(c.leader()), "--out", f"{top}/backup", "--key-file", key, "--force"]
        assert tool(*words, env={"HOLDFAST_CRASH_AT": "backup-synced"})[0] != 0
        succeed(*words)
        succeed("backup", "verify", old, "--key-file", key)
        part.write_bytes(old.read_bytes()[:-1])
        old.unlink()
        succeed(*words)
        assert not old.exists()


def test_every_reader_takes_the_key():
    with Cluster(1) as c:
        top, node = Path(c.dir), c.leader()
        file, key, server = top / "backup", ["--key-file", new_key(top / "key")], at(node)
        node.call("SET", "k", VALUE)
        node.call("CONFIG", "SET", "topic-block-bytes", "4000")
        node.call("HF.TOPIC", "CREATE", "t")
        node.call("HF.PRODUCE", "t", "VALUE", VALUE)
        assert json.loads(succeed("backup", *server, "--out", file, *key, "--json"))["record_bytes"] > 0
        node.call("DEL", "k")
        for words in (["sql", file, "SELECT key FROM keys"], ["export", file, "--out", top / "rdb"],
                      ["restore", file, "--dir", top / "restored"], ["import", file, "--keys", *server],
                      ["setup", "--restore", file, "--out", top / "setup", "first=192.0.2.1"]):
            refuse("use --key-file", *words)
            succeed(*words, *key)
        assert node.call("GET", "k") == VALUE.encode()
        copy = top / "setup/first/backup.key"
        assert copy.read_text() == key[1].read_text() and os.stat(copy).st_mode & 0o777 == 0o600


if __name__ == "__main__":
    run_tests([test for name, test in list(globals().items()) if name.startswith("test_")])
