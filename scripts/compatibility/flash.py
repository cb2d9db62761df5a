"""Passes the flash of a device with an outbox between versions, as an update or a rollback does.

The device is the example `logger`, whose flash is a file.
"""

import signal
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from endpoints import invite_device
from history import UP
from release import (
    CURRENT,
    CURRENT_LOGGER,
    LOGGER,
)
from scene import Check, Failure, Process, Scene, objects
from terms import start_up, wait_until

READINGS = "demo/acme/readings"
# `sub` prints these although nothing is missing.
HARMLESS_NOTICES = {"caught_up", "restarted"}


def checks() -> Iterator[Check]:
    old, new = LOGGER, CURRENT_LOGGER
    for name, one, other in [("released", old, new), ("current", new, old)]:
        yield f"the flash of a {name} logger", partial(check_flash, one, other)


def check_flash(writer: Path, reader: Path) -> None:
    """The device is killed with sent, signed and unsigned readings. The other version goes on."""
    with Scene() as scene:
        up = start_up(scene, CURRENT, UP)
        scene.run(CURRENT, "invite team office")
        arguments = invite_device(scene)
        sub = f"sub {READINGS} --config office/node.toml --from invited --since start --json"

        first = scene.start(writer, arguments)
        scene.run(CURRENT, f"{sub} --count 1")
        # The link stays open, so the device signs a reading for each of its four slots.
        up.child.send_signal(signal.SIGSTOP)
        goal = count_stored(first) + 6
        wait_until("the device has a backlog", lambda: count_stored(first) >= goal)
        first.kill()
        up.kill()
        stored = count_stored(first)

        start_up(scene, CURRENT, UP)
        second = scene.start(reader, arguments)
        # The first device may have stored one more reading than it has printed.
        items = objects(scene.run(CURRENT, f"{sub} --count {stored + 2}"))
        facts = [(item["epoch"], item["seq"]) for item in items if "notice" not in item]
        epoch = facts[0][0]
        if facts[:stored] != [(epoch, seq + 1) for seq in range(stored)] or facts[-1][0] <= epoch:
            raise second.failure(f"did not send {stored} stored readings before its own: {facts}")
        if notices := {item["notice"] for item in items if "notice" in item} - HARMLESS_NOTICES:
            raise Failure(f"the reader got the notices {notices}")


def count_stored(logger: Process) -> int:
    return logger.stdout.read_text().count("is stored")
