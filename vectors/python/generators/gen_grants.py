"""grants.json: WIRE.md section 13.3."""

from cast import ALICE, BOB, NOW, OTHER, REALM, STATION, Who, obj
from constants import K
from family import Family
from gen_batches import flip
from gen_layout import broken_maps, broken_objects, encode
from model_cbor import enc
from model_station import Json
from model_wire import key_id

ROOT, LIFE = STATION, 30 * 86_400_000
FIELDS: Json = {
    "alg": K.alg,
    "can": "subscribe",
    "with": "r/acme/shop",
    "depth": 0,
    "realm": REALM,
    "audience": ALICE.id,
    "expires_at": NOW + LIFE,
    "not_before": NOW,
}
GROUP_KEYS: Json = {"can": "group_keys", "with": "acme"}


def grant(change: Json, who: Who = ROOT) -> bytes:
    return bytes(enc(obj(who, encode(FIELDS | change), K.grant_label)))


def delegated(proof: Json, change: Json) -> bytes:
    """Returns a grant that Bob issues on the strength of one from the root."""
    return grant({"proof": grant({"audience": BOB.id, "depth": 1} | proof)} | change, BOB)


def given(data: bytes, now: int = NOW) -> Json:
    return {"hex": data.hex(), "now": now}


def family() -> Family:
    f = Family("grants", "WIRE.md section 13.3: grants and their chains.")
    f.accept("subscribe", given(grant({})), root=key_id(ROOT.key).hex(), delegators=[])
    f.accept("group_keys", given(grant(GROUP_KEYS)))
    f.accept("prefix_of_one_segment", given(grant({"with": "r"})))
    brief = grant({"expires_at": NOW + 1})
    f.accept("first_moment", given(brief, NOW - 300_000))
    f.accept("last_moment", given(brief))
    f.refuse("too_early", given(brief, NOW - 300_001), "not_yet_valid")
    f.refuse("too_late", given(brief, NOW + 1), "expired")
    for name, end in (("reversed", 0), ("empty", NOW), ("too_long", NOW + LIFE + 1)):
        f.refuse(f"window_{name}", given(grant({"expires_at": end})), "lifetime")
    layouts(f)
    chains(f)
    return f


def layouts(f: Family) -> None:
    for name, tbs in broken_maps(FIELDS):
        f.refuse(name, given(enc(obj(ROOT, tbs, K.grant_label))), "malformed")
    for name, data, reason in broken_objects(ROOT, encode(FIELDS), K.grant_label):
        # A signature of the wrong length counts as an invalid signature here.
        wrong_length = name in ("batch_signed", "short_signature")
        f.refuse(name, given(data), "signature_invalid" if wrong_length else reason)
    f.refuse("another_alg", given(grant({"alg": "Ed448"})), "signature_invalid")
    malformed: dict[str, Json] = {
        "unknown_capability": {"can": "publish"},
        "depth_3": {"depth": 3},
        "depth_256": {"depth": 256},
        "short_audience": {"audience": bytes(31)},
        "org_of_two_segments": {"can": "group_keys", "with": "a/b"},
        "prefix_with_a_wildcard": {"with": "r/acme/**"},
        "prefix_with_a_trailing_slash": {"with": "r/acme/"},
        "proof_empty": {"proof": b""},
    }
    for name, change in malformed.items():
        f.refuse(name, given(grant(change)), "malformed")
    # No valid chain reaches the size limit. The limit shows in which check fails first.
    overhead = len(grant({"proof": bytes(1000)})) - 1000
    for size, reason in ((4096, "expired"), (4097, "malformed")):
        padded = grant({"proof": bytes(size - overhead)})
        f.refuse(f"expired_with_{size}_bytes", given(padded, NOW + LIFE), reason)


def chains(f: Family) -> None:
    root = key_id(ROOT.key).hex()
    f.accept("chain_of_2", given(delegated({}, {})), root=root, delegators=[BOB.id.hex()])
    f.accept("chain_narrows", given(delegated({"with": "r/acme"}, {})))
    f.accept("chain_for_group_keys", given(delegated(GROUP_KEYS, GROUP_KEYS)))
    middle = delegated({"depth": 2}, {"depth": 1, "audience": OTHER.id})
    third = grant({"proof": middle}, OTHER)
    f.accept("chain_of_3", given(third), root=root, delegators=[OTHER.id.hex(), BOB.id.hex()])
    broken = {
        "of_4": grant({"proof": third}, ALICE),
        "with_a_stolen_proof": delegated({"audience": OTHER.id}, {}),
        "without_depth": delegated({"depth": 0}, {}),
        "keeps_its_depth": delegated({}, {"depth": 1}),
        "changes_realm": delegated({"realm": bytes(32)}, {}),
        "changes_capability": delegated(GROUP_KEYS, {"with": "acme/acme"}),
        "changes_org": delegated(GROUP_KEYS, GROUP_KEYS | {"with": "acme2"}),
        "widens": delegated({}, {"with": "r/acme"}),
        "extends_a_segment": delegated({}, {"with": "r/acme/shops"}),
    }
    for name, data in broken.items():
        f.refuse(f"chain_{name}", given(data), "broken_chain")
    f.refuse("proof_expired", given(delegated({"expires_at": NOW + 1}, {}), NOW + 1), "expired")
    f.refuse("proof_early", given(delegated({"not_before": NOW + 300_001}, {})), "not_yet_valid")
    f.refuse("proof_too_long", given(delegated({"not_before": NOW - 1}, {})), "lifetime")
    f.refuse("proof_forged", given(grant({"proof": flip(middle, -2)}, OTHER)), "signature_invalid")
