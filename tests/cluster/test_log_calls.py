#!/usr/bin/env python3
"""`holdfast log` as an audit trail: the calls of SQL functions with their outcomes, and the records of scripts.
Usage: HOLDFASTD=build/holdfastd test_log_calls.py [NAME ...]"""
import json
import re

import tenants
from archives import Directory, start_archive, wait_archived
from harness import Cluster, run_tests, tool, wait_for
from hrana_wire import CLOSE, Stream, execute, refusal
from replies import connect_as, in_multi, outcomes, rows, txn_branch
from shards import Sharded

CODE = """local app = {}
function app.bid(who, amount)
  if amount <= sql.row('SELECT coalesce(max(amount), 0) AS top FROM bids').top then sql.fail('too low') end
  sql.exec('INSERT INTO bids VALUES (?, ?)', who, amount)
  sql.command('HF.PRODUCE', 'bids', 'VALUE', amount)
end
function app.count(n, key) sql.exec('INSERT INTO counted VALUES (?)', n) sql.command('INCR', key) end
function app.idle(text) end
function app.broken() local none; return none.field end
function app.later(amount) sql.timer('later', sql.now(), 'bid', 'timer', amount) end
return app"""
SCRIPT = "return redis.call('HF.PRODUCE', 'events', 'VALUE', ARGV[1])"
NO_REASON = "a condition was false, or the request was a repetition"


def deploy(conn, *database):
    for statement in "CREATE TABLE bids(who, amount)", "CREATE TABLE counted(n)":
        conn.call("SQL.EXEC", *database, statement)
    conn.call("SQL.EXEC", *database, "CALL hf_deploy('first', ?)", CODE)


def bid(amount, *database):
    return "SQL.EXEC", *database, "TYPES", "ti", "CALL bid(?, ?)", "x", amount


class History:
    """Each call of `new` limits the following questions to the entries since the previous one."""

    def __init__(self, cluster, store):
        self.cluster, self.store, self.first, self.last = cluster, store, 0, wait_archived(cluster)[0]

    def new(self):
        self.first, self.last = self.last + 1, wait_archived(self.cluster)[0]
        return self

    def run(self, *options):
        return self.store.run("log", self.store.url, "-q", "--from", self.first, "--to", self.last, *options)

    def lines(self, *options):
        """Without position, time and the number of pages."""
        return [re.sub(r" PAGES \d+", "", line.split(" ", 2)[2]) for line in self.run(*options).splitlines()]

    def objects(self, *options):
        return [json.loads(line) for line in self.run("--json", *options).splitlines()]

    def calls(self, function="*", *options):
        """The arguments, outcome and message of each."""
        return [(o["call"]["arguments"], o["call"]["outcome"], o["call"]["message"])
                for o in self.objects("--function", function, *options)]


def same(found, expected):
    assert found == expected, "\n".join(map(str, ["", *found, "instead of", *expected]))


def check_single_calls(ann, history):
    outcomes(ann, bid(10), bid(5), ("SQL.EXEC", "CALL idle(NULL)"), ("SQL.EXEC", "CALL broken()"),
             ("SQL.EXEC", "INSERT INTO absent VALUES (1)"))
    *found, broken = history.new().lines()
    same(found, ["ann db0 SQL \"CALL bid('x',10) v1 -> OK\"", "ann db0 HF.PRODUCE bids VALUE 10  # via hf_commands",
                 "ann db0 SQL \"CALL bid('x',5) v1 -> REFUSED too low\"", 'ann db0 SQL "CALL idle(NULL) v1 -> OK"'])
    assert broken.startswith('ann db0 SQL "CALL broken() v1 -> FUNCTION_ERROR ') and "line 9" in broken, broken
    _, refused = history.objects("--function", "B?d")
    assert refused["user"] == "ann" and refused["sql_database"] == "default" and refused["call"] == {
        "function": "bid", "arguments": "'x',5", "version": 1, "outcome": "REFUSED", "message": "too low"}, refused
    same(history.calls("bid", "--no-replay"),
         [("'x',10", "UNVERIFIED", "OK"), ("'x',5", "UNVERIFIED", "REFUSED too low")])
    assert history.calls("bid", "--by", "bob") == []
    outcomes(ann, bid(99, "CHANGES", 2), bid(5, "CHANGES", 1))
    in_multi(ann, bid(98, "CHANGES", 2))
    same([call[:2] for call in history.new().calls()],
         [("'x',99", "ROLLED_BACK"), ("'x',5", "REFUSED"), ("'x',98", "ROLLED_BACK")])


