"""Inputs that put the promise at risk: holes, full queues, long silences, restarts and resumes.

`src/steps/common.rs` and `fuzz_targets/client.rs` decode the client's steps, and
`src/steps/node.rs` the station's. Most use the last link, whose peer answers requests.
"""

from collections.abc import Iterator

import seed_paced as paced
from seed_mesh import LINK, PUBLISH, SUBSCRIBE, WAIT, step

TIGHT, ROOMY, FORGETFUL = b"\x00", b"\x08", b"\x06" + bytes(6)
PACED_TIGHT, PACED_ROOMY, PACED_FORGETFUL = b"\x60", b"\x68", b"\x66" + bytes(6)
COMMIT, RESTART = step(0xE4), step(0xF4)
MOMENT, TIMEOUT, SECOND, TEN_SECONDS = (step(WAIT, choice) for choice in (0, 2, 3, 4))
TWO_MINUTES, SILENCE = step(WAIT, 6), step(WAIT, 7)
# A client drops a station that sends no `progress`, so it must connect again after a long wait.
RECONNECT = step(LINK | 0x20, 255) + MOMENT
NO_EPOCH, LATE_EPOCH, OTHER_PAYLOAD = 0, 7, 8
JUMP, FURTHER_JUMP = 128, 192
LATEST_ONLY, HISTORY, COMMITTING = 8, 6, 1


def send(*numbers: int, epoch: int = 1, reader: int = 0, topic: int = 0, burst: int = 0) -> bytes:
    """A station sends these numbers, each with the rest of its burst. `epoch` may have flags."""
    first = reader + 8 * topic + 64 * burst
    return b"".join(step(0xD4, first, epoch, number - 1) for number in numbers)


def subscribe(which: int, how: int = COMMITTING) -> bytes:
    return step(paced.LOCAL, 0, which, how) + MOMENT


def holes() -> Iterator[bytes]:
    """A number is missing, and arrives after a pause of some kind."""
    rest, away = TWO_MINUTES * 5 + RECONNECT, SILENCE + RECONNECT
    for pause in (SECOND, SECOND + rest, SECOND + COMMIT + RESTART, COMMIT + RESTART):
        yield send(1, 4) + pause + send(2, 7, 2) + send(2, epoch=1 + OTHER_PAYLOAD)
        yield send(5, 4) + pause + send(2, 4, 8)
    for pause in (away, away + COMMIT + RESTART, SILENCE + away + COMMIT + RESTART):
        yield send(1, 2) + pause + send(5) + send(1, epoch=1 + OTHER_PAYLOAD)
    yield away + send(4, epoch=LATE_EPOCH)


def epochs() -> Iterator[bytes]:
    """Several runs of one publisher take turns."""

    def each(number: int) -> bytes:
        return b"".join(send(number, epoch=epoch) + MOMENT for epoch in range(1, 7))

    yield each(1) + each(4) + SECOND + each(2)
    yield each(1) + SILENCE + RECONNECT + each(4)
    yield send(1, 3) + send(1, 3, epoch=2) + send(1, 2, 3, epoch=3)
    two = send(1, epoch=2) + MOMENT + send(1) + MOMENT
    for guesses in ((1,), (1, JUMP + 1), (1, JUMP + 1, FURTHER_JUMP + 1)):
        guessed = b"".join(send(number, epoch=NO_EPOCH) + SECOND for number in guesses)
        yield two + guessed + send(4) + SECOND + send(4, epoch=2)
        yield two + send(4) + guessed + send(2)
    turns = send(5, epoch=2) + TEN_SECONDS + send(1, 2, 4) + send(1, 2, 4, epoch=2) + send(1, 2, 3)
    yield subscribe(LATEST_ONLY) + turns
    yield subscribe(LATEST_ONLY) + send(1, 2) + COMMIT + RESTART + send(2, 4, reader=1)


