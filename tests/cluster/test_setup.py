#!/usr/bin/env python3
"""holdfast setup: from the package to the first write on machines of their own, each in a network namespace with its
own address. Run: HOLDFASTD=build/holdfastd tests/cluster/test_setup.py [part of a test's name ...] [--rewrite]"""
import hashlib
import json
import os
import pty
import re
import shlex
import shutil
import stat
import subprocess
import sys
import tempfile
import time

from harness import CLEAN, HOLDFAST, HOLDFASTD, PATIENCE, Skip, run_tests, tool, wait_for
from manual import Page
from releases import NEW_LEVEL, TOP
from shells import machines, pasted
from stored import unpacked

PACKAGE_TO_WRITE_S = 60  # what an operator may need
NOBODY = [f"198.51.100.{i}" for i in range(18)]  # addresses for documentation, which no machine has
THREE = NOBODY[1:4]


def test_three_machines_step_by_step():
    """The page, which needs five."""
    with machines(*(f"10.0.0.{i}" for i in range(1, 6))) as shell:
        Page("operate/three-machines.md", shell, is_exact=False).run("--rewrite" in sys.argv)
        assert shell.run("ssh 10.0.0.5 'holdfastd --check /etc/holdfast.conf >/dev/null && echo good'") == "good"


def prometheus_scrapes(shell, instances):
    """With the job as setup wrote it, but for its interval."""
    if shutil.which("prometheus") is None:
        raise Skip("no prometheus here")
    shell.run("mkdir prometheus; cp holdfast-setup/{ca.crt,prometheus-password} prometheus\n"
              "sed s/15s/1s/ holdfast-setup/prometheus.yml >prometheus/prometheus.yml\n"
              "prometheus --config.file=prometheus/prometheus.yml --storage.tsdb.path=prometheus "
              "--web.listen-address=127.0.0.1:9090 2>prometheus/log &")

    def scraped():
        answer = shell.run("promtool query instant -o json http://127.0.0.1:9090 "
                           """'holdfast_metrics_restricted{job="holdfast", cluster="main"} == 0' 2>/dev/null""")
        return sorted(row["metric"]["instance"] for row in json.loads(answer or "[]"))
    wait_for("Prometheus to scrape all nodes", lambda: scraped() == sorted(instances))
    shell.run("kill $!; wait $!")


def test_names_ipv6_and_tls():
    """Machines that know their own name as 127.0.1.1, as on Debian; and how long it takes to the first write."""
    with machines("10.0.0.1", "10.0.0.2", "10.0.0.3") as shell:
        shell.run(r"""
            printf '127.0.0.1 localhost\n10.0.0.1 db1.example\n10.0.0.2 db2.example\n' >hosts
            mount --bind hosts /etc/hosts; ip addr add fd00::100/64 dev lan nodad
            for i in 1 2 3; do
                { echo "127.0.1.1 db$i.example"; grep -v "db$i" hosts; } >machines/10.0.0.$i/etc/hosts
                ssh 10.0.0.$i ip addr add fd00::$i/64 dev eth0 nodad
            done
            ln -s 10.0.0.1 machines/db1.example; ln -s 10.0.0.2 machines/db2.example
            ln -s 10.0.0.3 machines/fd00::3; ln -s 10.0.0.3 'machines/[fd00::3]'""")
        began = time.monotonic()
        said = shell.run("holdfast setup db1.example db2.example rome=fd00::3 --tls --port 7000 "
                         """--password 'a "b\\ c'""")
        answer = shell.run(pasted(said))
        took = time.monotonic() - began
        assert answer.endswith("\nOK") and took < PACKAGE_TO_WRITE_S, (took, said, answer)
        print(f"from the package to the first write: {took:.1f} s")
        status = shell.run("holdfast status")
        assert "rome" in status and "[fd00::3]:7000" in status and "3 of 3 nodes answer" in status, status
        assert "--tls" in shell.run("HOLDFAST_TLS=no holdfast cli --server db1.example:7000 PING")
        assert shell.run("(cd / && holdfast cli GET greeting)") == "hello"
        for machine in "10.0.0.1", "10.0.0.3":
            assert "3 of 3 nodes answer" in shell.run(f"ssh {machine} holdfast status")
        assert "NOAUTH" in shell.run("HOLDFAST_PASSWORD= holdfast cli GET greeting")
        prometheus_scrapes(shell, ["db1.example:8379", "db2.example:8379", "[fd00::3]:8379"])
        # A machine with keys of its own is left as it is; one that is a node already only gets its settings anew.
        assert "the node has started" in shell.run(pasted(said).splitlines()[0])
        assert shell.run("until holdfast cli GET greeting; do sleep 0.1; done 2>/dev/null") == "hello"
        # After this crash, the key is usually only in the journal.
        shell.run("""ssh 10.0.0.2 'systemctl stop holdfast; rm -r /var/lib/holdfast*
            printf "quoting redis\\ncommit-interval 60000\\n" >/etc/holdfast.conf; systemctl start holdfast
            until holdfast cli SET mine 1; do sleep 0.1; done; kill -9 $(cat /var/lib/pid); systemctl stop holdfast'""")
        answer = shell.run(pasted(said).splitlines()[1])
        assert "has a cluster of its own with data in it" in answer and "started" not in answer, answer
        shell.run("ssh 10.0.0.2 systemctl start holdfast")
        assert shell.run("ssh 10.0.0.2 'until holdfast cli GET mine; do sleep 0.1; done' 2>/dev/null") == "1"


