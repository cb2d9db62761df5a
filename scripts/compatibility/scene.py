"""Runs released and current commands as processes."""

import json
import platform
import re
import shutil
import socket
import subprocess
import tempfile
import time
import urllib.request
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from typing import Any

TIMEOUT = 60
EXIT_REFUSED = 4
LINES = [f"line {number}\n" for number in range(200)]

# A description, and a function that raises an error if the check fails.
Check = tuple[str, Callable[[], None]]


class Failure(Exception):
    """A process did not do what the check expects."""


@dataclass
class Process:
    """A running command whose output goes to files."""

    child: subprocess.Popen[bytes]
    stdout: Path
    stderr: Path

    def log(self) -> str:
        return self.stdout.read_text() + self.stderr.read_text()

    def failure(self, what: str) -> Failure:
        return Failure(f"{self.child.args!r} {what}:\n{self.log()[-4000:]}")

    def wait_for(self, pattern: str) -> re.Match[str]:
        deadline = time.monotonic() + TIMEOUT
        while True:
            has_exited = self.child.poll() is not None
            if found := re.search(pattern, self.log()):
                return found
            if has_exited or time.monotonic() > deadline:
                raise self.failure(f"never printed {pattern!r}")
            time.sleep(0.02)

    def output(self, code: int = 0) -> str:
        """Waits for this exit code, and returns the standard output."""
        try:
            actual = self.child.wait(TIMEOUT)
        except subprocess.TimeoutExpired:
            raise self.failure("did not exit") from None
        if actual != code:
            raise self.failure(f"exited with {actual} in place of {code}")
        return self.stdout.read_text()

    def expect(self, code: int = 0, stdout: str = "") -> None:
        if self.output(code) != stdout:
            raise self.failure(f"did not print the {len(stdout.splitlines())} expected lines")

    def send(self, text: str) -> None:
        assert self.child.stdin
        self.child.stdin.write(text.encode())
        self.child.stdin.flush()

    def end_input(self) -> None:
        """Closes a publisher's standard input, and expects it to succeed."""
        assert self.child.stdin
        self.child.stdin.close()
        self.expect()

    def stop(self) -> None:
        """Sends SIGTERM, and expects a normal end."""
        self.child.terminate()
        self.output()

    def kill(self) -> None:
        self.child.kill()
        self.child.wait()


class Station(Process):
    @property
    def address(self) -> str:
        return self.wait_for(r"--station (\S+)\n")[1]

    @property
    def flag(self) -> str:
        return f"--station {self.address}"

    def counter(self, name: str) -> int:
        url = self.wait_for(r"(http://\S+)/metrics")[1]
        without_proxy = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with without_proxy.open(f"{url}/status", timeout=TIMEOUT) as response:
            return int(json.load(response)["counters"][name])


