"""Stations, realms and processes for the tests. `TIDINGS` names the command, if PATH lacks it."""

import contextlib
import itertools
import os
import queue
import shutil
import signal
import socket
import subprocess
import sys
import textwrap
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from hypothesis import HealthCheck, settings

import tidings

COMMAND = os.environ.get("TIDINGS") or shutil.which("tidings")
# The seconds after which a wait counts as a hang.
PATIENCE = 90

examples = settings(
    max_examples=200, deadline=None, database=None, suppress_health_check=list(HealthCheck)
)


class Process:
    """A child whose output, with its standard error, arrives line by line."""

    def __init__(self, arguments, **options):
        self.popen = subprocess.Popen(
            arguments,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            **options,
        )
        self.output = ""
        self._lines = queue.Queue()
        threading.Thread(target=self._read, daemon=True).start()

    def _read(self):
        with self.popen.stdout as lines:
            for line in lines:
                self._lines.put(line)
        self._lines.put("")

    def _next_line(self):
        try:
            line = self._lines.get(timeout=PATIENCE)
        except queue.Empty:
            pytest.fail(f"the process hangs after:\n{self.output}")
        self.output += line
        return line

    def expect(self, text):
        """Returns the rest of the next line that contains `text`."""
        while text not in (line := self._next_line()):
            assert line, f"the process ended without {text!r}:\n{self.output}"
        return line.partition(text)[2].strip()

    def tell(self):
        """Answers one `input()`."""
        print(file=self.popen.stdin, flush=True)

    def signal(self, number):
        self.popen.send_signal(number)
        if number == signal.SIGSTOP:
            os.waitpid(self.popen.pid, os.WUNTRACED)

    def finish(self, code=0):
        """Waits for the exit, and returns all output."""
        while self._next_line():
            pass
        assert self.popen.wait(PATIENCE) == code, self.output
        return self.output

    def kill(self):
        self.popen.kill()
        self.popen.wait()
        self.popen.stdin.close()


@pytest.fixture(autouse=True)
def in_own_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.fixture
def spawn():
    started = []

    def start(*arguments, **options):
        started.append(Process(arguments, **options))
        return started[-1]

    yield start
    for process in started:
        process.kill()


@pytest.fixture
def command(spawn):
    """Starts the command with a line of arguments."""
    assert COMMAND, "install tidings-cli, or set TIDINGS to the command"
    return lambda line, *more: spawn(COMMAND, *line.split(), *more)


@pytest.fixture
def script(spawn, tmp_path):
    """Starts Python code in an interpreter of its own."""

    def start(code, *arguments):
        # A shell's background job inherits an ignored SIGINT.
        head = "import signal; signal.signal(signal.SIGINT, signal.default_int_handler)\n"
        file = tmp_path / f"script_{abs(hash(code))}.py"
        # An earlier process may be reading the same script.
        if not file.exists():
            file.write_text(head + textwrap.dedent(code))
        return spawn(sys.executable, "-u", file, *arguments)

    return start


@pytest.fixture
def free_address():
    """Returns addresses that no other test can take, even while their station is down."""
    with contextlib.ExitStack() as sockets:

        def reserve():
            reserved = sockets.enter_context(socket.socket())
            # A station also sets this option, so it can still listen on the port.
            reserved.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            reserved.bind(("127.0.0.1", 0))
            return f"tcp://127.0.0.1:{reserved.getsockname()[1]}"

        yield reserve


@pytest.fixture
def server(command, free_address):
    """Starts `tidings station`, which a test can stop, kill, restart or restrict."""

    def start(flags="", address=None):
        address = address or free_address()
        listen = "tcp://" + address.rpartition("@")[2].removeprefix("tcp://")
        process = command(f"station --listen {listen} {flags}")
        process.address = process.expect("listening on").split()[0]
        return process

    return start


@pytest.fixture
def team(command):
    """A realm of `tidings up` with the members alice and bob."""
    flags = "--keep 7d --presence members --listen tcp://127.0.0.1:0"
    up = command(f"up team --group demo/acme {flags}")
    up.expect("invite team")
    for name in "alice", "bob":
        command(f"invite team {name}").finish()
    return up


@pytest.fixture
def station():
    with tidings.testing.Station(keep="demo") as station:
        yield station


@pytest.fixture
def node(station):
    with tidings.open(station.address) as node:
        yield node


@pytest.fixture
def ask(station, node):
    """Calls a procedure, by default `p` of `node`, from another node, in the background."""
    with ThreadPoolExecutor() as pool, tidings.open(station.address) as caller:

        def ask(body=b"", timeout=PATIENCE, target=node.id, procedure="p"):
            return pool.submit(caller.call, "demo", target, procedure, body, timeout=timeout)

        ask.id = caller.id
        yield ask


@pytest.fixture
def nowhere(free_address):
    """An address at which no station listens."""
    return free_address()


@pytest.fixture
def key():
    tidings.create_key("key")
    return "key"


@pytest.fixture
def exchange(node):
    """Sends a value, checks that it has the next number, and returns what arrives."""
    reader, numbers = node.read("live/a", sources="open"), itertools.count(1)

    def send(value, **options):
        node.send("live/a", value, **options)
        fact = reader.next_fact(PATIENCE)
        assert fact.seq == next(numbers)
        return fact.payload

    return send


def typed(value):
    """Unlike `==`, the result tells 1 from True and 1.0, and 0.0 from -0.0."""
    if isinstance(value, list | tuple):
        return [typed(item) for item in value]
    if isinstance(value, dict):
        return {key: typed(item) for key, item in value.items()}
    return repr(value)


def history(node, filter="demo/**"):
    """The facts that the station has."""
    return list(node.read(filter, sources="open", since="start", until_now=True).facts())


def payloads(facts):
    return [fact.payload for fact in facts]


def take(reader, count):
    return [reader.next_fact(PATIENCE) for _ in range(count)]


def until(condition):
    end = time.monotonic() + PATIENCE
    while not condition():
        assert time.monotonic() < end, "the condition never came true"
        time.sleep(0.01)
