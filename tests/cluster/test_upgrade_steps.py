#!/usr/bin/env python3
"""An operator runs the commands of docs/operate/upgrading.md: the upgrade, the return, the upgrade again, and finalize.
An application for the last release keeps its results throughout the hold. Each result that changes afterwards has been
reported before, and the remedy restores it.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_upgrade_steps.py"""
import collections
import contextlib
import json
import os
import subprocess

import tiers
from archives import Directory, status
from harness import CLEAN, HOLDFASTD, PATIENCE, Cluster, ReplyError, run_tests, wait_for
from operator_shell import blocks
from releases import LAST_LEVEL, NEW_LEVEL, old_server
from replies import answer, connect_as, in_multi

PASSWORD = "secret"
RECORDS = 10  # of each run of the application; a segment has 8
SCHEMA = ("CREATE TABLE orders(customer TEXT)", "INSERT INTO orders VALUES ('ada'), ('ada'), ('bob')",
          "CREATE TABLE audit(note TEXT)")
REGULARS = "SELECT customer FROM orders GROUP BY customer HAVING count(*) > ?"
SELL = "redis.call('DECR', KEYS[1]) %s"
PRICE = "return redis.call('SET', KEYS[1], %s)"
ROW = "INSERT INTO hf_commands(arg1, arg2, arg3) VALUES ('SET', %s, %s)"


def plain(reply):
    if isinstance(reply, list):
        return [plain(item) for item in reply]
    return "error" if isinstance(reply, ReplyError) else reply


def result(conn, *words):
    reply = answer(conn, "SQL.EXEC", *words)
    return "error" if isinstance(reply, ReplyError) else reply[3]


# ---- The application. With is_corrected, each part follows its step of the page, and must have its former result.

def regulars(conn, is_corrected):
    return result(conn, *["TYPES", "t"] * is_corrected, REGULARS, 1)


def checkout(conn, is_corrected):
    commands = [("SQL.EXEC", "INSERT INTO audit VALUES ('paid')"), ("INCR", "name")]
    conn.call("SQL.EXEC", "DELETE FROM audit")
    conn.call("SET", "name", "ada")
    if is_corrected:
        for words in commands:
            answer(conn, *words)
    else:
        in_multi(conn, *commands)
    return result(conn, "SELECT count(*) FROM audit")


def sell(conn, is_corrected):
    conn.call("SET", "stock", 0)
    end = "error(redis.error_reply('EMPTY'))" if is_corrected else "return redis.error_reply('EMPTY')"
    return plain(answer(conn, "EVAL", SELL % end, 1, "stock")), conn.call("GET", "stock")


def price(conn, is_corrected):
    conn.call("EVAL", PRICE % ("string.format('%.17g', 19.99)" if is_corrected else "19.99"), 1, "price")
    return conn.call("GET", "price")


def version(conn, is_corrected):
    conn.call("SET", "version", "990" if is_corrected else "99")
    return conn.call("HF.TXN", "IF", 1, "VALUE", "version", ">", "100", "THEN", 1, 2, "GET", "name")[0]


def share(conn, is_corrected):
    conn.call("SQL.EXEC", ROW % ("'share'", "CAST(1.0 / 3 AS TEXT)" if is_corrected else "1.0 / 3"))
    return conn.call("GET", "share")


def guest(conn, is_corrected):
    return result(conn, ROW % ("ifnull(NULL, 'guest')" if is_corrected else "NULL", 1))


def cleanup(conn, is_corrected):
    for statement in ("CREATE TABLE IF NOT EXISTS carts(id INTEGER PRIMARY KEY)", "REPLACE INTO carts VALUES (1)",
                      "CREATE TABLE IF NOT EXISTS items(cart REFERENCES carts ON DELETE CASCADE)",
                      "INSERT INTO items VALUES (1)", *["DELETE FROM carts"] * is_corrected):
        conn.call("SQL.EXEC", statement)
    return result(conn, "DROP TABLE carts")


