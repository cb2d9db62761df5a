"""jobs.json: how a station, a worker and a sender handle jobs (WIRE.md section 9.16)."""

from cast import ALICE, NOW, OTHER, REALM, publication
from constants import K
from family import Family
from model import judge
from model_jobs import WORKER_FRAMES
from model_station import Json
from script import body

OLDER = K.flow_control | K.workers
NEWER = OLDER | K.jobs
FORGED = {"signature": ALICE.sign(b"another message")}
AMPLE = 2**53 - 1
SEEDS = {"alice": 1, "bob": 2, "carol": 4}
SUBSCRIBE = body("subscribe_worker", id=1, realm=REALM, filter="**", options={})


def job(seq: int, **change: object) -> Json:
    signed: Json = publication(one=1, seq=seq, **change)
    return signed


def summary(item: Json) -> str:
    """The receiver, the type and the most specific field, such as `bob job_offer 1`."""
    if "frame_type" not in item:
        return " ".join(f"{key} {value}" for key, value in item.items())
    details = [item[key] for key in ("detail", "reason", "outcome", "seq") if item.get(key)]
    return " ".join(map(str, [item["to"], item["frame_type"], *details[:1]]))


class Trace:
    """Builds an entry, and compares each step's output with a given summary."""

    def __init__(self, family: Family, side: str, **config: object) -> None:
        self.family, self.side, self.now = family, side, 0
        self.inputs: Json = {"config": {"side": side, **config}, "steps": []}

    def step(self, given: Json, *wanted: str) -> None:
        self.inputs["steps"].append({"at_ms": self.now, **given})
        out = judge("jobs", self.inputs)["steps"][-1]["out"]
        assert list(map(summary, out)) == list(wanted), f"{out} is not {wanted}"

    def wait(self, millis: int, *wanted: str) -> None:
        self.now += millis
        self.step({"timeout": True}, *wanted)

    def times_out(self, millis: int, *wanted: str) -> None:
        self.wait(millis - 1)
        self.wait(1, *wanted)

    def save(self, name: str) -> None:
        self.family.accept(f"{self.side}_{name}", self.inputs)


class AtStation(Trace):
    """Alice sends jobs, and the others are workers."""

    def __init__(self, family: Family, sender: int = NEWER, **workers: int) -> None:
        limits = {"publication_bytes": 1024, "topics": 100, "ones_per_link": 64}
        super().__init__(family, "station", **limits, gateways=[])
        self.last_id = 0
        for name, capabilities in {"alice": sender, **workers}.items():
            self.step({"connect": name, "seed": SEEDS[name], "capabilities": capabilities})
        for name in workers:
            self.step({"from": name, "hex": SUBSCRIBE}, f"{name} subscribed")

    def send(self, signed: Json, *wanted: str) -> None:
        self.last_id += 1
        request = body("publish", id=self.last_id, route="one", publication=signed)
        self.step({"from": "alice", "hex": request}, *wanted)

    def paced_worker(self, capabilities: int, items: int) -> None:
        """Bob subscribes with this limit."""
        self.step({"connect": "bob", "seed": SEEDS["bob"], "capabilities": capabilities | K.credit})
        limits = {"items": items, "bytes": AMPLE, "paced": "always", "since": 0}
        request = body("subscribe_paced_worker", id=1, realm=REALM, filter="**", **limits)
        self.step({"from": "bob", "hex": request}, "bob subscribed", "bob caught_up")

    def grant(self, items: int, *wanted: str) -> None:
        """The station may take a moment to use the credit, so the links are read 100 ms later."""
        request = body("credit", id=1, items=items, bytes=AMPLE)
        self.step({"from": "bob", "hex": request, "stalled": True})
        self.wait(100, *wanted)

    def says(self, name: str, kind: str, *wanted: str, number: int = 1) -> None:
        fields = {} if kind == "goodbye" else {"id": number}
        self.step({"from": name, "hex": body(kind, **fields)}, *wanted)


