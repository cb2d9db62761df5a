"""calls.json: WIRE.md sections 13.2 and 13.4."""

import aead
import hpke
from cast import ALICE, BOB, NOW, REALM
from family import Family
from gen_batches import flip
from gen_grants import grant
from gen_layout import broken_maps, encode
from model_calls import SUITES, shared_keys, single_keys
from model_layout import with_hex
from model_station import Json

ID, IKM, RANDOM, NONCE = bytes(range(16)), b"\x11" * 32, b"\x22" * 32, b"\x33" * 12
REQUEST_NONCE = b"\x55" * 12
PROCEDURE = "acme/price_v1"
# The kind of entry for each form of a request, and its part of the entry's name.
FORMS = {"exchange": "", "shared_exchange": "_shared"}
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
        f.accept(f"suite_{suite}_key", {"kind": "key", "suite": suite, "ikm": IKM.hex()})
        for kind in FORMS:
            exchanges(f, kind, suite)
    # A point of small order gives a shared secret that everybody knows.
    weak = hpke.X25519(IKM).combine(bytes(32), bytes(32)), bytes(32)
    for kind, form in FORMS.items():
        call = with_hex(exchange(kind, 1, weak))
        f.refuse(f"suite_1{form}_enc_of_small_order", call, "bad_request")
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


def exchange(
    kind: str,
    suite: int,
    encapsulated: tuple[bytes, bytes],
    body: bytes = b"kettle",
    call_id: bytes = ID,
) -> Json:
    secret, enc = encapsulated
    call: Json = {"kind": kind, "suite": suite, "ikm": IKM, "enc": enc, "realm": REALM}
    call |= {"procedure": PROCEDURE, "caller": ALICE.id, "target": BOB.id, "id": call_id}
    call |= {"deadline": NOW + 5000, "reply_nonce": NONCE}
    if kind == "shared_exchange":
        request_key, reply_key = shared_keys(with_hex(call), secret, SUITES[suite](IKM).public)
        call["ct"] = REQUEST_NONCE + aead.seal(request_key, REQUEST_NONCE, b"", body)
    else:
        request_key, nonce, reply_key = single_keys(with_hex(call), secret)
        call["ct"] = aead.seal(request_key, nonce, b"", body)
    call["reply_ct"] = aead.seal(reply_key, NONCE, b"", b"\x0012.5")
    return call


def exchanges(f: Family, kind: str, suite: int) -> None:
    name, pair = f"suite_{suite}{FORMS[kind]}", SUITES[suite](IKM)
    first, second = pair.encapsulate(RANDOM), pair.encapsulate(b"\x44" * 32)
    call, other = exchange(kind, suite, first), exchange(kind, suite, second, body=b"")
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
        "read_as_the_other_form": {"kind": next(form for form in FORMS if form != kind)},
    }
    if kind == "shared_exchange":
        later = exchange(kind, suite, first, body=b"pot", call_id=ID[::-1])
        f.accept(f"{name}_later_call", with_hex(later), request=b"pot".hex())
        changes |= {
            "ct_shorter_than_a_nonce": {"ct": bytes(11)},
            "ct_changed_at_its_end": {"ct": flip(call["ct"], -1)},
            "ct_of_a_later_call": {"ct": later["ct"]},
            "reply_to_a_later_call": {"reply_ct": later["reply_ct"]},
            "reply_that_reflects_the_request": {
                "reply_nonce": REQUEST_NONCE,
                "reply_ct": call["ct"][12:],
            },
        }
    for fault, change in changes.items():
        reason = "bad_reply" if fault.startswith("reply") else "bad_request"
        f.refuse(f"{name}_{fault}", with_hex(call | change), reason)
