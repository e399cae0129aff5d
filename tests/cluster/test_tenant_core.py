#!/usr/bin/env python3
"""Creating, listing, restoring and dropping tenants, and their keys and scripts, with one shard and with several."""
import shutil

from clusters import Audited, ShimCluster
from harness import Cluster, Conn, at, need_crash_points, only_in_full, run_tests, wait_for
from node_files import files_with
from replies import checked_pipeline, error_of, outcome, pipeline
from shards import Sharded, slot_of
from tenants import create, info, listing, login, name_in, name_with_slot, password_of, staged, switch
from tool_runs import succeed

FILL = "for i = 1, ARGV[1] do redis.call('SET', ARGV[2] .. i, ARGV[2]) end"
UPPER_SLOTS = range(8192, 16384)


def scan(conn):
    cursor, keys = 0, set()
    while cursor != b"0":
        cursor, page = conn.call("SCAN", cursor, "COUNT", 2)
        keys.update(page)
    return keys


def check_unsharded(conn, own):
    """Uses fixed names in many slots, and leaves `own` in the key a."""
    own = own.encode()
    assert conn.call("DBSIZE") == 0 and conn.call("FUNCTION", "LIST") == []
    checked_pipeline(conn, [("SET", "old", 1), ("FLUSHALL",), ("MSET", "a", own, "b", 1, "w1", 9, "w2", 3),
                            ("RPUSH", "ids", 1, 2), ("MOVE", "b", 1), ("SWAPDB", 1, 2)])
    assert scan(conn) == set(conn.call("KEYS", "*")) == {b"a", b"w1", b"w2", b"ids"}
    assert conn.call("SORT", "ids", "BY", "w*") == [b"2", b"1"]
    assert conn.call("BLPOP", "none", "ids", 0) == [b"ids", b"1"]
    assert pipeline(conn, ("WATCH", "a", "b"), ("MULTI",), ("MGET", "a", "w1"), ("SELECT", 2), ("INCR", "b"),
                    ("SELECT", 0), ("EXEC",))[-1] == [[own, b"9"], "OK", 2, "OK"]
    script = "return redis.call('MGET', 'a', 'w2')"
    sha = conn.call("EVAL", "return redis.sha1hex(ARGV[1])", 0, script)
    assert error_of(conn, "EVALSHA", sha, 0).startswith("NOSCRIPT")
    assert conn.call("SCRIPT", "LOAD", script) == sha
    assert conn.call("EVALSHA", sha, 1, "b") == conn.call("EVALSHA_RO", sha, 0) == [own, b"3"]
    conn.call("FUNCTION", "LOAD", b"#!lua name=lib\nredis.register_function('f', function() return '%s' end)" % own)
    assert conn.call("FCALL", "f", 0) == own


def test_keys_and_scripts_are_private_and_survive_a_failover():
    with Cluster(3) as c:
        leader = c.settle()
        follower = c.followers()[0]
        leader.call("CONFIG", "SET", "shard-rules", "spread")
        for name, node in ("one", leader), ("two", follower):
            create(node, name)
            check_unsharded(login(node, name), name)
        assert leader.call("DBSIZE") == 0 and leader.call("FUNCTION", "LIST") == []
        assert not [field for field, n in leader.info("shards").items() if field.startswith("cross_slot") and n != "0"]
        checked_pipeline(leader.conn(), [("FLUSHALL",), ("FUNCTION", "FLUSH"), ("SCRIPT", "FLUSH")])
        c.same_digest()
        leader.kill()
        c.leader()
        for name in "one", "two":
            assert pipeline(login(follower, name), ("GET", "a"), ("FCALL", "f", 0)) == [name.encode()] * 2


