#!/usr/bin/env python3
"""Which blocked commands a change wakes: none is left waiting beside an element, and none gets an error that Redis
would not report.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_waking.py [part of a test's name ...]"""
from harness import run_tests, shared, wait_for

LIST_WAITS = ("BLPOP k 0", "BRPOP other k 0", "BLMPOP 0 1 k LEFT", "BLMOVE k to LEFT LEFT 0", "BRPOPLPUSH k to 0")
WAITS = ([(line, "RPUSH k x") for line in LIST_WAITS] +
         [(line, "ZADD k 1 x") for line in ("BZPOPMIN k 0", "BZPOPMAX other k 0", "BZMPOP 0 1 k MIN")] +
         [("XREAD BLOCK 0 STREAMS k $", "XADD k * x 1"), ("XREAD BLOCK 0 STREAMS other k $ $", "XADD k * x 1")])
READ_GROUP = "XREADGROUP GROUP g c BLOCK 0 STREAMS s >"


def waiting(c):
    return sum(node.counter("dispatch_waiting") for node in c.nodes)


def block(c, node, line, database=0):
    """Returns a client that waits with this command, after those that already wait."""
    n, client = waiting(c), node.conn()
    client.call("SELECT", database)
    client.send(*line.split())
    wait_for(f"{line} to wait", lambda: waiting(c) == n + 1, every=0.002)
    write(c, "SET barrier 1")  # the waiter has looked at its keys once a later write is applied
    return client


def write(c, *lines, database=0):
    """Runs the commands as one transaction."""
    conn = c.leader().conn()
    for line in (f"SELECT {database}", "MULTI", *lines):
        conn.call(*line.split())
    replies = conn.call("EXEC")
    conn.close()
    return replies


def is_error(reply, word):
    return isinstance(reply, Exception) and str(reply).startswith(word)


def test_a_waiter_passes_on_what_it_does_not_take():
    with shared(3) as c:
        write(c, "SET text 1")
        failing = [block(c, node, "BRPOPLPUSH jobs text 0") for node in c.nodes]
        last = block(c, c.nodes[0], "BRPOPLPUSH jobs taken 0")
        write(c, "LPUSH jobs mail")
        assert [is_error(client.read(), "WRONGTYPE") for client in failing] == [True] * 3
        assert last.read() == b"mail"

        # The second waiter is called for b, but takes from a.
        clients = [block(c, c.leader(), line) for line in ("BLPOP a 0", "BLPOP a b 0", "BLPOP b 0")]
        write(c, "RPUSH b 1", "RPUSH a 2")
        assert [client.read() for client in clients[1:]] == [[b"a", b"2"], [b"b", b"1"]]
        write(c, "RPUSH a 3")
        assert clients[0].read() == [b"a", b"3"]

        # As in Redis, a key of another type is an error once a later key has an element.
        first, second = block(c, c.nodes[1], "BLPOP a b 0"), block(c, c.nodes[2], "BLPOP b b 0")
        write(c, "SET a text", "RPUSH b 4")
        assert is_error(first.read(), "WRONGTYPE") and second.read() == [b"b", b"4"]

        # SWAPDB brings a list, and the first waiter wants a sorted set.
        first, second = block(c, c.nodes[1], "BZPOPMIN k 0"), block(c, c.nodes[2], "BLPOP k 0")
        write(c, "RPUSH k 5", database=1)
        write(c, "SWAPDB 0 1")
        assert second.read() == [b"k", b"5"]
        write(c, "ZADD k 6 m")
        assert first.read() == [b"k", b"m", b"6"]
        c.same_digest()


