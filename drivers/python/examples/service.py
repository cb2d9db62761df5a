"""Answers the call `shout`. On SIGTERM, it stops without leaving a caller to time out."""

import logging
import signal
import sys

import tidings

with tidings.open(sys.argv[1]) as node:
    service = node.serve("demo", "shout", sources="members")
    signal.signal(signal.SIGTERM, lambda *_: service.close())
    print("serving as", node.id, file=sys.stderr)
    for request in service:
        try:
            with request:
                request.reply(request.body.decode().upper().encode())
        except Exception:
            logging.getLogger("shout").exception("a call has failed")
