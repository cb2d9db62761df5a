"""Adds the entries for presence (WIRE.md section 19) and for names (12.3) to three families."""

from collections.abc import Callable

import gen_passes
import gen_permissions
from cast import ALICE, BOB, REALM, frame
from family import Family
from gen_passes import MEMBERS, inviter, signed
from gen_permissions import TO_ALICE, TO_BOB, Cases, lines, publish, rule, subscribe
from gen_records import record, tombstone
from gen_terms import term
from model_cbor import enc
from model_station import Json
from model_wire import key_id
from script import body

PRESENCE = 65536
ACTIVITY = 524288
REFUSED_TOPICS = 1048576
BITS = gen_passes.BITS | PRESENCE
ASK = body("find_presence", id=1, realm=REALM, cursor=b"")


def row(state: int = 1, age: int = 60_000, name: bytes = b"pump") -> bytes:
    return bytes(ALICE.id) + bytes([state]) + age.to_bytes(8) + bytes([len(name)]) + name


def activity(
    published: int = 1, silence: int = 5000, offset: int = 0, age: int = 0, reason: bytes = b""
) -> bytes:
    fields = bytes([published]) + silence.to_bytes(8) + offset.to_bytes(8, signed=True)
    return fields + age.to_bytes(8) + bytes([len(reason)]) + reason


PAGE: Json = {"id": 5, "more": 0, "rows": row(), "reset": 1, "cursor": b"opaque"}


def pages(f: Family, given: Callable[[bytes], Json]) -> None:
    def page(**change: object) -> Json:
        return given(enc(frame("presence", **(PAGE | change))))

    f.accept("find_presence_from_the_start", given(bytes.fromhex(ASK)), known=True)
    f.accept("presence_continued", page(reset=0, more=1, cursor=bytes(32)), known=True)
    for flag in ("more", "reset"):
        f.refuse(f"presence_{flag}_2", page(**{flag: 2}), "bad_field")
    for name, rows in {
        "no_row": b"",
        "every_state": b"".join(row(state) for state in range(7)),
        "no_name": row(name=b""),
        "the_longest_name": row(name="é".encode() * 64),
        "the_greatest_age": row(age=2**53 - 1),
    }.items():
        f.accept(f"presence_with_{name}", page(rows=rows), known=True)
    for name, rows in {
        "an_unknown_state": row(7),
        "an_age_of_2_53": row(age=2**53),
        "a_name_of_129_bytes": row(name=b"a" * 129),
        "a_control_in_a_name": row(name=b"a\x1b"),
        "markup_in_a_name": row(name=b"a<b>"),
        "a_mark_of_direction_in_a_name": row(name="a\u202e".encode()),
        "a_name_that_is_no_utf_8": row(name=b"a\xff"),
        "a_wrong_second_row": row() + row(7),
    }.items():
        f.refuse(f"presence_with_{name}", page(rows=rows), "bad_field")


def activities(f: Family, given: Callable[[bytes], Json]) -> None:
    def page(rows: bytes) -> Json:
        return given(enc(frame("presence", **(PAGE | {"rows": rows}))))

    for name, rows in {
        "in_every_state": b"".join(row(state) + activity() for state in range(129, 135)),
        "between_plain_rows": row(0) + row(129, name=b"") + activity() + row(),
        "without_a_fact": row(130) + activity(published=0),
        "with_a_clock_behind": row(129) + activity(offset=-600_000),
        "with_a_refusal": row(129) + activity(age=3000, reason=b"not_permitted"),
        "with_an_unknown_reason": row(129) + activity(reason=b"of_a_later_version"),
        "with_the_greatest_numbers": row(129) + activity(1, 2**53 - 1, 2**63 - 1, 2**53 - 1, b"a"),
    }.items():
        f.accept(f"activity_{name}", page(rows), known=True)
    for name, rows in {
        "of_a_former_member": row(128) + activity(),
        "in_an_unknown_state": row(135) + activity(),
        "that_is_missing": row(129),
        "that_is_cut_short": row(129) + activity(reason=b"expired")[:-1],
        "after_a_plain_state": row(1) + activity(),
        "with_published_2": row(129) + activity(published=2),
        "with_a_silence_of_2_53": row(129) + activity(silence=2**53),
        "with_a_refusal_age_of_2_53": row(129) + activity(age=2**53, reason=b"expired"),
        "with_a_control_in_a_reason": row(129) + activity(reason=b"a\x1b"),
    }.items():
        f.refuse(f"activity_{name}", page(rows), "bad_field")


