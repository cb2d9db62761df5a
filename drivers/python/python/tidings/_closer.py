"""Keeps a blocking `close` from waiting for requests that only its own caller could answer.

A thread that has taken a request may have passed it to a pool, whose answer `close` must await. So
this module gives a request up only if no other thread exists, or if a signal has interrupted the
code that has the request in hand.
"""

import functools
import signal
import sys
import traceback

from . import _native
from ._greenlet_wait import current_greenlet, hub_waiters
from ._types import Duration


def finish_blocking(node: _native.Node, timeout: Duration | None) -> "_native.Step[object]":
    """Returns the step of `close`, for which the calling thread or greenlet will wait."""
    greenlets_run = hub_waiters() is not None
    if _is_interrupted():
        node.fail_requests_in_hand(current_greenlet() if greenlets_run else None)
    return node.finish(timeout, greenlets_run or len(sys._current_frames()) > 1)


def _is_interrupted() -> bool:
    """Whether the caller runs in a signal handler, or handles an exception that one has raised."""
    handlers = {_code_of(signal.getsignal(number)) for number in signal.valid_signals()}
    # This frame is left out, because that cycle would keep the program's variables alive.
    frames = *traceback.walk_stack(sys._getframe(1)), *traceback.walk_tb(sys.exc_info()[2])
    return any(frame.f_code in handlers for frame, _line in frames)


def _code_of(handler: object) -> object:
    while isinstance(handler, functools.partial):
        handler = handler.func
    if not callable(handler):
        return None
    return getattr(handler, "__code__", None) or getattr(handler.__call__, "__code__", None)
