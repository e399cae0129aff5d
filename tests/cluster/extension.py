"""Runs programs with the SQLite extension. The library is never loaded into the test's own process."""
import functools
import os
import pickle
import re
import select
import subprocess
import sys
import tempfile
import textwrap

from harness import CLEAN, HOLDFAST, PATIENCE

LIBRARY = os.path.join(os.path.dirname(HOLDFAST), "libholdfast-sqlite.so")
# Debian's Python uses the system's SQLite, and can load extensions.
PYTHON = "/usr/bin/python3" if os.path.exists("/usr/bin/python3") else sys.executable
AGENT = """
import os, pickle, sqlite3, sys
replies, names = os.fdopen(os.dup(1), "wb"), {"os": os, "sqlite3": sqlite3}
os.dup2(2, 1)
while sys.stdin.buffer.peek(1):
    source, values = pickle.load(sys.stdin.buffer)
    names.update(values)
    try:
        code = compile(source, "<test>", "eval")
    except SyntaxError:
        code = compile(source, "<test>", "exec")
    try:
        result = eval(code, names)
        reply = pickle.dumps(result.fetchall() if isinstance(result, sqlite3.Cursor) else result)
    except Exception as e:
        reply = pickle.dumps(e)
    result = None
    replies.write(reply)
    replies.flush()
"""


@functools.cache
def sanitizers():
    """The runtime that a sanitized library needs as the first library of its process."""
    listing = subprocess.run(["ldd", LIBRARY], capture_output=True, text=True, check=True).stdout
    return re.findall(r"=> (\S+/lib[at]san\.so\S*)", listing)


def servers(where):
    """The addresses of a cluster, a node, or a list of nodes or relays."""
    nodes = where if isinstance(where, (list, tuple)) else getattr(where, "nodes", [where])
    return ",".join(f"127.0.0.1:{node.port}" for node in nodes)


def environment(where, preload=True, **variables):
    """Without `preload`, it suits load_extension and `holdfast exec`. A variable that is None is removed."""
    env = {**CLEAN, "HOLDFAST_SERVER": servers(where), "HOLDFAST_PASSWORD": getattr(where, "password", None),
           "HOLDFAST_LINKS": getattr(where, "dir", None),
           "LD_PRELOAD": ":".join(sanitizers() + [LIBRARY] * preload) or None}
    if sanitizers():  # interpreters do not free their memory at exit
        env["ASAN_OPTIONS"] = env.get("ASAN_OPTIONS", "") + ":detect_leaks=0:verify_asan_link_order=0"
        env["TSAN_OPTIONS"] = env.get("TSAN_OPTIONS", "") + ":die_after_fork=0:report_thread_leaks=0"
    return {name: str(value) for name, value in {**env, **variables}.items() if value is not None}


def exports():
    """A shell command after which programs can load a sanitized library."""
    env = environment([], preload=False)
    names = ("LD_PRELOAD", "ASAN_OPTIONS", "TSAN_OPTIONS")
    return "export " + " ".join(f"{name}='{env[name]}'" for name in names) if sanitizers() else ":"


def uri(database="default", **parameters):
    return f"file:{database}?vfs=holdfast" + "".join(f"&{name}={value}" for name, value in parameters.items())


def link(directory, database="default", name=None):
    """Writes a link, and returns its path."""
    path = os.path.join(directory, name or f"{database}.db")
    with open(path, "w", encoding="utf-8") as f:
        f.write(f"holdfast database {database}\n")
    return path


def python(where, source, *args, cwd=None, check=True, **variables):
    """Runs a script to its end, and returns the CompletedProcess. os, sqlite3 and sys are imported."""
    command = [PYTHON, "-S", "-c", "import os, sqlite3, sys\n" + textwrap.dedent(source), *map(str, args)]
    run = subprocess.run(command, env=environment(where, **variables), cwd=cwd, stdin=subprocess.DEVNULL,
                         capture_output=True, text=True, timeout=PATIENCE * 4)
    assert run.returncode == 0 or not check, (run.returncode, run.stdout, run.stderr)
    return run


class Program:
    """A Python process that runs what the test sends. Its exceptions are raised in the test."""

    def __init__(self, where, cwd=None, **variables):
        self.log, self.connections = tempfile.TemporaryFile("a+b"), 0
        self.proc = subprocess.Popen([PYTHON, "-S", "-c", AGENT], env=environment(where, **variables), cwd=cwd,
                                     stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=self.log)

    def __enter__(self):
        return self

    def __exit__(self, kind, value, trace):
        self.kill()
        if kind:
            print(self.stderr()[-4000:], file=sys.stderr)
        for file in (self.proc.stdin, self.proc.stdout, self.log):
            file.close()

    def kill(self):
        self.proc.kill()
        self.proc.wait()

    def stderr(self):
        self.log.seek(0)
        return self.log.read().decode(errors="replace")

    def send(self, source, **values):
        """Starts an expression or statements, with these global variables. One request may be pending."""
        pickle.dump((textwrap.dedent(source), values), self.proc.stdin)
        self.proc.stdin.flush()

    def has_reply(self, patience=0):
        return bool(select.select([self.proc.stdout], [], [], patience)[0])

    def read(self):
        """The expression's value; for a cursor, its rows."""
        assert self.has_reply(PATIENCE * 4), "the program does not reply"
        assert self.proc.stdout.peek(1), f"the program ended with status {self.proc.wait()}"
        reply = pickle.load(self.proc.stdout)
        if isinstance(reply, Exception):
            raise reply
        return reply

    def run(self, source, **values):
        self.send(source, **values)
        return self.read()

    def connect(self, path=uri(), **options):
        """The options are those of sqlite3.connect. By default, Python begins no transactions."""
        self.connections += 1
        name = f"db{self.connections}"
        self.run(f"{name} = sqlite3.connect(path, **options)", path=path,
                 options={"uri": True, "isolation_level": None, "timeout": PATIENCE, **options})
        return Connection(self, name)


class Connection:
    """A connection in a Program, where it is the variable `name`."""

    def __init__(self, program, name):
        self.program, self.name = program, name

    def send(self, sql, *args):
        self.program.send(f"{self.name}.execute(sql, args)", sql=sql, args=args)

    def read(self):
        return self.program.read()

    def execute(self, sql, *args):
        self.send(sql, *args)
        return self.read()

    def value(self, sql, *args):
        return self.execute(sql, *args)[0][0]

    def script(self, sql):
        self.program.run(f"{self.name}.executescript(sql)", sql=sql)

    def error(self, sql, *args):
        """The exception of a statement that must fail. It has sqlite_errorcode and sqlite_errorname."""
        try:
            rows = self.execute(sql, *args)
        except Exception as e:
            if hasattr(e, "sqlite_errorcode"):
                return e
            raise
        raise AssertionError(f"{sql} returned {rows}")

    def close(self):
        self.program.run(f"{self.name}.close()")
