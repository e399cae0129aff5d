#!/usr/bin/env python3
"""The Debian package as an operator meets it: built with dpkg-buildpackage, looked at by lintian, installed on plain
machines that systemd boots, restarted with them, upgraded under load, removed and purged. Needs root, debootstrap and
systemd-container. Usage: test_packages.py [bookworm] [trixie] [--built] [TEST ...]. With --built it takes the packages
of the run before. Closes with `N passed, N failed`."""
import contextlib
import glob
import os
import re
import shlex
import shutil
import signal
import subprocess
import sys
import textwrap
import time

from machines import STORE, TOP, Machine, bootstrap, inside, layer, own_network, run
from harness import Load, run_tests, same_digest, wait_for
from releases import LAST_COMMIT, LAST_LEVEL, NEW_LEVEL

RELEASES = ["bookworm", "trixie"]
# What the test itself brings to a plain machine: a systemd that boots it, and what the page takes for granted.
MACHINE = "systemd systemd-sysv iproute2 sudo"
BUILD_SECONDS = 1200
SETTINGS = """quoting redis
id {n}
listen 10.0.0.{n}:7379
peer-listen 10.0.0.{n}:17379
http-listen 10.0.0.{n}:8379
peers 1=10.0.0.1:17379,2=10.0.0.2:17379,3=10.0.0.3:17379
peer-secret {secret}
"""
# Python loads SQLite with dlopen, whereas the shell is linked with it. The extension has a hook for each case.
ORDER = """
import sqlite3
with sqlite3.connect("app.db") as db:
    db.execute("INSERT INTO orders VALUES ('lamp')")
    db.execute("INSERT INTO hf_commands(words) VALUES (json_array('INCR', 'sold'))")
"""


def page(title, name="install.md"):
    """The commands below a title of a page in docs/operate, a block each."""
    with open(os.path.join(TOP, "docs/operate", name), encoding="utf-8") as f:
        text = re.search(rf"^##? {title}\n(.*?)(^## |\Z)", f.read(), re.M | re.S)[1]
    return [textwrap.dedent(block) for block in re.findall(r"(?:^    .*\n)+", text, re.M)]


def commit_source(to):
    """A repository with the files that Git knows here, as they are now."""
    names = subprocess.run(["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"], cwd=TOP,
                           capture_output=True, text=True, check=True).stdout.split("\0")
    for name in names:
        if name and os.path.exists(os.path.join(TOP, name)):
            os.makedirs(os.path.dirname(os.path.join(to, name)), exist_ok=True)
            shutil.copy2(os.path.join(TOP, name), os.path.join(to, name))
    git = ["git", "-C", to, "-c", "user.name=test", "-c", "user.email=test@holdfast.invalid"]
    for command in (["init", "-q"], ["add", "-A"], ["commit", "-q", "-m", "as it is"]):
        run(*git, *command)


def prepare_builder(root):
    """What the page expects, the tools of this test, and what install.md installs, so that it is there next time."""
    inside(root, "apt-get update -q; apt-get install -q -y --no-install-recommends git ca-certificates ccache lintian "
                 f"{MACHINE}")
    shutil.copy(os.path.join(TOP, "deploy/packages.sh"), root)
    inside(root, "bash -c '. /packages.sh && install_packages $BUILD_PACKAGES build-essential debhelper'")
    # Debian's own GCC is too old. This one is told to use Debian's headers and libraries.
    run(shutil.which("micromamba") or "micromamba", "create", "-y", "-p", f"{root}/opt/gcc", "-c", "conda-forge",
        "--always-copy", "gcc_impl_linux-64=16")
    os.unlink(*glob.glob(f"{root}/opt/gcc/lib/gcc/*/*/specs"))  # It would add its own directory as an RPATH.
    with open(f"{root}/usr/local/bin/cc", "w", encoding="ascii") as f:
        f.write('#!/bin/sh\nexec /opt/gcc/bin/x86_64-conda-linux-gnu-gcc --sysroot=/ "$@"\n')
    os.chmod(f.name, 0o755)


