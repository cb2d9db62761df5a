"""The exceptions, grouped by what the caller must do."""

from collections.abc import Sequence

from ._notice import Notice


class Error(Exception):
    """The base of every exception of tidings. Its message names the next step."""

    def __init_subclass__(cls) -> None:
        # Tracebacks then show the name under which a program catches it.
        if cls.__module__ == __name__:
            cls.__module__ = "tidings"

    # Further arguments stay in `args`, so that an exception can be pickled.
    def __str__(self) -> str:
        return str(self.args[0]) if self.args else ""


Error.__module__ = "tidings"


class InvalidArgument(Error, ValueError):
    """The call is wrong, and has changed nothing."""


class PayloadError(InvalidArgument):
    """The value cannot be sent. `path` names its bad part, such as `payload['items'][2]`."""

    def __init__(self, message: str, path: str) -> None:
        super().__init__(message, path)
        self.path = path


class FileError(Error):
    """A configuration, key, grant, position, outbox or export file cannot be used."""


class Unreachable(Error):
    """No station or distributor has answered in time. Nothing was sent."""


class Refused(Error):
    """A station, a distributor or one of the node's limits refuses the request."""

    @property
    def reason(self) -> str | None:
        """A code such as "not_permitted", if a station does not serve a reader or a view.

        It is "not_sealed" for a topic outside the node's groups and its `unsealed`.
        """
        return str(self.args[1]) if len(self.args) > 1 else None


class NotAccepted(Error):
    """Publications were `refused`, or are `unknown`: those may or may not have arrived.

    `reason` is the code of the last refusal.
    """

    def __init__(self, message: str, refused: int, unknown: int, reason: str | None) -> None:
        super().__init__(message, refused, unknown, reason)
        self.refused = refused
        self.unknown = unknown
        self.reason = reason


class OutboxFull(Error):
    """The outbox or its disk is full, so the fact was not stored. The outbox still drains."""


class NotDrained(Error):
    """Stations have not accepted everything, and the message says why.

    `waiting` facts are not lost. Those that the outbox has `set_aside` are never sent.
    """

    def __init__(self, message: str, waiting: int, set_aside: int) -> None:
        super().__init__(message, waiting, set_aside)
        self.waiting = waiting
        self.set_aside = set_aside


class PossibleLoss(Error):
    """Facts may be missing, as `notice` explains. The program may read on."""

    def __init__(self, message: str, notice: Notice) -> None:
        super().__init__(message, notice)
        self.notice = notice


class UnreadJobs(Error):
    """The node has closed with a `count` of accepted jobs that the program has not read.

    That happens only if a station pushes jobs, because it or their sender runs an older release.
    """

    def __init__(self, message: str, count: int) -> None:
        super().__init__(message, count)
        self.count = count


class Delayed(Error):
    """Facts have waited five minutes for a key or a lookup. The program may read on.

    A reader with `until_now` also raises it after 10 s without the part of a station in a mesh.
    """


class TimedOut(Error, TimeoutError):
    """The `timeout` of a call has passed. The node stays open, and a reader may read on.

    `may_arrive` says whether the facts of that call may still reach their readers.
    """

    # `OSError` would take two arguments for an error number and a text.
    def __init__(self, *args: object, may_arrive: bool = False) -> None:
        super().__init__(*args)
        self.may_arrive = may_arrive


class Closed(Error):
    """The handle is closed, or belongs to the parent of a forked process."""


class CallError(Error):
    """A call has no reply.

    After the `reason` "no_responder", "busy", "no_station" or "refused", the procedure has not run.
    After "timed_out" or "bad_reply", it may have. After "failed" it has, and `text` is its error.
    """

    def __init__(self, message: str, reason: str, text: str | None) -> None:
        super().__init__(message, reason, text)
        self.reason = reason
        self.text = text


class VerifyError(Error):
    """An export is invalid or incomplete at `line` of `file`.

    Both are None if it lacks facts or a proof. In the second case, `losses` has the first 100
    "skipped" and "unproven" notices.
    """

    def __init__(
        self, message: str, line: int | None, losses: Sequence[Notice] = (), file: str | None = None
    ) -> None:
        super().__init__(message, line)
        self.line = line
        self.losses = list(losses)
        self.file = file
