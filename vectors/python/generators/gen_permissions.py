"""permissions.json: WIRE.md section 12.3."""

from cast import ALICE, BOB, NOW, REALM, Who, publication
from family import Family
from gen_records import ORG_KEY, REALM_KEY, record, tombstone
from model_station import Json
from model_wire import key_id, realm_id
from script import body

FLOW_CONTROL, RECORDS, CALLS, RULES = 1, 8, 16, 512
ELSEWHERE = realm_id(b"elsewhere")
TO_ALICE, TO_BOB = f"node:{ALICE.id.hex()}", f"node:{BOB.id.hex()}"
SEALED = {"ct": bytes(16), "nonce": bytes(12), "key_id": bytes(8), "scheme": 2}


def rule(setting: str, who: str, pattern: str = "", realm: bytes = REALM) -> str:
    return f"{setting}/{realm.hex()}/{who}/{pattern}"


def lines(*rules: str, others: str = "open") -> list[str]:
    return [f"admit//{others}/", rule("trust", key_id(REALM_KEY.key).hex()), *rules]


def publish(topic: str = "a/b", who: Who = ALICE, **change: object) -> str:
    route = "one" if "one" in change else "all"
    return body("publish", id=1, route=route, publication=publication(who, topic=topic, **change))


def subscribe(pattern: str = "a/b") -> str:
    return body("subscribe", id=1, realm=REALM, filter=pattern)


def request(frame: str, rules: list[str], records: tuple[bytes, ...], more: Json) -> Json:
    """Alice sends the frame."""
    link = {"seed": 1, "capabilities": RECORDS | CALLS | RULES, "gateway": False}
    stored = [one.hex() for one in records]
    return {"now": NOW, "rules": rules, "records": stored, **link, **more, "hex": frame}


class Cases:
    def __init__(self, family: Family) -> None:
        self.family = family

    def add(
        self,
        name: str,
        refusal: str | None,
        frame: str,
        rules: list[str],
        *records: bytes,
        **more: object,
    ) -> None:
        inputs = request(frame, rules, records, more)
        if refusal:
            self.family.refuse(name, inputs, refusal)
        else:
            self.family.accept(name, inputs)


def family() -> Family:
    f = Family("permissions", "WIRE.md section 12.3: whom a station admits, and to which topics.")
    for part in (admission, endorsements, publishing, subscribing, fallbacks, changes):
        part(Cases(f))
    return f


def admission(cases: Cases) -> None:
    for name, refusal, rules in (
        ("open", None, lines()),
        ("closed", "not_allowed", lines(rule("admit", "none"))),
        ("closed_by_default", "not_allowed", lines(others="none")),
        ("open_against_the_default", None, lines(rule("admit", "open"), others="none")),
        ("another_realm_closed", None, lines(rule("admit", "none", realm=ELSEWHERE))),
        ("listed", None, lines(rule("admit", TO_ALICE), rule("admit", TO_BOB))),
        ("not_listed", "not_allowed", lines(rule("admit", TO_BOB))),
    ):
        cases.add(f"publish_{name}", refusal, publish(), rules)
        cases.add(f"subscribe_{name}", refusal, subscribe(), rules)


