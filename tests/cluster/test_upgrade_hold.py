#!/usr/bin/env python3
"""The hold of an upgrade: the last release opens all that this one has written meanwhile, only `holdfast upgrade
finalize` ends the hold, and that command can be repeated after any failure.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_upgrade_hold.py [part of a test's name ...]"""
import contextlib
import json
import os
import re
import shutil
import signal
import subprocess

from archives import Directory, status
from clusters import cap
from harness import CLEAN, HOLDFAST, HOLDFASTD, PATIENCE, Cluster, at, need_crash_points, run_tests, tool, wait_for
from releases import LAST_LEVEL, NEW_LEVEL, level, old_server, old_tool
from replies import in_multi, outcome, rows
from shards import Machines, Sharded
from stored import cluster_here, unpacked
from tenant_data import KEYS, OPTIONS, Tenant
from tenant_sample import Sample
from tenants import create, login, name_in, password_of
from tool_runs import refuse, succeed

FINALIZE = ("upgrade", "finalize", "--yes")
DAY = 86400


def run_old(*args):
    """The tool of the last release, which must succeed."""
    p = subprocess.run([old_tool(), *map(str, args)], capture_output=True, text=True, timeout=4 * PATIENCE,
                       env=CLEAN, stdin=subprocess.DEVNULL)
    assert p.returncode == 0, (args, p.returncode, p.stdout, p.stderr)
    return p.stdout


def old_cluster(shards=1, voters=1, room=0):
    c = Sharded(shards, voters, OPTIONS, room).with_kafka()
    c.binary = old_server()
    for node in c.nodes:
        node.binary = c.binary
    return c


def change_release(c, nodes, binary, env=None):
    for node in nodes:
        assert node.stop() == 0
        node.binary = binary
        node.start(env=env).wait_ready()
    c.settle_shards()


def crash_and_start(c, binary):
    for node in c.nodes:
        node.kill()
    for node in c.nodes:
        node.binary = binary
        node.start()
    c.settle_shards()


def levels(c):
    return [level(node) for node in c.nodes]


def start_archive(c, store):
    c.call("CONFIG", "SET", "archive-interval", 500, "archive", store.url)
    sync(c)


def sync(c):
    wait_for("the archive to be complete", lambda: c.call("HF.ARCHIVE", "SYNC"), 2 * PATIENCE)


def take_bases(c):
    number = wait_for("the request for bases", lambda: c.nodes[0].call("HF.ARCHIVE", "BASE"))
    wait_for("the bases", lambda: status(c.nodes[0])["bases-ended"] >= number, 2 * PATIENCE)


@contextlib.contextmanager
def restored(run, n_shards, *source):
    """A cluster of the last release, from the directory that the tool `run` has restored."""
    c = Machines(1, processes=n_shards, extra=OPTIONS).with_kafka()
    machine = c.machines[0]
    run("restore", *source, "--dir", machine.dir, "--name", machine.name, "--peer-address",
        f"127.0.0.1:{machine.peer_port}")
    if run is succeed:  # this release must not finalize what it has restored
        machine.start()
        c.settle_shards(n_shards)
        assert machine.stop() == 0
    machine.binary = old_server()
    with c:
        c.settle_shards(n_shards)
        yield c.nodes[0]


