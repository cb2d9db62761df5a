"""Grants: WIRE.md section 13.3."""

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
from model_station import Json
from model_wire import is_topic, is_uint, key_id, node_id, object_shape, verify_object

VALUES: dict[str, Check] = {
    "alg": of_type(str),
    "can": choice("group_keys", "subscribe"),
    "with": is_topic,
    "depth": lambda value: is_uint(value, 0, K.grants_depth),
    "proof": of_type(bytes),
    "realm": sized(32),
    "audience": sized(32),
    "expires_at": is_uint,
    "not_before": is_uint,
}


def read(data: bytes) -> Json:
    require(len(data) <= K.grants_bytes)
    _, tbs, _ = object_shape(read_map(data))
    fields = read_map(tbs)
    check_values(fields, VALUES)
    require(set(fields) | {"proof"} == set(VALUES))
    require(fields["can"] == "subscribe" or is_segment(fields["with"]))
    return fields


def issuers(data: bytes, now: int) -> list[bytes]:
    """Verifies a chain. Returns the keys that signed it, with the root last."""
    fields, value = read(data), read_map(data)
    try:
        verify_object(value, K.grant_label)
    except Refused:
        raise Refused("signature_invalid") from None
    require(1 <= fields["expires_at"] - fields["not_before"] <= K.grants_life_ms, "lifetime")
    require(fields["not_before"] <= now + K.skew_ms, "not_yet_valid")
    require(now < fields["expires_at"], "expired")
    if "proof" not in fields:
        return [value["key"]]
    proof = read(fields["proof"])
    entitled = (
        proof["audience"] == node_id(value["key"])
        and proof["depth"] > fields["depth"]
        and (proof["realm"], proof["can"]) == (fields["realm"], fields["can"])
        and (fields["with"] + "/").startswith(proof["with"] + "/")
    )
    require(entitled, "broken_chain")
    return [value["key"], *issuers(fields["proof"], now)]


def family(entry: Json) -> Json:
    data = bytes.fromhex(entry["hex"])
    *delegators, root = issuers(data, entry["now"])
    fields = {key: value for key, value in read(data).items() if key not in ("alg", "proof")}
    chain = {"root": key_id(root), "delegators": [node_id(key).hex() for key in delegators]}
    return with_hex(fields | chain)
