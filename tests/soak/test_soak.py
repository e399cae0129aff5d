#!/usr/bin/env python3
"""Two shards with a tier and an archive serve data of constant size for hours, under faults. Nothing may grow.
See docs/internals/endurance.md.

Each shard has three nodes, and a permanent tenant with the same load as the root. Twelve further tenants are created
each minute. Two of the four processes with the SQLite extension are in tenants. Data expires after four minutes, and
each write is read back after 40 seconds.

Two nodes of each shard and the extension's processes are never restarted, and shard 1 keeps its leader, because a
restart or an election would hide a leak. Caches, journals and retentions are small. The common log and the ring of
recent digests have fixed limits, so the test fills them first, which takes several minutes. glibc's thread caches
are disabled, because it counts them as allocated.

Run: HOLDFASTD=build/holdfastd [HF_SOAK_MINUTES=120] [HF_SOAK_DIR=build-soak] tests/soak/test_soak.py"""
import contextlib
import json
import os
import shutil
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../cluster"))
import measures  # noqa: E402
import tenants  # noqa: E402
import trend  # noqa: E402
from archives import Directory  # noqa: E402
from harness import CLEAN, HOLDFAST, PATIENCE, Cluster, free_ports, run_tests, wait_for  # noqa: E402
from shards import MACHINES, Sharded  # noqa: E402
from stores import BUCKET, KEY, SECRET, Cloud  # noqa: E402
from workloads import FAILURES, READ_AFTER_S, TENANT_WORKLOADS, WORKLOADS, Pages, create_topic  # noqa: E402

MINUTES = int(os.environ.get("HF_SOAK_MINUTES", "120"))
OUTPUT = os.environ.get("HF_SOAK_DIR", "build-soak")
FAULT_EVERY_S, SAMPLE_EVERY_S, PAUSE_S, OUTAGE_S = 150, 10, 8, 30
# Everything that has a limit or a period reaches it within the warm-up.
SETTINGS = """--state-memory 2mb --store-page-cache-bytes 256kb --watch-history 128kb --sql-readers 2 --io-threads 2
    --journal-segment-bytes 128kb --journal-tail-bytes 64kb --journal-retain-bytes 128kb --journal-max-bytes 4mb
    --snapshot-journal-bytes 128kb --commit-interval 3000 --election-timeout 2000 --heartbeat 400""".split()
CLUSTER_SETTINGS = {"tier-grace": 30, "archive-base-interval": 150, "archive-retention": 60, "scrub-period": 300,
                    "topic-block-bytes": "8kb", "topic-group-session-timeout-ms": 10000}


# A restart hides leaks, so only the third node of each shard is ever restarted. A change of the leader hides others, so
# no fault affects the leader of shard 1.

def lead(node):
    wait_for(f"{node.name} to lead", lambda: node.status()["role"] == "leader" or
             node.call("HF.TRANSFER", node.name) is None, 2 * PATIENCE, 0.5)


def pause_nodes(c):
    nodes = c.leader(c.shards[0]), c.shards[1][1]
    for node in nodes:
        node.pause()
    time.sleep(PAUSE_S)
    for node in nodes:
        node.resume()


def kill_nodes(c):
    lead(c.shards[0][2])
    for *_, node in c.shards:
        node.kill()
    time.sleep(PAUSE_S)
    for *_, node in c.shards:
        node.start()


def damage_databases(c):
    """The nodes repair themselves with copies of the state."""
    for *_, node in c.shards:
        assert node.stop() == 0
        os.unlink(node.state_file())
        node.start("--auto-repair-limit", "0")


def fail_tier(c):
    with c.tier.lock:
        keys, c.tier.keys = c.tier.keys, {}
    time.sleep(OUTAGE_S)
    c.tier.keys = keys


def fail_archive(c):
    c.archive.set_fault("absent")
    time.sleep(OUTAGE_S)
    c.archive.set_fault(None)


def transfer_leadership(c):
    for node in c.shards[0] * 3:
        lead(node)


FAULTS = (pause_nodes, fail_tier, kill_nodes, fail_archive, damage_databases, transfer_leadership)


def add_tag(server, tag):
    server.call("SQL.DATABASE", "CREATE", tag)
    create_topic(server, tag, tag)
    return tag


