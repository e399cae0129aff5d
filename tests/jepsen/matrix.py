#!/usr/bin/env python3
"""The fault harness over its workloads and faults. Ends with `N passed, N failed, N skipped`.

    tests/jepsen/matrix.py [part of a name ...]          the short matrix, two to three minutes
    tests/jepsen/matrix.py --round 7                     the same with other seeds
    tests/jepsen/matrix.py --long [--time S] [--seeds N] every workload under every fault, hours

HOLDFAST_JEPSEN is the program (build/tests/jepsen/holdfast-jepsen), HOLDFASTD the server (found by the program)."""
import argparse
import contextlib
import functools
import glob
import html.parser
import os
import re
import shlex
import shutil
import subprocess
import sys
import tempfile
import time

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "cluster"))
from harness import Skip, free_ports, run_tests  # noqa: E402 (the cluster suite's; it has to be found first)

JEPSEN = os.environ.get("HOLDFAST_JEPSEN", "build/tests/jepsen/holdfast-jepsen")
VALID, INVALID, UNDECIDED, WRONG_USE, BROKEN = 0, 1, 2, 64, 70
TURNS = 4
WORKLOADS = ("register", "append", "bank", "session", "bounded", "once", "lock", "stream", "queue", "set", "counter",
             "unique", "ttl", "list", "zset", "wait", "group", "topic", "news", "cache", "broker", "sql", "ledger",
             "copy", "tenants", "calls")
FAULTS = ("kill", "pause", "partition", "clock", "member", "disk", "net", "damage")
EXTENSION = "--extension --workload bank,sql,ledger,tenants"
CLIENTS_HIT = "in transactions: [1-9][0-9]* kills, [1-9][0-9]* pauses, [1-9][0-9]* disconnections"
# Shards, the voters of each, and the other faults.
SHARDED = ((5, 3, "none"), (2, 5, "all"), (4, 3, "all"), *((3, 3, fault) for fault in FAULTS))
# Shards (0: one), the source of the restore, and the faults. Few workloads share the rate, so that many writes of the
# topics are near the restore point.
RESTORED = ((0, "archive", "all"), (0, "backup", "all"), (2, "archive", "none"), (4, "archive", "all"),
            (3, "backup", "all"))

# Name, expected verdict, what it must say, arguments. Every workload and every fault is in one of them.
SHORT = [
    ("keys", VALID, "",
     "--workload register,append,stream,ttl --faults kill,pause,partition --time 10 --nodes 5 --seed 1"),
    # A write can overtake a read of its pipeline only if the network is slower than the disk.
    ("pipelines", VALID, "", "--workload register --faults net --time 8 --seed 1"),
    ("reads", VALID, "",
     "--workload session,bounded,cache,bank,counter --faults partition,pause,kill,net --time 10 --seed 2"),
    ("retries", VALID, "",
     "--workload once,lock,queue,unique,list,zset --faults kill,partition,pause --time 10 --seed 3"),
    ("waiting", VALID, "",
     "--workload wait,group,topic,news --faults kill,partition,pause,net --time 10 --seed 8 "
     "--server-args '--io-threads 2'"),
    ("broker", VALID, "[1-9][0-9]* transactions committed.* [1-9][0-9]* offsets committed",
     "--workload broker --faults kill,pause,partition --time 10 --seed 10"),
    ("tables", VALID, "[1-9][0-9]* atomic transfers committed, [1-9][0-9]* undone",
     "--workload sql,ledger --faults kill,pause,partition --time 10 --seed 11"),
    ("calls", VALID, "[1-9][0-9]* refusals; [1-9][0-9]* timers fired, [1-9][0-9]* canceled",
     "--workload calls --faults kill,pause,partition --quiet 0.5 --time 6 --seed 12"),
    ("applications", VALID, CLIENTS_HIT,
     f"{EXTENSION} --faults client,kill,pause,partition --rate 300 --quiet 0.5 --time 10 --seed 1"),
    ("extension-faults", VALID, CLIENTS_HIT, f"{EXTENSION} --faults all --rate 400 --quiet 1 --time 40 --seed 2"),
    ("extension-split", VALID, r"1 splits, 1 moves(.|\n)*from the archive",
     f"{EXTENSION} --shards 2 --restore archive --faults client,kill --rate 250 --quiet 1 --time 15 --seed 1"),
    # Only the extension uses the level in this workload.
    ("extension-stale", INVALID, "sql +INVALID",
     "--extension --workload sql --level eventual --faults partition --quiet 0.5 --time 6 --seed 6"),
    ("members", VALID, "", "--workload all --faults member,clock --time 12 --seed 4"),
    ("disks", VALID, "[1-9][0-9]* unsynced writes lost",
     "--workload register,stream,queue,set,append,list,zset,sql --faults disk --quiet 1 --time 14 --seed 4"),
    ("damage", VALID, "[1-9][0-9]* of [0-9]+ damaged files",
     "--workload register,bank,once,stream,zset,ledger --faults damage --quiet 0 --time 20 --seed 1"),
    ("wrong apply", VALID, "1 of 1 wrong applies",
     "--workload register,append,cache --faults damage --time 1 --seed 2"),
    ("relays", VALID, "", "--workload all --faults partition,kill,net --relay --time 10 --seed 5"),
    # One split, one move and a restore. The verdict is undecided unless each step has had its kills.
    ("shards", VALID, r"1 splits, 1 moves.* cleanup 1, move 1(.|\n)*from the archive: 2 shards(.|\n)*copies restored",
     "--workload all --shards 2 --restore archive --rate 300 --quiet 0 --time 0.1 --seed 1"),
    ("tenants", VALID, "[1-9][0-9]* restored; .* [1-9][0-9]* with restored orders",
     "--workload tenants --shards 2 --faults kill,pause,partition --clients 6 --rate 200 --time 15 --seed 1"),
    ("backup", VALID, r"from a backup: 1 shard(.|\n)*copies restored",
     "--workload copy,ledger --restore backup --time 1 --seed 1"),
    # All that was asked for happens, also in a short time.
    ("turns", VALID, "faults: kill [1-9][0-9]* pause [1-9][0-9]* partition [1-9][0-9]* clock [1-9]",
     "--workload register --faults kill,pause,partition,clock --time 1 --seed 1"),
    # What the levels do not promise is seen, by each checker: the harness is not blind.
    ("eventual", INVALID, r"register +INVALID(.|\n)*session +INVALID(.|\n)*cache +INVALID",
     "--workload register,session,cache --level eventual --faults partition,pause --time 8 --rate 1200 --seed 6"),
    ("eventual streams", INVALID, r"stream +INVALID",
     "--workload stream --level eventual --faults partition,pause --time 8 --rate 1200 --seed 6"),
    ("uncommitted", INVALID, r"(aborted|dirty) read(.|\n)*copy +INVALID",
     "--workload broker,copy --level eventual --time 1 --rate 1000 --seed 6"),
    ("partial", INVALID, "wrong total", "--workload ledger --no-atomic --time 2 --seed 6"),
]


