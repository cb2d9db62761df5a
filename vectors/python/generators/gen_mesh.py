"""mesh.json: the frames that a station exchanges with its peers."""

from cast import ALICE, REALM, frame, publication
from constants import K
from family import Family
from model_cbor import enc
from model_mesh import mesh_id
from model_peer import NODE_FRAMES, Entry, entry_of
from model_station import Json
from script import Script, body

# The seeds of the peers' keys.
PEERS = {"p": 4, "q": 5}
ROUTED, UNWANTED = "published routed", "published no_subscriber"
ACK, HOLE = "interest_ack", "skipped peer_interrupted"
UNEXPECTED = "goodbye unexpected_frame"
A, B, C = map(entry_of, "abc")


class MeshScript(Script):
    """Alice publishes and Bob subscribes at a station whose peers have just connected."""

    def __init__(self, family: Family, peers: str = "p", bits: int = 0, **config: object) -> None:
        limits = {"claims_per_peer": 100, "peer_ring_items": 100}
        super().__init__(family, {"peers": [PEERS[name] for name in peers], **limits, **config})
        self.peers = peers
        self.last_id = 0
        self.step({"connect": "alice", "seed": 1})
        self.step({"connect": "bob", "seed": 2})
        for name in peers:
            announced = {"capabilities": bits} if bits else {}
            self.step({"connect": name, "seed": PEERS[name], **announced}, "feed_open")

    def send(self, kind: str, *wanted: str, by: str = "p", **fields: object) -> None:
        self.step({"from": by, "hex": enc(frame(kind, **fields)).hex()}, *wanted)

    def opened(self) -> "MeshScript":
        """Opens both feeds of every peer. The station's `feed_sync` stays unanswered."""
        for run, name in enumerate(self.peers):
            self.send("feed_open", f"subscribed {run}:0", by=name)
            self.answer_open("feed_sync", by=name)
        return self

    def answer_open(self, *wanted: str, by: str = "p", run: int = 7, end: int = 0) -> None:
        resume = {"outcome": "resumed", "count": 1} if end else {"outcome": "none"}
        position = {"run": run.to_bytes(8, "big"), "offset": end}
        self.send("subscribed", *wanted, by=by, id=1, resume=resume, position=position)

    def reconnect(self, read: int = 0) -> None:
        self.step({"connect": "p", "seed": PEERS["p"]}, f"feed_open 7:{read}")

    def resume(self, offset: int, *wanted: str) -> None:
        self.step({"resume": "p", "run": 0, "offset": offset}, *wanted)

    def interest(
        self, versions: tuple[int, int], add: list[Entry], remove: list[Entry], *wanted: str
    ) -> None:
        old, new = versions
        self.send("interest", *wanted, add=add, remove=remove, from_version=old, to_version=new)

    def claim(self, *entries: Entry) -> "MeshScript":
        """Every peer sends this full set."""
        for name in self.peers:
            for old, add in enumerate((list(entries), [])):
                delta = {"add": add, "remove": [], "from_version": old, "to_version": old + 1}
                self.send("interest", ACK, by=name, **delta)
        return self

    def ask(self, pattern: str, *wanted: str) -> None:
        self.last_id += 1
        request = body("subscribe", id=self.last_id, filter=pattern)
        self.step({"from": "bob", "hex": request}, *wanted)

    def subscribe(self, pattern: str = "a") -> "MeshScript":
        self.ask(pattern, *["interest"] * len(self.peers))
        for name in self.peers[:-1]:
            self.step({"confirm": name})
        self.step({"confirm": self.peers[-1]}, f"subscribed {len(self.peers)}:0")
        return self

    def publish(self, topic: str, *wanted: str, **change: object) -> None:
        self.last_id += 1
        signed = publication(**{"topic": topic, "seq": self.last_id, **change})
        route = "one" if "one" in change else "all"
        self.send("publish", *wanted, by="alice", id=self.last_id, route=route, publication=signed)

    def event(self, offset: int, *wanted: str, signed: Json | None = None) -> None:
        signed = signed or publication(topic="a", seq=offset)
        self.send("event", *wanted, id=1, via="mesh", offset=offset, publication=signed)

    def progress(self, offset: int, *wanted: str) -> None:
        self.send("progress", *wanted, id=1, offset=offset, behind_ms=0)


