"""Shares terms with the releases that have them, and checks that they disturb no earlier one."""

import re
import time
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from typing import Any

from history import EXPORT, KEEP, UP, member
from releases import CURRENT, FIFTH, Release
from scene import (
    EXIT_REFUSED,
    TIMEOUT,
    Check,
    Failure,
    Process,
    Scene,
    Station,
    objects,
    shifted_clock,
)

# What a station logs about a record from a link, and about one from NATS.
REFUSAL = "record_refused|refused a record"


def file_checks(release: Release) -> Iterator[Check]:
    if release.is_at_least(FIFTH):
        for name, one, other in release.directions:
            yield f"the terms of a {name} up", partial(check_taking_over, one, other)
        return
    old = release.command
    yield "a folder of up opts in to terms", partial(check_opting_in, old)
    yield "a released up runs a folder that has terms", partial(check_going_back, old)
    yield "it verifies an export that has terms", partial(check_export, old)


def wire_checks(release: Release) -> Iterator[Check]:
    if release.is_at_least(FIFTH):
        for name, one, other in release.directions:
            yield f"terms from a {name} peer", partial(check_terms_in_mesh, one, other)
            yield f"a {name} stream of terms", partial(check_stream_of_terms, one, other)
        return
    old = release.command
    yield "it shares a mesh that has terms", partial(check_mesh, old)
    yield "it shares a backbone that has terms", partial(check_backbone, old)


def check_taking_over(writer: Path, reader: Path) -> None:
    """The other version serves an open, a closed and a disowned term, and closes the open one."""
    with Scene() as scene:
        up = start_up(scene, writer, UP)
        scene.run(writer, "invite team bob")
        for name in ("alice", "former", "thief"):
            scene.run(writer, f"invite team {name}")
            scene.run(writer, f"pub {member(name)} -m hello")
        scene.run(writer, "invite team --revoke former")
        scene.run(writer, "invite team --revoke thief --stolen")
        up.stop()

        start_up(scene, reader, "up team")
        scene.run(reader, "invite team --revoke alice")
        if end_of_span(scene, "alice") > time.time() * 1000:
            raise Failure("the revocation has not closed alice's span")
        for binary in (writer, reader):
            expect_facts(scene, "invited", [("alice", "hello"), ("former", "hello")], binary)


def check_terms_in_mesh(first: Path, second: Path) -> None:
    with Scene() as scene:
        trust = create_realm(scene)
        source, sink = scene.mesh(first, second, keeps=True)
        admit_and_revoke(scene, first, source)
        # These are a member record and a term, and the replacement of each.
        wait_until("the peer has the records", lambda: sink.counter("records_accepted") >= 4)
        expect_former_member(scene, first, f"{trust} {sink.flag}")


def check_stream_of_terms(first: Path, second: Path) -> None:
    with Scene() as scene:
        trust, flags = create_realm(scene), f"{scene.backbone()} --keep demo"
        source = scene.station(first, flags)
        admit_and_revoke(scene, first, source)
        source.kill()
        expect_former_member(scene, first, f"{trust} {scene.station(second, flags).flag}")


def admit_and_revoke(scene: Scene, binary: Path, station: Station) -> None:
    """Leaves a fact whose publisher only a term admits."""
    node = scene.keygen(binary, "alice")
    scene.run(binary, f"realm admit realm.key {node} {station.flag}")
    scene.run(binary, f"pub demo/lines -m hello --key alice {station.flag}")
    scene.run(binary, f"realm revoke realm.key {node} {station.flag}")


def expect_former_member(scene: Scene, binary: Path, flags: str) -> None:
    for source, expected in [("members", ""), ("invited", "hello\n")]:
        sub = scene.start(binary, f"sub demo/lines --from {source} {EXPORT} {flags}")
        sub.expect(stdout=expected)


def check_opting_in(released: Path) -> None:
    """The facts from before `--terms` outlast their publisher's revocation, and get its name."""
    with Scene() as scene:
        # The facts must be older than the five minutes by which a span may be missed.
        earlier = shifted_clock("-1h")
        up = scene.start(released, f"{UP} --keep demo=1d", under=earlier)
        up.wait_for("is ready")
        for line in ("invite team alice", "invite team bob", f"pub {member('alice')} -m early"):
            scene.start(released, line, under=earlier).output()
        up.stop()

        start_up(scene, CURRENT, "up team --terms")
        scene.run(CURRENT, "invite team --revoke alice")
        expect_facts(scene, "members", [])
        expect_facts(scene, "invited", [("alice", "early")])


