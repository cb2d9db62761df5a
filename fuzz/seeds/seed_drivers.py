"""Inputs for the targets of the embedded node, of permissions, and of the drivers' parsers."""

from collections.abc import Iterator
from pathlib import Path

from seed_mesh import step

RAW, WAIT, CUT, PUBLISH, REBOOT, CONTROL, EVENT = 0, 1, 2, 3, 4, 5, 8
ACCEPT, RESUMED, EXPIRED, PROGRESS, SKIPPED, REFUSED, PING, ROUTED, DRAINING = 0, 8, 16, *range(2, 8)
OTHER, FORGED = 64, 128
REQUEST = (
    b"GET / HTTP/1.1\r\nHost: a\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"
    b"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n"
    b"Sec-WebSocket-Protocol: other, tidings.1\r\n"
)


def embedded() -> Iterator[bytes]:
    def events(*numbers: int, flags: int = 0) -> bytes:
        return b"".join(step(EVENT, flags, number, 7 * number) for number in numbers)

    start = step(CONTROL, ACCEPT) + events(0, 1)
    yield start + events(3, 2, 2, 7, 9, 8) + step(WAIT, 1) + events(4) + events(10, flags=FORGED)
    yield start + events(1, flags=OTHER) + b"".join(events(0, flags=lane) for lane in range(16))
    for answer in (RESUMED, EXPIRED):
        for outage in (step(CUT) + step(WAIT, 2), step(REBOOT), step(WAIT, 3) * 4):
            yield start + outage + step(CONTROL, answer, 2) + events(1, 2, 5) + step(WAIT, 1)
    for frame in (PROGRESS, SKIPPED, REFUSED, PING, ROUTED, DRAINING):
        yield start + step(PUBLISH) * 2 + step(CONTROL, frame, 1) + step(WAIT, 2) + events(4)
    yield start + step(RAW, 5) + b"\0\0\0\1\xff" + step(WAIT, 2) + start


def embedded_tls() -> Iterator[bytes]:
    for piece in (0, 25, 255):
        yield step(piece)
    for write in range(6):
        for place in (0, 3, 4, 9, 200):
            yield step(255, write, 0, place) + b"\x15\xff"


def endpoint() -> Iterator[bytes]:
    """Orders in a sealed group, with and without a time to live, that wait for their keys."""
    wait, cut, restore, restart_writer, suspend, step_clock, submit = 0, 1, 3, 5, 6, 7, 8
    waiting = [cut, 0, restart_writer, 0, submit, 2 << 3, submit, 0]
    for options, outage in (
        (0xF0, [wait, 4 << 3]),
        (0xF1, [suspend, 5 << 3]),
        (0xF2, [step_clock, 1 << 3]),
    ):
        yield bytes([options, *waiting, *outage, restore, 0])


def export_terms() -> Iterator[bytes]:
    for mode in range(8):
        for start, length, theft in ((100, 100, 129), (133, 0, 128), (134, 9, 0), (0, 244, 255)):
            yield bytes([mode, start, length, theft, 0, 0, 0])
    for place in (0, 10, 30, 60, 120, 200):
        yield bytes([0, 100, 100, 0, 0, place, 1]) + b"b"


def c_api() -> Iterator[bytes]:
    publish, subscribe, read, save, poll, exchange = 0, 1, 2, 3, 4, 15
    for reader in (subscribe, read):
        calls = [reader, exchange, publish, publish, exchange, poll, poll, poll, save, read]
        yield b"".join(bytes([call, 0, 255]) for call in calls)


def stores() -> Iterator[bytes]:
    # A huge count of entries, of buckets, and of an outbox's runs.
    for store, place in ((3, 84), (3, 116), (5, 32)):
        yield bytes([store, 0, 0, 0, place, 8]) + b"\xff" * 8
    for store in range(6):
        yield bytes([store, 0, 0, 0, 0, 0])
        for table in range(8):
            yield bytes([store, table, 0, 0, 8, 8]) + b"\xff" * 8


def command() -> Iterator[bytes]:
    return edits(8)


def files() -> Iterator[bytes]:
    return edits(15)


def edits(kinds: int) -> Iterator[bytes]:
    for kind in range(kinds):
        yield step(kind)
        yield step(kind) + "\ufeff".encode()
        for place in (3, 40, 150):
            yield step(kind, 0, place, 1) + b"\n" * 4
            yield step(kind, 0, place, 255)


def packs() -> Iterator[bytes]:
    yield b"\0" + bytes(8) + b"\0\1ab"
    yield b"\2" + bytes(8) + b"\xff\xff\2" + b"\0\0\6\0\1a\xff\xff" + b"\0\0\x09" + bytes(8) + b"\0\1b"
    for flags in (0, 1, 12, 64, 128, 192):
        yield b"\1" + b"".join(step(flags * (n % 2), n, 5 * n % 256, n) for n in range(140))


def permissions() -> Iterator[bytes]:
    requests = bytes(byte for n in range(24) for byte in (5 + n % 2 * 2, n % 3 << 6 | n // 3))
    for index in range(8):
        rules = [1, 3 << 3 | index, 2, 5 << 3 | index, 3, 7 - index, 0, index % 2 << 3, 4, 0]
        yield bytes(rules) + requests


def upgrade() -> Iterator[bytes]:
    for lines in (
        b"",
        b"Origin: https://example.com\r\n",
        b"Origin: https://example.com\r\nOrigin: null\r\n",
        b"X-Forwarded-For: 192.0.2.9, [2001:db8::1]:443, 10.0.0.2\r\n",
    ):
        for piece in (0, 1, 41):
            yield bytes([piece]) + REQUEST + lines + b"\r\nrest"


def flash() -> Iterator[bytes]:
    """The values of the stored format's fixture, whole and with the head and checksum left out."""
    is_slot, completes, names_record = 1, 2 | 4, 8
    fixture = Path(__file__).resolve().parents[2] / "core/tests/endpoint/flash/v1.txt"
    lines = [line.split() for line in fixture.read_text().splitlines()]
    records = [bytes.fromhex(words[1])[16:] for words in lines if words[0] == "record"]
    signed, quiet = (bytes.fromhex(words[1]) for words in lines if words[0] == "slot")

    def value(flags: int, data: bytes) -> bytes:
        return bytes([flags]) + len(data).to_bytes(2, "big") + data

    first, *later = (value(completes, record[9:-8]) for record in records)
    free = value(is_slot | completes, b"\x02" + bytes(17))
    own = value(is_slot | completes | names_record, signed[9:-8])
    for other in (free, value(is_slot | completes, quiet[9:-8]), value(is_slot, quiet), b""):
        yield first + own + other + b"".join(later)
    for record in records:
        yield value(completes, record[9:-8]) + free + free
        yield value(0, record) + first + free + free
        yield value(4, record[:-8]) + value(4, b"\x02" + record[1:-8]) + free + free


TARGETS = (
    c_api, command, embedded, embedded_tls, endpoint, export_terms, files, flash, packs,
    permissions, stores, upgrade,
)
