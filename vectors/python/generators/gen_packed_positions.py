"""packed_positions.json: positions of version 2 (WIRE.md section 11)."""

from family import Family
from model_cbor import enc

ANN, BEN = bytes([1] * 32), bytes([2] * 32)


def row(*values: object) -> bytes:
    return b"".join(enc(value) for value in values)


def position(packed: object, **more: object) -> dict[str, str]:
    return {"hex": enc({"packed": packed, "version": 2, "stations": [], **more}).hex()}


def family() -> Family:
    f = Family("packed_positions", "WIRE.md section 11: positions of version 2.")
    first = row(ANN, "a/b", 2, 9, [1, 4])
    holes = [number for hole in range(2, 42, 2) for number in (hole, hole)]
    f.accept("no_lane", position(b""))
    f.accept("one_lane", position(first))
    f.accept("every_key", position(first, evicted=[1, 1], expires=bytes(8), proofs=b"\x01"))
    for name, second in (
        ("another_epoch", row(b"", "", 3, 0, [])),
        ("another_topic", row(b"", "a/c", 1, 9, [])),
        ("another_publisher", row(BEN, "", 1, 9, [])),
        ("twenty_holes", row(BEN, "a", 1, 41, holes)),
    ):
        f.accept(name, position(first + second))
    for name, second in (
        ("lane_twice", row(b"", "", 2, 9, [])),
        ("lanes_unsorted", row(b"", "", 1, 9, [])),
        ("publisher_spelled_again", row(ANN, "", 3, 9, [])),
        ("publisher_short", row(BEN[1:], "", 3, 9, [])),
        ("topic_spelled_again", row(b"", "a/b", 3, 9, [])),
        ("topic_with_a_star", row(b"", "b/*", 3, 9, [])),
        ("epoch_0", row(BEN, "", 0, 9, [])),
        ("epoch_with_a_long_head", row(b"", "") + b"\x18\x03" + row(9, [])),
        ("untold_above_the_edge", row(b"", "", 3, 9, [1, 10])),
        ("untold_endless", row(b"", "", 3, 9) + b"\x9a\xff\xff\xff\xff"),
        ("half_a_lane", row(b"", "", 3)),
    ):
        f.refuse(name, position(first + second), "bad_field")
    f.refuse("first_publisher_empty", position(row(b"", "a", 1, 1, [])), "bad_field")
    f.refuse("first_topic_empty", position(row(ANN, "", 1, 1, [])), "bad_field")
    f.refuse("packed_array", position([]), "bad_field")
    f.refuse("expires_for_two_lanes", position(first, expires=bytes(16)), "bad_field")
    f.refuse("beside_lanes", position(first, lanes=[]), "bad_version")
    f.refuse("version_1", position(first, version=1), "unknown_field")
    f.refuse("version_3", position(first, version=3), "bad_version")
    return f
