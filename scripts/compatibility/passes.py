"""Uses the inviters and the passes of one version with the other."""

from collections.abc import Iterator
from functools import partial
from pathlib import Path

from history import EXPORT, UP, member
from release import (
    DIRECTIONS,
)
from scene import Check, Scene
from terms import start_up


def checks() -> Iterator[Check]:
    for name, one, other in DIRECTIONS:
        yield f"a {name} inviter and its passes", partial(check_passes, one, other)


def check_passes(writer: Path, reader: Path) -> None:
    """Each version reads with the pass that the other has signed, and only within its filter."""
    with Scene() as scene:
        up = start_up(scene, writer, UP)
        scene.run(writer, "invite team alice")
        scene.run(writer, f"pub {member('alice')} -m hello")
        scene.write("site", scene.run(writer, "invite team site --inviter demo/acme/** --json"))
        node = scene.keygen(writer, "page.key")
        up.stop()

        start_up(scene, reader, "up team")
        page = "--config page --key page.key --from invited"
        for signer, holder in [(writer, reader), (reader, writer)]:
            invitation = scene.run(signer, f"invite site --id {node} --read demo/acme/lines")
            scene.write("page", invitation)
            scene.start(holder, f"sub demo/acme/lines {page} {EXPORT}").expect(stdout="hello\n")
            refused = scene.start(holder, f"sub demo/acme/other {page}")
            refused.wait_for("not_permitted")
            refused.kill()
