"""Lists the members of a realm with `who` and `top` of the other version."""

from collections.abc import Iterator
from functools import partial
from pathlib import Path

from history import UP, member
from release import DIRECTIONS
from scene import Check, Failure, Scene, objects
from terms import start_up


def checks() -> Iterator[Check]:
    for name, one, other in DIRECTIONS:
        yield f"the members of a {name} up", partial(check_members, one, other)


def check_members(server: Path, client: Path) -> None:
    """`who` lists a member with its last fact, and `top` with its address."""
    with Scene() as scene:
        up = start_up(scene, server, f"{UP} --metrics 127.0.0.1:0")
        scene.run(server, "invite team alice")
        scene.run(client, f"pub {member('alice')} -m hello")
        rows = objects(scene.run(client, "who team --json"))
        if [(row["name"], "last_fact" in row) for row in rows] != [("alice", True)]:
            raise Failure(f"who has listed {rows}")
        address = up.wait_for(r"http://(\S+)/metrics")[1]
        if "alice 127.0.0.1" not in (screen := scene.run(client, f"top {address}")):
            raise Failure(f"top lacks alice:\n{screen}")
