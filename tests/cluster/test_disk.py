#!/usr/bin/env python3
"""Disks that fill up, fail and hang, under real processes: nothing acknowledged is lost, the node says what is wrong
and stops or heals, the cluster goes on meanwhile. And what the disk is used for: the journal stays within its bound, a
restart does not read the state.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_disk.py [part of a test's name ...]
HF_TEST_STATE_MIB=4096 makes the state of the restart test so large (default 64)."""
import contextlib
import glob
import os
import re
import shutil
import sqlite3
import subprocess
import threading
import time

from clusters import MIB, SHIM, ShimCluster
from harness import HOLDFASTD, PATIENCE, Cluster, Conn, Load, Skip, at, only_in_full, run_tests, tool, wait_for
from replies import error_if_any
from small_disks import fill, small_disk

STATE_MIB = int(os.environ.get("HF_TEST_STATE_MIB", "64"))
EXIT_FAILED = 70


def follower_of(c):
    leader = c.leader()
    return next(n for n in c.up() if n is not leader)


def stops_and_comes_back(c, load, node, rule, file, error):
    """The rule makes the node stop with a line that names the file and the error; the others go on; the call that
    failed is not tried again; after a restart the node is one of them."""
    said_before, calls_before = len(node.log_text()), len(node.calls())
    node.rules(rule)
    code = node.wait_exit()
    assert code == EXIT_FAILED, f"exit code {code}"
    said = node.log_text()[said_before:]
    lines = [line for line in said.splitlines() if "this node is stopping" in line]
    assert len(lines) == 1 and re.search(file, lines[0]) and error in lines[0], said[-2000:]
    calls = node.calls()[calls_before:]
    assert calls, "the rule met no call"
    assert not any(call.startswith("sync-again") for call in calls), f"a failed sync was tried again: {calls}"
    load.wait_acks(100)
    node.rules()
    node.start()
    wait_for("the node to be ready again", lambda: node.http("/readyz")[0] == 200)
    load.wait_acks(50)


def test_a_failing_journal_stops_the_node():
    with ShimCluster() as c:
        load = Load(c, writers=4).start()
        load.wait_acks(100)
        segment = r"/journal/[0-9a-f]{16}\.seg"
        stops_and_comes_back(c, load, c.leader(), "sync *.seg EIO once", segment, "input/output error")
        stops_and_comes_back(c, load, follower_of(c), "sync *.seg EIO once", segment, "input/output error")
        stops_and_comes_back(c, load, c.leader(), "write *.seg ENOSPC once", segment, "no space left")
        stops_and_comes_back(c, load, follower_of(c), "write *.seg half", segment, "no space left")
        load.stop().verify()
        c.same_digest()


def waits_for_room(c, load, node, rule):
    """The rule leaves no room for the node's database: the node says so and goes on, and writes the same changes when
    there is room."""
    said_before = len(node.log_text())
    node.rules(rule)
    load.wait_acks(50)
    wait_for("the node to say it", lambda: re.search(r"database cannot be written now.*/state-\d+\.db.*disk is full",
                                                     node.log_text()[said_before:]))
    load.wait_acks(50)
    applied = node.counter("applied_index")
    assert node.counter("state_durable_index") < applied
    node.rules()
    wait_for("the changes to be written", lambda: node.counter("state_durable_index") >= applied)
    assert node.alive()


def test_a_failing_database_stops_the_node_or_waits():
    with ShimCluster() as c:
        load = Load(c, writers=4).start()
        load.wait_acks(100)
        database = r"/state-\d+\.db"
        stops_and_comes_back(c, load, c.leader(), "sync *.db-wal EIO once", database, "input/output error")
        waits_for_room(c, load, follower_of(c), "write *.db-wal ENOSPC")
        waits_for_room(c, load, c.leader(), "write *.db-wal ENOSPC")
        stops_and_comes_back(c, load, c.leader(), "write *.db-wal EIO once", database, "input/output error")
        load.stop().verify()
        c.same_digest()


