#!/usr/bin/env python3
"""Makes a copy of the source that holds every seeded defect of the catalogue at once, each behind a switch.

    tests/defects/weave.py TREE              the working copy's files (those git knows), woven, in the folder TREE
    tests/defects/weave.py TREE --commit C   those of a commit
    tests/defects/weave.py TREE --build DIR  also configures DIR (with crash points) and builds it
    tests/defects/weave.py --check           only checks that all edits fit and compile, and that none is missing

A build of that tree (meson option seeded_defects, which no other tree accepts) is one set of programs. The environment
variable HOLDFAST_DEFECT=ID switches one defect on in a program of it; without it they do what the shipped ones do. A
scripted case is shown to notice its defect like this:

    tests/defects/weave.py /tmp/woven --build /tmp/woven-build
    HOLDFAST_DEFECT=ack-before-commit /tmp/woven-build/tests/sim/sim --seed 1

TREE may exist from an earlier call: only files that differ are written, so that a build of it stays quick.
"""
import argparse
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parents[1]
sys.path.insert(0, str(HERE))
from catalogue import DEFECTS  # noqa: E402
from defects import Defect, Edit, as_c, names_in, number  # noqa: E402

HEADER = """/* defect.h: switches of seeded defects (made by tests/defects/weave.py; never part of a release). */
#ifndef HF_BASE_DEFECT_H
#define HF_BASE_DEFECT_H


extern unsigned hf_defect_on; /* the number of HOLDFAST_DEFECT, from before main on; 0 = none */

static inline bool hf_defect(unsigned number)
{
    return __builtin_expect(hf_defect_on == number, 0);
}

/* For what differs from node to node: true for every other object, in the order in which they are first asked about. */
bool hf_defect_is_odd(const void *object);

#endif
"""

SOURCE = """/* defect.c: reads HOLDFAST_DEFECT (made by tests/defects/weave.py; never part of a release). */
#include "base/defect.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

unsigned hf_defect_on;

bool hf_defect_is_odd(const void *object)
{{
    static const void *seen[4096];
    static unsigned n;
    unsigned i = 0;

    while (i < n && seen[i] != object)
        i++;
    if (i == n && n < sizeof seen / sizeof seen[0])
        seen[n++] = object;
    return (i + (unsigned)getpid()) % 2 == 1; /* nodes may be processes */
}}

static const struct {{
    const char *name;
    unsigned number;
}} defects[] = {{{{"none", 0}}, {rows}}};

__attribute__((constructor)) static void read_defect(void)
{{
    const char *name = getenv("HOLDFAST_DEFECT");

    if (!name || !*name)
        return;
    for (unsigned i = 0; i < sizeof defects / sizeof defects[0]; i++)
        if (strcmp(name, defects[i].name) == 0) {{
            hf_defect_on = defects[i].number;
            return;
        }}
    fprintf(stderr, "HOLDFAST_DEFECT=%s: no such seeded defect\\n", name);
    exit(64);
}}
"""

# What makes a woven tree what it is; not defects.
OWN_EDITS = [
    ("src/common/base/meson.build", "base_plain_files = files(", "base_plain_files = files('defect.c', "),
    ("src/server/server/main.c", "    code = hf_server_prepare(s);\n",
     '    HF_LOG_WARN("main", "this program holds seeded defects: it is for tests alone", "on=%s",\n'
     '                getenv("HOLDFAST_DEFECT") ? getenv("HOLDFAST_DEFECT") : "none");\n'
     '    code = hf_server_prepare(s);\n'),
]


class Misfit(Exception):
    pass


def sources(commit):
    """Path -> bytes of all files."""
    git = ["git", "-C", str(ROOT)]
    if commit:
        names = subprocess.run(git + ["ls-tree", "-r", "-z", "--name-only", commit], stdout=subprocess.PIPE, check=True)
        names = [n for n in names.stdout.decode().split("\0") if n]
        batch = subprocess.run(git + ["cat-file", "--batch"], stdout=subprocess.PIPE, check=True,
                               input="".join(f"{commit}:{n}\n" for n in names).encode()).stdout
        out, at = {}, 0
        for n in names:
            end = batch.index(b"\n", at)
            size = int(batch[at:end].split()[2])
            out[n] = batch[end + 1:end + 1 + size]
            at = end + 1 + size + 1
        return out
    try:
        names = subprocess.run(git + ["ls-files", "-coz", "--exclude-standard"], stdout=subprocess.PIPE, check=True)
        return {n: (ROOT / n).read_bytes() for n in names.stdout.decode().split("\0") if n and (ROOT / n).is_file()}
    except (OSError, subprocess.CalledProcessError):  # an unpacked release has no git
        return {str(p.relative_to(ROOT)): p.read_bytes() for p in ROOT.rglob("*")
                if p.is_file() and p.relative_to(ROOT).parts[0] in
                ("src", "tests", "include", "docs", "deploy", "meson.build", "meson_options.txt")}


