"""Compares the CPU of the Python package with that of nats-py on JetStream, and watches its memory.

It needs Linux, nats-server, the tidings command, and the packages tidings and nats-py. It exits
with 1 if a target is missed.
"""

import json
import re
import subprocess
import sys
import tempfile
from argparse import ArgumentParser, Namespace
from collections import defaultdict
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from statistics import median
from typing import Any

PEER = "nats-py"
CLIENTS = ["blocking", "asyncio"]
# The most CPU per message as a multiple of the peer's, for each of CLIENTS.
TARGETS = {"pipelined": [0.3, 0.3], "awaited": [0.7, 0.7], "receive": [0.6, 1.0]}
# The most growth of a process after the first fifth of a long run.
GROWTH_MIB = 2


@contextmanager
def running(arguments: list[str], ready: str) -> Iterator[tuple[subprocess.Popen[str], str]]:
    """Yields a process once its output has matched `ready`, and that match."""
    pipe, merged = subprocess.PIPE, subprocess.STDOUT
    with subprocess.Popen(arguments, stdout=pipe, stderr=merged, text=True) as process:
        try:
            assert process.stdout
            found = next(filter(None, (re.search(ready, line) for line in process.stdout)), None)
            if not found:
                sys.exit(f"{' '.join(arguments)} did not start")
            yield process, found[0]
        finally:
            process.kill()


def measure(client: str, roles: list[str], count: int, flags: Namespace) -> dict[str, Any]:
    """Runs the roles side by side against a new server."""
    with tempfile.TemporaryDirectory() as folder, ExitStack() as stack:
        if client == PEER:
            server = ["nats-server", "-js", "-sd", folder, "-a", "127.0.0.1", "-p", "-1"]
        else:
            server = [flags.command, "station", "--listen", "tcp://127.0.0.1:0"]
            if flags.store == "file":
                server += ["--data", folder, "--keep", "bench"]
        _, address = stack.enter_context(running(server, r"(tcp://\w+@)?127\.0\.0\.1:\d+"))
        program = [sys.executable, str(Path(__file__).with_name("clients.py")), client]
        options = [address, str(count), flags.store]
        started = {
            role: stack.enter_context(running([*program, role, *options], "ready"))[0]
            for role in roles
        }
        return {role: result(process) for role, process in started.items()}


def result(process: subprocess.Popen[str]) -> Any:
    assert process.stdout
    output = process.stdout.read()
    found = re.search(r"^\{.*", output, re.MULTILINE)
    if process.wait() != 0 or not found:
        sys.exit(f"a client has failed:\n{output}")
    return json.loads(found[0])


def cpu(flags: Namespace) -> bool:
    micros: dict[tuple[str, str], list[float]] = defaultdict(list)
    for _ in range(flags.rounds):
        for roles, count in (["receive", "pipelined"], 100_000), (["awaited"], 3000):
            for client in [PEER, *CLIENTS]:
                for role, measured in measure(client, roles, count, flags).items():
                    micros[role, client].append(measured["micros"])
    print("| Role | Client | CPU, µs | nats-py, µs | Ratio | Target |\n|---|---|--:|--:|--:|--:|")
    is_met = True
    for role, targets in TARGETS.items():
        for client, target in zip(CLIENTS, targets, strict=True):
            own, peer = micros[role, client], micros[role, PEER]
            ratios = [a / b for a, b in zip(own, peer, strict=True)]
            ratio = f"{median(ratios):.2f} ({min(ratios):.2f}–{max(ratios):.2f})"
            print(f"| {role} | {client} | {median(own):.1f} | {median(peer):.1f} |", end="")
            print(f" {ratio} | {target} |")
            is_met &= median(ratios) <= target
    return is_met


def memory(flags: Namespace) -> bool:
    is_flat = True
    for client in CLIENTS:
        for role, measured in measure(client, ["receive", "pipelined"], 2_000_000, flags).items():
            sizes = measured["mebibytes"]
            print(f"{client}, {role}: MiB after each tenth:", *(f"{size:.1f}" for size in sizes))
            is_flat &= max(sizes[1:]) - sizes[1] <= GROWTH_MIB
    return is_flat


def main() -> None:
    parser = ArgumentParser(description=__doc__)
    parser.add_argument("what", choices=["cpu", "memory"])
    parser.add_argument("--command", default="tidings", help="an optimised tidings command")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--store", choices=["file", "memory"], default="file")
    flags = parser.parse_args()
    is_met = cpu(flags) if flags.what == "cpu" else memory(flags)
    sys.exit(0 if is_met else "a target is missed")


if __name__ == "__main__":
    main()