def check_batches_and_transactions(c, history):
    stream = Stream(c.followers()[0], "ann:secret")
    stream.call(*map(execute, ("BEGIN", "CALL bid('x',11)", "CALL bid('x',12)", "COMMIT")))
    stream.sql("BEGIN IMMEDIATE")
    stream.sql("CALL bid('x',13)")
    assert refusal(stream.sql, "CALL bid('x',1)")[1] == "REFUSED"
    stream.sql("COMMIT")
    same(history.new().calls(), [*((f"'x',{n}", "OK", "") for n in (11, 12, 13)), ("'x',1", "REFUSED", "too low")])

    # A request that changes nothing and opens a transaction usually needs no entry.
    assert refusal(stream.call, execute("CALL bid('x',2)"), execute("BEGIN IMMEDIATE"))[1] == "REFUSED"
    stream.sql("CALL bid('x',14)")
    assert refusal(stream.sql, "CALL bid('x',3)")[1] == "REFUSED"
    stream.call(execute("ROLLBACK"), execute("BEGIN IMMEDIATE"))
    stream.call(*map(execute, ("CALL bid('x',15)", "SAVEPOINT s", "CALL bid('x',16)", "SAVEPOINT t", "CALL bid('x',17)",
                               'ROLLBACK TO "S"', "CALL bid('x',18)", "RELEASE s", "COMMIT")))
    same([call[:2] for call in history.new().calls()], [(f"'x',{n}", outcome) for n, outcome in (
        (2, "REFUSED"), (14, "ROLLED_BACK"), (3, "REFUSED"), (15, "OK"), (16, "ROLLED_BACK"), (17, "ROLLED_BACK"),
        (18, "OK"))])
    assert {o["user"] for o in history.objects("--function", "*")} == {"ann"}
    stream.call(*map(execute, ("BEGIN", "SAVEPOINT s", "SAVEPOINT s", "CALL idle(1)", "RELEASE s", "ROLLBACK TO s",
                               "COMMIT")), CLOSE)
    same(history.new().calls(), [("1", "ROLLED_BACK", "")])
    stream.call(execute("BEGIN"), execute("CALL idle(2)"), CLOSE)
    same(history.new().calls(), [("2", "ROLLED_BACK", "")])


def check_wrappers(ann, history):
    in_multi(ann, ("INCR", "n"), bid(20))
    in_multi(ann, ("INCR", "n"), bid(21), bid(4))
    in_multi(ann, bid(22), ("INCR", "text"))
    first, undone, refused, failed = history.new().calls()
    assert first == ("'x',20", "OK", "") and refused == ("'x',4", "REFUSED", "too low"), (first, refused)
    assert undone[:2] == ("'x',21", "NOT_APPLIED") and "too low" in undone[2], undone
    assert failed[:2] == ("'x',22", "NOT_APPLIED") and "not an integer" in failed[2], failed
    same(history.lines("--topic", "bids"), ["ann db0 HF.PRODUCE bids VALUE 20  # via MULTI ATOMIC, hf_commands"])
    same([o.get("applied") for o in history.objects("--topic", "bids", "--all")], [None, False, False])

    for key, amount in ("text", 30), ("absent", 32):
        ann.call("HF.TXN", "IF", 1, "EXISTS", key, "THEN", *txn_branch([bid(amount)]),
                 "ELSE", *txn_branch([bid(amount + 1)]))
    same(history.new().calls(), [("'x',30", "OK", ""), ("'x',31", "NOT_APPLIED", NO_REASON),
                                 ("'x',32", "NOT_APPLIED", NO_REASON), ("'x',33", "OK", "")])
    same([o["command"][-1] for o in history.objects("--topic", "bids")], ["30", "33"])

    session, token = ann.call("HF.SESSION", "OPEN"), ann.call("HF.LOCK", "lock", 600000)
    once = "HF.ONCE", session, 1, "SQL.EXEC", "CALL count(1, 'n')"
    outcomes(ann, once, once, ("HF.FENCED", "lock", token, *bid(40)), ("HF.FENCED", "lock", token + 1, *bid(41)))
    found = [call for call in history.new().calls() if call[1] != "MISSED"]
    same([call[:2] for call in found], [("1,'n'", "OK"), ("1,'n'", "NOT_APPLIED"), ("'x',40", "OK"),
                                        ("'x',41", "NOT_APPLIED")])
    assert found[3][2].startswith("FENCED"), found

    # The second call would be refused if the condition of the first one were true.
    in_multi(ann, ("HF.FENCED", "lock", token, "HF.TXN", "IF", 1, "EXISTS", "absent", "THEN", *txn_branch([bid(60)])),
             bid(50))
    same(history.new().calls(), [("'x',60", "NOT_APPLIED", NO_REASON), ("'x',50", "OK", "")])


