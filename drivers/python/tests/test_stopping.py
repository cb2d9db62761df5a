"""Nodes that close, lose their link or sleep while calls are under way."""

import asyncio
import platform
import time
from contextlib import closing
from pathlib import Path

import pytest
from conftest import PATIENCE, until
from relay import Relay

import tidings
from tidings import aio


@pytest.fixture
def relay(station):
    with closing(Relay(station.address, round_trip=0.3)) as relay:
        yield relay


def test_every_reply_of_a_distant_service_that_stops_arrives(station, relay, script):
    code = """
        import sys, tidings
        with tidings.open(sys.argv[1]) as node:
            service = node.serve("demo", "p")
            print("serving", node.id)
            for request in [service.next() for _ in range(100)]:
                assert request.reply(request.body)
    """
    child = script(code, relay.address)
    target = child.expect("serving")
    bodies = [bytes([number]) for number in range(100)]

    async def main():
        async with aio.open(station.address) as node:
            calls = (node.call("demo", target, "p", body, timeout=30) for body in bodies)
            return await asyncio.gather(*calls, return_exceptions=True)

    replies = asyncio.run(main())
    assert sum(reply == body for reply, body in zip(replies, bodies, strict=True)) == 100
    child.finish()


def test_close_lets_the_sends_of_other_tasks_get_their_outcomes(relay):
    async def main():
        async with aio.open(relay.address) as node:
            sends = asyncio.gather(*(node.send("demo/a", number) for number in range(50)))
            await asyncio.sleep(0)
        assert all(accepted.routed for accepted in await sends)

    asyncio.run(main())


def test_close_refuses_unread_requests_and_does_not_wait_for_a_held_one(node, ask):
    _service, later = node.serve("demo", "p"), node.serve("demo", "later")
    unread = ask(timeout=10)
    time.sleep(0.2)
    ask(procedure="later")
    held = later.next(PATIENCE)
    node.close()
    assert unread.exception().reason == "no_responder"
    assert held.reply(b"late") is False


def test_a_reply_outlasts_its_link(relay, ask):
    with tidings.open(relay.address) as target:
        service = target.serve("demo", "p")
        reply = ask(target=target.id)
        request = service.next(PATIENCE)
        relay.cut()
        until(lambda: target.links[0].state != "up")
        assert request.reply(b"answer")
        relay.restore()
    assert reply.result() == b"answer"


def test_a_service_gets_no_request_that_expired_while_it_slept(station, ask, script, monkeypatch):
    library = Path(f"/usr/lib/{platform.machine()}-linux-gnu/faketime/libfaketimeMT.so.1")
    assert library.exists(), "libfaketime is missing: apt-get install faketime"
    # In a suspend, only the wall clock goes on.
    monkeypatch.setenv("LD_PRELOAD", str(library))
    monkeypatch.setenv("FAKETIME", "+0")
    monkeypatch.setenv("FAKETIME_NO_CACHE", "1")
    monkeypatch.setenv("FAKETIME_DONT_FAKE_MONOTONIC", "1")
    code = """
        import os, sys, tidings
        with tidings.open(sys.argv[1]) as node:
            service, later = node.serve("demo", "p"), node.serve("demo", "later")
            print("serving", node.id)
            held = later.next()
            os.environ["FAKETIME"] = "+2m"
            service.next().reply(b"served")
    """
    target = script(code, station.address).expect("serving")
    expired = ask(target=target, timeout=30)
    time.sleep(0.2)
    ask(target=target, procedure="later")
    with pytest.raises(tidings.CallError) as raised:
        expired.result()
    assert raised.value.reason == "busy"
