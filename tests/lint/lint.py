#!/usr/bin/env python3
"""Checks of the source text itself; each is one test of the suite `lint`.

    tests/lint/lint.py [--build DIR] CHECK ...     run checks (all: every one of them)
    tests/lint/lint.py --build DIR --rewrite       write the generated files anew from the programs in DIR

A check yields findings as "path:line: what". The tables at the top are the rules; an exception carries its reason.
Exit status: 0 nothing found, 1 something found, 77 (skipped) the tool of the check is not installed.
"""
import argparse
import ast
import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from analysis import analyze

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "runner"))
from changes import changed_paths  # noqa: E402

# The layers of src and their folders, lowest first. A folder may include itself, base, value, map, and the folders in
# its row, which must be listed before it. In the other direction there are only callbacks.
LAYERS = {
    "common": {
        "base": "",
        "audit": "",
        "entry": "",
        "value": "",
        "map": "",
        "resp": "",
        "uv": "",
        "tls": "",
        "trace": "entry",
        "batch": "",
        "object": "",
        "cipher": "",
        "pipeline": "",
        "defaults": "",
        "archive": "cipher entry object",
    },
    "raft": {
        "journal": "entry",
        "peer": "tls",
        "datadir": "journal entry",
        "consensus": "datadir journal peer entry trace",
        "members": "audit consensus datadir peer entry",
    },
    "storage": {
        "disk": "",
        "store": "disk entry",
        "records": "cipher disk object store",
        "dialect": "pipeline",
        "inspect": "batch dialect disk pipeline records store",
        "engine": "dialect pipeline store",
    },
    "machine": {
        "rdb": "",
        "command": "store entry audit",
        "acl": "command store entry",
        "types": "acl command store entry rdb",
        "stream": "types command store",
        "dump": "stream types command rdb store",
        "topic": "acl batch datadir defaults types command records store entry",
        "common": "acl command store entry topic",
        "coord": "common acl types command store entry",
        "group": "acl batch topic types command store entry",
        "transaction": "acl batch group topic command store entry",
        "script": "acl common types command store resp rdb entry pipeline",
        "sql": "acl types command coord pipeline store",
        "timer": "acl command sql store topic",
        "placement": "acl command common coord group sql store timer topic transaction entry",
        "tenant": "acl command common coord records sql store topic",
        "export": "acl command dump engine inspect rdb records script store stream timer topic",
        "apply": "command common placement records sql store topic entry trace",
    },
    "shard": {
        "snapshot": "peer inspect records store",
        "integrity": "acl apply consensus datadir entry peer snapshot inspect records store",
        "propose": "consensus command entry apply resp trace",
        "proxy": "command entry peer resp",
        "dispatch": "acl command common propose proxy consensus apply resp entry trace integrity pipeline script sql",
        "mesh": "acl apply command consensus dispatch entry members peer placement proxy resp",
        "route": "acl batch command common coord dispatch group mesh script sql tenant topic",
        "distributor": "apply command common dispatch mesh topic transaction",
        "operate": "mesh acl command common apply consensus members propose dispatch snapshot records store resp entry "
                   "integrity export inspect defaults distributor",
        "broker": "acl apply batch command consensus dispatch entry group propose records store topic "
                  "transaction route",
        "compactor": "batch broker command dispatch records topic",
        "tier": "apply broker command consensus dispatch entry object records topic",
        "archiver": "apply archive cipher command consensus dispatch distributor entry inspect integrity mesh object "
                    "propose records snapshot topic",
        "evictor": "acl apply command dispatch store",
        "quota": "acl apply broker command dispatch engine entry evictor propose sql store topic mesh route tenant",
        "tables": "script acl apply command consensus coord dialect entry dispatch engine pipeline propose sql store",
        "split": "apply command common consensus datadir dispatch integrity members mesh placement propose",
        "reaper": "apply command dispatch mesh tenant",
        "scheduler": "acl broker command sql timer topic",
        "replica": "split apply command consensus datadir dispatch integrity members operate propose proxy resp tenant "
                   "snapshot store broker compactor records tier archiver evictor quota tables distributor mesh "
                   "placement reaper route scheduler entry",
    },
    "front": {
        "local": "mesh common placement script coord dump group sql stream topic transaction types command store resp "
                 "acl tenant timer entry datadir",
        "client": "acl audit command common dispatch local pipeline sql store tls uv mesh",
        "load": "command dispatch sql acl",
        "notify": "acl command local dispatch mesh store entry",
        "redis": "acl audit client resp command local dispatch load mesh notify pipeline route sql tls",
        "kafka": "acl audit batch broker client command consensus coord dispatch group load local mesh route topic "
                 "transaction",
        "http": "audit command entry local tls uv",
        "ui": "client command http redis uv acl sql",
        "hrana": "acl client command http pipeline redis tls",
    },
    "server": {
        "config": "consensus datadir defaults entry",
        "supervisor": "config datadir uv",
        "server": "apply mesh audit cipher client command config consensus datadir distributor hrana http kafka "
                  "local members notify object records redis replica script store supervisor trace ui uv acl "
                  "load quota tenant tls entry",
    },
    "extension": {
        "reach": "",
        "extension": "dialect engine pipeline reach",
    },
    "tool": {
        "tool": "acl command config dialect entry local reach resp store tls uv",
        "replay": "tool common apply archive batch cipher command config datadir entry group inspect local object rdb "
                  "records acl coord pipeline placement script sql store tenant topic transaction types uv",
        "shell": "tool inspect pipeline",
        "data": "tool archive cipher command config datadir entry export local rdb replay resp inspect object records "
                "common dialect engine placement script store timer topic transaction shell uv",
        "follow": "tool command local rdb resp tls uv",
        "import": "follow tool data replay archive batch command config dump inspect local rdb records resp script "
                  "acl defaults dialect engine entry export group pipeline shell sql store timer topic uv",
        "tenants": "tool data import acl command export store",
        "database": "extension tool data import shell pipeline store",
        "rebalance": "tool config entry command local pipeline",
        "timers": "tool",
        "topics": "tool batch",
        "bench": "tool batch",
        "dev": "tool config data replay",
        "setup": "tool cipher config data datadir entry replay tls",
        "docgen": "command local",
    },
}
# Layers that do not include each other in either direction.
INDEPENDENT = [{"raft", "storage"}, {"server", "extension"}]
# Other folders may include <folder>/<folder>.h, and these headers:
PUBLIC = {
    "value": "claim read reply",
    "placement": "fork spares step",
    "entry": "attempt level marks senders",
    "proxy": "wire",
    "map": "breakage choice invariants ownership recovery slots space",
    "uv": "io uv_env",
    "tls": "confirm names pem probe",
    "batch": "empty gaps portable",

    "peer": "announce clones refusals shards",
    "consensus": "core voters zones",
    "members": "drain endpoints idle refusals",
    "datadir": "ancestors configuration convert damaged hold identity offline ownership repairs sidefiles",

    "disk": "connection file pace page rewrite_copy row runs tree_node vfs wal warm writer",
    "store": "bulk deletions hold items lease_keys long lost_triggers meter page_set page_sizes pages pause "
             "realm_grants realm_pages page_history realm_garbage steps "
             "realms redo rewrite runs sample scatter settings size subscribers usage users verify watch realm_changes",
    "records": "owner remote tiered",
    "dialect": "complaints computed dialect missing",
    "engine": "btree commands_table erasure format patch schema",
    "inspect": "blocks dump_db extract pages_db scrub sqlite_file show",

    "command": "args budget carrier client common_head doc events feed floors follow hidden limit local_ops "
               "metrics monitor configure confine debts feed_past nest operation ops pause placed point redis resource "
               "rows shortage slot status realm realm_limit secret stored_map tenant_events tenant_ops subscription "
               "emptying timer_ops usage variable",
    "archive": "point",
    "rdb": "file_write",
    "acl": "binding caller kafka losses passwords reach rights sender tenant_record tenants",
    "coord": "edit once users",
    "script": "cache",
    "export": "tenant",
    "tenant": "census",
    "types": "collection decimal geohash trig",
    "stream": "rows",
    "topic": "compact definition errors events fence foreign lookup lost ops place realm remains retag slots tier "
             "tier_ops visit",
    "group": "beat ops visit",
    "transaction": "ops shards",
    "sql": "audit once ops pages realm stats triggers",
    "common": "absent peek realms",
    "apply": "current halt limit outline point replay rewrite",

    "archiver": "metrics",
    "distributor": "holder",
    "broker": "agenda names stale",
    "dispatch": "chore delay demand describe foreign imports growth meter node operation outage realm space",
    "mesh": "follow outage realms view",
    "route": "collect realm",
    "integrity": "compare heal scrub",
    "replica": "space",

    "local": "client pubsub route",
    "client": "certificates drain lone rates",
    "pipeline": "call ddl probe_format schema_events summary",
    "redis": "net session",
    "http": "admin",
    "ui": "guard",
    "hrana": "scan",

    "reach": "variables",
    "extension": "link wire",
    "config": "conceal keep lines processes",
    "tool": "archive_status arguments cli client info input json local lost_triggers options secure shards "
            "sql_database stop table tenants times tools top exec",
    "follow": "apply compare cut source",
    "replay": "applier cut moment stopped",
    "shell": "csv_import load print session split",
    "data": "backup_file backup_set backup_tenant export_sqlite fence offline segments sharded state_file",
    "import": "copy tenant",
}
# In the next tables, a name that ends with a slash is a layer, and any other a folder.
PROGRAMS = "server/ extension/ tool/"
# Each library is known to these folders or layers only.
LIBRARIES = {
    "raft.h": "consensus",
    "uv.h": "uv",
    "lua.h": "script",
    "lauxlib.h": "script",
    "lualib.h": "script",
    "lua-cjson.h": "script",
    "lua-bitop.h": "script",
    "sqlite3.h": "storage/ extension",
    "sqlite3ext.h": "engine extension",
    "pcre2.h": "dialect",
    "xxhash.h": "base",
    "isa-l/crc.h": "base",
    "isa-l/crc64.h": "rdb",
    "zstd.h": "archive batch data tool",
    "zlib.h": "batch tool",
    "lz4frame.h": "batch",
    "snappy-c.h": "batch",
    "jansson.h": "data tool topics ui trace object server",
    "curl/curl.h": "trace object",
    "librdkafka/rdkafka.h": "import",
    "openssl/ssl.h": "tls tool setup bench extension",
    "hiredis/hiredis.h": "tool/",
    "histedit.h": "tool",
}
# Functions that are not called in src: name -> why.
BANNED = {
    "strcpy strcat sprintf vsprintf gets alloca": "has no bound",
    "strtok localtime gmtime strerror": "keeps a static buffer",
    "atoi atol atoll atof": "hides errors and overflow; see hf_parse_int64",
    "rand srand random srandom drand48": "randomness comes from the entry or from hf_env",
    "setlocale localeconv system popen": "must not happen in a server",
    "assert": "HF_ASSERT stays on in release",
}
# Functions that only these folders or layers call: the world reaches all other code through hf_env and hf_fs.
CONFINED = {
    "clock_gettime gettimeofday time getrandom uv_now uv_hrtime": f"base uv {PROGRAMS}",
    "sleep usleep nanosleep exec": "server extension",
    "malloc calloc realloc": "extension reach",  # hf_malloc, which other code calls, ends the process if it fails
    "fork": "server dev supervisor",  # the relay of holdfast dev add --delay
    "posix_spawn execlp": PROGRAMS,  # holdfast dev starts the nodes of a cluster on one machine
    "printf puts putchar": PROGRAMS,
    "open write pwrite fsync fdatasync rename unlink ftruncate connect accept": f"base uv {PROGRAMS}",
    "socket": f"base uv {PROGRAMS}",
}
ALLOWED_CALLS = {
    ("src/tool/tool/edit.c", "setlocale"): "the tool's line editor reads what a terminal sends",
    ("src/machine/coord/user.c", "getrandom"): "ACL GENPASS, which a node answers itself",
    ("src/common/base/mem.c", "malloc"): "this is hf_malloc",
    ("src/common/base/mem.c", "calloc"): "this is hf_calloc",
    ("src/common/base/mem.c", "realloc"): "this is hf_realloc",
    ("src/storage/engine/memory.c", "malloc"): "SQLite's allocator, which returns NULL when it fails",
    ("src/storage/engine/memory.c", "realloc"): "likewise",
    ("src/storage/engine/budget.c", "nanosleep"): "an SQL thread waits for memory that another one holds",
    ("src/common/tls/probe.c", "time"): "OpenSSL's BIO_wait takes its deadline in that form",
    ("src/storage/disk/file.c", "clock_gettime"): "measures commits for the statistics; no result depends on it",
    ("src/storage/disk/pace.c", "nanosleep"): "the writer's thread leaves the disk to others for a moment",
    ("src/machine/apply/long_read.c", "nanosleep"): "a reader leaves the store to others after work without a pause",
    ("src/storage/disk/vfs_system.c", "fsync"): "of a directory, when SQLite had no descriptor for it",
    ("src/common/object/http.c", "clock_gettime"): "signatures and deadlines of requests that block a worker thread",
    ("src/common/base/open.c", "nanosleep"): "waits for a descriptor, on threads that may wait only",
    ("src/front/local/server.c", "nanosleep"): "DEBUG SLEEP, which blocks on purpose; off by default",
}
# Levels up to the floor are only replayed, so only these folders and files may name them or compare with them.
OLD_LEVELS = {
    "machine/ storage/": "the state machine and the store",
    "common/entry/": "defines them",
    "raft/datadir/": "the stored identity, and the offline commands",
    "front/local/server.c": "MEMORY USAGE, which scripts call",
    "tool/data/ tool/replay/": "the offline tools",
}
# The gate, and the commands that lead a cluster to it. Other files use hf_level_is_served.
FLOOR_LEVEL = ("shard/operate/level.c shard/dispatch/start.c shard/dispatch/dispatch.c shard/mesh/reach.c "
               "tool/tool/upgrade.c tool/setup/next.c")
