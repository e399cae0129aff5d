#!/usr/bin/env python3
"""What a user with key patterns cannot see or change through commands that name no key: leases, sessions, every such
command of the table, and the users of the manual."""
import pathlib
import re
import shlex

from harness import Cluster, ReplyError, at, only_in_full, run_tests, tool, wait_for
from replies import answer, connect_as, error_of, pipeline, write_all
from shards import Sharded

ROOT = pathlib.Path(__file__).resolve().parents[2]
CALL = "return redis.call(unpack(ARGV))"
SLOT_0 = "{06S}"
HOUR = 3600000


def user(node, name, *rules):
    node.call("ACL", "SETUSER", name, "reset", "+@all", "-@admin", *rules, "on", ">p")
    return connect_as(node, name, "p")


def lease_with(conn, *keys):
    lease = conn.call("HF.LEASE", "GRANT", HOUR)
    for key in keys:
        conn.call("SET", key, 1)
        conn.call("HF.LEASE", "ATTACH", lease, key)
    return lease


def in_every_form(conn, words, key=f"shop:{SLOT_0}"):
    """The replies to a command alone, and inside everything that can contain one."""
    script, txn = ("EVAL", CALL, 1, key, *words), ("HF.TXN", "THEN", 1, len(words), *words)
    session = conn.call("HF.SESSION", "OPEN")
    yield from pipeline(conn, words, script, txn, ("HF.ONCE", session, 1, *txn), ("HF.ONCE", session, 2, *script))
    yield pipeline(conn, ("MULTI",), words, ("EXEC",))[-1]
    yield pipeline(conn, ("MULTI",), ("HF.ATOMIC",), ("SELECT", 1), script, ("EXEC",), ("SELECT", 0))[-2]
    conn.call("HF.SESSION", "CLOSE", session)


def is_refused(conn, *words):
    return "NOPERM" in error_of(conn, *words)


def check_foreign_lease(shop, lease):
    own = f"shop:{SLOT_0}"
    for words in (("REVOKE", lease), ("KEEPALIVE", lease), ("INFO", lease, "COUNT", 0)):
        for reply in in_every_form(shop, ("HF.LEASE", *words)):
            assert "NOPERM" in repr(reply), (words, reply)
    assert is_refused(shop, "HF.LEASE", "INFO", lease) and is_refused(shop, "HF.LEASE", "ATTACH", lease, own)
    assert is_refused(shop, "HF.READ", "eventual", "HF.LEASE", "INFO", lease)
    assert is_refused(shop, "HF.LOCK", own, "LEASE", lease)
    for reply in in_every_form(shop, ("HF.LEASE", "LIST")):
        assert str(lease) not in repr(reply) and "Error" not in repr(reply), reply


def check_sessions(node, shop, bank, tag=""):
    own = shop.call("HF.SESSION", "OPEN")
    for holder in (bank, node):
        session = holder.call("HF.SESSION", "OPEN")
        assert all(is_refused(shop, "HF.SESSION", verb, session) for verb in ("CLOSE", "KEEPALIVE", "INFO"))
        assert is_refused(shop, "HF.ONCE", session, 9, "ACK", 9, "DEL", f"shop:{tag}")
        assert shop.call("HF.SESSION", "LIST") == [own] and session in node.call("HF.SESSION", "LIST")
        assert holder.call("HF.ONCE", session, 1, "SET", f"bank:{tag}", 1) == "OK"
        assert holder.call("HF.SESSION", "KEEPALIVE", session) and holder.call("HF.SESSION", "INFO", session)
        assert user(node, "all", "~*").call("HF.SESSION", "CLOSE", session) == 1
    assert shop.call("HF.SESSION", "CLOSE", own) == 1


