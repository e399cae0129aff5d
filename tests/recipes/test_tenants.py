#!/usr/bin/python3
"""examples/tenants: orders are atomic, tenants are separate, and each can be restored and removed alone, also after a
split."""
import json
import os
import subprocess
import sys
import threading

from support import EXAMPLES, HOLDFAST, Dev, check_page, run_tests, wait_for

import redis

sys.path.append(str(EXAMPLES / "tenants"))
from shop import Shop  # noqa: E402


def redis_error_of(action, *args):
    try:
        action(*args)
    except redis.RedisError as error:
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


def test_the_life_of_two_tenants():
    with Dev() as dev:
        def tool(*words):
            done = subprocess.run([HOLDFAST, "--server", ",".join(dev.nodes), *words], capture_output=True, text=True)
            assert done.returncode == 0, done
            return done.stdout

        admin = dev.client()
        os.mkdir(f"{dev.dir}/archive")
        admin.call("CONFIG", "SET", "archive", f"{dev.dir}/archive")
        wait_for("the first base", lambda: admin.call("INFO", "archive").get("archive_newest_index"))
        names = ("acme", "acme-2")  # one begins with the other
        for name in names:
            tool("tenant", "create", name, "--password", f"secret of {name}", "--max-bytes", "2mb")
        tool("database", "migrate", "--tenants", "acme*", EXAMPLES / "tenants/migrations")
        acme, other = (Shop(name, f"secret of {name}", dev.nodes) for name in names)

        of_acme, of_other = order_during_a_failover(dev, [acme, other])
        acme.order("o1", "tea", 1)
        tool("tenant", "limit", "acme", "--max-bytes", "500kb")
        assert "NOSPACE" in str(redis_error_of(acme.order, "large", "x" * 600_000, 5))
        tool("tenant", "limit", "acme", "--max-bytes", "2mb")
        assert (state_of(acme), state_of(other)) == (consistent(of_acme), consistent(of_other))

        acme.cluster.call("FLUSHALL")
        dev.dev("up", "--shards", 2)
        for shop in (acme, other):
            shop.order("late", "tea", 7)
        of_other.update(late=7)
        lines = tool("log", "--tenant", "acme", "--json", "--quiet").splitlines()
        mistake = next(json.loads(line) for line in lines if "flushall" in line.lower())
        tool("tenant", "restore", "acme", "--before", mistake["position"], "--yes")
        acme.cluster.connect()
        assert (state_of(acme), state_of(other)) == (consistent(of_acme), consistent(of_other))

        tool("tenant", "drop", "acme", "--yes")
        assert admin.call("ACL", "USERS") == ["acme-2", "default"]
        assert state_of(other) == consistent(of_other)


def test_the_page():
    check_page("tenants")


if __name__ == "__main__":
    run_tests(globals())