class Scene(ExitStack):
    """Processes that share a temporary folder and end together. The file `input` holds `LINES`."""

    def __init__(self, scheme: str = "tcp") -> None:
        super().__init__()
        self.scheme = scheme
        self.folder = Path(self.enter_context(tempfile.TemporaryDirectory()))
        self.write("input", "".join(LINES))
        self.port = self.reserve_port()

    def reserve_port(self) -> int:
        """Returns a port that no other program can take while a server restarts on it."""
        # A server that also sets the option can still listen on it.
        reserved = self.enter_context(socket.socket())
        reserved.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        reserved.bind(("127.0.0.1", 0))
        return int(reserved.getsockname()[1])

    def write(self, name: str, text: str) -> None:
        (self.folder / name).write_text(text)

    def read(self, name: str) -> str:
        return (self.folder / name).read_text()

    def start(
        self, binary: Path, arguments: str, piped: bool = False, under: Sequence[str] = ()
    ) -> Process:
        """Starts a program, or lets the command `under` start it.

        In `arguments`, `:PORT` names the scene's port. With `piped`, the standard output goes to
        `child.stdout` in place of its file.
        """
        arguments = arguments.replace(":PORT", f":{self.port}")
        logs = Path(tempfile.mkdtemp(dir=self.folder))
        stdout, stderr = logs / "stdout", logs / "stderr"
        with stdout.open("wb") as out, stderr.open("wb") as err:
            command = [*under, str(binary), *arguments.split()]
            child = subprocess.Popen(
                command,
                cwd=self.folder,
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE if piped else out,
                stderr=err,
            )
        process = Process(child, stdout, stderr)
        self.callback(process.kill)
        return process

    def run(self, binary: Path, arguments: str) -> str:
        """Runs a command that must succeed, and returns its standard output."""
        return self.start(binary, arguments).output()

    def keygen(self, binary: Path, file: str) -> str:
        """Creates a key, and returns its node id."""
        process = self.start(binary, f"keygen {file}")
        process.output()
        return process.wait_for("[0-9a-f]{64}")[0]

    def subscribe(self, binary: Path, arguments: str, piped: bool = False) -> Process:
        """Starts a subscriber, and waits until a station has accepted the subscription."""
        subscriber = self.start(binary, f"sub {arguments}", piped)
        subscriber.wait_for("carried by [1-9]")
        return subscriber

    def station(self, binary: Path, flags: str = "", under: Sequence[str] = ()) -> Station:
        arguments = f"station --listen {self.scheme}://127.0.0.1:0 {flags}"
        process = self.start(binary, arguments, under=under)
        return Station(process.child, process.stdout, process.stderr)

    def peer(self, binary: Path, key: str, peer: str, keeps: bool = False) -> Station:
        flags = f"--key {key} --mesh-name demo --peer {peer} --metrics 127.0.0.1:0"
        if keeps:
            flags += f" --data {key}.data --keep demo=7d"
        return self.station(binary, flags)

    def mesh(self, first: Path, second: Path, keeps: bool = False) -> tuple[Station, Station]:
        """Starts two connected stations with the keys `a` and `b`. The second dials the first."""
        self.keygen(first, "a")
        id_of_b = self.keygen(second, "b")
        # B has no port yet, so A gets one that refuses connections.
        unused = self.enter_context(socket.socket())
        unused.bind(("127.0.0.1", 0))
        at_b = f"{self.scheme}://{id_of_b}@127.0.0.1:{unused.getsockname()[1]}"
        a = self.peer(first, "a", at_b, keeps)
        b = self.peer(second, "b", a.address, keeps)
        a.wait_for("connected to 1 of 1 peers")
        return a, b

    def backbone(self) -> str:
        """Starts JetStream, and returns the flags that put a station on it."""
        return f"--backbone {self.nats()} --backbone-realm demo"

    def nats(self, store: str = "nats") -> str:
        """Starts JetStream on the folder `store`, and returns its URL."""
        server = shutil.which("nats-server") or shutil.which("/usr/sbin/nats-server")
        if not server:
            raise Failure("nats-server is missing: install it, for example with apt-get")
        flags = f"--jetstream --store_dir {store} --addr 127.0.0.1 --port -1"
        host = self.start(Path(server), flags).wait_for(r"client connections on (\S+)\n")[1]
        return f"nats://{host}"


def objects(lines: str) -> list[dict[str, Any]]:
    return [json.loads(line) for line in lines.splitlines()]


def shifted_clock(offset: str) -> list[str]:
    """Returns the command that starts a program with its wall clock shifted, as by `-1h`.

    The command `faketime` passes no signal on. It also fails if a killed process with the same id
    has left its semaphore behind.
    """
    library = Path(f"/usr/lib/{platform.machine()}-linux-gnu/faketime/libfaketimeMT.so.1")
    if not library.exists():
        raise Failure("libfaketime is missing: install faketime, for example with apt-get")
    return ["env", f"LD_PRELOAD={library}", f"FAKETIME={offset}", "FAKETIME_DONT_FAKE_MONOTONIC=1"]
