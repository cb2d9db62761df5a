"""Inputs for the `station` target with peers. `src/steps/mesh.rs` decodes the steps."""

from collections.abc import Iterator

# The low half of a step's first byte is its kind. The high half selects the link.
WAIT, LINK, SUBSCRIBE, UNSUBSCRIBE, PUBLISH = 2, 3, 0x26, 0x27, 0x28
EVENT, OPEN, SUBSCRIBED, INTEREST, ACK, OTHER = range(9, 15)
PROGRESS, SYNC, IDLE, WANTED, REMOVE, ADD = 0, 2, 4, 5, 6, 7
FORGED, ANYCAST = 8, 32


def step(kind: int, a: int = 0, b: int = 0, c: int = 0) -> bytes:
    return bytes([kind, a, b, c])


def both(kind: int, b: int = 0) -> bytes:
    return step(kind, b=b) + step(kind | 0x10, b=b)


def inputs() -> Iterator[bytes]:
    feeds = both(OPEN) + both(SUBSCRIBED) + both(ACK) + both(INTEREST, 0x21) + both(INTEREST)
    start = b"\x82\x01\x05" + feeds + step(SUBSCRIBE, 1, 2) + step(WAIT, 2) + both(ACK)
    events = b"".join(step(EVENT, 0, b, seq) for seq, b in enumerate((0, 1, FORGED, ANYCAST, 3)))
    facts = b"".join(step(PUBLISH, 10 + seq, 0, seq) for seq in range(6))
    anycasts = b"".join(step(PUBLISH, 20 + seq, ANYCAST, seq) for seq in range(4))
    cut, back = step(LINK), step(LINK, 255) + step(OPEN)
    confirm = step(ACK, 1) + step(ACK)
    for rest in (
        events + facts + anycasts + step(OTHER, c=PROGRESS) + step(OTHER, c=SYNC),
        step(EVENT, 5) + step(OTHER, 4, c=PROGRESS) + step(EVENT, 7),
        cut + facts + back + step(SUBSCRIBED) + confirm + events,
        cut + step(WAIT, 6) + back + step(SUBSCRIBED, b=1) + confirm + events,
        step(INTEREST, 128, 255) + step(INTEREST, 6, 0, 1) + step(INTEREST, 32) + facts,
        step(OTHER, 0, 255, IDLE) + step(OTHER, c=WANTED) + step(ACK, 1, 255) + anycasts,
        step(OTHER, c=REMOVE) + facts + step(OTHER, c=ADD) + back + step(SUBSCRIBED) + confirm,
        step(UNSUBSCRIBE) + events + step(WAIT, 4) + step(SUBSCRIBE, 2) + step(WAIT, 3),
    ):
        yield start + rest
