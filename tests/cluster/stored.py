"""The fixtures in tests/stored: files that the programs of each release have written. stored_make.py makes them.

A fixture is RELEASE/NAME.tar.xz. RELEASE/NAME.json has its digests, and the answers that the release gave."""
import contextlib
import glob
import hashlib
import io
import json
import os
import struct
import tarfile
import tempfile
import time
from pathlib import Path
from unittest import mock

from harness import CLEAN, HOLDFASTD, Cluster
from replies import answer
from shards import Machines

FOLDER = Path(__file__).resolve().parents[1] / "stored"
CLOCK_SHIM = os.path.join(os.path.dirname(HOLDFASTD), "tests/jepsen/libholdfast_clock.so")
# The state contains the peer addresses, and the paths of the archive and the tier. These ports are outside the ranges
# of the harness, and these paths are in the working directory.
PEER_PORT = 31100
ARCHIVE, TIER, KEY_FILE = (f"/proc/self/cwd/{name}" for name in ("archive", "tier", "key"))


def names(pattern="*/*"):
    return sorted(path.removesuffix(".json") for path in glob.glob(f"{pattern}.json", root_dir=FOLDER))


def at_fixed_ports(c, founders):
    for node in {*c.nodes, *founders}:
        node.peer_port = PEER_PORT + node.number
    c.peers = ",".join(f"{node.number}=127.0.0.1:{node.peer_port}" for node in founders)
    return c


def cluster_here(n, options=(), binary=None):
    """Its directories are node1 and so on, in the working directory."""
    c = Cluster(n, options, dir=os.getcwd(), binary=binary)
    return at_fixed_ports(c, c.nodes)


def machine_here(binary=HOLDFASTD, shards=1):
    """One machine with two nodes, in the directory node1."""
    c = Machines(1, processes=2, shards=shards)
    c.machines[0].binary, c.machines[0].dir = binary, os.path.abspath("node1")
    for node, folder in zip(c.nodes, ("node1", "node1/node-1")):
        node.dir = os.path.abspath(folder)
    return at_fixed_ports(c, c.machines)


def answers(node, questions):
    """Asks them in order on one connection. A long answer is replaced by its hash."""
    with contextlib.closing(node.conn()) as conn:
        texts = [repr(answer(conn, *words)) for words in questions]
    return [text if len(text) < 80 else hashlib.sha256(text.encode()).hexdigest()[:32] for text in texts]


@contextlib.contextmanager
def scratch():
    with tempfile.TemporaryDirectory(prefix="holdfast-test-") as folder, contextlib.chdir(folder):
        yield


def pack(name, facts):
    """Saves the working directory, without logs, reserved space, and the zeros at the end of files."""
    (FOLDER / name).parent.mkdir(parents=True, exist_ok=True)
    with tarfile.open(FOLDER / f"{name}.tar.xz", "w:xz", preset=9) as tar:
        for path in sorted(Path().rglob("*")):
            if path.name in ("ballast", "spare.tmp") or path.name.endswith("-shm") or path.match("node?.log"):
                continue
            member, data = tarfile.TarInfo(str(path)), b"" if path.is_dir() else path.read_bytes()
            member.type, member.mode = tarfile.DIRTYPE if path.is_dir() else tarfile.REGTYPE, path.stat().st_mode
            member.pax_headers, data = {"HOLDFAST.length": str(len(data))}, data.rstrip(b"\0")
            member.size = len(data)
            tar.addfile(member, io.BytesIO(data))
    lines = (f" {json.dumps(key)}: {json.dumps(value)}" for key, value in {"time": int(time.time()), **facts}.items())
    (FOLDER / f"{name}.json").write_text("{\n" + ",\n".join(lines) + "\n}\n", encoding="ascii")


@contextlib.contextmanager
def unpacked(name):
    """Yields the facts of the fixture, whose files are in the working directory. The wall clock of the nodes and the
    tool is set back to the time of the fixture, so that nothing in it has expired."""
    facts = json.loads((FOLDER / f"{name}.json").read_text(encoding="ascii"))
    with scratch(), tarfile.open(FOLDER / f"{name}.tar.xz") as tar:
        for member in tar:
            path = Path(member.name)
            if member.isdir():
                path.mkdir()
            else:
                path.write_bytes(tar.extractfile(member).read())
                os.truncate(path, int(member.pax_headers["HOLDFAST.length"]))
            path.chmod(member.mode)
        assert os.path.exists(CLOCK_SHIM), f"{CLOCK_SHIM} is not built"
        Path("clock").write_bytes(struct.pack("q", (facts["time"] + 1) * 10 ** 9 - time.time_ns()))
        with mock.patch.dict(CLEAN, LD_PRELOAD=CLOCK_SHIM, HOLDFAST_CLOCK_FILE=os.path.abspath("clock"),
                             ASAN_OPTIONS=CLEAN.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"):
            yield facts
