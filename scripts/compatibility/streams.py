"""Mixes released and current processes at full speed, where publishers sign in batches."""

import json
import threading
import time
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path

from releases import CURRENT, FIRST, Release
from scene import TIMEOUT, Check, Failure, Process, Scene, Station

# These lines exceed the station's ring and a subscriber's queue, so the publisher has to wait.
SLOW_LINES = 4000
SLOW_RING = 1000


def checks(release: Release) -> Iterator[Check]:
    old = release.command
    # The first release cannot verify batches.
    if release == FIRST:
        for layout in ("one station", "two stations", "mesh"):
            yield f"a released subscriber joins, {layout}", partial(check_join, old, layout)
    else:
        yield "batches from a released publisher", partial(check_batches, old, CURRENT)
        yield "batches from a current publisher", partial(check_batches, CURRENT, old)
    for name, station, others in release.directions:
        yield f"slow readers at a {name} station", partial(check_slow_readers, old, station, others)


def check_join(released: Path, layout: str) -> None:
    """A released subscriber joins a batch-signed stream, and must get all the rest of it."""
    with Scene() as scene:
        if layout == "mesh":
            sources, sinks = ([station] for station in scene.mesh(CURRENT, CURRENT))
        else:
            count = 1 if layout == "one station" else 2
            sources = sinks = [
                scene.station(CURRENT, "--metrics 127.0.0.1:0") for _ in range(count)
            ]
        pub_at, sub_at = (" ".join(each.flag for each in stations) for stations in (sources, sinks))
        sub = f"demo/lines --from open --json {sub_at}"
        new = scene.subscribe(CURRENT, sub)
        pub = scene.start(CURRENT, f"pub demo/lines {pub_at}")
        total = feed(pub, lambda _: all(map(has_batches, sinks)))
        old = scene.start(released, f"sub {sub}")
        total += feed(pub, lambda _: "carried by" in old.stderr.read_text())
        admitted = max(source.counter("admitted") for source in sources)
        total += feed(pub, lambda count: count >= 1000)
        pub.end_input()
        expect_rest(new, 1, total)
        expect_rest(old, admitted + 1, total)
        if not any(source.counter("turned_back") for source in sources):
            raise Failure("the publisher was not signing batches when the subscriber joined")


def check_batches(one: Path, other: Path) -> None:
    """Sends batches through a mesh in which every link joins two versions."""
    with Scene() as scene:
        source, sink = scene.mesh(other, one)
        sub = scene.subscribe(other, f"demo/lines --from open --json {sink.flag}")
        pub = scene.start(one, f"pub demo/lines {source.flag}")
        total = feed(pub, lambda _: has_batches(sink))
        pub.end_input()
        expect_rest(sub, 1, total)


def check_slow_readers(released: Path, station: Path, publisher: Path) -> None:
    """Each version has a slow and a fast subscriber, and all four must print every line."""
    lines = "".join(f"{number:02000}\n" for number in range(SLOW_LINES))
    with Scene() as scene:
        scene.write("lines", lines)
        at = scene.station(station, f"--ring {SLOW_RING}").flag
        sub = f"demo/** --from open --count {SLOW_LINES} {at}"
        fast = [scene.subscribe(binary, sub) for binary in (released, CURRENT)]
        slow = [scene.subscribe(binary, sub, piped=True) for binary in (released, CURRENT)]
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


def expect_rest(subscriber: Process, first: int, last: int) -> None:
    """Expects no notice, and every fact from `first` or earlier up to `last`, once and in order."""
    subscriber.wait_for(rf'"seq":{last}\b.*\n')
    items = [json.loads(line) for line in subscriber.stdout.read_text().splitlines()]
    # A second station may still deliver facts from before the start, marked as late.
    numbers = [item.get("seq", item) for item in items if not item.get("late")]
    expected = range(min(first, last + 1 - len(numbers)), last + 1)
    for got, wanted in zip(reversed([None, *numbers]), reversed(expected), strict=False):
        if got != wanted:
            raise subscriber.failure(f"printed {got} in place of fact {wanted}")