class Content:
    """Data of every kind in shard 0 and in the upper half of the slots."""

    def __init__(self, c):
        node = c.nodes[0]
        self.tenant = Tenant(c.key_in(0, "tenant"), node)
        self.samples = [Sample(node, name) for name in ("a", "b")]
        self.expiring = list(self.tenant.values)[1:KEYS:3]
        self.tenant.step(node, node)
        node.call("ACL", "SETUSER", "reader", "on", "nopass", "~*", "+@all", "-hf.upgrade")
        node.call("FUNCTION", "LOAD", "#!lua name=held\nredis.register_function('answer', function() return 42 end)")
        self.lease = node.call("HF.LEASE", "GRANT", DAY * 1000)
        for statement in ("CREATE TABLE users(mail)", "CREATE INDEX by_mail ON users(lower(mail))",
                          "INSERT INTO users VALUES ('Ada')"):
            node.call("SQL.EXEC", statement)
        node.call("EVAL", f"for _, key in ipairs(KEYS) do redis.call('EXPIRE', key, {DAY}) end", len(self.expiring),
                  *self.expiring)

    def step(self, node):
        for sample in self.samples:
            sample.step(node)

    def check(self, node):
        for part in self.tenant, *self.samples:
            part.check(node)
        with contextlib.closing(node.conn()) as conn:
            conn.call("AUTH", "reader", "any")
            assert conn.call("FCALL", "answer", 0) == 42
            assert conn.call("TTL", self.expiring[-1]) > 0
            assert rows(conn, "SELECT mail FROM users INDEXED BY by_mail WHERE lower(mail) = 'ada'") == [[b"Ada"]]
            conn.call("HF.LEASE", "KEEPALIVE", self.lease)


def test_the_last_release_opens_all_that_was_written_during_the_hold():
    with Directory() as store, old_cluster(voters=3) as c:
        first, _, third = c.nodes
        backup, export = (os.path.join(store.scratch, name) for name in ("backup", "export"))
        change_release(c, c.nodes, HOLDFASTD)
        start_archive(c, store)
        content = Content(c)
        succeed("compact", *at(first))
        assert third.stop() == 0
        succeed("repair", "--dir", third.dir, "--from-peers", "--yes")
        third.start().wait_ready()
        c.settle_shards()
        take_bases(c)
        content.step(first)
        content.tenant.make_runs(c.nodes)
        succeed("backup", "--out", backup, *at(first))
        succeed("tenant", "export", "a", "--out", export, *at(first))
        sync(c)
        assert levels(c) == [LAST_LEVEL] * 3

        crash_and_start(c, old_server())
        c.same_digests()
        run_old("check", *at(first))
        run_old("archive", "verify", store.url)
        # The archive comes first, because a restored cluster adds its own history to it.
        for run, source in (run_old, store.url), (run_old, backup), (succeed, backup):
            with restored(run, 1, source) as node:
                content.check(node)
        first.call("HF.TENANT", "DROP", "a")
        run_old("tenant", "create", "a", "--password", password_of("a"), *at(first))
        run_old("tenant", "import", "a", export, "--yes", *at(first))
        content.check(third)


def test_a_recovery_keeps_the_hold():
    with old_cluster() as c:
        node, = c.nodes
        change_release(c, c.nodes, HOLDFASTD)
        sample = Sample(node, "a")
        node.call("HF.TOPIC", "CREATE", "fenced")
        assert node.stop() == 0
        succeed("recover", "--dir", node.dir, "--offset-gap", 1000, "--yes")
        node.start().wait_ready()
        sample.step(node)
        change_release(c, c.nodes, old_server())
        sample.check_writable(node)


def test_the_loop_of_setup_ends_in_a_held_cluster():
    """setup prints it also for a restore, after which the data of the last release is held."""
    with old_cluster() as c:
        change_release(c, c.nodes, HOLDFASTD)
        steps = subprocess.run([HOLDFAST, "setup", "10.0.0.1", "--archive", "/srv/archive"], cwd=c.dir, env=CLEAN,
                               capture_output=True, text=True, check=True).stdout
        env = {**CLEAN, "HOLDFAST_SERVER": at(c.nodes[0])[1], "PATH": f"{os.path.dirname(HOLDFAST)}:{CLEAN['PATH']}"}
        condition = re.search(r"until (holdfast status .*?); do", steps)[1]
        subprocess.run(["sh", "-c", condition], env=env, stdout=subprocess.DEVNULL, check=True)


