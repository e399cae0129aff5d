"""Debian systems of our own: folders that debootstrap fills, and machines that systemd-nspawn boots from them, in a
network that only they and this process see. Needs root."""
import contextlib
import ctypes
import glob
import os
import shutil
import subprocess
import sys
import tempfile

TOP = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
sys.path.insert(0, os.path.join(TOP, "tests", "cluster"))
from harness import Remote, wait_for  # noqa: E402

# Kept between runs: the systems themselves. A machine has its changes in a layer of its own.
STORE = os.environ.get("HF_PACKAGES_DIR", os.path.join(TOP, "build-packages"))
CLEAN = {"PATH": "/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "HOME": "/", "LC_ALL": "C.UTF-8", "TERM": "dumb",
         "DEBIAN_FRONTEND": "noninteractive"}
BOOT_SECONDS = 60
CLONE_NEWNET = 0x40000000
# What a network manager does elsewhere.
ADDRESS_UNIT = """[Unit]
DefaultDependencies=no
Before=network.target network-online.target
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=ip address add {}/24 dev host0
ExecStart=ip link set host0 up
"""


def run(*command, patience=1800, **more):
    """What the command printed; raises with all of it when it fails."""
    done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace",
                          stdin=subprocess.DEVNULL, timeout=patience, env={**os.environ, **CLEAN}, **more)
    assert done.returncode == 0, f"{' '.join(command)}: status {done.returncode}\n{done.stdout[-4000:]}"
    return done.stdout


def mirror():
    """Where apt gets Debian from on this machine."""
    lines = run("apt-get", "indextargets", "--no-release-info", "--format", "$(RELEASE)|$(COMPONENT)|$(REPO_URI)",
                "Created-By: Packages").splitlines()
    return next((line.split("|")[2] for line in lines if line.split("|")[1] == "main"), "http://deb.debian.org/debian")


def bootstrap(release, name, prepare):
    """The folder of the system RELEASE-NAME. prepare(root) is called once, when it is made."""
    root = os.path.join(STORE, f"{release}-{name}")
    if os.path.exists(root):
        return root
    os.makedirs(STORE, exist_ok=True)
    new = tempfile.mkdtemp(dir=STORE)
    try:
        run("debootstrap", "--variant=minbase", release, new, mirror())
        # Daemons are not started in a folder.
        with open(os.path.join(new, "usr/sbin/policy-rc.d"), "w", encoding="ascii") as f:
            f.write("#!/bin/sh\nexit 101\n")
        os.chmod(f.name, 0o755)
        os.chmod(new, 0o755)
        # The clock of a machine for tests may be anywhere.
        with open(os.path.join(new, "etc/apt/apt.conf.d/99tests"), "w", encoding="ascii") as f:
            f.write('Acquire::Check-Date "false";\nAcquire::Check-Valid-Until "false";\n'
                    'APT::Get::Assume-Yes "true";\n')
        prepare(new)
        os.rename(new, root)
    finally:
        shutil.rmtree(new, ignore_errors=True)
    return root


def inside(root, command, **more):
    """Runs a line of shell in the system below root, with the network of this process."""
    if os.path.exists("/etc/resolv.conf"):
        shutil.copy("/etc/resolv.conf", os.path.join(root, "etc/resolv.conf"))
    return run("chroot", root, "sh", "-ec", command, **more)


@contextlib.contextmanager
def layer(root):
    """A copy of a system that costs nothing: what is written there is gone at the end."""
    at = tempfile.mkdtemp(prefix="holdfast-layer-", dir=STORE)
    for name in ("upper", "work", "root"):
        os.mkdir(os.path.join(at, name), 0o755)
    top = os.path.join(at, "root")
    run("mount", "-t", "overlay", "overlay", "-o", f"lowerdir={root},upperdir={at}/upper,workdir={at}/work", top)
    try:
        yield top
    finally:
        run("umount", "--lazy", top)
        shutil.rmtree(at, ignore_errors=True)


# ---- machines ----------------------------------------------------------------------------------------------------


def enter_network(path):
    """Sockets and processes that this thread makes from now on are in that network."""
    with open(path, encoding="ascii") as f:
        if ctypes.CDLL(None, use_errno=True).setns(f.fileno(), CLONE_NEWNET) != 0:
            raise OSError(ctypes.get_errno(), "setns")


@contextlib.contextmanager
def own_network():
    """A network with the address 10.0.0.254, where machines are. Threads that are started within are in it."""
    name = f"holdfast-{os.getpid()}"
    with open("/proc/thread-self/ns/net", encoding="ascii") as before:
        run("ip", "netns", "add", name)
        try:
            enter_network(f"/run/netns/{name}")
            run("ip", "link", "add", "machines", "type", "bridge")
            run("ip", "address", "add", "10.0.0.254/24", "dev", "machines")
            run("ip", "link", "set", "machines", "up")
            run("ip", "link", "set", "lo", "up")
            yield
        finally:
            enter_network(f"/proc/self/fd/{before.fileno()}")
            run("ip", "netns", "delete", name)


