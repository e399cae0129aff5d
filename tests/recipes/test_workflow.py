#!/usr/bin/python3
"""The recipe examples/workflow. With --worker, this file is the worker of the failover test."""
import json
import os
import pathlib
import signal
import sys
import threading
import time

import redis
from support import EXAMPLES, Cluster, Dev, check_page, info, run_tests, wait_for

sys.path.insert(0, str(EXAMPLES / "workflow"))
from workflow import Attempt, Next, Workflow  # noqa: E402

LIBRARY = EXAMPLES / "workflow/workflow.lua"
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

    Workflow(Cluster(), "w").work(dict.fromkeys(STEPS, step), timeout_ms=1000)


def is_stopped(pid):
    return pathlib.Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()[0] == "T"


def test_each_step_takes_effect_once_across_kills():
    with Dev() as dev:
        cluster, record = dev.client(), pathlib.Path(dev.dir, "attempts")
        cluster.load(LIBRARY)
        flow = Workflow(cluster, "w")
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
        timer = flow.inspect("timer")
        leader = int(info(dev.port + dev.leader() - 1)["process_id"])
        paused, killed = stop_worker_in("paused"), stop_worker_in("killed")
        # One transaction, so that the workers cannot keep up with the submissions.
        batch = cluster.node.pipeline()
        for job_id in ids[2:]:
            batch.execute_command("FCALL", "workflow_submit", 4, *flow.keys, job_id, "a",
                                  '{"seen": [], "stop": null}', 0, 50, 0, LONG)
        batch.execute()
        wait_for("work in progress", lambda: len(attempts()) >= 20, every=0.001)
        os.kill(leader, signal.SIGKILL)
        os.kill(killed, signal.SIGKILL)
        assert len({(job_id, step) for job_id, step, _ in attempts()}) < 3 * len(ids), "the kills came too late"

        for job_id in ids:
            submit(job_id)
        wait_for("all jobs", lambda: cluster.call("ZRANGE", "w:due", 0, -1) == ["timer"])

        # Only the paused worker remains. It can finish another job only after its outdated commit.
        for program in workers:
            if program.pid != paused:
                assert program.pid == killed or program.poll() is None
                program.kill()
                program.wait()
        os.kill(paused, signal.SIGCONT)
        submit("last")
        wait_for("the paused worker", lambda: flow.inspect("last")["state"] == "done")

        for job_id in [*ids, "last"]:
            assert cluster.call("LRANGE", f"effects:{job_id}", 0, -1) == STEPS, job_id
            job = flow.inspect(job_id)
            assert (job["state"], job["data"]["seen"]) == ("done", STEPS), job
        for job_id, step, seen in attempts():
            assert seen == STEPS[:STEPS.index(step)], (job_id, step, seen)
        for job_id in ("killed", "paused"):
            assert attempts().count([job_id, "b", ["a"]]) >= 2, job_id
        assert flow.inspect("timer") == timer and flow.dead_letters() == []


def refused(text, function, *args, **options):
    try:
        function(*args, **options)
    except redis.ResponseError as error:
        assert text in str(error), error
    else:
        raise AssertionError(f"no error with {text!r}")


def check_repeated_and_outdated_calls(flow):
    flow.submit("j", "a", backoff_ms=0)
    first, again = (Attempt(flow, *flow.call("claim", "request", timeout)) for timeout in (LONG, 1))
    assert (again.token, again.number) == (first.token, 1)
    second = flow.claim(LONG)
    assert (second.step, second.number, flow.inspect("j")["error"]) == ("a", 2, "timed out")
    running = flow.inspect("j")
    first.write("RPUSH", "effects", "first")
    first.commit(None)
    first.fail("late")
    assert not first.extend(LONG) and flow.inspect("j") == running
    assert second.extend(2 * LONG) and flow.inspect("j")["due"] >= running["due"] + LONG
    second.write("RPUSH", "effects", "second", b"binary\0")
    second.commit(Next("b"))
    third = Attempt(flow, *flow.call("claim", "request", LONG))  # a delayed duplicate of the first request
    for attempt in (first, second):
        attempt.commit(None)
    assert (third.step, third.number, flow.inspect("j")["state"]) == ("b", 1, "running")
    assert flow.cluster.call("LRANGE", "effects", 0, -1) == ["second", "binary\0"]


def check_failed_write_rolls_back(flow):
    flow.submit("j", "a", "before")
    attempt, running = flow.claim(LONG), flow.inspect("j")
    attempt.data = "after"
    attempt.write("SET", "text", "x")
    attempt.write("LPUSH", "text", "y")
    refused("WRONGTYPE", attempt.commit, None)
    assert flow.cluster.call("EXISTS", "text") == 0 and flow.inspect("j") == running


