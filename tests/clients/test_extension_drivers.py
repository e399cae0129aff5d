#!/usr/bin/env python3
"""Drives each SQLite driver through each kind of failure, with each common way to run a statement. What the program
believes must be what is stored, unless it has received an error, and it must then continue on the same connection.
Run: HOLDFASTD=build/holdfastd tests/clients/test_extension_drivers.py [part of a driver's name ...]

A program in extension/drivers reads lines with a verb and its statements, separated by tabs. It answers each with
`ok` and the number of rows that it has fetched, or with `error` and a message.

    run, one, all, each       run a statement, and fetch nothing, one row, all rows at once, or all rows in a loop
    begin, commit, rollback   the driver's calls
    block                     the driver's function that runs statements in a transaction

CURRENT_PYTHON and CURRENT_PHP are the programs of current releases. The drivers run at the same time,
because most of the time passes in outages."""
import contextlib
import dataclasses
import functools
import itertools
import os
import pathlib
import re
import select
import shutil
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "cluster"))
from extension import LIBRARY, PYTHON, environment, link  # noqa: E402
from harness import CLEAN, PATIENCE, SUITE, Cluster, Skip, run_tests  # noqa: E402
from relay import Tripwire  # noqa: E402

PROGRAMS = HERE / "extension/drivers"
PAGE = (HERE.parents[1] / "docs/use/frameworks.md").read_text()
LARAVEL_CLASS = re.search(r"(?s)// bootstrap/holdfast.php.*?(?=```)", PAGE)[0]
TIMEOUT_MS = 3000
WIDE_ROWS = 100


# ---- drivers ---------------------------------------------------------------------------------------------------------

@dataclasses.dataclass(frozen=True)
class Driver:
    name: str
    command: str  # for the shell
    verbs: str  # beyond run, one and all
    is_manual: bool = False  # no statement commits by itself
    is_preloaded: bool = True
    build: str = ":"


def python(release, mode, verbs, is_manual=False):
    program = PYTHON if release == "debian" else "$CURRENT_PYTHON"
    return Driver(f"python_{release}_{mode}", f"{program} {PROGRAMS}/main.py {mode}", verbs, is_manual)


def php(release, mode, verbs):
    program = "php" if release == "debian" else "$CURRENT_PHP"
    options = "-d error_reporting=E_ALL^E_DEPRECATED -d display_errors=stderr -d include_path=.:/usr/share/php"
    return Driver(f"php_{release}_{mode}", f"{program} {options} {PROGRAMS}/main.php {mode}", verbs)


def jdbc(mode):
    jar, quick = "/usr/share/java/sqlite-jdbc.jar", "-XX:TieredStopAtLevel=1"
    return Driver(f"jdbc_{mode}", f"java {quick} -cp .:{jar} Main {mode}", "begin", is_manual=mode == "manual",
                  is_preloaded=False, build=f"javac -J{quick} -d . -cp {jar} {PROGRAMS}/Main.java")


def node(name, mode, verbs, packages="node-current"):
    script = f"--require {os.path.dirname(LIBRARY)}/holdfast-sqlite.cjs" if mode != "builtin" else ""
    program = shutil.which("node")  # It has built the addons. The driver's PATH begins with Debian's programs.
    return Driver(f"node_{name}", f"{program} {script} {PROGRAMS}/main.mjs {mode}", verbs, is_preloaded=False,
                  build=f"ln -s {HERE}/extension/{packages}/node_modules .")


DRIVERS = [
    *(driver for release in ("debian", "current") for driver in (
        python(release, "legacy", "begin block", is_manual=True),
        python(release, "django", "block"),
        python(release, "sqlalchemy", "begin block", is_manual=True),
        php(release, "pdo", "each begin"),
        php(release, "laravel", "each begin block"))),
    python("debian", "isolation_none", "begin"),
    python("current", "autocommit_true", "begin"),
    python("current", "autocommit_false", "begin block", is_manual=True),
    python("current", "autocommit_switched", "begin block", is_manual=True),
    Driver("ruby_sqlite3", f"ruby {PROGRAMS}/main.rb sqlite3", "begin block"),
    Driver("ruby_rails", f"ruby {PROGRAMS}/main.rb rails", "block"),
    jdbc("pooled"),
    jdbc("manual"),
    Driver("go_mattn", "./main", "begin", is_preloaded=False,
           build=f"GO111MODULE=off GOPATH=/usr/share/gocode go build -tags libsqlite3 {PROGRAMS}/main.go"),
    node("better_12", "better", "each begin block", "node"),
    node("better_13", "better", "each begin block"),
    node("drizzle", "drizzle", "block"),
    node("builtin", "builtin", "each begin"),
]


