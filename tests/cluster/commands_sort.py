"""Random SORT commands for test_types.py."""
from commands import Commands


class Sorts(Commands):
    """h is a list, i a set, j a sorted set, and k a list that SORT has stored. The strings w* and the hashes m* have
    weights for some elements, n* has a name for each."""
    ELEMENTS = ("1", "2", "2.0", "3", "-1.5", "10", "7e1")

    def __init__(self, *args):
        super().__init__(*args)
        self.first = [["MSET", *[word for i, e in enumerate(self.ELEMENTS) for word in ("n" + e, "bdAc a_"[i])]]]

    def next(self):
        return self.first.pop() if self.first else super().next()

    def kinds(self):
        return self.fill, self.weigh, self.sort, self.sort, self.sort

    def other(self, key):
        return self.pick((["DEL", key], ["TYPE", key], ["LRANGE", "k", "0", "-1"], ["RPUSH", "h", "x"]))

    def fill(self, key):
        some = self.some(self.ELEMENTS)
        return {"i": ["SADD", key, *some], "j": ["ZADD", key, *[word for e in some for word in (self.number(), e)]],
                }.get(key, ["RPUSH", key, *some])

    def weigh(self, _):
        element, weight = self.pick(self.ELEMENTS), self.pick(("1", "20", "3.5", "-4", "inf"))
        return self.pick((["SET", "w" + element, weight], ["HSET", "m" + element, "f", weight], ["DEL", "w" + element],
                          ["DEL", "m" + element]))

    def sort(self, key):
        limit = self.pick(([], ["LIMIT", self.number(-1, 5), self.number(-1, 5)]))
        order = self.pick(([], ["ASC"], ["DESC"], ["desc"]))
        by = self.pick(([], ["ALPHA"], ["BY", "w*"], ["BY", "m*->f"], ["BY", "n*", "ALPHA"], ["BY", "nosort"],
                        ["BY", "w*", "ALPHA"]))
        get = [word for pattern in self.some(("#", "w*", "m*->f", "n*", "*", "none")) for word in ("GET", pattern)]
        if by[1:] == ["w*", "ALPHA"]:
            key = "h"  # elements of equal texts: only a list has an order for them ...
        if by[2:] and key in "hk":
            limit = []  # ... which Redis does not keep here
        return [self.pick(("SORT", "SORT", "SORT_RO")), key, *by, *limit, *order, *self.pick(([], [], get)),
                *self.pick(([], [], ["STORE", "k"]))]

    def same(self, words, reply):
        if words[0].startswith("SORT") and words[1:4] == ["i", "BY", "nosort"] and "STORE" not in words:
            return len(reply) if "LIMIT" in words else sorted(map(str, reply))
        return super().same(words, reply)
