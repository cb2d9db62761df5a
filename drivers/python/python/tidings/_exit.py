"""Makes a program fail at its exit if facts have failed that no call has reported.

An exit hook can neither see nor set the exit code. But if the interpreter's last flush of a
standard stream fails, Python exits with 120, because output was lost. After a loss, and only then,
this module makes that flush fail. The rest of the shutdown runs as usual.
"""

import io
import os
import sys
from typing import Any, TextIO

# The facts of each node that the package has had to close, and that no station has accepted.
_unaccepted: list[int] = []
os.register_at_fork(after_in_child=_unaccepted.clear)


def count_unaccepted(count: int) -> None:
    _unaccepted.append(count)


def report() -> None:
    """Prints the count, and makes the program exit with 120."""
    if not (count := sum(_unaccepted)):
        return
    _unaccepted.clear()
    # This comes first, because printing can fail.
    sys.stderr = _FailsLastFlush(sys.stderr)
    facts = "1 fact was" if count == 1 else f"{count} facts were"
    text = f"{facts} refused or unanswered at exit; call `close`, or use `with`, to handle that"
    print(f"tidings: {text}", file=sys.stderr)


class _FailsLastFlush:
    """Stands in for standard error. It discards its text if that stream is absent or closed."""

    # The interpreter does not flush a closed stream.
    closed = False

    def __init__(self, stream: TextIO | None) -> None:
        self._stream = io.StringIO() if stream is None else stream
        self._has_failed = False

    def write(self, text: str) -> int:
        return self._stream.write(text) if self._is_open() else len(text)

    def flush(self) -> None:
        if self._is_open():
            self._stream.flush()
        # Later hooks and finalisers flush too, and must not fail. They have a frame. The
        # interpreter has none, but also flushes after it has reported an error in one of them.
        if not self._has_failed and sys.is_finalizing() and sys._getframe().f_back is None:
            self._has_failed = True
            raise OSError("facts were refused or unanswered at exit")

    def __getattr__(self, name: str) -> Any:
        return getattr(self._stream, name)

    def _is_open(self) -> bool:
        return not getattr(self._stream, "closed", False)
