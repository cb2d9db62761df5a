"""terms.json: WIRE.md section 12.4."""

from cast import ALICE, BOB, NOW, Who, publication
from family import Family
from gen_layout import broken_maps
from gen_permissions import ELSEWHERE, FLOW_CONTROL, RECORDS, TO_ALICE, lines, request, rule
from gen_records import DAY, MINUTE, REALM_KEY, fields_of, given, record, signed, tombstone
from model_cbor import enc
from model_records import family as verify
from model_station import Json
from model_wire import key_id
from script import body

TERMS = 4096
SKEW = 5 * MINUTE
OUTSIDE, STOLEN = "outside_term", "stolen"


def day(number: int) -> int:
    """Day 20 is the time of the vectors."""
    return NOW + (number - 20) * DAY


def days(*numbers: int) -> list[int]:
    return [day(number) for number in numbers]


def term(spans: object = None, who: Who = REALM_KEY, /, **change: object) -> bytes:
    fields = {"type": "term", "spans": [] if spans is None else spans}
    return record("member", who, **(fields | change))


def dated(at: int, life: int = 30) -> Json:
    return {"version": day(at), "issued_at": day(at), "expires_at": day(at + life)}


def issued(at: int, *ends: int, **change: object) -> bytes:
    """Alice's term, as it was signed for a change on the day `at`."""
    return term(days(*ends), **(dated(at) | {"name": "alice"} | change))


def admission(at: int, life: int = 30, **change: object) -> bytes:
    return record("member", **(dated(at, life) | change))


def renewal(admitted: int, at: int) -> bytes:
    return admission(at, version=day(admitted))


def revocation(at: int, **change: object) -> bytes:
    return tombstone("member", **({"version": day(at), "issued_at": day(at)} | change))


def visits(count: int) -> list[int]:
    """Spans of 10 ms. The pauses take 10 ms too, except for the third and the sixth."""
    starts = [day(1) + 20 * number - 5 * (number > 2) - 5 * (number > 5) for number in range(count)]
    return [time for start in starts for time in (start, start + 10)]


MEMBER = issued(10, 10, 40, lasting=1)
GUEST = issued(10, 10, 12)
REVOKED = issued(15, 10, 15)
ROBBED = issued(15, 10, 12, stolen_at=day(12))


def family() -> Family:
    f = Family("terms", "WIRE.md section 12.4: terms, and how stations, readers and issuers act.")
    for part in (layouts, names, lookups, offline, online, reflections, thefts, merges):
        part(f)
    return f


def layouts(f: Family) -> None:
    accepted = {
        "with_no_span": term(),
        "of_a_member": MEMBER,
        "with_the_least_and_the_greatest_time": term([0, 2**53 - 1]),
        "with_spans_1_ms_apart": term([1, 2, 3, 4]),
        "at_its_largest": term(visits(128), name="n" * 128, stolen_at=2**53 - 1),
        "stolen_at_its_last_end": term([1, 2], stolen_at=2),
        "stolen_from_the_start": term(stolen_at=0),
        "lasting_without_spans": term(lasting=1),
    }
    for name, data in accepted.items():
        f.accept(f"term_{name}", given(data), type="term")
    keys = {verify(given(data))["storage_key"] for data in (*accepted.values(), record("member"))}
    assert len(keys) == 2, "the terms of a node share one key, and its membership has another"
    f.refuse("term_too_long", given(term(expires_at=NOW + 30 * DAY + 1)), "window_too_long")
    f.refuse("term_too_late", given(term(), NOW + 30 * DAY), "expired")

    for name, tbs in broken_maps(fields_of("member") | {"type": "term", "spans": []}):
        if name != "spans_as_array":
            f.refuse(f"term_{name}", given(signed(REALM_KEY, tbs)), "malformed")
    malformed = {
        "spans_odd": term([1, 2, 3]),
        "spans_129": term(visits(129)),
        "spans_nested": term([[1, 2], [3, 4]]),
        "spans_as_bytes": term(b""),
        "span_empty": term([1, 1]),
        "span_reversed": term([2, 1]),
        "span_negative": term([-1, 2]),
        "span_2_53": term([1, 2**53]),
        "span_as_float": term([1, 2.0]),
        "spans_touching": term([1, 2, 2, 3]),
        "spans_overlapping": term([1, 3, 2, 4]),
        "spans_descending": term([3, 4, 1, 2]),
        "lasting_0": term(lasting=0),
        "lasting_2": term(lasting=2),
        "lasting_true": term(lasting=True),
        "stolen_at_2_53": term(stolen_at=2**53),
        "stolen_at_as_text": term(stolen_at="5"),
        "stolen_and_lasting": term(stolen_at=5, lasting=1),
        "stolen_before_the_last_end": term([1, 3], stolen_at=2),
        "term_with_org": term(org="acme"),
        "term_with_role": term(role="publisher"),
        "term_tombstone": tombstone("member", withdraws="term"),
    }
    for key, value in (("name", "alice"), ("spans", []), ("lasting", 1), ("stolen_at", 5)):
        malformed[f"member_with_{key}"] = record("member", None, **{key: value})
        malformed[f"tombstone_with_{key}"] = tombstone("member", **{key: value})
    for name, data in malformed.items():
        f.refuse(name, given(data), "malformed")