def prepare_machine(root):
    inside(root, f"apt-get update -q; apt-get install -q -y --no-install-recommends {MACHINE}")


class Release:
    """The packages of one release of Debian, built once."""

    def __init__(self, name):
        self.name, self.files, self.complaints, self.has_failed = name, None, "", False
        with open(os.path.join(TOP, "debian/changelog"), encoding="utf-8") as f:
            self.version = re.match(r"holdfast \((.*?)\)", f.read())[1]

    def build(self):
        """Two versions, of the same source: {version: [file]}."""
        out = os.path.join(STORE, f"{self.name}-packages")
        assert not self.has_failed, "the packages could not be built"
        if not self.files and not ("--built" in sys.argv and os.path.exists(out)):
            self.has_failed = True
            self.build_into(out)
            self.has_failed = False
        self.files = {v: sorted(p for p in glob.glob(f"{out}/*.deb") if f"_{v}_" in p and "dbgsym" not in p)
                      for v in (self.version, self.version + "+1")}
        with open(os.path.join(out, "lintian.txt"), encoding="utf-8") as f:
            self.complaints = f.read()
        return self.files

    def build_into(self, out):
        shutil.rmtree(out, ignore_errors=True)
        os.makedirs(out)
        with layer(bootstrap(self.name, "builder", prepare_builder)) as root:
            commit_source(os.path.join(root, "repository"))
            os.makedirs(os.path.join(STORE, "ccache"), exist_ok=True)
            for name in ("ccache", "source"):
                os.makedirs(os.path.join(root, name), exist_ok=True)
            run("mount", "--bind", os.path.join(STORE, "ccache"), os.path.join(root, "ccache"))
            quick = "export PATH=/usr/lib/ccache:$PATH CCACHE_DIR=/ccache;"
            try:
                commands = page("The Debian package")[0].replace("REPOSITORY", "/repository")
                inside(root, f"cd /source; {quick} {commands}")
                complaints = inside(root, "cd /source; lintian --allow-root --fail-on none *.changes")
                inside(root, f"cd /source/holdfast; {quick} sed -i '1s/{self.version}/&+1/' debian/changelog; "
                             "dpkg-buildpackage -b -us -uc")
            finally:
                run("umount", os.path.join(root, "ccache"))
            for path in glob.glob(os.path.join(root, "source/*.deb")):
                shutil.copy(path, out)
        with open(os.path.join(out, "lintian.txt"), "w", encoding="utf-8") as f:
            f.write(complaints)

    def last_release(self):
        """The server's package of the last release, which is built once and kept."""
        out = os.path.join(STORE, f"{self.name}-{LAST_COMMIT}")
        if not glob.glob(f"{out}/holdfast_*.deb"):
            os.makedirs(out, exist_ok=True)
            with layer(bootstrap(self.name, "builder", prepare_builder)) as root:
                run("git", "-C", TOP, "archive", "--prefix=source/holdfast/", "-o", f"{root}/last.tar", LAST_COMMIT)
                inside(root, "tar xf last.tar; cd source/holdfast; dpkg-buildpackage -b -us -uc")
                shutil.copy(*glob.glob(f"{root}/source/holdfast_*.deb"), out)
        return glob.glob(f"{out}/holdfast_*.deb")[0]

    @contextlib.contextmanager
    def machines(self, n):
        """Running machines, each with both versions in /srv, and with what the package needs in apt's cache: they have
        no way to a mirror."""
        files = self.build()
        plain = bootstrap(self.name, "machine", prepare_machine)
        with contextlib.ExitStack() as stack:
            ready = stack.enter_context(layer(plain))
            for version, paths in files.items():
                os.makedirs(os.path.join(ready, "srv", version))
                for path in paths:
                    shutil.copy(path, os.path.join(ready, "srv", version))
            inside(ready, f"apt-get install -q -y --download-only /srv/{self.version}/*.deb sqlite3 python3")
            roots = []
            for _ in range(n):
                root = stack.enter_context(layer(plain))
                run("cp", "-a", os.path.join(ready, "srv"), root)
                run("cp", "-a", os.path.join(ready, "var/cache/apt"), os.path.join(root, "var/cache"))
                roots.append(root)
            stack.enter_context(own_network())
            yield [stack.enter_context(Machine(root, i)) for i, root in enumerate(roots, 1)]

    def install(self, machine, version=None):
        machine.run(f"apt install -y /srv/{version or self.version}/holdfast_*.deb")


