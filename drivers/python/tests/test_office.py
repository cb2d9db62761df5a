"""The example office.py stores each reading once, also while two of its processes overlap."""

import contextlib
import shutil
import signal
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


def test_an_office_stores_the_loss_of_a_restore_and_goes_on(command, spawn, free_address):
    line = f"up team --group demo/acme --keep demo=7d --listen {free_address()}"

    def start():
        up = command(line)
        up.expect("invite team")
        return up

    def stop(up):
        up.signal(signal.SIGTERM)
        up.finish()

    def publish(number):
        command(f"pub demo/acme/pump --json -m {number} --config bob/node.toml").finish()
        until(lambda: number in stored())

    up = start()
    for name in "alice", "bob":
        command(f"invite team {name}").finish()
    office = spawn(sys.executable, OFFICE, "alice/node.toml")
    office.expect("reading as")
    publish(1)
    stop(up)
    shutil.copytree("team", "backup")
    up = start()
    publish(2)
    stop(up)
    shutil.rmtree("team")
    shutil.copytree("backup", "team")
    start()
    publish(3)

    assert (stored(), office.popen.poll()) == ([1, 2, 3], None)
    with contextlib.closing(sqlite3.connect("office.db")) as db:
        [(notice, text)] = db.execute("SELECT notice, text FROM losses")
    assert notice == "gap" and "restored" in text
