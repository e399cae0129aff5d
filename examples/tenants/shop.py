"""A shop with one table, one key and one topic. Its login determines whose they are."""
import json
import re
from typing import Any

from cluster import NODES, NOT_DONE, Cluster

import redis


class Shop:
    def __init__(self, tenant: str, password: str, addresses: list[str] = NODES):
        self.cluster = Cluster(addresses, username=tenant, password=password)

    def query(self, statement: str) -> list[list[Any]]:
        rows: list[list[Any]] = self.cluster.call("SQL.QUERY", statement)[3]
        return rows

    def order(self, order_id: str, item: str, cents: int) -> None:
        """Writes the row, the key and the record, or none of them. An order that exists is not repeated."""
        def attempt(node: Any) -> bool:
            transaction = node.pipeline()
            transaction.execute_command("SQL.EXEC", "CHANGES", 1,
                                        "INSERT INTO orders VALUES (?, ?, ?) ON CONFLICT (id) DO NOTHING",
                                        order_id, item, cents)
            transaction.incrby("revenue", cents)
            transaction.execute_command("HF.PRODUCE", "orders", "KEY", order_id, "VALUE", json.dumps([item, cents]))
            try:
                transaction.execute()
            except redis.exceptions.ExecAbortError as error:
                cause = re.split(r"failed: |because of: ", str(error), maxsplit=1)[-1]
                if not cause.startswith(("SQL_CHANGES", *NOT_DONE)):
                    raise
                return cause.startswith("SQL_CHANGES")
            return True

        while not self.cluster.until_done(attempt):
            self.cluster.connect()

    def revenue(self) -> int:
        return int(self.cluster.call("GET", "revenue") or 0)

    def events(self) -> list[str]:
        """Returns the order IDs in the topic."""
        ids: list[str] = []
        offset = 0
        while records := self.cluster.call("HF.FETCH", "orders", 0, offset, "COUNT", 1000)[0][2]:
            ids += [record[2] for record in records]
            offset = records[-1][0] + 1
        return ids