def endorsements(cases: Cases) -> None:
    member, directory, delegation = record("member"), record("directory"), record("delegation")
    ended = {"issued_at": NOW - 1000, "expires_at": NOW}
    for name, refusal, records in (
        ("member", None, [member]),
        ("member_unknown", "not_allowed", []),
        ("member_of_another_realm", "not_allowed", [record("member", realm=ELSEWHERE)]),
        ("member_by_another_key", "not_allowed", [record("member", BOB)]),
        ("member_is_another_node", "not_allowed", [record("member", node=BOB.id)]),
        ("member_last_moment", None, [record("member", expires_at=NOW + 1)]),
        ("member_expired", "not_allowed", [record("member", **ended)]),
        ("member_withdrawn", "not_allowed", [member, tombstone("member")]),
        ("member_again", None, [tombstone("member"), record("member", version=8)]),
        ("member_is_only_a_delegate", "not_allowed", [directory, delegation]),
    ):
        cases.add(name, refusal, subscribe(), lines(rule("admit", "members")), *records)
    replaced = record("directory", version=8, org_key=key_id(BOB.key))
    for name, refusal, records in (
        ("delegate", None, [directory, delegation]),
        ("delegate_as_publisher", None, [directory, record("delegation", role="publisher")]),
        ("delegate_is_only_a_member", "not_allowed", [member, directory]),
        ("delegate_without_directory", "not_allowed", [delegation]),
        ("delegate_by_another_key", "not_allowed", [directory, record("delegation", BOB)]),
        ("delegate_of_a_replaced_key", "not_allowed", [directory, delegation, replaced]),
        ("delegate_of_another_org", "not_allowed", [directory, record("delegation", org="b")]),
        ("delegate_withdrawn", "not_allowed", [directory, delegation, tombstone("delegation")]),
        ("delegate_expired", "not_allowed", [directory, record("delegation", **ended)]),
        ("directory_expired", "not_allowed", [record("directory", **ended), delegation]),
        ("directory_self_signed", "not_allowed", [record("directory", ORG_KEY), delegation]),
    ):
        cases.add(name, refusal, publish(), lines(rule("admit", "org:acme")), *records)


def publishing(cases: Cases) -> None:
    def may(who: str, pattern: str) -> str:
        return rule("may_publish", who, pattern)

    sealed, closed = rule("sealed", "", "a/**"), rule("admit", "none")
    for name, refusal, rules in (
        ("permitted", None, [may(TO_ALICE, "a/b")]),
        ("permitted_by_a_wildcard", None, [may(TO_ALICE, "*/b")]),
        ("permitted_by_the_second_rule", None, [may(TO_BOB, "a/b"), may(TO_ALICE, "a/**")]),
        ("on_another_topic", "not_permitted", [may(TO_ALICE, "a/c")]),
        ("on_the_prefix_itself", "not_permitted", [may(TO_ALICE, "a/b/**")]),
        ("permitted_to_another_node", "not_permitted", [may(TO_BOB, "a/b")]),
        ("permitted_to_nobody", "not_permitted", [may("none", "**")]),
        ("permitted_to_members", "not_permitted", [may("members", "**")]),
        ("with_rules_for_subscribers", None, [rule("may_subscribe", TO_BOB, "**")]),
        ("with_rules_elsewhere", None, [rule("may_publish", TO_BOB, "**", ELSEWHERE)]),
        ("unsealed", "not_sealed", [sealed]),
        ("unsealed_outside_the_filter", None, [rule("sealed", "", "b/**")]),
        ("admission_before_permission", "not_allowed", [closed, may(TO_BOB, "**")]),
        ("permission_does_not_admit", "not_allowed", [closed, may(TO_ALICE, "**")]),
        ("permission_before_seal", "not_permitted", [may(TO_BOB, "**"), sealed]),
    ):
        cases.add(f"publish_{name}", refusal, publish(), lines(*rules))
    cases.add("publish_as_member", None, publish(), lines(may("members", "**")), record("member"))
    cases.add("publish_sealed", None, publish(payload=None, sealed=SEALED), lines(sealed))
    call = publish(f"_call/{BOB.id.hex()}", one=1, epoch=None, ttl_ms=1000)
    cases.add("call_needs_no_permission", None, call, lines(may(TO_BOB, "**"), sealed))
    cases.add("call_needs_admission", "not_allowed", call, lines(closed))
    for name, refusal, rules in (
        ("permitted_publisher", None, [may(TO_BOB, "**")]),
        ("lends_no_permission", "not_permitted", [may(TO_ALICE, "**")]),
        ("lends_no_admission", "not_allowed", [rule("admit", TO_ALICE)]),
        ("needs_admission", "not_allowed", [rule("admit", TO_BOB)]),
    ):
        cases.add(f"gateway_{name}", refusal, publish(who=BOB), lines(*rules), gateway=True)
    cases.add("publisher_before_admission", "not_the_publisher", publish(who=BOB), lines(closed))


