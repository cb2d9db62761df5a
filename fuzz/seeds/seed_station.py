"""Inputs for the `station` target with current links: watchers, restores and connections.

Unlike the other scripts, these begin with the byte that `src/input/deployment.rs` decodes.
"""

from collections.abc import Iterable, Iterator
from itertools import cycle

import seed_jobs as jobs
import seed_paced as paced
from seed_mesh import ACK, ANYCAST, EVENT, INTEREST, OPEN, SUBSCRIBED, WAIT, both, step

OLD, SMALL_LIMITS, DEFAULTS, CONNECTIONS = b"\x00", b"\x20", b"\x21", b"\xe0"
FEEDS = both(OPEN) + both(SUBSCRIBED) + both(ACK)


def inputs(scripts: Iterable[bytes]) -> Iterator[bytes]:
    """Plays each script with old links and with current ones, and adds the scripts of this file."""
    for script, current in zip(scripts, cycle((DEFAULTS, SMALL_LIMITS, DEFAULTS))):
        yield from (OLD + script, current + script)
    for script in (*watchers(), *restores()):
        yield from (first + script for first in (SMALL_LIMITS, DEFAULTS))
    yield from (CONNECTIONS + script for script in connections())


# `src/steps/jobs.rs`, at the kinds that every script with current links has.
ASK, SEND = 0x99, 0xBC
WATCHER, NO_WORKERS, NO_JOBS = 64, 64, 128


def watchers() -> Iterator[bytes]:
    watcher = step(paced.PACED - 0x20, paced.UNLIMITED, paced.EVERYTHING, WATCHER)
    worker = step(paced.PACED - 0x10, paced.UNLIMITED, paced.EVERYTHING)
    work = step(ASK) + step(ASK + 0x10) + step(SEND, paced.TWO) + step(ASK + 0x10, jobs.TAKEN)
    for options in (paced.IN_MEMORY, paced.KEPT):
        for sender in (b"", paced.reconnect(0x20, NO_JOBS)):
            yield options + sender + watcher + step(ASK) + step(SEND) + step(WAIT, 4)
            yield options + sender + watcher + worker + work + step(WAIT, 4)
        yield options + paced.reconnect(0, NO_WORKERS) + watcher + work + step(WAIT, 4)
    # The first peer watches and the second works. Then each sends an anycast to a watcher here.
    claims = step(INTEREST, WATCHER, 0x21) + step(INTEREST | 0x10, 0, 0x21)
    watcher = step(paced.PACED, paced.UNLIMITED, paced.EVERYTHING, WATCHER) + step(WAIT, 2)
    for links in (b"", paced.reconnect(0x10, NO_WORKERS + NO_JOBS)):
        start = b"\x82\x01\x05" + links + FEEDS + claims + step(SEND, paced.TWO) + step(WAIT, 2)
        yield (
            start
            + watcher
            + both(ACK)
            + step(EVENT, 0, ANYCAST)
            + step(EVENT | 0x10, 0, ANYCAST, 1)
        )


# `src/steps/restore.rs`
DISK, BACK_UP, MARKED, UNMARKED, PLAIN, PACED, HONEST = 0x7F, 0, 2, 3, 4, 5, 16