def test_builds(release):
    """dpkg-buildpackage makes the packages, and lintian has nothing to say about them."""
    files = release.build()
    assert len(files[release.version]) == 4, files
    assert not release.complaints.strip(), release.complaints


def test_one_node(release):
    """A fresh installation serves at once, as a user of its own, and after a reboot. Removing it keeps settings and
    data, purging it deletes both."""
    with release.machines(1) as (m,):
        release.install(m)
        m.run("holdfast cli SET greeting hello")
        assert m.run("stat -c %U /proc/$(systemctl show -P MainPID holdfast)").strip() == "holdfast"
        rights = m.run("stat -c '%U %a' /etc/holdfast.conf /var/lib/holdfast")
        assert rights.splitlines() == ["root 600", "holdfast 700"], rights
        m.run("systemctl reload holdfast")  # needs procps
        sources = m.run("dpkg-query -W -f='${Built-Using}' holdfast")
        assert all(name in sources for name in ("lua5.1", "lua-cjson", "lua-bitop", "xxhash")), sources
        m.reboot()
        m.run("until holdfast cli GET greeting | grep -x hello; do sleep 0.1; done", 30)
        # Certificates are the server's, and nobody else can read them.
        m.run("install -m 640 -g holdfast /etc/hostname /etc/holdfast/node.key")
        m.run("runuser -u holdfast cat /etc/holdfast/node.key && ! runuser -u nobody cat /etc/holdfast/node.key")
        m.run("echo 'maxclients 77' >>/etc/holdfast.conf; apt-get remove -y holdfast; ! systemctl is-active holdfast")
        release.install(m)
        m.wait_for_write("again")
        kept = m.run("holdfast cli GET greeting; holdfast cli CONFIG GET maxclients")
        assert kept.split() == ["hello", "maxclients", "77"], kept
        m.run("apt-get purge -y holdfast")
        assert not m.run("ls -d /etc/holdfast* /var/lib/holdfast* /var/log/holdfast* 2>/dev/null || true")


def test_installation_page(release):
    """Every command of the page works as it is written, one after the other."""
    with release.machines(1) as (m,):
        m.run(f"mkdir /srv/page; cp /srv/{release.version}/holdfast_*.deb /srv/page")
        for block in page("The Debian package")[1:] + page("Three nodes on one machine"):
            if "until sudo holdfast status" in block:  # an upgrade
                m.run(f"rm /srv/page/*; cp /srv/{release.version}+1/holdfast_*.deb /srv/page")
            m.run(f"set -e; cd /srv/page; {block}")
        m.run("sudo apt remove -y holdfast && sudo apt purge -y holdfast")


def test_former_unit(release):
    """Who has copied deploy/holdfast.service, as it was the way before there was a package, keeps that service and its
    data when the package comes. Without the copy, the package's own service takes over both."""
    with release.machines(1) as (m,):
        release.install(m)
        m.run("cp /usr/bin/holdfastd /usr/bin/holdfast /usr/local/bin; apt-get purge -y holdfast; userdel holdfast")
        shutil.copy(os.path.join(TOP, "deploy/holdfast.service"), os.path.join(m.root, "etc/systemd/system"))
        m.run("echo 'maxclients 77' >/etc/holdfast.conf; systemctl daemon-reload; systemctl enable --now holdfast")
        m.wait_for_write("before")
        release.install(m)
        assert m.run("cat /etc/holdfast.conf; systemctl show -P FragmentPath holdfast").split() == \
            ["maxclients", "77", "/etc/systemd/system/holdfast.service"]
        m.wait_for_write("beside")
        m.run("rm /etc/systemd/system/holdfast.service; systemctl daemon-reload; systemctl restart holdfast")
        m.wait_for_write("after")
        assert m.run("holdfast cli EXISTS before beside after").strip() == "3"
        # As the node sees it: newer releases of systemd leave the files as they are and map their owner.
        owner = m.run("nsenter -t $(systemctl show -P MainPID holdfast) -m stat -c '%U %F' /var/lib/holdfast").strip()
        assert owner == "holdfast directory", owner


