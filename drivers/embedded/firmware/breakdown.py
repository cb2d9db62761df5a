"""Says which source files the flash of a firmware image comes from.

Each instruction counts for the file that it was written in, even if it was inlined elsewhere.
Inlined code of the standard library counts for its caller. The rows add up to the image.

With --has or --lacks, it checks instead which optional parts the image links.
"""

import argparse
import re
import subprocess
import sys
from collections import Counter
from pathlib import Path

CORE = Path(__file__).resolve().parents[3] / "core/src"
# A Thumb instruction has two or four bytes.
STEP = 2
CONSTANTS = "Constants"
SHARED = "Fragments that the compiler shares between functions"
STANDARD = r"/library/(core|alloc|compiler-builtins)/|^\?\?"

# The first pattern that matches a file's path names its row.
ROWS = {
    STANDARD: "`core` and `alloc`, mostly instances for the types of `tidings`",
    r"/embedded/firmware/|/cortex-m|/embedded-alloc|/linked_list_alloc": "The example itself",
    r"/rustls|/core/src/node/tls": "TLS, without its cryptography",
    r"/core/src/base/": "Collections, time, topics and codes",
    r"/core/src/wire": "Frames and their encoding",
    r"/core/src/(link|client/links)": "Links",
    r"/core/src/(membership|client/(groups|records|calls)|patterns/call)": "Membership and keys",
    r"/core/src/client/publishing": "Publishing",
    r"/core/src/(inbound|client/(subscr|upstream|admission|dupl|signature))": "Reading",
    r"/core/src/node/": "`Endpoint` and its pump",
    r"/core/src/(?!crypto)": "The client's coordinator, and the rest of `tidings`",
    r"": "Cryptography and other crates",
}

# The modules of each optional part.
PARTS = {
    "asked-checks": ["client/signature_checks/asked"],
    "distributor": ["membership/distributor/authority", "membership/distributor/keys"],
    "outbox": ["node/endpoint/flash", "node/outbox/sender"],
    "presence": ["patterns/presence"],
    "reading": ["client/coordinator/receive"],
    "serving": ["client/calls/drains", "client/calls/replies", "client/calls/responder"],
    "tallies": ["client/subscriptions/proofs", "patterns/tally/chain", "patterns/tally/checker"],
    "views": ["patterns/latest/values", "patterns/latest/view"],
}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("image", type=Path)
    parser.add_argument("--files", action="store_true", help="list each file, in bytes")
    parser.add_argument("--has", nargs="+", choices=PARTS, default=[], metavar="PART")
    parser.add_argument("--lacks", nargs="+", choices=PARTS, default=[], metavar="PART")
    arguments = parser.parse_args()

    symbols = run("nm", "--demangle", "--print-size", arguments.image).splitlines()
    files = measure(arguments.image, symbols)
    if arguments.has or arguments.lacks:
        faults = [f"lacks {it}" for it in arguments.has if not traces(it, files, symbols)]
        for part in arguments.lacks:
            faults += [f"links {part}: {trace}" for trace in traces(part, files, symbols)]
        sys.exit("\n".join(f"{arguments.image.name} {fault}" for fault in faults) or None)
    elif arguments.files:
        for file, size in files.most_common():
            print(f"{size:7} {file}")
    else:
        print_table(files)


def measure(image: Path, symbols: list[str]) -> Counter[str]:
    """Returns the bytes of each source file."""
    sections = [line.split() for line in run("size", "-A", image).splitlines()]
    if not any(section[:1] == [".debug_line"] for section in sections):
        sys.exit(f"{image} has no line tables: build it with `run --tls` in this folder")
    length, start = next(map(int, it[1:]) for it in sections if it[:1] == [".text"])
    addresses = set(range(start, start + length, STEP))
    for symbol in symbols:
        if " OUTLINED_FUNCTION_" in symbol:
            at, size = (int(number, 16) for number in symbol.split()[:2])
            # The lowest bit of a function's address marks Thumb code.
            addresses -= set(range(at & ~1, (at & ~1) + size, STEP))
    given = "\n".join(map(hex, sorted(addresses)))
    answers = run("addr2line", "--addresses", "--inlines", "--exe", image, given=given)
    files: Counter[str] = Counter()
    for places in re.split(r"(?m)^0x\w+\n", answers)[1:]:
        files[author(places.splitlines())] += STEP
    text, data = map(int, run("size", image).splitlines()[1].split()[:2])
    files[SHARED] = length - STEP * len(addresses)
    files[CONSTANTS] = text + data - length
    return files


def author(places: list[str]) -> str:
    """Chooses among the places of an instruction, which begin with the innermost inlined call."""
    files = [place.rsplit(":", 1)[0] for place in places]
    return next((file for file in files if not re.search(STANDARD, file)), files[-1])


def traces(part: str, files: Counter[str], symbols: list[str]) -> list[str]:
    """Returns the files and the symbols that an image has of a part."""
    # The empty place of a part is a `dyn` of its trait, which names the type of its state.
    symbols = [symbol for symbol in symbols if "<dyn " not in symbol]
    found = []
    for module in PARTS[part]:
        if not (CORE / f"{module}.rs").exists():
            sys.exit(f"the core has no module {module}: update PARTS in {__file__}")
        found += [file for file in files if re.search(rf"/core/src/{module}\b", file)]
        found += [it for it in symbols if f"tidings::{module.replace('/', '::')}::" in it]
    return found


def print_table(files: Counter[str]) -> None:
    rows: Counter[str] = Counter()
    for file, size in files.items():
        row = next(row for pattern, row in ROWS.items() if re.search(pattern, file))
        rows[file if file in (CONSTANTS, SHARED) else row] += size
    print("| Flash | KiB |\n|---|--:|")
    for row, size in [*rows.most_common(), ("All", rows.total())]:
        print(f"| {row} | {size / 1024:.1f} |")


def run(*command: str | Path, given: str = "") -> str:
    return subprocess.run(command, input=given, capture_output=True, text=True, check=True).stdout


if __name__ == "__main__":
    main()
