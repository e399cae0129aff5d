"""The client of workflow.lua. Times are in milliseconds, and a job's data is any JSON value."""
import json
import logging
import uuid
from collections.abc import Callable, Mapping, Sequence
from typing import Any, NamedTuple, NoReturn

from cluster import Cluster

MAX_IDLE_MS = 5000  # limits the delay if a worker dies after it was woken; less than the socket timeout
log = logging.getLogger("workflow")


class Next(NamedTuple):
    """The result of a step. The last step returns None."""
    step: str
    delay_ms: int = 0


class Attempt:
    """One execution of a step. Its writes and its changes to `data` take effect only if it is committed."""

    def __init__(self, workflow: "Workflow", record: str, data: str):
        job = json.loads(record)
        self.workflow, self.data = workflow, json.loads(data)
        self.id, self.step, self.number, self.token = job["id"], job["step"], job["attempt"], job["token"]
        self.keys: list[str] = []
        self.words: list[Any] = []

    def write(self, command: str, key: str, *args: str | bytes | float) -> None:
        self.keys.append(key)
        self.words += [command, len(args), *args]

    def extend(self, timeout_ms: int) -> bool:
        """Sets a new deadline. False means that the attempt has ended, and that further work is wasted."""
        return bool(self.workflow.call("extend", self.id, self.token, timeout_ms))

    def commit(self, then: Next | None) -> None:
        self.workflow.call("commit", self.id, self.token, json.dumps(self.data), *(then or Next("")), *self.words,
                           keys=self.keys)

    def fail(self, reason: str) -> None:
        self.workflow.call("fail", self.id, self.token, reason[:1000])


class Workflow:
    def __init__(self, cluster: Cluster, name: str):
        self.cluster = cluster
        self.keys = [f"{name}:{part}" for part in ("jobs", "due", "dead", "wake")]

    def call(self, function: str, *args: Any, keys: Sequence[str] = ()) -> Any:
        return self.cluster.call("FCALL", f"workflow_{function}", 4 + len(keys), *self.keys, *keys, *args)

    def submit(self, job_id: str, step: str, data: Any = None, *, delay_ms: int = 0, attempts: int = 5,
               backoff_ms: int = 1000, keep_ms: int = 86_400_000) -> None:
        """Creates the job unless it exists. `attempts` is per step, and `keep_ms` counts from the end of the job."""
        self.call("submit", job_id, step, json.dumps(data), delay_ms, attempts, backoff_ms, keep_ms)

    def inspect(self, job_id: str) -> dict[str, Any] | None:
        reply = self.call("inspect", job_id)
        return {**json.loads(reply[0]), "data": json.loads(reply[1])} if reply else None

    def dead_letters(self, offset: int = 0, count: int = 100) -> list[str]:
        return list(self.call("dead", offset, count))

    def retry(self, job_id: str) -> None:
        """Resumes a dead letter at the step that failed."""
        if job := self.inspect(job_id):
            self.call("retry", job_id, job["claims"])

    def cancel(self, job_id: str) -> None:
        """Ends a job or a dead letter. Committed steps are not undone."""
        self.call("cancel", job_id)

    def claim(self, timeout_ms: int) -> Attempt:
        """Waits until a step is due. After `timeout_ms`, other workers count the attempt as failed."""
        while isinstance(reply := self.call("claim", uuid.uuid4().hex, timeout_ms), int):
            if reply != 0:
                self.cluster.call("BLPOP", self.keys[3], (reply if 0 < reply < MAX_IDLE_MS else MAX_IDLE_MS) / 1000)
        return Attempt(self, *reply)

    def work(self, steps: Mapping[str, Callable[[Attempt], Next | None]], timeout_ms: int = 30_000) -> NoReturn:
        while True:
            attempt = self.claim(timeout_ms)
            try:
                attempt.commit(steps[attempt.step](attempt))
            except Exception as error:
                log.exception("job %r: attempt %d of step %r failed", attempt.id, attempt.number, attempt.step)
                attempt.fail(repr(error))
