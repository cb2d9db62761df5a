"""Who may call a service, over real sockets."""

import re
from concurrent.futures import ThreadPoolExecutor, wait
from pathlib import Path

import pytest
from conftest import PATIENCE

import tidings

STRANGERS = 200


def test_a_file_of_sources_names_the_default_callers(station):
    with tidings.open(station.address) as friend, tidings.open(station.address) as stranger:
        Path("sources.toml").write_text(f"[[realm]]\nname = 'demo'\nmembers = ['{friend.id}']\n")
        settings = f"[node]\nstations = ['{station.address}']\nsources = 'sources.toml'\n"
        Path("node.toml").write_text(settings)
        with tidings.open("node.toml") as node, node.serve("demo", "p") as service:
            with pytest.raises(tidings.CallError) as refusal:
                stranger.call("demo", node.id, "p", timeout=10)
            assert refusal.value.reason == "no_responder"
            reply = ThreadPoolExecutor().submit(friend.call, "demo", node.id, "p")
            request = service.next(PATIENCE)
            assert request.caller == friend.id
            request.reply(b"")
            assert reply.result() == b""


def test_a_flood_of_strangers_fails_no_call_of_a_member(command, script, free_address):
    up = command(f"up team --group demo/acme --keep 7d --listen {free_address()}")
    up.expect("invite team")
    for name in "shop", "desk":
        command(f"invite team {name}").finish()
    up.kill()
    settings = Path("team/station.toml")
    settings.write_text(re.sub("(?m)^admit = .*", 'admit = ["open"]', settings.read_text()))
    command("up team").expect("invite team")
    address = re.search(r'stations = \["(.*?)"', Path("desk/node.toml").read_text())[1]
    shop = script("""
        import tidings
        with tidings.open("shop/node.toml") as node, node.serve("demo", "p") as service:
            print("serving as", node.id)
            for request in service:
                request.reply(request.body)
    """).expect("serving as")

    def intrude(_):
        reasons = set()
        with tidings.open(address) as stranger:
            for _ in range(5):
                with pytest.raises(tidings.CallError) as refusal:
                    stranger.call("demo", shop, "p", timeout=PATIENCE)
                reasons.add(refusal.value.reason)
        return reasons

    with tidings.open("desk/node.toml") as desk, ThreadPoolExecutor(16) as pool:
        assert desk.call("demo", shop, "p", b"first", timeout=PATIENCE) == b"first"
        flood = [pool.submit(intrude, number) for number in range(STRANGERS)]
        while wait(flood, timeout=0.01).not_done:
            assert desk.call("demo", shop, "p", b"again", timeout=PATIENCE) == b"again"
    assert set().union(*(it.result() for it in flood)) <= {"no_responder", "busy"}
