"""Waits for a step on the calling thread."""

import math
import time
from typing import TypeVar

from ._errors import TimedOut
from ._logs import forward_logs
from ._native import Step, park, seconds
from ._types import Duration

T = TypeVar("T")

# The longest sleep in seconds. Python runs its signal handlers between two of them, and a step
# checks its deadlines.
SLICE = 0.1


def wait(step: Step[T], timeout: Duration | None = None) -> T:
    """Polls `step` until it has a result. It sleeps without the GIL."""
    try:
        end = math.inf if timeout is None else time.monotonic() + seconds("timeout", timeout)
        while True:
            forward_logs()
            if done := step.poll():
                return done[0]
            if (left := end - time.monotonic()) <= 0:
                raise TimedOut("nothing arrived within the timeout; wait again")
            park(min(left, SLICE))
    except BaseException:
        step.cancel()
        raise
