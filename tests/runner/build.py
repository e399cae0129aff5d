#!/usr/bin/env python3
"""Configures one of the builds of needs.py, and builds some of its targets.

    tests/runner/build.py BUILD [TARGET ...]     meson:TEST names the targets that this test of meson needs"""
import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

from needs import BUILDS

TOP = Path(__file__).resolve().parents[2]


def folder_of(build):
    return TOP / f"build-{build}"


def introspect(build, what):
    return json.loads((folder_of(build) / f"meson-info/intro-{what}.json").read_text(encoding="utf-8"))


def meson_tests(build):
    return {test["name"]: test for test in introspect(build, "tests")}


def configure(name):
    build, folder = BUILDS[name], folder_of(name)
    options = ["-Dwerror=true", "--prefix=/usr", "--libdir=lib", *build.options, f"-Dc_args={build.flags}"]
    # gold takes a third of the time of the default linker. lld would also apply --wrap to calls within one object.
    if name != "release" and shutil.which("ld.gold"):
        options.append("-Dc_link_args=-fuse-ld=gold")
    stamp = folder / "options.txt"
    if stamp.exists() and stamp.read_text(encoding="utf-8") == repr(options):
        return subprocess.call(["ninja", "-C", folder, "build.ninja"])
    shutil.rmtree(folder, ignore_errors=True)
    env = {**os.environ, "CC": build.compiler} if build.compiler else None
    status = subprocess.call(["meson", "setup", folder, *options], cwd=TOP, env=env)
    if status == 0:
        stamp.write_text(repr(options), encoding="utf-8")
    return status


def targets_of(build, words):
    tests = meson_tests(build)
    files = {target["id"]: target["filename"][0] for target in introspect(build, "targets")}
    for word in words:
        if not word.startswith("meson:"):
            yield word
        elif test := tests.get(word.removeprefix("meson:")):
            yield from (os.path.relpath(files[target], folder_of(build)) for target in test["depends"])
        else:
            sys.exit(f"the build has no test {word.removeprefix('meson:')}")


def main(build, *words):
    # ccache then shares its results between clones, and does not run the preprocessor a second time after a miss.
    os.environ.update(CCACHE_NOHASHDIR="1", CCACHE_DEPEND="1")
    if status := configure(build):
        return status
    targets = sorted(set(targets_of(build, words)))
    return subprocess.call(["ninja", "-C", folder_of(build), *targets]) if targets else 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
