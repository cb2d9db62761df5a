"""Checks the list of conformance rules against WIRE.md, the vectors and the command's cases.

Usage: rules.py COMMAND [--reviewed]
  --reviewed  records that the list agrees with the present text of WIRE.md
"""

import hashlib
import json
import re
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from fnmatch import fnmatchcase
from functools import cache
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
LIVE = ROOT / "vectors/conformance/live"
REVIEWED = LIVE / "reviewed.lock"
# The sections of a node's profiles. The tables of section 10 generate `codes.json` themselves.
SECTIONS = r"[1-9]|3\.\d|6\.[3-7]|8\.\d|9\.(?:[1-58]|10|11)"
PROGRAM = ["--", "program", "{port}"]
SELECTIONS = {
    "subscriber": PROGRAM,
    "history": ["--profile=history", *PROGRAM],
    "publisher": ["--profile=publisher", *PROGRAM],
    "station": ["--station=unused"],
}
# The profiles whose cases can check a rule of each profile.
CHECKERS = {
    "all": ["subscriber", "history", "publisher"],
    "subscriber": ["subscriber", "history"],
    "history": ["subscriber", "history"],
    "publisher": ["publisher"],
    "station": ["station"],
}


@dataclass
class Rule:
    name: str
    section: str
    profile: str
    text: str
    cases: str
    vectors: str


def main() -> int:
    if len(sys.argv) < 2 or sys.argv[2:] not in ([], ["--reviewed"]):
        sys.exit(__doc__)
    if sys.argv[2:]:
        REVIEWED.write_text(json.dumps(digests(), indent=1) + "\n")
    rows = re.findall(r"^\| `(\w+)` \|(.*)\|$", (LIVE / "RULES.md").read_text(), re.MULTILINE)
    rules = [Rule(name, *map(str.strip, cells.split("|"))) for name, cells in rows]
    cases = {profile: cases_of(sys.argv[1], flags) for profile, flags in SELECTIONS.items()}
    faults = [f"the rule {rule.name} {fault}" for rule in rules for fault in check(rule, cases)]
    faults += [*check_cases(rules, cases), *check_source(rules), *check_sections()]
    print("\n".join(faults) or f"each of {len(rules)} rules has a check or a reason")
    return 1 if faults else 0


def check(rule: Rule, cases: dict[str, list[str]]) -> Iterator[str]:
    has_reason = rule.vectors.startswith("Not observable: ")
    vectors = [] if has_reason else quoted(rule.vectors)
    if not (quoted(rule.cases) or vectors or has_reason):
        yield "has no case and no vector. add one, or write 'Not observable: ' and the reason"
    for case in quoted(rule.cases):
        if not any(case in cases[profile] for profile in CHECKERS[rule.profile]):
            yield f"names the case {case}, which its profile lacks"
    for vector in vectors:
        family, _, pattern = vector.partition(":")
        if not any(fnmatchcase(name, pattern or "*") for name in entries_of(family)):
            yield f"names the vector {vector}, which does not exist"


def check_cases(rules: list[Rule], cases: dict[str, list[str]]) -> Iterator[str]:
    described = quoted((LIVE.parent / "README.md").read_text())
    for profile, names in cases.items():
        own = [rule for rule in rules if (rule.profile == "station") == (profile == "station")]
        for name in names:
            if sum(f"**`{name}`**" in rule.cases for rule in own) != 1:
                yield f"the {profile} case {name} must be bold in exactly one rule"
            if name not in described:
                yield f"the {profile} case {name} is missing in vectors/conformance/README.md"


def check_source(rules: list[Rule]) -> Iterator[str]:
    """Checks the names of rules and vectors that the cases spell out."""
    names = [rule.name for rule in rules]
    yield from (f"the rule {name} stands twice" for name in set(names) if names.count(name) > 1)
    entries = entries_of("frames") + entries_of("handshake")
    for path in sorted(LIVE.glob("src/*.rs")):
        source = path.read_text()
        for name in re.findall(r'\b(?:under|broken)\(\s*"(\w+)"', source):
            if name not in names:
                yield f"{path.name} names the rule {name}, which does not exist"
        for listed in re.findall(r"const INVALID.*?\];", source, re.DOTALL):
            for name in set(re.findall(r'"(.+)"', listed)) - set(entries):
                yield f"{path.name} names the entry {name}, which does not exist"


def check_sections() -> Iterator[str]:
    reviewed = json.loads(REVIEWED.read_text())
    for section, digest in digests().items():
        if reviewed.get(section) != digest:
            yield (
                f"section {section} of WIRE.md has changed. bring RULES.md up to date, and run "
                "scripts/rules.py COMMAND --reviewed"
            )


def digests() -> dict[str, str]:
    """A digest of the words of each section, so that a new rule cannot go unlisted."""
    text = (ROOT / "vectors/WIRE.md").read_text(encoding="utf-8")
    sections = re.findall(rf"^###? ({SECTIONS}) (.*?)(?=^##)", text, re.MULTILINE | re.DOTALL)
    return {
        number: hashlib.sha256(" ".join(body.split()).encode()).hexdigest()[:16]
        for number, body in sections
    }


def cases_of(command: str, flags: list[str]) -> list[str]:
    """The command lists its cases when it is asked for an unknown one."""
    arguments = [command, "conformance", "--case=?", *flags]
    message = subprocess.run(arguments, capture_output=True, text=True, check=False).stderr
    return message.partition("choose from ")[2].strip().split(", ")


@cache
def entries_of(family: str) -> list[str]:
    path = ROOT / f"vectors/{family}.json"
    entries = json.loads(path.read_bytes())["entries"] if path.exists() else []
    return [entry["name"] for entry in entries]


def quoted(cell: str) -> list[str]:
    return re.findall(r"`([^`]+)`", cell)


if __name__ == "__main__":
    sys.exit(main())