def long_matrix(seconds, seeds):
    for seed in range(1, seeds + 1):
        for shards, nodes, fault in SHARDED:
            yield (f"shards-{shards}x{nodes}-{fault}-{seed}", VALID, "",
                   f"--workload all --shards {shards} --faults {fault} --time {2 * seconds} --nodes {nodes} "
                   f"--seed {seed}")
        for shards, source, fault in RESTORED:
            yield (f"restore-{shards}-{source}-{fault}-{seed}", VALID, "copies restored",
                   f"--workload copy,broker,ledger,sql,set --restore {source} --faults {fault} --time {seconds} "
                   f"--rate 1000 --clients 30 --seed {seed}" + (f" --shards {shards}" if shards else ""))
        for name, options in (*((fault, f"--faults client,{fault}") for fault in FAULTS),
                              ("five", "--faults all --nodes 5"),
                              ("leases", "--faults all --server-args '--lease-ms 400'"),
                              ("shards", "--faults all --shards 3 --restore backup")):
            yield f"extension-{name}-{seed}", VALID, "", f"{EXTENSION} {options} --time {seconds} --seed {seed}"
        for nodes in (3, 5):
            for fault in FAULTS:
                yield (f"all-{fault}-{nodes}-{seed}", VALID, "",
                       f"--workload all --faults {fault} --time {seconds} --nodes {nodes} --seed {seed}")
            yield (f"leases-{nodes}-{seed}", VALID, "",
                   f"--workload all --faults all --time {seconds} --nodes {nodes} --seed {seed} "
                   "--server-args '--lease-ms 400'")
            for workload in WORKLOADS:
                yield (f"{workload}-all-{nodes}-{seed}", VALID, "",
                       f"--workload {workload} --faults all --time {seconds} --nodes {nodes} --seed {seed}")


def reseeded(arguments, more):
    words = shlex.split(arguments)
    at = words.index("--seed") + 1
    return shlex.join([*words[:at], str(int(words[at]) + more), *words[at + 1:]])


