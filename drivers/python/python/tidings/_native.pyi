from collections.abc import Sequence
from datetime import datetime, timedelta
from types import GenericAlias
from typing import Any, Generic, TypeVar, final

from ._errors import TimedOut
from ._notice import Notice
from ._types import Default, Duration, LinkState, Path, ReadOptions

__all__ = [
    "FINISH",
    "MAX_ITEMS",
    "VERSION",
    "Accepted",
    "Fact",
    "Node",
    "Reader",
    "Request",
    "Service",
    "SocketWaker",
    "Station",
    "Step",
    "after_fork",
    "before_fork",
    "create_group_keys",
    "create_key",
    "has_logs",
    "invite",
    "node_id",
    "open",
    "park",
    "seconds",
    "segment",
    "take_logs",
    "verify",
]

_T_co = TypeVar("_T_co", covariant=True)

VERSION: str
FINISH: float
MAX_ITEMS: int

@final
class Fact:
    """A publication whose signature and publisher were checked, if a reader has returned it."""

    __match_args__ = ("topic", "payload")
    def __new__(
        cls,
        topic: str,
        payload: Any,
        *,
        publisher: str = ...,
        name: str | None = None,
        epoch: int | None = None,
        seq: int = 1,
        published_at: datetime | None = None,
        late: bool = False,
        historic: bool = False,
        sealed: bool = False,
        anycast: bool = False,
    ) -> Fact: ...
    @property
    def topic(self) -> str: ...
    @property
    def payload(self) -> Any: ...
    @property
    def publisher(self) -> str: ...
    @property
    def name(self) -> str | None: ...
    @property
    def epoch(self) -> int | None: ...
    @property
    def seq(self) -> int: ...
    @property
    def published_at(self) -> datetime: ...
    @property
    def late(self) -> bool: ...
    @property
    def historic(self) -> bool: ...
    @property
    def sealed(self) -> bool: ...
    @property
    def anycast(self) -> bool: ...

@final
class Accepted:
    """How a station or the outbox has accepted a publication."""

    @property
    def stored(self) -> bool: ...
    @property
    def routed(self) -> bool: ...
    @property
    def subscribers(self) -> int: ...

@final
class Request:
    """A call that awaits its reply. Dropping it unanswered fails the call."""

    @property
    def caller(self) -> str: ...
    @property
    def body(self) -> bytes: ...
    def reply(self, body: bytes) -> bool: ...
    def fail(self, text: str) -> bool: ...

def create_key(file: Path) -> str: ...
def node_id(file: Path) -> str: ...
def create_group_keys(file: Path, prefix: str) -> None: ...
def invite(
    site: Path,
    id: str,
    *,
    read: Sequence[str],
    name: str | None = None,
    since: datetime | timedelta | None = None,
    life: Duration | None = None,
) -> str: ...
def segment(text: str) -> str: ...

# The package does not export the rest.

@final
class Step(Generic[_T_co]):
    @classmethod
    def __class_getitem__(cls, key: Any) -> GenericAlias: ...
    def poll(self, socket: SocketWaker | None = None) -> tuple[_T_co] | None: ...
    def timed_out(self) -> TimedOut: ...
    def cancel(self) -> None: ...

@final
class SocketWaker:
    def __new__(cls) -> SocketWaker: ...
    def fileno(self) -> int: ...
    def clear(self) -> None: ...

@final
class Node:
    @property
    def id(self) -> str: ...
    @property
    def stations(self) -> list[str]: ...
    def links(self) -> list[tuple[LinkState, str | None]]: ...
    def send(
        self,
        topic: str,
        value: object,
        anycast: bool,
        ttl: Duration | None,
        default: Default | None,
    ) -> Step[Accepted]: ...
    def submit(
        self,
        topic: str,
        value: object,
        anycast: bool,
        ttl: Duration | None,
        default: Default | None,
    ) -> Step[object]: ...
    def flush(self) -> Step[object]: ...
    def drain(self, timeout: Duration | None) -> Step[object]: ...
    def finish(self, timeout: Duration | None) -> Step[object]: ...
    def abort(self) -> None: ...
    def read(self, filter: str, options: ReadOptions) -> Step[Reader]: ...
    def call(
        self, realm: str, target: str, procedure: str, body: bytes, timeout: Duration | None
    ) -> Step[bytes]: ...
    def serve(self, realm: str, procedure: str) -> Step[Service]: ...

@final
class Reader:
    def next_fact(self) -> Step[Fact | None]: ...
    def next(self) -> Step[Fact | Notice | None]: ...
    def commit(self) -> None: ...
    def position(self) -> bytes: ...
    def close(self) -> None: ...

@final
class Service:
    def next(self) -> Step[Request | None]: ...
    def close(self) -> None: ...

@final
class Station:
    def __new__(cls, keep: list[str]) -> Station: ...
    @property
    def address(self) -> str: ...
    def close(self) -> None: ...

def open(
    target: Path,
    key: Path | None,
    group_keys: Path | None,
    resend_for: Duration | None,
    outbox: Path | None,
    tally: Duration | None,
    timeout: Duration | None,
) -> Step[Node]: ...
def before_fork() -> None: ...
def after_fork() -> None: ...
def verify(paths: list[Path], options: dict[str, Any]) -> dict[str, Any]: ...
def seconds(name: str, value: Duration) -> float: ...
def park(seconds: float) -> None: ...
def has_logs() -> bool: ...
def take_logs() -> list[tuple[int, str, str]]: ...
