"""Checks that records, grants and call messages share."""

from collections.abc import Callable
from typing import Any

from model_cbor import Refused
from model_station import Json
from model_wire import is_bytes, is_topic, read_tbs

Check = Callable[[Any], bool]


def require(holds: bool, reason: str = "malformed") -> None:
    if not holds:
        raise Refused(reason)


def read_map(data: bytes) -> Json:
    value: Json = read_tbs(data, "never")
    require(type(value) is dict)
    return value


def check_values(fields: Json, checks: dict[str, Check]) -> None:
    require(all(key in checks and checks[key](value) for key, value in fields.items()))


def of_type(kind: type) -> Check:
    return lambda value: type(value) is kind


def sized(length: int) -> Check:
    return lambda value: is_bytes(value, length)


def is_segment(value: Any) -> bool:
    return is_topic(value) and "/" not in value


def with_hex(fields: Json) -> Json:
    return {key: value.hex() if type(value) is bytes else value for key, value in fields.items()}
