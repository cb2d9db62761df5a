"""The Python client of the comparison. `processes.py` describes its argument and its output."""

import asyncio
import json
import ssl
import sys
from collections.abc import Awaitable, Callable
from types import SimpleNamespace
from typing import Any

import nats
from nats.aio.msg import Msg

import tidings

TOPIC, SUBJECT, QUEUE = "bench/load/data", "bench.data", "bench.jobs"

job = SimpleNamespace(**json.loads(sys.argv[1]))
ITEMS = [
    {"id": n, "name": f"item {n}", "tags": ["red", "large"], "place": {"x": n + 0.37, "free": True}}
    for n in range(job.size if job.nested else 0)
]
PADDING = bytes(job.size - 4)


def payload(number: int) -> Any:
    if job.nested:
        return {"number": number, "items": ITEMS}
    return number.to_bytes(4, "little") + PADDING


def check(number: int, value: Any) -> None:
    if job.nested:
        found = value["number"], len(value["items"])
    else:
        found = int.from_bytes(value[:4], "little"), len(value)
    if found != (number, job.size):
        sys.exit(f"message {number} is missing")


def check_job(waiting: set[int], value: Any) -> None:
    """Jobs have no order, so this accepts each number once."""
    number = int.from_bytes(value[:4], "little")
    check(number, value)
    waiting.remove(number)


def report(line: str) -> None:
    """Prints a line, and waits for the driver's answer."""
    print(line, flush=True)
    sys.stdin.readline()


async def call_all(call: Callable[[bytes], Awaitable[bytes]]) -> None:
    async def caller(first: int) -> None:
        for number in range(first, job.count, job.at_once):
            check(number, await call(payload(number)))

    await asyncio.gather(*map(caller, range(job.at_once)))


def blocking() -> None:
    node = tidings.open(job.address)
    if job.role == "read":
        facts = node.read(TOPIC, sources=job.sources).facts()
        report("ready")
        for number in range(job.count):
            check(number, next(facts).payload)
    else:
        publish = node.send if job.role == "send" else node.submit
        report("ready")
        for number in range(job.count):
            publish(TOPIC, payload(number))
        node.flush()
    report("done")


async def with_asyncio() -> None:
    if job.role == "open":
        report("ready")
        for number in range(job.count):
            async with tidings.aio.open(job.address) as node:
                await node.send(TOPIC, payload(number))
        return report("done")
    node = await tidings.aio.open(job.address, outbox=job.outbox if job.role == "outbox" else None)
    if job.role == "read":
        idle = [await node.read(f"{TOPIC}/{n}", sources=job.sources) for n in range(job.idle)]
        _waiting = [asyncio.create_task(one.next_fact()) for one in idle]
        reader = await node.read(TOPIC, sources=job.sources)
    elif job.role == "work":
        reader = await node.read(TOPIC, sources=job.sources, worker=True)
    elif job.role == "serve":
        requests = aiter(await node.serve("bench", "echo"))
    report(f"ready {node.id}")
    match job.role:
        case "read" | "replay":
            if job.role == "replay":
                reader = await node.read(TOPIC, sources=job.sources, since="start")
            facts = reader.facts()
            for number in range(job.count):
                check(number, (await anext(facts)).payload)
        case "work":
            facts, waiting = reader.facts(), set(range(job.count))
            while waiting:
                check_job(waiting, (await anext(facts)).payload)
        case "assign":
            for number in range(job.count):
                await node.submit(TOPIC, payload(number), anycast=True)
            await node.flush()
        case "view":
            view = await node.latest("bench/load/*", sources=job.sources)
            for number in range(job.count):
                check(number, view[f"bench/load/{number}"].payload)
        case "serve":
            for _ in range(job.count):
                request = await anext(requests)
                request.reply(request.body)
        case "call":
            await call_all(lambda body: node.call("bench", job.service, "echo", body))
        case _:
            publish = node.send if job.role == "send" else node.submit
            for number in range(job.count):
                await publish(TOPIC, payload(number))
            await (node.drain() if job.role == "outbox" else node.flush())
    return report("done")


async def with_nats() -> None:
    tls = ssl.create_default_context(cafile=job.certificate) if job.certificate else None
    if job.role == "open":
        report("ready")
        for number in range(job.count):
            async with await nats.connect(job.address, tls=tls) as client:
                await client.jetstream().publish(SUBJECT, payload(number))
        return report("done")
    client = await nats.connect(job.address, tls=tls)
    stream = client.jetstream(publish_async_max_pending=job.at_once, timeout=60)
    numbers, complete = iter(range(job.count)), asyncio.Event()

    async def receive(message: Msg) -> None:
        number = next(numbers)
        if job.role == "serve":
            await message.respond(message.data)
        else:
            check(number, json.loads(message.data) if job.nested else message.data)
        if number == job.count - 1:
            complete.set()

    async def call(body: bytes) -> bytes:
        return (await client.request("echo", body, timeout=60)).data

    if job.role == "read":
        for n in range(job.idle):
            await client.subscribe(f"{SUBJECT}.{n}", cb=receive)
        await stream.subscribe(SUBJECT, cb=receive, ordered_consumer=True)
    elif job.role == "work":
        queue = await stream.pull_subscribe_bind("workers", "jobs")
    elif job.role == "serve":
        await client.subscribe("echo", cb=receive)
    # A request waits for the subscriptions to be written, which `flush` does not.
    await stream.account_info()
    report("ready")
    match job.role:
        case "read" | "replay" | "serve":
            if job.role == "replay":
                await stream.subscribe(SUBJECT, cb=receive, ordered_consumer=True)
            await complete.wait()
        case "work":
            waiting = set(range(job.count))
            while waiting:
                [message] = await queue.fetch(1, timeout=60)
                check_job(waiting, message.data)
                await message.ack()
        case "view":
            values = {}
            async for entry in await (await stream.key_value("bench")).watchall():
                if entry:
                    values[entry.key] = entry.value
                if len(values) == job.count:
                    break
            for number in range(job.count):
                check(number, values[str(number)])
        case "call":
            await call_all(call)
        case _:
            publish = stream.publish if job.role == "send" else stream.publish_async
            subject = QUEUE if job.role == "assign" else SUBJECT
            for number in range(job.count):
                value = payload(number)
                await publish(subject, json.dumps(value).encode() if job.nested else value)
            await stream.publish_async_completed()
    await client.flush()
    return report("done")


if job.system == "nats":
    asyncio.run(with_nats())
elif job.language == "Python, blocking":
    blocking()
else:
    asyncio.run(with_asyncio())
