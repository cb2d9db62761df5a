"""Jobs as a station, a worker and a sender handle them: WIRE.md section 9.16, for one topic."""

from collections import Counter
from dataclasses import dataclass
from typing import Any

import model_wire as wire
from cast import NOW, REALM, TOPIC
from constants import K
from model_cbor import Refused
from model_frames import read_frame
from model_station import Json, Link, Station

WORKER_FRAMES = ("job_wanted", "job_taken", "job_returned", "job_refused")
# The answers that a sender reports under another name.
OUTCOMES = {"unconfirmed": "unknown", "no_subscriber": "no_worker"}


def tbs_of(frame: Json) -> Any:
    return wire.read_tbs(frame["publication"]["tbs"], "payload")


@dataclass(eq=False)
class Job:
    sender: Link
    frame: Json
    held_until: int
    # The worker that has its open offer, and the time by which that must answer.
    worker: Link | None = None
    answer_by: int = 0

    @property
    def tbs(self) -> bytes:
        return bytes(self.frame["publication"]["tbs"])

    def rank(self) -> tuple[int, int]:
        fields = tbs_of(self.frame)
        return fields["published_at"], fields["seq"]


class JobStation(Station):
    """Each link has at most one subscription, and has no transit time."""

    def __init__(self, config: Json) -> None:
        super().__init__(config)
        # In the order of their arrival.
        self.jobs: list[Job] = []
        # The links whose request stands, in the order of their turns.
        self.asking: list[Link] = []
        # The number of `job_wanted` frames of each node.
        self.asks: dict[bytes, int] = {}
        # The answer for each `tbs` that may have run.
        self.remembered: dict[bytes, str] = {}
        # The limit on items of each node with a paced subscription. Its bytes never run out.
        self.limits: dict[bytes, int] = {}
        self.events: Counter[bytes] = Counter()

    def step(self, step: Json) -> Json:
        self.now = step["at_ms"]
        for job in list(self.jobs):
            if job.worker and job.answer_by <= self.now:
                self.settle(job, "unconfirmed")
        self.refuse_held_jobs()
        if "disconnect" in step:
            self.end_link(self.links.pop(step["disconnect"]), "unconfirmed")
        return super().step(step)

    def read_links(self) -> list[Json]:
        self.refuse_held_jobs()
        self.place_jobs()
        out = []
        for name, link in sorted(self.links.items()):
            if self.draining and not any(link in (job.sender, job.worker) for job in self.jobs):
                link.send("goodbye", reason="draining", detail="")
                del self.links[name]
            out += [{"to": name, **frame} for frame in link.unread]
            link.unread.clear()
        self.frames += len(out)
        return out

    def receive(self, link: Link, body: bytes) -> None:
        kind, frame = read_frame(body, "open", link.capabilities)
        if frame is None:
            return
        if kind == "job_offer":
            link.send("goodbye", reason="protocol_error", detail="unknown_id")
        elif kind == "goodbye":
            self.end_link(link, None)
        elif kind == "publish" and frame["route"] == "one":
            self.accept(link, frame)
        elif kind == "subscribe_paced_worker":
            self.subscribe(link, kind, frame)
            self.limits[link.node] = frame["items"]
            link.send("caught_up", id=frame["id"])
        elif kind == "credit":
            self.limits[link.node] = max(self.limits[link.node], frame["items"])
        elif kind in (*WORKER_FRAMES, "unsubscribe"):
            if frame["id"] in link.workers & set(link.filters):
                self.hear(link, kind)
        else:
            super().receive(link, body)

    def accept(self, link: Link, frame: Json) -> None:
        job = Job(link, frame, self.now + K.jobs_hold_ms)
        self.jobs.append(job)
        try:
            wire.verify_publication(frame["publication"], NOW + self.now)
        except Refused as fault:
            self.settle(job, fault.reason)
            return
        if job.tbs in self.remembered:
            self.settle(job, self.remembered[job.tbs])
        elif any(other.tbs == job.tbs for other in self.jobs[:-1]):
            self.answer_sender(job, "unconfirmed")
        elif not self.workers() and not self.draining:
            self.settle(job, "no_subscriber")

    def workers(self) -> list[Link]:
        return [link for link in self.links.values() if link.workers & set(link.filters)]

    def has_credit(self, link: Link) -> bool:
        return link.node not in self.limits or self.events[link.node] < self.limits[link.node]

    def hear(self, link: Link, kind: str) -> None:
        """Handles what a worker says about its subscription."""
        job = next((job for job in self.jobs if job.worker is link), None)
        if kind == "job_wanted":
            self.asks[link.node] = self.asks.get(link.node, 0) + 1
            if not job and link not in self.asking:
                self.asking.append(link)
        elif kind in ("job_returned", "unsubscribe"):
            self.asking = [other for other in self.asking if other is not link]
            if job:
                job.worker = None
            if kind == "unsubscribe":
                link.filters.clear()
        elif job:
            self.settle(job, "routed" if kind == "job_taken" else "worker_refused")

    def end_link(self, link: Link, answer: str | None) -> None:
        """Without an `answer`, the open offer of the link goes back."""
        for job in list(self.jobs):
            if job.worker is link and answer:
                self.settle(job, answer)
            elif job.sender is link and not job.worker:
                self.jobs.remove(job)
        self.hear(link, "unsubscribe")

    def refuse_held_jobs(self) -> None:
        for job in list(self.jobs):
            if not job.worker and (self.draining or job.held_until <= self.now):
                self.settle(job, "draining" if self.draining else "queue_full")

    def place_jobs(self) -> None:
        for job in sorted((job for job in self.jobs if not job.worker), key=Job.rank):
            bit = job.sender.capabilities & K.jobs
            pushed = [worker for worker in self.workers() if not worker.capabilities & bit]
            pushed = list(filter(self.has_credit, pushed))
            if pushed:
                self.events[pushed[0].node] += 1
                pushed[0].send("event", id=min(pushed[0].workers), via="direct", offset=0)
                self.settle(job, "routed")
            elif self.asking and bit:
                job.worker = worker = self.asking.pop(0)
                job.answer_by = self.now + K.jobs_answer_ms
                fields = {"ask": self.asks[worker.node], "seq": tbs_of(job.frame)["seq"]}
                worker.send("job_offer", id=min(worker.workers), via="direct", **fields)

    def settle(self, job: Job, answer: str) -> None:
        if answer in ("routed", "unconfirmed"):
            self.remembered[job.tbs] = answer
        self.answer_sender(job, answer)

    def answer_sender(self, job: Job, answer: str) -> None:
        self.jobs.remove(job)
        fields: Json = {"outcome": answer, "subscribers": int(answer == "routed")}
        if answer not in ("routed", "no_subscriber"):
            fields |= {"outcome": "refused", "reason": answer}
        job.sender.send("published", id=job.frame["id"], **fields)