def test_r800_a_split_keeps_the_hold():
    """The first child has a member of the last release, and the second has none."""
    with Directory() as store, old_cluster(room=2) as c:
        backup = os.path.join(store.scratch, "backup")
        change_release(c, c.nodes, HOLDFASTD)
        start_archive(c, store)
        content = Content(c)
        c.split()
        c.binary = HOLDFASTD
        c.split()
        assert [node.proc.args[0] == HOLDFASTD for node in c.nodes] == [True, False, True]
        content.samples.append(Sample(c.nodes[0], name_in(c, 2)))
        content.step(c.nodes[1])
        assert levels(c) == [LAST_LEVEL] * 3  # a leader raises the level at its election, before these writes
        take_bases(c)
        sync(c)
        succeed("backup", "--out", backup, *at(c.nodes[0]))

        crash_and_start(c, old_server())
        content.check(c.nodes[2])
        run_old("check", *at(c.nodes[0]))
        for source in store.url, backup:  # a restored cluster adds its own history to the archive
            with restored(run_old, 3, source) as node:
                content.check(node)


def test_r804_a_script_does_not_know_new_commands_during_the_hold():
    """Each command gets one argument, which few accept."""
    script = ("local reply = redis.pcall(unpack(ARGV)) "
              "return redis.call('RPUSH', KEYS[1], type(reply) == 'table' and reply.err or '')")
    with old_cluster(voters=2) as c:
        new = c.nodes[1]
        change_release(c, [new], HOLDFASTD)
        names = new.call("COMMAND", "LIST")
        for name in names:
            new.call("EVAL", script, 1, "errors", *name.split(b"|"), "other")
        assert new.call("LLEN", "errors") == len(names)
        c.same_digests()


def test_status_shows_the_hold_and_finalize_ends_it():
    def report():
        lines = succeed("status", *at(first)).splitlines()
        assert lines[-1].endswith(f"feature level {level(first)}."), lines
        is_held = json.loads(succeed("status", "--json", *at(first)))["upgrade_held"]
        return is_held and next(line for line in lines if line.startswith("upgrade:"))

    def fields(node):
        info = node.info("members")
        names = ("feature_level", "feature_level_max", "feature_level_supported", "upgrade_held")
        return [*(int(info[name]) for name in names), node.counter("feature_level"), node.counter("upgrade_held")]

    with Directory() as store, old_cluster(voters=3) as c:
        first, second, third = c.nodes
        start_archive(c, store)
        assert not report()
        change_release(c, [first, second], HOLDFASTD)
        assert report() == (f"upgrade: held at level {LAST_LEVEL}; 2 of 3 nodes support level {NEW_LEVEL}; "
                            "holdfast upgrade finalize ends the hold")
        for node in first, third:
            assert "was not finalized" in refuse("node c runs an earlier release", *FINALIZE, *at(node))
        change_release(c, [third], HOLDFASTD)
        assert "3 of 3 nodes support" in report()
        assert fields(third) == [LAST_LEVEL, LAST_LEVEL, NEW_LEVEL, 1, LAST_LEVEL, 1]
        timer = ("HF.TIMER", "SET", "t", "IN", "0", "DEL", "k")
        for words in timer, ("SQL.EXEC", "INSERT INTO hf_commands VALUES (?)", json.dumps(timer)):
            assert "feature level" in outcome(first, *words), words
        # A script can store its error, so it gets that of the earlier release.
        assert "Unknown Redis command" in outcome(first, "EVAL", "return redis.call(unpack(ARGV))", 0, *timer)

        assert third.stop() == 0
        wait_for("the leader to miss the node", lambda: not c.leader().members()["c"]["connected"])
        refuse("node c is down", *FINALIZE, *at(first))
        assert "is down" in outcome(c.leader(), "HF.UPGRADE", "FINALIZE")
        third.start()
        c.settle_shards()
        refuse("--yes", "upgrade", "finalize", *at(first))
        first.call("ACL", "SETUSER", "ops", "on", ">secret", "~*", "+@all", "-hf.upgrade")
        refuse("NOPERM", *FINALIZE, "--user", "ops", "-a", "secret", *at(first))
        store.set_fault("absent")
        first.call("SET", "k", "held")
        refuse("HF.ARCHIVE SYNC failed", *FINALIZE, *at(first))
        store.set_fault(None)
        sync(c)
        assert levels(c) == [LAST_LEVEL] * 3

        first.call("ACL", "SETUSER", "ops", "-@all", "+hf.upgrade", "+hf.shard|list", "+hf.archive", "+info")
        c.settle_shards()
        first.call("SET", "k", "last")
        out = succeed(*FINALIZE, "--user", "ops", "-a", "secret", *at(second))
        assert [fields(node) for node in c.nodes] == [[NEW_LEVEL, NEW_LEVEL, NEW_LEVEL, 0, NEW_LEVEL, 0]] * 3
        assert not report()
        assert "No upgrade is held" in succeed("upgrade", "finalize", *at(first))
        first.call("SET", "k", "later")
        take_bases(c)
        sync(c)
        with restored(run_old, 1, store.url, *re.search(r"holdfast restore (.*)", out)[1].split()) as node:
            assert node.call("GET", "k") == b"last"
        assert third.stop() == 0
        third.binary = old_server()
        code, said = third.run()
        assert code != 0 and re.search("newer|later", said), said


