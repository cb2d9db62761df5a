"""Invitations with passes, which an inviter signs without a link."""

from datetime import timedelta
from pathlib import Path

import pytest

import tidings

PAGE = "11" * 32


@pytest.fixture
def site(team, command):
    inviter = command("invite team site --inviter demo/acme/users/** --json")
    Path("site.json").write_text("{" + inviter.expect("{"))
    inviter.finish()
    return "site.json"


def test_a_holder_reads_only_within_its_pass(site, key):
    own = f"demo/acme/users/{tidings.segment('*')}"
    with tidings.open("alice/node.toml") as alice:
        alice.send(f"{own}/mail", "hello")
    options = {"read": [f"{own}/**"], "name": "*", "since": timedelta(hours=1), "life": 600}
    invitation = tidings.invite(site, tidings.node_id(key), **options)
    with tidings.open(invitation, key=key) as page:
        mail = page.read(f"{own}/**", sources="invited", since="start", until_now=True)
        assert [(fact.payload, fact.name) for fact in mail.facts()] == [("hello", "alice")]
        with pytest.raises(tidings.Refused, match="not_permitted"):
            page.read("demo/acme/users/*/mail", sources="invited")
        with pytest.raises(tidings.NotAccepted, match="not_permitted"):
            page.send(f"{own}/mail", "forged")


def test_a_wrong_argument_is_named(site):
    text = Path(site).read_text()
    assert "tidings-key" not in tidings.invite(text, PAGE, read=["demo/acme/users/a"])
    for page, options, message in [
        (PAGE, {"read": ["demo/**"]}, "within the inviter's"),
        (PAGE, {"read": []}, "1 to 16"),
        (PAGE, {"read": ["demo/acme/users/a"], "life": timedelta(days=2)}, "24 hours"),
        ("page", {"read": ["demo/acme/users/a"]}, "no node id"),
    ]:
        with pytest.raises(tidings.InvalidArgument, match=message):
            tidings.invite(text, page, **options)
    with pytest.raises(tidings.FileError, match="missing.json"):
        tidings.invite("missing.json", PAGE, read=["demo/acme/users/a"])
