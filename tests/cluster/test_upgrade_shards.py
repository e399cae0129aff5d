#!/usr/bin/env python3
"""Upgrades of a cluster with several shards and an archive, and restores of what the earlier release has saved.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_upgrade_shards.py [part of a test's name ...]"""
import contextlib
import copy
import os
import shutil
import subprocess
import time

from archives import Directory, status
from extension import Program, uri
from harness import CLEAN, HOLDFAST, HOLDFASTD, PATIENCE, at, run_tests, wait_for
from load import Load
from releases import (ELECTION_TIMEOUT_MS, LAST_LEVEL, NEW_LEVEL, PATIENT, finalize, level, old_library, old_server,
                      old_tool)
from replies import error_of, rows
from shards import Machines, Sharded, parse_slots, slot_of
from tenant_data import OPTIONS, Tenant
from tenant_sample import Sample
from tenants import create, login, name_in, password_of


def run(program, *args):
    """The tool of either release, which must succeed."""
    p = subprocess.run([program, *map(str, args)], capture_output=True, text=True, timeout=4 * PATIENCE, env=CLEAN,
                       stdin=subprocess.DEVNULL)
    assert p.returncode == 0, (program, args, p.returncode, p.stdout, p.stderr)
    return p.stdout


def old_machines(n, extra=()):
    """Each machine has a node of both shards."""
    c = Machines(n, processes=2, shards=2, extra=[*OPTIONS, *extra]).with_kafka()
    for machine in c.machines:
        machine.binary = old_server()
    return c


def sync(c):
    """Makes a restore point, and returns its index in shard 0."""
    return wait_for("a restore point", lambda: c.call("HF.ARCHIVE", "SYNC"), 2 * PATIENCE)


def start_archive(c, store):
    c.call("CONFIG", "SET", "archive-interval", 500)
    c.call("CONFIG", "SET", "archive", store.url)
    sync(c)


def take_bases(c):
    node = c.nodes[0]
    number = wait_for("the request for bases", lambda: node.call("HF.ARCHIVE", "BASE"))
    wait_for("the bases", lambda: status(node)["bases-ended"] >= number, 2 * PATIENCE)


def wait_levels(c, *expected):
    """Every member has the level of its shard."""
    def levels():
        return [{level(node) for node in c.members_of(shard)} for shard in range(len(expected))]
    try:
        wait_for(f"the levels {expected}", lambda: levels() == [{n} for n in expected], every=0.1)
    except AssertionError as e:
        raise AssertionError(f"{e}: {levels()}") from None


def wait_held(c):
    """For two shards."""
    wait_levels(c, LAST_LEVEL, LAST_LEVEL)


def wait_linked(c):
    """Every shard has a leader that all nodes reach."""
    for shard in c.listing()["shards"]:
        wait_for("a leader", lambda shard=shard: c.leader_of(shard["id"]), every=0.05)
    for node in c.up():
        if node.status()["role"] != "idle":
            wait_for(f"{node.name} to reach all shards", lambda node=node: node.call("DBSIZE"))


def lead(c, shard, node):
    leader, _ = wait_for("a leader", lambda: c.leader_of(shard), every=0.05)
    if leader is not node:
        leader.call("HF.TRANSFER", node.name)
    wait_for(f"{node.name} to lead", lambda: c.leader_of(shard)[0] is node, every=0.05)