def publish(conn, is_corrected):
    if is_corrected:
        conn.call("HF.TOPIC", "ALTER", "safe", "SET", "min.insync.replicas", 2)
    return isinstance(answer(conn, "HF.PRODUCE", "safe", "VALUE", "v"), ReplyError)


def ordinary(conn, _):
    """No step concerns these."""
    return [result(conn, "SELECT count(*) FROM orders WHERE rowid > ?", 1), result(conn, "TYPES", "i", REGULARS, 1),
            plain(in_multi(conn, ("SET", "name", "ada"), ("INCR", "name"), ("GET", "name"))),
            plain(in_multi(conn, ("HF.ATOMIC",), ("SQL.EXEC", "DELETE FROM audit"), ("INCR", "name"))),
            conn.call("EVAL", PRICE % "2.5", 1, "price"), conn.call("GET", "price"),
            result(conn, ROW % ("'half'", 0.5)),
            conn.call("HF.TXN", "IF", 1, "VALUE", "name", ">", "a", "THEN", 1, 2, "GET", "half")[:2]]


# Each part that changes, with a word of the advice and of the subject that must report it.
REPORTS = {regulars: ("TYPES", "HAVING count(*) > ?"), checkout: ("EXECABORT", "MULTI: sql.exec incr"),
           sell: ("raise the error", "DECR"), price: ("19.99", "script "), version: ("by value", "VALUE >"),
           share: ("REAL", "hf_commands"), guest: ("NULL or empty", "command set"),
           cleanup: ("foreign_keys", "DROP TABLE carts"), publish: ("min.insync.replicas", "topic safe")}


class Application:
    """Runs as the user default and as a tenant. A second user reads a table through the pattern ~t*."""

    def __init__(self, c, store):
        self.c, self.n_records = c, 0
        with self.connect(c.nodes[0]) as admin:
            admin.call("HF.TENANT", "CREATE", "acme", PASSWORD)
            admin.call("ACL", "SETUSER", "report", "on", f">{PASSWORD}", "~t*", "+@all", "-@admin")
            admin.call("CONFIG", "SET", "archive-interval", 100, "archive", store.url, "topic-block-bytes", 4000)
            wait_for("the tier", lambda: tiers.status(admin)["configured"])
            admin.call("HF.TOPIC", "CREATE", "t", "SET", "segment.bytes", 16000, "SET", "remote.storage.enable", "true",
                       "SET", "local.retention.bytes", 16000)
            admin.call("SQL.DATABASE", "CREATE", "legacy")
            admin.call("SQL.EXEC", "DATABASE", "legacy", "CREATE TABLE hf_code(country)")
        for user in "default", "acme":
            with self.connect(c.nodes[0], user) as conn:
                conn.call("HF.TOPIC", "CREATE", "safe", "SET", "min.insync.replicas", 3)
                for statement in SCHEMA:
                    conn.call("SQL.EXEC", statement)

    @staticmethod
    def connect(node, user="default"):
        return contextlib.closing(connect_as(node, user, PASSWORD))

    def run(self, node, is_corrected=False):
        results = {}
        with self.connect(node) as conn:
            for _ in range(RECORDS):
                conn.call("HF.PRODUCE", "t", "VALUE", tiers.value(self.n_records))
                self.n_records += 1
            tiers.check(conn, 0, self.n_records)
            assert result(conn, "DATABASE", "legacy", "SELECT * FROM hf_code") == []
            if is_corrected:
                conn.call("ACL", "SETUSER", "report", "~table:*")
        for user in "default", "acme":
            with self.connect(node, user) as conn:
                results |= {(user, part): part(conn, is_corrected) for part in (*REPORTS, ordinary)}
        with self.connect(node, "report") as conn:
            return results | {("report", None): result(conn, "SELECT count(*) FROM orders")}


