#!/usr/bin/python3
"""Maintains the windowed counts of a topic. Set HOLDFAST_SERVER and KAFKA_BROKERS for another cluster than `dev up`."""
import argparse
import sys

from cluster import Cluster
from windows import BROKERS, Windows, WindowsError

import kafka
import redis


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    commands = parser.add_subparsers(dest="command", required=True)
    build = commands.add_parser("build", help="create empty counts, or replace existing ones by a replay")
    count = commands.add_parser("count", help="count the records, and wait for more")
    drop = commands.add_parser("drop", help="delete the counts")
    for command in build, count, drop:
        command.add_argument("topic")
    build.add_argument("seconds", type=int, help="the width of a window")
    count.add_argument("partitions", type=int, nargs="*", help="default: all")
    for command in build, count:
        command.add_argument("--skip-deleted", action="store_true", help="continue if the topic has lost records")
    args = parser.parse_args()

    windows = Windows(Cluster().require(), args.topic)
    try:
        windows.load()
        if args.command == "build":
            windows.build(args.seconds * 1000, args.skip_deleted)
        elif args.command == "count":
            windows.count(args.partitions, args.skip_deleted)
        else:
            windows.drop()
    except kafka.errors.NoBrokersAvailable:
        sys.exit(f"No Kafka port responds at {','.join(BROKERS)}: set KAFKA_BROKERS")
    except (WindowsError, redis.ResponseError) as error:
        sys.exit(f"{args.topic}: {error}")
    except KeyboardInterrupt:
        sys.exit(130)


if __name__ == "__main__":
    main()
