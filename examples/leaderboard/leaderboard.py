"""A leaderboard that is written at the voters and read at a nearby replica."""
import hmac
import pathlib
import time
from typing import Any, NamedTuple

from cluster import Cluster  # first, because it reports a missing redis module
import redis

LIBRARY = pathlib.Path(__file__).with_name("leaderboard.lua")
SKIP_SECONDS = 2  # how long a replica is not used after it has failed or lagged


class Row(NamedTuple):
    rank: int
    player: str
    score: int


class View(NamedTuple):
    players: int
    rows: list[Row]
    is_local: bool  # the replica has served it


def on_one_connection(node: Any, *commands: tuple[Any, ...]) -> list[Any]:
    """A token belongs to a connection, and a client with a pool guarantees one connection only to a pipeline."""
    pipeline = node.pipeline(transaction=False)
    for command in commands:
        pipeline.execute_command(*command)
    replies: list[Any] = pipeline.execute(raise_on_error=False)  # redis-py would put a prefix before the error's code
    for reply in replies:
        if isinstance(reply, Exception):
            raise reply
    return replies


class Leaderboard:
    def __init__(self, key: str, voters: Cluster, replica: str, secret: bytes, wait_ms: int = 1000):
        """All processes use the same secret. wait_ms should exceed the replica's usual lag."""
        self.key, self.voters, self.secret, self.wait_ms = key, voters, secret, wait_ms
        self.replica = Cluster([replica], **{**voters.options, "socket_timeout": wait_ms / 1000 + 1}).node
        self.skip_until = 0.0

    def submit(self, player: str, score: int) -> str:
        """Records a score, and returns the token for the player's next reads."""
        _, position = self.voters.until_done(lambda node: on_one_connection(
            node, ("FCALL", "leaderboard_submit", 1, self.key, player, score), ("HF.TOKEN",)))
        return self.sign(player, str(position))

    def around(self, player: str, token: str | None = None, neighbours: int = 2) -> View:
        """With a token, the view includes the score for which it was issued."""
        return self.read(self.position(player, token), "leaderboard_around", player, neighbours)

    def top(self, count: int = 10, offset: int = 0, player: str = "", token: str | None = None) -> View:
        return self.read(self.position(player, token), "leaderboard_top", offset, count)

    def sign(self, player: str, position: str) -> str:
        return f"{position}.{hmac.new(self.secret, ascii((self.key, player, position)).encode(), 'sha256').hexdigest()}"

    def position(self, player: str, token: str | None) -> str | None:
        """Returns the log position that a read must reflect, or None if the token is not this player's."""
        if token is None:
            return "0"
        position = token.partition(".")[0]
        return position if token.isascii() and hmac.compare_digest(token, self.sign(player, position)) else None

    def read(self, position: str | None, function: str, *args: Any) -> View:
        call = ("FCALL_RO", function, 1, self.key, *args)
        reply = None if position is None else self.read_replica(position, call)
        players, rows = reply or self.voters.call(*call)  # linearizable, so it needs no token
        return View(players, [Row(*row) for row in rows], reply is not None)

    def read_replica(self, position: str, call: tuple[Any, ...]) -> Any:
        if time.monotonic() < self.skip_until:
            return None
        try:
            wait = ("HF.WAIT", position, self.wait_ms)
            return on_one_connection(self.replica, wait, ("HF.READ", "session", *call))[1]
        except redis.RedisError as error:
            # A bad argument must not divert the reads of other players. The voters report it again.
            if not isinstance(error, redis.ResponseError) or str(error).startswith(("TIMEOUT", "NOLEADER")):
                self.skip_until = time.monotonic() + SKIP_SECONDS
            return None
