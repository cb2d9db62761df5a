"""Tallies: WIRE.md section 15. A verdict is computed from whole sets, without an order."""

from itertools import groupby

import model_wire as wire
from cast import Who
from model_cbor import Refused, walk
from model_frames import read_frame
from model_layout import require
from model_permissions import Realm, covers, matches
from model_station import Json
from model_wire import is_uint

PREFIX = "_tally/"
NUMBERS = range(1, 2**53)


def is_numbers(value: object, count: int) -> bool:
    return (
        isinstance(value, list)
        and len(value) == count
        and all(type(one) is int and one in NUMBERS for one in value)
    )


def is_range(value: object) -> bool:
    if not isinstance(value, list) or not is_numbers(value[1:], 3):
        return False
    return bool(wire.is_topic(value[0]) and value[2] <= value[3])


def tbs_of(text: str) -> Json:
    return dict(wire.read_tbs(walk(bytes.fromhex(text))[0]["tbs"], "payload"))


def read(tbs: Json) -> Json:
    """Section 15.1."""
    tally = tbs.get("payload")
    require(tbs["topic"] == PREFIX + tbs["publisher"].hex(), "malformed")
    require("epoch" in tbs and "one" not in tbs, "malformed")
    if not isinstance(tally, dict):
        raise Refused("malformed")
    required, flags = {"every", "until", "ranges"}, {"early", "closed"}
    require(required <= tally.keys() <= required | flags | {"prev"}, "malformed")
    require(is_uint(tally["every"], 1) and is_uint(tally["until"]), "malformed")
    require(all(is_uint(tally.get(key, 1)) and tally.get(key, 1) == 1 for key in flags), "malformed")
    require(type(tally["ranges"]) is list and all(map(is_range, tally["ranges"])), "malformed")
    if "prev" in tally:
        require(is_numbers(tally["prev"], 2), "malformed")
        require(tally["prev"] < [tbs["epoch"], tbs["seq"]], "malformed")
    else:
        require(not tally["ranges"], "malformed")
    return dict(tally)


def runs(numbers: list[int]) -> list[tuple[int, int]]:
    groups = groupby(enumerate(numbers), lambda pair: pair[1] - pair[0])
    return [(run[0][1], run[-1][1]) for run in (list(group) for _, group in groups)]


def prove(entry: Json) -> Json:
    """Section 15.4, for one publisher, after the reader has caught up."""
    everything = [tbs_of(text) for text in entry["publications"]]
    had = {(tbs["topic"], tbs["epoch"], tbs["seq"]) for tbs in everything}
    arrived = [
        read(tbs) | {"id": [tbs["epoch"], tbs["seq"]], "date": tbs["published_at"]}
        for tbs in everything
        if tbs["topic"].startswith(PREFIX)
    ]
    first = arrived[0]
    later = {tuple(one["id"]): one for one in reversed(arrived) if one["id"] > first["id"]}
    chain = [first, *(later[key] for key in sorted(later))]
    starts, skipped, broken = [first["date"] if "prev" in first else 0], [], 0
    for place, tally in enumerate(chain[1:], 1):
        if tally.get("prev") != chain[place - 1]["id"]:
            starts.append(tally["date"])
            broken += 1
        is_excused = all("early" in one for one in chain[1 : place + 1])
        for topic, epoch, low, high in tally["ranges"]:
            lacking = [seq for seq in range(low, high + 1) if (topic, epoch, seq) not in had]
            if lacking and matches(entry["filter"], topic.split("/")):
                starts.append(tally["date"])
                skipped += [] if is_excused else [[topic, epoch, *run] for run in runs(lacking)]
    return {
        "from": max(starts),
        "until": max((one["until"] for one in chain if one["until"] <= one["date"]), default=0),
        "closed": "closed" in chain[-1],
        "skipped": sorted(skipped),
        "broken_chain": broken,
    }


def request(entry: Json) -> Json:
    """Section 15.3, at a station that keeps no realm."""
    kind, frame = read_frame(bytes.fromhex(entry["hex"]), "open", entry["capabilities"])
    node = Who(entry["seed"]).id
    if kind == "publish":
        tbs = wire.read_tbs(frame["publication"]["tbs"], "payload")
        realm = Realm(entry, entry["rules"], tbs["realm"])
        require(tbs["topic"] == PREFIX + tbs["publisher"].hex(), "not_the_publisher")
        require("one" not in tbs, "route_mismatch")
        require(realm.admits(node), "not_allowed")
        rules = realm.rules("may_publish")
        require(not rules or any(realm.is_among(who, node) for who, _ in rules), "not_permitted")
        return {"answer": "published"}
    realm = Realm(entry, entry["rules"], frame["realm"])
    require(realm.admits(node), "not_allowed")
    require(realm.permits("may_subscribe", node, frame["filter"]), "not_permitted")
    rules, name = realm.rules("may_subscribe"), entry["realm_name"] + "/_tally"
    may_read = any(realm.is_among(who, node) and covers(outer, name) for who, outer in rules)
    raise Refused("no_tallies" if may_read or not rules else "not_permitted")


def family(entry: Json) -> Json:
    if entry["kind"] == "tally":
        return read(tbs_of(entry["hex"]))
    return prove(entry) if entry["kind"] == "proof" else request(entry)
