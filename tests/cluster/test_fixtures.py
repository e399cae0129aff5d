#!/usr/bin/env python3
"""Runs the files of docs/use/testing.md with pytest and node:test. Needs `npm ci` in examples.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_fixtures.py [part of a test's name ...]"""
import contextlib
import pathlib
import re

from harness import run_tests
from releases import TOP
from shells import Shell


def run_page(command):
    page = pathlib.Path(TOP, "docs/use/testing.md").read_text(encoding="utf-8")
    with contextlib.closing(Shell()) as shell:
        shell.run(f"mkdir app tmp; export TMPDIR=$PWD/tmp; cd app; ln -s '{TOP}/examples/node_modules'")
        for name, code in re.findall(r"(?s)```\w+\n(?:#|//) (\S+)\n(.*?)```", page):
            pathlib.Path(shell.dir, "app", name).write_text(code, encoding="utf-8")
        out = shell.run(f"{command} </dev/null; echo status $?")
        assert out.endswith("status 0"), out
        left = shell.run('ss -Hltn; find "$TMPDIR" -name cluster.conf')
        assert not left, left
        return out


def test_pytest():
    assert "2 passed" in run_page("PYTEST_DISABLE_PLUGIN_AUTOLOAD=1 /usr/bin/python3 -m pytest -q")


def test_node():
    out = run_page("cp orders.test.mjs again.test.mjs; node --test --test-reporter=tap")
    assert len(re.findall(r"(?m)^ *ok \d+ - the first order", out)) == 4, out


if __name__ == "__main__":
    run_tests([value for name, value in list(globals().items()) if name.startswith("test_")])
