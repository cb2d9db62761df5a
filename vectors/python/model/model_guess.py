"""Assigns publications without an epoch to numberings: WIRE.md section 6.3."""

from dataclasses import dataclass, field

from cast import NOW
from constants import K
from model_station import Json

# The lifetime of an offer that has no `expires_at`. It belongs to the trace format.
LIFETIME_MS = 900_000


@dataclass
class Numbering:
    index: int
    hold_until: int
    last_used: int = 0
    numbers: set[int] = field(default_factory=set)

    def distance(self, seq: int) -> int:
        return abs(seq - (max(self.numbers) + 1))

    def holds(self, now: int) -> bool:
        return now < self.hold_until and 1 not in self.numbers


class Guess:
    """Assumes that every gap has been skipped before the next offer."""

    def __init__(self, config: Json) -> None:
        self.timeout_ms = config["timeout_ms"]
        self.count = 0
        self.tracked: list[Numbering] = []
        self.replaced: list[Numbering] = []
        self.fresh: list[int] = []
        # U of section 6.3: now, before the newest numbering, and before the fresh numbers.
        self.expiry = self.expiry_before_newest = self.expiry_before_fresh = 0

    def counters(self) -> Json:
        return {"numberings": self.count}

    def step(self, step: Json) -> Json:
        now, seq = step["at_ms"], step["offer"]["seq"]
        expires_at = step["offer"].get("expires_at", NOW + now + LIFETIME_MS)
        numbering = self.find(seq, expires_at, now)
        if numbering is None:
            numbering = self.start(hold_until=now + self.timeout_ms)
        elif not numbering.holds(now) and self.is_restart(numbering, seq, expires_at):
            numbering = self.start(hold_until=now)
        if numbering not in self.tracked:
            if len(self.tracked) == K.order_epochs:
                self.replaced = [min(self.tracked, key=lambda one: one.last_used)]
                self.tracked.remove(self.replaced[0])
            self.tracked.append(numbering)
        conflict = seq in numbering.numbers
        numbering.numbers.add(seq)
        numbering.last_used = now
        self.expiry = max(self.expiry, expires_at)
        return {"out": None if conflict else numbering.index}

    def find(self, seq: int, expires_at: int, now: int) -> Numbering | None:
        candidates = self.tracked + (self.replaced if expires_at <= self.expiry else [])
        candidates.sort(key=lambda one: -one.index)
        holding = [one for one in candidates if one.holds(now)]
        near = [
            one for one in candidates if not one.holds(now) and one.distance(seq) <= K.guess_jump
        ]
        if expires_at <= self.expiry_before_newest:
            near.sort(key=lambda one: one.distance(seq))
        return next(iter(near + holding), None)

    def is_restart(self, numbering: Numbering, seq: int, expires_at: int) -> bool:
        if not self.fresh or seq <= self.fresh[-1]:
            self.fresh, self.expiry_before_fresh = [], self.expiry
        is_new = seq in numbering.numbers or expires_at > self.expiry_before_fresh
        self.fresh = [*self.fresh, seq] if is_new and seq <= max(numbering.numbers) else []
        return bool(len(self.fresh) == K.guess_restart_facts)

    def start(self, hold_until: int) -> Numbering:
        self.fresh, self.expiry_before_newest = [], self.expiry
        self.count += 1
        return Numbering(self.count - 1, hold_until)