class Page(html.parser.HTMLParser):
    """The report must be whole, and need nothing from outside."""

    ALONE = ("meta", "br", "hr")

    def __init__(self, text):
        super().__init__()
        self.open, self.wrong = [], []
        self.feed(text)
        self.close()
        self.wrong += [f"<{tag}> is not closed" for tag in self.open]
        self.wrong += re.findall(r"https?://[^ ]*|\bnan\b|\binf\b", text.split("</style>")[-1])

    def handle_starttag(self, tag, attrs):
        if tag not in self.ALONE:
            self.open.append(tag)
        self.wrong += [f"{tag} {name}" for name, _ in attrs if name in ("src", "href")]

    def handle_endtag(self, tag):
        if not self.open or self.open.pop() != tag:
            self.wrong.append(f"</{tag}>")

    def handle_startendtag(self, tag, attrs):
        pass


def look_at_histories(out, expected):
    histories = glob.glob(os.path.join(out, "**", "*.history"), recursive=True)
    done = subprocess.run([JEPSEN, "check", *histories], stdin=subprocess.DEVNULL, capture_output=True, text=True,
                          timeout=600)
    return "" if done.returncode == expected else f"judged again: {done.returncode}\n{done.stdout}{done.stderr}"


def look_at_files(out, expected):
    """What a run has left: the histories say the same again, and the page is one."""
    with open(os.path.join(out, "report.html"), encoding="utf-8") as page:
        return look_at_histories(out, expected) or "\n".join(Page(page.read()).wrong[:10])


def jepsen(arguments, out):
    """Runs the program; exit code and all that it says."""
    # Time to recover is for hangs: a busy machine is no anomaly.
    command = [JEPSEN, "--rate", "500", "--recover", "60", *arguments, "--out", out]
    done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=3600)
    return done.returncode, f"{shlex.join(command)}\n{done.stdout}{done.stderr}"


def one_run(expected, says, arguments, out):
    """What is wrong with it, or nothing.

    A run that must be valid is so the first time. What it must have met (an anomaly that the level allows, writes that
    a loss of power took) is a matter of chance, though a likely one: when a slow machine let nothing happen, other
    seeds have a turn."""
    server = ["--server", os.environ["HOLDFASTD"]] if "HOLDFASTD" in os.environ else []
    if server:
        server += ["--tool", os.path.join(os.path.dirname(server[1]), "holdfast")]
    for turn in range(TURNS):
        code, text = jepsen([*shlex.split(reseeded(arguments, 100 * turn)), *server], out)
        if code not in (VALID, expected):
            break
        if code == expected and re.search(says, text):
            return look_at_files(out, expected)
        if code == expected and "damage" in arguments and "network namespaces are not available" in text:
            raise Skip("the harness damages files only in namespaces, which this system does not allow")
    return f"exit code {code}, expected {expected} and {says or 'nothing else'}; {text}"


def own_cluster(out):
    """A cluster that is there already, with a hook for the faults."""
    port = free_ports(3)
    hook = f"{out}.hook"
    with open(hook, "w", encoding="utf-8") as script:
        command = [os.path.join(HERE, "..", "..", "deploy", "cluster"), "--dir", f"{out}.nodes",
                   "--base-port", str(port)]
        script.write(f'#!/bin/sh\nexec {shlex.join(command)} "$@"\n')
    os.chmod(hook, 0o755)
    up = subprocess.run([hook, "up", "3"], stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=300)
    try:
        if up.returncode != 0:
            return f"no cluster: {up.stdout}{up.stderr}"
        nodes = ",".join(f"127.0.0.1:{port + i}" for i in range(3))
        code, text = jepsen(["--cluster", nodes, "--hook", hook, "--faults", "kill,pause,client", "--time", "6",
                             "--workload", "register,append,queue,bank", "--extension"], out)
        if code != VALID or not re.search(r"faults: kill [1-9]", text):
            return f"exit code {code}; {text}"
        # This hook cannot shift clocks: then nothing is shown.
        code, text = jepsen(["--cluster", nodes, "--hook", hook, "--faults", "clock", "--time", "1"], out)
        is_told = "verdict: undecided: the hook never performed: clock" in text
        return "" if code == UNDECIDED and is_told else f"exit code {code}; {text}"
    finally:
        subprocess.run([hook, "wipe"], stdin=subprocess.DEVNULL, capture_output=True, timeout=300, check=False)


def misuse(out):
    """What cannot be done is refused, before anything is started."""
    for arguments, says in ((["--faults", "disk", "--shims", out], "the shims were not found"),
                            (["--faults", "kil"], "invalid argument: kil"),
                            (["--restore", "archive"], "--restore requires append"),
                            (["--faults", "client"], "requires --extension"),
                            (["--extension"], "--extension requires bank"),
                            (["--shards", "6"], "at most 15 in all"),
                            (["check"], "a history file is required")):
        done = subprocess.run([JEPSEN, *arguments], stdin=subprocess.DEVNULL, capture_output=True, text=True,
                              timeout=60)
        if done.returncode != WRONG_USE or says not in done.stderr:
            return f"{arguments}: exit code {done.returncode}; {done.stderr}"
    return ""