def refused_topics(f: Family, given: Callable[[bytes], Json]) -> None:
    def page(topic: bytes, published: int = 129, cut: int = 0, more: bytes = b"") -> Json:
        rows = row(129) + activity(published, reason=b"not_permitted") + bytes([len(topic)]) + topic
        rows = rows[: len(rows) - cut] + more
        return given(enc(frame("presence", **(PAGE | {"rows": rows}))))

    for name, case in {
        "before_another_row": page(b"demo/a", more=row()),
        "without_a_fact": page(b"demo/a", published=128),
        "with_a_control": page(b"demo/\x1b"),
        "of_128_bytes": page("é".encode() * 64),
    }.items():
        f.accept(f"refused_topic_{name}", case, known=True)
    for name, case in {
        "of_129_bytes": page(b"a" * 129),
        "that_is_no_utf_8": page(b"demo/\xff"),
        "that_is_cut_short": page(b"demo/a", cut=1),
        "that_is_missing": page(b"", cut=1),
        "that_is_not_announced": page(b"demo/a", published=1),
        "with_published_130": page(b"demo/a", published=130),
    }.items():
        f.refuse(f"refused_topic_{name}", case, "bad_field")


def permissions() -> Family:
    f = gen_permissions.family()
    owners(Cases(f))
    watchers(Cases(f))
    return f


def owners(cases: Cases) -> None:
    rules = lines(rule("may_publish", "own", "a/*/*"), rule("may_subscribe", "own", "a/*/*"))
    named, namesake = term(name="pump"), term(name="pump", node=BOB.id)
    alice = [record("member"), named]
    bob, former_bob = record("member", node=BOB.id), tombstone("member", node=BOB.id)
    for name, is_allowed, topic, records in (
        ("name", True, "a/pump/x", alice),
        ("with_another_name", False, "a/valve/x", alice),
        ("with_another_case", False, "a/Pump/x", alice),
        ("name_at_the_second_wildcard", False, "a/x/pump", alice),
        ("name_outside_the_filter", False, "b/pump/x", alice),
        ("without_a_term", False, "a/pump/x", [record("member")]),
        ("term_of_another_key", False, "a/pump/x", [record("member"), term([], BOB, name="pump")]),
        ("after_a_revocation", False, "a/pump/x", [tombstone("member"), named]),
        ("name_that_is_shared", False, "a/pump/x", [*alice, bob, namesake]),
        ("name_of_a_former_member", True, "a/pump/x", [*alice, former_bob, namesake]),
    ):
        refusal = None if is_allowed else "not_permitted"
        for verb, ask in (("publish", publish), ("subscribe", subscribe)):
            cases.add(f"{verb}_own_{name}", refusal, ask(topic), rules, *records, capabilities=BITS)
    rules_by_name = [rule(it, "name:pump", "a/*") for it in ("may_publish", "may_subscribe")]
    for name, is_allowed, topic, records in (
        ("of_the_member", True, "a/x", alice),
        ("outside_the_filter", False, "b/x", alice),
        ("of_another_member", False, "a/x", [record("member"), term(name="valve"), bob, namesake]),
        ("in_another_case", False, "a/x", [record("member"), term(name="Pump")]),
        ("without_a_term", False, "a/x", [record("member")]),
        ("from_another_key", False, "a/x", [record("member"), term([], BOB, name="pump")]),
        ("after_a_revocation", False, "a/x", [tombstone("member"), named]),
        ("that_is_shared", False, "a/x", [*alice, bob, namesake]),
        ("of_a_former_member", True, "a/x", [*alice, former_bob, namesake]),
    ):
        refusal = None if is_allowed else "not_permitted"
        for verb, ask in (("publish", publish), ("subscribe", subscribe)):
            entry, by_name = f"{verb}_by_name_{name}", lines(*rules_by_name)
            cases.add(entry, refusal, ask(topic), by_name, *records, capabilities=BITS)
    for name, refusal, asked in (
        ("below_the_name", None, subscribe("a/pump/*")),
        ("for_the_name", "not_permitted", subscribe("a/*/x")),
    ):
        entry = f"subscribe_own_wildcard_{name}"
        cases.add(entry, refusal, asked, rules, *alice, capabilities=BITS)


