"""A connection that repeats work at the next node until it is done. Each example has a link to this file."""
import itertools
import os
import pathlib
import sys
import time
from collections.abc import Callable
from typing import Any

try:
    import redis
except ImportError:
    sys.exit("The module redis is missing: apt-get install python3-redis")

# The variable is the one that the tool `holdfast` reads. The default is the cluster of `holdfast dev up`.
NODES = os.environ.get("HOLDFAST_SERVER", "127.0.0.1:7379,127.0.0.1:7380,127.0.0.1:7381").split(",")
# Errors that say nothing about the command itself.
NOT_DONE = ("UNKNOWN", "NOLEADER", "OVERLOADED", "SQLITE_BUSY", "SQLITE_ABORT", "TRANSACTION_ABORTED")


class Cluster:
    def __init__(self, addresses: list[str] = NODES, **options: Any):
        """The options are those of redis.Redis."""
        self.addresses = addresses
        self.next_addresses = itertools.cycle(addresses)
        self.options = {"decode_responses": True, "socket_connect_timeout": 2, "socket_timeout": 7, **options}
        self.connect()

    def connect(self) -> None:
        host, port = next(self.next_addresses).rsplit(":", 1)
        self.node = redis.Redis(host, int(port), **self.options)

    def until_done(self, work: Callable[[Any], Any]) -> Any:
        """Returns what work(node) returns. It may run several times, so it must be safe to repeat."""
        while True:
            try:
                return work(self.node)
            except (redis.ConnectionError, redis.TimeoutError) as error:
                if isinstance(error, redis.AuthenticationError):
                    raise
            except redis.ResponseError as error:
                if not str(error).split("of pipeline caused error: ")[-1].startswith(NOT_DONE):
                    raise
            self.connect()
            time.sleep(0.05)

    def call(self, *words: Any) -> Any:
        """Runs a command that is safe to repeat."""
        return self.until_done(lambda node: node.execute_command(*words))

    def require(self) -> "Cluster":
        """Ends the program if no node is running. until_done would wait for one."""
        for _ in self.addresses:
            try:
                self.node.ping()
                return self
            except (redis.ConnectionError, redis.TimeoutError):
                self.connect()
        sys.exit(f"No node responds at {','.join(self.addresses)}: run `holdfast dev up`, or set HOLDFAST_SERVER")

    def load(self, library: pathlib.Path) -> None:
        self.call("FUNCTION", "LOAD", "REPLACE", library.read_bytes())
