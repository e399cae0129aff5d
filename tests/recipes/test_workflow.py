#!/usr/bin/python3
"""The recipe examples/workflow. With --worker, this file is the worker of the failover test."""
import json
import os
import pathlib
import signal
import subprocess
import sys
import threading
import time

import redis
from support import EXAMPLES, HOLDFAST, Cluster, Dev, check_page, info, run_tests, wait_for

sys.path.insert(0, str(EXAMPLES / "workflow"))
from workflow import Attempt, Next, Workflow, call, statement  # noqa: E402

WAKE = "{workflow}:wake"
STEPS = ["a", "b", "c"]
LONG = 3_600_000


def worker(record):
    """Records each attempt in a file. The first attempt of a job's step `stop` stops its process before the commit."""
    def step(attempt):
        with open(record, "a") as f:
            f.write(json.dumps([attempt.id, attempt.step, attempt.data["seen"]]) + "\n")
        if attempt.step == attempt.data["stop"]:
            try:
                os.symlink(str(os.getpid()), f"{record}.{attempt.id}")
                os.kill(os.getpid(), signal.SIGSTOP)
            except FileExistsError:
                pass
        attempt.write("RPUSH", f"effects:{attempt.id}", attempt.step)
        attempt.data["seen"].append(attempt.step)
        following = STEPS[STEPS.index(attempt.step) + 1:]
        return Next(following[0], delay_ms=20) if following else None

    Workflow(Cluster()).work(dict.fromkeys(STEPS, step), timeout_ms=1000)


def install(dev):
    for words in (["create", "workflow"], ["migrate", "workflow", "schema.sql", "--code", "workflow.lua"]):
        subprocess.run([os.path.abspath(HOLDFAST), "database", *words], cwd=EXAMPLES / "workflow", env=dev.env,
                       stdout=subprocess.DEVNULL, check=True)
    return Workflow(dev.client())


def inspect(flow, job_id):
    return next(({**job, "data": json.loads(job["data"])} for job in flow.jobs("id = ?", job_id)), None)


def timer_of(flow, job_id):
    reply = flow.cluster.call("HF.TIMER", "GET", f"{{workflow}}:job:{job_id}")
    return reply and dict(zip(reply[::2], reply[1::2]))


def is_stopped(pid):
    return pathlib.Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()[0] == "T"


def test_each_step_takes_effect_once_across_kills():
    with Dev() as dev:
        flow, record = install(dev), pathlib.Path(dev.dir, "attempts")
        cluster = flow.cluster
        ids = ["killed", "paused", *(f"job-{i}" for i in range(60))]

        def submit(job_id, stop=None, **options):
            flow.submit(job_id, "a", {"seen": [], "stop": stop}, attempts=50, backoff_ms=0, **options)

        def stop_worker_in(job_id):
            submit(job_id, stop="b")
            pid = wait_for("a worker in step b", lambda: int(os.readlink(f"{record}.{job_id}")))
            wait_for("the worker to stop", lambda: is_stopped(pid))
            return pid

        def attempts():
            return [json.loads(line) for line in record.read_text().splitlines()]

        workers = [dev.start(sys.executable, __file__, "--worker", record) for _ in range(4)]
        submit("timer", delay_ms=LONG)
        timer = timer_of(flow, "timer")
        leader = int(info(dev.port + dev.leader() - 1)["process_id"])
        paused, killed = stop_worker_in("paused"), stop_worker_in("killed")
        # One transaction, so that the workers cannot keep up with the submissions.
        batch = cluster.node.pipeline()
        for job_id in ids[2:]:
            batch.execute_command(*call("submit", job_id, "a", '{"seen": [], "stop": null}', 0, 50, 0, LONG))
        batch.execute()
        wait_for("work in progress", lambda: len(attempts()) >= 20, every=0.001)
        os.kill(leader, signal.SIGKILL)
        os.kill(killed, signal.SIGKILL)
        assert len({(job_id, step) for job_id, step, _ in attempts()}) < 3 * len(ids), "the kills came too late"

        for job_id in ids:
            submit(job_id)
        wait_for("all jobs", lambda: [job["id"] for job in flow.jobs("state != 'done'")] == ["timer"])

        # Only the paused worker remains. It can finish another job only after its outdated commit.
        for program in workers:
            if program.pid != paused:
                assert program.pid == killed or program.poll() is None
                program.kill()
                program.wait()
        os.kill(paused, signal.SIGCONT)
        submit("last")
        wait_for("the paused worker", lambda: inspect(flow, "last")["state"] == "done")

        for job_id in [*ids, "last"]:
            assert cluster.call("LRANGE", f"effects:{job_id}", 0, -1) == STEPS, job_id
            job = inspect(flow, job_id)
            assert (job["state"], job["data"]["seen"]) == ("done", STEPS), job
        for job_id, step, seen in attempts():
            assert seen == STEPS[:STEPS.index(step)], (job_id, step, seen)
        for job_id in ("killed", "paused"):
            assert attempts().count([job_id, "b", ["a"]]) >= 2, job_id
        assert timer_of(flow, "timer") == timer and timer["state"] == "pending"


def refused(text, function, *args, **options):
    try:
        function(*args, **options)
    except redis.ResponseError as error:
        assert text in str(error), error
    else:
        raise AssertionError(f"no error with {text!r}")


def claim_as(flow, request, timeout_ms):
    return Attempt(flow.cluster, *flow.rows(call("claim", request, timeout_ms)))