def family() -> Family:
    f = Family("mesh", "WIRE.md section 9.6: interest, feeds, holes and anycast between stations.")
    for add in (frame_order, names, versions, claims, replays, reading, answers, holes, anycast):
        add(f)
    workers(f)
    return f


def frame_order(f: Family) -> None:
    for kind in (*NODE_FRAMES, "feed_open", "subscribed"):
        s = MeshScript(f).opened()
        s.step({"from": "p", "hex": body(kind)}, UNEXPECTED)
        s.save(f"{kind}_with_open_feeds")
    for kind in ("feed_sync", "interest", "event", "progress"):
        s = MeshScript(f)
        s.step({"from": "p", "hex": body(kind)}, UNEXPECTED)
        s.save(f"{kind}_before_the_feeds_open")
    for kind in ("event", "progress"):
        s = MeshScript(f).opened()
        s.step({"from": "p", "hex": body(kind, id=2)}, "goodbye unknown_id")
        s.save(f"{kind}_with_another_id")
    s = MeshScript(f)
    for kind in ("feed_open", "feed_sync", "interest_ack", "interest_idle"):
        s.step({"from": "alice", "hex": body(kind)})
    s.save("mesh_frames_from_a_node_are_skipped")


def names(f: Family) -> None:
    for own, other, wanted in (
        ("blue", "blue", "subscribed 0:0"),
        ("blue", "green", "goodbye normal"),
        ("blue", "", "subscribed 0:0"),
        ("", "green", "subscribed 0:0"),
    ):
        s = MeshScript(f, name=own) if own else MeshScript(f)
        s.send("feed_open", wanted, by="p", **({"mesh": mesh_id(other)} if other else {}))
        s.save(f"{own or 'unnamed'}_meets_{other or 'unnamed'}")


def versions(f: Family) -> None:
    for name, numbers, answer, result in (
        ("the_next_delta_applies", (2, 3), [ACK], [UNWANTED]),
        ("a_delta_may_skip_versions", (2, 9), [ACK], [UNWANTED]),
        ("a_repeated_version_is_ignored", (1, 2), [], [ROUTED, "event 1"]),
        ("a_late_full_set_is_ignored", (0, 1), [], [ROUTED, "event 1"]),
        ("a_delta_from_the_future", (3, 4), ["interest_wanted"], [ROUTED, "event 1"]),
        ("an_overlapping_delta", (1, 3), ["interest_wanted"], [ROUTED, "event 1"]),
    ):
        s = MeshScript(f).opened().claim(A)
        s.interest(numbers, [], [A], *answer)
        s.publish("a", *result)
        s.save(name)

    s = MeshScript(f).opened().claim(A)
    s.interest((2, 3), [A], [A], ACK)
    s.publish("a", ROUTED, "event 1")
    s.save("remove_applies_before_add")

    s = MeshScript(f).opened().claim(A, B)
    s.interest((0, 3), [C], [], ACK)
    s.interest((3, 4), [B], [], ACK)
    s.publish("a", ROUTED, "event 1")
    s.interest((4, 5), [], [], ACK)
    s.publish("a", UNWANTED)
    s.publish("b", ROUTED, "event 2")
    s.publish("c", ROUTED, "event 3")
    s.save("a_full_set_replaces_the_claims_at_its_end")


