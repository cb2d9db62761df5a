"""Nodes that close, lose their link or sleep while calls are under way."""

import asyncio
import platform
import signal
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

import pytest
from conftest import PATIENCE, until
from relay import Relay

import tidings
from tidings import aio

SERVICE = Path(__file__).parents[1] / "examples/service.py"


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


def test_close_refuses_unread_requests_and_fails_one_that_is_held_too_long(node, ask):
    _service, later = node.serve("demo", "p"), node.serve("demo", "later")
    unread = ask(timeout=10)
    time.sleep(0.2)
    forgotten = ask(procedure="later")
    held = later.next(PATIENCE)
    node.close()
    assert unread.exception().reason == "no_responder"
    assert "closed before its handler replied" in str(forgotten.exception())
    assert held.reply(b"late") is False


def test_close_waits_for_handlers_which_may_still_send(station):
    async def handle(node, request):
        await asyncio.sleep(0.3)
        await node.send("demo/a", 1)
        request.reply(b"done")

    async def main():
        async with aio.open(station.address) as caller:
            async with aio.open(station.address) as node:
                service = await node.serve("demo", "p")
                replies = asyncio.gather(*(caller.call("demo", node.id, "p") for _ in range(10)))
                requests = [await service.next() for _ in range(10)]
                handlers = asyncio.gather(*(handle(node, request) for request in requests))
            await handlers
            assert await replies == [b"done"] * 10

    asyncio.run(main())


def test_overlapping_closes_share_their_failure_and_the_earliest_deadline(server, caplog):
    station = server()
    node = tidings.open(station.address)
    station.signal(signal.SIGSTOP)
    for number in range(100):
        node.submit("demo/a", number)
    with ThreadPoolExecutor() as pool:
        patient = pool.submit(node.close, 3600)
        until(lambda: "waiting up to" in caplog.text)
        closes = [pool.submit(node.close, 0.2), patient]
        assert [close.exception(PATIENCE).unknown for close in closes] == [100, 100]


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


def test_no_call_fails_while_the_example_service_is_replaced_twenty_times(team, spawn):
    def start():
        service = spawn(sys.executable, SERVICE, "alice/node.toml")
        return service, service.expect("serving as")

    def keep_calling():
        while not is_over.is_set():
            try:
                replies.append(bob.call("demo", target, "shout", b"hello", timeout=PATIENCE / 2))
            except tidings.CallError as error:
                assert error.reason == "no_responder"
                time.sleep(0.1)

    def await_replies():
        wanted = len(replies) + 40
        until(lambda: len(replies) >= wanted)

    (service, target), replies, is_over = start(), [], threading.Event()
    with tidings.open("bob/node.toml") as bob, ThreadPoolExecutor(20) as pool:
        callers = [pool.submit(keep_calling) for _ in range(20)]
        try:
            for _ in range(20):
                await_replies()
                service.signal(signal.SIGTERM)
                service.finish()
                service, _ = start()
        finally:
            is_over.set()
        for caller in callers:
            caller.result()
        with pytest.raises(tidings.CallError, match="sent no reply"):
            bob.call("demo", target, "shout", b"\xff")
        assert bob.call("demo", target, "shout", b"hello") == b"HELLO"
    assert set(replies) == {b"HELLO"}


# `finish` used to take a minute in these cases. The margin is for a busy host.
PROMPTLY = 20

CLOSES_IN_ITS_HANDLER = """
    import signal, sys, tidings
    node = tidings.open(sys.argv[1], key="key", outbox="outbox")
    def stop(*_):
        node.close()
        sys.exit()
    signal.signal(signal.SIGTERM, stop)
    node.send("demo/a", 0)
    print("sending")
    while True:
        node.send("demo/a", 1)
"""
STOPS_ITS_LOOP = """
    import asyncio, signal, sys, tidings
    async def main():
        node = await tidings.aio.open(sys.argv[1], key="key", outbox="outbox")
        print("sending")
        while True:
            await node.send("demo/a", 1)
    loop = asyncio.new_event_loop()
    loop.add_signal_handler(signal.SIGTERM, loop.stop)
    task = loop.create_task(main())
    loop.run_forever()
"""


@pytest.mark.parametrize("code", [CLOSES_IN_ITS_HANDLER, STOPS_ITS_LOOP], ids=["thread", "task"])
def test_close_does_not_wait_for_a_send_that_a_signal_has_interrupted(station, key, script, code):
    sensor = script(code, station.address)
    sensor.expect("sending")
    time.sleep(0.2)
    began = time.monotonic()
    sensor.signal(signal.SIGTERM)
    sensor.finish()
    assert time.monotonic() - began < PROMPTLY


def test_close_waits_only_briefly_for_a_send_without_a_link(station, node):
    station.close()
    until(lambda: node.links[0].state != "up")
    with ThreadPoolExecutor() as pool:
        send = pool.submit(node.send, "demo/a", 1)
        time.sleep(0.2)
        began = time.monotonic()
        node.close()
        assert time.monotonic() - began < PROMPTLY
        assert isinstance(send.exception(), tidings.NotAccepted | tidings.Closed)
