"""What `Latest` and `Presence` have in common."""

from abc import abstractmethod
from collections.abc import ItemsView, Iterator, Mapping, ValuesView
from typing import TypeVar, cast

from . import _native
from ._handles import Closable
from ._types import Status

_V = TypeVar("_V")


class View(Closable, Mapping[str, _V]):
    """A mapping that the node's thread changes, so every iteration is over a copy."""

    _part: _native.Latest | _native.Presence

    def __init__(self, part: _native.Latest | _native.Presence, subject: str) -> None:
        self._part = part
        self._subject = subject

    @property
    def status(self) -> Status:
        """Whether the view is up to date: "loading", "live", "offline" or "refused"."""
        return self._part.status()

    @property
    def reason(self) -> str | None:
        """The code of a refusal, or of the failure that delays the loading."""
        return self._part.reason()

    @abstractmethod
    def copy(self) -> dict[str, _V]: ...

    def items(self) -> ItemsView[str, _V]:
        return self.copy().items()

    def values(self) -> ValuesView[_V]:
        return self.copy().values()

    def __getitem__(self, key: str) -> _V:
        if not isinstance(key, str) or (value := self._part.get(key)) is None:
            raise KeyError(key)
        return cast(_V, value)

    def __iter__(self) -> Iterator[str]:
        return iter(self.copy())

    def __len__(self) -> int:
        return len(self._part.values())

    def __repr__(self) -> str:
        return f"<{type(self).__name__} of {self._subject}, {self.status}>"
