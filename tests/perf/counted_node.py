"""One server on virtual time (lockstep.py), whose instructions are counted quickly enough for thousands of requests."""
import shutil
import subprocess

from lockstep import HERE, IDLE_TURN_US, TURN_US, VALGRIND_OPTIONS, Lockstep, Server, callgrind

# SQL statements have a time limit instead of steps. The others write or check the database long after a request.
UNCOUNTED_THREADS = "hf-@(sql*|schema|sizes|writer|redo|scrub|rewrite)"
IDLE_ALLOCATIONS_MAX = 20  # in a turn


def valgrind_has(*what: str) -> str:
    return subprocess.run(["pkg-config", *what, "valgrind"], check=True, capture_output=True, text=True).stdout.strip()


class CountedNode(Lockstep):
    def __init__(self, program: str, options: list[str], is_counted: bool, has_profiles: bool) -> None:
        super().__init__(program, is_counted)
        self.options, self.has_profiles = options, has_profiles

    def build_counter(self) -> list[str]:
        platform = valgrind_has("--variable=platform")
        subprocess.run(["cc", "-O2", "-fno-stack-protector",
                        "-fno-pie", "-no-pie", "-static", "-nostdlib", "-u", "_start", "-o", self.folder / "counter",
                        f"-Wl,-Ttext-segment={valgrind_has('--variable=valt_load_address')}", HERE / "counter_tool.c",
                        *valgrind_has("--cflags", "--libs").split(), f"-lgcc-sup-{platform}"], check=True)
        launcher = shutil.which("valgrind")
        return ["env", f"VALGRIND_LAUNCHER={launcher}", "./counter", "--tool=counter", *VALGRIND_OPTIONS]

    def start(self) -> None:
        self.build_shim()
        tool = [] if not self.is_counted else callgrind(1) if self.has_profiles else self.build_counter()
        self.add(Server([*tool, self.program], 1, self.folder, 1, self.options, UNCOUNTED_THREADS))
        self.finish_period(5_000_000)

    def step_of_wait_us(self, n_turns: int) -> int:
        """A long wait is one for a timer."""
        return TURN_US << min(n_turns // 2, 12)

    def finish_work(self) -> None:
        """Runs until the node has finished what earlier requests have left, such as the deletion of flushed keys."""
        while True:
            before = self.servers[0].allocations
            self.run_turns(IDLE_TURN_US)
            if self.servers[0].allocations - before <= IDLE_ALLOCATIONS_MAX:
                return
