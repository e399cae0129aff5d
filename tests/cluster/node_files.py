"""Inspects and damages a node's files and backups."""
import glob
import json
import os
import pathlib
import re
import shutil
import subprocess

from harness import Skip, at, tool, wait_for


def read(path):
    with open(path, "rb") as f:
        return f.read()


def overwrite(path, offset, data):
    with open(path, "r+b") as f:
        f.seek(offset)
        f.write(data)


def check(node, *options):
    code, out, errors = tool("check", "--json", *options, *at(node))
    assert out, errors
    return code, {row["name"]: row for row in json.loads(out)["nodes"]}


def unpack(path):
    if not shutil.which("zstd"):
        raise Skip("zstd is not installed")
    subprocess.run(["zstd", "-qdf", path, "-o", path + ".db"], check=True)
    return path + ".db"


def generation(node):
    """Number of the node's newest database."""
    return max(int(re.search(r"state-(\d+)\.db$", p).group(1))
               for p in glob.glob(os.path.join(node.dir, "state-*.db")))


def one_database(node):
    """The old state goes away when it was replaced, and so does the copy."""
    wait_for("a single database", lambda: len(glob.glob(os.path.join(node.dir, "*.db"))) == 1)


def contents(top):
    """What is in the files of a directory that a process has left."""
    found = {}
    for at_, _, names in os.walk(top):
        for name in names:
            with open(os.path.join(at_, name), "rb") as f:
                found[os.path.relpath(os.path.join(at_, name), top)] = hash(f.read())
    found.pop("lock", None)
    return found


def files_with(directory, text):
    def has_text(path):
        try:
            return path.is_file() and text.encode() in path.read_bytes()
        except FileNotFoundError:
            return False
    return [path.name for path in pathlib.Path(directory).rglob("*") if has_text(path)]


def flip(path, where=0.5, n=16):
    """Damage in the middle of a file."""
    size = os.path.getsize(path)
    with open(path, "r+b") as f:
        f.seek(int(size * where))
        old = f.read(n)
        f.seek(int(size * where))
        f.write(bytes(b ^ 0x5a for b in old))


def damage_segment(node):
    """In the middle of what was written, far from a torn tail."""
    def used_of(path):
        with open(path, "rb") as f:
            return len(f.read().rstrip(b"\0"))
    path = max(glob.glob(os.path.join(node.dir, "journal", "*.seg")), key=used_of)
    with open(path, "r+b") as f:
        data = f.read()
        used = len(data.rstrip(b"\0"))
        assert used > 20000, (path, used)
        f.seek(used // 3)
        f.write(bytes(b ^ 0x5a for b in data[used // 3:used // 3 + 64]))
    return path


def damage_vote(node):
    """Term and vote are gone: it might vote twice."""
    path = os.path.join(node.dir, "journal", "vote")
    size = os.path.getsize(path)
    with open(path, "r+b") as f:
        f.write(os.urandom(size))
    return path


def damage_current(node):
    path = os.path.join(node.dir, "CURRENT")
    flip(path)
    return path


def damage_identity(node):
    path = os.path.join(node.dir, "identity")
    flip(path)
    return path
