"""key_history.json: WIRE.md sections 6.2 and 13.4."""

from cast import ALICE, NOW, obj, tbs_of
from constants import K
from family import Family
from gen_batches import flip
from gen_grants import GROUP_KEYS, LIFE, delegated, grant
from gen_keys import PREFIX, R, answer_of, period
from model_cbor import enc
from model_seal import seal_body
from model_station import Json

DAY = 86_400_000
PAYLOAD = enc("an old fact")
OPENED = {"payload": PAYLOAD.hex()}
# The periods that began a day and half an hour ago.
OLD, RECENT = -96, -2


def sealed(number: int, published_at: int) -> str:
    key, fields = period(number), tbs_of(payload=PAYLOAD, published_at=published_at)
    tbs = enc(seal_body(fields, key["key"], key["id"], bytes(32)))
    return bytes(enc(obj(ALICE, tbs, K.publication_label))).hex()


def given(terms: Json, reply: Json, number: int = OLD, after_ms: int = 0) -> Json:
    """A fact that was published `after_ms` after the start of its period."""
    current = answer_of([period(0)], **terms).hex()
    fact = sealed(number, period(number)["issued_at"] + after_ms)
    if "periods" in reply:
        reply = {"answer": answer_of(**reply, **terms).hex()}
    return {"kind": "fact", "prefix": PREFIX, "now": NOW, "current": current, "hex": fact} | reply


def answer(*periods: Json, **more: object) -> Json:
    return {"periods": list(periods), **more}


def pulls(name: str, number: int = OLD) -> list[Json]:
    return [{"procedure": f"acme/{name}", "which": period(number)["id"].hex()}]


def family() -> Family:
    f = Family("key_history", "WIRE.md section 13.4: old keys, slow pulls and extended grants.")
    for part in (terms, ranges, grants, slow_pulls):
        part(f)
    return f


def terms(f: Family) -> None:
    old, recent = answer(period(OLD)), answer(period(RECENT))
    history, gone = pulls("group_key_history_v1"), {"pulls": [], "unopened": "period_expired"}
    f.accept("keeps_a_week", given({"keeps": 7 * DAY}, old), pulls=history, **OPENED)
    f.accept("keeps_just_long_enough", given({"keeps": DAY - R}, old), pulls=history, **OPENED)
    f.accept("keeps_too_briefly", given({"keeps": DAY - R - 1}, old), **gone)
    f.accept("keeps_absent", given({}, old), **gone)
    for name, value in (("text", "always"), ("negative", -1), ("true", True), ("a_list", [DAY])):
        f.accept(f"keeps_as_{name}", given({"keeps": value}, old), **gone)
    for name, offered in (("group_keys_v1", {}), ("group_key_history_v1", {"keeps": DAY})):
        inputs = given(offered, recent, RECENT)
        f.accept(f"recent_key_from_{name}", inputs, pulls=pulls(name, RECENT), **OPENED)
    two = given({}, answer(period(RECENT), period(RECENT + 1)), RECENT)
    f.accept("range_from_group_keys_v1", two, unopened="no_distributor")
    for name, value in (("1", 1), ("0", 0), ("2", 2), ("true", True), ("text", "1")):
        f.accept(f"extends_{name}", given({"extends": value}, old), extends=name == "1")
    both = given({"keeps": DAY, "extends": 1}, old)
    f.accept("keeps_and_extends", both, extends=True, **OPENED)


def ranges(f: Family) -> None:
    def add(name: str, unopened: str | None, reply: Json, after_ms: int = 0) -> None:
        result = {"unopened": unopened} if unopened else OPENED
        f.accept(name, given({"keeps": 7 * DAY}, reply, OLD, after_ms), **result)

    wanted, before, after = period(OLD), period(OLD - 1), period(OLD + 1)
    others = [period(OLD - count, id=count.to_bytes(8, "big")) for count in range(1, 257)]
    add("range_in_order", None, answer(before, wanted, after))
    add("range_in_any_order", None, answer(after, period(OLD - 5), wanted))
    add("range_of_256", None, answer(*others[:255], wanted))
    add("range_of_257", "no_distributor", answer(*others, wanted))
    add("range_empty", "no_distributor", answer())
    add("range_without_the_period", "no_distributor", answer(before, after))
    add("range_of_another_prefix", "no_distributor", answer(wanted, prefix=PREFIX + "s"))
    add("range_with_a_malformed_period", "no_distributor", answer(wanted, after | {"key": b""}))
    add("range_with_another_invalid_period", None, answer(wanted, after | {"accept_until": 0}))
    add("period_invalid", "period_expired", answer(wanted | {"accept_until": 0}))
    add("period_with_another_key", "tag_invalid", answer(wanted | {"key": bytes(32)}))
    earliest, latest = -300_000 - R // 3, R + 3_900_000 + 300_000
    add("published_at_the_earliest", None, answer(wanted), earliest)
    add("published_too_early", "period_expired", answer(wanted), earliest - 1)
    add("published_at_the_latest", None, answer(wanted), latest)
    add("published_too_late", "period_expired", answer(wanted), latest + 1)
    for text in ("period_expired", "unknown_period", "not_a_member", "not_authorized"):
        add(f"refused_{text}", text, {"failure": text})
    add("refused_unknown_group", "no_distributor", {"failure": "unknown_group"})


def grants(f: Family) -> None:
    def inputs(data: bytes, now: int = NOW + LIFE, *, extends: bool = True) -> Json:
        return {"kind": "grant", "hex": data.hex(), "now": now, "extends": extends}

    full = grant(GROUP_KEYS)
    f.accept("grant_extended", inputs(full))
    f.accept("grant_extended_for_years", inputs(full, NOW + 100 * LIFE))
    f.refuse("grant_without_extends", inputs(full, extends=False), "expired")
    f.refuse("grant_too_early", inputs(full, NOW - 300_001), "not_yet_valid")
    f.refuse("grant_forged", inputs(flip(full, -2)), "signature_invalid")
    for name, data in (
        ("of_a_shorter_life", grant(GROUP_KEYS | {"not_before": NOW + 1})),
        ("to_subscribe", grant({})),
        ("with_a_proof", delegated(GROUP_KEYS, GROUP_KEYS)),
    ):
        f.refuse(f"grant_{name}", inputs(data), "expired")


def slow_pulls(f: Family) -> None:
    member = {"kind": "pull", "prefix": PREFIX, "now": NOW, "current": answer_of([period(0)]).hex()}
    for name, refusals, seconds, failures in (
        ("answered_in_time", 0, 14, 0),
        ("answered_late", 0, 16, 1),
        ("within_the_doubled_timeout", 0, 44, 1),
        ("beyond_the_doubled_timeout", 0, 48, 2),
        ("answered_after_almost_five_minutes", 0, 285, 5),
        ("behind_a_full_queue", 10, 0, 0),
        ("with_a_whole_timeout_after_a_full_queue", 3, 14, 0),
    ):
        inputs = member | {"queue_full": refusals, "answer_after_ms": 1000 * seconds}
        f.accept(f"pull_{name}", inputs, periods=1, failures=failures)
