"""History, positions and notices."""

import json
import re
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime, timedelta, timezone
from pathlib import Path

import pytest
from conftest import PATIENCE, history, payloads, take, until

import tidings
from tidings import Fact, Notice


def test_history_begins_where_it_is_asked_to(node):
    node.send("demo/a", "old")
    stored = time.time()
    until(lambda: time.time() > stored + 0.005)
    between = datetime.now(timezone.utc)
    node.send("demo/a", "new")
    node.send("demo/b", "other")

    def read(**start):
        return payloads(node.read("demo/*", sources="open", until_now=True, **start).facts())

    assert read(since="start") == read(since=timedelta(hours=1)) == ["old", "new", "other"]
    local = between.astimezone().replace(tzinfo=None)
    assert read(since=between) == read(since=local) == read(last=True) == ["new", "other"]
    assert read() == []


def test_history_of_a_realm_in_memory_is_refused(node):
    with pytest.raises(tidings.Refused, match="not_kept"):
        node.read("other/a", sources="open", since="start")


def test_closing_the_node_saves_the_last_commit_and_frees_the_file(station, node):
    with tidings.open(station.address) as first:
        reader = first.read("demo/a", sources="open", resume=Path("positions"))
        for number in range(5):
            node.send("demo/a", number)
        take(reader, 2)
        reader.commit()
        take(reader, 1)
        with pytest.raises(tidings.FileError):
            node.read("demo/a", sources="open", resume="positions")
    with pytest.raises(tidings.Closed):
        reader.commit()
    again = node.read("demo/a", sources="open", resume="positions", until_now=True)
    assert payloads(again.facts()) == [2, 3, 4]


def test_a_position_in_bytes_continues_after_the_last_fact(node):
    for number in range(3):
        node.send("demo/a", number)
    position = None
    for number in range(3):
        with node.read("demo/a", sources="open", since="start", resume_from=position) as reader:
            assert payloads(take(reader, 1)) == [number]
            # Some database drivers return this type.
            position = memoryview(reader.position())


def test_facts_and_notices_can_be_matched(node):
    node.send("demo/a", {"cents": 250})
    seen = []
    for item in node.read("demo/a", sources="open", since="start", until_now=True):
        match item:
            case Fact("demo/a", {"cents": cents}, seq=1):
                seen.append(cents)
            case Notice("caught_up", is_loss=False, reason=None):
                seen.append("end")
            case _:
                seen.append(item)
    assert seen == [250, "end"]


def test_a_notice_names_the_outstanding_peer_of_a_kept_mesh(server, command):
    for name in "own", "absent":
        tidings.create_key(f"{name}.key")
    peer = command("id absent.key").finish().strip()
    absent = server("--key absent.key")
    absent.kill()
    address = f"tcp://{peer}@" + absent.address.rpartition("@")[2].removeprefix("tcp://")
    station = server(f"--key own.key --keep demo=1d --data log --peer {address}")
    with tidings.open(station.address) as node:
        notice = next(iter(node.read("demo/a", sources="open", since="start")))
    assert (notice.notice, notice.peer, notice.is_loss) == ("outstanding", peer, False)
    assert notice.waited_ms >= 2000 and peer in str(notice)


def test_a_possible_loss_is_raised_and_the_iterator_goes_on(server, command):
    tidings.create_key("station.key")
    station = server("--key station.key")
    with tidings.open(station.address) as node:
        facts = node.read("demo/a", sources="open").facts()
        printed = command(f"sub demo/a --from open --json --station {station.address}")
        printed.expect("carried by")
        station.kill()
        server("--key station.key", station.address)
        with pytest.raises(tidings.PossibleLoss, match="may be lost") as raised:
            next(facts)
        node.send("demo/a", "after")
        assert next(facts).payload == "after"

    notice = raised.value.notice
    line = json.loads("{" + printed.expect('{"notice":"gap",'))
    assert (notice.notice, notice.is_loss, notice.reason) == ("gap", True, line["reason"])
    assert notice.from_ <= notice.to <= datetime.now(timezone.utc)
    assert repr(notice) == f"<Notice {notice}>" and notice.reason in str(notice)


def test_notice_declares_every_field_of_the_json_form():
    source = (Path(__file__).parents[2] / "parts/json/src/notice.rs").read_text()
    written = set(re.findall(r'object\.put(?:_hex)?\("(\w+)"', source))
    declared = {name.rstrip("_") for name in Notice.__annotations__}
    assert declared == written | {"is_loss"}


def test_a_reader_goes_on_after_a_timeout(node):
    reader = node.read("demo/a", sources="open")
    for timeout in 0, timedelta(milliseconds=20):
        with pytest.raises(TimeoutError):
            reader.next_fact(timeout)
    node.send("demo/a", 1)
    assert payloads(take(reader, 1)) == [1]


@pytest.mark.parametrize("closed", ["node", "reader"])
def test_closing_ends_the_loop_of_another_thread(node, closed):
    reader = node.read("demo/a", sources="open")
    with ThreadPoolExecutor() as pool:
        facts = pool.submit(list, reader.facts())
        until(facts.running)
        {"node": node, "reader": reader}[closed].close()
        assert facts.result(PATIENCE) == []


def test_history_that_a_close_cuts_short_is_an_error(node):
    node.send("demo/a", 1)
    assert len(history(node)) == 1
    reader = node.read("demo/a", sources="open", since="start", until_now=True)
    node.close()
    with pytest.raises(tidings.Closed, match="end of its history"):
        list(reader.facts())
