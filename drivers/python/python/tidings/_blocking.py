"""The calls that block. Any thread may make them, and Ctrl-C interrupts each."""

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from . import _native, _thread_wait
from ._greenlet_wait import current_greenlet
from ._handles import BaseNode, BaseReader, BaseService
from ._latest import BaseLatest, Change
from ._lifetime import finish_time, leaving_block
from ._native import Accepted, Fact, Request
from ._notice import Notice
from ._presence import BasePresence, PresenceChange
from ._thread_wait import wait
from ._types import Complete, Default, Duration, Path, Position, ReadOptions, Since, Sources, Until

if TYPE_CHECKING:
    from typing_extensions import Self


def open(
    target: Path,
    *,
    key: Path | None = None,
    group_keys: Path | None = None,
    unsealed: Sequence[str] | None = None,
    resend_for: Duration | None = None,
    outbox: Path | None = None,
    tally: Duration | None = None,
    timeout: Duration | None = None,
) -> "Node":
    """Opens a node, and waits for its first link. Use it in a `with` block.

    `target` is a `node.toml`, the text or the file of `tidings invite --json`, or a station's
    address such as "tcp://127.0.0.1:7400". With an address, the node has a fresh key unless `key`
    names a file from `create_key`. `group_keys` names a file from `create_group_keys`.

    A node that has a group refuses to publish on all other topics, in any realm, because they
    would leave in the clear. `unsealed` lists the filters under which it may, in place of the
    target's own list.

    The node resends each publication, and waits for an absent station, for `resend_for`. The
    default is five minutes. Then `open` raises `Unreachable`, or after `timeout` `TimedOut`.

    `outbox` names a folder, as `node.outbox` does. The disk then accepts each fact, and the node
    delivers it when it can. Such a node needs a lasting key, and `open` waits for no link.
    With `tally`, it signs a list of its sent facts that often. The folder remembers this.
    """
    step = _native.open(target, key, group_keys, unsealed, resend_for, outbox, tally, timeout)
    return Node(wait(step, timeout))


