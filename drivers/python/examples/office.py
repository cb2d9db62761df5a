"""Stores each reading in SQLite exactly once, through crashes and rolling deploys.

Usage: office.py NODE_TOML

Run it under a supervisor that restarts it. One transaction stores a batch of readings and the
reader's position. It fails if another process has moved the position, so that of two overlapping
processes one exits instead of storing the same readings again. If readings may be missing, as after
a station's restore, that transaction also adds a row to the table `losses`.
"""

import sqlite3
import sys
import time

import tidings

SCHEMA = """
CREATE TABLE IF NOT EXISTS readings (topic, payload);
CREATE TABLE IF NOT EXISTS losses (noticed_at, notice, text);
CREATE TABLE IF NOT EXISTS reader (id INTEGER PRIMARY KEY, position);
INSERT OR IGNORE INTO reader VALUES (1, NULL);
"""


def collect(reader: tidings.Reader) -> tuple[list[tidings.Fact], tidings.PossibleLoss | None]:
    """Returns a second's facts, or none after an idle minute, and the loss that has ended them."""
    facts: list[tidings.Fact] = []
    save_at = time.monotonic() + 60
    while (left := save_at - time.monotonic()) > 0:
        try:
            fact = reader.next_fact(left)
        except (tidings.TimedOut, tidings.Delayed):
            continue
        except tidings.PossibleLoss as loss:
            return facts, loss
        if fact is None:
            sys.exit("the reader is closed")
        facts.append(fact)
        save_at = min(save_at, time.monotonic() + 1)
    return facts, None


def main() -> None:
    db = sqlite3.connect("office.db")
    db.executescript(SCHEMA)
    [(saved,)] = db.execute("SELECT position FROM reader")
    with tidings.open(sys.argv[1]) as node:
        reader = node.read("demo/acme/**", sources="invited", since="start", resume_from=saved)
        print("reading as", node.id, file=sys.stderr)
        while True:
            facts, loss = collect(reader)
            position = reader.position()
            with db:
                move = "UPDATE reader SET position = ? WHERE position IS ?"
                if db.execute(move, (position, saved)).rowcount == 0:
                    sys.exit("another process has stored readings; start again")
                rows = [(fact.topic, repr(fact.payload)) for fact in facts]
                db.executemany("INSERT INTO readings VALUES (?, ?)", rows)
                # The new position lies after the loss, so no later run would learn of it.
                if loss:
                    row = (time.time(), loss.notice.notice, str(loss.notice))
                    db.execute("INSERT INTO losses VALUES (?, ?, ?)", row)
            saved = position


if __name__ == "__main__":
    main()
