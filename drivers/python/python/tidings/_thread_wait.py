"""Waits for a step on the calling thread or greenlet."""

import sys
import time
from typing import TypeVar

from ._greenlet_wait import hub_waiters
from ._logs import forward_logs, handler_limit
from ._native import Step, has_logs, park, seconds
from ._types import Duration

T = TypeVar("T")

# The longest sleep in seconds. Python runs its signal handlers between two of them, and a step
# checks its deadlines.
SLICE = 0.1


def wait(step: Step[T], timeout: Duration | None = None) -> T:
    """Polls `step` until it has a result. It sleeps without the GIL."""
    try:
        end = None if timeout is None else time.monotonic() + seconds("timeout", timeout)
        waker, sleep = None, park
        while True:
            if has_logs():
                forward_logs()
            if done := step.poll(waker):
                return done[0]
            if (limit := handler_limit(end)) is None:
                pause = SLICE
            elif (pause := min(limit - time.monotonic(), SLICE)) <= 0:
                return step.time_out()
            if waker is None and "gevent" in sys.modules and (waiters := hub_waiters()):
                # The next attempt asks the node to wake the hub, and not the thread.
                waker, sleep = waiters.waker, waiters.sleep
            else:
                sleep(pause)
    except BaseException:
        step.cancel()
        raise
