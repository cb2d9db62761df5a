"""The values that are converted before they are sent, and the advice for those that are not."""

import dataclasses
import enum
import math
import sys
import uuid
from datetime import date, datetime, time, timedelta, timezone
from decimal import Decimal
from fractions import Fraction

import numpy as np
import pandas as pd
import pydantic
import pydantic.v1
import pytest
from conftest import examples, typed
from hypothesis import given, settings
from hypothesis import strategies as st
from hypothesis.extra import numpy as arrays

import tidings

some_examples = settings(examples, max_examples=40)

integers = st.integers(-(2**63), 2**63 - 1)
finite = {"allow_nan": False, "allow_infinity": False}
# The full alphabet costs each process seconds, and the tests of plain payloads have it.
texts = st.text("a é😀", max_size=3)
plain = st.none() | st.booleans() | integers | st.floats(**finite) | texts | st.binary()
zones = st.none() | st.integers(-1439, 1439).map(lambda n: timezone(timedelta(minutes=n)))
number_types = st.sampled_from([*"?bhiqBHIefd", ">i", ">d"]).map(np.dtype)
shapes = arrays.array_shapes(min_dims=0, min_side=0, max_side=3)
text_arrays = arrays.arrays("U3", shapes, elements=texts)
time_arrays = arrays.arrays(
    st.sampled_from(["M8[D]", "M8[s]", "M8[us]", "M8[ns]"]), shapes, elements={"allow_nan": False}
)


@dataclasses.dataclass(slots=True)
class Box:
    content: object
    _id: int = 7


class Order(pydantic.BaseModel):
    id: uuid.UUID = pydantic.Field(alias="orderId")
    at: datetime
    price: Decimal
    tags: set[str]
    counts: list[int]


class OldOrder(pydantic.v1.BaseModel):
    at: date = pydantic.v1.Field(alias="day")


class Loose(pydantic.BaseModel):
    value: object


@pytest.mark.parametrize(
    ("values", "parse"),
    [
        (st.datetimes(timezones=zones), datetime.fromisoformat),
        (st.dates(), date.fromisoformat),
        (st.times(timezones=zones), time.fromisoformat),
        (st.decimals(**finite), Decimal),
        (st.uuids(), uuid.UUID),
        (integers.filter(lambda n: abs(n) < 2**62).map(pd.Timestamp), pd.Timestamp),
    ],
    ids=["datetime", "date", "time", "Decimal", "UUID", "Timestamp"],
)
@some_examples
@given(data=st.data())
def test_a_value_or_key_arrives_as_text_that_restores_it(exchange, values, parse, data):
    value = data.draw(values)
    ((key, text),) = exchange({value: value}).items()
    assert key == text
    # Unlike `==`, this also compares offsets and trailing zeros.
    assert str(parse(text)) == str(value)


@some_examples
@given(plain, st.binary())
def test_an_enum_a_dataclass_and_a_buffer_arrive_as_their_contents(exchange, value, data):
    member = enum.Enum("Choice", {"ONE": Box(value)}).ONE
    sent = [member, bytearray(data), memoryview(data)[::2]]
    assert typed(exchange(sent)) == typed([{"content": value, "_id": 7}, data, data[::2]])


@some_examples
@given(st.uuids(), st.datetimes(), st.decimals(**finite), st.sets(texts), st.lists(integers))
def test_a_model_validates_what_arrives(exchange, id, at, price, tags, counts):
    order = Order(orderId=id, at=at, price=price, tags=tags, counts=counts)
    old = OldOrder(day=at.date())
    first, second = exchange([order, old])
    assert (Order.model_validate(first), OldOrder.parse_obj(second)) == (order, old)


@some_examples
@given(number_types.flatmap(lambda kind: arrays.from_dtype(kind, **finite)))
def test_a_numpy_number_arrives_as_the_equal_python_number(exchange, number):
    kind = {"b": bool, "i": int, "u": int, "f": float}[number.dtype.kind]
    assert typed(exchange(number)) == typed(kind(number))
    if kind is int:
        assert exchange({number: 0}) == {int(number): 0}


