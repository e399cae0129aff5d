#!/usr/bin/env python3
"""A cluster of nodes of the last release and of this one computes one state.
Run: HOLDFASTD=build/holdfastd [SEED=7] [ROUNDS=10] tests/cluster/test_compatibility.py [part of a test's name ...]"""
import os
import random

from commands_bits import Bits
from commands_collections import Hashes, Lists, Names, Sets, SortedSets
from commands_geo import Places
from commands_hyperlog import HyperLogLogs
from commands_news import Conditional
from commands_sort import Sorts
from commands_streams import Streams
from harness import HOLDFASTD, Cluster, run_tests, wait_for
from lua_cases import CASES
from lua_scripts import random_script, store_golden_results
from real_redis import command_table
from releases import LAST_LEVEL, level, old_server
from replies import answer

SEED = int(os.environ.get("SEED", "1"))
ROUNDS = int(os.environ.get("ROUNDS", "1"))
KINDS = (Hashes, Lists, Sets, SortedSets, Names, Bits,
         Places, Sorts, HyperLogLogs, Streams, Conditional)

# Runs a command and stores its reply, so that the digest of the state covers the reply.
RECORD = """local function text(v)
  if type(v) ~= 'table' then return tostring(v) end
  local parts = {tostring(v.err), tostring(v.ok)}
  for _, item in ipairs(v) do parts[#parts + 1] = text(item) end
  return '[' .. table.concat(parts, ',') .. ']'
end
return redis.call('RPUSH', 'replies', redis.sha1hex(text(redis.pcall(unpack(ARGV)))))"""


def test_old_and_new_nodes_compute_the_same_state():
    with Cluster(3, binary=old_server()) as c:
        assert c.nodes[0].stop() == 0
        c.nodes[0].binary = HOLDFASTD
        new, old = c.nodes[0].start().wait_ready(), c.nodes[1]
        new.call("CONFIG", "SET", "script-steps", 2500000)  # some scripts never end
        for leader in (new, old):
            if c.leader() is not leader:
                c.leader().call("HF.TRANSFER", leader.name)
                wait_for("the handover", lambda: c.leader() is leader)
            conn = new.conn()
            conn.call("FLUSHALL")
            for words in CASES:
                answer(conn, "HF.ONCE", conn.call("HF.SESSION", "OPEN"), 1, *words)
            c.same_digest()
        conn, known = new.conn(), command_table(old.conn()).keys()
        for kind in KINDS:
            commands = kind(SEED, known, (8, 6))
            batch = [("EVAL", RECORD, 0, *commands.next()) for _ in range(300 * ROUNDS)]
            conn.raw(b"".join(conn.encode(*words) for words in [("FLUSHALL",), *batch]))
            assert not [reply for reply in (conn.read() for _ in range(len(batch) + 1)) if isinstance(reply, Exception)]
            c.same_digest()
        rng = random.Random(SEED)
        for i in range(100 * ROUNDS):
            answer(conn, "EVAL", random_script(rng), 1, "found", i)
        c.same_digest()
        assert conn.call("HLEN", "found") > 30 and level(new) == LAST_LEVEL
        conn.call("CONFIG", "SET", "script-steps", 50000000)
        store_golden_results(new, "golden")
        c.same_digest()


if __name__ == "__main__":
    run_tests([test_old_and_new_nodes_compute_the_same_state])
