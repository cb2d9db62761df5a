"""The check of a signed export."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime

from . import _native
from ._notice import utc
from ._types import Duration, Path, Sources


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
class Term:
    """What a trusted realm key has signed about a publisher."""

    publisher: str
    name: str | None
    """The name under which it was invited. Other nodes may have had the same name."""
    issued_at: datetime
    """The term shows no revocation or theft after this time."""
    stolen_at: datetime | None = None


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
    terms: list[Term] = field(default_factory=list)
    """The newest term of each publisher that has one."""
    unconfirmed: int = 0
    """With `config`, the publishers whose term only the file has, and no station."""


def verify(
    file: Path,
    *,
    sources: Sources,
    group_keys: Path | None = None,
    trust: Mapping[str, str] | None = None,
    config: Path | None = None,
    save_keys: Path | None = None,
    timeout: Duration | None = None,
) -> Report:
    """Checks the output of `tidings sub --json --signed`, as `tidings verify` does.

    `sources` lists the ids of the accepted publishers. "invited" accepts those that were members
    at the date of each fact. It needs `config`, or `trust`, which maps a realm's name to the id of
    its key. With "open", anybody can sign a file that passes.

    `config` names a member's node.toml. The call then gets keys from the distributor and current
    terms from the stations, and waits up to `timeout` for each, by default 20 s. Otherwise sealed
    facts need `group_keys`: a group keys file, or the `save_keys` of an earlier pass.

    Raises `VerifyError` for a bad signature, a changed field, a missing number, a conflict or a
    publisher that is not accepted. `Unreachable` and `Refused` say nothing about the file.
    """
    realms = list(dict(trust or {}).items())
    fields = _native.verify(file, sources, group_keys, realms, config, save_keys, timeout)
    ranges = [Range(*each) for each in fields.pop("ranges")]
    terms = [
        Term(publisher, name, utc(issued), None if stolen is None else utc(stolen))
        for publisher, name, issued, stolen in fields.pop("terms")
    ]
    return Report(**fields, ranges=ranges, terms=terms)
