"""Upgrades realms that the release has made, one host after the other, while facts flow.

The scenes follow "Upgrading" in docs/operations.md, and each host keeps its command line.
"""

import threading
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from history import AGELESS_UP, EXPORT, member
from release import CURRENT, RELEASED
from scene import EXIT_REFUSED, Check, Process, Scene, objects
from terms import facts

# The seconds between two facts.
INTERVAL = 0.02
# These notices do not mean that a fact may be missing.
HARMLESS_NOTICES = {"caught_up", "interrupted", "restarted", "resumed"}
DESK = f"sub {member('desk')} --from invited --json"


def checks() -> Iterator[Check]:
    yield "a realm of up", check_up
    yield "an untrusted relay, and then its home", partial(check_relay, is_home_first=False)
    yield "a home, and then its untrusted relay", partial(check_relay, is_home_first=True)
    yield "three hosts on a backbone", check_backbone


def check_up() -> None:
    with Scene() as scene:
        upgrade(scene, [Host(scene, "team", AGELESS_UP)])


def check_relay(is_home_first: bool) -> None:
    with Scene() as scene:
        listen = f"--listen tcp://127.0.0.1:{scene.reserve_port()}"
        home = Host(scene, "team", f"up team --group demo/acme {listen}")
        scene.run(RELEASED, "invite team relay --station 127.0.0.1:PORT --untrusted")
        line = "station --config relay/station.toml --listen tls://127.0.0.1:PORT"
        relay = Host(scene, "relay", line)
        upgrade(scene, [home, relay] if is_home_first else [relay, home])


def check_backbone() -> None:
    with Scene() as scene:
        hosts = [Host(scene, "team", f"{AGELESS_UP} --backbone {scene.nats()}")]
        for name in ("b", "c"):
            address = f"127.0.0.1:{scene.reserve_port()}"
            scene.run(RELEASED, f"invite team {name} --station {address}")
            hosts.append(Host(scene, name, f"up {name} --listen tls://{address}"))
        upgrade(scene, hosts)


def upgrade(scene: Scene, hosts: list["Host"]) -> None:
    """Upgrades the hosts and then the nodes. Every fact arrives once, and stays in the history."""
    for name in ("pump", "desk", "former"):
        scene.run(RELEASED, f"invite team {name}")
    traffic = Traffic(scene)
    traffic.await_more()
    scene.run(RELEASED, "invite team --revoke former")
    for upgrade_one in [host.upgrade for host in hosts] + [traffic.upgrade_reader]:
        upgrade_one()
        traffic.await_more()
    traffic.upgrade_publisher()
    traffic.await_more()
    traffic.finish()

    # A new member needs the keys of the whole history.
    scene.run(CURRENT, "invite team auditor")
    replay = scene.start(CURRENT, f"sub {member('auditor')} --from invited --json {EXPORT}")
    traffic.expect_all(replay, replay.output())
    scene.start(CURRENT, f"pub {member('former')} -m no --wait 1s").expect(EXIT_REFUSED)


class Host:
    """A server with a folder, which begins on the release."""

    def __init__(self, scene: Scene, folder: str, line: str) -> None:
        self.scene, self.folder, self.line = scene, folder, line
        self.is_up = line.startswith("up ")
        self.start(RELEASED)

    def start(self, binary: Path) -> None:
        self.process = self.scene.start(binary, self.line)
        self.process.wait_for("is ready" if self.is_up else "listening on")

    def upgrade(self) -> None:
        data = self.folder if self.is_up else f"{self.folder}/data"
        self.scene.run(CURRENT, f"config check {self.folder}/station.toml")
        self.scene.run(CURRENT, f"data backup {data} {self.folder}-backup")
        self.process.stop()
        self.start(CURRENT)


class Traffic:
    """A publisher that counts without a pause, and a reader. Both begin on the release."""

    def __init__(self, scene: Scene) -> None:
        self.scene, self.sent = scene, 0
        self.readers: list[Process] = []
        self.start_reader(RELEASED)
        self.start_publisher(RELEASED)

    def start_reader(self, binary: Path) -> None:
        self.readers.append(self.scene.start(binary, f"{DESK} --since start --resume position"))
        self.readers[-1].wait_for("carried by [1-9]")

    def start_publisher(self, binary: Path) -> None:
        self.publisher = self.scene.start(binary, f"pub {member('pump')}")
        self.is_ending = threading.Event()
        self.counter = threading.Thread(target=self.count)
        self.counter.start()
        self.scene.callback(self.stop_counting)

    def count(self) -> None:
        while not self.is_ending.wait(INTERVAL) and self.publisher.child.poll() is None:
            self.publisher.send(f"{self.sent}\n")
            self.sent += 1

    def stop_counting(self) -> None:
        self.is_ending.set()
        self.counter.join()

    def upgrade_reader(self) -> None:
        self.readers[-1].stop()
        self.start_reader(CURRENT)

    def upgrade_publisher(self) -> None:
        self.end_publisher()
        self.start_publisher(CURRENT)

    def end_publisher(self) -> None:
        self.stop_counting()
        self.publisher.end_input()
        self.await_fact(self.sent - 1)

    def await_more(self) -> None:
        """Waits until facts arrive that are not yet sent."""
        self.await_fact(self.sent + 50)

    def await_fact(self, number: int) -> None:
        self.readers[-1].wait_for(f'"payload":"{number}"')

    def finish(self) -> None:
        self.end_publisher()
        self.readers[-1].stop()
        self.expect_all(self.readers[-1], "".join(each.output() for each in self.readers))

    def expect_all(self, reader: Process, lines: str) -> None:
        """Expects every fact once and in order, and no notice of a loss."""
        numbers = [int(fact["payload"]) for fact in facts(lines)]
        if numbers != list(range(self.sent)):
            missing = sorted(set(range(self.sent)) - set(numbers))
            raise reader.failure(f"printed {len(numbers)} of {self.sent} facts, without {missing}")
        notices = [item for item in objects(lines) if "notice" in item]
        if losses := [item for item in notices if item["notice"] not in HARMLESS_NOTICES]:
            raise reader.failure(f"has every fact, but got the notices {losses}")
