#!/usr/bin/env python3
"""The manual's procedures on machines that holdfast setup made, with the commands as the pages have them.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_machines.py [part of a test's name ...]"""
import json
import re
import shlex

from harness import only_in_full, run_tests, wait_for
from operator_shell import Operator, blocks
from releases import NEW_LEVEL, old_tool
from shells import machines, pasted

A, B, C, D, E, F = (f"10.0.0.{i}" for i in range(1, 7))


def follow_the_manual(setup, names):
    """One cluster through upgrade, backup, repair, the loss of a machine, a restore and the loss of the majority."""
    with machines(A, B, C, F) as shell:
        you = Operator(shell)
        you.setup(setup)
        you.upgrade(A, B, C)
        you.back_up_by_cron(B)

        you.repair(C, A)
        you.wait_for_voters(A, B, C)
        you.on(C, "systemctl stop holdfast")
        printed = you.setup(blocks("disasters.md", "Replace a machine")[0])
        assert you.wait_for_voters(A, B, F)[2] == names[2].removeprefix("node")
        assert you.on(F, "holdfast cli GET greeting") == "hello"
        assert "unused" not in you.run(pasted(printed).splitlines()[0])  # a second run keeps the new node's data

        you.run("holdfast cli SET greeting mistake")
        printed = you.setup(blocks("disasters.md", "Restore on the machines")[0])
        assert you.wait_for_voters(A, B, F) == names
        assert you.run("holdfast cli GET greeting\nholdfast cli SET greeting again") == "hello\nOK"
        assert "restored" not in you.run(next(line for line in pasted(printed).splitlines() if "/install" in line))
        assert you.run("holdfast cli GET greeting") == "again"

        you.wait_for_voters(A, B, F)
        you.on(B, "systemctl stop holdfast")
        you.on(F, "systemctl stop holdfast")
        you.on(A, blocks("disasters.md", "Recover on a machine")[0])
        you.setup(f"holdfast setup --replace {B}")
        you.setup(f"holdfast setup --replace {F} {C}")
        assert you.wait_for_voters(A, B, C) == names
        assert you.on(C, "holdfast cli GET greeting") == "again"


def test_the_manual_without_tls():
    follow_the_manual(f"holdfast setup {A} {B} {C}", ["node1", "node2", "node3"])


def test_the_manual_with_tls_and_names():
    follow_the_manual(f"holdfast setup --tls berlin={A} paris={B} rome={C}", ["berlin", "paris", "rome"])


def test_check_compact_and_empty_disks_with_tls():
    with machines(A, B, C) as shell:
        you = Operator(shell)
        you.setup(f"holdfast setup --tls {A} {B} {C}")
        wait_for("the feature level",
                 lambda: f"feature_level:{NEW_LEVEL}" in you.attempt(B, "holdfast cli INFO members"))
        for machine, other in (A, B), (C, A):
            former = you.members(other)
            you.on(machine, "systemctl stop holdfast\nrm -r /var/lib/holdfast/*\nsystemctl start holdfast")
            you.wait_for_member_to_change(other, machine, former)
            you.wait_for_voters(A, B, C)
        for command in "check", "compact":
            assert [row["result"] for row in json.loads(you.on(B, f"holdfast {command} --json --quiet"))["nodes"]] == [
                "ok"] * 3
        assert you.on(C, "holdfast cli GET greeting") == "hello"


def test_machines_of_the_last_release():
    """They have only the settings and certificates that its holdfast setup wrote."""
    only_in_full()
    setup = old_tool()
    with machines(A, B, C) as shell:
        you = Operator(shell)
        you.setup(f"{shlex.quote(setup)} setup --tls {A} {B} rome={C}")
        you.upgrade(A)
        you.back_up_by_cron(C)
        former = you.members(A)
        you.setup("holdfast setup --replace rome")
        you.wait_for_member_to_change(A, C, former)
        assert you.wait_for_voters(A, B, C) == ["1", "2", "rome"]


