"""Closes the nodes that are open when the program ends."""

import atexit
import functools
import os
import sys
import time

from ._handles import finish_time, logging_failures, open_nodes
from ._native import FINISH
from ._thread_wait import wait


@functools.cache
def _register(_process: int) -> None:
    # A process of `multiprocessing` runs only its own finalisers.
    if "multiprocessing" in sys.modules:
        from multiprocessing import parent_process, util

        if parent_process() is not None:
            util.Finalize(None, _close_all, exitpriority=0)


def close_at_exit() -> None:
    """Makes sure that this process runs the exit hook."""
    _register(os.getpid())


@atexit.register
def _close_all() -> None:
    end = time.monotonic() + (finish_time(getattr(sys, "last_value", None)) or FINISH)
    for node in open_nodes.copy():
        try:
            with logging_failures(), node._closing(max(0, end - time.monotonic())) as step:
                if step:
                    wait(step)
        except KeyboardInterrupt:
            # The other nodes must still report what they have not sent.
            end = 0
