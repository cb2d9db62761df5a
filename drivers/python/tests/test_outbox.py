"""A node with an outbox, and the recipe of docs/sensors.md."""

import asyncio
import json
import random
import re
import shutil
import signal
import socket
import subprocess
import sys
from pathlib import Path

import paho.mqtt.client as mqtt
import paho.mqtt.publish
import pytest
from conftest import PATIENCE, history, payloads, take, until
from paho.mqtt.enums import CallbackAPIVersion

import tidings

ROOT = Path(__file__).parents[3]
BRIDGE = ROOT / "drivers/python/examples/mqtt_bridge.py"


def test_a_later_run_sends_what_was_stored_without_a_station(nowhere, station, node, key, caplog):
    with tidings.open(nowhere, key=key, outbox="box") as offline:
        accepted = offline.send("demo/t", 0)
        assert (accepted.stored, accepted.routed) == (True, False)
        offline.submit("demo/t", 1)
        offline.flush()
        with pytest.raises(tidings.NotDrained, match="cannot connect") as error:
            offline.drain(0.1)
        assert (error.value.waiting, error.value.set_aside) == (2, 0)
    assert "not sent yet: 2" in caplog.text
    with pytest.raises(tidings.Closed):
        offline.send("demo/t", "late")

    async def resume():
        async with tidings.aio.open(station.address, key=key, outbox="box") as online:
            await online.send("demo/t", 2)
            await online.drain(PATIENCE)
            async with await online.read("demo/t", sources="open", worker=True) as jobs:
                job = asyncio.create_task(jobs.next_fact(PATIENCE))
                assert not (await online.send("demo/t", "now", anycast=True)).stored
                assert (await job).anycast

    asyncio.run(resume())
    assert payloads(history(node)) == [0, 1, 2]


def test_a_refused_fact_is_not_stored_and_uses_no_number(nowhere, station, node, key):
    Path("node.toml").write_text(f"[node]\nstations = ['{nowhere}']\noutbox_bytes = '1MiB'\n")
    offline = tidings.open("node.toml", key=key, outbox="box")
    with pytest.raises(tidings.InvalidArgument):
        offline.send("demo/*", 0)
    with pytest.raises(tidings.PayloadError):
        offline.send("demo/t", bytes(2 << 20))
    offline.send("demo/t", bytes(600_000))
    with pytest.raises(tidings.OutboxFull, match="outbox_bytes"):
        offline.send("demo/t", bytes(600_000))
    offline.send("demo/t", "small")
    offline.close(0)
    with pytest.raises(tidings.FileError, match="temporary key"):
        tidings.open(station.address, outbox="box")
    tidings.open(station.address, key=key, outbox="box").close()
    assert [fact.seq for fact in history(node)] == [1, 2]


def test_workers_that_end_after_each_task_lose_nothing_in_an_outage(team, script):
    """The parent has the outbox open, and each forked worker exits without closing its node."""
    pool = script(
        """
        import multiprocessing, tidings

        def task(number):
            tidings.open("alice/node.toml", outbox="box").submit("demo/acme/tasks", number)
            multiprocessing.util._finalizer_registry.clear()

        with tidings.open("alice/node.toml", outbox="box") as parent:
            with multiprocessing.get_context("fork").Pool(4, maxtasksperchild=1) as pool:
                for numbers in range(20), range(20, 40):
                    pool.map(task, numbers, chunksize=1)
                    parent.send("demo/acme/parent", numbers[0])
                    print("done")
                    input()
            parent.drain()
        """
    )
    pool.expect("done")
    team.signal(signal.SIGSTOP)
    pool.tell()
    pool.expect("done")
    team.signal(signal.SIGCONT)
    pool.tell()
    pool.finish()
    with tidings.open("bob/node.toml") as reader:
        facts = history(reader, "demo/acme/tasks")
        assert sorted(payloads(facts)) == list(range(40))
        assert [fact.seq for fact in facts] == list(range(1, 41))
        assert payloads(history(reader, "demo/acme/parent")) == [0, 20]


