"""A current libsqlite3.so.0, whose path is NEWER_SQLITE."""
import os

from harness import Skip


def newer_library():
    if not os.environ.get("NEWER_SQLITE"):
        raise Skip("NEWER_SQLITE is not set")
    return os.environ["NEWER_SQLITE"]


def newer_environment():
    return {"LD_LIBRARY_PATH": os.path.dirname(newer_library())}
