"""records.json: WIRE.md section 12."""

from cast import ALICE, BOB, NOW, OTHER, REALM, STATION, Who, obj
from constants import K
from family import Family
from gen_batches import flip
from gen_layout import broken_maps, broken_objects, encode
from model_cbor import enc
from model_records import family as judge
from model_station import Json
from model_wire import key_id

REALM_KEY, ORG_KEY = STATION, OTHER
MINUTE, DAY = 60_000, 86_400_000
# Each type's signer and longest life.
TYPES = {
    "member": (REALM_KEY, 30 * DAY),
    "directory": (REALM_KEY, 360 * MINUTE),
    "delegation": (ORG_KEY, 30 * MINUTE),
    "advertisement": (ALICE, 5 * MINUTE),
}


def fields_of(kind: str) -> Json:
    fields = {"alg": K.alg, "type": kind, "realm": REALM, "version": 7, "issued_at": NOW}
    fields["expires_at"] = NOW + TYPES[kind][1]
    if kind == "member":
        return fields | {"node": ALICE.id}
    fields["org"] = "acme"
    if kind == "directory":
        return fields | {"org_key": key_id(ORG_KEY.key)}
    if kind == "delegation":
        return fields | {"node": ALICE.id, "role": "distributor"}
    return fields | {"directory": record("directory"), "delegation": record("delegation")}


def signed(who: Who, tbs: bytes) -> bytes:
    return bytes(enc(obj(who, tbs, K.record_label)))


def record(kind: str, who: Who | None = None, /, **change: object) -> bytes:
    return signed(who or TYPES[kind][0], encode(fields_of(kind) | change))


def tombstone(kind: str, **change: object) -> bytes:
    absent = dict.fromkeys(("role", "org_key", "directory", "delegation", "expires_at"))
    return record(kind, **(absent | {"type": "tombstone", "withdraws": kind} | change))


def given(data: bytes, now: int = NOW) -> Json:
    return {"kind": "verify", "hex": data.hex(), "now": now}


def family() -> Family:
    f = Family("records", "WIRE.md section 12: verifying records, their keys and precedence.")
    for kind, (_, life) in TYPES.items():
        f.accept(kind, given(record(kind)), type=kind)
        too_long = record(kind, expires_at=NOW + life + 1)
        f.refuse(f"{kind}_too_long", given(too_long), "window_too_long")
    for kind in ("member", "directory", "delegation"):
        key = judge(given(record(kind)))["storage_key"]
        inputs = given(tombstone(kind))
        f.accept(f"{kind}_tombstone", inputs, storage_key=key, expires_at=NOW + 31 * DAY)
    f.accept("delegation_to_a_publisher", given(record("delegation", role="publisher")))
    f.accept("member_by_another_signer", given(record("member", BOB)))
    f.accept("org_of_255_bytes", given(record("directory", org="o" * 255)))
    for version in (0, 2**53 - 1):
        f.accept(f"version_{version}", given(record("member", version=version)))
    for part in (layouts, times, advertisements, precedence):
        part(f)
    return f