def test_finalize_is_repeated_after_a_failure_at_each_step():
    need_crash_points()
    with Directory() as store, old_cluster(shards=2) as c:
        first, second = c.nodes
        change_release(c, [second], HOLDFASTD)
        refuse("node a runs an earlier release", *FINALIZE, *at(second))
        report = succeed("status", *at(first))
        assert "upgrade: held" in report and "only some shards" not in report, report
        assert levels(c) == [LAST_LEVEL] * 2
        change_release(c, [first], HOLDFASTD)
        start_archive(c, store)
        first.call("SET", "k", "held")

        def kill_tool_at(point):
            code, out, _ = tool(*FINALIZE, *at(first), env={"HOLDFAST_CRASH_AT": point})
            assert code == -signal.SIGKILL, code
            return out

        out = kill_tool_at("finalize-checked")
        assert levels(c) == [LAST_LEVEL] * 2
        kill_tool_at("finalize-shard-raised")
        assert levels(c) == [LAST_LEVEL, NEW_LEVEL]
        assert "finalized in only some shards" in succeed("status", *at(first))
        first.call("SET", c.key_in(1), "later")
        for node in c.nodes:
            assert node.stop() == 0
        shutil.copytree(first.dir, held := os.path.join(store.scratch, "held"))
        shutil.copytree(second.dir, raised := os.path.join(store.scratch, "raised"))
        store.set_fault("absent")  # a cluster that returns to these copies must not continue the archive

        for point in "finalize-proposed", "finalize-decided":
            for node, copy in (first, held), (second, raised):
                shutil.rmtree(node.dir)
                shutil.copytree(copy, node.dir)
                node.start(env={"HOLDFAST_CRASH_AT": point} if node is first else None)
            c.settle_shards()
            with subprocess.Popen([HOLDFAST, *FINALIZE, *at(second)], env=CLEAN, stdout=subprocess.DEVNULL,
                                  stderr=subprocess.DEVNULL) as interrupted:
                assert first.wait_end() == -signal.SIGKILL
                interrupted.kill()
            first.start()
            c.settle_shards()
            assert level(first) == (NEW_LEVEL if point == "finalize-decided" else LAST_LEVEL)
            assert json.loads(succeed(*FINALIZE, "--json", *at(second)))["level"] == NEW_LEVEL
            assert levels(c) == [NEW_LEVEL] * 2 and second.call("GET", "k") == b"held"
            for node in c.nodes:
                assert node.stop() == 0
        store.set_fault(None)
        with restored(run_old, 2, store.url, *re.search(r"holdfast restore (.*)", out)[1].split()) as node:
            assert node.call("DBSIZE") == 1


def test_finalize_reports_an_unknown_outcome_when_the_leader_dies():
    need_crash_points()
    with old_cluster(voters=3) as c:
        change_release(c, c.nodes, HOLDFASTD, {"HOLDFAST_CRASH_AT": "finalize-proposed"})
        refuse("may have been finalized; run the command again", *FINALIZE, *at(c.leader()), code=4)
        crash_and_start(c, HOLDFASTD)
        succeed(*FINALIZE, *at(c.nodes[0]))
        assert levels(c) == [NEW_LEVEL] * 3