class AtWorker(Trace):
    """Each station accepts the subscription, and the program has not read yet."""

    def __init__(self, family: Family, *capabilities: int, **config: bool) -> None:
        super().__init__(family, "worker", stations=len(capabilities), **config)
        for station, bits in enumerate(capabilities):
            kind = "subscribe_paced_worker" if bits & K.credit else "subscribe_worker"
            self.step({"connect": station, "capabilities": bits}, f"{station} {kind}")

    def accepted(self) -> "AtWorker":
        for station in range(self.inputs["config"]["stations"]):
            self.receive(station, "subscribed")
        return self

    def receive(self, station: int, kind: str, *wanted: str, **fields: object) -> None:
        self.step({"from": station, "hex": body(kind, **fields)}, *wanted)

    def offer(self, station: int, ask: int, signed: Json, *wanted: str, number: int = 1) -> None:
        fields = {"id": number, "ask": ask, "via": "direct", "publication": signed}
        self.receive(station, "job_offer", *wanted, **fields)

    def poll(self, *wanted: str) -> None:
        self.step({"poll": True}, *wanted)


class AtSender(Trace):
    """The first job has been sent."""

    def __init__(self, family: Family, capabilities: int = NEWER) -> None:
        super().__init__(family, "sender")
        self.step({"connect": True, "capabilities": capabilities})
        self.step({"publish": True}, "publish 1 seq 1")

    def step(self, given: Json, *wanted: str) -> None:
        super().step(given, *wanted)
        self.now += 1000

    def answer(self, number: int, code: str, *wanted: str) -> None:
        fields: Json = {"outcome": code, "subscribers": int(code == "routed")}
        if code not in ("routed", "no_subscriber"):
            fields |= {"outcome": "refused", "reason": code}
        self.step({"hex": body("published", id=number, **fields)}, *wanted)

    def reconnect(self, *wanted: str) -> None:
        self.now += 8000
        self.step({"connect": True, "capabilities": NEWER}, *wanted)


def family() -> Family:
    f = Family("jobs", "WIRE.md section 9.16: jobs at a station, a worker and a sender.")
    for add in (offers, holds, ends_of_offers, drains, pushes, paced_at_station):
        add(f)
    for add in (requests, answers, worker_frames, paced_worker, resends):
        add(f)
    return f


def offered(f: Family) -> AtStation:
    """Bob has an open offer of job 1, and Carol has asked."""
    s = AtStation(f, bob=NEWER, carol=NEWER)
    s.says("bob", "job_wanted")
    s.send(job(1), "bob job_offer 1")
    s.says("carol", "job_wanted")
    return s


def offers(f: Family) -> None:
    s = offered(f)
    s.says("bob", "job_taken", "alice published routed")
    s.send(job(1), "alice published routed")
    s.save("answers_after_the_worker_and_offers_no_copy")

    s = AtStation(f, bob=NEWER)
    s.says("bob", "job_wanted")
    s.says("bob", "job_wanted")
    s.send(job(1), "bob job_offer 1")
    s.send(job(2))
    s.says("bob", "job_taken", "alice published routed")
    s.says("bob", "job_wanted", "bob job_offer 2")
    s.save("counts_a_repeated_request_but_offers_once")

    s = AtStation(f, bob=NEWER)
    s.says("bob", "job_wanted")
    s.says("bob", "job_returned")
    s.send(job(1))
    s.says("bob", "job_wanted", "bob job_offer 1")
    s.save("offers_nothing_for_a_withdrawn_request")

    s = AtStation(f, bob=NEWER)
    s.send(job(1))
    for kind in WORKER_FRAMES:
        s.says("bob", kind, number=2)
    s.says("bob", "job_taken")
    s.says("bob", "job_refused")
    s.says("bob", "job_wanted", "bob job_offer 1")
    s.save("ignores_another_id_and_an_answer_without_an_offer")

    s = offered(f)
    for seq, worker, other in ((2, "bob", "carol"), (3, "carol", "bob"), (4, "bob", "carol")):
        s.says(worker, "job_taken", "alice published routed")
        s.says(worker, "job_wanted")
        s.send(job(seq), f"{other} job_offer {seq}")
    s.save("takes_the_workers_in_turn")

    s = AtStation(f, bob=NEWER)
    s.says("bob", "job_wanted")
    s.send(job(1) | FORGED, "alice published signature_invalid")
    s.send(job(1, published_at=NOW - 1_000_000), "alice published expired")
    s.send(job(1), "bob job_offer 1")
    s.save("checks_a_job_before_it_offers_it")

    s = AtStation(f)
    offer = body("job_offer", id=1, ask=1, via="direct", publication=job(1))
    s.step({"from": "alice", "hex": offer}, "alice goodbye unknown_id")
    s.save("ends_the_link_at_an_offer_from_a_node")


