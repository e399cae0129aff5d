#!/usr/bin/env python3
"""Measure everything in docs/operate/performance.md, and write its tables, its plot, and the measured tables of other
pages. docs/internals/tuning.md describes what must be installed.

  REDIS_8=path tests/perf/report.py [--build DIR] [SECTION ...]

The pages are written after each section. A section that fails keeps its old tables, and the others still run.
Exit status 1: a section failed. A missed target is only printed."""
import argparse
import contextlib
import importlib
import multiprocessing
import os
import pathlib
import re
import shutil
import signal
import sys
import tempfile
import time
from typing import NamedTuple

import page

TOP = pathlib.Path(__file__).resolve().parents[2]
PERFORMANCE = "docs/operate/performance.md"
# By block: its page, if that is another one.
OTHER_PAGES = {"zones": "docs/operate/zones.md", "threads": "docs/operate/threads.md",
               "archive": "docs/operate/archive.md", "moving": "docs/use/moving-from-redis.md",
               "hits": "docs/use/caching.md", "sizing": "docs/operate/shards.md", "shards": "docs/operate/shards.md",
               "neighbours": "docs/operate/rates.md", "tenant-keys": "docs/operate/tenants.md",
               "records": "docs/internals/tuning.md", "options": "docs/internals/tuning.md"}
# What only the scripts print: details, and figures that mostly show the variation of a shared machine.
OMITTED_BLOCKS = {"calls", "commands", "tenant-rates"}
OMITTED_COLUMNS = {
    "peers": "Rate|Busiest thread",
    "records": "Leader's.*|Its gain|MB/s|Their gain",
    "sizes": "Bytes.*|Restart.*",
    "distance": "Sync",
    "neighbours": "Round trip|Sync|p99|Busy rate alone|Rate kept",
    "scaling": "Against.*|Quota.*"}
OMITTED_ROWS = {
    "peers": r"1 client\|",
    "records": "pause|16 KiB|partitions|compressed",
    "threads": "TLS",
    "transfers": r"\|16\|",
    "archive": "^Processor",
    "moving": "of 1,000,000",
    "options": "^`SET` (at|in)|session level|lease-ms",
    "distance": r"pipeline|, 16 clients|^30 ms.*`GET`(?!.*follower)",
    "failover": "^Idle|lease-ms 100|^Frozen, [`u]",
    "shards": "another shard|^Restore points in|^Failed",
    "topics": "^Processor|^Bytes|^The same with|lz4"}


class Section(NamedTuple):
    script: str
    options: str = ""
    smoke: str = ""  # further options, for --smoke
    programs: str = ""


SECTIONS = {
    "machine": Section("machine", programs="$REDIS_8 etcd nats-server"),
    "rates": Section("keys", "rates --build {build} --plot {top}/docs/operate/clients.svg",
                     "--runs 1 --seconds 0.2 --keys 1000", "$REDIS_8 etcd /usr/bin/go"),
    "threads": Section("threads", "--build {build}", "--turns 1 --seconds 0.2", "$REDIS_8"),
    "peers": Section("pairs", "peers --build {build}", "--turns 2 --seconds 0.1"),
    "distance": Section("distance", "--build {build} 4,2 30,2", "--runs 1 --seconds 0.3", "cc"),
    "neighbours": Section("neighbours", "--build {build} --runs 3 0,0", "--seconds 0.5 --runs 1",
                          "cc kcat redis-benchmark"),
    "zones": Section("zones", "--build {build}", "--seconds 0.6", "cc"),
    "failover": Section("failover", "", "--kills 1"),
    "scaling": Section("scaling", "rates", "--turns 1 --seconds 1"),
    "shards": Section("scaling", "split point", "--seconds 1 --keys 2000 --rate 200"),
    "sql": Section("sql", "--build {build} inserts reads latency writers", "--runs 1 --seconds 0.3",
                   "dqlite-benchmark"),
    "transfers": Section("transfers", "--build {build} --short", "--turns 1 --seconds 0.2 --clients 4",
                         "psql pg_config"),
    "archive": Section("archive", "--turns 6", "--turns 2 --seconds 0.2 --requests 10000"),
    "moving": Section("moving", "--keys 1000000,3000000 --seconds 15", "--keys 1000,3000 --seconds 1 --rate 1000",
                      "redis-server"),
    "hits": Section("cache", "hits --keys 20000 --policy allkeys-lru --policy allkeys-lfu", "--keys 500", "$REDIS_8"),
    # These come last, because the disk is slow while it discards their files.
    "extension": Section("sqlite_extension", "--build {build} django", "--smoke", "cc strace psql pg_config"),
    "sizes": Section("keys", "sizes --build {build}", "--seconds 0.05 --sizes 1000,3000"),
    "tenants": Section("crowd", "--build {build} --parts keys", "--keys 1000 --requests 1000 --turns 1"),
    "records": Section("records", "--build {build}", "--turns 1 --seconds 0.2", "kcat"),
    "topics": Section("topics", "--build {build} small moving",
                      "--runs 1 --seconds 2 --warm-megabytes 0 --moved-records 20000", "nats-server kcat")}


