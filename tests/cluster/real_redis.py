"""A real redis-server for comparisons, and the command table of a server."""
import contextlib
import os
import shutil
import subprocess
import tempfile

from harness import Conn, Skip, free_ports, wait_for


@contextlib.contextmanager
def redis_server(program="redis-server", extra=(), user=None):
    if shutil.which(program) is None:
        raise Skip(f"no {program} here")
    with tempfile.TemporaryDirectory() as folder:
        port = free_ports(1)
        proc = subprocess.Popen([program, "--port", str(port), "--bind", "127.0.0.1", "--save", "",
                                 "--dir", folder, *extra], stdout=subprocess.DEVNULL)

        def connect():
            conn = Conn(port)
            assert user is None or conn.call("AUTH", *user) == "OK"
            return conn if conn.call("PING") == "PONG" else None
        try:
            yield wait_for("redis-server", connect)
        finally:
            proc.terminate()
            proc.wait()


def redis_8(variable="REDIS_8"):
    if variable not in os.environ:
        raise Skip(f"{variable} names no program")
    return redis_server(os.environ[variable])


def command_table(conn):
    """Rows of COMMAND by full name, subcommands too."""
    rows = {}

    def add(row):
        rows[row[0].decode()] = row
        for sub in row[9]:
            add(sub)
    for row in conn.call("COMMAND"):
        add(row)
    return rows