def claims(f: Family) -> None:
    foreign, exact = {"realm": bytes(32), "filter": "**"}, {"realm": REALM, "filter": "b"}
    s = MeshScript(f, "pq").opened().claim(entry_of("a/*"), entry_of("a/b"), foreign, exact)
    s.publish("a/b", ROUTED, "event 1", "event 1")
    s.publish("a/c", ROUTED, "event 2", "event 2")
    s.publish("b", ROUTED, "event 3", "event 3")
    s.publish("c", UNWANTED)
    s.save("one_event_per_peer_with_a_matching_claim")

    s = MeshScript(f, claims_per_peer=2).opened().claim(A, B, *map(entry_of, "cdefghi"), A)
    s.publish("c", UNWANTED)
    s.interest((2, 3), [C], [B], ACK)
    s.publish("c", ROUTED, "event 1")
    s.save("claims_over_the_limit_are_dropped")

    s = MeshScript(f).opened().claim(A)
    s.send("interest_idle", entries=[A])
    s.publish("a", UNWANTED, "event 1")
    s.publish("a", UNWANTED, one=1)
    s.interest((2, 3), [A], [], ACK)
    s.publish("a", ROUTED, "event 2", one=1)
    s.save("an_idle_claim_is_fed_but_not_counted")


def replays(f: Family) -> None:
    for name, away_ms, offset, wanted in (
        ("nothing_to_replay", 0, 3, ["subscribed 0:3"]),
        ("a_full_feed_replays", 119_999, 1, ["event 2", "event 3", "subscribed 0:3"]),
        ("evicted_events_are_omitted", 0, 0, ["event 2", "event 3", "subscribed 0:3"]),
        ("a_position_past_the_end_starts_a_run", 0, 4, ["subscribed 1:0"]),
        ("a_feed_is_discarded_after_two_minutes", 120_000, 1, ["subscribed 1:0"]),
    ):
        s = MeshScript(f, peer_ring_items=2).opened().claim(A)
        s.publish("a", ROUTED, "event 1")
        s.step({"disconnect": "p"})
        s.publish("a", ROUTED)
        s.publish("a", ROUTED)
        s.wait(away_ms)
        s.reconnect()
        s.resume(offset, *wanted)
        if "subscribed 0:3" in wanted:
            s.send("feed_sync", "progress 3", offset=3)
            s.publish("a", ROUTED, "event 4")
        else:
            s.publish("a", UNWANTED)
        s.interest((0, 1), [], [], ACK)
        s.save(name)


def reading(f: Family) -> None:
    s = MeshScript(f, "pq").opened().claim(A).subscribe()
    s.event(1, "event 1")
    s.event(2, signed=publication(topic="a"))
    s.publish("a", ROUTED, "event 1", "event 1", seq=1)
    s.save("an_event_is_delivered_once_and_forwarded_only_if_a_node_submits_it")

    s = MeshScript(f).opened().subscribe()
    s.event(1, signed=publication(topic="a") | {"signature": ALICE.sign(b"another message")})
    s.event(2, "event 1")
    s.save("a_forged_event_leaves_no_hole")

    s = MeshScript(f).opened()
    s.event(1)
    s.event(1, "goodbye bad_field")
    s.save("an_offset_must_not_repeat")

    s = MeshScript(f).opened()
    s.event(1)
    s.wait(300)
    s.progress(1)
    s.wait(4999)
    s.wait(1, "feed_sync 1")
    s.progress(0, "goodbye bad_field")
    s.save("feed_sync_repeats_and_progress_must_not_go_back")


def answers(f: Family) -> None:
    s = MeshScript(f).opened().subscribe("a/*")
    s.ask("a/*", "subscribed 1:0")
    s.send("interest_wanted", "interest")
    s.step({"confirm": "p"})
    s.save("a_claim_is_sent_once_and_again_on_request")

    s = MeshScript(f).opened().subscribe("b")
    s.ask("a", "interest")
    s.wait(999)
    s.wait(1, "subscribed 1:0")
    s.wait(700)
    s.step({"confirm": "p"}, HOLE)
    s.save("a_late_confirmation_is_a_hole_for_its_filter")