def test_installed_from_source(release):
    """Built and installed on a machine that has the libraries, as the page says."""
    with layer(bootstrap(release.name, "builder", prepare_builder)) as root, own_network(), Machine(root, 1) as m:
        commit_source(os.path.join(root, "srv/holdfast"))
        for block in page("Other systems"):
            m.run(f"set -e; cd /srv/holdfast; {block}", BUILD_SECONDS)
        m.wait_for_write("greeting")
        assert m.run("stat -c %U /proc/$(systemctl show -P MainPID holdfast)").strip() == "holdfast"
        m.run("set -e; cd /srv; holdfast sql 'CREATE TABLE orders(item)'; holdfast database link default app.db; "
              f"holdfast exec python3 -c {shlex.quote(ORDER)}")
        assert m.run("holdfast cli GET sold").strip() == "1"
        m.run("python3 -c 'import ctypes; ctypes.CDLL(\"libholdfast-sqlite.so\")'")  # without its directory


def test_fault_harness(release):
    """It is a package of its own, which finds the server, the extension and the libraries that inject faults."""
    with release.machines(1) as (m,):
        m.run(f"apt install /srv/{release.version}/*.deb")
        verdict = m.run("cd /tmp; holdfast-jepsen --time 5 --rate 100 --faults kill,clock,disk,client --relay "
                        "--workload register,bank --extension", 200)
        assert re.search(r"\bvalid\b", verdict.splitlines()[-1]), verdict


def test_machine_of_an_application(release):
    """The extension and the tool work without the server. Their packages and the server's can share a machine."""
    with release.machines(2) as (node, app):
        node.run("printf 'listen 0.0.0.0:7379\\nadvertise 10.0.0.1:7379\\nrequirepass secret\\n' >/etc/holdfast.conf")
        release.install(node)
        for m in node, app:
            m.run(f"set -e; cd /srv/{release.version}; " + page("An application's machine")[0])
        node.run("systemctl is-active holdfast && until holdfast database create shop; do sleep 0.1; done", 30)
        app.run("! command -v holdfastd && ! id holdfast && test -e /usr/include/holdfast/sqlite.h")
        app.run("apt-get install -y sqlite3")
        login = "set -e; cd /tmp; export HOLDFAST_SERVER=10.0.0.1:7379 HOLDFAST_PASSWORD=secret HOLDFAST_LINKS=/tmp;"
        app.run(f"{login} holdfast database link shop shop.db; "
                "holdfast exec sqlite3 shop.db 'CREATE TABLE t AS SELECT 7'")
        rows = app.run(f"{login} sqlite3 :memory: '.load libholdfast-sqlite' '.open shop.db' 'SELECT * FROM t'")
        assert rows.strip() == "7", rows
        assert "holdfast-sqlite.cjs" in app.run(f"{login} holdfast exec printenv NODE_OPTIONS")
        release.install(app)
        app.wait_for_write("beside")
        for m, package in (node, "holdfast-client"), (app, "holdfast"):
            m.run(f"apt-get remove -y {package} && holdfast --version && test ! -e /usr/bin/holdfast.distrib")


