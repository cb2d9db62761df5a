"""Lets released and current publishers share one key and its epoch file."""

import time
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from release import (
    CURRENT,
    DIRECTIONS,
    RELEASED,
)
from scene import Check, Failure, Process, Scene

# The file starts this many microseconds ahead, so that the clock cannot keep the epochs apart.
LEAD = 600_000_000
# The number of publishers of each version that start together.
CROWD = 8


def checks() -> Iterator[Check]:
    for name, one, other in DIRECTIONS:
        yield f"a shared epoch file, {name} publisher first", partial(check_turns, one, other)
    yield "a shared epoch file, publishers at once", check_crowd


def check_turns(first: Path, second: Path) -> None:
    """Each publisher's epoch lies in a range by which that publisher itself has raised the file.

    Both versions skip epochs at random, so two epochs would differ even without the file.
    """
    with Scene() as scene:
        key = SharedKey(scene)
        publishers: list[Process] = []
        reserved: list[list[range]] = [[] for _ in range(4)]
        for number, binary in enumerate([first, second, first, second]):
            publishers.append(key.start(binary, number))
            publishers[number].wait_for("key: ")
            reserved[number].append(key.newly_reserved())
        # The first publisher uses its epoch after all others have raised the file.
        for number in (1, 3, 2, 0):
            publishers[number].send("fact\n")
            epoch = key.epoch_of(number)
            reserved[number].append(key.newly_reserved())
            if not any(epoch in each for each in reserved[number]):
                raise publishers[number].failure(f"used {epoch}, outside {reserved[number]}")


def check_crowd() -> None:
    """Publishers that start together take the same lock, so the file loses no reservation."""
    with Scene() as scene:
        key = SharedKey(scene)
        binaries = CROWD * [RELEASED, CURRENT]
        publishers = [key.start(binary, number) for number, binary in enumerate(binaries)]
        for publisher in publishers:
            publisher.send("fact\n")
        epochs = [key.epoch_of(number) for number in range(len(publishers))]
        reserved = key.newly_reserved()
        if len(set(epochs)) < len(epochs) or not all(epoch in reserved for epoch in epochs):
            raise Failure(f"the epochs {epochs} repeat, or lie outside {reserved}")


class SharedKey:
    """A key whose publishers each have a numbered topic, and a reader of their epochs."""

    def __init__(self, scene: Scene) -> None:
        self.scene = scene
        scene.keygen(CURRENT, "node.key")
        self.stored = time.time_ns() // 1000 + LEAD
        scene.write("node.key.epoch", f"{self.stored}\n")
        self.at = scene.station(CURRENT).flag
        sub = f"demo/* --from open --format {{topic}}={{epoch}} {self.at}"
        self.subscriber = scene.subscribe(CURRENT, sub)

    def start(self, binary: Path, number: int) -> Process:
        return self.scene.start(binary, f"pub demo/{number} --key node.key {self.at}")

    def epoch_of(self, number: int) -> int:
        return int(self.subscriber.wait_for(rf"demo/{number}=(\d+)\n")[1])

    def newly_reserved(self) -> range:
        """Returns the epochs by which the file has risen since the last call."""
        before, self.stored = self.stored, int(self.scene.read("node.key.epoch"))
        if self.stored < before:
            raise Failure(f"the epoch file fell from {before} to {self.stored}")
        return range(before + 1, self.stored + 1)
