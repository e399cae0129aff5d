#!/usr/bin/env python3
"""Generates a man page or the tool's reference from the help of a program, so that they cannot differ.

usage: manual.py VERSION SECTION NAME SUMMARY PROGRAM [--help-all | --print-docs | --subcommands]
       manual.py --reference PROGRAM

The man page is made from PROGRAM --help, or --help-all if that is given. With --subcommands it has a part for each
subcommand that the help lists, from PROGRAM SUBCOMMAND --help; with --print-docs it is made from that output, which is
Markdown. --reference prints docs/reference/cli.md."""
import re
import subprocess
import sys
from collections import Counter
from collections.abc import Iterator

SEE_ALSO = [("holdfast", 1), ("holdfastd", 8), ("holdfast.conf", 5), ("holdfast-jepsen", 1), ("redis-cli", 1)]
SHARED_BY = 3  # the reference lists an option once if this many subcommands explain it alike
REFERENCE_HEAD = """# Options of the `holdfast` tool

This page is generated from `holdfast SUBCOMMAND --help`, which also describes each subcommand. Defaults are in
parentheses. [The `holdfast` tool](../operate/cli.md) explains the behavior that all have in common. A subcommand also
accepts the [shared options](#shared-options) that name it."""

Item = tuple[str, ...]  # a term, and the lines of its explanation


def ask(program, *args):
    done = subprocess.run([program, *args], capture_output=True, text=True, stdin=subprocess.DEVNULL, timeout=60)
    if done.returncode != 0 or not done.stdout:
        sys.exit(f"manual.py: {program} {' '.join(args)} ended with status {done.returncode}: {done.stderr}")
    return done.stdout


def escape(text):
    """Text that groff prints as it is."""
    text = text.replace("\\", r"\e").replace("-", r"\-").replace("`", r"\(ga").replace("^", r"\(ha")
    text = text.replace("~", r"\(ti").replace("'", r"\(aq").replace("—", r"\(em")
    return r"\&" + text if text.startswith(".") else text


def bold(text):
    return r"\fB" + escape(text) + r"\fR"


def indent(line):
    return len(line) - len(line.lstrip())


def text_column(lines):
    """The column at which the explanations of a list begin: the most common end of a gap."""
    gaps = [m.end() for line in lines if (m := re.match(r" *\S+(?: \S+)* {2,}(?=\S)", line))]
    gaps += [indent(line) for line in lines if indent(line) > 8]
    return Counter(gaps).most_common(1)[0][0] if gaps else None


def items(lines):
    """[indent, term, words of the explanation] of each item in a list of options or words."""
    column, found = text_column(lines), []
    for line in lines:
        if found and indent(line) >= column:
            found[-1][2].append(line.strip())
        elif line[column - 1:column] == " " and line[column:column + 1].strip() and line[column - 2] != ",":
            found.append([indent(line), line[:column].strip(), [line[column:].strip()]])
        else:
            term, _, text = re.sub(r" {2,}", "\0", line.strip(), count=1).partition("\0")
            found.append([indent(line), term, [text] if text else []])
    return found


def lists(lines):
    """An indented block: a list, or examples when nothing in it has an explanation."""
    if text_column(lines) is None:
        return [".PP", ".RS 4", ".EX", *(escape(line.strip()) for line in lines), ".EE", ".RE"]
    out, is_nested = [], False
    for at, term, text in items(lines):
        # Long options are indented past the short ones; other indented words belong to the option above.
        wants_nested = at > 4 and not term.startswith("-") and bool(out)
        if wants_nested != is_nested:
            out.append(".RS" if wants_nested else ".RE")
            is_nested = wants_nested
        out += [".TP", bold(term), escape(" ".join(text)) or r"\&"]
    return out + [".RE"] * is_nested


def parts(text: str) -> Iterator[tuple[list[str], bool, bool]]:
    """(lines, whether they are a list, whether a list follows directly) for each paragraph and list of a help."""
    for block in re.split(r"\n{2,}", text.strip("\n")):
        lines = block.split("\n")
        while lines:
            is_list = lines[0].startswith("  ")
            n = next((i for i, line in enumerate(lines) if line.startswith("  ") != is_list), len(lines))
            part, lines = lines[:n], lines[n:]
            yield part, is_list, bool(lines) and not is_list