def subscribing(cases: Cases) -> None:
    longest = "/".join(["a"] * 15)
    for name, is_covered, outer, inner in (
        ("the_same_topic", True, "a/b", "a/b"),
        ("a_topic_under_one", True, "a/*", "a/b"),
        ("a_topic_under_many", True, "a/**", "a/b/c"),
        ("one_under_one", True, "a/*", "a/*"),
        ("one_under_many", True, "a/**", "a/*/c"),
        ("many_under_many", True, "a/**", "a/b/**"),
        ("many_under_one_and_many", True, "*/**", "a/**"),
        ("one_under_a_topic", False, "a/b", "a/*"),
        ("many_under_one", False, "a/*", "a/**"),
        ("many_under_a_longer_many", False, "a/*/**", "a/**"),
        ("everything_under_two_segments", False, "*/**", "**"),
        ("the_prefix_itself", False, "a/**", "a"),
        ("an_overlap", False, "a/*", "*/b"),
        ("a_system_topic_under_everything", False, "**", "_a/b"),
        ("many_where_only_one_segment_fits", False, f"{longest}/*", f"{longest}/**"),
    ):
        rules = lines(rule("may_subscribe", TO_ALICE, outer))
        cases.add(
            f"subscribe_{name}", None if is_covered else "not_permitted", subscribe(inner), rules
        )
    halves = lines(*(rule("may_subscribe", TO_ALICE, half) for half in ("a/*", "a/*/**")))
    cases.add("subscribe_under_two_rules_together", "not_permitted", subscribe("a/**"), halves)
    for name, refusal, setting, pattern in (
        ("permitted_to_another_node", "not_permitted", "may_subscribe", "a/b"),
        ("with_rules_for_publishers", None, "may_publish", "a/b"),
        ("to_its_calls", None, "may_subscribe", f"_call/{ALICE.id.hex()}"),
    ):
        rules = lines(rule(setting, TO_BOB, "**"))
        cases.add(f"subscribe_{name}", refusal, subscribe(pattern), rules)


def fallbacks(cases: Cases) -> None:
    for name, rules in (
        ("not_allowed", lines(rule("admit", "none"))),
        ("not_permitted", lines(rule("may_publish", "none", "**"))),
        ("not_sealed", lines(rule("sealed", "", "**"))),
    ):
        cases.add(f"{name}_without_rules", "not_allowed", publish(), rules, capabilities=RECORDS)
        cases.add(
            f"{name}_with_neither", "not_the_publisher", publish(), rules, capabilities=FLOW_CONTROL
        )
        only_rules = "not_the_publisher" if name == "not_allowed" else name
        cases.add(f"{name}_with_only_rules", only_rules, publish(), rules, capabilities=RULES)
    rules = lines(rule("may_subscribe", "none", "**"))
    cases.add(
        "subscribe_without_rules", "not_allowed", subscribe(), rules, capabilities=FLOW_CONTROL
    )


def changes(cases: Cases) -> None:
    for name, withdrawn, later in (
        ("closes_the_realm", {"withdrawn": "not_allowed"}, rule("admit", "none")),
        ("narrows", {"withdrawn": "not_permitted"}, rule("may_subscribe", TO_ALICE, "a/b")),
        ("still_covers", {}, rule("may_subscribe", TO_ALICE, "a/**")),
    ):
        inputs = request(subscribe("a/*"), lines(), (), {"later_rules": lines(later)})
        cases.family.accept(f"change_{name}", inputs, **withdrawn)