def holds(f: Family) -> None:
    s = AtStation(f, bob=NEWER)
    s.send(job(1))
    s.times_out(2000, "alice published queue_full")
    s.send(job(1))
    s.says("bob", "job_wanted", "bob job_offer 1")
    s.save("holds_a_job_for_2_s_and_then_forgets_it")

    s = AtStation(f, bob=NEWER)
    s.send(job(1, published_at=NOW + 1))
    s.send(job(3))
    s.send(job(2))
    s.says("bob", "job_wanted", "bob job_offer 2")
    s.says("bob", "job_returned")
    for seq in (2, 3, 1):
        s.says("bob", "job_wanted", f"bob job_offer {seq}")
        s.says("bob", "job_taken", "alice published routed")
    s.save("offers_the_oldest_job_first_also_after_a_return")

    s = AtStation(f)
    s.send(job(1), "alice published no_subscriber")
    s.step({"connect": "bob", "seed": SEEDS["bob"], "capabilities": NEWER})
    s.step({"from": "bob", "hex": SUBSCRIBE}, "bob subscribed")
    s.says("bob", "job_wanted")
    s.send(job(1), "bob job_offer 1")
    s.save("forgets_a_job_that_found_no_worker")

    s = AtStation(f, bob=NEWER)
    s.send(job(1))
    s.step({"disconnect": "alice"})
    s.says("bob", "job_wanted")
    s.save("drops_a_held_job_with_its_senders_link")

    for kind, answer in (("job_taken", "routed"), ("job_returned", "queue_full")):
        s = AtStation(f, bob=NEWER)
        s.says("bob", "job_wanted")
        s.send(job(1), "bob job_offer 1")
        s.wait(2500)
        s.says("bob", kind, f"alice published {answer}")
        s.save(f"waits_beyond_the_hold_for_{kind}")


def ends_of_offers(f: Family) -> None:
    for kind in ("job_returned", "unsubscribe", "goodbye"):
        s = offered(f)
        s.says("bob", kind, "carol job_offer 1")
        s.says("carol", "job_taken", "alice published routed")
        s.save(f"offers_a_job_again_after_{kind}")

    s = offered(f)
    s.says("bob", "job_refused", "alice published worker_refused")
    s.save("offers_a_refused_job_to_nobody_else")

    s = offered(f)
    s.step({"disconnect": "bob"}, "alice published unconfirmed")
    s.send(job(1), "alice published unconfirmed")
    s.save("answers_unconfirmed_after_a_broken_link_and_to_a_copy")

    s = offered(f)
    s.send(job(1), "alice published unconfirmed")
    s.says("bob", "job_taken", "alice published routed")
    s.send(job(1), "alice published routed")
    s.save("answers_unconfirmed_to_a_copy_of_an_offered_job")

    s = offered(f)
    s.times_out(3000, "alice published unconfirmed")
    s.says("bob", "job_returned")
    s.save("answers_unconfirmed_after_3_s_of_silence")


def drains(f: Family) -> None:
    for kind, answer in (("job_taken", "routed"), ("job_returned", "draining")):
        s = AtStation(f, bob=NEWER)
        s.says("bob", "job_wanted")
        s.send(job(1), "bob job_offer 1")
        s.send(job(2))
        s.step({"drain": True}, "alice published draining")
        s.send(job(3), "alice published draining")
        goodbyes = ("alice goodbye draining", "bob goodbye draining")
        s.says("bob", kind, f"alice published {answer}", *goodbyes)
        s.save(f"says_goodbye_only_after_{kind}")