def test_a_long_read_stays_in_its_realm_and_scripts_have_less_room():
    with Cluster(1) as c:
        node = c.settle()
        create(node, "acme")
        conn = login(node, "acme")
        conn.call("SET", "k", "own")
        conn.send("EVAL_RO", "for i = 1, 30000 do assert(redis.call('GET', 'k') == 'own') end return 1", 0)
        root = node.conn()
        assert [root.call("INCR", "k") for _ in range(20)][-1] == 20 and conn.read() == 1
        conn.call("SADD", "set", *range(20000))
        assert len(conn.call("SORT_RO", "set")) == 20000 and root.call("GET", "k") == b"20"

        loop = "for i = 1, 120e6 do end return 1"
        assert "100000000 steps that a tenant may use" in error_of(conn, "EVAL_RO", loop, 0)
        assert root.call("EVAL_RO", loop, 0) == 1
        large = ("EVAL", "local s, t = string.rep('x', 2^20), {} for i = 1, 70 do t[i] = s .. i end return 1", 0)
        assert "memory" in error_of(conn, *large) and root.call(*large) == 1

        root.call("CONFIG", "SET", "maxmemory", "1mb")
        root.call("SET", "large", "x" * (2 << 20))
        wait_for("the root to be full", lambda: outcome(root, "SET", "k", "v").startswith("OOM"))
        assert conn.call("SET", "more", "v") == "OK"


def test_a_read_only_function_of_one_tenant_does_not_affect_another():
    with Cluster(1) as c:
        node = c.settle()
        conns = []
        for name, flags in ("reader", "'no-writes'"), ("writer", ""):
            create(node, name)
            conns.append(login(node, name))
            conns[-1].call("FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function{function_name='f', "
                           f"callback=function() return 1 end, flags={{{flags}}}}}")
        node.call("FUNCTION", "RESTORE", conns[0].call("FUNCTION", "DUMP"))
        assert "already exists" in error_of(conns[1], "FUNCTION", "RESTORE", conns[1].call("FUNCTION", "DUMP"))
        node.call("CLIENT", "PAUSE", 600000, "WRITE")
        assert conns[0].call("FCALL", "f", 0) == node.call("FCALL", "f", 0) == 1
        node.call("CLIENT", "UNPAUSE")


def test_the_lookups_for_a_script_do_not_depend_on_the_number_of_others():
    n = 2000
    library = "#!lua name={0}\nredis.register_function('{0}', function() return 1 end)"
    with Cluster(1) as c:
        node = c.settle()
        create(node, "one")
        conn = login(node, "one")
        checked_pipeline(conn, [("FUNCTION", "LOAD", library.format(f"Fn{i}")) for i in range(n)])
        dump = conn.call("FUNCTION", "DUMP")
        assert "already exists" in error_of(conn, "FUNCTION", "RESTORE", dump)
        for policy in "FLUSH", "REPLACE":
            conn.call("FUNCTION", "RESTORE", dump, policy)
        assert len(conn.call("FUNCTION", "LIST")) == n
        assert error_of(conn, "FUNCTION", "LOAD", library.format("fN1")) == "ERR Function fN1 already exists"
        checked_pipeline(conn, [("FCALL", f"FN{i}", 0) for i in range(n)])
        checked_pipeline(conn, [("EVAL", f"return {i}", 0) for i in range(n)])
        conn.call("FUNCTION", "DELETE", "Fn1")
        conn.call("FUNCTION", "LOAD", library.format("fN1"))
        conn.call("SCRIPT", "FLUSH")
        conn.call("FUNCTION", "FLUSH")
        assert error_of(conn, "FCALL", "Fn2", 0) == "ERR Function not found"
        assert 0 < node.counter("store_cache_hits_total") < 300 * n