GENERATED_HEADERS = "tests/lint/include"  # substitutes for those of a build
INCLUDES = [*(f"-Isrc/{layer}" for layer in LAYERS), f"-I{GENERATED_HEADERS}"]
JS_FILES = (".js", ".cjs", ".mjs")
FILE_LINES_MAX = 1500
LINE_CHARS_MAX = 120
# By heading in the manual's index, which itself counts for the first part. What does not fit belongs in docs/details.
GUIDE_WORDS_MAX = {"Guide: start": 4500, "Guide: write an application": 8500, "Guide: run a cluster": 12000}
MANUAL_WORDS_MAX = 210000
PAGE_LINES_MAX = {"docs/operate/performance.md": 150}
CPPCHECK = "2.10"
CLANG = "22"  # clang-format and clang-tidy
# cppcheck findings that are wrong: id:file -> why.
CPPCHECK_WRONG = {
    "arrayIndexOutOfBoundsCond:*src/common/base/mem.c": "it takes the lower bound of a payer for an upper one",
    "nullPointer:*src/raft/peer/peer.c": "it does not see that HF_ASSERT ends the process",
    "uninitvar:*src/raft/consensus/receive.c": "an insertion sort: only places below `at` are read, which were written",
}
GENERATED = {
    "docs/reference/commands.md": ["src/tool/docgen/cmddoc"],
    "docs/reference/redis-commands.md": ["src/tool/docgen/cmddoc", "redis"],
    "docs/reference/configuration.md": ["holdfastd", "--print-docs"],
    "docs/reference/cli.md": ["deploy/install/manual.py", "--reference", "holdfast"],
    "deploy/holdfast.conf": ["holdfastd", "--print-config"],
}
# Pages that name functions of all kinds, by which a reader finds his way.
WALKS = {"ARCHITECTURE.md", "consensus.md"}
HELPER_MODULES = ("tests/cluster/replies.py", "tests/cluster/tool_runs.py")  # of all Python tests
SKIPPED_FOLDERS = {".git", "node_modules", "__pycache__", "holdfast-cluster", "holdfast-data", "corpus"}
# Files that this commit (release 0.2.0) has are exempt from the checks that came after it: flake8, mypy, ESLint and
# TypeScript, and clang-tidy and cppcheck in tests/.
EXEMPT_COMMIT = "6cce441"
CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache", "holdfast-lint")
TOP = Path(__file__).resolve().parents[2]