def test_a_machine_with_any_data_is_not_empty():
    """Then its package is purged."""
    library = shlex.quote("#!lua name=l\nredis.register_function('f', function() end)")
    with machines("10.0.0.1") as shell:
        def install_after(command):
            return shell.run("ssh 10.0.0.1 " + shlex.quote(
                f"until holdfast status | grep -q 'level {NEW_LEVEL}'; do sleep 0.05; done 2>/dev/null; "
                f"holdfast cli {command} >/dev/null") + f" && {install}")

        install = pasted(shell.run("holdfast setup 10.0.0.1")).splitlines()[0]
        for command in "SQL.EXEC 'CREATE TABLE t (a)'", "ACL SETUSER app on nopass", f"FUNCTION LOAD {library}":
            answer = install_after(command)
            assert answer.startswith("db1: this machine has a cluster of its own with data in it"), (command, answer)
            shell.run("ssh 10.0.0.1 'systemctl stop holdfast; rm -r /var/lib/holdfast*; systemctl start holdfast'")
        answer = install_after("SQL.QUERY 'SELECT 1'")
        assert "the empty cluster" in answer and "the node has started" in answer, answer

        shell.run("echo 'tier-url /srv' >>holdfast-setup/node1/holdfast.conf; chmod 777 machines/srv")
        assert "the previous settings were saved" in shell.run(install)
        shutil.copy(os.path.join(TOP, "debian/holdfast.postrm"), os.path.join(shell.dir, "machines/10.0.0.1/home"))
        left = shell.run("ssh 10.0.0.1 'systemctl stop holdfast && mount -t tmpfs none /var/log && "
                         "sh holdfast.postrm purge && ls /etc /etc/systemd/system /var/lib' | grep holdfast")
        assert left == "", left


class folder:
    """A directory; `setup` writes into what is below it."""

    def __enter__(self):
        self.path = tempfile.mkdtemp(prefix="holdfast test ")
        return self

    def __exit__(self, kind, value, trace):
        shutil.rmtree(self.path)

    def at(self, *names):
        return os.path.join(self.path, *names)

    def text(self, *names):
        with open(self.at(*names), encoding="utf-8") as f:
            return f.read()

    def append(self, name, lines, encoding="utf-8", end="\n"):
        """To the settings of a machine."""
        text = self.text("s", name, "holdfast.conf") + lines
        with open(self.at("s", name, "holdfast.conf"), "w", encoding=encoding, newline=end) as f:
            f.write(text)

    def lines(self, name):
        return set(self.text("s", name, "holdfast.conf").splitlines())

    def setup(self, *words, out="s"):
        return tool("setup", *words, "--out", self.at(out))


