"""A shop for each tenant. One name identifies its user, its database and its topic, and is the tag of all its data."""
import json
import os
import pathlib
import re
import subprocess
from typing import Any

from cluster import NODES, NOT_DONE, Cluster

import redis

PREFIX = "demo-shop-"
MIGRATIONS = pathlib.Path(__file__).with_name("migrations")
# Categories would grant too much: @read has SCAN, which lists the keys of all tenants, and @write has FLUSHALL.
COMMANDS = "ping get set del incrby expire multi exec discard hf.atomic sql.query sql.exec hf.produce hf.fetch".split()


def name_of(tenant: str) -> str:
    """The name becomes part of patterns, so it must not contain *, ? or [."""
    if not re.fullmatch(r"[a-z0-9][a-z0-9-]{0,62}", tenant):
        raise ValueError("the name of a tenant has 1 to 63 lowercase letters, digits and hyphens")
    return PREFIX + tenant


class Operator:
    """Manages the tenants, as an administrator. Each method can be called again after a failure."""

    def __init__(self, cluster: Cluster):
        self.cluster = cluster

    def tool(self, *words: str | pathlib.Path) -> subprocess.CompletedProcess[str]:
        return subprocess.run([os.environ.get("HOLDFAST", "holdfast"), "--server", ",".join(self.cluster.addresses),
                               *words], stdout=subprocess.PIPE, text=True)

    def call_unless(self, harmless: str, *words: Any) -> None:
        try:
            self.cluster.call(*words)
        except redis.ResponseError as error:
            if harmless not in str(error).split()[0]:
                raise

    def create(self, tenant: str, password: str, database_bytes: int = 100_000_000) -> None:
        """The user comes last, so a tenant who can log in has everything."""
        name = name_of(tenant)
        self.call_unless("EXISTS", "SQL.DATABASE", "CREATE", name, "MAXBYTES", database_bytes)
        self.tool("database", "migrate", name, MIGRATIONS).check_returncode()
        self.call_unless("EXISTS", "HF.TOPIC", "CREATE", name, "SET", "placement.tag", name,
                         "SET", "retention.bytes", 100_000_000)
        self.cluster.call("ACL", "SETUSER", name, "reset", "on", f">{password}", *(f"+{c}" for c in COMMANDS),
                          f"~{{{name}}}:database", f"~{{{name}}}:table:*", f"~{{{name}}}:key:*", f"~topic:{name}",
                          "request-rate=1000", "byte-rate=10mb")

    def migrate_all(self, *paths: pathlib.Path) -> dict[str, Any]:
        """Returns the report, whose member `failures` lists the tenants that remain at an earlier migration."""
        done = self.tool("database", "migrate", "--json", f"{PREFIX}*", MIGRATIONS, *paths)
        if not done.stdout:
            done.check_returncode()
        report: dict[str, Any] = json.loads(done.stdout)
        return report

    def restore(self, tenant: str, *source: str | pathlib.Path) -> None:
        """Restores the tables from a backup, or from a moment of the archive such as "--at", "10m ago"."""
        name = name_of(tenant)
        self.tool("import", *source, "--sql-database", name, "--existing", "replace", "--quiet").check_returncode()

    def remove(self, tenant: str) -> None:
        """The user is deleted first, so that nothing is written afterwards."""
        name = name_of(tenant)
        self.cluster.call("ACL", "DELUSER", name)
        self.cluster.until_done(lambda node: [node.unlink(key) for key in node.scan_iter(f"{{{name}}}:*", 1000)])
        self.cluster.call("HF.TOPIC", "DELETE", name)
        self.call_unless("NODATABASE", "SQL.DATABASE", "DROP", name)


class Shop:
    """The application, logged in as one tenant."""

    def __init__(self, tenant: str, password: str, addresses: list[str] = NODES):
        self.name = name_of(tenant)
        self.revenue_key = f"{{{self.name}}}:key:revenue"
        self.cluster = Cluster(addresses, username=self.name, password=password)

    def query(self, statement: str, *args: str | int, command: str = "SQL.QUERY") -> list[list[Any]]:
        rows: list[list[Any]] = self.cluster.call(command, "DATABASE", self.name, statement, *args)[3]
        return rows

    def order(self, order_id: str, item: str, cents: int) -> None:
        """Writes the row, the key and the record, or none of them. An order that exists is not repeated."""
        def attempt(node: Any) -> bool:
            transaction = node.pipeline()
            transaction.execute_command("HF.ATOMIC")
            transaction.execute_command("SQL.EXEC", "DATABASE", self.name, "CHANGES", 1,
                                        "INSERT INTO orders VALUES (?, ?, ?) ON CONFLICT (id) DO NOTHING",
                                        order_id, item, cents)
            transaction.incrby(self.revenue_key, cents)
            transaction.execute_command("HF.PRODUCE", self.name, "KEY", order_id, "VALUE", json.dumps([item, cents]))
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
        return int(self.cluster.call("GET", self.revenue_key) or 0)

    def events(self) -> list[str]:
        """Returns the order IDs in the topic."""
        ids: list[str] = []
        offset = 0
        while records := self.cluster.call("HF.FETCH", self.name, 0, offset, "COUNT", 1000)[0][2]:
            ids += [record[2] for record in records]
            offset = records[-1][0] + 1
        return ids