def test_tools_read_a_database_whose_first_opening_was_interrupted():
    """A node creates state-1.db, and rewrites it as state-2.db. SQLite switches each to WAL mode."""
    for call in ("sync */state-1.db", "sync */state-1.db-wal", "sync */state-2.db-journal", "write */state-2.db",
                 "sync */state-2.db"):
        c = ShimCluster(1)
        with contextlib.ExitStack() as stack:
            node = stack.push(c).nodes[0]
            node.rules(call + " hang")
            wait_for(call, node.start().calls)
            node.kill()
            code, out, err = tool("inspect", "--json", "--dir", node.dir)
            assert code == 0 and ('"keys":0' in out) == ("state-2" in call), (call, out, err)
            if "state-2" in call:
                code, out, err = tool("sql", f"{node.dir}/state-2.db", "SELECT 6 * 7")
                assert code == 0 and "42" in out, (call, out, err)
            node.rules()
            node.start().wait_ready()


def test_inspect_reports_a_database_that_has_lost_its_tables():
    with Cluster(1) as c:
        node = c.nodes[0]
        wait_for("the second database", node.is_past_first_rewrite)
        assert node.stop() == 0
        with contextlib.closing(sqlite3.connect(f"{c.dir}/blank.db")) as db:
            db.execute("PRAGMA journal_mode = WAL")
        path = node.state_file()
        for name in glob.glob(path + "*"):
            os.unlink(name)
        os.rename(f"{c.dir}/blank.db", path)
        code, _, err = tool("inspect", "--dir", node.dir)
        assert code == 1 and "not a Holdfast database" in err, (code, err)


def test_a_failing_vote_file_stops_the_node():
    with ShimCluster() as c:
        load = Load(c, writers=4).start()
        load.wait_acks(100)
        for rule, error in (("sync */vote EIO once", "input/output error"),
                            ("write */vote ENOSPC once", "no space left")):
            leader = c.leader()
            node = follower_of(c)
            node.rules(rule)
            leader.kill()  # somebody must be voted for
            assert node.wait_exit() == EXIT_FAILED
            assert re.search(rf"node is stopping.*/journal/vote.*{error}", node.log_text()), node.log_text()[-2000:]
            assert not any(call.startswith("sync-again") for call in node.calls())
            node.rules()
            node.start()
            load.wait_acks(50)
            leader.start().wait_ready()  # who still starts meets the next rule there
            load.wait_acks(50)
        load.stop().verify()
        c.same_digest()


def test_a_file_system_without_fallocate():
    """What needs its space beforehand, the journal and the reserve, is written in full there."""
    def is_whole(path):
        return os.path.exists(path) and os.stat(path).st_blocks * 512 >= os.path.getsize(path) > 0

    c = ShimCluster(1, ["--journal-segment-bytes", "1mb"])
    node = c.node(1)
    node.rules("grow * EOPNOTSUPP")
    with c:
        load = Load(c, writers=2).start()
        load.wait_acks(100)
        wait_for("the reserve", lambda: is_whole(os.path.join(node.dir, "ballast")))
        segments = [os.path.join(node.dir, "journal", f) for f in os.listdir(os.path.join(node.dir, "journal"))
                    if f.endswith(".seg")]
        assert segments and all(map(is_whole, segments))
        assert any(re.match(r"grow .*/journal/spare\.tmp EOPNOTSUPP", call) for call in node.calls()), node.calls()
        node.kill()
        node.start()
        load.wait_acks(50)
        load.stop().verify()


