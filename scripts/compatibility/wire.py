"""Mixes released and current publishers, stations and subscribers at a low rate."""

import itertools
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import anycasts
import calls
import history
import presence
import rekeys
import terms
from release import (
    CURRENT,
    DIRECTIONS,
    RELEASED,
)
from scene import EXIT_REFUSED, LINES, Check, Scene, Station

SCHEMES = ("tcp", "tls")


def checks() -> Iterator[Check]:
    # These wait longest, so they start first.
    yield from rekeys.wire_checks()
    names = {RELEASED: "released", CURRENT: "current"}
    for mix, scheme in itertools.product(itertools.product(names, repeat=3), SCHEMES):
        if len(set(mix)) > 1:
            roles = "{} publisher, {} station, {} subscriber".format(*map(names.get, mix))
            yield f"{roles}, {scheme}", partial(check_exchange, scheme, *mix)
    yield "released nodes at a current station's topic limit", partial(check_topic_limit, RELEASED)
    for _, a, b in DIRECTIONS:
        stations = f"a {names[a]} and a {names[b]} station"
        for scheme in SCHEMES:
            yield f"a mesh of {stations}, {scheme}", partial(check_mesh, RELEASED, a, b, scheme)
        yield f"a backbone with {stations}", partial(check_backbone, RELEASED, a, b)
    yield from anycasts.checks()
    yield from calls.checks()
    yield from presence.checks()
    yield from terms.wire_checks()
    yield from history.wire_checks()


def check_exchange(scheme: str, publisher: Path, station: Path, subscriber: Path) -> None:
    """Sends sealed facts with keys that the release wrote. The subscriber stops and resumes."""
    with Scene(scheme) as scene:
        member = scene.keygen(RELEASED, "node.key")
        scene.keygen(RELEASED, "station.key")
        scene.run(RELEASED, "group keygen demo/acme group.keys")
        scene.write("sources.toml", f'[[realm]]\nname = "demo"\nmembers = ["{member}"]\n')
        at = scene.station(station, "--key station.key").flag
        shared = f"demo/acme/lines --keys group.keys {at}"
        sub = f"{shared} --resume resume --count 100"
        first = scene.subscribe(subscriber, f"{sub} --from members --sources sources.toml")
        pub = scene.start(publisher, f"pub {shared} --key node.key --rate 400")
        pub.send("".join(LINES))
        pub.end_input()
        first.expect(stdout="".join(LINES[:100]))
        # The publisher's version takes over, so position files cross versions in both directions.
        scene.start(publisher, f"sub {sub} --from open").expect(stdout="".join(LINES[100:]))


def check_topic_limit(node: Path) -> None:
    """A released publisher must understand the refusal at the topic limit."""
    with Scene() as scene:
        scene.write("station.toml", "[station.limits]\ntopics = 2\n")
        scene.write("hello", "hello\n")
        at = scene.station(CURRENT, "--config station.toml").flag
        scene.subscribe(node, f"demo/** --from open {at}")
        for topic, code in [("a", 0), ("b", 0), ("c", EXIT_REFUSED)]:
            # A publisher resends after this refusal until its wait is over.
            scene.start(node, f"pub demo/{topic} hello --wait 5s {at}").expect(code)


def check_mesh(node: Path, first: Path, second: Path, scheme: str) -> None:
    """Sends facts between nodes at two stations. A restart of one station must cause a gap."""
    with Scene(scheme) as scene:
        a, b = scene.mesh(first, second)
        send_both_ways(scene, node, a, b)

        sub = scene.subscribe(node, f"demo/lines --from open --json {a.flag}")
        b.kill()
        at_b = scene.peer(second, "b", a.address).flag
        sub.wait_for('"gap".*"peer_interrupted"')
        scene.start(node, f"pub demo/lines input {at_b}").expect()
        sub.wait_for("line 199")


def check_backbone(node: Path, first: Path, second: Path) -> None:
    """Sends facts between nodes at two stations on JetStream, with default settings."""
    with Scene() as scene:
        flags = scene.backbone()
        a = scene.station(first, flags)
        a.wait_for("listening on")  # The first station creates the streams.
        send_both_ways(scene, node, a, scene.station(second, flags))


def send_both_ways(scene: Scene, node: Path, a: Station, b: Station) -> None:
    for source, destination in [(a, b), (b, a)]:
        sub = scene.subscribe(node, f"demo/** --from open --count {len(LINES)} {destination.flag}")
        scene.start(node, f"pub demo/lines input {source.flag}").expect()
        sub.expect(stdout="".join(LINES))
