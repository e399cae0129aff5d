#!/usr/bin/python3
"""Prints a service's snapshot and then its changes, as lines of JSON."""
import argparse
import json
import signal
import sys

from registry import Service, connect

parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("service")
parser.add_argument("position", nargs="?", help="resume after this position")
args = parser.parse_args()
signal.signal(signal.SIGINT, signal.SIG_DFL)
for event in Service(connect(), args.service).watch(args.position):
    # With PYTHONUNBUFFERED, print() writes the newline separately, and a killed watcher could leave a line without one.
    sys.stdout.write(json.dumps({"kind": "snapshot", **event._asdict()}) + "\n")
    sys.stdout.flush()
