"""Runs the examples on a page of the manual. test_docs.py describes their format."""
import os
import re
import time

from harness import PATIENCE
from releases import TOP
from shells import Shell

# These only look: they are asked again until they show what the page shows.
LOOKS = re.compile(r"holdfast (status|member list|shard list|inspect)|tail |HF\.READ ")
POSITION = re.compile(r"\d+\.\d+ ")  # at the start of a line of holdfast log
MEASURE = re.compile(r"(?<=without writes: )\d+|(?<=the state at index )\d+, [\d.]+ k?B|(?<=-> OK. PAGES )\d+")


def shape(text):
    """A text without what differs from run to run."""
    text = re.sub(r"^warning: node \d+( \(.*\))?: votes take \d+ ms to store\n", "", text, flags=re.M)  # a busy disk
    if re.search(r"(?m)^(SHARD  |Done: \d+ shards)", text):  # the placement depends on the first leader
        text = re.sub(r"(?m)^(  (shard|node) |\d+/\d+  make ).*\n", "", text)
        text = re.sub(r"\b[a-d](-\d)?\b", "NODE", text)
    for pattern, sign in ((r"\b[0-9a-f]{16,}\b", "ID"), (r"(voter|learner) +(yes|no)", r"\1 ?"),
                          (r"leader|follower", "ROLE"), (r"from 127\.0\.0\.1:\d+", "from NODE"),
                          (r"127\.0\.0\.1:(\d+)", r"port-\1"),
                          (r"(?<![\d-])\d[\d.:TZ-]*( ?(B|kB|MB|GB|ms|s|min)\b)?", "#"), (r"\s+", " ")):
        text = re.sub(pattern, sign, text)
    return text.strip()


def is_same(answer, expected, is_exact):
    """is_exact: only these differ: long numbers, positions and times of `holdfast log`, sizes of moves and calls."""
    if is_exact:
        answer, expected = (re.sub(r"^[\d.]+ \d{4}-\S+Z ", "PLACE ", text, flags=re.M) for text in (answer, expected))
        answer, expected = (MEASURE.sub("#", text) for text in (answer, expected))
        return re.fullmatch(re.sub(r"\d{4,}", r"\\d+", re.escape(expected)), answer) is not None
    return shape(answer) == shape(expected)


class Page:
    """Runs a page; `text` becomes the page with the answers of this run."""

    def __init__(self, name, shell, is_exact):
        self.path, self.shell, self.is_exact = os.path.join(TOP, "docs", name), shell, is_exact
        self.numbers = {}  # of the page -> of this run
        self.wrong = []

    def command(self, text):
        return re.sub(r"\d+\.\d+|\d{4,}", lambda m: self.numbers.get(m.group(), m.group()), text)

    def ask(self, command, expected):
        """The answer; a look is repeated until it is the one of the page, and so is what was refused for now."""
        end = time.monotonic() + PATIENCE
        command = self.command(command)
        while True:
            answer = self.shell.run(command)
            if is_same(answer, expected, self.is_exact):
                break
            if not (LOOKS.search(command) or answer.endswith(": try again")) or time.monotonic() > end:
                self.wrong.append(f"{command}\n--- the page says:\n{expected}\n--- it is:\n{answer}")
                break
            time.sleep(0.05)
        for theirs, ours in zip(expected.splitlines(), answer.splitlines()):
            if theirs.startswith("(integer) ") and ours.startswith("(integer) "):
                self.numbers.setdefault(theirs[10:], ours[10:])
            elif POSITION.match(theirs) and POSITION.match(ours):
                self.numbers.setdefault(theirs.split()[0], ours.split()[0])
        return answer

    def block(self, lines):
        """One command after the other, each with the answer below it."""
        out = []
        while lines:
            n = 1
            while lines[n - 1].endswith("\\"):
                n += 1
            end = next((i for i in range(n, len(lines)) if lines[i].startswith("$ ")), len(lines))
            command, answer, lines = "\n".join(lines[:n]), lines[n:end], lines[end:]
            out.append(self.command(command))
            command = re.sub(r"^redis-cli", "redis-cli --no-raw", command[2:].split("  # ")[0])
            typed = [line[2:] for line in answer if line.startswith("> ")]
            if typed:  # into one redis-cli, which shows its answers only
                self.ask("\n".join([f"{command} <<'END'", *typed, "END"]),
                         "\n".join(line for line in answer if not line.startswith("> ")))
                out += answer
            else:
                out += filter(None, [self.ask(command, "\n".join(answer))])
        return out

    def run(self, rewrite=False):
        with open(self.path, encoding="utf-8") as f:
            parts = re.split(r"(?ms)^(```\w*\n\$ .*?^```\n|<!-- run: .*? -->\n)", f.read())
        for i, part in enumerate(parts):
            if part.startswith("<!-- run: "):
                self.shell.run(part[len("<!-- run: "):-len(" -->\n")])
            elif part.startswith("```") and "\n$ " in part:
                first, *lines, last = part.splitlines()
                parts[i] = "\n".join([first, *self.block(lines), last, ""])
        if rewrite:
            with open(self.path, "w", encoding="utf-8") as f:
                f.write("".join(parts))
        assert not self.wrong, f"{os.path.relpath(self.path, TOP)}: " + "\n\n".join(self.wrong)


def check(name, before="", is_exact=False, rewrite=False):
    shell = Shell()
    try:
        shell.run(before)
        Page(name, shell, is_exact).run(rewrite)
    finally:
        shell.close()
