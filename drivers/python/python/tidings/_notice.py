"""Notices, and the times that they share with facts."""

import json
from datetime import datetime, timedelta, timezone

_UNIX_EPOCH = datetime(1970, 1, 1, tzinfo=timezone.utc)


def utc(millis: int) -> datetime:
    """Converts Unix milliseconds. A time after the year 9999 becomes the last `datetime`."""
    try:
        return _UNIX_EPOCH + timedelta(milliseconds=millis)
    except OverflowError:
        return datetime.max.replace(tzinfo=timezone.utc)


class Notice:
    """What a reader has to say beside its facts. `case Notice("gap", reason=reason)` matches it.

    It has the fields of `tidings sub --json`. Those that its kind lacks are None. Times are in UTC,
    and `str()` gives a sentence for people.
    """

    __module__ = "tidings"
    __match_args__ = ("notice",)

    notice: str
    """The kind, as a code that `tidings explain` accepts."""
    is_loss: bool
    """Whether facts may be missing."""
    reason: str | None = None
    from_: datetime | None = None
    to: datetime | None = None
    until: datetime | None = None
    """The end of a proof. One from the beginning has the Unix epoch as its `from_`."""
    closed: bool | None = None
    publisher: str | None = None
    """The publisher of a sequence or a proof. For "source_refused", the one that is refused."""
    name: str | None = None
    """For "source_refused", the publisher's name, if the source asks for another one."""
    topic: str | None = None
    epoch: int | None = None
    seq: int | None = None
    first: int | None = None
    last: int | None = None
    count: int | None = None
    limit: int | None = None
    """The station's limit behind a refused subscription."""
    missed: int | None = None
    notices: int | None = None
    publishers: int | None = None
    recovered: int | None = None
    """How many facts the stations announced for replay. More may follow."""
    greater: bool | None = None
    waited_ms: int | None = None
    station: str | None = None
    peer: str | None = None
    seal_key_id: str | None = None
    table: str | None = None
    fill: int | None = None

    def __init__(self, line: str, text: str, is_loss: bool) -> None:
        """Only a reader makes notices."""
        fields = json.loads(line)
        for key, name in ("from", "from_"), ("to", "to"), ("until", "until"):
            if key in fields:
                fields[name] = utc(fields.pop(key))
        vars(self).update(fields)
        self.is_loss = is_loss
        self._text = text

    def __str__(self) -> str:
        return self._text

    def __repr__(self) -> str:
        return f"<Notice {self}>"
