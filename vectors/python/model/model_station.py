"""A station as its peers see it: WIRE.md sections 3.1 and 9. Replays are in `model_resume`."""

from dataclasses import dataclass, field
from typing import Any

import model_wire as wire
from cast import NOW, Who
from constants import K
from model_cbor import Refused, enc
from model_frames import read_frame

Json = dict[str, Any]

ANSWERS = ("subscribed", "refused", "published", "event", "progress", "skipped")
FALLBACKS = {"topics_full": "dedup_full", "queue_full": "dedup_full"}


@dataclass
class Link:
    node: bytes
    capabilities: int
    filters: dict[int, str] = field(default_factory=dict)
    # Section 9.15: the ids of the subscriptions that are workers.
    workers: set[int] = field(default_factory=set)
    unread: list[Json] = field(default_factory=list)
    # Section 9.9: the reason and the refused numbers of each held numbering.
    holds: dict[tuple[object, ...], tuple[str, list[int]]] = field(default_factory=dict)

    def send(self, frame_type: str, **fields: object) -> None:
        self.unread.append({"frame_type": frame_type, **fields})

    def is_worker(self, kind: str) -> bool:
        """Whether a frame of this type subscribes or claims for a worker."""
        return kind.endswith("_worker") or not self.capabilities & K.workers


class Station:
    """Serves one realm, with at most one worker per anycast topic."""

    def __init__(self, config: Json) -> None:
        self.config = config
        self.now = 0
        self.links: dict[str, Link] = {}
        self.draining = False
        # The last time at which each recorded filter had a subscriber.
        self.recorded: dict[str, int] = {}
        self.run = 0
        self.offset = 0
        self.rings: set[str] = set()
        # The number of subscribers that each admitted `tbs` reached.
        self.admitted: dict[bytes, int] = {}
        self.frames = 0

    def counters(self) -> Json:
        return {"frames": self.frames}

    def step(self, step: Json) -> Json:
        self.now = step["at_ms"]
        self.update_recordings()
        if "connect" in step:
            self.links[step["connect"]] = Link(Who(step["seed"]).id, step["capabilities"])
        elif "from" in step:
            self.receive(self.links[step["from"]], bytes.fromhex(step["hex"]))
        elif "drain" in step:
            self.draining = True
        return {"out": [] if step.get("stalled") else self.read_links()}

    def read_links(self) -> list[Json]:
        out = []
        for name, link in sorted(self.links.items()):
            if self.draining:
                link.send("goodbye", reason="draining", detail="")
            out += [{"to": name, **frame} for frame in link.unread]
            link.unread.clear()
        self.frames += len(out)
        return out

    def update_recordings(self) -> None:
        for link in self.links.values():
            self.recorded.update(dict.fromkeys(link.filters.values(), self.now))
        for pattern, last_used in list(self.recorded.items()):
            if self.now - last_used >= K.resume_linger_ms:
                del self.recorded[pattern]
                self.offset += K.resume_end_takes
                if not self.recorded:
                    self.run, self.offset = self.run + 1, 0
        self.rings = set(filter(self.is_recorded, self.rings))

    def is_recorded(self, topic: str) -> bool:
        return any(wire.matches(pattern.encode(), topic.encode()) for pattern in self.recorded)

    def receive(self, link: Link, body: bytes) -> None:
        try:
            kind, frame = read_frame(body, "open", link.capabilities & K.workers)
            if frame is None:
                return
            if kind in ANSWERS:
                raise Refused("unknown_id")
            if kind in ("interest", "interest_worker", "interest_wanted"):
                raise Refused("unexpected_frame")
        except Refused as error:
            link.send("goodbye", reason="protocol_error", detail=error.reason)
            return
        if kind == "ping":
            link.send("pong", nonce=frame["nonce"].hex())
        elif kind in ("subscribe", "subscribe_worker"):
            self.subscribe(link, kind, frame)
        elif kind == "unsubscribe":
            link.filters.pop(frame["id"], None)
        elif kind == "publish":
            link.send("published", id=frame["id"], **self.answer(link, frame))

    def subscribe(self, link: Link, kind: str, frame: Json) -> None:
        link.filters[frame["id"]] = frame["filter"]
        if link.is_worker(kind):
            link.workers.add(frame["id"])
        position = {"run": self.run, "offset": self.offset}
        link.send("subscribed", id=frame["id"], resume={"outcome": "none"}, position=position)

    def answer(self, link: Link, frame: Json) -> Json:
        try:
            reached = self.publish(link, frame)
        except Refused as error:
            reason = error.reason
            if not link.capabilities & K.flow_control:
                reason = FALLBACKS.get(reason, reason)
            limit = {"limit": error.more["limit"]} if "limit" in error.more else {}
            return {"outcome": "refused", "subscribers": 0, "reason": reason, **limit}
        return {"outcome": "routed" if reached else "no_subscriber", "subscribers": reached}

    def publish(self, link: Link, frame: Json) -> int:
        """Makes the checks of section 9.2 and returns the number of subscribers reached."""
        signed = frame["publication"]
        if self.draining:
            raise Refused("draining")
        if len(enc(signed)) > self.config["publication_bytes"]:
            raise Refused("too_large", limit=self.config["publication_bytes"])
        late_fault = None
        try:
            wire.verify_publication(signed, NOW + self.now)
        except Refused as fault:
            if fault.reason in ("malformed", "alg_mismatch") or len(signed["key"]) != K.key_bytes:
                raise
            late_fault = fault
        tbs = wire.read_tbs(signed["tbs"], "payload")
        if tbs["publisher"] != link.node and link.node.hex() not in self.config["gateways"]:
            raise Refused("not_the_publisher")
        if (frame["route"] == "one") != ("one" in tbs):
            raise Refused("route_mismatch")
        numbering = tuple(tbs.get(key) for key in ("publisher", "realm", "topic", "epoch", "one"))
        if numbering in link.holds:
            reason, refused = link.holds[numbering]
            if tbs["seq"] > max(refused):
                refused.append(tbs["seq"])
                raise Refused(reason)
            del link.holds[numbering]
        if signed["tbs"] not in self.admitted:
            if late_fault:
                raise late_fault
            try:
                self.admitted[signed["tbs"]] = self.route(tbs["topic"], anycast="one" in tbs)
            except Refused as error:
                if link.capabilities & K.resend and "one" not in tbs:
                    link.holds[numbering] = (error.reason, [tbs["seq"]])
                raise
        return self.admitted[signed["tbs"]]

    def route(self, topic: str, *, anycast: bool) -> int:
        if not anycast and self.is_recorded(topic):
            if len(self.rings | {topic}) > self.config["topics"]:
                raise Refused("topics_full", limit=self.config["topics"])
            self.rings.add(topic)
            self.offset += 1
        subscriptions = [
            (link, number)
            for link in self.links.values()
            for number, pattern in link.filters.items()
            if wire.matches(pattern.encode(), topic.encode())
            and (not anycast or number in link.workers)
        ]
        for link, number in subscriptions:
            queued = sum(frame.get("offset") == 0 for frame in link.unread)
            if anycast and queued >= self.config["ones_per_link"]:
                raise Refused("queue_full", limit=self.config["ones_per_link"])
            link.send("event", id=number, via="direct", offset=0 if anycast else self.offset)
        return len(subscriptions)
