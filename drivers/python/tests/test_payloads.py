"""Python values on the wire."""

import collections
import enum
import mmap
import tracemalloc

import pytest
from conftest import examples, typed
from hypothesis import given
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
    [2**63, -(2**63) - 1, float("nan"), float("inf"), "\ud800", {1}, 1j, object()]
) | st.sampled_from([None, True, 1.5, b"", (1,)]).map(lambda key: {key: 0})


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


@pytest.mark.parametrize(
    "value",
    [
        lambda: ["a" * 10**6] * 3000,
        lambda: "\u00e9" * 200_000_000,
        lambda: memoryview(mmap.mmap(-1, 2**30)),
    ],
)
def test_a_huge_value_is_refused_before_it_is_copied(node, value):
    value = value()
    tracemalloc.start()
    try:
        with pytest.raises(tidings.PayloadError, match="over 16 MiB"):
            node.send("live/a", value)
        assert tracemalloc.get_traced_memory()[1] < 2**20
    finally:
        tracemalloc.stop()


def test_a_subclass_travels_as_its_base(exchange):
    level = enum.IntEnum("Level", "LOW HIGH").HIGH
    point = collections.namedtuple("Point", "x y")(1, level)
    assert typed(exchange(collections.OrderedDict(a=point))) == typed({"a": [1, 2]})
