"""Lets the release write its files and streams, and then uses them with the current command.

`wire.py` covers group keys and plain positions, because its scenes need them anyway.
"""

from collections.abc import Iterator
from functools import partial
from pathlib import Path
from typing import Any

import backbones
import derived_keys
import endpoints
import epochs
import flash
import history
import outbox
import passes
import positions
import relays
import terms
from release import (
    CURRENT,
    DIRECTIONS,
    RELEASED,
)
from scene import EXIT_REFUSED, LINES, Check, Failure, Scene, objects, shifted_clock


def checks() -> Iterator[Check]:
    yield "key, epoch and configuration files", check_node_files
    yield "record store, lists of records and offline records", check_records
    yield "grants and the list of removed nodes", check_distributor
    for flags in ("", "--backbone-batch-signatures"):
        yield f"JetStream streams {flags}", partial(check_streams, flags)
    for name, one, other in DIRECTIONS:
        yield f"`latest` in a {name} list of records", partial(check_latest, one, other)
    yield from history.file_checks()
    yield from terms.file_checks()
    for module in (derived_keys, epochs, positions, outbox, passes, backbones, relays):
        yield from module.checks()
    yield from endpoints.checks()
    yield from flash.checks()


def check_node_files() -> None:
    """A key keeps its node id, and a later run with it has a later epoch."""
    with Scene() as scene:
        node = scene.keygen(RELEASED, "node.key")
        scene.write("config.toml", scene.run(RELEASED, "config example"))
        scene.write("hello", "hello\n")
        flags = f"--config config.toml {scene.station(CURRENT, '--config config.toml').flag}"
        sub = scene.subscribe(CURRENT, f"demo/a --from open --json --count 2 {flags}")
        for binary in (RELEASED, CURRENT):
            scene.run(binary, f"pub demo/a hello --key node.key {flags}")
        old, new = (item for item in objects(sub.output()) if "notice" not in item)
        if not (old["publisher"] == new["publisher"] == node and old["epoch"] < new["epoch"]):
            raise sub.failure(f"did not print two epochs of {node} in order")


def check_records() -> None:
    """Both versions describe the same records, and the current one goes on issuing them."""
    with Scene() as scene:
        realm = Realm(scene)
        station = scene.station(RELEASED, f"--data data {realm.trust}")
        realm.issue(station.flag)
        late = scene.keygen(RELEASED, "late.key")
        scene.write("offline", scene.run(RELEASED, f"realm admit realm.key {late} --offline"))

        files = ["list realm.key", "list acme.key", "show offline"]
        expected = describe(scene, RELEASED, files + realm.lookups(station.flag))
        station.kill()
        at = scene.station(CURRENT, f"--data data {realm.trust}").flag
        expect_same(expected, describe(scene, CURRENT, files + realm.lookups(at)))
        realm.expect_withdrawn(realm.revoked, at)

        scene.run(CURRENT, f"record put offline {at}")
        scene.run(CURRENT, f"record find {late} {realm.trust} {at}")
        scene.run(CURRENT, f"record renew realm.key acme.key {at}")
        scene.run(CURRENT, f"realm revoke realm.key {realm.alice} {at}")
        realm.expect_withdrawn(realm.alice, at)


def check_latest(writer: Path, reader: Path) -> None:
    """A clock that was 40 days behind dates a record. Only `latest` lets a renewal extend it."""
    with Scene() as scene:
        trust = f"--trust {scene.run(writer, 'realm create demo realm.key')}"
        node = scene.keygen(writer, "node.key")
        at = scene.station(reader, f"--data data {trust}").flag
        admit = f"realm admit realm.key {node} --offline"
        scene.run(writer, admit)
        scene.start(writer, admit, under=shifted_clock("-40d")).output()
        written = scene.read("realm.key.records")

        scene.write("realm.key.records", written.replace('"latest"', '"ignored"'))
        lapsed = scene.start(reader, f"record renew realm.key {at}")
        lapsed.output(EXIT_REFUSED)
        lapsed.wait_for("over 30 days old")

        scene.write("realm.key.records", written)
        scene.run(reader, f"record renew realm.key {at}")
        scene.run(reader, f"record find {node} {trust} {at}")


