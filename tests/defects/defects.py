"""What a seeded defect is, and the list of all of them; the other files of this folder hold the entries by topic.

A defect is known by its id. Its edits change the source so that the program can do both: `$ID` in the new text (with
the id in place of ID) is C for "this defect is switched on". Two defects at one place share one edit, listed under
either.
"""
import re
import zlib
from collections import namedtuple

Edit = namedtuple("Edit", "file old new")

DEFECTS = []


class Defect:
    def __init__(self, name, rules, broken, edits, case, jepsen):
        self.id = name
        self.rules = rules.split()
        self.broken = broken          # a sentence for the table
        self.edits = edits
        # "PROGRAM TEST": a test that fails; several are separated by commas. PROGRAM is an executable of C tests, such
        # as schedules, or a suite of tests/suites.txt on real nodes, such as cluster/tenant_core.
        self.case = case
        self.jepsen = jepsen          # arguments of holdfast-jepsen; None: it is not asked

    @property
    def cases(self):
        """Pairs of a program and a test."""
        return [case.split() for case in self.case.split(",") if case.strip()]


def defect(name, rules, broken, *edits, case="", jepsen=None):
    DEFECTS.append(Defect(name, rules, broken, [Edit(*e) for e in edits], case, jepsen))


def names_in(text):
    """The ids of the defects that a new text speaks of."""
    return re.findall(r"\$([a-z0-9-]+)", text)


def number(name):
    """It depends on the name alone, so that a new defect changes only the files that it edits."""
    return zlib.crc32(name.encode()) | 1


def as_c(text):
    return re.sub(r"\$([a-z0-9-]+)", lambda m: f"hf_defect({number(m[1])}u /* {m[1]} */)", text)
