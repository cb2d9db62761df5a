"""The changelog's upgrade steps, as edits of the release's examples and manual.

Nothing else may change what the release has shown its users. A step fails if the changelog does not
give it, or if it finds nothing to change.
"""

from dataclasses import dataclass
from pathlib import Path

from scene import Failure

CHANGELOG = Path(__file__).resolve().parents[2] / "CHANGELOG.md"


@dataclass(frozen=True)
class Step:
    # Words of the step, from the changelog's section for the coming release.
    words: str
    old: str
    new: str

    def apply(self, text: str) -> str:
        expect_in_changelog(self.words)
        if self.old not in text:
            raise Failure(f"the step {self.words!r} no longer applies: {self.old!r} is missing")
        return text.replace(self.old, self.new)


def expect_in_changelog(words: str) -> None:
    coming_release = CHANGELOG.read_text().split("\n## ")[1]
    if words not in " ".join(coming_release.split()):
        raise Failure(f"the changelog has no upgrade step with the words {words!r}")


def add_age(old: str, new: str) -> Step:
    """A new log, a new stream and a new folder of `up` need an age."""
    return Step("--keep REALM=7d", old, new)


def demand_proof(old: str, new: str) -> Step:
    """A check for completeness needs a time, and the publishers that must be there."""
    return Step("--require", old, new)


STATION_AGE = add_age('--keep demo"', '--keep demo=7d"')
FOLDER_AGE = add_age('"--group",', '"--keep=demo=7d", "--group",')
AUDIT = "drivers/python/tests/test_audit.py"
PROOF = 'complete=timedelta(hours=1), require=Path("app.id").read_text().strip()'

# The release's files that need a step, because this version breaks an example on purpose. The
# tests among them start the stations for the manual's programs.
BROKEN_EXAMPLES = [
    ("drivers/python/tests/conftest.py", add_age("up team ", "up team --keep demo=7d ")),
    ("drivers/python/tests/test_outbox.py", STATION_AGE),
    ("drivers/python/tests/test_services.py", STATION_AGE),
    ("drivers/js/test/support/stations.js", add_age('"--keep", "demo",', '"--keep", "demo=7d",')),
    ("drivers/js/test/support/stations.js", FOLDER_AGE),
    ("docs/sensors.md", add_age("up plant --group", "up plant --keep demo=7d --group")),
    ("drivers/js/examples/dashboard/realm.js", FOLDER_AGE),
    ("docs/audit.md", demand_proof("--complete=1h\n", '--complete=1h --require "$(cat app.id)"\n')),
    (AUDIT, demand_proof("complete=True, **options", f"{PROOF}, **options")),
    (AUDIT, demand_proof("seconds=1), **", "seconds=1), require=proof.publisher, **")),
    # Even without `complete`, a file now fails if it lacks a fact that its own tally lists.
    (
        AUDIT,
        Step("tally", '"short.jsonl", **options).proofs', '"january.jsonl", **options).proofs'),
    ),
]


def upgrade_examples(tree: Path) -> None:
    for name, step in BROKEN_EXAMPLES:
        (tree / name).write_text(step.apply((tree / name).read_text()))
