"""tallies.json: WIRE.md section 15."""

from cast import ALICE, BOB, EPOCH, NOW, REALM, publication
from family import Family
from gen_permissions import RECORDS, RULES, TO_ALICE, TO_BOB, lines, publish, request, rule
from model_cbor import enc
from model_station import Json
from script import body

CREDIT, TALLIES = 128, 8192
OWN, MINUTE = f"_tally/{ALICE.id.hex()}", 60_000


def time(minute: int) -> int:
    return NOW + minute * MINUTE


def tally(number: int, *ranges: object, tbs: Json | None = None, **change: object) -> str:
    """Alice's tally of that minute. None takes a key away."""
    prev = [EPOCH, number - 1] if number > 1 else None
    fields = {"prev": prev, "every": MINUTE, "until": time(number), "ranges": list(ranges)}
    payload = {key: value for key, value in (fields | change).items() if value is not None}
    signed = {"topic": OWN, "seq": number, "published_at": time(number), "payload": payload}
    return bytes(enc(publication(**(signed | (tbs or {}))))).hex()


def facts(topic: str, *numbers: int) -> list[str]:
    return [bytes(enc(publication(topic=topic, seq=seq))).hex() for seq in numbers]


def listed(topic: str, first: int, last: int) -> list[object]:
    return [topic, EPOCH, first, last]


def family() -> Family:
    f = Family("tallies", "WIRE.md section 15: tallies, who may send and get them, and proofs.")
    for part in (layouts, requests, proofs):
        part(f)
    return f


def layouts(f: Family) -> None:
    for name, text in {
        "first": tally(1),
        "with_every_key": tally(2, listed("a/b", 1, 9), listed("a/c", 4, 4), early=1, closed=1),
        "with_the_least_values": tally(2, ["a", 1, 1, 1], every=1, until=0, prev=[1, 1]),
        "with_the_greatest_values": tally(2, ["a", *[2**53 - 1] * 3], until=2**53 - 1),
        "after_an_earlier_epoch": tally(1, prev=[EPOCH - 1, 7]),
    }.items():
        f.accept(f"tally_{name}", {"kind": "tally", "hex": text})
    for name, text in {
        "on_the_topic_of_another": tally(1, tbs={"topic": f"_tally/{BOB.id.hex()}"}),
        "with_a_topic_in_upper_case": tally(1, tbs={"topic": f"_tally/{ALICE.id.hex().upper()}"}),
        "without_an_epoch": tally(1, tbs={"epoch": None}),
        "as_anycast": tally(1, tbs={"one": 1}),
        "that_is_no_map": tally(1, tbs={"payload": []}),
        "first_with_ranges": tally(1, listed("a", 1, 1)),
        "with_an_unknown_key": tally(1, hash=b""),
        "without_every": tally(1, every=None),
        "without_until": tally(1, until=None),
        "without_ranges": tally(1, ranges=None),
        "every_0": tally(1, every=0),
        "until_2_53": tally(1, until=2**53),
        "until_negative": tally(1, until=-1),
        "closed_0": tally(1, closed=0),
        "closed_true": tally(1, closed=True),
        "early_2": tally(1, early=2),
        "prev_empty": tally(2, prev=[]),
        "prev_with_three_numbers": tally(2, prev=[1, 1, 1]),
        "prev_number_0": tally(2, prev=[1, 0]),
        "prev_itself": tally(2, prev=[EPOCH, 2]),
        "prev_of_a_later_epoch": tally(2, prev=[EPOCH + 1, 1]),
        "ranges_as_a_map": tally(2, ranges={}),
        "range_reversed": tally(2, listed("a", 2, 1)),
        "range_from_0": tally(2, listed("a", 0, 1)),
        "range_to_2_53": tally(2, listed("a", 1, 2**53)),
        "range_with_epoch_0": tally(2, ["a", 0, 1, 1]),
        "range_with_three_items": tally(2, ["a", 1, 1]),
        "range_with_five_items": tally(2, ["a", 1, 1, 1, 1]),
        "range_with_a_filter": tally(2, listed("a/*", 1, 1)),
        "range_with_bytes": tally(2, [b"a", 1, 1, 1]),
    }.items():
        f.refuse(f"tally_{name}", {"kind": "tally", "hex": text}, "malformed")


