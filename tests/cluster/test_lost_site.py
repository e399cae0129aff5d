#!/usr/bin/env python3
"""The voters' site is lost: `holdfast rebalance --lost`, and the commands that it prints.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_lost_site.py [part of a test's name ...]"""
import itertools
import json
import os
import shlex
import subprocess
import threading
import time

from certificates import certified, make_certificates
from harness import CLEAN, HOLDFAST, ReplyError, at, need_crash_points, only_in_full, run_tests, tool, wait_for
from shard_restores import backup, restore
from shells import machines, pasted
from sites import Sites
from tool_runs import succeed

EAST = "east1,east2,east3"


def lose(machines):
    for machine in machines:
        machine.kill()


def ask(c, *options, lost=EAST, login=()):
    """(exit code, {machine's name: arguments of its command}, errors)"""
    servers = [word for machine in c.west if machine.alive() for word in at(machine)]
    code, out, errors = tool("rebalance", "--lost", lost, *servers, *login, *options)
    lines = out.splitlines()
    return code, {name[2:].split(",")[0]: shlex.split(line)[1:] for name, line in zip(lines[::2], lines[1::2])}, errors


def plan(c, *options, **more):
    code, commands, errors = ask(c, *options, **more)
    assert code == 0, errors
    return commands


def refusal(c, **more):
    code, commands, errors = ask(c, **more)
    assert code == 1 and not commands, (commands, errors)
    return errors


def start(machine):
    machine.start()
    for node in machine.nodes:
        node.wait_listening()


def execute(machine, command, expected=0):
    machine.stop()
    code, out, errors = tool(*command)
    assert code == expected, out + errors
    start(machine)
    return out + errors


def is_waiting(node):
    return os.path.exists(f"{node.dir}/choice-rejoin")


def finish(c):
    """Ends with three voters in each shard."""
    servers = [word for node in c.nodes_of(c.west) for word in at(node)]
    c.tool("rebalance", *servers, *(["--password", c.password] if c.password else []))
    assert not any(map(is_waiting, c.nodes_of(c.west)))
    assert c.roles() == [c.layout(c.west)] * len(c.roles())


def lose_under_load(shards, processes=None):
    with Sites(shards, rtt_ms=60, processes=processes) as c:
        tags, acked = [c.key_in(k) for k in range(shards)], []

        def write():
            conn = c.east[0].nodes[0].conn()
            try:
                for i in itertools.count():
                    conn.call("SET", f"{{{tags[i % shards]}}}{i}", i)
                    acked.append(time.monotonic())
            except (OSError, ValueError, ReplyError):
                pass
        writer = threading.Thread(target=write)
        writer.start()
        wait_for("two seconds of writes", lambda: acked and acked[-1] - acked[0] > 2)
        lose(c.east)
        writer.join()
        code, commands, errors = ask(c)
        assert code == 0 and sorted(commands) == ["west1", "west2", "west3"], errors
        assert ("different moments" in errors) == (shards > 1)
        for machine in reversed(c.west):
            execute(machine, commands[machine.name])
        finish(c)
        conn = c.west[1].nodes[0].conn()
        missing = [i for i in range(len(acked)) if conn.call("GET", f"{{{tags[i % shards]}}}{i}") is None]
        assert all(acked[-1] - acked[i] < 1 for i in missing), (missing, len(acked))
        assert "no node that answers needs a recovery" in refusal(c)
        assert "needs no further change" in execute(c.west[0], commands["west1"])


def test_one_shard_loses_only_the_last_second():
    lose_under_load(1)


def test_two_shards_lose_only_the_last_second():
    only_in_full()
    lose_under_load(2)


def test_one_shard_with_idle_nodes():
    only_in_full()
    lose_under_load(1, processes=2)