class Node(BaseNode):
    """A running node, from `open`. Close it, or use it in a `with` block.

    If that block ends with an exception other than `sys.exit(0)`, a failure of `close` is logged
    and not raised. A node that is dropped gives a `ResourceWarning` and closes in the background,
    unless its readers, services or requests are still in use.
    """

    def send(
        self,
        topic: str,
        payload: object,
        *,
        anycast: bool = False,
        ttl: Duration | None = None,
        timeout: Duration | None = None,
        default: Default | None = None,
    ) -> Accepted:
        """Publishes a value, and waits until a station has accepted it.

        A payload is None, a bool, a 64-bit signed int, a finite float, a str, bytes, a list or
        tuple, or a dict with str or int keys. Dataclasses, pydantic models, dates, times, decimals,
        UUIDs, enums, byte buffers and numpy values are converted to those. `default` gets each
        value of another type, except keys, and returns what to send instead or raises `TypeError`.
        A numpy `datetime64` becomes ISO 8601 text, a record a dict, and a masked item None.

        It is sealed if a joined group covers the topic. `ttl` is 10 minutes by default, at most
        1 hour. With `anycast`, it is a job for one reader with `worker=True`, and the call waits
        until such a reader has taken it. A worker must therefore `submit` to its own pool.

        Raises `NotAccepted` if a station has refused it, if none has answered in time, or if an
        anycast has found no worker. After `timeout` it raises `TimedOut`, whose `may_arrive` says
        whether it may still be delivered.
        After any other `Error`, nothing was sent. An interrupted call may have sent it.

        With an outbox, it returns once the fact would survive a power cut, or raises `OutboxFull`.
        If only the sync fails, the `FileError` says that the fact is stored. An anycast bypasses
        the outbox.
        """
        return wait(self._node.send(topic, payload, anycast, ttl, default), timeout)

    def submit(
        self,
        topic: str,
        payload: object,
        *,
        anycast: bool = False,
        ttl: Duration | None = None,
        timeout: Duration | None = None,
        default: Default | None = None,
    ) -> None:
        """Like `send`, but waits only for room, so that a stream forms batches.

        `flush` and `close` report the outcomes. After an `Error`, this publication was not sent.
        With an outbox, it returns once the fact would survive the death of the process.
        """
        wait(self._node.submit(topic, payload, anycast, ttl, default), timeout)

    def flush(self, timeout: Duration | None = None) -> None:
        """Waits for the outcome of everything that was submitted so far.

        Raises `NotAccepted` if any was refused or is unknown. Only one flush reports each failure.
        After `timeout` it raises `TimedOut`, and leaves the failures to the next flush.
        With an outbox, it waits until those facts would survive a power cut.
        """
        wait(self._node.flush(), timeout)

    def drain(self, timeout: Duration | None = None) -> None:
        """Waits until stations have accepted everything that was stored or submitted so far.

        Raises `NotDrained` with the reason after `timeout`, or if facts were set aside.
        """
        wait(self._node.drain(timeout))

    def read(
        self,
        filter: str,
        *,
        sources: Sources,
        since: Since | None = None,
        last: bool = False,
        until_now: bool = False,
        until: Until | None = None,
        resume: Path | None = None,
        resume_from: Position = ...,
        complete: Complete = False,
        complete_from: Since | None = None,
        worker: bool = False,
        timeout: Duration | None = None,
    ) -> "Reader":
        """Returns a reader of the topics that match `filter`, once a station has accepted it.

        `sources` chooses the publishers: "open" for anybody, "invited" for the members at each
        fact's date, "members" for the present ones, "name:NAME" for the member with that name,
        "org:NAME" or a list of node ids.

        In a kept realm, `since` begins at "start", at a datetime, or a timedelta ago. `last` begins
        with the newest fact of each topic. `until_now` ends the reader after the history. So does
        `until`, which also leaves out the facts that were published at or after that time. It goes
        with `since` alone, whose default is then "start".

        `resume` names a file that keeps the position of `Reader.commit`. `resume_from` takes the
        result of `Reader.position` instead, or None in the first run. A stored position wins over
        `since` and `last`.

        `complete` checks the stream against the publishers' tallies, so that no station can hide a
        fact. With `until_now` or a time, each listed or seen publisher needs a proof when the
        history ends. It must start by `complete_from`, by default at its beginning, and reach
        `complete` if that is a time.

        A `worker` also gets jobs, which are anycasts. It asks for one only while a call waits for
        the next item, so closing it loses none. Any other reader gets no jobs.

        `timeout` limits the wait for the station's acceptance, and not the reads that follow.
        """
        options = ReadOptions(
            sources,
            since,
            last,
            until_now,
            until,
            resume,
            resume_from,
            complete,
            complete_from,
            worker,
        )
        reader = wait(self._node.read(filter, options), timeout)
        return Reader(self._lifetime.adopt(reader), filter)

    def latest(
        self, filter: str, *, sources: Sources, wait: bool = True, timeout: Duration | None = None
    ) -> "Latest":
        """Loads the newest fact of each topic that matches `filter`, and keeps them up to date.

        The realm must be kept. `sources` is as for `read`, and `timeout` limits the first load.
        With `wait=False`, it returns the view at once, which is empty until it has loaded.
        """
        latest = _thread_wait.wait(self._node.latest(filter, sources, wait), timeout)
        return Latest(self._lifetime.adopt(latest), filter)

    def clear(self, topic: str, *, timeout: Duration | None = None) -> Accepted:
        """Removes a topic's value from every `Latest` that accepts this node. It waits like `send`.

        Other readers get a fact whose payload is None.
        """
        return wait(self._node.clear(topic), timeout)

    def presence(
        self, realm: str, *, wait: bool = True, timeout: Duration | None = None
    ) -> "Presence":
        """Loads the members of a private realm, and follows which of them are connected.

        Raises `Refused` with the reason "not_permitted" unless the stations' `--presence` includes
        this node, or "not_supported" if they lack presence. The options are those of `latest`.
        """
        presence = _thread_wait.wait(self._node.presence(realm, wait), timeout)
        return Presence(self._lifetime.adopt(presence), realm)

    def call(
        self,
        realm: str,
        target: str,
        procedure: str,
        body: bytes = b"",
        *,
        timeout: Duration | None = None,
    ) -> bytes:
        """Sends an encrypted request to the node with the id `target`, and returns its reply.

        Each body has at most 64 KiB. `timeout` is 15 seconds by default. Raises `CallError`.
        """
        return wait(self._node.call(realm, target, procedure, body, timeout))

    def serve(self, realm: str, procedure: str, *, sources: Sources | None = None) -> "Service":
        """Offers a procedure, and waits up to 10 seconds until a station passes on its calls.

        `sources` chooses the callers, as it chooses the publishers for `read`. The default is the
        node's file of sources, or else "members" if it trusts the realm's key, or else "open".
        """
        service = wait(self._node.serve(realm, procedure, sources))
        return Service(self._lifetime.adopt(service), procedure)

    def close(self, timeout: Duration | None = None) -> None:
        """Flushes for up to a minute, and closes the node with its readers and services.

        The node stops serving at once, and the callers of requests that you have not taken get
        "no_responder". Your handlers have 5 s to answer the requests that they hold, and may still
        send meanwhile. The node then fails those requests, and refuses new calls. It waits for each
        reply, and for each earlier `send`, but for at most 5 s without a link. Calls of `close`
        that overlap get the same result, and the earliest `timeout` counts.

        It fails a request at once if only its own caller could answer it: if the program has no
        other thread, or if a signal handler has interrupted the code that took the request. To
        answer that request first, let the handler close only the service.

        It first drains an outbox while that makes progress, and for 2 s if it cannot. What is left
        is logged, and waits for the next run. `timeout` limits both together.

        Raises `NotAccepted` as `flush` does. Publications that still have no answer are unknown.
        Raises `UnreadJobs` if a worker still held jobs that a station had pushed to it.
        """
        with self._lifetime.closing(timeout, blocks=True) as step:
            if step:
                wait(step)

    def __enter__(self) -> "Self":
        return self

    def __exit__(self, _type: object, error: BaseException | None, _traceback: object) -> None:
        with leaving_block(error):
            self.close(finish_time(error))


