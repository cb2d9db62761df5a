"""A station with peers: WIRE.md section 9.6, for one realm and subscriptions that never end."""

import hashlib
from collections import Counter
from dataclasses import dataclass

import model_wire as wire
from cast import NOW, REALM, Who
from constants import K
from model_cbor import Refused
from model_frames import read_frame
from model_peer import Peer
from model_station import Json, Link


def mesh_id(name: str) -> bytes:
    return hashlib.sha256(K.mesh_label + b"\0" + name.encode()).digest()


@dataclass
class Subscription:
    link: Link
    number: int
    pattern: str
    asked_at: int
    is_worker: bool
    answered: bool = False

    def wants(self, topic: str) -> bool:
        return self.answered and bool(wire.matches(self.pattern.encode(), topic.encode()))


class Mesh:
    def __init__(self, config: Json) -> None:
        self.now = 0
        self.mesh = mesh_id(config["name"]) if "name" in config else None
        self.peers = {Who(seed).id: Peer(Who(seed).id, config) for seed in config["peers"]}
        self.links: dict[str, Link] = {}
        self.subscriptions: list[Subscription] = []
        self.offset = 0
        self.delivered: set[bytes] = set()
        self.turns: Counter[tuple[str, str]] = Counter()
        self.runs: list[object] = []
        self.frames = 0

    def counters(self) -> Json:
        return {"frames": self.frames}

    def step(self, step: Json) -> Json:
        self.now = step["at_ms"]
        for peer in self.peers.values():
            peer.tick(self.now)
            if self.now - peer.horizon >= K.mesh_hole_ms:
                self.report_hole(peer, peer.horizon, self.subscriptions)
                peer.horizon = self.now
        if "connect" in step:
            link = Link(Who(step["seed"]).id, step.get("capabilities", 0))
            self.links[step["connect"]] = link
            if link.node in self.peers:
                self.peers[link.node].connect(link, self.mesh)
        elif "disconnect" in step:
            self.peers[self.links.pop(step["disconnect"]).node].disconnect(self.now)
        elif "confirm" in step:
            self.confirm(self.peers[self.links[step["confirm"]].node])
        elif "resume" in step:
            peer = self.peers[self.links[step["resume"]].node]
            peer.open_feed(self.runs[step["run"]], step["offset"])
        elif "from" in step:
            self.receive(self.links[step["from"]], bytes.fromhex(step["hex"]))
        self.answer_subscriptions()
        workers = {sub.pattern for sub in self.subscriptions if sub.is_worker}
        for peer in self.peers.values():
            peer.announce({sub.pattern for sub in self.subscriptions}, workers)
        return {"out": self.read_links()}

    def read_links(self) -> list[Json]:
        out = []
        for name, link in sorted(self.links.items()):
            for frame in sorted(link.unread, key=lambda frame: frame["frame_type"]):
                if position := frame.get("position"):
                    if position["run"] not in self.runs:
                        self.runs.append(position["run"])
                    position["run"] = self.runs.index(position["run"])
                out.append({"link": name, **frame})
            link.unread.clear()
        self.frames += len(out)
        return out

    def receive(self, link: Link, body: bytes) -> None:
        try:
            kind, frame = read_frame(body, "open", link.capabilities)
            if link.node in self.peers:
                self.from_peer(self.peers[link.node], kind, frame)
            elif frame and kind in ("subscribe", "subscribe_worker"):
                asked = (frame["id"], frame["filter"], self.now, link.is_worker(kind))
                self.subscriptions.append(Subscription(link, *asked))
            elif kind == "publish":
                reached = self.publish(frame["publication"], None)
                outcome = "routed" if reached else "no_subscriber"
                link.send("published", id=frame["id"], outcome=outcome, subscribers=reached)
        except Refused as error:
            link.send("goodbye", reason="protocol_error", detail=error.reason)

    def from_peer(self, peer: Peer, kind: str, frame: Json) -> None:
        if kind == "feed_open" and self.mesh and frame.get("mesh", self.mesh) != self.mesh:
            peer.send("goodbye", reason="normal", detail="")
            return
        since = peer.receive(self.now, kind, frame)
        if since is not None:
            self.report_hole(peer, since, self.subscriptions)
        if kind == "event":
            self.publish(frame["publication"], peer)

    def confirm(self, peer: Peer) -> None:
        """The peer accepts every claim that it has received."""
        for pattern in sorted(peer.announced - peer.confirmed):
            if pattern in peer.holes:
                affected = [sub for sub in self.subscriptions if sub.pattern == pattern]
                self.report_hole(peer, peer.holes.pop(pattern), affected)
        peer.confirmed |= peer.announced

    def answer_subscriptions(self) -> None:
        for sub in self.subscriptions:
            missing = [peer for peer in self.peers.values() if sub.pattern not in peer.confirmed]
            if sub.answered or (missing and self.now - sub.asked_at < K.mesh_answer_ms):
                continue
            sub.answered = True
            position = {"run": REALM, "offset": self.offset}
            sub.link.send("subscribed", id=sub.number, resume={"outcome": "none"}, position=position)
            for peer in missing:
                peer.holes.setdefault(sub.pattern, self.now)

    def report_hole(self, peer: Peer, since: int, affected: list[Subscription]) -> None:
        self.offset += bool(affected)
        hole = {"peer": peer.node.hex(), "from": self.now - since, "to": 0, "count": 0}
        for sub in affected:
            sub.link.send("skipped", id=sub.number, reason="peer_interrupted", **hole)

    def publish(self, signed: Json, sender: Peer | None) -> int:
        """Routes a publication and returns the number of subscriptions and peers reached."""
        via = "mesh" if sender else "direct"
        try:
            wire.verify_publication(signed, NOW + self.now)
        except Refused:
            return 0
        tbs = wire.read_tbs(signed["tbs"], "payload")
        topic, one = tbs["topic"], "one" in tbs
        local = [sub for sub in self.subscriptions if sub.wants(topic)]
        peers = [peer for _, peer in sorted(self.peers.items()) if via == "direct"]
        active = [peer for peer in peers if peer.claims.match(topic, idle=False, anycast=one)]
        if one:
            workers = [sub for sub in local if sub.is_worker]
            if not workers and sender and not sender.knows_workers:
                workers = local
            return self.anycast([*workers, *(peer for peer in active if peer.link)], topic, via)
        if local and signed["tbs"] not in self.delivered:
            self.delivered.add(signed["tbs"])
            self.offset += 1
            for sub in local:
                sub.link.send("event", id=sub.number, via=via, offset=self.offset)
        for peer in peers:
            if peer.claims.match(topic, idle=True):
                peer.append()
        return len(local) + len(active)

    def anycast(self, candidates: list[Subscription | Peer], topic: str, via: str) -> int:
        if not candidates:
            return 0
        chosen = candidates[self.turns[topic, via] % len(candidates)]
        self.turns[topic, via] += 1
        if isinstance(chosen, Peer):
            chosen.append()
        else:
            chosen.link.send("event", id=chosen.number, via=via, offset=0)
        return 1
