"""The check of a signed export."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from datetime import datetime
from os import PathLike

from . import _native
from ._errors import InvalidArgument
from ._notice import utc
from ._types import Complete, Duration, Path, Since, Sources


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
    first fact. That passes only with `last`, if the range's first fact has a time to live, or if
    the lower numbers precede `complete_from`."""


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
class Proof:
    """The span of time in which an export has every fact of a publisher."""

    publisher: str
    from_: datetime | None
    """None stands for the beginning of the publisher's tallies."""
    until: datetime
    closed: bool
    """Whether the publisher had then closed its outbox, with nothing left to send."""


@dataclass(frozen=True)
class Report:
    """What a valid export holds. It proves nothing about facts outside `ranges` and `proofs`."""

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
    proofs: list[Proof] = field(default_factory=list)
    """With `complete`, one for each outbox of each publisher."""
    unlisted: int = 0
    """With `complete`, the numbered facts that no tally lists."""
    warnings: list[str] = field(default_factory=list)
    """What an auditor should know although the export passes, such as the theft of a key."""


def verify(
    file: Path | Iterable[Path],
    *,
    sources: Sources,
    group_keys: Path | None = None,
    trust: Mapping[str, str] | None = None,
    config: Path | None = None,
    save_keys: Path | None = None,
    timeout: Duration | None = None,
    complete: Complete = False,
    complete_from: Since | None = None,
    topics: str = "**",
    require: str | Iterable[str] = (),
    new_outbox: str | Iterable[str] = (),
    last: bool = False,
) -> Report:
    """Checks the output of `tidings sub --json --signed`, as `tidings verify` does.

    `file` may list several exports, which are checked together, in any order.

    `sources` lists the ids of the accepted publishers. "invited" accepts those that were members
    at the date of each fact. It needs `config`, or `trust`, which maps a realm's name to the id of
    its key. With "open", anybody can sign a file that passes.

    `config` names a member's node.toml. The call then gets keys from the distributor and current
    terms from the stations, and waits up to `timeout` for each, by default 20 s. Otherwise sealed
    facts need `group_keys`: a group keys file, or the `save_keys` of an earlier pass.

    `last` says that the export began with last values, so that a sequence may start at any number.

    With `complete`, tallies must prove that the file has every fact on `topics`. `complete` and
    `complete_from` are times as in `Node.read`, but a loss before `complete_from` is no error. Each
    id in `require` needs a proof even if the file has nothing of it. `complete` cannot be True, and
    needs ids in `require` or in `sources`. Each id in `new_outbox` may have given up an outbox,
    whose last facts are then unproved.

    Raises `VerifyError` for a bad signature, a changed field, a missing number or proof, a
    conflict, a stolen key or a publisher that is not accepted. `Unreachable` and `Refused` say
    nothing about the file.
    """
    paths = [file] if isinstance(file, str | PathLike) else list(file)
    if not paths:
        raise InvalidArgument("the list of files is empty; pass at least one export")
    options = {
        "sources": sources,
        "group_keys": group_keys,
        "trust": list(dict(trust or {}).items()),
        "config": config,
        "save_keys": save_keys,
        "timeout": timeout,
        "complete": complete,
        "complete_from": complete_from,
        "topics": topics,
        "require": [require] if isinstance(require, str) else list(require),
        "new_outbox": [new_outbox] if isinstance(new_outbox, str) else list(new_outbox),
        "last": last,
    }
    fields = _native.verify(paths, options)
    ranges = [Range(*each) for each in fields.pop("ranges")]
    terms = [
        Term(publisher, name, utc(issued), None if stolen is None else utc(stolen))
        for publisher, name, issued, stolen in fields.pop("terms")
    ]
    proofs = [
        Proof(publisher, None if start is None else utc(start), utc(until), closed)
        for publisher, start, until, closed in fields.pop("proofs")
    ]
    return Report(**fields, ranges=ranges, terms=terms, proofs=proofs)