def layouts(f: Family) -> None:
    for name, tbs in broken_maps(fields_of("delegation")):
        f.refuse(f"delegation_{name}", given(signed(ORG_KEY, tbs)), "malformed")
    for name, data, reason in broken_objects(BOB, encode(fields_of("member")), K.record_label):
        f.refuse(name, given(data), reason)
    malformed = {
        "another_alg": record("member", alg="Ed448"),
        "unknown_type": record("member", type="guest"),
        "unknown_role": record("delegation", role="owner"),
        "short_node": record("member", node=bytes(31)),
        "long_realm": record("member", realm=bytes(33)),
        "org_empty": record("directory", org=""),
        "org_of_two_segments": record("directory", org="a/b"),
        "org_with_a_wildcard": record("directory", org="*"),
        "org_of_256_bytes": record("directory", org="é" * 128),
        "member_with_org": record("member", org="acme"),
        "member_with_role": record("member", role="publisher"),
        "member_with_withdraws": record("member", withdraws="member"),
        "member_with_directory": record("member", directory=b""),
        "directory_with_node": record("directory", node=ALICE.id),
        "directory_without_org_key": record("directory", org_key=None),
        "advertisement_without_delegation": record("advertisement", delegation=None),
        "advertisement_tombstone": tombstone("advertisement"),
        "tombstone_of_a_tombstone": tombstone("member", withdraws="tombstone"),
        "tombstone_without_withdraws": tombstone("member", withdraws=None),
        "tombstone_without_node": tombstone("delegation", node=None),
        "tombstone_with_role": tombstone("delegation", role="publisher"),
        "tombstone_with_expires_at": tombstone("member", expires_at=NOW + 31 * DAY),
        "zeros_4096": bytes(4096),
    }
    for name, data in malformed.items():
        f.refuse(name, given(data), "malformed")
    f.refuse("zeros_4097", given(bytes(4097)), "too_large")


def times(f: Family) -> None:
    brief = record("member", expires_at=NOW + 1)
    f.accept("first_moment", given(brief, NOW - 5 * MINUTE))
    f.accept("last_moment", given(brief))
    f.refuse("too_early", given(brief, NOW - 5 * MINUTE - 1), "not_yet_valid")
    f.refuse("too_late", given(brief, NOW + 1), "expired")
    f.refuse("tombstone_too_late", given(tombstone("member"), NOW + 31 * DAY), "expired")
    f.refuse("window_empty", given(record("member", expires_at=NOW)), "window_reversed")
    f.refuse("window_reversed", given(record("member", expires_at=0)), "window_reversed")


def advertisements(f: Family) -> None:
    untrusted = {
        "by_another_node": record("advertisement", BOB),
        "of_a_publisher": record(
            "advertisement", delegation=record("delegation", role="publisher")
        ),
        "delegated_by_another_key": record("advertisement", delegation=record("delegation", BOB)),
        "nested": record("advertisement", directory=record("advertisement")),
    }
    end = NOW + 5 * MINUTE
    for kind in ("directory", "delegation"):
        ending = record("advertisement", **{kind: record(kind, expires_at=end)})
        f.accept(f"advertisement_ends_with_its_{kind}", given(ending))
        carried = {
            "ends_earlier": record(kind, expires_at=end - 1),
            "too_long": record(kind, expires_at=NOW + DAY),
            "of_another_org": record(kind, org="other"),
            "of_another_realm": record(kind, realm=bytes(32)),
            "withdrawn": tombstone(kind),
            "forged": flip(record(kind), -2),
            "empty": b"",
        }
        for name, inner in carried.items():
            untrusted[f"{kind}_{name}"] = record("advertisement", **{kind: inner})
    for name, data in untrusted.items():
        f.refuse(f"advertisement_{name}", given(data), "untrusted_signer")
    both = record("advertisement", directory=b"", expires_at=end + 1)
    f.refuse("window_before_chain", given(both), "window_too_long")


def precedence(f: Family) -> None:
    def compare(name: str, first: bytes, second: bytes, supersedes: bool) -> None:
        inputs = {"kind": "precedence", "hex": first.hex(), "other": second.hex()}
        f.accept(f"precedence_{name}", inputs, supersedes=supersedes)

    member, renewed = record("member"), record("member", issued_at=NOW + 1)
    winners_and_losers = {
        "version_over_time": (record("member", version=8), renewed),
        "version_over_tombstone": (record("member", version=8), tombstone("member")),
        "tombstone_over_renewal": (tombstone("member"), renewed),
        "time_over_bytes": (
            record("delegation", issued_at=NOW + 1, role="publisher"),
            record("delegation"),
        ),
        "bytes": (member, record("member", expires_at=NOW + 1)),
    }
    for name, (winner, loser) in winners_and_losers.items():
        compare(name, winner, loser, True)
        compare(f"{name}_reversed", loser, winner, False)
    compare("copy", member, member, False)