@some_examples
@given(arrays.arrays(number_types, shapes, elements=finite) | text_arrays | time_arrays)
def test_a_numpy_array_arrives_as_lists_that_restore_it(exchange, array):
    restored = np.array(exchange(array), array.dtype)
    assert restored.tobytes() == array.tobytes()
    assert restored.shape == array.shape or array.size == 0


@some_examples
@given(st.lists(st.tuples(integers, st.integers(0, 2**62)), max_size=3))
def test_a_numpy_record_arrives_as_a_dict(exchange, rows):
    records = np.array(rows, [("count", "i8"), ("at", "M8[ns]")]).view(np.recarray)
    assert [(each["count"], pd.Timestamp(each["at"]).value) for each in exchange(records)] == rows
    assert all(isinstance(each["at"], str) for each in exchange(records))


def test_converted_values_have_the_documented_form(exchange):
    noon = datetime(2026, 1, 2, 12, tzinfo=timezone.utc)
    nanoseconds = np.array(["2026-01-02T12:00:00.000000001"], "M8[ns]")
    masked = np.ma.array([1.5, math.nan], mask=[False, True])
    assert exchange([noon, Decimal("1.50"), uuid.UUID(int=1), nanoseconds, masked]) == [
        "2026-01-02T12:00:00+00:00",
        "1.50",
        "00000000-0000-0000-0000-000000000001",
        ["2026-01-02T12:00:00.000000001"],
        [1.5, None],
    ]


def test_a_subclass_of_a_plain_type_is_not_converted(exchange):
    @dataclasses.dataclass
    class Tagged(dict):
        tag: str

    class Code(str, enum.Enum):
        def __new__(cls, text):
            member = str.__new__(cls, text)
            member._value_ = "its value"
            return member

        ONE = "its text"

    assert exchange([Tagged("a"), Code.ONE, date(2026, 1, 2)]) == [{}, "its text", "2026-01-02"]


REFUSALS = [
    (math.nan, "of type float: it is NaN; send None"),
    (-math.inf, "of type float: it is infinite; send None or a str"),
    (Decimal("sNaN"), "of type decimal.Decimal: it is NaN; send None"),
    (Decimal("Infinity"), "of type decimal.Decimal: it is infinite"),
    ({1}, "of type set: a payload lacks this type; send sorted(value)"),
    (timedelta(1), "of type datetime.timedelta: a payload lacks this type; send its .total_sec"),
    (Box, "of type type: a payload lacks this type"),
    (Loose(value=b"\xff"), "pydantic has no JSON form for it; send its .model_dump()"),
    (Box.__new__(Box), "Box: converting it raised AttributeError"),
    (np.float32("nan"), "of type numpy.float32: it is NaN; send None"),
    (np.float64("nan"), "of type numpy.float64: it is NaN; send None"),
    (np.uint64(2**63), "of type numpy.uint64: it does not fit in 64 signed bits; send it as str"),
    (np.longdouble(1), "of type numpy.longdouble: a payload lacks this type; send float(value)"),
    (np.complex64(1), "of type numpy.complex64: a payload lacks this type; send [value.real, "),
    (np.timedelta64(1, "ns"), "of type numpy.timedelta64: a payload lacks this type; send its sec"),
    (np.datetime64("NaT", "s"), "of type numpy.datetime64: NaT is no time; send None"),
    (np.broadcast_to(0, (10**6, 10**6)), "numpy.ndarray: it has over 131008 items; send its .toby"),
    ({np.True_: 0}, "a key has the type numpy.bool; use str or int keys"),
    ({pd.NaT: 0}, "NaTType; use str or int keys"),
    ({uuid.UUID(int=0): 0, str(uuid.UUID(int=0)): 0}, "duplicate map key"),
    (pd.NA, "NAType: a payload lacks this type; send None"),
    (pd.NaT, "NaTType: a payload lacks this type; send None"),
    (pd.DataFrame(), "pandas.DataFrame: a payload lacks this type; send its .to_dict('records')"),
    (pd.Series([1]), "pandas.Series: a payload lacks this type; send its .tolist()"),
    (pd.RangeIndex(1), "pandas.RangeIndex: a payload lacks this type; send its .tolist()"),
    (pd.Categorical([1]), "pandas.Categorical: a payload lacks this type; send its .tolist()"),
    (pd.Timedelta(1), "pandas.Timedelta: a payload lacks this type; send its .total_seconds()"),
    (pd.Period("2026"), "pandas.Period: a payload lacks this type; send str(value)"),
    (pd.Interval(0, 1), "pandas.Interval: a payload lacks this type; send [value.left, "),
]


