"""Passes positions with many holes or many sequences between released and current subscribers."""

import json
import sys
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from history import KEEP
from releases import CURRENT, FIFTH, SIXTH, WITH_PACKAGE, Release
from scene import Check, Failure, Scene, Station

# The key `untold` has room for 16 holes, and `untold_more` takes the rest.
HOLES = 20
# Above this many sequences, a current position has the key `expires`, which 0.1.3 refuses.
MOST_SHARED_SEQUENCES = 4096
# A position of 0.1.4 that exceeds this many sequences keeps fifteen sixteenths of them.
MOST_SEQUENCES = 8192
# From 0.1.5 on, a position with this many sequences has version 2.
PACKED_SEQUENCES = 12_000
SUB = "sub demo/** --from open --since start --resume resume"
# The command publishes to only one topic in a run.
PUBLISH_TO_TOPICS = """
import sys, tidings
with tidings.open(sys.argv[1]) as node:
    for number in range(int(sys.argv[2]), int(sys.argv[3])):
        node.submit(f"demo/{number}", "old")
"""


def checks(release: Release) -> Iterator[Check]:
    for name, one, other in release.directions:
        yield f"a {name} position with untold_more", partial(check_holes, one, other)
    if release.is_at_least(SIXTH):
        for name, one, other in release.directions:
            yield f"a {name} position that grows to version 2", partial(check_growth, one, other)
        return
    old, most = release.command, MOST_SHARED_SEQUENCES
    if release == FIFTH:
        for name, one, other in release.directions:
            yield f"a {name} position that has forgotten", partial(check_forgotten, one, other)
        yield "it refuses a position of version 2", partial(check_packed_refusal, old)
        return
    yield f"a current position of {most} sequences", partial(check_sequences, CURRENT, old, most)
    yield "a larger released position", partial(check_sequences, old, CURRENT, most + 1)
    yield "it refuses a larger current position", partial(check_refusal, old)


def check_holes(writer: Path, reader: Path) -> None:
    """One version saves the holes of a history, and the other delivers their facts as late."""
    with Scene() as scene:
        # Station A refuses every second line, which is long. It later copies them from station B.
        lines = range(2 * HOLES + 1)
        scene.write("lines", "".join((4000 if odd % 2 else 1) * "x" + "\n" for odd in lines))
        scene.write("small.toml", "[station.limits]\npublication_bytes = 2000\n")
        alone = []
        for key, flags in [("a", "--config small.toml"), ("b", "")]:
            scene.keygen(CURRENT, key)
            flags += f" --key {key} --mesh-name demo --data {key}.data --keep demo"
            alone.append(scene.station(CURRENT, flags))
        a, b = alone
        scene.run(CURRENT, f"pub demo/lines lines --rate 100 {a.flag} {b.flag}")
        first = scene.start(writer, f"{SUB} --until-now {a.flag}")
        first.expect(code=1, stdout=(HOLES + 1) * "x\n")
        expect_key(scene, "untold_more", 1)
        for station in alone:
            station.stop()

        at_b = scene.peer(CURRENT, "b", a.address, keeps=True).address
        at = scene.peer(CURRENT, "a", at_b, keeps=True).flag
        second = scene.start(reader, f"{SUB} --count {HOLES} --format {{seq}},{{late}} {at}")
        second.expect(stdout="".join(f"{seq},true\n" for seq in range(2, len(lines), 2)))
        expect_key(scene, "untold_more", 0)


def check_sequences(writer: Path, reader: Path, count: int) -> None:
    with Scene() as scene:
        expect_resume(scene, reader, save_sequences(scene, writer, count), count)


def check_forgotten(writer: Path, reader: Path) -> None:
    """Release 0.1.4 forgets sequences, as the writer or the reader, and the position says so."""
    with Scene() as scene:
        count = MOST_SEQUENCES + 1
        at = save_sequences(scene, writer, count)
        expect_key(scene, "expires", 1)
        expect_key(scene, "evicted", 0 if writer == CURRENT else 1)
        expect_resume(scene, reader, at, count)
        expect_key(scene, "evicted", 1)