def check_repeated_and_outdated_calls(flow):
    flow.submit("j", "a", backoff_ms=0)
    first, again = (claim_as(flow, "request", timeout) for timeout in (LONG, 1))
    assert (again.token, again.number) == (first.token, 1)
    second = flow.claim(LONG)
    assert (second.step, second.number, inspect(flow, "j")["error"]) == ("a", 2, "timed out")
    running, deadline = inspect(flow, "j"), timer_of(flow, "j")
    first.write("RPUSH", "effects", "first")
    first.commit(None)
    first.fail("late")
    assert not first.extend(LONG) and (inspect(flow, "j"), timer_of(flow, "j")) == (running, deadline)
    assert second.extend(3 * LONG) and timer_of(flow, "j")["due"] > deadline["due"] + LONG
    second.write("RPUSH", "effects", "second", b"binary\0")
    second.commit(Next("b"))
    third = claim_as(flow, "request", LONG)  # a delayed duplicate of the first request
    for attempt in (first, second):
        attempt.commit(None)
    assert (third.step, third.number, inspect(flow, "j")["state"]) == ("b", 1, "running")
    assert flow.cluster.call("LRANGE", "effects", 0, -1) == ["second", "binary\0"]


def check_failed_write_rolls_back(flow):
    flow.submit("j", "a", "before")
    attempt, running, deadline = flow.claim(LONG), inspect(flow, "j"), timer_of(flow, "j")
    attempt.data = "after"
    attempt.write("SET", "text", "x")
    attempt.write("LPUSH", "text", "y")
    refused("WRONGTYPE", attempt.commit, None)
    assert flow.cluster.call("EXISTS", "text") == 0 and (inspect(flow, "j"), timer_of(flow, "j")) == (running, deadline)


def check_backoff_and_dead_letters(flow):
    job_id, data = "é \"j'", {"big": 2 ** 70, "empty": []}
    flow.submit(job_id, "a", data, attempts=4, backoff_ms=LONG // 8)
    for backoff in (LONG // 8, LONG // 4, LONG // 2):
        flow.claim(LONG).fail("no")
        job = inspect(flow, job_id)
        delay = timer_of(flow, job_id)["due"] - job["since"]
        assert job["state"] == "waiting" and backoff - 1000 < delay < 1.5 * backoff + 1000, (backoff, delay)
        assert flow.rows(call("claim", "request", LONG)) == []
        flow.rows(call("expire", job_id))  # as the timer would
    flow.claim(LONG).fail("é" * 2000)
    job = inspect(flow, job_id)
    assert (job["state"], job["error"], job["data"], timer_of(flow, job_id)) == ("dead", "é" * 1000, data, None)
    flow.rows(call("retry", job_id, job["claims"]))
    assert flow.claim(LONG).number == 1


def check_retry_is_idempotent_and_jobs_are_deleted(flow):
    flow.submit("dead", "a", attempts=1, keep_ms=1)
    for state in ("ready", "dead"):
        flow.claim(LONG).fail("no")
        flow.rows(call("retry", "dead", 1))
        assert inspect(flow, "dead")["state"] == state
    flow.rows(call("cancel", "dead"))
    flow.submit("done", "a", keep_ms=1)
    flow.claim(LONG).commit(None)
    flow.submit("running", "a", keep_ms=1)
    attempt = flow.claim(LONG)
    flow.rows(call("cancel", "running"))
    attempt.write("SET", "canceled", 1)
    attempt.commit(Next("b"))
    wait_for("the deletion", lambda: flow.jobs("true") == [])
    assert flow.cluster.call("EXISTS", "canceled") == 0 and flow.cluster.call("HF.TIMER", "LIST", 0)[1] == []


def check_idle_worker_blocks(flow):
    calls, claimed = [], []

    class Counting(Cluster):
        def call(self, *words):
            calls.append(words[0])
            return super().call(*words)

    idle = Workflow(Counting(flow.cluster.addresses))
    thread = threading.Thread(target=lambda: claimed.append(idle.claim(LONG)), daemon=True)
    began = time.monotonic()
    thread.start()
    wait_for("the worker to block", lambda: "BLPOP" in calls)
    submitted = time.monotonic()
    flow.submit("j", "a", delay_ms=300)
    wait_for("the timer", lambda: claimed)
    assert time.monotonic() - submitted > 0.15, "the job did not wait"
    assert len(calls) <= 3 + 2 * ((time.monotonic() - began) // 5), calls


def check_bad_arguments(flow):
    refused("CHECK constraint failed: id", flow.submit, "", "a")
    for option, value in (("attempts", 0), ("keep_ms", -1), ("backoff_ms", "soon")):
        refused(option, flow.submit, "j", "a", **{option: value})
    refused("FUNCTION_ERROR", flow.submit, "j", "a", delay_ms="soon")
    assert flow.jobs("true") == [] and flow.cluster.call("EXISTS", WAKE) == 0


def test_functions():
    with Dev() as dev:
        flow = install(dev)
        for check in (check_repeated_and_outdated_calls, check_failed_write_rolls_back, check_backoff_and_dead_letters,
                      check_retry_is_idempotent_and_jobs_are_deleted, check_idle_worker_blocks, check_bad_arguments):
            check(flow)
            for job in flow.jobs("true"):
                flow.cluster.call("HF.TIMER", "CANCEL", f"{{workflow}}:job:{job['id']}")
            flow.rows(statement("SQL.EXEC", "DELETE FROM jobs"))
            flow.cluster.call("DEL", WAKE)


def test_page():
    check_page("workflow")


if __name__ == "__main__":
    if sys.argv[1:2] == ["--worker"]:
        worker(sys.argv[2])
    run_tests(globals())