build = None


class Skip(Exception):
    pass


# ---- reading -------------------------------------------------------------------------------------------------


def files(root, folders, suffixes=None):
    """Files below the folders ("." = all), in order, without what was built or installed."""
    for folder in folders:
        for at, dirs, names in os.walk(root / folder):
            dirs[:] = sorted(d for d in dirs if d not in SKIPPED_FOLDERS and not re.fullmatch(r"build(-.*)?", d))
            for name in sorted(names):
                if suffixes is None or name.endswith(suffixes):
                    yield Path(at, name).relative_to(root)


def new_files(root, folders, suffixes):
    """The same without the files of EXEMPT_COMMIT, also if they were renamed since."""
    found = [str(path) for path in files(root, folders, suffixes)]
    if ".py" in suffixes:
        found += [str(path) for path in files(root, folders)
                  if not path.suffix and re.match(r"#!.*python", text_of(root, path))]
    if root != TOP:  # a tree of the self-test
        return found
    added = set()
    diff = ["diff", "-M", "-l0", "--name-only", "--diff-filter=A", EXEMPT_COMMIT]  # -l0: any number of renames
    for command in (diff, ["ls-files", "--others", *found]):
        run = shutil.which("git") and subprocess.run(["git", *command], cwd=root, capture_output=True, text=True)
        if not run or run.returncode:
            raise Skip(f"needs a clone that has the commit {EXEMPT_COMMIT}")
        added.update(run.stdout.splitlines())
    return [path for path in found if path in added]


def analyzed_files(root):
    """With HF_TEST_SHORT, only those that have changed since the last full run."""
    paths = [*map(str, files(root, ["src"], (".c",))), *new_files(root, ["tests"], (".c",))]
    return affected(paths, changed_paths() if root == TOP and os.environ.get("HF_TEST_SHORT") else None)


def affected(paths, changed):
    """A changed header selects the files of its folder. changed is None if it is not known."""
    if changed is None or ".clang-tidy" in changed:
        return paths
    folders = {os.path.dirname(path) for path in changed if path.endswith(".h")}
    return [path for path in paths if path in changed or os.path.dirname(path) in folders]


def c_flags():
    lua = subprocess.run(["pkg-config", "--cflags", "lua5.1"], capture_output=True, text=True).stdout
    lua = lua.replace("-I", "-isystem").split()  # findings in its headers are not reported
    flags = ["-std=c23", *INCLUDES, "-Iinclude", "-Itests", *lua, "-D_GNU_SOURCE", '-DHF_VERSION=""']
    return flags + ["-Itests/unit/propose", '-DHF_GOLDEN_DIR=""', '-DSAMPLES_DIR=""']  # as in meson.build


def cache_of(root, name):
    return (CACHE if root == TOP else root) / name


def findings_of(root, command, paths, **env):
    """What a linter prints when it fails on these files."""
    if not shutil.which(command[0]):
        raise Skip(f"{Path(command[0]).name} is not installed")
    if paths:
        run = subprocess.run([*command, *paths], cwd=root, capture_output=True, text=True, env={**os.environ, **env})
        if run.returncode:
            yield from [line for line in (run.stdout + run.stderr).split("\n") if line] or [f"{command[0]} failed"]


def text_of(root, path):
    try:
        return (root / path).read_text(encoding="utf-8")
    except UnicodeDecodeError:
        return ""  # an image, a corpus file


