"""Nodes that the program drops without closing them."""

import asyncio
import signal

import pytest
from conftest import PATIENCE, history, payloads, until

import tidings


def test_dropped_nodes_flush_warn_and_free_their_threads_and_descriptors(station, node, script):
    code = """
        import gc, os, sys, time, warnings, tidings

        def resources():
            return [len(os.listdir(f"/proc/self/{kind}")) for kind in ("task", "fd")]

        before = resources()
        with warnings.catch_warnings(record=True) as caught:
            warnings.simplefilter("always")
            tidings.open(sys.argv[1]).close()
            for number in range(40):
                node = tidings.open(sys.argv[1])
                node.cycle = [node, node.read("demo/idle", sources="open")] if number % 2 else None
                node.submit("demo/a", number)
            del node
            gc.collect()
        print("warned", [each.category for each in caught].count(ResourceWarning))
        while resources() != before:
            time.sleep(0.01)
        print("freed")
        os._exit(0)
    """
    child = script(code, station.address)
    assert child.expect("warned") == "40"
    child.expect("freed")
    assert sorted(payloads(history(node))) == list(range(40))


def test_a_reader_keeps_its_dropped_node_open(station, node):
    async def main():
        dropped = await tidings.aio.open(station.address)
        facts = (await dropped.read("demo/a", sources="open")).facts()
        del dropped
        node.send("demo/a", 1)
        assert (await anext(facts)).payload == 1
        with pytest.warns(ResourceWarning, match="unclosed node"):
            del facts

    asyncio.run(main())


def test_a_dropped_node_stays_open_for_a_request_and_its_reply(station):
    async def main():
        async with tidings.aio.open(station.address) as caller:
            target = await tidings.aio.open(station.address)
            service = await target.serve("demo", "p")
            call = asyncio.create_task(caller.call("demo", target.id, "p", timeout=PATIENCE))
            request = await service.next()
            del target, service
            request.reply(b"answer")
            with pytest.warns(ResourceWarning, match="unclosed node"):
                del request
            assert await call == b"answer"

    asyncio.run(main())


def test_dropping_does_not_wait_and_logs_what_fails(server, caplog, monkeypatch):
    # The failure would otherwise change the exit code of this process.
    monkeypatch.setattr(tidings._exit, "_unaccepted", [])
    station = server("--may-publish demo/a=open")
    node = tidings.open(station.address)
    station.signal(signal.SIGSTOP)
    node.submit("demo/b", 1)
    with pytest.warns(ResourceWarning):
        del node
    station.signal(signal.SIGCONT)
    until(lambda: "closing a node: a station refused 1 publication" in caplog.text)


def test_the_exit_hook_waits_for_a_dropped_node_and_its_report(server, script):
    station = server("--may-publish demo/a=open")
    code = """
        import sys, tidings
        node = tidings.open(sys.argv[1])
        input("ready\\n")
        node.submit("demo/b", 1)
        del node
    """
    child = script(code, station.address)
    child.expect("ready")
    station.signal(signal.SIGSTOP)
    child.tell()
    child.expect("waiting up to")
    station.signal(signal.SIGCONT)
    assert child.finish(120).count("closing a node: a station refused 1 publication") == 1
