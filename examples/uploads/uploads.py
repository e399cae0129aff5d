"""The client of uploads.lua."""
import hashlib
import logging
import pathlib
import threading
from collections.abc import Callable, Iterator
from typing import Any, BinaryIO, NamedTuple

from cluster import Cluster  # first, because it reports a missing package
import redis

LIBRARY = pathlib.Path(__file__).with_name("uploads.lua")
CHUNK_BYTES = 256 * 1024  # as in the library
BLOCK_MS = 5000  # below the socket timeout of Cluster


class NoContent(LookupError):
    """The content was freed, or was never completely uploaded."""


class Failed(Exception):
    """The workers have given up on this result."""


class Upload(NamedTuple):
    digest: str
    sent: int  # bytes


class Uploads:
    def __init__(self, cluster: Cluster, prefix: str = "uploads"):
        """The cluster needs the option decode_responses=False. Stores with different prefixes share nothing."""
        if cluster.options["decode_responses"]:
            raise ValueError("Uploads requires Cluster(decode_responses=False)")
        self.cluster, self.prefix = cluster, prefix
        self.names, self.totals = f"{prefix}:names", f"{prefix}:totals"

    def content(self, digest: str) -> str:
        return f"{self.prefix}:content:{digest}"

    def jobs(self, kind: str) -> str:
        return f"{self.prefix}:jobs:{kind}"

    def fcall(self, function: str, digest: str, keys: list[str], *args: Any) -> Any:
        try:
            return self.cluster.call("FCALL", function, 1 + len(keys), self.content(digest), *keys, *args)
        except redis.ResponseError as error:
            if str(error).startswith("NOCONTENT"):
                raise NoContent(digest) from None
            raise

    def put(self, name: str, file: BinaryIO, abandon_ms: int = 3_600_000) -> Upload:
        """Stores a seekable file under a name, and sends only the chunks that the cluster lacks."""
        file.seek(0)
        whole, checksums = hashlib.sha256(), []
        while chunk := file.read(CHUNK_BYTES):
            whole.update(chunk)
            checksums.append(hashlib.sha256(chunk).digest())
        digest, sent = whole.hexdigest(), 0
        call = ("uploads_put", digest, [self.names, self.totals], name, digest, file.tell(), abandon_ms)
        offset = self.fcall(*call)
        while offset >= 0:
            file.seek(offset)
            chunk = file.read(CHUNK_BYTES)
            # Other uploads continue from this chunk, so it must be checked before it is sent.
            if hashlib.sha256(chunk).digest() != checksums[offset // CHUNK_BYTES]:
                raise ValueError("the file changed during the upload")
            offset = self.fcall(*call, offset, chunk)
            sent += len(chunk)
        return Upload(digest, sent)

    def digest(self, name: str) -> str | None:
        reference = self.cluster.call("HGET", self.names, name)
        return reference[:64].decode() if reference else None

    def read(self, digest: str) -> Iterator[bytes]:
        """Yields the chunks, and verifies the digest after the last one."""
        size, references = self.cluster.call("HMGET", self.content(digest), "size", "references")
        if references is None:
            raise NoContent(digest)
        whole = hashlib.sha256()
        for offset in range(0, int(size), CHUNK_BYTES):
            chunk = self.cluster.call("HGET", self.content(digest), f"chunk:{offset}")
            if chunk is None:
                raise NoContent(digest)
            whole.update(chunk)
            yield chunk
        if whole.hexdigest() != digest:
            raise ValueError(f"the content does not match its digest {digest}")

    def release(self, name: str) -> None:
        if reference := self.cluster.call("HGET", self.names, name):
            self.fcall("uploads_release", reference[:64].decode(), [self.names, self.totals], name, reference)

    def result(self, digest: str, kind: str) -> bytes | None:
        """Returns the cached result. If there is none yet, requests it and returns None."""
        result: bytes | None
        result, error, job = self.cluster.call("HMGET", self.content(digest),
                                               f"result:{kind}", f"error:{kind}", f"job:{kind}")
        if error is not None:
            raise Failed(error.decode())
        if result is None and job is None:
            self.fcall("uploads_request", digest, [self.jobs(kind)], kind, digest)
        return result

    def report(self) -> dict[str, int]:
        """The numbers of names and contents, and the bytes stored and saved."""
        reply = self.cluster.call("FCALL_RO", "uploads_report", 2, self.names, self.totals)
        return {field.decode(): value for field, value in zip(reply[::2], reply[1::2])}

    def work(self, kind: str, compute: Callable[[str], bytes], timeout_ms: int = 30_000) -> None:
        """Stores compute(digest) for each requested result, forever. All workers of a kind need the same timeout:
        a job is delivered again once its worker has been silent for that long."""
        jobs = self.jobs(kind)
        try:
            self.cluster.call("XGROUP", "CREATE", jobs, "workers", 0, "MKSTREAM")
        except redis.ResponseError as error:
            if not str(error).startswith("BUSYGROUP"):
                raise
        while True:
            # All workers use one consumer name, so dead workers leave nothing in the group.
            for _, entries in self.cluster.call("XREADGROUP", "GROUP", "workers", "any", "COUNT", 1, "BLOCK", BLOCK_MS,
                                                "CLAIM", timeout_ms, "STREAMS", jobs, ">"):
                job, digest = entries[0][0], entries[0][1][b"digest"].decode()
                if not self.fcall("uploads_start", digest, [jobs], kind, job):
                    continue
                done = threading.Event()
                threading.Thread(target=self.keep_claim, args=(jobs, job, timeout_ms, done), daemon=True).start()
                try:
                    self.fcall("uploads_finish", digest, [jobs], kind, job, compute(digest))
                except NoContent:
                    pass  # uploads_start removes the job at its next delivery
                except Exception:
                    logging.exception("cannot compute %s of %s", kind, digest)
                finally:
                    done.set()

    def keep_claim(self, jobs: str, job: bytes, timeout_ms: int, done: threading.Event) -> None:
        while not done.wait(timeout_ms / 4 / 1000):
            self.cluster.until_done(lambda node: node.xclaim(jobs, "workers", "any", 0, [job], justid=True))