def paragraphs(text, heading=".PP"):
    """The text of a help: paragraphs, lists, and titles right above a list."""
    out = []
    for part, is_list, is_title in parts(text):
        if is_list:
            out += lists(part)
        elif heading != ".PP" and is_title and len(part) == 1 and not part[0].endswith((":", ".")):
            out.append(f'{heading} "{escape(part[0])}"')
        else:
            out += [".PP", escape(" ".join(part))]
    return out


def usage(text):
    """(the ways to call the program, as its help shows them after "usage:"; the rest of the text)"""
    first, _, rest = text.partition("\n\n")
    ways = [re.split(" {2,}", line.removeprefix("usage:").strip(), maxsplit=1) for line in first.split("\n")]
    lines = [part for way in ways for part in (escape(way[0]), ".br")][:-1]
    explained = [part for way in ways if len(way) > 1 for part in (".TP", bold(way[0]), escape(way[1]))]
    return lines + explained, rest


def subcommands(program, text):
    """The subcommands that `holdfast --help` lists, each with its own help, followed by the common options."""
    listed, rest = re.split(r"\n\n(?=Options)", text, maxsplit=1)
    common = set(rest.split("\n")) - {""}
    out = []
    for title, *group in (block.split("\n") for block in listed.split("\n\n")):
        out.append(f'.SH "COMMANDS: {title.upper()}"')
        for _, name, summary in items(group):
            lines, own = usage(ask(program, name, "--help"))
            own = "\n".join(line for line in own.split("\n") if line not in common)
            out += [f".SS {escape(name)}", f"{escape(' '.join(summary))}", ".PP", *lines, *paragraphs(own)]
    return [*out, ".SH OPTIONS", *paragraphs(rest)]


def inline(text):
    """Markdown within a line."""
    text = re.sub(r"\[([^\]]+)\]\([^)]*\)", r"\1", text)
    parts = re.split(r"(`[^`]+`|\*[^*\s][^*]*\*)", text)
    return "".join(bold(p[1:-1]) if p[:1] == "`" and p[1:] else rf"\fI{escape(p[1:-1])}\fR" if p[:1] == "*" and p[2:]
                   else escape(p) for p in parts)


def settings(text):
    """The page of all settings: headings, paragraphs, lists, examples, and tables with a row for each setting."""
    out, is_code, is_open = [], False, False
    for line in text.split("\n")[1:]:
        if line.startswith("```"):
            is_code = not is_code
            out += [".PP", ".RS 4", ".EX"] if is_code else [".EE", ".RE"]
        elif is_code:
            out.append(escape(line))
        elif line.startswith("#"):
            out.append(f'.SH "{escape(line.lstrip("# ").upper())}"')
            is_open = False
        elif line.startswith("| `"):
            name, default, limits, live, what = [cell.strip() for cell in re.split(r"(?<!\\)\|", line)[1:-1]]
            notes = [f"default {default}" if default else "", limits, f"live: {live}" if live else ""]
            notes = "; ".join(inline(note.replace(r"\|", "|")) for note in notes if note)
            out += [".TP", bold(name.strip("`")), inline(what.replace(r"\|", "|")) + (f" ({notes})" if notes else "")]
        elif line.startswith("- "):
            out += [r".IP \(bu 2", inline(line[2:])]
            is_open = True
        elif line.strip() and not line.startswith("|"):
            out += [] if is_open else [".PP"]
            out.append(inline(line.strip()))
            is_open = True
        else:
            is_open = False
    return out


def helps(program: str, *words: str) -> Iterator[tuple[str, str]]:
    """(name, help) of the command and of each subcommand that its help refers to, at any depth."""
    text = ask(program, *words, "--help")
    yield " ".join(words), text
    ways = text.partition("\n\n")[0]
    names = re.findall(r"(\w+) \[options\] .*it has its own --help", ways)
    if "SUBCOMMAND" in ways:
        names = [item[0] for _, found in titled_lists(text) for item in found if item[0].isalpha()]
    for name in names:
        yield from helps(program, *words, name)


