"""Calls with a `timeout` during an outage, and `node.links`."""

import asyncio
import inspect
import pickle
import signal
from pathlib import Path

import pytest
from conftest import PATIENCE, history, payloads, until

import tidings


def result(call):
    return asyncio.run(call) if inspect.isawaitable(call) else call


def timed_out(call, *arguments, **options):
    with pytest.raises(tidings.TimedOut) as raised:
        result(call(*arguments, **options))
    # A worker of a pool passes it on as a pickle.
    return pickle.loads(pickle.dumps(raised.value))


@pytest.fixture(params=[tidings, tidings.aio], ids=["blocking", "asyncio"])
def interface(request):
    return request.param


def test_a_call_that_times_out_says_whether_its_fact_may_arrive(interface, server):
    station = server("--data data --keep demo=1d")
    node = result(interface.open(station.address))
    station.signal(signal.SIGSTOP)
    error = timed_out(node.send, "demo/a", "taken", timeout=0.01)
    assert error.may_arrive and "may still arrive" in str(error)

    submitted = 0
    with pytest.raises(tidings.TimedOut) as raised:
        while True:
            result(node.submit("demo/a", submitted, timeout=0))
            submitted += 1
    assert not raised.value.may_arrive
    error = timed_out(node.send, "demo/a", "no room", timeout=0.01)
    assert not error.may_arrive and "will not arrive" in str(error)
    assert timed_out(node.flush, 0.01).may_arrive

    station.signal(signal.SIGCONT)
    result(node.send("demo/a", "last", timeout=PATIENCE))
    result(node.close())
    with tidings.open(station.address) as reader:
        facts = history(reader)
    assert payloads(facts) == ["taken", *range(submitted), "last"]
    assert facts[-1].seq == len(facts)


def test_open_and_read_give_up_after_their_timeout(interface, server):
    station = server()
    node = result(interface.open(station.address))
    reader = result(node.read("demo/a", sources="open"))
    assert "wait again" in str(timed_out(reader.next_fact, 0))
    station.signal(signal.SIGSTOP)
    assert "check the address" in str(timed_out(interface.open, station.address, timeout=0.01))
    options = {"sources": "open", "resume": "positions"}
    assert not timed_out(node.read, "demo/a", timeout=0.01, **options).may_arrive
    station.signal(signal.SIGCONT)
    result(node.read("demo/a", **options))
    result(node.close())


def test_a_stored_fact_whose_sync_times_out_may_arrive(station, node, key):
    with tidings.open(station.address, key=key, outbox="box") as sender:
        sent = 0
        with pytest.raises(tidings.TimedOut, match="outbox") as raised:
            while True:
                sent += 1
                sender.send("demo/a", sent, timeout=0)
        sender.drain(PATIENCE)
    assert raised.value.may_arrive
    assert payloads(history(node)) == list(range(1, sent + 1))


def test_a_bad_timeout_changes_nothing(interface, station, node, key):
    with pytest.raises(tidings.InvalidArgument, match="timeout is -1"):
        result(interface.open(station.address, key=key, outbox="box", timeout=-1))
    sender = result(interface.open(station.address))
    with pytest.raises(tidings.InvalidArgument, match="timeout is 'soon'"):
        result(sender.send("demo/a", 1, timeout="soon"))
    result(sender.close())
    assert not Path("box").exists() and history(node) == []


def test_links_follow_each_station(server, nowhere):
    tidings.create_key("station.key")
    station = server("--key station.key")
    Path("node.toml").write_text(f"[node]\nstations = ['{nowhere}', '{station.address}']\n")
    with tidings.open("node.toml") as node:
        until(lambda: node.links[0].state == "down")
        assert (node.links[0].station, node.links[0].reason) == (nowhere, "connection_refused")
        assert node.links[1] == tidings.Link(station.address, "up", None)
        station.kill()
        until(lambda: node.links[1].state != "up")
        assert node.links[1].reason
        server("--key station.key", station.address)
        until(lambda: node.links[1].state == "up")
    assert [(link.state, link.reason) for link in node.links] == [("down", "closed")] * 2