def test_leases_and_sessions_in_one_shard():
    with Cluster(3) as c:
        c.prevent_elections()
        node = c.followers()[0]
        shop = user(node, "shop", "~shop:*", "%R~public:*", "~table:*", "(~* +exists)")
        bank, teller = user(node, "bank", "~bank:*", "%R~public:*"), user(node, "teller", "~bank:[ab]")
        empty, full, locked = lease_with(bank), lease_with(bank, "bank:a"), lease_with(node)
        bank.call("HF.LOCK", "bank:lock", "LEASE", locked)
        mixed, own = lease_with(node, "shop:1", "shop:2", "shop;"), lease_with(shop, "shop:3")
        node.call("SQL.EXEC", "CREATE TABLE t(id)")
        node.call("SQL.EXEC", "CREATE TRIGGER a AFTER INSERT ON t BEGIN INSERT INTO hf_commands(words) "
                  "VALUES (json_array('HF.LEASE', 'ATTACH', new.id, 'shop:3')); END")
        session = bank.call("HF.SESSION", "OPEN")
        # This node then has the keys in its database, and the others in memory.
        node.stop()
        node.start()
        c.settle()
        shop, bank, teller = (connect_as(node, name, "p") for name in ("shop", "bank", "teller"))
        for lease in (empty, full, locked, mixed):
            check_foreign_lease(shop, lease)
            insert = ("SQL.EXEC", f"INSERT INTO t VALUES ({lease})")
            assert is_refused(shop, *insert)
            revoke = ("HF.LEASE", "REVOKE", lease)
            replies = pipeline(shop, ("MULTI",), ("SQL.EXEC", "DELETE FROM t"), revoke, ("EXEC",))
            assert "NOPERM" in repr(replies[-1]), replies
        assert shop.call("HF.LEASE", "LIST", "COUNT", 1) == [own] and is_refused(shop, "HF.SESSION", "CLOSE", session)
        check_sessions(node, shop, bank)

        reader = user(node, "reader", "%R~bank:*")
        assert reader.call("HF.LEASE", "LIST") == [empty, full, locked]
        assert reader.call("HF.LEASE", "INFO", full)[-1] == [b"bank:a"]
        assert is_refused(reader, "HF.LEASE", "REVOKE", full)
        assert teller.call("HF.LOCK", "bank:b", "LEASE", empty) and teller.call("HF.LEASE", "REVOKE", full) == 1
        assert is_refused(teller, "HF.LEASE", "REVOKE", locked) and bank.call("HF.LEASE", "REVOKE", locked) == 1

        node.call("HF.LEASE", "ATTACH", own, "shop;")
        assert shop.call("HF.LEASE", "REVOKE", mixed) == 1 and shop.call("HF.LEASE", "KEEPALIVE", own) == HOUR
        assert is_refused(shop, "HF.LEASE", "REVOKE", own) and is_refused(shop, "HF.LEASE", "INFO", own)

        undone = lease_with(bank)
        error_of(bank, "EVAL", "redis.call('HF.LEASE', 'REVOKE', ARGV[1]); error('undo')", 0, undone)
        write_all(node, [("HF.LEASE", "GRANT", 1)] * 600)  # each removes records of owners that have expired
        assert is_refused(shop, "HF.LEASE", "REVOKE", undone) and is_refused(shop, "HF.SESSION", "CLOSE", session)

        admin = user(node, "admin", "~*", "+@all")
        admin.call("ACL", "SETUSER", "default", "resetkeys", "~shop:*")
        check_foreign_lease(node.conn(), empty)
        assert is_refused(node, "HF.SESSION", "CLOSE", session) and admin.call("HF.LEASE", "REVOKE", empty) == 1
        admin.call("ACL", "SETUSER", "default", "allkeys")
        c.same_digest()


