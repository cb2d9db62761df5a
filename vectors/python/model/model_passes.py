"""Passes: WIRE.md section 16."""

import string

import model_calls
import model_records
import model_terms
import model_wire as wire
from cast import Who
from constants import K
from model_cbor import Refused, enc
from model_frames import read_frame
from model_layout import Check, check_values, of_type, read_map, require, sized, with_hex
from model_permissions import Realm, covers
from model_station import Json

VALUES: dict[str, Check] = {
    "alg": of_type(str),
    "name": of_type(str),
    "node": sized(32),
    "read": lambda value: type(value) is list and all(type(one) is str for one in value),
    "realm": sized(32),
    "since": wire.is_uint,
    "issued_at": wire.is_uint,
    "expires_at": wire.is_uint,
}


def read(data: bytes, now: int) -> Json:
    """Section 16.2."""
    require(len(data) <= K.passes_bytes, "too_large")
    value = read_map(data)
    key, tbs, _ = wire.object_shape(value)
    fields = read_map(tbs)
    check_values(fields, VALUES)
    require(VALUES.keys() - fields.keys() <= {"name", "since"})
    require(len(fields.get("name", "").encode()) <= K.passes_name_max, "too_large")
    require(model_records.are_filters(fields["read"]), "filters")
    require(0 < fields["expires_at"] - fields["issued_at"] <= K.passes_life_ms, "lifetime")
    require(fields.get("since", 0) <= fields["issued_at"], "since")
    try:
        wire.verify_object(value, K.pass_label)
    except Refused:
        raise Refused("signature_invalid") from None
    require(fields["issued_at"] <= now + K.skew_ms, "not_yet_valid")
    require(now < fields["expires_at"], "expired")
    del fields["alg"]
    return fields | {"inviter": wire.node_id(key)}


def counting(entry: Json, realm: Realm, node: bytes) -> tuple[Json, Json]:
    """The pass and its inviter's term, if the pass counts for this node in this realm."""
    try:
        held = read(bytes.fromhex(entry["pass"]), entry["now"])
    except Refused:
        raise Refused("not_allowed") from None
    realm_key = next((key for key, _ in realm.rules("trust")), "")
    member, term = (realm.live(realm_key, of, node=held["inviter"]) for of in ("member", "term"))
    if member is None or term is None:
        raise Refused("not_allowed")
    is_inviter = "group" in term and "stolen_at" not in term and term["version"] >= member["version"]
    is_own = (held["node"], held["realm"]) == (node, realm.realm)
    require(is_own and is_inviter and realm.admits(held["inviter"]), "not_allowed")
    return held, term


def may_subscribe(realm: Realm, held: Json, term: Json, wanted: str) -> bool:
    if wanted.startswith(f"_call/{held['node'].hex()}/"):
        return True
    lists = (held["read"], term["filters"])
    is_within = all(any(covers(own, wanted) for own in filters) for filters in lists)
    return is_within and realm.permits("may_subscribe", held["inviter"], wanted, has_own=False)


def may_publish(realm: Realm, term: Json, tbs: Json) -> bool:
    root, _, target = tbs["topic"].partition("/")
    try:
        message = model_calls.message({"hex": bytes(enc(tbs.get("payload"))).hex()})
        node = bytes.fromhex(target)
    except (Refused, ValueError):
        return False
    org = term["group"].split("/")[1]
    procedures = (f"{org}/group_keys_v1", f"{org}/group_key_history_v1")
    asks = message["kind"] == "key_request" or message.get("procedure") in procedures
    directory = realm.live(realm.rules("trust")[0][0], "directory", org=org)
    org_key = directory["org_key"].hex() if directory else ""
    delegation = realm.live(org_key, "delegation", org=org, node=node) or {}
    is_call = root == "_call" and target == node.hex() and "one" in tbs
    return is_call and asks and delegation.get("role") == "distributor"


def request(entry: Json) -> Json:
    """Section 16.3."""
    kind, frame = read_frame(bytes.fromhex(entry["hex"]), "open", entry["capabilities"])
    is_publish = kind == "publish"
    fields = wire.read_tbs(frame["publication"]["tbs"], "payload") if is_publish else frame
    realm = Realm(entry, entry["rules"], fields["realm"])
    held, term = counting(entry, realm, Who(entry["seed"]).id)
    if is_publish:
        require(may_publish(realm, term, fields), "not_permitted")
        return {"answer": "published"}
    if kind == "find_presence":
        parts = [each.partition("/") for each in held["read"]]
        named = [wire.realm_id(name.encode()) for name, _, rest in parts if rest == "_presence"]
        require(realm.realm in named, "not_permitted")
        realm.check_presence(term["node"])
        return {"answer": "presence"}
    require(kind != "subscribe_tallied", "not_permitted")
    require(may_subscribe(realm, held, term, frame["filter"]), "not_permitted")
    return {"answer": "subscribed"}


def segment(text: str) -> str:
    """Section 16.5."""
    plain = (string.ascii_letters + string.digits + "-_.@").encode()
    parts = [chr(byte) if byte in plain else f"%{byte:02X}" for byte in text.encode()]
    return ("%5F" + "".join(parts[1:]) if text.startswith("_") else "".join(parts)) or "%"


def family(entry: Json) -> Json:
    if entry["kind"] == "pass":
        return with_hex(read(bytes.fromhex(entry["hex"]), entry["now"]))
    if entry["kind"] == "segment":
        return {"segment": segment(entry["text"])}
    return request(entry) if entry["kind"] == "request" else model_terms.family(entry)
