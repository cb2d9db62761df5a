"""Inputs for a client with the default settings: its line, calls, service, views and `read`.

`src/steps/application.rs` and `src/steps/calls.rs` decode the steps. Most use the last link, whose
station answers requests.
"""

from collections.abc import Iterator

import seed_paced as paced
from seed_mesh import LINK, WAIT, step
from seed_promise import (
    COMMIT,
    MOMENT,
    PACED_ROOMY,
    PACED_TIGHT,
    RECONNECT,
    RESTART,
    ROOMY,
    SECOND,
    TEN_SECONDS,
    TIGHT,
    TWO_MINUTES,
    send,
    subscribe,
)

# The byte that precedes the options.
LEAN, DEFAULTS, VIEWING = b"\x00", b"\x01", b"\x03"
GUARDED, JOBS = b"\x18", b"\x50"
RESTORED, PRESENCE, LINE, PROGRAM, ANSWER, REQUEST, READ = 0x24, 0x34, 0x44, 0x54, 0x84, 0xB4, 0xC4
FIRST_LINK_ANSWER, FIRST_LINK_REQUEST = 0x64, 0x94
MODES, WITHDRAW, HOLD, JOB = range(5), 5, 7, 32
CALL, CANCEL, SERVE, TAKE, REPLY, STOP = 0, 2, 3, 4, 5, 7
KEY_REQUEST, SEALED, REPEAT, NEW_KEY, BUSY_HANDLER, HYBRID = 0, 2, 10, 10, 128, 0xF0
FORGED, IMPOSTOR, MISPLACED, SHORT_KEY, ACCEPT, REFUSE, PUBLISHED = 7, 8, 9, 12, 13, 14, 15
MARK, SAVE = step(READ, 0), step(READ, 1)
CUT = step(LINK | 0x20)
WORKER = 0x30


def line() -> Iterator[bytes]:
    """The window of four fills, so that further calls wait, and some of those are withdrawn."""
    withdraw = step(LINE, WITHDRAW, 1) + step(LINE, WITHDRAW, 1) + step(LINE, WITHDRAW, 6)
    for mode in MODES:
        calls = step(LINE, mode) * 7
        yield ROOMY + calls + withdraw + step(LINE, mode) + SECOND
        yield TIGHT + step(LINE, HOLD, 1) + calls + withdraw + step(LINE, HOLD) + SECOND
        yield JOBS + step(LINE, mode, JOB) * 7 + withdraw + SECOND
        yield GUARDED + calls + withdraw + step(0xFC) + SECOND
        yield GUARDED + calls + step(0xFF) + SECOND
    away = step(LINK) + step(LINK | 0x10) + CUT
    yield ROOMY + away + step(LINE, 0, 0, 3) * 6 + step(LINE) * 6 + withdraw + TEN_SECONDS


def caller() -> Iterator[bytes]:
    call, genuine = step(PROGRAM, CALL) + MOMENT, step(ANSWER)
    for status in range(8):
        yield call + genuine + step(ANSWER, 0, 0, status) + genuine + call + genuine
    for fault in (FORGED, IMPOSTOR, MISPLACED, NEW_KEY, SHORT_KEY):
        yield call + step(ANSWER, fault) + genuine + step(ANSWER, fault) + genuine
        yield call + genuine + genuine + call + step(ANSWER, fault, 0, 1) + genuine
    for refusal in (step(ANSWER, REFUSE), step(ANSWER, PUBLISHED, 0, 1), CUT + SECOND + RECONNECT):
        yield step(PROGRAM, CALL) + step(FIRST_LINK_ANSWER, ACCEPT) + refusal + MOMENT + genuine
    yield call + genuine + step(ANSWER, NEW_KEY) * 6
    yield call + genuine + step(PROGRAM, CANCEL) + genuine
    yield call + genuine + step(WAIT, 5) + genuine
    yield step(PROGRAM, CALL, HYBRID) + MOMENT + genuine + genuine


def service() -> Iterator[bytes]:
    request, reply = step(REQUEST, SEALED), step(PROGRAM, REPLY)
    repeats = step(REQUEST, REPEAT) + step(FIRST_LINK_REQUEST, REPEAT)
    for is_listed in (0, 1):
        start = step(PROGRAM, SERVE, is_listed) + MOMENT + step(REQUEST, KEY_REQUEST)
        for partner_and_form in range(4):
            yield start + step(REQUEST, SEALED, partner_and_form) + repeats + reply * 2 + repeats
    for fault in (FORGED, IMPOSTOR, MISPLACED):
        yield start + step(REQUEST, fault) + repeats + request + step(PROGRAM, REPLY, 0, 1)
    for pause in (step(PROGRAM, STOP) + SECOND, step(WAIT, 5), step(WAIT, 0, 5)):
        unread = step(REQUEST, SEALED + BUSY_HANDLER)
        yield start + request + unread + pause + step(PROGRAM, TAKE) + reply + SECOND
    yield start + request + CUT + reply + SECOND + RECONNECT + repeats
    yield start + request + TWO_MINUTES * 5 + RECONNECT + repeats + request
    yield step(PROGRAM, SERVE) + MOMENT + step(REQUEST, KEY_REQUEST, HYBRID) + request + reply


