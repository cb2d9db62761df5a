"""Current values, clearing, and the end of a history."""

import asyncio
import re
import signal
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime, timedelta, timezone
from pathlib import Path

import pytest
from conftest import COMMAND, PATIENCE, history, payloads, until

import tidings
from tidings import Change

ROOT = Path(__file__).parents[3]


def plain(state):
    return {topic: fact.payload for topic, fact in state.items()}


def test_the_values_are_a_mapping_that_updates_itself(node):
    for topic, value in ("demo/b", 1), ("demo/a", 2), ("demo/b", 3):
        node.send(topic, value)
    state = node.latest("demo/*", sources="open")
    assert (state.status, state.reason, len(state)) == ("live", None, 2)
    assert (list(state), payloads(state.values())) == (["demo/a", "demo/b"], [2, 3])
    assert state.get("demo/c") is None
    assert 1 not in state
    node.clear("demo/a")
    node.send("demo/b", False)
    until(lambda: plain(state) == {"demo/b": False})


def test_changes_begin_with_the_first_values_and_end_with_close(node):
    node.send("demo/a", 1)
    with node.latest("demo/*", sources="open") as state, ThreadPoolExecutor() as pool:
        first = state.changed(0)
        assert (first.kind, first.topic, first.fact.payload) == ("set", "demo/a", 1)
        assert state.changed(0) == Change("status", status="live")
        with pytest.raises(tidings.TimedOut):
            state.changed(0.01)
        node.clear("demo/a")
        assert state.changed(PATIENCE) == Change("removed", "demo/a")
        rest = pool.submit(list, state.changes())
        state.close()
        assert rest.result(PATIENCE) == []
    with pytest.raises(tidings.Closed):
        state.get("demo/a")


def test_values_stay_while_the_station_is_away(station, node):
    node.send("demo/a", 1)
    state = node.latest("demo/*", sources="open")
    station.close()
    until(lambda: state.status == "offline")
    assert plain(state) == {"demo/a": 1}


def test_a_realm_in_memory_has_no_current_values(node):
    with pytest.raises(tidings.Refused, match="not_kept"):
        node.latest("other/*", sources="open")


def test_an_outbox_with_tallies_can_clear(station, node, key):
    with tidings.open(station.address, key=key, outbox="outbox", tally=60) as sensor:
        sensor.send("demo/a", 1)
        assert sensor.clear("demo/a").stored
        sensor.drain(PATIENCE)
    assert payloads(history(node)) == [1, None]
    assert not node.latest("demo/*", sources="open")


def test_clearing_removes_the_value_of_a_stolen_key_and_its_loss(team, command):
    async def kinds(node):
        async with await node.latest("demo/acme/*", sources="invited") as state:
            seen = []
            async for change in state.changes():
                if change.status == "live":
                    return seen
                seen.append(change.fact.name if change.fact else change.notice.reason)

    async def main():
        async with tidings.aio.open("bob/node.toml") as bob:
            await bob.send("demo/acme/t", 21.5)
        async with tidings.aio.open("alice/node.toml") as alice:
            assert await kinds(alice) == ["bob"]
        command("invite team --revoke bob --stolen").finish()
        async with tidings.aio.open("alice/node.toml") as alice:
            assert await kinds(alice) == ["last_refused"]
            await alice.clear("demo/acme/t")
            assert await kinds(alice) == []

    asyncio.run(asyncio.wait_for(main(), PATIENCE))


def test_until_ends_the_history_at_a_time(node):
    node.send("demo/a", "old")
    stored = time.time()
    until(lambda: time.time() > stored + 0.005)
    between = datetime.now(timezone.utc)
    node.send("demo/a", "new")
    assert payloads(node.read("demo/a", sources="open", until=between).facts()) == ["old"]
    for options in {"last": True}, {"resume": "positions"}, {"since": timedelta(minutes=1)}:
        with pytest.raises(tidings.InvalidArgument, match="until"):
            node.read("demo/a", sources="open", until=timedelta(hours=1), **options)


def test_a_value_that_was_only_read_gets_its_removal(node):
    node.send("demo/a", 1)
    state = node.latest("demo/*", sources="open")
    assert state["demo/a"].payload == 1
    node.clear("demo/a")
    until(lambda: "demo/a" not in state)
    assert state.changed(0) == Change("removed", "demo/a")


def test_a_refused_fact_keeps_the_value_and_names_its_topic(station, node):
    node.send("demo/a", 1)
    state = node.latest("demo/*", sources=[node.id])
    with tidings.open(station.address) as stranger:
        stranger.clear("demo/a")
    until(lambda: state.refused == ["demo/a"])
    assert plain(state) == {"demo/a": 1}
    with node.read("demo/*", sources=[node.id], last=True) as reader:
        named = reader.next(PATIENCE)
    assert (named.notice, named.topic, named.is_loss) == ("last_refused", "demo/a", False)


def test_a_device_with_an_outbox_gets_an_offline_view_at_once(key):
    async def main():
        async with tidings.aio.open("127.0.0.1:1", key=key, outbox="outbox") as device:
            state = await device.latest("demo/*", sources="open", wait=False, timeout=PATIENCE)
            assert (state.status, plain(state)) == ("offline", {})

    asyncio.run(main())


def test_the_recipe_for_settings_runs_as_it_is_printed(spawn, command, script, free_address):
    page = (ROOT / "docs/sensors.md").read_text().partition("## Settings and commands")[2]
    steps = re.search(r"^    tidings up.*?\n\n", page, re.DOTALL | re.MULTILINE)[0]
    up, *others = steps.replace("\\\n", "").replace("tidings ", f"{COMMAND} ").split("\n")
    listen = f"--listen {free_address()}"
    service = spawn("sh", "-ec", f"exec {up} {listen}")
    service.expect("invite plant")
    assert "warning" not in service.output
    for line in others[:3]:
        spawn("sh", "-ec", line).finish()
    command("invite plant sensor").finish()
    intruder = command("pub demo/acme/settings/valve --config sensor/node.toml --ttl 1s -m fast")
    assert "not_permitted" in intruder.finish(4)
    service.signal(signal.SIGTERM)
    service.finish()

    device = script(re.search(r"^```python\n(.*?)^```", page, re.DOTALL | re.MULTILINE)[1])
    device.expect("status offline")
    command(f"up plant {listen}")
    device.expect("set slow")


def test_a_value_that_has_aged_out_is_a_loss(server):
    flags = "--data data --keep demo=2s"
    station = server(flags)
    with tidings.open(station.address) as node:
        node.send("demo/a", 1)
        state = node.latest("demo/*", sources="open")

        def has_aged_out():
            with node.latest("demo/*", sources="open") as fresh:
                return len(fresh) == 0

        until(has_aged_out)
        station.signal(signal.SIGTERM)
        station.finish()
        server(flags, station.address)
        until(lambda: len(state) == 0)
        loss = state.changed(0)
        assert (loss.kind, loss.notice.reason) == ("loss", "aged_out")
        assert "--keep-last" in str(loss.notice)