@dataclass
class Request:
    """What a worker has asked of one station."""

    capabilities: int
    is_accepted: bool = False
    count: int = 0
    stands: bool = False


@dataclass
class Offer:
    station: int
    seq: int
    until: int


class Worker:
    """A node with one subscription, whose id is 1 on each link."""

    def __init__(self, config: Json) -> None:
        self.is_paced = "paced" in config
        self.now = 0
        self.requests: dict[int, Request] = {}
        self.is_waiting = False
        self.offer: Offer | None = None
        self.pushed: list[int] = []
        self.out: list[Json] = []
        self.delivered = 0

    def counters(self) -> Json:
        return {"delivered": self.delivered}

    def step(self, step: Json) -> Json:
        self.now, self.out = step["at_ms"], []
        if self.offer and self.offer.until <= self.now:
            self.answer("job_returned")
            self.is_waiting = False
        if "connect" in step:
            self.subscribe(step["connect"], step["capabilities"])
        elif "disconnect" in step:
            self.end_link(step["disconnect"])
        elif "from" in step:
            self.receive(step["from"], bytes.fromhex(step["hex"]))
        delivered = self.poll() if "poll" in step else []
        self.delivered += len(delivered)
        self.ask()
        return {"out": sorted(self.out, key=lambda frame: frame["to"]) + delivered}

    def subscribe(self, station: int, capabilities: int) -> None:
        self.requests[station] = Request(capabilities)
        fields = {"realm": REALM.hex(), "filter": TOPIC}
        if self.is_paced and capabilities & K.credit:
            self.send(station, "subscribe_paced_worker", paced="always", **fields)
        else:
            self.send(station, "subscribe_worker", options={}, **fields)

    def send(self, station: int, frame_type: str, **fields: object) -> None:
        self.out.append({"to": station, "frame_type": frame_type, "id": 1, **fields})

    def receive(self, station: int, body: bytes) -> None:
        request = self.requests[station]
        kind, frame = read_frame(body, "open", request.capabilities)
        if frame is None:
            return
        if kind == "goodbye":
            self.end_link(station)
        elif kind in WORKER_FRAMES or frame["id"] != 1:
            detail = "unexpected_frame" if kind in WORKER_FRAMES else "unknown_id"
            goodbye = {"frame_type": "goodbye", "reason": "protocol_error", "detail": detail}
            self.out.append({"to": station, **goodbye})
            self.end_link(station)
        elif kind == "subscribed":
            request.is_accepted = True
        elif kind == "event":
            self.pushed.append(tbs_of(frame)["seq"])
        elif kind == "job_offer" and request.stands and frame["ask"] == request.count:
            request.stands = False
            self.check(station, frame)

    def end_link(self, station: int) -> None:
        del self.requests[station]
        if self.offer and self.offer.station == station:
            self.offer = None

    def check(self, station: int, frame: Json) -> None:
        self.withdraw()
        self.offer = Offer(station, tbs_of(frame)["seq"], self.now + K.jobs_take_ms)
        try:
            wire.verify_publication(frame["publication"], NOW + self.now)
        except Refused:
            self.answer("job_refused")

    def answer(self, kind: str) -> None:
        if self.offer:
            self.send(self.offer.station, kind)
        self.offer = None

    def poll(self) -> list[Json]:
        """The program reads until it has a job, or until nothing is left."""
        if self.pushed:
            seq = self.pushed.pop(0)
        elif self.offer:
            seq = self.offer.seq
            self.answer("job_taken")
        else:
            self.is_waiting = True
            return []
        self.is_waiting = False
        self.withdraw()
        return [{"job": seq}]

    def withdraw(self) -> None:
        for station, request in self.requests.items():
            if request.stands:
                request.stands = False
                self.send(station, "job_returned")

    def ask(self) -> None:
        for station, request in self.requests.items():
            may_ask = request.is_accepted and request.capabilities & K.jobs and not request.stands
            if may_ask and self.is_waiting and not self.offer:
                request.count, request.stands = request.count + 1, True
                self.send(station, "job_wanted")


