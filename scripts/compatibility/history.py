"""Checks kept realms, signed exports and the folders of `up`."""

import secrets
import time
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path

from formats import expect_format, query
from release import (
    CURRENT,
    DIRECTIONS,
    RELEASED,
)
from scene import EXIT_REFUSED, LINES, Check, Failure, Process, Scene, shifted_clock

# Only the release creates a log or a folder from these lines, but both versions must open it.
AGELESS_KEEP = "--data data --keep demo"
AGELESS_UP = "up team --group demo/acme --listen tls://127.0.0.1:PORT"
KEEP = f"{AGELESS_KEEP}=7d"
UP = f"{AGELESS_UP} --keep demo=7d"
SMALL = f"{KEEP} --keep-bytes 1MiB"
EXPORT = "--since start --until-now"
ALL = "".join(LINES)
# Enough lines for a publisher to sign in batches, which a log stores as packs.
BURST = 10 * ALL


def file_checks() -> Iterator[Check]:
    for name, end in [("stopped", Process.stop), ("killed", Process.kill)]:
        yield f"the log of a {name} station", partial(check_log, end)
        yield f"both versions append to a {name} station's log", partial(check_packs, end)
    for name, one, other in DIRECTIONS:
        yield f"kept values in a {name} log of format 4", partial(check_kept_values, one, other)
        yield f"the saved quotas of a {name} log", partial(check_quotas, one, other)
        yield f"a {name} log that refuses when full", partial(check_full_log, one, other)
        yield f"a {name} backup", partial(check_backup, one, other)
        yield f"invitations of a {name} up", partial(check_invitations, one, other)
    yield "a signed export", check_export
    yield "the folders of up and invite, with random keys", check_up


def wire_checks() -> Iterator[Check]:
    for name, one, other in DIRECTIONS:
        yield f"history at a {name} station", partial(check_replay, one, other)
        yield f"a kept mesh that a {name} station joins", partial(check_kept_mesh, other, one)


def check_log(end: Callable[[Process], None]) -> None:
    """The log keeps its entries, its last values, its station's id and its readers' positions."""
    with Scene() as scene:
        station = scene.station(RELEASED, AGELESS_KEEP)
        at = station.flag
        scene.run(RELEASED, f"pub demo/lines input {at}")
        scene.run(RELEASED, f"pub demo/other -m old {at}")
        sub = "sub demo/lines --from open --resume resume"
        first = scene.start(RELEASED, f"{sub} --since start --count 100 {at}")
        first.expect(stdout="".join(LINES[:100]))
        # A killed station leaves its newest entries in the write-ahead log.
        end(station)
        expect_format(scene, "data", 3)

        at = scene.station(CURRENT, AGELESS_KEEP).flag
        scene.start(CURRENT, f"{sub} --until-now {at}").expect(stdout="".join(LINES[100:]))
        read = f"sub demo/** --from open {at}"
        scene.start(CURRENT, f"{read} --last --until-now").expect(stdout=f"{LINES[-1]}old\n")
        scene.run(CURRENT, f"pub demo/other -m new {at}")
        scene.start(CURRENT, f"{read} {EXPORT}").expect(stdout=f"{ALL}old\nnew\n")


def check_packs(end: Callable[[Process], None]) -> None:
    """Each version reads the packs that the other has left, and appends its own."""
    with Scene() as scene:
        scene.write("burst", BURST)
        for runs, binary in enumerate([RELEASED, CURRENT, RELEASED], start=1):
            station = scene.station(binary, KEEP)
            scene.run(binary, f"pub demo/lines burst {station.flag}")
            sub = scene.start(binary, f"sub demo/lines --from open {EXPORT} {station.flag}")
            sub.expect(stdout=runs * BURST)
            last = scene.start(binary, f"sub demo/* --from open --last --until-now {station.flag}")
            last.expect(stdout=LINES[-1])
            end(station)
            expect_format(scene, "data", 3)

        rows = query(scene, "data", "SELECT count(*) FROM entries")
        # Unless all three runs have written packs, one of them alone has this many rows.
        if rows >= BURST.count("\n"):
            raise Failure(f"a run wrote no packs: the log has {rows} rows")


