"""Python values on the wire."""

import collections
import enum
import itertools

import pytest
from conftest import PATIENCE
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

import tidings

integers = st.integers(-(2**63), 2**63 - 1)
keys = st.text() | integers
scalars = st.none() | st.booleans() | keys | st.binary()
values = st.recursive(
    scalars | st.floats(allow_nan=False, allow_infinity=False),
    lambda inner: st.lists(inner) | st.lists(inner).map(tuple) | st.dictionaries(keys, inner),
    max_leaves=20,
)
invalid_values = st.sampled_from(
    [2**63, -(2**63) - 1, float("nan"), float("inf"), "\ud800", {1}, bytearray(), 1j, object()]
) | st.sampled_from([None, True, 1.5, b"", (1,)]).map(lambda key: {key: 0})

examples = settings(
    max_examples=200, deadline=None, database=None, suppress_health_check=list(HealthCheck)
)


def typed(value):
    """Unlike `==`, the result tells 1 from True and 1.0, and 0.0 from -0.0."""
    if isinstance(value, list | tuple):
        return [typed(item) for item in value]
    if isinstance(value, dict):
        return {key: typed(item) for key, item in value.items()}
    return repr(value)


@pytest.fixture
def exchange(node):
    """Sends a value, checks that it has the next number, and returns what arrives."""
    reader, numbers = node.read("live/a", sources="open"), itertools.count(1)

    def send(value):
        node.send("live/a", value)
        fact = reader.next_fact(PATIENCE)
        assert fact.seq == next(numbers)
        return fact.payload

    return send


@examples
@given(values)
def test_a_payload_arrives_with_its_types(exchange, value):
    assert typed(exchange(value)) == typed(value)


@examples
@given(values, invalid_values, st.lists(st.integers(0, 3) | st.text(), max_size=4))
def test_an_invalid_payload_names_its_path_and_uses_no_number(node, exchange, good, bad, path):
    for key in reversed(path):
        bad = [*[good] * key, bad] if isinstance(key, int) else {key + "x": good, key: bad}
    for publish in node.send, node.submit:
        with pytest.raises(tidings.PayloadError) as raised:
            publish("live/a", bad)
        assert raised.value.path == "payload" + "".join(f"[{key!r}]" for key in path)
        assert raised.value.path in str(raised.value)
    assert typed(exchange(good)) == typed(good)


def test_a_cycle_and_a_huge_list_are_refused(node, exchange):
    cycle = []
    cycle.append(cycle)
    for value, limit in (cycle, "63 levels"), ([0] * 200_000, "131008 items"):
        with pytest.raises(tidings.PayloadError, match=limit):
            node.send("live/a", value)
    assert exchange(1) == 1


def test_a_subclass_travels_as_its_base(exchange):
    level = enum.IntEnum("Level", "LOW HIGH").HIGH
    point = collections.namedtuple("Point", "x y")(1, level)
    assert typed(exchange(collections.OrderedDict(a=point))) == typed({"a": [1, 2]})
