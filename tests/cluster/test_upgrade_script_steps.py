#!/usr/bin/env python3
"""The commands of a script cost the same steps on a member of the last release and on one of this release. Otherwise
script-steps could end a script on only one of them, and their states would differ.
Run: HOLDFASTD=build/holdfastd [SEED=7] [ROUNDS=100] tests/cluster/test_upgrade_script_steps.py [part of a name ...]"""
import bisect
import functools
import os

from commands_bits import Bits
from commands_collections import Hashes, Lists, Sets, SortedSets
from commands_geo import Places
from commands_hyperlog import HyperLogLogs, Subsequences
from commands_news import Conditional
from commands_sort import Sorts
from commands_streams import Streams
from commands_strings import Strings
from harness import HOLDFASTD, Cluster, run_tests, same_digest, wait_for
from lua_scripts import reply_or_error
from releases import LAST_LEVEL, level, old_server

SEED, ROUNDS = int(os.environ.get("SEED", "1")), int(os.environ.get("ROUNDS", "6"))
STEPS, COMMANDS_A_ROUND = 1 << 17, 30
ENDING_STEPS = 16  # by which the two endings of the script may differ
# The arguments are the number of idle steps, the ending, and each command after its number of words. A word that Lua
# would write in the same way is passed as a number.
SCRIPT = """
local at = 3
while ARGV[at] do
    local words = {unpack(ARGV, at + 1, at + ARGV[at])}
    for i, word in ipairs(words) do
        if word:find('^[-0-9.]+$') and tostring(tonumber(word)) == word then words[i] = tonumber(word) end
    end
    redis.pcall(unpack(words))
    at = at + 1 + #words
end
string.rep('x', ARGV[1]) -- Unlike a loop, this is counted to the step.
redis.call('INCR', 'runs')
if ARGV[2] == 'undo' then error('undone') end
"""


def run_at_the_limit(conn, commands):
    """The writes are kept in the first run that fits. A member that counts fewer steps has then kept them already, and
    one that counts more does not keep them."""
    def exceeds(ending, n_idle):
        reply = reply_or_error(conn, ("EVAL", SCRIPT, 0, n_idle, ending, *words))
        assert reply is None or "script-steps" in reply or "undone" in reply, reply
        return "script-steps" in (reply or "")

    words = [word for command in commands for word in (len(command), *command)]
    n_idle = bisect.bisect(range(STEPS), False, key=functools.partial(exceeds, "undo"))
    if n_idle > 0:
        n_idle += ENDING_STEPS
        while n_idle >= 0 and exceeds("keep", n_idle):
            n_idle -= 1


def test_commands_of_each_type():
    c = Cluster(2)
    for node in c.nodes:
        node.binary = old_server()
    with c:
        wait_for("the level of the last release", lambda: level(c.leader()) == LAST_LEVEL)
        known = {name.decode() for name in c.leader().call("COMMAND", "LIST")}
        c.leader().call("CONFIG", "SET", "script-steps", STEPS)
        assert c.nodes[1].stop() == 0
        c.nodes[1].binary = HOLDFASTD
        c.nodes[1].start().wait_ready()
        conn = c.leader().conn()
        for kind in (Strings, Conditional, Bits, Hashes, Lists, Sets, SortedSets, Places, HyperLogLogs, Subsequences,
                     Sorts, Streams):
            commands = kind(SEED, known, (8, 0))
            conn.call("FLUSHALL")
            for _ in range(ROUNDS):
                run_at_the_limit(conn, [commands.next() for _ in range(COMMANDS_A_ROUND)])
            assert int(conn.call("GET", "runs") or 0) > ROUNDS // 2, f"{kind.__name__}: too few scripts fit"
            same_digest(c.nodes)


if __name__ == "__main__":
    run_tests([test_commands_of_each_type])