def test_a_key_of_another_type_wakes_nobody():
    with shared(3) as c:
        for i, (line, add) in enumerate(WAITS):
            database = i % 2
            client = block(c, c.nodes[i % 3], line, database)
            write(c, add, "DEL k", "SET k text", database=database)
            write(c, "HSET k f v", database=2)
            write(c, f"SWAPDB {database} 2")
            assert is_error(write(c, line, database=database)[0], "WRONGTYPE")
            write(c, "DEL k", add, database=database)
            reply = client.read()
            assert not isinstance(reply, Exception) and "x" in repr(reply), (line, reply)
            write(c, "FLUSHALL")
        client = block(c, c.followers()[0], "XREAD BLOCK 0 STREAMS a b $ $")
        write(c, "SET a text", "XADD b * f v")
        assert is_error(client.read(), "WRONGTYPE")
        c.same_digest()


def test_xreadgroup_fails_when_its_stream_is_gone():
    with shared(3) as c:
        lease = c.leader().call("HF.LEASE", "GRANT", 3600000)
        ends = ((["PEXPIRE s 20"], "NOGROUP"), ([f"HF.LEASE ATTACH {lease} s", f"HF.LEASE REVOKE {lease}"], "NOGROUP"),
                (["DEL s"], "NOGROUP"), (["RENAME s t"], "NOGROUP"), (["MOVE s 1"], "NOGROUP"),
                (["FLUSHDB"], "NOGROUP"), (["XGROUP DESTROY s g"], "NOGROUP"), (["SET s text"], "WRONGTYPE"))
        for lines, word in ends:
            write(c, "FLUSHALL", "XGROUP CREATE s g $ MKSTREAM", "XGROUP CREATECONSUMER s g c")
            clients = [block(c, node, READ_GROUP) for node in c.nodes]
            for line in lines:
                write(c, line)
            assert [is_error(client.read(), word) for client in clients] == [True] * 3, lines
        c.same_digest()


def test_xreadgroup_claims_what_becomes_idle_while_it_waits():
    with shared(3) as c:
        write(c, "XGROUP CREATE s g $ MKSTREAM", "XADD s 1-1 f v", "XREADGROUP GROUP g first STREAMS s >")
        for node, idle_ms in zip(c.nodes, (100, 300, 0)):
            (_, entries), = node.call(*f"XREADGROUP GROUP g c{idle_ms} BLOCK 0 CLAIM {idle_ms} STREAMS s >".split())
            assert entries[0][0] == b"1-1" and entries[0][2] >= idle_ms
        # The entry becomes pending only after the client has begun to wait.
        write(c, "XACK s g 1-1")
        client = block(c, c.followers()[0], "XREADGROUP GROUP g last BLOCK 0 CLAIM 50 STREAMS s >")
        write(c, "XADD s 2-1 f v", "XREADGROUP GROUP g first STREAMS s >")
        assert client.read()[0][1][0][0] == b"2-1"
        c.same_digest()


def test_a_crowd_keeps_its_order_through_a_change_of_leader():
    """Its keys exceed the work of one loop turn many times."""
    with shared(3) as c:
        leader = c.leader()
        follower = next(node for node in c.nodes if node is not leader)
        keys = [f"k{i}" for i in range(1000)]
        clients = [(leader, follower)[i % 2].conn() for i in range(100)]
        for i, client in enumerate(clients):
            client.send("BLPOP", *keys, "jobs", 0)
            wait_for("a place in line", lambda n=i + 1: leader.counter("dispatch_waiting") == n, every=0.002)
        leader.call("HF.TRANSFER", follower.name)
        wait_for("the crowd to move", lambda: follower.counter("dispatch_waiting") == len(clients))
        follower.call("RPUSH", "jobs", *range(len(clients)))
        took = [int(client.read()[1]) for client in clients]
        assert sorted(took) == list(range(len(clients))), took
        for of_node in took[0::2], took[1::2]:  # the tickets of two nodes can differ by milliseconds
            assert of_node == sorted(of_node), took


if __name__ == "__main__":
    run_tests([test_a_waiter_passes_on_what_it_does_not_take, test_a_key_of_another_type_wakes_nobody,
               test_xreadgroup_fails_when_its_stream_is_gone,
               test_xreadgroup_claims_what_becomes_idle_while_it_waits,
               test_a_crowd_keeps_its_order_through_a_change_of_leader])
