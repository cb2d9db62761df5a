"""Checks that released members open facts under derived keys."""

from collections.abc import Iterator
from functools import partial
from pathlib import Path

from history import EXPORT, UP, member
from releases import CURRENT, Release
from scene import Check, Failure, Scene
from terms import facts, start_up


def checks(release: Release) -> Iterator[Check]:
    old = release.command
    yield "its folder opts in to derived keys, and its members follow", partial(check_members, old)


def check_members(released: Path) -> None:
    """The released `up` also starts on the key store that the current one has written."""
    with Scene() as scene:
        up = start_up(scene, released, f"{UP} --keep demo=1d")
        scene.run(released, "invite team alice")
        sent = []
        for flags, text in [("", "random"), ("--derive-keys", "derived")]:
            up.stop()
            up = start_up(scene, CURRENT, f"up team {flags}")
            if (scene.folder / "team/distributor.key.secret").exists() != bool(flags):
                raise Failure(f"up team {flags} is wrong about the secret")
            scene.run(released, f"pub {member('alice')} -m {text}")
            sent.append(text)
        scene.run(CURRENT, "distributor rekey team/distributor.key")
        up.wait_for("derived from 2 secrets")
        scene.run(released, f"pub {member('alice')} -m rekeyed")
        lines = scene.run(released, f"sub {member('alice')} --from members {EXPORT} --json")
        if (found := [fact["payload"] for fact in facts(lines)]) != [*sent, "rekeyed"]:
            raise Failure(f"the released member opened {found}")
        up.stop()
        start_up(scene, released, "up team")
