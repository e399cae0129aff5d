"""A raw client of SQL.PAGES (docs/reference/sql-pages.md), on any connection that has call()."""
import collections
import struct

PAGE_SIZE = 4096
PAGE_BYTES = 4000
READ_MAX = 256

# changed: a list of numbers, or None. pages: {number: bytes}.
Begun = collections.namedtuple("Begun", "version changed pages")


def file_of(version):
    return struct.unpack_from("<I", version)[0]


def size_of(version):
    return struct.unpack_from("<I", version, 4)[0]


def parse_begun(version, changed, pages, *_):
    numbers = None if changed is None else [n for n, in struct.iter_unpack("<I", changed)]
    return Begun(version, numbers, dict(struct.iter_unpack(f"<I{PAGE_BYTES}s", pages)))


def to_image(pages):
    """Converts a list of pages to the bytes of an SQLite file."""
    return b"".join(page.ljust(PAGE_SIZE, b"\0") for page in pages)


def from_image(image):
    return [bytes(image[at:at + PAGE_BYTES]) for at in range(0, len(image), PAGE_SIZE)]


def differences(before, after):
    """Of two lists of pages. Each changed page is one run."""
    return b"".join(struct.pack("<IHHH", i + 1, 1, 0, PAGE_BYTES) + page
                    for i, page in enumerate(after) if before[i:i + 1] != [page])


class Pages:
    def __init__(self, conn, database="default"):
        self.conn, self.database = conn, database

    def call(self, subcommand, *args):
        return self.conn.call("SQL.PAGES", subcommand, self.database, *args)

    def begin(self, *since):
        return parse_begun(*self.call("BEGIN", *since))

    def read(self, version, *ranges):
        """ranges: first, count, first, count, ..."""
        data = self.call("READ", version, *ranges)
        return [data[at:at + PAGE_BYTES] for at in range(0, len(data), PAGE_BYTES)]

    def read_all(self, version):
        n = size_of(version)
        return [page for at in range(0, n, READ_MAX) for page in self.read(version, at + 1, min(READ_MAX, n - at))]

    def end(self):
        return self.call("END")

    def lock(self, version, wait_ms=10000):
        """Returns (is_current, Begun)."""
        is_current, *rest = self.call("LOCK", version, wait_ms)
        return bool(is_current), parse_begun(*rest)

    def unlock(self):
        return self.call("UNLOCK")

    def write(self, diffs):
        return self.call("WRITE", diffs)

    def commit(self, version, n_pages, diffs, session, seq, *, parts=0, commands=b"", ack=0):
        return self.call("COMMIT", version, n_pages, parts, diffs, commands, session, seq, ack)
