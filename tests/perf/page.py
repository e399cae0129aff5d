"""The Markdown tables of the scripts that report.py runs.

Each of these scripts has a function run(argv), which returns its tables by the name of their block in the pages."""
import re
import sys

MISSED = "**missed**"
# The manual has no targets and no calculated rates, and gives the rate of each load once.
SCRIPT_COLUMNS = r"Target|Rates|Measured rate|Requests/s|\d+ cores"
# The README's table, to which several scripts contribute rows.
FIGURES_HEAD = ["", "Holdfast, 3 nodes", "Redis, 1 node", "etcd, 3 nodes", "PostgreSQL, 2 nodes"]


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


def for_manual(block, omitted_rows=None):
    """The table without the columns that only the scripts print, and without the rows that match the pattern."""
    head, _, *rows = [[cell.strip() for cell in line.split("|")[1:-1]] for line in str(block).splitlines()]
    kept = [i for i, title in enumerate(head) if not re.fullmatch(SCRIPT_COLUMNS, title)]
    rows = [row for row in rows if not omitted_rows or not re.search(omitted_rows, "|".join(row))]
    return table(*([row[i] for i in kept] for row in (head, *rows)))


def put(path, name, block):
    """Replaces the text between the lines <!-- NAME --> and <!-- /NAME -->."""
    text, n = re.subn(f"(<!-- {name} -->\n).*?(<!-- /{name} -->)", lambda m: f"{m[1]}{block}\n{m[2]}",
                      path.read_text(encoding="utf-8"), flags=re.S)
    assert n == 1, f"{path} has no block {name}"
    path.write_text(text, encoding="utf-8")


def put_rows(path, block):
    """Replaces the rows of a page that have the same first cells as those of this table."""
    text = path.read_text(encoding="utf-8")
    for row in block.splitlines()[2:]:
        text, n = re.subn(f"(?m)^{re.escape(row[:row.index('|', 1) + 1])}.*", lambda _: row, text)
        assert n == 1, f"{path} has no place for {row}"
    path.write_text(text, encoding="utf-8")
