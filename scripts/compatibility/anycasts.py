"""Sends anycasts between versions."""

import itertools
import signal
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from release import CURRENT, DIRECTIONS, RELEASED
from scene import EXIT_REFUSED, LINES, Check, Failure, Process, Scene, Station
from terms import wait_until

SUB = "sub demo/jobs --from open"


def checks() -> Iterator[Check]:
    for name, one, other in DIRECTIONS:
        yield f"a watcher takes no job at a {name} station", partial(check_watcher, one, other)
        yield f"anycasts in a mesh that a {name} station joins", partial(check_mesh, other, one)
    yield "anycasts on a backbone with both versions", check_backbone
    yield "`sub --worker` counts the jobs of a released sender that it discards", check_discarded
    names = {RELEASED: "released", CURRENT: "current"}
    for mix in itertools.product(names, repeat=3):
        if len(set(mix)) > 1:
            roles = "{} sender, {} station, {} worker".format(*map(names.get, mix))
            yield f"a burst of jobs with a {roles}", partial(check_burst, *mix)
    for name, one, other in DIRECTIONS:
        yield f"jobs while a {name} station replaces the other", partial(check_upgrade, other, one)


def check_burst(sender: Path, server: Path, worker: Path) -> None:
    """A burst exceeds the window of a current sender, and each job runs once."""
    with Scene() as scene:
        station = scene.station(server)
        process = start_worker(scene, worker, station)
        scene.run(sender, f"pub demo/jobs input --one {station.flag}")
        expect_shared([process], LINES)
        process.stop()


def check_upgrade(before: Path, after: Path) -> None:
    """Running senders and workers of both versions follow their station to the other version."""
    with Scene() as scene:
        flag = "--station tcp://127.0.0.1:PORT"
        start = "station --listen tcp://127.0.0.1:PORT"
        scene.keygen(RELEASED, "station.key")
        station = scene.start(before, f"{start} --key station.key")
        station.wait_for("listening on")
        versions = (RELEASED, CURRENT)
        workers = [scene.subscribe(it, f"demo/jobs --from open --worker {flag}") for it in versions]
        senders = [scene.start(it, f"pub demo/jobs --one {flag}") for it in versions]
        for index, sender in enumerate(senders):
            sender.send("".join(LINES[index:100:2]))
        expect_shared(workers, LINES[:100])
        station.stop()
        scene.start(after, f"{start} --key station.key")
        # The new station has nothing to replay, so its acceptance shows as a gap.
        for worker in workers:
            worker.wait_for("no longer retains")
        for index, sender in enumerate(senders):
            sender.send("".join(LINES[100 + index :: 2]))
            sender.end_input()
        expect_shared(workers, LINES)


def check_watcher(server: Path, node: Path) -> None:
    """Workers of both versions share the jobs, and the station refuses one while there is none."""
    with Scene() as scene:
        station = scene.station(server)
        watcher = start_reader(scene, node, SUB, station)
        scene.start(node, f"pub demo/jobs --one -m early {station.flag}").output(EXIT_REFUSED)
        workers = [start_worker(scene, binary, station) for binary in (server, node)]
        send_jobs(scene, node, station)
        expect_shared(workers, LINES)
        expect_no_job(watcher)


def check_mesh(first: Path, second: Path) -> None:
    with Scene() as scene:
        stations = dict(zip((first, second), scene.mesh(first, second), strict=True))
        share_jobs(scene, stations[RELEASED], stations[CURRENT])


def check_backbone() -> None:
    with Scene() as scene:
        flags = scene.backbone()
        old = scene.station(RELEASED, flags)
        old.wait_for("listening on")  # The first station creates the streams.
        share_jobs(scene, old, scene.station(CURRENT, flags))


def check_discarded() -> None:
    """The station pushes that sender's jobs, so a run that ends must report those that are left."""
    with Scene() as scene:
        station = scene.station(CURRENT)
        worker = start_reader(scene, CURRENT, f"{SUB} --worker --count 1", station)
        # It then reads many of them at once.
        worker.child.send_signal(signal.SIGSTOP)
        send_jobs(scene, RELEASED, station)
        worker.child.send_signal(signal.SIGCONT)
        worker.expect(1, LINES[0])
        worker.wait_for(r"discarded at least \d+ anycast")


def share_jobs(scene: Scene, old: Station, new: Station) -> None:
    """Jobs cross to the only worker, which is at each station in turn, past the watchers."""
    watchers = [start_reader(scene, CURRENT, SUB, old), start_reader(scene, RELEASED, SUB, new)]
    for source, sink in [(new, old), (old, new)]:
        for worker, publisher in itertools.product((RELEASED, CURRENT), repeat=2):
            process = start_worker(scene, worker, sink)
            send_jobs(scene, publisher, source)
            expect_shared([process], LINES)
            process.stop()
    for watcher in watchers:
        expect_no_job(watcher)


def start_worker(scene: Scene, binary: Path, station: Station) -> Process:
    return start_reader(scene, binary, f"{SUB} --worker", station)


def start_reader(scene: Scene, binary: Path, line: str, station: Station) -> Process:
    reader = scene.start(binary, f"{line} {station.flag}")
    reader.wait_for("carried by [1-9]")
    return reader


def send_jobs(scene: Scene, publisher: Path, station: Station) -> None:
    scene.run(publisher, f"pub demo/jobs input --one --rate 400 {station.flag}")


def expect_shared(readers: list[Process], jobs: list[str]) -> None:
    """Expects each job once, and a share for each reader."""

    def shares() -> list[list[str]]:
        return [reader.stdout.read_text().splitlines(keepends=True) for reader in readers]

    wait_until(f"{len(jobs)} jobs have arrived", lambda: sum(map(len, shares())) >= len(jobs))
    if sorted(job for share in shares() for job in share) != sorted(jobs) or not all(shares()):
        raise Failure(f"{len(jobs)} jobs gave the shares {[len(share) for share in shares()]}")


def expect_no_job(watcher: Process) -> None:
    if watcher.stdout.read_text():
        raise watcher.failure("has taken a job")