def titled_lists(text: str) -> Iterator[tuple[list[str], list[Item]]]:
    """The lists of a help except its examples, each with the text directly above it."""
    title: list[str] = []
    for lines, is_list, is_title in parts(text.partition("\n\n")[2]):
        if is_list and text_column(lines) is None and title != ["Examples:"]:
            yield title, [(line.strip(),) for line in lines]
        elif is_list and title != ["Examples:"]:
            yield title, [(term, *explanation) for _, term, explanation in items(lines)]
        title = lines if is_title else []


def aligned(found: list[Item]) -> list[str]:
    """A term that is too long for its column gets its own line."""
    width = max((len(term) for term, *text in found if text and len(term) <= 24), default=0)
    out = []
    for term, *text in found:
        if len(term) > width or not text:
            out.append(term)
            term = ""
        out += [f"{'' if i else term:{width}}  {line}" for i, line in enumerate(text)]
    return out


def fenced(*blocks: list[str]) -> str:
    return "```\n" + "\n\n".join("\n".join(block) for block in blocks) + "\n```"


def referring(item: Item, name: str, first: str) -> Item:
    """An explanation of several lines is printed only for the first subcommand that has it."""
    return (item[0], f"as for holdfast {first}") if name != first and len(item) > 2 else item


def reference(program: str) -> str:
    """The usage and the lists of every subcommand. The descriptions are left to the help and the manual."""
    (_, top), *commands = helps(program)
    common = list(titled_lists(top))[-1][1]
    users: dict[Item, list[str]] = {}
    for name, text in commands:
        for item in (item for _, found in titled_lists(text) for item in found if item not in common):
            users.setdefault(item, []).append(name)
    shared: dict[tuple[str, ...], list[Item]] = {}
    for item, names in users.items():
        if len(names) >= SHARED_BY:
            shared.setdefault(tuple(names), []).append(item)

    exit_status = top.split("\n\n")[-1].strip()
    page = [REFERENCE_HEAD, exit_status, "## Shared options", "For the subcommands that connect to a node:",
            fenced(aligned(common))]
    for group in sorted(shared, key=len, reverse=True):
        page += [f"For {', '.join(f'`{name}`' for name in group)}:", fenced(aligned(shared[group]))]
    for name, text in commands:
        ways = text.partition("\n\n")[0].split("\n")
        blocks = [[re.split(" {2,}", way.removeprefix("usage:").strip())[0] for way in ways]]
        for title, found in titled_lists(text):
            if own := [item for item in found if item not in common and len(users[item]) < SHARED_BY]:
                blocks.append([*title, *aligned([referring(item, name, users[item][0]) for item in own])])
        page += [f"## {name}", fenced(*blocks)]
    return "\n\n".join(page)


def main():
    if sys.argv[1] == "--reference":
        print(reference(sys.argv[2]))
        return
    version, section, name, summary, program, *kind = sys.argv[1:]
    page = [f'.TH "{name.upper()}" {section} "" "Holdfast {version}" "Holdfast"', ".SH NAME",
            f"{escape(name)} \\- {escape(summary)}"]
    if kind == ["--print-docs"]:
        page += [".SH DESCRIPTION", *settings(ask(program, *kind))]
    else:
        lines, rest = usage(ask(program, "--help-all" if kind == ["--help-all"] else "--help"))
        page += [".SH SYNOPSIS", *lines]
        page += subcommands(program, rest) if "--subcommands" in kind else [".SH DESCRIPTION", *paragraphs(rest, ".SS")]
    others = [f".BR {escape(other)} ({number})" for other, number in SEE_ALSO if other != name]
    page += [".SH SEE ALSO", *(line + " ," for line in others[:-1]), others[-1]]
    # A heading starts a paragraph implicitly.
    pairs = zip(["", *page], page)
    print("\n".join(line for before, line in pairs if line != ".PP" or before[:3] not in (".SH", ".SS")))


main()
