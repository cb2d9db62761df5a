"""invitations.json: WIRE.md section 17."""

import json

import gen_passes
from cast import ALICE, BOB, NOW, REALM, STATION
from constants import K
from family import Family
from gen_grants import GROUP_KEYS, grant
from gen_records import REALM_KEY
from model_station import Json
from model_wire import key_id, realm_id

ADDRESS = f"tls://{STATION.id.hex()}@example.com:7400"
KEY, GRANT = key_id(REALM_KEY.key).hex(), grant(GROUP_KEYS).hex()
FIELDS: Json = {
    "tidings_invitation": 1,
    "stations": [ADDRESS],
    "trust": [f"io.example={KEY}"],
    "group": "io.example/acme",
    "grant": f"tidings-grant-v1 {GRANT}\n",
    "key": f"tidings-key-v1 ed25519 {ALICE.seed.hex()}\n",
}


def given(**change: object) -> Json:
    """None takes a field away."""
    fields = {key: value for key, value in (FIELDS | change).items() if value is not None}
    return {"text": json.dumps(fields)}


def holder(signed: bytes) -> Json:
    """Alice's invitation from Bob, who is an inviter."""
    bobs = grant(GROUP_KEYS | {"audience": BOB.id}).hex()
    fields = {"grant": f"tidings-grant-v1 {bobs}\n", "pass": f"tidings-pass-v1 {signed.hex()}"}
    return given(key=None, **fields)


def family() -> Family:
    f = Family("invitations", "WIRE.md section 17: what a node needs to join a private realm.")
    accepted(f)
    refused(f)
    return f


def accepted(f: Family) -> None:
    alice, websocket = ALICE.id.hex(), [f"wss://{STATION.id.hex()}@example.com/tidings"]
    f.accept("member", given(), node=alice, trust=[[REALM.hex(), KEY]], grants=[GRANT])
    f.accept("without_a_key", given(key=None), node=None)
    f.accept("null_is_absent", {"text": json.dumps(FIELDS | {"key": None})}, node=None)
    f.accept("unknown_field", given(later=[1]), stations=[ADDRESS])
    f.accept("websocket", given(websocket=websocket), websocket=websocket)
    f.accept("inviter", given(inviter=["io.example/acme/**"]), inviter=["io.example/acme/**"])
    second = grant({}).hex()
    both = f"tidings-grant-v1 {GRANT}\ntidings-grant-v1 {second.upper()}"
    f.accept("two_grants", given(grant=both), grants=[GRANT, second])
    trust = [[realm_id(b"a=b").hex(), KEY]]
    f.accept("realm_with_an_equals_sign", given(trust=[f"a=b={KEY}"]), trust=trust)
    saved = "\ufeff" + json.dumps(FIELDS, indent=2).replace("\n", "\r\n") + "\r\n"
    f.accept("saved_by_an_editor", {"text": saved}, node=alice)
    f.accept("holder", holder(gen_passes.signed()), node=None)
    f.accept("expired_pass", holder(gen_passes.signed(issued_at=NOW - 2, expires_at=NOW - 1)))


def refused(f: Family) -> None:
    for key in ("tidings_invitation", "stations", "trust", "group", "grant"):
        f.refuse(f"without_{key}", given(**{key: None}), "invalid")
    for key in ("stations", "trust", "websocket", "inviter"):
        f.refuse(f"empty_{key}", given(**{key: []}), "invalid")
    for name, inputs in {
        "version_2": given(tidings_invitation=2),
        "version_as_text": given(tidings_invitation="1"),
        "stations_as_text": given(stations=ADDRESS),
        "trust_without_a_realm": given(trust=[KEY]),
        "trust_with_a_short_key": given(trust=[f"io.example={KEY[2:]}"]),
        "empty_grant": given(grant="\n"),
        "grant_without_its_tag": given(grant=GRANT),
        "grant_with_half_a_byte": given(grant=f"tidings-grant-v1 {GRANT}0"),
        "short_key": given(key=FIELDS["key"][:-3]),
        "key_of_another_profile": given(key=FIELDS["key"].replace("ed25519", "ed448")),
        "forged_pass": holder(gen_passes.signed(BOB, K.grant_label)),
        "truncated": {"text": given()["text"][:-1]},
        "text_before_it": {"text": "warning\n" + given()["text"]},
    }.items():
        f.refuse(name, inputs, "invalid")
