"""Adds the frames that are unknown without their capability bit to frames.json."""

from functools import partial

import gen_frames
from cast import frame
from family import Family
from model_cbor import enc
from model_frames import FRAMES, travels
from model_station import Json

ALL_BITS = 63
# Each frame's bit, and a value for each of its keys.
EXAMPLES: dict[str, tuple[int, Json]] = {
    "sign_singly": (4, {"id": 2}),
    "interest_single": (4, {"add": [bytes(16)], "remove": [], "to_version": 2, "from_version": 1}),
    "put_record": (8, {"id": 3, "record": b"checked later"}),
    "record_stored": (8, {"id": 3, "reason": "superseded"}),
    "find_records": (8, {"id": 4, "key": bytes(range(32))}),
    "records": (8, {"id": 4, "reason": "unavailable", "records": b""}),
    "checkpoint": (32, {"id": 1, "position": gen_frames.POSITION}),
}


def given(capabilities: int, phase: str, body: bytes) -> Json:
    return {"kind": "body", "phase": phase, "capabilities": capabilities, "hex": body.hex()}


def family() -> Family:
    f: Family = gen_frames.family()
    for kind, (bit, fields) in EXAMPLES.items():
        body, invalid = enc(frame(kind, **fields)), enc(frame(kind, x=1))
        f.accept(kind, given(bit, "open", body), known=True)
        f.accept(f"{kind}_with_all_bits", given(ALL_BITS, "open", body), known=True)
        f.accept(f"{kind}_without_its_bit", given(ALL_BITS ^ bit, "open", body), known=False)
        f.accept(f"{kind}_invalid_without_its_bit", given(0, "open", invalid), known=False)
        gen_frames.faults(f, partial(given, bit), "open", kind, fields, FRAMES[kind])
    answers = {
        "record_stored_accepted": frame("record_stored", id=3),
        "records_none": frame("records", id=4, records=b""),
        "records_found": frame("records", id=4, records=b"checked later"),
    }
    for reason in sorted(travels("10.17")):
        answers[f"closed_10.17_{reason}"] = frame("record_stored", id=3, reason=reason)
    for name, answer in answers.items():
        f.accept(name, given(8, "open", enc(answer)), known=True)
    return f
