"""Opening, sending and closing."""

import json
import logging
import pickle
import signal
from datetime import datetime, timedelta, timezone
from pathlib import Path

import pytest
from conftest import PATIENCE, history, payloads, take

import tidings


def test_a_fact_names_its_origin(node):
    reader = node.read("demo/*", sources=[node.id])
    before = datetime.now(timezone.utc) - timedelta(milliseconds=1)
    accepted = node.send("demo/a", {"n": 1})
    assert (accepted.routed, accepted.subscribers) == (True, 1)
    fact = reader.next_fact(PATIENCE)
    assert (fact.topic, fact.publisher, fact.seq) == ("demo/a", node.id, 1)
    assert before <= fact.published_at <= datetime.now(timezone.utc)
    assert not (fact.late or fact.historic or fact.sealed or fact.anycast)
    assert repr(fact) == f"<Fact demo/a #1 from {node.id[:8]}: {{'n': 1}}>"


def test_no_subscriber_is_a_success_that_says_so(node):
    accepted = node.send("other/a", 1)
    assert not accepted.routed
    assert repr(accepted) == "<Accepted: no subscriber>"


def test_leaving_the_block_flushes_more_than_a_window(station, node):
    with tidings.open(station.address) as publisher:
        for number in range(3000):
            publisher.submit("demo/n", number)
    assert payloads(history(node)) == list(range(3000))


def test_a_ttl_that_passes_while_send_waits_for_keys_fails_as_expired(team, command, station):
    # This station has no distributor, so the keys never come.
    invitation = json.loads("{" + command("invite team carol --json").expect("{"))
    node = tidings.open(json.dumps({**invitation, "stations": [station.address]}))
    with node, pytest.raises(tidings.Refused, match="expired"):
        node.send("demo/acme/valve", "open", ttl=0.5)


def test_a_refusal_reaches_send_flush_and_close_once(server):
    node = tidings.open(server("--may-publish demo/a=open").address)
    with pytest.raises(tidings.NotAccepted, match="not_permitted") as raised:
        node.send("demo/b", 1)
    copy = pickle.loads(pickle.dumps(raised.value))
    assert (copy.refused, copy.unknown, copy.reason) == (1, 0, "not_permitted")
    assert str(copy) == str(raised.value)

    for topic in "demo/b", "demo/a", "demo/c":
        node.submit(topic, 1)
    with pytest.raises(tidings.NotAccepted, match="refused 2"):
        node.flush()
    node.flush()

    node.submit("demo/b", 1)
    with pytest.raises(tidings.NotAccepted, match="refused 1"):
        node.close()
    node.close()


def test_a_failed_close_does_not_hide_the_exception_of_the_block(server, caplog):
    address = server("--may-publish demo/a=open").address
    with pytest.raises(ZeroDivisionError), tidings.open(address) as node:
        node.submit("demo/b", 1)
        raise ZeroDivisionError
    assert "closing a node: a station refused 1 publication" in caplog.text


def test_a_failed_close_overrides_a_successful_exit(server):
    address = server("--may-publish demo/a=open").address
    with pytest.raises(tidings.NotAccepted), tidings.open(address) as node:
        node.submit("demo/b", 1)
        raise SystemExit(0)


def test_close_counts_what_has_no_answer_in_time(server):
    station = server()
    node = tidings.open(station.address)
    station.signal(signal.SIGSTOP)
    for number in range(3):
        node.submit("demo/a", number)
    with pytest.raises(tidings.NotAccepted) as raised:
        node.close(timedelta(milliseconds=10))
    assert raised.value.unknown == 3


def test_a_closed_node_refuses_every_call(node):
    node.close()
    assert repr(node) == f"<Node {node.id[:8]} closed>"
    for call in (
        lambda: node.send("demo/a", 1),
        lambda: node.submit("demo/a", 1),
        lambda: node.read("demo/a", sources="open"),
        lambda: node.serve("demo", "p"),
        lambda: node.call("demo", node.id, "p"),
    ):
        with pytest.raises(tidings.Closed):
            call()