def holes(f: Family) -> None:
    def synced() -> MeshScript:
        """The horizon is at 5 s, and the time is 6 s."""
        s = MeshScript(f).opened().subscribe()
        s.progress(0)
        s.wait(5000, "feed_sync")
        s.wait(1000)
        s.event(1, "event 1")
        s.progress(1)
        return s

    s = synced()
    s.event(3, "event 3", HOLE)
    s.save("a_jump_in_the_offsets_is_a_hole")

    s = synced()
    s.wait(5000, "feed_sync 1")
    s.progress(2, HOLE)
    s.save("progress_reveals_the_loss_of_the_last_event")

    s = synced()
    s.step({"disconnect": "p"})
    s.wait(118_999)
    s.wait(1, HOLE)
    s.wait(120_000, HOLE)
    s.save("an_absent_peer_is_a_hole_every_two_minutes")

    for name, restarted in (("a_resumed_feed_is_no_hole", False), ("a_new_run_is_a_hole", True)):
        s = synced()
        s.step({"disconnect": "p"})
        s.wait(30_000)
        s.reconnect(read=1)
        s.resume(0, "subscribed 0:0")
        if restarted:
            s.answer_open("feed_sync", "interest", run=8)
            s.step({"confirm": "p"}, HOLE)
        else:
            s.answer_open("feed_sync 1", "interest", end=2)
            s.event(2, "event 2")
            s.step({"confirm": "p"})
        s.save(name)


def anycast(f: Family) -> None:
    s = MeshScript(f, "pq").opened().claim(A).subscribe()
    for event in ("event", "event 1", "event 1", "event", "event 2", "event 2"):
        s.publish("a", ROUTED, event, one=1)
    s.save("anycast_rotates_over_subscriptions_and_peers")

    s = MeshScript(f, "pq").opened().claim(A)
    s.step({"disconnect": "p"})
    for offset in (1, 2):
        s.publish("a", ROUTED, f"event {offset}", one=1)
    s.save("anycast_passes_over_a_peer_without_a_link")

    s = MeshScript(f, "pq").opened().claim(A, B).subscribe()
    s.event(1, signed=publication(topic="b", one=1))
    for offset in (2, 3):
        s.event(offset, "event", signed=publication(topic="a", seq=100 + offset, one=1))
    s.publish("a", ROUTED, "event", one=1)
    s.save("anycast_from_a_peer_stays_local_and_has_its_own_pointer")


def workers(f: Family) -> None:
    s = MeshScript(f, bits=K.workers).opened().claim(A)
    s.publish("a", UNWANTED, one=1)
    s.send("interest_worker", ACK, add=[A], remove=[], from_version=2, to_version=3)
    s.publish("a", ROUTED, "event 1", one=1)
    s.interest((3, 4), [A], [], ACK)
    s.publish("a", UNWANTED, one=1)
    s.publish("a", ROUTED, "event 2")
    s.save("only_the_claim_of_a_worker_attracts_anycast")

    for name, bits, kind, claim, wanted in (
        ("a_worker_gets_the_anycast_of_a_peer", K.workers, "_worker", "_worker", ["event"]),
        ("a_watcher_gets_no_anycast_of_a_peer", K.workers, "", "", []),
        ("a_peer_without_workers_gets_a_plain_claim", 0, "_worker", "", ["event"]),
        ("a_watcher_gets_the_anycast_of_a_peer_without_workers", 0, "", "", ["event"]),
    ):
        s = MeshScript(f, bits=bits).opened()
        s.step({"connect": "carol", "seed": 6, "capabilities": K.workers})
        request = {"id": 1, "realm": REALM, "filter": "a", "options": {}}
        s.send(f"subscribe{kind}", f"interest{claim}", by="carol", **request)
        s.step({"confirm": "p"}, "subscribed 1:0")
        s.event(1, *wanted, signed=publication(topic="a", one=1))
        s.save(name)