def watchers(cases: Cases) -> None:
    member, for_members = [record("member")], rule("presence", "members")
    for_pump = rule("presence", "name:pump")
    as_operator = ["admit//none/", rule("trust", key_id(ALICE.key).hex())]
    for name, refusal, rules, records in (
        ("for_members", None, lines(MEMBERS, for_members), member),
        ("for_this_member", None, lines(MEMBERS, rule("presence", TO_ALICE)), member),
        ("for_another_member", "not_permitted", lines(MEMBERS, rule("presence", TO_BOB)), member),
        ("for_this_name", None, lines(MEMBERS, for_pump), [*member, term(name="pump")]),
        ("for_another_name", "not_permitted", lines(MEMBERS, for_pump), [*member, term(name="x")]),
        ("without_a_rule", "not_permitted", lines(MEMBERS), member),
        ("for_the_realm_key", None, as_operator, []),
        ("for_a_stranger", "not_allowed", lines(rule("presence", "open")), []),
        ("after_a_revocation", "not_allowed", lines(MEMBERS, for_members), [tombstone("member")]),
        ("without_admission", "not_allowed", lines(rule("admit", "none"), for_members), member),
    ):
        cases.add(f"presence_{name}", refusal, ASK, rules, *records, capabilities=BITS)
    bob = [record("member", ALICE, node=BOB.id)]
    for name, rules, records, bits in (
        ("for_the_realm_key", as_operator, bob, BITS | ACTIVITY),
        ("without_its_bit", as_operator, bob, BITS | 1),
        ("for_a_member", lines(MEMBERS, for_members), member, BITS | ACTIVITY),
    ):
        cases.add(f"activity_{name}", None, ASK, rules, *records, capabilities=bits)


def passes() -> Family:
    f = gen_passes.family()
    for_bob, named = rule("presence", TO_BOB), "io.example/_presence"
    own = rule("may_subscribe", "own", "a/*")
    for_site, for_desk = (rule("may_subscribe", f"name:{it}", "a/*") for it in ("site", "desk"))
    for name, refusal, asked, allowing, read in (
        ("presence_named", None, ASK, for_bob, named),
        ("presence_under_a_wildcard", "not_permitted", ASK, for_bob, "io.example/**"),
        ("presence_of_another_realm", "not_permitted", ASK, for_bob, "other/_presence"),
        ("presence_beyond_the_inviter", "not_permitted", ASK, rule("presence", TO_ALICE), named),
        ("own_topic_of_the_inviter", "not_permitted", subscribe("a/site"), own, "a/site"),
        ("name_of_the_inviter", None, subscribe("a/b"), for_site, "a/b"),
        ("name_of_another_member", "not_permitted", subscribe("a/b"), for_desk, "a/b"),
    ):
        more = {"kind": "request", "capabilities": BITS, "pass": signed(read=[read]).hex()}
        records = gen_passes.MEMBER, inviter(name="site")
        Cases(f).add(name, refusal, asked, lines(MEMBERS, allowing), *records, **more)
    return f
