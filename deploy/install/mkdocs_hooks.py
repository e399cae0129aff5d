"""Hooks for MkDocs (mkdocs.yml). The menu follows the index of the manual, and the files outside docs that its pages
link to become a part of the site, so that the same links work there and in the repository."""
import os
import re
from pathlib import Path
from typing import Any

from mkdocs.structure.files import File

TOP = Path(__file__).resolve().parents[2]
DOCS = TOP / "docs"
OUTSIDE = "repository"  # the folder of the site that has the files from outside docs
LINK = re.compile(r"(?<=\]\()(?!\w+://)[^)#\s]+")


def place_of(path: Path) -> str:
    """The path in the site."""
    return str(path.relative_to(DOCS) if path.is_relative_to(DOCS) else OUTSIDE / path.relative_to(TOP))


def target_of(page: Path, link: str) -> Path:
    """A link to a folder leads to its first file."""
    path = Path(os.path.normpath(page.parent / link))
    return min(child for child in path.iterdir() if child.is_file()) if path.is_dir() else path


def on_config(config: Any) -> None:
    config["nav"] = [{"Index": "README.md"}]
    for part in (DOCS / "README.md").read_text(encoding="utf-8").split("\n## ")[1:]:
        pages: list[dict[str, Any]] = []
        for title, link in re.findall(r"(?m)^\| \[(.*?)\]\((.*?)\)", part):
            path = Path(os.path.normpath(DOCS / link))
            entry = [place_of(child) for child in sorted(path.iterdir())] if path.is_dir() else place_of(path)
            pages.append({title.replace("`", ""): entry})
        config["nav"].append({part.split("\n")[0]: pages})


def on_files(files: Any, config: Any) -> None:
    pages = [Path(file.abs_src_path) for file in files.documentation_pages()]
    for page in pages:
        for link in LINK.findall(page.read_text(encoding="utf-8")):
            path = target_of(page, link)
            if path.exists() and place_of(path) not in files.src_paths:
                file = File(place_of(path), config["docs_dir"], config["site_dir"], config["use_directory_urls"])
                file.abs_src_path = str(path)
                files.append(file)
                pages += [path] if file.is_documentation_page() else []


def on_page_markdown(markdown: str, page: Any, **_: Any) -> str:
    source = Path(page.file.abs_src_path)
    folder = os.path.dirname(place_of(source)) or "."
    return LINK.sub(lambda link: os.path.relpath(place_of(target_of(source, link[0])), folder), markdown)