class Content:
    """Data and a tenant in each shard, and common state."""

    def __init__(self, c):
        self.steps, self.samples = 0, []
        self.tenants = [Tenant(c.key_in(shard["id"], "tenant"), c.members_of(shard["id"])[0])
                        for shard in c.listing()["shards"]]
        self.add_realms(c)

    def add_realms(self, c):
        prefix = f"realm{len(self.samples)}-"
        for shard in c.listing()["shards"]:
            name = name_in(c, shard["id"], prefix)
            self.samples.append(Sample(c.nodes[0], name))
            c.nodes[0].call("ACL", "SETUSER", f"{name}-reader", "on", ">secret", f"tenant={name}", "~step0", "+get")

    def homes(self, c):
        """[(tenant, the members of its shard)]"""
        shards = c.listing()["shards"]
        return [(tenant, c.members_of(shard["id"])) for tenant in self.tenants for shard in shards
                if slot_of(tenant.name) in parse_slots(shard["slots"])]

    def step(self, c, node):
        """Writes to all shards through this node. The user and the function reach them through the common log."""
        self.steps += 1
        node.call("ACL", "SETUSER", f"user{self.steps}", "on", "nopass", "~*", "+fcall")
        node.call("FUNCTION", "LOAD", "REPLACE",
                  f"#!lua name=steps\nredis.register_function('steps', function() return {self.steps} end)")
        for tenant, members in self.homes(c):
            tenant.step(node, members[self.steps % len(members)])
        for sample in self.samples:
            sample.step(node)

    def check(self, *nodes):
        for node in nodes:
            with contextlib.closing(node.conn()) as conn:
                conn.call("AUTH", f"user{self.steps}", "any")
                for tenant in self.tenants:
                    assert conn.call("FCALL", "steps", 1, tenant.name) == self.steps
                    tenant.check(node)
            for sample in self.samples:
                sample.check(node)
                with contextlib.closing(node.conn()) as conn:
                    wait_for("the reader", lambda name=sample.name: conn.call("AUTH", f"{name}-reader", "secret"))
                    assert conn.call("GET", "step0") == sample.note(0) and "NOPERM" in error_of(conn, "GET", "step1")

    def make_runs(self, c):
        for tenant, members in self.homes(c):
            tenant.make_runs(members)

    def check_restored(self, n, source, expected_level):
        """This release restores the current content as n shards, which reach this level and accept writes."""
        c = Machines(1, processes=n, extra=OPTIONS).with_kafka()
        machine = c.machines[0]
        run(HOLDFAST, "restore", source, "--dir", machine.dir, "--name", machine.name, "--peer-address",
            f"127.0.0.1:{machine.peer_port}", "--keep-archive")
        with c:
            c.settle_shards(n)
            wait_levels(c, *[expected_level] * n)
            self.check(c.nodes[-1])
            if expected_level != NEW_LEVEL:
                if status(machine)["archive"]:
                    wait_for("the first bases of the new histories", lambda: status(machine)["newest-index"])
                finalize(c.nodes)
                self.check(c.nodes[0])
            for sample in copy.deepcopy(self.samples):
                sample.check_writable(c.nodes[0])
            for tenant, (home,) in self.homes(c):
                tenant.check_fenced(home)
                assert c.nodes[0].call("INCR", tenant.name) == 1


