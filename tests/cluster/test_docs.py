#!/usr/bin/env python3
"""The examples in the documentation print what the pages show, and every command that a page names exists.
Usage: HOLDFASTD=build/holdfastd test_docs.py [NAME ...] [--rewrite]

Each page runs from top to bottom in one shell, in a private network namespace, with its own cluster on the ports that
the pages name. An example is a fenced block that begins with `$ `; lines that begin with `> ` are typed into the
preceding redis-cli. Setup that readers need not see is in comments of the form <!-- run: COMMAND -->.

Values that vary between runs (numbers, times, IDs, the leader) are not compared. A number returned by an earlier
command, such as a token or a position, is substituted in later commands. --rewrite updates the output in the pages for
operators."""
import functools
import glob
import os
import re
import shutil
import subprocess
import sys
import tempfile
import threading
import time

from harness import CLEAN, HOLDFAST, HOLDFASTD, PATIENCE, Cluster, Skip, run_tests

TOP = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
# These only look: they are asked again until they show what the page shows.
LOOKS = re.compile(r"holdfast (status|member list|inspect)|tail |HF\.READ ")
POSITION = re.compile(r"\d+\.\d+ ")  # at the start of a line of holdfast log
MEASURE = re.compile(r"(?<=without writes: )\d+|(?<=the state at index )\d+, [\d.]+ k?B")
# A shell of its own network; it ends with all that it started.
SHELL = ["unshare", *(["--map-root-user"] if os.geteuid() != 0 else []), "--net", "--pid", "--fork", "--kill-child",
         "--mount-proc", "bash", "--norc"]
MARK = "--- end of the answer"


