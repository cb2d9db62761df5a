"""passes.json: WIRE.md section 16."""

from cast import ALICE, BOB, NOW, OTHER, REALM, Who, obj
from constants import K
from family import Family
from gen_layout import encode
from gen_permissions import ELSEWHERE, TO_ALICE, TO_BOB, lines, publish, request, rule, subscribe
from gen_records import DAY, MINUTE, given, record, tombstone
from gen_terms import term
from model_cbor import enc
from model_station import Json
from script import body

# `records`, `calls`, `credit`, `rules`, `terms`, `tallies` and `passes`.
BITS = 8 | 16 | 128 | 512 | 4096 | 8192 | 16384
GROUP = "io.example/acme"
MEMBERS = rule("admit", "members")
MEMBER = record("member", node=BOB.id)


def signed(who: Who = BOB, label: bytes = K.pass_label, /, **change: object) -> bytes:
    """Bob's pass for Alice. None takes a key away."""
    fields = {"alg": K.alg, "node": ALICE.id, "read": ["a/b/**", "c/*"], "realm": REALM}
    fields |= {"issued_at": NOW, "expires_at": NOW + 15 * MINUTE}
    return bytes(enc(obj(who, encode(fields | change), label)))


def inviter(**change: object) -> bytes:
    return term([], **({"node": BOB.id, "group": GROUP, "filters": ["a/**"]} | change))


def family() -> Family:
    f = Family("passes", "WIRE.md section 16: inviters, passes, and what their holders may do.")
    for part in (inviters, layouts, segments, requests):
        part(f)
    return f


def inviters(f: Family) -> None:
    long = ["a" * 512, "b" * (512 - len(GROUP))]
    for name, filters in {"one": ["**"], "16": ["a"] * 16, "of_1024_bytes": long}.items():
        f.accept(f"inviter_{name}", given(inviter(filters=filters)), group=GROUP, filters=filters)
    for name, data in {
        "without_a_group": inviter(group=None),
        "without_filters": inviter(filters=None),
        "with_no_filter": inviter(filters=[]),
        "with_17_filters": inviter(filters=["a"] * 17),
        "of_1025_bytes": inviter(filters=[*long, "c"]),
        "with_an_invalid_filter": inviter(filters=["a*"]),
        "with_a_system_filter": inviter(filters=["_call/**"]),
        "with_a_group_of_one_segment": inviter(group="a"),
        "with_a_wildcard_in_its_group": inviter(group="a/*"),
        "with_a_system_group": inviter(group="_a/b"),
        "in_a_member_record": record("member", group=GROUP, filters=["a"]),
    }.items():
        f.refuse(f"inviter_{name}", given(data), "malformed")
    plain, narrow = {"group": None, "filters": None}, ["a/b"]
    for name, other, filters in (
        ("with_a_plain_copy", inviter(**plain), ["a/**"]),
        ("with_an_older_one", inviter(version=6, filters=["**"]), ["a/**"]),
        ("with_a_newer_one", inviter(version=8, filters=narrow), narrow),
        ("with_a_rival", inviter(filters=narrow), ["a/**"]),
    ):
        inputs = {"kind": "merge", "hex": inviter().hex(), "other": other.hex()}
        f.accept(f"inviter_merged_{name}", inputs, filters=filters)
    newer = inviter(version=8, **plain).hex()
    f.accept("inviter_ends_with_a_newer_term", inputs | {"other": newer})
    for name, change in {
        "outlasts_a_renewal": MEMBER,
        "ends_with_an_admission": record("member", node=BOB.id, version=8),
        "ends_with_a_tombstone": tombstone("member", node=BOB.id),
    }.items():
        inputs = {"kind": "reflect", "hex": inviter().hex(), "record": change.hex()}
        f.accept(f"inviter_{name}", inputs | {"renews": True})


def layouts(f: Family) -> None:
    def shown(data: bytes, now: int = NOW) -> Json:
        return {"kind": "pass", "hex": data.hex(), "now": now}

    def of_length(length: int) -> Json:
        long = ["a" * 500] * 7
        rest = length - len(signed(read=[*long, "a" * 300])) + 300
        return shown(signed(read=[*long, "a" * rest]))

    for name, inputs in {
        "of_4096_bytes": of_length(4096),
        "plain": shown(signed()),
        "with_every_key": shown(signed(name="a/*", since=NOW)),
        "at_every_limit": shown(signed(name="n" * 256, read=["a"] * 16, expires_at=NOW + DAY)),
        "five_minutes_early": shown(signed(), NOW - 5 * MINUTE),
        "at_its_last_moment": shown(signed(), NOW + 15 * MINUTE - 1),
    }.items():
        f.accept(f"pass_{name}", inputs, inviter=BOB.id.hex(), node=ALICE.id.hex())
    for key in ("alg", "node", "read", "realm", "issued_at", "expires_at"):
        f.refuse(f"pass_without_{key}", shown(signed(**{key: None})), "malformed")
    for name, inputs, reason in (
        ("with_an_unknown_key", shown(signed(write=["a"])), "malformed"),
        ("with_a_number_as_filter", shown(signed(read=[1])), "malformed"),
        ("with_a_short_node", shown(signed(node=bytes(31))), "malformed"),
        ("with_a_byte_after_it", shown(signed() + b"\x00"), "malformed"),
        ("of_4097_bytes", of_length(4097), "too_large"),
        ("with_a_long_name", shown(signed(name="n" * 257)), "too_large"),
        ("with_no_filter", shown(signed(read=[])), "filters"),
        ("with_17_filters", shown(signed(read=["a"] * 17)), "filters"),
        ("with_an_invalid_filter", shown(signed(read=["a", "**/a"])), "filters"),
        ("with_a_system_filter", shown(signed(read=["_tally/*"])), "filters"),
        ("without_a_life", shown(signed(expires_at=NOW)), "lifetime"),
        ("of_more_than_a_day", shown(signed(expires_at=NOW + DAY + 1)), "lifetime"),
        ("with_since_after_its_date", shown(signed(since=NOW + 1)), "since"),
        ("under_another_label", shown(signed(BOB, K.grant_label)), "signature_invalid"),
        ("with_another_alg", shown(signed(alg="Ed448")), "signature_invalid"),
        ("too_early", shown(signed(), NOW - 5 * MINUTE - 1), "not_yet_valid"),
        ("at_its_end", shown(signed(), NOW + 15 * MINUTE), "expired"),
    ):
        f.refuse(f"pass_{name}", inputs, reason)


