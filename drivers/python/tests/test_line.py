"""Calls that wait for room keep their order, and can be given up."""

import asyncio
import signal
import time

import pytest
from conftest import history, payloads, take

import tidings
from tidings import aio


@pytest.fixture
def station(server):
    """A station that a test can stop, so that calls must wait."""
    return server("--data data --keep demo=1d")


def resume_and_block_the_loop(station, seconds):
    station.signal(signal.SIGCONT)
    time.sleep(seconds)


@pytest.mark.parametrize("blocked_for", [0, 2])
def test_concurrent_submissions_keep_their_order(station, node, blocked_for):
    async def main():
        async with aio.open(station.address) as sender:
            station.signal(signal.SIGSTOP)
            earlier = asyncio.gather(*(sender.submit("demo/a", it) for it in range(4000)))
            await asyncio.sleep(0)
            resume_and_block_the_loop(station, blocked_for)
            later = (sender.submit("demo/a", it) for it in range(4000, 5000))
            await asyncio.gather(earlier, *later)

    asyncio.run(main())
    assert payloads(history(node)) == list(range(5000))


def test_a_stall_gives_one_warning_and_a_waiting_call_is_not_polled(station, caplog, monkeypatch):
    count, sleeps = 5000, []
    sleep = tidings._loop_wait._Waiters.sleep_in_line

    def counted(*arguments):
        sleeps.append(None)
        return sleep(*arguments)

    monkeypatch.setattr(tidings._loop_wait._Waiters, "sleep_in_line", counted)

    async def main():
        async with aio.open(station.address) as node:
            station.signal(signal.SIGSTOP)
            calls = asyncio.gather(*(node.submit("demo/a", it) for it in range(count)))
            while "waiting up to" not in caplog.text:
                await asyncio.sleep(0.1)
            await asyncio.sleep(1.5)
            assert caplog.text.count("waiting up to") == 1
            station.signal(signal.SIGCONT)
            await calls

    asyncio.run(main())
    assert count / 2 < len(sleeps) <= count


def test_a_cancelled_wait_for_room_sends_nothing(station, node):
    async def submit(sender, value):
        await sender.room()
        sender.submit_now("demo/a", value)

    async def main():
        async with aio.open(station.address) as sender:
            station.signal(signal.SIGSTOP)
            sent = 0
            with pytest.raises(tidings.Unreachable):
                while True:
                    sender.submit_now("demo/a", sent)
                    sent += 1
            waits = [asyncio.create_task(submit(sender, "cancelled")) for _ in range(10_000)]
            await asyncio.sleep(0)
            resume_and_block_the_loop(station, 0.5)
            assert all(wait.cancel() for wait in waits)
            await asyncio.wait(waits)
            await submit(sender, sent)
            return sent + 1

    sent = asyncio.run(main())
    assert payloads(history(node)) == list(range(sent))


def test_a_submission_that_is_cancelled_too_late_is_sent_with_one_warning(station, node, caplog):
    async def main():
        async with aio.open(station.address) as sender:
            station.signal(signal.SIGSTOP)
            calls = [asyncio.create_task(sender.submit("demo/a", it)) for it in range(3000)]
            await asyncio.sleep(0)
            station.signal(signal.SIGCONT)
            # This blocks the event loop, so no waiting call learns that it has been taken.
            with node.read("demo/a", sources="open", since="start") as reader:
                assert payloads(take(reader, 3000)) == list(range(3000))
            assert sum(call.cancel() for call in calls) > 1
            await asyncio.wait(calls)

    asyncio.run(main())
    assert caplog.text.count("was cancelled after the node had taken its fact") == 1
