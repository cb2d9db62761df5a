"""The changelog's upgrade steps, as edits of the release's examples and command lines.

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


KEEP_KEYS = Step("--keep-keys", "distributor run", "distributor run --keep-keys 70m")
SEALED = Step("--sealed 'demo/acme/**'", "up team ", "up team --sealed demo/acme/** ")
TERMS = Step("--terms", " --terms", "")
TLS = Step("`tidings::tls`", "tidings_tls::", "tidings::tls::")
WORKER = Step("--worker", "sub ", "sub --worker ")

# The release's files that need a step, because this version breaks an example on purpose.
BROKEN_EXAMPLES = [
    # It creates the realm for docs/python.md, where one example publishes outside the group.
    ("drivers/python/tests/conftest.py", SEALED),
    ("drivers/embedded/examples/device.rs", TLS),
]
# The crates that this version no longer has. The changelog must name each.
REMOVED_CRATES = ["tidings-tls"]


def upgrade_examples(tree: Path) -> None:
    for name in REMOVED_CRATES:
        expect_in_changelog(f"`{name}`")
    for name, step in BROKEN_EXAMPLES:
        (tree / name).write_text(step.apply((tree / name).read_text()))
