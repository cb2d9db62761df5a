#!/usr/bin/env python3
"""Checks this tree against the last release.

    scripts/compatibility.py wire      runs released and current processes against each other
    scripts/compatibility.py source    compiles the release's programs against the current crates

Both checks read the release from the git history.
"""

import argparse
import itertools
import os
import re
import shutil
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path

RELEASE = "8aa17a3"
ROOT = Path(__file__).resolve().parent.parent
TARGET = Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")).resolve()
WORK = TARGET / f"release-{RELEASE}"
FIXTURES = ROOT / "drivers/cli/tests/compatibility/v1"
TIMEOUT = 60
EXIT_REFUSED = 4


def released_tree() -> Path:
    tree = WORK / "tree"
    if not (tree / "Cargo.toml").exists():
        archive = subprocess.run(
            ["git", "archive", RELEASE], cwd=ROOT, stdout=subprocess.PIPE, check=False
        )
        if archive.returncode != 0:
            sys.exit(f"commit {RELEASE} is not in this clone: run `git fetch --unshallow`")
        tree.mkdir(parents=True, exist_ok=True)
        subprocess.run(["tar", "-x"], cwd=tree, input=archive.stdout, check=True)
    return tree


def build_released() -> Path:
    """Builds the released command. Only the curve arithmetic is worth optimising here."""
    command = ["cargo", "build", "--locked", "-p", "tidings-cli", "--target-dir", str(WORK)]
    for package, level in [('"*"', 0), ("tidings", 0), ("curve25519-dalek", 2)]:
        command += ["--config", f"profile.dev.package.{package}.opt-level={level}"]
    subprocess.run(command, cwd=released_tree(), check=True)
    return WORK / "debug/tidings"


def build_current() -> Path:
    # These flags select the features that `cargo test --workspace` has already built.
    command = ["cargo", "build", "--locked", "--workspace", "--bins", "--tests"]
    subprocess.run(command, cwd=ROOT, check=True)
    return TARGET / "debug/tidings"


@dataclass
class Process:
    """A running command whose output goes to files."""

    child: subprocess.Popen[bytes]
    stdout: Path
    stderr: Path

    def log(self) -> str:
        return self.stdout.read_text() + self.stderr.read_text()

    def wait_for(self, pattern: str) -> re.Match[str]:
        deadline = time.monotonic() + TIMEOUT
        while not (found := re.search(pattern, self.log())):
            if time.monotonic() > deadline:
                sys.exit(f"{self.child.args!r} never printed {pattern!r}:\n{self.log()}")
            time.sleep(0.02)
        return found

    def expect(self, code: int = 0, stdout: str = "") -> None:
        actual = self.child.wait(TIMEOUT)
        if (actual, self.stdout.read_text()) != (code, stdout):
            sys.exit(
                f"{self.child.args!r} exited with {actual}, expected {code} and "
                f"{len(stdout.splitlines())} lines:\n{self.log()}"
            )


@contextmanager
def start(binary: Path, folder: Path, arguments: str) -> Iterator[Process]:
    logs = Path(tempfile.mkdtemp(dir=folder))
    stdout, stderr = logs / "stdout", logs / "stderr"
    with stdout.open("wb") as out, stderr.open("wb") as err:
        child = subprocess.Popen([binary, *arguments.split()], cwd=folder, stdout=out, stderr=err)
    try:
        yield Process(child, stdout, stderr)
    finally:
        child.kill()
        child.wait()


@contextmanager
def start_station(binary: Path, scheme: str, config: str = "") -> Iterator[tuple[Path, str]]:
    """Yields a folder with the release's files, and the flag that selects the station."""
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        for fixture in FIXTURES.iterdir():
            Path(shutil.copy(fixture, folder)).chmod(0o600)
        (folder / "station.toml").write_text(config)
        arguments = f"station --listen {scheme}://127.0.0.1:0 --key station.key"
        with start(binary, folder, f"{arguments} --config station.toml") as station:
            yield folder, station.wait_for(r"(--station \S+)\n")[1]


def check_exchange(publisher: Path, station: Path, subscriber: Path, scheme: str) -> None:
    """Sends sealed facts from a member. The subscriber stops halfway and then resumes."""
    lines = [f"line {number}\n" for number in range(200)]
    with start_station(station, scheme) as (folder, address):
        (folder / "input").write_text("".join(lines))
        shared = f"demo/acme/lines --keys group.keys {address}"
        sub = f"sub {shared} --from members --sources sources.toml --resume resume --count 100"
        with start(subscriber, folder, sub) as first:
            first.wait_for("carried by 1 of")
            with start(publisher, folder, f"pub {shared} input --key node.key --rate 400") as pub:
                pub.expect()
            first.expect(stdout="".join(lines[:100]))
        # The publisher's version takes over, so position files cross versions in both directions.
        with start(
            publisher, folder, sub.replace("members --sources sources.toml", "open")
        ) as second:
            second.expect(stdout="".join(lines[100:]))