def code_of(text):
    """C without comments and without the insides of literals; line numbers stay."""

    def blank(m):
        s = m.group(0)
        return '""' if s[0] == '"' else "' '" if s[0] == "'" else re.sub(r"[^\n]", " ", s)

    pattern = r'/\*.*?\*/|//[^\n]*|"(?:\\.|[^"\\\n])*"|\'(?:\\.|[^\'\\\n])*\''
    return re.sub(pattern, blank, text, flags=re.S)


def line_at(text, offset):
    return text.count("\n", 0, offset) + 1


C_FILES = (".c", ".h")

# ---- checks --------------------------------------------------------------------------------------------------


def faults_of_layers(layers):
    """Rows of the table that point upwards, or across to an independent layer."""
    below = {}
    for layer, folders in layers.items():
        for folder, targets in folders.items():
            for target in targets.split():
                if target not in below:
                    yield f"tests/lint/lint.py:1: {folder} includes {target}, which is not listed before it"
                elif {layer, below[target]} in INDEPENDENT:
                    yield f"tests/lint/lint.py:1: {folder} includes {target}, but {layer} may not use {below[target]}"
            below[folder] = layer


def check_includes(root):
    """Includes point down the layers and at public headers, and each library is known to few folders."""
    yield from faults_of_layers(LAYERS)
    layer_of = {folder: layer for layer, folders in LAYERS.items() for folder in folders}
    for path in files(root, ["src"], C_FILES):
        text = text_of(root, path)
        layer, folder = path.parts[1], path.parent.name
        if len(path.parts) != 4 or layer_of.get(folder) != layer:
            yield f"{path}:1: the folder {path.parent} has no row in the table of layers"
            continue
        allowed = {folder, "base", "value", "map", *LAYERS[layer][folder].split()}
        for m in re.finditer(r'^[ \t]*#[ \t]*include[ \t]*([<"])([^>"]+)[>"]', text, flags=re.M):
            place, name = f"{path}:{line_at(text, m.start())}", m.group(2)
            target, _, header = name.removesuffix(".h").partition("/")
            is_ours = m.group(1) == '"' and (root / "src" / layer_of.get(target, "") / name).is_file()
            library = next((n for n in LIBRARIES if name == n or name.startswith(n.removesuffix(".h") + "/")), None)
            if library and not is_ours:
                if not {f"{layer}/", folder} & set(LIBRARIES[library].split()):
                    yield f"{place}: {name} is included in {LIBRARIES[library]} only"
            elif m.group(1) == '"':
                if not header or ".." in name:
                    yield f'{place}: write "folder/file.h" instead of "{name}"'
                elif target not in allowed:
                    yield f"{place}: {folder} may not include {target}"
                elif target not in (folder, "base", header) and header not in PUBLIC.get(target, "").split():
                    yield f"{place}: {name} is not a public header of {target}"
                elif not is_ours and not (root / GENERATED_HEADERS / name).is_file():
                    yield f"{place}: there is no {name}"


def check_calls(root):
    """No call of a function that is unsafe, or that passes the interfaces to the world by."""
    rules = [(n, why, ()) for names, why in BANNED.items() for n in names.split()]
    for names, where in CONFINED.items():
        rules += [(n, f"is called in {where} only", where.split()) for n in names.split()]
    pattern = re.compile(r"(?<![\w.>])(" + "|".join(n for n, _, _ in rules) + r")[ ]*\(")
    table = {n: (why, where) for n, why, where in rules}
    used = set()
    for path in files(root, ["src"], C_FILES):
        code = code_of(text_of(root, path))
        for m in pattern.finditer(code):
            name = m.group(1)
            why, where = table[name]
            if f"{path.parts[1]}/" in where or path.parent.name in where:
                continue
            if (str(path), name) in ALLOWED_CALLS:
                used.add((str(path), name))
                continue
            yield f"{path}:{line_at(code, m.start())}: {name}: {why}"
    for path, name in ALLOWED_CALLS.keys() - used:
        if (root / path).exists():
            yield f"{path}:1: the exception for {name} is not needed any more"


def check_levels(root):
    """No code outside the state machine, the store and the offline tools depends on a level up to the floor."""
    values = {n: int(v) for n, v in re.findall(r"(HF_LEVEL_\w+) = (\d+)", text_of(TOP, "src/common/entry/entry.h"))}
    floor = values["HF_LEVEL_FLOOR"]
    # The level of a command's row belongs to the state machine, because scripts store the error that it causes.
    name = re.compile(r"(?<!\.level = )\b(HF_LEVEL_\w+)")
    # Only the words that denote feature levels here: a level of 0 is unknown, and 1 is HF_LEVEL_FIRST.
    literal = re.compile(r"(?:\blevel|_level\([^()]*\)) *(?:[<>]=?|[=!]=) *(\d+)u?\b|"
                         r"#define +(?:\w+_)?LEVEL_OF_\w+ +(\d+)u?\b")
    for path in files(root, ["src"], C_FILES):
        short = "/".join(path.parts[1:])
        if short.startswith(tuple(" ".join(OLD_LEVELS).split())):
            continue
        code = code_of(text_of(root, path))
        for m in name.finditer(code):
            if values.get(m[1], floor + 1) <= floor and not (m[1] == "HF_LEVEL_FLOOR" and short in FLOOR_LEVEL.split()):
                yield f"{path}:{line_at(code, m.start())}: {m[1]} is only replayed; see entry/level.h"
        for m in literal.finditer(code):
            if 1 < int(m[1] or m[2]) <= floor:
                yield f"{path}:{line_at(code, m.start())}: level {m[1] or m[2]} is only replayed; see entry/level.h"


def check_text(root):
    """Nothing unfinished, no path of somebody's machine, no tabs, long lines or blanks at the end of a line."""
    unfinished = re.compile(r"\b(TODO|FIX" + r"ME|XXX)\b")
    machine = re.compile(r"(?<![\w.~}])/(home|root|work|Users|mnt)/\w")
    this = Path("tests/lint/lint.py")
    for path in files(root, ["."]):
        if path.name in ("package-lock.json", ".git", ".gitignore", "LICENSE"):  # .git is a file in a worktree
            continue
        for n, line in enumerate(text_of(root, path).split("\n"), 1):
            if path != this and unfinished.search(line):
                yield f"{path}:{n}: unfinished work belongs in the list of issues"
            if path != this and machine.search(line):
                yield f"{path}:{n}: a path of one machine"
            if path.suffix in (".c", ".h", ".py") and len(line) > LINE_CHARS_MAX:
                yield f"{path}:{n}: {len(line)} characters in a line"
            if path.suffix in (".c", ".h", ".py", ".build") and "\t" in line:
                yield f"{path}:{n}: a tab"
            if path.suffix in (".c", ".h", ".py", ".build", ".md") and line != line.rstrip():
                yield f"{path}:{n}: blanks at the end"