def test_restore_with_the_old_settings():
    """By hand. The nodes join in another order than that of their ids, and keep their certificates."""
    with machines(A, B, C) as shell:
        you = Operator(shell)
        you.setup(f"holdfast setup {A} {B} {C}")
        you.back_up_by_cron(A)
        for machine in A, B, C:
            you.on(machine, "systemctl stop holdfast\n"
                            "find /var/lib/holdfast -mindepth 1 -maxdepth 1 ! -name 'unused.*' -exec rm -r {} +\n"
                            f"sed -i 's/^peers .*/join {A}:17379/' /etc/holdfast.conf")
        you.on(A, f"holdfast restore /var/backups/holdfast/*.zst --dir /var/lib/holdfast --id 1 "
                  f"--peer-address {A}:17379")
        for started in [A], [A, C], [A, C, B]:
            you.on(started[-1], "systemctl start holdfast")
            you.wait_for_voters(*started)
        assert sorted((m["id"], m["name"]) for m in you.members(A)) == [(1, "1"), (3, "3"), (4, "2")]
        assert you.on(B, "holdfast cli GET greeting") == "hello"

        # Its `join` names no other machine, and it must not start a cluster of its own.
        you.on(A, "systemctl stop holdfast\nrm -r /var/lib/holdfast*\nsystemctl start holdfast")
        wait_for("its refusal", lambda: "no member is known" in you.attempt(A, "cat /var/lib/log"))
        you.on(A, "systemctl stop holdfast\n"
                  f"holdfast repair --dir /var/lib/holdfast --from-peers --yes --name 1 --join {B}:17379\n"
                  "systemctl start holdfast")
        you.wait_for_voters(B, A, C)
        you.repair(A, B)  # without --join, through the members that it remembers
        you.wait_for_voters(B, A, C)


def test_restore_on_other_machines_then_remove_and_add():
    with machines(A, D, E, F) as shell:
        you = Operator(shell)
        you.on(A, "until holdfast cli SET greeting hello 2>/dev/null; do sleep 0.05; done")
        you.on(A, "openssl rand -hex 32 >/var/backups/key\n"
                  "holdfast backup --key-file /var/backups/key --out /var/backups/backup.zst")
        you.run(f"cp machines/{A}/backups/key machines/{A}/backups/backup.zst .")
        you.setup(blocks("disasters.md", "Restore on the machines")[1].strip() + " --key-file key")
        you.wait_for_voters(D, E, F)
        assert you.run("holdfast cli GET greeting") == "hello"
        you.setup(f"holdfast setup --remove {D}")
        you.wait_for_voters(E, F)
        you.setup(f"holdfast setup --add {D}")
        you.wait_for_voters(E, D, F)
        # A mistaken address does not cost another cluster its node.
        install = pasted(you.run(f"holdfast setup --out other --restore backup.zst --key-file key {E}"))
        assert "has the data of another node" in shell.run(install.splitlines()[0])
        you.wait_for_voters(E, D, F)


def test_restore_an_archive_with_all_settings():
    """They come from options, from the folder, from the machine's own file and from CONFIG SET."""
    with machines(A, B) as shell:
        you = Operator(shell)
        you.run("openssl rand -hex 32 >key")
        printed = you.run(f"holdfast setup {A} --archive '/srv/100% safe' --archive-key-file key --tier /srv/tier "
                          "--set 'topics-dir=/var/backups/the topics' --set topic-block-bytes=1kb")
        assert "must be a directory" in shell.run(pasted(printed).splitlines()[0])
        you.on(A, "install -d -o holdfast -g holdfast '/srv/100% safe' /srv/tier '/var/backups/the topics'\n"
                  "touch '/var/backups/the topics/unrelated'")
        you.run(pasted(printed))
        assert 'ReadWritePaths="-/srv/100%% safe"' in you.on(A, "cat /etc/systemd/system/holdfast.service.d/*")
        you.run("echo 'timeout 77' >>holdfast-setup/node1/holdfast.conf")
        you.on(A, f"printf 'SQL-LISTEN {A}:8080\\r\\ndisk-reserve-for-keys 5mb\\r\\n' >>/etc/holdfast.conf\n"
                  "holdfast cli CONFIG SET max-args 7777\n"
                  "holdfast cli HF.TOPIC CREATE t SET remote.storage.enable true SET local.retention.bytes 0 "
                  "SET segment.ms 1000\nseq 1000 | holdfast produce t")
        wait_for("a segment in the tier", lambda: "remote" in you.run("holdfast cli HF.TIER SEGMENTS t 0"))
        you.wait_for_archive()

        before = you.on(A, "cat /etc/holdfast.conf /etc/holdfast/node.crt")
        printed = you.run("holdfast setup --restore 'file:///srv/100% safe' --index 999999")
        answer = shell.run(next(line for line in pasted(printed).splitlines() if "/install" in line))
        assert "cannot be restored" in answer and "are unchanged" in answer, answer
        assert you.on(A, "cat /etc/holdfast.conf /etc/holdfast/node.crt") == before
        you.wait_for_voters(A)

        printed = you.run("holdfast setup --restore '/srv/100% safe' --min-token 900719925474099")
        assert "HF.TIER ADOPT" in you.run(pasted(printed).replace("  holdfast status", "true"))
        you.on(A, "ls '/var/backups/the topics/unrelated'")
        for _ in "after the restore", "after a second run of install":
            you.wait_for_voters(A)
            for name, value in (("sql-listen", f"{A}:8080"), ("disk-reserve-for-keys", 5 << 20), ("timeout", 77),
                                ("max-args", 7777), ("archive", "/srv/100% safe")):
                assert you.run(f"holdfast cli CONFIG GET {name}") == f"{name}\n{value}"
            assert you.run("holdfast cli GET greeting\nholdfast consume t | wc -l") == "hello\n1000"
            you.run(next(line for line in pasted(printed).splitlines() if "/install" in line))
        assert int(you.run("holdfast cli HF.LOCK l 1000").split()[0]) > 900719925474099
        you.wait_for_archive()

        you.on(B, "install -d -o holdfast -g holdfast '/var/backups/the topics'")
        answer = you.run(pasted(you.run(f"holdfast setup --add {B}")).splitlines()[0])
        assert re.findall(r"other nodes have the setting (\S+):", answer) == ["sql-listen"], answer
        you.wait_for_voters(A, B)
        assert you.on(B, "ls -A") == "" and you.on(B, "cat /etc/holdfast/archive.key") == you.run("cat key")


