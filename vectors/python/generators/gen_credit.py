"""credit.json: a station that holds its realm in memory and paces subscriptions."""

from cast import ALICE, NOW, REALM, Who, publication
from constants import K
from family import Family
from model_cbor import enc
from model_station import Json
from script import Script, body

FLOW_CONTROL, BATCH, RESEND, CREDIT, HISTORY = 1, 4, 64, 128, 256
AMPLE = 2**53 - 1
SEEDS = {"alice": 1, "bob": 2, "carol": 4}
ROUTED, UNWANTED = "published routed", "published no_subscriber"


class PacedScript(Script):
    """Alice publishes, and Bob subscribes unless a step names another node."""

    def __init__(self, family: Family, ring_items: int = 100, **more: bool) -> None:
        config = {"keep": family.name == "history", "ring_items": ring_items}
        super().__init__(family, config | more)
        self.last_ids: dict[str, int] = {}
        self.last_seqs: dict[str, int] = {}

    def connect(self, name: str, capabilities: int) -> None:
        self.last_ids[name] = 0
        self.step({"connect": name, "seed": SEEDS[name], "capabilities": capabilities})

    def send(self, name: str, kind: str, *wanted: str, **fields: object) -> None:
        self.step({"from": name, "hex": body(kind, **fields)}, *wanted)

    def request(self, name: str, kind: str, fields: Json, wanted: tuple[str, ...]) -> None:
        """A `resume` among the fields is a pair of a run's number, or `None`, and an offset."""
        self.last_ids[name] += 1
        step: Json = {"from": name}
        if "resume" in fields:
            run, offset = fields["resume"]
            fields = fields | {"resume": {"run": b"foreign!", "offset": offset}}
            step |= {} if run is None else {"run": run}
        self.step(step | {"hex": body(kind, id=self.last_ids[name], **fields)}, *wanted)

    def subscribe(self, *wanted: str, by: str = "bob", **fields: object) -> None:
        self.request(by, "subscribe", {"filter": "**", **fields}, wanted)

    def paced(self, *wanted: str, by: str = "bob", **fields: object) -> None:
        self.pace(by, "subscribe_paced", fields, wanted)

    def worker(self, *wanted: str, by: str = "bob", **fields: object) -> None:
        self.pace(by, "subscribe_paced_worker", fields, wanted)

    def pace(self, name: str, kind: str, fields: Json, wanted: tuple[str, ...]) -> None:
        limits = {"items": AMPLE, "bytes": AMPLE, "paced": "always"}
        defaults = {"realm": REALM, "filter": "**", "since": 0, **limits}
        self.request(name, kind, defaults | fields, wanted)

    def credit(self, *wanted: str, **limits: int) -> None:
        fields = {"id": self.last_ids["bob"], "items": AMPLE, "bytes": AMPLE}
        self.send("bob", "credit", *wanted, **(fields | limits))

    def unsubscribe(self) -> None:
        self.send("bob", "unsubscribe", id=self.last_ids["bob"])

    def publish(self, *wanted: str, topic: str = "a", who: Who = ALICE, **change: int) -> None:
        """Publishes the topic's next number, unless `change` has a `seq`."""
        self.last_seqs[topic] = self.last_seqs.get(topic, 0) + 1
        fields = {"seq": self.last_seqs[topic], "published_at": NOW + self.now} | change
        signed = publication(who, topic=topic, **fields)
        name = next(name for name, seed in SEEDS.items() if seed == who.seed[0])
        route = "one" if "one" in change else "all"
        self.request(name, "publish", {"route": route, "publication": signed}, wanted)


def events(*offsets: int) -> list[str]:
    return [f"event {offset}" if offset else "event" for offset in offsets]


def connected(f: Family, ring_items: int = 100, **more: bool) -> PacedScript:
    s = PacedScript(f, ring_items, **more)
    s.connect("alice", FLOW_CONTROL | RESEND | CREDIT)
    s.connect("bob", CREDIT)
    return s


def live(f: Family, ring_items: int = 100, **fields: object) -> PacedScript:
    s = connected(f, ring_items)
    s.paced("subscribed 0:0", "caught_up", by="bob", **fields)
    return s


