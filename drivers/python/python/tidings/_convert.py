"""Converts the values whose types a payload lacks. `src/payload/encode.rs` asks for each of them.

The tables name the classes, so that this module imports none of their packages.
"""

import dataclasses
import functools
import itertools
import operator
from collections.abc import Callable
from typing import Any

from ._native import MAX_BYTES, MAX_ITEMS
from ._types import Default


class Unsendable(Exception):
    """Says why a value is refused, and what to send instead."""


class _NoConversion(Unsendable):
    """The refusal of a whole type, which the hook `default` can lift."""


def convert(value: object, default: Default | None) -> object:
    """Returns what to send in place of `value`. The result may need converting too."""
    kind: type = type(value)
    try:
        return _conversion(kind)(value)
    except _NoConversion as error:
        if default is None:
            raise
        why = str(error)
    except (AttributeError, TypeError, ValueError) as error:
        # The text of a foreign exception might quote a secret.
        why = f"converting it raised {type(error).__name__}; mend it, or convert it yourself"
        raise Unsendable(why) from error
    try:
        return default(value)
    except TypeError as error:
        raise Unsendable(why) from error


@functools.lru_cache(maxsize=256)
def _conversion(kind: type) -> Callable[[Any], object]:
    for base in kind.__mro__:
        name = f"{str(base.__module__).partition('.')[0]}.{base.__name__}"
        if name in _CONVERSIONS:
            return _CONVERSIONS[name]
        if name in _ADVICE:
            return functools.partial(_refuse, _ADVICE[name])
    if dataclasses.is_dataclass(kind):
        names = [field.name for field in dataclasses.fields(kind)]
        return lambda value: {name: getattr(value, name) for name in names}
    return functools.partial(_refuse, "None, a bool, int, float, str, bytes, list or dict")


def _refuse(instead: str, _value: object = None) -> object:
    raise _NoConversion(f"a payload lacks this type; send {instead}, or convert it with default=")


def _buffer(value: Any) -> object:
    # The encoder has this limit too, but the copy of a mapped file could use up the memory first.
    if memoryview(value).nbytes > MAX_BYTES:
        raise Unsendable("it has over 16 MiB; send it in parts")
    return bytes(value)


def _isoformat(value: Any) -> object:
    return value.isoformat()


def _decimal(value: Any) -> object:
    return str(value) if value.is_finite() else float("nan") if value.is_nan() else float(value)


def _model(value: Any) -> object:
    if not hasattr(value, "model_dump"):
        return value.dict(by_alias=True)  # pydantic 1
    try:
        return value.model_dump(mode="json", by_alias=True)
    except ValueError as error:
        raise Unsendable("pydantic has no JSON form for it; send its .model_dump()") from error


def _numpy_scalar(value: Any) -> object:
    match value.dtype.kind:
        case "M" if str(value) == "NaT":
            raise Unsendable("NaT is no time; send None instead")
        case "M":
            return str(value)
        case "m":
            return _refuse("its seconds, value / numpy.timedelta64(1, 's')")
        case "c":
            return _refuse(_COMPLEX)
        case "V" if value.dtype.names:
            return {name: value[name] for name in value.dtype.names}
        case "f" if value.dtype.char == "g":
            return _refuse("float(value)")
    return value.item()


def _numpy_array(value: Any) -> object:
    # The encoder has this limit too, but the lists of a huge array could use up the memory first.
    if sum(itertools.accumulate(value.shape, operator.mul)) >= MAX_ITEMS:
        raise Unsendable(f"it has over {MAX_ITEMS} items; send its .tobytes(), or parts of it")
    if value.dtype.kind in "MmV":
        # `tolist` would turn nanoseconds into bare integers, and NaT into None, also in a record.
        return list(value) if value.ndim else value[()]
    return value.tolist()


_CONVERSIONS: dict[str, Callable[[Any], object]] = {
    "builtins.bytearray": _buffer,
    "builtins.memoryview": _buffer,
    "datetime.date": _isoformat,
    "datetime.time": _isoformat,
    "decimal.Decimal": _decimal,
    "enum.Enum": operator.attrgetter("value"),
    "numpy.generic": _numpy_scalar,
    "numpy.ndarray": _numpy_array,
    "pydantic.BaseModel": _model,
    "uuid.UUID": str,
}

_COMPLEX = "[value.real, value.imag]"

# What to send in place of the types that have no single obvious form.
_ADVICE = {
    "builtins.complex": _COMPLEX,
    "builtins.frozenset": "sorted(value)",
    "builtins.set": "sorted(value)",
    "datetime.timedelta": "its .total_seconds()",
    "pandas.DataFrame": "its .to_dict('records')",
    "pandas.ExtensionArray": "its .tolist()",
    "pandas.Index": "its .tolist()",
    "pandas.Interval": "[value.left, value.right]",
    "pandas.NAType": "None",
    "pandas.NaTType": "None",
    "pandas.Period": "str(value)",
    "pandas.Series": "its .tolist() or .to_dict()",
}
