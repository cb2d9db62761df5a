"""Records: WIRE.md section 12."""

import hashlib
from typing import Any

from constants import K
from model_cbor import Refused
from model_frames import choice
from model_layout import (
    Check,
    check_values,
    is_segment,
    of_type,
    read_map,
    require,
    sized,
    with_hex,
)
from model_members import is_name
from model_station import Json
from model_wire import check_filter, is_topic, is_uint, key_id, node_id, verify_object

COMMON_KEYS = {"alg", "type", "realm", "version", "issued_at"}
KEYS = {
    "member": {"node"},
    "term": {"node", "spans"},
    "directory": {"org", "org_key"},
    "delegation": {"org", "node", "role"},
    "advertisement": {"org", "directory", "delegation"},
}
OPTIONAL_KEYS = {"term": {"name", "lasting", "stolen_at", "group", "filters"}}


def are_spans(value: Any) -> bool:
    if type(value) is not list or not all(is_uint(end) for end in value):
        return False
    return len(value) in range(0, 2 * K.terms_spans + 1, 2) and value == sorted(set(value))


def are_filters(value: Any) -> bool:
    if type(value) is not list or not all(type(one) is str for one in value):
        return False
    try:
        for one in value:
            check_filter(one.encode())
    except Refused:
        return False
    return 1 <= len(value) <= K.passes_filters and not any(one[0] == "_" for one in value)


VALUES: dict[str, Check] = {
    "group": lambda value: is_topic(value) and "/" in value and value[0] != "_",
    "filters": are_filters,
    "name": is_name,
    "spans": are_spans,
    "lasting": lambda value: type(value) is int and value == 1,
    "stolen_at": is_uint,
    "alg": of_type(str),
    "org": lambda value: is_segment(value) and len(value.encode()) <= K.records_org_max,
    "node": sized(32),
    "role": choice("publisher", "distributor"),
    "type": choice(*KEYS, "tombstone"),
    "realm": sized(32),
    "org_key": sized(32),
    "version": is_uint,
    "directory": of_type(bytes),
    "issued_at": is_uint,
    "withdraws": choice("member", "directory", "delegation"),
    "delegation": of_type(bytes),
    "expires_at": is_uint,
}


def read(data: bytes) -> tuple[Json, bytes]:
    """Runs checks 1 to 5. Returns the fields and the signer's key."""
    require(len(data) <= K.records_bytes, "too_large")
    value = read_map(data)
    try:
        fields = verify_object(value, K.record_label)
    except Refused as refused:
        require(refused.reason == "signature_invalid")
        raise
    check_values(fields, VALUES)
    require("type" in fields)
    life = getattr(K, f"records_{fields['type']}_ms")
    if fields["type"] == "tombstone":
        require("withdraws" in fields)
        subject = KEYS[fields["withdraws"]] & {"org", "node"}
        require(set(fields) == COMMON_KEYS | subject | {"withdraws"})
        fields["expires_at"] = fields["issued_at"] + life
    else:
        required = set(fields) - OPTIONAL_KEYS.get(fields["type"], set())
        require(required == COMMON_KEYS | KEYS[fields["type"]] | {"expires_at"})
    require(("group" in fields) == ("filters" in fields))
    inviter = "".join([fields.get("group", ""), *fields.get("filters", [])])
    require(len(inviter.encode()) <= K.passes_inviter_bytes)
    if "stolen_at" in fields:
        require("lasting" not in fields and max(fields["spans"], default=0) <= fields["stolen_at"])
    require(fields["issued_at"] < fields["expires_at"], "window_reversed")
    require(fields["expires_at"] - fields["issued_at"] <= life, "window_too_long")
    return fields, value["key"]


def authority(fields: Json, key: bytes) -> bytes:
    """Runs check 6. Returns the key id under which the record is stored."""
    if fields["type"] != "advertisement":
        return bytes(key_id(key))
    try:
        directory, _ = read(fields["directory"])
        delegation, org_key = read(fields["delegation"])
        for kind, inner in (("directory", directory), ("delegation", delegation)):
            require(inner["type"] == kind)
            require((inner["realm"], inner["org"]) == (fields["realm"], fields["org"]))
            require(inner["expires_at"] >= fields["expires_at"])
        require(directory["org_key"] == key_id(org_key))
        require((delegation["node"], delegation["role"]) == (node_id(key), "distributor"))
    except Refused:
        raise Refused("untrusted_signer") from None
    return bytes(directory["org_key"])


def storage_key(fields: Json, key: bytes) -> str:
    kind = str(fields.get("withdraws", fields["type"])).encode()
    subject = fields["realm"] + fields.get("node", b"") + fields.get("org", "").encode()
    parts = [K.records_key_label, kind, authority(fields, key) + subject]
    return hashlib.sha256(b"\x00".join(parts)).hexdigest()


def rank(data: bytes) -> tuple[int, bool, int, bytes]:
    fields, _ = read(data)
    return fields["version"], fields["type"] == "tombstone", fields["issued_at"], data


def family(entry: Json) -> Json:
    data = bytes.fromhex(entry["hex"])
    if entry["kind"] == "precedence":
        return {"supersedes": rank(data) > rank(bytes.fromhex(entry["other"]))}
    fields, key = read(data)
    derived = {"signer": key_id(key).hex(), "storage_key": storage_key(fields, key)}
    require(fields["issued_at"] <= entry["now"] + K.skew_ms, "not_yet_valid")
    require(entry["now"] < fields["expires_at"], "expired")
    del fields["alg"]
    return with_hex(fields) | derived