def backlog(f: Family, topics: str, ring_items: int = 100) -> PacedScript:
    """Bob has left at offset 0, and has missed one publication for each letter of `topics`."""
    s = live(f, ring_items)
    s.unsubscribe()
    for topic in topics:
        s.publish(UNWANTED, topic=topic)
    return s


def family() -> Family:
    f = Family("credit", "WIRE.md section 9.10: paced subscriptions at a station without a store.")
    for add in (directions, limits, catching_up, anycast, uncovered, parking, workers):
        add(f)
    return f


def directions(f: Family) -> None:
    s = connected(f)
    s.send("bob", "caught_up", "goodbye unknown_id", id=1)
    s.save("caught_up_from_a_node")

    s = PacedScript(f)
    s.connect("bob", 0)
    s.paced()
    s.credit()
    s.send("bob", "caught_up", id=1)
    s.send("bob", "ping", "pong")
    s.save("the_frames_are_skipped_without_their_bit")

    s = connected(f)
    s.subscribe("subscribed 0:0")
    s.last_ids["bob"] = 0
    s.paced("goodbye id_reused")
    s.save("subscribe_paced_shares_the_ids_of_subscribe")

    s = connected(f)
    s.paced("refused not_kept", history="now")
    s.save("history_is_refused_without_a_store")


def limits(f: Family) -> None:
    s = live(f, items=2)
    for wanted in (["event 1"], ["event 2"], [], [], []):
        s.publish(ROUTED, *wanted)
    s.credit(*events(3, 4), items=4)
    s.credit("event 5", items=6)
    s.publish(ROUTED, "event 6")
    s.publish(ROUTED)
    s.save("the_item_limit_is_cumulative")

    size = len(enc(publication(topic="a")))
    for name, limit, sent in (
        ("no_event_without_bytes", 0, 0),
        ("one_byte_admits_an_event", 1, 1),
        ("events_stop_at_the_byte_limit", 2 * size, 2),
        ("the_last_event_may_exceed_the_byte_limit", 2 * size + 1, 3),
    ):
        s = live(f, bytes=limit)
        for offset in range(1, 6):
            s.publish(ROUTED, *events(offset)[: offset <= sent])
        s.credit(bytes=sent * size)
        s.credit(f"event {sent + 1}", bytes=sent * size + 1)
        s.save(name)

    s = live(f, items=3, bytes=3 * size)
    s.credit(items=1, bytes=1)
    for wanted in (["event 1"], ["event 2"], ["event 3"], [], []):
        s.publish(ROUTED, *wanted)
    s.credit(items=4, bytes=0)
    s.credit("event 4", items=0, bytes=5 * size)
    s.save("a_lower_limit_is_ignored")

    s = live(f, items=0)
    s.publish(ROUTED)
    s.credit(id=2)
    s.unsubscribe()
    s.credit()
    s.subscribe("subscribed 0:1")
    s.credit(items=0, bytes=0)
    s.publish(ROUTED, "event 2")
    s.save("credit_for_no_paced_subscription_is_ignored")

    s = live(f, items=1)
    s.publish(ROUTED, "event 1")
    s.publish(ROUTED)
    for _ in range(4):
        s.now += 10_000
        s.step({"progress": True}, "progress 1")
    s.send("bob", "ping", "pong")
    s.credit("event 2")
    s.save("progress_and_pong_need_no_credit")

    s = live(f, items=0)
    s.connect("carol", 0)
    s.subscribe("subscribed 0:0", by="carol")
    s.publish(ROUTED, "event 1")
    s.credit("event 1")
    s.save("a_subscription_without_credit_delays_no_other")


def catching_up(f: Family) -> None:
    for paced, later in (("always", []), ("replay", ["event 5"])):
        s = backlog(f, "aaa")
        s.paced("subscribed 0:3", *events(1, 2), paced=paced, items=2, resume=(0, 0))
        s.publish(ROUTED)
        s.credit("event 3", items=3)
        s.credit("event 4", "caught_up", items=4)
        s.publish(ROUTED, *later)
        s.credit(*([] if later else ["event 5"]))
        s.save(f"caught_up_comes_once_with_the_pace_{paced}")

    s = live(f, paced="replay", items=0, bytes=0)
    s.publish(ROUTED, "event 1")
    s.save("caught_up_needs_no_credit")


