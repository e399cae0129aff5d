#!/usr/bin/python3
"""examples/tenants: orders are atomic, tenants are separate, and each can be restored and removed alone, also after a
split."""
import json
import os
import sys
import threading

from support import EXAMPLES, HOLDFAST, Dev, check_page, run_tests, wait_for

import redis

sys.path.append(str(EXAMPLES / "tenants"))
from tenants import Operator, Shop  # noqa: E402

os.environ["HOLDFAST"] = os.path.abspath(HOLDFAST)


def error_of(action, *args):
    try:
        action(*args)
    except (redis.RedisError, ValueError) as error:
        return error
    raise AssertionError(f"{args} was not refused")


def state_of(shop):
    return dict(shop.query("SELECT id, cents FROM orders")), shop.revenue(), sorted(shop.events())


def consistent(orders):
    return orders, sum(orders.values()), sorted(orders)


def order_during_a_failover(dev, shops):
    placed, is_done = [{} for _ in shops], threading.Event()

    def keep_ordering(shop, orders):
        while not is_done.is_set():
            number = len(orders)
            shop.order(f"o{number}", "tea", number)
            orders[f"o{number}"] = number

    def wait_for_more():
        counts = [len(orders) for orders in placed]
        wait_for("more orders", lambda: all(len(orders) >= n + 10 for orders, n in zip(placed, counts)))

    threads = [threading.Thread(target=keep_ordering, args=pair, daemon=True) for pair in zip(shops, placed)]
    for thread in threads:
        thread.start()
    try:
        wait_for_more()
        killed = dev.kill_leader()
        wait_for_more()
    finally:
        is_done.set()
    for thread in threads:
        thread.join()
    dev.dev("start", killed)
    return placed


def check_separation(mine, other):
    for words in (["SQL.QUERY", "DATABASE", other.name, "SELECT name FROM sqlite_schema"],
                  ["SQL.EXEC", "DATABASE", other.name, "DELETE FROM orders"], ["GET", other.revenue_key],
                  ["HF.FETCH", other.name, 0, 0], ["HF.PRODUCE", other.name, "VALUE", "x"], ["SCAN", 0], ["FLUSHALL"],
                  ["SQL.DATABASE", "LIST"], ["SQL.DATABASE", "ALTER", mine.name, "MAXBYTES", 0],
                  ["SQL.DATABASE", "CREATE", "copy", "FROM", other.name], ["SQL.EXPORT", 1, "DATABASE", other.name]):
        assert isinstance(error_of(mine.cluster.call, *words), redis.exceptions.NoPermissionError), words
    for statement in ("DROP TABLE orders", f"ATTACH '{other.name}' AS other",
                      f"INSERT INTO hf_commands(words) VALUES (json_array('DEL', '{other.revenue_key}'))"):
        error = error_of(mine.cluster.call, "SQL.EXEC", "DATABASE", mine.name, statement)
        assert isinstance(error, redis.exceptions.NoPermissionError) or "SQLITE_AUTH" in str(error), error


def test_the_life_of_two_tenants():
    with Dev() as dev:
        admin = dev.client()
        operator = Operator(admin)
        os.mkdir(f"{dev.dir}/archive")
        admin.call("CONFIG", "SET", "archive", f"{dev.dir}/archive")
        wait_for("the first base", lambda: admin.call("INFO", "archive").get("archive_newest_index"))
        assert isinstance(error_of(operator.create, "a*", "secret"), ValueError)
        for tenant in ("acme", "acme-2", "acme"):  # one name begins with the other, and one tenant is created twice
            operator.create(tenant, f"secret of {tenant}", database_bytes=500_000)
        acme, other = (Shop(tenant, f"secret of {tenant}", dev.nodes) for tenant in ("acme", "acme-2"))

        of_acme, of_other = order_during_a_failover(dev, [acme, other])
        acme.order("o1", "tea", 1)
        assert "NOSPACE" in str(error_of(acme.order, "large", "x" * 600_000, 5))
        check_separation(acme, other)
        assert (state_of(acme), state_of(other)) == (consistent(of_acme), consistent(of_other))

        other.order("refund", "tea", -5)
        report = operator.migrate_all(EXAMPLES / "tenants/next")
        assert report["migrated"] == 1 and [f["database"] for f in report["failures"]] == [other.name], report
        assert "SQLITE_CONSTRAINT" in str(error_of(acme.order, "refund", "tea", -5))

        acme.query("DELETE FROM orders", command="SQL.EXEC")
        dev.dev("up", "--shards", 2)
        other.order("late", "tea", 7)
        of_other.update(refund=-5, late=7)
        lines = operator.tool("log", "--sql-database", acme.name, "--json", "--quiet").stdout.splitlines()
        operator.restore("acme", "--before", json.loads(lines[-1])["position"])
        assert (state_of(acme), state_of(other)) == (consistent(of_acme), consistent(of_other))

        for _ in range(2):
            operator.remove("acme")
        assert admin.call("KEYS", "*") == [other.revenue_key] and admin.call("HF.TOPIC", "LIST") == [other.name]
        assert [each[1] for each in admin.call("SQL.DATABASE", "LIST")[1]] == ["default", other.name]
        assert admin.call("ACL", "USERS") == ["default", other.name]
        assert state_of(other) == consistent(of_other)


def test_the_page():
    check_page("tenants")


if __name__ == "__main__":
    run_tests(globals())
