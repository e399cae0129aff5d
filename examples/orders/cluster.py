"""Work that is repeated at the next node until it is done."""
import itertools
import time
from collections.abc import Callable
from typing import Any

import redis

NOT_DONE = ("UNKNOWN", "NOLEADER", "OVERLOADED")  # errors that say nothing about the command itself


class Cluster:
    def __init__(self, addresses: list[str]):
        self.addresses = itertools.cycle(address.split(":") for address in addresses)
        self.connect()

    def connect(self) -> None:
        host, port = next(self.addresses)
        self.node = redis.Redis(host, int(port), decode_responses=True, socket_connect_timeout=2, socket_timeout=10)

    def until_done(self, work: Callable[[Any], Any]) -> Any:
        """Returns what work(node) returns. It may run several times, so it must be safe to repeat."""
        while True:
            try:
                return work(self.node)
            except (redis.ConnectionError, redis.TimeoutError):
                self.connect()
            except redis.ResponseError as error:
                if not str(error).startswith(NOT_DONE):
                    raise
            time.sleep(0.05)
