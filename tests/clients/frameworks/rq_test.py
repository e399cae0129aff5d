"""RQ with two queues, a dependency and a failure, and a worker at each node in turn. Usage: rq_test.py PORT..."""
import os
import sys

from redis import Redis
from rq import Queue, Worker


def main():
    nodes = [Redis.from_url(f"redis://{os.environ.get('LOGIN', '')}127.0.0.1:{port}") for port in sys.argv[1:]]
    for i, node in enumerate(nodes):
        queues = [Queue(name, connection=node) for name in ("high", "low")]
        jobs = [queues[n % 2].enqueue("operator.mul", n, 2) for n in range(6)]
        jobs.append(queues[0].enqueue("operator.mul", 6, 2, depends_on=jobs[-1]))
        failing = queues[1].enqueue("operator.truediv", 1, 0)
        Worker(["high", "low"], connection=nodes[i - 1]).work(burst=True, logging_level="CRITICAL")
        assert [job.return_value() for job in jobs] == [2 * n for n in range(7)]
        assert failing.id in queues[1].failed_job_registry.get_job_ids()
        queues[1].failed_job_registry.requeue(failing)
        assert queues[1].empty() == 1  # a script with undeclared keys
    print("RQ: jobs with results, a dependent one, a failed one that is queued again")


if __name__ == "__main__":
    main()
