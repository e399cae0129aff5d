"""Random commands for test_effects.py: strings, and scripts that pass numbers to commands."""
from commands import Commands


class Strings(Commands):
    def kinds(self):
        return (self.write,)

    def write(self, key):
        value, at = self.pick(("1", "x", "", "2.5")), self.pick(("1", "4000000000"))
        other = self.pick(self.KEYS.replace(key, ""))
        return self.pick((["SET", key, value], ["SETNX", key, value], ["SETEX", key, "10000", value],
                          ["SET", key, value, "EXAT", "4000000000"], ["APPEND", key, value], ["INCR", key],
                          ["DECRBY", key, "0"], ["INCRBYFLOAT", key, "0.5"], ["GETSET", key, value], ["GETDEL", key],
                          ["GETEX", key, "EXAT", at], ["GETEX", key, "PERSIST"], ["MSET", key, value, other, value],
                          ["MSETNX", key, value, other, value], ["MSETEX", "1", key, value, "EX", "10000"],
                          ["SETRANGE", key, "1", value], ["PERSIST", key], ["EXPIREAT", key, at],
                          ["UNLINK", key, other]))


class Scripts(Commands):
    """Each script runs a few commands, whose last argument is a number."""

    def kinds(self):
        return (self.script,)

    def number_text(self):
        digits = self.random.randint(-10 ** self.random.randint(0, 12), 10 ** self.random.randint(0, 12))
        return self.pick((f"{digits}", f"{digits}e-2", f"{digits}e{self.random.randint(-20, 3)}", "19.99", "0.1 + 0.2",
                          "2^53", "2^62", "-2^63", "5e18", "1e100", "1/0", "-1/0"))

    def call(self):
        n = self.number_text()
        return self.pick((f"'SET', KEYS[1], {n}", f"'SADD', KEYS[1], {n}", f"'SREM', KEYS[1], {n}", f"'ECHO', {n}",
                          f"'RPUSH', KEYS[1], {n}", "'LPOP', KEYS[1]", "'GET', KEYS[1]", "'DEL', KEYS[1]",
                          "'DEL', KEYS[1]"))

    def script(self, key):
        calls = ", ".join(f"type(r({self.call()})) == 'table' or last" for _ in range(self.random.randint(1, 4)))
        end = self.pick(("replies", "replies", "redis.error_reply('NO no')"))
        return ["EVAL", f"local last local function r(...) last = redis.pcall(...) return last end "
                        f"local replies = {{{calls}}} return {end}", "1", key]
