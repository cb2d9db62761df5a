"""station.json: the frames with which a station answers its nodes."""

from cast import ALICE, BOB, NOW, OTHER, publication
from constants import K
from family import Family
from gen_frames import GOOD, OPENING
from model_cbor import enc
from model_station import Json
from script import Script, body

ROUTED, UNWANTED = "published routed", "published no_subscriber"
FORGED = {"signature": ALICE.sign(b"another message")}


class StationScript(Script):
    """Alice publishes, and Bob subscribes."""

    def __init__(self, family: Family, capabilities: int = 0, **config: object) -> None:
        defaults = {"publication_bytes": 1024, "topics": 100, "ones_per_link": 64, "gateways": []}
        super().__init__(family, {**defaults, **config})
        self.last_id = 0
        self.step({"connect": "alice", "seed": 1, "capabilities": capabilities})
        self.step({"connect": "bob", "seed": 2, "capabilities": 0})

    def subscribe(self, pattern: str = "**", position: str = "0:0") -> int:
        self.last_id += 1
        request = body("subscribe", id=self.last_id, filter=pattern)
        self.step({"from": "bob", "hex": request}, f"subscribed {position}")
        return self.last_id

    def unsubscribe(self, number: int) -> None:
        self.step({"from": "bob", "hex": body("unsubscribe", id=number)})

    def publish(self, signed: Json, *wanted: str, route: str = "all", **more: bool) -> None:
        self.last_id += 1
        request = body("publish", id=self.last_id, route=route, publication=signed)
        self.step({"from": "alice", "hex": request, **more}, *wanted)


def family() -> Family:
    f = Family("station", "WIRE.md sections 3.1 and 9: the frames that a station sends.")
    for add in (directions, order_of_checks, copies, limits, runs, holds, workers):
        add(f)
    return f


def directions(f: Family) -> None:
    for kinds, wanted in (
        (["subscribe"], ["subscribed 0:0"]),
        (["publish"], [UNWANTED]),
        (["ping"], ["pong"]),
        (["unsubscribe", "pong", "goodbye", "put_record"], []),
        (
            ["subscribed", "refused", "published", "event", "progress", "skipped"],
            ["goodbye unknown_id"],
        ),
        (["interest", "interest_wanted", *OPENING], ["goodbye unexpected_frame"]),
    ):
        for kind in kinds:
            s = StationScript(f)
            s.step({"from": "alice", "hex": body(kind)}, *wanted)
            s.save(f"{kind}_from_a_node")


def order_of_checks(f: Family) -> None:
    """Each publication has two faults, and the answer names the first."""
    old = NOW - 1_000_000
    for first, second, signed in (
        ("too_large", "malformed", publication(payload=bytes(1024), seq=0)),
        ("malformed", "alg_mismatch", publication(seq=0, alg="other")),
        ("alg_mismatch", "not_the_publisher", publication(BOB, alg="other")),
        ("bad_key_form", "not_the_publisher", publication(BOB) | {"key": BOB.key[:31]}),
        ("not_the_publisher", "route_mismatch", publication(BOB, one=1)),
        ("not_the_publisher", "key_id_mismatch", publication(publisher=OTHER.id)),
        ("not_the_publisher", "signature_invalid", publication(BOB) | FORGED),
        ("route_mismatch", "a_small_order_key", publication(one=1) | {"key": bytes(32)}),
        ("route_mismatch", "signature_invalid", publication(one=1) | FORGED),
        ("bad_key_form", "key_id_mismatch", publication() | {"key": bytes(32)}),
        ("key_id_mismatch", "signature_invalid", publication() | {"key": BOB.key}),
        ("signature_invalid", "expired", publication(published_at=old) | FORGED),
    ):
        s = StationScript(f)
        s.publish(signed, f"published {first}")
        s.save(f"{first}_before_{second}")

    s = StationScript(f, topics=1)
    s.subscribe()
    s.publish(publication(), ROUTED, "event 1")
    s.publish(publication(topic="b", published_at=old), "published expired")
    s.publish(publication(topic="b", published_at=NOW + 300_001), "published not_yet_valid")
    s.save("freshness_before_topics_full")

    # The unread pong keeps Alice's link open while the station drains.
    s = StationScript(f)
    s.step({"from": "alice", "hex": body("ping"), "stalled": True})
    s.step({"drain": True, "stalled": True})
    goodbyes = ["goodbye draining"] * 2
    s.publish(publication(payload=bytes(1024)), "pong", "published draining", *goodbyes)
    s.save("draining_before_too_large")

    s = StationScript(f, gateways=[ALICE.id.hex()])
    s.publish(publication(BOB) | FORGED, "published signature_invalid")
    s.publish(publication(BOB), UNWANTED)
    s.save("a_gateway_publishes_for_others")


