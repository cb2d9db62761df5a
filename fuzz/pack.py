#!/usr/bin/env python3
"""Converts between the checked-in packed/TARGET.txt and the folder corpus/TARGET.

A packed file has one input per line, in hex and in sorted order. An input is unpacked under its
SHA-1, as libFuzzer names it. Any other name, such as that of a past crash, follows after a space.
"""

import argparse
import hashlib
from pathlib import Path

HERE = Path(__file__).resolve().parent


def usual_name(data: bytes) -> str:
    return hashlib.sha1(data, usedforsecurity=False).hexdigest()


def pack(folder: Path, packed: Path) -> None:
    """Replaces the packed file with the inputs of the folder."""
    lines = []
    for path in folder.iterdir():
        data = path.read_bytes()
        name = "" if path.name == usual_name(data) else f" {path.name}"
        lines.append(f"{data.hex()}{name}\n")
    if not lines:
        raise ValueError(f"{folder} is empty; unpack it first")
    draft = packed.with_suffix(".new")
    draft.write_text("".join(sorted(lines)))
    draft.replace(packed)


def unpack(folder: Path, packed: Path) -> None:
    """Adds the packed inputs to the folder."""
    lines = packed.read_text().splitlines()
    folder.mkdir(parents=True, exist_ok=True)
    for number, line in enumerate(lines, 1):
        text, _, name = line.partition(" ")
        try:
            data = bytes.fromhex(text)
        except ValueError as error:
            raise ValueError(f"{packed}, line {number}: {error}") from error
        (folder / (Path(name).name or usual_name(data))).write_bytes(data)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("action", choices=["pack", "unpack"])
    parser.add_argument("targets", nargs="+", metavar="TARGET")
    args = parser.parse_args()
    action = pack if args.action == "pack" else unpack
    for target in args.targets:
        try:
            action(HERE / "corpus" / target, HERE / "packed" / f"{target}.txt")
        except (OSError, ValueError) as error:
            raise SystemExit(f"cannot {args.action} {target}: {error}") from error


if __name__ == "__main__":
    main()
