"""The client of workflow.lua. Times are in milliseconds, and a job's data is any JSON value."""
import json
import logging
import uuid
from collections.abc import Callable, Mapping
from typing import Any, NamedTuple, NoReturn

import redis
from cluster import Cluster

MAX_IDLE_S = 5  # limits the delay if a worker dies after it was woken; less than the socket timeout
log = logging.getLogger("workflow")


def statement(command: str, text: str, *args: str | int | None) -> list[Any]:
    types = ["TYPES", "".join({str: "t", int: "i", type(None): "n"}[type(arg)] for arg in args)] if args else []
    return [command, "DATABASE", "workflow", *types, text, *("" if arg is None else arg for arg in args)]


def call(function: str, *args: str | int | None) -> list[Any]:
    return statement("SQL.EXEC", f"CALL {function}({','.join('?' * len(args))})", *args)


class Next(NamedTuple):
    """The result of a step. The last step returns None."""
    step: str
    delay_ms: int = 0


class Attempt:
    """One execution of a step. Its writes and its changes to `data` take effect only if it is committed."""

    def __init__(self, cluster: Cluster, job: dict[str, Any]):
        self.cluster, self.token = cluster, (job["id"], job["request"], job["claims"])
        self.id, self.step, self.number, self.data = job["id"], job["step"], job["attempt"], json.loads(job["data"])
        self.writes: list[tuple[Any, ...]] = []

    def write(self, *command: Any) -> None:
        self.writes.append(command)

    def report(self, function: str, *args: str | int | None, writes: Any = ()) -> bool:
        """Returns False, without any effect, if the attempt has already ended."""
        def transact(node: Any) -> Any:
            tx = node.pipeline()
            for command in call(function, *self.token, *args), *writes:
                tx.execute_command(*command)
            return tx.execute()

        try:
            return bool(self.cluster.until_done(transact))
        except redis.ResponseError as error:
            if "REFUSED outdated" not in str(error):
                raise
            return False

    def extend(self, timeout_ms: int) -> bool:
        return self.report("extend", timeout_ms)

    def commit(self, then: Next | None) -> None:
        self.report("commit", json.dumps(self.data), *(then or ()), writes=self.writes)

    def fail(self, reason: str) -> None:
        self.report("fail", reason[:1000])


class Workflow:
    def __init__(self, cluster: Cluster):
        self.cluster = cluster

    def rows(self, command: list[Any]) -> list[dict[str, Any]]:
        _, columns, _, rows, *_ = self.cluster.call(*command)
        return [dict(zip(columns, row)) for row in rows]

    def submit(self, job_id: str, step: str, data: Any = None, *, delay_ms: int = 0, attempts: int = 5,
               backoff_ms: int = 1000, keep_ms: int = 86_400_000) -> None:
        """Creates the job unless it exists. `attempts` is per step, and `keep_ms` counts from the end of the job."""
        self.rows(call("submit", job_id, step, json.dumps(data), delay_ms, attempts, backoff_ms, keep_ms))

    def jobs(self, where: str, *args: str | int) -> list[dict[str, Any]]:
        return self.rows(statement("SQL.QUERY", f"SELECT * FROM jobs WHERE {where} ORDER BY since", *args))

    def claim(self, timeout_ms: int) -> Attempt:
        """Waits until a step is ready. After `timeout_ms`, the attempt counts as failed."""
        while not (jobs := self.rows(call("claim", uuid.uuid4().hex, timeout_ms))):
            self.cluster.call("BLPOP", "{workflow}:wake", MAX_IDLE_S)
        return Attempt(self.cluster, jobs[0])

    def work(self, steps: Mapping[str, Callable[[Attempt], Next | None]], timeout_ms: int = 30_000) -> NoReturn:
        while True:
            attempt = self.claim(timeout_ms)
            try:
                attempt.commit(steps[attempt.step](attempt))
            except Exception as error:
                log.exception("job %r: attempt %d of step %r failed", attempt.id, attempt.number, attempt.step)
                attempt.fail(repr(error))
