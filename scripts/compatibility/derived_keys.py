"""Passes the secrets from which a distributor derives its keys between versions."""

from collections.abc import Iterator
from functools import partial
from pathlib import Path

from history import UP, member
from release import (
    DIRECTIONS,
)
from scene import Check, Scene
from terms import expect_facts, start_up


def checks() -> Iterator[Check]:
    for name, one, other in DIRECTIONS:
        yield f"the secret file of a {name} up", partial(check_secret_file, one, other)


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