def copies(f: Family) -> None:
    for route, signed, event in (
        ("all", publication(), "event 1"),
        ("one", publication(one=1), "event"),
    ):
        s = StationScript(f)
        s.publish(signed, UNWANTED, route=route)
        s.subscribe()
        s.publish(publication(seq=2), ROUTED, "event 1")
        s.publish(signed, UNWANTED, route=route)
        s.save(f"a_copy_stays_no_subscriber_{route}")

        s = StationScript(f)
        subscription = s.subscribe()
        s.publish(signed, ROUTED, event, route=route)
        s.publish(signed, ROUTED, route=route)
        s.unsubscribe(subscription)
        s.publish(signed, ROUTED, route=route)
        s.save(f"a_copy_stays_routed_and_is_not_delivered_{route}")

    s = StationScript(f)
    s.subscribe()
    s.publish(publication() | FORGED, "published signature_invalid")
    s.publish(publication(), ROUTED, "event 1")
    s.publish(publication(), "published route_mismatch", route="one")
    s.publish(publication() | FORGED, ROUTED)
    s.save("a_copy_is_recognised_after_the_route_and_before_the_signature")


def limits(f: Family) -> None:
    largest = publication(payload=bytes(700))
    s = StationScript(f, publication_bytes=len(enc(largest)))
    s.publish(largest, UNWANTED)
    s.publish(publication(seq=2, payload=bytes(701)), "published too_large")
    s.save("the_size_limit_counts_bytes_of_the_object")

    for capabilities, topics_full, queue_full in (
        (1, "topics_full", "queue_full"),
        (0, "dedup_full", "dedup_full"),
        (1 << 52, "dedup_full", "dedup_full"),
    ):
        s = StationScript(f, capabilities, topics=2)
        first = s.subscribe("a")
        s.subscribe("b/*")
        s.publish(publication(topic="a"), ROUTED, "event 1")
        s.publish(publication(topic="b/1"), ROUTED, "event 2")
        s.publish(publication(topic="b/2"), f"published {topics_full}")
        s.publish(publication(topic="c"), UNWANTED)
        s.unsubscribe(first)
        s.wait(120_000)
        s.publish(publication(topic="b/2"), ROUTED, "event 4")
        s.save(f"topics_full_then_a_retry_with_capabilities_{capabilities:x}")

        s = StationScript(f, capabilities, ones_per_link=1)
        s.subscribe()
        second = publication(one=1, seq=2)
        s.publish(publication(one=1), route="one", stalled=True)
        s.publish(second, ROUTED, f"published {queue_full}", "event", route="one")
        s.publish(second, ROUTED, "event", route="one")
        s.save(f"queue_full_then_a_retry_with_capabilities_{capabilities:x}")


def runs(f: Family) -> None:
    for name, idle_ms, other_filter, position in (
        ("a_run_lasts_while_a_filter_is_recorded", 119_999, False, "0:1"),
        ("a_run_ends_with_its_last_recording", 120_000, False, "1:0"),
        ("another_filter_keeps_the_run", 120_000, True, "0:2"),
    ):
        s = StationScript(f)
        subscription = s.subscribe("a")
        if other_filter:
            s.subscribe("b")
        s.publish(publication(topic="a"), ROUTED, "event 1")
        s.unsubscribe(subscription)
        s.wait(idle_ms)
        s.subscribe("a", position)
        s.save(name)