# ---- the cases that the library cannot prevent -----------------------------------------------------------------------

def cases(drivers, forms, failures, finding):
    return {(*case, finding) for case in itertools.product(drivers.split(), forms.split(), failures.split())}


# A case is a driver, a form, a failure and a finding. These failures cannot be known before the commit:
UNFORESEEN = "failing_command lost_writer outage_in_commit"
UNPREVENTABLE = set().union(
    # The library recognizes autocommit=False because such a connection never reads outside a transaction.
    cases("python_current_autocommit_switched", "without_rollback", f"{UNFORESEEN} outage_after_commit size_limit",
          "a later transaction is misreported"),
)


# ---- a program, and its database -------------------------------------------------------------------------------------

class Finding(Exception):
    """One after which the connection is of no further use."""


class Subject(contextlib.ExitStack):
    """A driver's program with its own user, database and relay."""

    def __init__(self, driver, server):
        super().__init__()
        self.driver, self.name = driver, driver.name
        self.call = self.enter_context(contextlib.closing(server.conn())).call
        self.dir = pathlib.Path(self.enter_context(tempfile.TemporaryDirectory(prefix="holdfast-test-")))
        self.relay = self.enter_context(Tripwire(server.port))
        self.process, self.dialogue, self.tags = self.enter_context(contextlib.ExitStack()), [], itertools.count(1)

    def prepare(self):
        self.call("SQL.DATABASE", "CREATE", self.name, "MAXBYTES", "1mb")
        self.call("ACL", "SETUSER", self.name, "on", ">secret", f"~{{{self.name}}}:*", "+@all")
        self.call("SET", f"{{{self.name}}}:text", "no number")
        for statement in (
                "CREATE TABLE plain(tag, pad)", "CREATE TABLE events(tag, pad)",
                "CREATE TRIGGER send AFTER INSERT ON events WHEN typeof(new.pad) = 'text' BEGIN "
                "INSERT INTO hf_commands(words) VALUES (new.pad); END",
                "CREATE VIEW tags AS SELECT tag FROM plain UNION ALL SELECT tag FROM events",
                f"CREATE TABLE wide AS WITH n(i) AS (SELECT 1 UNION SELECT i + 1 FROM n LIMIT {WIDE_ROWS}) "
                "SELECT i, zeroblob(1500) AS pad FROM n"):
            self.write(statement)
        link(self.dir, self.name, "shop.db")
        (self.dir / "holdfast.php").write_text(f"<?php\n{LARAVEL_CLASS}")
        subprocess.run(self.driver.build, shell=True, cwd=self.dir, env=CLEAN, check=True)

    def start(self):
        self.process.close()
        self.program = self.process.enter_context(subprocess.Popen(
            f"exec {os.path.expandvars(self.driver.command)}", shell=True, cwd=self.dir, text=True,
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=environment(
                self.relay, self.driver.is_preloaded, HOLDFAST_LINKS=self.dir, HOLDFAST_USER=self.name,
                HOLDFAST_PASSWORD="secret", HOLDFAST_SQLITE_NODES="given", HOLDFAST_SQLITE_TIMEOUT=TIMEOUT_MS,
                HOLDFAST_QUIET=1, LD_LIBRARY_PATH=os.path.dirname(LIBRARY), PATH=f"/usr/bin:{CLEAN['PATH']}")))
        self.process.callback(self.program.kill)
        assert self.statement("run", self.insert()[1]) is not None, self.dialogue

    def write(self, statement):
        self.call("SQL.EXEC", "DATABASE", self.name, statement)

    def stored(self):
        return {tag for tag, in self.call("SQL.QUERY", "DATABASE", self.name, "SELECT tag FROM tags")[3]}

    def insert(self, table="plain", pad="NULL"):
        tag = next(self.tags)
        return tag, f"INSERT INTO {table} VALUES ({tag}, {pad})"

    def ask(self, *words):
        """The number of rows, or None after an error."""
        print(*words, sep="\t", file=self.program.stdin, flush=True)
        assert select.select([self.program.stdout], [], [], 4 * PATIENCE)[0], f"no reply to {words}"
        line = self.program.stdout.readline().strip()
        self.dialogue.append(f"{' '.join(words)} -> {line}")
        assert line.startswith(("ok ", "error ")), self.dialogue
        return int(line[3:]) if line.startswith("ok ") else None

    def succeeds(self, *words):
        return self.ask(*words) is not None

    def statement(self, verb, sql):
        """Runs it in a transaction of its own."""
        if not self.driver.is_manual:
            return self.ask(verb, sql)
        n_rows = self.ask(verb, sql) if self.succeeds("begin") else None
        if n_rows is not None and self.succeeds("commit"):
            return n_rows
        self.ask("rollback")
        return None

    def transaction(self, *statements):
        if "begin" not in self.driver.verbs:
            return self.succeeds("block", *statements)
        if self.succeeds("begin") and all(self.succeeds("run", sql) for sql in statements) and self.succeeds("commit"):
            return True
        self.ask("rollback")
        return False


