"""Compares the CPU of each feature with that of NATS, and exits with 1 if a target is missed.

`run` builds the programs, and puts them on the path.
"""

import re
import sys
from argparse import ArgumentParser
from collections import defaultdict
from statistics import median

from processes import measure
from rows import GROWTH, ROWS, TARGETS

# For each row and system, the microseconds of each part in each round.
Results = dict[str, dict[str, list[dict[str, float]]]]


def collect(names: list[str], rounds: int) -> Results:
    results: Results = {name: defaultdict(list) for name in names}
    systems = ["tidings", "nats"]
    for turn in range(rounds):
        for at, name in enumerate(names, 1):
            print(f"round {turn + 1}, {at} of {len(names)}: {name}", file=sys.stderr)
            for system in systems:
                results[name][system].append(measure(system, *ROWS[name]))
        systems.reverse()
    return results


def ratios(own: list[dict[str, float]], other: list[dict[str, float]], part: str) -> list[float]:
    return [one[part] / two[part] for one, two in zip(own, other, strict=True)]


def print_table(results: Results) -> None:
    print("| Work | µs | Sender + server + receivers | NATS, µs | Ratio |\n|---|--:|--:|--:|--:|")
    lines = []
    for name, result in results.items():
        own, peer = result["tidings"], result["nats"]
        total, *parts = (
            f"{median(one[part] for one in own):,.0f}"
            for part in ["all", "sender", "server", "receivers"]
        )
        each = ratios(own, peer, "all")
        spread = f" ({min(each):.1f}–{max(each):.1f})" if len(each) > 1 else ""
        cells = [name, total, " + ".join(parts), f"{median(one['all'] for one in peer):,.0f}"]
        lines.append((median(each), f"| {' | '.join(cells)} | {median(each):.2f}{spread} |"))
    print(*(line for _, line in sorted(lines, reverse=True)), sep="\n", end="\n\n")


def check_targets(results: Results) -> bool:
    """Prints the targets of the rows that have run, and returns whether all are met."""
    checks = []
    for name, part, most in TARGETS:
        if name in results:
            each = ratios(results[name]["tidings"], results[name]["nats"], part)
            checks.append((f"{name} ({part})", median(each), most))
    for large, small, most in GROWTH:
        if large in results and small in results:
            each = ratios(results[large]["tidings"], results[small]["tidings"], "all")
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
    named = {name for name, *_ in TARGETS} | {name for pair in GROWTH for name in pair[:2]}
    if unknown := named - ROWS.keys():
        sys.exit(f"no row is called {unknown}; correct the targets in rows.py")
    names = [name for name in ROWS if any(re.search(one, name) for one in flags.rows)]
    if not names or flags.rounds < 1:
        sys.exit("\n".join(["nothing to run; ask for a round of some of these rows:", *ROWS]))
    results = collect(names, flags.rounds)
    print_table(results)
    sys.exit(0 if check_targets(results) else "a target is missed")


if __name__ == "__main__":
    main()
