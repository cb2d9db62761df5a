"""Mixes released and current processes at full speed, where publishers sign in batches."""

import threading
import time
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path

from release import CURRENT, DIRECTIONS, RELEASED
from scene import TIMEOUT, Check, Process, Scene, Station, objects

# These lines exceed the station's ring and a subscriber's queue, so the publisher has to wait.
SLOW_LINES = 4000
SLOW_RING = 1000


def checks() -> Iterator[Check]:
    for name, one, other in DIRECTIONS:
        yield f"batches from a {name} publisher", partial(check_batches, one, other)
        yield f"slow readers at a {name} station", partial(check_slow_readers, one, other)


def check_batches(one: Path, other: Path) -> None:
    """Sends batches through a mesh in which every link joins two versions."""
    with Scene() as scene:
        source, sink = scene.mesh(other, one)
        sub = scene.subscribe(other, f"demo/lines --from open --json {sink.flag}")
        pub = scene.start(one, f"pub demo/lines {source.flag}")
        total = feed(pub, lambda _: has_batches(sink))
        pub.end_input()
        expect_all(sub, total)


def check_slow_readers(station: Path, publisher: Path) -> None:
    """Each version has a slow and a fast subscriber, and all four must print every line."""
    lines = "".join(f"{number:02000}\n" for number in range(SLOW_LINES))
    with Scene() as scene:
        scene.write("lines", lines)
        at = scene.station(station, f"--ring {SLOW_RING}").flag
        sub = f"demo/** --from open --count {SLOW_LINES} {at}"
        fast = [scene.subscribe(binary, sub) for binary in (RELEASED, CURRENT)]
        slow = [scene.subscribe(binary, sub, piped=True) for binary in (RELEASED, CURRENT)]
        readers = [threading.Thread(target=read_slowly, args=[each]) for each in slow]
        for reader in readers:
            reader.start()
        scene.start(publisher, f"pub demo/lines lines {at}").expect()
        for reader in readers:
            reader.join(TIMEOUT)
        for subscriber in fast + slow:
            subscriber.expect(stdout=lines)


def read_slowly(subscriber: Process) -> None:
    """Copies a piped subscriber's output to its file, at up to 1,500 lines a second."""
    assert subscriber.child.stdout
    with subscriber.stdout.open("wb") as file:
        for number, line in enumerate(subscriber.child.stdout):
            file.write(line)
            if number % 15 == 0:
                time.sleep(0.01)


def has_batches(station: Station) -> bool:
    return station.counter("batch_signed") > 1000


def feed(publisher: Process, is_enough: Callable[[int], bool]) -> int:
    """Writes lines as fast as the publisher reads them, and returns their number."""
    count, deadline = 0, time.monotonic() + TIMEOUT
    while not is_enough(count):
        if time.monotonic() > deadline:
            raise publisher.failure(f"had no effect after {count} lines")
        publisher.send(500 * (255 * "x" + "\n"))
        count += 500
    return count


def expect_all(subscriber: Process, last: int) -> None:
    """Expects no notice, and every fact up to `last`, once and in order."""
    subscriber.wait_for(rf'"seq":{last}\b.*\n')
    for wanted, item in enumerate(objects(subscriber.stdout.read_text()), start=1):
        if "notice" in item or item["seq"] != wanted:
            raise subscriber.failure(f"printed {item} in place of fact {wanted}")
