"""Waits for a step in an asyncio task."""

import asyncio
import itertools
import time
from typing import TypeVar
from weakref import WeakValueDictionary, ref

from ._logs import forward_logs
from ._native import SocketWaker, Step, has_logs, seconds
from ._thread_wait import SLICE
from ._types import Duration

T = TypeVar("T")

# A task lets the others run after this many calls, also if none has to wait.
_BUDGET = 64
_calls = itertools.count()


class _Waiters:
    """The tasks of one event loop that wait for any node."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop
        self.waker = SocketWaker()
        self._futures: list[asyncio.Future[None]] = []
        self._is_ticking = False
        # The task that last used up the budget.
        self._greedy: ref[object] | None = None
        loop.add_reader(self.waker.fileno(), self._woken)

    def is_greedy(self) -> bool:
        """Whether the current task, which has used up the budget, did so the last time too.

        Tasks that make one call each therefore never yield, and keep their order.
        """
        before, task = self._greedy, asyncio.current_task()
        self._greedy = None if task is None else ref(task)
        return before is not None and before() is task

    def sleep(self, limit: float) -> asyncio.Future[None]:
        """Ends when the waker is woken, and after `SLICE` or `limit` seconds at the latest."""
        if not self._is_ticking:
            self._is_ticking = True
            self._loop.call_later(SLICE, self._tick)
        future = self._loop.create_future()
        self._futures.append(future)
        if limit < SLICE:
            self._loop.call_later(limit, _wake, [future])
        return future

    def _woken(self) -> None:
        self.waker.clear()
        _wake(self._futures)

    def _tick(self) -> None:
        self._is_ticking = False
        _wake(self._futures)


def _wake(futures: list[asyncio.Future[None]]) -> None:
    for future in futures:
        if not future.done():
            future.set_result(None)
    futures.clear()


# By the id of their loop, whose reader keeps them alive until it closes.
_all_waiters: WeakValueDictionary[int, _Waiters] = WeakValueDictionary()


def _waiters() -> _Waiters:
    loop = asyncio.get_running_loop()
    if (found := _all_waiters.get(id(loop))) is None:
        found = _all_waiters[id(loop)] = _Waiters(loop)
    return found


async def wait(step: Step[T], timeout: Duration | None = None, *, yields: bool = False) -> T:
    """Polls `step` until it has a result. No `await` follows that, so a cancellation loses none.

    With `yields`, the other tasks run first, even if the budget is not used up.
    """
    try:
        end = None if timeout is None else time.monotonic() + seconds("timeout", timeout)
        if yields or (not next(_calls) % _BUDGET and _waiters().is_greedy()):
            await asyncio.sleep(0)
        # Most calls of a stream succeed at once, and finding the loop would cost a system call.
        if has_logs():
            forward_logs()
        if done := step.poll():
            return done[0]
        waiters = _waiters()
        while not (done := step.poll(waiters.waker)):
            if (left := SLICE if end is None else end - time.monotonic()) <= 0:
                raise step.timed_out()
            await waiters.sleep(left)
            if has_logs():
                forward_logs()
        return done[0]
    except BaseException:
        step.cancel()
        raise