def test_a_revoke_is_decided_once_for_all_shards():
    with Sharded(1, voters=1, room=1) as c:
        first = c.nodes[0]
        bank = user(first, "bank", "~bank:*")
        inherited = lease_with(bank)
        c.split()
        near, far = ("{%s}" % c.key_in(shard) for shard in range(2))
        for node in c.nodes:
            shop, bank = user(node, "shop", "~shop:*"), connect_as(node, "bank", "p")
            for mine, other in ((f"shop:{near}", f"bank:{far}"), (f"shop:{far}", f"bank:{near}")):
                mixed = lease_with(node, mine, other)
                check_foreign_lease(shop, mixed)
                assert c.call("EXISTS", mine) == c.call("EXISTS", other) == 1
                c.call("PERSIST", other)
                assert shop.call("HF.LEASE", "LIST") == [mixed] and shop.call("HF.LEASE", "KEEPALIVE", mixed) == HOUR
                assert shop.call("HF.LEASE", "INFO", mixed)[-1] == [mine.encode()]
                assert shop.call("HF.LEASE", "REVOKE", mixed) == 1 and shop.call("HF.LEASE", "REVOKE", mixed) == 0
                wait_for("the end of the lease", lambda: c.call("EXISTS", mine) == 0)
            for lease in (inherited, lease_with(bank)):
                check_foreign_lease(shop, lease)
                assert is_refused(shop, "EVAL", CALL, 1, f"shop:{far}", "HF.LOCK", f"shop:{far}", "LEASE", lease)
            own = lease_with(shop, f"shop:{near}", f"shop:{far}")
            assert all(str(HOUR) in repr(reply) for reply in in_every_form(shop, ("HF.LEASE", "KEEPALIVE", own)))
            c.call("HF.LEASE", "ATTACH", own, f"bank:{far}")
            assert is_refused(shop, "HF.LEASE", "REVOKE", own) and c.call("HF.LEASE", "REVOKE", own) == 1
            check_sessions(node, shop, bank, far)


def test_only_the_owner_revokes_while_a_shard_is_down():
    only_in_full()
    with Sharded(2, voters=1) as c:
        node, far = c.nodes[0], "{%s}" % c.key_in(1)
        shop = user(node, "shop", "~shop:*")
        own, shared, foreign = (lease_with(shop, f"shop:{far}1"), lease_with(node, f"shop:{far}2"),
                                lease_with(node, f"bank:{far}"))
        c.members_of(1)[0].kill()
        leaving = connect_as(node, "shop", "p")
        leaving.send("HF.LEASE", "REVOKE", foreign)
        assert shop.call("HF.LEASE", "KEEPALIVE", own) == shop.call("HF.LEASE", "KEEPALIVE", shared) == HOUR
        node.call("CLIENT", "KILL", "USER", "shop")
        shop = connect_as(node, "shop", "p")
        assert error_of(shop, "HF.LEASE", "REVOKE", foreign).startswith("NOLEADER")
        assert error_of(shop, "HF.LOCK", f"shop:{SLOT_0}", "LEASE", foreign).startswith("NOLEADER")
        assert shop.call("HF.LEASE", "LIST") == [own]
        assert error_of(shop, "HF.LEASE", "REVOKE", own).startswith("UNKNOWN")
        assert node.call("HF.LEASE", "LIST") == [shared, foreign]


# ---- every command -----------------------------------------------------------------------------------------------