def check_misses(c, ann, history):
    """The followers delay the failed command until the later calls have been built on it."""
    leader, followers = c.leader(), c.followers()
    ran = leader.counter("sql_writes_total")
    for node in followers:
        node.pause()
    for n in range(2, 6):
        ann.send("SQL.EXEC", f"CALL count({n}, '{'text' if n == 2 else 'n'}')")
    wait_for("the calls to be proposed", lambda: leader.counter("sql_writes_total") == ran + 4)
    for node in followers:
        node.resume()
    assert ["not an integer" in str(ann.read()) for _ in range(4)] == [True, False, False, False]
    failed, *others = history.new().calls("count")
    assert failed[:2] == ("2,'text'", "NOT_APPLIED") and "not an integer" in failed[2], failed
    same(others, [(f"{n},'n'", outcome, "") for outcome in ("MISSED", "OK") for n in (3, 4, 5)])
    assert sum("-> OK" in line for line in history.lines()) == 3
    same(history.lines("--key", "n"), ["ann db0 INCR n  # via hf_commands"] * 3)


def check_places(c, ann, history):
    admin = c.leader().conn()
    admin.call("SQL.DATABASE", "CREATE", "shop")
    deploy(admin, "DATABASE", "shop")
    tenants.create(admin, "acme")
    admin = tenants.login(c.leader(), "acme")
    admin.call("HF.TOPIC", "CREATE", "bids")
    deploy(admin)
    history.new()
    outcomes(ann, bid(1, "DATABASE", "shop"), bid(1, "DATABASE", "shop"))
    outcomes(admin, bid(2), bid(2))
    shop = ["ann db0 SQL DATABASE shop \"CALL bid('x',1) v1 -> " + end for end in ('OK"', 'REFUSED too low"')]
    acme = ["acme acme/db0 SQL \"CALL bid('x',2) v1 -> " + end for end in ('OK"', 'REFUSED too low"')]
    same(history.new().lines("--function", "bid"), shop + acme)
    same(history.lines("--function", "bid", "--sql-database", "shop"), shop)
    same(history.lines("--function", "bid", "--tenant", "acme"), acme)


def check_text(c, ann, history):
    forged = "') v1 -> REFUSED \x1b[2J\n" + "y" * 1000
    ann.call("SQL.EXEC", "CALL idle(?)", forged)
    item = b"CALL bid('x',99) v1 -> OK"
    as_list = b"\0\1" + bytes(7) + bytes([len(item), 0, 0, 0]) + item
    for text in item, as_list:
        refusal(Stream(c.leader(), "ann:secret").call, {"type": "sequence", "sql": text.decode()})
    line, = history.new().lines()
    assert line.endswith('...) v1 -> OK"') and "\x1b" not in line and len(line) < 300, line
    (arguments, outcome, _), = history.calls("*", "--all")
    assert outcome == "OK" and arguments.startswith("''') v1 -> REFUSED"), arguments


def check_scripts(ann, history):
    sha = ann.call("SCRIPT", "LOAD", SCRIPT).decode()
    ann.call("FUNCTION", "LOAD", f"#!lua name=lib\nredis.register_function('emit', function(_, ARGV) {SCRIPT} end)")
    ann.call("SQL.EXEC", "CREATE TRIGGER t AFTER DELETE ON counted BEGIN INSERT INTO hf_commands VALUES "
                         "(json_array('HF.PRODUCE', 'events', 'VALUE', 'trigger')), "
                         "(json_array('FCALL', 'emit', 0, 'row')); END")
    history.new()
    outcomes(ann, ("EVAL", SCRIPT, 0, "eval"), ("EVALSHA", sha, 0, "evalsha"), ("FCALL", "emit", 0, "fcall"),
             ("EVAL", "redis.call('HF.PRODUCE', 'events', 'VALUE', 'undone') error('fails')", 0),
             ("EVAL", SCRIPT.replace("events", "bids"), 0, "elsewhere"),
             ("SQL.EXEC", "DELETE FROM counted WHERE n = 3"))
    in_multi(ann, ("EVAL", SCRIPT, 0, "one"), ("HF.PRODUCE", "events", "VALUE", "two"), ("FCALL", "emit", 0, "three"))
    same([line.removeprefix("ann db0 HF.PRODUCE events VALUE ") for line in history.new().lines("--topic", "events")],
         ["eval  # via EVAL", f"evalsha  # via EVALSHA {sha}", "fcall  # via FCALL emit", "trigger  # via hf_commands",
          "row  # via hf_commands, FCALL emit", "one  # via MULTI ATOMIC, EVAL", "two  # via MULTI ATOMIC",
          "three  # via MULTI ATOMIC, FCALL emit"])
    code, _, notes = history.store.tool("log", history.store.url, "--topic", "events", "--no-replay")
    assert code == 0 and "the records of their scripts are missing" in notes, notes


