"""Writes the `hub` family: scripted scenarios, and seeded walks over every mode and policy."""

import itertools
import random
from typing import Any

from family import Family
from model_hub import Json, Topic

DEFAULTS: Json = {
    "mode": "mixed",
    "capacity": 3,
    "on_lag": "drop_oldest",
    "ack_mode": "first",
    "delay_ms": 10,
    "max_attempts": 2,
    "max_unacked": 4,
    "max_in_flight": 3,
    "publishers": [{"timeout_ms": 100}, {"timeout_ms": 30}],
}
ARGUMENTS = {"subscribe": ["who", "group"], "publish": ["publisher"], "wait": ["ms"]}


def parse(text: str) -> Json:
    """Turns text such as `ack a 1` into a step."""
    verb, *words = text.split()
    values = [int(word) if word.isdigit() else word for word in words]
    return {"do": verb, **dict(zip(ARGUMENTS.get(verb, ["who", "id"]), values, strict=False))}


def scenarios(vectors: Family) -> None:
    def add(name: str, script: str, last: list[Any], **config: Any) -> None:
        """`last` is the output of the final step, as the rules require it."""
        steps = [parse(text) for text in script.split(",")]
        vectors.accept(name, {"config": DEFAULTS | config, "steps": steps})
        assert vectors.entries[-1]["steps"][-1]["out"] == last, name

    def settled(outcome: str) -> Json:
        return {"settled": 1, "as": outcome}

    two = "subscribe a, subscribe b, publish 0, recv a, recv b, ack a 1"
    add("first_ack_decides", two, ["ok", settled("ack")])
    for name, rest, last in [
        ("needs_every_ack", "ack a 1, ack b 1", ["ok", settled("ack")]),
        ("fails_on_one_nack", "nack b 1", ["ok", settled("failed")]),
        ("fails_on_a_departure", "leave a, leave b", ["ok", settled("left")]),
        ("ignores_a_late_joiner", "subscribe c, nack c 1, ack b 1", ["ok", settled("ack")]),
        ("times_out", "wait 99, wait 1", ["ok", settled("timed_out")]),
        ("is_closed", "close", ["ok", settled("closed")]),
    ]:
        add(f"all_{name}", f"{two}, {rest}", list(last), ack_mode="all")
    script = f"subscribe c, {two}, nack b 1, recv c, ack c 1"
    add("a_quorum_survives_one_nack", script, ["ok", settled("ack")], ack_mode=2)
    add("nobody_is_eligible", "publish 0", [{"id": 1}, settled("no_subscribers")])

    script = "subscribe a g, subscribe b h, subscribe c, publish, recv a, recv c, publish, recv "
    add("a_refused_message_reaches_no_group", script + "a", ["empty"], capacity=1)
    add("a_refused_message_is_not_broadcast", script + "c", ["empty"], capacity=1)
    add("a_refused_message_uses_no_id", script + "b, publish", [{"id": 2}], capacity=1)

    script = "subscribe a g, publish 0, recv a, nack a 1, wait 9, recv a"
    add("a_retry_waits", script, ["empty"])
    script += ", wait 1, recv a, nack a 1"
    add("a_dead_letter", script, ["ok", settled("failed"), {"dead": 1, "group": "g"}])
    script = "subscribe a g, publish 0, recv a, wait 100, publish"
    add("unacked_messages_fill_a_group", script, ["full"], max_unacked=1)
    script = "subscribe a g, leave a, subscribe b h"
    add("a_balanced_topic_keeps_its_group", script, ["too_many_groups"], mode="balanced")


def walk(config: Json, seed: int) -> list[Json]:
    """Chooses steps at random. Answers name messages that the model delivered."""
    rng, model = random.Random(seed), Topic(config)
    steps: list[Json] = []
    held: list[str] = []
    for index in range(90):
        choices = [f"subscribe s{index} {rng.choice(['g', 'g', 'h', '', ''])}"]
        if len(model.readers) >= 2:
            who = rng.choice(list(model.readers))
            choices += ["publish", "publish 0", "publish 0", "publish 1", f"leave {who}"]
            choices += [f"recv {who}"] * 7 + [f"wait {rng.choice([1, 9, 10, 20])}"] * 2
            for message in held[-2:]:
                choices += [f"ack {message}", f"{rng.choice(['nack'] * 3 + ['reject'])} {message}"]
        step = parse("close" if index == 82 else rng.choice(choices))
        steps.append(step)
        result = model.step(step)["out"][0]
        if isinstance(result, dict) and result.get("tracked"):
            held.append(f"{step['who']} {result['message']}")
        elif "id" in step and rng.random() < 0.8:
            held.remove(f"{step['who']} {step['id']}")
    return steps


def family() -> Family:
    vectors = Family("hub", "One in-process topic; `out` and the next deadline after each step.")
    scenarios(vectors)
    shapes = itertools.product(
        ["balanced", "broadcast", "mixed"], ["drop_oldest", "disconnect"], ["first", "all", 2]
    )
    for seed, (mode, on_lag, ack_mode) in enumerate(shapes):
        config = DEFAULTS | {"mode": mode, "on_lag": on_lag, "ack_mode": ack_mode}
        inputs = {"config": config, "steps": walk(config, seed)}
        vectors.accept(f"walk_{mode}_{on_lag}_{ack_mode}", inputs)
    return vectors
