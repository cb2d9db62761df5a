"""How promptly one link answers publications: the publisher's limits in WIRE.md section 9.5."""

from dataclasses import dataclass

from constants import K


@dataclass
class Backlog:
    oldest: int | None = None
    oldest_since: int = 0
    backlogged: bool = False
    wait_until: int = 0

    def update(self, now: int, unanswered: list[int]) -> None:
        oldest = unanswered[0] if unanswered else None
        if oldest != self.oldest:
            self.oldest, self.oldest_since = oldest, now
        self.backlogged = len(unanswered) >= (1 if self.backlogged else K.backlog_publications)
        if not self.backlogged:
            self.wait_until = 0

    def is_unresponsive(self, now: int) -> bool:
        return self.oldest is not None and now - self.oldest_since >= K.unresponsive_ms

    def answer(self, now: int, ticket: int) -> None:
        if self.backlogged and ticket == self.oldest:
            self.wait_until = now + K.backlog_answer_ms
