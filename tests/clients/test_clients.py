#!/usr/bin/env python3
"""Third-party clients do real work through a failover: redis-cli, redis-benchmark, hiredis, ioredis, node-redis, RQ.
Needs redis-tools, python3-rq, node and (once) npm install in this folder. HIREDIS_TEST names the built hiredis program.
Run: HOLDFASTD=build/holdfastd tests/clients/test_clients.py [part of a test's name ...]"""
import contextlib
import os
import subprocess
import sys

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "cluster"))
import certificates  # noqa: E402
from clusters import cluster_with_relays  # noqa: E402
from harness import CLEAN, HOLDFASTD, PATIENCE, Cluster, Skip, free_ports, only_in_full, run_tests  # noqa: E402
from harness import wait_for  # noqa: E402
from programs import debian_python, through_a_failover  # noqa: E402
from shards import SLOTS, Sharded  # noqa: E402
from tenants import create, name_with_slot, password_of  # noqa: E402


def test_ioredis():
    through_a_failover(["node", "ioredis_test.js"])


def test_node_redis():
    through_a_failover(["node", "redis_test.js"])


ATOMIC_IN_REDIS_PY = """
import redis, sys
r = redis.Redis(port=int(sys.argv[1]))
try:
    r.pipeline().execute_command("HF.ATOMIC").incr("n").llen("n").execute()
except redis.exceptions.ExecAbortError as e:
    print(e)
print(r.pipeline().execute_command("HF.ATOMIC").incr("n").execute())
"""


def test_atomic_transaction_of_redis_py():
    with Cluster(1) as c:
        said = subprocess.run([debian_python("redis", "python3-redis"), "-c", ATOMIC_IN_REDIS_PY, str(c.leader().port)],
                              capture_output=True, text=True, timeout=PATIENCE)
        assert "command 3 (llen) failed: WRONGTYPE" in said.stdout and said.stdout.endswith("[b'OK', 1]\n"), said


def test_hiredis():
    through_a_failover([os.path.abspath(os.environ.get("HIREDIS_TEST", "build/tests/clients/hiredis_test"))])


def follow_the_leader(c, ways, port_of, fault, members=None, env=None):
    """Runs the clients of docs/use/clients.md at once, each with the leader as the first node that it knows. After
    fault(leader) all of them must find the next leader. port_of(way, node) is the port at which they look for it.
    `members` are the nodes of their shard, if there are several."""
    programs, members = [], members or c.nodes
    old = c.leader(members)
    others = [n for n in c.nodes if n is not old]
    try:
        for way in ways:
            for command in (["node", "leader_test.js", f"ioredis-{way}"], ["node", "leader_test.js", f"redis-{way}"],
                            [debian_python("redis", "python3-redis"), "leader_test.py", f"python-{way}"]):
                p = subprocess.Popen(command + [str(port_of(way, n)) for n in (old, *others)], stdin=subprocess.PIPE,
                                     stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True, cwd=HERE, env=env)
                programs.append((command[2], way, p))
        for name, _, p in programs:
            assert p.stdout.readline() == "READY\n", (name, p.stderr.read())
        old = c.leader(members)
        fault(old)
        leaders = set()

        def have_finished():
            """On a busy machine the leader may change again before a slow client has arrived at it."""
            leader = c.leader([n for n in members if n is not old])
            for _, way, p in programs:
                if leader not in leaders:
                    with contextlib.suppress(BrokenPipeError):
                        os.write(p.stdin.fileno(), b"%d\n" % (leader.cluster_port if way == "cluster" else leader.port))
            leaders.add(leader)
            return all(p.poll() is not None for _, _, p in programs)
        with contextlib.suppress(AssertionError):  # the next lines name the client
            wait_for("the clients to finish", have_finished, PATIENCE * 2, every=0.1)
        for name, _, p in programs:
            assert p.poll() is not None, f"{name} has not reached the next leader"
            said, errors = p.communicate()
            assert p.returncode == 0, (name, said, errors)
            print("     " + said.strip())
    finally:
        for _, _, p in programs:
            p.kill()


def test_clients_that_follow_the_leader():
    with Cluster(3).with_cluster_ports() as c:
        follow_the_leader(c, ("cluster", "sentinel"), lambda way, n: n.cluster_port if way == "cluster" else n.port,
                          lambda leader: leader.kill())


