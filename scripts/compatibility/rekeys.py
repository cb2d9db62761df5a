"""Checks that a running publisher follows a rekey by the other version."""

import time
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from history import UP, member
from release import (
    DIRECTIONS,
)
from scene import Check, Process, Scene
from terms import start_up

# The manual promises a minute.
REKEY_SECONDS = 60


def wire_checks() -> Iterator[Check]:
    for name, host, publisher in DIRECTIONS:
        yield f"the other version follows a rekey of a {name} up", partial(check, host, publisher)


def check(host: Path, publisher: Path) -> None:
    """A reader that gets no further keys shows when the publisher has left the old one."""
    with Scene() as scene:
        up = start_up(scene, host, UP)
        # An ordinary rotation must not pass for the rekey.
        scene.run(host, "distributor rekey team/distributor.key --rotation 24h")
        up.wait_for("derived from 2 secrets")
        for name in ("pump", "desk"):
            scene.run(host, f"invite team {name}")
        desk = scene.subscribe(host, f"{member('desk')} --from members")
        pump = scene.start(publisher, f"pub {member('pump')}")
        pump.send("first\n")
        desk.wait_for("first")
        desk_id = scene.read("team/members/desk.id").strip()
        scene.run(host, f"distributor remove team/distributor.key.removed {desk_id}")
        scene.run(host, "distributor rekey team/distributor.key")
        publish_until_unopened(pump, desk, REKEY_SECONDS)


def publish_until_unopened(publisher: Process, reader: Process, seconds: int) -> None:
    for _ in range(seconds):
        if "not_a_member" in reader.log():
            return
        publisher.send("reading\n")
        time.sleep(1)
    raise reader.failure(f"still opens the facts after {seconds} s")