def pushes(f: Family) -> None:
    for name, sender, worker in (("from_a_sender", OLDER, NEWER), ("to_a_worker", NEWER, OLDER)):
        s = AtStation(f, sender, bob=worker)
        s.send(job(1), "alice published routed", "bob event")
        s.says("bob", "job_wanted")
        s.send(job(2), "alice published routed", "bob event")
        s.save(f"pushes_a_job_{name}_without_the_bit")


def paced_at_station(f: Family) -> None:
    s = AtStation(f)
    s.paced_worker(NEWER, 0)
    s.says("bob", "job_wanted")
    s.send(job(1), "bob job_offer 1")
    s.says("bob", "job_taken", "alice published routed")
    s.save("offers_a_job_to_a_paced_worker_without_credit")

    s = AtStation(f)
    s.paced_worker(NEWER, 1)
    s.send(job(1))
    s.says("bob", "job_wanted", "bob job_offer 1")
    s.says("bob", "job_taken", "alice published routed")
    s.step({"connect": "carol", "seed": SEEDS["carol"], "capabilities": OLDER})
    request = body("publish", id=1, route="one", publication=publication(OTHER, one=1))
    s.step({"from": "carol", "hex": request}, "bob event", "carol published routed")
    s.save("uses_no_credit_for_an_offer")

    s = AtStation(f)
    s.paced_worker(OLDER, 0)
    s.send(job(1))
    s.send(job(2))
    s.grant(1, "alice published routed", "bob event")
    s.times_out(1900, "alice published queue_full")
    s.save("holds_a_job_until_a_paced_worker_without_the_bit_has_credit")


def waiting(f: Family, stations: int = 1) -> AtWorker:
    """A worker whose first request stands at each station."""
    s = AtWorker(f, *[NEWER] * stations).accepted()
    s.poll(*(f"{station} job_wanted" for station in range(stations)))
    return s


def requests(f: Family) -> None:
    s = waiting(f)
    s.poll()
    s.save("asks_once_when_its_program_waits")

    s = AtWorker(f, NEWER, NEWER, OLDER)
    s.poll()
    s.receive(1, "subscribed", "1 job_wanted")
    s.receive(2, "subscribed")
    s.receive(0, "subscribed", "0 job_wanted")
    s.save("asks_each_station_with_the_bit_after_its_acceptance")

    s = waiting(f, 2)
    s.offer(0, 1, job(1), "1 job_returned")
    s.offer(1, 1, job(2))
    s.poll("0 job_taken", "job 1")
    s.poll("0 job_wanted", "1 job_wanted")
    s.offer(1, 1, job(2))
    s.poll()
    s.offer(1, 2, job(3), "0 job_returned")
    s.poll("1 job_taken", "job 3")
    s.save("withdraws_its_other_requests_and_ignores_an_offer_for_them")


def answers(f: Family) -> None:
    s = waiting(f)
    for ask, seq in enumerate((5, 2), 1):
        s.offer(0, ask, job(seq))
        s.poll("0 job_taken", f"job {seq}")
        s.wait(5000)
        s.poll("0 job_wanted")
    s.save("takes_a_job_when_its_program_reads")

    s = waiting(f)
    s.offer(0, 1, job(1))
    s.times_out(1000, "0 job_returned")
    s.poll("0 job_wanted")
    s.offer(0, 2, job(1))
    s.poll("0 job_taken", "job 1")
    s.save("returns_a_job_after_1_s_and_takes_it_later")

    s = waiting(f, 2)
    s.offer(0, 1, job(1), "1 job_returned")
    s.receive(0, "goodbye", "1 job_wanted")
    s.poll()
    s.offer(1, 2, job(1))
    s.poll("1 job_taken", "job 1")
    s.save("forgets_an_offer_at_a_goodbye_and_takes_its_job_elsewhere")

    s = waiting(f)
    s.offer(0, 1, job(1))
    s.step({"disconnect": 0})
    s.poll()
    s.save("forgets_an_offer_with_a_broken_link")

    for name, signed in (
        ("a_forged", job(1) | FORGED),
        ("an_expired", job(1, published_at=NOW - 1_000_000)),
    ):
        s = waiting(f)
        s.offer(0, 1, signed, "0 job_refused", "0 job_wanted")
        s.offer(0, 2, job(1))
        s.poll("0 job_taken", "job 1")
        s.save(f"refuses_{name}_job")


