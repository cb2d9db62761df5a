"""outcomes.json: adds traces with busy and unresponsive stations to those of `gen_outcomes`."""

import gen_outcomes
from family import Family
from model import judge
from model_station import Json


def publish(at_ms: int = 0) -> Json:
    return {"at_ms": at_ms, "publish": "all"}


def answer(at_ms: int, station: int, ticket: int, refusal: str = "") -> Json:
    outcome, detail = ("refused", [refusal]) if refusal else ("no_subscriber", [])
    return {"at_ms": at_ms, "answer": [station, ticket], "outcome": outcome, "with": detail}


def around(at_ms: int) -> list[Json]:
    return [{"at_ms": at, "time": True} for at in (at_ms - 1, at_ms)]


def family() -> Family:
    f: Family = gen_outcomes.family()

    def trace(name: str, stations: int, steps: list[Json], last: Json, **config: int) -> None:
        """`last` is the last item of the last step's output."""
        inputs = {
            "config": {"replication": 2, "window": 16, "tickets": 16, **config},
            "steps": [{"at_ms": 0, "up": station} for station in range(stations)] + steps,
        }
        assert judge("outcomes", inputs)["steps"][-1]["out"][-1] == last, name
        f.accept(name, inputs)

    for reason in ("topics_full", "queue_full"):
        steps = [publish(), answer(0, 0, 1), answer(0, 1, 1, reason)]
        trace(f"{reason}_outranks_no_subscriber", 2, steps, {"settle": [1, "refused", reason]})

    for name, count, answered, deadline in (
        ("three_publications_are_no_backlog", 3, [1], 5000),
        ("an_answer_to_the_oldest_extends_a_backlog", 4, [1], 14_000),
        ("another_answer_does_not_extend_a_backlog", 4, [2], 5000),
        ("a_backlog_waits_at_most_a_minute", 16, list(range(1, 15)), 60_000),
    ):
        answers = [answer(4000 * n, 0, ticket) for n, ticket in enumerate(answered, 1)]
        steps = [publish()] * count + answers + around(deadline)
        trace(name, 1, steps, {"settle": [count, "unknown"]})

    steps = [publish(), answer(0, 1, 1), publish(9999), publish(10_000)]
    trace("an_unresponsive_link_does_not_block", 2, steps, {"write": [1, 2, 2]}, window=1)
    steps = [publish(), publish(10_000), publish(10_000)]
    trace("an_unresponsive_link_is_chosen_last", 2, steps, {"write": [1, 3, 3]}, replication=1)
    return f