def test_compact_erases_a_dropped_tenant_and_no_file_has_its_password():
    with Audited(1).with_kafka() as c:
        node = c.settle()
        node.call("CONFIG", "SET", "slowlog-log-slower-than", 0)
        monitor = node.conn()
        monitor.call("MONITOR")
        create(node, "gone")
        switch(node, "kept", *staged(node, "kept"))
        node.call("ECHO", "the end")
        for line in iter(monitor.read, None):
            assert password_of("") not in line
            if "the end" in line:
                break
        monitor.close()
        assert password_of("") not in repr(node.call("SLOWLOG", "GET", -1))
        wait_for("the audit log", lambda: "kept" in repr(c.lines(node)))
        assert not files_with(c.dir, password_of(""))

        checked_pipeline(login(node, "kept"), [("EVAL", FILL, 0, 500, "classified"), ("FLUSHDB",), ("SET", "k", "v")])
        checked_pipeline(login(node, "gone"), [("EVAL", FILL, 0, 10000, "classified"), ("HSET", "h", "classified", 1),
                                               ("SCRIPT", "LOAD", "return 'classified'")])
        assert files_with(node.dir, "classified")
        assert node.call("HF.TENANT", "DROP", "gone") == 1
        succeed("compact", *at(node))
        assert not files_with(node.dir, "classified")
        assert login(node, "kept").call("GET", "k") == b"v"
        writer = node.conn()
        checked_pipeline(writer, [("ACL", "SETUSER", "w", "on", "nopass", "~*", "+@read", "+@write"), ("AUTH", "w", 1)])
        assert all(error_of(writer, "HF.TENANT", word, "kept").startswith("NOPERM") for word in ("DROP", "INFO"))


def test_a_full_disk_refuses_new_tenants_and_deletes_old_ones():
    with ShimCluster(1, ["--min-free-disk", "64mb"]) as c:
        node = c.settle()
        create(node, "old")
        login(node, "old").call("EVAL", FILL, 0, 1000, "key")
        node.rules(f"free * {20 << 20}")
        wait_for("the shortage", lambda: outcome(node, "SET", "k", "v").startswith("NOSPACE"))
        for words in ("CREATE", "new", "password"), ("STAGE", "old"):
            assert error_of(node, "HF.TENANT", *words).startswith("NOSPACE")
        assert slot_of("old") in sizes(node) and node.call("HF.TENANT", "DROP", "old") == 1
        wait_for("the deletion", lambda: slot_of("old") not in sizes(node))
        assert listing(node) == []


def sizes(node):
    """The bytes of each slot that has any row in the node's shard."""
    cursor, found = "", {}
    while cursor != b"":
        cursor, pairs = node.call("HF.SHARD", "SIZES", cursor, "spread")
        for slot, n in zip(pairs[::2], pairs[1::2]):
            found[slot] = found.get(slot, 0) + n
    return found


def test_tenants_move_in_a_split_that_also_drops_and_restores_some():
    need_crash_points()
    with Sharded(1, voters=1, room=1) as c:
        first, child = c.nodes[0], c.add("a-1", ["--machine", "a"], start=False)
        moved, dropped, restored, late = (name_with_slot(UPPER_SLOTS, prefix) for prefix in "mdrl")
        near = name_with_slot(range(8192), "n")
        for name in moved, dropped, restored, near:
            create(first, name)
            login(first, name).call("SET", "k", f"data-of-{name}" * 100)
        assert sizes(first)[slot_of(moved)] > 1000
        old, (realm, importer) = info(first, restored)["realm"], staged(first, restored)
        receipt = pipeline(importer, ("SET", "k", "imported"), ("HF.TENANT", "COMPLETE"))[1]
        worker, writer = login(first, moved), login(first, moved)
        worker.send("BLPOP", "a", "b", 0)

        c.begin_split(nodes=[child.start(env={"HOLDFAST_CRASH_AT": "split-before-finish"})])
        child.wait_end()
        writer.send("RPUSH", "b", "job")
        first.call("HF.TENANT", "DROP", dropped)
        first.call("HF.TENANT", "SWITCH", restored, old, realm, receipt)
        create(first, late)
        child.start()
        assert writer.read() == 1 and worker.read() == [b"b", b"job"]
        c.settle_shards(2)

        assert set(sizes(first)) - {slot_of("default")} == {slot_of(near)}
        assert not files_with(first.dir, f"data-of-{moved}") + files_with(child.dir, f"data-of-{near}")
        assert not files_with(c.dir, f"data-of-{dropped}")
        check_unsharded(login(first, late), late)
        login(child, near).call("FLUSHALL")
        check_unsharded(login(child, near), near)
        for node in c.nodes:
            assert login(node, restored).call("GET", "k") == b"imported"
            assert [(row["name"], row["shard"], row["keys"]) for row in listing(node, "AFTER", late, "COUNT", 2)] == [
                (moved, 1, 1), (near, 0, 5)]
            assert node.call("DBSIZE") == 0