def test_what_is_written():
    with folder() as f:
        with open(f.at("some.deb"), "wb") as package:
            package.write(b"\0package" * 99999)
        code, out, err = f.setup("berlin=198.51.100.1,198.51.100.2", "[2001:db8::3]", "--package", f.at("some.deb"),
                                 "--kafka-port", "9092", "--sql-port", "8080", "--tls")
        assert (code, err) == (0, ""), err
        assert re.findall(r"&& ssh -t (\S+) sh (\S+)", out) == [
            (THREE[0], "berlin/install"), (THREE[1], "node2/install"), ("2001:db8::3", "node3/install")], out
        for name, mode in (("ca.key", 0o600), ("password", 0o600), ("berlin/node.key", 0o600), ("node2", 0o700),
                           ("node3/holdfast.conf", 0o600)):
            assert stat.S_IMODE(os.stat(f.at("s", name)).st_mode) == mode, name
        with open(f.at("s", "node3", "holdfast.deb"), "rb") as package:
            assert package.read() == b"\0package" * 99999
        password = f.text("s", "password").strip()
        assert re.fullmatch("[0-9a-f]{32}", password) and password not in out
        # The server takes them as they are but for the place of the certificates.
        code, out, err = f.setup("--add", "rome=198.51.100.4", "198.51.100.5")
        assert (code, err) == (0, "") and "ca.key" not in out, err
        for name in ("berlin", "node2", "node3", "rome", "node5"):
            text = f.text("s", name, "holdfast.conf")
            assert f'requirepass "{password}"' in text and re.search(r"kafka-listen \S+:9092\nkafka-tls yes\n", text)
            assert re.search(r"sql-listen \S+:8080\nsql-tls yes\n", text) and "disk-reserve-for-keys 1gb\n" in text
            with open(f.at("check"), "w", encoding="utf-8") as settings:
                settings.write(re.sub(r"/etc/holdfast/(\S+)", lambda m: f'"{f.at("s", name, m[1])}"', text))
            p = subprocess.run([HOLDFASTD, "--check", f.at("check")], capture_output=True, text=True, env=CLEAN)
            assert p.returncode == 0 and "tls-replication yes" in p.stdout, (name, p)
        assert f"join {THREE[0]}:17379,{THREE[1]}:17379,[2001:db8::3]:17379\n" in f.text("s", "rome", "holdfast.conf")
        assert f.setup(*THREE, "--no-password", "--port", "7000", out="open")[0] == 0
        assert not re.search("requirepass|kafka", f.text("open", "node1", "holdfast.conf"))
        assert not os.path.exists(f.at("open", "password"))


def test_the_user_of_prometheus():
    def rules(out="s"):
        assert stat.S_IMODE(os.stat(f.at(out, "prometheus-password")).st_mode) == 0o600
        password, job = f.text(out, "prometheus-password").strip(), f.text(out, "prometheus.yml")
        assert "username: holdfast-metrics\n" in job and password not in job and password != f.text(out, "password")
        return ["on", f"#{hashlib.sha256(password.encode()).hexdigest()}", "+hf.top|metrics"]

    def printed(*words, out="s"):
        code, text, err = f.setup(*words, out=out)
        assert code == 0, err
        return [shlex.split(line) for line in re.findall("SETUSER holdfast-metrics reset (.*)", text)]

    with folder() as f:
        assert not printed(*THREE)
        line = " ".join(["user holdfast-metrics", *rules()])
        assert not printed("--add", NOBODY[4]) + printed("--replace", "node2") + printed("--processes", "2")
        assert printed("--restore", "file:///archive") == [rules()]  # the backup has users of its own
        assert all(line in f.lines(f"node{i}") for i in range(1, 5)) and line.endswith(" ".join(rules()))
        assert printed(*THREE, "--set", "aclfile=/etc/holdfast/users", out="acl") == [rules("acl")]
        assert "holdfast-metrics" not in f.text("acl", "node1", "holdfast.conf")
        os.remove(f.at("acl", "prometheus-password"))  # as in the directory of an earlier release
        assert not printed("--remove", "node3", out="acl") and "basic_auth" not in f.text("acl", "prometheus.yml")
        assert printed("--add", NOBODY[4], out="acl") == [rules("acl")]
        assert not printed(*THREE, "--no-password", out="open") and "basic_auth" not in f.text("open", "prometheus.yml")


