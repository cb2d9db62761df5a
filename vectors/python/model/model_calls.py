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


def shared_id(public: bytes) -> bytes:
    return hashlib.sha256(K.shared_key_label + b"\x00" + public).digest()[:8]


def key(entry: Json) -> Json:
    public = SUITES[entry["suite"]](bytes.fromhex(entry["ikm"])).public
    key_id = hashlib.sha256(public).digest()[:8]
    return {"key": public, "key_id": key_id, "shared_key_id": shared_id(public)}


def bound(label: bytes, entry: Json) -> bytes:
    """The label, followed by all that a call's keys are bound to."""
    values = bytes.fromhex(entry["realm"]) + entry["procedure"].encode()
    values += bytes.fromhex(entry["caller"] + entry["target"] + entry["id"])
    return bytes(label + b"\x00" + values + entry["deadline"].to_bytes(8))


def single_keys(entry: Json, secret: bytes) -> tuple[bytes, bytes, bytes]:
    """The request's key and nonce, and the reply's key."""
    context = hpke.Context(SUITES[entry["suite"]].ID, secret, bound(K.request_label, entry))
    return context.key, context.nonce, context.export(K.reply_label)


def shared_keys(entry: Json, secret: bytes, public: bytes) -> tuple[bytes, bytes]:
    """The request's key and the reply's key."""
    info = K.shared_context_label + b"\x00" + bytes.fromhex(entry["caller"] + entry["target"])
    context = hpke.Context(SUITES[entry["suite"]].ID, secret, info + shared_id(public))
    request, reply = (bound(label, entry) for label in (K.request_label, K.reply_label))
    return context.export(request), context.export(reply)


def exchange(entry: Json) -> Json:
    names = ("ikm", "enc", "ct", "reply_nonce", "reply_ct")
    ikm, enc, ct, reply_nonce, reply_ct = (bytes.fromhex(entry[name]) for name in names)
    pair = SUITES[entry["suite"]](ikm)
    if len(enc) != pair.ENC_BYTES or (secret := pair.decapsulate(enc)) is None:
        raise Refused("bad_request")
    if entry["kind"] == "shared_exchange":
        require(len(ct) >= 12, "bad_request")
        nonce, ct = ct[:12], ct[12:]
        request_key, reply_key = shared_keys(entry, secret, pair.public)
    else:
        request_key, nonce, reply_key = single_keys(entry, secret)
    request = aead.open_(request_key, nonce, b"", ct, 16)
    require(request is not None, "bad_request")
    reply = aead.open_(reply_key, reply_nonce, b"", reply_ct, 16)
    require(reply is not None, "bad_reply")
    return {"request": request, "reply": reply}


def family(entry: Json) -> Json:
    kinds = {"message": message, "pull": pull, "key": key}
    kinds |= {"exchange": exchange, "shared_exchange": exchange}
    return with_hex(kinds[entry["kind"]](entry))
