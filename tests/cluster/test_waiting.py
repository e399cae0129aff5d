#!/usr/bin/env python3
"""Commands that wait for a key, on real nodes: in order across the cluster, on time, and through the loss of clients,
leaders and the nodes that clients are connected to.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_waiting.py [part of a test's name ...]"""
import contextlib
import itertools
import os
import random
import select
import signal
import socket
import threading
import time

from harness import Cluster, Conn, ReplyError, at, need_crash_points, run_tests, shared, tool, wait_for
from kafka_wire import FETCH, Kafka
from real_redis import redis_server


def waiting(cluster):
    """Commands that stand in line at the leader."""
    return cluster.leader().counter("dispatch_waiting")


def wait_in_line(cluster, n):
    wait_for(f"{n} commands in line", lambda: waiting(cluster) == n)


def line_up(cluster, nodes, *words):
    """One client after the other waits at these nodes, each behind the one before."""
    clients = []
    for node in nodes:
        clients.append(node.conn())
        clients[-1].send(*words)
        wait_in_line(cluster, len(clients))
    return clients


def test_the_slow_log_has_the_ids_that_xread_was_sent_with():
    with Cluster(1) as c:
        client = c.leader().conn()
        client.call("CONFIG", "SET", "slowlog-log-slower-than", 0)
        words = [b"XREAD", b"BLOCK", b"10", b"STREAMS", b"s", b"t", b"$", b"0"]
        assert client.call(*words) is None
        assert words in [entry[3] for entry in client.call("SLOWLOG", "GET")]


def test_first_come_first_served():
    with shared(3) as c:
        leader = c.leader()
        for words, push, takes in ((("BLPOP", "q", 0), ("RPUSH", "q"), lambda i: [b"q", b"%d" % i]),
                                   (("BLMOVE", "q", "done", "LEFT", "RIGHT", 0), ("RPUSH", "q"), lambda i: b"%d" % i),
                                   (("BZPOPMIN", "z", "y", 0), None, lambda i: [b"z", b"%d" % i, b"%d" % i])):
            clients = line_up(c, c.nodes * 3, *words)
            if push:
                leader.call(*push, *range(5))
                leader.call(*push, *range(5, 9))
            else:
                leader.call("ZADD", "z", *[x for i in range(9) for x in (i, i)])
            took = [client.read() for client in clients]
            assert took == [takes(i) for i in range(9)], f"{words}: {took}"
            wait_in_line(c, 0)
        assert leader.call("LRANGE", "done", 0, -1) == [b"%d" % i for i in range(9)]
        assert leader.call("EXISTS", "q", "z") == 0
        c.same_digest()


def test_a_clock_that_is_behind_gives_no_better_place():
    with Cluster(3) as c:
        leader, node = c.leader(), c.followers()[0]
        first, second = leader.conn(), node.conn()
        for _ in range(4):
            # What the leader has said of its clock meanwhile is old when this node reads it, so it sets its own back by
            # some milliseconds until it hears more. The clients have to be closer together than that.
            node.pause()
            time.sleep(1.5)
            node.resume()
            node.wait_ready()
            for _ in range(10):
                for i, client in enumerate((first, second)):
                    client.send("BLPOP", "q", 0)
                    wait_for("the place in line", lambda n=i + 1: waiting(c) == n, every=0)
                leader.call("RPUSH", "q", 0)
                leader.call("RPUSH", "q", 1)
                assert [client.read() for client in (first, second)] == [[b"q", b"0"], [b"q", b"1"]]
                wait_in_line(c, 0)


