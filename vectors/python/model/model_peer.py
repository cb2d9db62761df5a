"""What a station keeps for one peer: claims and feeds in both directions (WIRE.md section 9.6)."""

import hashlib

import model_wire as wire
from cast import REALM
from constants import K
from model_cbor import Refused
from model_station import Json, Link

Entry = bytes | Json
Key = bytes | tuple[bytes, str]

NODE_FRAMES = ("subscribe", "unsubscribe", "publish", "published", "refused", "skipped")


def entry_of(pattern: str) -> Entry:
    """The interest entry that claims a topic or filter."""
    if "*" in pattern:
        return {"realm": REALM, "filter": pattern}
    return hashlib.sha256(REALM + pattern.encode()).digest()[: K.interest_bytes]


def key_of(entry: Entry) -> Key:
    return entry if isinstance(entry, bytes) else (entry["realm"], entry["filter"])


def shown(entry: Entry) -> str | Json:
    return entry.hex() if isinstance(entry, bytes) else entry | {"realm": entry["realm"].hex()}


class Claims:
    """The claims of a peer."""

    def __init__(self, limit: int) -> None:
        self.limit = limit
        self.version = 0
        self.held: set[Key] = set()
        self.idle: set[Key] = set()
        self.workers: set[Key] = set()
        # Claims that the full set in progress has not repeated yet.
        self.stale: set[Key] = set()

    def apply(self, frame: Json, *, worker: bool) -> bytes:
        """Applies an `interest` frame, and returns `accepted` without trailing zero bytes."""
        self.version = frame["to_version"]
        if frame["from_version"] == 0:
            self.stale = set(self.held)
        self.held -= set(map(key_of, frame["remove"]))
        accepted = 0
        for index, key in enumerate(map(key_of, frame["add"])):
            if len(self.held | {key}) <= self.limit:
                self.held.add(key)
                self.idle.discard(key)
                self.workers = self.workers | {key} if worker else self.workers - {key}
                self.stale.discard(key)
                accepted |= 1 << index
        if not frame["add"] and not frame["remove"]:
            self.held -= self.stale
            self.stale.clear()
        return accepted.to_bytes((accepted.bit_length() + 7) // 8, "little")

    def match(self, topic: str, *, idle: bool, anycast: bool = False) -> bool:
        """Whether a claim covers the topic. Idle claims count only with `idle`."""
        keys = self.held if idle else self.held - self.idle
        keys = keys & self.workers if anycast else keys
        patterns = [key[1] for key in keys if isinstance(key, tuple) and key[0] == REALM]
        return key_of(entry_of(topic)) in keys or any(
            wire.matches(pattern.encode(), topic.encode()) for pattern in patterns
        )


class Peer:
    def __init__(self, node: bytes, config: Json) -> None:
        self.node = node
        self.config = config
        self.link: Link | None = None
        # Whether the latest link has the capability `workers`.
        self.knows_workers = False
        self.left_at = 0
        self.discard_feed()
        self.sending = False
        self.receiving = False
        # The last position read from the peer's feed.
        self.position: Json = {}
        self.horizon = 0
        # When the unanswered `feed_sync` was sent, and when the next one is due.
        self.sync_sent: int | None = None
        self.sync_due: int | None = None
        # The station's own claims, and the start of the open hole of each.
        self.announced: set[str] = set()
        self.announced_workers: set[str] = set()
        self.confirmed: set[str] = set()
        self.holes: dict[str, int] = {}

    def discard_feed(self) -> None:
        self.run = object()
        self.end = 0
        self.claims = Claims(self.config["claims_per_peer"])

    def send(self, frame_type: str, **fields: object) -> None:
        if self.link:
            self.link.send(frame_type, **fields)

    def connect(self, link: Link, mesh: bytes | None) -> None:
        self.link = link
        self.knows_workers = bool(link.capabilities & K.workers)
        self.claims.version = 0
        fields = {"mesh": mesh and mesh.hex(), "resume": dict(self.position)}
        self.send("feed_open", **{name: value for name, value in fields.items() if value})

    def disconnect(self, now: int) -> None:
        self.link, self.left_at = None, now
        self.sending = self.receiving = False
        self.sync_sent = self.sync_due = None
        self.announced = set()

    def tick(self, now: int) -> None:
        if not self.link and now - self.left_at >= K.mesh_retention_ms:
            self.discard_feed()
        if self.sync_due is not None and now >= self.sync_due:
            self.sync(self.sync_due)

    def sync(self, now: int) -> None:
        self.sync_sent, self.sync_due = now, None
        self.send("feed_sync", offset=self.position["offset"])

    def announce(self, patterns: set[str], workers: set[str]) -> None:
        """Claims the new filters, and those that have got their first worker."""
        if self.receiving:
            changed = (patterns - self.announced) | (workers - self.announced_workers)
            for pattern in sorted(changed):
                is_worker = self.knows_workers and pattern in workers
                kind = "interest_worker" if is_worker else "interest"
                self.send(kind, add=shown(entry_of(pattern)))
            self.announced, self.announced_workers = patterns, workers

    def open_feed(self, run: object, offset: int) -> None:
        self.sending = True
        kept = range(offset + 1, self.end + 1)[-self.config["peer_ring_items"] :]
        resume: Json = {"outcome": "resumed", "count": len(kept)}
        if run is not self.run or offset > self.end:
            self.discard_feed()
            resume, kept = {"outcome": "none"}, range(0)
        self.send("subscribed", id=1, resume=resume, position={"run": self.run, "offset": self.end})
        for replayed in kept:
            self.send("event", id=1, via="mesh", offset=replayed)

    def append(self) -> None:
        self.end += 1
        if self.sending:
            self.send("event", id=1, via="mesh", offset=self.end)

    def receive(self, now: int, kind: str, frame: Json) -> int | None:
        """Handles a frame. Returns the start of a hole if the feed's offsets jump."""
        worker = kind == "interest_worker" or not self.knows_workers
        kind = kind.removesuffix("_worker") if self.knows_workers else kind
        self.check_order(kind, frame)
        if kind == "feed_open":
            self.open_feed(None, 0)
        elif kind == "feed_sync":
            self.send("progress", id=1, offset=self.end, behind_ms=0)
        elif kind == "interest":
            self.interest(frame, worker=worker)
        elif kind == "interest_idle":
            self.claims.idle |= set(map(key_of, frame["entries"]))
        elif kind == "interest_wanted":
            self.announced = set()
        elif kind == "subscribed":
            self.subscribed(now, frame)
        elif kind in ("event", "progress"):
            return self.advance(now, kind, frame["offset"])
        return None

    def check_order(self, kind: str, frame: Json) -> None:
        allowed = {
            "feed_open": not self.sending,
            "feed_sync": self.sending,
            "interest": self.sending,
            "subscribed": not self.receiving,
            "event": self.receiving,
            "progress": self.sync_sent is not None,
        }
        if kind in NODE_FRAMES or not allowed.get(kind, True):
            raise Refused("unexpected_frame")
        if frame and frame.get("id", 1) != 1:
            raise Refused("unknown_id")

    def interest(self, frame: Json, *, worker: bool) -> None:
        if frame["to_version"] <= self.claims.version:
            return
        if frame["from_version"] in (0, self.claims.version):
            accepted = self.claims.apply(frame, worker=worker).hex()
            self.send("interest_ack", accepted=accepted, to_version=frame["to_version"])
        else:
            self.send("interest_wanted")

    def subscribed(self, now: int, frame: Json) -> None:
        self.receiving = True
        if frame["resume"]["outcome"] == "none":
            self.position = frame["position"] | {"run": frame["position"]["run"].hex()}
            self.holes |= dict.fromkeys(self.confirmed, self.horizon)
            self.confirmed.clear()
        self.sync(now)

    def advance(self, now: int, kind: str, offset: int) -> int | None:
        expected = self.position["offset"] + (kind == "event")
        if offset < expected:
            raise Refused("bad_field")
        self.position["offset"] = offset
        hole = self.horizon if offset > expected else None
        if kind == "progress" and self.sync_sent is not None:
            self.horizon = max(self.horizon, self.sync_sent)
            self.sync_sent, self.sync_due = None, now + K.mesh_sync_ms
        return hole
