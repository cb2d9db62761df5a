"""Shares terms, the records of who was a member when, between versions."""

import time
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from typing import Any

from history import EXPORT, UP, member
from release import CURRENT, DIRECTIONS, RELEASED
from scene import (
    TIMEOUT,
    Check,
    Failure,
    Process,
    Scene,
    Station,
    objects,
)


def file_checks() -> Iterator[Check]:
    for name, one, other in DIRECTIONS:
        yield f"the terms of a {name} up", partial(check_taking_over, one, other)


def wire_checks() -> Iterator[Check]:
    for name, one, other in DIRECTIONS:
        yield f"terms from a {name} peer", partial(check_terms_in_mesh, one, other)
        yield f"a {name} stream of terms", partial(check_stream_of_terms, one, other)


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
        trust, flags = create_realm(scene), f"{scene.backbone()} --keep demo=7d"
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


def create_realm(scene: Scene) -> str:
    """Creates a realm, and returns the flag that trusts it."""
    return f"--trust {scene.run(RELEASED, 'realm create demo realm.key')}"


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