def test_open_logs_its_wait_and_gives_up_after_resend_for(server, caplog):
    station = server()
    station.signal(signal.SIGSTOP)
    with pytest.raises(tidings.Unreachable, match="check the address"):
        tidings.open(station.address, resend_for=timedelta(seconds=6))
    waits = [record for record in caplog.records if "waiting up to 6.0 s" in record.message]
    assert [(record.name, record.levelno) for record in waits] == [("tidings", logging.WARNING)]


def test_an_anycast_without_a_worker_fails_although_a_reader_watches(node):
    watcher = node.read("jobs/*", sources="open")
    with pytest.raises(tidings.NotAccepted, match="no_worker"):
        node.send("jobs/a", "job", anycast=True)
    node.send("jobs/a", "news")
    assert watcher.next_fact(PATIENCE).payload == "news"


def test_a_stored_key_keeps_the_id_and_starts_a_later_epoch(station, node, command):
    created = tidings.create_key(Path("a.key"))
    assert created == tidings.node_id("a.key") == command("id a.key").finish().strip()
    reader = node.read("demo/a", sources=[created])
    node.send("demo/a", "from a stranger")
    for run in range(2):
        with tidings.open(station.address, key="a.key") as publisher:
            publisher.send("demo/a", run)
    first, second = take(reader, 2)
    assert (first.payload, second.payload) == (0, 1)
    assert first.epoch < second.epoch
    with pytest.raises(tidings.FileError):
        tidings.create_key("a.key")


@pytest.mark.parametrize(
    ("call", "message"),
    [
        (lambda node: node.send("demo//a", 1), "bad topic"),
        (lambda node: node.send("", 1), "realm name"),
        (lambda node: node.send("demo/a", 1, ttl=7200), "at most one hour"),
        (lambda node: node.send("demo/a", 1, ttl=-1), "not negative"),
        (lambda node: node.send("demo/a", bytes(2 << 20)), "smaller payload"),
        (lambda node: node.close(float("nan")), "finite"),
        (lambda node: node.read("demo/**/a", sources="open"), "bad filter"),
        (lambda node: node.read("demo/a", sources=node.id), "list of node ids"),
        (lambda node: node.read("demo/a", sources=None), "list of node ids"),
        (lambda node: node.read("demo/a", sources=[]), "name publishers"),
        (lambda node: node.read("demo/a", sources=["bob"]), "no node id"),
        (lambda node: node.read("demo/a", sources="members"), "node.trust"),
        (lambda node: node.read("demo/a", sources="org:acme"), "node.trust"),
        (lambda node: node.read("demo/a", sources="open", since=5), "timedelta"),
        (lambda node: node.read("demo/a", sources="open", since="start", last=True), "only one"),
        (lambda node: node.read("demo/a", sources="open", resume="p", resume_from=None), "one of"),
        (lambda node: node.read("demo/a", sources="open", resume_from=b"x"), "no position"),
        (lambda node: node.read("demo/a", sources="open").commit(), "resume"),
        (lambda node: node.read("demo/a", sources="open").next("soon"), "timedelta"),
        (lambda node: node.call("demo", node.id, "p", bytes(70_000)), "64 KiB"),
        (lambda node: node.serve("", "p"), "realm's name"),
        (lambda _: tidings.open("udp://127.0.0.1:1"), "tls://"),
    ],
)
def test_a_bad_argument_names_the_next_step_and_changes_nothing(node, call, message):
    with pytest.raises(tidings.InvalidArgument, match=message):
        call(node)
    node.send("demo/a", "next")
    assert [(fact.seq, fact.payload) for fact in history(node)] == [(1, "next")]


def test_a_missing_configuration_is_a_file_error():
    with pytest.raises(tidings.FileError, match=r"node\.toml"):
        tidings.open(Path("nobody/node.toml"))
