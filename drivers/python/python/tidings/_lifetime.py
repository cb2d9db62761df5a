"""Keeps a node open while the program uses it, and closes it: on request, when dropped, at exit."""

import _thread
import atexit
import functools
import logging
import os
import sys
import time
import warnings
from asyncio import CancelledError
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from typing import TypeVar
from weakref import ref

from . import _exit, _native
from ._closer import finish_blocking
from ._errors import Error, NotAccepted
from ._logs import forward_logs, log
from ._native import FINISH
from ._thread_wait import wait
from ._types import Duration

# The seconds for which a node flushes after Ctrl-C or a cancellation.
_FINISH_INTERRUPTED = 2.0
# The seconds that the exit hook leaves a closing thread for its report.
_REPORT = 2.0

_AnyPart = _native.Latest | _native.Presence | _native.Reader | _native.Service
_Part = TypeVar("_Part", bound=_AnyPart)

# A node stays here until it is closed, so that garbage collection drops no publication.
_open: set["Lifetime"] = set()
# The dropped nodes whose threads have started, and may still have a failure to log.
_dropped: set["Lifetime"] = set()
os.register_at_fork(after_in_child=_open.clear)
os.register_at_fork(after_in_child=_dropped.clear)
os.register_at_fork(
    before=_native.before_fork,
    after_in_parent=_native.after_fork,
    after_in_child=_native.after_fork,
)


class Lifetime:
    """An open node. It outlives the program's handles, and watches them."""

    def __init__(self, node: _native.Node, handle: object) -> None:
        self._node = node
        self._handles: set[ref[object]] = {ref(handle, self._forget)}
        # Whether the package closes the node, so that no call of the program gets the failure.
        self._is_unattended = False
        self._has_logged = False
        _open.add(self)
        _close_at_exit(os.getpid())

    @property
    def is_open(self) -> bool:
        return self in _open

    def adopt(self, part: _Part) -> _Part:
        """Makes `part` keep the node open, and close with it."""
        self._handles.add(ref(part, self._forget))
        return part

    @contextmanager
    def closing(
        self, timeout: Duration | None, *, blocks: bool = False
    ) -> Iterator["_native.Step[object] | None"]:
        """Yields the step that flushes and closes. The node is closed however the wait ends."""
        if not self.is_open:
            yield None
            return
        step = finish_blocking(self._node, timeout) if blocks else self._node.finish(timeout, True)
        try:
            yield step
        finally:
            with self._logging_failure_once():
                self._node.abort()
            for handle in self._handles.copy():
                if isinstance(part := handle(), _AnyPart):
                    part.close()
            _open.discard(self)
            forward_logs()

    def close_or_log(self, timeout: Duration | None) -> None:
        self._is_unattended = True
        with self._logging_failure_once(), self.closing(timeout, blocks=True) as step:
            if step:
                wait(step)

    @contextmanager
    def _logging_failure_once(self) -> Iterator[None]:
        """Calls that overlap, such as the exit hook and a dropped node's, get the same failure."""
        try:
            yield
        except Error as error:
            has_logged, self._has_logged = self._has_logged, True
            if has_logged:
                return
            if self._is_unattended and isinstance(error, NotAccepted):
                _exit.count_unaccepted(error.refused + error.unknown)
            _log_failure(error)

    def _forget(self, handle: ref[object]) -> None:
        self._handles.discard(handle)
        if self._handles or not self.is_open:
            return
        # The collector may run anywhere, so this must neither wait nor take a lock of `threading`.
        # Without a thread, the exit hook closes the node.
        with suppress(RuntimeError):
            _thread.start_new_thread(self._close_dropped, ())
        text = f"unclosed node {self._node.id[:8]}; call `close`, or use `with`"
        warnings.warn(text, ResourceWarning, stacklevel=2)

    def _close_dropped(self) -> None:
        _dropped.add(self)
        try:
            self.close_or_log(None)
        finally:
            _dropped.discard(self)


def finish_time(error: BaseException | None) -> float | None:
    """The `timeout` of `close` when a block or the program ends with `error`."""
    is_interrupt = isinstance(error, KeyboardInterrupt | CancelledError)
    return _FINISH_INTERRUPTED if is_interrupt else None


def leaving_block(error: BaseException | None) -> AbstractContextManager[None]:
    """Lets a failure of closing through, unless the block has failed with `error` already."""
    has_succeeded = error is None or (isinstance(error, SystemExit) and not error.code)
    return nullcontext() if has_succeeded else _logging_failures()


@contextmanager
def _logging_failures() -> Iterator[None]:
    """Logs a failure of closing where raising it would hide another exception, or reach nobody."""
    try:
        yield
    except Error as error:
        _log_failure(error)


def _log_failure(error: Error) -> None:
    log([(logging.ERROR, "tidings", f"closing a node: {error}")])


@functools.cache
def _close_at_exit(_process: int) -> None:
    # A process of `multiprocessing` runs only its own finalisers.
    if "multiprocessing" in sys.modules:
        from multiprocessing import parent_process, util

        if parent_process() is not None:
            util.Finalize(None, _close_all, exitpriority=0)


@atexit.register
def _close_all() -> None:
    try:
        _close_nodes()
    finally:
        # Logging a failure can raise, as it does if standard error is closed.
        _exit.report()


def _close_nodes() -> None:
    end = time.monotonic() + (finish_time(getattr(sys, "last_value", None)) or FINISH)
    for node in _open.copy():
        try:
            node.close_or_log(max(0, end - time.monotonic()))
        except KeyboardInterrupt:
            # The other nodes must still report what they have not sent.
            end = 0
    end = time.monotonic() + _REPORT
    while _dropped and time.monotonic() < end:
        time.sleep(0.01)
