"""A handler of the root logger that publishes, and so also gets the package's own messages."""

import signal

import pytest
from conftest import history, payloads

import tidings

HANDLER = """
import logging, sys, tidings

node = tidings.open(sys.argv[1])

class Publisher(logging.Handler):
    def emit(self, record):
        getattr(node, sys.argv[2])("demo/logs", record.getMessage())

logging.basicConfig(level=logging.INFO, handlers=[Publisher()])
logging.info("started")
node.flush()
input("ready\\n")
"""


@pytest.fixture(params=["send", "submit"])
def start(request, server, script):
    """Runs code after its station has stopped."""

    def start(code):
        station = server("--data data --keep demo=1d")
        child = script(HANDLER + code, station.address, request.param)
        child.expect("ready")
        station.signal(signal.SIGSTOP)
        child.tell()
        return station, child

    return start


def test_close_succeeds_and_its_own_messages_go_to_standard_error(start):
    station, child = start("node.submit('demo/a', 1); node.close()")
    child.expect("waiting up to")
    station.signal(signal.SIGCONT)
    assert "Traceback" not in child.finish()
    with tidings.open(station.address) as node:
        assert "started" in payloads(history(node, "demo/logs"))
        assert payloads(history(node, "demo/a")) == [1]


def test_a_failure_of_closing_is_reported_although_the_handler_cannot_publish_it(start):
    _, child = start("node.submit('demo/a', 1); tidings._lifetime.FINISH = 0")
    output = child.finish(120)
    assert "got no answer" in output and "Traceback" not in output


def test_a_handler_does_not_hold_up_a_call_with_a_timeout(start):
    code = """
try:
    node.send("demo/a", 1, timeout=1.5)
except tidings.TimedOut as error:
    input(f"may arrive: {error.may_arrive}\\n")
node.send("demo/a", 2)
"""
    station, child = start(code)
    assert child.expect("may arrive:") == "True"
    station.signal(signal.SIGCONT)
    child.tell()
    child.finish()
    with tidings.open(station.address) as node:
        assert any("waiting up to" in line for line in payloads(history(node, "demo/logs")))