def check_distributor() -> None:
    """A current distributor accepts a released grant, unless the released list removes its node."""
    with Scene() as scene:
        realm = Realm(scene)
        at = scene.station(CURRENT, f"--data data {realm.trust}").flag
        realm.issue(at)
        scene.write("alice.grant", scene.run(RELEASED, f"org grant acme.key {realm.alice}"))
        scene.write(
            "bob.grant", scene.run(RELEASED, f"realm grant realm.key {realm.bob} demo/acme")
        )
        grants = ["show alice.grant", "show bob.grant"]
        expect_same(describe(scene, RELEASED, grants), describe(scene, CURRENT, grants))

        # The distributor creates the list. With `--counting`, it accepts both kinds of grant.
        run = f"distributor run acme --key keys.key --counting demo/acme {realm.trust} {at}"
        first = scene.start(RELEASED, f"{run} --keep-keys 70m")
        first.wait_for("distributor is ready")
        first.kill()
        scene.run(RELEASED, f"distributor remove keys.key.removed {realm.bob}")

        # Only the distributor's folder says how long it keeps its keys.
        scene.start(CURRENT, run).wait_for("distributor is ready")
        group = f"demo/acme/a --group demo/acme {realm.trust} {at}"
        alice, bob = (f"{group} --key {name}.key --grant {name}.grant" for name in ("alice", "bob"))
        sub = scene.subscribe(CURRENT, f"{alice} --from members --count 1")
        removed = scene.start(CURRENT, f"pub {bob} -m refused")
        removed.expect(EXIT_REFUSED)
        removed.wait_for("not_a_member")
        scene.run(RELEASED, f"pub {alice} -m sealed")
        sub.expect(stdout="sealed\n")


def check_streams(flags: str) -> None:
    """A current station takes over the streams, with their records and a subscriber's position."""
    with Scene() as scene:
        realm = Realm(scene)
        flags += f" {scene.backbone()} {realm.trust}"
        station = scene.station(RELEASED, flags)
        realm.issue(station.flag)
        sub = "demo/lines --from open --resume resume --count 100"
        first = scene.subscribe(RELEASED, f"{sub} {station.flag}")
        scene.run(RELEASED, f"pub demo/lines input {station.flag}")
        first.expect(stdout="".join(LINES[:100]))
        expected = describe(scene, RELEASED, realm.lookups(station.flag))
        station.kill()

        at = scene.station(CURRENT, flags).flag
        scene.start(CURRENT, f"sub {sub} {at}").expect(stdout="".join(LINES[100:]))
        expect_same(expected, describe(scene, CURRENT, realm.lookups(at)))
        realm.expect_withdrawn(realm.revoked, at)


class Realm:
    """The realm `demo` and its organisation `acme`, whose files the release writes."""

    def __init__(self, scene: Scene) -> None:
        self.scene = scene
        self.trust = f"--trust {scene.run(RELEASED, 'realm create demo realm.key')}"
        self.org = scene.run(RELEASED, "org create acme acme.key --realm demo")
        self.alice, self.bob, self.distributor, self.revoked = (
            scene.keygen(RELEASED, f"{name}.key") for name in ("alice", "bob", "keys", "revoked")
        )

    def issue(self, at: str) -> None:
        members = f"{self.alice} {self.bob} {self.distributor} {self.revoked}"
        for command in [
            f"realm admit realm.key {self.org} {members}",
            f"org delegate acme.key {self.distributor} --distributor",
            f"realm revoke realm.key {self.revoked}",
        ]:
            self.scene.run(RELEASED, f"{command} {at}")

    def lookups(self, at: str) -> list[str]:
        """Returns a `record` subcommand for each type of record that `issue` leaves valid."""
        subjects = [self.alice, "org:acme", f"org:acme --delegate {self.distributor}"]
        return [f"find {subject} {self.trust} {at}" for subject in subjects]

    def expect_withdrawn(self, node: str, at: str) -> None:
        find = self.scene.start(CURRENT, f"record find {node} {self.trust} {at}")
        find.expect(EXIT_REFUSED)
        find.wait_for("withdrawn")


def describe(scene: Scene, binary: Path, subcommands: list[str]) -> list[dict[str, Any]]:
    return objects("".join(scene.run(binary, f"record {each} --json") for each in subcommands))


def expect_same(released: list[dict[str, Any]], current: list[dict[str, Any]]) -> None:
    """Expects the same objects. The current command may print more fields."""
    kept = [{key: new.get(key) for key in old} for old, new in zip(released, current, strict=False)]
    if not released or len(current) != len(released) or kept != released:
        raise Failure(f"the release printed {released}, but the current command printed {current}")