def check_kept_values(writer: Path, reader: Path) -> None:
    """Only the log tells the other version to evict, and which last values to keep."""
    with Scene() as scene:
        write_flood(scene)
        runs = [
            (writer, "--keep-full evict --keep-last demo/set/*", ["a", "b"], "a1\nb1\n"),
            (reader, "", ["a", "c"], "b1\na2\nc2\n"),
            (writer, "", ["d"], "b1\na2\nc2\nd3\n"),
        ]
        for run, (binary, flags, topics, expected) in enumerate(runs, start=1):
            station = scene.station(binary, f"{SMALL} {flags}")
            for topic in topics:
                scene.run(binary, f"pub demo/set/{topic} -m {topic}{run} {station.flag}")
            scene.run(binary, f"pub demo/flood flood {station.flag}")
            sub = f"sub demo/set/* --from open --last --until-now {station.flag}"
            scene.start(binary, sub).expect(stdout=expected)
            station.stop()
            expect_format(scene, "data", 4)
            if (kept := query(scene, "data", "SELECT count(*) FROM kept")) != expected.count("\n"):
                raise Failure(f"run {run} has left {kept} values that are older than the log")


def check_full_log(writer: Path, reader: Path) -> None:
    """Only the log tells the other version that it must not evict."""
    with Scene() as scene:
        station = scene.station(writer, f"{SMALL} --keep-full refuse")
        scene.run(writer, f"pub demo/lines input {station.flag}")
        station.stop()

        station = scene.station(reader, SMALL)
        write_flood(scene)
        scene.start(writer, f"pub demo/flood flood {station.flag}")
        station.wait_for("log_full")
        sub = scene.start(reader, f"sub demo/lines --from open {EXPORT} {station.flag}")
        sub.expect(stdout=ALL)


def check_quotas(writer: Path, reader: Path) -> None:
    """Only the saved counts tell the other version what a publisher's evicted entries have used."""
    with Scene() as scene:
        # A quota ends at midnight UTC, so these clocks stand within the first hour after noon.
        noon = shifted_clock(f"{12 - time.gmtime().tm_hour:+}h")
        flags, heavy = f"{SMALL} --keep-quota 2MB", scene.keygen(writer, "heavy")
        station = scene.station(writer, f"{flags} --keep-full evict", under=noon)
        write_flood(scene)
        for arguments in ("flood --key heavy", "-m light"):
            scene.start(writer, f"pub demo/a {arguments} {station.flag}", under=noon).expect()
        station.kill()

        station = scene.station(reader, flags, under=noon)
        scene.start(writer, f"pub demo/a -m more --key heavy {station.flag}", under=noon)
        station.wait_for(f"quota_used; node {heavy}")
        scene.start(writer, f"pub demo/a -m light {station.flag}", under=noon).expect()


def write_flood(scene: Scene) -> None:
    """Writes the file `flood`, whose lines are twice as much as a `SMALL` log can hold."""
    scene.write("flood", "".join(f"{secrets.token_urlsafe(75_000)}\n" for _ in range(20)))


def check_backup(writer: Path, reader: Path) -> None:
    """The other version checks and serves the backup of a running station, and sees its mark."""
    with Scene() as scene:
        scene.run(writer, f"pub demo/lines input {scene.station(writer, KEEP).flag}")
        scene.run(writer, "data backup data backup")
        expect_format(scene, "backup", 3)
        scene.run(reader, "data check backup")
        at = scene.station(reader, "--data backup --keep demo").flag
        replay = scene.start(writer, f"sub demo/lines --from open {EXPORT} {at}")
        replay.expect(code=1, stdout=ALL)
        replay.wait_for("gap.*restored")


def check_export() -> None:
    """The current command verifies a released export, and notices a changed or a missing line."""
    with Scene() as scene:
        node = scene.keygen(RELEASED, "node.key")
        scene.run(RELEASED, "group keygen demo/acme group.keys")
        at = scene.station(RELEASED, KEEP).flag
        pub = f"--key node.key {at}"
        scene.run(RELEASED, f"pub demo/acme/lines input --keys group.keys {pub}")
        scene.run(RELEASED, f"pub demo/acme/single -m single --keys group.keys {pub}")
        sub = f"sub demo/acme/** --from open --keys group.keys --json --signed {EXPORT} {at}"
        export = scene.run(RELEASED, sub)
        verify = f"verify export --keys group.keys --from {node}"

        scene.write("export", export)
        if f"verified {len(LINES) + 1}," not in (report := scene.run(CURRENT, verify)):
            raise Failure(f"verify did not count every fact: {report}")
        lines = export.splitlines(keepends=True)
        for damaged in (export.replace("line 7", "line 8"), "".join(lines[:50] + lines[51:])):
            scene.write("export", damaged)
            scene.start(CURRENT, verify).output(code=1)


