"""The calls of `tidings.aio`."""

import asyncio
import contextlib
import inspect
import random
import signal
import time

import pytest
from conftest import PATIENCE, history, payloads, until

import tidings
from tidings import aio


def test_both_interfaces_take_the_same_arguments():
    def parameters(function):
        return inspect.signature(function).parameters

    assert parameters(aio.open) == parameters(tidings.open)
    calls = [name for name in vars(tidings.Node) if not name.startswith("_")]
    # Only a task can be cancelled, so only asyncio needs these two.
    own = ("_", "room", "submit_now")
    assert calls == [name for name in vars(aio.Node) if not name.startswith(own)]
    for name in calls:
        assert parameters(getattr(aio.Node, name)) == parameters(getattr(tidings.Node, name))


def test_a_node_serves_one_event_loop_after_another(station):
    async def start():
        node = await asyncio.create_task(aio.open(station.address))
        await asyncio.gather(*(node.send("demo/a", number) for number in range(200)))
        return node

    async def read(node):
        async with node:
            reader = await node.read("demo/a", sources="open", since="start", until_now=True)
            async with reader:
                return [item async for item in reader]

    *facts, notice = asyncio.run(read(asyncio.run(start())))
    assert (payloads(facts), notice.notice) == (list(range(200)), "caught_up")


def test_the_nodes_thread_wakes_a_waiting_call(station, node, monkeypatch):
    # Without wake-ups, a few rounds would then outlast the test's timeout.
    for module in tidings._thread_wait, tidings._loop_wait:
        monkeypatch.setattr(module, "SLICE", PATIENCE)

    async def main():
        async with aio.open(station.address) as other:
            reader = await other.read("demo/a", sources="open")
            for number in range(50):
                sent = asyncio.to_thread(node.send, "demo/a", number)
                fact, _ = await asyncio.gather(reader.next_fact(), sent)
                assert fact.payload == number

    asyncio.run(main())


def test_a_task_serves_the_calls_of_others(station):
    async def shout(service):
        async for request in service:
            request.reply(request.body.upper())

    async def main():
        async with aio.open(station.address) as target, aio.open(station.address) as caller:
            async with await target.serve("demo", "shout") as service:
                serving = asyncio.create_task(shout(service))
                calls = (caller.call("demo", target.id, "shout", word) for word in (b"a", b"b"))
                assert await asyncio.gather(*calls) == [b"A", b"B"]
            await serving

    asyncio.run(main())


def test_a_task_that_never_waits_lets_others_run(station):
    async def main():
        async with aio.open(station.address) as node:
            other = asyncio.create_task(asyncio.sleep(0))
            # The window has room for all of these.
            for number in range(250):
                await node.submit("demo/a", number)
            assert other.done()

    asyncio.run(main())


def test_a_busy_service_lets_others_run_before_each_request(station, ask):
    async def main():
        async with aio.open(station.address) as target:
            service = await target.serve("demo", "p")
            replies = [ask(target=target.id) for _ in range(4)]
            for take in [service.next, aiter(service).__anext__] * 2:
                work()
                has_run = asyncio.Event()
                asyncio.get_running_loop().call_soon(has_run.set)
                (await take()).reply(b"done")
                assert has_run.is_set()
            assert [reply.result() for reply in replies] == [b"done"] * 4

    def work():
        time.sleep(0.2)

    asyncio.run(main())


def test_a_call_that_fails_at_once_lets_others_run(station):
    async def main():
        async with aio.open(station.address) as node:
            station.close()
            until(lambda: node.links[0].state != "up")
            has_run = asyncio.Event()
            asyncio.get_running_loop().call_soon(has_run.set)
            with pytest.raises(tidings.CallError):
                await node.call("demo", node.id, "p")
            assert has_run.is_set()

    asyncio.run(main())


async def cancelled_at_random(call, chance):
    """Runs `call` as a task, cancels it at a random moment, and returns the finished task."""
    task = asyncio.ensure_future(call)
    for _ in range(chance.randrange(3)):
        await asyncio.sleep(chance.choice([0, 0, 0, chance.random() / 500]))
    task.cancel()
    await asyncio.wait([task])
    return task


