"""Turns the exit code 0 into 1 if facts have failed that no call has reported.

An exit hook cannot see the exit code, and must not replace that of another failure. So this module
acts only if it knows that the program has succeeded: its main module has run to its end, or it has
called `sys.exit` with 0.
"""

import functools
import opcode
import os
import sys
import threading
from collections.abc import Callable
from types import FrameType
from typing import Any, NoReturn

# The facts of each node that the package has had to close, and that no station has accepted.
_unaccepted: list[int] = []
# What the main thread has last passed to `sys.exit`.
_codes: list[object] = []
os.register_at_fork(after_in_child=_unaccepted.clear)
os.register_at_fork(after_in_child=_codes.clear)


def count_unaccepted(count: int) -> None:
    _unaccepted.append(count)


def report() -> None:
    """Prints the count, and makes a program that has succeeded exit with 1."""
    if not (count := sum(_unaccepted)):
        return
    _unaccepted.clear()
    if _has_succeeded():
        # The interpreter clears `sys` last, after the other hooks and the program's own objects.
        vars(sys)["_tidings_exit"] = _ExitWhenDropped(os.getpid())
    facts = "1 fact was" if count == 1 else f"{count} facts were"
    text = f"{facts} refused or unanswered at exit; call `close`, or use `with`, to handle that"
    print(f"tidings: {text}", file=sys.stderr)


def _has_succeeded() -> bool:
    if _main is None or hasattr(sys, "last_value") or hasattr(sys, "ps1"):
        return False
    has_returned = opcode.opname[_main.f_code.co_code[_main.f_lasti]].startswith("RETURN_")
    return has_returned or _codes in ([None], [0])


class _ExitWhenDropped:
    def __init__(self, process: int) -> None:
        # The modules are gone by then.
        self._process, self._getpid, self._exit = process, os.getpid, os._exit

    def __del__(self) -> None:
        if self._getpid() == self._process:
            self._exit(1)


def _find_main() -> FrameType | None:
    """The outermost frame of the program, unless that has already ended."""
    frame = sys._current_frames().get(threading.main_thread().ident or 0)
    while frame and frame.f_back:
        frame = frame.f_back
    return frame if frame and frame.f_globals.get("__name__") in ("__main__", "runpy") else None


def _noting_code(leave: Callable[[Any], NoReturn]) -> Callable[..., NoReturn]:
    @functools.wraps(leave)
    def note_and_leave(code: object = None, /) -> NoReturn:
        if threading.current_thread() is threading.main_thread():
            _codes[:] = [code]
        leave(code)

    return note_and_leave


_main = _find_main()
sys.exit = _noting_code(sys.exit)