def test_a_later_choice_voids_the_earlier_commands():
    need_crash_points()
    with Sites(1) as c:
        west1, west2, west3 = c.west
        c.wait_current()
        assert "a majority of the voters of shard 0 answers" in refusal(c)
        lose(c.east[1:])
        assert "east1 is named as lost, but answers" in refusal(c)
        lose(c.east[:1])
        west3.stop()
        assert "these members do not answer: west3." in refusal(c)
        assert sorted(plan(c, lost=EAST + ",west3")) == ["west1", "west2"]
        start(west3)
        first = plan(c)
        assert plan(c) == first and "from west1" in ask(c, "--dry-run")[2]

        west1.stop()  # the first site returns for a moment, and only the others hear of it
        for machine in c.east:
            machine.start()
        assert c.call("SET", "late", "write") == "OK"
        c.wait_current()
        lose(c.east)
        assert "has changed since the choice" in execute(west2, first["west2"], 1)
        start(west1)
        second = plan(c)
        assert "lacks this plan" in execute(west1, first["west1"], 1)
        assert "lacks this plan" in execute(west1, ["recover", "--dir", west1.dir, *second["west2"][3:]], 1)

        execute(west1, second["west1"])
        assert plan(c) == {name: second[name] for name in ("west2", "west3")} and is_waiting(west1)
        west2.stop()
        for point in "offline-recover-begun", "offline-recover-advanced", "offline-recover-written":
            assert tool(*second["west2"], env={"HOLDFAST_CRASH_AT": point})[0] not in (0, 1)
            assert "do not answer: west2." in refusal(c)
        assert tool(*second["west2"])[0] == 0
        assert "needs no further change" in tool(*second["west2"])[1]
        start(west2)
        wait_for("the first survivor to rejoin", lambda: not is_waiting(west1) and west1.is_ready())
        assert plan(c) == {"west3": second["west3"]}
        execute(west3, second["west3"])
        finish(c)
        assert west3.call("GET", "late") == b"write"


def test_nothing_is_wiped_before_the_shard_serves():
    """Shard 1 has a leader, but waits for shard 0, whose chosen machine is then lost too."""
    with Sites(2) as c:
        west1, west2, west3 = c.west
        keys = [c.key_in(0), c.key_in(1)]
        assert c.call("SET", keys[0], "kept") == "OK"
        c.wait_current()
        west1.nodes[1].pause()
        assert c.call("SET", keys[1], "kept") == "OK"
        end = max(machine.nodes[1].status()["applied_index"] for machine in c.east)
        wait_for("the learners", lambda: all(m.nodes[1].status()["applied_index"] >= end for m in (west2, west3)))
        lose(c.east + [west1])
        start(west1)
        code, commands, errors = ask(c)
        assert "shard 0 continues from west1," in errors and "shard 1 continues from west2-1," in errors, errors
        west1.stop()
        for machine in west2, west3:
            execute(machine, commands[machine.name])
        west3.nodes[1].wait_log("the recovered shard does not serve yet")
        assert is_waiting(west3.nodes[1]) and is_waiting(west2.nodes[0])

        assert "which is not chosen now" in refusal(c, lost=EAST + ",west1")
        for machine in west2, west3:
            execute(machine, ["recover", "--dir", machine.dir, "--plan", "cancel"])
        commands = plan(c, lost=EAST + ",west1")
        for machine in west2, west3:
            execute(machine, commands[machine.name])
        wait_for("the survivors to rejoin", lambda: not any(map(is_waiting, c.nodes_of([west2, west3]))))
        assert [c.call("GET", key) for key in keys] == [b"kept"] * 2


def test_a_split_that_the_learners_of_the_parent_have_missed():
    only_in_full()
    with Sites(1, processes=2) as c:
        assert c.call("SET", "foo", "old") == "OK"  # its slot is in the upper half
        c.wait_current()
        parents = [machine.nodes[0] for machine in c.west]
        version = int(parents[0].info("shards")["map_version"])
        for node in parents:
            node.pause()
        c.begin_split(nodes=[machine.nodes[1] for machine in c.east])
        wait_for("the split", lambda: len(c.listing()["shards"]) == 2)
        c.assign([machine.nodes[1] for machine in c.west], 1)
        assert c.call("SET", "foo", "new") == "OK"
        wait_for("the learners", lambda: all(m.nodes[1].call("GET", "foo") == b"new" for m in c.west))
        lose(c.machines)
        for machine in c.west:
            start(machine)
        assert all(int(node.info("shards")["map_version"]) <= version for node in parents)
        commands = plan(c)
        for machine in c.west:
            execute(machine, commands[machine.name])
        finish(c)
        assert parents[0].call("GET", "foo") == b"new"