def test_processes_in_the_folders():
    def targets():
        return re.findall(r'- "(.*)"', f.text("s", "prometheus.yml"))

    with folder() as f:
        for words, text in ((["--processes", "17"], "from 1 to 16"),
                            (["--processes", "3", "--port", "8377"], "overlap"),
                            (["--processes", "3", "--port", "65534"], "exceed"),
                            (["--processes", "2", f"a={NOBODY[8]}", f"a-1={NOBODY[9]}"], "also of a node")):
            code, out, err = f.setup(*THREE, *words)
            assert code == 2 and text in err and os.listdir(f.path) == [], (words, code, out, err)
        assert f.setup(*THREE, "--cluster-port", "7879")[0] == 0
        f.append("node2", "# by hand\nmaxclients 7\n")
        before = f.lines("node2")
        assert "nothing else" in f.setup("--processes", "2", "--set", "zone=a")[2]
        code, out, err = f.setup("--processes", "2")
        assert (code, err, out.count("/install")) == (0, "", 3) and "7379-7380, 7879-7880, 8379-8380, and 17379" in out
        assert f.lines("node2") == before | {"processes 2"} and f"cluster-listen {THREE[1]}:7879" in before
        assert stat.S_IMODE(os.stat(f.at("s", "node2", "holdfast.conf")).st_mode) == 0o600
        assert targets() == [f"{host}:{port}" for host in THREE for port in (8379, 8380)]

        assert "  holdfast rebalance\n" in f.setup("--add", *NOBODY[4:])[1]
        assert f.setup("--add", NOBODY[0], "--processes", "3")[0] == 0
        assert "processes 2" in f.lines("node17") and "processes 3" in f.lines("node18") and len(targets()) == 37
        assert next(line for line in f.lines("node18") if line.startswith("join")).count(",") == 15
        assert "  holdfast rebalance\n" in f.setup("--replace", "node1")[1] and "name 1" in f.lines("node1")
        assert "  holdfast rebalance\n" in f.setup("--replace", "node4")[1]
        assert "replaces 1" in f.lines("node1") and "replaces node4" not in f.lines("node4")
        assert "  holdfast rebalance --without 3\n" in f.setup("--remove", "node3")[1]
        assert "  holdfast rebalance --without node5\n" in f.setup("--remove", "node5")[1]