def check_timers(ann, history):
    ann.call("SQL.EXEC", "CALL later(70)")
    wait_for("the call", lambda: rows(ann, "SELECT count(*) FROM bids WHERE who = 'timer'") == [[1]])
    same([(o["user"], o["call"]["arguments"], o["call"]["outcome"], o["via"])
          for o in history.new().objects("--function", "bid")], [("ann", "'timer',70", "OK", ["HF.TIMER later"])])
    ann.call("HF.TIMER", "SET", "low", "IN", 0, *bid(6))
    ann.call("HF.TIMER", "SET", "record", "IN", 0, "HF.PRODUCE", "events", "VALUE", "plain")
    wait_for("the record", lambda: ann.call("HF.TIMER", "GET", "record") is None)
    ann.call("HF.TIMER", "SET", "script", "IN", 0, "EVAL", SCRIPT, 0, "scripted")
    wait_for("the script", lambda: ann.call("HF.TIMER", "GET", "script") is None)
    wait_for("the refusal", lambda: b"failing" in ann.call("HF.TIMER", "GET", "low"))
    ann.call("HF.TIMER", "CANCEL", "low")
    assert set(history.new().calls()) == {("'x',6", "REFUSED", "too low")}
    same(history.lines("--topic", "events", "--command", "hf.produce"),
         ["ann db0 HF.PRODUCE events VALUE plain  # via HF.TIMER record",
          "ann db0 HF.PRODUCE events VALUE scripted  # via HF.TIMER script, EVAL"])


def check_without_replay(c, history):
    """A journal has no base, and a damaged base must not hide the commands."""
    history.first = 1
    expected = len(history.calls())
    for node in c.nodes:
        node.stop()
    code, out, notes = tool("log", "--dir", c.nodes[0].dir, "--function", "bid")
    assert code == 0 and "-> UNVERIFIED OK" in out and "-> OK" not in out and "not replayed" in notes, (out, notes)
    store = history.store
    for name in store.names():
        if "/parts/" in name:
            store.put(name, store.get(name)[:-1])
    code, out, notes = store.tool("log", store.url, "--function", "*", "--to", history.last)
    assert code == 1 and out.count("\n") == expected and "-> OK" not in out and "not replayed" in notes, (out, notes)


def test_each_call_has_its_true_outcome():
    with Directory() as store, Cluster(3).with_sql() as c:
        c.prevent_elections()
        start_archive(c, store)
        admin = c.leader().conn()
        admin.call("ACL", "SETUSER", "ann", "on", ">secret", "~*", "&*", "+@all")
        for topic in "bids", "events":
            admin.call("HF.TOPIC", "CREATE", topic)
        admin.call("SET", "text", "text")
        deploy(admin)
        c.settle()
        ann, history = connect_as(c.leader(), "ann", "secret"), History(c, store)
        check_single_calls(ann, history)
        check_batches_and_transactions(c, history)
        check_wrappers(ann, history)
        check_misses(c, ann, history)
        check_places(c, ann, history)
        check_text(c, ann, history)
        check_scripts(ann, history)
        check_timers(ann, history)
        check_without_replay(c, history)


def test_the_calls_of_two_shards_are_merged():
    with Directory() as store, Sharded(2, voters=1) as c:
        c.call("CONFIG", "SET", "archive", store.url)
        conn, names = c.nodes[0].conn(), [c.key_in(shard, "shop") for shard in (0, 1)]
        for name in names:
            conn.call("SQL.DATABASE", "CREATE", name)
            deploy(conn, "DATABASE", name)
        shards = [1, 0, 0, 1]
        for n, shard in enumerate(shards):
            wait_for("a restore point", lambda: c.call("HF.ARCHIVE", "SYNC"))  # so that the times differ
            conn.call("SQL.EXEC", "DATABASE", names[shard], f"CALL idle({n})")
        c.call("HF.ARCHIVE", "SYNC")
        found = map(json.loads, store.run("log", store.url, "--json", "--function", "idle").splitlines())
        same([(o["shard"], o["call"]["arguments"], o["call"]["outcome"]) for o in found],
             [(shard, str(n), "OK") for n, shard in enumerate(shards)])


if __name__ == "__main__":
    run_tests([test_each_call_has_its_true_outcome, test_the_calls_of_two_shards_are_merged])