def test_rolling_upgrade_under_load():
    def change_release(machine, binary):
        begin = time.monotonic()
        assert machine.stop() == 0
        machine.binary = binary
        machine.start()
        c.settle_shards(2)
        changes.append((begin, time.monotonic(), [node.port for node in c.nodes if node not in machine.nodes]))
        for load in loads:
            load.wait(20)

    with Directory() as store, old_machines(3, PATIENT) as c, contextlib.ExitStack() as stack:
        first, second, third = c.machines
        c.call("CONFIG", "SET", "election-timeout", ELECTION_TIMEOUT_MS)
        content, changes = Content(c), []
        start_archive(c, store)
        content.step(c, first)
        content.make_runs(c)
        loads = [Load(c.nodes, rate=40, clients=6, failover=False) for _ in content.tenants]
        for load, tenant in zip(loads, content.tenants):
            load.tag = b"{%s}load" % tenant.name.encode()
            stack.enter_context(load)

        change_release(first, HOLDFASTD)
        for leaders in (first, second), (second, first):
            for shard, machine in enumerate(leaders):
                lead(c, shard, machine.nodes[shard])
            wait_linked(c)
            for node in first.nodes[1], second.nodes[0]:
                content.step(c, node)
            content.check(first.nodes[0], second.nodes[1])
            take_bases(c)
            sync(c)

        # The earlier release reads what this one has written below the new level.
        content.make_runs(c)
        change_release(first, old_server())
        lead(c, 0, first.nodes[0])
        wait_linked(c)
        content.step(c, first)
        content.check(*first.nodes)
        sync(c)
        run(old_tool(), "archive", "verify", store.url)

        for machine in c.machines:
            wait_held(c)
            change_release(machine, HOLDFASTD)
        wait_held(c)
        wait_linked(c)
        content.add_realms(c)
        content.step(c, third.nodes[1])
        content.check(second.nodes[0])
        begin = time.monotonic()
        finalize(c.nodes)
        changes.append((begin, time.monotonic(), [node.port for node in c.nodes]))
        content.step(c, second.nodes[0])
        for load in loads:
            ledger = load.stop()
            ledger.verify(first.nodes[0], third.nodes[1])
            for begin, end, ports in changes:
                failed = ledger.failures(begin=begin, end=end, nodes=ports)
                assert not failed, (ledger.describe(failed), [e for e in ledger.errors if begin <= e[0] <= end][:5])
        content.check(*third.nodes)
        sync(c)
        c.same_digests()
        run(HOLDFAST, "check", *at(first))
        assert len(store.histories()) == 2, "the upgrade began a new history"
        run(HOLDFAST, "archive", "verify", store.url)
        content.check_restored(2, store.url, NEW_LEVEL)


def test_data_backups_and_archives_open():
    with Directory() as store, old_machines(1) as c:
        machine, content = c.machines[0], Content(c)
        start_archive(c, store)
        for node in c.nodes:
            content.step(c, node)
        content.make_runs(c)
        take_bases(c)
        backup = os.path.join(c.dir, "backup")
        run(old_tool(), "backup", "--out", backup, *at(machine))
        in_backup = copy.deepcopy(content)

        c.call("CONFIG", "SET", "commit-interval", 60000)  # the next step is only in the journal and the archive's log
        content.step(c, machine)
        index = sync(c)
        machine.kill()
        archive, in_archive = shutil.copytree(store.url, os.path.join(c.dir, "archive")), copy.deepcopy(content)

        machine.binary = HOLDFASTD
        machine.start()
        c.settle_shards(2)
        wait_held(c)
        content.check(*c.nodes)
        content.step(c, machine)
        finalize(c.nodes)
        content.step(c, machine)
        content.check(*c.nodes)
        assert sync(c) > index and len(store.histories()) == 2
        run(HOLDFAST, "archive", "verify", store.url)

        # These come last, because a restored cluster adds its own histories to the archive.
        content.check_restored(2, store.url, NEW_LEVEL)
        in_backup.check_restored(2, backup, LAST_LEVEL)
        in_archive.check_restored(2, archive, LAST_LEVEL)


def upgrade(c):
    """For one machine with two shards."""
    machine, = c.machines
    assert machine.stop() == 0
    machine.binary = HOLDFASTD
    machine.start()
    c.settle_shards(2)


def test_exports_of_tenants_are_imported():
    """Each import replaces later writes, or creates the tenant in the other shard."""
    def import_all(prefix):
        for shard, exported in enumerate(samples):
            path, clone = os.path.join(c.dir, exported.name), name_in(c, 1 - shard, prefix)
            copy.copy(exported).step(node)
            run(HOLDFAST, "tenant", "import", exported.name, path, "--yes", *at(node))
            exported.check(node)
            run(HOLDFAST, "tenant", "import", clone, path, "--yes", *at(node))
            with contextlib.closing(node.conn()) as conn:
                conn.call("HF.TENANT", "USE", clone)
                notes = [exported.note(n) for n in range(exported.steps)]
                assert conn.call("LRANGE", "steps", 0, -1) == notes
                assert rows(conn, "SELECT note FROM steps ORDER BY n") == [[note] for note in notes]

    with old_machines(1) as c:
        node = c.nodes[0]
        samples = [Sample(node, name_in(c, shard)) for shard in (0, 1)]
        for sample in samples:
            run(old_tool(), "tenant", "export", sample.name, "--out", os.path.join(c.dir, sample.name), *at(node))
        upgrade(c)
        wait_held(c)
        import_all("held")
        finalize(c.nodes)
        import_all("finalized")
        for sample in samples:
            sample.check_writable(node)