def check_shape(root):
    """A source file opens with its job, stays readable in one sitting, and hides no struct behind a typedef."""
    for path in files(root, ["src", "include", "tests"], C_FILES):
        text = text_of(root, path)
        if not text.startswith("/*"):
            yield f"{path}:1: opens without a comment that says its job"
        if text.count("\n") > FILE_LINES_MAX:
            yield f"{path}:1: {text.count(chr(10))} lines; split it by topic"
        if path.suffix == ".h":
            guard = "HF_" + "_".join(path.parts[2:]).replace(".", "_").upper()
            if path.parts[0] == "src" and f"#ifndef {guard}\n" not in text and "#pragma once" not in text:
                yield f"{path}:1: the include guard should be {guard}"
        code = code_of(text)
        for m in re.finditer(r"\btypedef\s+(struct|union|enum)\b", code):
            yield f"{path}:{line_at(code, m.start())}: a typedef hides a {m.group(1)}"


def check_generated(root):
    """What a program prints is what is committed."""
    if not build:
        raise Skip("needs --build")
    for path, command in GENERATED.items():
        want = generate(command)
        have = text_of(root, path) if (root / path).exists() else ""
        if have != want:
            pairs = enumerate(zip(have.split("\n") + [""], want.split("\n") + [""]), 1)
            n = next((n for n, (a, b) in pairs if a != b), 1)
            yield f"{path}:{n}: differs from what {' '.join(command)} prints; tests/lint/lint.py --build DIR --rewrite"


def generate(command):
    """Runs a program of the build, or a script of the source whose last argument is such a program."""
    if command[0].endswith(".py"):
        program = [sys.executable, str(TOP / command[0]), *command[1:-1], str(build / command[-1])]
    else:
        program = [str(build / command[0]), *command[1:]]
    return subprocess.run(program, check=True, capture_output=True, text=True, timeout=60).stdout


def anchors_of(text):
    """The anchors that GitHub derives from the headings of a page; a repeated one gets the suffix -1, -2 and so on."""
    titles = re.findall(r"(?m)^#+ (.*)", re.sub(r"(?ms)^ *```.*?^ *```", "", text))
    slugs = [re.sub(r"[^\w -]", "", title.lower()).replace(" ", "-") for title in titles]
    return {f"{slug}-{slugs[:i].count(slug)}" if slug in slugs[:i] else slug for i, slug in enumerate(slugs)}


def check_docs(root):
    """Links, their anchors, and the files and functions that the pages name exist."""
    sources = "\n".join(text_of(root, p) for p in files(root, ["src", "tests"], C_FILES))
    names = set(re.findall(r"\b\w+\b", sources))
    for path in files(root, ["."], (".md",)):
        text = text_of(root, path)
        for m in re.finditer(r"\]\((?!\w+://)([^)#\s]*)(?:#([^)]*))?\)", text):
            target = path.parent / m.group(1) if m.group(1) else path
            if not (root / target).exists():
                yield f"{path}:{line_at(text, m.start())}: the link {m.group(1)} leads nowhere"
            elif m.group(2) and target.suffix == ".md" and m.group(2) not in anchors_of(text_of(root, target)):
                yield f"{path}:{line_at(text, m.start())}: {target.name} has no heading #{m.group(2)}"
        for m in re.finditer(r"`(\.?/?(?:src|tests|deploy|docs|include)/[\w./-]+)`", text):
            if not (root / m.group(1)).exists():
                yield f"{path}:{line_at(text, m.start())}: there is no {m.group(1)}"
        pattern = r"`(\w+_\w+)(?:\(\))?`" if path.name in WALKS else r"`(hf_\w+)(?:\(\))?`"
        for m in re.finditer(pattern, text):
            if m.group(1) not in names:
                yield f"{path}:{line_at(text, m.start())}: there is no {m.group(1)} in the sources"
    for path in files(root, ["src", "tests"], C_FILES):
        text = text_of(root, path)
        for m in re.finditer(r"\b(docs/(?:[\w-]+/)*(?:\d{4}|[\w-]+\.md))\b", text):
            if not list(root.glob(m.group(1) + ("" if m.group(1).endswith(".md") else "-*.md"))):
                yield f"{path}:{line_at(text, m.start())}: there is no {m.group(1)}"


def check_length(root):
    """The guide, whose parts the index defines, and the whole manual stay within their budgets."""
    def words_of(paths):
        return sum(len(text_of(root, path).split()) for path in paths)

    index = Path("docs/README.md")
    text = text_of(root, index) if (root / index).exists() else ""
    for n, (title, budget) in enumerate(GUIDE_WORDS_MAX.items()):
        part = re.search(rf"(?ms)^## {title}\n(.*?)(?=^## |\Z)", text)
        if not part:
            yield f"{index}:1: there is no part '{title}'"
            continue
        pages = [index.parent / link for link in re.findall(r"(?m)^\| \[.*?\]\((\w.*?)\)", part[1])]
        if (words := words_of(pages + [index] * (n == 0))) > budget:
            yield f"{index}:{line_at(text, part.start())}: '{title}' has {words} words, and a budget of {budget}"
    if (words := words_of(files(root, ["docs"], (".md",)))) > MANUAL_WORDS_MAX:
        yield f"{index}:1: the manual has {words} words, and a budget of {MANUAL_WORDS_MAX}"
    for page, budget in PAGE_LINES_MAX.items():
        if (root / page).exists() and (lines := text_of(root, page).count("\n")) > budget:
            yield f"{page}:1: {lines} lines, and a budget of {budget}"


def check_site(root):
    """MkDocs builds the manual without a warning."""
    with tempfile.TemporaryDirectory() as folder:
        yield from findings_of(root, ["mkdocs", "build", "--quiet", "--strict", "--site-dir"], [folder])