# ---- failures --------------------------------------------------------------------------------------------------------
# Each arranges that a write fails, and returns its tag and statement. heal() ends all of them.

def size_limit(s):
    return s.insert(pad="zeroblob(1500000)")


def far_beyond_size_limit(s):
    """Even in a transaction, the statement itself fails."""
    return s.insert(pad="zeroblob(20000000)")


def no_permission(s):
    s.call("ACL", "SETUSER", s.name, "-sql.exec")
    return s.insert()


def forbidden_command(s):
    return s.insert("events", "json_array('INCR', 'forbidden')")


def invalid_command(s):
    return s.insert("events", "json_array('INCR')")


def failing_command(s):
    return s.insert("events", f"json_array('INCR', '{{{s.name}}}:text')")


def lost_writer(s):
    def take_writer():
        s.relay.disconnect()
        s.write("UPDATE wide SET pad = randomblob(1500) WHERE i = 1")
        s.relay.refuses = False

    s.relay.arm("COMMIT", before=take_writer)
    return s.insert()


def outage(s):
    s.relay.disconnect()
    return s.insert()


def outage_in_read(s):
    s.write("UPDATE wide SET pad = randomblob(1500)")
    s.statement("all", "SELECT tag FROM tags")  # caches the other pages
    s.relay.arm("READ", before=s.relay.disconnect)
    return s.insert(pad="(SELECT sum(i) FROM wide)")


def outage_in_commit(s):
    s.relay.arm("COMMIT", before=s.relay.disconnect)
    return s.insert()


def outage_after_commit(s):
    s.relay.arm("COMMIT", instead_of_reply=s.relay.disconnect)
    return s.insert()


def heal(s):
    assert s.relay.word is None, f"the failure did not occur: {s.dialogue}"
    s.relay.refuses = False
    s.call("ACL", "SETUSER", s.name, "+sql.exec")


FAILURES = [size_limit, far_beyond_size_limit, no_permission, forbidden_command, invalid_command, failing_command,
            lost_writer, outage, outage_in_read, outage_in_commit, outage_after_commit]


# ---- forms -----------------------------------------------------------------------------------------------------------
# Each runs the write that fails. It returns whether the program believes it succeeded, and the transaction's tags.

def alone(verb, suffix, s, tag, sql):
    return s.statement(verb, sql + suffix) is not None, {tag}


def between_two(s, tag, sql):
    (first, before), (last, after) = s.insert(), s.insert()
    return (before, sql, after), {first, tag, last}


def block(s, *write):
    statements, tags = between_two(s, *write)
    return s.succeeds("block", *statements), tags


def with_rollback(s, *write):
    statements, tags = between_two(s, *write)
    return s.transaction(*statements), tags


def without_rollback(s, *write):
    """The program assumes that a failed commit has ended the transaction."""
    statements, tags = between_two(s, *write)
    if s.succeeds("begin") and all(s.succeeds("run", sql) for sql in statements):
        return s.succeeds("commit"), tags
    s.ask("rollback")
    return False, tags


def past_the_error(s, *write):
    """The program catches the error of a statement, and commits the others."""
    statements, tags = between_two(s, *write)
    if s.succeeds("begin") and s.succeeds("run", statements[0]):
        tags -= {tag for tag, sql in zip((write[0], max(tags)), statements[1:]) if not s.succeeds("run", sql)}
        if s.succeeds("commit"):
            return True, tags
    s.ask("rollback")
    return False, tags


