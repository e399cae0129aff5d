"""A cluster of `holdfast dev up` for the tests of the recipes, which run under Debian's Python for its clients."""
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile

TOP = pathlib.Path(__file__).resolve().parents[2]
EXAMPLES = TOP / "examples"
sys.path[:0] = [str(TOP / "tests/cluster"), str(EXAMPLES / "common")]

import harness  # noqa: E402
import manual  # noqa: E402
from cluster import Cluster  # noqa: E402
from harness import CLEAN, HOLDFAST, HOLDFASTD, PATIENCE, Conn, wait_for  # noqa: E402


def info(port):
    conn = Conn(port)
    try:
        return dict(line.split(":", 1) for line in conn.call("INFO", "all").decode().splitlines() if ":" in line)
    finally:
        conn.close()


class Dev:
    """Three nodes, and the programs that a test starts against them. `flags` are for every node."""

    def __init__(self, *flags):
        self.dir = tempfile.mkdtemp(prefix="holdfast-test-")
        self.port = harness.free_ports(6)
        self.nodes = [f"127.0.0.1:{self.port + i}" for i in range(3)]
        self.env = {**CLEAN, "HOLDFASTD": os.path.abspath(HOLDFASTD), "HOLDFASTD_FLAGS": " ".join(flags),
                    "HOLDFAST_SERVER": ",".join(self.nodes)}
        self.programs = []

    def __enter__(self):
        try:
            self.dev("up")
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        for program in self.programs:
            program.kill()
            program.wait()
        self.dev("wipe")
        shutil.rmtree(self.dir, ignore_errors=True)

    def dev(self, *words):
        done = subprocess.run([HOLDFAST, "dev", "--dir", f"{self.dir}/cluster", "--base-port", str(self.port),
                               *map(str, words)], env=self.env, capture_output=True, text=True, timeout=4 * PATIENCE)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    def client(self, **options):
        return Cluster(self.nodes, **options)

    def leader(self):
        """The leader's number, from 1."""
        def find():
            for number in (1, 2, 3):
                try:
                    if info(self.port + number - 1)["raft_state"] == "leader":
                        return number
                except OSError:
                    continue
        return wait_for("a leader", find)

    def kill_leader(self):
        """Returns the number of the node, for dev("start", number)."""
        number = self.leader()
        self.dev("kill", number)
        return number

    def start(self, *command, **options):
        """Starts a program that connects to this cluster, and is killed with it. The options are those of Popen."""
        self.programs.append(subprocess.Popen(list(map(str, command)), **{"env": self.env, **options}))
        return self.programs[-1]


def check_page(name, before=":"):
    """The commands of docs/recipes/NAME.md print what the page shows, apart from numbers."""
    manual.check(f"recipes/{name}.md", before=f"ln -s '{EXAMPLES}' examples; holdfast dev up; {before}",
                 rewrite="--rewrite" in sys.argv)


def run_tests(names):
    """Runs the functions test_* among the globals of a module."""
    harness.run_tests([test for name, test in names.items() if name.startswith("test_") and callable(test)])
