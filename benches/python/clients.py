"""One client of the comparison. It prints its CPU seconds and its memory as JSON.

Usage: clients.py CLIENT ROLE ADDRESS COUNT STORE
"""

import asyncio
import json
import os
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import nats
from nats.aio.msg import Msg
from nats.js.api import StorageType

import tidings

TOPIC, SUBJECT = "bench/a", "bench.a"
PADDING = bytes(248)


class Meter:
    """Makes or checks the messages, and measures all threads of the process meanwhile."""

    def __init__(self, count: int) -> None:
        self.count = count
        self.done = 0
        self.began = 0.0
        self.mebibytes: list[float] = []

    def start(self) -> None:
        print("ready", flush=True)
        self.began = time.process_time()

    def messages(self) -> Iterator[bytes]:
        self.start()
        while self.done < self.count:
            yield self.done.to_bytes(8, "big") + PADDING
            self._advance()

    def is_last(self, message: bytes) -> bool:
        if int.from_bytes(message[:8], "big") != self.done:
            sys.exit(f"message {self.done} is missing")
        self._advance()
        return self.done == self.count

    def _advance(self) -> None:
        self.done += 1
        if self.done % (self.count // 10) == 0:
            pages = int(Path("/proc/self/statm").read_text().split()[1])
            self.mebibytes.append(pages * os.sysconf("SC_PAGE_SIZE") / 2**20)

    def stop(self) -> None:
        seconds = time.process_time() - self.began
        print(json.dumps({"micros": seconds / self.count * 1e6, "mebibytes": self.mebibytes}))


def blocking(role: str, address: str, meter: Meter) -> None:
    with tidings.open(address) as node:
        if role == "receive":
            reader = node.read(TOPIC, sources="open")
            meter.start()
            for fact in reader.facts():
                if meter.is_last(fact.payload):
                    break
        else:
            publish = node.submit if role == "pipelined" else node.send
            for message in meter.messages():
                publish(TOPIC, message)
            node.flush()
        meter.stop()


async def with_asyncio(role: str, address: str, meter: Meter) -> None:
    async with tidings.aio.open(address) as node:
        if role == "receive":
            reader = await node.read(TOPIC, sources="open")
            meter.start()
            async for fact in reader.facts():
                if meter.is_last(fact.payload):
                    break
        else:
            publish = node.submit if role == "pipelined" else node.send
            for message in meter.messages():
                await publish(TOPIC, message)
            await node.flush()
        meter.stop()


async def jetstream(role: str, address: str, meter: Meter, store: str) -> None:
    connection = await nats.connect(address)
    stream = connection.jetstream()
    await stream.add_stream(name="bench", subjects=[SUBJECT], storage=StorageType(store))
    if role == "receive":
        complete = asyncio.Event()

        async def receive(message: Msg) -> None:
            if meter.is_last(message.data):
                complete.set()

        await stream.subscribe(SUBJECT, cb=receive, ordered_consumer=True)
        meter.start()
        await complete.wait()
    else:
        publish = stream.publish_async if role == "pipelined" else stream.publish
        for message in meter.messages():
            await publish(SUBJECT, message)
        await stream.publish_async_completed()
    meter.stop()
    await connection.close()


def main() -> None:
    client, role, address, count, store = sys.argv[1:]
    meter = Meter(int(count))
    if client == "blocking":
        blocking(role, address, meter)
    elif client == "asyncio":
        asyncio.run(with_asyncio(role, address, meter))
    else:
        asyncio.run(jetstream(role, address, meter, store))


if __name__ == "__main__":
    main()
