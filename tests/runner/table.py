"""Reads tests/suites.txt, whose first lines describe it, and selects jobs from it. A job is a suite on one build."""
import dataclasses
import re
import shlex
from pathlib import Path

from needs import BUILDS, NEEDS

TOP = Path(__file__).resolve().parents[2]
TABLE = TOP / "tests/suites.txt"
TIERS = ("quick", "ci", "full", "long")  # each contains those before it
NO_BUILD = "none"
# The result of these groups does not depend on timing, unless a suite has the property real-time.
BATCH_GROUPS = {"unit", "slow", "property", "sim", "corpus", "fuzz", "lint", "instructions"}
PROPERTIES = {"real-time", "io-threads", "rounds", "online", "alone"}


@dataclasses.dataclass(frozen=True)
class Suite:
    name: str
    builds: tuple  # pairs of a build and the first tier that runs the suite on it
    seconds: float
    processor_seconds: float
    needs: frozenset  # including its properties
    watched: tuple  # paths, besides its program
    command: tuple

    @property
    def is_batch(self):
        return self.name.split("/")[0] in BATCH_GROUPS and "real-time" not in self.needs

    @property
    def meson_test(self):
        return next((word.removeprefix("meson:") for word in self.command if word.startswith("meson:")), None)

    def has_name(self, word):
        return f"/{word.strip('/')}/" in f"/{self.name}/"

    def has_file(self, path):
        return path in self.command or path.startswith(self.watched)


@dataclasses.dataclass(frozen=True)
class Job:
    suite: Suite
    build: str
    tier: str
    round: int = 1

    @property
    def name(self):
        return (self.suite.name + ("" if self.build in ("checked", NO_BUILD) else f"@{self.build}") +
                (f"#{self.round}" if self.round > 1 else ""))

    @property
    def processor_seconds(self):
        """The table has the costs on the suite's first build."""
        slowdown = [BUILDS[build].slowdown if build in BUILDS else 1 for build in (self.build, self.suite.builds[0][0])]
        return self.suite.processor_seconds * slowdown[0] / slowdown[1]

    @property
    def seconds(self):
        return max(self.suite.seconds + self.processor_seconds - self.suite.processor_seconds, 1)


def default_command(name):
    group, last = name.split("/")[0], name.split("/")[-1]
    return f"meson:{last}" if group in ("unit", "slow") else f"tests/{group}/test_{last}.py"


def parts_of(name: str, command: str) -> list[tuple[str, str]]:
    """The name and the command of each suite of a row."""
    if "*" not in name:
        return [(name, command)]
    if numbers := re.search(r"(\d+)\.\.(\d+)/(\d+)", command):
        first, last, size = map(int, numbers.groups())
        marker = numbers[0]
        parts = [f"{begin}..{min(begin + size - 1, last)}" for begin in range(first, last + 1, size)]
    else:
        marker = "*"
        parts = [fuzzer.stem.removeprefix("fuzz_") for fuzzer in sorted(TOP.glob("tests/fuzz/fuzz_*.c"))]
    return [(name.replace("*", part), command.replace(marker, part)) for part in parts]


def parse_row(line):
    columns, _, command = line.partition("|")
    name, *builds, seconds, processor_seconds, needs = columns.split()
    if len(builds) != len(TIERS):
        raise ValueError("a column is missing or surplus")
    builds = tuple((build, tier) for tier, cell in zip(TIERS, builds) if cell != "-" for build in cell.split(","))
    needs = set(needs.split(",")) - {"-"}
    watched = {need for need in needs if "/" in need}
    unknown = (needs - watched - NEEDS.keys() - PROPERTIES) | ({build for build, _ in builds} - {*BUILDS, NO_BUILD})
    if unknown:
        raise ValueError(f"{min(unknown)} is unknown")
    if not builds:  # it runs only by its name, and a build among its needs is the one that it runs on
        builds = ((next(iter(needs & BUILDS.keys()), NO_BUILD), None),)
    for part, words in parts_of(name, command or default_command(name)):
        yield Suite(part, builds, float(seconds), float(processor_seconds), frozenset(needs - watched),
                    tuple(sorted(watched)), tuple(shlex.split(words)))


def read():
    suites = []
    for number, line in enumerate(TABLE.read_text(encoding="utf-8").splitlines(), 1):
        try:
            suites += parse_row(line) if line.strip() and not line.startswith("#") else []
        except ValueError as e:
            raise SystemExit(f"{TABLE}:{number}: {e}") from None
    return suites


def write_costs(costs):
    """costs: the elapsed and processor seconds, by the name of the suite."""
    def replace(row):
        if row["name"] not in costs:
            return row[0]
        seconds, processor_seconds = (max(round(value), 1) for value in costs[row["name"]])
        return f"{row['front']}{seconds:5}{processor_seconds:5}"
    pattern = rf"(?m)^(?P<front>(?P<name>[^#\s]\S*)(?: +\S+){{{len(TIERS)}}} *?) {{0,4}}\d+ +\d+"
    TABLE.write_text(re.sub(pattern, replace, TABLE.read_text(encoding="utf-8")), encoding="utf-8")


def files_without_a_row(suites):
    programs = {word for suite in suites for word in (*suite.command, *suite.watched)}
    programs.add("tests/sim/test_repeat.py")  # a test of meson
    for path in sorted(TOP.glob("tests/*/test_*.py")):
        if str(path.relative_to(TOP)) not in programs:
            yield path.relative_to(TOP)


def jobs_of(suite):
    return [Job(suite, build, tier) for build, tier in suite.builds]


def jobs_of_tiers(suites, tiers):
    return [job for suite in suites for job in jobs_of(suite) if job.tier in tiers]


def jobs_for_changes(suites, paths, processor_seconds_max):
    """Returns the jobs of the full tier whose suites have changed: those that fit into the budget, and the others. The
    paths of the latest changes come first. CI makes no further build for them."""
    built = {NO_BUILD, *(job.build for job in jobs_of_tiers(suites, ("quick", "ci")))}
    candidates = [job for job in jobs_of_tiers(suites, ("full",))
                  if job.build in built and job.suite.needs.isdisjoint({"last", "defects"})]
    chosen, omitted = [], []
    for job in dict.fromkeys(job for path in paths for job in candidates if job.suite.has_file(path)):
        if job.processor_seconds <= processor_seconds_max:
            chosen.append(job)
            processor_seconds_max -= job.processor_seconds
        else:
            omitted.append(job)
    return chosen, omitted
