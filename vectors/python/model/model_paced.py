"""A station with paced subscriptions, in memory or with a kept realm: WIRE.md 9.10 and 9.11.

Each link has at most one subscription. Every publication is valid and no copy, and no recording
ends. `model_station` covers those rules.
"""

from dataclasses import dataclass, field, replace

import model_wire as wire
from cast import NOW, REALM
from constants import K
from model_cbor import Refused, enc
from model_frames import read_frame
from model_station import Json

# The run of offset 0 in a kept realm. The starts of the station count from 0.
LOG_RUN = -1
# How late a station may end the wait for a subscription that is no longer active.
POLL_MS = 500


@dataclass
class Entry:
    offset: int
    run: int
    stored_at: int
    expires_at: int
    size: int
    tbs: Json

    def counts(self, counted: list["Entry"]) -> bool:
        """Whether this entry can be a last value, after the earlier ones that can."""
        ours, keys = self.tbs, ("publisher", "topic")
        own = [old.tbs for old in counted if all(old.tbs[key] == ours[key] for key in keys)]
        if all((old["epoch"], old["seq"]) < (ours["epoch"], ours["seq"]) for old in own):
            return True
        order = "seq" if own[-1]["epoch"] == ours["epoch"] else "published_at"
        return any(old["epoch"] > ours["epoch"] for old in own) and ours[order] > own[-1][order]


@dataclass
class Hole:
    """An entry for a possible loss from the time `since` until `stored_at`."""

    offset: int
    run: int
    stored_at: int
    since: int


@dataclass
class Subscription:
    request: Json
    is_worker: bool
    run: int
    offset: int
    active_since: int
    # What is left of the limits is `request` minus `sent`.
    sent: dict[str, int] = field(default_factory=lambda: {"items": 0, "bytes": 0})
    last_values: list[Entry] = field(default_factory=list)
    # The dropped offsets that the outcome `expired` has reported.
    reported: set[int] = field(default_factory=set)
    # The run of the position from which the outcome `resumed` has continued.
    resumed_in: int | None = None
    replay_end: int | None = None
    is_caught_up: bool = False
    # Whether the outcome `expired` has reported every hole.
    has_gap: bool = False
    # The holes that it is yet to get: before a last value in doubt, and from memory.
    doubt: Hole | None = None
    unstored: Hole | None = None

    def matches(self, entry: Entry) -> bool:
        return bool(wire.matches(self.request["filter"].encode(), entry.tbs["topic"].encode()))

    def publications(self, entries: list[Entry | Hole]) -> list[Entry]:
        return [entry for entry in entries if isinstance(entry, Entry) and self.matches(entry)]

    def has_credit(self) -> bool:
        paced = self.request.get("paced")
        if paced is None or (paced == "replay" and self.is_caught_up):
            return True
        return all(sent < self.request[limit] for limit, sent in self.sent.items())


@dataclass
class Link:
    capabilities: int
    last_id: int = 0
    subscription: Subscription | None = None
    parked: list[Json] = field(default_factory=list)
    unread: list[Json] = field(default_factory=list)

    def send(self, frame_type: str, **fields: object) -> None:
        self.unread.append({"frame_type": frame_type, **fields})