FORMS = {  # with the verb that each needs
    "plain": ("run", functools.partial(alone, "run", "")),
    **{f"returning_{verb}": (verb, functools.partial(alone, verb, " RETURNING tag"))
       for verb in ("run", "one", "all", "each")},
    "block": ("block", block),
    **{form.__name__: ("begin", form) for form in (with_rollback, without_rollback, past_the_error)},
}


# ---- checks ----------------------------------------------------------------------------------------------------------

def require(condition, finding):
    if not condition:
        raise Finding(finding)


def check_transactions(s, must_succeed):
    """One transaction fails at its second statement, and another has no fault."""
    for second, is_valid in ("INSERT INTO plain VALUES (0, json('malformed'))", False), (s.insert()[1], True):
        before, (_, first) = s.stored(), s.insert()
        is_believed = s.transaction(first, second)
        require(len(s.stored() - before) == 2 * is_believed, "a later transaction is misreported")
        require(is_believed == is_valid or not must_succeed, "a later transaction fails")


def write_succeeds(s):
    tag, sql = s.insert()
    is_believed = s.statement("run", sql) is not None
    require(is_believed == (tag in s.stored()), "a later write is misreported")
    return is_believed


def check_afterwards(s):
    require(s.statement("all", "SELECT tag FROM tags") == len(s.stored()), "a later read is wrong")
    require(write_succeeds(s), "later writes fail")
    check_transactions(s, must_succeed=True)


def check_write(s, form, failure):
    before = s.stored()
    tag, sql = failure(s)
    is_believed, tags = FORMS[form][1](s, tag, sql)
    heal(s)
    added = s.stored() - before
    if is_believed and added != tags:
        yield "lost"
    elif not is_believed and added and (added != tags or failure is not outage_after_commit):
        yield "stored after an error"
    if form == "without_rollback":
        if not s.driver.is_manual:
            require(write_succeeds(s) or s.name == "jdbc_pooled", "a write needs a rollback first")
        check_transactions(s, must_succeed=False)
        s.ask("rollback")
    check_afterwards(s)


def check_query(s, verb, failure):
    """The first row needs no page, so the driver has a part of the result."""
    failure(s)
    n_rows = s.statement(verb, "SELECT 0 UNION ALL SELECT i FROM wide")
    heal(s)
    if n_rows is not None:
        yield "incomplete"
    check_afterwards(s)


def explore(driver, server):
    """Returns the dialogue for each finding."""
    verbs, found = ["run", "one", "all", *driver.verbs.split()], {}
    checks = [(form, failure, functools.partial(check_write, form=form))
              for form, (verb, _) in FORMS.items() if verb in verbs for failure in FAILURES]
    checks += [(f"query_{verb}", failure, functools.partial(check_query, verb=verb))
               for verb in ("all", "each") if verb in verbs for failure in (outage, outage_in_read)]
    with Subject(driver, server) as s:
        s.prepare()
        s.start()
        for form, failure, check in checks:
            case, s.dialogue = (driver.name, form, failure.__name__), []
            try:
                for finding in check(s, failure=failure):
                    found[*case, finding] = s.dialogue
            except Finding as finding:
                found[*case, str(finding)], s.dialogue = s.dialogue, []
                s.start()
    return found


def is_installed(driver):
    return "$" not in os.path.expandvars(driver.command)


@functools.cache
def explorations():
    server = SUITE.enter_context(Cluster(1)).leader()
    pool = SUITE.enter_context(ThreadPoolExecutor(len(DRIVERS)))
    return {driver: pool.submit(explore, driver, server) for driver in DRIVERS
            if is_installed(driver) and any(part in f"test_{driver.name}" for part in sys.argv[1:] or [""])}


def case(driver):
    def test():
        if not is_installed(driver):
            raise Skip(f"{driver.command.split()[0]} is not set")
        found, listed = explorations()[driver].result(), {case for case in UNPREVENTABLE if case[0] == driver.name}
        for new in sorted(found.keys() - listed):
            print(", ".join(new), *found[new], sep="\n    ")
        assert found.keys() == listed, (f"{len(found.keys() - listed)} cases are not listed, and these no longer "
                                        f"occur: {sorted(listed - found.keys())}")
    test.__name__ = f"test_{driver.name}"
    return test


if __name__ == "__main__":
    run_tests([case(driver) for driver in DRIVERS])