def check_rules(root):
    """Every rule that a comment names is in docs/internals/rules.md once, and no comment is only a rule's number."""
    page, rule_number = "docs/internals/rules.md", r"\bR[1-9]\d*\b"
    text = text_of(root, page) if (root / page).exists() else ""
    rules = set()
    for m in re.finditer(r"\*\*(R\d+)\*\*", text):
        if m[1] in rules:
            yield f"{page}:{line_at(text, m.start())}: {m[1]} is defined twice"
        rules.add(m[1])
    for path in files(root, ["src", "include", "tests"], (".c", ".h", ".py")):
        for number, line in enumerate(text_of(root, path).split("\n"), 1):
            for rule in re.findall(rule_number, line):
                if rule not in rules:
                    yield f"{path}:{number}: {page} has no {rule}"
    comment_or_literal = r'(/\*.*?\*/|//[^\n]*)|"(?:\\.|[^"\\\n])*"|\'(?:\\.|[^\'\\\n])*\''
    fillers = {"also", "and", "as", "by", "cf", "for", "in", "or", "per", "rule", "rules", "see", "to"}
    for path in files(root, ["src", "include"], C_FILES):
        text = text_of(root, path)
        for m in re.finditer(comment_or_literal, text, re.S):
            rest, n_rules = re.subn(rule_number, "", m[1] or "")
            if n_rules and fillers.issuperset(re.findall(r"\w+", rest.lower())):
                yield f"{path}:{line_at(text, m.start())}: a comment is only a rule's number: give the reason"


def check_format(root):
    """clang-format decides the layout."""
    tool = next((t for t in (f"clang-format-{CLANG}", "clang-format") if shutil.which(t)), None)
    if not tool:
        raise Skip("clang-format is not installed")
    version = subprocess.run([tool, "--version"], capture_output=True, text=True).stdout.strip()
    if not re.search(rf"version {CLANG}\.", version):
        raise Skip(f"layout differs between versions: wants {CLANG}, found {version}")
    names = [str(p) for p in files(root, ["src", "tests", "include"], C_FILES)]
    run = subprocess.run([tool, "--dry-run", "-Werror", *names], cwd=root, capture_output=True, text=True)
    lines = [line for line in run.stderr.split("\n") if ": error:" in line]
    yield from lines
    if run.returncode and not lines:
        yield f".clang-format:1: {run.stderr.strip()}"


def check_cppcheck(root):
    """A second opinion on the C code."""
    if not shutil.which("cppcheck"):
        raise Skip("cppcheck is not installed")
    version = subprocess.run(["cppcheck", "--version"], capture_output=True, text=True).stdout.strip()
    if not version.endswith(f" {CPPCHECK}"):
        raise Skip(f"its opinions differ between versions: wants {CPPCHECK}, found {version}")
    options = ["--enable=warning,performance,portability", "--error-exitcode=1", "--quiet", "--std=c11"]
    options += [*INCLUDES, "-D_GNU_SOURCE", '-DHF_VERSION=""', "--template={file}:{line}: {message} [{id}]"]
    options += [f"--suppress={rule}" for rule in CPPCHECK_WRONG] + ["--suppress=missingIncludeSystem"]
    options += ["-I", "tests", "-DSTART_TEST(name)=void name(int _i)", "-DEND_TEST="]
    options += ["-D_Generic(...)=generic"]  # which it cannot parse
    # With more than one job, cppcheck examines each file alone, so that its result does not depend on the batch.
    yield from analyze(root, analyzed_files(root), lambda batch: ["cppcheck", "-j2", *options, *batch], c_flags(),
                       version, lambda run: re.findall(r"(?m)^\S+:\d+: .*", run.stderr), cache_of(root, "cppcheck"))


def check_tidy(root):
    """A third one: what .clang-tidy lists."""
    tool = next((t for t in (f"clang-tidy-{CLANG}", "clang-tidy") if shutil.which(t)), None)
    if not tool:
        raise Skip("clang-tidy is not installed")
    version = subprocess.run([tool, "--version"], capture_output=True, text=True).stdout
    if not re.search(rf"version {CLANG}\.", version):
        raise Skip(f"its opinions differ between versions: wants {CLANG}")
    flags = c_flags()

    def parse(run):
        return [line.removeprefix(f"{root}/") for line in re.findall(r"(?m)^.*:\d+: (?:error|warning): .*", run.stdout)]

    yield from analyze(root, analyzed_files(root), lambda batch: [tool, "--quiet", *batch, "--", *flags], flags,
                       (version, text_of(root, ".clang-tidy")), parse, cache_of(root, "tidy"))


def check_flake8(root):
    """New Python, tests included."""
    yield from findings_of(root, ["flake8", f"--max-line-length={LINE_CHARS_MAX}"], new_files(root, ["."], (".py",)))


def check_mypy(root):
    """New Python outside tests/ has type annotations, and they are right."""
    paths = [path for path in new_files(root, ["."], (".py",)) if not path.startswith("tests/")]
    with tempfile.TemporaryDirectory() as cache:
        command = ["mypy", "--strict", "--follow-imports=silent", f"--cache-dir={cache}",
                   "--no-site-packages", "--disable-error-code=import"]  # installed libraries must not matter
        for path in paths:  # one at a time, because modules of different folders may have the same name
            yield from findings_of(root, command, [path], MYPYPATH=str(Path(path).parent))


def check_eslint(root):
    """New JavaScript, tests included."""
    command = [str(TOP / "tests/lint/node_modules/.bin/eslint"), "--config", str(TOP / "tests/lint/eslint.config.js")]
    yield from findings_of(root, command, new_files(root, ["."], JS_FILES))


def check_tsc(root):
    """The types of new JavaScript outside tests/, as TypeScript infers them."""
    modules = TOP / "tests/lint/node_modules"
    paths = [path for path in new_files(root, ["."], JS_FILES) if not path.startswith("tests/")]
    command = [str(modules / ".bin/tsc"), "--noEmit", "--allowJs", "--checkJs", "--skipLibCheck", "--target", "esnext",
               "--strict", "false",  # it would demand annotations
               "--module", "preserve", "--typeRoots", str(modules / "@types"), "--types", "node"]
    for line in findings_of(root, command, paths):
        imported = re.match(r"(\S+\.[cm]?js)\(\d+,\d+\): ", line)
        if not line.startswith(" ") and (not imported or imported[1] in paths):
            yield line


def functions_of(text):
    """The definitions in Python source, without methods."""
    return [child for node in ast.walk(ast.parse(text)) if not isinstance(node, ast.ClassDef)
            for child in ast.iter_child_nodes(node) if isinstance(child, ast.FunctionDef)]


def check_scripts(root):
    """Scripts compile, none imports from a module with tests, and no test redefines a shared helper."""
    homes = {function.name: path for path in HELPER_MODULES for function in functions_of(text_of(TOP, path))}
    for path in files(root, ["."]):
        text = text_of(root, path)
        if path.suffix == ".py":
            try:
                compile(text, str(path), "exec")
            except SyntaxError as e:
                yield f"{path}:{e.lineno}: {e.msg}"
                continue
            for function in functions_of(text) if path.parts[0] == "tests" else []:
                if (home := homes.get(function.name, str(path))) != str(path):
                    yield f"{path}:{function.lineno}: redefines {function.name} of {home}; import it, or rename this"
            for m in re.finditer(r"(?m)^ *(from|import) test_", text):
                yield f"{path}:{line_at(text, m.start())}: imports a module with tests; move what they share"
        elif path.suffix == ".sh" or re.match(r"#!.*\b(ba)?sh\b", text.split("\n", 1)[0]):
            run = subprocess.run(["bash", "-n", str(root / path)], capture_output=True, text=True)
            if run.returncode:
                yield f"{path}:1: {run.stderr.strip()}"


