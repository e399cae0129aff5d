"""The Markdown tables of the scripts that report.py runs.

Each of these scripts has a function run(argv), which returns its tables by the name of their block in the pages."""
import re
import sys

MISSED = "**missed**"


def table(*rows):
    lines = [rows[0], ["---"] * len(rows[0]), *rows[1:]]
    return "\n".join("| " + " | ".join(line) + " |" for line in lines)


def number(value):
    """Three significant digits."""
    return f"{float('%.3g' % value):,.0f}"


def verdict(target, is_met):
    return f"{target}: {'met' if is_met else MISSED}"


class Table:
    """Prints each row to standard error when it is added, so that a later failure does not lose it."""

    def __init__(self, *head):
        self.head, self.rows = head or ("Measurement", "Result", "Target"), []

    def add(self, *cells):
        self.rows.append([*cells, *[""] * (len(self.head) - len(cells))])
        print("  |  ".join(cells), file=sys.stderr, flush=True)

    def __str__(self):
        return table(self.head, *self.rows) if self.rows else ""


def show(blocks):
    """Prints the tables. Returns the exit status: 1 if a target was missed."""
    text = "\n\n".join(filter(None, map(str, blocks.values())))
    print(f"\n{text}", flush=True)
    return int(MISSED in text)


def put(path, name, block):
    """Replaces the text between the lines <!-- NAME --> and <!-- /NAME -->."""
    text, n = re.subn(f"(<!-- {name} -->\n).*?(<!-- /{name} -->)", lambda m: f"{m[1]}{block}\n{m[2]}",
                      path.read_text(encoding="utf-8"), flags=re.S)
    assert n == 1, f"{path} has no block {name}"
    path.write_text(text, encoding="utf-8")
