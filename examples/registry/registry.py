"""The client of registry.lua. Use one Service per thread."""
import pathlib
import threading
from collections.abc import Iterator
from typing import Any, NamedTuple

from cluster import Cluster  # first, because it reports a missing redis module
import redis

LIBRARY = pathlib.Path(__file__).with_name("registry.lua")
BLOCK_MS = 1000


class Change(NamedTuple):
    position: str
    kind: str  # up, down, set or unset
    name: str
    value: str  # the instance's address, or the setting's value


class Snapshot(NamedTuple):
    """Replaces everything that the watcher knows. Changes before it may have been missed."""
    position: str
    instances: dict[str, str]
    settings: dict[str, str]


def pairs(words: list[str]) -> dict[str, str]:
    return dict(zip(words[::2], words[1::2]))


def connect() -> Cluster:
    """A node that hangs must be abandoned well before a lease ends, so the timeouts are short."""
    return Cluster(socket_timeout=2, socket_connect_timeout=1, encoding_errors="surrogateescape")


class Service:
    def __init__(self, cluster: Cluster, name: str):
        self.cluster = cluster
        self.keys = [f"registry:{{{name}}}:{part}" for part in ("instances", "deadlines", "settings", "changes")]

    def call(self, function: str, *args: Any) -> Any:
        return self.cluster.call("FCALL", f"registry_{function}", 4, *self.keys, *args)

    def lookup(self) -> dict[str, str]:
        """The addresses of the live instances, by name."""
        return pairs(self.call("lookup"))

    def configure(self, name: str, value: str | None) -> None:
        """Changes a setting exactly once. None deletes it."""
        function, args = ("registry_unset", [name]) if value is None else ("registry_set", [name, value])
        session = self.cluster.call("HF.SESSION", "OPEN")
        try:
            self.cluster.call("HF.ONCE", session, 1, "FCALL", function, 4, *self.keys, *args)
        finally:
            self.cluster.call("HF.SESSION", "CLOSE", session)

    def register(self, name: str, address: str, stop: threading.Event, ttl_ms: int = 10000) -> Iterator[str]:
        """Keeps the instance registered until `stop` is set. Yields each renewal's result: up, expired or taken."""
        lease = self.cluster.call("HF.LEASE", "GRANT", ttl_ms)
        while not stop.is_set():
            state = self.call("renew", name, lease, address)
            yield state
            if state == "expired":
                lease = self.cluster.call("HF.LEASE", "GRANT", ttl_ms)
            else:
                stop.wait(ttl_ms / 4000)
        self.call("leave", name, lease)

    def snapshot(self) -> Snapshot:
        while self.call("expire"):
            pass
        position, instances, settings = self.call("snapshot")
        return Snapshot(position, pairs(instances), pairs(settings))

    def watch(self, position: str | None = None) -> Iterator[Change | Snapshot]:
        """Yields every change after the position. Without one, or if its history is gone, a Snapshot comes first."""
        while True:
            if position is None:
                snapshot = self.snapshot()
                position = snapshot.position
                yield snapshot
            try:
                changes, due_in_ms = self.call("changes", position)
            except redis.ResponseError as error:
                if not str(error).startswith("NOHISTORY"):
                    raise
                position = None
                continue
            for change in map(Change._make, changes):
                position = change.position
                yield change
            if due_in_ms == 0:
                self.call("expire")
            elif not changes:  # XREAD only waits: it would skip missing history without an error
                block_ms = min(due_in_ms or BLOCK_MS, BLOCK_MS)
                self.cluster.call("XREAD", "COUNT", 1, "BLOCK", block_ms, "STREAMS", self.keys[3], position)
