"""A naive model of one hub topic. Each step recomputes the receipts from the recorded votes."""

from dataclasses import dataclass, field
from typing import Any

Json = dict[str, Any]


@dataclass
class Message:
    """A published message. Only a tracked one has a publisher."""

    id: int
    publisher: int | None
    deadline: int
    votes: dict[str, str | None]
    settled: bool = False


@dataclass
class Job:
    """One group's unfinished copy of a message."""

    message: Message
    group: str
    attempts: int = 0
    owner: str | None = None
    retry_at: int | None = None


@dataclass
class Reader:
    """A subscriber. A broadcast subscriber has no group, and votes under its own name."""

    group: str | None
    unread: list[Message] = field(default_factory=list)


class Topic:
    def __init__(self, config: Json) -> None:
        self.config = config
        self.messages: list[Message] = []
        self.groups: list[str] = []
        self.jobs: list[Job] = []
        self.readers: dict[str, Reader] = {}
        self.dead: list[Json] = []
        self.closed = False
        self.now = 0
        self.totals = {"redelivered": 0, "dead_letters": 0, "late_answers": 0}

    def counters(self) -> Json:
        return {
            **self.totals,
            "published": len(self.messages),
            "in_flight": len(self.pending()),
            "depth": sum(job.attempts == 0 for job in self.jobs),
            "unacked": sum(job.attempts > 0 for job in self.jobs),
            "lag": max((len(reader.unread) for reader in self.readers.values()), default=0),
        }

    def step(self, step: Json) -> Json:
        self.dead = []
        result = self.act(step)
        for job in sorted(self.jobs, key=lambda job: job.retry_at or 0):
            if job.retry_at is not None and (self.closed or job.retry_at <= self.now):
                self.requeue(job, None)
        settled = []
        for message in self.pending():
            if outcome := self.outcome(message):
                message.settled = True
                settled.append({"settled": message.id, "as": outcome})
        deadlines = [message.deadline for message in self.pending()]
        deadlines += [job.retry_at for job in self.jobs if job.retry_at is not None]
        return {"out": [result, *settled, *self.dead], "deadline_ms": min(deadlines, default=None)}

    def act(self, step: Json) -> Json | str:
        match step["do"]:
            case "subscribe":
                return self.subscribe(step["who"], step.get("group"))
            case "publish":
                return self.publish(step.get("publisher"))
            case "recv":
                return self.recv(step["who"])
            case "ack" | "nack" | "reject":
                vote = {"ack": "ack", "nack": "failed", "reject": "rejected"}[step["do"]]
                return self.answer(step["who"], step["id"], vote)
            case "leave":
                self.leave(step["who"], "left")
            case "wait":
                self.now += step["ms"]
            case "close":
                self.closed = True
            case other:
                raise ValueError(other)
        return "ok"

    def pending(self) -> list[Message]:
        return [m for m in self.messages if m.publisher is not None and not m.settled]

    def outcome(self, message: Message) -> str | None:
        mode, votes = self.config["ack_mode"], list(message.votes.values())
        needed = {"first": 1, "all": max(len(votes), 1)}.get(mode) or int(mode)
        failures = [vote for vote in votes if vote not in (None, "ack")]
        if len(votes) < needed:
            return "no_subscribers"
        if votes.count("ack") >= needed:
            return "ack"
        vetoed = mode == "first" and ("failed" in failures or "rejected" in failures)
        if vetoed or len(votes) - len(failures) < needed:
            return failures[-1]
        if self.closed:
            return "closed"
        return "timed_out" if message.deadline <= self.now else None

    def subscribe(self, who: str, group: str | None) -> str:
        mode = self.config["mode"]
        if mode == ("balanced" if group is None else "broadcast"):
            return "not_supported"
        if group is not None and self.closed:
            return "closed"
        if group is not None and group not in self.groups:
            if mode == "balanced" and self.groups:
                return "too_many_groups"
            self.groups.append(group)
        self.readers[who] = Reader(group)
        return "ok"

    def publish(self, publisher: int | None) -> Json | str:
        if self.closed:
            return "closed"
        if sum(m.publisher == publisher for m in self.pending()) >= self.config["max_in_flight"]:
            return "max_in_flight"
        for group in self.groups:
            taken = [job.attempts > 0 for job in self.jobs if job.group == group]
            if taken.count(False) >= self.config["capacity"]:
                return "full"
            if taken.count(True) >= self.config["max_unacked"]:
                return "full"
        listeners = [who for who, reader in self.readers.items() if reader.group is None]
        deadline = self.now + self.config["publishers"][publisher or 0]["timeout_ms"]
        votes = dict.fromkeys(self.groups + listeners)
        message = Message(len(self.messages) + 1, publisher, deadline, votes)
        self.messages.append(message)
        self.jobs += [Job(message, group) for group in self.groups]
        for who in listeners:
            self.readers[who].unread.append(message)
        return {"id": message.id}

    def recv(self, who: str) -> Json | str:
        if who not in self.readers:
            return "closed"
        reader = self.readers[who]
        if lost := reader.unread[: -self.config["capacity"]]:
            del reader.unread[: len(lost)]
            for message in lost:
                self.vote(message, who, "lagged")
            if self.config["on_lag"] == "disconnect":
                self.leave(who, "lagged")
            return {"lagged": len(lost), "first": lost[0].id}
        if reader.unread:
            return delivery(reader.unread.pop(0), 1)
        for job in sorted(self.jobs, key=lambda job: job.attempts == 0):
            if (job.group, job.owner, job.retry_at) == (reader.group, None, None):
                self.totals["redelivered"] += job.attempts > 0
                job.owner = who
                job.attempts += 1
                if job.message.publisher is None:
                    self.jobs.remove(job)
                return delivery(job.message, job.attempts)
        return "closed" if self.closed else "empty"

    def answer(self, who: str, number: int, vote: str) -> str:
        for job in self.jobs:
            if (job.owner, job.message.id) == (who, number):
                self.end_attempt(job, vote)
                self.totals["late_answers"] += job not in self.jobs and job.message.settled
                return "ok"
        for message in self.pending():
            received = who in self.readers and message not in self.readers[who].unread
            if message.id == number and received and self.vote(message, who, vote):
                return "ok"
        self.totals["late_answers"] += 1
        return "not_tracked"

    def leave(self, who: str, reason: str) -> None:
        self.readers.pop(who, None)
        for message in self.pending():
            self.vote(message, who, reason)
        for job in sorted(self.jobs, key=lambda job: job.message.id):
            if job.owner == who:
                self.end_attempt(job, reason)

    def end_attempt(self, job: Job, vote: str) -> None:
        if vote in ("failed", "left") and job.attempts < self.config["max_attempts"]:
            self.requeue(job, self.now + self.config["delay_ms"] if vote == "failed" else None)
            return
        self.jobs.remove(job)
        self.vote(job.message, job.group, vote)
        if vote != "ack":
            self.totals["dead_letters"] += 1
            self.dead.append({"dead": job.message.id, "group": job.group})

    def requeue(self, job: Job, retry_at: int | None) -> None:
        self.jobs.remove(job)
        self.jobs.append(job)
        job.owner, job.retry_at = None, retry_at

    @staticmethod
    def vote(message: Message, voter: str, vote: str) -> bool:
        """Records a voter's first vote. The dictionary keeps the votes in the order of casting."""
        if message.votes.get(voter, "no voter") is not None:
            return False
        del message.votes[voter]
        message.votes[voter] = vote
        return True


def delivery(message: Message, attempt: int) -> Json:
    return {"message": message.id, "attempt": attempt, "tracked": message.publisher is not None}
