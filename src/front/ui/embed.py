#!/usr/bin/env python3
"""Writes the files of the page as C: embed.py OUTPUT DEPFILE FOLDER.

The build runs this again when a file changes, comes or goes.
"""
import hashlib
import sys
from pathlib import Path

TYPES = {
    ".html": "text/html; charset=utf-8",
    ".css": "text/css; charset=utf-8",
    ".js": "text/javascript; charset=utf-8",
    ".svg": "image/svg+xml",
    ".png": "image/png",
    ".ico": "image/x-icon",
    ".json": "application/json",
    ".webmanifest": "application/manifest+json",
    ".woff2": "font/woff2",
    ".txt": "text/plain; charset=utf-8",
}


def main():
    output, depfile, folder = sys.argv[1], sys.argv[2], Path(sys.argv[3])
    found = sorted(p for p in folder.glob("*") if p.suffix in TYPES)
    lines = ["/* Made by src/front/ui/embed.py. */", '#include "ui/files.h"', ""]
    for i, path in enumerate(found):
        data = path.read_bytes()
        lines.append(f"static const unsigned char bytes_{i}[] = {{")
        lines += [",".join(map(str, data[at:at + 32])) + "," for at in range(0, len(data), 32)]
        lines.append("0};")
    lines.append("const struct hf_ui_file hf_ui_files[] = {")
    for i, path in enumerate(found):
        tag = hashlib.sha256(path.read_bytes()).hexdigest()[:20]
        lines.append(f'    {{"{path.name}", "{TYPES[path.suffix]}", "\\"{tag}\\"", bytes_{i}, sizeof bytes_{i} - 1}},')
    lines += ["    {0},", "};", ""]
    Path(output).write_text("\n".join(lines), encoding="ascii")
    names = " ".join(str(p).replace(" ", "\\ ") for p in [folder if folder.exists() else folder.parent, *found])
    Path(depfile).write_text(f"{output}: {names}\n", encoding="utf-8")


main()
