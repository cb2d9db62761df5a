"""Builds a trace of frames, and compares each step's output with a given summary."""

from cast import frame
from family import Family
from gen_frames import GOOD, OPENING
from model import judge
from model_cbor import enc
from model_station import Json


def body(kind: str, **change: object) -> str:
    """A valid frame of this type as hex, with some fields changed."""
    fields = {**GOOD, **OPENING}.get(kind, {})
    return bytes(enc(frame(kind, **{**fields, **change}))).hex()


def summary(sent: Json) -> str:
    """The type of a frame and its most specific field, such as `published routed`."""
    position = sent.get("position") or sent.get("resume")
    details = [sent[key] for key in ("detail", "reason", "outcome", "offset") if sent.get(key)]
    if position:
        offset = f":{position['offset']}" if "offset" in position else ""
        details.append(f"{int(position['run'])}{offset}")
    return " ".join(map(str, [sent["frame_type"], *details[:1]]))


class Script:
    def __init__(self, family: Family, config: Json) -> None:
        self.family = family
        self.inputs: Json = {"config": config, "steps": []}
        self.now = 0

    def step(self, given: Json, *wanted: str) -> None:
        self.inputs["steps"].append({"at_ms": self.now, **given})
        out = judge(self.family.name, self.inputs)["steps"][-1]["out"]
        assert [summary(sent) for sent in out] == list(wanted), f"{out} is not {wanted}"

    def wait(self, millis: int, *wanted: str) -> None:
        self.now += millis
        self.step({"timeout": True}, *wanted)

    def save(self, name: str) -> None:
        self.family.accept(name, self.inputs)
