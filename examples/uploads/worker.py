"""Counts the lines of uploads, in place of a thumbnail or a virus scan. Usage: worker.py [PREFIX]"""
import sys

from cluster import Cluster
from uploads import Uploads


def count_lines(digest: str) -> bytes:
    print("processing", digest, flush=True)
    return b"%d" % sum(chunk.count(b"\n") for chunk in store.read(digest))


store = Uploads(Cluster(decode_responses=False).require(), *sys.argv[1:2])
store.work("lines-v1", count_lines)
