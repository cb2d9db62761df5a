"""The check of a signed export."""

from dataclasses import dataclass

from . import _native
from ._types import Path, Sources


@dataclass(frozen=True)
class Range:
    """Numbers from `first` to `last` that an export holds without a hole."""

    topic: str
    publisher: str
    epoch: int
    first: int
    last: int
    lacks_start: bool = False
    """Whether `first` is above 1, although the run began over five minutes after the export's
    first fact. The lower numbers are then lost, unless the export began with last values."""


@dataclass(frozen=True)
class Report:
    """What a valid export holds. It proves nothing about facts outside its `ranges`."""

    facts: int
    late: int
    repeated: int
    unsequenced: int
    """Facts in no range, because they are anycast or have no epoch."""
    notices: int
    ranges: list[Range]


def verify(file: Path, *, sources: Sources, group_keys: Path | None = None) -> Report:
    """Checks the output of `tidings sub --json --signed`, as `tidings verify` does.

    `sources` lists the ids of the accepted publishers. With "open", anybody can sign a file that
    passes. Sealed facts need `group_keys`.

    Raises `VerifyError` for a bad signature, a changed field, a missing number or a conflict.
    """
    fields = _native.verify(file, sources, group_keys)
    ranges = [Range(*each) for each in fields.pop("ranges")]
    return Report(**fields, ranges=ranges)
