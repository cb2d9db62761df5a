"""The key periods that a distributor derives from a secret: WIRE.md section 13.5."""

import aead
from constants import K
from model_cbor import enc
from model_layout import require
from model_station import Json


def family(entry: Json) -> Json:
    rotation, prefix = entry["rotation"], entry["prefix"].encode()
    require(K.keys_rotation_low <= rotation <= K.keys_rotation_high, "rotation")
    number = entry["now"] // rotation
    label = K.derived_keys_restricted_label if entry["restricted"] else K.derived_keys_label
    info = bytes.fromhex(entry["realm"]) + len(prefix).to_bytes(8) + prefix
    info += rotation.to_bytes(8) + number.to_bytes(8)
    prk = aead.hkdf_extract(K.derived_keys_hash, label.encode(), bytes.fromhex(entry["secret"]))
    okm = aead.hkdf_expand(K.derived_keys_hash, prk, info, 40)
    period = {
        "id": number.to_bytes(4) + okm[:4],
        "key": okm[8:],
        "issued_at": number * rotation,
        "publish_until": (number + 1) * rotation,
        "accept_until": (number + 1) * rotation + K.keys_accept_ms,
    }
    answer = enc({"epochs": [period], "policy": "required", "prefix": entry["prefix"]})
    return {"id": period["id"].hex(), "issued_at": period["issued_at"], "answer": answer.hex()}
