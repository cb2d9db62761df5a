"""Exits with 1 if a Python publisher or reader keeps growing during a long stream."""

import os
import re
import sys
from pathlib import Path

from processes import DONE, Process, ready
from rows import BLOCKING, PYTHON, TIDINGS, Work

STREAM = Work("a long stream", "submit", "read", 2_000_000, private=False)
# The most growth of a process after the first fifth of the run.
GROWTH_MIB = 2


def mebibytes(process: Process) -> float:
    pages = int(Path(f"/proc/{process.child.pid}/statm").read_text().split()[1])
    return pages * os.sysconf("SC_PAGE_SIZE") / 2**20


def is_flat(language: str) -> bool:
    with ready(TIDINGS, language, STREAM) as parts:
        clients = {"reader": parts["receivers"][0], "publisher": parts["sender"][0]}
        samples: dict[str, list[float]] = {role: [] for role in clients}
        for client in clients.values():
            client.go()
        while not re.search(DONE, clients["reader"].output):
            for role, client in clients.items():
                client.read(0.1)
                samples[role].append(mebibytes(client))
    later = {role: sizes[len(sizes) // 5 :] for role, sizes in samples.items()}
    for role, sizes in later.items():
        print(f"{language}, {role}: {sizes[0]:.1f} MiB after a fifth, and at most {max(sizes):.1f}")
    return all(max(sizes) - sizes[0] <= GROWTH_MIB for sizes in later.values())


if __name__ == "__main__":
    results = [is_flat(BLOCKING), is_flat(PYTHON)]
    sys.exit(0 if all(results) else f"a process has grown by over {GROWTH_MIB} MiB")