def for_manual(name, block):
    rows = [line.split("|") for line in page.for_manual(block, OMITTED_ROWS.get(name)).splitlines()]
    kept = [i for i, title in enumerate(rows[0]) if not re.fullmatch(OMITTED_COLUMNS.get(name, "-"), title.strip())]
    return "\n".join("|".join(row[i] for i in kept) for row in rows)


def measure(section, options, folder):
    os.setpgrp()
    os.chmod(folder, 0o711)  # PostgreSQL may run as another user
    os.environ["TMPDIR"] = tempfile.tempdir = folder
    words = f"{section.options} {section.smoke if options.smoke else ''}".split()
    blocks = importlib.import_module(section.script).run([word.format(**vars(options)) for word in words])
    page.show(blocks)
    for name, block in blocks.items():
        if name == "figures":
            page.put_rows(options.top / "README.md", str(block))
        elif str(block) and name not in OMITTED_BLOCKS:
            page.put(options.top / OTHER_PAGES.get(name, PERFORMANCE), name, for_manual(name, block))


def succeeds(section, options):
    """Each section has its own process group and folder, so that its failure leaves no load and no files."""
    os.sync()
    with tempfile.TemporaryDirectory(prefix="holdfast-perf-", ignore_cleanup_errors=True) as folder:
        process = multiprocessing.Process(target=measure, args=(section, options, folder))
        process.start()
        try:
            process.join()
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
    return process.exitcode == 0


def main():
    p = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    p.add_argument("sections", nargs="*", metavar="SECTION", default=list(SECTIONS), help=", ".join(SECTIONS))
    p.add_argument("--build", default="build", help="release build folder")
    p.add_argument("--smoke", action="store_true",
                   help="test the scripts with tiny lengths and sizes, and write to temporary copies of the pages")
    options = p.parse_args()
    os.environ["HOLDFASTD"] = os.path.join(options.build, "holdfastd")  # the harness reads it when it is imported
    os.environ["REDIS_SERVER"] = os.environ.get("REDIS_8", "")
    for name in options.sections:
        if name not in SECTIONS:
            p.error(f"there is no section {name}; the sections are {', '.join(SECTIONS)}")
        for program in ("$HOLDFASTD", *SECTIONS[name].programs.split()):
            if not shutil.which(path := os.path.expandvars(program)):
                p.error(f"the section {name} needs the program {path}; see docs/internals/tuning.md")

    failed = []
    with tempfile.TemporaryDirectory(prefix="holdfast-perf-") as copies:
        options.top = pathlib.Path(copies) if options.smoke else TOP
        if options.smoke:
            shutil.copytree(TOP / "docs", options.top / "docs")
            shutil.copy(TOP / "README.md", copies)
        for name in options.sections:
            print(f"\n== {name}", flush=True)
            began = time.monotonic()
            if not succeeds(SECTIONS[name], options):
                failed.append(name)
            print(f"== {name} {'FAILED after' if name in failed else 'took'} {time.monotonic() - began:.0f} s")
    return f"these sections failed and keep their old tables: {' '.join(failed)}" if failed else 0


if __name__ == "__main__":
    sys.exit(main())
