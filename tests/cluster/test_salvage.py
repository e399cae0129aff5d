#!/usr/bin/env python3
"""The offline tools after disks were reverted, with the commands of docs/operate/snapshots.md; a manual repair in the
reports of a node; files of another owner."""
import glob
import json
import os
import re
import shlex
import shutil
import subprocess

from harness import CLEAN, HOLDFAST, Cluster, Skip, at, only_in_full, run_tests, tool, wait_for
from operator_shell import blocks
from replies import error_of, pipeline
from shards import Sharded
from tool_runs import succeed

NOBODY = 65534


def follow(title, start, node, *more, **values):
    """Runs the command of that section which begins like this."""
    lines = "\n".join(blocks("snapshots.md", title)).splitlines()
    [line] = [line for line in lines if line.startswith(f"holdfast {start}")]
    values = {"DIR": node.dir, "NODE": node.name, "FILE": saved(node), **values}
    places = r"DIR|NODE|FILE|(HOST):PORT|(INDEX):HASH,\.\.\."
    words = [re.sub(places, lambda m: values[m[1] or m[2] or m[0]], word) for word in shlex.split(line)]
    return tool(*words[1:], *more)


def output_of(result):
    assert result[0] == 0, result
    return result[1]


def refused(result, *texts):
    assert result[0] == 1 and all(text in result[2] for text in texts), result


def saved(node):
    return f"{node.dir}.zst"


def inspect(node):
    return json.loads(succeed("inspect", "--dir", node.dir, "--quick", "--json"))


def served(node, *words):
    return wait_for(f"a reply to {words}", lambda: [node.call(*words)])[0]


def files(node):
    paths = glob.glob(f"{node.dir}/**", recursive=True)
    return {path: (os.stat(path).st_size, os.stat(path).st_mtime_ns) for path in paths if os.path.isfile(path)}


def fork(nodes, write, key):
    """The last two nodes return from before `write`, and acknowledge `key` and more writes. The first stays down."""
    intact, *reverted = nodes
    for node in reverted:
        node.stop()
        subprocess.run(["cp", "-a", node.dir, f"{node.dir}.snapshot"], check=True)
        node.start().wait_ready()
    write(intact)
    intact.stop()
    for node in reverted:
        node.kill()
        shutil.rmtree(node.dir)
        os.rename(f"{node.dir}.snapshot", node.dir)
    for node in reverted:
        node.start()
    assert served(reverted[0], "SET", key, "reverted") == "OK"
    return intact, reverted


def writer(key):
    def write(node):
        served(node, "SET", key, "intact")
        assert node.call("GET", key) == b"intact"
    return write


def meet(intact, reverted):
    intact.start()
    wait_for("the record of the conflict", lambda: os.path.exists(f"{intact.dir}/conflict"))  # it follows the gauge
    wait_for("the stop", lambda: all(os.path.exists(f"{node.dir}/write-stop") for node in reverted))


def keep_intact(intact, reverted, *options):
    title = "Keep the intact side"
    for node in intact, *reverted:
        node.stop()
    assert "another member has applied" in errors_of(tool("recover", "--dir", reverted[0].dir, "--dry-run"))
    output_of(follow(title, "recover", intact, "--yes", *options))
    assert not inspect(intact)["conflict"]
    intact.start()
    address = f"127.0.0.1:{intact.peer_port}"
    for node in reverted:
        refused(tool("repair", "--dir", node.dir, "--from-peers", "--yes", "--join", address), "last copy")
        output_of(follow(title, "repair", node, "--yes", HOST=address))
        node.start().wait_ready()


def errors_of(result):
    output_of(result)
    return result[2]


def merge(source, node):
    assert "reverted" in output_of(follow("Recover the saved writes", "log", source)).split()
    output_of(follow("Recover the saved writes", "import", source, *at(node)))


def test_keep_the_intact_side():
    with Cluster(3) as c:
        intact, reverted = fork(c.nodes, writer("early"), "late")
        meet(intact, reverted)
        keep_intact(intact, reverted)
        c.settle()
        c.same_digest()
        assert [node.call("MGET", "early", "late") for node in c.nodes] == [[b"intact", None]] * 3
        merge(reverted[0], intact)
        assert intact.call("MGET", "early", "late") == [b"intact", b"reverted"]
        wait_for("a healthy cluster", lambda: tool("status", *at(intact))[0] == 0)


