"""An operator who runs the manual's procedures on machines that holdfast setup made."""
import json
import os
import re
import shlex

from harness import wait_for
from releases import TOP
from shells import pasted


def section(page, title):
    with open(os.path.join(TOP, "docs/operate", page), encoding="utf-8") as f:
        return re.search(rf"^#+ {title}\n(.*?)(^#|\Z)", f.read(), re.M | re.S)[1]


def blocks(page, title):
    """The indented commands below a heading."""
    return [re.sub("(?m)^    ", "", block).strip() for block in re.findall(r"(?m)(?:^    .*\n)+", section(page, title))]


def commands_for_tls():
    """The commands of the manual that create the chart's CA, and those that issue or renew the certificate."""
    with open(os.path.join(TOP, "docs/operate/kubernetes.md"), encoding="utf-8") as f:
        return re.findall(r"(?s)\n\n(    .*?)(?=\n\n)", f.read().split("### TLS")[1].split("###")[0])


class Operator:
    """A shell in which the commands of holdfast setup are pasted."""

    def __init__(self, shell):
        self.shell = shell

    def run(self, commands):
        """Each line must succeed."""
        answer = self.shell.run("\n".join(f"{line} || echo FAILED" for line in commands.splitlines()))
        assert "FAILED" not in answer, (commands, answer)
        return answer

    def attempt(self, machine, command):
        """As root on the machine, without any variable."""
        return self.shell.run(f"ssh {machine} {shlex.quote(command)}")

    def on(self, machine, commands):
        return self.run("\n".join(f"ssh {machine} {shlex.quote(line)}" for line in commands.splitlines()))

    def setup(self, command):
        """Returns what it printed. `holdfast status` fails while nodes are joining: see wait_for_voters."""
        printed = self.run(command)
        self.run(pasted(printed).replace("  holdfast status", "true"))
        return printed

    def members(self, machine):
        answer = self.attempt(machine, "holdfast member list --json 2>/dev/null")
        return json.loads(answer) if answer else []

    def wait_for_voters(self, *addresses):
        """Returns their names."""
        def names():
            members = sorted(self.members(addresses[0]), key=lambda m: m["address"])
            found = [(m["address"], m["role"], m["connected"]) for m in members]
            is_right = found == [(f"{address}:17379", "voter", True) for address in sorted(addresses)]
            return is_right and all(self.attempt(a, "holdfast status >/dev/null 2>&1; echo $?") == "0"
                                    for a in addresses) and [m["name"] for m in members]
        return wait_for(f"the voters {addresses}", names)

    def wait_for_archive(self):
        wait_for("a base", lambda: self.shell.run("holdfast archive status >/dev/null 2>&1; echo $?") == "0")

    def upgrade(self, *addresses):
        install, loop = next(b for b in blocks("install.md", "The Debian package") if "until" in b).splitlines()
        assert "apt install" in install
        for machine in addresses:
            self.on(machine, "systemctl restart holdfast")  # as the package does
            assert "3 of 3 nodes answer" in self.on(machine, loop)

    def back_up_by_cron(self, machine):
        """Leaves a copy in backup.zst."""
        path, entry = re.search(r"```\n(.*?)```", section("backups.md", "Scheduled backups"), re.S)[1].splitlines()
        user, command = entry.replace("\\%", "%").split(None, 6)[5:]
        mail = self.on(machine, f"runuser -u {user} -- env -i {path} sh -c {shlex.quote(command)}")
        assert mail == "", mail
        self.run(f"cp machines/{machine}/backups/holdfast/*.zst backup.zst")

    def wait_for_member_to_change(self, machine, address, former):
        wait_for("a new id", lambda: [m for m in self.members(machine) if m["address"] == f"{address}:17379"
                                      and m["role"] == "voter" and m["id"] not in [f["id"] for f in former]])

    def repair(self, machine, other):
        former = self.members(other)
        self.on(machine, blocks("disasters.md", "Repair on a machine")[0])
        self.wait_for_member_to_change(other, machine, former)
