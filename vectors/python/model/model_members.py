"""Members' names (WIRE.md section 12.4), and the rows of a `presence` (section 19)."""

import re
from typing import Any

from constants import K
from model_wire import is_uint

BEYOND_ASCII = "[^\x00-\xa9\xad\u061c\u2000-\u206f\ufeff]"
NAME = re.compile(f"([A-Za-z0-9]|{BEYOND_ASCII})([-_.@A-Za-z0-9]|{BEYOND_ASCII})*")


def is_name(value: Any) -> bool:
    if type(value) is not str:
        return False
    return NAME.fullmatch(value) is not None and len(value.encode()) <= K.terms_name_max


def is_cursor(value: Any) -> bool:
    return type(value) is bytes and len(value) <= K.presence_cursor_max


def are_rows(value: Any) -> bool:
    if type(value) is not bytes:
        return False
    while value:
        has_activity = len(value) > 32 and value[32] > K.presence_with_activity
        state = value[32] - has_activity * K.presence_with_activity if len(value) > 32 else 0
        rest = after_age_and_name(value[33:])
        if rest is not None and has_activity:
            is_valid = len(rest) >= 17 and rest[0] <= 1 and is_uint(int.from_bytes(rest[1:9]))
            rest = after_age_and_name(rest[17:]) if is_valid else None
        if rest is None or state > K.presence_last_state:
            return False
        value = rest
    return True


def after_age_and_name(data: bytes) -> bytes | None:
    """What follows `u64(age) ‖ len(name) ‖ name`, unless that is invalid."""
    if len(data) < 9 or len(data) < 9 + data[8]:
        return None
    try:
        name = data[9 : 9 + data[8]].decode()
    except UnicodeDecodeError:
        return None
    is_valid = is_uint(int.from_bytes(data[:8])) and (not name or is_name(name))
    return data[9 + data[8] :] if is_valid else None