def test_keep_the_reverted_side():
    title = "Keep the reverted side"
    with Cluster(3) as c:
        intact, reverted = fork(c.nodes, writer("early"), "late")
        meet(intact, reverted)
        intact.kill()
        before = files(intact)
        refused(tool("repair", "--dir", intact.dir, "--from-peers", "--yes"), "last copy", "--save")
        refused(tool("repair", "--dir", intact.dir, "--from-peers", "--yes", "--save", f"{c.dir}/no/such"), "deleted")
        assert files(intact) == before
        shutil.copytree(intact.dir, f"{c.dir}/copy")
        succeed("repair", "--dir", f"{c.dir}/copy", "--from-peers", "--yes", "--discard-applied")
        assert not os.path.exists(f"{c.dir}/copy/conflict")

        assert error_of(reverted[0].conn(), "SET", "late", "stopped").startswith("REVERTED")
        output_of(follow(title, "member", intact, *at(reverted[0])))
        output_of(follow(title, "repair", intact, "--yes"))
        intact.start().wait_ready()
        c.settle()
        c.same_digest()
        assert intact.call("MGET", "early", "late") == [None, b"reverted"]
        assert "intact" in output_of(follow("Recover the saved writes", "sql", intact))
        output_of(follow("Recover the saved writes", "import", intact, *at(intact)))
        assert intact.call("MGET", "early", "late") == [b"intact", b"reverted"]
        wait_for("a healthy cluster", lambda: tool("status", *at(intact))[0] == 0)

        reverted[1].stop()  # a stop that was lifted needs no confirmation
        succeed("repair", "--dir", reverted[1].dir, "--from-peers", "--yes", "--join", f"127.0.0.1:{intact.peer_port}")
        reverted[1].start().wait_ready()


def test_keep_the_intact_side_of_a_shard():
    with Sharded(2) as c:
        other, early, late = c.key_in(0), c.key_in(1, "early"), c.key_in(1, "late")
        c.call("SET", other, "kept")
        c.settle_shards()
        intact, reverted = fork([c.named(f"{m}-1") for m in "abc"], writer(early), late)
        meet(intact, reverted)
        keep_intact(intact, reverted)
        c.settle_shards()
        first = c.named("a")
        assert [served(first, "GET", key) for key in (other, early, late)] == [b"kept", b"intact", None]
        merge(reverted[0], first)
        assert first.call("GET", late) == b"reverted"


def test_keep_the_reverted_side_of_a_shard():
    only_in_full()
    title = "Keep the reverted side"
    with Sharded(2) as c:
        first, early, late = c.named("a"), c.key_in(1, "early"), c.key_in(1, "late")
        intact, reverted = fork([c.named(f"{m}-1") for m in "abc"], writer(early), late)
        meet(intact, reverted)
        output_of(follow(title, "member", intact, *at(first)))
        intact.stop()
        output_of(follow(title, "repair", intact, "--yes"))
        intact.start().wait_ready()
        c.settle_shards()
        assert [served(intact, "GET", key) for key in (early, late)] == [None, b"reverted"]
        output_of(follow("Recover the saved writes", "import", intact, *at(first)))
        assert first.call("GET", early) == b"intact"


def test_recover_compares_survivors_that_have_never_met():
    title = "Survivors that have never met"
    with Cluster(3) as c:
        intact, [chosen, other] = fork(c.nodes, writer("early"), "late")
        for i in range(30):  # so that the index exists in both logs
            served(chosen, "SET", "late", i)
        c.settle([chosen, other])
        chosen.stop()
        other.stop()
        [theirs, ours] = [re.search(r"applied +(\S+)", output_of(follow(title, "inspect", node)))[1]
                          for node in (intact, other)]
        assert inspect(chosen)["last_index"] > int(theirs.split(":")[0])
        before = files(chosen)
        refused(follow(title, "recover", chosen, "--yes", INDEX=f"{ours},{theirs}"), f"contradicts the entry {theirs}")
        refused(follow(title, "recover", intact, "--yes", INDEX=ours), f"lacks the entry {ours}")
        for wrong in "x", "1:2", f"{ours},", f"-{ours}", ours[:-1] + "z":
            assert follow(title, "recover", chosen, "--yes", INDEX=wrong)[0] == 2
        assert files(chosen) == before
        assert "cannot be compared" in errors_of(follow(title, "recover", chosen, "--dry-run", INDEX="2"))
        assert f"contains the entry {ours}" in errors_of(follow(title, "recover", chosen, "--yes", INDEX=ours))


