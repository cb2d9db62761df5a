"""Inputs for the `station` target on a backbone. `src/steps/backbone.rs` decodes the steps."""

from collections.abc import Iterator

from seed_mesh import ANYCAST, FORGED, PUBLISH, SUBSCRIBE, WAIT, step

FAULT, RESUME, APPEND = 9, 0x2B, 13
STALL, STALL_FOLLOWER, CONTINUE, FLAKY, LOSE_FOLLOWER, AGE_OUT, ROLL_BACK = 0, 1, 2, 4, 5, 6, 7
OTHER_RUN, CUT_SHORT = 3, 240


def publish(first: int, flags: int = 0) -> bytes:
    return b"".join(step(PUBLISH, 10 + seq, flags, seq) for seq in range(first, first + 4))


def inputs() -> Iterator[bytes]:
    resume, go_on = step(RESUME), step(FAULT, CONTINUE)
    for rest in (
        resume + step(RESUME, c=OTHER_RUN) + publish(4, ANYCAST),
        step(FAULT, FLAKY, 3) + publish(4) + step(FAULT, LOSE_FOLLOWER) + resume,
        step(FAULT, STALL) + publish(4) + step(WAIT, 3) + go_on + resume,
        step(FAULT, STALL_FOLLOWER) + publish(4) + step(WAIT, 5) + go_on + resume,
        step(FAULT, AGE_OUT, 2) + resume + publish(4),
        step(FAULT, ROLL_BACK, 2) + publish(4) + resume,
        step(FAULT, ROLL_BACK, 255) + publish(4) + step(RESUME, 1) + resume,
        step(APPEND) + step(APPEND, b=FORGED) + step(APPEND, CUT_SHORT) + publish(4) + resume,
    ):
        for options in (b"\xa2\x01\x05", b"\xb2\x01\x05"):
            yield options + step(SUBSCRIBE, 1, 2) + publish(0) + rest