def weave(files, defects=DEFECTS):
    """The files with all edits; raises Misfit with every one that does not fit."""
    wrong, edits = [], {}
    for d in defects:
        for e in d.edits:
            edits.setdefault(e.file, []).append((d.id, e.old, as_c(e.new)))
    woven = dict(files)
    for path, some in edits.items():
        if path not in files:
            wrong.append(f"{some[0][0]}: there is no {path}")
            continue
        text, places = files[path].decode(), []
        for name, old, new in some:
            n = text.count(old)
            if n != 1:
                wrong.append(f"{name}: {path} holds this text {n} times, not once:\n{old}")
                continue
            at = text.index(old)
            places.append((at, at + len(old), name, new))
        places.sort()
        for a, b in zip(places, places[1:]):
            if b[0] < a[1]:
                wrong.append(f"{a[2]} and {b[2]} overlap in {path}: make one edit of them")
        for at, end, name, new in reversed(places):
            text = text[:at] + new + text[end:]
        if '#include "base/defect.h"' not in text:
            text = re.sub(r"^#include ", '#include "base/defect.h"\n#include ', text, count=1, flags=re.M)
        woven[path] = text.encode()
    for path, old, new in OWN_EDITS:
        text = woven[path].decode()
        if text.count(old) != 1:
            wrong.append(f"weave.py: {path} holds this text {text.count(old)} times, not once:\n{old}")
        woven[path] = text.replace(old, new).encode()
    for path in woven:
        if path.endswith("meson.build"):
            woven[path] = woven[path].replace(b"install: true", b"install: false")
    if wrong:
        raise Misfit("\n".join(wrong))
    woven["src/common/base/defect.h"] = HEADER.encode()
    rows = ", ".join(f'{{"{d.id}", {number(d.id)}u}}' for d in defects)
    woven["src/common/base/defect.c"] = SOURCE.format(rows=rows).encode()
    return woven


def faults_of_catalogue():
    """What is wrong with the entries themselves."""
    ids = [d.id for d in DEFECTS]
    for i in sorted(set(ids)):
        if ids.count(i) > 1:
            yield f"{i}: is there {ids.count(i)} times"
        if not re.fullmatch(r"[a-z0-9]+(-[a-z0-9]+)*", i):
            yield f"{i}: an id is small letters, digits and single dashes"
    if len({number(i) for i in ids}) != len(set(ids)):
        yield "two ids have the same number; rename the newer one"
    served = {n for d in DEFECTS for e in d.edits for n in names_in(e.new)}
    for i in sorted(served ^ set(ids)):
        yield f"{i}: " + ("no edit switches it" if i in ids else "an edit asks for it, but the catalogue has none")
    for d in DEFECTS:
        for r in d.rules:
            if not re.fullmatch(r"[RI][1-9][0-9]*", r):
                yield f"{d.id}: {r} is no rule"
    if len(DEFECTS) < 30:
        yield f"only {len(DEFECTS)} defects"


def rules_without_defects(files):
    """Every rule needs a defect, and each of the first twenty needs one that a simulated cluster detects."""
    for rule in re.findall(r"\*\*(R\d+)\*\*", files["docs/internals/rules.md"].decode()):
        defects = [d for d in DEFECTS if rule in d.rules]
        if not defects:
            yield f"{rule}: no defect breaks it"
        elif int(rule[1:]) <= 20 and not any("schedules " in d.case for d in defects):
            yield f"{rule}: no defect names a case of tests/schedules"


def missing_cases(files):
    """Scripted cases that are named and not there."""
    text = "\n".join(body.decode(errors="replace") for path, body in files.items()
                     if path.startswith("tests/") and not path.startswith("tests/defects/")
                     and path.endswith((".c", ".py", ".js")))
    known = set(re.findall(r"\w+", text))
    for d in DEFECTS:
        for case in d.case.split(","):
            words = case.split()
            if words and (len(words) != 2 or words[1] not in known and
                          not re.search(rf"\b{re.escape(words[1])}\b", text)):
                yield f"{d.id}: there is no case {case.strip()}"


