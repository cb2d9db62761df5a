"""Calls and services."""

from concurrent.futures import ThreadPoolExecutor

import pytest
from conftest import PATIENCE, until

import tidings


def test_a_request_gets_one_reply(node, ask):
    service = node.serve("demo", "p")
    reply = ask(b"hello")
    request = service.next(PATIENCE)
    assert request.caller == ask.id
    assert request.reply(request.body.upper())
    assert reply.result() == b"HELLO"
    with pytest.raises(tidings.Closed, match="answered already"):
        request.reply(b"again")


def test_a_service_refuses_a_caller_outside_its_sources_and_names_it(node, ask, caplog):
    with pytest.raises(tidings.InvalidArgument, match="trust the realm's key"):
        node.serve("demo", "p", sources="members")
    with node.serve("demo", "p", sources=[node.id]) as service:
        assert ask().exception().reason == "no_responder"
        own = ThreadPoolExecutor().submit(node.call, "demo", node.id, "p")
        request = service.next(PATIENCE)
        assert (request.caller, request.name) == (node.id, None)
        request.reply(b"")
        assert own.result() == b""
    until(lambda: f"refuses the caller {ask.id}" in caplog.text)


def test_a_request_has_the_name_of_a_member(team):
    with tidings.open("alice/node.toml") as alice, tidings.open("bob/node.toml") as bob:
        service = alice.serve("demo", "p")
        reply = ThreadPoolExecutor().submit(bob.call, "demo", alice.id, "p")
        request = service.next(PATIENCE)
        request.reply(request.name.encode())
        assert reply.result() == b"bob"


def test_a_request_knows_how_long_its_caller_waits(node, ask):
    service = node.serve("demo", "p")
    ask(timeout=200)
    request = service.next(PATIENCE)
    first = request.time_left
    assert 200 - PATIENCE < first <= 200
    until(lambda: request.time_left < first)
    request.reply(b"")
    assert request.time_left == 0


def test_a_failed_or_dropped_request_fails_the_call(node, ask):
    requests = iter(node.serve("demo", "p"))
    reply = ask()
    next(requests).fail("no stock")
    assert (reply.exception().reason, reply.exception().text) == ("failed", "no stock")
    reply = ask()
    next(requests)
    assert reply.exception().text == "the procedure sent no reply"


def test_a_closed_service_has_no_responder(node, ask):
    with node.serve("demo", "p") as service:
        with pytest.raises(tidings.InvalidArgument, match="already serves"):
            node.serve("demo", "p")
        assert repr(service) == "<Service p>"
    assert list(service) == []
    # Once the station has answered this, it has also learnt of the close.
    node.send("live/a", None)
    assert ask().exception().reason == "no_responder"


def test_an_unanswered_call_times_out(node, ask):
    with node.serve("demo", "p"):
        assert ask(timeout=0.2).exception().reason == "timed_out"


def test_a_reply_that_cannot_leave_returns_false(node, ask):
    service = node.serve("demo", "p")
    ask()
    request = service.next(PATIENCE)
    node.close()
    assert request.reply(b"late") is False


def test_a_with_block_fails_the_call_that_it_leaves_unanswered(node, ask):
    service = node.serve("demo", "p")
    reply = ask()
    with pytest.raises(KeyError), service.next(PATIENCE) as request:
        raise KeyError("a secret")
    assert reply.exception().text == "the procedure sent no reply"
    assert request.time_left == 0
    reply = ask()
    with service.next(PATIENCE) as request:
        request.reply(b"done")
    assert reply.result() == b"done"
