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
            rest = after_activity(rest)
        if rest is None or state > K.presence_last_state:
            return False
        value = rest
    return True


def after_activity(data: bytes) -> bytes | None:
    """What follows an activity and its topic, unless those are invalid."""
    if len(data) < 17 or not is_uint(int.from_bytes(data[1:9])):
        return None
    has_topic = data[0] >= K.presence_with_topic
    if data[0] - has_topic * K.presence_with_topic > 1:
        return None
    rest = after_age_and_name(data[17:])
    if rest is None or not has_topic:
        return rest
    if not rest or len(rest) <= rest[0] or rest[0] > K.presence_topic_max:
        return None
    try:
        rest[1 : 1 + rest[0]].decode()
    except UnicodeDecodeError:
        return None
    return rest[1 + rest[0] :]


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