def names(f: Family) -> None:
    good = {"of_one_byte": "a", "of_128_bytes": "é" * 64, "with_marks": "0-_.@AZaz9"}
    bad: Json = {"empty": "", "of_129_bytes": "é" * 64 + "a", "as_bytes": b"alice"}
    # Both sides of each range's ends.
    for point in (0xAA, 0xAC, 0xAE, 0x61B, 0x61D, 0x1FFF, 0x2070, 0xFEFE, 0xFF00, 0x1F600):
        good[f"with_{point:04x}"] = chr(point)
    beyond_ascii = (0x80, 0xA9, 0xAD, 0x61C, 0x2000, 0x202E, 0x206F, 0xFEFF)
    for point in (*b"\x00\n\x1b ,/:<=[`{\x7f", *beyond_ascii):
        bad[f"with_{point:04x}"] = f"a{chr(point)}"
    for point in b"-_.@":
        bad[f"beginning_with_{point:04x}"] = f"{chr(point)}a"
    for case, name in good.items():
        f.accept(f"name_{case}", given(term(name=name)), name=name)
    for case, name in bad.items():
        f.refuse(f"name_{case}", given(term(name=name)), "malformed")


def lookups(f: Family) -> None:
    """Alice asks for a record about Bob."""
    wanted, endorsed = term(node=BOB.id), record("member", node=BOB.id)
    own = term([], ALICE, node=BOB.id)

    def ask(target: bytes, who: str, *others: bytes, bits: int = RECORDS | TERMS) -> Json:
        key = bytes.fromhex(verify(given(target))["storage_key"])
        rules = lines(rule("admit", who), rule("admit", "open", realm=ELSEWHERE))
        frame = body("find_records", id=1, key=key)
        return {"kind": "find"} | request(frame, rules, (target, *others), {"capabilities": bits})

    for name, inputs, found in (
        ("in_an_open_realm", ask(wanted, "open"), wanted),
        ("by_a_listed_node", ask(wanted, TO_ALICE), wanted),
        ("by_a_member", ask(wanted, "members", record("member")), wanted),
        ("by_its_signer", ask(own, "none"), own),
        ("a_membership_by_a_stranger", ask(endorsed, "none", wanted), endorsed),
        ("without_the_bit", ask(wanted, "open", bits=FLOW_CONTROL | RECORDS), b""),
        ("without_the_bit_by_a_stranger", ask(wanted, "none", bits=RECORDS), b""),
        ("that_does_not_exist", ask(wanted, "none") | {"records": []}, b""),
    ):
        f.accept(f"find_{name}", inputs, records=found.hex())
    for name, inputs in (
        ("by_a_stranger", ask(wanted, "members")),
        ("by_a_revoked_member", ask(wanted, "members", tombstone("member"))),
        ("by_a_former_guest", ask(wanted, "members", admission(10, 2), GUEST)),
        ("its_own_by_a_former_guest", ask(GUEST, "members", admission(10, 2))),
    ):
        f.refuse(f"find_{name}", inputs, "not_allowed")


