"""Compares the CPU of each feature with that of NATS, and exits with 1 if a target is missed.

`run` builds the programs, and puts them on the path.
"""

import os
import re
import runpy
import sys
from argparse import ArgumentParser
from collections import defaultdict
from statistics import median

from processes import measure, source
from rows import BASELINE, GROWTH, NATS, ROWS, RUST, SIGNING, SIGNING_TARGETS, TARGETS, TIDINGS

# The heading of each system that this tree is compared with.
OTHERS = {NATS: "NATS", SIGNING: "NATS that signs", BASELINE: "Baseline"}

# For each row and system, the microseconds of each part in each round.
Results = dict[str, dict[str, list[dict[str, float]]]]


def systems_of(name: str) -> list[str]:
    language, work = ROWS[name]
    systems = [TIDINGS, NATS]
    if work.signed and language == RUST:
        systems.append(SIGNING)
    if "BASELINE_TREE" in os.environ:
        earlier = runpy.run_path(str(source(BASELINE) / "benches/features/rows.py"))
        if name in earlier["ROWS"]:
            systems.insert(0, BASELINE)
    return systems


def collect(names: list[str], rounds: int) -> Results:
    results: Results = {name: defaultdict(list) for name in names}
    for turn in range(rounds):
        for at, name in enumerate(names, 1):
            print(f"round {turn + 1}, {at} of {len(names)}: {name}", file=sys.stderr)
            # Every other round reverses the order.
            for system in systems_of(name)[:: -1 if turn % 2 else 1]:
                results[name][system].append(measure(system, *ROWS[name]))
    return results


def ratios(own: list[dict[str, float]], other: list[dict[str, float]], part: str) -> list[float]:
    return [one[part] / two[part] for one, two in zip(own, other, strict=True)]


def print_table(results: Results, other: str) -> None:
    """Prints the rows that have run beside the system `other`, if there are any."""
    lines = []
    for name, result in results.items():
        own, peer = result[TIDINGS], result[other]
        if not peer:
            continue
        total, *parts = (
            f"{median(one[part] for one in own):,.0f}"
            for part in ["all", "sender", "server", "receivers"]
        )
        each = ratios(own, peer, "all")
        spread = f" ({min(each):.2f}–{max(each):.2f})" if len(each) > 1 else ""
        cells = [name, total, " + ".join(parts), f"{median(one['all'] for one in peer):,.0f}"]
        lines.append((median(each), f"| {' | '.join(cells)} | {median(each):.2f}{spread} |"))
    if lines:
        print(f"| Work | µs | Sender + server + receivers | {OTHERS[other]}, µs | Ratio |")
        print("|---|--:|--:|--:|--:|")
        print(*(line for _, line in sorted(lines, reverse=True)), sep="\n", end="\n\n")


def check_targets(results: Results) -> bool:
    """Prints the targets of the rows that have run, and returns whether all are met."""
    checks = []
    for other, targets in [(NATS, TARGETS), (SIGNING, SIGNING_TARGETS)]:
        for name, part, most in targets:
            if name in results:
                each = ratios(results[name][TIDINGS], results[name][other], part)
                checks.append((f"{name} ({part}) ÷ {OTHERS[other]}", median(each), most))
    for large, small, most in GROWTH:
        if large in results and small in results:
            each = ratios(results[large][TIDINGS], results[small][TIDINGS], "all")
            scale = ROWS[large][1].count / ROWS[small][1].count
            checks.append((f"{large} ÷ {small}", median(each) * scale, most))
    for title, ratio, most in checks:
        print(f"- {'met' if ratio <= most else 'MISSED'}: {title}: {ratio:.2f}, at most {most}")
    return all(ratio <= most for _, ratio, most in checks)


def main() -> None:
    parser = ArgumentParser(description=__doc__)
    parser.add_argument("rows", nargs="*", default=[""], help="patterns, such as 'Python.*calls'")
    parser.add_argument("--rounds", type=int, default=1)
    flags = parser.parse_args()
    named = {name for name, *_ in TARGETS + SIGNING_TARGETS}
    named |= {name for pair in GROWTH for name in pair[:2]}
    if unknown := named - ROWS.keys():
        sys.exit(f"no row is called {unknown}; correct the targets in rows.py")
    names = [name for name in ROWS if any(re.search(one, name) for one in flags.rows)]
    if not names or flags.rounds < 1:
        sys.exit("\n".join(["nothing to run; ask for a round of some of these rows:", *ROWS]))
    results = collect(names, flags.rounds)
    for other in OTHERS:
        print_table(results, other)
    sys.exit(0 if check_targets(results) else "a target is missed")


if __name__ == "__main__":
    main()