def test_a_saved_node_has_the_writes_of_its_journal():
    """Some blocks of the topic are in the node's files, and others only in its journal."""
    with Cluster(3) as c:
        node, records = c.nodes[0], [f"{i:0200}" for i in range(200)]

        def produce(part):
            subprocess.run([HOLDFAST, "produce", "orders", *at(node)], input="\n".join(part), text=True, check=True,
                           env=CLEAN)
        node.call("CONFIG", "SET", "topic-block-bytes", "4096")
        produce(records[:100])
        node.stop()
        node.start("--commit-interval", "60000").wait_ready()  # after a kill, only the journal has the later writes
        produce(records[100:])
        node.call("SQL.EXEC", "CREATE TABLE t AS SELECT 'row'")
        pipeline(node.conn(), *(("SET", f"k{i}", i) for i in range(50)), ("GET", "k49"))
        applied = int(node.info()["raft_applied_index"])  # applying does not wait for the node's own disk
        wait_for("the journal", lambda: all(int(index) >= applied for index in re.findall(
            r"match_index=(\d+)", c.leader().call("INFO", "members").decode())))
        sizes = {path: os.path.getsize(path) for path in glob.glob(f"{node.dir}/topics/*.seg")}
        node.kill()
        assert sizes and inspect(node)["state"]["unapplied_writes"] > 50

        repair = "repair", "--dir", node.dir, "--from-peers", "--yes", "--save"
        assert tool(*repair, f"{node.dir}/state-saved")[0] == 2
        succeed(*repair, saved(node))
        refused(tool(*repair, saved(node)), "exists")
        refused(tool(*repair, saved(node) + "2"), "no state")
        assert sorted(glob.glob(saved(node) + "*")) == [saved(node), saved(node) + ".entries"]
        succeed("backup", "verify", saved(node))
        succeed("export", saved(node), "--out", f"{c.dir}/plain.db")
        assert "SET k49 49" in succeed("log", saved(node) + ".entries")
        for other in c.nodes[1:]:
            other.stop()
        shutil.rmtree(node.dir)
        succeed("restore", saved(node), "--dir", node.dir, "--peer-address", f"127.0.0.1:{node.peer_port}")
        node.is_alone = True
        node.start().wait_ready()
        assert node.call("GET", "k49") == b"49" and "row" in succeed("sql", *at(node), "SELECT * FROM t")
        assert succeed("consume", "orders", "-n", 200, *at(node)).split() == records


def test_a_manual_repair_is_not_a_fault():
    with Cluster(3, room=1) as c:
        node = c.add("e")
        good = node.join
        for is_emptied in False, True:
            node.wait_ready()
            c.settle()
            node.stop()
            if is_emptied:  # its service has started on the new disk, so the directory does not know its former ID
                shutil.rmtree(node.dir)
                node.join = f"127.0.0.1:{node.peer_port}"
                node.start().wait_log("no member is known")
                node.stop()
            succeed("repair", "--dir", node.dir, "--from-peers", "--yes", "--join", good)
            node.start().wait_ready()
            assert node.counter('repairs_total{kind="rejoin"}') == node.counter("integrity_last_resolved_seconds") == 0
            assert "integrity_last_status" not in node.info("integrity")
            assert "resolved at" not in tool("status", *at(node))[1]


def test_files_of_another_owner_need_chown():
    if os.geteuid() != 0:
        raise Skip("only root can assign files")
    with Cluster(3) as c:
        node = c.nodes[0]
        node.call("SET", "key", "kept")
        node.stop()
        os.chmod(c.dir, 0o755)
        server, program = (shutil.copy(path, c.dir) for path in (node.binary, HOLDFAST))
        damaged = os.path.join(node.dir, "damaged")

        def as_nobody(*words):
            p = subprocess.run(words, user=NOBODY, group=NOBODY, capture_output=True, text=True, env=CLEAN, timeout=60)
            return p.returncode, p.stdout + p.stderr
        for path in [node.dir, *(os.path.join(node.dir, name) for name in ("identity", "CURRENT", "journal/vote")),
                     node.state_file(), damaged]:
            if not os.path.exists(path):
                os.close(os.open(path, os.O_CREAT, 0o600))
            subprocess.run(["chown", "-R", f"{NOBODY}:{NOBODY}", node.dir], check=True)
            os.chown(path, 0, 0)
            os.chmod(path, 0o700)
            before = files(node)
            for words in ([server, *node.command()[1:]], [server, *node.command("--processes", "2")[1:]],
                          [program, "inspect", "--dir", node.dir], [program, "log", "--dir", node.dir],
                          [program, "recover", "--dir", node.dir, "--yes"],
                          [program, "repair", "--dir", node.dir, "--from-peers", "--yes"]):
                code, said = as_nobody(*words)
                assert code > 0 and f"{path} belongs to the user root" in said and "chown -R" in said, (words, said)
                assert "repair" not in said and "delete" not in said, said
            assert files(node) == before
        os.remove(damaged)
        os.mkdir(os.path.join(node.dir, "lost+found"), 0o700)
        assert as_nobody(program, "inspect", "--dir", node.dir)[0] == 0


if __name__ == "__main__":
    run_tests([f for name, f in list(globals().items()) if name.startswith("test_")])