def verdict(f: Family, case: str, inputs: Json, result: str | None) -> None:
    """`result` is a refusal, or the name of the admitted publisher."""
    if result in ("alice", None):
        f.accept(case, inputs, name=result)
    else:
        f.refuse(case, inputs, result)


def offline(f: Family) -> None:
    twice = issued(15, 5, 8, 10, 15)
    for case, data, date, result in (
        ("first_moment", twice, day(5) - SKEW, "alice"),
        ("too_early", twice, day(5) - SKEW - 1, OUTSIDE),
        ("in_a_pause", twice, day(9), OUTSIDE),
        ("last_moment", twice, day(15) + SKEW, "alice"),
        ("too_late", twice, day(15) + SKEW + 1, OUTSIDE),
        ("in_an_open_span", MEMBER, day(39), "alice"),
        ("after_an_open_span", MEMBER, day(41), OUTSIDE),
        ("from_time_0", term([0, 1]), 0, None),
        ("without_spans", term(), NOW, OUTSIDE),
        ("before_the_membership_of_a_stolen_key", ROBBED, day(9), OUTSIDE),
        ("before_a_theft", ROBBED, day(12) - 1, "alice"),
        ("at_a_theft", ROBBED, day(12), STOLEN),
        ("long_after_a_theft", ROBBED, day(19), STOLEN),
    ):
        verdict(f, f"offline_{case}", {"kind": "offline", "hex": data.hex(), "date": date}, result)


def online(f: Family) -> None:
    invited, ended = admission(10), admission(10, 2)
    lapsing = issued(1, 1, 5, lasting=1)
    returned = issued(15, 5, 8, 15, 45, lasting=1)
    expired = issued(10, 10, 15, expires_at=NOW)
    barely_open = issued(15, 10, 15, issued_at=day(15) - 1, expires_at=day(40))
    foreign = term(days(10, 15), BOB)
    for case, records, date, result in (
        ("member", [MEMBER, invited], NOW, "alice"),
        ("member_before_its_invitation", [MEMBER, invited], day(9), OUTSIDE),
        ("member_with_an_older_record", [MEMBER, admission(9)], NOW, "alice"),
        ("member_renewed_since", [lapsing, renewal(1, 4)], NOW, "alice"),
        ("member_lapsed_before", [lapsing, admission(1, 4)], day(3), "alice"),
        ("member_lapsed_after", [lapsing, admission(1, 4)], day(6), OUTSIDE),
        ("revoked_last_moment", [REVOKED, revocation(15)], day(15) + SKEW, "alice"),
        ("revoked_too_late", [REVOKED, revocation(15)], day(15) + SKEW + 1, OUTSIDE),
        ("revoked_without_a_record", [REVOKED], day(14), "alice"),
        ("revoked_with_a_stale_membership", [REVOKED, renewal(10, 19)], NOW, OUTSIDE),
        ("revoked_since_before", [MEMBER, revocation(15)], day(14), "alice"),
        ("revoked_since_after", [MEMBER, revocation(15)], day(16), OUTSIDE),
        ("guest_during", [GUEST, ended], day(11), "alice"),
        ("guest_after", [GUEST, ended], day(13), OUTSIDE),
        ("guest_with_a_renewed_record", [GUEST, renewal(10, 11)], day(13), OUTSIDE),
        ("guest_invited_since", [GUEST, admission(15, 2)], day(16), "alice"),
        ("guest_between_invitations", [GUEST, admission(15, 2)], day(14), OUTSIDE),
        ("open_span_without_a_record", [returned], day(16), OUTSIDE),
        ("open_span_with_an_older_tombstone", [returned, revocation(8)], day(16), OUTSIDE),
        ("open_span_with_an_older_expired_record", [returned, ended], day(16), OUTSIDE),
        ("open_by_1_ms", [barely_open], day(14), OUTSIDE),
        ("closed_span_beside_an_open_one", [returned], day(6), "alice"),
        ("stolen_before", [ROBBED, revocation(15)], day(12) - 1, "alice"),
        ("stolen_after", [ROBBED, revocation(15)], day(12), STOLEN),
        ("stolen_and_admitted_again", [ROBBED, admission(16)], NOW, STOLEN),
        ("stolen_without_spans", [issued(15, stolen_at=day(9))], day(8), STOLEN),
        ("no_term_of_a_member", [invited], day(1), None),
        ("no_term_of_a_stranger", [], NOW, "not_found"),
        ("no_term_of_a_guest", [ended], day(11), "expired"),
        ("no_term_of_a_revoked_member", [revocation(15)], day(14), "withdrawn"),
        ("expired_term_of_a_member", [expired, invited], NOW, None),
        ("expired_term_of_a_revoked_member", [expired, revocation(15)], day(14), "withdrawn"),
        ("future_term", [issued(21, 10, 15)], day(14), "not_found"),
        ("term_of_another_signer", [foreign], day(14), "not_found"),
        ("term_of_another_node", [issued(15, 10, 15, node=BOB.id)], day(14), "not_found"),
    ):
        verdict(f, f"online_{case}", reading(records, date), result)
    for case, name, records, date, result in (
        ("of_the_member", "alice", [MEMBER, invited], NOW, "alice"),
        ("of_another_member", "bob", [MEMBER, invited], NOW, "not_listed"),
        ("in_another_case", "Alice", [MEMBER, invited], NOW, "not_listed"),
        ("within_an_ended_term", "alice", [REVOKED, revocation(15)], day(14), "alice"),
        ("after_the_term", "alice", [REVOKED, revocation(15)], day(16), OUTSIDE),
        ("after_a_theft", "alice", [ROBBED, revocation(15)], day(12), STOLEN),
        ("without_a_term", "alice", [invited], NOW, "not_found"),
        ("in_an_expired_term", "alice", [expired, invited], NOW, "expired"),
    ):
        verdict(f, f"online_name_{case}", reading(records, date) | {"source_name": name}, result)


