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
        if len(value) < 42 or len(value) < 42 + value[41]:
            return False
        state, age, name = value[32], int.from_bytes(value[33:41]), value[42 : 42 + value[41]]
        try:
            is_named_well = not name or is_name(name.decode())
        except UnicodeDecodeError:
            return False
        if state > K.presence_last_state or not is_uint(age) or not is_named_well:
            return False
        value = value[42 + len(name) :]
    return True