def test_cancellation_at_random_moments_loses_and_repeats_nothing(station):
    count, cancelled = 2000, {"submit": 0, "read": 0}
    chance = random.Random(45)

    async def submit(node, number):
        await node.room()
        node.submit_now("demo/a", number)

    async def publish(node):
        for number in range(count):
            while (await cancelled_at_random(submit(node, number), chance)).cancelled():
                cancelled["submit"] += 1
            if number % 50 == 0:
                await cancelled_at_random(node.flush(), chance)
        await node.send("demo/a", "end")

    async def read(reader):
        facts, seen = reader.facts(), []
        while seen[-1:] != ["end"]:
            task = await cancelled_at_random(anext(facts), chance)
            if task.cancelled():
                cancelled["read"] += 1
            else:
                seen.append(task.result().payload)
        return seen

    async def main():
        async with aio.open(station.address) as one, aio.open(station.address) as two:
            reader = await two.read("demo/a", sources="open")
            return await asyncio.gather(publish(one), read(reader))

    assert asyncio.run(main())[1] == [*range(count), "end"]
    assert all(cancelled.values())


def test_a_cancelled_wait_leaves_nothing_behind(server):
    station = server("--data data --keep demo=1d --may-publish demo/a=open")

    async def cancel(call):
        with pytest.raises(asyncio.TimeoutError) as raised:
            await asyncio.wait_for(call, 0.2)
        # Its traceback keeps the frames of the call alive.
        return raised

    async def main():
        async with aio.open(station.address) as node:
            station.signal(signal.SIGSTOP)
            await node.submit("demo/refused", 0)
            sent, kept = 0, []
            with contextlib.suppress(asyncio.TimeoutError):
                while True:
                    await asyncio.wait_for(node.submit("demo/a", sent), 1)
                    sent += 1
            kept.append(await cancel(node.flush()))
            kept.append(await cancel(node.read("demo/a", sources="open", resume="positions")))
            station.signal(signal.SIGCONT)
            await node.read("demo/a", sources="open", resume="positions")
            with pytest.raises(tidings.NotAccepted, match="refused 1 "):
                await node.flush()
            return sent

    sent = asyncio.run(main())
    with tidings.open(station.address) as node:
        assert payloads(history(node)) == list(range(sent))


def test_a_cancelled_close_closes_and_logs_what_is_left(server, caplog):
    station = server()

    async def main():
        node = await aio.open(station.address)
        station.signal(signal.SIGSTOP)
        await node.submit("demo/a", 1)
        closing = asyncio.create_task(node.close())
        await asyncio.sleep(0)
        closing.cancel()
        await asyncio.wait([closing])
        with pytest.raises(tidings.Closed):
            await node.send("demo/a", 2)

    asyncio.run(main())
    assert "closing a node: 1 publication got no answer" in caplog.text


def test_a_fact_does_not_run_the_tasks_of_other_readers(station, node, monkeypatch):
    monkeypatch.setattr(tidings._loop_wait, "SLICE", PATIENCE)
    sleep, sleepers = tidings._loop_wait._Waiters.sleep, []

    def counted(*arguments):
        sleepers.append(asyncio.current_task())
        return sleep(*arguments)

    monkeypatch.setattr(tidings._loop_wait._Waiters, "sleep", counted)

    async def main():
        async with aio.open(station.address) as other:
            quiet, busy = [await other.read(f"demo/{name}", sources="open") for name in "ab"]
            service = await other.serve("demo", "p")
            reading = asyncio.create_task(quiet.next_fact())
            calling = asyncio.create_task(other.call("demo", other.id, "p", timeout=PATIENCE))
            request = await service.next()
            for number in range(20):
                await asyncio.gather(
                    busy.next_fact(), asyncio.to_thread(node.send, "demo/b", number)
                )
            assert [sleepers.count(reading), sleepers.count(calling)] == [1, 1]
            request.reply(b"late")
            assert await calling == b"late"
            quiet.close()
            assert await reading is None

    asyncio.run(main())
