"""Runs the holdfast tool with an expected outcome, or in the background."""
import contextlib
import subprocess

from harness import CLEAN, HOLDFAST, at, tool


def succeed(*args, env=None):
    code, out, err = tool(*args, env=env)
    assert code == 0, (args, code, out, err)
    return out


def refuse(cause, *args, code=1, env=None):
    status, out, err = tool(*args, env=env)
    assert status == code and cause in err, (args, status, out, err)
    return err


@contextlib.contextmanager
def running(*args):
    with subprocess.Popen([HOLDFAST, *map(str, args)], stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True,
                          stdin=subprocess.DEVNULL, env=CLEAN) as process:
        try:
            yield process
        finally:
            process.kill()


def sql(node, text, *options):
    code, out, err = tool("sql", *at(node), *options, text)
    assert code == 0, err
    return out
