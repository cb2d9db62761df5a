"""Makes calls between versions."""

from collections.abc import Iterator
from functools import partial
from pathlib import Path

from release import CALL_PROGRAMS, DIRECTIONS
from scene import Check, Failure, Process, Scene

BURST = 50


def checks() -> Iterator[Check]:
    for station_name, station, _ in DIRECTIONS:
        for caller in CALL_PROGRAMS:
            name = f"a {caller} caller at a {station_name} station"
            yield f"{name}, whose service is rolled back", partial(check_rollback, station, caller)


def check_rollback(station_binary: Path, caller_name: str) -> None:
    """A caller needs one more round trip for each new service, which gives it the key."""
    with Scene() as scene:
        station = scene.station(station_binary, "--metrics 127.0.0.1:0")
        ids = {name: scene.keygen(station_binary, f"{name}.key") for name in ("caller", "service")}
        for name in ids:
            node = f'[node]\nkey = "{name}.key"\nstations = ["{station.address}"]\n'
            scene.write(f"{name}.toml", node)
        caller = scene.start(CALL_PROGRAMS[caller_name], f"caller.toml {ids['service']}")
        bodies: list[list[str]] = []

        def call(count: int) -> int:
            """Returns the number of round trips, each of which is two publications."""
            before, number = station.counter("admitted"), len(bodies)
            bodies.append([f"{number}.{index}" for index in range(count)])
            caller.send(f"{count}\n")
            caller.wait_for(f"round {number} is done")
            return (station.counter("admitted") - before) // 2

        for version in ("released", "current", "released"):
            service = scene.start(CALL_PROGRAMS[version], "service.toml")
            service.wait_for("serving")
            trips = [call(1), call(1), call(BURST)]
            if trips != [2, 1, BURST]:
                raise Failure(f"the calls to a {version} service took {trips} round trips")
            expect_each_once(service, [body for each in bodies[-3:] for body in each])
            service.kill()


def expect_each_once(service: Process, bodies: list[str]) -> None:
    if sorted(service.stdout.read_text().split()) != sorted(bodies):
        raise service.failure("has not run each request once")