def check_growth(first: Path, second: Path) -> None:
    """The versions take turns at a position, which gets the key `expires` and then version 2."""
    with Scene() as scene:
        station, saved = scene.station(CURRENT, KEEP), 0
        for binary, count, version in [
            (first, MOST_SHARED_SEQUENCES + 1, 1),
            (second, PACKED_SEQUENCES, 2),
            (first, PACKED_SEQUENCES + 1, 2),
        ]:
            read_topics(scene, binary, station, range(saved, count))
            expect_version(scene, version, count)
            expect_key(scene, "expires", 1)
            saved = count


def check_packed_refusal(released: Path) -> None:
    """The release refuses a position of version 2, and leaves it to the current command."""
    with Scene() as scene:
        station, count = scene.station(CURRENT, KEEP), PACKED_SEQUENCES
        read_topics(scene, CURRENT, station, range(count))
        expect_version(scene, 2, count)
        expect_refusal(scene, released, station.flag)
        read_topics(scene, CURRENT, station, range(count, count + 1))
        expect_version(scene, 2, count + 1)


def check_refusal(released: Path) -> None:
    """The release refuses a position with `expires`, and leaves it to the current command."""
    with Scene() as scene:
        count = MOST_SHARED_SEQUENCES + 1
        at = save_sequences(scene, CURRENT, count)
        expect_key(scene, "expires", 1)
        expect_refusal(scene, released, at)
        expect_resume(scene, CURRENT, at, count)


def expect_refusal(scene: Scene, released: Path, at: str) -> None:
    refusing = scene.start(released, f"{SUB} --until-now {at}")
    refusing.expect(code=2)
    refusing.wait_for("cannot resume")


def save_sequences(scene: Scene, writer: Path, count: int) -> str:
    """Reads one fact on each of `count` topics, and returns the flag for their station."""
    station = scene.station(CURRENT, KEEP)
    read_topics(scene, writer, station, range(count))
    expect_key(scene, "publisher", count if writer == CURRENT else kept_of(count))
    return station.flag


def read_topics(scene: Scene, reader: Path, station: Station, numbers: range) -> None:
    """Publishes one fact on each numbered topic, and expects the reader to print only those."""
    scene.write("publish.py", PUBLISH_TO_TOPICS)
    arguments = f"publish.py {station.address} {numbers.start} {numbers.stop}"
    scene.start(Path(sys.executable), arguments, under=WITH_PACKAGE).expect()
    scene.start(reader, f"{SUB} --until-now {station.flag}").expect(stdout=len(numbers) * "old\n")


def expect_resume(scene: Scene, reader: Path, at: str, count: int) -> None:
    """Expects only a new fact, and then a position that adds its sequence to the saved ones."""
    scene.run(CURRENT, f"pub demo/new -m new {at}")
    scene.start(reader, f"{SUB} --until-now {at}").expect(stdout="new\n")
    expect_key(scene, "publisher", kept_of(count) + 1)


def kept_of(count: int) -> int:
    return count if count <= MOST_SEQUENCES else MOST_SEQUENCES // 16 * 15


def expect_version(scene: Scene, version: int, topics: int) -> None:
    """Expects a saved position of this version, which names this many topics."""
    position = saved_position(scene)
    if b"\x67version" + bytes([version]) not in position:
        raise Failure(f"the position does not have version {version}")
    if (found := position.count(b"demo/")) != topics:
        raise Failure(f"the position has {found} topics in place of {topics}")


def expect_key(scene: Scene, key: str, count: int) -> None:
    """Expects a key this many times in the saved position. Each sequence has one `publisher`."""
    as_cbor = bytes([0x60 + len(key)]) + key.encode()
    if (found := saved_position(scene).count(as_cbor)) != count:
        raise Failure(f"the position has the key {key} {found} times in place of {count}")


def saved_position(scene: Scene) -> bytes:
    return bytes.fromhex(json.loads(scene.read("resume"))["positions"])