def reading(records: list[bytes], date: int) -> Json:
    return {
        "kind": "online",
        "now": NOW,
        "realm_key": key_id(REALM_KEY.key).hex(),
        "records": [one.hex() for one in records],
        "hex": enc(publication(published_at=date, epoch=date * 1000)).hex(),
    }


def reflections(f: Family) -> None:
    nearly_full, full = (term(visits(count), version=day(2)) for count in (127, 128))
    slow, apart = revocation(14, version=day(15)), [*days(10, 15), day(15) + 1, day(44)]
    closed = visits(128)[:5] + visits(128)[7:]
    for case, data, change, renews, version, spans in (
        ("first_admission", term(version=0), admission(10), True, 10, days(10, 40)),
        ("renewed_admission", term(version=0), renewal(10, 15), True, 10, days(10, 45)),
        ("renewal", MEMBER, renewal(10, 15), True, 10, days(10, 45)),
        ("older_renewal", MEMBER, renewal(9, 15), True, 10, days(10, 45)),
        ("shorter_renewal", MEMBER, admission(10, 2), True, 10, days(10, 40)),
        ("record_that_is_not_renewed", MEMBER, renewal(10, 15), False, 10, days(10, 40)),
        ("renewal_of_a_guest", GUEST, renewal(10, 11), True, 10, days(10, 12)),
        ("member_becomes_a_guest", MEMBER, admission(15, 2), False, 15, days(10, 17)),
        ("guest_extended", GUEST, admission(12, 2), False, 12, days(10, 14)),
        ("guest_returns", GUEST, admission(15), True, 15, days(10, 12, 15, 45)),
        ("tombstone", MEMBER, revocation(15), False, 15, days(10, 15)),
        ("tombstone_after_the_end", GUEST, revocation(15), False, 15, days(10, 12)),
        ("tombstone_of_the_same_version", MEMBER, revocation(10), False, 10, []),
        ("tombstone_renewed", MEMBER, revocation(19, version=day(15)), False, 15, days(10, 15)),
        ("tombstone_by_a_slow_clock", MEMBER, slow, False, 15, days(10, 14)),
        ("tombstone_outdated", MEMBER, revocation(9), False, 10, days(10, 40)),
        ("admission_of_a_stolen_key", ROBBED, admission(16), True, 15, days(10, 12)),
        ("admission_by_a_slow_clock", REVOKED, renewal(16, 14), True, 16, apart),
        ("span_128", nearly_full, admission(10), True, 10, visits(127) + days(10, 40)),
        ("span_129", full, admission(10), True, 10, closed + days(10, 40)),
    ):
        inputs = {"kind": "reflect", "hex": data.hex(), "record": change.hex(), "renews": renews}
        f.accept(f"reflect_{case}", inputs, version=day(version), spans=spans)


