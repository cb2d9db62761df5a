"""Passes positions with many holes or many sequences between released and current subscribers."""

import json
import sys
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from history import KEEP
from release import (
    CURRENT,
    DIRECTIONS,
    WITH_PACKAGE,
)
from scene import Check, Failure, Scene, Station

# The key `untold` has room for 16 holes, and `untold_more` takes the rest.
HOLES = 20
# Above this many sequences, a position has the key `expires`.
MOST_UNDATED_SEQUENCES = 4096
# A position with this many sequences has version 2.
PACKED_SEQUENCES = 12_000
SUB = "sub demo/** --from open --since start --resume resume"
# The command publishes to only one topic in a run.
PUBLISH_TO_TOPICS = """
import sys, tidings
with tidings.open(sys.argv[1]) as node:
    for number in range(int(sys.argv[2]), int(sys.argv[3])):
        node.submit(f"demo/{number}", "old")
"""


def checks() -> Iterator[Check]:
    for name, one, other in DIRECTIONS:
        yield f"a {name} position with untold_more", partial(check_holes, one, other)
        yield f"a {name} position that grows to version 2", partial(check_growth, one, other)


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
            flags += f" --key {key} --mesh-name demo --data {key}.data --keep demo=7d"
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


def check_growth(first: Path, second: Path) -> None:
    """The versions take turns at a position, which gets the key `expires` and then version 2."""
    with Scene() as scene:
        station, saved = scene.station(CURRENT, KEEP), 0
        for binary, count, version in [
            (first, MOST_UNDATED_SEQUENCES + 1, 1),
            (second, PACKED_SEQUENCES, 2),
            (first, PACKED_SEQUENCES + 1, 2),
        ]:
            read_topics(scene, binary, station, range(saved, count))
            expect_version(scene, version, count)
            expect_key(scene, "expires", 1)
            saved = count


def read_topics(scene: Scene, reader: Path, station: Station, numbers: range) -> None:
    """Publishes one fact on each numbered topic, and expects the reader to print only those."""
    scene.write("publish.py", PUBLISH_TO_TOPICS)
    arguments = f"publish.py {station.address} {numbers.start} {numbers.stop}"
    scene.start(Path(sys.executable), arguments, under=WITH_PACKAGE).expect()
    scene.start(reader, f"{SUB} --until-now {station.flag}").expect(stdout=len(numbers) * "old\n")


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
