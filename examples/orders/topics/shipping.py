"""Counts the item of each invoice as shipped. Usage: shipping.py PARTITION HOST:PORT..."""
import json
import sys
from typing import Any

from cluster import Cluster

# The commit fails if the offset has moved, and the script then changes nothing.
SHIP = """
redis.call('HF.GROUP', 'COMMIT', 'shipping', 'invoices', ARGV[1], ARGV[3], 'IFEQ', ARGV[2])
for i = 4, #ARGV do
    redis.call('HINCRBY', KEYS[1], ARGV[i], 1)
end"""


def ship(node: Any, partition: str) -> None:
    committed = node.execute_command("HF.GROUP", "OFFSET", "shipping", "invoices", partition)
    (_, following, records), = node.execute_command("HF.FETCH", "invoices", partition, committed or 0, "BLOCK", 500)
    items = [json.loads(value)["item"] for _offset, _time, _key, value, _headers in records]
    if following > (committed or 0):
        node.eval(SHIP, 1, "shipped", partition, -1 if committed is None else committed, following, *items)


def main() -> None:
    partition, *addresses = sys.argv[1:]
    cluster = Cluster(addresses)
    while True:
        cluster.until_done(lambda node: ship(node, partition))


main()