class PacedStation:
    def __init__(self, config: Json) -> None:
        self.is_kept: bool = config["keep"]
        self.ring_items: int = config["ring_items"]
        self.any_answers: bool = config.get("any_answers", False)
        self.now = self.run = self.frames = 0
        self.links: dict[str, Link] = {}
        self.log: list[Entry | Hole] = []
        self.backup: list[Entry | Hole] = []
        # The stored times with which the log and its backup are marked as copies.
        self.mark_at: int | None = None
        self.backup_mark_at: int | None = None
        self.unstored: Hole | None = None
        # The offsets that their ring has overwritten.
        self.dropped: set[int] = set()
        self.damaged: set[int] = set()
        self.is_disk_full = self.has_failed = False
        self.listed_runs: list[int] = []

    def counters(self) -> Json:
        return {"frames": self.frames}

    def step(self, step: Json) -> Json:
        self.now = step["at_ms"]
        if "connect" in step:
            announced = ~0 if self.is_kept else ~K.history
            self.links[step["connect"]] = Link(step["capabilities"] & announced)
        elif "from" in step:
            self.receive(self.links[step["from"]], step)
        elif "backup" in step:
            self.backup = list(self.log)
            self.backup_mark_at = self.log[-1].stored_at if "marked" in step else None
        elif "restart" in step:
            self.restart(step)
        elif "damage" in step:
            self.damaged.add(step["damage"])
        elif "disk_full" in step:
            self.is_disk_full = True
        self.settle()
        out = []
        for name, link in sorted(self.links.items()):
            if "progress" in step and (sub := link.subscription):
                behind = bool(self.unsent(sub))
                link.send("progress", id=sub.request["id"], offset=sub.offset, behind=behind)
            out += [{"to": name, **frame} for frame in link.unread]
            link.unread.clear()
        if self.any_answers:
            out = [frame for frame in out if frame["frame_type"] != "published"]
        self.frames += len(out)
        return {"out": out}

    def restart(self, step: Json) -> None:
        self.run, self.links, self.unstored = self.run + 1, {}, None
        if step["restart"] == "backup":
            self.log, self.mark_at = list(self.backup), self.backup_mark_at
        if self.mark_at is None or "trial" in step:
            return
        hole = Hole(len(self.log) + 1, self.run, NOW + self.now, self.mark_at)
        if self.is_disk_full:
            self.unstored, self.has_failed = hole, True
        else:
            self.log.append(hole)
            self.mark_at = None

    def settle(self) -> None:
        """Sends and admits until nothing more can happen."""
        while True:
            for _, link in sorted(self.links.items()):
                if link.subscription:
                    self.stream(link, link.subscription)
            if not any(self.admit_next(link) for link in self.links.values()):
                return

    def receive(self, link: Link, step: Json) -> None:
        try:
            kind, frame = read_frame(bytes.fromhex(step["hex"]), "open", link.capabilities)
            if frame is None:
                return
            is_worker = kind.endswith("_worker") or not link.capabilities & K.workers
            kind = kind.removesuffix("_worker")
            if kind in ("caught_up", "replayed", "checkpoint"):
                raise Refused("unknown_id")
            if kind in ("subscribe", "subscribe_paced", "publish"):
                if frame["id"] <= link.last_id:
                    raise Refused("id_reused")
                link.last_id = frame["id"]
        except Refused as error:
            link.send("goodbye", reason="protocol_error", detail=error.reason)
            return
        sub = link.subscription
        if kind == "ping":
            link.send("pong", nonce=frame["nonce"].hex())
        elif kind == "publish":
            link.parked.append(frame)
        elif kind in ("subscribe", "subscribe_paced"):
            run = self.listed_runs[step["run"]] if "run" in step else None
            self.subscribe(link, frame, run, is_worker=is_worker)
        elif not sub or sub.request["id"] != frame["id"]:
            return
        elif kind == "unsubscribe":
            link.subscription = None
        elif kind == "credit" and "paced" in sub.request:
            raised = {key: frame[key] for key in sub.sent if frame[key] > sub.request[key]}
            sub.request |= raised
            if raised and sub.has_credit():
                sub.active_since = self.now

    # Positions

    def run_at(self, link: Link, offset: int) -> int:
        if not link.capabilities & K.history:
            return self.run
        return self.log[offset - 1].run if offset else LOG_RUN

    def position(self, run: int, offset: int) -> Json:
        if run not in self.listed_runs:
            self.listed_runs.append(run)
        return {"run": self.listed_runs.index(run), "offset": offset}

    def is_in_log(self, link: Link, run: int | None, offset: int) -> bool:
        if not link.capabilities & K.history:
            return run == self.run and offset <= len(self.log)
        return offset <= self.run_ends().get(run, -1)

    def run_ends(self) -> dict[int | None, int]:
        ends: dict[int | None, int] = {LOG_RUN: 0}
        ends.update((entry.run, entry.offset) for entry in self.log)
        return ends

    # Subscribing

    def subscribe(self, link: Link, request: Json, run: int | None, *, is_worker: bool) -> None:
        history, end = request.get("history"), len(self.log)
        if history and not (link.capabilities & K.history and request["realm"] == REALM):
            link.send("refused", id=request["id"], reason="not_kept")
            return
        if history and not link.capabilities & K.batch:
            link.send("refused", id=request["id"], reason="not_allowed")
            return
        sub = Subscription(request, is_worker, self.run_at(link, end), end, self.now)
        link.subscription = sub
        if "resume" in request:
            resume, position = self.resume(link, sub, run)
        else:
            if history == "since":
                sub.offset = sum(entry.stored_at < request["since"] for entry in self.log)
                sub.run = self.run_at(link, sub.offset)
            resume, position = {"outcome": "none"}, self.position(sub.run, sub.offset)
        link.send("subscribed", id=request["id"], resume=resume, position=position)
        sub.replay_end = end if history else None
        sub.has_gap = resume["outcome"] == "expired"
        if "resume" in request or history in ("since", "last"):
            sub.unstored = self.unstored
        if history == "last":
            counted: list[Entry] = []
            for entry in sub.publications(self.log):
                if entry.counts(counted):
                    counted.append(entry)
            last = {entry.tbs["topic"]: entry for entry in counted}
            sub.last_values = [e for e in counted if e in last.values() and e.offset <= sub.offset]
            if holes := [entry for entry in self.log if isinstance(entry, Hole)]:
                sub.doubt = replace(holes[-1], since=min(hole.since for hole in holes))

    def resume(self, link: Link, sub: Subscription, run: int | None) -> tuple[Json, Json]:
        """Moves the subscription to its start. Returns the outcome and the live position."""
        asked = sub.request["resume"]["offset"]
        lost = max((e.offset for e in self.unsent(sub, 0) if e.offset in self.dropped), default=0)
        is_in_log = self.is_in_log(link, run, asked)
        if is_in_log and run is not None and asked >= lost:
            sub.run, sub.offset, sub.resumed_in = run, asked, run
            replay = [entry.offset for entry in self.unsent(sub)]
            end = max(replay, default=asked) if self.is_kept else len(self.log)
            return {"outcome": "resumed", "count": len(replay)}, self.position(run, end)
        if "paced" in sub.request:
            shared = self.run_ends().get(run, 0) if link.capabilities & K.history else 0
            after = self.ahead(sub, asked if is_in_log else shared)
            retained = [entry.offset for entry in after if entry.offset not in self.dropped]
            sub.reported = set(self.dropped)
            sub.offset = min(retained, default=len(self.log) + 1) - 1
            sub.run = self.run_at(link, sub.offset)
        listed_run = self.position(sub.run, sub.offset)["run"]
        return {"outcome": "expired", "oldest": lost + 1}, {"run": listed_run}

    # A subscription's stream

    def unsent(self, sub: Subscription, after: int | None = None) -> list[Entry]:
        return sub.publications(self.log[sub.offset if after is None else after :])

    def ahead(self, sub: Subscription, after: int) -> list[Entry | Hole]:
        return [e for e in self.log[after:] if isinstance(e, Hole) or sub.matches(e)]

    def stream(self, link: Link, sub: Subscription) -> None:
        while sub.last_values and sub.has_credit():
            if sub.doubt and sub.last_values[0].offset < sub.doubt.offset:
                self.report_hole(link, sub, sub.doubt)
                sub.doubt = None
            self.send_event(link, sub, sub.last_values.pop(0), 0)
        while not sub.last_values and (ahead := self.ahead(sub, sub.offset)):
            self.end_replay(link, sub)
            entry, history = ahead[0], "history" in sub.request
            if isinstance(entry, Hole):
                self.report_hole(link, sub, entry)
            elif entry.offset in self.damaged:
                link.send("skipped", id=sub.request["id"], count=0, reason="overrun")
            elif entry.offset in self.dropped:
                if entry.offset not in sub.reported:
                    if not sub.has_credit():
                        return
                    link.send("skipped", id=sub.request["id"], count=1, reason="overrun")
            elif not history and entry.expires_at < NOW + self.now:
                link.send("skipped", id=sub.request["id"], count=1, reason="expired")
            elif not history or entry.expires_at >= sub.request["since"]:
                if not sub.has_credit():
                    return
                self.change_run(link, sub, entry.offset, entry.offset - 1)
                self.send_event(link, sub, entry, entry.offset)
            elif sub.resumed_in not in (None, entry.run):
                link.send("skipped", id=sub.request["id"], count=1, reason="expired")
            sub.offset = entry.offset
        if sub.last_values:
            return
        sub.offset = len(self.log)
        if sub.unstored:
            self.report_hole(link, sub, sub.unstored)
            sub.unstored = None
        self.end_replay(link, sub)
        if "paced" in sub.request and not sub.is_caught_up:
            sub.is_caught_up = True
            self.mark(link, sub, "caught_up")

    def report_hole(self, link: Link, sub: Subscription, hole: Hole) -> None:
        if not sub.has_gap:
            ages = [NOW + self.now - time for time in (hole.since, hole.stored_at)]
            fields = {"count": 0, "peer": K.history_restored_peer.hex(), "ages": ages}
            link.send("skipped", id=sub.request["id"], reason="peer_interrupted", **fields)

    def end_replay(self, link: Link, sub: Subscription) -> None:
        if sub.replay_end is not None and sub.offset >= sub.replay_end:
            sub.replay_end = None
            self.mark(link, sub, "replayed")

    def mark(self, link: Link, sub: Subscription, frame_type: str) -> None:
        self.change_run(link, sub, sub.offset, sub.offset)
        link.send(frame_type, id=sub.request["id"], after=sub.offset)

    def change_run(self, link: Link, sub: Subscription, offset: int, stated: int) -> None:
        if self.run_at(link, offset) != sub.run:
            sub.run = self.run_at(link, offset)
            link.send("checkpoint", id=sub.request["id"], position=self.position(sub.run, stated))

    def send_event(self, link: Link, sub: Subscription, entry: Entry, offset: int) -> None:
        sub.sent["items"] += 1
        sub.sent["bytes"] += entry.size
        sub.active_since = self.now
        names = {key: entry.tbs[key] for key in ("topic", "seq")}
        link.send("event", id=sub.request["id"], via="direct", offset=offset, **names)

    # Publishing

    def admit_next(self, link: Link) -> bool:
        """Answers the link's first publication that need not wait, if there is one."""
        for frame in link.parked:
            signed = frame["publication"]
            tbs, _, expires_at = wire.verify_publication(signed, NOW + self.now)
            size = len(enc(signed))
            entry = Entry(len(self.log) + 1, self.run, NOW + self.now, expires_at, size, tbs)
            if not self.must_wait(entry):
                link.parked.remove(frame)
                self.publish(link, frame["id"], entry)
                return True
        return False

    def subscribers(self, entry: Entry) -> list[tuple[Link, Subscription]]:
        pairs = [(link, link.subscription) for link in self.links.values()]
        matching = [(link, sub) for link, sub in pairs if sub and sub.matches(entry)]
        return [(link, sub) for link, sub in matching if sub.is_worker or "one" not in entry.tbs]

    def overwritten_by(self, entry: Entry) -> Entry | None:
        publications = [old for old in self.log if isinstance(old, Entry)]
        on_topic = [old for old in publications if old.tbs["topic"] == entry.tbs["topic"]]
        ring = [old for old in on_topic if old.offset not in self.dropped]
        is_full = len(ring) >= self.ring_items and not self.is_kept
        return ring[0] if is_full and "one" not in entry.tbs else None

    def must_wait(self, entry: Entry) -> bool:
        old = self.overwritten_by(entry)
        return old is not None and any(
            sub.request.get("paced") == "always"
            and sub.offset < old.offset
            and self.is_active(sub)
            for _, sub in self.subscribers(entry)
        )

    def is_active(self, sub: Subscription) -> bool:
        overdue = self.now - sub.active_since - K.credit_active_ms
        assert not 0 <= overdue < POLL_MS, "the end of a wait is not specified so exactly"
        return overdue < 0

    def publish(self, link: Link, number: int, entry: Entry) -> None:
        subscribers, reason = self.subscribers(entry), None
        if "one" in entry.tbs:
            ready = [(to, sub) for to, sub in subscribers if sub.has_credit()]
            assert len(ready) <= 1, "the station's choice is not specified"
            reason, subscribers = "queue_full" if subscribers and not ready else None, ready
            for to, sub in ready:
                self.send_event(to, sub, entry, 0)
        elif self.has_failed:
            reason = "not_stored" if link.capabilities & K.history else "draining"
        elif self.is_disk_full:
            self.has_failed = True
            link.send("goodbye", reason="draining")
            return
        else:
            if old := self.overwritten_by(entry):
                self.dropped.add(old.offset)
            for _, sub in subscribers:
                if not self.unsent(sub):
                    sub.active_since = self.now
            self.log.append(entry)
        if reason:
            link.send("published", id=number, outcome="refused", subscribers=0, reason=reason)
            return
        count = max(len(subscribers), int(self.is_kept and "one" not in entry.tbs))
        outcome = "routed" if count else "no_subscriber"
        link.send("published", id=number, outcome=outcome, subscribers=count)