def test_time_is_up():
    with shared(3) as c:
        for node in c.nodes:
            client = node.conn()
            for words, seconds in ((("BLPOP", "a", "b", "0.25"), 0.25), (("BLMPOP", "0.05", 1, "a", "LEFT"), 0.05),
                                   (("XREAD", "BLOCK", 70, "STREAMS", "s", "$"), 0.07)):
                began = time.monotonic()
                assert client.call(*words) is None
                took = time.monotonic() - began
                assert seconds <= took, f"{words}: {took} s"
        # What is written meanwhile and is no list is none of its business; who comes now hears of it.
        client.send("BLPOP", "a", 0.4)
        wait_for("the wait or its end", lambda: waiting(c) == 1 or select.select([client.sock], [], [], 0)[0])
        assert c.leader().call("SET", "a", "no list") == "OK"
        assert client.read() is None
        client.send("BLPOP", "a", 0.001)
        assert str(client.read()).startswith("WRONGTYPE")
        wait_in_line(c, 0)


def test_streams_wake_all_readers_and_one_of_a_group():
    with shared(3) as c:
        leader = c.leader()
        leader.call("XGROUP", "CREATE", "s", "g", "$", "MKSTREAM")
        readers = [node.conn() for node in c.nodes]
        for reader in readers:
            reader.send("XREAD", "BLOCK", 0, "STREAMS", "s", "$")
        # XREAD takes nothing, so it waits at the node of its client.
        wait_for("readers that wait", lambda: all(n.counter("dispatch_waiting") == 1 for n in c.nodes))
        group = []
        for i, node in enumerate(c.nodes):
            group.append(node.conn())
            group[-1].send("XREADGROUP", "GROUP", "g", f"c{i}", "COUNT", 1, "BLOCK", 0, "STREAMS", "s", ">")
            wait_in_line(c, i + 2)
        ids = [leader.call("XADD", "s", "*", "n", 0)]
        got = [r.read() for r in readers]  # before the next entries, which a follower that lags would return too
        assert got == [[[b"s", [[ids[0], [b"n", b"0"]]]]]] * 3, got
        ids += [leader.call("XADD", "s", "*", "n", i) for i in (1, 2)]
        got = [r.read() for r in group]
        assert got == [[[b"s", [[ids[i], [b"n", b"%d" % i]]]]] for i in range(3)], got
        assert leader.call("XPENDING", "s", "g")[0] == 3


def test_client_unblock():
    with shared(3) as c:
        for node in c.nodes:
            client, other = node.conn(), node.conn()
            number = client.call("CLIENT", "ID")
            for how, answer in ((), None), (("TIMEOUT",), None), (("ERROR",), "UNBLOCKED"):
                client.send("BLPOP", "q", 0)
                wait_in_line(c, 1)
                assert other.call("CLIENT", "UNBLOCK", number, *how) == 1
                got = client.read()
                assert got is answer or str(got).startswith(answer), got
            assert other.call("CLIENT", "UNBLOCK", number) == 0
            assert client.call("PING") == "PONG"


def test_clients_that_leave_take_nothing():
    """A client ends its connection at about the moment at which its key gets something: it has the element, or the
    list has it."""
    with Cluster(3) as c:
        pusher = c.leader().conn()
        left, handed_over = [], 0
        for i in range(200):
            client = c.nodes[i % 3].conn()
            client.send("BLPOP", f"q{i}", 0)
            if i % 2:
                wait_in_line(c, 1)
            if i % 4 < 2:
                client.close()
                pusher.call("RPUSH", f"q{i}", i)
                left.append(i)
            else:
                pusher.send("RPUSH", f"q{i}", i)
                time.sleep(i % 7 * 0.0005)  # before, while and after it is handed over
                client.sock.shutdown(socket.SHUT_WR)
                if client.file.read():
                    handed_over += 1
                else:
                    left.append(i)
                pusher.read()
                client.close()
        wait_in_line(c, 0)
        wait_for("all that nobody got to be back", lambda: left == [i for i in range(200)
                                                                    if pusher.call("LLEN", f"q{i}") == 1])
        print(f"     {handed_over} of 100 had it")