def test_the_extension_of_the_old_release_keeps_working():
    """One process uses a named database in shard 0 and a tenant in shard 1, with old and with new connections."""
    def work(stage, n):
        for (path, conn, prefix), kept in zip(targets, connections):
            fresh, table = program.connect(path), f"{stage}_rows"
            kept.script(f"""BEGIN IMMEDIATE; CREATE TABLE {table}(id INTEGER PRIMARY KEY, name TEXT, data);
                CREATE UNIQUE INDEX {table}_name ON {table}(lower(name));
                INSERT INTO {table} VALUES (1, 'Ada', randomblob(2000000));
                INSERT INTO hf_commands(words) VALUES (json_array('INCR', '{{{name}}}')); COMMIT;
                BEGIN; DELETE FROM {table}; ROLLBACK""")
            assert conn.call("GET", f"{{{name}}}") == b"%d" % n
            conn.call("SQL.EXEC", *prefix, f"INSERT INTO {table} SELECT 2, 'Bob', length(data) FROM {table}")
            assert fresh.value(f"SELECT data FROM {table} WHERE lower(name) = 'bob'") == 2000000
            assert "UNIQUE" in str(fresh.error(f"INSERT INTO {table}(name) VALUES ('ADA')"))
            assert kept.value("SELECT count(*) FROM old_rows") == 2 and kept.value("PRAGMA integrity_check") == "ok"
            assert rows(conn, *prefix, "PRAGMA integrity_check") == [[b"ok"]]

    def connect():
        return [(uri(name), node.conn(), ["DATABASE", name]),
                (uri(user=tenant, password=password_of(tenant)), login(node, tenant), [])]

    with old_machines(1) as c, Program(c, LD_PRELOAD=old_library()) as program:
        node, name, tenant = c.nodes[0], c.key_in(0), name_in(c, 1)
        node.call("SQL.DATABASE", "CREATE", name)
        create(node, tenant)
        targets = connect()
        connections = [program.connect(path) for path, _, _ in targets]
        work("old", 1)
        upgrade(c)
        wait_held(c)
        targets = connect()
        work("held", 2)
        finalize(c.nodes)
        work("finalized", 3)


def test_a_cluster_without_tenants_has_the_same_rows():
    def rows_of(binary):
        c = Sharded(1, voters=1, room=1)
        c.binary = c.nodes[0].binary = binary
        with c:
            for words in [("SET", "flushed", 1), ("FLUSHALL",), ("SET", "a", 1, "EX", 9999), ("SADD", "b", 1),
                          ("HF.LOCK", "lock", 600000), ("HF.PRODUCE", "t", "VALUE", 1), ("ACL", "SETUSER", "user"),
                          ("HF.GROUP", "COMMIT", "g", "t", 0, 1), ("SQL.EXEC", "CREATE TABLE t(a)"),
                          ("SCRIPT", "LOAD", "return 1")]:
                c.call(*words)
            c.split()
            saved = os.path.join(c.dir, "backup")
            run(binary[:-1], "backup", "--out", saved, *at(c.nodes[0]))
            query = ("SELECT hex(key), type FROM main.keys; SELECT hex(name) FROM main.scripts; "
                     "SELECT name FROM main.sqlite_schema; SELECT name FROM main.settings")
            return {(shard, row) for shard in (0, 1)
                    for row in run(HOLDFAST, "sql", saved, "--shard", shard, query).splitlines()}

    added = rows_of(HOLDFASTD) - rows_of(old_server())
    assert {row for _, row in added} <= {"apply.default-bytes", "passwords.replicated", "deletions"}, added


if __name__ == "__main__":
    run_tests([test for name, test in list(globals().items()) if name.startswith("test_")])