# ---- the checks, checked -------------------------------------------------------------------------------------

# A file that breaks a rule, and what its check must say of it.
BAD_FILES = [
    ("includes", "src/storage/store/bad.c", '/* Job. */\n#include "command/command.h"\n', "store may not include"),
    ("includes", "src/machine/apply/bad.c", '#include "store/internal.h"\n', "not a public header of store"),
    ("includes", "src/machine/apply/bad.c", '#include "apply.h"\n', 'write "folder/file.h"'),
    ("includes", "src/machine/apply/bad.c", '#include "apply/gone.h"\n', "there is no apply/gone.h"),
    ("includes", "src/raft/journal/bad.c", "  #  include <raft.h>\n", "in consensus only"),
    ("includes", "src/front/redis/bad.c", '#include "raft/uv.h"\n', "in consensus only"),
    ("includes", "src/machine/apply/bad.c", "#include <sqlite3.h>\n", "in storage/ extension only"),
    ("includes", "src/server/server/bad.c", '#include "tool/client.h"\n', "server may not include tool"),
    ("includes", "src/tool/shell/bad.c", "#include <zstd.h>\n", "in archive batch data tool only"),
    ("scripts", "tests/bad.py", "from test_other import helper\n", "bad.py:1: imports a module with tests"),
    ("scripts", "tests/bad.py", "def error_of(conn):\n    pass\n", "bad.py:1: redefines error_of"),
    ("scripts", "tests/bad.py", "def f():\n    def succeed():\n        pass\n", "bad.py:2: redefines succeed"),
    ("includes", "src/utils/bad.c", "\n", "no row in the table"),
    ("includes", "src/raft/store/bad.c", "\n", "no row in the table"),
    ("calls", "src/front/redis/bad.c", "int x = atoi (p);\n", "atoi: hides errors"),
    ("calls", "src/machine/apply/bad.c", "t = time(NULL);\n", "time: is called in"),
    ("calls", "src/storage/store/bad.c", "x = y ? malloc(9) : 0;\n", "malloc: is called in"),
    ("levels", "src/shard/dispatch/bad.c", "x = level < HF_LEVEL_SHARDS;\n", "HF_LEVEL_SHARDS is only replayed"),
    ("levels", "src/tool/shell/bad.c", "x = level < HF_LEVEL_FLOOR;\n", "HF_LEVEL_FLOOR is only replayed"),
    ("levels", "src/front/redis/bad.c", "x = hf_state_level(s) >= 5;\n", "level 5 is only replayed"),
    ("levels", "src/raft/peer/bad.c", "#define LEVEL_OF_TERMS 8u\n", "level 8 is only replayed"),
    ("text", "docs/bad.md", "one\nTO" + "DO two\n", "docs/bad.md:2: unfinished"),
    ("text", "deploy/bad", "cd /home/me/holdfast\n", "a path of one machine"),
    ("text", "src/front/redis/bad.c", "int x; \n", "blanks at the end"),
    ("text", "src/front/redis/bad.c", "int" + " " * 130 + "x;\n", "135 characters"),
    ("shape", "src/front/redis/bad.c", "int x;\n", "opens without"),
    ("shape", "src/front/redis/bad.c", "/* Job. */\ntypedef struct x y;\n", "a typedef hides a struct"),
    ("shape", "src/front/redis/bad.h", "/* Job. */\n#ifndef BAD\n", "should be HF_REDIS_BAD_H"),
    ("shape", "src/front/redis/bad.c", "/* Job. */\n" + "\n" * 1500, "1501 lines"),
    ("docs", "README.md", "[x](docs/gone.md)\n", "leads nowhere"),
    ("docs", "README.md", "# z\n[x](docs/y.md#z)\n", "y.md has no heading #z"),
    ("docs", "README.md", "```\n# z\n```\n[x](#z)\n", "README.md has no heading #z"),
    ("docs", "README.md", "`src/front/redis/gone.c`\n", "there is no src/front/redis/gone.c"),
    ("docs", "README.md", "`hf_gone()`\n", "there is no hf_gone"),
    ("docs", "docs/internals/consensus.md", "`carry_gone`\n", "there is no carry_gone"),
    ("docs", "src/front/redis/bad.c", "/* see docs/gone.md */\n", "there is no docs/gone.md"),
    ("docs", "src/front/redis/bad.c", "/* docs/internals/decisions/0099 */\n", "no docs/internals/decisions/0099"),
    ("rules", "src/front/redis/bad.c", "/* Keeps R" + "99. */\n", "has no R" + "99"),
    ("rules", "src/front/redis/bad.c", "/* Keeps R" + "9999. */\n", "has no R" + "9999"),
    ("rules", "src/front/redis/bad.c", "\nint x; /* R1 */\n", "bad.c:2: a comment is only a rule's number"),
    ("rules", "src/front/redis/bad.h", "/* (R1, R1000) */\n", "only a rule's number"),
    ("rules", "src/front/redis/bad.c", "/* See R1 and\n * R1000. */\n", "only a rule's number"),
    ("rules", "include/holdfast/bad.h", "// R1\n", "only a rule's number"),
    ("rules", "docs/internals/rules.md", "| **R1** | a |\n| **R1** | b |\n", "rules.md:2: R1 is defined twice"),
    ("length", "docs/README.md", "## Guide: start\n" + "word " * 4498, "'Guide: start' has 4501 words"),
    ("length", "docs/README.md", "## Guide: run a cluster\n| [x](README.md) |\n" + "word " * 12000, "has 12008 words"),
    ("length", "docs/README.md", "## Guide\n", "there is no part 'Guide: start'"),
    ("length", "docs/details/bad.md", "word " * 210001, "the manual has 210001 words"),
    ("length", "docs/operate/performance.md", "\n" * 151, "151 lines"),
    ("scripts", "deploy/bad.py", "def f(:\n", "bad.py:1"),
    ("scripts", "deploy/bad", "#!/usr/bin/env bash\nif true\n", "deploy/bad:1"),
    ("format", "src/front/redis/bad.c", "int  x;\n", "clang-formatted"),
    ("cppcheck", "src/bad.c", "int f(void);\nint f(void) { int a[2]; a[2] = 1; return a[2]; }\n", "out of bounds"),
    ("tidy", "src/bad.c", "int f(int *p);\nint f(int *p) { if (!p) return *p; return 0; }\n", "null pointer"),
    ("tidy", "tests/bad.c", "int f(int *p);\nint f(int *p) { if (!p) return *p; return 0; }\n", "null pointer"),
    ("flake8", "tests/bad.py", "import os\n", "F401"),
    ("mypy", "deploy/bad.py", "def f(x):\n    return x\n", "missing a type annotation"),
    ("flake8", "examples/bad", "#!/usr/bin/python3\nimport os\n", "F401"),
    ("eslint", "tests/bad.js", "missing();\n", "no-undef"),
    ("tsc", "src/front/ui/page/bad.js", "export const n = Math.round('x');\n", "not assignable"),
    ("generated", "docs/reference/commands.md", "old\n", "docs/reference/commands.md:1: differs"),
]
# Files with which the checks must be content.
GOOD_FILES = [
    ("includes", "src/machine/apply/a.h", '#include "base/mem.h"\n#include "command/command.h"\n#include <stdio.h>\n'),
    ("includes", "src/server/server/main.c", '#include "command/command.h"\n#include "uv/uv_env.h"\n'),
    ("calls", "src/front/redis/good.c", '/* atoi(x) */ hf_malloc(3); p->time(x); f("atoi(x)"); uptime(3);\n'),
    ("levels", "src/machine/types/good.c", "x = level < HF_LEVEL_SHARDS;\n"),
    ("levels", "src/shard/operate/level.c", "x = level < HF_LEVEL_FLOOR;\n"),
    ("levels", "src/front/local/good.c", "x = {.level = HF_LEVEL_SHARDS}, y = level == 0 || level < HF_LEVEL_MAX;\n"),
    ("scripts", "tests/good.py", "class Table:\n    def rows(self):\n        pass\n"),
    ("rules", "src/front/redis/good.c", '/* A reason (R1, R1000). */ f("/* R1 */"); /* see */\n'),
    ("text", "docs/good.md", "/var/lib/holdfast, $HOME/x\n"),
    ("docs", "README.md", "[x](https://example.org/#z) [y](docs/y.md) `src/machine/apply/apply.h`\n"),
    ("docs", "docs/good.md", "# `HF.TXN`: a b\n## C\n## C\n[x](#hftxn-a-b) [y](../docs/good.md#c-1)\n"),
]


