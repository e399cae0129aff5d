#!/usr/bin/env python3
"""The Sentinel port, and what a node that is cut off does for clients that could use another one.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_sentinel.py [part of a test's name ...]"""
import contextlib

import certificates
from clusters import add_sentinel_ports, cluster_with_relays
from harness import Cluster, Conn, Remote, ReplyError, free_ports, run_tests, wait_for
from replies import answer, as_map, connect_as
from shards import SLOTS, Sharded
from tenants import create, name_with_slot, password_of


def other_sentinels(conn):
    return {int(as_map(s)["port"]) for s in conn.call("SENTINEL", "SENTINELS", "mymaster")}


def test_the_sentinel_port_is_only_a_sentinel():
    """With the commands that StackExchange.Redis sends, for a user without any rights to commands."""
    c = Cluster(3)
    ports = add_sentinel_ports(c.nodes)
    with c:
        leader, (follower, _) = c.leader(), c.followers()
        leader.call("ACL", "SETUSER", "app", "on", ">secret", "+subscribe", "&+switch-master")
        assert leader.call("ACL", "DRYRUN", "app", "SENTINEL", "MASTERS") == "OK"
        for node, port in ports.items():
            conn = Conn(port)
            conn.call("AUTH", "app", "secret")
            hello = conn.call("HELLO", "2")
            assert hello[hello.index(b"mode") + 1] == b"sentinel" and b"role" not in hello
            assert as_map(conn.call("SENTINEL", "MASTERS")[0])["flags"] == "master"
            assert conn.call("INFO", "replication") == b""
            assert b"\r\nredis_mode:sentinel\r\n" in conn.call("INFO", "server")
            assert f"status=ok,address=127.0.0.1:{leader.port},slaves=2,sentinels=3" in conn.call("INFO").decode()
            assert conn.call("ROLE") == [b"sentinel", [b"mymaster"]]
            assert conn.call("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster") == [b"127.0.0.1", b"%d" % leader.port]
            assert ({int(as_map(r)["port"]) for r in conn.call("SENTINEL", "REPLICAS", "mymaster")} ==
                    {n.port for n in c.nodes if n is not leader})
            assert other_sentinels(conn) == set(ports.values()) - {port}
            ordinary = node.conn()
            ordinary.call("AUTH", "app", "secret")
            assert other_sentinels(ordinary) == {n.port for n in c.nodes if n is not node}
            assert str(answer(ordinary, "INFO")).startswith("NOPERM")
            assert node.info("server")["redis_mode"] == "standalone"
        conn = Conn(ports[follower])
        for words in (("SET", "a", "1"), ("GET", "a"), ("MULTI",), ("CONFIG", "GET", "dir"), ("PUBLISH", "a", "b")):
            assert "only a Sentinel" in str(answer(conn, *words)), words
        conn.call("SUBSCRIBE", "+switch-master")
        leader.call("HF.TRANSFER", follower.number)
        assert conn.read()[2].decode() == f"mymaster 127.0.0.1 {leader.port} 127.0.0.1 {follower.port}"
        follower.call("CONFIG", "SET", "requirepass", "word")
        for words in (("INFO",), ("ROLE",), ("SENTINEL", "MASTERS")):
            assert str(answer(Conn(ports[follower]), *words)).startswith("NOAUTH"), words


def test_the_sentinel_port_uses_tls_if_the_advertised_port_does():
    secure, port = free_ports(1), free_ports(1)
    c = Cluster(1, extra=[*certificates.settings(secure, auth="no"), "--sentinel-listen", f"127.0.0.1:{port}"])
    with c:
        node = c.nodes[0]
        assert Remote(port).call("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster")[1] == b"%d" % node.port
        for extra in (["--advertise", f"127.0.0.1:{secure}"], ["--listen", "127.0.0.1:0"]):
            node.stop()
            node.start(*extra)
            master = wait_for("a master", lambda: certificates.SecureConn(port).call(
                "SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster"))
            assert master[1] == b"%d" % secure
            assert certificates.SecureConn(port).call("ROLE")[0] == b"sentinel"


def as_tenant(node, name):
    return connect_as(node, name, password_of(name))


def master_for(node, name):
    with contextlib.closing(as_tenant(node, name)) as conn:
        address = conn.call("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster")
        return address and int(address[1])