def segments(f: Family) -> None:
    for name, text, expected in (
        ("plain", "Ann_1-b.c@d", "Ann_1-b.c@d"),
        ("empty", "", "%"),
        ("wildcards", "a/**", "a%2F%2A%2A"),
        ("underscores", "__", "%5F_"),
        ("escapes", "%40", "%2540"),
        ("marks", "!'()~ \x00", "%21%27%28%29%7E%20%00"),
        ("beyond_ascii", "\u00e9\U0001f600", "%C3%A9%F0%9F%98%80"),
    ):
        f.accept(f"segment_{name}", {"kind": "segment", "text": text}, segment=expected)


def requests(f: Family) -> None:
    distributor = [record("directory"), record("delegation", node=OTHER.id)]
    usual = (MEMBER, inviter(), *distributor)

    def add(
        name: str,
        refusal: str | None,
        frame: str = subscribe("a/b/c"),
        *,
        shown: bytes = signed(),
        rules: tuple[str, ...] = (MEMBERS,),
        records: tuple[bytes, ...] = usual,
    ) -> None:
        more = {"kind": "request", "capabilities": BITS, "pass": shown.hex()}
        inputs = request(frame, lines(*rules), records, more)
        if refusal:
            f.refuse(f"holder_{name}", inputs, refusal)
        else:
            f.accept(f"holder_{name}", inputs)

    no, outside = "not_allowed", "not_permitted"
    add("within_its_pass", None)
    add("with_the_filter_of_its_pass", None, subscribe("a/b/**"))
    add("beyond_its_pass", outside, subscribe("a/*/c"))
    add("beyond_the_term", outside, subscribe("c/d"))
    add("in_its_inbox", None, subscribe(f"_call/{ALICE.id.hex()}/01"))
    add("serving", outside, subscribe(f"_call/{ALICE.id.hex()}"))
    paced = {"bytes": 9, "items": 9, "paced": "always", "since": 0}
    add("with_tallies", outside, body("subscribe_tallied", id=1, realm=REALM, filter="a/b/c", **paced))
    add("with_its_inviters_permission", None, rules=(MEMBERS, rule("may_subscribe", TO_BOB, "a/**")))
    add("with_its_own_permission", outside, rules=(MEMBERS, rule("may_subscribe", TO_ALICE, "**")))
    add("admitted_without_its_inviter", no, rules=(rule("admit", TO_ALICE),))
    add("with_an_invalid_pass_in_an_open_realm", no, shown=b"", rules=())
    add("with_the_pass_of_another", no, shown=signed(node=OTHER.id))
    add("with_a_pass_for_another_realm", no, shown=signed(realm=ELSEWHERE))
    add("with_an_ended_pass", no, shown=signed(issued_at=NOW - 1, expires_at=NOW))
    add("with_the_pass_of_a_stranger", no, shown=signed(OTHER))
    ended = {"issued_at": NOW - 1, "expires_at": NOW}
    for name, records in {
        "is_no_member": (inviter(),),
        "has_no_term": (MEMBER,),
        "is_a_plain_member": (MEMBER, inviter(group=None, filters=None)),
        "is_revoked": (*usual, tombstone("member", node=BOB.id)),
        "was_admitted_again": (*usual, record("member", node=BOB.id, version=8)),
        "is_stolen": (MEMBER, inviter(stolen_at=NOW)),
        "has_an_ended_term": (MEMBER, inviter(**ended)),
        "has_signed_its_own_term": (MEMBER, term([], BOB, node=BOB.id, group=GROUP, filters=["**"])),
    }.items():
        add(f"whose_inviter_{name}", no, records=records)

    ask = {"id": bytes(16), "kind": "key_request", "suite": 1}
    sealed = ask | {"kind": "request", "ct": b"", "enc": b"", "key_id": bytes(8)}

    def call(payload: object, topic: str = f"_call/{OTHER.id.hex()}") -> str:
        return publish(topic, one=1, payload=payload)

    add("asking_for_a_public_key", None, call(ask))
    add("pulling_keys", None, call(sealed | {"procedure": "acme/group_keys_v1"}))
    add("pulling_old_keys", None, call(sealed | {"procedure": "acme/group_key_history_v1"}))
    add("pulling_from_another_org", outside, call(sealed | {"procedure": "b/group_keys_v1"}))
    add("calling_a_service", outside, call(sealed | {"procedure": "acme/admin"}))
    add("answering", outside, call(ask | {"kind": "key", "key": b""}))
    add("calling_a_member", outside, call(ask, f"_call/{BOB.id.hex()}"))
    add("calling_an_inbox", outside, call(ask, f"_call/{OTHER.id.hex()}/01"))
    as_publisher = record("delegation", node=OTHER.id, role="publisher", version=8)
    add("calling_a_delegate", outside, call(ask), records=(*usual, as_publisher))
    add("publishing", outside, publish("a/b/c"))
    add("pulling_without_an_inviter", no, call(ask), records=tuple(distributor))
