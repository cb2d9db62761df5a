"""The part of `Latest` that never waits, and its changes."""

from dataclasses import dataclass

from . import _native
from ._native import Fact
from ._notice import Notice
from ._types import Status
from ._view import View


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


class BaseLatest(View[Fact]):
    _part: _native.Latest

    @property
    def refused(self) -> list[str]:
        """The topics whose newest fact the sources refuse. They keep the value that they had."""
        return self._part.refused()

    def copy(self) -> dict[str, Fact]:
        """The values at this moment. Unlike `dict(self)`, it is safe while topics are cleared."""
        return {fact.topic: fact for fact in self._part.values()}
