"""Runs the folder of an untrusted station, a relay, with one version and then with the other."""

from collections.abc import Iterator
from functools import partial
from pathlib import Path

from history import ALL, EXPORT, member
from release import (
    DIRECTIONS,
)
from scene import EXIT_REFUSED, Check, Failure, Process, Scene
from terms import start_up

HOME = "up team --group demo/acme --keep demo=7d --listen tcp://127.0.0.1:0"


def checks() -> Iterator[Check]:
    for name, one, other in DIRECTIONS:
        yield f"the folder of a {name} relay", partial(check_relay, one, other)


def check_relay(writer: Path, reader: Path) -> None:
    """The relay changes its version first, and then its home. Both keep history and members."""
    with Scene() as scene:
        up = start_up(scene, writer, HOME)
        scene.run(writer, "invite team relay --station 127.0.0.1:PORT --untrusted")
        up.stop()
        files = sorted(file.name for file in (scene.folder / "relay").iterdir())
        if files != ["station.key", "station.toml"]:
            raise Failure(f"the relay's folder has {files}")

        relay, up = start_relay(scene, writer), start_up(scene, writer, "up team")
        for name in ("alice", "bob", "revoked"):
            scene.run(writer, f"invite team {name}")
        invitation = scene.read("bob/node.toml")
        if invitation.count("://") != 1 or f":{scene.port}" not in invitation:
            raise Failure(f"the invitation does not list only the relay: {invitation}")
        scene.run(writer, "invite team --revoke revoked")
        scene.run(writer, f"pub {member('alice')} input")
        relay.stop()

        start_relay(scene, reader)
        replay = f"sub {member('bob')} --from invited {EXPORT}"
        scene.start(writer, replay).expect(stdout=ALL)
        up.stop()
        start_up(scene, reader, "up team")
        scene.run(reader, "invite team carol")
        scene.run(reader, f"pub {member('carol')} -m new")
        # Two publishers have no common order. If the group's key has rotated meanwhile, the
        # earlier facts wait for theirs, and the new one overtakes them.
        both = scene.start(writer, replay)
        before, new, after = both.output().partition("new\n")
        if not new or before + after != ALL:
            raise both.failure("did not print the old lines in order, and the new one once")
        scene.start(writer, f"pub {member('revoked')} -m no --wait 1s").expect(EXIT_REFUSED)


def start_relay(scene: Scene, binary: Path) -> Process:
    relay = scene.start(binary, "station --config relay/station.toml")
    relay.wait_for("listening on")
    return relay