def test_a_blocked_command_ends_with_its_client():
    """The end of the connection arrives together with the command, or after more input than the node reads ahead."""
    blocking = [("BLPOP", "q", 0), ("BLMOVE", "q", "r", "LEFT", "LEFT", 0), ("BZPOPMIN", "z", 0),
                ("BLMPOP", 0, 1, "q", "LEFT"), ("XREAD", "BLOCK", 0, "STREAMS", "s", "$"),
                ("XREADGROUP", "GROUP", "g", "c", "BLOCK", 0, "STREAMS", "s", ">"),
                ("HF.FETCH", "t", 0, 0, "BLOCK", 0)]
    pipelines = [b"", Conn.encode("INCR", "after") * 500, Conn.encode("HELLO", 3)]
    c = Cluster(3).with_kafka()
    c.nodes[0].extra += ["--io-threads", "2"]
    with c:
        leader = c.leader()
        leader.call("XGROUP", "CREATE", "s", "g", "$", "MKSTREAM")
        Kafka(leader.kafka_port).metadata("t", create=True)
        stayers = [node.conn() for node in c.nodes]
        for stayer in stayers:
            stayer.raw(Conn.encode("BLPOP", "later", 0) + Conn.encode("ECHO", "x" * 20000) * 50 + b"PING\r\n" * 100 +
                       Conn.encode("HELLO", 2) + Conn.encode("ECHO", "x" * 20000) * 50 + b"QUIT\r\n")
        for node in c.nodes:
            for words, pipeline in itertools.product(blocking, pipelines):
                client = node.conn()
                client.raw(Conn.encode(*words) + pipeline)
                client.close()
            client = node.conn()
            client.raw(Conn.encode("BLPOP", "q", 0) + pipelines[1] * 100)  # more than the node's socket holds
            client.close()
            writer = node.conn()
            writer.raw(Conn.encode("INCR", "before") * 200 + Conn.encode("BLPOP", "q", 0) + pipelines[1])
            writer.sock.shutdown(socket.SHUT_WR)
            with contextlib.suppress(ConnectionResetError):
                writer.file.read()
            for n_requests in (1, 300):
                consumer = Kafka(node.kafka_port)
                for _ in range(n_requests):
                    consumer.send(FETCH, 4, "iiiib[s[iqi]]", (-1, 2**31 - 1, 1, 100, 0, [("t", [(0, 0, 100)])]))
                consumer.close()
        for node in c.nodes:
            wait_for("the clients to be gone", lambda node=node: node.info("clients")["connected_clients"] == "2")
            wait_for("their commands to end", lambda node=node: node.info("clients")["blocked_clients"] == "1")
        wait_in_line(c, len(stayers))
        leader.call("RPUSH", "later", *["v"] * len(stayers))
        for stayer in stayers:
            replies = [stayer.read() for _ in range(203)]
            assert replies[0] == [b"later", b"v"] and replies.count(b"x" * 20000) == 100 and replies[-1] == "OK"
        assert leader.call("MGET", "before", "after") == [b"600", None]


class Pair:
    """A client of ours and one of Redis, to which the same is sent."""

    def __init__(self, ours, redis):
        self.both, self.waits_for = (ours, redis), None

    def send(self, words):
        for conn in self.both:
            conn.send(*words)

    def read(self):
        """One answer, which must be the same but for the text behind the first word of an error."""
        redis = self.both[1].read()
        try:
            ours = self.both[0].read()
        except TimeoutError as e:
            raise AssertionError(f"{self.waits_for}: no answer, Redis {redis}") from e
        ours, redis = (str(a).split()[0] if isinstance(a, ReplyError) else a for a in (ours, redis))
        assert ours == redis, f"{self.waits_for}: {ours}, Redis {redis}"
        return redis


