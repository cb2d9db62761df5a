"""slow_links.json: deadlines that last while bytes advance, and a node's probe interval."""

from family import Family
from model import judge
from model_slow_links import SLOW_LINKS
from model_station import Json
from script import body

PHOTO = 250_000


def length(kind: str, **fields: object) -> int:
    """The length of a frame with its prefix."""
    return 4 + len(body(kind, **fields)) // 2


class Trace:
    def __init__(self, f: Family, side: str, every: int = 30_000, bits: int = SLOW_LINKS) -> None:
        if side == "station":
            handshake = length("opener") + length("connect", capabilities=bits)
        else:
            handshake = length("challenge", capabilities=bits) + length("hello")
        config = {"side": side, "probe_every_ms": every, "peer_capabilities": bits}
        self.family, self.handshake = f, handshake
        self.inputs: Json = {"config": config | {"handshake_bytes": handshake}, "steps": []}

    def step(self, at: int, **given: object) -> None:
        self.inputs["steps"].append({"at_ms": at, **given})

    def frame(self, at: int, kind: str, value: object = True, **fields: object) -> None:
        self.step(at, **{kind: value}, hex=body(kind, **fields), bytes=length(kind, **fields))

    def received(self, at: int, count: int) -> None:
        self.frame(at, "received", count, bytes=count)

    def keepalive(self, interval: int) -> None:
        self.frame(0, "keepalive", interval, wall_ms=0, interval_ms=interval)

    def trickle(self, whole: int, each: int, every: int, times: int) -> None:
        """Begins a frame at 1 s with its prefix, and sends `times` further pieces."""
        self.step(1000, begin=whole, bytes=4)
        for piece in range(1, times + 1):
            self.step(1000 + piece * every, more=True, bytes=each)

    def save(self, name: str, until: int, **wanted: list[int]) -> None:
        """`wanted` has the times of some types of frames, which were worked out from the rules."""
        self.step(until, timeout=True)
        steps = judge(self.family.name, self.inputs)["steps"]
        sent = [line.split() for step in steps for line in step["out"]]
        for kind, times in wanted.items():
            assert [int(line[0]) for line in sent if line[1] == kind] == times, (name, sent)
        self.family.accept(name, self.inputs)


def family() -> Family:
    f = Family("slow_links", "WIRE.md section 9.14: a link lives while its bytes advance.")
    for side in ("station", "node"):
        long_frames(f, side)
    reports(f)
    publications(f)
    intervals(f)
    probing_nodes(f)
    return f


def long_frames(f: Family, side: str) -> None:
    t = Trace(f, side)
    t.trickle(4 + 8 * 16_384, 16_384, 16_384, 8)
    t.save(f"a_{side}_reads_1000_bytes_a_second_in_tls_records", 133_000, goodbye=[], ping=[30_000])
    t = Trace(f, side)
    t.trickle(PHOTO, 50_000, 9000, 4)
    t.save(f"a_{side}_gives_up_30_s_after_the_last_byte", 100_000, goodbye=[67_000])
    t = Trace(f, side)
    t.trickle(PHOTO, 2000, 7000, 5)
    t.save(f"a_{side}_gives_up_a_frame_that_is_too_slow", 42_000, goodbye=[41_000])
    for count, end in ((999, 31_000), (1000, 32_000)):
        t = Trace(f, side)
        t.trickle(PHOTO, count, 20_000, 1)
        t.save(f"a_{side}_gets_{count}_further_bytes", 60_000, goodbye=[end])
    t = Trace(f, side, bits=0)
    t.trickle(PHOTO, 50_000, 9000, 3)
    t.save(f"a_{side}_keeps_30_s_without_the_bit", 60_000, goodbye=[31_000], received=[])
    Trace(f, side).save(f"a_{side}_ends_a_silent_link_as_ever", 100_000, goodbye=[90_000])


