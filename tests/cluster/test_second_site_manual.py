#!/usr/bin/env python3
"""The commands of docs/operate/second-site.md, on machines that holdfast setup made. test_drill.py has the drill."""
import json
import re

from harness import run_tests, wait_for
from operator_shell import Operator, blocks
from shells import machines, pasted

EAST = {f"east{i}": f"10.0.0.{i}" for i in (1, 2, 3)}
WEST = {f"west{i}": f"10.0.0.1{i}" for i in (1, 2, 3)}
HOSTS = {**EAST, **WEST}


def page(title):
    return [block.replace("10.2.0.", "10.0.0.1") for block in blocks("second-site.md", title)]


class Sites(Operator):
    def __init__(self, shell, shards):
        super().__init__(shell)
        self.shards, self.written = shards, 0
        founders = " ".join(f"{name}={host}" for name, host in EAST.items())
        self.setup(f"holdfast setup {founders}" + f" --processes {shards}" * (shards > 1))
        if shards > 1:
            self.wait_status("east1-1", "east2-1", "east3-1")
            self.run(f"holdfast rebalance --shards {shards}")
        self.setup(page("A second site")[0])
        self.expect(EAST, WEST)

    def wait_status(self, *texts):
        def look():
            said = self.shell.run(page("Watch the lag")[0])
            if not all(text in said for text in texts):
                raise ValueError(said)
            return said
        return wait_for(f"{texts} in the status", look, every=0.3)

    def expect(self, voters, learners=()):
        """Waits for this layout, checks the earlier writes, and adds one to each shard."""
        def has_layout():
            shards = json.loads(self.shell.run("holdfast shard list --json 2>/dev/null"))["shards"]
            found = [sorted((node["machine"], node["role"]) for node in shard["nodes"]) for shard in shards]
            if found != [sorted([(m, "voter") for m in voters] + [(m, "learner") for m in learners])] * self.shards:
                raise ValueError(found)
            return True
        wait_for(f"the voters {list(voters)}", has_layout, every=0.3)
        n = len(learners) * self.shards
        said = self.wait_status(f"{n} of {n} learners are current" if n else f"{len(voters)} of {len(voters)} nodes")
        assert ("second site" in said) == (n != 0), said
        self.written += 1
        assert self.run("holdfast cli INCR a\nholdfast cli INCR b").split() == [str(self.written)] * 2
        for name in learners:  # a read there waits for the write
            assert self.run(f"holdfast cli --server {HOSTS[name]}:7379 GET a") == str(self.written)

    def lose_the_east(self):
        for host in EAST.values():
            self.on(host, "ip link set eth0 down")
        choice, rebalance = page("The first site is lost")
        commands = re.findall(r"(?m)^# (\S+)\n(.*)", self.run(choice))
        assert sorted(name for name, _ in commands) == sorted(WEST), commands
        for name, command in commands:
            self.on(WEST[name], command)
        self.run(rebalance)
        self.expect(WEST)


def from_the_loss_to_the_way_back(shards):
    with machines(*HOSTS.values()) as shell:
        you = Sites(shell, shards)
        you.lose_the_east()
        for host in EAST.values():
            you.on(host, "ip link set eth0 up")
        for host in EAST.values():
            wait_for("the old site to refuse clients",
                     lambda: "recovered elsewhere" in you.attempt(host, "holdfast cli --timeout 500 GET k 2>&1; true"))
        for host in EAST.values():
            you.on(host, "systemctl stop holdfast")
        replace, move = page("The way back")
        for name in EAST:
            you.setup(replace.replace("east1", name))
        you.expect(WEST, EAST)
        assert you.on(EAST["east1"], "ls /var/lib/holdfast/unused.*/identity")
        you.run(move)
        you.expect(EAST, WEST)


def move_replace_and_leave(shards):
    with machines(*HOSTS.values()) as shell:
        you = Sites(shell, shards)
        you.run(page("Move the votes")[0])
        you.expect(WEST, EAST)
        for name in "east1", "west1":  # each has the other role than at its installation
            you.setup(f"holdfast setup --replace {name}")
            you.expect(WEST, EAST)
        you.run(page("The way back")[1])
        you.expect(EAST, WEST)
        assert "  holdfast rebalance --without east1,east2,east3" in pasted(you.setup(page("Leave a site")[0]))
        you.expect(WEST)


def test_one_shard_from_the_loss_to_the_way_back():
    from_the_loss_to_the_way_back(1)


def test_two_shards_from_the_loss_to_the_way_back():
    from_the_loss_to_the_way_back(2)


def test_one_shard_moves_and_leaves():
    move_replace_and_leave(1)


def test_two_shards_move_and_leave():
    move_replace_and_leave(2)


if __name__ == "__main__":
    run_tests([test for name, test in list(globals().items()) if name.startswith("test_")])
