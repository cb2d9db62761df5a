"""Mixes released and current publishers, stations and subscribers at a low rate."""

import itertools
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import history
import rekeys
import terms
from releases import CURRENT, FIRST, NINTH, SIXTH, THIRD, Release
from scene import EXIT_REFUSED, LINES, Check, Scene, Station

SCHEMES = ("tcp", "tls")


def checks(release: Release) -> Iterator[Check]:
    # These wait longest, so they start first.
    if release == NINTH:
        yield from rekeys.wire_checks(release)
    old = release.command
    names = {old: "released", CURRENT: "current"}
    for mix, scheme in itertools.product(itertools.product(names, repeat=3), SCHEMES):
        if len(set(mix)) > 1:
            roles = "{} publisher, {} station, {} subscriber".format(*map(names.get, mix))
            yield f"{roles}, {scheme}", partial(check_exchange, old, scheme, *mix)
    yield "released nodes at a current station's topic limit", partial(check_topic_limit, old)
    if SIXTH.is_at_least(release):
        yield "who at a released station", partial(check_no_presence, old)

    # The first release has no mesh and no backbone.
    pairs = [(CURRENT, CURRENT)] if release == FIRST else [(old, CURRENT), (CURRENT, old)]
    for a, b in pairs:
        stations = "current stations" if a == b else f"a {names[a]} and a {names[b]} station"
        for scheme in SCHEMES:
            yield f"a mesh of {stations}, {scheme}", partial(check_mesh, old, a, b, scheme)
        yield f"a backbone with {stations}", partial(check_backbone, old, a, b)
    if release != FIRST:
        yield from terms.wire_checks(release)
    if release.is_at_least(THIRD):
        yield from history.wire_checks(release)


def check_no_presence(released: Path) -> None:
    with Scene() as scene:
        who = scene.start(CURRENT, f"who --realm demo {scene.station(released).flag}")
        who.expect(EXIT_REFUSED)
        who.wait_for("not supported")


def check_exchange(
    released: Path, scheme: str, publisher: Path, station: Path, subscriber: Path
) -> None:
    """Sends sealed facts with keys that the release wrote. The subscriber stops and resumes."""
    with Scene(scheme) as scene:
        member = scene.keygen(released, "node.key")
        scene.keygen(released, "station.key")
        scene.run(released, "group keygen demo/acme group.keys")
        scene.write("sources.toml", f'[[realm]]\nname = "demo"\nmembers = ["{member}"]\n')
        at = scene.station(station, "--key station.key").flag
        shared = f"demo/acme/lines --keys group.keys {at}"
        sub = f"{shared} --resume resume --count 100"
        first = scene.subscribe(subscriber, f"{sub} --from members --sources sources.toml")
        pub = scene.start(publisher, f"pub {shared} --key node.key --rate 400")
        # The first release holds only 64 facts while it looks a member up, so one fact goes ahead.
        pub.send(LINES[0])
        first.wait_for(LINES[0])
        pub.send("".join(LINES[1:]))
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
            # From 0.1.2 on, a publisher resends after this refusal until its wait is over.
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