def test_machines_get_processes_and_shards():
    with machines(*(f"10.0.0.{i}" for i in range(1, 5))) as shell:
        def wait_status(text):
            wait_for(text, lambda: text in shell.run("holdfast status"), every=0.2)

        assert shell.run(pasted(shell.run("holdfast setup 10.0.0.1 10.0.0.2 rome=10.0.0.3 --tls "
                                          f"--set peer-secret={'5e' * 32}"))).endswith("\nOK")
        shell.run("ssh 10.0.0.2 'echo maxclients 700 >>/etc/holdfast.conf'")
        answer = shell.run(pasted(shell.run("holdfast setup --processes 2")))
        assert answer.count("the node has started") == 3 and "maxclients is kept" in answer, answer
        for name in "1-1", "2-1", "rome-1":
            wait_status(name)
        answer = shell.run("holdfast rebalance --shards 2 && echo done")
        assert answer.endswith("done"), answer
        answer = shell.run(pasted(shell.run("holdfast setup --processes 1")).splitlines()[2])
        assert "node-1 contains a member" in answer and "nothing was changed" in answer, answer
        shell.run("holdfast setup --processes 2")
        answer = shell.run(pasted(shell.run("holdfast setup --add 10.0.0.4")) + "\necho $?")
        assert "the node has started" in answer and answer.endswith("\n0"), answer
        wait_status("node4-1")
        assert shell.run("holdfast cli --server 10.0.0.4:7379 GET greeting") == "hello"

        assert shell.run("holdfast cli SET a 1 && holdfast cli SET b 2") == "OK\nOK"  # in different shards
        answer = shell.run("holdfast backup --out saved && echo done")
        assert answer.endswith("done"), answer
        assert "need --processes 2" in shell.run("holdfast setup --restore saved 10.0.0.4 --processes 1")
        shell.run("holdfast setup --restore saved 10.0.0.1 10.0.0.2 10.0.0.3 --out new")
        assert shell.run("grep processes new/node3/holdfast.conf") == "processes 3"
        printed = shell.run("holdfast setup --restore saved 10.0.0.4 10.0.0.2 10.0.0.3")
        assert shell.run("echo holdfast-setup/node?/*.zst") == " ".join(
            f"holdfast-setup/node{k + 1}/shard-{k}.zst" for k in range(2))
        *commands, last = pasted(printed).splitlines()
        answer = "".join(shell.run(command) for command in commands)
        assert answer.count("the backup is restored") == 2 and last == "  holdfast rebalance --shards 2", answer
        wait_for("both shards", lambda: shell.run("holdfast cli GET a && holdfast cli GET b") == "1\n2")
        wait_for("room for their voters", lambda: "add node3" in shell.run(f"{last} --dry-run"), every=0.2)
        assert shell.run("ssh 10.0.0.2 ls") == ""


def test_nonsense_writes_nothing():
    with folder() as f:
        for words, text in (
                ([], "usage"), (["127.0.0.1"], "holdfast dev"), (["localhost"], "one machine"), (["::"], "one machine"),
                ([f"{THREE[0]}:7379"], "--port"), ([THREE[0], THREE[0]], "twice"), ([f"a={THREE[0]}", "a=b"], "name"),
                (["a b;reboot"], "address"), (["$(reboot)"], "address"), ([f"x/y={THREE[0]}"], "name"),
                (["a=-oProxyCommand=x"], "address"), (["fe80::1%eth0"], "address"), (NOBODY[1:], "16"),
                ([*THREE, "--port", "0"], "--port"), ([*THREE, "--port", "17379"], "need different ports"),
                ([*THREE, "--kafka-port", "7379"], "need different ports"),
                ([*THREE, "--password", ""], "--no-password"), ([*THREE, "--password", "a\nid 7"], "one line"),
                ([*THREE, "--package", "/no/such.deb"], "/no/such.deb"), ([*THREE, "--add"], "not created by"),
                ([*THREE, "--sql-port", "8379"], "need different ports"), ([*THREE, "--tier", "tier"], "absolute"),
                ([*THREE, "--archive", "/a\nb"], "absolute"), ([*THREE, "--archive-key-file", __file__], __file__),
                ([*THREE, "--set", "fly=1"], "unknown setting"), ([*THREE, "--set", "zone"], "NAME=VALUE"),
                ([*THREE, "--set", "maxclients=x"], "whole number"), ([*THREE, "--set", "ID=7"], "cannot change id"),
                ([*THREE, "--set", "cluster-requirepass=x"], "CONFIG SET"), ([*THREE, "--at", "now"], "--restore"),
                (["--restore", f.path, *THREE], "contains no archive"), (["--restore", "ftp://a", *THREE], "s3://"),
                (["--restore", "file:///a", "--at", "then", *THREE], "--at"),
                (["--restore", __file__, "--index", "7", *THREE], "need an archive"),
                ([*THREE, "--fly"], "--fly"), (["--replace", "node1"], "not created by"),
                (["--restore", "/no/such.zst", *THREE], "/no/such.zst"), (["--restore", __file__, *THREE], __file__)):
            code, out, err = f.setup(*words)
            assert code in (1, 2) and out == "" and text in err, (words, code, out, err)
            assert os.listdir(f.path) == [], words
        assert f.setup(*THREE)[0] == 0
        before = f.text("s", "node1", "holdfast.conf")
        for words, text in (
                (THREE, "--add"), (["--add", THREE[1]], "twice"), (["--add", f"node1={NOBODY[9]}"], "name"),
                (["--add", NOBODY[9], "--port", "7000"], "cannot be changed"),
                (["--add", NOBODY[9], "--archive", "/a"], "CONFIG SET"),
                (["--replace", NOBODY[9]], f"node2 at {THREE[1]}"), (["--replace", "node1", THREE[1]], "twice"),
                (["--replace", "node1", "a;b"], "address"), (["--replace", "node1", f"a={NOBODY[9]}"], "name is kept"),
                (["--replace", "node1", *NOBODY[8:10]], "one machine"), (["--remove", "node1", "node2"], "one machine"),
                (["--remove", "node1", "--remove", "node2"], "only one"), (["--add", "--remove", "node2"], "only one")):
            code, out, err = f.setup(*words)
            assert code in (1, 2) and out == "" and text in err, (words, code, out, err)
        assert f.text("s", "node1", "holdfast.conf") == before and not os.path.exists(f.at("s", "node4"))
        # Without its key or its password the directory would produce a node that is refused, or open to all.
        listed = sorted(os.listdir(f.at("s")))
        os.rename(f.at("s", "ca.key"), f.at("key"))
        code, out, err = f.setup("--replace", "node1")
        assert code == 1 and "ca.key is missing" in err, err
        os.rename(f.at("key"), f.at("s", "ca.key"))
        os.truncate(f.at("s", "password"), 0)
        code, out, err = f.setup("--replace", "node1")
        assert code == 1 and "must be the password" in err, err
        assert sorted(os.listdir(f.at("s"))) == listed and f.text("s", "node1", "holdfast.conf") == before
        # What was there before stays, and nothing is left beside it.
        os.makedirs(f.at("t", "node2"))
        code, out, err = f.setup(*THREE, out="t")
        assert code == 1 and "node2 exists" in err and os.listdir(f.at("t")) == ["node2"], err