def test_the_tool_of_the_last_release_finalizes_and_the_limit_of_steps_stays():
    with old_cluster(shards=2) as c:
        c.call("HF.TENANT", "CREATE", "a", "password")
        before = c.nodes[0].info("stats")["apply_steps"]
        change_release(c, c.nodes, HOLDFASTD)
        run_old(*FINALIZE, *at(c.nodes[0]))
        assert levels(c) == [NEW_LEVEL] * 2
        assert c.nodes[0].info("stats")["apply_steps"] == before != "0"


def test_a_large_deletion_is_refused_during_the_hold_also_on_its_way_to_an_old_leader():
    with old_cluster(voters=2) as c:
        c.call("CONFIG", "SET", "apply-memory", "1mb")
        c.call("SET", 0, 1)
        old = c.leader()
        new, = (node for node in c.nodes if node is not old)
        change_release(c, [new], HOLDFASTD)
        assert c.leader() is old and outcome(new, "DEL", *range(10000)).endswith("send it in smaller parts")
        succeed("transfer", new.number, *at(old))
        assert c.leader() is new
        assert outcome(old, "DEL", *range(10000)).endswith("send it in smaller parts")
        assert old.call("DEL", *range(1000)) == 1 and levels(c) == [LAST_LEVEL] * 2


def test_a_large_deletion_is_refused_under_the_waiver_of_apply_memory():
    with unpacked("0.2.0/obsolete"):
        c = cluster_here(1)
        node = c.nodes[0]
        node.binary = old_server()
        cap(node, 200)
        with c:
            run_old(*FINALIZE, *at(node))
            assert node.stop() == 0
            node.binary = HOLDFASTD
            node.start().wait_ready()
            assert level(node) == LAST_LEVEL and node.info("stats")["apply_memory"] == "0"
            assert outcome(node, "DEL", *range(150000)).endswith("send it in smaller parts")
            assert node.call("DEL", "key:0", *range(20000)) == 1
            assert "\n  apply-memory\n  apply-steps" in tool("upgrade", "check", *at(node))[1]
            node.call("CONFIG", "SET", "apply-memory", "1gb", "apply-steps", 10 ** 9)
            assert "apply-" not in tool("upgrade", "check", *at(node))[1]


def test_check_asks_every_shard_and_counts_the_passwords():
    def check():
        code, out, errors = tool("upgrade", "check", "-a", "one", *at(first))
        return code, out + errors

    with old_cluster(shards=2) as c:
        first, second = c.nodes
        change_release(c, [first], HOLDFASTD)
        code, out, errors = tool("upgrade", "check", *at(first))
        assert code == 1 and not out and "node a-1: it runs an earlier release" in errors, errors
        change_release(c, [second], HOLDFASTD)
        assert succeed("upgrade", "check", *at(first)).startswith("Nothing was found")

        name = name_in(c, 1)
        create(first, name)
        conn = login(first, name)
        conn.call("HF.TOPIC", "CREATE", "t", "SET", "min.insync.replicas", 2)
        for n in range(40):
            conn.call("SQL.QUERY", f"SELECT 1 + 1 > ? AS c{n}", 1)
        in_multi(conn, ("HF.PRODUCE", "t", "VALUE", "v"), ("INCR", "n"))
        first.call("ACL", "SETUSER", "default", ">one")
        first.call("CONFIG", "SET", "requirepass", "two", password="one")
        code, said = check()
        assert code == 1 and said.count("SELECT") == 32 and "c39" in said, said
        for text in f"tenant {name}: topic t", f"tenant {name}: MULTI: hf.produce incr", "user default: 2 passwords":
            assert text in said, (text, said)
        succeed(*FINALIZE, "-a", "one", *at(first))
        assert check() == (0, "No upgrade is held.\n")


def test_a_new_cluster_needs_no_command():
    with Cluster(3) as c:
        assert levels(c) == [NEW_LEVEL] * 3
        assert "upgrade" not in succeed("status", *at(c.nodes[0]))
        assert "No upgrade is held" in succeed("upgrade", "finalize", *at(c.nodes[0]))
        refuse("takes check or finalize", "upgrade", code=2)


if __name__ == "__main__":
    run_tests([test for name, test in list(globals().items()) if name.startswith("test_")])
