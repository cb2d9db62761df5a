"""The Python package as a program for `tidings conformance`.

Usage: on_python.py subscriber|history|publisher ADDRESS
"""

import sys

import tidings

profile, address = sys.argv[1:]
with tidings.open(address) as node:
    if profile == "publisher":
        for text in sys.stdin:
            node.send("conformance/out", text.rstrip("\n"))
    else:
        for item in node.read(
            "conformance/facts", sources="open", since="start" if profile == "history" else None
        ):
            print(item.to_json(), flush=True)
