"""Reads the format of stored data, so that a check can show that it covers the one it names."""

import json
import shutil
import sqlite3
import tempfile
from contextlib import closing
from pathlib import Path

from scene import Failure, Scene


def expect_format(scene: Scene, folder: str, version: int) -> None:
    """Expects this format of the log or the outbox in a folder."""
    if (found := query(scene, folder, "PRAGMA user_version")) != version:
        raise Failure(f"the database in {folder} has format {found} in place of {version}")


def query(scene: Scene, folder: str, statement: str) -> int:
    """Reads a number from a folder's only database, to which no process may be writing.

    It reads a copy, because SQLite would otherwise recover what a killed process has left.
    """
    databases = list((scene.folder / folder).glob("*.sqlite"))
    if len(databases) != 1:
        raise Failure(f"{folder} has {len(databases)} databases in place of one")
    with tempfile.TemporaryDirectory() as copy:
        for file in databases[0].parent.glob("*.sqlite*"):
            shutil.copy(file, copy)
        with closing(sqlite3.connect(Path(copy, databases[0].name))) as database:
            return int(database.execute(statement).fetchone()[0])


def expect_layout(scene: Scene, store: str, layout: int) -> None:
    """Expects this layout of the only log stream in the store of a NATS server."""
    streams = (scene.folder / store).glob("jetstream/*/streams/tidings_*_log_*/meta.inf")
    found = [json.loads(file.read_text())["description"] for file in streams]
    if [description.split(",")[0] for description in found] != [f"tidings layout {layout}"]:
        raise Failure(f"the logs in {store} have the descriptions {found}, and not layout {layout}")
