"""Publishes each line of standard input, and fails unless a station has accepted all of them."""

import sys

import tidings

with tidings.open(sys.argv[1]) as node:
    for line in sys.stdin:
        node.submit("demo/acme/news", line.rstrip("\n"))
