"""derived_keys.json: WIRE.md section 13.5."""

from cast import NOW, REALM
from family import Family
from gen_keys import PREFIX, R
from model_station import Json

MINUTE, DAY = 60_000, 86_400_000
# The start of the period that contains NOW.
START = 1_789_999_200_000


def given(**change: object) -> Json:
    group = {"realm": REALM.hex(), "prefix": PREFIX, "restricted": False}
    return {"secret": bytes(range(32)).hex(), "rotation": R, **group, "now": NOW, **change}


def family() -> Family:
    f = Family("derived_keys", "WIRE.md section 13.5: key periods from a distributor's secret.")
    f.accept("ordinary", given(), issued_at=START)
    f.accept("first_millisecond", given(now=START), issued_at=START)
    f.accept("last_millisecond", given(now=START + R - 1), issued_at=START)
    f.accept("next_period", given(now=START + R), issued_at=START + R)
    f.accept("period_zero", given(now=0), issued_at=0)
    f.accept("restricted", given(restricted=True), issued_at=START)
    f.accept("other_secret", given(secret="ff" * 32))
    f.accept("other_realm", given(realm="00" * 32))
    f.accept("wider_prefix", given(prefix="io.example/acme"))
    f.accept("prefix_counted_in_bytes", given(prefix="io.example/acme/b\u00fcro"))
    f.accept("shortest_rotation", given(rotation=MINUTE))
    f.accept("longest_rotation", given(rotation=DAY))
    f.accept("rotation_of_odd_milliseconds", given(rotation=MINUTE + 1))
    last = (2**32 - 1) * MINUTE
    f.accept("greatest_number", given(rotation=MINUTE, now=last), issued_at=last)
    f.refuse("rotation_too_short", given(rotation=MINUTE - 1), "rotation")
    f.refuse("rotation_too_long", given(rotation=DAY + 1), "rotation")
    return f