def holds(f: Family) -> None:
    resend, full = 64, "published topics_full"

    def refused_once(capabilities: int, refusal: str = full) -> StationScript:
        """The station refuses number 1 of the topic `b`, and then gets room for that topic."""
        s = StationScript(f, capabilities, topics=1)
        first = s.subscribe("a")
        s.subscribe("b")
        s.publish(publication(topic="a"), ROUTED, "event 1")
        s.publish(publication(topic="b"), refusal)
        s.unsubscribe(first)
        s.wait(120_000)
        return s

    for capabilities, refusal in ((resend | 1, full), (resend, "published dedup_full")):
        s = refused_once(capabilities, refusal)
        s.publish(publication(topic="b", seq=2), refusal)
        s.publish(publication(topic="b", seq=3) | FORGED, refusal)
        for seq in (1, 2, 3, 4):
            s.publish(publication(topic="b", seq=seq), ROUTED, f"event {seq + 2}")
        s.save(f"a_hold_lasts_until_the_first_returns_with_capabilities_{capabilities:x}")

    s = refused_once(1)
    s.publish(publication(topic="b", seq=2), ROUTED, "event 3")
    s.save("no_hold_without_resend")

    s = refused_once(resend | 1)
    s.publish(publication(topic="b", seq=2), full)
    s.publish(publication(topic="b", seq=2), ROUTED, "event 3")
    s.save("a_later_publication_that_returns_ends_a_hold")

    s = refused_once(resend | 1)
    s.publish(publication(topic="c", seq=2), UNWANTED)
    s.publish(publication(topic="b", seq=2, epoch=7), ROUTED, "event 3")
    s.publish(publication(topic="b", seq=2, one=1), ROUTED, "event", route="one")
    s.publish(publication(topic="b", seq=2), full)
    s.save("a_hold_covers_one_numbering")

    s = StationScript(f, resend | 1, topics=1)
    s.subscribe()
    s.publish(publication(topic="a"), ROUTED, "event 1")
    for seq in (1, 2, 3, 1):
        s.publish(publication(topic="b", seq=seq), full)
    s.publish(publication(topic="b", seq=2) | FORGED, full)
    s.save("a_second_refusal_starts_a_new_hold")

    s = StationScript(f, resend | 1)
    s.subscribe()
    s.publish(publication() | FORGED, "published signature_invalid")
    s.publish(publication(seq=2), ROUTED, "event 1")
    s.save("a_final_refusal_starts_no_hold")

    s = StationScript(f, resend | 1, ones_per_link=1)
    s.subscribe()
    s.publish(publication(one=1), route="one", stalled=True)
    s.publish(publication(one=1, seq=2), ROUTED, "published queue_full", "event", route="one")
    s.publish(publication(one=1, seq=3), ROUTED, "event", route="one")
    s.save("a_refused_anycast_starts_no_hold")


def workers(f: Family) -> None:
    request = GOOD["subscribe"] | {"id": 1, "filter": "**"}
    request.pop("resume", None)
    for name, bits, kind, wanted in (
        ("a_worker_gets_anycast", K.workers, "subscribe_worker", [ROUTED, "event"]),
        ("a_watcher_gets_no_anycast", K.workers, "subscribe", [UNWANTED]),
        ("every_subscription_is_a_worker_without_the_bit", 0, "subscribe", [ROUTED, "event"]),
    ):
        s = StationScript(f)
        s.step({"connect": "carol", "seed": 4, "capabilities": bits})
        s.step({"from": "carol", "hex": body(kind, **request)}, "subscribed 0:0")
        s.publish(publication(one=1), *wanted, route="one")
        s.publish(publication(), ROUTED, "event 1")
        s.save(name)

    s = StationScript(f)
    s.step({"from": "bob", "hex": body("subscribe_worker", **request)})
    s.publish(publication(one=1), UNWANTED, route="one")
    s.save("subscribe_worker_is_skipped_without_its_bit")