def random_step(rng, n):
    """A command that may wait, and one that does not: on few keys, and with values that tell what came from where.
    Nobody waits for what a waiting client moves: then the order of the hand-overs decides, and ours take a moment."""
    a, b, z, s = f"l{rng.randrange(3)}", f"l{rng.randrange(3)}", f"z{rng.randrange(2)}", f"s{rng.randrange(2)}"
    end, other = rng.choice(("LEFT", "RIGHT")), rng.choice(("LEFT", "RIGHT"))
    waits = rng.choice((["BLPOP", a, 0], ["BRPOP", a, b, 0], ["BLMOVE", a, "to", end, other, 0],
                        ["BRPOPLPUSH", a, "to", 0],
                        ["BLMPOP", 0, 2, a, b, end, "COUNT", 2], ["BZPOPMIN", z, 0], ["BZPOPMAX", "z0", "z1", 0],
                        ["BZMPOP", 0, 1, z, "MIN", "COUNT", 2], ["XREAD", "BLOCK", 0, "STREAMS", s, "$"],
                        ["XREADGROUP", "GROUP", "g", f"c{n}", "COUNT", 1, "BLOCK", 0, "STREAMS", s, ">"]))
    does = rng.choice((["RPUSH", a, *(f"{n}.{i}" for i in range(rng.randrange(1, 4)))], ["LPUSH", a, n], ["LPOP", a],
                       ["ZADD", z, *(x for i in range(rng.randrange(1, 4)) for x in (rng.randrange(9), f"{n}.{i}"))],
                       ["XADD", s, f"{n + 1}-0", "n", n], ["RENAME", a, b], ["COPY", z, "z1"], ["LLEN", a], ["DEL", z],
                       ["SORT", b, "ALPHA", "STORE", a], ["EXPIRE", a, 0], ["RPUSH", "other", n]))
    return waits, does


def blocked(server):
    return int(server.call("INFO", "clients").decode().split("blocked_clients:")[1].split()[0])


def test_who_waits_gets_what_redis_gives():
    """Many clients at all nodes, and the same ones of a redis-server: after each command the same clients are served,
    with the same answers."""
    rng = random.Random(int(os.environ.get("SEED", "5")))
    with redis_server(os.environ.get("REDIS_SERVER", "redis-server")) as redis, shared(3) as c:
        port = redis.sock.getpeername()[1]
        actor = Pair(c.leader().conn(), redis)
        idle = [Pair(c.nodes[i % 3].conn(), Conn(port)) for i in range(12)]
        ids = {p: [conn.call("CLIENT", "ID") for conn in p.both] for p in idle}
        waiting, n_served = [], 0
        for key in ("s0", "s1"):
            for conn in actor.both:
                conn.call("XGROUP", "CREATE", key, "g", "$", "MKSTREAM")

        def serve():
            """Reads the answers of those whom Redis has served by now; the others go on waiting."""
            served = 0
            redis.call("PING")  # what came before is on its way
            while ready := select.select([p.both[1].sock for p in waiting], [], [], 0)[0]:
                for pair in [p for p in waiting if p.both[1].sock in ready]:
                    pair.read()
                    waiting.remove(pair)
                    idle.append(pair)
                    served += 1
            return served
        for n in range(int(os.environ.get("ROUNDS", "250"))):
            waits, does = random_step(rng, n)
            if idle and rng.randrange(2):
                pair = idle.pop(rng.randrange(len(idle)))
                pair.waits_for = waits
                waiting.append(pair)
                pair.send(waits)
                wait_for("Redis to have it", lambda: select.select([pair.both[1].sock], [], [], 0)[0] or blocked(
                    redis) == len(waiting))
                serve()
                wait_for(f"{len(waiting)} clients that wait, at last for {waits}",
                         lambda: sum(blocked(node) for node in c.nodes) == len(waiting))
                # A client counts as blocked before `$` has become an id. XREAD stands in line at its own node.
                wait_for("all to stand in line",
                         lambda: sum(node.counter("dispatch_waiting") for node in c.nodes) == len(waiting))
            else:
                actor.waits_for = does
                actor.send(does)
                actor.read()
                n_served += serve()
        assert n_served > 20, n_served
        for pair in waiting:  # nobody got anything that Redis did not give
            number, redis_number = ids[pair]
            node = next(x for x in c.nodes if x.port == pair.both[0].sock.getpeername()[1])
            node.call("CLIENT", "UNBLOCK", number)
            redis.call("CLIENT", "UNBLOCK", redis_number)
            assert pair.read() is None


