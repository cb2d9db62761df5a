"""The parts of nodes, readers and services that never wait. Blocking and asyncio share them."""

from dataclasses import dataclass
from typing import TYPE_CHECKING

from . import _native
from ._lifetime import Lifetime
from ._logs import forward_logs
from ._types import LinkState

if TYPE_CHECKING:
    from typing_extensions import Self


@dataclass(frozen=True)
class Link:
    """The state of the link to one station, from `Node.links`."""

    station: str
    """The station's address."""
    state: LinkState
    reason: str | None = None
    """The code of the last failure, while the link is not up."""


class BaseNode:
    def __init__(self, node: _native.Node) -> None:
        self._node = node
        self._lifetime = Lifetime(node, self)

    @property
    def id(self) -> str:
        """The node's id, as 64 hex digits."""
        return self._node.id

    @property
    def links(self) -> list[Link]:
        """The state of the link to each station at this moment."""
        links = zip(self._node.stations, self._node.links(), strict=True)
        return [Link(station, *state) for station, state in links]

    def __repr__(self) -> str:
        state = f"at {', '.join(self._node.stations)}" if self._lifetime.is_open else "closed"
        return f"<Node {self.id[:8]} {state}>"


class Closable:
    _part: _native.Latest | _native.Presence | _native.Reader | _native.Service

    def close(self) -> None:
        """Ends it, also for those who wait for it. A reader saves its last commit."""
        self._part.close()
        forward_logs()

    def __enter__(self) -> "Self":
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class BaseReader(Closable):
    _part: _native.Reader

    def __init__(self, reader: _native.Reader, filter: str) -> None:
        self._part = reader
        self._filter = filter

    def commit(self) -> None:
        """Marks everything that was read as done, so that the next run continues after it.

        The call is cheap enough for every fact. The position reaches the file of `resume` within a
        second, and when the reader closes. After a crash, the next run repeats the facts since the
        last save.
        """
        self._part.commit()

    def position(self) -> bytes:
        """Commits, and returns the position for `resume_from`.

        A program that stores it in one transaction with its data handles each fact exactly once.
        """
        return self._part.position()

    def __repr__(self) -> str:
        return f"<Reader of {self._filter}>"


class BaseService(Closable):
    _part: _native.Service

    def __init__(self, service: _native.Service, procedure: str) -> None:
        self._part = service
        self._procedure = procedure

    def __repr__(self) -> str:
        return f"<Service {self._procedure}>"
