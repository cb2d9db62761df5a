"""Tallies, and the recipe of docs/audit.md."""

import copy
import json
import re
import subprocess
import sys
from datetime import datetime, timedelta, timezone
from pathlib import Path

import pytest

import tidings

ROOT = Path(__file__).parents[3]
REPLAY = {"sources": "open", "since": "start", "until_now": True}


@pytest.mark.usefixtures("team")
def test_the_recipe_runs_as_it_is_printed():
    page = (ROOT / "docs/audit.md").read_text()
    blocks = re.findall(r"^```(sh|python)\n(.*?)^```", page, re.DOTALL | re.MULTILINE)
    runners = {"sh": ["sh", "-ec"], "python": [sys.executable, "-c"]}
    runs = [
        subprocess.run([*runners[language], code], text=True, capture_output=True, check=False)
        for language, code in blocks
    ]
    assert [run.returncode for run in runs] == [0, 0, 0, 0, 1, 0, 0], [run.stderr for run in runs]
    offline, short, _, live = runs[-4:]
    proof = r"^app \(\w{64}\): complete on \*\* from the beginning until \S+, closed$"
    assert re.search(proof, offline.stdout, re.MULTILINE), offline.stdout
    assert "lists numbers 3 to 3 of demo/acme/audit" in short.stderr

    options = {"sources": "invited", "config": "auditor/node.toml"}
    with pytest.raises(tidings.VerifyError, match="number 3 is missing"):
        tidings.verify("short.jsonl", **options)
    hour, app = timedelta(hours=1), Path("app.id").read_text().strip()
    for weak in {"complete": hour}, {"complete": True, "require": app}:
        with pytest.raises(tidings.InvalidArgument, match="needs a time and the publishers"):
            tidings.verify("january.jsonl", **weak, **options)
    options["require"] = app
    [proof] = tidings.verify("january.jsonl", complete=hour, **options).proofs
    assert (proof.from_, proof.closed) == (None, True)
    # The first run's tally gets no notice of its own if its facts still wait for their key.
    assert live.stdout.splitlines()[-1] == f"{proof.publisher} is complete until {proof.until}"
    with pytest.raises(tidings.VerifyError, match="skipped"):
        tidings.verify("short.jsonl", complete=hour, **options)
    with pytest.raises(tidings.VerifyError, match="ends_early"):
        tidings.verify("january.jsonl", complete=proof.until + timedelta(seconds=1), **options)
    lines = map(json.loads, Path("january.jsonl").read_text().splitlines())
    assert sum(line.get("notice") == "signed_tally" for line in lines) == 4


def test_a_reader_that_ends_requires_a_proof_of_each_publisher(station, node, key):
    with tidings.open(station.address, key=key, outbox="box", tally=timedelta(hours=1)) as app:
        app.send("demo/t", 1)
        with pytest.raises(tidings.InvalidArgument, match="takes no ttl"):
            app.send("demo/t", 2, ttl=5)
    *_, tally, _ = node.read("demo/**", complete=True, **REPLAY)
    assert (tally.notice, tally.publisher, tally.closed) == ("tally", app.id, True)
    assert tally.from_.timestamp() == 0
    assert tally.until <= datetime.now(timezone.utc)
    with pytest.raises(tidings.PossibleLoss, match="ends_early"):
        list(node.read("demo/**", complete=tally.until + timedelta(seconds=1), **REPLAY).facts())
    node.send("demo/t", "without tallies")
    with pytest.raises(tidings.PossibleLoss, match="no_tally"):
        list(node.read("demo/**", complete=True, **REPLAY).facts())


@pytest.mark.usefixtures("team")
def test_several_files_are_checked_together_and_the_error_lists_the_losses(command):
    flags = "--from invited --since start --until-now --json --signed --complete --resume at"
    for month in "january", "february":
        with tidings.open("alice/node.toml", outbox=f"{month}.outbox", tally=900) as app:
            for topic in "a", "b":
                app.send(f"demo/acme/{topic}", f"paid in {month}")
        sub = command(f"sub demo/acme/** --config bob/node.toml {flags} --complete-from 0s")
        lines = sub.finish().splitlines(keepends=True)
        Path(month).write_text("".join(line for line in lines if line.startswith("{")))
    options = {"sources": "invited", "config": "bob/node.toml", "complete": timedelta(hours=1)}
    with pytest.raises(tidings.VerifyError, match=r"alice .* new outbox"):
        tidings.verify(["february", Path("january")], require=app.id, **options)
    options["new_outbox"] = app.id
    report = tidings.verify(["february", "january"], require=[app.id], **options)
    assert (report.facts, len(report.proofs), report.unlisted) == (4, 2, 0)
    assert "earlier outbox of alice" in report.warnings[0]

    text = Path("january").read_text()
    Path("short").write_text(re.sub(".*paid.*\n", "", text))
    with pytest.raises(tidings.VerifyError, match=r"(?s)acme/a.*acme/b") as raised:
        tidings.verify(["february", "short"], require="ab" * 32, **options)
    losses = {loss.topic or loss.reason for loss in copy.copy(raised.value).losses}
    assert losses == {"demo/acme/a", "demo/acme/b", "starts_late", "no_tally"}
    Path("edited").write_text(text.replace("alice", "carol"))
    with pytest.raises(tidings.VerifyError) as raised:
        tidings.verify(["february", "edited"], require=app.id, **options)
    assert (raised.value.file, raised.value.line) == ("edited", 1)


def test_options_that_cannot_take_effect_are_refused(station, node, key):
    with pytest.raises(tidings.FileError, match="without an outbox"):
        tidings.open(station.address, key=key, tally=60)
    with pytest.raises(tidings.InvalidArgument, match="complete=True"):
        node.read("demo/**", complete_from="start", **REPLAY)
    with pytest.raises(tidings.InvalidArgument, match="require needs a time as complete"):
        tidings.verify("export", sources="open", require=node.id)
    with pytest.raises(tidings.InvalidArgument, match="at least one export"):
        tidings.verify([], sources="open")