def test_the_directory_follows_the_machines():
    """Its files may have passed through an editor on another system."""
    with folder() as f:
        assert f.setup(*NOBODY[1:6], "--password", " a b ")[0] == 0
        for name, encoding, end in ("setup.conf", "utf-8-sig", "\r"), ("password", "utf-8-sig", "\r\n"):
            text = f.text("s", name)
            with open(f.at("s", name), "w", encoding=encoding, newline=end) as edited:
                edited.write(text)
        assert "member remove 2\n" in f.setup("--remove", "node2")[1]
        for address in NOBODY[8], NOBODY[9]:  # the first attempt was never installed
            assert f.setup("--replace", "node3", address)[0] == 0
            settings = f.text("s", "node3", "holdfast.conf")
            joined = ",".join(f"{NOBODY[i]}:17379" for i in (1, 4, 5))
            assert f"name 3\njoin {joined}\nreplaces 3\n" in settings and '" a b "' in settings, settings
        assert "member remove 4\n" in f.setup("--remove", NOBODY[4])[1]
        assert re.findall(r"sh (\S+)/install", f.setup("--add", NOBODY[2], NOBODY[3])[1]) == ["node4", "node6"]
        assert "id 3\n" in f.text("s", "node3~1", "holdfast.conf") and os.path.exists(f.at("s", "node3~2"))


def test_blanks_that_an_editor_left_are_not_part_of_a_password():
    with folder() as f:
        assert "UTF-8" in f.setup(*THREE, "--password", "caf\udce9")[2]
        assert f.setup(*THREE, "--password", "tulip")[0] == 0
        for text, code in (" \n", 1), ("\ttulip \r\n", 0):
            with open(f.at("s", "password"), "w", encoding="utf-8") as password:
                password.write(text)
            assert f.setup("--add", NOBODY[8])[0] == code
        assert 'requirepass "tulip"' in f.lines("node4")