def test_restarted_learners_with_a_password_and_certificates():
    only_in_full()
    c = Sites(2, extra=["--requirepass", "secret", "--auto-repair", "no"])
    home = make_certificates(c, *(f"{machine.name}=127.0.0.1" for machine in c.machines))
    for machine in c.machines:
        machine.extra += certified(home, f"node-{machine.name}")
    with c:
        key = c.key_in(1)
        assert c.call("SET", key, "kept") == "OK"
        c.wait_current()
        lose(c.machines)
        for machine in c.west:
            start(machine)
        assert ask(c)[0] == 3
        login = ["--password", "secret"]
        commands = plan(c, login=login)
        execute(c.west[2], commands["west3"])
        assert "--plan cancel" in refusal(c, login=login)  # a waiting node cannot verify passwords
        execute(c.west[2], ["recover", "--dir", c.west[2].dir, "--plan", "cancel"])
        assert plan(c, login=login) == commands
        for machine in c.west:
            execute(machine, commands[machine.name])
        finish(c)
        assert c.call("GET", key) == b"kept"


def test_status_logs_in_at_learners_without_their_voters():
    with Sites(1, rtt_ms=0, extra=["--requirepass", "secret"]) as c:
        c.cut()
        assert c.west[0].call("PING", password="secret") == "PONG"  # this login still waits for the leader
        code, out, errors = tool("status", *at(c.west[0]), *at(c.west[1]), "--password", "secret", "--json")
        answering = {node["name"] for node in json.loads(out)["nodes"] if node["answers"]}
        assert answering >= {"west1", "west2", "west3"} and "no answer" not in errors, out + errors
        c.heal()


def test_rebalance_waits_for_survivors_that_report_no_fault():
    with Sites(1) as c:
        west1, west2, west3 = c.west
        c.wait_current()
        lose(c.east)
        commands = plan(c)
        execute(west2, commands["west2"])
        wait_for("the reason", lambda: "waits for the recovered node" in west2.info()["raft_warning"])
        code, out, errors = tool("status", *at(west2))
        assert code == 1 and "waits for the recovered node" in out + errors and "damaged" not in out + errors, errors
        assert west2.info("integrity")["integrity_status"] == "ok" and not west2.is_ready()
        assert west2.counter('integrity_fault{kind="journal-damaged"}') == 0

        execute(west1, commands["west1"])
        west1.wait_ready()
        assert "too few survivors have rejoined within 1 s" in c.tool("rebalance", "--patience", 1, code=1)
        with subprocess.Popen([HOLDFAST, "rebalance", *at(west1)], env=CLEAN, text=True, stdout=subprocess.PIPE,
                              stderr=subprocess.PIPE) as run:
            assert "waiting up to 60 s for other nodes to rejoin" in run.stderr.readline()
            execute(west3, commands["west3"])
            out, errors = run.communicate()
        assert run.returncode == 0 and c.roles() == [c.layout(c.west)], out + errors


def restore_beside_the_survivors(shard):
    only_in_full()
    with Sites(2, learners=False) as c:
        for machine in c.west:
            machine.start()
        c.assign([machine.nodes[1 - shard] for machine in c.west], 1 - shard)
        keys = [c.key_in(0), c.key_in(1)]
        assert [c.call("SET", key, "kept") for key in keys] == ["OK"] * 2
        source = backup(c, "backup")
        c.wait_current()
        lose(c.east)
        code, commands, errors = ask(c, *at(c.west[0].nodes[1 - shard]))  # an idle node has no client port
        assert code == 0 and f"shard {shard} has no survivor" in errors, errors
        for machine in c.west:
            execute(machine, commands[machine.name])
        host, idle = c.west[1], c.west[1].nodes[shard]
        host.stop()
        os.remove(f"{idle.dir}/identity")
        restore(idle, shard, source, c.west[0].nodes[1 - shard])
        start(host)
        for machine in (c.west[0], c.west[2]) if shard == 0 else ():  # idle nodes know only the lost shard 0
            machine.stop()
            machine.join = f"127.0.0.1:{idle.peer_port}"
            start(machine)
        finish(c)
        assert [c.call("GET", key) for key in keys] == [b"kept"] * 2


def test_shard_1_has_no_survivor():
    restore_beside_the_survivors(1)


def test_shard_0_has_no_survivor():
    restore_beside_the_survivors(0)


