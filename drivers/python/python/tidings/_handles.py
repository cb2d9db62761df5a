"""The parts of nodes, readers and services that never wait. Blocking and asyncio share them."""

import os
from asyncio import CancelledError
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from typing import TYPE_CHECKING, TypeVar
from weakref import ref

from . import _native
from ._errors import Error
from ._logs import forward_logs, logger
from ._types import Duration

if TYPE_CHECKING:
    from typing_extensions import Self

# The seconds for which a node flushes after Ctrl-C or a cancellation.
_FINISH_INTERRUPTED = 2.0

_Part = TypeVar("_Part", _native.Reader, _native.Service)

# A node stays here until it is closed, so that garbage collection drops no publication.
open_nodes: set["BaseNode"] = set()
os.register_at_fork(after_in_child=open_nodes.clear)
os.register_at_fork(
    before=_native.before_fork,
    after_in_parent=_native.after_fork,
    after_in_child=_native.after_fork,
)


def finish_time(error: BaseException | None) -> float | None:
    """The `timeout` of `close` when a block or the program ends with `error`."""
    is_interrupt = isinstance(error, KeyboardInterrupt | CancelledError)
    return _FINISH_INTERRUPTED if is_interrupt else None


@contextmanager
def logging_failures() -> Iterator[None]:
    """Logs a failure of closing where raising it would hide another exception, or reach nobody."""
    try:
        yield
    except Error as error:
        logger.error("closing a node: %s", error)


def leaving_block(error: BaseException | None) -> AbstractContextManager[None]:
    """Lets a failure of closing through, unless the block has failed with `error` already."""
    has_succeeded = error is None or (isinstance(error, SystemExit) and not error.code)
    return nullcontext() if has_succeeded else logging_failures()


class BaseNode:
    def __init__(self, node: _native.Node) -> None:
        self._node = node
        self._parts: set[ref[_native.Reader | _native.Service]] = set()
        open_nodes.add(self)

    @property
    def id(self) -> str:
        """The node's id, as 64 hex digits."""
        return self._node.id

    def __repr__(self) -> str:
        state = f"at {', '.join(self._node.stations)}" if self in open_nodes else "closed"
        return f"<Node {self.id[:8]} {state}>"

    def _adopt(self, part: _Part) -> _Part:
        """Makes `part` close with the node."""
        self._parts.add(ref(part, self._parts.discard))
        return part

    @contextmanager
    def _closing(self, timeout: Duration | None) -> Iterator["_native.Step[object] | None"]:
        """Yields the step that flushes and closes. The node is closed however the wait ends."""
        if self not in open_nodes:
            yield None
            return
        step = self._node.finish(timeout)
        try:
            yield step
        finally:
            with logging_failures():
                self._node.abort()
            for part in self._parts.copy():
                if alive := part():
                    alive.close()
            open_nodes.discard(self)
            forward_logs()


class Closable:
    _part: _native.Reader | _native.Service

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
