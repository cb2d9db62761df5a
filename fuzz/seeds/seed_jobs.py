"""Inputs with jobs, for the `client` and `station` targets. `src/steps/jobs.rs` decodes them."""

from collections.abc import Iterator

from seed_mesh import ACK, FORGED, INTEREST, LINK, OPEN, SUBSCRIBED, WAIT, both, step

ALONE, IN_A_MESH = b"\x52\x01\x05", b"\x55\x01\x05\x02\x03\x04"
# Steps that begin with 0x6 use the first link, and those with 0x8 the honest one.
SUBSCRIBE, WORKER, SEND, OFFER, ANSWER = 0x06, 0x69, 0x8C, 0x69, 0x6E
PEER_SENDS, HONEST_WORKER, APPETITE, LOCAL = 0x6C, 0x89, 0x6F, 0xF9
WANTED, TAKEN, RETURNED, REFUSED = range(4)
ANSWERS = range(6)


def station() -> Iterator[bytes]:
    offered = ALONE + step(SUBSCRIBE, 1) + step(WORKER, WANTED) + step(SEND, 2)
    again = step(WORKER, WANTED) + step(WORKER, TAKEN) + step(WAIT, 4)
    for end in (TAKEN, RETURNED, REFUSED):
        yield offered + step(WORKER, end) + again + step(SEND, 2)
    for silence in (step(LINK), step(WAIT, 4), step(0x07), step(0x05)):
        yield offered + silence + again
    feeds = both(OPEN) + both(SUBSCRIBED) + both(ACK) + both(INTEREST, 0x21) + both(INTEREST)
    for answer in ANSWERS:
        yield IN_A_MESH + feeds + step(SEND) + step(WAIT, 2) + step(ANSWER, answer) + step(WAIT, 4)
    worker = step(SUBSCRIBE | 0x20, 1) + step(WAIT, 3) + step(HONEST_WORKER, WANTED)
    yield IN_A_MESH + feeds + worker + step(PEER_SENDS, 1) + step(HONEST_WORKER, TAKEN)


def client() -> Iterator[bytes]:
    offers = b"".join(step(OFFER, 0, b, seq) for seq, b in enumerate((0, FORGED, 0, 6 << 5, 1)))
    yield ALONE + offers + offers
    yield ALONE + step(OFFER, 7 << 5) + step(OFFER, 6 << 5) + offers
    for pause in (step(WAIT, 2), step(WAIT, 4), step(LINK)):
        yield ALONE + step(APPETITE) + offers + pause + step(APPETITE, 255) + offers
    for answer in ANSWERS:
        yield ALONE + step(LOCAL, 3) + (step(ANSWER, answer) + step(WAIT, 3)) * 2