def test_the_old_site_is_repaired_with_its_machines_certificates():
    only_in_full()
    c = Sites(2)
    home = make_certificates(c, *(f"{machine.name}=127.0.0.1" for machine in c.machines))
    for machine in c.machines:
        machine.extra += certified(home, f"node-{machine.name}")
    with c:
        c.wait_current()
        lose(c.east)
        commands = plan(c)
        for machine in c.west:
            execute(machine, commands[machine.name])
        finish(c)
        old = c.east[0]
        for node in old.nodes:
            succeed("repair", "--dir", node.dir, "--from-peers", "--yes", "--save", f"{c.dir}/{node.name}.saved",
                    "--join", f"127.0.0.1:{c.west[0].peer_port}")
        start(old)
        wait_for("both nodes to rejoin", lambda: all(node.is_ready() for node in old.nodes))
        assert [[name for name, _ in shard] for shard in c.roles()] == [["east1", "west1", "west2", "west3"]] * 2


def rehearse(shell, copies):
    """In a subshell, which keeps the variables of the drill."""
    pairs = " ".join(f"west{i + 1}={host}" for i, host in enumerate(copies))
    *commands, choose, finish = pasted(shell.run(f"holdfast setup --drill {pairs}")).splitlines()
    assert shell.run("\n".join(commands[:3])).count("drill: the node has started") == 3

    def run(command):
        return shell.run("(" + "\n".join([*commands[3:], command]) + ")")

    lines = run(f"{choose} 2>errors").splitlines()
    assert sorted(lines[::2]) == [f"# west{i}, the drill's copy" for i in (1, 2, 3)], (lines, shell.run("cat errors"))
    for name, command in zip(lines[::2], lines[1::2]):
        assert "drill: Start the nodes" in shell.run(f"ssh {copies[int(name[6]) - 1]} {shlex.quote(command)}")
    wait_for("the copies", lambda: run("holdfast cli GET greeting") == "hello", every=0.5)
    said = run(finish)
    assert "drill: Done: 2 shards of 3 voters" in said, said
    assert run("holdfast cli SET greeting drill") == "OK"


def test_machines_of_setup():
    """With the service, a password, TLS, two shards, and join addresses that are lost. A drill comes first."""
    only_in_full()
    hosts, copies = [f"10.0.0.{i}" for i in range(1, 7)], [f"10.0.0.{i}" for i in range(7, 10)]
    with machines(*hosts, *copies) as shell:
        def holds(command):
            return shell.run(f"{command} >/dev/null 2>&1 && echo yes") == "yes"

        east, west = (" ".join(f"{site}{i + 1}={host}" for i, host in enumerate(part))
                      for site, part in (("east", hosts[:3]), ("west", hosts[3:])))
        assert shell.run(pasted(shell.run(f"holdfast setup {east} --tls --processes 2"))).endswith("OK")
        wait_for("two shards", lambda: holds("holdfast rebalance --shards 2"), every=1)
        shell.run(pasted(shell.run(f"holdfast setup --add --learners {west}")))
        wait_for("six learners", lambda: holds("holdfast rebalance") and shell.run(
            "holdfast shard list").count("(learner)") == 6, every=1)
        wait_for("a healthy cluster", lambda: holds("holdfast status"), every=0.5)
        rehearse(shell, copies)
        wait_for("a healthy cluster after the drill", lambda: holds("holdfast status"), every=0.5)
        for host in hosts[:3]:
            shell.run(f"ssh {host} systemctl stop holdfast")
        lines = shell.run(f"ssh {hosts[3]} sudo holdfast rebalance --lost {EAST} 2>errors").splitlines()
        assert sorted(lines[::2]) == ["# west1", "# west2", "# west3"], (lines, shell.run("cat errors"))
        for name, command in zip(lines[::2], lines[1::2]):
            said = shell.run(f"ssh {hosts[2 + int(name[-1])]} {shlex.quote(command)}")
            assert "Start the nodes of this machine" in said, said
        said = shell.run("holdfast rebalance --server " + ",".join(f"{host}:7379" for host in hosts[3:]))
        assert "Done: 2 shards of 3 voters" in said, said
        assert shell.run(f"ssh {hosts[5]} sudo holdfast cli GET greeting") == "hello"
        listing = shell.run(f"ssh {hosts[5]} sudo holdfast shard list")
        assert "learner" not in listing and "east" not in listing and "west3-1" in listing, listing


if __name__ == "__main__":
    run_tests([v for k, v in sorted(globals().items()) if k.startswith("test_")])