def worker_frames(f: Family) -> None:
    s = waiting(f)
    s.receive(0, "event", offset=0, publication=job(1))
    s.poll("0 job_returned", "job 1")
    s.poll("0 job_wanted")
    s.save("delivers_a_pushed_job_and_withdraws_its_request")

    s = AtWorker(f, OLDER).accepted()
    s.poll()
    s.offer(0, 1, job(1))
    s.poll()
    s.save("skips_an_offer_without_the_bit")

    s = waiting(f)
    s.offer(0, 1, job(1), "0 goodbye unknown_id", number=2)
    s.save("ends_the_link_at_an_offer_for_an_unused_id")

    for kind in WORKER_FRAMES:
        s = waiting(f)
        s.receive(0, kind, "0 goodbye unexpected_frame", id=1)
        s.save(f"ends_the_link_at_{kind}")


def paced_worker(f: Family) -> None:
    s = AtWorker(f, NEWER | K.credit, NEWER, paced=True).accepted()
    s.poll("0 job_wanted", "1 job_wanted")
    s.offer(0, 1, job(1), "1 job_returned")
    s.poll("0 job_taken", "job 1")
    s.save("asks_when_paced_without_waiting_for_caught_up")

    s = AtWorker(f, NEWER | K.credit, paced=True).accepted()
    s.receive(0, "progress", offset=0, behind_ms=0)
    s.receive(0, "caught_up", id=1)
    s.poll("0 job_wanted")
    s.offer(0, 1, job(1))
    s.poll("0 job_taken", "job 1")
    s.receive(0, "event", offset=0, publication=job(2))
    s.poll("job 2")
    s.poll("0 job_wanted")
    s.save("takes_offered_and_pushed_jobs_when_paced")


def resends(f: Family) -> None:
    for code in ("queue_full", "draining"):
        s = AtSender(f)
        s.answer(1, code, "publish 2 seq 1")
        s.answer(2, "routed", "outcome routed")
        s.save(f"resends_after_{code}")

    for code, outcome in (
        ("unconfirmed", "unknown"),
        ("worker_refused", "worker_refused"),
        ("no_subscriber", "no_worker"),
    ):
        s = AtSender(f)
        s.answer(1, code, f"outcome {outcome}")
        s.save(f"gives_up_after_{code}")

    s = AtSender(f)
    s.answer(1, "routed", "outcome routed")
    s.step({"publish": True}, "publish 2 seq 2")
    s.answer(2, "no_subscriber", "publish 3 seq 2")
    s.save("resends_after_no_subscriber_if_it_has_just_had_a_worker")

    s = AtSender(f)
    s.answer(1, "queue_full", "publish 2 seq 1")
    s.step({"disconnect": True}, "outcome unknown")
    s.reconnect()
    s.save("never_resends_after_a_broken_link")

    s = AtSender(f)
    s.step({"hex": body("goodbye", reason="draining")})
    s.reconnect("publish 1 seq 1")
    s.save("resends_after_the_goodbye_of_a_draining_station")

    for name, capabilities, reason in (
        ("another_goodbye", NEWER, "normal"),
        ("a_goodbye_without_the_bit", OLDER, "draining"),
    ):
        s = AtSender(f, capabilities)
        s.step({"hex": body("goodbye", reason=reason)}, "outcome unknown")
        s.reconnect()
        s.save(f"never_resends_after_{name}")
