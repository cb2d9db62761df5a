"""Reads an invitation: WIRE.md section 17."""

import json
import re
from collections.abc import Callable
from typing import Any

import ed25519
import model_passes
from model_cbor import Refused
from model_layout import read_map, require
from model_station import Json
from model_wire import id_from_text, node_id, read_tbs, realm_id


def text(value: object) -> str:
    require(isinstance(value, str), "invalid")
    return str(value)


def texts(value: Any) -> list[str]:
    require(isinstance(value, list) and len(value) > 0, "invalid")
    return [text(one) for one in value]


def tagged(tag: str, line: str) -> bytes:
    require(re.fullmatch(f"{tag} ([0-9a-fA-F]{{2}})*", line) is not None, "invalid")
    return bytes.fromhex(line.removeprefix(tag))


def trust(line: str) -> list[str]:
    realm, _, key = line.rpartition("=")
    return [realm_id(realm.encode()).hex(), id_from_text(key).hex()]


def node(value: object) -> str:
    seed = tagged("tidings-key-v1 ed25519", text(value).strip())
    require(len(seed) == 32, "invalid")
    return str(node_id(ed25519.public_key(seed)).hex())


def held_pass(value: object) -> str:
    data = tagged("tidings-pass-v1", text(value).strip())
    # Its dates are judged when it is used.
    model_passes.read(data, read_tbs(read_map(data)["tbs"], "never")["issued_at"])
    return data.hex()


def read(fields: Json) -> Json:
    def optional(key: str, parse: Callable[[Any], object], absent: object) -> object:
        return absent if fields.get(key) is None else parse(fields[key])

    version = fields.get("tidings_invitation")
    require(type(version) is int and version == 1, "invalid")
    grants = texts(text(fields.get("grant")).strip().splitlines())
    return {
        "stations": texts(fields.get("stations")),
        "websocket": optional("websocket", texts, []),
        "trust": [trust(line) for line in texts(fields.get("trust"))],
        "group": text(fields.get("group")),
        "grants": [tagged("tidings-grant-v1", line).hex() for line in grants],
        "node": optional("key", node, None),
        "inviter": optional("inviter", texts, []),
        "pass": optional("pass", held_pass, None),
    }


def family(entry: Json) -> Json:
    try:
        fields = json.loads(entry["text"].removeprefix("\ufeff"))
        require(isinstance(fields, dict), "invalid")
        return read(fields)
    except (Refused, json.JSONDecodeError):
        raise Refused("invalid") from None