@pytest.mark.parametrize("is_online", [False, True])
def test_every_submitted_fact_survives_a_kill(is_online, nowhere, station, node, key, script):
    """Four writers at a time submit at full speed, and each kills itself after a seeded count."""
    code = """
        import os, signal, sys, tidings

        node = tidings.open(sys.argv[1], key="key", outbox="box")
        writer, count = map(int, sys.argv[2:])
        for number in range(count):
            node.submit("demo/t", [writer, number])
        os.kill(os.getpid(), signal.SIGKILL)
        """
    counts = random.Random(is_online).choices(range(1, 1500), k=12)
    address = station.address if is_online else nowhere
    for first in range(0, len(counts), 4):
        writers = [script(code, address, str(n), str(counts[n])) for n in range(first, first + 4)]
        for writer in writers:
            writer.finish(-signal.SIGKILL)
    with tidings.open(station.address, key=key, outbox="box") as last:
        last.drain(PATIENCE)
    received = payloads(history(node))
    for writer, count in enumerate(counts):
        assert [number for by, number in received if by == writer] == list(range(count))


def test_a_child_sends_after_its_parent_is_killed_while_sending(server, key, script):
    station = server("--data data --keep demo=1d")
    parent = script(
        """
        import os, sys, time, tidings

        node = tidings.open(sys.argv[1], key="key", outbox="box")
        node.send("demo/t", 0)
        node.drain()
        print("drained")
        input()
        node.send("demo/t", 1)
        if os.fork() == 0:
            with tidings.open(sys.argv[1], key="key", outbox="box") as own:
                own.send("demo/t", 2)
                print("forked")
                own.drain(60)
            print("child has drained")
        else:
            time.sleep(600)
        """,
        station.address,
    )
    parent.expect("drained")
    station.signal(signal.SIGSTOP)
    parent.tell()
    parent.expect("forked")
    parent.signal(signal.SIGKILL)
    station.signal(signal.SIGCONT)
    parent.expect("child has drained")
    with tidings.open(station.address) as reader:
        assert payloads(history(reader)) == [0, 1, 2]


@pytest.mark.usefixtures("team")
def test_the_recipe_runs_as_it_is_printed():
    page = (ROOT / "docs/sensors.md").read_text().partition("## What the calls do")[0]
    blocks = re.findall(r"^```(sh|python)\n(.*?)^```", page, re.DOTALL | re.MULTILINE)
    runners = {"sh": ["sh", "-ec"], "python": [sys.executable, "-c"]}
    status, _, facts = (
        subprocess.check_output([*runners[language], code], text=True) for language, code in blocks
    )
    assert "waiting: 0 facts" in status
    assert [json.loads(line)["bar"] for line in facts.splitlines()[-2:]] == [3.6, 3.7]


@pytest.fixture
def broker(spawn, request):
    """The port of a Mosquitto, which logs each packet. A parameter adds settings."""
    program = shutil.which("mosquitto") or shutil.which("mosquitto", path="/usr/sbin")
    assert program, "install mosquitto"
    with socket.socket() as reserved:
        reserved.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        reserved.bind(("127.0.0.1", 0))
        port = reserved.getsockname()[1]
        Path("mosquitto.conf").write_text(
            f"listener {port} 127.0.0.1\nallow_anonymous true\nlog_type all\n"
            + getattr(request, "param", "")
        )
        process = spawn(program, "-c", "mosquitto.conf")
        process.expect("running")
    process.port = port
    return process


def test_the_bridge_loses_no_message_through_a_kill_and_an_outage(team, broker, spawn, command):
    config = Path("alice/node.toml")
    config.write_text(config.read_text() + "outbox = 'outbox'\n")
    device = mqtt.Client(CallbackAPIVersion.VERSION2)
    device.connect("127.0.0.1", broker.port)
    device.loop_start()

    def start_bridge():
        return spawn(sys.executable, BRIDGE, config, "127.0.0.1", str(broker.port))

    def publish(topic, bodies):
        for sent in [device.publish(topic, body, qos=1) for body in bodies]:
            sent.wait_for_publish(PATIENCE)

    def waiting():
        return json.loads(command("outbox status alice/outbox --json").finish())["waiting"]

    bridge = start_bridge()
    broker.expect("Sending SUBACK")
    team.signal(signal.SIGSTOP)
    publish("sensors/pump", map(str, range(100)))
    until(lambda: waiting() > 0)
    bridge.kill()
    publish("sensors/pump", map(str, range(100, 200)))
    publish("sensors//odd", [b"\xff"])
    publish("sensors/camera", [bytes(2 << 20)])
    device.disconnect()
    device.loop_stop()
    start_bridge()
    team.signal(signal.SIGCONT)

    with tidings.open("bob/node.toml") as node:
        odd, large = payloads(
            take(node.read("demo/acme/mqtt", sources="members", since="start"), 2)
        )
        assert (odd["topic"], odd["body"]) == ("sensors//odd", b"\xff")
        assert (large["topic"], large["dropped_bytes"]) == ("sensors/camera", 2 << 20)
        until(lambda: waiting() == 0)
        bodies = [
            int(fact.payload["body"]) for fact in history(node, "demo/acme/mqtt/sensors/pump")
        ]
    # The broker repeats the messages whose acknowledgements the kill has lost.
    assert list(dict.fromkeys(bodies)) == list(range(200))