def test_the_steps_of_the_page():
    def typed(commands, server):
        """Runs them with the tool of this server's release."""
        env = {**CLEAN, "PATH": f"{os.path.dirname(os.path.abspath(server))}:{CLEAN['PATH']}",
               "HOLDFAST_PASSWORD": PASSWORD, "HOLDFAST_SERVER": ",".join(f"127.0.0.1:{n.port}" for n in c.nodes)}
        return subprocess.run(["sh", "-ec", commands.replace("sudo ", "")], cwd=store.scratch, env=env, text=True,
                              capture_output=True, stdin=subprocess.DEVNULL, timeout=4 * PATIENCE)

    def follow(commands, server=HOLDFASTD):
        done = typed(commands, server)
        assert done.returncode == 0, done
        return done

    def roll(commands, server):
        """tests/packages runs the line with apt. Here, a check and a restart replace it."""
        apt, wait = commands.splitlines()
        assert "apt install" in apt
        for node in c.nodes:
            node.binary = server
            assert node.run("--check")[0] == 0
            assert node.stop() == 0
            node.start()
            follow(wait, server)
            c.settle(password=PASSWORD)
            assert application.run(node) == expected
        assert levels() == {LAST_LEVEL}

    def levels():
        return {int(node.info("members", PASSWORD)["feature_level"]) for node in c.nodes}

    backup, install, check, finalize = (block.replace("\n   ", "\n") for block in blocks("upgrading.md", "Upgrading"))
    _, downgrade = (block.replace("\n   ", "\n") for block in blocks("upgrading.md", "Return to the previous release"))
    with Directory() as store:
        store.encrypt()
        os.mkdir(tier := os.path.join(store.scratch, "tier"))
        options = ["--requirepass", PASSWORD, "--tier-url", tier, "--election-timeout", "4000", *store.node_options]
        with Cluster(3, options, binary=old_server()) as c:
            application = Application(c, store)
            expected = application.run(c.nodes[0])
            follow(backup, old_server())
            for commands, server in (install, HOLDFASTD), (downgrade, old_server()), (install, HOLDFASTD):
                roll(commands, server)

            assert application.run(c.nodes[0]) == expected
            listed = typed(check, HOLDFASTD)
            assert listed.returncode == 1 and not listed.stderr, listed
            found = collections.defaultdict(list)
            for finding in json.loads(typed(f"{check} --json", HOLDFASTD).stdout)["findings"]:
                found[finding["advice"]].append(finding["subject"])
            for words, subject in REPORTS.values():
                subjects = found.pop(next(advice for advice in found if words in advice))
                assert sorted("acme" in s for s in subjects if subject in s) == [False, True], (words, subjects)
                assert len(subjects) == 2, subjects
            (pattern,), (table,) = sorted(found.values())
            assert "~t* of user report" in pattern and table == "user default: SELECT * FROM hf_code", found

            with application.connect(c.settle(password=PASSWORD)) as conn:
                wait_for("a base", lambda: status(conn)["newest-index"] != 0, 2 * PATIENCE)
                wait_for("a segment that is only in the tier", lambda: tiers.segments(conn)[0]["state"] == "remote")
            unconfirmed = typed(finalize, HOLDFASTD)
            assert listed.stdout in unconfirmed.stderr and levels() == {LAST_LEVEL}, unconfirmed
            follow(f"{finalize} --yes")
            assert levels() == {NEW_LEVEL}
            results = application.run(c.nodes[1])
            assert {key for key in expected if results[key] != expected[key]} == {
                ("report", None), *((user, part) for user in ("default", "acme") for part in REPORTS)}, results
            assert application.run(c.nodes[2], is_corrected=True) == expected
            follow(backup.replace("before", "after"))
            assert follow(check).stdout == "No upgrade is held.\n"


if __name__ == "__main__":
    run_tests([test_the_steps_of_the_page])
