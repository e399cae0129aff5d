#!/usr/bin/env python3
"""debian/holdfast.postinst checks the settings before it restarts a node. A script stands in for systemctl, and /run
and /etc are directories of the test. test_packages.py has the real systemd.
Run: HOLDFASTD=build/holdfastd tests/packages/test_postinst.py [part of a test's name ...]"""
import os
import pathlib
import subprocess
import sys
import tempfile

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(TOP / "tests/cluster"))
from harness import CLEAN, HOLDFASTD, run_tests  # noqa: E402

PROGRAM = "/usr/local/bin/holdfastd"
SYSTEMCTL = r"""#!/bin/sh
case $1 in
is-active) [ -e active ] ;;
cat) cat service ;;
restart) touch restarted ;;
start)
    cp "$PWD/run/systemd/system/$3" started
    export CREDENTIALS_DIRECTORY=$PWD/etc
    for variable in $(sed -n 's/^Environment=//p' started); do export "$variable"; done
    eval "$(sed -n 's/^ExecStart=//p' started | tail -n 1)" >/dev/null 2>"$(sed -n 's/^StandardError=file://p' started)"
    ;;
esac
"""


def configure(settings, drop_in="", former="0.6.0", is_active=True):
    """Returns the result of the script, whether it has restarted the node, and the lines of the unit that it ran."""
    with tempfile.TemporaryDirectory(prefix="holdfast-test-") as name:
        root = pathlib.Path(name)
        for folder in "run/systemd/system", "etc/holdfast":
            (root / folder).mkdir(parents=True)
        script = (TOP / "debian/holdfast.postinst").read_text().replace("#DEBHELPER#", "systemctl restart holdfast")
        script = script.replace("/run/systemd", f"{root}/run/systemd").replace("-e /etc/", f"-e {root}/etc/")
        unit = (TOP / "deploy/holdfast.service").read_text().replace("DynamicUser=yes", "User=holdfast") + drop_in
        unit = unit.replace(PROGRAM, os.path.abspath(HOLDFASTD)).replace("/var/lib/holdfast", f"{root}/data")
        files = {"postinst": script, "service": unit, "systemctl": SYSTEMCTL, "etc/holdfast.conf": settings,
                 "started": "", "active" if is_active else "stopped": ""}
        for file, text in files.items():
            (root / file).write_text(text)
        (root / "systemctl").chmod(0o755)
        p = subprocess.run(["sh", "postinst", "configure", former], cwd=root, capture_output=True, text=True,
                           env={**CLEAN, "PATH": f"{root}:{os.environ['PATH']}"}, check=False)
        assert not os.listdir(root / "run/systemd/system") and not (root / "data").exists()
        return p, (root / "restarted").exists(), (root / "started").read_text().splitlines()


def test_a_passed_check_restarts_the_node():
    p, is_restarted, unit = configure("maxclients 77\n")
    assert p.returncode == 0 and is_restarted, p
    assert {"User=holdfast", "LoadCredential=holdfast.conf:/etc/holdfast.conf"} <= set(unit), unit
    assert not [line for line in unit if line.startswith(("Restart", "StateDirectory", "ExecReload"))], unit


def test_a_failed_check_leaves_the_node_running():
    p, is_restarted, _ = configure("maxclients many\n")
    assert p.returncode == 1 and not is_restarted, p
    assert "maxclients" in p.stderr and "dpkg --configure holdfast" in p.stderr, p.stderr


def test_the_check_has_the_arguments_and_variables_of_the_service():
    for drop_in in ("Environment=HOLDFAST_MAXCLIENTS=many",
                    f"ExecStart=\nExecStart={PROGRAM} \\\n# why\n --maxclients many"):
        p, is_restarted, unit = configure("", f"[Service]\nExecStopPost=/bin/true\n{drop_in}\n")
        assert not is_restarted and "many" in p.stderr and "ExecStopPost=/bin/true" not in unit, (p, unit)
    assert "ExecStart=" in unit


def test_only_the_upgrade_of_a_running_node_is_checked():
    for options in {"former": ""}, {"is_active": False}:
        p, is_restarted, unit = configure("maxclients many\n", **options)
        assert p.returncode == 0 and is_restarted and not unit, p


if __name__ == "__main__":
    run_tests([test for name, test in list(globals().items()) if name.startswith("test_")])
