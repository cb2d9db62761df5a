"""Takes jobs. On SIGTERM, it finishes the present one, and other workers get the rest."""

import signal
import sys
import time

import tidings

with tidings.open(sys.argv[1]) as node:
    jobs = node.read("demo/acme/jobs", sources="invited", worker=True)
    signal.signal(signal.SIGTERM, lambda *_: jobs.close())
    print("waiting for jobs", flush=True)
    for job in jobs.facts():
        time.sleep(0.05)  # your work
        print("done", job.payload, flush=True)
