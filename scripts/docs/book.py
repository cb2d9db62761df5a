"""The preprocessor with which mdbook makes a book of pages that are written for the repository.

mdbook expects every page under docs/, and knows no other files. This script gives the pages from
other folders a place in the book, and rewrites the links to match. Any other file that a page
links to becomes a page under "Linked files", so the book needs no copy of the repository.

mdbook runs it as book.toml says, and passes the book as JSON.
"""

import json
import posixpath
import re
import sys
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[2]
DOCS = ROOT / "docs"
APPENDIX = "files"
FENCED = r"^ *(?P<fence>`{3,}).*?^ *(?P=fence)$"
# Code comes first in these patterns, so that what stands inside it is left alone.
LINK = re.compile(
    rf"{FENCED}|`[^`]*`|\[(?P<text>(?:`[^`]*`|[^\[\]`])*)\]\((?P<target>[^)\s]+)\)",
    re.DOTALL | re.MULTILINE,
)
HEADING = re.compile(rf"{FENCED}|^(?P<level>#+) ", re.DOTALL | re.MULTILINE)
RUSTDOC_ITEM = re.compile(r"crate($|#|::)")
LANGUAGES = {".h": "c", ".mjs": "js", ".py": "python", ".rs": "rust", ".yml": "yaml"}

# A page, as mdbook describes it.
Chapter = dict[str, Any]


def main() -> None:
    if sys.argv[1:2] == ["supports"]:
        return
    _, book = json.load(sys.stdin)
    chapters = [item["Chapter"] for item in book["items"] if "Chapter" in item]
    pages = {(DOCS / chapter["path"]).resolve(): chapter for chapter in chapters}
    if unlisted := set(DOCS.glob("*.md")) - {*pages, DOCS / "SUMMARY.md"}:
        sys.exit(f"add to docs/SUMMARY.md: {', '.join(sorted(page.name for page in unlisted))}")
    for file, chapter in pages.items():
        chapter["path"] = chapter["source_path"] = f"{name_in_book(file)}.md"
        chapter["content"] = with_title(chapter["content"], chapter["name"])

    listed = set(pages)
    done: set[Path] = set()
    while waiting := pages.keys() - done:
        for file in waiting:
            rewrite_links(file, pages)
        done |= waiting

    linked = [pages[file] for file in sorted(pages.keys() - listed)]
    book["items"].append({"Chapter": appendix(linked)})
    json.dump(book, sys.stdout)


def name_in_book(file: Path) -> str:
    if file.stem != "README":
        return file.stem
    return "index" if file.parent == ROOT else file.parent.name


def with_title(text: str, title: str) -> str:
    """Rustdoc supplies the title of the core's pages, so their sections begin at the top level."""
    if text.startswith("# "):
        return text
    return f"# {title}\n\n" + HEADING.sub(lambda m: f"#{m[0]}" if m["level"] else m[0], text)


def rewrite_links(file: Path, pages: dict[Path, Chapter]) -> None:
    """Points the links of one page at the book's pages, and adds those that `pages` lacks."""
    chapter = pages[file]

    def rewritten(link: re.Match[str]) -> str:
        target = link["target"]
        if target is None or target.startswith("#") or "://" in target:
            return link[0]
        name, mark, anchor = target.partition("#")
        linked = (file.parent / name).resolve()
        if RUSTDOC_ITEM.match(target) or linked.is_dir():
            return link["text"]
        if not linked.exists():
            sys.exit(f"{file.relative_to(ROOT)} links to {target}, which is not there")
        if linked.suffix != ".md" and linked.is_relative_to(DOCS):
            place = linked.relative_to(DOCS).as_posix()  # a picture, which mdbook copies
        else:
            if linked not in pages:
                pages[linked] = page_for(linked)
            place = pages[linked]["path"]
        path = posixpath.relpath(place, posixpath.dirname(chapter["path"]) or ".")
        return f"[{link['text']}]({path}{mark}{anchor})"

    chapter["content"] = LINK.sub(rewritten, chapter["content"])


def page_for(file: Path) -> Chapter:
    name = file.relative_to(ROOT).as_posix()
    text = file.read_text()
    if file.suffix != ".md":
        language = LANGUAGES.get(file.suffix, file.suffix[1:] or "text")
        text = f"# `{name}`\n\n`````{language}\n{text.rstrip()}\n`````\n"
    return new_chapter(name, f"{APPENDIX}/{re.sub(r'[/.]', '-', name)}.md", text)


def appendix(linked: list[Chapter]) -> Chapter:
    rows = "".join(f"- [{page['name']}]({posixpath.basename(page['path'])})\n" for page in linked)
    text = f"# Linked files\n\nThe manual links to these files of the repository.\n\n{rows}"
    chapter = new_chapter("Linked files", f"{APPENDIX}/index.md", text)
    # The sidebar nests and folds pages by their numbers, which it does not show.
    chapter["number"] = [0]
    chapter["sub_items"] = [{"Chapter": page | {"number": [0, 0]}} for page in linked]
    return chapter


def new_chapter(name: str, path: str, content: str) -> Chapter:
    return {
        "name": name,
        "content": content,
        "number": None,
        "sub_items": [],
        "path": path,
        "source_path": path,
        "parent_names": [],
    }


if __name__ == "__main__":
    main()
