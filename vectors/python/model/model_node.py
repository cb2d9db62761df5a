"""A node with one station and one subscription, as the station sees it: WIRE.md section 9."""

from constants import K
from model_cbor import Refused
from model_frames import read_frame
from model_station import Json

FOR_STATIONS = ("subscribe", "unsubscribe", "publish", "interest", "interest_wanted")
FOR_STATIONS_WITH_CREDIT = ("subscribe_paced", "subscribe_tallied", "credit")


class Node:
    def __init__(self, config: Json) -> None:
        self.config = config
        self.now = 0
        self.capabilities = 0
        self.last_id = 0
        self.position: Json = {}
        self.replay_left = 0
        self.replay_end = 0
        self.unanswered: list[int] = []
        # Deadlines, by the `detail` of the goodbye that they cause.
        self.deadlines: dict[str, int] = {}
        self.sent: list[Json] = []

    def counters(self) -> Json:
        return {"frames": len(self.sent)}

    def step(self, step: Json) -> Json:
        self.now, first = step["at_ms"], len(self.sent)
        overdue = [(due, detail) for detail, due in self.deadlines.items() if due <= self.now]
        if overdue:
            self.end_link("liveness_lost", min(overdue)[1])
        if "connect" in step:
            self.last_id, self.capabilities = 1, step.get("capabilities", 0)
            resume = {"resume": dict(self.position)} if self.position else {}
            self.send("subscribe", id=1, options={}, **self.config, **resume)
            self.deadlines["subscribe_unanswered"] = self.now + K.subscribe_answer_ms
        elif "disconnect" in step:
            self.deadlines.clear()
        elif "publish" in step:
            self.last_id += 1
            self.unanswered.append(self.last_id)
            self.send("publish", id=self.last_id, route="all")
        elif "hex" in step:
            try:
                self.receive(*read_frame(bytes.fromhex(step["hex"]), "open", self.capabilities))
            except Refused as error:
                self.end_link("protocol_error", error.reason)
        if self.unanswered:
            self.deadlines.setdefault("publish_unanswered", self.now + K.publish_answer_ms)
        return {"out": self.sent[first:]}

    def send(self, frame_type: str, **fields: object) -> None:
        self.sent.append({"frame_type": frame_type, **fields})

    def end_link(self, reason: str, detail: str) -> None:
        self.send("goodbye", reason=reason, detail=detail)
        self.deadlines.clear()
        self.unanswered.clear()

    def receive(self, kind: str, frame: Json | None) -> None:
        if frame is None:
            return
        if kind in FOR_STATIONS + FOR_STATIONS_WITH_CREDIT:
            raise Refused("unexpected_frame")
        if kind in ("caught_up", "replayed", "checkpoint") and frame["id"] > self.last_id:
            raise Refused("unknown_id")
        if kind == "ping":
            self.send("pong", nonce=frame["nonce"].hex())
        elif kind == "published":
            if frame["id"] == self.unanswered[0]:
                del self.deadlines["publish_unanswered"]
            self.unanswered.remove(frame["id"])
        elif kind == "subscribed":
            self.accept(frame["resume"], frame["position"])
        elif kind in ("event", "progress", "skipped"):
            self.read_stream(kind, frame)

    def accept(self, resume: Json, position: Json) -> None:
        del self.deadlines["subscribe_unanswered"]
        self.deadlines["subscription_silent"] = self.now + K.stream_silence_ms
        self.replay_left, self.replay_end = resume.get("count", 0), position["offset"]
        if self.replay_left == 0:
            self.position = {"run": position["run"].hex(), "offset": position["offset"]}

    def read_stream(self, kind: str, frame: Json) -> None:
        self.position["offset"] = max(self.position["offset"], frame.get("offset", 0))
        if kind == "skipped":
            self.replay_left -= frame["count"]
        elif kind == "event" and frame["offset"]:
            self.replay_left -= 1
            if self.replay_left == 0:
                self.position["offset"] = max(self.position["offset"], self.replay_end)
        replaying = self.replay_left > 0 and self.position["offset"] < self.replay_end
        if kind != "progress" or not replaying:
            self.deadlines["subscription_silent"] = self.now + K.stream_silence_ms
