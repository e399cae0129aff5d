#!/usr/bin/env python3
"""The pages with programs, such as the tutorial: saves the programs, types the commands, and compares their output.
Usage: HOLDFASTD=build/holdfastd test_tutorial.py [NAME ...]

The format is that of test_docs.py. In addition, a block that begins with a file's name in a comment is that file, and
<details> encloses what concerns one language."""
import json
import re
import time
from pathlib import Path

from harness import PATIENCE, run_tests, wait_for
from manual import Page
from releases import TOP
from shells import Shell

MODULES = Path(TOP, "tests/clients/node_modules")
PARTS = re.compile(r"(?ms)^```\w*\n(.*?)^```$|^<!-- run: (.*?) -->$")
FILE = re.compile(r"(?:#|//|--) ([\w/]+\.\w+)\n")
ORDERS_ARRIVE = 'while [ "$(holdfast cli --tenant shop GET sold:book)" = 1 ]; do sleep 0.2; done'


class AnyLeaderShell(Shell):
    """Omits from the output what depends on which node was killed."""

    def run(self, command):
        output = re.sub(r"^holdfast: cannot connect to 127.0.0.1:7379: .*\nholdfast: asking .*\n", "",
                        super().run(command))
        return re.sub(r"^node [23] killed", "node 1 killed", output)


class Reader(Page):
    """Follows a page, on a cluster like that of the quickstart."""

    def ask(self, command, expected):
        # The runner has installed the packages, because the shell has no network.
        if command.startswith("sudo apt-get install "):
            command = command.replace("sudo apt-get install", "dpkg --status") + " > /dev/null"
        elif command.startswith("npm install --prefix "):
            folder, *packages = command.split()[3:]
            for name, version in (package.split("@") for package in packages):
                assert json.loads((MODULES / name / "package.json").read_text())["version"] == version, name
            command = f"ln -s '{MODULES}' {folder}"
        elif command == "report":
            self.wait_for_consumer(expected)
        elif command.endswith("| order"):
            self.wait_for_followers()
        elif "kill leader" in command:
            command = command.replace("sleep 2", ORDERS_ARRIVE)
        answer = super().ask(command, expected)
        assert not self.wrong, self.wrong[0] + "\n" + self.shell.run("tail -n 20 shop/*.log | cut -c 1-300")
        return answer

    def wait_for_followers(self):
        """The program would report a retry if its node applied the tenant's creation or restore after the login."""
        def indexes(kind):
            out = self.shell.run("for port in 7379 7380 7381; do redis-cli -p $port INFO raft; done")
            return [int(index) for index in re.findall(rf"raft_{kind}_index:(\d+)", out)]

        committed = max(indexes("commit"))
        wait_for("the followers", lambda: min(indexes("applied")) >= committed, every=0.2)

    def wait_for_consumer(self, expected):
        end = time.monotonic() + 4 * PATIENCE
        while self.shell.run("report") != expected and time.monotonic() < end:
            time.sleep(1)

    def follow(self, language):
        text = re.sub(rf"(?s)<details[^>]*><summary>(?!{language}).*?</details>", "", Path(self.path).read_text())
        for block, hidden in PARTS.findall(text):
            if hidden:
                self.shell.run(hidden)
            elif file := FILE.match(block):
                path = Path(self.shell.dir, file[1])
                path.parent.mkdir(exist_ok=True)
                path.write_text(block)
            else:
                assert block.startswith("$ "), f"this block is neither a file nor commands:\n{block}"
                self.block(block.splitlines())


def follow(name, language, leader=1):
    """The programs connect to node 1 first, so they lose their connections only if it is the leader."""
    shell = AnyLeaderShell()
    try:
        shell.run("shopt -s expand_aliases; deploy/cluster up 3")
        # On a busy machine, an unplanned election would change the output.
        wait_for("the timeout", lambda: shell.run("holdfast cli CONFIG SET election-timeout 8000") == "OK")
        wait_for("the transfer", lambda: "raft_state:leader" in shell.run(
            f"holdfast transfer {leader}; redis-cli -p {7378 + leader} INFO raft"), every=0.2)
        Reader(name, shell, is_exact=True).follow(language)
    finally:
        shell.close()


def test_page_readme():
    follow("../README.md", "Python")


def test_functions_in_the_guide():
    follow("use/state-machine.md", "Lua")


def test_functions_in_their_reference():
    follow("use/functions.md", "Lua")


def test_page_in_python():
    follow("tutorial.md", "Python")


def test_page_in_javascript():
    follow("tutorial.md", "JavaScript")


def test_other_leader_in_python():
    follow("tutorial.md", "Python", leader=2)


def test_other_leader_in_javascript():
    follow("tutorial.md", "JavaScript", leader=2)


if __name__ == "__main__":
    run_tests([v for k, v in sorted(globals().items()) if k.startswith("test_")])