def test_a_backup_gets_its_name_without_hard_links():
    with Cluster(1) as c:
        control, path = os.path.join(c.dir, "rules"), os.path.join(c.dir, "b")
        env = {"LD_PRELOAD": SHIM, "HF_SHIM_CONTROL": control,
               "ASAN_OPTIONS": os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"}

        def backup(rule):
            with open(control, "w", encoding="utf-8") as f:
                f.write(f"name {path} {rule}\n")
            return tool("backup", *at(c.leader()), "--out", path, env=env)
        # Somebody else makes a file of that name meanwhile: the copy is complete, and stays.
        code, out, err = backup("EEXIST")
        assert code == 1 and f"it remains at {path}.part" in err and not os.path.exists(path), (code, out, err)
        assert tool("backup", "verify", path + ".part")[0] == 0
        code, out, err = backup("EOPNOTSUPP")
        assert code == 0 and f"renamed it to {path}.part.old" in err, (code, out, err)
        assert not os.path.exists(path + ".part")
        for name in path, path + ".part.old":
            assert tool("backup", "verify", name)[0] == 0
        assert backup("EOPNOTSUPP")[0] == 1, "there is one"


def test_a_backup_goes_to_the_disk_while_it_grows():
    with ShimCluster(1) as c:
        node, path, ended = c.leader(), os.path.join(c.dir, "b"), []
        env = {"LD_PRELOAD": SHIM, "HF_SHIM_CONTROL": node.control, "HF_SHIM_LOG": node.shim_log,
               "ASAN_OPTIONS": os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"}
        for i in range(8):
            node.call("SET", f"k{i}", os.urandom(MIB))
        node.rules(f"sync {path}.part hang")
        backup = threading.Thread(target=lambda: ended.extend(tool("backup", *at(node), "--out", path, env=env)))
        backup.start()
        wait_for("its first sync", node.calls)
        size = os.path.getsize(path + ".part")
        node.rules(f"sync {path}.part EIO once")
        backup.join()
        assert size < 2 * MIB, size
        assert ended[0] == 1 and "cannot sync" in ended[2], ended
        assert not os.path.exists(path) and not os.path.exists(path + ".part")


def test_a_hung_disk_is_announced_and_costs_no_service():
    with ShimCluster() as c:
        load = Load(c, writers=4).start()
        load.wait_acks(100)
        # A leader steps aside, though its process lives; when the disk goes on in time so does the node.
        old = c.leader()
        others = [n for n in c.nodes if n is not old]
        old.rules("sync *.seg hang")
        c.leader(among=others)
        load.wait_acks(100)
        wait_for("the announcement", lambda: "a disk write is stalled" in old.log_text())
        old.rules()
        wait_for("the node to be ready again", lambda: old.alive() and old.http("/readyz")[0] == 200)
        load.wait_acks(50)
        # The database as well as the journal.
        node = follower_of(c)
        said_before = len(node.log_text())
        node.rules("sync *-wal hang")
        # After a slow commit of the database, the next one may be a minute away.
        wait_for("the announcement", lambda: "a disk write is stalled" in node.log_text()[said_before:], 60 + PATIENCE)
        node.rules()
        wait_for("the node to be ready again", lambda: node.alive() and node.http("/readyz")[0] == 200)
        load.wait_acks(50)
        # A vote that is never written holds its node; one that hangs for good ends.
        leader = c.leader()
        node = follower_of(c)
        said_before = len(node.log_text())
        node.rules("sync */vote hang")
        leader.kill()
        wait_for("a vote on its way", lambda: any("vote" in call for call in node.calls()))
        leader.start()
        load.wait_acks(50)  # the other two
        assert node.wait_exit(60) == EXIT_FAILED
        said = node.log_text()[said_before:]
        assert "a disk write is stalled" in said and re.search("is stopping.*has not finished a write", said), said
        node.rules()
        node.start()
        wait_for("the node to be ready again", lambda: node.http("/readyz")[0] == 200)
        load.stop().verify()
        c.same_digest()


def test_small_files_that_hang_cost_no_leadership():
    with ShimCluster() as c:
        leader = c.leader()
        term = leader.info()["raft_term"]
        leader.rules("sync */settings* hang", "sync */identity* hang")
        conn = leader.conn()
        conn.send("CONFIG", "SET", "timeout", "7", "loglevel", "debug")
        end = time.monotonic() + 2  # three election timeouts
        while time.monotonic() < end:
            assert leader.call("SET", "k", "v") == "OK"
        assert leader.call("CONFIG", "GET", "timeout")[1] == b"0", "it is not kept yet"
        leader.rules()
        assert conn.read() == "OK"
        assert leader.call("CONFIG", "GET", "timeout")[1] == b"7"
        # A node that was removed stops when it has that in writing. Killed before, it hears of it again.
        node = follower_of(c)
        node.rules("sync */identity* hang")
        assert leader.call("HF.MEMBER", "REMOVE", str(node.number)).startswith("OK")
        wait_for("the node to hear of it", lambda: " removed " in node.log_text())
        assert leader.call("SET", "k", "w") == "OK" and node.alive()
        node.kill()
        node.rules()
        node.start()
        assert node.wait_exit() == 0
        assert "which was removed from its cluster" in node.run()[1]
        assert leader.info()["raft_term"] == term, "the leader changed"


def test_an_empty_replica_is_small_and_its_reserves_grow():
    def size(node, *path):
        return os.path.getsize(os.path.join(node.dir, *path))

    c = ShimCluster(2)
    for node in c.nodes:
        node.rules(f"free * {10000 * MIB}")
    with c:
        for node in c.nodes:
            wait_for("the reserve", lambda node=node: node.counter("disk_reserve_bytes") == 16 * MIB)
            assert sum(size(node, folder, name) for folder, _, names in os.walk(node.dir) for name in names) < 30e6
        tight, roomy = c.nodes
        tight.rules(f"free * {1000 * MIB}")
        wait_for("the whole reserve on a small disk", lambda: size(tight, "ballast") == 64 * MIB)
        assert size(roomy, "ballast") == 16 * MIB
        for i in range(30):
            roomy.call("SET", f"k{i}", "v" * 100000)
        wait_for("the whole reserves", lambda: size(roomy, "ballast") == 64 * MIB and
                 size(roomy, "journal", "ballast") == 16 * MIB)


def test_space_runs_out_and_comes_back():
    """Warning, low, critical and back, with the numbers made up: the levels and what each allows."""
    with ShimCluster(extra=["--min-free-disk", "64mb"]) as c:
        load = Load(c, writers=2).start()
        load.wait_acks(50)
        leader, node = c.leader(), follower_of(c)
        other = next(n for n in c.nodes if n not in (leader, node))
        leader.call("HF.MEMBER", "DEMOTE", str(other.number))  # so that the majority needs the node
        ballast = os.path.join(node.dir, "ballast")
        wait_for("the reserve", lambda: os.path.exists(ballast) and os.path.getsize(ballast) == 16 * MIB and
                 node.counter("disk_reserve_bytes") == 16 * MIB)
        for i in range(20):
            leader.call("SET", f"doomed{i}", "x")

        node.rules(f"free * {120 * MIB}")
        wait_for("the warning", lambda: node.counter("disk_space_level") == 1)
        node.wait_log("disk space is getting low")
        code, text = node.http("/readyz")
        assert code == 200 and text.startswith("ready; disk space is getting low"), text
        assert "disk space is getting low" in node.http("/status")[1]
        assert other.call("SET", "allowed", "1") == "OK"

        node.rules(f"free * {60 * MIB}")
        for n in c.nodes:
            wait_for("a refusal",
                     lambda: error_if_any(n.call, "SET", "k", "v").startswith(
                         f"NOSPACE the disk of node {node.number}"))
        assert node.counter("disk_space_level") == 2
        code, text = node.http("/readyz")
        assert code == 503 and "disk space is low" in text, text
        for i, n in enumerate(c.nodes):  # what does not grow the state goes on
            assert n.call("GET", "allowed") == b"1"
            assert n.call("DEL", f"doomed{i}") == 1
            assert n.call("UNLINK", f"doomed{i + 3}") == 1
            assert n.call("EXPIRE", f"doomed{i + 6}", 1000) == 1
            assert n.call("PERSIST", f"doomed{i + 6}") == 1
            assert n.call("GETDEL", f"doomed{i + 9}") == b"x"
        # So do changes of the members.
        wait_for("a third voter", lambda: error_if_any(leader.call, "HF.MEMBER", "PROMOTE", str(other.number)) == "")
        wait_for("the node to stop following", lambda: node.counter("disk_stopped_following") == 1)
        assert "disk space" in error_if_any(leader.call, "HF.MEMBER", "DEMOTE", str(other.number))
        assert os.path.exists(ballast)

        node.rules(f"free * {15 * MIB}")
        wait_for("the reserve to be given up",
                 lambda: not os.path.exists(ballast) and node.counter("disk_space_level") == 3)
        assert node.counter("disk_reserve_bytes") == 0

        node.rules(f"free * {67 * MIB}")  # more than the threshold, but not enough more
        wait_for("the level", lambda: node.counter("disk_space_level") == 2)
        assert node.counter("disk_stopped_following") == 1
        node.rules(f"free * {80 * MIB}")
        node.wait_ready()
        acks = load.count
        wait_for("service without a restart", lambda: other.call("SET", "k", "v") == "OK" and load.count > acks + 20)
        assert not os.path.exists(ballast), "the reserve was made again although it would bring the disk to the mark"
        node.rules()
        wait_for("the reserve again", lambda: os.path.exists(ballast) and node.counter("disk_space_level") == 0)
        leader.call("CONFIG", "SET", "min-free-disk", "0")  # whoever needs the last byte gets it
        wait_for("the reserve to go", lambda: not os.path.exists(ballast))
        load.stop().verify()
        c.same_digest()


def test_a_disk_that_is_really_full():
    c = Cluster(3, extra=["--min-free-disk", "48mb", "--journal-segment-bytes", "1mb"])
    node = c.nodes[1]
    why = small_disk(node.dir, 256)
    if why:
        print(f"     skipped: {why}", flush=True)
        shutil.rmtree(c.dir)
        return
    stopping = threading.Event()

    def has_noticed():
        if not node.alive() or node.counter("disk_stopped_following") == 1:
            return True
        fill(node.dir)  # A node that has just caught up may release enough of its own files to continue.
        return False

    def restart():
        assert node.proc.returncode == EXIT_FAILED, node.proc.returncode
        assert re.search("this node is stopping.*no space left", node.log_text()), node.log_text()[-2000:]
        node.start()

    def is_ready_or_dead():
        return not node.alive() or node.http("/readyz")[0] == 200

    try:
        with c:
            load = Load(c, writers=4).start()
            load.wait_acks(100)
            ballast = os.path.join(node.dir, "ballast")
            wait_for("the reserve", lambda: os.path.exists(ballast))
            heavy = threading.Thread(target=write_much, args=(c, stopping), daemon=True)
            heavy.start()

            # Little by little: the node stops following before it hurts, and keeps running.
            filler = fill(node.dir, leave=30 * MIB)
            wait_for("the node to notice", lambda: node.counter("disk_stopped_following") == 1)
            os.unlink(filler)
            acks = load.count
            wait_for("service again", lambda: load.count > acks + 50)
            assert node.alive()

            # All of it at once, faster than anybody can look, on a follower and with writes under way.
            for leads in (False, True):
                if leads:
                    wait_for("the small disk to lead", lambda: make_leader(c, node))
                filler = fill(node.dir)
                wait_for("the node to notice", has_noticed)
                os.sync()
                died = not node.alive()
                if died:
                    acks = load.count
                    wait_for("service without the node", lambda: load.count > acks + 50)
                    # With the disk as full as it is: the reserve was given up for just this.
                    restart()
                    wait_for("a start on the full disk or a clear end",
                             lambda: not node.alive() or node.http("/readyz")[0] in (200, 503))
                print(f"     filled at once: {'stopped' if died else 'went on'}, "
                      f"{'and runs' if node.alive() else 'and did not start again'} on the full disk", flush=True)
                os.unlink(filler)
                # A write that was in flight may have failed just before, and then the node is about to exit.
                wait_for("the node to be ready, or to exit", is_ready_or_dead)
                if not node.alive():
                    restart()
                wait_for("the node to be ready", lambda: node.http("/readyz")[0] == 200)
                acks = load.count
                wait_for("service", lambda: load.count > acks + 50)
            stopping.set()
            heavy.join()
            load.stop().verify()
            c.same_digest()
    finally:
        stopping.set()
        subprocess.run(["umount", "-l", node.dir], check=False)
        shutil.rmtree(c.dir, ignore_errors=True)


@contextlib.contextmanager
def node_on_small_disk(mib, *settings):
    c = Cluster(1, extra=["--min-free-disk", "40mb", "--journal-segment-bytes", "1mb", "--journal-retain-bytes", "1mb",
                          "--snapshot-journal-bytes", "4mb", *settings])
    node = c.nodes[0]
    if why := small_disk(node.dir, mib):
        shutil.rmtree(c.dir)
        raise Skip(why)
    try:
        with c:
            yield node
    finally:
        subprocess.run(["umount", "-l", node.dir], check=False)
        shutil.rmtree(c.dir, ignore_errors=True)


def commit_all(node):
    node.call("CONFIG", "SET", "commit-interval", 100)
    wait_for("the commit", lambda: node.counter("store_dirty_bytes") == 0 or "cannot be written" in node.log_text())
    assert "cannot be written" not in node.log_text()


def test_accepted_values_fit_into_the_database():
    """The journal alone could take three times as many as the WAL then has room for."""
    with node_on_small_disk(200, "--commit-interval", "60000", "--journal-max-bytes", "1gb") as node:
        value = os.urandom(MIB)
        assert next(filter(None, (error_if_any(node.call, "SET", i, value) for i in range(200)))).startswith("NOSPACE")
        commit_all(node)


def delete_scattered_keys(is_replayed):
    """Each deletion takes a few bytes in the journal, and a page in the WAL."""
    with node_on_small_disk(400, "--journal-max-bytes", "32mb") as node:
        for first in range(0, 80000, 1000):
            node.call("MSET", *(word for i in range(first, first + 1000) for word in (i, "v" * 700)))
        assert tool("compact", *at(node))[0] == 0  # it also empties the WAL
        node.call("CONFIG", "SET", "commit-interval", 60000)
        if not is_replayed:
            fill(node.dir, leave=20 * MIB)
            wait_for("the next sample", lambda: node.counter("disk_free_bytes") < 100 * MIB)
        for first in range(0, 20000, 500):
            assert node.call("DEL", *range(first, first + 500)) == 500
        if is_replayed:
            node.kill()
            fill(node.dir, leave=20 * MIB)
            node.start()
        wait_for("the deletions", lambda: node.call("DBSIZE") == 60000)
        commit_all(node)


def test_scattered_deletions_fit_into_the_wal():
    delete_scattered_keys(is_replayed=False)


def test_replayed_deletions_fit_into_the_wal():
    delete_scattered_keys(is_replayed=True)


def test_deleting_makes_room_on_a_full_disk():
    """Filled by the state itself: all that clients can do then is delete, and that brings service back."""
    only_in_full()
    value = os.urandom(400000)

    def is_refused(key):
        text = error_if_any(node.call, "SET", key, value)
        assert text == "" or text.startswith("NOSPACE"), text
        return text != ""

    def is_full(key):
        """Changes on their way into the database take space twice, so a refusal counts once none is left."""
        while is_refused(key):
            assert "cannot be written" not in node.log_text()
            if node.counter("store_dirty_bytes") == 0:
                until = time.monotonic() + 2  # the disk is looked at ten times a second
                while is_refused(key):
                    if time.monotonic() > until:
                        return True
                    time.sleep(0.05)
                return False
            time.sleep(0.05)
        return False

    def fill_up():
        for i in range(10000):
            if is_full(f"k{i}"):
                return i
        raise AssertionError("never full")

    with node_on_small_disk(200, "--journal-max-bytes", "16mb") as node:
        n = fill_up()
        for i in range(n):
            assert node.call("DEL", f"k{i}") == 1
        wait_for("service again", lambda: error_if_any(node.call, "SET", "again", "1") == "")
        wait_for("the space of the values", lambda: node.counter("store_reusable_bytes") > n * len(value) * 0.9)
        again = fill_up()
        assert again > n // 2, f"{n} values the first time, then {again}"
        assert node.alive() and node.call("GET", "again") == b"1"
        assert node.counter("store_reusable_bytes") < n * 100000  # taken again


def test_vacuum_needs_less_room_than_it_releases():
    with node_on_small_disk(300, "--journal-max-bytes", "16mb") as node:
        node.call("SQL.EXEC", "CREATE TABLE gone(v)")
        for _ in range(20):
            node.call("SQL.EXEC", "INSERT INTO gone VALUES (zeroblob(3000000))")
        node.call("SQL.EXEC", "CREATE TABLE kept AS SELECT 1")
        assert tool("compact", *at(node))[0] == 0  # it also empties the WAL
        node.call("CONFIG", "SET", "commit-interval", 60000)
        fill(node.dir, leave=30 * MIB)
        wait_for("a refusal", lambda: error_if_any(node.call, "SET", "k", "v").startswith("NOSPACE"))
        node.call("SQL.EXEC", "DROP TABLE gone")
        node.call("SQL.EXEC", "VACUUM")
        assert tool("compact", *at(node))[0] == 0
        assert os.path.getsize(node.state_file()) < MIB and "cannot be written" not in node.log_text()
        wait_for("service again", lambda: error_if_any(node.call, "SQL.EXEC", "INSERT INTO kept VALUES (2)") == "")


def write_much(c, stopping):
    """Megabytes a second, so that a full disk is felt at once; over the same few keys, so that they fit."""
    conn, i = None, 0
    while not stopping.is_set():
        try:
            conn = conn or Conn(c.nodes[0].port)
            for _ in range(8):
                i += 1
                conn.send("SET", f"much:{i % 100}", b"x" * 100000)
            for _ in range(8):
                conn.read()
        except (OSError, ConnectionError, ValueError):
            conn = None
            stopping.wait(0.05)


def make_leader(c, node):
    if (leader := c.leader()) is not node:
        leader.call("HF.TRANSFER", node.name)
    return c.leader() is node


def directory_bytes(path):
    total = 0
    for name in os.listdir(path):
        try:
            total += os.stat(os.path.join(path, name)).st_blocks * 512
        except FileNotFoundError:
            pass
    return total


def test_the_journal_stays_within_its_bound():
    """Several times the bound goes through while one member is down for good, in small and in large entries."""
    only_in_full()
    segment, kept = 256 << 10, 2 * MIB
    with Cluster(3, extra=["--journal-segment-bytes", str(segment), "--journal-max-bytes", str(kept),
                           "--journal-retain-bytes", str(segment), "--snapshot-journal-bytes", str(segment),
                           "--journal-tail-bytes", str(segment)]) as c:
        follower_of(c).kill()
        up = c.up()
        bound = max(int(n.info("store")["journal_bytes_max"]) for n in up)
        tail_bound = segment + 4 * MIB  # and what is on its way to the disk
        most = {n: 0 for n in up}
        most_tail = most_told = 0
        stopping = threading.Event()
        problems = []

        def watch():
            nonlocal most_tail, most_told
            while not stopping.is_set():
                try:
                    for n in up:
                        most[n] = max(most[n], directory_bytes(os.path.join(n.dir, "journal")))
                        info = n.info("store")
                        most_told = max(most_told, int(info["journal_bytes"]))
                        most_tail = max(most_tail, int(info["journal_tail_bytes"]))
                except Exception as e:  # noqa: BLE001 - told at the end
                    problems.append(e)
                stopping.wait(0.05)
        watcher = threading.Thread(target=watch, daemon=True)
        watcher.start()
        try:
            conn = c.leader().conn()
            written = 0
            for size, pipeline, rounds in ((64, 1, 2000), (1000, 16, 600), (20000, 8, 60),
                                           (300000, 1, 30), (64, 100, 100)):
                for i in range(rounds):
                    for k in range(pipeline):
                        conn.send("SET", f"k{(i * pipeline + k) % 500}", b"x" * size)
                    for k in range(pipeline):
                        assert conn.read() == "OK"
                    written += size * pipeline
            assert written > 3 * bound, (written, bound)
        finally:
            stopping.set()
            watcher.join()
        # An entry larger than all of it passes through as well, and with what comes after it its space is back.
        assert conn.call("SET", "huge", b"x" * (2 * bound)) == "OK"

        def is_back():
            assert conn.call("SET", "k", b"x" * 20000) == "OK"
            return all(directory_bytes(os.path.join(n.dir, "journal")) <= bound for n in up)
        wait_for("the space of the huge entry", is_back)
        conn.close()
        assert not problems, problems[0]
        print(f"     {written // MIB} MiB written; bound {bound / MIB:.1f} MiB, on disk at most "
              f"{max(most.values()) / MIB:.1f}, told {most_told / MIB:.1f}, tail in memory {most_tail / MIB:.1f}",
              flush=True)
        assert max(most.values()) <= bound, (most.values(), bound)
        assert most_told <= bound
        assert most_tail <= tail_bound, (most_tail, tail_bound)


def test_a_state_that_the_page_cache_has_lost_gives_the_same_answers():
    """Keys are read ahead then, and those are passed over whose pages are still on their way."""
    keys, step = 20000, 200

    def value(i):
        return b"%d" % i * 100 if i % 4 else None

    with Cluster(1) as c:
        node = c.leader()
        for start in range(0, keys, step):
            node.call("MSET", *[word for i in range(start, start + step) if value(i) for word in (f"k{i}", value(i))])
        node.stop()
        node.start("--state-memory", "1mb", "--store-page-cache-bytes", "256kb")
        conn = c.leader().conn()
        with open(node.state_file(), "rb") as state:
            for start in range(0, keys, step):
                batch = range(start, start + step)
                os.posix_fadvise(state.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
                if start // step % 2:
                    assert conn.call("MGET", *[f"k{i}" for i in batch]) == [value(i) for i in batch]
                for i in batch:
                    conn.send("SET", f"k{i}", "new", "GET")
                assert [conn.read() for _ in batch] == [value(i) for i in batch]
        assert conn.call("DBSIZE") == keys
        conn.close()


def test_a_restart_does_not_read_the_state():
    """The time until a node serves again depends on the log since its last commit, not on what it keeps."""
    value = 16384
    count = STATE_MIB * MIB // value
    with Cluster(3) as c:
        noise = os.urandom(2 * value)
        conn = c.leader().conn(timeout=120)
        for start in range(0, count, 32):
            batch = range(start, min(start + 32, count))
            for i in batch:
                at = i * 7919 % value
                conn.send("SET", f"big:{i}", noise[at:at + value])
            for _ in batch:
                assert conn.read() == "OK"
        conn.close()

        def restart(node, end):
            end()
            began = time.monotonic()
            node.start()
            wait_for("an answer", lambda: node.call("GET", "big:1") is not None, 120)
            return time.monotonic() - began
        clean = restart(*(lambda n: (n, n.stop))(follower_of(c)))
        load = Load(c, writers=4).start()
        load.wait_acks(300)
        killed = restart(*(lambda n: (n, n.kill))(follower_of(c)))
        leader = restart(*(lambda n: (n, n.kill))(c.leader()))
        print(f"     {STATE_MIB} MiB of state: serves {clean:.2f} s after a clean stop, {killed:.2f} s after "
              f"kill -9 under load, {leader:.2f} s when it led", flush=True)
        if "asan" not in HOLDFASTD and STATE_MIB >= 1024:  # for numbers that mean something
            assert clean < 2 and killed < 10 and leader < 10
        load.stop().verify()
        c.same_digest()


def redo_files(node):
    return [name for name in os.listdir(node.dir) if "-redo-" in name]


def test_a_start_takes_many_changes_from_redo_files():
    """All nodes are killed with keys that are not committed to their databases. One finds its redo file damaged."""
    keys, step = 0, 1000

    def are_ahead(node):
        return node.counter("state_redo_index") > node.counter("state_durable_index")

    with Cluster(3, extra=("--commit-interval", "60000")) as c:
        conn = c.leader().conn(timeout=120)
        while keys < 130000 or not all(map(are_ahead, c.nodes)):
            assert keys < 1000000, "no redo files"
            conn.call("MSET", *(word for i in range(keys, keys + step) for word in (f"k{i}", i)))
            keys += step
        conn.close()
        for node in c.nodes:
            node.kill()
        whole, damaged, _ = c.nodes
        for name in redo_files(damaged):
            with open(os.path.join(damaged.dir, name), "r+b") as f:
                f.write(bytes(100))
        for node in c.nodes:
            node.start()
        for node in (whole, damaged):
            wait_for("all keys", lambda n=node: n.call("DBSIZE") == keys, 4 * PATIENCE)
            assert node.call("GET", "k4711") == b"4711"
        c.same_digest()
        assert "changes restored" in whole.log_text() and "changes restored" not in damaged.log_text()
        assert whole.counter("apply_entries_total") < damaged.counter("apply_entries_total")
        # A backup asks for a commit.
        assert tool("backup", *at(whole), "--node", f"127.0.0.1:{whole.port}", "--out", f"{c.dir}/backup")[0] == 0
        wait_for("the files to go", lambda: not redo_files(whole))


if __name__ == "__main__":
    run_tests([f for name, f in list(globals().items()) if name.startswith("test_")])