def test_a_drill_with_a_password_tls_and_a_directory_of_topics():
    with machines(A, B, C) as shell:
        you = Operator(shell)
        for machine in A, B:
            you.on(machine, "install -d -o holdfast '/var/backups/the topics'")
        you.setup(f"holdfast setup --tls east1={A} --processes 2 --set 'topics-dir=/var/backups/the topics'")
        assert "no second site" in shell.run(f"holdfast setup --drill east1={C}")
        wait_for("a topic", lambda: shell.run("holdfast cli HF.TOPIC CREATE t") == "OK")
        you.run("seq 20000 | holdfast produce t")
        shell.run(pasted(you.run(f"holdfast setup --add --learners west1={B}")))
        wait_for("a current learner", lambda: "1 of 1 learners are current" in shell.run(
            "holdfast rebalance; holdfast status"), every=0.2)
        members = [(m["id"], m["role"]) for m in you.members(A)]
        for words, problem in ((f"west1={A}", "belongs to production"), ("west1=spare", "needs an IP address"),
                               (f"west2={C}", "no machine 'west2'"), (C, "MACHINE=ADDRESS"),
                               (f"west1={C} east1={D}", "and no others")):
            assert problem in shell.run(f"holdfast setup --drill {words}")

        for number in 1, 2:  # the second drill finds the data of the first
            copy, *variables, choose = pasted(you.run(f"holdfast setup --drill west1={C}")).splitlines()
            assert f"drill~{number}" in copy
            if number == 1:
                # An address that leads to production costs it nothing, and a copy that is cut short is not started.
                assert "has the data of another node" in shell.run(copy.replace(C, A))
                assert "the copy is incomplete" in shell.run(copy.replace(" | ", " | head -c 10240 | "))
                files = you.run(f"ssh -T {B} sudo sh <holdfast-setup/drill~1/west1.sh | tar -t -i")
                assert "data/node-1/" in files and "certificate.pem" not in files, files
                you.on(B, "test -e /var/lib/holdfast/certificate.pem")
            said = you.run(copy)
            assert "drill: the node has started" in said and "earlier drill" in said, said
            you.run("\n".join(variables))
            comment, command = you.run(f"{choose} 2>errors").splitlines()
            assert comment == "# west1, the drill's copy"
            assert all(line.startswith("holdfast: drill: ") for line in you.run("cat errors").splitlines())
            said = you.on(C, command)
            assert "drill: recovered" in said and "drill: /var/lib/holdfast" in said and "wipe" not in said, said
            wait_for("the copy", lambda: shell.run("holdfast cli PING") == "PONG")
            assert you.run("holdfast cli GET greeting\nholdfast cli SET greeting drill") == "hello\nOK"
            assert "DRILL" in shell.run("holdfast status")
            assert you.run("holdfast consume t | tail -n 1") == "20000"
        log = you.on(C, "cat /var/lib/log")
        assert "node=drill:west1-1" in log and "node=west1" not in log
        assert you.on(B, "holdfast cli GET greeting") == "hello"
        assert [(m["id"], m["role"]) for m in you.members(A)] == members


