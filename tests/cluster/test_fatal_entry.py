#!/usr/bin/env python3
"""An entry that ends or stalls every node: its report, holdfast log on a journal, and holdfast recover --before.
The seeded defect is a crash point that nodes and tools reach when they apply a command that contains POISON."""
import datetime
import json
import os
import pathlib
import re
import shutil
import signal
import tempfile
import time

from archives import Directory, start_archive, status, wait_archived
from harness import Cluster, at, need_crash_points, run_tests, tool, wait_for
from releases import TOP
from replies import error_of, pipeline
from shards import Sharded

POISON = "poisonous"
FATAL = {"HOLDFAST_MARKED_APPLY": POISON, "HOLDFAST_CRASH_AT": "apply-marked"}
RARE_COMMITS = ["--commit-interval", "60000"]
REPORT = r"ended while it replayed an entry.* index=(\d+) command=\d+ of=\d+ commands=(\S+) user=(\S+) starts=(\d+)"


def succeeds(*args):
    code, out, errors = tool(*args, env=FATAL)
    assert code == 0, (args, code, out, errors)
    return out


def refusal(*args):
    code, out, errors = tool(*args)
    assert code in (1, 2), (args, code, out, errors)
    return errors


def follow_manual(start, node, index, *more, join=""):
    """Runs the command of the procedure that begins like this."""
    page = pathlib.Path(TOP, "docs/operate/disasters.md").read_text()
    section = page.split("\n## An entry stops every node\n")[1].split("\n## ")[0]
    [line] = re.findall(rf"^    holdfast ({start}.*)", section, re.M)
    values = {"DIR": node.dir, "INDEX": str(index), "HOST:PORT": join}
    return succeeds(*(re.sub("|".join(values), lambda m: values[m[0]], word) for word in line.split()), *more)


def inspect(node):
    return json.loads(tool("inspect", "--dir", node.dir, "--quick", "--json")[1])


def recover(node, index, *options):
    out = follow_manual("recover", node, index, "--yes", *options)
    node.is_alone = True
    node.start()
    return out


def served(node, *words):
    return wait_for(f"a reply to {words}", lambda: [node.call(*words)])[0]


def send_poison(node, key, user):
    conn = node.conn()
    conn.call("AUTH", user, "secret")
    pipeline(conn, ("MULTI",), ("GET", key), ("SET", key, POISON))
    conn.send("EXEC")
    return conn


def restart_until_reported(nodes):
    """Acts as a service manager. Returns the index, the commands and the user, on which all nodes agree."""
    def reports():
        for node in nodes:
            if not node.alive():
                assert node.wait_end() == -signal.SIGKILL
                node.start()
        found = [re.search(REPORT, node.log_text()) for node in nodes]
        return all(found) and {m.groups()[:3] for m in found}
    [(index, commands, user)] = wait_for("every node to report the entry", reports, patience=120)
    for node in nodes:
        node.stop()  # a kill could be recorded at an earlier entry
    return int(index), commands, user