VERSION = "v" * 24
# Arguments that aim a command at the other user's data. One that needs none is also tried without any.
ARGUMENTS = {
    "hf.lease|grant": "1", "hf.lease|keepalive": "{lease}", "hf.lease|revoke": "{lease}", "hf.lease|info": "{lease}",
    "hf.session|keepalive": "{session}", "hf.session|close": "{session}", "hf.session|info": "{session}",
    "hf.once": "{session} 5 ACK 5 HF.LEASE GRANT 1", "hf.txn": "THEN 1 2 DEL secret",
    "hf.read": "eventual HF.TOPIC LIST", "hf.node": "1 HF.SPACE", "hf.wait": "1", "hf.watch": "s PREFIX LIST",
    "hf.follow|claim": "source 1 0", "hf.follow|apply": "source 1 1 id 0 0 0 0 2 DEL secret",
    "hf.follow|end": "source 1",
    "hf.topic|create": "secret2", "hf.topic|alter": "secret PARTITIONS 9", "hf.topic|delete": "secret",
    "hf.topic|replace": "secret APPLY 00000000",
    "hf.topic|trim": "secret 0 END", "hf.topic|restore": "secret 0 1", "hf.topic|describe": "secret",
    "hf.topic|offsets": "secret", "hf.topic|seek": "secret 0", "hf.tier|segments": "secret 0",
    "hf.produce": "secret VALUE v", "hf.fetch": "secret 0 FIRST",
    "hf.group|commit": "secret secret 0 0", "hf.group|offset": "secret secret 0", "hf.group|offsets": "secret",
    "hf.group|describe": "secret", "hf.group|reset": "secret secret FIRST", "hf.group|delete": "secret",
    "sql.exec": "DATABASE secret 'DELETE FROM t'", "sql.query": "DATABASE secret 'SELECT * FROM t'",
    "sql.run": "DATABASE secret x",
    "sql.pages|begin": "secret", "sql.pages|read": f"secret {VERSION} 1 1", "sql.pages|end": "secret",
    "sql.pages|lock": f"secret {VERSION} 0", "sql.pages|unlock": "secret", "sql.pages|write": "secret ''",
    "sql.pages|commit": f"secret {VERSION} 1 0 '' '' {{session}} 5 5", "sql.pages|nodes": "secret",
    "sql.pages|check": "secret INCR k", "sql.stats": "DATABASE secret", "hf.timer|list": "0",
}
HARMLESS = {"hf.lease|grant", "hf.read", "hf.node", "hf.wait", "sql.pages|nodes", "hf.timer|list"}


class Neighbour:
    """One of everything, all named `secret`."""

    def __init__(self, node):
        self.node = node
        self.ids = {"lease": lease_with(node, "secret"), "session": node.call("HF.SESSION", "OPEN")}
        self.run("HF.TOPIC CREATE secret PARTITIONS 1", "HF.PRODUCE secret VALUE secret",
                 "HF.GROUP COMMIT secret secret 0 1", "SQL.DATABASE CREATE secret",
                 "SQL.EXEC DATABASE secret \"CREATE TABLE t AS SELECT 'secret' AS v\"",
                 "FUNCTION LOAD \"#!lua name=lib\nredis.register_function('f', function() end)\"")
        node.call("HF.TIMER", "SET", "secret", "IN", HOUR, "DEL", "secret")
        node.call("SQL.EXEC", "CALL hf_deploy('', 'return {secret = function() end}')")
        node.call("SQL.EXEC", "CALL secret()")
        wait_for("the sizes", lambda: "secret" in repr(node.call("HF.SPACE")))
        self.before = self.state()

    def words(self, line):
        return shlex.split(line.format(**self.ids))

    def run(self, *lines):
        return [self.node.call(*self.words(line)) for line in lines]

    def state(self):
        return self.run("HF.GETV secret", "HF.ONCE {session} 1 INCR secret:n", "HF.TOPIC LIST",
                        "HF.GROUP OFFSETS secret", "SQL.QUERY DATABASE secret 'SELECT * FROM t'", "HF.FOLLOW LIST",
                        "HF.TOPIC OFFSETS secret", "HF.TIER STATUS", "FUNCTION LIST")

    def check_hidden(self, words, reply):
        text = repr(reply)
        assert "secret" not in text and not any(str(n) in re.findall(r"\d+", text) for n in self.ids.values()
                                                if "list" in map(str.lower, words)), (words, text)

    def requests(self):
        """(words, whether they must be refused) for our commands without keys that +@read, +@write or -@admin leave."""
        for parent in self.node.call("COMMAND"):
            for name, arity, _, first_key, _, _, categories, *_ in parent[9] or [parent]:
                name = name.decode()
                words = name.split("|")
                if (not name.startswith(("hf.", "sql.")) or words[-1] == "help" or
                        (first_key and name not in ARGUMENTS) or
                        {"@admin", "@read", "@write"} & set(categories) == {"@admin"}):
                    continue
                assert name in ARGUMENTS or abs(arity) == len(words), f"add {name} to ARGUMENTS"
                if abs(arity) == len(words):
                    yield words, {"@admin", "@write"} <= set(categories)
                if name in ARGUMENTS:
                    yield words + self.words(ARGUMENTS[name]), name not in HARMLESS