def restores() -> Iterator[bytes]:
    def publish(first: int, topic: int = 0) -> bytes:
        return step(paced.PUBLISH + 0x20, paced.TWO, topic, paced.EPOCH + first) + step(WAIT, 2)

    def resume(form: int, back: int, history: int = 0) -> bytes:
        return step(DISK, form, back, paced.EVERYTHING + history)

    reader = step(paced.PACED, paced.UNLIMITED, paced.EVERYTHING + paced.NOW)
    # The last value of the second topic has no time to live.
    lost = reader + publish(0) + publish(1, 1) + step(DISK, BACK_UP) + publish(2) + publish(4)
    full, free = step(paced.STORE, paced.FILL), step(paced.STORE, paced.FREE) + step(WAIT, 4)
    for kind in (MARKED, UNMARKED):
        restored = lost + step(DISK, kind)
        for options in (paced.KEPT, paced.KEPT_ROOMY):
            for meanwhile in (b"", publish(6) + publish(8) + publish(10), full + step(DISK, kind)):
                start = options + restored + meanwhile
                # The newest position is lost, and the sixth has survived.
                for back in (0, 5):
                    yield start + resume(PLAIN, back) + resume(PACED, back, paced.LAST) + free
                yield start + resume(PACED, 5) + free
                for history in (paced.SINCE, paced.LAST):
                    yield start + step(paced.PACED, 1, paced.EVERYTHING + history) + free
        again = publish(6) + step(DISK, BACK_UP) + publish(8) + step(DISK, MARKED)
        values = step(paced.PACED, paced.UNLIMITED, paced.EVERYTHING + paced.LAST)
        yield paced.KEPT + restored + again + values + resume(PACED, 5)
        # The position of a peer reveals the loss, even without a mark.
        start = paced.KEPT_MESH + FEEDS + lost + step(DISK, kind) + FEEDS
        yield start + resume(PACED, 0, paced.SINCE) + values + resume(HONEST + PACED, 5)


# `fuzz_targets/station/connections.rs`
ROOMY, FEW_LINKS, MORE_LINKS, PEER, KEPT, OLD_LINKS = 0, 2, 3, 4, 8, 16
RAW, ACCEPT, DRIVER, REPORT, SUBSCRIBE, PUBLISH = 1, 3, 4, 5, 6, 7
PING, DAMAGE, WINDOW, END, SHAKE_HANDS, DELIVER = range(9, 15)
NO_POLLS, POLLS, STALL, GO_ON, FINISH, DIAL, SERVICE = range(7)
SILENT, FIVE, TWELVE, FLOOD = 128, 16, 24, 64


def connections() -> Iterator[bytes]:
    service = step(DRIVER, SERVICE, 3, 2)
    crowd = b"".join(step(ACCEPT, SILENT + TWELVE + address) for address in range(8))
    reader = step(ACCEPT) + step(SUBSCRIBE, 2, 1)
    burst = step(ACCEPT, 3, 1) + step(PUBLISH, 3) + step(PUBLISH, 3 + 4 * 12)
    stalled = step(DRIVER, STALL) + reader + step(WINDOW, 1) + burst + step(WAIT, 2)
    late = b"".join(step(REPORT, event, id_) for id_ in range(2, 6) for event in (3, 2, 1, 0, 0))
    for options in (ROOMY, FEW_LINKS, FEW_LINKS + KEPT + OLD_LINKS, MORE_LINKS + PEER + KEPT):
        for script in (
            crowd + service + step(WAIT, 5) + step(ACCEPT, FIVE) + step(WAIT, 7) + step(ACCEPT),
            step(ACCEPT, SILENT) + (step(DELIVER, c=4) + step(WAIT, 6)) * 4,
            step(ACCEPT, SILENT)
            + step(DAMAGE, 9, 1)
            + step(ACCEPT, 3)
            + step(RAW, 2)
            + b"\xff\xff",
            step(ACCEPT, SILENT + 3) + step(DELIVER) + step(DAMAGE, 90, 1) + service,
            reader + step(WINDOW, 4) + burst + step(PUBLISH, 1, ANYCAST) + step(PING) + service,
            stalled + service + step(DRIVER, GO_ON) + step(WINDOW | 0x10, 0, 1) + step(WAIT, 3),
            stalled + step(END, FLOOD) + step(WAIT, 4),
            stalled + step(DRIVER, FINISH, 9) + step(ACCEPT) + step(WAIT, 6),
            reader
            + step(DRIVER, NO_POLLS)
            + step(ACCEPT, SILENT + FIVE)
            + late
            + step(DRIVER, FINISH),
        ):
            yield bytes([options]) + script
    for answer in (0, 1):
        dial = step(DRIVER, DIAL, answer) + step(SHAKE_HANDS) + step(WAIT, 5)
        yield bytes([FEW_LINKS + PEER]) + dial + step(ACCEPT, 3, 224) + crowd + dial + service
