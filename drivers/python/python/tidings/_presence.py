"""The part of `Presence` that never waits, its members and its changes."""

from dataclasses import dataclass
from datetime import datetime
from typing import Literal

from . import _native
from ._types import Status
from ._view import View


@dataclass(frozen=True)
class Member:
    """One member of a realm, as the node's stations described it at one moment."""

    id: str
    name: str | None
    """The name under which it was invited."""
    state: Literal["online", "offline", "unknown"]
    """It is unknown if its station no longer answers, or has just restarted."""
    since: datetime
    """When that state began."""
    reason: str | None = None
    """Why it is offline: "not_seen", "closed", "lost", "timed_out" or "dropped"."""

    @property
    def online(self) -> bool:
        """Whether the state is "online"."""
        return self.state == "online"


@dataclass(frozen=True)
class PresenceChange:
    """One change of a `Presence`. The field that its kind lacks is None."""

    kind: str
    """One of "set", "removed" and "status". A member is removed when its membership ends."""
    member: Member | None = None
    status: Status | None = None


class BasePresence(View[Member]):
    _part: _native.Presence

    @property
    def missing_stations(self) -> int:
        """How many of the node's stations send no list. An offline member may be at one of them."""
        return self._part.missing_stations()

    def copy(self) -> dict[str, Member]:
        """The members at this moment. Unlike `dict(self)`, it is safe while memberships end."""
        members: dict[str, Member] = {}
        for member in self._part.values():
            name = member.name or member.id
            found = self.get(name, member)
            members[name if found.id == member.id and name not in members else member.id] = member
        return members
