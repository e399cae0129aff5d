"""Takes orders: reserves the item and emits the order, atomically. Usage: checkout.py NAME COUNT HOST:PORT..."""
import json
import random
import sys

from cluster import Cluster

# The key of the order makes a repetition harmless. If the append fails, the script's changes are undone.
CHECKOUT = """
if redis.call('SET', KEYS[1], ARGV[2], 'NX') then
    redis.call('HINCRBY', KEYS[2], ARGV[1], -1)
    redis.call('HF.PRODUCE', 'orders', 'KEY', KEYS[1], 'VALUE', ARGV[2])
end"""


def main() -> None:
    name, count, *addresses = sys.argv[1:]
    cluster = Cluster(addresses)
    for i in range(1, int(count) + 1):
        item = random.choice(["book", "lamp", "chair"])
        order = json.dumps({"item": item, "price": random.randint(1, 100)})
        cluster.until_done(lambda node: node.eval(CHECKOUT, 2, f"order:{name}-{i}", "stock", item, order))


main()
