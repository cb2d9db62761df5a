"""Facts that a program builds, copies or passes to another process."""

import copy
import inspect
import pickle
from datetime import datetime, timedelta, timezone

import pytest
from conftest import take

from tidings import Fact

NAMES = [name for name in vars(Fact) if not name.startswith("_")]


def fields(fact):
    return {name: getattr(fact, name) for name in NAMES}


def copies(fact):
    pickles = [pickle.dumps(fact, protocol) for protocol in range(pickle.HIGHEST_PROTOCOL + 1)]
    return [copy.deepcopy(fact), *map(pickle.loads, pickles)]


def test_a_test_builds_a_fact_from_a_topic_and_a_payload():
    before = datetime.now(timezone.utc)
    fact = Fact("demo/a", {"n": 1})
    assert repr(fact) == "<Fact demo/a #1 from 00000000: {'n': 1}>"
    assert before <= fact.published_at <= datetime.now(timezone.utc)
    assert not (fact.late or fact.historic or fact.sealed or fact.anycast)
    with pytest.raises(TypeError):
        Fact("demo/a", 1, published_at="noon")


@pytest.mark.parametrize("flag", ["late", "historic", "sealed", "anycast"])
def test_every_attribute_is_a_keyword_and_survives_a_pickle(flag):
    assert sorted(inspect.signature(Fact).parameters) == sorted(NAMES)
    noon = datetime(2026, 1, 2, 12, tzinfo=timezone(timedelta(hours=2)))
    chosen = {"publisher": "ab" * 32, "epoch": 5, "seq": 9, "published_at": noon, flag: True}
    chosen["name"] = "alice"
    fact = Fact("demo/a", [1], **chosen)
    assert fact.published_at.tzinfo is timezone.utc
    for each in fact, *copies(fact):
        assert fields(each) == fields(Fact("demo/a", [1])) | chosen


def test_a_fact_that_was_read_survives_a_pickle(node):
    reader = node.read("demo/a", sources="open")
    node.send("demo/a", {"bytes": b"\xff", 1: [None]})
    (fact,) = take(reader, 1)
    for each in copies(fact):
        assert fields(each) == fields(fact)