def reports(f: Family) -> None:
    for count, times in ((8191, []), (8192, [10_000])):
        t = Trace(f, "station")
        t.step(1000, begin=PHOTO, bytes=count - t.handshake)
        t.save(f"{count}_unreported_bytes", 29_000, received=times)
    t = Trace(f, "node")
    t.keepalive(6000)
    t.trickle(PHOTO, 10_000, 700, 7)
    t.save("three_reports_fit_into_the_peers_interval", 9000, received=[2000, 4000, 6000])
    t = Trace(f, "node")
    t.keepalive(600_000)
    t.trickle(PHOTO, 10_000, 7000, 2)
    t.save("a_long_interval_does_not_delay_reports", 29_000, received=[10_000, 20_000])


def publications(f: Family) -> None:
    t = Trace(f, "node")
    t.step(1000, publish=PHOTO)
    for report in range(1, 13):
        t.received(2000 + report * 10_000, report * 20_000)
    t.save("a_rising_count_extends_a_publish_and_the_probe_behind_it", 140_000, ping=[30_000])
    t = Trace(f, "node")
    t.step(1000, publish=PHOTO)
    t.received(12_000, 60_000)
    t.save("a_publish_fails_30_s_after_the_last_report", 100_000, goodbye=[42_000])
    t = Trace(f, "node")
    t.step(1000, publish=PHOTO)
    for at in (2000, 25_000):
        t.received(at, 500)
    end = 31_000 + 20_000 + 2 * length("received", bytes=500)
    t.save("a_repeated_count_means_that_the_station_waits_for_memory", 100_000, goodbye=[end])


def intervals(f: Family) -> None:
    Trace(f, "node", every=600_000).save("a_node_states_its_interval", 1000, keepalive=[0])
    t = Trace(f, "node", every=600_000, bits=0)
    t.save("a_node_states_nothing_without_the_bit", 1000, keepalive=[])
    for name, stated, used in (("follows", 600_000, 600_000), ("caps", 3_600_000, 900_000)):
        t = Trace(f, "station")
        t.keepalive(stated)
        t.frame(1000, "subscribe")
        t.step(31_000, pong=True, bytes=length("pong"))
        probes, progress = [30_000, 30_000 + used], [11_000, 11_000 + used - 20_000]
        t.save(f"a_station_{name}_a_long_interval", 1_000_000, ping=probes, progress=progress)
    t = Trace(f, "station")
    t.keepalive(600_000)
    t.trickle(PHOTO, 2000, 50_000, 2)
    t.save("a_long_interval_gives_a_frame_90_s_after_each_advance", 300_000, goodbye=[191_000])
    t = Trace(f, "station")
    t.keepalive(90_000)
    t.keepalive(30_000)
    t.save("a_later_keepalive_replaces_the_interval", 100_000, goodbye=[90_000])
    for name, side, every, stated in (
        ("a_station_keeps_its_own_short_interval", "station", 5000, 600_000),
        ("a_station_does_not_follow_a_short_interval", "station", 30_000, 0),
        ("a_node_does_not_follow_a_station", "node", 30_000, 600_000),
    ):
        t = Trace(f, side, every)
        t.keepalive(stated)
        t.save(name, 100_000, ping=[every, 2 * every], goodbye=[3 * every])


def probing_nodes(f: Family) -> None:
    """The node probes at 40, 70 and 100 s, and is then silent."""
    for name, states, answers, probes, end in (
        ("a_station_leaves_the_probing_to_a_node", True, True, [30_000, 132_000, 160_000], 190_000),
        ("a_station_probes_a_node_without_keepalive", False, True, [30_000, 60_000, 90_000], 120_000),
        ("a_station_probes_a_node_that_never_answered", True, False, [30_000, 60_000], 90_000),
    ):
        t = Trace(f, "station")
        if states:
            t.keepalive(30_000)
        if answers:
            t.step(31_000, pong=True, bytes=length("pong"))
        for at in range(40_000, min(end, 100_001), 30_000):
            t.frame(at, "ping")
        t.save(name, 200_000, ping=probes, goodbye=[end])