def test_the_procedure_for_an_entry_that_kills_every_node():
    need_crash_points()
    c = Cluster(3)
    for node in c.nodes:
        node.env.update(FATAL)
    with Directory() as store, c:
        history = start_archive(c, store)
        leader = c.leader()
        leader.call("ACL", "SETUSER", "shop", "on", ">secret", "~*", "+@all")
        leader.call("SQL.EXEC", "CREATE TABLE t AS SELECT 'row'")
        leader.call("SET", "key", "kept")
        conn = send_poison(leader, "key", "shop")
        index, commands, user = restart_until_reported(c.nodes)
        conn.close()
        assert (commands, user) == ("MULTI,GET,SET", "shop")

        # Without a majority the node cannot learn that the entry is committed, and keeps running.
        alone = c.nodes[0].start()
        wait_for("the report", lambda: f"has ended at entry {index}" in alone.http("/readyz")[1])
        assert alone.counter("stalled_starts") >= 1
        assert "a node is running" in refusal("log", "--dir", alone.dir)
        alone.kill()

        summaries = {node: json.loads(follow_manual("inspect", node, index, "--json")) for node in c.nodes}
        chosen = max(c.nodes, key=lambda node: (summaries[node]["last_term"], summaries[node]["last_index"]))
        lines = follow_manual("log --dir", chosen, index)
        when = re.fullmatch(rf"{index}\.\d+ (\S+)Z shop db0 SET key {POISON}  # via MULTI\n", lines)[1]
        assert abs(datetime.datetime.fromisoformat(when + "+00:00").timestamp() - time.time()) < 3600
        assert "secret" not in succeeds("log", chosen.dir, "--all")

        code, _, errors = tool("recover", "--dir", chosen.dir, "--yes", env=FATAL)
        assert code == -signal.SIGKILL and f"--before {index} discards it" in errors, errors
        assert follow_manual("log --dir", chosen, index) == lines
        assert recover(chosen, index).startswith(lines)
        chosen.wait_ready()
        for node in c.nodes:
            if node is not chosen:
                follow_manual("repair", node, index, "--yes", join=f"127.0.0.1:{chosen.peer_port}")
                node.start().wait_ready()
        c.settle()
        c.same_digest()
        assert follow_manual("log DIR", chosen, index) == lines
        assert all(node.call("GET", "key") == b"kept" and node.counter("stalled_starts") == 0 for node in c.nodes)
        assert "row" in succeeds("sql", *at(chosen), "SELECT * FROM t")
        wait_archived(c)
        renewed = status(c.leader())["history"]
        assert renewed != history
        succeeds("restore", store.url, "--history", renewed, "--dir", os.path.join(store.scratch, "restored"))


def test_a_node_reports_its_second_end_and_skips_nothing():
    need_crash_points()
    with Cluster(1) as c:
        node = c.nodes[0]
        node.call("ACL", "SETUSER", 'a"\x1b', "on", ">secret", "~*", "+@all")
        node.kill()
        conn = send_poison(node.start(env=FATAL).wait_ready(), "key", 'a"\x1b')
        for _ in range(3):
            assert node.wait_end() == -signal.SIGKILL
            node.start(env=FATAL)
        node.wait_end()
        conn.close()
        assert [r[2:] for r in re.findall(REPORT, node.log_text())] == [("a%22%1B", "1"), ("a%22%1B", "2")]
        assert node.start().wait_ready().call("GET", "key") == POISON.encode()
        node.kill()
        node.start().wait_ready().stop()
        assert len(re.findall(REPORT, node.log_text())) == 3


def test_one_shard_hangs_and_the_other_dies():
    need_crash_points()
    with Sharded(2, voters=1) as c, tempfile.TemporaryDirectory() as holds:
        first, second = c.members_of(0)[0], c.members_of(1)[0]
        keys = [c.key_in(0), c.key_in(1)]
        c.call("ACL", "SETUSER", "shop", "on", ">secret", "~*", "+@all")
        pathlib.Path(holds, "apply-marked").touch()
        second.stop()
        second.env.update(HOLDFAST_MARKED_APPLY=POISON, HOLDFAST_HOLD_DIR=holds)
        second.start().wait_ready()
        for key in keys:
            served(first, "SET", key, "kept")

        conn = send_poison(first, keys[1], "shop")
        second.wait_log("commands=MULTI,GET,SET user=shop")
        index = int(second.info("nowait")["stalled_index"])
        code, text = second.http("/readyz")
        assert code == 503 and f"applying entry {index}" in text and "shop" not in text
        assert second.http("/readyz?ignore-disk")[0] == 200 and second.counter("stalled_seconds") >= 3
        code, out, _ = tool("status", *at(first))
        assert code == 1 and re.search(rf"applying entry {index} for \d+ s .*MULTI,GET,SET; user shop", out), out
        shard = json.loads(tool("status", "--json", *at(second))[1])["shards"][1]
        assert shard["status"]["nodes"][0]["stalled"]["index"] == index
        assert first.call("GET", keys[0]) == b"kept"
        second.kill()
        conn.close()
        assert recover(second, index).startswith(f"1:{index}.")
        assert served(first, "GET", keys[1]) == b"kept"
        c.settle_shards(2)

        first.stop()
        first.env.update(FATAL)
        conn = send_poison(first.start().wait_ready(), keys[0], "shop")
        index = restart_until_reported([first])[0]
        conn.close()
        second.call("SET", keys[1], "later")
        recover(first, index, "--shards", 2)
        assert [served(first, "GET", key) for key in keys] == [b"kept", b"later"]
        c.settle_shards(2)


