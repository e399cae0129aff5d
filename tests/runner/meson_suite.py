#!/usr/bin/env python3
"""Runs `meson test`, and reports its results in the form of the other suites.

    tests/runner/meson_suite.py BUILD NAME [OPTION ...]     the log is BUILD/meson-logs/NAME*.txt"""
import json
import os
import subprocess
import sys
from pathlib import Path

build, name, *options = sys.argv[1:]
# Each test gets a session of its own, and Linux with autogroups applies niceness only within a session.
if niceness := os.nice(0):
    options += ["--wrapper", f"""sh -c '{{ echo {niceness} >/proc/self/autogroup; }} 2>/dev/null; exec "$@"' sh"""]
log = Path(build, "meson-logs", f"{name}-sh.json" if niceness else f"{name}.json")
log.unlink(missing_ok=True)
status = subprocess.run(["meson", "test", "-C", build, "--no-rebuild", "--print-errorlogs", "--num-processes", "2",
                         "--logbase", name, *options], check=False).returncode
passed = failed = skipped = 0
for line in log.read_text(encoding="utf-8").splitlines() if log.exists() else []:
    test = json.loads(line)
    title = test["name"].split(" / ")[-1]
    if test["result"] == "OK":
        passed += 1
    elif test["result"] == "SKIP":
        skipped += 1
        print(f"skip {title}: {' '.join(test['stdout'].split())}")
    else:
        failed += 1
        print(f"FAIL {title}: {test['result']}: {' '.join(test['stdout'].split())[-400:]}")
print(f"{passed} passed, {failed} failed, {skipped} skipped")
sys.exit(status)
