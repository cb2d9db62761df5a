"""The part of `Latest` that never waits, and its changes."""

from collections.abc import ItemsView, Iterator, Mapping, ValuesView
from dataclasses import dataclass

from . import _native
from ._handles import Closable
from ._native import Fact
from ._notice import Notice
from ._types import Status


@dataclass(frozen=True)
class Change:
    """One change of a `Latest`. `case Change("set", topic, fact)` matches it.

    The fields that its kind lacks are None.
    """

    kind: str
    """One of "set", "removed", "status" and "loss"."""
    topic: str | None = None
    fact: Fact | None = None
    """The topic's new value."""
    status: Status | None = None
    notice: Notice | None = None
    """Why a value may be missing."""


class BaseLatest(Closable, Mapping[str, Fact]):
    _part: _native.Latest

    def __init__(self, latest: _native.Latest, filter: str) -> None:
        self._part = latest
        self._filter = filter

    @property
    def status(self) -> Status:
        """Whether the values are up to date: "loading", "live", "offline" or "refused"."""
        return self._part.status()

    @property
    def reason(self) -> str | None:
        """The code of a refusal, or of the failure that delays the loading."""
        return self._part.reason()

    @property
    def refused(self) -> list[str]:
        """The topics whose newest fact the sources refuse. They keep the value that they had."""
        return self._part.refused()

    def copy(self) -> dict[str, Fact]:
        """The values at this moment. Unlike `dict(self)`, it is safe while topics are cleared."""
        return {fact.topic: fact for fact in self._part.values()}

    def items(self) -> ItemsView[str, Fact]:
        return self.copy().items()

    def values(self) -> ValuesView[Fact]:
        return self.copy().values()

    def __getitem__(self, topic: str) -> Fact:
        if not isinstance(topic, str) or (fact := self._part.get(topic)) is None:
            raise KeyError(topic)
        return fact

    def __iter__(self) -> Iterator[str]:
        return iter(self.copy())

    def __len__(self) -> int:
        return len(self._part.values())

    def __repr__(self) -> str:
        return f"<Latest of {self._filter}, {self.status}>"
