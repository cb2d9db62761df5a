"""Passes the position that an `Endpoint` stores, wrapped with its filter, between versions.

No command runs an `Endpoint`. The device is the release's example `valve`, which is compiled
with the released and with the current crates.
"""

from collections.abc import Iterator
from functools import partial
from pathlib import Path

from history import UP
from release import (
    CURRENT,
    VALVES,
)
from scene import Check, Failure, Scene
from terms import start_up, wait_until

ORDERS = "demo/acme/orders"


def checks() -> Iterator[Check]:
    old, new = VALVES["released"], VALVES["current"]
    for name, one, other in [("released", old, new), ("current", new, old)]:
        yield f"the wrapped position of a {name} endpoint", partial(check_position, one, other)


def check_position(writer: Path, reader: Path) -> None:
    """The device is killed after one order. With the other version, it gets only the next."""
    with Scene() as scene:
        start_up(scene, CURRENT, UP)
        scene.run(CURRENT, "invite team office")
        arguments = invite_device(scene)
        pub = f"pub {ORDERS} --config office/node.toml -m"

        scene.run(CURRENT, f"{pub} open")
        first = scene.start(writer, arguments)
        first.wait_for('order "open"')
        wait_until("the position has the order", lambda: b"\x69publisher" in position(scene))
        first.kill()
        if b"\x67version\x03" not in position(scene):
            raise Failure("the position does not have version 3")

        scene.run(CURRENT, f"{pub} close")
        second = scene.start(reader, arguments)
        second.wait_for('order "close"')
        # Without a position, the valve would read all orders. With one for other topics, it would
        # first report a gap.
        if "open" in second.stdout.read_text() or "gap:" in second.stderr.read_text():
            raise second.failure("did not resume after the first order")


def invite_device(scene: Scene) -> str:
    """Returns the arguments of a device."""
    node = scene.keygen(CURRENT, "device.key")
    scene.write("device.json", scene.run(CURRENT, f"invite team device --id {node} --json"))
    return "device.json device.key"


def position(scene: Scene) -> bytes:
    file = scene.folder / f"device.{ORDERS.replace('/', '.')}"
    return file.read_bytes() if file.exists() else b""