def fill_common_log(c):
    """Every shard keeps its last 64 MiB, which the clients would take more than a day to write. Their small changes use
    90 % of a page. Each filler does too, so that the database keeps its size while they replace the fillers."""
    size, batch = 3620, 16
    with contextlib.closing(c.leader(c.shards[0]).conn()) as conn:
        for first in range(0, (64 << 20) // size, batch):
            for n in range(first, first + batch):
                conn.send("FUNCTION", "LOAD", "REPLACE",
                          f"#!lua name=filler\nredis.register_function('f', function() return {n} end)".ljust(size))
            replies = [conn.read() for _ in range(batch)]
            assert replies == [b"filler"] * batch, replies


def fill_trails(c):
    """A node's ring of recent digests doubles for the last time after 65,536 entries, which would take an hour."""
    leaders = [c.leader(members) for members in c.shards]
    with contextlib.ExitStack() as stack:
        conns = [stack.enter_context(contextlib.closing(node.conn())) for node in leaders]
        while min(node.status()["applied_index"] for node in leaders) < 1 << 16:
            for _ in range(500):
                for conn, tag in zip(conns, c.tags):
                    conn.send("INCR", tag)
                replies = [conn.read() for conn in conns]
            assert all(isinstance(reply, int) for reply in replies), replies


def start_cluster(stack):
    tier, archive = stack.enter_context(Cloud()), stack.enter_context(Directory())
    c = Sharded(1, room=3, extra=[*SETTINGS, "--tier-url", f"s3://{BUCKET}/tier", "--tier-endpoint", tier.endpoint,
                                  "--tier-access-key", KEY, "--tier-secret-key", SECRET])
    stack.enter_context(c.with_kafka().with_sql())
    stack.callback(lambda: [shutil.copy(node.log, f"{OUTPUT}/{node.name}.log") for node in c.nodes])
    for machine in MACHINES[:3]:
        port = free_ports(1)
        c.add_idle(machine, ["--sql-listen", f"127.0.0.1:{port}"]).sql_port = port
    c.split(nodes=c.nodes[3:])
    c.tier, c.archive, c.shards = tier, archive, (c.nodes[:3], c.nodes[3:])
    c.tags = [add_tag(c, c.key_in(shard)) for shard in range(2)]
    for tag, members in zip(c.tags, c.shards):
        tenants.create(c, tag, "MAX-BYTES", "100mb")
        tenants.login(members[0], tag).close()
    fill_common_log(c)
    fill_trails(c)
    for setting in {**CLUSTER_SETTINGS, "archive": archive.url}.items():
        c.call("CONFIG", "SET", *setting)
    lead(c.shards[1][0])
    return c


def take_sample(c, control):
    nodes = [(node.name, node, tag) for tag, members in zip(c.tags, c.shards) for node in members]
    nodes.append(("control", control, "control"))
    began, used = time.monotonic(), [measures.processor_ns(node) for _, node, _ in nodes]
    sample = {name: measures.of_node(node, tag) for name, node, tag in nodes}
    time.sleep(max(0, began + SAMPLE_EVERY_S - time.monotonic()))
    for (name, node, _), before in zip(nodes, used):
        sample[name]["processor_us"] = int((measures.processor_ns(node) - before) / (time.monotonic() - began) / 1000)
    for i, program in enumerate(c.programs):
        sample[f"sqlite{i}"] = measures.of_process(program.proc.pid)
    with c.tier.lock:
        sample["tier"] = {"files": len(c.tier.objects), "disk": sum(map(len, c.tier.objects.values()))}
    return {**sample, "archive": measures.of_directory(c.archive.files),
            "machine": {"time": int(time.time()), "load": os.getloadavg()[0]}}


def observe(c, until, samples):
    """The control is a new node without load. Only the machine can make it slower than its predecessors."""
    with Cluster(1, SETTINGS).with_kafka().with_sql() as control:
        add_tag(control.nodes[0], "control")
        while time.monotonic() < until:
            try:
                print(json.dumps(take_sample(c, control.nodes[0])), file=samples, flush=True)
            except FAILURES as e:  # a busy machine can cause an election
                print(f"a sample is missing: {e}", flush=True)
                c.settle_shards()
                time.sleep(SAMPLE_EVERY_S)


def test_nothing_grows_and_nothing_is_lost():
    CLEAN["LD_PRELOAD"] = os.path.join(os.path.dirname(HOLDFAST), "tests/soak/libheap_shim.so")
    CLEAN["GLIBC_TUNABLES"] = "glibc.malloc.tcache_count=0"  # freed memory in these caches would count as allocated
    os.makedirs(OUTPUT, exist_ok=True)
    with contextlib.ExitStack() as stack, open(f"{OUTPUT}/samples.jsonl", "w", encoding="ascii") as samples:
        c = start_cluster(stack)
        clients = [kind(c, shard) for kind in WORKLOADS for shard in range(2)]
        clients += [kind(c, shard, is_in_tenant=True) for kind in TENANT_WORKLOADS for shard in range(2)]
        c.programs = [stack.enter_context(client.program) for client in clients if isinstance(client, Pages)]
        for client in clients:
            client.start()
        began = time.monotonic()
        for i in range(MINUTES * 60 // FAULT_EVERY_S):
            fault, before = FAULTS[i % len(FAULTS)], [client.verified for client in clients]
            print(f"minute {(time.monotonic() - began) / 60:.0f}: {sum(before)} verified; {fault.__name__}", flush=True)
            fault(c)
            for node in c.nodes:
                node.wait_ready(2 * PATIENCE)
            lead(c.shards[0][i % 2])
            lead(c.shards[1][0])
            observe(c, began + (i + 1) * FAULT_EVERY_S, samples)
            for client, n in zip(clients, before):
                assert client.is_alive() and client.verified > n, f"{client.name} has stopped: {client.failures}"
        for client in clients:
            client.is_ending = True
        for client in clients:
            client.join(READ_AFTER_S + PATIENCE)
            print(f"{client.name}: {client.verified} verified; failures: {dict(client.failures)}")
            assert client.verified == client.acknowledged > MINUTES * 60 / client.PERIOD_S / 2, client.name
        assert [row["name"] for row in tenants.listing(c)] == sorted(c.tags)
        c.same_digests()
        for counter in ("tier_read_bytes_total", "store_rows_merged_total"):
            assert all(members[0].counter(counter) > 0 for members in c.shards), counter
        c.call("CONFIG", "SET", "archive-retention", 0)  # pruning would delete objects during the verification
        c.archive.run("archive", "verify", c.archive.url)
        trends = trend.report(samples.name)
        assert not trends, "growing: " + ", ".join(trends)


if __name__ == "__main__":
    run_tests([test_nothing_grows_and_nothing_is_lost])
