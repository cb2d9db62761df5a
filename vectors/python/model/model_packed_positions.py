"""Positions of version 2 (WIRE.md section 11), read by turning them into version 1."""

from typing import Any

from constants import K
from model_cbor import Refused, Walk, enc, walk
from model_frames import read_positions


def read(data: bytes) -> dict[str, Any]:
    body, _ = walk(data)
    if body["version"] != 2 or next(iter(body)) != "packed":
        return dict(read_positions(data))
    try:
        body["lanes"] = unpack(body.pop("packed"))
    except Refused:
        raise Refused("bad_field") from None
    return {**read_positions(enc({**body, "version": 1})), "version": 2}


def unpack(packed: object) -> list[dict[str, Any]]:
    if type(packed) is not bytes:
        raise Refused("bad_field")
    reader = Walk(packed, "never")
    lanes: list[dict[str, Any]] = []
    while reader.at < len(packed):
        lane = {key: reader.item(0, False) for key in ("publisher", "topic", "epoch", "seq")}
        for key, empty in (("publisher", b""), ("topic", "")):
            before = lanes[-1][key] if lanes else None
            if lane[key] == before:
                raise Refused("bad_field")
            if lanes and lane[key] == empty:
                lane[key] = before
        untold, most = reader.item(0, False), 2 * K.untold_ranges
        if type(untold) is not list:
            raise Refused("bad_field")
        more = {"untold_more": untold[most:]} if untold[most:] else {}
        lanes.append({**lane, "untold": untold[:most], **more})
    return lanes
