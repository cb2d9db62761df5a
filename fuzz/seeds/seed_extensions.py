"""Inputs for batch signatures, records, grants and calls."""

import json
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

VECTORS = Path(__file__).resolve().parents[2] / "vectors"
sys.path.extend(map(str, VECTORS.glob("python/*")))

from cast import Who
from model_cbor import Refused, enc, walk


def entries(family: str) -> Any:
    return json.loads((VECTORS / f"{family}.json").read_text())["entries"]


def batch() -> Iterator[bytes]:
    """Sends each forgery before its original, with a cold cache and a warm one."""
    for receiver in (66, 67, 68):
        for change in range(13):
            steps = [
                (0, 2, change, 99, 5),
                (0, 2, 0, 0, 0),
                (12, 0, 0, 0, 0),
                (4, 4, change, 97, 6),
                (0, 4, 0, 0, 0),
                (3, 1, 0, 0, 0),
                (1, 1, 0, 0, 0),
                (2, 2, 0, 0, 0),
            ]
            yield bytes([receiver, 5, 3 if change else 126]) + b"".join(map(bytes, steps))
        for change in range(16):
            runs = [(0, 1, 13, 0b1101, change), (4, 0, 13, 0xFF, 0), (1, 120, 13, 0xB7, change)]
            yield bytes([receiver, 5, 126]) + b"".join(map(bytes, runs))


def objects(*families: str) -> Iterator[Any]:
    for entry in (entry for family in families for entry in entries(family)):
        try:
            value, _ = walk(bytes.fromhex(entry.get("hex", "")))
        except Refused:
            continue
        if "tbs" in value:
            yield value


def record() -> Iterator[bytes]:
    seeds = {Who(number).key: number for number in range(1, 5)}
    for value in objects("records", "grants", "terms"):
        yield bytes([seeds.get(value["key"], 0), 3, 0]) + value["tbs"]


def tally() -> Iterator[bytes]:
    """The vectors' payloads, and then a chain that arrives in part and out of order."""
    for entry in entries("tallies"):
        if entry["kind"] == "tally":
            tbs = walk(bytes.fromhex(entry["hex"]))[0]["tbs"]
            yield b"\x00" + enc(walk(tbs, "payload")[0]["payload"])
    yield bytes([1, 0, 1, 3, 0, 2, 7, 1, 1, 3, 0, 9, 5, 3, 15, 21, 13, 7, 19])


def term() -> Iterator[bytes]:
    """The vectors' encodings, and then every kind of change to short and to full terms."""
    yield from (b"\x00" + value["tbs"] for value in objects("terms", "passes"))
    changes = [(4, 0, 0, 0), (24, 200, 200, 9), (2, 205, 205, 0), (4, 0, 0, 0), (3, 0, 99, 0)]
    for count in (0, 3, 128):
        terms = [bytes([flags, 40 + flags, count] + [flags] * count) for flags in (0x05, 0x10)]
        yield b"".join([b"\x01", *terms, *map(bytes, changes)])


def pass_() -> Iterator[bytes]:
    yield from (value["tbs"] for value in objects("passes"))


def call() -> Iterator[bytes]:
    for entry in entries("calls"):
        if "hex" in entry:
            yield bytes(104) + bytes.fromhex(entry["hex"])
        elif entry["name"] in ("suite_1", "suite_2", "suite_1_shared", "suite_2_shared"):
            request = {key: entry[key] for key in ("suite", "procedure")}
            request |= {key: bytes.fromhex(entry[key]) for key in ("id", "enc", "ct")}
            request |= {"kind": "request", "key_id": b"abcdefgh"}
            parties = bytes.fromhex(entry["realm"] + entry["caller"] + entry["target"])
            yield parties + entry["deadline"].to_bytes(8) + enc(request)


def frames(*starts: bytes, capabilities: int = 63) -> Iterator[bytes]:
    """Sends each frame that needs a capability to a client or station that has negotiated it."""
    for entry in entries("frames"):
        body = bytes.fromhex(entry["hex"]) if entry.get("capabilities") == capabilities else None
        # A step carries at most 255 bytes. The scripts for jobs make their own offers.
        if body is not None and len(body) <= 255:
            yield from (start + bytes([0, len(body), 0, 0]) + body for start in starts)
