"""node.json: the frames that a node sends to its station."""

from cast import BOB, REALM, TOPIC, publication
from family import Family
from gen_extensions import EXAMPLES
from gen_frames import OPENING
from script import Script, body


class NodeScript(Script):
    def __init__(self, family: Family, **link: int) -> None:
        super().__init__(family, {"realm": REALM.hex(), "filter": TOPIC})
        self.step({"connect": True, **link}, "subscribe")

    def receive(self, kind: str, *wanted: str, **change: object) -> None:
        self.step({"hex": body(kind, **change)}, *wanted)

    def accept(self, offset: int, outcome: str = "none", run: int = 1, **more: int) -> None:
        position = {"run": run.to_bytes(8, "big"), "offset": offset}
        self.receive("subscribed", resume={"outcome": outcome, **more}, position=position)

    def event(self, offset: int) -> None:
        self.receive("event", offset=offset, publication=publication(BOB, seq=offset))

    def reconnect(self, position: str) -> None:
        self.step({"disconnect": True})
        self.now += 30_000
        self.step({"connect": True}, f"subscribe {position}")

    def times_out(self, millis: int, detail: str) -> None:
        self.wait(millis - 1)
        self.wait(1, f"goodbye {detail}")


def accepted(f: Family) -> NodeScript:
    """A node whose subscription was accepted at offset 10."""
    s = NodeScript(f)
    s.accept(10)
    return s


def replaying(f: Family) -> NodeScript:
    """A node that resumed from offset 10 and was promised four events up to offset 20."""
    s = accepted(f)
    s.reconnect("1:10")
    s.accept(20, "resumed", count=4)
    return s


def family() -> Family:
    f = Family("node", "WIRE.md section 9: the frames that a node sends.")
    for add in (directions, positions, deadlines, credit_directions):
        add(f)
    return f


def directions(f: Family) -> None:
    for kinds, wanted in (
        (["ping"], ["pong"]),
        (["refused", "event", "progress", "skipped", "pong", "goodbye", "put_record"], []),
        (["subscribe", "unsubscribe", "publish"], ["goodbye unexpected_frame"]),
        (["interest", "interest_wanted", *OPENING], ["goodbye unexpected_frame"]),
    ):
        for kind in kinds:
            s = accepted(f)
            s.receive(kind, *wanted)
            s.save(f"{kind}_from_a_station")


def credit_directions(f: Family) -> None:
    """The node's one subscription has the id 1, so it never used the id 2."""
    for kind, capabilities, detail in (
        ("subscribe_paced", 128, "unexpected_frame"),
        ("subscribe_tallied", 8320, "unexpected_frame"),
        ("credit", 128, "unexpected_frame"),
        ("caught_up", 128, "unknown_id"),
        ("replayed", 384, "unknown_id"),
        ("checkpoint", 384, "unknown_id"),
    ):
        fields = EXAMPLES[kind][1] | {"id": 2}
        s = NodeScript(f, capabilities=capabilities)
        s.receive(kind, f"goodbye {detail}", **fields)
        s.save(f"{kind}_from_a_station_with_its_bit")

        s = NodeScript(f)
        s.receive(kind, **fields)
        s.save(f"{kind}_from_a_station_without_its_bit")


def positions(f: Family) -> None:
    s = accepted(f)
    s.reconnect("1:10")
    s.accept(3, "expired", run=2, oldest=1)
    s.reconnect("2:3")
    s.save("resume_from_the_given_position_after_none_and_expired")

    for read, position in enumerate((10, 11, 12, 13, 20)):
        s = replaying(f)
        for offset in range(11, 11 + read):
            s.event(offset)
        s.reconnect(f"1:{position}")
        s.save(f"resume_after_{read}_of_4_replayed_events")

    s = accepted(f)
    s.reconnect("1:10")
    s.accept(20, "resumed", count=0)
    s.reconnect("1:20")
    s.save("resume_after_an_empty_replay")

    s = accepted(f)
    s.event(12)
    s.receive("progress", offset=17)
    s.reconnect("1:17")
    s.save("progress_advances_the_position")

    s = accepted(f)
    s.event(12)
    s.receive("progress", offset=11)
    s.receive("event", offset=0, publication=publication(BOB, one=1))
    s.receive("skipped")
    s.reconnect("1:12")
    s.save("a_lower_offset_anycast_and_skipped_leave_the_position")


def deadlines(f: Family) -> None:
    s = NodeScript(f)
    s.wait(20_000)
    s.receive("ping", "pong")
    s.times_out(10_000, "subscribe_unanswered")
    s.save("an_unanswered_subscribe_ends_the_link")

    s = NodeScript(f)
    s.wait(29_999)
    s.accept(10)
    s.times_out(30_000, "subscription_silent")
    s.save("a_silent_subscription_ends_the_link")

    for kind in ("event", "progress", "skipped"):
        s = accepted(f)
        s.wait(20_000)
        s.receive(kind)
        s.times_out(30_000, "subscription_silent")
        s.save(f"{kind}_restarts_the_deadline")

    s = replaying(f)
    s.wait(20_000)
    s.receive("progress", offset=10)
    s.times_out(10_000, "subscription_silent")
    s.save("progress_does_not_count_during_a_replay")

    for name, answered, left_ms in (("oldest", 2, 20_000), ("newest", 3, 10_000)):
        s = accepted(f)
        s.step({"publish": 1}, "publish")
        s.step({"publish": 2}, "publish")
        s.wait(10_000)
        s.receive("published", id=answered)
        s.wait(10_000)
        s.receive("progress")
        s.times_out(left_ms, "publish_unanswered")
        s.save(f"only_the_{name}_publish_is_answered")
