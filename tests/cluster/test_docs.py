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

from harness import CLEAN, HOLDFAST, HOLDFASTD, PATIENCE, Cluster, Skip, run_tests
from manual import check
from releases import TOP


def test_examples_for_clients():
    up = "deploy/cluster up; until holdfast status | grep 'feature level [3-9]'; do sleep 0.05; done"
    for name in ("use/clients.md", "use/consistency.md", "use/sessions.md", "use/locks.md", "use/transactions.md",
                 "use/scripts.md", "use/timers.md", "operate/cli.md", "operate/cli-topics.md", "operate/cli-sql.md",
                 "operate/import-export.md"):
        check(name, before=up, is_exact=True)


def test_examples_for_topics():
    if shutil.which("kcat") is None:
        raise Skip("no kcat here")
    up = "deploy/cluster up; until holdfast status | grep 'feature level [5-9]'; do sleep 0.05; done"
    check("use/topics.md", before=up, is_exact=True)
    check("use/topic-defaults.md", before=up, is_exact=True)


def test_examples_for_sql():
    up = "deploy/cluster up; until holdfast status | grep 'feature level [5-9]'; do sleep 0.05; done"
    check("use/sql.md", before=up, is_exact=True)
    check("use/slow-queries.md", before=up, rewrite="--rewrite" in sys.argv)
    check("operate/import-csv.md", before=up, is_exact=True)
    check("use/sql-drivers.md", before=up, is_exact=True)
    check("use/sql-migrations.md", before=up.replace("[5-9]", "[7-9]"), is_exact=True)
    check("use/sql-transactions.md", before=up.replace("[5-9]", "[6-9]"), is_exact=True)
    check("use/sql-dialect.md", before=up.replace("[5-9]", "[6-9]"), is_exact=True)
    check("use/sql-databases.md", before=up.replace("[5-9]", "[7-9]"), is_exact=True)


def test_examples_for_databases_in_the_tool():
    up = "deploy/cluster up; until holdfast status | grep 'feature level [7-9]'; do sleep 0.05; done"
    check("operate/cli-databases.md", before=up, rewrite="--rewrite" in sys.argv)


def test_examples_for_tenants():
    up = "deploy/cluster up; until holdfast status | grep 'feature level [7-9]'; do sleep 0.05; done"
    check("use/tenants.md", before=up, rewrite="--rewrite" in sys.argv)
    check("operate/tenants.md", before=up, rewrite="--rewrite" in sys.argv)


def test_examples_with_redis():
    if shutil.which("redis-server") is None:
        raise Skip("no redis-server here")
    up = "deploy/cluster up; until holdfast status | grep 'feature level [5-9]'; do sleep 0.05; done"
    check("use/moving-from-redis.md", before=up, is_exact=True, rewrite="--rewrite" in sys.argv)


def test_examples_for_operators():
    up = "deploy/cluster up; until holdfast status | grep 'feature level [5-9]'; do sleep 0.05; done"
    for name in ("operate/install.md", "operate/operations.md", "operate/disasters.md", "operate/topics.md",
                 "operate/space.md"):
        check(name, rewrite="--rewrite" in sys.argv)
    for name in ("operate/monitoring.md", "operate/backups.md", "operate/upgrading.md", "operate/archive.md"):
        check(name, before=up, rewrite="--rewrite" in sys.argv)
    check("operate/zones.md")
    check("operate/security.md", before=up, is_exact=True)
    check("operate/tls.md", is_exact=True)
    check("operate/rates.md", before=up, is_exact=True)
    check("operate/kafka-security.md", before=up, is_exact=True)
    check("internals/store.md", before=f"{up}; holdfast cli SET user:1 ada", rewrite="--rewrite" in sys.argv)


@functools.cache
def help_of(*command, flag="--help"):
    """The output of --help, or None if the command does not exist."""
    done = subprocess.run([*command, flag], env=CLEAN, capture_output=True, text=True, timeout=PATIENCE)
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
        if word and subcommand in ("archive", "backup", "database", "dev", "group", "member", "tenant", "topic"):
            # The help has each word at the start of a line, in a usage line, or after another one, as in "; resume N".
            if not re.search(rf"(?m)(^  |holdfast {subcommand} ){word[1]}(\s|$)|; +{word[1]} N\b", usage):
                yield f"holdfast {subcommand} {word[1]}"
        yield from (f"holdfast {subcommand} {option}" for option in unknown_options(arguments, usage))

    for arguments in re.findall(rf"\bholdfastd {rest}", text):
        usage = help_of(HOLDFASTD, flag="--help-all")
        yield from (f"holdfastd {option}" for option in unknown_options(arguments, usage))

    containers = {name.split("|")[0] for name in commands if "|" in name}
    for name, word in re.findall(r"\b(HF\.[A-Z]+)(?: ([A-Z]+(?:-[A-Z]+)*)\b)?", text):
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