def check_going_back(released: Path) -> None:
    """The release invites and revokes without terms. The current `up` then brings those in line."""
    with Scene() as scene:
        # A finite time gives the folder random keys. The release cannot derive any.
        up = start_up(scene, CURRENT, f"{UP} --keep-keys 7d")
        for line in ("invite team alice", "invite team bob", f"pub {member('alice')} -m current"):
            scene.run(CURRENT, line)
        up.stop()

        up = start_up(scene, released, "up team")
        scene.run(released, "invite team carol")
        for name in ("alice", "carol"):
            scene.run(released, f"pub {member(name)} -m released")
        sub = scene.start(released, f"sub {member('bob')} --from members {EXPORT} --json")
        if len(facts(sub.output())) != 3:
            raise sub.failure("did not print three facts")
        scene.run(released, "invite team --revoke alice")
        revoked_by = time.time() * 1000
        scene.start(released, f"pub {member('alice')} -m no --wait 1s").expect(EXIT_REFUSED)
        up.stop()
        if end_of_span(scene, "alice") <= revoked_by:
            raise Failure("the span was closed before the current `up` ran")

        start_up(scene, CURRENT, "up team")
        wait_until("alice's span is closed", lambda: end_of_span(scene, "alice") <= revoked_by)
        expected = [("alice", "current"), ("alice", "released"), ("carol", "released")]
        wait_until("carol has a term", lambda: replay(scene, "invited") == expected)


def check_export(released: Path) -> None:
    """The release passes over the terms of an export, and still notices a changed fact."""
    with Scene() as scene:
        trust = create_realm(scene)
        at = scene.station(CURRENT, f"{KEEP} {trust}").flag
        node = admit(scene, "alice", at)
        scene.run(CURRENT, f"pub demo/lines -m hello --key alice {at}")
        sub = f"sub demo/** --from invited --key alice --json --signed {EXPORT} {trust} {at}"
        export = scene.run(CURRENT, sub)
        if not any(item.get("notice") == "term" for item in objects(export)):
            raise Failure(f"the export has no term: {export}")

        verify = f"verify export --from {node}"
        scene.write("export", export)
        if "verified 1," not in (report := scene.run(released, verify)):
            raise Failure(f"verify did not count the fact: {report}")
        scene.write("export", export.replace("hello", "howdy"))
        scene.start(released, verify).output(code=1)


def check_mesh(released: Path) -> None:
    with Scene() as scene:
        trust = create_realm(scene)
        current, old = scene.mesh(CURRENT, released)
        share_records(scene, trust, current, old)
        # A new link carries all records again.
        old.kill()
        share_records(scene, trust, current, scene.peer(released, "b", current.address))


def check_backbone(released: Path) -> None:
    with Scene() as scene:
        trust = create_realm(scene)
        flags = f"{scene.backbone()} --metrics 127.0.0.1:0"
        old = scene.station(released, flags)
        old.wait_for("listening on")  # The first station creates the streams.
        current = scene.station(CURRENT, flags)
        share_records(scene, trust, current, old)
        # A starting station reads its streams from their beginning.
        share_records(scene, trust, current, scene.station(released, flags))


def share_records(scene: Scene, trust: str, current: Station, old: Station) -> None:
    """Admits a node at the current station. Only its member record may reach the released one."""
    accepted = current.counter("records_accepted")
    node = admit(scene, f"node{accepted}", current.flag)
    if current.counter("records_accepted") != accepted + 2:
        raise current.failure("did not accept a term and a member record")
    # The issuer has sent the term first.
    find = f"record find {node} {trust} {old.flag}"
    wait_until("the member is known", lambda: scene.start(CURRENT, find).child.wait(TIMEOUT) == 0)
    for station in (current, old):
        if station.counter("records_refused") or re.search(REFUSAL, station.log()):
            raise station.failure("has refused a record")


def create_realm(scene: Scene) -> str:
    """Creates a realm whose key issues terms, and returns the flag that trusts it."""
    trust = scene.run(CURRENT, "realm create demo realm.key")
    scene.run(CURRENT, f"record renew realm.key --terms {scene.station(CURRENT).flag}")
    return f"--trust {trust}"


def admit(scene: Scene, key: str, at: str) -> str:
    node = scene.keygen(CURRENT, key)
    scene.run(CURRENT, f"realm admit realm.key {node} {at}")
    return node


def start_up(scene: Scene, binary: Path, arguments: str) -> Process:
    up = scene.start(binary, arguments)
    up.wait_for("is ready")
    return up


def end_of_span(scene: Scene, name: str) -> int:
    terms = objects(scene.run(CURRENT, "record list team/realm.key --terms --json"))
    return int(next(term for term in terms if term.get("name") == name)["spans"][-1][1])


def expect_facts(
    scene: Scene, source: str, expected: list[tuple[str, str]], binary: Path = CURRENT
) -> None:
    if (found := replay(scene, source, binary)) != expected:
        raise Failure(f"--from {source} gave {found} in place of {expected}")


def replay(scene: Scene, source: str, binary: Path = CURRENT) -> list[tuple[str, str]]:
    """Returns the name and the payload of each fact that bob accepts, sorted."""
    lines = scene.run(binary, f"sub {member('bob')} --from {source} {EXPORT} --json")
    return sorted((fact.get("name", ""), fact["payload"]) for fact in facts(lines))


def facts(lines: str) -> list[dict[str, Any]]:
    return [item for item in objects(lines) if "notice" not in item]


def wait_until(what: str, condition: Callable[[], bool]) -> None:
    deadline = time.monotonic() + TIMEOUT
    while not condition():
        if time.monotonic() > deadline:
            raise Failure(f"waited in vain until {what}")
        time.sleep(0.05)
