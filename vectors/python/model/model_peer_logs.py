"""Outstanding peers, at a station and at a reader of history: WIRE.md section 9.12.

Every frame is valid, the store syncs at once, and no trace lasts long enough for a link to end.
"""

from dataclasses import dataclass, field

from cast import Who
from constants import K
from model_frames import CAPABILITY, read_frame
from model_station import Json

PEER_LOGS = CAPABILITY["outstanding"]
# The bit that a station on a backbone announces.
CHECKED_POSITIONS = 32
# The seed byte of a reader's first station.
FIRST_STATION = 100


def frames_of(step: Json, capabilities: int) -> list[tuple[str, Json]]:
    """The frames of a step that its link knows."""
    read = [read_frame(bytes.fromhex(body), "open", capabilities) for body in step["frames"]]
    return [(kind, frame) for kind, frame in read if frame is not None]


@dataclass
class Reader:
    """A node's subscription at the station."""

    asks_peers: bool
    # The peers whose answer to this subscription's request has arrived on their present link.
    answered: set[int] = field(default_factory=set)
    told: list[int] = field(default_factory=list)
    is_replayed: bool = False


@dataclass
class PeerLink:
    # The readers for which the next `replayed` counts, or `None` if none is due.
    asked_for: list[str] | None
    has_replayed: bool = False


class Station:
    def __init__(self, config: Json) -> None:
        self.seeds: list[int] = config["peers"]
        self.links: dict[str, Json] = {}
        self.peers: dict[int, PeerLink] = {}
        self.readers: dict[str, Reader] = {}
        self.stored = self.frames = 0
        self.out: list[Json] = []

    def counters(self) -> Json:
        return {"frames": self.frames}

    def step(self, step: Json) -> Json:
        self.out = []
        if "connect" in step:
            self.links[step["connect"]] = step
            if step["seed"] in self.seeds:
                self.peers[step["seed"]] = PeerLink(list(self.readers))
                self.send(step["connect"], "subscribe_paced")
        elif "disconnect" in step:
            seed = self.links.pop(step["disconnect"])["seed"]
            del self.peers[seed]
            for reader in self.readers.values():
                reader.answered.discard(seed)
        else:
            link = self.links[step["from"]]
            for kind, frame in frames_of(step, link["capabilities"]):
                self.receive(step["from"], kind, frame)
        self.ask_peers()
        self.tell_readers()
        self.frames += len(self.out)
        return {"out": sorted(self.out, key=lambda frame: str(frame["to"]))}

    def send(self, to: str, frame_type: str, **fields: object) -> None:
        self.out.append({"to": to, "frame_type": frame_type, **fields})

    def receive(self, name: str, kind: str, frame: Json) -> None:
        seed = self.links[name]["seed"]
        if kind == "subscribe_paced":
            assert not self.stored, "the family `history` covers replays"
            self.readers[name] = Reader(asks_peers=frame["history"] != "now")
        elif kind == "event":
            self.stored += 1
            for reader in self.readers:
                self.send(reader, "event", offset=self.stored)
        elif kind == "replayed":
            peer = self.peers[seed]
            for reader in peer.asked_for or []:
                self.readers[reader].answered.add(seed)
            peer.asked_for, peer.has_replayed = None, True

    def is_outstanding(self, seed: int, reader: Reader) -> bool:
        if seed not in self.peers or not self.peers[seed].has_replayed:
            return True
        link = next(link for link in self.links.values() if link["seed"] == seed)
        can_sync = bool(link["capabilities"] & PEER_LOGS)
        return reader.asks_peers and can_sync and seed not in reader.answered

    def ask_peers(self) -> None:
        for name, link in self.links.items():
            peer = self.peers.get(link["seed"])
            waits = any(self.is_outstanding(link["seed"], one) for one in self.readers.values())
            if peer and peer.asked_for is None and waits:
                peer.asked_for = list(self.readers)
                self.send(name, "log_sync")

    def tell_readers(self) -> None:
        for name, reader in self.readers.items():
            listed = [seed for seed in sorted(self.seeds) if self.is_outstanding(seed, reader)]
            if listed != reader.told and self.links[name]["capabilities"] & PEER_LOGS:
                reader.told = listed
                self.send(name, "outstanding", peers=listed)
            if not reader.is_replayed:
                reader.is_replayed = True
                self.send(name, "replayed")


@dataclass
class Carrier:
    """What one station has told the reader."""

    node: bytes
    listed: list[bytes] = field(default_factory=list)
    is_replayed: bool = False

    def is_complete(self) -> bool:
        return len(self.listed) < int(K.mesh_outstanding_peers)


class HistoryReader:
    def __init__(self, config: Json) -> None:
        self.history: str | None = config.get("history")
        self.capabilities: int = config["capabilities"]
        seeds = range(FIRST_STATION, FIRST_STATION + config["stations"])
        self.carriers = [Carrier(Who(seed).id) for seed in seeds]
        self.is_caught_up = False
        self.notices = 0

    def counters(self) -> Json:
        return {"notices": self.notices}

    def step(self, step: Json) -> Json:
        carrier, out = self.carriers[step["from"]], []
        for kind, frame in frames_of(step, self.capabilities):
            if kind == "skipped":
                out.append({"notice": "gap", "reason": self.gap_reason(frame)})
            elif kind == "outstanding":
                ids = frame["peers"]
                carrier.listed = [ids[at : at + 32] for at in range(0, len(ids), 32)]
            elif kind == "replayed":
                carrier.is_replayed = True
            if self.history and not self.is_caught_up and any(map(self.is_whole, self.carriers)):
                self.is_caught_up = True
                out.append({"notice": "caught_up"})
        self.notices += len(out)
        return {"out": out}

    def gap_reason(self, frame: Json) -> str:
        assert len(self.carriers) == 1
        if frame["reason"] == "peer_interrupted":
            return "restored" if frame["peer"] == b"\xff" * 32 else "peer_interrupted"
        assert frame["reason"] == "overrun"
        has_own_log = self.capabilities & K.history and not self.capabilities & CHECKED_POSITIONS
        return "damaged" if has_own_log and frame["count"] == 0 else "station_skipped"

    def is_whole(self, carrier: Carrier) -> bool:
        """Whether the reader has this station's history, and the part of each peer that it lists."""
        if not carrier.is_replayed or self.history == "now":
            return carrier.is_replayed
        replayed = [other for other in self.carriers if other.is_replayed]
        return carrier.is_complete() and all(
            any(
                other.node == peer or (other.is_complete() and peer not in other.listed)
                for other in replayed
            )
            for peer in carrier.listed
        )
