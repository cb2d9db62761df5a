"""peer_logs.json and history_reader.json: outstanding peers, and the reasons of gaps."""

from cast import NOW, REALM, Who, publication
from family import Family
from gen_credit import AMPLE, BATCH, CREDIT, FLOW_CONTROL, HISTORY
from model import judge
from model_peer_logs import CHECKED_POSITIONS, FIRST_STATION, PEER_LOGS
from model_station import Json
from script import body

MESH = 2
# A station whose peers accept no claim answers a subscription after this time.
STEP_MS = 1000
KEPT = BATCH | CREDIT | HISTORY
SEEDS = {"bob": 2, "carol": 4, "p": 5, "q": 6}
START = {"run": b"peer log", "offset": 0}
ACCEPTED = {"resume": {"outcome": "none"}, "position": START}


class Trace:
    """Compares the output of each step with a summary, such as `bob outstanding [5]`."""

    def __init__(self, family: Family, **config: object) -> None:
        self.family = family
        self.inputs: Json = {"config": config, "steps": []}

    def step(self, given: Json, *wanted: str) -> None:
        self.inputs["steps"].append({"at_ms": STEP_MS * len(self.inputs["steps"]), **given})
        out = judge(self.family.name, self.inputs)["steps"][-1]["out"]
        assert [" ".join(map(str, item.values())) for item in out] == list(wanted), out

    def send(self, sender: str | int, frames: list[str], *wanted: str) -> None:
        self.step({"from": sender, "frames": frames}, *wanted)

    def save(self, name: str) -> None:
        self.family.accept(name, self.inputs)


def after_progress(kind: str, number: int, offset: int = 0) -> list[str]:
    return [body("progress", id=number, offset=offset, behind_ms=0), body(kind, id=number)]


class StationTrace(Trace):
    def join(self, peer: str, bits: int = PEER_LOGS) -> None:
        """The peer connects, and accepts the request for its log."""
        capabilities = FLOW_CONTROL | MESH | KEPT | bits
        link = {"connect": peer, "seed": SEEDS[peer], "capabilities": capabilities}
        self.step(link, f"{peer} subscribe_paced")
        self.send(peer, [body("subscribed", id=2, **ACCEPTED)])

    def replayed(self, peer: str, *wanted: str, offset: int = 0) -> None:
        self.send(peer, after_progress("replayed", 2, offset), *wanted)

    def read(self, node: str, *wanted: str, history: str = "since", bits: int = PEER_LOGS) -> None:
        self.step({"connect": node, "seed": SEEDS[node], "capabilities": KEPT | bits})
        limits = {"items": AMPLE, "bytes": AMPLE, "paced": "always", "since": NOW}
        request = body("subscribe_paced", id=1, realm=REALM, filter="**", history=history, **limits)
        self.send(node, [request], *wanted)


def synced(f: Family, peers: str = "p", bits: int = PEER_LOGS) -> StationTrace:
    """Each peer has sent the first `replayed` of its link."""
    s = StationTrace(f, peers=[SEEDS[peer] for peer in peers])
    for peer in peers:
        s.join(peer, bits)
        s.replayed(peer)
    return s


def stations() -> Family:
    f = Family("peer_logs", "WIRE.md section 9.12: a station names the peers that are outstanding.")
    waits, done = ("bob outstanding [5]", "bob replayed"), "bob outstanding []"
    for history in ("since", "last"):
        s = synced(f)
        s.read("bob", *waits, "p log_sync", history=history)
        s.replayed("p", done)
        s.save(f"the_history_{history}_asks_the_peer")

    s = synced(f)
    s.read("bob", "bob replayed", history="now")
    s.step({"disconnect": "p"}, waits[0])
    s.save("the_history_now_asks_nobody")

    s = synced(f, "pq")
    s.read("bob", "bob outstanding [5, 6]", "bob replayed", "p log_sync", "q log_sync")
    s.replayed("q", waits[0])
    s.replayed("p", done)
    s.save("each_peer_leaves_the_list_by_itself")

    s = synced(f)
    s.read("bob", *waits, "p log_sync")
    event = body("event", id=2, via="mesh", offset=1, publication=publication())
    s.send("p", [event, *after_progress("replayed", 2, 1)], "bob event 1", done)
    s.save("a_peer_leaves_the_list_after_its_entries")

    s = synced(f)
    s.read("bob", *waits, "p log_sync")
    s.read("carol", "carol outstanding [5]", "carol replayed")
    s.replayed("p", done, "p log_sync")
    s.replayed("p", "carol outstanding []")
    s.save("an_answer_counts_only_for_earlier_requests")

    s = StationTrace(f, peers=[5])
    s.join("p")
    s.read("bob", *waits)
    s.replayed("p", "p log_sync")
    s.replayed("p", done)
    s.save("log_sync_waits_for_the_first_replayed")

    s = StationTrace(f, peers=[5])
    s.read("bob", *waits)
    s.join("p")
    s.replayed("p", done)
    s.step({"disconnect": "p"}, waits[0])
    s.save("a_peer_without_a_link_is_outstanding")

    s = synced(f, bits=0)
    s.read("bob", "bob replayed")
    s.save("a_peer_without_peer_logs_is_not_asked")

    s = StationTrace(f, peers=[5])
    s.read("bob", "bob replayed", bits=0)
    s.save("a_node_without_peer_logs_gets_no_list")
    return f