def check_up() -> None:
    """The current `up` takes over the members, the revocations and the sealed history."""
    with Scene() as scene:
        # Only a finite time gives a new folder random keys. `derived_keys.py` covers the default.
        up = scene.start(RELEASED, f"{AGELESS_UP} --keep-keys 30d")
        up.wait_for("is ready")
        for name in ("alice", "bob", "revoked"):
            scene.run(RELEASED, f"invite team {name}")
        scene.run(RELEASED, "invite team --revoke revoked")
        scene.run(RELEASED, f"pub {member('alice')} input")
        up.stop()

        scene.start(CURRENT, "up team").wait_for("is ready")
        # Only `periods.keys` still has the key of these facts.
        for binary in (RELEASED, CURRENT):
            scene.start(binary, f"sub {member('bob')} --from members {EXPORT}").expect(stdout=ALL)
        scene.start(CURRENT, f"pub {member('revoked')} -m no --wait 1s").expect(EXIT_REFUSED)

        scene.run(CURRENT, "invite team --renew alice")
        scene.run(CURRENT, "invite team carol")
        sub = scene.subscribe(RELEASED, f"{member('carol')} --from members --count 1")
        scene.run(CURRENT, f"pub {member('alice')} -m new")
        sub.expect(stdout="new\n")
        scene.run(CURRENT, "invite team --revoke bob")
        scene.start(CURRENT, f"pub {member('bob')} -m no --wait 1s").expect(EXIT_REFUSED)


def check_invitations(inviter: Path, guest: Path) -> None:
    """Nodes of one version exchange sealed facts with each kind of the other's invitations."""
    with Scene() as scene:
        scene.start(inviter, f"{UP} --websocket 127.0.0.1:0").wait_for("is ready")
        node = scene.keygen(guest, "own.key")
        for name, flags in [("reader", ""), ("visitor", "--for 1h"), ("owner", f"--id {node}")]:
            scene.write(name, scene.run(inviter, f"invite team {name} --json {flags}"))
            (scene.folder / name).chmod(0o600)
        sub = scene.subscribe(guest, "demo/acme/a --config reader --from members --count 2")
        scene.run(guest, "pub demo/acme/a --config visitor -m one")
        sub.wait_for("(?m)^one$")
        scene.run(guest, "pub demo/acme/a --config owner --key own.key -m two")
        sub.expect(stdout="one\ntwo\n")


def member(name: str) -> str:
    return f"demo/acme/lines --config {name}/node.toml"


def check_replay(station: Path, node: Path) -> None:
    """Nodes of one version use every kind of start at a station of the other."""
    with Scene() as scene:
        at = scene.station(station, KEEP).flag
        scene.run(node, f"pub demo/lines input {at}")
        sub = f"sub demo/lines --from open {at}"
        for flags, expected in [
            ("--since 1h --until-now", LINES),
            ("--last --until-now", LINES[-1:]),
            ("--since start --resume resume --count 100", LINES[:100]),
            ("--resume resume --until-now", LINES[100:]),
        ]:
            scene.start(node, f"{sub} {flags}").expect(stdout="".join(expected))


def check_kept_mesh(first: Path, second: Path) -> None:
    """Each station of a mesh copies the other's log."""
    with Scene() as scene:
        a, b = scene.mesh(first, second, keeps=True)
        for source, destination, topic in [(a, b, "demo/a"), (b, a, "demo/b")]:
            scene.run(first, f"pub {topic} input {source.flag}")
            sub = f"sub {topic} --from open --since start {destination.flag}"
            scene.start(second, f"{sub} --count {len(LINES)}").expect(stdout=ALL)
            # All facts have arrived there now, so they must be in that station's own log.
            scene.start(second, f"{sub} --until-now").expect(stdout=ALL)
