#!/usr/bin/env python3
"""Checks this tree against the last release.

    scripts/compatibility.py wire      runs released and current processes against each other
    scripts/compatibility.py source    compiles the release's programs against the current crates

Both checks read the release from the git history.
"""

import argparse
import itertools
import json
import os
import re
import shutil
import socket
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Callable, Iterator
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
        child = subprocess.Popen(
            [binary, *arguments.split()], cwd=folder, stdin=subprocess.PIPE, stdout=out, stderr=err
        )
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


class Scene(ExitStack):
    """Processes that share a temporary folder and end together."""

    def __init__(self, station: Path, scheme: str = "tcp") -> None:
        super().__init__()
        self.binary, self.scheme = station, scheme
        self.folder = Path(self.enter_context(tempfile.TemporaryDirectory()))

    def run(self, binary: Path, arguments: str) -> Process:
        return self.enter_context(start(binary, self.folder, arguments))

    def station(self, flags: str = "") -> Process:
        ports = f"--listen {self.scheme}://127.0.0.1:0 --metrics 127.0.0.1:0"
        return self.run(self.binary, f"station {ports} {flags}")

    def member(self, key: str, peer: str) -> Process:
        return self.station(f"--key {key} --mesh-name demo --peer {peer}")

    def mesh(self, keygen: Path) -> list[Process]:
        """Starts two connected stations with the keys `a` and `b`."""
        ids = {key: self.run(keygen, f"keygen {key}").wait_for("[0-9a-f]{64}")[0] for key in "ab"}
        # B has no port yet, so A gets one that refuses connections. B's dial makes the link.
        unused = self.enter_context(socket.socket())
        unused.bind(("127.0.0.1", 0))
        a = self.member("a", f"{self.scheme}://{ids['b']}@127.0.0.1:{unused.getsockname()[1]}")
        b = self.member("b", address_of(a))
        a.wait_for("connected to 1 of 1 peers")
        return [a, b]


def address_of(station: Process) -> str:
    return station.wait_for(r"--station (\S+)\n")[1]


def counter_of(station: Process, name: str) -> int:
    url = station.wait_for(r"(http://\S+)/metrics")[1]
    without_proxy = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with without_proxy.open(f"{url}/status", timeout=TIMEOUT) as response:
        return int(json.load(response)["counters"][name])


def send_both_ways(scene: Scene, node: Path, at_a: str, at_b: str) -> None:
    lines = "".join(f"line {number}\n" for number in range(200))
    (scene.folder / "input").write_text(lines)
    for source, destination in [(at_a, at_b), (at_b, at_a)]:
        sub = scene.run(node, f"sub demo/** --from open --count 200 --station {destination}")
        sub.wait_for("carried by 1 of")
        scene.run(node, f"pub demo/lines input --station {source}").expect()
        sub.expect(stdout=lines)


def check_mesh(node: Path, station: Path, scheme: str) -> None:
    """Sends facts between nodes at two stations. A restart of one station must cause a gap."""
    with Scene(station, scheme) as scene:
        a, b = scene.mesh(node)
        at_a, at_b = address_of(a), address_of(b)
        send_both_ways(scene, node, at_a, at_b)

        sub = scene.run(node, f"sub demo/lines --from open --json --station {at_a}")
        sub.wait_for("carried by 1 of")
        b.child.kill()
        at_b = address_of(scene.member("b", at_a))
        sub.wait_for('"gap".*"peer_interrupted"')
        scene.run(node, f"pub demo/lines input --station {at_b}").expect()
        sub.wait_for("line 199")


def check_backbone(node: Path, station: Path) -> None:
    """Sends facts between nodes at two stations on JetStream, with default settings."""
    server = shutil.which("nats-server") or shutil.which("/usr/sbin/nats-server")
    if not server:
        sys.exit("nats-server is missing: install it, for example with apt-get")
    with Scene(station) as scene:
        nats = scene.run(Path(server), "--jetstream --store_dir nats --addr 127.0.0.1 --port -1")
        host = nats.wait_for(r"client connections on (\S+)\n")[1]
        flags = f"--backbone nats://{host} --backbone-realm demo"
        at_a, at_b = (address_of(scene.station(flags)) for _ in range(2))
        send_both_ways(scene, node, at_a, at_b)


def feed(publisher: Process, is_enough: Callable[[int], bool]) -> int:
    """Writes lines as fast as the publisher reads them, and returns their number."""
    assert publisher.child.stdin
    count, deadline = 0, time.monotonic() + TIMEOUT
    while not is_enough(count):
        if time.monotonic() > deadline:
            sys.exit(f"the stream had no effect after {count} lines:\n{publisher.log()}")
        publisher.child.stdin.write(500 * (255 * b"x" + b"\n"))
        count += 500
    return count


def check_join(released: Path, current: Path, layout: str) -> None:
    """A released subscriber joins a stream at full speed, and must get all the rest of it."""
    with Scene(current) as scene:
        if layout == "mesh":
            sources, sinks = ([station] for station in scene.mesh(current))
        else:
            sources = sinks = [scene.station() for _ in range(1 if layout == "one station" else 2)]
        pub_at, sub_at = (
            " ".join(f"--station {address_of(station)}" for station in stations)
            for stations in (sources, sinks)
        )
        sub = f"sub demo/lines --from open --json {sub_at}"
        new = scene.run(current, sub)
        new.wait_for("carried by")
        pub = scene.run(current, f"pub demo/lines {pub_at}")
        total = feed(pub, lambda _: all(counter_of(sink, "batch_signed") > 1000 for sink in sinks))
        old = scene.run(released, sub)
        total += feed(pub, lambda _: "carried by" in old.stderr.read_text())
        admitted = max(counter_of(source, "admitted") for source in sources)
        total += feed(pub, lambda count: count >= 1000)
        pub.child.communicate(timeout=TIMEOUT)
        pub.expect()
        expect_rest(new, 1, total)
        expect_rest(old, admitted + 1, total)
        if not any(counter_of(source, "turned_back") for source in sources):
            sys.exit("the publisher was not signing batches when the released subscriber joined")


def expect_rest(subscriber: Process, first: int, last: int) -> None:
    """Expects no notice, and every fact from `first` or earlier up to `last`, once and in order."""
    subscriber.wait_for(rf'"seq":{last}\b.*\n')
    items = [json.loads(line) for line in subscriber.stdout.read_text().splitlines()]
    # A second station may still deliver facts from before the start, marked as late.
    numbers = [item.get("seq", item) for item in items if not item.get("late")]
    expected = range(min(first, last + 1 - len(numbers)), last + 1)
    for got, wanted in zip(reversed([None, *numbers]), reversed(expected), strict=False):
        if got != wanted:
            sys.exit(f"{subscriber.child.args!r} printed {got} in place of fact {wanted}")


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
    print("released nodes across a current backbone", flush=True)
    check_backbone(versions["released"], versions["current"])
    for layout in ("one station", "two stations", "mesh"):
        print("a released subscriber joins a batch-signed stream,", layout, flush=True)
        check_join(versions["released"], versions["current"], layout)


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
