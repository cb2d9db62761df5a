"""Slow pulls, and what `keeps` and `extends` offer: WIRE.md sections 6.2 and 13.4."""

import model_grants
import model_keys
import model_seal
import model_wire as wire
from constants import K
from model_cbor import Refused, walk
from model_layout import require
from model_station import Json

REFUSALS = (
    "not_authorized",
    "not_a_member",
    "membership_unknown",
    "unknown_period",
    "period_expired",
)


def read_answer(text: str, prefix: str) -> Json:
    answer: Json = walk(bytes.fromhex(text), "always")[0]
    model_keys.well_formed(answer, prefix)
    return answer


def pulled_period(entry: Json, tbs: Json, *, is_range: bool) -> Json:
    """The period that the pull by id yields for the fact."""
    if "failure" in entry:
        raise Refused(entry["failure"] if entry["failure"] in REFUSALS else "no_distributor")
    key_id = tbs["sealed"]["key_id"]
    try:
        periods: list[Json] = read_answer(entry["answer"], entry["prefix"])["epochs"]
        if not is_range:
            model_keys.check(key_id.hex(), periods, entry["now"])
    except Refused:
        raise Refused("no_distributor") from None
    wanted = [period for period in periods if period["id"] == key_id]
    require(bool(wanted) and len(periods) <= K.key_history_periods, "no_distributor")
    try:
        model_keys.check(key_id.hex(), wanted, tbs["published_at"] if is_range else entry["now"])
    except Refused:
        raise Refused("period_expired") from None
    return wanted[0]


def fact(entry: Json) -> Json:
    current = read_answer(entry["current"], entry["prefix"])
    model_keys.check("current", current["epochs"], entry["now"])
    tbs = wire.read_tbs(walk(bytes.fromhex(entry["hex"]))[0]["tbs"], "payload")
    is_range = wire.is_uint(current.get("keeps"))
    kept_ms = current["keeps"] if is_range else K.keys_accept_ms + K.skew_ms
    rotation = current["epochs"][0]["publish_until"] - current["epochs"][0]["issued_at"]
    out: Json = {"extends": wire.is_uint(current.get("extends"), 1, 1), "pulls": []}
    try:
        require(entry["now"] <= tbs["published_at"] + rotation + kept_ms, "period_expired")
        name = "group_key_history_v1" if is_range else "group_keys_v1"
        org, sealed = entry["prefix"].split("/")[1], tbs["sealed"]
        out["pulls"].append({"procedure": f"{org}/{name}", "which": sealed["key_id"].hex()})
        key = pulled_period(entry, tbs, is_range=is_range)["key"]
        place = tbs | {"key_id": sealed["key_id"]}
        return out | {"payload": model_seal.opened(place, key, sealed["nonce"], sealed["ct"]).hex()}
    except Refused as refused:
        return out | {"unopened": refused.reason}


def grant(entry: Json) -> Json:
    data, now = bytes.fromhex(entry["hex"]), entry["now"]
    fields = model_grants.read(data)
    is_full = fields["expires_at"] - fields["not_before"] == K.grants_life_ms
    if entry["extends"] and fields["can"] == "group_keys" and "proof" not in fields and is_full:
        now = min(now, fields["expires_at"] - 1)
    return {"root": wire.key_id(model_grants.issuers(data, now)[-1]).hex()}


def timeouts_within(span_ms: int, jitter: float) -> int:
    """How many pulls time out while the distributor is silent, if each backoff has this factor."""
    count, start = 0, 0.0
    while (end := start + K.keys_patience_ms * min(2**count, 4)) <= span_ms:
        start = end + jitter * K.keys_backoff_ms * 2**count
        count += 1
    return count


def pull(entry: Json) -> Json:
    """A full queue is no failure, and a late answer counts."""
    delay = entry["answer_after_ms"]
    periods = read_answer(entry["current"], entry["prefix"])["epochs"]
    model_keys.check("current", periods, entry["now"] + delay)
    # An entry must not depend on the jitter.
    (failures,) = {timeouts_within(delay, jitter) for jitter in (0.5, 1)}
    return {"periods": len(periods), "failures": failures}


def family(entry: Json) -> Json:
    return {"fact": fact, "grant": grant, "pull": pull}[entry["kind"]](entry)
