"""Passes uploaded streams and the backups of a backbone between versions."""

import json
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from formats import expect_format, expect_layout
from history import ALL, EXPORT, KEEP, UP, member
from release import DIRECTIONS
from scene import EXIT_REFUSED, LINES, Check, Failure, Scene, shifted_clock
from terms import start_up

REPLAY = f"sub {member('bob')} --from invited {EXPORT}"


def checks() -> Iterator[Check]:
    for name, one, other in DIRECTIONS:
        yield f"a {name} stream of layout 2", partial(check_upload, one, other)
        yield f"a {name} host on a backbone, and its backup", partial(check_backup, one, other)
        yield f"the kept save of a {name} upload", partial(check_kept_save, one, other)


def check_upload(writer: Path, reader: Path) -> None:
    """Both versions serve an upload with its original times, and append to it."""
    with Scene() as scene:
        earlier = shifted_clock("-2h")
        local = scene.station(reader, KEEP, under=earlier)
        scene.start(reader, f"pub demo/lines input {local.flag}", under=earlier).expect()
        local.stop()
        backbone = scene.backbone()
        scene.run(writer, f"data upload data {backbone}")
        expect_layout(scene, "nats", 2)

        stations, appended = [], ""
        for binary, text in [(reader, "first"), (writer, "second")]:
            stations.append(scene.station(binary, f"{backbone} --keep demo"))
            scene.run(binary, f"pub demo/lines -m {text} {stations[-1].flag}")
            appended += f"{text}\n"
        for station in stations:
            sub = f"sub demo/lines --from open --until-now {station.flag}"
            scene.start(reader, f"{sub} --since start").expect(stdout=ALL + appended)
            scene.start(reader, f"{sub} --since 1h").expect(stdout=appended)
        expect_layout(scene, "nats", 2)


def check_kept_save(writer: Path, reader: Path) -> None:
    """The other version recognises a finished upload, and restores it with its save elsewhere."""
    with Scene() as scene:
        local, backbone = scene.station(writer, KEEP), scene.backbone()
        scene.start(writer, f"pub demo/lines input {local.flag}").expect()
        local.stop()
        later = scene.station(writer, f"{backbone} --keep demo=7d")
        scene.run(writer, f"pub demo/lines -m later {later.flag}")
        later.stop()
        scene.run(writer, f"data upload data {backbone}")
        again = scene.start(reader, f"data upload data {backbone}")
        again.output()
        again.wait_for("uploaded already")

        # The manual gives this step for a backbone that has lost its streams after an upload.
        (scene.folder / "data/uploaded-saves").rename(scene.folder / "data/saved-for-upload")
        backbone = f"--backbone {scene.nats('restored')} --backbone-realm demo"
        scene.run(reader, f"data upload data {backbone}")
        at = scene.station(reader, f"{backbone} --keep demo").flag
        # A gap stands between the log and the save.
        replay = scene.start(writer, f"sub demo/lines --from open {EXPORT} {at}")
        replay.expect(code=1, stdout=f"{ALL}later\n")


def check_backup(writer: Path, reader: Path) -> None:
    """The other version takes over a host. It also serves its backup, and restores the streams."""
    with Scene() as scene:
        up = start_up(scene, writer, f"{UP} --backbone {scene.nats()}")
        for name in ("alice", "bob", "revoked"):
            scene.run(writer, f"invite team {name}")
        scene.run(writer, f"pub {member('alice')} input")
        scene.run(writer, "invite team --revoke revoked")
        backup = scene.start(writer, "data backup team copy")
        backup.output()
        backup.wait_for(f"downloaded {len(LINES)} publications and 0 gaps")
        up.stop()
        expect_format(scene, "copy/data", 3)
        if len(json.loads(scene.read("copy/streams.json"))) != 1:
            raise Failure("the backup lacks the bookmark of its stream")

        scene.run(reader, "data check copy")
        # A host that misread its bookmark would mark a gap.
        for arguments in ("up team", "up copy --alone --listen tls://127.0.0.1:PORT"):
            up = start_up(scene, reader, arguments)
            scene.start(writer, REPLAY).expect(stdout=ALL)
            up.stop()

        scene.run(reader, f"data upload copy --backbone {scene.nats('restored')}")
        expect_layout(scene, "restored", 2)
        start_up(scene, reader, "up copy")
        replay = scene.start(writer, REPLAY)
        replay.expect(code=1, stdout=ALL)
        replay.wait_for("gap")
        scene.start(writer, f"pub {member('revoked')} -m no --wait 1s").expect(EXIT_REFUSED)
