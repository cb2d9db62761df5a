"""Lets other greenlets run while one waits for a step. It never imports gevent."""

import os
import sys
from typing import Any
from weakref import WeakKeyDictionary

from ._native import SocketWaker

_READABLE = 1


class _Waiters:
    """The greenlets of one gevent hub that wait for any node."""

    def __init__(self) -> None:
        self.waker = SocketWaker()
        self._events: set[Any] = set()

    def sleep(self, seconds: float) -> None:
        """Ends when the waker is woken, and after `seconds` at the latest."""
        gevent = sys.modules["gevent"]
        event = gevent.event.Event()
        with gevent.get_hub().loop.io(self.waker.fileno(), _READABLE) as watcher:
            try:
                self._events.add(event)
                watcher.start(self._wake_all)
                event.wait(seconds)
            finally:
                watcher.stop()
                self._events.discard(event)

    def _wake_all(self) -> None:
        self.waker.clear()
        while self._events:
            self._events.pop().set()


_all_waiters: WeakKeyDictionary[object, _Waiters] = WeakKeyDictionary()
# A child that shared the socket would consume its parent's wake-ups.
os.register_at_fork(after_in_child=_all_waiters.clear)


def hub_waiters() -> _Waiters | None:
    """Returns None if this thread has no hub, or if the caller is the hub, which cannot yield."""
    # The public `get_hub` would give every thread of the program a hub.
    find_hub = getattr(sys.modules.get("gevent.hub"), "_get_hub", None)
    hub = find_hub() if find_hub else None
    if hub is None or hub is sys.modules["gevent"].getcurrent():
        return None
    if (found := _all_waiters.get(hub)) is None:
        found = _all_waiters[hub] = _Waiters()
    return found


def current_greenlet() -> int:
    """The id of the caller's greenlet, or 0 in a program without gevent."""
    getcurrent = getattr(sys.modules.get("gevent"), "getcurrent", None)
    return id(getcurrent()) if getcurrent else 0