class Sender:
    """A node that resends, with one station and one job at a time. A second follows each step."""

    def __init__(self, _: Json) -> None:
        self.capabilities = 0
        self.last_id = 0
        self.seq = 0
        self.is_unsettled = False
        # Whether the present link owes the answer for the job.
        self.is_out = False
        self.is_up = False
        self.has_seen_worker = False
        self.out: list[Json] = []
        self.sent = 0

    def counters(self) -> Json:
        return {"sent": self.sent}

    def step(self, step: Json) -> Json:
        self.out = []
        if "connect" in step:
            self.is_up, self.last_id, self.capabilities = True, 0, step["capabilities"]
        elif "disconnect" in step:
            self.end_link(is_orderly=False)
        elif "publish" in step:
            self.seq, self.is_unsettled = self.seq + 1, True
        elif "hex" in step:
            self.receive(*read_frame(bytes.fromhex(step["hex"]), "open", self.capabilities))
        if self.is_unsettled and self.is_up and not self.is_out:
            self.is_out, self.last_id, self.sent = True, self.last_id + 1, self.sent + 1
            self.out.append({"publish": self.last_id, "seq": self.seq})
        return {"out": self.out}

    def receive(self, kind: str, frame: Json) -> None:
        has_jobs = bool(self.capabilities & K.jobs)
        if kind == "goodbye":
            self.end_link(is_orderly=has_jobs and frame["reason"] == "draining")
            return
        answer = str(frame.get("reason", frame["outcome"]))
        self.is_out = False
        self.has_seen_worker |= answer in ("routed", "queue_full", "unconfirmed", "worker_refused")
        is_transient = answer in ("queue_full", "draining")
        is_transient |= answer == "no_subscriber" and self.has_seen_worker
        if not (has_jobs and is_transient):
            self.settle(OUTCOMES.get(answer, answer))

    def end_link(self, *, is_orderly: bool) -> None:
        if self.is_out and not is_orderly:
            self.settle("unknown")
        self.is_up = self.is_out = False

    def settle(self, outcome: str) -> None:
        self.is_unsettled = False
        self.out.append({"outcome": outcome})


def machine(config: Json) -> JobStation | Worker | Sender:
    if config["side"] == "station":
        return JobStation(config)
    return Worker(config) if config["side"] == "worker" else Sender(config)
