"""The example office.py stores each reading once, also while two of its processes overlap."""

import contextlib
import sqlite3
import sys
import time
from pathlib import Path

from conftest import until

OFFICE = Path(__file__).parents[1] / "examples/office.py"
READINGS = 4000


def stored():
    with contextlib.closing(sqlite3.connect("office.db")) as db:
        rows = db.execute("SELECT payload FROM readings ORDER BY rowid")
        return [int(payload) for (payload,) in rows]


def test_two_offices_that_overlap_under_load_store_each_reading_once(team, command, spawn):
    def start():
        return spawn(sys.executable, OFFICE, "alice/node.toml")

    Path("readings").write_text("".join(f"{number}\n" for number in range(READINGS)))
    old = start()
    old.expect("reading as")
    sensor = command("pub demo/acme/pump readings --json --rate 400 --config bob/node.toml")
    until(stored)

    # A supervisor restarts whichever office fails.
    offices, failures = [old, start()], 0
    offices[1].expect("reading as")
    end = time.monotonic() + 5
    while time.monotonic() < end:
        for index, office in enumerate(offices):
            if office.popen.poll() is not None:
                assert "another process has stored" in office.finish(1)
                offices[index], failures = start(), failures + 1
        time.sleep(0.05)
    offices[0].kill()

    def has_the_last_reading():
        if offices[1].popen.poll() is not None:
            assert "another process has stored" in offices[1].finish(1)
            offices[1] = start()
        return READINGS - 1 in stored()

    sensor.finish()
    until(has_the_last_reading)
    assert stored() == list(range(READINGS))
    assert failures > 0