def faults_of_weaving(files):
    """Texts that are not there once, and edits of one place, must not go unseen."""
    apply = "src/machine/apply/apply.c"
    for what, edits in [("holds this text 0 times", [(apply, "no such text", "")]),
                        ("not once", [(apply, "static", "")]),
                        ("there is no src/gone.c", [("src/gone.c", "x", "")]),
                        ("overlap", [(apply, "hf_apply_result_free(struct", "a"), (apply, "result_free(", "b")])]:
        try:
            weave(files, [Defect("bad", "", "", [Edit(*e) for e in edits], "", None)])
            yield f"weaving is content with what {what}"
        except Misfit as wrong:
            if what not in str(wrong):
                yield f"weaving says of what {what}: {wrong}"


def compile_errors(files, woven):
    """An edit can fit and yet use a name or a signature that has changed."""
    with tempfile.TemporaryDirectory() as folder:
        tree = pathlib.Path(folder, "tree")
        write(tree, woven)
        lua = subprocess.run(["pkg-config", "--cflags", "lua5.1"], capture_output=True, text=True).stdout.split()
        changed = [path for path, body in woven.items() if path.endswith(".c") and body != files.get(path)]
        run = subprocess.run(["cc", "-fsyntax-only", "-std=c23", "-Werror=implicit-function-declaration", *lua,
                              "-D_GNU_SOURCE", '-DHF_VERSION=""', "-Iinclude", "-Itests", "-Itests/lint/include",
                              *(f"-I{layer}" for layer in (tree / "src").iterdir()), *changed],
                             cwd=tree, capture_output=True, text=True)
    if run.returncode:
        yield run.stderr


def write(tree, woven):
    tree.mkdir(parents=True, exist_ok=True)
    mark = tree / ".woven"
    if any(tree.iterdir()) and not mark.exists():
        sys.exit(f"{tree} is not empty, and not made by this program")
    mark.touch()
    for path in tree.rglob("*"):
        if path.is_file() and path != mark and str(path.relative_to(tree)) not in woven:
            path.unlink()
    for path, body in woven.items():
        at = tree / path
        if at.is_file() and at.read_bytes() == body:
            continue
        at.parent.mkdir(parents=True, exist_ok=True)
        at.write_bytes(body)
        if (ROOT / path).is_file():
            shutil.copymode(ROOT / path, at)


def build(tree, folder, targets):
    """targets() is called once the folder is configured."""
    env = {**os.environ, "CCACHE_NOHASHDIR": "1", "CCACHE_DEPEND": "1"}
    ninja = ["nice", "ninja", "-C", folder, "-j2", "--quiet"]
    if not (folder / "build.ninja").exists():
        linker = ["-Dc_link_args=-fuse-ld=gold"] if shutil.which("ld.gold") else []
        subprocess.run(["meson", "setup", folder, tree, "-Doptimization=1", "-Ddebug=false", "-Dcrash_points=true",
                        "-Dseeded_defects=true", *linker], check=True, env=env, stdout=subprocess.DEVNULL)
    subprocess.run([*ninja, "build.ninja"], check=True, env=env, stdout=subprocess.DEVNULL)
    subprocess.run([*ninja, *targets()], check=True, env=env)


def main():
    ap = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    ap.add_argument("tree", nargs="?", type=pathlib.Path)
    ap.add_argument("--commit", metavar="C")
    ap.add_argument("--build", metavar="DIR", type=pathlib.Path)
    ap.add_argument("--target", action="append", default=[], help="what to build; everything if not said")
    ap.add_argument("--check", action="store_true")
    args = ap.parse_args()
    files = sources(args.commit)
    try:
        woven = weave(files)
    except Misfit as wrong:
        sys.exit(str(wrong))
    if args.check:
        wrong = [*faults_of_weaving(files), *faults_of_catalogue(), *rules_without_defects(files),
                 *missing_cases(files), *compile_errors(files, woven)]
        if wrong:
            sys.exit("\n".join(wrong))
        print(f"{len(DEFECTS)} defects fit the source")
        return
    if not args.tree:
        ap.error("where to?")
    write(args.tree, woven)
    if args.build:
        build(args.tree, args.build, lambda: args.target)


if __name__ == "__main__":
    main()
