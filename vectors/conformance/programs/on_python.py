"""The Python package as a program for `tidings conformance`.

Usage: on_python.py subscriber|history|publisher ADDRESS
"""

import json
import sys

import tidings


def line_of(item: tidings.Fact | tidings.Notice) -> dict[str, object]:
    if isinstance(item, tidings.Notice):
        return {"notice": item.notice, "first": item.first, "last": item.last}
    payload = item.payload if isinstance(item.payload, str) else None
    return {"seq": item.seq, "late": item.late, "payload": payload}


profile, address = sys.argv[1:]
with tidings.open(address) as node:
    if profile == "publisher":
        for text in sys.stdin:
            node.send("conformance/out", text.rstrip("\n"))
    else:
        for item in node.read(
            "conformance/facts", sources="open", since="start" if profile == "history" else None
        ):
            print(json.dumps(line_of(item)), flush=True)
