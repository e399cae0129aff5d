#!/usr/bin/python3
"""Keeps an instance registered until SIGTERM or Ctrl-C, and prints its state whenever that changes."""
import argparse
import itertools
import signal
import threading

from registry import Service, connect

parser = argparse.ArgumentParser(description=__doc__)
for argument in ("service", "name", "address"):
    parser.add_argument(argument)
parser.add_argument("--ttl-ms", type=int, default=10000, help="the lease's time to live (default: %(default)s)")
args = parser.parse_args()
service = Service(connect(), args.service)
stop = threading.Event()


def leave(number: int, _frame: object) -> None:
    signal.signal(number, signal.SIG_DFL)  # a second signal ends the process even if the cluster is unreachable
    threading.Thread(target=stop.set).start()  # the interrupted thread may hold the event's lock


signal.signal(signal.SIGTERM, leave)
signal.signal(signal.SIGINT, leave)
for state, _ in itertools.groupby(service.register(args.name, args.address, stop, args.ttl_ms)):
    print(state, flush=True)
