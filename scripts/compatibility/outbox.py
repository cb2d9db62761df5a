"""Passes outboxes between versions, with their tallies and the proofs that readers save."""

import json
import re
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from formats import expect_format
from history import AGELESS_UP, ALL, EXPORT, UP, member
from positions import expect_key
from release import (
    CURRENT,
    DIRECTIONS,
    RELEASED,
)
from scene import LINES, Check, Failure, Scene
from terms import start_up, wait_until

FOREVER = f"{AGELESS_UP} --keep demo=forever"
PUMP = "--config pump/node.toml"
DESK = "--config desk/node.toml --from invited"


def checks() -> Iterator[Check]:
    for name, one, other in DIRECTIONS:
        yield f"the outbox of a killed {name} publisher", partial(check_backlog, one, other)
        yield f"{name} tallies, exports and saved keys", partial(check_audit, one, other)
        yield f"the terms in {name} saved keys", partial(check_saved_terms, one, other)
    yield "the plaintext in a released outbox", check_plaintext


def check_backlog(writer: Path, reader: Path) -> None:
    """The other version sends what a closed and a killed run have stored, once and in order."""
    with Scene() as scene:
        up = start_up(scene, writer, UP)
        invite(scene, writer)
        scene.run(writer, f"pub {member('pump')} -m sent")
        up.stop()
        scene.run(writer, f"pub {member('pump')} -m stored --wait 0s")
        publisher = scene.start(writer, f"pub {member('pump')}")
        publisher.send(ALL)
        wait_until("the lines are stored", lambda: waiting(scene, reader) == len(LINES) + 1)
        publisher.kill()
        expect_format(scene, "pump/outbox", 2)

        start_up(scene, writer, "up team")
        scene.run(reader, f"outbox send {PUMP}")
        scene.run(writer, f"pub {member('pump')} -m last")
        sub = scene.start(writer, f"sub demo/acme/** {DESK} {EXPORT}")
        sub.expect(stdout=f"sent\nstored\n{ALL}last\n")
        expect_format(scene, "pump/outbox", 2)


def check_plaintext() -> None:
    """A member whose file lacks `unsealed` sends the plaintext that it has stored, but no more."""
    with Scene() as scene:
        up = start_up(scene, RELEASED, f"{UP} --sealed demo/acme/**")
        invite(scene, RELEASED)
        up.stop()
        scene.run(RELEASED, f"pub demo/open {PUMP} -m stored --wait 0s")

        start_up(scene, CURRENT, "up team")
        refused = scene.start(CURRENT, f"pub demo/open {PUMP} -m refused")
        refused.output(code=4)
        refused.wait_for("node.unsealed")
        scene.run(CURRENT, f"outbox send {PUMP}")
        scene.start(CURRENT, f"sub demo/open {DESK} {EXPORT}").expect(stdout="stored\n")


def check_audit(writer: Path, reader: Path) -> None:
    """The other version continues a chain of tallies and a saved proof, and verifies the export."""
    with Scene() as scene:
        up = start_up(scene, writer, FOREVER)
        invite(scene, RELEASED)
        scene.run(writer, f"pub {member('pump')} input --tally 15m")
        sub = f"sub demo/acme/** {DESK} {EXPORT} --complete"
        scene.start(writer, f"{sub} --resume resume").expect(stdout=ALL)
        expect_key(scene, "proofs", 1)
        up.stop()

        # Only the outbox has the interval, and only the position has the proof's beginning.
        up = start_up(scene, reader, "up team")
        scene.run(reader, f"pub {member('pump')} -m refunded")
        scene.start(reader, f"{sub} --resume resume").expect(stdout="refunded\n")
        export = scene.run(writer, f"{sub} --json --signed")
        scene.write("export", export)
        demand = f"--complete=1h --require {scene.run(writer, 'id pump/node.key')}"
        scene.run(writer, f"verify export {DESK} {demand} --save-keys saved.keys")
        up.stop()

        trust = re.findall("demo=[0-9a-f]+", scene.read("desk/node.toml"))[0]
        verify = f"verify export --trust {trust} --keys saved.keys --from invited {demand}"
        whole = scene.start(reader, verify)
        whole.output()
        whole.wait_for(f"verified {len(LINES) + 1},")
        whole.wait_for(r"pump .* complete on \*\* from the beginning until .*, closed")
        if scene.run(CURRENT, verify) != scene.run(RELEASED, verify):
            raise Failure("the two versions print different reports for one export")
        lines = export.splitlines(keepends=True)
        shortened = "".join(line for line in lines if "refunded" not in line)
        for damaged in (shortened, export.replace("refunded", "retained")):
            scene.write("export", damaged)
            scene.start(reader, verify).output(code=1)


def check_saved_terms(writer: Path, reader: Path) -> None:
    """The other version reads the term of a former member from saved keys, and checks it."""
    with Scene() as scene:
        start_up(scene, writer, FOREVER)
        invite(scene, writer)
        scene.run(writer, f"pub {member('pump')} -m paid --tally 15m")
        former = scene.run(writer, "id pump/node.key").strip()
        scene.run(writer, "invite team --revoke pump")
        scene.run(writer, "invite team next")
        verify = f"verify export --require {former} --complete=1h"
        scene.run(writer, f"pub {member('next')} -m more --outbox next/outbox --tally 15m")
        sub = f"sub demo/acme/** {DESK} {EXPORT} --complete --json --signed"
        scene.write("export", scene.run(writer, sub))
        scene.run(writer, f"{verify} {DESK} --save-keys saved.keys")

        trust = re.findall("demo=[0-9a-f]+", scene.read("desk/node.toml"))[0]
        offline = f"{verify} --trust {trust} --keys saved.keys --from invited"
        scene.run(reader, offline)
        # Only a reader that does not take the term for a comment notices the change.
        scene.write("saved.keys", scene.read("saved.keys").replace("#term 1", "#term 2"))
        damaged = scene.start(reader, offline)
        damaged.output(code=2)
        damaged.wait_for("is damaged")


def invite(scene: Scene, binary: Path) -> None:
    """Invites a reader and a publisher with an empty outbox."""
    for arguments in ("pump --outbox", "desk"):
        scene.run(binary, f"invite team {arguments}")
    scene.run(binary, f"pub {member('pump')} /dev/null --wait 0s")


def waiting(scene: Scene, binary: Path) -> int:
    return int(json.loads(scene.run(binary, f"outbox status {PUMP} --json"))["waiting"])
