"""What shards_test.js does, with redis-py. Usage: shards_test.py PORT..."""
import logging
import select
import sys

from redis.cluster import ClusterNode, RedisCluster

logging.disable()  # it writes each redirection to standard error
client = RedisCluster(startup_nodes=[ClusterNode("127.0.0.1", int(port)) for port in sys.argv[1:]])
n = 0
while not select.select([sys.stdin], [], [], 0.01)[0]:
    assert client.incr(f"python:{n}") == 1
    n += 1
    if n == 20:
        print("READY", flush=True)
assert all(client.get(f"python:{i}") == b"1" for i in range(n))
assert client.mget_nonatomic([f"python:{i}" for i in range(n)]) == [b"1"] * n
sha = client.script_load("return redis.call('GET', KEYS[1])")
assert all(client.evalsha(sha, 1, f"python:{i}") == b"1" for i in range(20))
assert len(set(client.scan_iter("python:*", 1000))) == n
print(*(client.nodes_manager.get_node_from_slot(slot).port for slot in (0, 16383)))