class Reader(BaseReader):
    """The facts of a filter, from `Node.read`. Iterating it yields facts and notices.

    It waits out an absent station, and leaves its backlog there while the program is busy.
    """

    def facts(self) -> Iterator[Fact]:
        """Iterates over `next_fact`. The iterator goes on after an exception."""
        return iter(self.next_fact, None)

    def next_fact(self, timeout: Duration | None = None) -> Fact | None:
        """Returns the next fact, and passes over harmless notices.

        Returns None once the reader is closed, and after the history of `until_now`. The program
        may read on after `PossibleLoss`, `Delayed`, `Refused` and `TimedOut`.
        """
        return wait(self._part.next_fact(), timeout)

    def next(self, timeout: Duration | None = None) -> Fact | Notice | None:
        """Like `next_fact`, but returns every notice. The program must check `Notice.is_loss`."""
        return wait(self._part.next(), timeout)

    def __iter__(self) -> Iterator[Fact | Notice]:
        return iter(self.next, None)


class Latest(BaseLatest):
    """A mapping from each topic to its newest fact, from `Node.latest`.

    The node updates it in the background, and its values stay during an outage. It lacks a topic
    whose newest fact is None, has outlived its `ttl` or cannot be decrypted.
    """

    def changes(self) -> Iterator[Change]:
        """Iterates over `changed`."""
        return iter(self.changed, None)

    def changed(self, timeout: Duration | None = None) -> Change | None:
        """Waits for the next change, beginning with the first values. Returns None once closed.

        A topic that has changed several times since the last call appears once.
        """
        return wait(self._part.changed(), timeout)


class Presence(BasePresence):
    """A mapping from names to members, from `Node.presence`. The node updates it in the background.

    A member's id also works as its key. If several members share a name, that name finds one of
    them, preferably one that is online. The others, and those without a name, are listed by id.
    """

    def changes(self) -> Iterator[PresenceChange]:
        """Iterates over `changed`."""
        return iter(self.changed, None)

    def changed(self, timeout: Duration | None = None) -> PresenceChange | None:
        """Waits for the next change, beginning with the first members. Returns None once closed.

        A member that has changed several times since the last call appears once.
        """
        return wait(self._part.changed(), timeout)


class Service(BaseService):
    """A procedure that a node serves, from `Node.serve`. Iterating it yields the requests."""

    def next(self, timeout: Duration | None = None) -> Request | None:
        """Returns the next request, or None once the service is closed."""
        return wait(self._part.next(current_greenlet()), timeout)

    def __iter__(self) -> Iterator[Request]:
        return iter(self.next, None)