def test_a_login_before_the_owner_has_the_tenant_waits_for_it():
    """R584. Only one batch of the common log is in flight, so the commands overtake the second change."""
    with Sharded(2, voters=1) as c:
        first, owner = c.nodes
        new, restored = name_in(c, 1, "new"), name_in(c, 1, "restored")
        old = create(first, restored)
        realm, importer = staged(first, restored)
        receipt = importer.call("HF.TENANT", "COMPLETE")
        owner.pause()
        first.call("SCRIPT", "LOAD", "return 1")
        admins = [first.conn(), first.conn()]
        admins[0].send("HF.TENANT", "CREATE", new, password_of(new))
        admins[1].send("HF.TENANT", "SWITCH", restored, old, realm, receipt)
        wait_for("the switch", lambda: realm in [row["realm"] for row in listing(first, "BRIEF")])
        conns = [login(first, new), login(first, restored)]
        for conn in conns:
            conn.raw(Conn.encode("INCR", "n") * 20)
        first.call("SET", c.key_in(0), "the commands have been forwarded")
        owner.resume()
        for conn in conns:
            assert [conn.read() for _ in range(20)] == list(range(1, 21))
        assert first.call("GET", "n") is None


def test_recovered_shards_follow_the_tenants_and_reuse_no_id():
    def save(node):
        node.stop()
        shutil.copytree(node.dir, node.dir + "-saved")
        node.start().wait_ready()

    def recover(node, *options):
        node.kill()
        node.dir += "-saved"
        node.is_alone = True
        succeed("recover", "--dir", node.dir, "--yes", *options)
        node.start().wait_log("the recovered shard serves again")
        c.settle_shards(2)

    with Sharded(2, voters=1) as c:
        first, second = c.nodes
        far, near = name_in(c, 1), name_in(c, 0)
        realm, importer = staged(first, far)
        importer.call("SET", "first", "half")
        save(second)
        importer.call("SET", "second", "half")
        switch(first, far, realm, importer)
        recover(second)
        assert "restore it again" in error_of(login(first, far), "GET", "first")
        switch(first, far, *staged(first, far))

        create(first, near)
        login(first, near).call("SET", "k", "of the former tenant")
        save(first)
        first.call("HF.TENANT", "DROP", near)
        lost = create(first, near)
        recover(first, "--shards", 2)
        assert info(first, near)["realm"] == lost
        assert [login(first, name).call("DBSIZE") for name in (near, far)] == [0, 0]
        assert first.call("HF.TENANT", "STAGE", near) > lost


def test_a_split_by_tag_gives_a_tenant_its_own_machine():
    only_in_full()
    with Sharded(1, voters=3, room=3) as c:
        node = c.nodes[0]
        create(node, "acme")
        conn = login(node, "acme")
        check_unsharded(conn, "acme")
        for machine in "def":
            c.add_idle(machine)
        wait_for("the idle nodes", lambda: len(c.listing()["idle"]) == 3)
        succeed("shard", "split", "--tag", "acme", "--to", "d,e,f", *at(node))
        assert info(node, "acme")["shard"] == 1 and conn.call("GET", "a") == b"acme"


if __name__ == "__main__":
    run_tests([value for name, value in list(globals().items()) if name.startswith("test_")])
