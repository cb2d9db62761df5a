"""The types of arguments and fields."""

from collections.abc import Callable, Iterable
from datetime import datetime, timedelta
from os import PathLike
from types import EllipsisType
from typing import Any, Literal, NamedTuple, TypeAlias

Path: TypeAlias = str | PathLike[str]
Duration: TypeAlias = timedelta | float
Sources: TypeAlias = str | Iterable[str]
Since: TypeAlias = Literal["start"] | datetime | timedelta
Until: TypeAlias = datetime | timedelta
Complete: TypeAlias = bool | datetime | timedelta
Position: TypeAlias = bytes | memoryview | EllipsisType | None
Default: TypeAlias = Callable[[Any], object]
LinkState: TypeAlias = Literal["connecting", "up", "down"]
Status: TypeAlias = Literal["loading", "live", "offline", "refused"]


class ReadOptions(NamedTuple):
    sources: Sources
    since: Since | None
    last: bool
    until_now: bool
    until: Until | None
    resume: Path | None
    resume_from: Position
    complete: Complete
    complete_from: Since | None
    worker: bool