def systemd_groups(name):
    """Places for the processes of a machine among the cgroups that systemd arranges: so it touches no others. There is
    one hierarchy, or two where a system has cgroups of both kinds."""
    both = [path for path in ("/sys/fs/cgroup/systemd", "/sys/fs/cgroup/unified") if os.path.isdir(path)]
    return [os.path.join(path, name) for path in both or ["/sys/fs/cgroup"]]


class Machine(Remote):
    """A machine with the address 10.0.0.NUMBER that systemd boots."""

    def __init__(self, root, number):
        super().__init__(7379, f"10.0.0.{number}")
        self.root, self.number, self.name = root, number, f"m{number}"
        self.groups = systemd_groups(f"holdfast-{os.getpid()}-{number}")
        policy = os.path.join(root, "usr/sbin/policy-rc.d")
        if os.path.exists(policy):
            os.unlink(policy)
        with open(os.path.join(root, "etc/hostname"), "w", encoding="ascii") as f:
            f.write(self.name + "\n")
        with open(os.path.join(root, "etc/systemd/system/address.service"), "w", encoding="ascii") as f:
            f.write(ADDRESS_UNIT.format(self.host))
        wants = os.path.join(root, "etc/systemd/system/multi-user.target.wants")
        os.makedirs(wants, exist_ok=True)
        os.symlink("../address.service", os.path.join(wants, "address.service"))
        self.proc = None

    def __enter__(self):
        self.boot()
        return self

    def boot(self):
        for group in self.groups:
            os.makedirs(group, exist_ok=True)
        # Newer releases of systemd want to be asked before they use the older kind of cgroups.
        command = ["systemd-nspawn", "--quiet", "--directory", self.root, "--machine", self.name, "--register=no",
                   "--keep-unit", "--network-bridge=machines", "--resolv-conf=off", "--timezone=off",
                   "--setenv=SYSTEMD_CGROUP_ENABLE_LEGACY_FORCE=1", "--console=pipe", "--boot"]
        console = os.path.join(self.root, "..", "console")
        with open(console, "wb") as log:
            enter = "".join(f"echo $$ >{group}/cgroup.procs && " for group in self.groups)
            self.proc = subprocess.Popen(["sh", "-c", f'{enter} exec "$@"', "sh", *command], stdout=log, stderr=log,
                                         stdin=subprocess.DEVNULL, env={**os.environ, **CLEAN})
        try:
            self.wait_booted()
        except BaseException:
            with open(console, encoding="utf-8", errors="replace") as log:
                print(f"--- console of {self.name}", log.read()[-3000:], file=sys.stderr)
            self.stop()
            raise

    def __exit__(self, kind, value, trace):
        if kind is not None and self.pid():
            print(f"--- {self.name}", self.try_run("journalctl --no-pager -n 40 -u holdfast")[1], file=sys.stderr)
        self.stop()

    def stop(self):
        self.proc.terminate()  # a clean end of the machine
        try:
            self.proc.wait(BOOT_SECONDS)
        except subprocess.TimeoutExpired:
            self.proc.kill()
            self.proc.wait()
        for group in self.groups:
            for path in sorted(glob.glob(f"{group}/**/", recursive=True), reverse=True):
                with contextlib.suppress(OSError):
                    os.rmdir(path)

    def pid(self):
        """Of the machine's first process, or None."""
        try:
            with open(f"/proc/{self.proc.pid}/task/{self.proc.pid}/children", encoding="ascii") as f:
                for pid in f.read().split():
                    with open(f"/proc/{pid}/comm", encoding="ascii") as comm:
                        if comm.read().strip() == "systemd":
                            return pid
        except OSError:
            pass
        return None

    def try_run(self, command, patience=300):
        """(status, output) of a line of shell on the machine."""
        pid = self.pid()
        if pid is None:
            return -1, ""
        done = subprocess.run(["nsenter", "--target", pid, "--mount", "--uts", "--ipc", "--net", "--pid", "--root",
                               "--wd", "env", "-i", *(f"{k}={v}" for k, v in CLEAN.items()), "bash", "-c", command],
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace",
                              stdin=subprocess.DEVNULL, timeout=patience)
        return done.returncode, done.stdout

    def run(self, command, patience=300):
        status, output = self.try_run(command, patience)
        assert status == 0, f"{self.name}: {command}: status {status}\n{output}"
        return output

    def wait_for_write(self, key):
        """As soon as the node takes one, on the machine itself."""
        self.run(f"until holdfast cli SET {key} 1; do sleep 0.1; done", 30)

    def wait_booted(self):
        """All that was to be started is, or has failed."""
        wait_for(f"{self.name} to be up", lambda: self.try_run("systemctl is-system-running")[1].strip()
                 in ("running", "degraded"), BOOT_SECONDS, 0.2)

    def reboot(self):
        """systemd-nspawn leaves it to who called it to start a machine again."""
        self.try_run("systemctl reboot")
        self.proc.wait(BOOT_SECONDS)
        self.boot()
