"""seal_limits.json: sealed payloads at the item limit, which are too large to store."""

from family import Family
from gen_seal import ENTROPY, PERIOD, event
from model_cbor import enc


def family() -> Family:
    f = Family("seal_limits", "WIRE.md section 6.1: the item limit of a sealed payload.")
    # The array itself is one item, so 131,072 - 2 * keys - 1 zeros fit.
    for keys, template, zeros in ((8, event(), 131_055), (10, event(one=1, ttl_ms=1000), 131_051)):
        given = {"hex": enc(template).hex(), "period_key": PERIOD.hex(), "entropy": ENTROPY.hex()}
        f.accept(f"at_the_limit_with_{keys}_keys", given | {"zeros": zeros})
        f.refuse(f"over_the_limit_with_{keys}_keys", given | {"zeros": zeros + 1}, "tag_invalid")
    return f