def thefts(f: Family) -> None:
    for case, data, since, stolen_at, spans in (
        ("within_a_span", MEMBER, day(12), day(12), days(10, 12)),
        ("of_everything", MEMBER, 0, 0, []),
        ("after_the_end", GUEST, day(15), day(15), days(10, 12)),
        ("earlier", ROBBED, day(11), day(11), days(10, 11)),
        ("later", ROBBED, day(14), day(12), days(10, 12)),
    ):
        inputs = {"kind": "theft", "hex": data.hex(), "since": since}
        f.accept(f"theft_{case}", inputs, stolen_at=stolen_at, spans=spans)


def merges(f: Family) -> None:
    renewed, unaware = issued(10, 10, 49, lasting=1), issued(17, 10, 47, lasting=1)
    twice = issued(19, 10, 15, 17, 18, 19, 49, lasting=1)
    first, rest = visits(128)[:2], visits(128)[2:]
    paused = term([first[0], first[0] + 2], version=first[0] + 2)
    cases: dict[str, tuple[bytes, bytes, Json]] = {
        "copy": (MEMBER, MEMBER, {"spans": days(10, 40), "lasting": 1}),
        "renewal": (MEMBER, renewed, {"spans": days(10, 49), "lasting": 1}),
        "revocation": (renewed, REVOKED, {"spans": days(10, 15), "version": day(15)}),
        "revocation_by_a_host_without_spans": (MEMBER, issued(15), {"spans": days(10, 15)}),
        "member_became_a_guest": (renewed, issued(15, 10, 17), {"spans": days(10, 17)}),
        "guest_extended": (GUEST, issued(11, 10, 14), {"spans": days(10, 14)}),
        "guest_and_member_of_one_version": (GUEST, MEMBER, {"spans": days(10, 40)}),
        "two_visits": (GUEST, issued(15, 15, 17), {"spans": days(10, 12, 15, 17)}),
        "two_revocations": (REVOKED, issued(17, 10, 17), {"spans": days(10, 15)}),
        "admission_after_an_unseen_revocation": (REVOKED, unaware, {"spans": days(10, 15, 17, 47)}),
        "admission_between_revocations": (unaware, twice, {"spans": days(10, 15, 17, 18, 19, 49)}),
        "admission_at_a_revocation": (
            REVOKED,
            issued(15, 10, 45, lasting=1),
            {"spans": days(10, 15)},
        ),
        "lapsed_end_of_a_lasting_term": (
            issued(15, 10, 12, lasting=1),
            renewed,
            {"spans": days(10, 15)},
        ),
        "theft": (ROBBED, unaware, {"spans": days(10, 12), "stolen_at": day(12)}),
        "two_thefts": (ROBBED, issued(17, 10, 11, stolen_at=day(11)), {"stolen_at": day(11)}),
        "newer_name": (issued(10, name="zoe"), issued(11), {"name": "alice"}),
        "only_name": (issued(10), issued(11, name=None), {"name": "alice"}),
        "names_of_one_version": (issued(10), issued(10, name="zoe"), {"name": "zoe"}),
        "pause_and_127_spans": (
            paused,
            term(first + rest[:-2], version=NOW),
            {"spans": [first[0], first[0] + 2, *rest[:-2]]},
        ),
        "pause_and_128_spans": (paused, term(first + rest, version=NOW), {"spans": first + rest}),
    }
    for case, (one, other, expect) in cases.items():
        inputs = {"kind": "merge", "hex": one.hex(), "other": other.hex()}
        f.accept(f"merge_{case}", inputs, **expect)