def test_tenant_in_a_shard(release):
    """`holdfast setup` makes three machines with two nodes each. An unprivileged program on a fourth uses a tenant
    through the extension and TLS: before a split moves the tenant, afterwards, and after an upgrade and a reboot."""
    with release.machines(4) as (*nodes, app):
        app.run(f"set -e; cd /srv/{release.version}; apt-get install -y sqlite3 python3; "
                + page("An application's machine")[0])
        app.run("cd /srv; holdfast setup 10.0.0.1 10.0.0.2 10.0.0.3 --processes 2 --tls --password admin")
        app.run("install -d -o nobody /srv/app && install -m 644 /srv/holdfast-setup/node1/ca.crt /srv/app")
        for m in nodes:
            release.install(m)
            run("cp", "-a", f"{app.root}/srv/holdfast-setup/node{m.number}", f"{m.root}/srv")
            m.run(f"cd /srv; sh node{m.number}/install")
        admin = nodes[0]
        admin.wait_for_write("formed")
        admin.run("until holdfast tenant create acme --password secret; do sleep 0.1; done", 30)

        def as_tenant(command):
            return app.run("cd /srv/app; export HOLDFAST_SERVER=10.0.0.1:7379,10.0.0.2:7379,10.0.0.3:7379 "
                           "HOLDFAST_TLS=yes HOLDFAST_CACERT=ca.crt HOLDFAST_USER=acme HOLDFAST_PASSWORD=secret; "
                           f"runuser -u nobody -- holdfast {command}").strip()

        def order(total):
            as_tenant(f"exec python3 -c {shlex.quote(ORDER)}")
            counts = [as_tenant(command) for command in ("exec sqlite3 app.db 'SELECT count(*) FROM orders'",
                                                         "sql 'SELECT count(*) FROM orders'", "cli GET sold")]
            assert counts == [str(total)] * 3, counts

        as_tenant("database link default app.db")
        as_tenant("exec sqlite3 app.db 'CREATE TABLE orders(item)'")
        order(1)
        admin.run("until holdfast rebalance --shards 2 --dry-run; do sleep 0.1; done", 60)  # the idle nodes have joined
        admin.run("holdfast rebalance --shards 2")
        tenants = admin.run("holdfast tenant list")
        assert re.search(r"^acme +1 ", tenants, re.M), tenants
        order(2)
        for total, m in enumerate(nodes, 3):
            m.run(f"set -e; cd /srv/{release.version}+1; " + page("The Debian package")[-1])
            order(total)
        app.run(f"set -e; cd /srv/{release.version}+1; " + page("An application's machine")[0])
        for m in nodes:
            m.reboot()
        admin.run("until holdfast status; do sleep 0.1; done", 60)
        order(6)
        root = admin.run("holdfast cli EXISTS sold; holdfast sql 'SELECT count(*) FROM sqlite_schema'")
        assert root.split() == ["0", "0"], root


class Cluster:
    """What Load wants to know of the machines that it may write through."""

    def __init__(self, machines):
        self.nodes = machines

    def leader(self):
        return wait_for("a leader", lambda: next((m for m in self.nodes if m.info()["raft_state"] == "leader"), None))


def form(machines, install):
    for m in machines:
        with open(os.path.join(m.root, "etc/holdfast.conf"), "w", encoding="ascii") as f:
            f.write(SETTINGS.format(n=m.number, secret="0123456789abcdef" * 2))
        # The clients have no password. The last release ignores the variable, but would refuse the setting.
        m.run("mkdir -p /etc/systemd/system/holdfast.service.d && cd /etc/systemd/system/holdfast.service.d && "
              "printf '[Service]\\nEnvironment=HOLDFAST_PROTECTED_MODE=no\\n' >open.conf")
        install(m)
    wait_for("the first write", lambda: machines[0].call("SET", "a", "b") == "OK")


def replace_under_load(machines, install):
    leader = Cluster(machines).leader()
    for m in [m for m in machines if m is not leader] + [leader]:
        load = Load(Cluster([other for other in machines if other is not m])).start()
        load.wait_acks(200)
        install(m)
        m.wait_ready()
        load.wait_acks(200)
        load.stop().verify()
        print(f"     node {m.number}: {load.count} writes, longest gap {load.longest_gap:.2f} s")
        assert load.unknown == 0 and load.refused == 0, f"{load.unknown} unknown, {load.refused} refused"
    assert Cluster(machines).leader() is not leader
    same_digest(machines)


