"""Signed publish/subscribe that reports what it may have lost.

    with tidings.open("alice/node.toml") as node:
        news = node.read("demo/acme/news", sources="invited", resume="positions")
        node.send("demo/acme/news", {"text": "hello"})
        for fact in news.facts():
            print(fact.publisher, fact.payload)
            news.commit()

These calls block. `tidings.aio` has the same ones for asyncio, and `tidings.testing` has a station
for your tests. Waits and warnings go to the logger `tidings`.

Up to 1,024 log messages wait until a thread calls the package, and later ones are only counted. A
log handler may publish. While it handles one of the package's own messages, its blocking calls wait
for half a second at most, and a node that is closing refuses them. If the handler then raises a
`tidings.Error`, a warning or an error goes to standard error instead.
"""

from . import aio, testing
from ._blocking import Latest, Node, Presence, Reader, Service, open
from ._errors import (
    CallError,
    Closed,
    Delayed,
    Error,
    FileError,
    InvalidArgument,
    NotAccepted,
    NotDrained,
    OutboxFull,
    PayloadError,
    PossibleLoss,
    Refused,
    TimedOut,
    Unreachable,
    UnreadJobs,
    VerifyError,
)
from ._handles import Link
from ._latest import Change
from ._native import VERSION as _VERSION
from ._native import (
    Accepted,
    Fact,
    Request,
    create_group_keys,
    create_key,
    invite,
    node_id,
    segment,
)
from ._notice import Notice
from ._presence import Member, PresenceChange
from ._verify import Proof, Range, Report, Term, verify

__version__ = _VERSION

__all__ = [
    "Accepted",
    "CallError",
    "Change",
    "Closed",
    "Delayed",
    "Error",
    "Fact",
    "FileError",
    "InvalidArgument",
    "Latest",
    "Link",
    "Member",
    "Node",
    "NotAccepted",
    "NotDrained",
    "Notice",
    "OutboxFull",
    "PayloadError",
    "PossibleLoss",
    "Presence",
    "PresenceChange",
    "Proof",
    "Range",
    "Reader",
    "Refused",
    "Report",
    "Request",
    "Service",
    "Term",
    "TimedOut",
    "Unreachable",
    "UnreadJobs",
    "VerifyError",
    "aio",
    "create_group_keys",
    "create_key",
    "invite",
    "node_id",
    "open",
    "segment",
    "testing",
    "verify",
]