def check_topic_limit(node: Path, station: Path) -> None:
    """A released publisher must understand the refusal at the topic limit."""
    with start_station(station, "tcp", "[station.limits]\ntopics = 2\n") as (folder, address):
        (folder / "input").write_text("hello\n")
        with start(node, folder, f"sub demo/** --from open {address}") as sub:
            sub.wait_for("carried by 1 of")
            for topic, code in [("a", 0), ("b", 0), ("c", EXIT_REFUSED)]:
                with start(node, folder, f"pub demo/{topic} input {address}") as pub:
                    pub.expect(code)


def check_mesh(node: Path, station: Path, scheme: str) -> None:
    """Sends facts between nodes at two stations. A restart of one station must cause a gap."""
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))

        def run(binary: Path, arguments: str) -> Process:
            return stack.enter_context(start(binary, folder, arguments))

        def run_station(key: str, peer: str) -> tuple[Process, str]:
            flags = f"--listen {scheme}://127.0.0.1:0 --key {key} --mesh-name demo --peer {peer}"
            process = run(station, f"station {flags}")
            return process, process.wait_for(r"--station (\S+)\n")[1]

        ids = {key: run(node, f"keygen {key}").wait_for("[0-9a-f]{64}")[0] for key in "ab"}
        # B has no port yet, so A gets one that refuses connections. B's dial makes the link.
        unused = stack.enter_context(socket.socket())
        unused.bind(("127.0.0.1", 0))
        a, at_a = run_station("a", f"{scheme}://{ids['b']}@127.0.0.1:{unused.getsockname()[1]}")
        b, at_b = run_station("b", at_a)
        a.wait_for("connected to 1 of 1 peers")

        lines = "".join(f"line {number}\n" for number in range(200))
        (folder / "input").write_text(lines)
        for source, destination in [(at_a, at_b), (at_b, at_a)]:
            sub = run(node, f"sub demo/** --from open --count 200 --station {destination}")
            sub.wait_for("carried by 1 of")
            run(node, f"pub demo/lines input --station {source}").expect()
            sub.expect(stdout=lines)

        sub = run(node, f"sub demo/lines --from open --json --station {at_a}")
        sub.wait_for("carried by 1 of")
        b.child.kill()
        _, at_b = run_station("b", at_a)
        sub.wait_for('"gap".*"peer_interrupted"')
        run(node, f"pub demo/lines input --station {at_b}").expect()
        sub.wait_for("line 199")


def check_wire() -> None:
    versions = {"released": build_released(), "current": build_current()}
    for names in itertools.product(versions, repeat=3):
        if len(set(names)) == 1:
            continue
        publisher, station, subscriber = (versions[name] for name in names)
        for scheme in ("tcp", "tls"):
            print("{} publisher, {} station, {} subscriber,".format(*names), scheme, flush=True)
            check_exchange(publisher, station, subscriber, scheme)
    print("released nodes at the topic limit of a current station", flush=True)
    check_topic_limit(versions["released"], versions["current"])
    for scheme in ("tcp", "tls"):
        print("released nodes across a current mesh,", scheme, flush=True)
        check_mesh(versions["released"], versions["current"], scheme)


def check_source() -> None:
    """Compiles the release's examples, integration tests and command as an outside package."""
    tree, package = released_tree(), WORK / "programs"
    manifest = (ROOT / "scripts/released-programs.toml").read_text().replace("ROOT", str(ROOT))
    patterns = ["examples/*.rs", "tests/*.rs", "tests/*/main.rs", "src/main.rs"]
    crates = [tree / "core", *(tree / "drivers").iterdir()]
    programs = sorted(path for c in crates for pattern in patterns for path in c.glob(pattern))
    for path in programs:
        name = "-".join(path.relative_to(tree).with_suffix("").parts)
        manifest += f'\n[[test]]\nname = "{name}"\npath = "{path}"\n'
    package.mkdir(exist_ok=True)
    (package / "Cargo.toml").write_text(manifest)
    shutil.copy(ROOT / "Cargo.lock", package)
    command = ["cargo", "check", "--tests", "--keep-going", "--target-dir", str(WORK)]
    environment = dict(os.environ, CARGO_BIN_EXE_tidings="tidings")
    subprocess.run(command, cwd=package, env=environment, check=True)
    print(f"{len(programs)} programs of {RELEASE} compile unchanged")


def main() -> None:
    checks = {"wire": check_wire, "source": check_source}
    parser = argparse.ArgumentParser(description="Checks this tree against the last release.")
    parser.add_argument("check", choices=checks)
    checks[parser.parse_args().check]()


if __name__ == "__main__":
    main()
