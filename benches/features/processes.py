"""Runs one work with one system, on a new server and in new processes. Linux only.

A client's argument is JSON with the fields of `Work` and those that `Run.client` adds. The client
connects, and prints `ready`, which a service follows with its id. After a line of input, it plays
its role, checks each message that it gets, and prints `done`. It then waits, so that its CPU time
can be read.
"""

import json
import os
import re
import select
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import asdict, dataclass
from pathlib import Path
from tempfile import TemporaryDirectory

from rows import BASELINE, JAVASCRIPT, NATS, RUST, SIGNING, TIDINGS, Work

ROOT = Path(__file__).resolve().parents[2]
# The seconds for which a process may be silent.
PATIENCE = 300
DONE = r"(?m)^done$"
CERTIFY = (
    "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=bench "
    "-addext subjectAltName=IP:127.0.0.1,DNS:localhost -addext basicConstraints=CA:FALSE "
    "-keyout server.key -out server.pem"
)


def source(system: str) -> Path:
    """The tree whose clients a system runs. `run` has built that of the baseline."""
    return Path(os.environ["BASELINE_TREE"]) if system == BASELINE else ROOT


def environment(system: str) -> dict[str, str]:
    """The variables with which a process finds the command and the Python package of a system."""
    if system != BASELINE:
        return dict(os.environ)
    target = source(system) / "target"
    path = f"{target / 'release'}:{os.environ['PATH']}"
    return os.environ | {"PATH": path, "PYTHONPATH": str(target / "python/release")}


class Process:
    def __init__(self, arguments: list[str], folder: Path, env: dict[str, str]) -> None:
        pipe, both = subprocess.PIPE, subprocess.STDOUT
        self.child = subprocess.Popen(
            arguments, bufsize=0, cwd=folder, env=env, stdin=pipe, stdout=pipe, stderr=both
        )
        self.output = ""

    def expect(self, pattern: str) -> re.Match[str]:
        while not (found := re.search(pattern, self.output)):
            if not self.read(PATIENCE):
                sys.exit(f"{self.child.args!r} hangs before /{pattern}/:\n{self.output}")
        return found

    def read(self, seconds: float) -> bool:
        """Waits for more output, and returns whether any came."""
        assert self.child.stdout
        if not select.select([self.child.stdout], [], [], seconds)[0]:
            return False
        if not (more := self.child.stdout.read(1 << 16)):
            sys.exit(f"{self.child.args!r} has failed:\n{self.output}")
        self.output += more.decode(errors="replace")
        return True

    def go(self) -> None:
        assert self.child.stdin
        self.child.stdin.write(b"\n")

    def cpu(self) -> float:
        """The seconds of all its threads, from the clock that `clock_getcpuclockid` names."""
        return time.clock_gettime(~self.child.pid << 3 | 2)


@dataclass
class Run:
    system: str
    work: Work
    folder: Path
    stack: ExitStack
    address: str = ""
    service: str = ""
    members: int = 0

    @property
    def is_nats(self) -> bool:
        return self.system in (NATS, SIGNING)

    def start(self, arguments: list[str]) -> Process:
        process = Process(arguments, self.folder, environment(self.system))
        self.stack.enter_context(process.child)
        self.stack.callback(process.child.kill)
        return process

    def output(self, line: str) -> str:
        words, env = line.split(), environment(self.system)
        done = subprocess.run(words, cwd=self.folder, env=env, capture_output=True, check=False)
        if done.returncode:
            sys.exit(f"`{line}` has failed:\n{done.stderr.decode()}")
        return done.stdout.decode()

    def server(self) -> Process:
        if self.is_nats:
            line, ready = "nats-server -js -sd data -a 127.0.0.1 -p -1", r"(127\.0\.0\.1:\d+)\s"
            if self.work.private:
                self.output(CERTIFY)
                line += " --tls --tlscert server.pem --tlskey server.key"
            # JetStream can only sync each message or none, which would be unfair to its streams.
            if self.system == SIGNING and self.work.awaits_each:
                (self.folder / "nats.conf").write_text("jetstream { sync_interval: always }")
                line += " -c nats.conf"
        elif self.work.private:
            line = "tidings up team --group bench/load --keep 7d --listen tls://127.0.0.1:0"
            ready = "group bench/load is (ready)"
        else:
            line = "tidings station --data data --keep bench=1d --listen tcp://127.0.0.1:0"
            ready = r"(tcp://\w+@127\.0\.0\.1:\d+)\s"
        server = self.start(line.split())
        self.address = server.expect(ready)[1]
        if self.is_nats:
            server.expect("Server is ready")
            self.prepare("create")
        return server

    def client(self, language: str, role: str) -> Process:
        address = self.address
        if not self.is_nats and self.work.private:
            self.members += 1
            address = f"member{self.members}.json"
            invitation = self.output(f"tidings invite team member{self.members} --json")
            (self.folder / address).touch(0o600)
            (self.folder / address).write_text(invitation)
        job = asdict(self.work) | {
            "system": self.system if self.is_nats else TIDINGS,
            "language": language,
            "role": role,
            "address": address,
            "certificate": "server.pem" if self.work.private else None,
            "sources": "invited" if self.work.private else "open",
            "outbox": "outbox",
            "service": self.service,
            "at_once": self.work.at_once,
        }
        tree = source(self.system)
        program = {
            RUST: ["tidings-bench-features"],
            JAVASCRIPT: ["node", str(tree / "drivers/js/bench/client.js")],
        }.get(language, [sys.executable, str(tree / "benches/features/client.py")])
        client = self.start([*program, json.dumps(job)])
        self.service = client.expect(r"(?m)^ready ?(\w*)\n")[1]
        return client

    def prepare(self, role: str) -> None:
        client = self.client(RUST, role)
        client.go()
        client.expect(DONE)
        client.child.kill()


@contextmanager
def ready(system: str, language: str, work: Work) -> Iterator[dict[str, list[Process]]]:
    """Yields the processes of each part, once all clients wait for their line of input."""
    with TemporaryDirectory() as folder, ExitStack() as stack:
        run = Run(system, work, Path(folder), stack)
        server = run.server()
        if work.filler:
            run.prepare(work.filler)
        receivers = [run.client(language, work.receiver) for _ in range(work.receivers)]
        sending = RUST if work.rust_sends else language
        sender = [run.client(sending, work.sender)] if work.sender else []
        yield {"sender": sender, "server": [server], "receivers": receivers}


def measure(system: str, language: str, work: Work) -> dict[str, float]:
    """Returns the microseconds of CPU for each message, for each part and for all."""
    with ready(system, language, work) as parts:

        def micros() -> dict[str, float]:
            seconds = {part: sum(map(Process.cpu, group)) for part, group in parts.items()}
            return {part: time * 1e6 / work.count for part, time in seconds.items()}

        before, clients = micros(), parts["receivers"] + parts["sender"]
        for client in clients:
            client.go()
        for client in reversed(clients):
            client.expect(DONE)
        used = {part: after - before[part] for part, after in micros().items()}
        return used | {"all": sum(used.values())}
