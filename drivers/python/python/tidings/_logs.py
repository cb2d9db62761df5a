"""Passes the package's messages to `logging`, whose handlers may themselves publish."""

import logging
import os
import threading
import time
from collections.abc import Iterable

from ._errors import Error
from ._native import take_logs

# Diagnostics are for operators. A program that does not configure logging does not print them.
logging.getLogger("tidings.report").addHandler(logging.NullHandler())

# The seconds for which the calls of handlers may delay the call that logs. A wait of one second
# would be logged in turn.
_HANDLER_PATIENCE = 0.5

# The threads or greenlets that run handlers for the package, and when their calls must give up.
_deadlines: dict[int, float] = {}
os.register_at_fork(after_in_child=_deadlines.clear)


def forward_logs() -> None:
    """Logs what the Rust threads have queued.

    Handlers may raise, so call it before an item is taken. Their own calls forward nothing.
    """
    if not is_logging():
        log(take_logs())


def log(messages: Iterable[tuple[int, str, str]]) -> None:
    """Logs each level, target and text. What a handler cannot publish goes to standard error."""
    thread, is_nested = threading.get_ident(), is_logging()
    try:
        _deadlines.setdefault(thread, time.monotonic() + _HANDLER_PATIENCE)
        for level, target, text in messages:
            try:
                logging.getLogger(target.replace("::", ".")).log(level, "%s", text)
            except Error:
                if logging.lastResort and level >= logging.lastResort.level:
                    logging.lastResort.handle(logging.makeLogRecord({"msg": text}))
    finally:
        if not is_nested:
            _deadlines.pop(thread, None)


def is_logging() -> bool:
    """Whether the caller is a handler that has got one of the package's messages."""
    return threading.get_ident() in _deadlines


def handler_limit(end: float | None) -> float | None:
    """Brings the deadline of a call forward if such a handler has made it."""
    if not _deadlines or (limit := _deadlines.get(threading.get_ident())) is None:
        return end
    return limit if end is None else min(end, limit)