def test_local_credentials_stay_with_the_local_node():
    with machines(A) as shell:
        you = Operator(shell)
        you.setup(f"holdfast setup {A} --password secret")
        assert you.on(A, "runuser -u holdfast holdfast cli GET greeting") == "hello"
        assert "use sudo" in you.attempt(A, "runuser -u nobody holdfast status")
        for named in (f"holdfast cli --server {A}:7379 PING", f"holdfast cli -h {A} PING",
                      f"HOLDFAST_SERVER={A}:7379 holdfast cli PING", f"holdfast backup --node {A}:7379 --out b.zst",
                      f"holdfast bench -n 1 -c 1 --versus {A}:7379 PING", "HOLDFAST_PASSWORD= holdfast cli PING",
                      f"printf 'connect {A} 7379\\nPING\\n' | HOLDFAST_HISTORY= script -qc 'holdfast cli' /dev/null"):
            assert "NOAUTH" in you.attempt(A, named), named
        assert "WRONGPASS" in you.attempt(A, "holdfast cli -a wrong PING")
        assert "does not use TLS" in you.attempt(A, "holdfast cli --tls PING")
        you.on(A, "holdfast cli CONFIG SET requirepass changed")
        answer = you.attempt(A, "holdfast cli PING")
        assert "refuses the password of /etc/holdfast.conf" in answer and "NOAUTH" in answer, answer
        you.on(A, "sed -i 's/^requirepass .*/requirepass changed/' /etc/holdfast.conf")
        assert you.on(A, "holdfast cli GET greeting") == "hello"

        # Commands for a cluster on the default ports go there, also while its first node is down.
        you.on(A, "holdfast dev up\nholdfast cli SET greeting trial\nholdfast dev kill 1")
        wait_for("a neighbour", lambda: you.attempt(A, "holdfast cli GET greeting").endswith("\ntrial"))
        you.on(A, "holdfast dev wipe")
        assert you.on(A, "holdfast cli GET greeting") == "hello"


def test_install_revives_no_password_and_a_restore_installs_its_own():
    def valid():
        return [p for p in ("first", "second") if you.attempt(A, f"holdfast cli -a {p} GET greeting") == "hello"]

    with machines(A) as shell:
        you = Operator(shell)
        install = pasted(you.setup(f"holdfast setup {A} --password first")).splitlines()[0]
        you.on(A, "holdfast cli CONFIG SET requirepass second")
        you.run(install)
        assert wait_for("a login", valid) == ["second"]
        you.on(A, "sed -i 's/^requirepass .*/requirepass second/' /etc/holdfast.conf")
        you.run(install)
        assert wait_for("a login", valid) == ["second"] and you.on(A, "holdfast cli GET greeting") == "hello"

        you.back_up_by_cron(A)
        you.setup(blocks("disasters.md", "Restore on the machines")[0])
        assert wait_for("a login", valid) == ["first"]
        you.wait_for_voters(A)


def test_a_forgotten_tls_option_is_reported():
    only_in_full()
    with machines(A) as shell:
        you = Operator(shell)
        you.setup(f"holdfast setup {A} --tls")
        for command in "cli PING", "status", "member list", "backup --out b.zst", "bench -n 1", "transfer":
            for variables in "", "HOLDFAST_PASSWORD=", f"HOLDFAST_PASSWORD= HOLDFAST_SERVER={A}:7379,{A}:7379":
                answer = shell.run(f"HOLDFAST_TLS= {variables} holdfast {command}")
                assert "requires TLS" in answer and "--tls" in answer, (command, variables, answer)
        assert "--cacert" in shell.run("env -u HOLDFAST_CACERT holdfast status")
        you.on(A, "sed -i /^tls-auth-clients/d /etc/holdfast.conf\nsystemctl restart holdfast")
        wait_for("the node's certificate to be accepted", lambda: you.attempt(A, "holdfast cli PING") == "PONG")
        assert "PONG" not in you.attempt(A, f"holdfast cli --tls --insecure -h {A} PING")


if __name__ == "__main__":
    run_tests([v for k, v in list(globals().items()) if k.startswith("test_") and callable(v)])