def requests(f: Family) -> None:
    def add(name: str, refusal: str | None, frame: str, *rules: str) -> None:
        more = {"capabilities": RECORDS | RULES | CREDIT | TALLIES, "realm_name": "io.example"}
        inputs = {"kind": "request", **request(frame, lines(*rules), (), more)}
        if refusal:
            f.refuse(name, inputs, refusal)
        else:
            f.accept(name, inputs)

    own, other = publish(OWN), publish(f"_tally/{BOB.id.hex()}")
    add("publish_without_rules", None, own)
    add("publish_with_any_permission", None, own, rule("may_publish", TO_ALICE, "a/b"))
    add("publish_where_all_is_sealed", None, own, rule("sealed", "", "**"))
    add("publish_without_a_permission", "not_permitted", own, rule("may_publish", TO_BOB, "**"))
    add("publish_without_admission", "not_allowed", own, rule("admit", TO_BOB))
    add("publish_for_another", "not_the_publisher", other)
    add("publish_below_the_own_topic", "not_the_publisher", publish(OWN + "/a"))
    add("publish_as_anycast", "route_mismatch", publish(OWN, one=1))

    paced = {"id": 1, "bytes": 1, "items": 1, "paced": "always", "since": 0}
    frame = body("subscribe_tallied", realm=REALM, filter="a/b", **paced)
    add("subscribe_without_rules", "no_tallies", frame)
    add("subscribe_without_admission", "not_allowed", frame, rule("admit", TO_BOB))
    topic = rule("may_subscribe", TO_ALICE, "a/b")
    for pattern in ("io.example/_tally", "io.example/*", "io.example/**", "*/_tally", "*/*", "**"):
        covering = rule("may_subscribe", TO_ALICE, pattern)
        add(f"subscribe_with_{pattern}", "no_tallies", frame, topic, covering)
    for pattern in ("a/_tally", "a/**", "io.example", "io.example/_tally/**", "*", "_tally/*"):
        narrow = rule("may_subscribe", TO_ALICE, pattern)
        add(f"subscribe_with_only_{pattern}", "not_permitted", frame, topic, narrow)
    tallies = "io.example/_tally"
    add("subscribe_for_bob", "not_permitted", frame, topic, rule("may_subscribe", TO_BOB, tallies))
    add("subscribe_to_no_topic", "not_permitted", frame, rule("may_subscribe", "open", tallies))


def proofs(f: Family) -> None:
    def add(name: str, texts: list[str], span: tuple[int, int], **more: object) -> None:
        """`span` has the minutes of the proof. 0 is the beginning."""
        ends = {"from": time(span[0]) if span[0] else 0, "until": time(span[1])}
        expected = ends | {"skipped": [], "broken_chain": 0} | more
        inputs = {"kind": "proof", "filter": "a/*", "publications": texts}
        f.accept(f"proof_{name}", inputs, **expected)

    t1, t2 = tally(1), tally(2, listed("a/b", 1, 3))
    t3 = tally(3, listed("a/b", 4, 5), listed("a/c", 1, 1), closed=1)
    b13, b45, c1 = facts("a/b", 1, 2, 3), facts("a/b", 4, 5), facts("a/c", 1)
    rest = [*b45, *c1, t3]
    add("of_the_first_tally", [t1], (0, 1), closed=False)
    add("of_a_whole_chain", [t1, *b13, t2, *rest], (0, 3), closed=True)
    add("in_any_order", [t1, t3, t2, *c1, *b45, *reversed(b13)], (0, 3))
    add("with_copies", [t1, *b13, t2, t1, t2, *rest, t2, t3], (0, 3))
    add("with_unlisted_facts", [t1, *b13, t2, *b45], (0, 2), closed=False)
    add("from_a_later_tally", [t2, *rest], (2, 3))
    add("after_an_older_tally", [t2, t1, *rest], (2, 3))
    add("of_the_last_tally", [t3], (3, 3))
    add("outside_the_filter", [t1, tally(2, listed("x/y", 1, 9))], (0, 2))
    add("without_a_tail", [t1, *b13[:1], t2, *rest], (2, 3), skipped=[listed("a/b", 2, 3)])
    both = [listed("a/b", 1, 1), listed("a/b", 3, 3)]
    add("without_both_ends", [t1, b13[1], t2, *rest], (2, 3), skipped=both)
    add("without_a_topic", [t1, *b13, t2, *b45, t3], (3, 3), skipped=[listed("a/c", 1, 1)])
    add("without_a_tally", [t1, *b13, *rest], (3, 3), broken_chain=1)
    restored = tally(1, prev=[EPOCH, 1], until=time(4), tbs=fresh(4))
    add("of_a_restored_outbox", [t1, *b13, t2, restored], (4, 4), broken_chain=1)
    replaced = tally(1, until=time(4), tbs=fresh(4))
    add("of_a_replaced_outbox", [t1, *b13, t2, replaced], (4, 4), broken_chain=1)
    early = tally(3, listed("a/b", 4, 5), early=1)
    add("before_an_early_tally", [t2, early, tally(4)], (3, 4))
    add("with_the_facts_of_an_early_tally", [*b45, t2, early], (2, 3))
    add("with_a_late_early_tally", [t1, *b13, t2, early], (3, 3), skipped=[listed("a/b", 4, 5)])
    add("that_ends_after_its_date", [t1, tally(2, until=time(2) + 1)], (0, 1))


def fresh(minute: int) -> Json:
    return {"epoch": EPOCH + 1, "published_at": time(minute)}