def reads() -> Iterator[bytes]:
    """A reader saves a position that lacks its last facts, which the next run must get again."""
    for options in (ROOMY, TIGHT, PACED_ROOMY, PACED_TIGHT):
        for before in (send(1, 2), send(1, 4) + TEN_SECONDS, send(2) + step(RESTORED, 2)):
            after = send(5, 7) + TEN_SECONDS
            yield options + before + MARK + after + SAVE + RESTART + send(1, 2, 5, 7, 8)
        refusals = b"".join(step(link | 12, 0, 0, 1) for link in (0, 0x10, 0x20))
        yield options + send(1) + refusals + MARK + SAVE + RESTART
        yield options + send(1) + step(0xFA, 1) + MARK + SAVE
    caught_up = step(0x1B) + MOMENT
    yield ROOMY + caught_up + send(4) + SECOND + send(2, 3) + TEN_SECONDS + send(1)
    yield GUARDED + step(0x29, 0, 3) + (TWO_MINUTES + step(0x2D)) * 3


def unopened() -> Iterator[bytes]:
    """An unsealed fact cannot learn its group's policy, and the application leaves that group."""
    for reason in range(8):
        refusal = step(0xFC, 0, 6, reason)
        start = GUARDED + step(0xF9, 7, 0, 1) + MOMENT + send(1, reader=1)
        yield start + refusal + SECOND + step(0xFF) + COMMIT + RESTART + send(1, reader=1)


def restores() -> Iterator[bytes]:
    """A station reports lost entries, or has lost the position from which a reader resumes."""
    for options in (ROOMY, PACED_ROOMY):
        yield options + send(1) + step(RESTORED, 2, 0, 1) + send(2) + step(RESTORED, 0)
        yield options + send(1) + COMMIT + RESTART + send(2)
        yield options + send(1) + CUT + SECOND + RECONNECT + send(2)
    for oldest in (1, 9):
        yield PACED_ROOMY + step(LINK) + SECOND + step(LINK, 255) + step(0x6B, 2, oldest)


def roles() -> Iterator[bytes]:
    """A watcher and a worker read the same topic, and the station pushes an anycast to each."""
    anycasts = b"".join(step(0x29, reader, 32, reader) for reader in range(3))
    yield TIGHT + subscribe(0, WORKER) + subscribe(0, 0) + anycasts
    offers = b"".join(step(0x89, reader, 0, reader) for reader in range(3))
    yield JOBS + subscribe(0, 2) + subscribe(0, 0) + offers


def presence() -> Iterator[bytes]:
    gate, pump = 64, 128 + 8
    start = ROOMY + step(PRESENCE) + step(PRESENCE, 1, gate + 1, pump + 2)
    for state in range(7):
        page = step(PRESENCE, 3, gate + state, pump + 1)
        yield start + page + step(PRESENCE, 2) + step(LINK) + TEN_SECONDS + page + step(PRESENCE)


def views() -> Iterator[bytes]:
    """The view reads on the first link. After a load and an update, a station goes back."""
    events, accept, control = 0x69, 0x6B, 0x6C
    caught_up = step(control, paced.REPLAYED) + step(control, paced.CAUGHT_UP)

    def fact(number: int, *, is_last: bool = False, flags: int = 0) -> bytes:
        return step(events, paced.LAST_VALUE * is_last, flags, 72 + number - 1)

    def load(number: int) -> bytes:
        return step(accept) + fact(number, is_last=True) + caught_up

    start = fact(4, is_last=True) + caught_up + fact(5)
    moved = step(LINK) + MOMENT + step(accept | 0x10)
    for options in (PACED_ROOMY, PACED_TIGHT):
        for rest in (
            fact(2) + SECOND + load(5) + fact(7, flags=8) + fact(8, flags=32) + fact(1, flags=3),
            fact(6) + TWO_MINUTES * 3,
            step(RESTORED) + SECOND * 2 + load(2),
            step(control, paced.SKIPPED) + SECOND * 2 + step(accept) + caught_up,
            moved + step(events | 0x10, paced.LAST_VALUE, 0, 73) + step(control | 0x10, 2) + SECOND,
            step(control, paced.NOT_KEPT) + SECOND + subscribe(1) + load(7),
        ):
            yield options + start + rest


def client() -> Iterator[bytes]:
    scripts = [*line(), *reads(), *restores(), *roles(), *presence()]
    yield from (settings + script for settings in (LEAN, DEFAULTS) for script in unopened())
    scripts += [ROOMY + steps for steps in (*caller(), *service())]
    yield from (DEFAULTS + script for script in scripts)
    yield from (VIEWING + script for script in views())
