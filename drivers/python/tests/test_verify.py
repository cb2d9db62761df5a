"""`verify` in a realm of `tidings up`, with its terms and its distributor."""

import json
import re
import signal
from datetime import datetime, timedelta, timezone
from pathlib import Path

import pytest

import tidings

ONLINE = {"sources": "invited", "config": "bob/node.toml"}


@pytest.fixture
def alice(team, command):
    """Her id. The file `export` has her term, and then two sealed facts."""
    with tidings.open("alice/node.toml") as node:
        for word in "one", "two":
            node.send("demo/acme/news", word)
    flags = "--from invited --since start --until-now --json --signed"
    output = command(f"sub demo/acme/news --config bob/node.toml {flags}").finish()
    lines = [line for line in output.splitlines(keepends=True) if line.startswith("{")]
    Path("export").write_text("".join(lines))
    return node.id


def trust():
    return dict(re.findall(r"(demo)=([0-9a-f]{64})", Path("bob/node.toml").read_text()))


def test_a_revoked_members_facts_keep_its_name(team, alice, command):
    command("invite team --revoke alice").finish()
    with tidings.open("bob/node.toml") as node:
        history = {"since": "start", "until_now": True}
        facts = node.read("demo/acme/news", sources="invited", **history).facts()
        assert [(fact.name, fact.publisher) for fact in facts] == [("alice", alice)] * 2
        assert list(node.read("demo/acme/news", sources="members", **history).facts()) == []


def test_saved_keys_and_the_realm_key_suffice_offline(team, alice):
    report = tidings.verify("export", **ONLINE, save_keys="saved.keys")
    [term] = report.terms
    assert (report.facts, report.unconfirmed) == (2, 0)
    assert (term.publisher, term.name, term.stolen_at) == (alice, "alice", None)
    assert abs(datetime.now(timezone.utc) - term.issued_at) < timedelta(minutes=5)

    team.signal(signal.SIGTERM)
    team.finish()
    with pytest.raises(tidings.Unreachable):
        tidings.verify("export", **ONLINE, timeout=0.1)
    offline = {"sources": "invited", "trust": trust(), "group_keys": "saved.keys"}
    assert tidings.verify("export", **offline).ranges == report.ranges
    text = Path("export").read_text()
    for old, new, line in ('"two"', '"ten"', 3), ('"alice"', '"carol"', 1):
        Path("edited").write_text(text.replace(old, new))
        with pytest.raises(tidings.VerifyError) as raised:
            tidings.verify("edited", **offline)
        assert raised.value.line == line


def test_the_current_term_reveals_a_theft_to_a_member_only(alice, command):
    command("invite team alice --revoke --stolen").finish()
    with pytest.raises(tidings.VerifyError, match="stolen"):
        tidings.verify("export", **ONLINE)
    with pytest.raises(tidings.VerifyError, match="stolen"):
        tidings.verify("export", sources=[alice], config="bob/node.toml")
    with pytest.raises(tidings.Refused):
        tidings.verify("export", sources="invited", config="alice/node.toml")


def test_a_lost_start_passes_only_as_an_export_of_last_values():
    vectors = json.loads((Path(__file__).parents[3] / "vectors/exports.json").read_text())
    [lost] = [entry for entry in vectors["entries"] if entry["name"] == "lost_start"]
    Path("export").write_text("\n".join(lost["lines"]))
    with pytest.raises(tidings.VerifyError, match=r"number 1 is missing .* option last"):
        tidings.verify("export", sources="open")
    report = tidings.verify("export", sources="open", last=True)
    assert [each.lacks_start for each in report.ranges] == [False, True]


def test_an_empty_file_is_no_configuration():
    Path("node.toml").write_text("\n")
    with pytest.raises(tidings.FileError, match="it is empty"):
        tidings.open("node.toml", timeout=0.1)
    with pytest.raises(tidings.FileError, match="it is empty"):
        tidings.verify("node.toml", sources="open", config="node.toml")


@pytest.mark.parametrize(
    "arguments",
    [
        {"sources": "invited"},
        {"sources": "members"},
        {"sources": "invited", "trust": {"demo": "no key"}},
    ],
)
def test_invited_needs_a_realm_key_and_members_is_refused(arguments):
    with pytest.raises(tidings.InvalidArgument):
        tidings.verify("export", **arguments)