@pytest.fixture
def bridge_arguments(station, key, broker):
    settings = f"[node]\nstations = ['{station.address}']\nkey = '{key}'\noutbox = 'box'\n"
    Path("bridge.toml").write_text(settings)
    return BRIDGE, "bridge.toml", "127.0.0.1", str(broker.port)


def publish_mqtt(broker, messages, retain=False):
    messages = [(topic, body, 1, retain) for topic, body in messages]
    paho.mqtt.publish.multiple(messages, "127.0.0.1", broker.port)


def test_the_bridge_keeps_up_with_a_burst_on_a_slow_disk(bridge_arguments, broker, script, node):
    slow_disk = """
        import runpy, sys, time, tidings
        def slowly(call):
            return lambda *arguments: (time.sleep(0.3), call(*arguments))
        tidings.Node.send, tidings.Node.flush = map(slowly, (tidings.Node.send, tidings.Node.flush))
        del sys.argv[0]
        runpy.run_path(sys.argv[0], run_name="__main__")
    """
    script(slow_disk, *bridge_arguments)
    broker.expect("Sending SUBACK")
    # Mosquitto queues only 1,000 messages.
    bodies = [str(number) for number in range(1500)]
    publish_mqtt(broker, [("sensors/pump", body) for body in bodies])
    facts = take(node.read("demo/acme/mqtt/**", sources="open", since="start"), len(bodies))
    assert [fact.payload["body"] for fact in facts] == bodies


def test_a_new_filter_replaces_that_of_the_last_run(bridge_arguments, broker, spawn, node):
    reader = node.read("demo/**", sources="open")
    first = spawn(sys.executable, *bridge_arguments)
    saved = Path("bridge.toml.mqtt-filter")
    until(lambda: saved.exists() and saved.read_text())
    first.kill()
    publish_mqtt(broker, [("cameras/", "retained")], retain=True)
    second = spawn(sys.executable, *bridge_arguments, "cameras/#")
    broker.expect("Received PUBACK")
    until(lambda: saved.read_text() == "cameras/#")
    assert payloads(take(reader, 1))[0]["body"] == "retained"
    second.kill()

    # All these topics are invalid in tidings, so their facts share one topic and its order.
    spawn(sys.executable, *bridge_arguments, "cameras/#")
    broker.expect("Sending SUBACK")
    publish_mqtt(broker, [("sensors/", "old"), ("cameras/", bytes(2 << 20)), ("cameras/", "new")])
    large, last = payloads(take(reader, 2))
    assert (large["dropped_bytes"], last["body"]) == (2 << 20, "new")


def test_the_bridge_falls_back_if_the_broker_lacks_mqtt_5(
    bridge_arguments, broker, script, spawn, node
):
    older_broker = """
        import select, socket, sys
        listener = socket.create_server(("127.0.0.1", 0))
        print("port", listener.getsockname()[1])
        while b"MQTT\\5" in (connect := (near := listener.accept()[0]).recv(4096)):
            near.sendall(bytes([0x20, 2, 0, 1]))  # unacceptable protocol version
            near.close()
        far = socket.create_connection(("127.0.0.1", sys.argv[1]))
        far.sendall(connect)
        while data := (ready := select.select([near, far], [], [])[0][0]).recv(4096):
            (far if ready is near else near).sendall(data)
    """
    port = script(older_broker, str(broker.port)).expect("port")
    spawn(sys.executable, *bridge_arguments[:-1], port).expect("without MQTT 5")
    broker.expect("Sending SUBACK")
    publish_mqtt(broker, [("sensors/pump", "on")])
    broker.expect("Received PUBACK")
    [fact] = take(node.read("demo/**", sources="open", since="start"), 1)
    assert fact.payload["body"] == "on"


@pytest.mark.parametrize(
    ("broker", "topics"), [("max_qos 0\n", "sensors/#"), ("", "a/#/b")], indirect=["broker"]
)
def test_a_refused_subscription_ends_the_bridge(bridge_arguments, spawn, topics):
    assert "cannot subscribe" in spawn(sys.executable, *bridge_arguments, topics).finish(1)
