"""Random scripts in Lua: whatever could differ between machines, what could go wrong half-way, and budgets that end in
the midst of something. Each leaves what it has found out in the state."""
import os
import random
import re

from harness import ReplyError
from releases import TOP

VALUES = ("1", "-7", "0.1", "1e15", "2^0.5", "'a'", "'a longer text'", "true", "{}", "{1, 2, 3}", "{a = 1, b = {2}}",
          "function() end", "tostring", "ARGV[1]", "KEYS[1]", "math.random(1000)", "coroutine.create(function() end)")
NUMBERS = ("1", "3", "-2.5", "0.1", "1e300", "12345.678", "math.random()", "math.random(100)", "#ARGV[1]")
SUMS = ("{a} + {b}", "{a} - {b}", "{a} * {b}", "{a} / {b}", "{a} % {b}", "math.abs({a}) ^ {b}", "math.exp({a} / 50)",
        "math.log(math.abs({a}) + 1)", "math.sin({a})", "math.cos({a})", "math.tan({a})", "math.atan2({a}, {b})",
        "math.sqrt(math.abs({a}))", "math.sinh({a} % 5)", "math.tanh({a})", "math.floor({a})", "math.fmod({a}, 7)")
TEXTS = ("tostring({v})", "tostring({n})", "string.format('%.17g', {n})", "string.rep('ab', {i})",
         "cjson.encode({{{n}, 'x', {{a = {n}}}}})", "cmsgpack.pack({v}, {n})", "struct.pack('>dI4', {n}, {i})",
         "redis.sha1hex(tostring({v}))",
         "(string.gsub('one two three', '%w+', function(w) return w .. {i} end))",
         "string.match('k=v; x=y', '(%w)=(%w)', {i})", "tostring(collectgarbage('count'))", "tostring(os.clock())",
         "table.concat(redis.call('TIME'), ' ')", "tostring(redis.call('RANDOMKEY'))",
         "tostring(redis.call('SRANDMEMBER', 'set'))", "tostring(redis.call('SPOP', 'set'))")
CHANGES = ("redis.call('SET', key({i}), {t})", "redis.call('APPEND', key({i}), {t})", "redis.call('DEL', key({i}))",
           "redis.call('SADD', 'set', {t}, {t})", "redis.call('HSET', 'hash', {i}, {t})",
           "redis.call('ZADD', 'scores', {n}, {t})", "redis.call('RPUSH', 'list', {t})", "redis.call('LPOP', 'list')",
           "redis.call('PEXPIRE', key({i}), 100 + {i})",
           "redis.call('XADD', 'stream', 'MAXLEN', 50, '*', 'f', {t})",
           "redis.pcall('INCR', key({i}))", "redis.pcall('RENAME', key({i}), key({j}))",
           "redis.call('SELECT', {i} % 3)",
           "redis.call('SUNIONSTORE', 'union', 'set', 'set')", "redis.call('ZPOPMIN', 'scores')")
# Tables order some keys by address.
WALK = "local t = {{}} for i = 1, {i} do t[{v}] = i t[{{}}] = {n} end for k, v in pairs(t) do note(k) note(v) end"
STEPS = ("note({t})", "note({s})", "{c}", "{c}", "{c}", WALK,
         "local ok, e = pcall(function() {c} error({v}) end) note(e)",
         "for i = 1, {i} * 20 do {c} end",
         "local f = coroutine.wrap(function() for i = 1, 3 do coroutine.yield({t}) end end) note(f()) note(f())",
         "local s = 'x' for i = 1, {i} do s = s .. s end note(#s)",
         "if math.random(8) == 1 then error('by chance') end",
         "if math.random(20) == 1 then while true do {c} end end",
         "if math.random(20) == 1 then return redis.error_reply('ODD number') end")
FRAME = """local noted = {{}}
local function note(v) noted[#noted + 1] = tostring(v) end
local function key(i) return 'key' .. i % 10 end
{steps}
redis.call('SELECT', 0)
redis.call('HSET', KEYS[1], ARGV[1], redis.sha1hex(table.concat(noted, ';')))
return #noted"""


def random_script(rng):
    def fill(text, depth=0):
        """Each hole gets something else."""
        pieces = {"i": lambda: str(rng.randrange(12)), "j": lambda: str(rng.randrange(12)),
                  "n": lambda: rng.choice(NUMBERS), "a": lambda: rng.choice(NUMBERS), "b": lambda: rng.choice(NUMBERS),
                  "v": lambda: rng.choice(VALUES), "s": lambda: fill(rng.choice(SUMS), depth + 1),
                  "t": lambda: fill(rng.choice(TEXTS), depth + 1), "c": lambda: fill(rng.choice(CHANGES), depth + 1)}
        out, at = [], 0
        while at < len(text):
            if text.startswith(("{{", "}}"), at):
                out.append(text[at])
                at += 2
            elif text[at] == "{":
                out.append(pieces[text[at + 1]]())
                at += 3
            else:
                out.append(text[at])
                at += 1
        return "".join(out)

    steps = "\n".join(f"do {fill(rng.choice(STEPS))} end" for _ in range(rng.randrange(1, 12)))
    return FRAME.format(steps=steps)


if __name__ == "__main__":
    print(random_script(random.Random()))


def store_golden_results(node, tag):
    """Runs the scripts of the golden file, except those that exceed a limit, and stores each result in a key."""
    with open(os.path.join(TOP, "tests", "golden", "script", "results.txt"), encoding="ascii") as f:
        cases = re.findall(r"((?:^>.*\n)+)5: (.*)", f.read(), re.M)
    scripts = [re.sub("^>", "", lines, flags=re.M) for lines, result in cases if "the script was ended" not in result]
    keys = [f"{tag}:script{i}" for i in range(len(scripts))]
    assert scripts
    for key, script in zip(keys, scripts):
        node.call("EVAL", f"redis.call('SET', KEYS[1], (function() {script} end)())", 1, key)
    return keys


def reply_or_error(conn, words):
    try:
        return conn.call(*words)
    except ReplyError as e:
        return f"error: {e}"
