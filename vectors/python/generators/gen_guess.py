"""guess.json: adds traces with delayed copies and short restarts to those of `gen_flow`."""

import gen_flow
from cast import NOW
from family import Family
from model import judge
from model_guess import LIFETIME_MS


def family() -> Family:
    f: Family = gen_flow.guess()

    def trace(name: str, numbers: list[int], wanted: list[int | None], old: int = 0) -> None:
        """Offers one number per second. The last `old` ones were published at time 0."""
        offers = [{"seq": seq} for seq in numbers]
        for offer in offers[len(offers) - old :]:
            offer["expires_at"] = NOW + LIFETIME_MS
        steps = [{"at_ms": index * 1000, "offer": offer} for index, offer in enumerate(offers)]
        inputs = {"config": {"timeout_ms": 250}, "steps": steps}
        assert [step["out"] for step in judge("guess", inputs)["steps"]] == wanted, name
        f.accept(name, inputs)

    trace("three_fresh_numbers_are_a_restart", [499, 500, 1, 2, 3, 4], [0, 0, 0, 0, 1, 1])
    trace("three_reused_numbers_are_a_restart", [1, 2, 3, 1, 2, 3], [0, 0, 0, None, None, 1])
    trace("delayed_numbers_are_no_restart", [499, 500, 1, 2, 3, 4], [0] * 6, old=4)
    trace("falling_numbers_are_no_restart", [499, 500, 3, 2, 1], [0] * 5)
    trace("a_higher_number_interrupts_the_three", [499, 500, 1, 2, 501, 3], [0] * 6)
    trace("a_delayed_copy_joins_the_nearest", [20_000, 5_000, 14_000], [0, 1, 0], old=1)
    trace("a_new_publication_joins_the_newest", [20_000, 5_000, 14_000], [0, 1, 1])
    trace("a_delayed_copy_joins_the_replaced", [1, 50_000, 90_000, 2], [0, 1, 2, 0], old=1)
    return f