def test_a_refusal_names_the_real_type_and_what_to_send(node):
    for value, advice in REFUSALS:
        with pytest.raises(tidings.PayloadError) as raised:
            node.send("live/a", value)
        assert advice in str(raised.value)


def in_objects(value):
    array = np.empty(1, object)
    array[0] = value
    return array


WRAPPERS = [(Box, "['content']"), (in_objects, "[0]"), (lambda value: [date.min, value], "[1]")]


@examples
@given(st.integers(0, len(REFUSALS) - 1), st.lists(st.sampled_from(WRAPPERS), max_size=3))
def test_a_refusal_within_converted_values_names_its_path_and_uses_no_number(
    node, exchange, refusal, wrappers
):
    value, advice = REFUSALS[refusal]
    for wrap, _ in reversed(wrappers):
        value = wrap(value)
    for publish in node.send, node.submit:
        with pytest.raises(tidings.PayloadError) as raised:
            publish("live/a", value)
        assert raised.value.path == "payload" + "".join(key for _, key in wrappers)
        assert advice in str(raised.value)
    assert exchange(1) == 1


def test_the_advice_for_a_data_frame_with_holes_works(node, exchange):
    data = pd.DataFrame({"t": [1.5, None], "at": pd.to_datetime([None, "2026-01-02"])})
    with pytest.raises(tidings.PayloadError) as raised:
        node.send("live/a", data[["t"]].to_dict("records"))
    mended = eval(str(raised.value).partition("in pandas with ")[2], {"data": data})
    assert exchange(mended.to_dict("records")) == [
        {"t": 1.5, "at": None},
        {"t": None, "at": "2026-01-02T00:00:00"},
    ]


@some_examples
@given(st.fractions(-100, 100, max_denominator=100), st.dates())
def test_the_hook_gets_only_unknown_types_and_its_result_is_converted(exchange, fraction, day):
    seen = []

    def default(value):
        seen.append(value)
        return Box(value.as_integer_ratio()) if isinstance(value, Fraction) else value.pop()

    arrived = exchange([day, {fraction}, 1], default=default)
    box = {"content": [fraction.numerator, fraction.denominator], "_id": 7}
    assert (arrived, seen) == ([day.isoformat(), box, 1], [set(), fraction])


def test_a_hook_that_fails_or_never_ends_uses_no_number(node, exchange):
    with pytest.raises(tidings.PayloadError, match=r"payload\[0\] of type set") as raised:
        node.submit("live/a", [{1}], default=float)
    assert isinstance(raised.value.__cause__, TypeError)
    with pytest.raises(SystemExit):
        node.send("live/a", {1}, default=sys.exit)
    for default, message in (lambda value: value, "does not end"), (lambda it: [it], "63 levels"):
        with pytest.raises(tidings.PayloadError, match=message):
            node.send("live/a", {1}, default=default)
    cycle = Box(None)
    cycle.content = cycle
    with pytest.raises(tidings.PayloadError, match="63 levels"):
        node.send("live/a", cycle)
    assert exchange(1) == 1


def test_a_dict_that_changes_during_a_conversion_is_sent_as_it_was(exchange):
    value = {"a": object(), "b": 2}
    assert exchange(value, default=lambda _: value.clear()) == {"a": None, "b": 2}


def test_the_package_imports_none_of_the_libraries_that_it_serves(script):
    code = """
        import datetime, sys, tidings
        with tidings.testing.Station() as station, tidings.open(station.address) as node:
            node.send("demo/a", datetime.date.min)
        print("imported", {"numpy", "pandas", "pydantic", "gevent"} & sys.modules.keys())
    """
    assert script(code).expect("imported") == "set()"
