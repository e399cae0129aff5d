"""What leader_test.js does, with redis-py. Usage: leader_test.py KIND PORT..."""
import logging
import os
import sys
import threading
import time

from redis import RedisError
from redis.cluster import ClusterNode, RedisCluster, RedisClusterException
from redis.sentinel import Sentinel

logging.disable()  # it writes each failed attempt to standard error
kind, *ports = sys.argv[1:]
login = dict(zip(("username", "password"), os.environ["LOGIN"].split(":"))) if "LOGIN" in os.environ else {}


def connect():
    if kind == "python-cluster":
        return RedisCluster(startup_nodes=[ClusterNode("127.0.0.1", int(port)) for port in ports])
    nodes = [("127.0.0.1", int(port)) for port in ports]
    return Sentinel(nodes, sentinel_kwargs=login, **login).master_for("mymaster")


def master(key):
    if kind == "python-cluster":
        return client.get_node_from_key(key).port
    return (client.connection_pool.master_address or (None, None))[1]


client, leaders = connect(), []
threading.Thread(target=lambda: leaders.extend(map(int, open(0, "rb", buffering=0))), daemon=True).start()
n = after = errors = 0
longest, last = 0, time.monotonic()
while after < 100:
    try:
        assert client.set(f"{kind}:{n}", n)
    except RedisError:
        errors += 1
        time.sleep(0.02)
        continue
    except (RedisClusterException, IndexError):  # version 4.3 does not get over the loss of a node
        errors += 1
        client = connect()
        continue
    longest, last = max(longest, time.monotonic() - last), time.monotonic()
    after = after + 1 if master(f"{kind}:{n}") in leaders else 0
    n += 1
    if n == 50:
        print("READY", flush=True)
for i in range(n):
    assert client.get(f"{kind}:{i}") == b"%d" % i
print(f"{kind}: {n} writes, {errors} errors, longest wait {longest * 1000:.0f} ms")