def listing(*seeds: int) -> list[str]:
    return [body("outstanding", id=1, peers=b"".join(Who(seed).id for seed in seeds))]


def reader(f: Family, count: int = 1, **config: object) -> Trace:
    """The first station has accepted the subscription."""
    s = Trace(f, **{"stations": count, "capabilities": KEPT | PEER_LOGS, **config})
    s.send(0, [body("subscribed", id=1, **ACCEPTED)])
    return s


def readers() -> Family:
    f = Family("history_reader", "WIRE.md sections 9.11 and 9.12: a node's notices about a log.")
    end = after_progress("replayed", 1) + after_progress("caught_up", 1)
    for history in ("since", "last"):
        s = reader(f, history=history)
        s.send(0, listing(5, 6) + end)
        s.send(0, listing(5))
        s.send(0, listing(), "caught_up")
        s.send(0, listing(5))
        s.send(0, listing())
        s.save(f"the_history_{history}_waits_for_every_peer")

    s = reader(f, history="now")
    s.send(0, listing(5) + end, "caught_up")
    s.save("the_history_now_does_not_wait")

    s = reader(f, history="since", capabilities=KEPT)
    s.send(0, listing(5) + end, "caught_up")
    s.save("the_list_is_skipped_without_its_bit")

    first, second = FIRST_STATION, FIRST_STATION + 1
    for name, one, other, wanted in (
        ("each_peer_brings_its_own_part", [second], [first], ["caught_up"]),
        ("another_station_has_the_part", [5], [6], ["caught_up"]),
        ("both_stations_lack_the_part", [5], [5], []),
        ("a_list_of_7_is_complete", [5], list(range(10, 17)), ["caught_up"]),
        ("a_list_of_8_may_hide_the_peer", [5], list(range(10, 18)), []),
    ):
        s = reader(f, 2, history="since")
        s.send(0, listing(*one) + end)
        s.send(1, [body("subscribed", id=1, **ACCEPTED), *listing(*other)])
        s.send(1, end, *wanted)
        s.save(name)

    for name, capabilities, count, reason in (
        ("an_overrun_without_a_count_is_damage", KEPT, 0, "damaged"),
        ("an_overrun_with_a_count_is_no_damage", KEPT, 1, "station_skipped"),
        ("a_link_without_history_knows_no_damage", BATCH | CREDIT, 0, "station_skipped"),
        ("a_backbone_knows_no_damage", KEPT | CHECKED_POSITIONS, 0, "station_skipped"),
    ):
        s = reader(f, capabilities=capabilities)
        ages = {"from": 0, "to": 0}
        s.send(0, [body("skipped", id=1, count=count, reason="overrun", **ages)], f"gap {reason}")
        s.save(name)

    for name, peer, reason in (
        ("the_peer_of_all_ones_is_a_restore", b"\xff" * 32, "restored"),
        ("the_peer_of_all_zeros_is_no_restore", bytes(32), "peer_interrupted"),
        ("a_named_peer_is_no_restore", Who(5).id, "peer_interrupted"),
    ):
        s = reader(f)
        hole = {"from": 0, "to": 0, "count": 0, "reason": "peer_interrupted", "peer": peer}
        s.send(0, [body("skipped", id=1, **hole)], f"gap {reason}")
        s.save(name)
    return f