def test_a_recovery_does_not_go_back_across_a_split():
    need_crash_points()
    for parent in 0, 1:
        with Sharded(parent + 1, voters=1, extra=RARE_COMMITS, room=1) as c:
            node, child = c.members_of(parent)[0], c.add(f"a-{parent + 1}", ["--machine", "a"], start=False)
            node.call("SET", c.key_in(parent), "before")
            index = node.status()["applied_index"]
            c.begin_split(parent, nodes=[child.start(env={"HOLDFAST_CRASH_AT": "split-before-finish"})])
            child.wait_end()
            node.kill()
            errors = refusal("recover", "--dir", node.dir, "--before", index, "--yes")
            assert "belongs to a split" in errors or inspect(node)["state"]["applied_index"] > index, errors
            node.start()
            child.start()
            c.settle_shards(parent + 2)
            child.kill()
            assert "go back across" in refusal("recover", "--dir", child.dir, "--before", index, "--yes")


def test_an_interrupted_recovery_discards_acknowledged_writes_and_fences_their_clients():
    need_crash_points()
    with Cluster(1, extra=RARE_COMMITS) as c:
        node = c.nodes[0]
        node.call("HF.TOPIC", "CREATE", "t")
        node.stop()
        node.start().wait_ready()

        def issue(name):
            node.call("HF.PRODUCE", "t", "VALUE", name)
            return [node.call("HF.LOCK", name, 600000, "OWNER", "owner"), node.call("HF.LEASE", "GRANT", 600000),
                    node.call("HF.SESSION", "OPEN", 600000), node.call("HF.FETCH", "t", 0, 0)[0][2][-1][0]]

        issue("kept")
        index = node.status()["applied_index"] + 1
        lost = issue("lost")
        node.kill()
        command, before = ("recover", "--dir", node.dir, "--yes"), (inspect(node), sorted(os.listdir(node.dir)))
        assert "already contains" in refusal(*command, "--before", before[0]["state"]["applied_index"])
        assert "journal ends at" in refusal(*command, "--before", before[0]["last_index"] + 1)
        assert "need an archive" in refusal("log", "--dir", node.dir, "--effects")
        lines = succeeds(*command, "--before", index, "--dry-run")
        assert "HF.LOCK lost" in lines and "kept" not in lines
        assert (inspect(node), sorted(os.listdir(node.dir))) == before

        steps = [f"offline-recover-{step}" for step in ("begun", "applied", "advanced", "pending", "term", "written")]
        for point in "discard-saved", *steps:
            assert tool(*command, "--before", index, env={"HOLDFAST_CRASH_AT": point})[0] == -signal.SIGKILL, point
            assert point not in steps or f"repeat it with --before {index}" in refusal(*command)
        assert f"repeat it with --before {index}" in refusal(*command, "--before", index + 1)
        recover(node, index)
        node.wait_ready()
        assert error_of(node.conn(), "HF.LEASE", "KEEPALIVE", lost[1]).startswith("LEASEEXPIRED")
        assert all(new > old for new, old in zip(issue("new"), lost))
        assert [record[3] for record in node.call("HF.FETCH", "t", 0, 0)[0][2]] == [b"kept", b"new"]

        saved = pathlib.Path(shutil.copy(f"{node.dir}/discarded-{index}", node.dir + "-saved"))
        assert succeeds("log", saved) == lines
        content = saved.read_bytes()
        for damaged in content[:-1], content.replace(b"owner", b"other"), b"":
            saved.write_bytes(damaged)
            assert str(saved) in refusal("log", saved)


if __name__ == "__main__":
    run_tests([f for name, f in list(globals().items()) if name.startswith("test_")])