def test_no_command_without_a_key_reaches_other_users():
    with Cluster(1) as c:
        node = c.nodes[0]
        node.call("HF.TOPIC", "CREATE", "shop")
        other, shop = Neighbour(node), user(node, "shop", "~shop:*", "%W~topic:shop", "+@read", "+@write")
        for words, must_fail in other.requests():
            replies = list(in_every_form(shop, words))
            assert not must_fail or "NOPERM" in repr(replies[0]), (words, replies[0])
            other.check_hidden(words, replies)
            assert other.state() == other.before, words
        assert all("[b'shop']" in repr(reply) for reply in in_every_form(shop, ("HF.TOPIC", "LIST")))


# ---- the manual --------------------------------------------------------------------------------------------------

def users_of_the_manual():
    """(name, rules) of those with key patterns other than ~*."""
    for page in sorted((ROOT / "docs").rglob("*.md")):
        for line in re.findall(r"holdfast cli ACL SETUSER (.*~.*)", page.read_text().replace("\\\n", "")):
            name, *rules = shlex.split(line)
            if "~*" not in rules:
                yield name, rules


def test_the_users_of_the_manual_are_confined():
    trigger = ("CREATE TRIGGER a AFTER UPDATE ON orders BEGIN "
               "INSERT INTO hf_commands(words) VALUES (json_array('DEL', 'secret')); END")
    with Cluster(1) as c:
        node = c.nodes[0]
        other, users = Neighbour(node), {}
        other.run("SQL.DATABASE CREATE acme", "SQL.EXEC DATABASE acme 'CREATE TABLE orders(n)'")
        requests = [words for words, _ in other.requests()] + [other.words(line) for line in (
            "KEYS *", "SCAN 0", "RANDOMKEY", "FLUSHALL", "FLUSHDB", "SWAPDB 0 1", "FUNCTION FLUSH",
            "FUNCTION DELETE lib")]
        for name, rules in users_of_the_manual():
            conn = users[name] = user(node, name, "reset", *rules)
            for words in requests:
                if name not in ("deploy", "analyst") or not words[0].startswith("sql."):  # these use all databases
                    other.check_hidden(words, answer(conn, *words))
            assert other.state() == other.before, name
            if name != "deploy":
                assert isinstance(answer(conn, "SQL.EXEC", "DATABASE", "acme", trigger), ReplyError), name

        users["acme"].call("SQL.EXEC", "DATABASE", "acme", "INSERT INTO orders VALUES (1)")
        users["acme"].call("SET", "{acme}:key:cart", 1)
        users["analyst"].call("SQL.QUERY", "DATABASE", "acme", "SELECT * FROM orders")

        def tool_as(name, *words):
            return tool(*at(node), "--user", name, "--password", "p", *words)

        assert tool_as("migrations", "sql", "CREATE TABLE t(n)")[0] == 0
        assert tool_as("reports", "sql", "SELECT * FROM t")[0] == 0
        migration = pathlib.Path(c.dir, "1.sql")
        migration.write_text("UPDATE orders SET n = 2;")
        node.call("SQL.EXEC", "DATABASE", "acme", trigger)
        code, _, errors = tool_as("deploy", "database", "migrate", "ac*", str(migration))
        assert code == 1 and "'del'" in errors and other.state() == other.before, errors
        node.call("SQL.EXEC", "DATABASE", "acme", "DROP TRIGGER a")
        assert tool_as("deploy", "database", "migrate", "ac*", str(migration))[0] == 0


if __name__ == "__main__":
    run_tests([value for name, value in list(globals().items()) if name.startswith("test_")])