def test_clients_of_a_tenant_follow_the_leader_of_its_shard():
    """After the first node, they ask one of another shard."""
    with Sharded(1, voters=1, room=3) as c:
        members, name = [c.add_idle(machine) for machine in "abc"], name_with_slot(range(SLOTS // 2, SLOTS))
        create(c, name)
        c.split(nodes=members)
        follow_the_leader(c, ("sentinel",), lambda _, n: n.port, lambda leader: leader.kill(), members,
                          {**os.environ, "LOGIN": f"{name}:{password_of(name)}"})
        assert c.call("DBSIZE") == 0


def test_clients_that_notice_the_death_of_the_leader_before_the_sentinels():
    """These still name the dead node. By default node-redis would try to connect to it for ever."""
    with cluster_with_relays("--election-timeout", "2000") as (c, cut_off):
        def kill_unnoticed(leader):
            cut_off(leader)
            leader.kill()
        follow_the_leader(c, ("sentinel",), lambda _, n: c.sentinel_ports[n], kill_unnoticed)


def test_clients_leave_a_leader_that_is_cut_off():
    with cluster_with_relays("--no-leader-disconnect", "1", "--no-leader-timeout", "1000", "--unknown-timeout",
                             "1000") as (c, cut_off):
        follow_the_leader(c, ("sentinel",), lambda _, n: c.sentinel_ports[n], cut_off)


def test_tls():
    """With a certificate of their own, without one, and with a wrong one (tests/cluster/test_tls.py)."""
    port = free_ports(1)
    with Cluster(1, extra=certificates.settings(port)) as c:
        def run(certificate):
            own = [certificates.path(f"{certificate}.{kind}") for kind in ("pem", "key")] if certificate else []
            found = []
            for program in (["node", "tls_test.js"], [debian_python("redis", "python3-redis"), "tls_test.py"]):
                p = subprocess.run([*program, str(port), certificates.path("ca.pem"), *own], capture_output=True,
                                   text=True, timeout=PATIENCE, cwd=HERE)
                found.append(p.stdout == "OK\n")
            return found
        assert run("alice") == [True, True]
        assert run("stranger") == run(None) == [False, False]
        c.nodes[0].call("CONFIG", "SET", "tls-auth-clients", "no")
        assert run(None) == [True, True]


def test_rq():
    through_a_failover([debian_python("rq", "python3-rq"), "rq_test.py"])


def run_example(name):
    """An example checks itself."""
    example = os.path.join(HERE, "..", "..", "examples", "orders", name)
    out = subprocess.run([debian_python("redis", "python3-redis"), example], capture_output=True, text=True,
                         timeout=PATIENCE * 20, env={**CLEAN, "HOLDFASTD": os.path.abspath(HOLDFASTD)})
    assert out.returncode == 0, out.stdout + out.stderr
    print("     " + out.stdout.splitlines()[-1])


def test_the_order_pipeline():
    only_in_full()
    run_example("run")


def test_the_order_pipeline_on_topics():
    """Includes exactly-once processing with confluent-kafka."""
    if not os.environ.get("KAFKA_PYTHON"):
        raise Skip("KAFKA_PYTHON does not name an interpreter with confluent-kafka")
    run_example("run-topics")


def cli(port, *args, stdin=None):
    return subprocess.run(["redis-cli", "-p", str(port), *args], capture_output=True, text=True, input=stdin,
                          timeout=PATIENCE).stdout


def test_redis_cli():
    with Cluster(3) as c:
        port = c.nodes[1].port
        assert cli(port, "SET", "k", "v").strip() == "OK"
        assert cli(port, "GET", "k").strip() == "v"
        assert cli(port, "-3", "HELLO").startswith("server"), "RESP3"
        assert "redis_version" in cli(port, "INFO")
        assert cli(port, stdin="SET a 1\nINCR a\nGET a\n").split() == ["OK", "2", "2"]
        assert cli(port, "--scan", "--pattern", "k*").strip() == "k"
        lines = "".join(f"*3\r\n$3\r\nSET\r\n${len(str(i)) + 2}\r\np:{i}\r\n$1\r\nx\r\n" for i in range(5000))
        assert "errors: 0, replies: 5000" in cli(port, "--pipe", stdin=lines)
        c.leader().kill()
        survivor = next(n for n in c.up())
        c.leader()
        assert cli(survivor.port, "GET", "k").strip() == "v"
        assert cli(survivor.port, "EXISTS", "p:0", "p:4999").strip() == "2"


def test_redis_benchmark():
    with Cluster(3) as c:
        out = subprocess.run(["redis-benchmark", "-p", str(c.nodes[0].port), "-n", "20000", "-c", "50", "-P", "8", "-r",
                              "1000", "-t", "set,get,incr,mset,ping", "-q"], capture_output=True, text=True,
                             timeout=PATIENCE * 4)
        assert out.returncode == 0, out.stdout + out.stderr
        for name in ("PING_INLINE", "PING_MBULK", "SET", "GET", "INCR", "MSET"):
            assert name in out.stdout, out.stdout
        c.same_digest()


if __name__ == "__main__":
    run_tests([v for k, v in sorted(globals().items()) if k.startswith("test_")])
