"""Builds valid and invalid variants of a map, for records, grants and call messages."""

from collections.abc import Iterator

from cast import Who, obj
from constants import K
from gen_batches import flip
from model_batches import sign
from model_cbor import enc
from model_station import Json


def encode(fields: Json) -> bytes:
    """Encodes a map without its `None` values."""
    return bytes(enc({key: value for key, value in fields.items() if value is not None}))


def broken_maps(fields: Json) -> Iterator[tuple[str, bytes]]:
    """Yields invalid encodings of a map whose keys are all required."""
    for key, value in fields.items():
        yield f"without_{key}", encode(fields | {key: None})
        yield f"{key}_as_array", encode(fields | {key: []})
        if type(value) is int:
            yield f"{key}_2_53", encode(fields | {key: 2**53})
    data = encode(fields)
    yield "with_another_key", encode(fields | {"zz": 0})
    yield "with_a_trailing_byte", data + b"\x00"
    yield "with_a_long_head", bytes([0xB8, len(fields)]) + data[1:]
    entries = sorted((enc(key) + enc(value) for key, value in fields.items()), reverse=True)
    yield "with_unsorted_keys", data[:1] + b"".join(entries)


def broken_objects(who: Who, tbs: bytes, label: bytes) -> Iterator[tuple[str, bytes, str]]:
    """Yields invalid objects around a valid `tbs`, each with its reason."""
    good = obj(who, tbs, label)
    forged = {
        "signature_changed": good | {"signature": flip(good["signature"], 0)},
        "tbs_changed": good | {"tbs": flip(tbs, len(tbs) - 1)},
        "another_key": good | {"key": Who(9).key},
        "another_label": obj(who, tbs, K.publication_label),
    }
    for name, value in forged.items():
        yield name, enc(value), "signature_invalid"
    yield "batch_signed", enc(sign(who, [tbs, b""])[0]), "malformed"
    yield "short_signature", enc(good | {"signature": bytes(63)}), "malformed"
    yield "trailing_byte", enc(good) + b"\x00", "malformed"
    yield "truncated", enc(good)[:-1], "malformed"
    yield "empty", b"", "malformed"
