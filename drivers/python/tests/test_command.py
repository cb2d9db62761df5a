"""Python and the command share facts and files."""

import json
from pathlib import Path

import pytest
from conftest import history, payloads, take

import tidings

NEWS = "demo/acme/news"


def test_sealed_facts_pass_both_ways_in_a_realm_of_up(team, command):
    with tidings.open("alice/node.toml") as alice:
        news = alice.read(NEWS, sources="members")
        command(f"pub {NEWS} --config bob/node.toml --json -m", '{"to": ["alice", 1.5]}').finish()
        (fact,) = take(news, 1)
        assert (fact.payload, fact.sealed) == ({"to": ["alice", 1.5]}, True)
        assert fact.publisher == tidings.node_id("bob/node.key")

        sub = command(f"sub {NEWS} --config bob/node.toml --from members --json --count 1")
        sub.expect("carried by")
        alice.send(NEWS, {"to": ("bob", None)})
        line = json.loads("{" + sub.expect("{"))
        assert (line["payload"], line["sealed"]) == ({"to": ["bob", None]}, True)
        assert line["publisher"] == alice.id


def test_a_refused_publisher_is_named_once_and_is_no_loss(team, caplog):
    with tidings.open("alice/node.toml") as alice:
        for word in "one", "two":
            alice.send(NEWS, word)
        options = {"sources": "org:acme", "since": "start", "until_now": True}
        refused, caught_up = alice.read(NEWS, **options)
        assert (refused.notice, caught_up.notice) == ("source_refused", "caught_up")
        assert (refused.publisher, refused.reason) == (alice.id, "not_delegated")
        assert not refused.is_loss
        assert list(alice.read(NEWS, **options).facts()) == []
    assert caplog.text.count(f"source_refused: the facts of publisher {alice.id}") == 1


def test_the_wildcard_of_another_system_logs_a_hint(node, caplog):
    assert history(node, "demo/#") == []
    assert 'reading "demo/#": ' in caplog.text and "**" in caplog.text


def test_no_error_quotes_a_secret_that_was_passed_in_place_of_a_path(
    team, station, node, command, caplog
):
    output = command("invite team carol --json").finish()
    (invitation,) = (line for line in output.splitlines() if line.startswith("{"))
    key = json.loads(invitation)["key"]
    for secret in invitation, key:
        for call in [
            lambda secret: tidings.open(Path(secret)),
            lambda secret: tidings.open(station.address, key=secret),
            lambda secret: tidings.open(station.address, group_keys=secret),
            lambda secret: tidings.verify(secret, sources="open"),
            lambda secret: node.read(NEWS, sources="open", resume=secret),
            lambda secret: node.read(NEWS, sources=secret),
            lambda secret: node.read(NEWS, sources=[secret]),
            tidings.create_key,
            tidings.node_id,
        ]:
            with pytest.raises(tidings.Error, match="holds the contents of") as raised:
                call(secret)
            assert key.split()[-1][:16] not in repr(raised.value) + caplog.text
    with pytest.raises(tidings.Error, match="other text surrounds it"):
        tidings.open(f"```json\n{invitation}\n```")
    with pytest.raises(tidings.Error, match="copy all of it again") as raised:
        tidings.open(invitation[1:])
    assert key.split()[-1][:16] not in repr(raised.value) + caplog.text


def test_the_command_continues_from_a_readers_position(station, node, command):
    with node.read("demo/a", sources="open", resume="positions") as reader:
        node.send("demo/a", "first")
        node.send("demo/a", "second")
        take(reader, 1)
        reader.commit()
    sub = command(
        "sub demo/a --from open --resume positions --until-now --station", station.address
    )
    assert {"first", "second"} & set(sub.finish().splitlines()) == {"second"}


def test_only_the_holders_of_group_keys_can_read(station, node):
    tidings.create_group_keys("acme.keys", "demo/acme")
    keys = Path("acme.keys")
    with tidings.open(station.address, group_keys=keys, unsealed=["demo/open"]) as member:
        member.send(NEWS, "secret")
        with pytest.raises(tidings.Refused, match="unsealed") as refused:
            member.send("demo/acne/news", "mistyped")
        assert refused.value.reason == "not_sealed"
        member.send("demo/open", "public")
        facts = {fact.payload: fact.sealed for fact in history(member)}
    assert facts == {"secret": True, "public": False}
    with pytest.raises(tidings.PossibleLoss) as raised:
        history(node)
    assert (raised.value.notice.notice, raised.value.notice.topic) == ("unopened", NEWS)


def test_verify_passes_only_a_whole_and_unchanged_export(station, command):
    tidings.create_group_keys("acme.keys", "demo/acme")
    with tidings.open(station.address, group_keys="acme.keys") as node:
        for word in "one", "two", "three":
            node.send(NEWS, word)
        facts = history(node)
    assert payloads(facts) == ["one", "two", "three"]
    flags = "--from open --keys acme.keys --since start --until-now --json --signed --station"
    output = command(f"sub {NEWS} {flags}", station.address).finish()
    lines = [line for line in output.splitlines() if line.startswith('{"topic"')]

    def verify(lines, sources=(node.id,)):
        Path("export").write_text("\n".join(lines))
        return tidings.verify("export", sources=sources, group_keys="acme.keys")

    report = verify(lines)
    assert (report.facts, report.ranges) == (
        3,
        [tidings.Range(NEWS, node.id, facts[0].epoch, 1, 3)],
    )
    for arguments, line in [
        ([lines[::2]], 2),
        ([[line.replace('"three"', '"four"') for line in lines]], 3),
        ([lines, ["0" * 64]], 1),
        ([[], "open"], None),
    ]:
        with pytest.raises(tidings.VerifyError) as raised:
            verify(*arguments)
        assert raised.value.line == line
    with pytest.raises(tidings.FileError):
        tidings.verify("missing", sources="open")
