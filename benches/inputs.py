"""Measures how the command and the packages handle oversized and large inputs.

Each oversized input must be refused within 1 s and 200 MiB, and ten times a large input may take 15
times as long. It needs Linux and the tidings command, and exits with 1 if a target is missed.
"""

import os
import subprocess
import sys
import tempfile
import time
from argparse import ArgumentParser, Namespace
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

REFUSAL_SECONDS = 1.0
REFUSAL_MIB = 200
GROWTH = 15.0
# How much more facts may cost with a hundred times the permissions.
PERMISSION_COST = 3.0
ROUNDS = 3
NODE = "11" * 32


@dataclass(frozen=True)
class Run:
    seconds: float
    mib: float


def run(command: list[str], words: str) -> Run:
    """Runs a command under a cap on memory and time. Its output must contain `words`."""
    capped = ["prlimit", f"--data={2 << 30}", "--cpu=60", *command]
    began = time.monotonic()
    pipe, merged = subprocess.PIPE, subprocess.STDOUT
    with subprocess.Popen(capped, stdout=pipe, stderr=merged, text=True) as child:
        assert child.stdout
        output = child.stdout.read()
        usage = os.wait4(child.pid, 0)[2]
    if words not in output:
        sys.exit(f"{' '.join(command)} did not say {words!r}:\n{output[:1000]}")
    return Run(time.monotonic() - began, usage.ru_maxrss / 1024)


@contextmanager
def serving(command: list[str]) -> Iterator[tuple[int, str]]:
    """Yields the process id of a station and its address, once it listens."""
    pipe, merged = subprocess.PIPE, subprocess.STDOUT
    with subprocess.Popen(command, stdout=pipe, stderr=merged, text=True) as child:
        try:
            assert child.stdout
            line = next(line for line in child.stdout if "listening on" in line)
            yield child.pid, next(word for word in line.split() if "://" in word).rstrip(",")
        finally:
            child.kill()


def file(start: str, part: str, count: int, end: str = "") -> str:
    """Writes in pieces, because a child's peak memory begins at that of this process."""
    with open("input", "w") as out:
        out.write(start)
        out.writelines(part * min(10_000, count - done) for done in range(0, count, 10_000))
        out.write(end)
    return "input"


def refusals(options: Namespace, station: str) -> Iterator[tuple[str, Run]]:
    def tidings(line: str, words: str) -> Run:
        return run([options.tidings, *line.split()], words)

    pub = f"pub demo/a --station {station}"
    for name, text, words in [
        ("16 MB of numbers", ("[", "0,", 8_000_000, "0]\n"), "131008 items"),
        ("16 MB of maps", ("[", '{"a":0},', 2_000_000, "0]\n"), "131008 items"),
        ("16 MB of values on a line", ("", "{}", 8_000_000, "\n"), "500,000 values"),
        ("a value of 20 MB on many lines", ("[\n", " 1234567,\n", 2_000_000, ""), "too large"),
    ]:
        yield f"`pub --json`, {name}", tidings(f"{pub} --json {file(*text)}", words)
    long_line = file("", "a" * 100, 1_000_000, "\n")
    for name, line, words in [
        ("pub", f"{pub} {long_line}", "too large"),
        ("pub --raw", f"{pub} --raw {long_line}", "too large"),
        ("config check", f"config check {long_line}", "exceed the limit"),
        ("verify", f"verify --from open {long_line}", "not one JSON object"),
        ("invite --names", f"invite team --names {long_line}", "exceeds 64 KiB"),
    ]:
        yield f"`{name}`, a line of 100 MB", tidings(line, words)
    blank = file("", "\n" * 100, 1_000_000)
    yield "`invite --names`, 100 MB of blank lines", tidings(f"invite team --names {blank}", "right")
    if options.python:
        send = f"import tidings; tidings.open('{station}').send('demo/a', ['a' * 10**6] * 3000)"
        yield "Python, `send` of 3 GB", run([options.python, "-c", send], "over 16 MiB")
    if options.package:
        send = f"""const node = await (await import("{options.package}")).open("{station}");
            await node.send("demo/a", new Array(3000).fill("a".repeat(1e6)));"""
        node = ["node", "--input-type=module", "-e", send]
        yield "JavaScript, `send` of 3 GB", run(node, "over 16 MiB")


