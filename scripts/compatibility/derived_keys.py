"""Checks that released members open facts under derived keys, and that secrets cross versions."""

from collections.abc import Iterator
from functools import partial
from pathlib import Path

from history import EXPORT, UP, member
from releases import CURRENT, FIFTH, Release
from scene import Check, Failure, Scene
from terms import expect_facts, facts, start_up


def checks(release: Release) -> Iterator[Check]:
    if release.is_at_least(FIFTH):
        for name, one, other in release.directions:
            yield f"the secret file of a {name} up", partial(check_secret_file, one, other)
        return
    old = release.command
    yield "its folder opts in to derived keys, and its members follow", partial(check_members, old)


def check_secret_file(writer: Path, reader: Path) -> None:
    """The other version derives the keys of both secrets, and notices an outdated file."""
    secret = "team/distributor.key.secret"
    with Scene() as scene:
        up = start_up(scene, writer, f"{UP} --keep-quota 1GiB")
        scene.run(writer, "invite team bob")
        scene.run(writer, f"pub {member('bob')} -m first")
        outdated = scene.read(secret)
        scene.run(writer, "distributor rekey team/distributor.key")
        up.wait_for("derived from 2 secrets")
        scene.run(reader, f"pub {member('bob')} -m second")
        up.stop()

        rekeyed = scene.read(secret)
        scene.write(secret, outdated)
        refusing = scene.start(reader, "up team")
        refusing.output(code=2)
        refusing.wait_for("before the last rekey")

        scene.write(secret, rekeyed)
        start_up(scene, reader, "up team")
        scene.run(writer, f"pub {member('bob')} -m third")
        expected = [("bob", text) for text in ("first", "second", "third")]
        for binary in (writer, reader):
            expect_facts(scene, "invited", expected, binary)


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
