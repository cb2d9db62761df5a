"""Inputs with credit and history, for the `client` and `station` targets.

`src/steps/node.rs` and `src/steps/history.rs` decode the steps.
"""

from collections.abc import Iterator

import seed_extensions
from seed_mesh import ACK, ANYCAST, INTEREST, LINK, OPEN, SUBSCRIBED, WAIT, both, step

IN_MEMORY, KEPT, KEPT_ROOMY, KEPT_MESH = (bytes([first, 1, 5]) for first in b"\x62\x72\x7a\x92")
ONE, TWO, FIVE, TWELVE = range(4)
EXPIRED, A_DAY_OLD = 6 << 2, 7 << 2
EPOCH = 64

# A node's steps. Those that begin with 0x8 use the honest link.
PACED, CREDIT, MORE_CREDIT, UNSUBSCRIBE, PUBLISH = 0x89, 0x8A, 0x8B, 0x8E, 0x6C
REPLAY, PLAIN, UNLIMITED, FEW_BYTES = 64, 192, 7, 7 + 8 * 3
EVERYTHING, SINCE, LAST, NOW, AFTER_START = 2, 8, 16, 24, 64
STORE = 0x6F
STALL, GO_ON, FILL, FREE, SLOW, SERVE, RESTART = 0, 1, 2, 3, 4, 5, 7

# A station's steps, and the application's.
EVENTS, ACCEPT, CONTROL, APPETITE, LOCAL = 0xC9, 0xCB, 0xCC, 0x6F, 0xF9
REPLAYED, CAUGHT_UP, CHECKPOINT, PROGRESS, SKIPPED, NOT_KEPT = 0, 2, 3, 4, 6, 7
PEER_LOGS, PEER_LOG = b"\x9a\x01\x05", 0xCD
LAST_VALUE, PAUSE = 128, 64


def reconnect(link: int, flips: int = 0) -> bytes:
    return step(LINK | link) + step(WAIT, 3) + step(LINK | link, 255, flips)


def resume(offset: int, earlier_run: bool = False) -> int:
    return 1 + 4 * offset + 128 * earlier_run


def station() -> Iterator[bytes]:
    some = step(PUBLISH, FIVE, 0, EPOCH) + step(PUBLISH, TWO, 1, EPOCH)
    many = step(PUBLISH, TWELVE, 0, EPOCH + 5) + step(PUBLISH, FIVE, 0, EPOCH + 17)
    grants = step(MORE_CREDIT, 2) + step(CREDIT, 1) + step(WAIT, 3) + step(MORE_CREDIT, 4)
    for options in (IN_MEMORY, KEPT, KEPT_ROOMY):
        for limits in (0, 2, FEW_BYTES, REPLAY + 1):
            start = options + step(PACED, limits, EVERYTHING)
            yield start + some + step(PUBLISH, TWO, ANYCAST, 40) + many + grants + step(WAIT, 4)
            again = step(PACED, limits, EVERYTHING, resume(2))
            yield start + some + step(UNSUBSCRIBE) + many + again + grants
        for flips in (1, 2, 4, 8, 16):
            links = reconnect(0, flips) + reconnect(0x20, flips)
            yield options + links + step(PACED, 1, SINCE) + step(PACED, 1) + some + many + grants
    for options in (KEPT, KEPT_ROOMY):
        for history in (SINCE, SINCE + AFTER_START, LAST, NOW):
            request = step(PACED, 1, EVERYTHING + history)
            log = options + some + step(WAIT, 2) + many
            yield log + step(STORE, SLOW, 1) + request + grants + step(PUBLISH, TWO, 3)
            yield log + step(WAIT, 7) + reconnect(0) + some + request + step(WAIT, 6) + grants
            later = step(PACED, 2, EVERYTHING + history, resume(3, earlier_run=True))
            yield log + request + step(STORE, RESTART, 1) + some + step(PACED, PLAIN) + later
        stalled = options + step(PACED, UNLIMITED, EVERYTHING) + step(STORE, STALL) + some + some
        yield stalled + step(STORE, SERVE) + many + step(WAIT, 3) + step(STORE, GO_ON)
        yield stalled + step(STORE, RESTART, 1) + step(STORE, GO_ON) + some
        failed = stalled + step(STORE, FILL) + step(STORE, GO_ON) + reconnect(0) + some
        yield failed + step(STORE, FREE) + step(WAIT, 3) + many + some
    feeds = KEPT_MESH + both(OPEN) + both(SUBSCRIBED) + both(ACK) + both(INTEREST)
    reading = step(PACED, 4, EVERYTHING + SINCE) + step(0x69, UNLIMITED, EVERYTHING + SINCE)
    for frames in histories():
        yield feeds + reading + step(WAIT, 2) + both(ACK) + frames + step(0x8C, TWO) + grants
    yield feeds + step(ACCEPT) + step(STORE, FILL) + step(EVENTS, FIVE) + step(STORE, RESTART, 1)
    for choice in range(3):
        frames = next(histories()) + step(PEER_LOG, choice) + step(CONTROL, REPLAYED)
        yield PEER_LOGS + feeds[3:] + reading + step(WAIT, 2) + frames + grants + step(WAIT, 4)
    yield from seed_extensions.frames(KEPT, capabilities=511)


def histories() -> Iterator[bytes]:
    """What a station sends for the newest subscription on the first link."""
    old, new = step(EVENTS, FIVE + EXPIRED, 0, EPOCH), step(EVENTS, TWELVE, 0, EPOCH + 5)
    end = step(CONTROL, PROGRESS) + step(CONTROL, REPLAYED) + step(CONTROL, CAUGHT_UP)
    accept = step(ACCEPT)
    yield accept + step(EVENTS, TWO + A_DAY_OLD) + old + new + end + old
    yield accept + step(EVENTS, LAST_VALUE + EXPIRED) + end + step(EVENTS, LAST_VALUE + EXPIRED, 1)
    yield end + accept + end + end + step(CONTROL, CHECKPOINT, 0, 9) + new + new
    yield accept + new + step(CONTROL, SKIPPED, 2) + reconnect(0) + step(ACCEPT, 1, 3, 40) + old
    yield step(CONTROL, NOT_KEPT) + accept + old + new


def client() -> Iterator[bytes]:
    # The reader's policy, and the start of its history.
    for policy, start in ((PAUSE, 0), (0, 1), (PAUSE, 2), (0, 3), (32, 5)):
        subscribe = step(LOCAL, 0, policy, 2 * start)
        for frames in histories():
            yield IN_MEMORY + subscribe + frames + step(WAIT, 3)
        for count in range(3):
            waiting = step(ACCEPT) + step(PEER_LOG, 2, count) + step(CONTROL, REPLAYED)
            yield PEER_LOGS + subscribe + waiting + step(WAIT, 4) + step(PEER_LOG, 2)
        slowly = (step(APPETITE, 3, 1) + step(WAIT, 3)) * 3
        overrun = step(EVENTS, TWELVE, 0, EPOCH) + step(EVENTS, TWELVE, 0, EPOCH + 12)
        yield IN_MEMORY + subscribe + step(APPETITE, 0, 1) + step(ACCEPT) + overrun + slowly
        yield KEPT_ROOMY + subscribe * 2 + step(ACCEPT) + step(ACCEPT, 32) + overrun
        for flips in (1, 2, 4, 32):
            yield IN_MEMORY + reconnect(0, flips) + subscribe + next(histories())
    yield from seed_extensions.frames(IN_MEMORY + step(ACCEPT), capabilities=511)
