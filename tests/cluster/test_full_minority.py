#!/usr/bin/env python3
"""Full disks on small file systems: a minority stops following and stops no write, and every node catches up."""
import os

from clusters import MIB
from failovers import PATIENT, Writing, by_label, counters, fail_over, frozen, killed, verify
from harness import Cluster, Load, at, only_in_full, run_tests, tool, wait_for
from kafka_wire import Kafka
from logins import ALL, verdicts
from replies import connect_as, error_if_any, error_of
from shards import Machines
from small_disks import fill, on_disks
from tenants import create, password_of

OPTIONS = ["--min-free-disk", "48mb", "--journal-segment-bytes", "1mb", "--journal-retain-bytes", "1mb",
           "--snapshot-journal-bytes", "2mb"]
LOW = 30 * MIB
VALUE = os.urandom(MIB // 4)


def lead(c, node):
    wait_for("the transfer", lambda: tool("transfer", str(node.number), *at(node))[0] == 0 and c.leader() is node)
    return node


def is_stopped(node):
    return node.counter("disk_stopped_following") == 1


def stop(node, directory=None, leave=LOW):
    filler = fill(directory or node.dir, leave)
    wait_for("the node to stop following", lambda: is_stopped(node))
    return filler


def is_refused(node, *words):
    error = error_if_any(node.call, *(words or ("SET", "probe", 1)))
    assert error == "" or error.startswith("NOSPACE"), error
    return error != ""


def catch_up(c):
    for node in c.nodes:
        node.wait_ready()
    assert not is_refused(c.nodes[0])
    c.same_digest()


def is_closed(conn):
    try:
        conn.read()
    except ConnectionError:
        return True
    return False


def test_a_full_leader_hands_over_and_passes_its_clients_on():
    c = Cluster(3, OPTIONS + ["--disk-reserve-for-keys", "64mb"]).with_kafka()
    full, other = c.nodes[:2]
    with on_disks(c, {full.dir: 200}):
        lead(c, full).call("HF.TOPIC", "CREATE", "t")
        subscriber, worker = full.conn(), full.conn()
        subscriber.call("SUBSCRIBE", "news")
        worker.send("BLPOP", "jobs", 0)
        load = Load(c, writers=3).start()
        filler = stop(full)
        index = full.status()["last_index"]
        load.wait_acks(100)
        assert is_closed(subscriber)
        for node in other, full:
            node.call("SQL.EXEC", f"CREATE TABLE t{node.number} AS SELECT 1")
            node.call("HF.PRODUCE", "t", "VALUE", "v")
            node.call("SET", "k", node.number)
            assert full.call("GET", "k") == b"%d" % node.number
        assert len(Kafka(full.kafka_port).fetch("t", 0, 0)[2]) == 2
        assert "1" in str(full.call("SQL.QUERY", "SELECT * FROM t1"))
        other.call("RPUSH", "jobs", "a")
        assert worker.read() == [b"jobs", b"a"]
        late = full.conn()
        late.send("SUBSCRIBE", "news")
        assert is_closed(late) or is_closed(late)

        assert full.status()["last_index"] == index
        assert full.info("everything")["disk_stopped_following"] == "1"
        for path in "/readyz", "/readyz?voter":
            code, text = full.http(path)
            assert code == 503 and "stopped following" in text, text
        status = tool("status", *at(other))[1]
        assert "stopped following" in status and "refused" not in status, status
        assert "disk space is low" in str(tool("transfer", "1", *at(other)))
        os.unlink(filler)
        assert load.stop().refused == 0
        load.verify()
        catch_up(c)


def test_a_stopped_node_learns_the_outcomes_of_a_failover():
    """With five nodes, the majority does not need it afterwards either, so its own log never has these writes."""
    c = Cluster(5, OPTIONS + PATIENT)
    full = c.nodes[-1]
    with on_disks(c, {full.dir: 200}):
        lead(c, c.nodes[0])
        stop(full)
        index, clients = full.status()["last_index"], counters(30)
        for fault in frozen, killed:
            fail_over(Writing(clients, [full]), fault(c.settle(c.nodes[:-1])))
        verify(clients, c.settle(c.nodes[:-1]).conn())
        assert by_label(full, "resolved_calls_total") and not by_label(full, "unknown_replies_total")
        assert full.status()["last_index"] == index


def test_r934_a_stopped_node_that_has_missed_a_change_of_users():
    c = Cluster(3, OPTIONS).with_kafka().with_sql()
    leader, _, full = c.nodes
    with on_disks(c, {full.dir: 200}):
        lead(c, leader).call("ACL", "SETUSER", "known", ">old", *ALL)
        create(leader, "acme")
        leader.call("SET", "k", "v")
        c.settle()
        filler = stop(full)
        leader.call("SET", "k", "w")
        revoked = ("known", "old"), ("acme", password_of("acme"))
        assert verdicts(full, *revoked) == {"in"}
        conns = {words: connect_as(full, "known", "old")
                 for words in (("GET", "k"), ("CONFIG", "SET", "timeout", 9), ("SHUTDOWN",))}

        leader.call("ACL", "DELUSER", "acme")
        assert verdicts(full, revoked[1]) == {"later"}
        leader.call("ACL", "SETUSER", "known", "resetpass", ">new")
        assert verdicts(full, *revoked, ("known", "new")) == {"later"}
        for words, conn in conns.items():
            assert error_of(conn, *words).startswith("LOADING") and is_closed(conn)
        for login in (), ("--user", "known", "--password", "new"):
            code, out, err = tool("status", *at(leader), *login)
            assert code == 1 and "stopped following" in (err if login else out), (out, err)

        os.unlink(filler)
        catch_up(c)
        assert verdicts(full, *revoked) == {"wrong"} and verdicts(full, ("known", "new")) == {"in"}

        stop(full)
        leader.call("CONFIG", "SET", "cluster-requirepass", "word")
        wait_for("the refusal", lambda: error_if_any(full.conn().call, "GET", "k").startswith("LOADING"))


def test_a_learner_with_a_disk_without_a_free_byte():
    c = Cluster(3, OPTIONS + ["--journal-max-bytes", "2mb"])
    leader, _, full = c.nodes
    with on_disks(c, {full.dir: 200}):
        lead(c, leader).call("HF.MEMBER", "DEMOTE", 3)
        c.settle()
        stop(full, leave=0)
        filler = fill(full.dir)  # also the released reserve
        index = full.status()["last_index"]
        wait_for("the journal to be cut", lambda: leader.call("SET", "k", VALUE) and
                 leader.status()["first_index"] > index + 1)
        assert "disk space is low" in error_of(leader, "HF.MEMBER", "PROMOTE", 3)
        assert full.call("GET", "k") == VALUE
        code, out, err = tool("compact", *at(leader))
        assert code == 1 and "stopped following" in out + err, (out, err)
        os.unlink(filler)
        catch_up(c)
        assert leader.call("HF.MEMBER", "PROMOTE", 3).startswith("OK")


def test_a_needed_voter_receives_a_copy_with_little_room():
    c = Cluster(3, OPTIONS + ["--journal-max-bytes", "2mb"])
    leader, other, full = c.nodes
    with on_disks(c, {full.dir: 200}):
        lead(c, leader)
        filler = stop(full)
        index = full.status()["last_index"]
        wait_for("the journal to be cut", lambda: leader.call("HF.PRODUCE", "t", "VALUE", VALUE) and
                 leader.status()["first_index"] > index + 1)
        leader.call("SET", "k", "v")
        other.kill()
        wait_for("the node to catch up", lambda: full.status()["applied_index"] > index + 1)
        assert is_refused(leader) and leader.call("DEL", "k") == 1
        other.start()
        wait_for("writes", lambda: not is_refused(leader))
        os.unlink(filler)
        catch_up(c)


def test_a_full_topics_dir_and_a_lower_threshold():
    c = Cluster(3, OPTIONS)
    leader, _, full = c.nodes
    volume = full.dir + "-volume"
    full.extra += ["--topics-dir", volume + "/topics"]
    with on_disks(c, {volume: 150}):
        lead(c, leader)
        stop(full, volume)
        leader.call("HF.PRODUCE", "t", "VALUE", VALUE)
        assert "low in topics-dir" in full.http("/readyz")[1]
        leader.call("CONFIG", "SET", "min-free-disk", "8mb")
        catch_up(c)


def test_a_spare_replaces_a_full_voter():
    only_in_full()
    c = Cluster(3, OPTIONS, room=1)
    leader, _, full = c.nodes
    with on_disks(c, {full.dir: 200}):
        lead(c, leader)
        c.add("d", ["--join-as-learner", "yes"]).wait_ready()
        assert tool("member", "spare", "d", *at(leader))[0] == 0
        leader.call("CONFIG", "SET", "spare-after", 2)
        filler = stop(full)
        wait_for("the replacement", lambda: leader.members()["d"]["role"] == "voter")
        assert leader.members()["3"]["role"] != "voter" and not is_refused(leader)
        os.unlink(filler)
        catch_up(c)


def test_two_shards_on_a_full_disk_move_to_a_spare_machine():
    only_in_full()
    c = Machines(3, processes=2, shards=2, extra=OPTIONS, room=1)
    full = c.machine("c")
    with on_disks(c, {full.dir: 250}):
        keys = c.key_in(0), c.key_in(1)
        fill(full.dir, LOW)
        wait_for("both nodes to stop following", lambda: all(map(is_stopped, full.nodes)))
        assert [node.call("INCR", key) for node in full.nodes for key in keys] == [1, 1, 2, 2]
        c.add_machine()
        c.wait_idle(2)
        c.retry("HF.SHARD", "SPARE", "d")
        c.call("CONFIG", "SET", "spare-after", 2)
        wait_for("the replacements", lambda: all(sorted(n["machine"] for n in shard["nodes"]) == list("abd")
                                                 for shard in c.listing()["shards"]), every=0.3)
        assert [c.call("INCR", key) for key in keys] == [3, 3]


def test_equal_disks_fill_together():
    c = Cluster(3, OPTIONS + ["--journal-max-bytes", "8mb"])
    with on_disks(c, {node.dir: 130 for node in c.nodes}):
        node = c.nodes[0]
        for write, delete in ((lambda i: ("HF.PRODUCE", "t", "VALUE", VALUE), lambda i: ("HF.TOPIC", "DELETE", "t")),
                              (lambda i: ("SET", i, VALUE), lambda i: ("DEL", *range(i + 1)))):
            n = next(i for i in range(2000) if is_refused(node, *write(i)))
            assert n > 40 and node.call(*delete(n))
            wait_for("writes", lambda: not is_refused(node))
            catch_up(c)


def test_deleting_data_brings_back_the_node_with_a_smaller_disk():
    only_in_full()
    for journal in "256mb", "2mb":  # through the log, and with a copy
        c = Cluster(3, OPTIONS + ["--journal-max-bytes", journal])
        leader, _, full = c.nodes
        with on_disks(c, {full.dir: 130}):
            lead(c, leader)
            wait_for("a full disk", lambda: leader.call("HF.PRODUCE", "t", "VALUE", VALUE) and is_stopped(full))
            for _ in range(40):
                leader.call("HF.PRODUCE", "t", "VALUE", VALUE)
            leader.call("HF.TOPIC", "DELETE", "t")
            catch_up(c)


if __name__ == "__main__":
    run_tests([value for name, value in list(globals().items()) if name.startswith("test_")])