def numbered(start: str, line: str, count: int, end: str = "") -> str:
    Path("input").write_text(start + "".join(line.format(n) for n in range(count)) + end)
    return "input"


def permissions(count: int) -> str:
    start = '[station]\nlisten = "tcp://127.0.0.1:0"\nmay_publish = [\n'
    return numbered(start, f'"demo/{{}}/**=node:{NODE}",\n', count, '"demo/a=open"]\n')


def growth(command: str) -> Iterator[tuple[str, float, float]]:
    def compare(name: str, count: int, once: Callable[[int], Run]) -> tuple[str, float, float]:
        times = [min(once(n).seconds for _ in range(ROUNDS)) for n in (count // 10, count)]
        return f"{count:,} {name}", times[0], times[1]

    def check_log(count: int) -> Run:
        log = numbered("", "12:00:00 INFO connected to station {}\n", count)
        return run([command, "config", "check", log], "input:1")

    def read_sources(count: int) -> Run:
        # The last entry is wrong, so that `sub` ends once it has read the file.
        org = f'[[realm.org]]\nname = "o{{}}"\nnodes = ["{NODE}"]\n'
        sources = numbered('[[realm]]\nname = "demo"\n', org, count, "wrong = 1\n")
        return run([command, "sub", "demo/a", "--from", "members", "--sources", sources], "wrong")

    yield compare(
        "permissions in `config check`",
        5000,
        lambda count: run([command, "config", "check", permissions(count)], ": valid"),
    )
    yield compare("lines of a log as the configuration", 20_000, check_log)
    yield compare("organisations in `--sources`", 9000, read_sources)


def cost_of_facts(command: str, rules: int) -> float:
    """The CPU seconds of a station for 20,000 facts."""

    def cpu(pid: int) -> float:
        threads = Path(f"/proc/{pid}/task").glob("*/schedstat")
        return sum(int(thread.read_text().split()[0]) for thread in threads) / 1e9

    with serving([command, "station", "--config", permissions(rules)]) as (pid, station):
        before = cpu(pid)
        run([command, "pub", "demo/a", "--station", station, file("", "fact\n", 20_000)], "20,000")
        return cpu(pid) - before


def measure(options: Namespace) -> bool:
    command, is_met = options.tidings, True
    flags = ["--group=demo/acme", "--keep=7d", "--listen=tcp://127.0.0.1:0"]
    with serving([command, "up", "team", *flags]):
        pass
    print("| Oversized input | Seconds | MiB |\n|---|--:|--:|")
    with serving([command, "station", "--listen", "tcp://127.0.0.1:0"]) as (_, station):
        for name, refusal in refusals(options, station):
            print(f"| {name} | {refusal.seconds:.2f} | {refusal.mib:.0f} |", flush=True)
            is_met &= refusal.seconds < REFUSAL_SECONDS and refusal.mib < REFUSAL_MIB
    print("\n| Large input | A tenth, ms | All, ms | Ratio |\n|---|--:|--:|--:|")
    for name, tenth, whole in growth(command):
        print(f"| {name} | {tenth * 1e3:.0f} | {whole * 1e3:.0f} | {whole / tenth:.1f} |")
        is_met &= whole / tenth <= GROWTH
    few, many = (min(cost_of_facts(command, n) for _ in range(ROUNDS)) for n in (50, 5000))
    print(f"\nA station needs {few * 1e3:.0f} ms for 20,000 facts with 50 permissions,", end=" ")
    print(f"and {many * 1e3:.0f} ms with 5,000.")
    return is_met and many / few <= PERMISSION_COST


def main() -> None:
    parser = ArgumentParser(description=__doc__)
    parser.add_argument("tidings", type=os.path.abspath, help="a release build of the command")
    parser.add_argument("--python", type=os.path.abspath, help="an interpreter with the package")
    parser.add_argument("--package", type=os.path.abspath, help="the npm package's index.js")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder:
        os.chdir(folder)
        sys.exit(0 if measure(options) else "a target is missed")


if __name__ == "__main__":
    main()
