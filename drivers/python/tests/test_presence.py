"""Which members are connected."""

import asyncio
from datetime import timezone

import pytest
from conftest import PATIENCE, until

import tidings


def test_a_view_lists_every_member_and_follows_it(team, command, key):
    nameless = tidings.node_id(key)
    command(f"invite team --id {nameless} --json").finish()
    with tidings.open("alice/node.toml") as alice:
        members = alice.presence("demo")
        assert (repr(members), members.missing_stations) == ("<Presence of demo, live>", 0)
        assert {"alice", "bob", nameless} <= set(members)
        assert members[nameless].name is None
        assert members["alice"] == members[alice.id]
        assert members["alice"].since.tzinfo == timezone.utc
        assert (members["bob"].state, members["bob"].reason) == ("offline", "not_seen")
        with tidings.open("bob/node.toml"):
            until(lambda: members["bob"].online)
        until(lambda: members["bob"].reason == "closed")
        command("invite team --revoke bob").finish()
        while (change := members.changed(PATIENCE)).kind != "removed":
            pass
        assert change.member.name == "bob"
        assert "bob" not in members
    assert (members.status, members.changed()) == ("offline", None)


def test_a_task_gets_the_members_before_the_status_live(team):
    async def main():
        async with tidings.aio.open("alice/node.toml") as node:
            online = {}
            async for change in (await node.presence("demo", wait=False)).changes():
                if change.kind == "set":
                    online[change.member.name] = change.member.online
                elif change.status == "live":
                    return online["alice"], online["bob"]

    assert asyncio.run(asyncio.wait_for(main(), PATIENCE)) == (True, False)


def test_a_refusal_has_its_code(node):
    with pytest.raises(tidings.Refused, match="private realm") as refusal:
        node.presence("demo")
    assert refusal.value.reason == "not_allowed"