def check_selftest(_):
    """Each check finds what it is there for."""
    for layers, want in (({"common": {"a": "b", "b": ""}}, "not listed before it"),
                         ({"raft": {"a": ""}, "storage": {"b": "a"}}, "storage may not use raft"),
                         ({**LAYERS, "server": {"server": "tool"}}, "server includes tool, which is not listed")):
        if not any(want in fault for fault in faults_of_layers(layers)):
            yield f"includes: {layers} must be reported with '{want}'"
    seams = {"common/base/mem.h", "common/uv/uv_env.h", "storage/store/internal.h", "machine/command/command.h",
             "machine/apply/apply.h"}
    for check, path, text, want in BAD_FILES + [(c, p, t, None) for c, p, t in GOOD_FILES]:
        with tempfile.TemporaryDirectory() as folder:
            root = Path(folder)
            (root / "src").mkdir()
            if check in ("includes", "docs"):
                for name in sorted(seams) + ["../docs/y.md"]:
                    (root / "src" / name).parent.mkdir(parents=True, exist_ok=True)
                    (root / "src" / name).write_text("")
            if check == "rules":
                (root / "docs/internals").mkdir(parents=True)
                (root / "docs/internals/rules.md").write_text("| **R1** | a |\n| **R1000** | as in R1 |\n")
            (root / path).parent.mkdir(parents=True, exist_ok=True)
            (root / path).write_text(text)
            for name in (".clang-format", ".clang-tidy"):
                shutil.copy(TOP / name, root)
            try:
                found = list(CHECKS[check](root))
            except Skip:
                continue
            if want is None and found:
                yield f"{check}: {path} is fine, but: {found[0]}"
            elif want is not None and not any(want in f for f in found):
                yield f"{check}: {path} must be reported with '{want}', but: {found}"
    paths = ["a/x.c", "a/y.c", "a/b/z.c"]
    for changed, want in ((None, paths), ([".clang-tidy"], paths), (["a/y.c", "README.md"], ["a/y.c"]),
                          (["a/x.h"], paths[:2])):
        if affected(paths, changed) != want:
            yield f"after a change of {changed}, {affected(paths, changed)} are analyzed"
    yield from faults_of_the_cache()


def faults_of_the_cache():
    """A file is analyzed again exactly if it failed, or if it or one of its headers has changed."""
    with tempfile.TemporaryDirectory() as folder:
        root = Path(folder)
        (root / "a.c").write_text('#include "a.h"\n')
        for header, is_analyzed in (("// good", True), ("// good", False), ("// bad", True), ("// bad", True),
                                    ("// good", False), ("// good too", True)):
            (root / "a.h").write_text(header)
            runs = []
            found = analyze(root, ["a.c"], lambda _: ["grep", "good", "a.h"], [], "", runs.append, root / "cache")
            if bool(runs) != is_analyzed or bool(found) != ("bad" in header):
                yield f"the cache: with '{header}' in a header, the analyzer ran {len(runs)} times and found {found}"


CHECKS = {name[6:]: function for name, function in list(globals().items()) if name.startswith("check_")}


def main():
    global build
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--build", type=lambda p: Path(p).resolve(), help="build folder with the programs")
    parser.add_argument("--rewrite", action="store_true", help="write the generated files")
    parser.add_argument("checks", nargs="*", choices=[*CHECKS, "all", []], metavar="CHECK", help=", ".join(CHECKS))
    args = parser.parse_args()
    root = TOP
    build = args.build
    if args.rewrite:
        for path, command in GENERATED.items():
            (root / path).parent.mkdir(exist_ok=True)
            (root / path).write_text(generate(command))
        return 0
    wanted = list(CHECKS) if not args.checks or "all" in args.checks else args.checks
    n_found = n_skipped = 0
    for name in wanted:
        try:
            found = list(CHECKS[name](root))
        except Skip as e:
            n_skipped += 1
            print(f"{name}: skipped: {e}")
            continue
        n_found += len(found)
        for line in found:
            print(line)
        print(f"{name}: {len(found)} findings" if found else f"{name}: nothing to say")
    if n_found:
        return 1
    return 77 if n_skipped == len(wanted) else 0


if __name__ == "__main__":
    sys.exit(main())