def test_each_gets_what_it_waits_for():
    """Some wait under one name for a list, others for a sorted set: each gets its own, and nobody an error."""
    with Cluster(1) as c:
        actor, zset, first, second = (c.nodes[0].conn() for _ in range(4))
        for client, command in (zset, "BZPOPMIN"), (first, "BLPOP"), (second, "BLPOP"):
            before = blocked(c.nodes[0])
            client.send(command, "q", 0)
            wait_for("it to wait", lambda n=before: blocked(c.nodes[0]) == n + 1)
        actor.call("RPUSH", "q", "a")
        assert first.read() == [b"q", b"a"]
        actor.call("RPUSH", "q", "b")
        assert second.read() == [b"q", b"b"]
        actor.call("ZADD", "q", 5, "c")
        assert zset.read() == [b"q", b"c", b"5"]


class Consumers:
    """Clients that take from a list as long as it goes, and remember what they got. A connection that breaks while a
    command waits may have taken one element that nobody saw."""

    def __init__(self, nodes, per_node=3):
        self.got, self.broken, self.is_over, self.lock = [], 0, False, threading.Lock()
        self.threads = [threading.Thread(target=self.run, args=(node,), daemon=True)
                        for node in nodes for _ in range(per_node)]
        for t in self.threads:
            t.start()

    def run(self, node):
        client = None
        while not self.is_over:
            try:
                client = client or node.conn()
                answer = client.call("BLPOP", "q", "0.5")
                if answer:
                    with self.lock:
                        self.got.append(int(answer[1]))
            except ReplyError as e:
                assert not str(e).startswith("UNKNOWN"), "what was taken for a client that is there is never unknown"
            except OSError:
                with self.lock:
                    self.broken += client is not None
                client = None
                time.sleep(0.05)

    def end(self):
        self.is_over = True
        for t in self.threads:
            t.join(60)
            assert not t.is_alive()


def push(cluster, first, n):
    """Each number once, whatever happens: HF.ONCE makes the second attempt safe. Through any node."""
    client = session = None
    for i in range(first, first + n):
        while True:
            try:
                client = client or cluster.up()[i % len(cluster.up())].conn(5)
                session = session or client.call("HF.SESSION", "OPEN")
                client.call("HF.ONCE", session, i + 1, "RPUSH", "q", i)
                break
            except (OSError, ReplyError):
                client = None
                time.sleep(0.02)


def test_no_element_is_lost_or_doubled_when_leaders_are_killed():
    with Cluster(3) as c:
        for round_ in range(3):
            leader = c.leader()
            consumers = Consumers([n for n in c.nodes if n is not leader])
            first = round_ * 10000
            push(c, first, 100)
            killer = threading.Timer(0.05, leader.kill)
            killer.start()
            push(c, first + 100, 400)
            killer.join()
            wait_for("an empty queue", lambda: c.leader().call("LLEN", "q") == 0)
            consumers.end()
            assert consumers.broken == 0
            assert sorted(consumers.got) == list(range(first, first + 500))
            leader.start().wait_ready()
        c.same_digest()


def test_at_most_the_answers_of_a_killed_node_are_missing():
    with Cluster(3) as c:
        victim = c.followers()[0]
        consumers = Consumers(c.nodes)
        killer = threading.Timer(0.1, victim.kill)
        killer.start()
        push(c, 0, 600)
        killer.join()
        wait_for("an empty queue", lambda: c.leader().call("LLEN", "q") == 0)
        victim.start().wait_ready()
        consumers.end()
        missing = set(range(600)) - set(consumers.got)
        assert len(consumers.got) == len(set(consumers.got)), "handed out twice"
        assert len(missing) <= 3, f"missing: {missing}, and three clients lost their node"
        c.same_digest()


