"""Inputs that turn resending on, for the `client` and `station` targets."""

from collections.abc import Iterator

from seed_backbone import FAULT, STALL
from seed_mesh import LINK, PUBLISH, SUBSCRIBE, UNSUBSCRIBE, WAIT, step

LOCAL, ANSWER = 0xF9, 15
CUT, CONNECT = step(LINK), step(LINK, 255)
# A station refuses with the code `c % 16 + 1` if `c` is at least 128.
WINDOW_FULL, DEDUP_FULL, DRAINING, NOT_ALLOWED = 137, 138, 140, 143
OTHER_EPOCH = 64


def client() -> Iterator[bytes]:
    publish = step(LOCAL, 2, 0, 2) * 2 + step(LOCAL, 2, 1, 3)
    for options in (b"\xc2\x01\x05", b"\xd2\x01\x05"):
        for code in (WINDOW_FULL, DEDUP_FULL, DRAINING, NOT_ALLOWED):
            refusals = step(ANSWER, 1, 0, code) + step(ANSWER | 0x10, 1, 0, code)
            yield options + publish + refusals + publish + step(WAIT, 3)
            yield options + publish + CUT + refusals + step(WAIT, 3) + CONNECT + refusals
        cut_all = CUT + step(LINK | 0x10) + step(LINK | 0x20)
        yield options + publish + cut_all + publish + step(WAIT, 4) + CONNECT + step(WAIT, 5)


def station() -> Iterator[bytes]:
    def publish(first_id: int, numbers: range, epoch: int = 0) -> bytes:
        return b"".join(step(PUBLISH, first_id + n, 0, epoch + n) for n in numbers)

    # 72 publications without a contiguous range of numbers fill the table of copies.
    fill = b"".join(
        step(PUBLISH, 10 + n, n % 2, OTHER_EPOCH * (n // 24) + 47 - n // 2 % 12 * 2)
        for n in range(72)
    )
    again = publish(100, range(3)) + step(UNSUBSCRIBE | 0x20) + publish(110, range(3))
    for options in (b"\xc2\x01\x05", b"\xd2\x01\x05"):
        yield options + step(SUBSCRIBE, 1, 2) + fill + again
    stalled = step(FAULT, STALL) + publish(10, range(2), OTHER_EPOCH) + step(WAIT, 5)
    yield b"\xd4\x01\x05\x02\x07" + step(SUBSCRIBE, 1, 2) + stalled + step(LINK | 0x20, 255) + again
