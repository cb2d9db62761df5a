"""Prints the news, and continues where its last run ended."""

import sys

import tidings

with tidings.open(sys.argv[1]) as node:
    news = node.read("demo/acme/news", sources="open", resume="positions")
    print("reading as", node.id, file=sys.stderr)
    for fact in news.facts():
        print(fact.payload, flush=True)
        news.commit()