def test_a_second_site_in_the_folders():
    west = [f"west{i}={NOBODY[3 + i]}" for i in (1, 2, 3)]
    with folder() as f:
        assert "needs --add" in f.setup(*THREE, "--learners")[2]
        assert f.setup(*THREE, "--set", "zone=east", "--tier", "s3://bucket/tier", "--set", "tier-secret-key=t",
                       "--set", "archive-secret-key=a")[0] == 0
        code, out, err = f.setup("--add", "--learners", *west)
        assert (code, err, out.count("/install")) == (0, "", 3), (out, err)
        assert f.lines("west2") >= {"join-as-learner yes", "zone west2", "tier-url s3://bucket/tier",
                                    'tier-secret-key "t"', 'archive-secret-key "a"'}, f.lines("west2")
        assert re.findall(r'- "(.*):8379"', f.text("s", "prometheus.yml")) == NOBODY[1:7]
        # Either site may have the votes, so the cluster decides the role of a replacement.
        for name, zone in ("node1", "east"), ("west1", "west1"):
            code, out, err = f.setup("--replace", name)
            assert (code, err) == (0, "") and out.index("systemctl disable") < out.index("/install"), (out, err)
            assert f.lines(name) >= {"join-as-learner yes", f"zone {zone}"}
            assert "replaces" not in f.text("s", name, "holdfast.conf")
        assert "two sites" in f.setup("--restore", "s3://bucket/archive")[2]

        before = f.text("s", "setup.conf")
        for machines_ in "node1,nobody", "node1,node1", "node1,", "node1,node2,node3,west1,west2,west3":
            assert f.setup("--remove", machines_)[0] == 2 and f.text("s", "setup.conf") == before, machines_
        code, out, err = f.setup("--remove", f"node1,node2,{THREE[2]}")
        assert (code, err, out.count("systemctl disable")) == (0, "", 3) and "rebalance --without 1,2,3\n" in out, out
        assert re.findall(r'- "(.*):8379"', f.text("s", "prometheus.yml")) == NOBODY[4:7]
        assert f.setup("--add", f"voter={NOBODY[8]}")[0] == 0 and "join-as-learner yes" not in f.lines("voter")
        assert f.setup("--add", "--learners", f"north={NOBODY[9]}", "--set", "zone=n")[::2] == (0, "")
        assert "zone n" in f.lines("north")
        assert f.setup("--restore", "s3://bucket/archive", *west)[0] == 0
        assert "join-as-learner yes" not in f.lines("west1") | f.lines("west2")

        assert f.setup(*NOBODY[1:6], out="five")[0] == 0
        assert "remove 2\n  holdfast member remove 4\n" in f.setup("--remove", "node2,node4", out="five")[1]
        # A learner that was added without --learners keeps its setting, like any other.
        assert f.setup("--add", f"reader={NOBODY[9]}", "--set", "join-as-learner=yes", out="five")[0] == 0
        assert f.setup("--restore", "s3://bucket/archive", out="five")[0] == 0
        assert "join-as-learner yes" in f.text("five", "reader", "holdfast.conf")


def test_options_for_the_archive_and_the_tier():
    with folder() as f:
        with open(f.at("key"), "w", encoding="utf-8-sig", newline="\r\n") as key:
            key.write("ab" * 32 + "\n")
        code, out, err = f.setup(*THREE, "--archive", "/srv/it's $here", "--archive-key-file", f.at("key"), "--tier",
                                 "s3://bucket/tier", "--set", 'tier-secret-key=a "b"', "--set", "archive-interval=50",
                                 "--set", "disk-reserve-for-keys=0")
        assert (code, err) == (0, ""), err
        assert shlex.split(pasted(out).splitlines()[-1])[2:] == [
            "CONFIG", "SET", "archive-interval", "50", "archive", "/srv/it's $here"], out
        assert f.setup("--add", *NOBODY[4:6], "--set", "zone=c")[::2] == (0, "")
        for name in "node1", "node5":
            assert f.lines(name) >= {"archive-key-file /etc/holdfast/archive.key", "tier-url s3://bucket/tier",
                                     r'tier-secret-key "a \"b\""', "disk-reserve-for-keys 0"}, f.lines(name)
            assert ("zone c" in f.lines(name)) == (name == "node5") and f.text("s", name, "archive.key")[:4] == "abab"
            assert stat.S_IMODE(os.stat(f.at("s", name, "archive.key")).st_mode) == 0o600
        assert re.findall(r'- "(.*):8379"', f.text("s", "prometheus.yml")) == NOBODY[1:6]
        # Only the machines have that directory.
        assert f.setup("--restore", "/srv/it's $here", "--at", "2026-03-01T14:30+01:00", "--min-token", "7",
                       "--offset-gap", "9")[0] == 0
        assert r"restore '/srv/it'\''s $here' --at 2026-03-01T13:30:00.000Z --min-token 7 --offset-gap 9 " in f.text(
            "s", "node1", "install")