def check_backoff_and_dead_letters(flow):
    flow.submit("é \"j\"", "a", {"big": 2 ** 70, "empty": []}, attempts=4, backoff_ms=40)
    due = 0
    for backoff in (40, 80, 160):
        attempt = flow.claim(LONG)
        assert flow.inspect(attempt.id)["due"] - LONG >= due
        entry = flow.cluster.node.pipeline()  # one log entry, and therefore one time
        entry.execute_command("FCALL", "workflow_fail", 4, *flow.keys, attempt.id, attempt.token, "no")
        entry.eval("return redis.call('TIME')", 0)  # outside a script, TIME is the node's own clock
        seconds, microseconds = map(int, entry.execute()[1])
        due = flow.inspect(attempt.id)["due"]
        delay = due - (seconds * 1000 + microseconds // 1000)
        assert backoff <= delay <= 1.5 * backoff, (backoff, delay)
    flow.claim(LONG).fail("é" * 2000)
    [job_id] = flow.dead_letters()
    job = flow.inspect(job_id)
    assert (job["state"], job["error"], job["data"]) == ("dead", "é" * 1000, {"big": 2 ** 70, "empty": []})
    assert flow.dead_letters(offset=1) == [] and flow.call("claim", "request", LONG) == -1
    flow.retry(job_id)
    assert flow.dead_letters() == [] and flow.claim(LONG).number == 1


def check_retry_is_idempotent_and_jobs_are_deleted(flow):
    flow.submit("dead", "a", attempts=1, keep_ms=1)
    for resumed in (1, 0):
        flow.claim(LONG).fail("no")
        assert flow.call("retry", "dead", 1) == resumed
    flow.cancel("dead")
    flow.submit("done", "a", keep_ms=1)
    flow.claim(LONG).commit(None)
    flow.submit("running", "a", keep_ms=1)
    attempt = flow.claim(LONG)
    flow.cancel("running")
    attempt.write("SET", "canceled", 1)
    attempt.commit(Next("b"))
    wait_for("the deletion", lambda: flow.cluster.call("EXISTS", *flow.keys[:3], "canceled") == 0)
    assert flow.inspect("done") is None and flow.cluster.call("LLEN", flow.keys[3]) == 1


def check_idle_worker_blocks(flow):
    calls, claimed = [], []

    class Counting(Cluster):
        def call(self, *words):
            calls.append(words[0])
            return super().call(*words)

    idle = Workflow(Counting(flow.cluster.addresses), flow.keys[0].removesuffix(":jobs"))
    thread = threading.Thread(target=lambda: claimed.append(idle.claim(LONG)), daemon=True)
    began = time.monotonic()
    thread.start()
    wait_for("the worker to block", lambda: "BLPOP" in calls)
    assert flow.cluster.call("EXISTS", flow.keys[3]) == 0
    flow.submit("j", "a", delay_ms=300)
    wait_for("the timer", lambda: claimed)
    assert len(calls) <= 11 + 2 * ((time.monotonic() - began) // 5), calls


def check_bad_arguments(flow):
    refused("id and step must not be empty", flow.submit, "", "a")
    for option, value in (("delay_ms", -1), ("delay_ms", "nan"), ("attempts", 0), ("keep_ms", 10 ** 13),
                          ("backoff_ms", 1.5)):
        refused(f"{option.removesuffix('_ms')} must be an integer", flow.submit, "j", "a", **{option: value})
    refused("count must be an integer from 1 to 1000", flow.dead_letters, count=1001)
    refused("the arguments request timeout", flow.call, "claim")
    refused("takes the keys", flow.cluster.call, "FCALL", "workflow_inspect", 0, "j")
    assert flow.cluster.call("EXISTS", *flow.keys) == 0
    flow.submit("j", "a")
    commit = ("commit", "j", flow.claim(LONG).token, "null", "", 0)
    refused("too few arguments", flow.call, *commit, "SET", 1, keys=["k"])
    refused("has no key", flow.call, *commit, "SET", 1, "v")
    refused("at most 1000 writes", flow.call, *commit, keys=["k"] * 1001)


def test_library():
    with Dev() as dev:
        cluster = dev.client()
        cluster.load(LIBRARY)
        for check in (check_repeated_and_outdated_calls, check_failed_write_rolls_back, check_backoff_and_dead_letters,
                      check_retry_is_idempotent_and_jobs_are_deleted, check_idle_worker_blocks, check_bad_arguments):
            check(Workflow(cluster, check.__name__))


def test_page():
    check_page("workflow")


if __name__ == "__main__":
    if sys.argv[1:2] == ["--worker"]:
        worker(sys.argv[2])
    run_tests(globals())