def copies() -> Iterator[bytes]:
    """Copies arrive when deduplication has forgotten them."""
    many = send(5, 17, 29, burst=paced.TWELVE)
    yield send(1, 4) + SECOND + send(2) + many + send(1, 2, 4, 5)


def full_queues() -> Iterator[bytes]:
    """A reader stalls, while facts with holes and of several runs arrive."""
    for policy in (0, paced.PAUSE):
        start = subscribe(policy) + step(paced.APPETITE, 0, 1)
        reader, go_on = int(policy == paced.PAUSE), step(paced.APPETITE, 128, 1)
        fill = start + send(1, burst=paced.TWELVE, reader=reader)
        for more in (
            send(13, 28, 43, burst=paced.TWELVE, reader=reader) + SECOND,
            send(*range(14, 62, 2), reader=reader) + SECOND,
            send(13, reader=reader) + send(1, 2, epoch=2, reader=reader) + send(14, reader=reader),
        ):
            yield fill + more + go_on + send(64, reader=reader)
            yield fill + more + COMMIT + RESTART + send(1, burst=paced.TWELVE, reader=1)


def lookups() -> Iterator[bytes]:
    """A fact waits for the lookup of its publisher while the clock jumps, or the client crashes."""
    admit = step(0xFC, 0, 0, 255)
    keys = step(0xFC)
    for pause in (step(WAIT, 0, 5), step(WAIT, 0, 5) * 2, COMMIT + RESTART + send(1, 2, 3)):
        yield b"\x18" + keys + send(1, 2, 3) + pause + admit + SECOND


def client() -> Iterator[bytes]:
    for options in (TIGHT, ROOMY):
        yield from (options + script for script in holes())
    for options in (ROOMY, FORGETFUL):
        yield from (options + script for script in (*epochs(), *copies()))
    yield from (PACED_TIGHT + script for script in full_queues())
    yield from lookups()
    history = subscribe(0, HISTORY + COMMITTING) + send(1, 4, reader=1) + SECOND
    yield PACED_ROOMY + history + TEN_SECONDS + COMMIT + RESTART + send(2, 5, reader=1)
    many = subscribe(0, HISTORY + COMMITTING) + send(*range(1, 44, 2), reader=1) + TEN_SECONDS
    yield PACED_ROOMY + many + SECOND + COMMIT + RESTART + send(2, 3, 4, 5, 6, reader=1)


def station() -> Iterator[bytes]:
    def request(selector: int, position: int = 0) -> bytes:
        return step(paced.PACED, paced.PLAIN, selector, position)

    def publish(topic: int, burst: int = paced.TWO) -> bytes:
        return step(paced.PUBLISH, burst, topic, paced.EPOCH)

    one_topic, two_topics, other_run = 0, 1, 2
    everything, from_start = request(paced.EVERYTHING), paced.resume(0)
    for options in (PACED_FORGETFUL, PACED_ROOMY):
        start = options + everything + publish(0, paced.FIVE)
        for position in (paced.resume(2), paced.resume(2) + other_run, paced.resume(20)):
            yield start + request(paced.EVERYTHING, position)
        for meanwhile in (TWO_MINUTES * 3, SILENCE, publish(1) + publish(3)):
            yield start + meanwhile + request(paced.EVERYTHING, from_start)
        unrecorded = request(one_topic) + publish(0) + publish(1)
        yield options + unrecorded + request(two_topics, from_start)
        stalled = step(paced.PACED, paced.REPLAY, paced.EVERYTHING, from_start)
        yield start + stalled + step(paced.PUBLISH, paced.TWELVE, 0, paced.EPOCH + 5) + SILENCE
    # Each node sends the publication of a stranger. With room, the second node is a gateway.
    for options in (TIGHT, ROOMY):
        strangers = b"".join(step(PUBLISH - 16 * link, 2, 64, link) for link in range(3))
        yield options + step(SUBSCRIBE, 1, 2) + strangers