class Shell:
    """bash in a directory with the programs in its path, in namespaces of its own."""

    def __init__(self):
        self.dir = tempfile.mkdtemp(prefix="holdfast-test-")
        programs = os.path.join(self.dir, "bin")
        os.mkdir(programs)
        for program in (HOLDFASTD, HOLDFAST):
            os.symlink(os.path.abspath(program), os.path.join(programs, os.path.basename(program)))
        os.symlink(os.path.join(TOP, "deploy"), os.path.join(self.dir, "deploy"))
        os.symlink(programs, os.path.join(self.dir, "build"))
        env = {**CLEAN, "HOLDFASTD": os.path.join(programs, "holdfastd"), "PATH": f"{programs}:{os.environ['PATH']}"}
        self.bash = subprocess.Popen(SHELL, cwd=self.dir, env=env, text=True, stdin=subprocess.PIPE,
                                     stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        try:
            if "UP" not in self.run("ip link set lo up && ip link show lo"):
                raise Skip("no network namespace can be made here")
        except (AssertionError, BrokenPipeError):
            raise Skip("no network namespace can be made here") from None

    def run(self, command):
        """What it prints. One that does not end takes the shell with it."""
        watch = threading.Timer(4 * PATIENCE, self.bash.kill)
        watch.start()
        self.bash.stdin.write(f"{command}\necho; echo '{MARK}'\n")
        self.bash.stdin.flush()
        lines = []
        for line in self.bash.stdout:
            if line.rstrip("\n") == MARK:
                break
            lines.append(line.rstrip())
        else:
            raise AssertionError(f"the shell ended, or did not answer for {4 * PATIENCE:.0f} s, at: {command}\n"
                                 + "\n".join(lines[-20:]))
        watch.cancel()
        return "\n".join(lines).strip("\n")

    def close(self):
        self.bash.kill()
        self.bash.wait()
        shutil.rmtree(self.dir, ignore_errors=True)


def shape(text):
    """A text without what differs from run to run."""
    text = re.sub(r"^warning: node \d+: votes take \d+ ms to store\n", "", text, flags=re.M)  # a busy disk
    for pattern, sign in ((r"\b[0-9a-f]{16,}\b", "ID"), (r"(voter|learner) +(yes|no)", r"\1 ?"),
                          (r"leader|follower", "ROLE"), (r"from 127\.0\.0\.1:\d+", "from NODE"),
                          (r"127\.0\.0\.1:(\d+)", r"port-\1"),
                          (r"(?<![\d-])\d[\d.:TZ-]*( ?(B|kB|MB|GB|ms|s|min)\b)?", "#"), (r"\s+", " ")):
        text = re.sub(pattern, sign, text)
    return text.strip()


def is_same(answer, expected, is_exact):
    """is_exact: only long numbers differ, the positions and times of `holdfast log`, and the measures of a move."""
    if is_exact:
        answer, expected = (re.sub(r"^[\d.]+ \d{4}-\S+Z ", "PLACE ", text, flags=re.M) for text in (answer, expected))
        answer, expected = (MEASURE.sub("#", text) for text in (answer, expected))
        return re.fullmatch(re.sub(r"\d{4,}", r"\\d+", re.escape(expected)), answer) is not None
    return shape(answer) == shape(expected)


class Page:
    """Runs a page; `text` becomes the page with the answers of this run."""

    def __init__(self, name, shell, is_exact):
        self.path, self.shell, self.is_exact = os.path.join(TOP, "docs", name), shell, is_exact
        self.numbers = {}  # of the page -> of this run
        self.wrong = []

    def command(self, text):
        return re.sub(r"\d+\.\d+|\d{4,}", lambda m: self.numbers.get(m.group(), m.group()), text)

    def ask(self, command, expected):
        """The answer; a look is repeated until it is the one of the page, and so is what was refused for now."""
        end = time.monotonic() + PATIENCE
        command = self.command(command)
        while True:
            answer = self.shell.run(command)
            if is_same(answer, expected, self.is_exact):
                break
            if not (LOOKS.search(command) or answer.endswith(": try again")) or time.monotonic() > end:
                self.wrong.append(f"{command}\n--- the page says:\n{expected}\n--- it is:\n{answer}")
                break
            time.sleep(0.05)
        for theirs, ours in zip(expected.splitlines(), answer.splitlines()):
            if theirs.startswith("(integer) ") and ours.startswith("(integer) "):
                self.numbers.setdefault(theirs[10:], ours[10:])
            elif POSITION.match(theirs) and POSITION.match(ours):
                self.numbers.setdefault(theirs.split()[0], ours.split()[0])
        return answer

    def block(self, lines):
        """One command after the other, each with the answer below it."""
        out = []
        while lines:
            n = 1
            while lines[n - 1].endswith("\\"):
                n += 1
            end = next((i for i in range(n, len(lines)) if lines[i].startswith("$ ")), len(lines))
            command, answer, lines = "\n".join(lines[:n]), lines[n:end], lines[end:]
            out.append(self.command(command))
            command = re.sub(r"^redis-cli", "redis-cli --no-raw", command[2:].split("  # ")[0])
            typed = [line[2:] for line in answer if line.startswith("> ")]
            if typed:  # into one redis-cli, which shows its answers only
                self.ask("\n".join([f"{command} <<'END'", *typed, "END"]),
                         "\n".join(line for line in answer if not line.startswith("> ")))
                out += answer
            else:
                out += filter(None, [self.ask(command, "\n".join(answer))])
        return out

    def run(self, rewrite=False):
        with open(self.path, encoding="utf-8") as f:
            parts = re.split(r"(?ms)^(```\w*\n\$ .*?^```\n|<!-- run: .*? -->\n)", f.read())
        for i, part in enumerate(parts):
            if part.startswith("<!-- run: "):
                self.shell.run(part[len("<!-- run: "):-len(" -->\n")])
            elif part.startswith("```") and "\n$ " in part:
                first, *lines, last = part.splitlines()
                parts[i] = "\n".join([first, *self.block(lines), last, ""])
        if rewrite:
            with open(self.path, "w", encoding="utf-8") as f:
                f.write("".join(parts))
        assert not self.wrong, f"{os.path.relpath(self.path, TOP)}: " + "\n\n".join(self.wrong)


def check(name, before="", is_exact=False, rewrite=False):
    shell = Shell()
    try:
        shell.run(before)
        Page(name, shell, is_exact).run(rewrite)
    finally:
        shell.close()


def test_examples_for_clients():
    up = "deploy/cluster up; until holdfast status | grep 'feature level [3-9]'; do sleep 0.05; done"
    for name in ("use/clients.md", "use/consistency.md", "use/sessions.md", "use/locks.md", "use/transactions.md",
                 "use/scripts.md", "operate/cli.md"):
        check(name, before=up, is_exact=True)


def test_examples_for_topics():
    if shutil.which("kcat") is None:
        raise Skip("no kcat here")
    up = "deploy/cluster up; until holdfast status | grep 'feature level [5-9]'; do sleep 0.05; done"
    check("use/topics.md", before=up, is_exact=True)


def test_examples_for_sql():
    up = "deploy/cluster up; until holdfast status | grep 'feature level [5-9]'; do sleep 0.05; done"
    check("use/sql.md", before=up, is_exact=True)


def test_examples_with_redis():
    if shutil.which("redis-server") is None:
        raise Skip("no redis-server here")
    up = "deploy/cluster up; until holdfast status | grep 'feature level [5-9]'; do sleep 0.05; done"
    check("use/moving-from-redis.md", before=up, is_exact=True, rewrite="--rewrite" in sys.argv)


def test_examples_for_operators():
    up = "deploy/cluster up; until holdfast status | grep 'feature level [5-9]'; do sleep 0.05; done"
    for name in "operate/install.md", "operate/operations.md", "operate/disasters.md", "operate/topics.md":
        check(name, rewrite="--rewrite" in sys.argv)
    for name in ("../README.md", "operate/monitoring.md", "operate/backups.md", "operate/upgrading.md",
                 "operate/archive.md"):
        check(name, before=up, rewrite="--rewrite" in sys.argv)
    check("operate/zones.md")
    check("operate/security.md", before=up, is_exact=True)
    check("internals/store.md", before=f"{up}; holdfast cli SET user:1 ada", rewrite="--rewrite" in sys.argv)


@functools.cache
def help_of(*command):
    """The output of --help, or None if the command does not exist."""
    done = subprocess.run([*command, "--help"], env=CLEAN, capture_output=True, text=True, timeout=PATIENCE)
    return done.stdout if done.returncode == 0 else None


def unknown_options(arguments, usage):
    option = r"(?<![\w-])--[a-z][a-z0-9-]*"
    known = {"--help", "--print-docs", *re.findall(option, usage)}  # not every help lists these two
    return [name for name in re.findall(option, arguments) if name not in known]


def unknown_names(text, commands):
    """Yields the subcommands, options and HF.* commands that a page names and that do not exist. `commands` is the
    server's COMMAND LIST."""
    # Not commands: directories, and the values of variables and options.
    text = re.sub(r"(=|/etc/|/lib/| -u | --[a-z]+ )(\S*holdfastd?|deploy/cluster)(?= )", "", text)
    text = text.replace("\\\n", " ").replace("deploy/cluster ", "holdfast dev ")
    text = re.sub(r"(?s)```.*?```|`[^`]+`", lambda m: m[0] if m[0][1] == "`" else " ".join(m[0].split()), text)
    rest = r"((?:(?!holdfastd? )[^`|;&#\n])*)"  # up to the end of the code span or shell command

    for subcommand, arguments in re.findall(rf"(?<![\w.-])holdfast ([a-z][a-z-]*){rest}", text):
        usage = help_of(HOLDFAST, subcommand)
        if usage is None:
            yield f"holdfast {subcommand}"
            continue
        word = re.match(r"(?: +--[a-z-]+ [^\s-]\S*)* +([a-z][a-z-]*)", arguments)
        if word and (subcommand, word[1]) == ("bench", "topic"):
            usage = help_of(HOLDFAST, "bench", "topic")
        if word and subcommand == "archive":
            usage += help_of(HOLDFAST, "archive", word[1]) or ""
        if word and subcommand in ("archive", "backup", "dev", "group", "member", "topic"):
            # The help has each word at the start of a line, in a usage line, or after another one, as in "; resume N".
            if not re.search(rf"(?m)(^  |holdfast {subcommand} ){word[1]}(\s|$)|; +{word[1]} N\b", usage):
                yield f"holdfast {subcommand} {word[1]}"
        yield from (f"holdfast {subcommand} {option}" for option in unknown_options(arguments, usage))

    for arguments in re.findall(rf"\bholdfastd {rest}", text):
        yield from (f"holdfastd {option}" for option in unknown_options(arguments, help_of(HOLDFASTD)))

    containers = {name.split("|")[0] for name in commands if "|" in name}
    for name, word in re.findall(r"\b(HF\.[A-Z]+)(?: ([A-Z]+)\b)?", text):
        if name.lower() not in commands:
            yield name
        elif word and name.lower() in containers and f"{name}|{word}".lower() not in commands:
            yield f"{name} {word}"


def test_named_commands_exist():
    with Cluster(1) as cluster:
        commands = {name.decode() for name in cluster.leader().call("COMMAND", "LIST")}

    sample = """`holdfast member list`, `holdfast member
        transfer`, `holdfast promote`, `holdfast backup verify FILE`, `holdfast backup --output FILE`,
        `deploy/cluster --dir d reboot 1`, `HF.LOCK NAME`, `HF.MUTEX`, `HF.LEASE GRANT`, `HF.LEASE RENEW`
        ```
        $ holdfastd --dir d \\
            --replicaof host | tail --lines 1
        ```"""
    assert list(unknown_names(sample, commands)) == [
        "holdfast member transfer", "holdfast promote", "holdfast backup --output", "holdfast dev reboot",
        "holdfastd --replicaof", "HF.MUTEX", "HF.LEASE RENEW"]

    pages = [*glob.glob("*.md", root_dir=TOP), *glob.glob("docs/**/*.md", root_dir=TOP, recursive=True)]
    assert {"README.md", "docs/reference/commands.md"} <= set(pages), pages
    unknown = []
    for page in sorted(pages):
        with open(os.path.join(TOP, page), encoding="utf-8") as f:
            unknown += [f"{page}: {name}" for name in unknown_names(f.read(), commands)]
    assert not unknown, "these do not exist:\n" + "\n".join(unknown)


if __name__ == "__main__":
    run_tests([v for k, v in sorted(globals().items()) if k.startswith("test_")])