def test_r862_the_sentinel_of_a_tenant_shows_only_addresses():
    c = Cluster(3)
    ports = add_sentinel_ports(c.nodes)
    with c:
        leader, (node, successor) = c.prevent_elections().leader(), c.followers()
        create(leader, "a"), create(leader, "b")
        ordinary, special = as_tenant(node, "a"), connect_as(Remote(ports[node]), "a", password_of("a"))

        def look():
            return [conn.call(*line.split()) for conn in (ordinary, special) for line in (
                "SENTINEL MASTERS", "SENTINEL MASTER mymaster", "SENTINEL REPLICAS mymaster", "SENTINEL MYID",
                "SENTINEL SENTINELS mymaster", "SENTINEL CKQUORUM mymaster", "INFO sentinel", "ROLE")]
        assert master_for(node, "a") == master_for(leader, "a") == leader.port
        assert ordinary.call("ROLE")[0] == b"master" and special.call("ROLE")[0] == b"sentinel"
        assert other_sentinels(ordinary) == {leader.port, successor.port} and other_sentinels(special) == set()
        assert ordinary.call("SENTINEL", "REPLICAS", "mymaster") == []
        assert "only a Sentinel" in str(answer(special, "GET", "k"))
        assert ordinary.call("EVAL", "return redis.acl_check_cmd('sentinel', 'masters')", 0) is None  # as in 0.5.0
        before = look()

        listeners = as_tenant(node, "a"), connect_as(Remote(ports[node]), "a", password_of("a"))
        for conn in listeners:
            conn.call("SUBSCRIBE", "+switch-master")
        application, lettuce = as_tenant(node, "a"), as_tenant(node, "b")
        application.call("PSUBSCRIBE", "news.*")
        lettuce.call("PSUBSCRIBE", "*")
        for old, new in (leader, successor), (successor, leader):
            old.call("HF.TRANSFER", new.number)
            event = [b"+switch-master", b"mymaster 127.0.0.1 %d 127.0.0.1 %d" % (old.port, new.port)]
            for conn in listeners:
                assert conn.read()[1:] == event
            assert next(reply for reply in iter(lettuce.read, None) if reply[2] != b"+slave")[2:] == event
        assert application.call("PING") == [b"pong", b""]

        # The term and the log have changed, and a member is down.
        successor.stop()
        wait_for("the root to see that", lambda: "s_down" in repr(node.call("SENTINEL", "REPLICAS", "mymaster")))
        assert look() == before
        leader.kill()
        wait_for("NOLEADER", lambda: str(answer(ordinary, "SENTINEL", "MASTER", "mymaster")).startswith("NOLEADER"))


def test_the_sentinel_of_a_tenant_follows_a_split_and_a_failover():
    with Sharded(1, voters=1, room=3) as c:
        first, moves, stays = c.nodes[0], name_with_slot(range(SLOTS // 2, SLOTS)), name_with_slot(range(SLOTS // 2))
        create(first, moves), create(first, stays)
        listener, unmoved = as_tenant(first, moves), as_tenant(first, stays)
        for conn in listener, unmoved:
            conn.call("SUBSCRIBE", "+switch-master")

        def expect(members):
            leader = c.leader(members)
            while not listener.read()[2].endswith(b" %d" % leader.port):
                pass
            for node in first, *members:
                wait_for("the leaders", lambda: (master_for(node, moves), master_for(node, stays)) == (
                    leader.port, first.port))
            return leader
        members = [c.add_idle(machine) for machine in "abc"]
        c.split(nodes=members)
        old = expect(members)
        assert other_sentinels(as_tenant(first, moves)) == {node.port for node in members}
        assert other_sentinels(as_tenant(old, stays)) == {first.port}
        old.kill()
        expect([node for node in members if node is not old])
        assert unmoved.call("PING") == [b"pong", b""]


def replies_until_the_end(conn):
    replies = []
    with contextlib.suppress(ConnectionError):
        while True:
            replies.append(conn.read())
    return replies


def check_a_node_that_is_cut_off(choose):
    with cluster_with_relays("--no-leader-disconnect", "2", "--no-leader-timeout", "1000", "--unknown-timeout",
                             "1000") as (c, cut_off):
        node = choose(c)
        writer, idle, popper, streamer, subscriber, reader, operator, sentinel = (node.conn() for _ in range(8))
        for conn in (writer, idle, reader, operator):
            conn.call("SET", "a", "1")
        popper.send("BLPOP", "list", "0")
        streamer.send("XREAD", "BLOCK", "0", "STREAMS", "stream", "$")
        subscriber.call("SUBSCRIBE", "news")
        assert reader.call("HF.READ", "eventual", "GET", "a") == b"1"
        operator.call("CONFIG", "SET", "maxclients", "100")
        sentinel.call("SUBSCRIBE", "+switch-master")
        wait_for("two blocked clients", lambda: node.info("clients")["blocked_clients"] == "2")
        cut_off(node)

        def is_closed():
            try:
                reply = answer(writer, "SET", "a", "2")
            except ConnectionError:
                return True
            assert reply == "OK" or str(reply).startswith(("NOLEADER", "UNKNOWN")), reply
            return False
        wait_for("the writer's connection to end", is_closed)
        assert replies_until_the_end(idle) == replies_until_the_end(subscriber) == []
        for conn in (popper, streamer):
            [reply] = replies_until_the_end(conn)
            assert reply is None or isinstance(reply, ReplyError), reply
        assert reader.call("HF.READ", "eventual", "GET", "a") in (b"1", b"2")
        assert operator.call("PING") == "PONG" and sentinel.call("PING") == [b"pong", b""]
        # The other members count as reachable until they have been silent for 3 s, which can be later.
        wait_for("NOLEADER", lambda: str(answer(operator, "SENTINEL", "MASTER", "mymaster")).startswith("NOLEADER"))
        wait_for("the log", lambda: "no leader (no-leader-disconnect)" in node.log_text())
        assert c.leader([n for n in c.nodes if n is not node]).call("SET", "a", "3") == "OK"


def test_a_leader_that_is_cut_off_closes_the_connections_that_need_one():
    check_a_node_that_is_cut_off(lambda c: c.leader())


def test_a_follower_that_is_cut_off_does_the_same():
    check_a_node_that_is_cut_off(lambda c: c.followers()[0])


if __name__ == "__main__":
    run_tests([v for k, v in sorted(globals().items()) if k.startswith("test_")])