def test_settings_added_by_hand_are_kept():
    """In a directory of release 0.3.0."""
    with unpacked("0.3.0/setup"), folder() as f:
        shutil.copytree("setup", f.at("s"))
        for i, (encoding, end) in enumerate([("utf-8-sig", "\r\n"), ("utf-8", "\r\n"), ("utf-8", "\n")], 1):
            f.append(f"node{i}", f"\n# Reports\n  SQL-Listen\t{NOBODY[i]}:8080\nzone z{i}\nloglevel warn\n"
                     "user a on nopass\nuser b on nopass\ntls-auth-clients optional\ntier-url '/srv/the tier'\n"
                     "archive-key-file /etc/holdfast/own.key", encoding, end)
        with open(f.at("s", "password"), "w", encoding="utf-8") as password:
            password.write("changed\n")

        def check(name, listen, zone=None):
            lines = f.lines(name)
            assert lines >= {"# Reports", f"sql-listen {listen}:8080", "log-level warn", "user a on nopass",
                             "user b on nopass", "tls-auth-clients optional", 'tier-url "/srv/the tier"',
                             "archive-key-file /etc/holdfast/own.key", 'requirepass "changed"'}, lines
            rest = [line for line in lines if re.match("zone|tls-auth-clients no|disk-reserve|id |peers", line)]
            assert rest == ([f"zone {zone}"] if zone else []), lines

        code, _, err = f.setup("--add", NOBODY[4], "2001:db8::5")
        assert code == 0 and "zone was not copied" in err and "needs the file /etc/holdfast/own.key" in err, err
        check("node4", NOBODY[4])
        check("node5", "[2001:db8::5]")
        assert f.setup("--replace", "node2", NOBODY[9])[0] == 0
        check("node2", NOBODY[9], "z2")
        assert f.setup("--restore", "file:///srv/archive")[::2] == (0, "")
        check("node1", NOBODY[1], "z1")
        check("node2", NOBODY[9], "z2")
        assert not any(line.startswith("replaces") for line in f.lines("node2"))
        assert f.setup("--restore", "file:///srv/archive", NOBODY[3], NOBODY[10], NOBODY[11])[0] == 0
        check("node1", NOBODY[3], "z3")
        check("node2", NOBODY[10], "z2")

        f.append("node3", "sql-listen=8080\n")
        code, _, err = f.setup("--add", NOBODY[12])
        assert code == 1 and re.search(r"node3/holdfast.conf:\d+: sql-listen", err), err
        assert not os.path.exists(f.at("s", "node4"))


def test_it_asks_on_a_terminal():
    with folder() as f:
        keyboard, terminal = pty.openpty()
        try:
            with subprocess.Popen([HOLDFAST, "setup", "--out", f.at("s")], stdin=terminal, stdout=subprocess.PIPE,
                                  text=True, env=CLEAN) as p:
                os.write(keyboard, b"198.51.100.1, 198.51.100.2 198.51.100.3\n")
                out = p.communicate(timeout=PATIENCE)[0]
        finally:
            os.close(keyboard)
            os.close(terminal)
        assert p.returncode == 0 and out.startswith("Addresses of the machines") and "198.51.100.3:7379" in out, out


if __name__ == "__main__":
    run_tests([v for k, v in list(globals().items()) if k.startswith("test_") and callable(v)])
