#!/usr/bin/env python3
"""House rules no compiler knows: unfinished work, the manual's length, and quotes that must not drift.

    python3 scripts/docs/tidy.py           check; exit code 1 and one line per fault
    python3 scripts/docs/tidy.py --write   copy the quoted files and sections into the documents again
"""

import pathlib
import re
import subprocess
import sys

ROOT = pathlib.Path(__file__).resolve().parent.parent.parent
UNFINISHED = re.compile(r"\b(todo|unimplemented|dbg)!\(|#\[ignore\]|\b(FIXME|XXX)\b")
# <!-- file: PATH --> and then one fenced block, which must be that file's text.
QUOTE = re.compile(r"(<!-- file: (?P<path>\S+) -->\n```[\w,]*\n)(?P<text>.*?)(^```$)", re.S | re.M)
# The crate cannot link to a page of the repository, so its documentation quotes sections of them.
SECTION = re.compile(
    r"(<!-- section: (?P<path>\S+)#(?P<anchor>\S+) -->\n).*?(<!-- end of section -->)", re.S
)
LINK = re.compile(r"\[([^\]]+)\]\([^)]+\)")
# CONTRIBUTING.md states these limits.
MAX_WORDS = {("README.md",): 1_000, ("README.md", "docs/*.md"): 44_000}
PART = re.compile(r"core/src/(station/|client/)(?!coordinator|backbone\.rs|store\.rs)")
COORDINATOR = re.compile(r"(?<!Role::)\b(Station|Client|coordinator)\b")


def tracked(*patterns):
    listed = subprocess.run(
        ["git", "ls-files", "--", *patterns], cwd=ROOT, check=True, capture_output=True, text=True
    )
    return [ROOT / line for line in listed.stdout.splitlines() if (ROOT / line).is_file()]


def rust_faults(path):
    text = path.read_text()
    for number, line in enumerate(text.splitlines(), 1):
        if UNFINISHED.search(line):
            yield f"line {number}: unfinished work: {line.strip()}"


def part_faults(path: pathlib.Path) -> list[str]:
    """A part of the station or the client never names its coordinator, except in a comment."""
    if not PART.match(path.relative_to(ROOT).as_posix()):
        return []
    lines = enumerate(path.read_text().splitlines(), 1)
    return [
        f"line {number}: a part names its coordinator; move this code to coordinator/"
        for number, line in lines
        if COORDINATOR.search(line.partition("//")[0])
    ]


def section(path: pathlib.Path, anchor: str) -> str | None:
    """The text under a `##` heading, with its links as plain text."""
    for part in path.read_text().split("\n## ")[1:] if path.is_file() else []:
        heading, _, text = part.partition("\n")
        if heading.lower().replace(" ", "-") == anchor:
            return LINK.sub(r"\1", text.strip("\n"))
    return None


def document_faults(path, write):
    text = path.read_text()

    def quoted(match):
        return (ROOT / match["path"]).read_text().strip("\n") + "\n"

    for match in QUOTE.finditer(text):
        if not (ROOT / match["path"]).is_file():
            yield f"quotes {match['path']}, which is not there"
            return
    for match in SECTION.finditer(text):
        if section(ROOT / match["path"], match["anchor"]) is None:
            yield f"quotes {match['path']}#{match['anchor']}, which is not there"
            return
    wanted = QUOTE.sub(lambda m: m[1] + quoted(m) + m[4], text)
    wanted = SECTION.sub(
        lambda m: f"{m[1]}\n{section(ROOT / m['path'], m['anchor'])}\n\n{m[4]}", wanted
    )
    if wanted != text:
        if write:
            path.write_text(wanted)
        else:
            yield "quotes a file that reads differently now: python3 scripts/docs/tidy.py --write"


def length_faults():
    for patterns, limit in MAX_WORDS.items():
        words = sum(len(path.read_text().split()) for path in tracked(*patterns))
        if words > limit:
            yield f"{words} words in {' and '.join(patterns)}, but the limit is {limit}: cut a topic"


def main():
    write = "--write" in sys.argv[1:]
    faults = []
    for path in tracked("*.rs"):
        faults += [(path, fault) for fault in [*rust_faults(path), *part_faults(path)]]
    for path in tracked("*.md"):
        faults += [(path, fault) for fault in document_faults(path, write)]
    faults += [(ROOT / "README.md", fault) for fault in length_faults()]
    for path, fault in faults:
        print(f"{path.relative_to(ROOT)}: {fault}")
    return 1 if faults else 0


if __name__ == "__main__":
    sys.exit(main())
