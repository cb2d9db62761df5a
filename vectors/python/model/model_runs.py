"""Runs: WIRE.md section 9.13.

The model finds each path from the root downwards, as the model of batches does.
"""

import hashlib
from collections.abc import Iterator

from cast import NOW, frame
from constants import K
from model_batches import leaf, left_size, node, verify
from model_cbor import Refused, enc, walk
from model_frames import CAPABILITY, read_frame
from model_station import Json
from model_wire import is_bytes, is_uint

# The hash of each known subtree, by its first leaf and its number of leaves.
Subtrees = dict[tuple[int, int], bytes]


def items(data: bytes) -> Iterator[object]:
    """Yields the unsigned integers and byte strings at the front of `data`, and then `None`."""
    while data:
        major, info = divmod(data[0], 32)
        size = 1 + {24: 1, 25: 2, 26: 4, 27: 8}.get(info, 0)
        if major == 2:
            size += int.from_bytes(data[1:size], "big") if size > 1 else info
        try:
            yield walk(data[:size])[0] if major in (0, 2) else None
        except Refused:
            yield None
        data = data[size:]


def number(rest: Iterator[object], low: int = 0, high: int = 2**53 - 1) -> int:
    value = next(rest, None)
    if not isinstance(value, int) or not is_uint(value, low, high):
        raise Refused("bad_field")
    return value


def string(rest: Iterator[object], length: int | None = None) -> bytes:
    value = next(rest, None)
    if not isinstance(value, bytes) or length is not None and not is_bytes(value, length):
        raise Refused("bad_field")
    return value


def subtree(known: Subtrees, start: int, count: int) -> bytes:
    if (start, count) in known:
        return known[start, count]
    half = left_size(count)
    return node(subtree(known, start, half), subtree(known, start + half, count - half))


def siblings(index: int, start: int, count: int) -> list[tuple[int, int]]:
    if count == 1:
        return []
    half = left_size(count)
    left, right = (start, half), (start + half, count - half)
    own, other = (left, right) if index < start + half else (right, left)
    return [*siblings(index, *own), other]


def members(encoded: bytes, first: int, max_frame: int) -> list[tuple[int, Json]]:
    """Returns the id or offset and the object of each member."""
    rest = items(encoded)
    key, signature = string(rest, K.key_bytes), string(rest, K.signature_bytes)
    count = number(rest, K.batches_min, K.batches_max)
    known: Subtrees = {}
    found: list[tuple[int, int, bytes]] = []
    parts, index, total = [b""] * K.runs_parts, 0, 0

    def signed(index: int, tbs: bytes, path: bytes) -> Json:
        return {"key": key, "tbs": tbs, "signature": signature + bytes([index, count]) + path}

    while index < count:
        tag = number(rest)
        if tag:
            leaves, given = 2 ** min(tag - 1, 8), string(rest, 32)
            if index % leaves or leaves >= count:
                raise Refused("bad_field")
            known[index, min(leaves, count - index)] = given
            index += leaves
            continue
        at = found[-1][0] + number(rest, 0, 2**53 - 1 - found[-1][0]) if found else first
        carried = number(rest, 0, 2**K.runs_parts - 1)
        is_new = [carried >> bit & 1 for bit in range(K.runs_parts)]
        parts = [string(rest) if new else part for new, part in zip(is_new, parts, strict=True)]
        if sum(len(part) for new, part in zip(is_new, parts, strict=True) if not new) > K.runs_shared:
            raise Refused("bad_field")
        tbs = b"".join(parts)
        total += len(enc(signed(index, tbs, bytes(32 * len(siblings(index, 0, count))))))
        if total > max_frame:
            raise Refused("frame_too_large")
        known[index, 1] = leaf(tbs)
        found.append((at, index, tbs))
        index += 1
    if list(rest) or not found:
        raise Refused("bad_field")
    return [
        (at, signed(index, tbs, b"".join(subtree(known, *s) for s in siblings(index, 0, count))))
        for at, index, tbs in found
    ]


def expand(body: bytes, max_frame: int) -> list[Json]:
    kind, fields = read_frame(body, "open", CAPABILITY["event_run"])
    if kind == "published_run":
        outcome = "routed" if fields["subscribers"] else "no_subscriber"
        answer = frame("published", outcome=outcome, subscribers=fields["subscribers"])
        return [answer | {"id": fields["id"] + step} for step in range(fields["count"])]
    counter = {"event_run": "offset", "publish_run": "id"}[kind]
    found = members(fields.pop("publications"), fields[counter], max_frame)
    single = frame(kind.removesuffix("_run"), **fields)
    return [single | {counter: at, "publication": signed} for at, signed in found]


def fault(publication: Json) -> str | None:
    try:
        verify(publication, NOW)
    except Refused as refused:
        return str(refused.reason)
    return None


def family(entry: Json) -> Json:
    frames = expand(bytes.fromhex(entry["hex"]), entry["max_frame"])
    faults = [fault(one["publication"]) for one in frames if "publication" in one]
    if faults and all(faults):
        raise Refused(faults[0])
    bodies = [enc(one) for one in frames]
    return {
        "frames": len(frames),
        "valid": faults.count(None),
        "first": bodies[0].hex(),
        "sha256": hashlib.sha256(b"".join(bodies)).hexdigest(),
    }