def interrupted(out):
    """Whoever loses patience keeps what was seen, and can have it judged."""
    command = [JEPSEN, "--faults", "pause", "--time", "600", "--verbose", "--out", out]
    if "HOLDFASTD" in os.environ:
        command += ["--server", os.environ["HOLDFASTD"]]
    with subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL,
                          stderr=subprocess.PIPE, text=True) as harness:
        # Clients have been at work for a while when the first fault begins.
        for line in harness.stderr:
            if " begin " in line:
                break
        harness.terminate()
        said = harness.communicate(timeout=120)[1]
    if harness.returncode != BROKEN or "not finished: interrupted" not in said:
        return f"exit code {harness.returncode}; {said}"
    return look_at_histories(out, VALID)


def nothing_left(out):
    """Killed in the midst of it, the harness takes its nodes, networks and file systems with it."""
    with contextlib.ExitStack() as held:
        return find_leftovers(out, held)


def find_leftovers(out, held):
    command = [JEPSEN, "--faults", "disk,clock,partition", "--time", "600", "--out", out]
    if "HOLDFASTD" in os.environ:
        command += ["--server", os.environ["HOLDFASTD"]]
    with subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL,
                          stderr=subprocess.DEVNULL) as harness:
        end = time.monotonic() + 120
        while len(nodes_of(out)) < 3 and harness.poll() is None and time.monotonic() < end:
            time.sleep(0.05)
        began = nodes_of(out)
        # Where namespaces are not allowed the nodes are in ours.
        networks = {network_of(pid) for pid in began} - {network_of("self")}
        # The kernel reuses the number of a namespace once nothing refers to it, perhaps for another suite.
        for pid in began:
            held.enter_context(open(f"/proc/{pid}/ns/net", "rb"))
        harness.kill()
    if len(began) < 3:
        return f"{len(began)} nodes were started"
    # An exiting process loses its command line before it leaves its namespaces.
    end = time.monotonic() + 60
    while (left := leftovers(out, networks)) and time.monotonic() < end:
        time.sleep(0.05)
    return "\n".join(left)


def leftovers(out, networks):
    left = [f"process {pid}" for pid in nodes_of(out)]
    left += [f"network of process {pid}" for pid in processes() if network_of(pid) in networks]
    with open("/proc/self/mounts", encoding="utf-8") as mounts:
        return left + [line for line in mounts if out in line]


def processes():
    return [name for name in os.listdir("/proc") if name.isdigit()]


def nodes_of(out):
    """Servers with their data below this folder."""
    found = []
    for pid in processes():
        try:
            with open(f"/proc/{pid}/cmdline", encoding="utf-8") as file:
                words = file.read().split("\0")
        except OSError:
            continue
        if any(was == "--dir" and word.startswith(out + "/") for was, word in zip(words, words[1:])):
            found.append(pid)
    return found


def network_of(pid):
    try:
        return os.readlink(f"/proc/{pid}/ns/net")
    except OSError:
        return None


def as_test(name, find_fault):
    """find_fault returns what is wrong, or nothing. The histories and reports of a failure are kept."""
    def test():
        folder = tempfile.mkdtemp(prefix="holdfast-jepsen-")
        wrong = find_fault(os.path.join(folder, name))
        assert not wrong, f"{wrong}\nhistories and reports: {folder}"
        shutil.rmtree(folder, ignore_errors=True)
    test.__name__ = name
    return test


def main():
    parser = argparse.ArgumentParser(description="the fault harness over its workloads and faults")
    parser.add_argument("--long", action="store_true")
    parser.add_argument("--time", type=int, default=60)
    parser.add_argument("--seeds", type=int, default=5)
    parser.add_argument("--percent", default="1..100", metavar="A..B", help="only this part of the runs")
    parser.add_argument("--round", type=int, default=0, help="other seeds for the short matrix")
    parser.add_argument("--skip", nargs="*", default=[], metavar="NAME", help="runs to leave out")
    parser.add_argument("names", nargs="*")
    options = parser.parse_args()
    runs = list(long_matrix(options.time, options.seeds)) if options.long else [
        (name, expected, says, reseeded(arguments, 1000 * options.round)) for name, expected, says, arguments in SHORT]
    tests = [(name, functools.partial(one_run, *rest)) for name, *rest in runs]
    tests += [("own-cluster", own_cluster), ("misuse", misuse), ("interrupted", interrupted),
              ("nothing-left", nothing_left)]
    first, last = map(int, options.percent.split(".."))
    tests = tests[len(tests) * (first - 1) // 100:len(tests) * last // 100]
    sys.argv[1:] = options.names
    run_tests([as_test(name, test) for name, test in tests if name not in options.skip], programs=[JEPSEN])


if __name__ == "__main__":
    main()