def test_upgrade_under_load(release):
    """Settings first, then the package, and three machines are a cluster. Each gets the new version while clients write
    through the others: the leader hands over, and no command fails."""
    with release.machines(3) as machines:
        began = time.monotonic()
        form(machines, release.install)
        print(f"     {time.monotonic() - began:.1f} s from the package to the first write on three machines")
        replace_under_load(machines, lambda m: release.install(m, release.version + "+1"))


def test_an_upgrade_that_would_lock_out_clients(release):
    """The former node continues to run until the settings are corrected, here by a variable of the service."""
    def pid():
        return m.run("systemctl show -P MainPID holdfast")

    with release.machines(1) as (m,):
        shutil.copy(release.last_release(), os.path.join(m.root, "srv/last.deb"))
        m.run("printf 'listen 0.0.0.0:7379\\nadvertise 10.0.0.1:7379\\n' >/etc/holdfast.conf")
        m.run("apt install -y /srv/last.deb")
        m.wait_for_write("before")
        former = pid()
        status, output = m.try_run(f"apt install -y /srv/{release.version}/holdfast_*.deb")
        assert status != 0 and "protected-mode" in output and "dpkg --configure holdfast" in output, output
        assert pid() == former and m.call("GET", "before") == b"1"
        m.run("cd /etc/systemd/system; mkdir holdfast.service.d; "
              "printf '[Service]\\nEnvironment=HOLDFAST_PROTECTED_MODE=no\\n' >holdfast.service.d/open.conf; "
              "dpkg --configure holdfast")
        m.wait_for_write("after")
        assert pid() != former and m.call("GET", "after") == b"1"


def test_upgrade_from_the_last_release(release):
    """With the commands of upgrading.md: the upgrade, the return, the upgrade again, and its finalization."""
    backup, upgrade, _, finalize = page("Upgrading", "upgrading.md")
    check, downgrade = page("Return to the previous release", "upgrading.md")
    last = release.last_release()

    def typed(commands):
        return lambda m: m.run(f"set -e; cd /srv/{release.version}; {commands}")

    def levels(m):
        """The level in use, and the highest supported one. Only a release that can hold an upgrade has the latter's
        field."""
        info = m.info("members")
        return int(info["feature_level"]), int(info.get("feature_level_supported", info["feature_level_max"]))

    def have(level, supported):
        return all(levels(m) == (level, supported) for m in machines)

    with release.machines(3) as machines:
        for m in machines:
            shutil.copy(last, os.path.join(m.root, "srv", release.version))
        form(machines, typed(f"apt install ./{os.path.basename(last)}"))
        wait_for("the level of the last release", lambda: have(LAST_LEVEL, LAST_LEVEL))
        typed(backup)(machines[0])
        for commands, supported in (upgrade, NEW_LEVEL), (check + downgrade, LAST_LEVEL), (upgrade, NEW_LEVEL):
            replace_under_load(machines, typed(commands))
            assert have(LAST_LEVEL, supported)
        typed(f"{finalize.strip()} --yes")(machines[0])
        wait_for("the new level", lambda: have(NEW_LEVEL, NEW_LEVEL))
        assert machines[0].call("GET", "a") == b"b"


def tests(releases):
    """Each test for each release, under a name that says so."""
    for name in releases:
        release = Release(name)
        for test in [value for key, value in globals().items() if key.startswith("test_")]:
            def one(test=test, release=release):
                test(release)
            one.__name__ = f"{test.__name__}_{name}"
            yield one


if __name__ == "__main__":
    if os.geteuid() != 0:
        sys.exit("test_packages.py makes Debian systems and boots them: run it as root")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # machines and mounts end with it
    chosen = [name for name in RELEASES if name in sys.argv[1:]]
    sys.argv[1:] = [word for word in sys.argv[1:] if word not in RELEASES]
    run_tests(list(tests(chosen or RELEASES)), programs=())
