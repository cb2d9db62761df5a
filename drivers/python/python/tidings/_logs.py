"""Passes the messages of the Rust threads to `logging`."""

import logging

from ._native import take_logs

logger = logging.getLogger("tidings")
# Diagnostics are for operators. A program that does not configure logging does not print them.
logging.getLogger("tidings.report").addHandler(logging.NullHandler())


def forward_logs() -> None:
    """Logs what is queued. Handlers may raise, so call it before an item is taken."""
    for level, target, text in take_logs():
        logging.getLogger(target.replace("::", ".")).log(level, "%s", text)
