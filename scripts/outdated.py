"""Lists each direct dependency that has a newer version than `cargo update` would choose.

A fix may appear only in an incompatible version, such as 0.53 after 0.51. Run this before a
release, and read the changelog of each crate that it lists. It asks cargo about every workspace of
the repository, and changes no file.

Usage: python3 scripts/outdated.py [MANIFEST...]
"""

import json
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
# For example: "Updating name v1.0.0 -> v1.1.0 (available: v2.0.0, requires Rust 1.99)".
BEHIND = re.compile(
    r"^ *\w+ (?P<name>\S+) (?:v\S+ -> )?v(?P<chosen>\S+) "
    r"\(.*?available: v(?P<newer>[^\s,)]+)(?P<remark>[^)]*)\)",
    re.MULTILINE,
)


def main(*manifests: str) -> None:
    for manifest in manifests or workspaces():
        lines = list(outdated(manifest))
        print(f"{manifest}:", *(lines or ["no direct dependency is behind"]), sep="\n    ")


def workspaces() -> list[str]:
    locks = run("git", "-C", str(ROOT), "ls-files", "*Cargo.lock").stdout.splitlines()
    return [str((ROOT / lock).with_suffix(".toml")) for lock in locks]


def outdated(manifest: str) -> Iterator[str]:
    flags = ["--manifest-path", manifest, "--color=never"]
    metadata = run("cargo", "metadata", "--no-deps", "--format-version=1", *flags).stdout
    members = json.loads(metadata)["packages"]
    direct = {each["name"] for member in members for each in member["dependencies"]}
    report = run("cargo", "update", "--dry-run", "--verbose", *flags).stderr
    for found in BEHIND.finditer(report):
        name, chosen, newer, remark = found.groups()
        if name in direct:
            # If something holds a compatible version back, cargo names that one and no later one.
            is_held = series(chosen) == series(newer)
            kind = "held back, which can hide an incompatible one" if is_held else "incompatible"
            yield f"{name} {chosen} -> {newer} ({kind}{remark})"


def series(version: str) -> list[str]:
    """The numbers that compatible versions share: those up to the first that is not zero."""
    numbers = re.split(r"[.+-]", version)[:3]
    first = next((index for index, number in enumerate(numbers) if number != "0"), 2)
    return numbers[: first + 1]


def run(*command: str) -> subprocess.CompletedProcess[str]:
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    if done.returncode:
        sys.exit(f"`{' '.join(command)}` failed:\n{done.stderr}")
    return done


if __name__ == "__main__":
    main(*sys.argv[1:])
