"""Call messages, their encryption, and key pulls: WIRE.md sections 13.2 and 13.4."""

import hashlib

import aead
import hpke
from constants import K
from model_cbor import Refused
from model_frames import choice
from model_layout import Check, check_values, of_type, read_map, require, sized, with_hex
from model_station import Json
from model_wire import is_bytes, is_topic, is_uint

SUITES: dict[int, type[hpke.X25519] | type[hpke.XWing]] = {1: hpke.X25519, 2: hpke.XWing}
KEYS = {
    "key_request": {"suite"},
    "key": {"key", "suite"},
    "request": {"ct", "enc", "suite", "key_id", "procedure"},
    "reply": {"ct", "nonce"},
}
VALUES: dict[str, Check] = {
    "ct": of_type(bytes),
    "id": sized(16),
    "enc": of_type(bytes),
    "key": of_type(bytes),
    "kind": choice(*KEYS),
    "nonce": sized(12),
    "suite": lambda value: is_uint(value) and value in SUITES,
    "key_id": sized(8),
    "procedure": is_topic,
}
QUESTION: dict[str, Check] = {
    "epoch": lambda value: value == "current" or is_bytes(value, 8),
    "prefix": of_type(str),
}


def message(entry: Json) -> Json:
    fields = read_map(bytes.fromhex(entry["hex"]))
    check_values(fields, VALUES)
    require("kind" in fields and set(fields) == KEYS[fields["kind"]] | {"id", "kind"})
    return fields


def pull(entry: Json) -> Json:
    fields = read_map(bytes.fromhex(entry["hex"]))
    check_values(fields, {"token": of_type(bytes), "question": of_type(dict)})
    require(len(fields) == 2 and set(fields["question"]) == set(QUESTION))
    check_values(fields["question"], QUESTION)
    return {"token": fields["token"], **fields["question"]}


def key(entry: Json) -> Json:
    public = SUITES[entry["suite"]](bytes.fromhex(entry["ikm"])).public
    return {"key": public, "key_id": hashlib.sha256(public).digest()[:8]}


def context_of(entry: Json, shared: bytes) -> hpke.Context:
    info = K.request_label + b"\x00" + bytes.fromhex(entry["realm"]) + entry["procedure"].encode()
    info += bytes.fromhex(entry["caller"] + entry["target"] + entry["id"])
    return hpke.Context(SUITES[entry["suite"]].ID, shared, info + entry["deadline"].to_bytes(8))


def exchange(entry: Json) -> Json:
    names = ("ikm", "enc", "ct", "reply_nonce", "reply_ct")
    ikm, enc, ct, reply_nonce, reply_ct = (bytes.fromhex(entry[name]) for name in names)
    pair = SUITES[entry["suite"]](ikm)
    if len(enc) != pair.ENC_BYTES or (shared := pair.decapsulate(enc)) is None:
        raise Refused("bad_request")
    context = context_of(entry, shared)
    request = aead.open_(context.key, context.nonce, b"", ct, 16)
    require(request is not None, "bad_request")
    reply = aead.open_(context.export(K.reply_label), reply_nonce, b"", reply_ct, 16)
    require(reply is not None, "bad_reply")
    return {"request": request, "reply": reply}


def family(entry: Json) -> Json:
    kinds = {"message": message, "pull": pull, "key": key, "exchange": exchange}
    return with_hex(kinds[entry["kind"]](entry))
