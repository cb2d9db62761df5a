"""One end of a link with the capability `slow_links`: WIRE.md sections 9.5 and 9.14."""

from collections.abc import Callable
from dataclasses import dataclass

from constants import K
from model_station import Json

SLOW_LINKS = 32768
DEFAULT_INTERVAL_MS = 30_000
PROGRESS_MS = 10_000
# How late a node's probe may come. No trace lasts until the station's own hourly probe.
LAG_MS = 2000


@dataclass
class Wait:
    timeout: int
    due: int
    # The place in the log from which bytes still count for this wait.
    unused: int
    # The peer has read the request once it reports this many bytes.
    request_end: int


class End:
    def __init__(self, config: Json) -> None:
        self.is_station = config["side"] == "station"
        self.has_bit = bool(config["peer_capabilities"] & SLOW_LINKS)
        self.configured = self.interval = config["probe_every_ms"]
        self.frame_timeout = K.frame_timeout_ms
        self.stated = DEFAULT_INTERVAL_MS
        self.now = 0
        self.is_up = True
        # The time, the direction and the number of bytes of everything that can extend a wait.
        self.log: list[tuple[int, str, int]] = []
        self.waits: dict[str, Wait] = {}
        self.received, self.reported, self.reported_at = config["handshake_bytes"], 0, 0
        self.published = 0
        self.frame_left = 0
        self.probe_at, self.misses = self.interval, 0
        self.missed_probe_end = 0
        self.follows_node = self.was_answered = False
        # Until then, the node's latest probe takes the place of the station's.
        self.spared_until = 0
        self.progress_at: int | None = None
        self.sent: list[str] = []
        self.shown = 0
        if self.has_bit and (not self.is_station or self.interval < DEFAULT_INTERVAL_MS):
            self.send(f"keepalive {self.interval}")

    def counters(self) -> Json:
        return {"up": self.is_up}

    def step(self, step: Json) -> Json:
        while self.is_up:
            due, fire = min(self.timers(), key=lambda timer: timer[0])
            if due > step["at_ms"]:
                break
            self.now = due
            fire()
        self.now = step["at_ms"]
        if self.is_up:
            self.handle(step)
        out, self.shown = self.sent[self.shown :], len(self.sent)
        return {"out": out}

    def handle(self, step: Json) -> None:
        self.arrive(step.get("bytes", 0))
        if "begin" in step:
            self.frame_left = step["begin"] - step["bytes"]
            self.wait("frame_timeout", self.frame_timeout, 0)
        elif "more" in step:
            self.frame_left -= step["bytes"]
            if self.frame_left == 0:
                del self.waits["frame_timeout"]
        elif "publish" in step:
            self.published += step["publish"]
            self.wait("publish_unanswered", K.publish_answer_ms, self.published)
        elif "subscribe" in step:
            self.progress_at = self.now + PROGRESS_MS
        elif "pong" in step:
            self.probe_at, self.misses = self.waits.pop("liveness_lost").due, 0
            self.was_answered = True
        elif "ping" in step and self.follows_node and self.was_answered:
            self.spared_until = self.now + self.interval + LAG_MS
        elif "received" in step and self.has_bit:
            rise = step["received"] - total(self.log, "out")
            if rise > 0:
                self.log.append((self.now, "out", rise))
                if rise >= K.slow_least_bytes and step["received"] < self.missed_probe_end:
                    self.misses = 0
            elif not self.is_station:
                self.log.append((self.now, "in", K.slow_hold_bytes))
        elif "keepalive" in step and self.has_bit:
            self.stated = max(1000, min(step["keepalive"], K.slow_longest_interval_ms))
            if self.is_station and self.configured >= DEFAULT_INTERVAL_MS:
                self.follows_node = True
                self.interval = max(self.configured, self.stated)
                longest = min(self.stated, K.slow_longest_timeout_ms)
                self.frame_timeout = max(K.frame_timeout_ms, longest)

    def arrive(self, count: int) -> None:
        self.received += count
        if self.has_bit and count:
            self.log.append((self.now, "in", count))
        due = self.report_due()
        if due is not None and due <= self.now:
            self.report()

    def timers(self) -> list[tuple[int, Callable[[], None]]]:
        probe_at = self.probe_at if self.misses else max(self.probe_at, self.spared_until)
        timers = [
            (min((wait.due for wait in self.waits.values()), default=None), self.check_waits),
            (self.report_due(), self.report),
            (None if "liveness_lost" in self.waits else probe_at, self.probe),
            (self.progress_at, self.progress),
        ]
        return [(due, fire) for due, fire in timers if due is not None]

    def wait(self, detail: str, timeout: int, request_end: int) -> None:
        self.waits[detail] = Wait(timeout, self.now + timeout, len(self.log), request_end)

    def check_waits(self) -> None:
        detail, wait = min(self.waits.items(), key=lambda item: item[1].due)
        used, fresh = self.log[: wait.unused], self.log[wait.unused :]
        wait.unused = len(self.log)
        directions = ["in", "out"] if total(used, "out") < wait.request_end else ["in"]
        for direction in directions:
            gained = total(fresh, direction)
            if gained >= K.slow_least_bytes:
                last = max(at for at, way, _ in fresh if way == direction)
                due = last + wait.timeout
                if self.frame_timeout == K.frame_timeout_ms:
                    due = min(due, self.now + gained)
                wait.due = max(wait.due, due)
        if wait.due > self.now:
            return
        del self.waits[detail]
        if detail == "liveness_lost" and self.misses + 1 < K.probe_misses:
            self.probe_at, self.misses = self.now, self.misses + 1
            self.missed_probe_end = wait.request_end
        else:
            self.send(f"goodbye {detail}")
            self.is_up = False

    def report_due(self) -> int | None:
        if not self.has_bit or self.received - self.reported < K.slow_report_bytes:
            return None
        return int(self.reported_at + min(K.slow_report_ms, self.stated // 3))

    def report(self) -> None:
        self.reported, self.reported_at = self.received, self.now
        self.send(f"received {self.received}")

    def probe(self) -> None:
        self.send("ping")
        lag = LAG_MS if self.now == self.spared_until else 0
        self.wait("liveness_lost", self.interval - lag, self.published)

    def progress(self) -> None:
        self.send("progress")
        self.progress_at = self.now + max(PROGRESS_MS, self.stated - 20_000)

    def send(self, frame: str) -> None:
        self.sent.append(f"{self.now} {frame}")


def total(log: list[tuple[int, str, int]], direction: str) -> int:
    return sum(count for _, way, count in log if way == direction)