# The steps of a hand-over, and whose they are.
AT_THE_LEADER = ("wait-called", "wait-submitted", "wait-taken")
AT_THE_CLIENTS_NODE = ("wait-answered", "wait-confirmed")


class HandOver:
    """A client waits at a follower, and its element is on the way to the point, at which its node crashes or pauses."""

    def __init__(self, c, point, variable):
        self.c = c
        leader, near, self.far = c.leader(), *c.followers()
        self.is_at_leader = point in AT_THE_LEADER
        self.victim = leader if self.is_at_leader else near
        self.victim.stop()
        self.victim.start(env={variable: point}).wait_ready()
        if self.victim is leader:
            wait_for("the leader of before", lambda: tool("transfer", leader.name, *at(leader))[0] == 0 and
                     c.leader() is leader)
        self.client = near.conn()
        self.client.send("BLPOP", "q", 0)
        wait_in_line(c, 1)
        self.pusher = self.far.conn()
        self.pusher.send("RPUSH", "q", "x")

    def end(self):
        """What the list has in the end."""
        pushed = self.pusher.read()
        # The leader may have been on its way to say so; it is done, else it had not called the client.
        assert pushed == 1 or str(pushed).startswith("UNKNOWN") and self.is_at_leader, pushed
        self.pusher.close()
        self.victim.stop()
        self.victim.start().wait_ready()
        left = self.c.leader().call("LRANGE", "q", 0, -1)
        self.c.leader().call("DEL", "q")
        return left


def all_that_comes(client):
    """Until the connection ends."""
    try:
        return client.file.read()
    except ConnectionResetError:
        return b""


def test_a_node_is_killed_at_each_step_of_a_hand_over():
    need_crash_points()
    with Cluster(3) as c:
        for point in AT_THE_LEADER + AT_THE_CLIENTS_NODE:
            h = HandOver(c, point, "HOLDFAST_CRASH_AT")
            assert h.victim.wait_end() == -signal.SIGKILL, point
            if point in AT_THE_LEADER:  # its client is at another node, and notices nothing
                assert h.client.read() == [b"q", b"x"], point
                assert h.end() == [], point
                continue
            # Nobody can know whether the client has it: it does not return, so that nobody gets it twice.
            got = all_that_comes(h.client)
            assert got == (b"" if point == "wait-answered" else Conn.encode("q", "x")), (point, got)
            assert h.end() == [], point


def test_a_client_leaves_at_each_step_of_a_hand_over():
    need_crash_points()
    with Cluster(3) as c:
        # Nobody takes the pause of the leader for its end: another one would serve the client before it leaves.
        c.leader().call("CONFIG", "SET", "election-timeout", 5000)
        for point in AT_THE_LEADER + AT_THE_CLIENTS_NODE[:1]:
            h = HandOver(c, point, "HOLDFAST_PAUSE_AT")
            wait_for("the pause", lambda node=h.victim: node.is_paused(), every=0.002)
            h.client.close()
            h.victim.resume()
            wait_for("its return", lambda leader=c.leader(): leader.call("LRANGE", "q", 0, -1) == [b"x"])
            assert h.end() == [b"x"], point


if __name__ == "__main__":
    run_tests([test_first_come_first_served, test_a_clock_that_is_behind_gives_no_better_place, test_time_is_up,
               test_streams_wake_all_readers_and_one_of_a_group, test_client_unblock,
               test_who_waits_gets_what_redis_gives, test_each_gets_what_it_waits_for,
               test_clients_that_leave_take_nothing, test_the_slow_log_has_the_ids_that_xread_was_sent_with,
               test_a_blocked_command_ends_with_its_client, test_no_element_is_lost_or_doubled_when_leaders_are_killed,
               test_at_most_the_answers_of_a_killed_node_are_missing,
               test_a_node_is_killed_at_each_step_of_a_hand_over, test_a_client_leaves_at_each_step_of_a_hand_over])