def anycast(f: Family) -> None:
    s = live(f, items=0)
    s.connect("carol", CREDIT)
    s.paced("subscribed 0:0", "caught_up", by="carol", items=2)
    for _ in range(2):
        s.publish(ROUTED, "event", one=1)
    s.publish("published queue_full", one=1)
    s.credit(items=1)
    s.publish(ROUTED, "event", one=1)
    s.save("anycast_passes_over_a_subscription_without_credit")

    s = live(f, items=1)
    s.publish(ROUTED, "event", one=1)
    s.publish(ROUTED)
    s.credit("event 1", items=2)
    s.save("anycast_uses_credit")


def uncovered(f: Family) -> None:
    s = backlog(f, "aaaaa", ring_items=2)
    s.paced("subscribed 0", "event 4", items=1, resume=(0, 1))
    s.credit("event 5", "caught_up")
    s.publish(ROUTED, "event 6")
    s.save("expired_and_then_what_is_retained")

    s = backlog(f, "bbaaa", ring_items=2)
    s.paced("subscribed 0", *events(2, 4, 5), "caught_up", resume=(0, 1))
    s.save("what_is_retained_starts_after_the_position")

    s = backlog(f, "aaa")
    s.paced("subscribed 0", *events(1, 2, 3), "caught_up", resume=(None, 2))
    s.save("a_foreign_position_starts_with_the_oldest")

    s = backlog(f, "aaaaa", ring_items=2)
    s.subscribe("subscribed 0", resume=(0, 1))
    s.publish(ROUTED, "event 6")
    s.save("only_the_live_stream_follows_without_pacing")


def parking(f: Family) -> None:
    def parked(**limits: int) -> PacedScript:
        """The third publication would overwrite the first, which Bob has not been sent."""
        s = connected(f, ring_items=2, any_answers=True)
        s.paced("subscribed 0:0", "caught_up", by="bob", **({"items": 0} | limits))
        for _ in range(3):
            s.publish()
        return s

    s = parked()
    s.publish()
    s.send("alice", "ping", "pong")
    s.publish(topic="b")
    s.credit("event 1", items=1)
    s.credit(*events(2, 3, 4, 5))
    s.save("a_parked_publication_delays_only_its_topic")

    s = parked()
    for offset in (1, 2, 3):
        s.wait(9_999)
        s.credit(f"event {offset}", items=offset)
        s.publish()
    s.save("a_resending_publisher_waits_while_the_subscriber_reads")

    s = parked()
    s.wait(9_999)
    s.credit(items=0)
    # A station may poll for the end of the wait.
    s.wait(501)
    s.credit("skipped overrun", *events(2, 3))
    s.save("the_wait_ends_after_10_s_without_new_credit")

    for spent, raised in (("items", "bytes"), ("bytes", "items")):
        s = parked(**{spent: 0, raised: 1})
        s.wait(9_999)
        s.credit(**{spent: 0, raised: 2})
        s.wait(501)
        s.credit("skipped overrun", *events(2, 3))
        s.save(f"more_{raised}_without_{spent}_do_not_extend_the_wait")


def workers(f: Family) -> None:
    def watched() -> PacedScript:
        """Carol's paced subscription has credit, but only watches."""
        s = PacedScript(f)
        s.connect("alice", FLOW_CONTROL)
        s.connect("bob", CREDIT | K.workers)
        s.connect("carol", CREDIT | K.workers)
        s.paced("subscribed 0:0", "caught_up", by="carol")
        return s

    s = watched()
    s.publish(UNWANTED, one=1)
    s.worker("subscribed 0:0", "caught_up")
    s.publish(ROUTED, "event", one=1)
    s.publish(ROUTED, *events(1, 1))
    s.save("a_paced_worker_gets_anycasts_and_a_paced_watcher_none")

    s = watched()
    s.worker("subscribed 0:0", "caught_up", items=1)
    s.publish(ROUTED, "event", one=1)
    s.publish("published queue_full", one=1)
    s.credit(items=2)
    s.publish(ROUTED, "event", one=1)
    s.save("a_watcher_does_not_stand_in_for_a_paced_worker_without_credit")
