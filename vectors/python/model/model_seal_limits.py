"""The item limit of a sealed payload: WIRE.md section 6.1."""

import hashlib

import model_seal
from cast import ALICE, obj
from constants import K
from model_cbor import enc, walk
from model_station import Json


def family(entry: Json) -> Json:
    """Seals an array of `zeros` zeros into the template, signs it, and opens it again."""
    template, _ = walk(bytes.fromhex(entry["hex"]))
    fields, _ = walk(template["tbs"])
    key_id = fields.pop("sealed")["key_id"]
    fields["payload"] = enc([0] * entry["zeros"])
    period_key, entropy = bytes.fromhex(entry["period_key"]), bytes.fromhex(entry["entropy"])
    tbs = enc(model_seal.seal_body(fields, period_key, key_id, entropy))
    signed = enc(obj(ALICE, tbs, K.publication_label))
    opened = model_seal.family({**entry, "kind": "event", "hex": signed.hex()})
    return {
        "publication_hash": hashlib.new(K.publication_hash, tbs).hexdigest(),
        "payload_bytes": len(opened["payload"]) // 2,
    }
