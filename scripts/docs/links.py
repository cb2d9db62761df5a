"""Checks the links and anchors in every Markdown file, and every mention of a page of the manual.

A mention is `docs/NAME.md` in any tracked text file, with or without an anchor. Outside Markdown,
a bare `NAME.md` in lower case is one too. lychee, which must be on the PATH, does the checking.
It sees only links, so this script turns the mentions into links for it.

Usage: python3 scripts/docs/links.py
"""

import re
import subprocess
import sys
import tempfile
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
PAGE = r"([a-z][a-z0-9_-]*\.md\b(?:#[\w-]+)?)"
WITH_FOLDER = re.compile(rf"\bdocs/{PAGE}")
WITHOUT_FOLDER = re.compile(rf"(?<![\w/.-]){PAGE}")
# In the core's manual, `crate` and `crate::Item` name items, which rustdoc looks up.
RUSTDOC_ITEM = r"^crate:|/core/src/manual/crate(#|$)"


def main() -> int:
    with tempfile.TemporaryDirectory(prefix="mentions-") as folder:
        inputs = []
        for name in files_that_match(r"\.md"):
            if pages := mentions(ROOT / name):
                # lychee reports this file's name, so it repeats the name of the original.
                links = Path(folder, f"{name}.md")
                links.parent.mkdir(parents=True, exist_ok=True)
                links.write_text("".join(f"<{(ROOT / 'docs').as_uri()}/{p}>\n" for p in pages))
                inputs.append(str(links))
        inputs += files_that_match("", "*.md")
        options = ["--offline", "--include-fragments", "--no-progress", "--exclude", RUSTDOC_ITEM]
        return subprocess.run(["lychee", *options, *inputs], cwd=ROOT, check=False).returncode


def files_that_match(pattern: str, *paths: str) -> list[str]:
    command = ["git", "grep", "-lIz", "-e", pattern, "--", *paths]
    return subprocess.check_output(command, cwd=ROOT, text=True).split("\0")[:-1]


def mentions(path: Path) -> list[str]:
    text = path.read_text(errors="replace")
    pages = WITH_FOLDER.findall(text)
    if path.suffix != ".md":
        pages += WITHOUT_FOLDER.findall(text)
    return sorted(set(pages))


if __name__ == "__main__":
    sys.exit(main())
