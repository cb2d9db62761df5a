"""calls.json: WIRE.md sections 13.2 and 13.4."""

import aead
import hpke
from cast import ALICE, BOB, NOW, REALM
from constants import K
from family import Family
from gen_batches import flip
from gen_grants import grant
from gen_layout import broken_maps, encode
from model_calls import SUITES, context_of
from model_layout import with_hex
from model_station import Json

ID, IKM, RANDOM, NONCE = bytes(range(16)), b"\x11" * 32, b"\x22" * 32, b"\x33" * 12
PROCEDURE = "acme/price_v1"
MESSAGES: dict[str, Json] = {
    "key_request": {"suite": 2},
    "key": {"suite": 1, "key": hpke.BASE_POINT},
    "request": {"suite": 1, "ct": ID, "enc": RANDOM, "key_id": ID[:8], "procedure": PROCEDURE},
    "reply": {"ct": bytes(17), "nonce": NONCE},
}


def family() -> Family:
    f = Family("calls", "WIRE.md sections 13.2 and 13.4: call messages, encryption and key pulls.")
    messages(f)
    pulls(f)
    for suite in SUITES:
        exchanges(f, suite)
    # A point of small order gives a shared secret that everybody knows.
    weak = exchange(1, hpke.X25519(IKM).combine(bytes(32), bytes(32)), bytes(32))
    f.refuse("suite_1_enc_of_small_order", with_hex(weak), "bad_request")
    return f


def layout(f: Family, kind: str, name: str, fields: Json, changes: dict[str, Json]) -> None:
    """Adds a valid map, and the invalid ones that result from any of `changes`."""
    f.accept(name, {"kind": kind, "hex": encode(fields).hex()})
    changed = {fault: encode(fields | change) for fault, change in changes.items()}
    for fault, data in (dict(broken_maps(fields)) | changed).items():
        f.refuse(f"{name}_{fault}", {"kind": kind, "hex": data.hex()}, "malformed")


def messages(f: Family) -> None:
    changes: dict[str, Json] = {
        "unknown_kind": {"kind": "cancel"},
        "suite_0": {"suite": 0},
        "suite_3": {"suite": 3},
        "short_id": {"id": ID[1:]},
        "long_nonce": {"nonce": bytes(13)},
        "long_key_id": {"key_id": bytes(9)},
        "procedure_with_a_wildcard": {"procedure": "acme/*"},
    }
    for kind, fields in MESSAGES.items():
        mixed = {f"with_the_keys_of_{other}": MESSAGES[other] for other in ("key", "reply")}
        mixed.pop(f"with_the_keys_of_{kind}", None)
        layout(f, "message", kind, fields | {"id": ID, "kind": kind}, changes | mixed)


def pulls(f: Family) -> None:
    question: Json = {"epoch": "current", "prefix": "r/acme/shop"}
    changes: dict[str, Json] = {
        "unknown_epoch": {"question": question | {"epoch": "next"}},
        "short_epoch": {"question": question | {"epoch": bytes(7)}},
        "without_prefix": {"question": {"epoch": "current"}},
        "question_with_another_key": {"question": question | {"zz": 0}},
    }
    layout(f, "pull", "pull", {"token": b"", "question": question}, changes)
    by_id = encode({"token": grant({}), "question": question | {"epoch": ID[:8]}})
    f.accept("pull_by_id", {"kind": "pull", "hex": by_id.hex()}, epoch=ID[:8].hex())


def exchange(suite: int, shared: bytes, enc: bytes, body: bytes = b"kettle") -> Json:
    call: Json = {"kind": "exchange", "suite": suite, "ikm": IKM, "enc": enc, "realm": REALM}
    call |= {"procedure": PROCEDURE, "caller": ALICE.id, "target": BOB.id, "id": ID}
    call |= {"deadline": NOW + 5000, "reply_nonce": NONCE}
    context = context_of(with_hex(call), shared)
    call["ct"] = aead.seal(context.key, context.nonce, b"", body)
    call["reply_ct"] = aead.seal(context.export(K.reply_label), NONCE, b"", b"\x0012.5")
    return call


def exchanges(f: Family, suite: int) -> None:
    name, pair = f"suite_{suite}", SUITES[suite](IKM)
    call = exchange(suite, *pair.encapsulate(RANDOM))
    other = exchange(suite, *pair.encapsulate(b"\x44" * 32), body=b"")
    f.accept(f"{name}_key", {"kind": "key", "suite": suite, "ikm": IKM.hex()})
    f.accept(name, with_hex(call), request=b"kettle".hex(), reply=b"\x0012.5".hex())
    f.accept(f"{name}_empty_body", with_hex(other), request="")
    flipped = ("ikm", "enc", "ct", "realm", "caller", "target", "id", "reply_nonce", "reply_ct")
    changes: dict[str, Json] = {f"{key}_changed": {key: flip(call[key], 1)} for key in flipped}
    changes |= {
        "enc_changed_at_its_end": {"enc": flip(call["enc"], -2)},
        "procedure_changed": {"procedure": "acme/price_v2"},
        "deadline_changed": {"deadline": NOW + 5001},
        "suite_changed": {"suite": 3 - suite},
        "parties_swapped": {"caller": BOB.id, "target": ALICE.id},
        "ct_shorter_than_a_tag": {"ct": bytes(15)},
        "reply_shorter_than_a_tag": {"reply_ct": bytes(15)},
        "reply_to_another_request": {"reply_ct": other["reply_ct"]},
    }
    for fault, change in changes.items():
        reason = "bad_reply" if fault.startswith("reply") else "bad_request"
        f.refuse(f"{name}_{fault}", with_hex(call | change), reason)
