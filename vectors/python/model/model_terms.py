"""Terms: WIRE.md section 12.4."""

from collections.abc import Callable
from dataclasses import dataclass, replace
from itertools import pairwise

import model_records
import model_wire as wire
from cast import Who
from constants import K
from model_cbor import Refused
from model_frames import read_frame
from model_layout import read_map, require
from model_permissions import Realm
from model_station import Json


@dataclass(frozen=True)
class Term:
    version: int
    # The flat array of the wire.
    ends: list[int]
    name: str | None
    lasting: bool
    stolen_at: int | None
    # The group and the filters of section 16.1.
    inviter: tuple[str, list[str]] | None

    @classmethod
    def of(cls, fields: Json) -> "Term":
        name, stolen_at = fields.get("name"), fields.get("stolen_at")
        inviter = (fields["group"], fields["filters"]) if "group" in fields else None
        lasting = "lasting" in fields
        return cls(fields["version"], fields["spans"], name, lasting, stolen_at, inviter)

    def fields(self) -> Json:
        optional = {"name": self.name, "lasting": int(self.lasting) or None}
        optional["stolen_at"] = self.stolen_at
        present = {key: value for key, value in optional.items() if value is not None}
        inviter = dict(zip(("group", "filters"), self.inviter or (), strict=False))
        return {"version": self.version, "spans": self.ends, **present, **inviter}

    def spans(self) -> list[tuple[int, int]]:
        return list(zip(self.ends[::2], self.ends[1::2], strict=True))

    def holds(self, time: int) -> bool:
        return any(start <= time < end for start, end in self.spans())

    def final_ends(self) -> list[int]:
        ends = self.ends[1::2]
        return [end for end in (ends[:-1] if self.lasting else ends) if end <= self.version]


def outline(holds: Callable[[int], bool], edges: list[int]) -> list[int]:
    """The spans of a set of times that can begin and end only at the `edges`."""
    ends = [time for time in sorted(set(edges)) if holds(time) != holds(time - 1)]
    while len(ends) > 2 * K.terms_spans:
        _, end, start = min((start - end, end, start) for end, start in list(pairwise(ends))[1::2])
        ends = [time for time in ends if time not in (end, start)]
    return ends


def until(term: Term, end: int) -> list[int]:
    return outline(lambda time: term.holds(time) and time < end, [*term.ends, end])


def reflect(term: Term, record: Json, renews: bool) -> Term:
    version, expiry = record["version"], record["expires_at"]
    changed_at = min(version, record["issued_at"])
    if record["type"] == "tombstone":
        if version < term.version:
            return term
        ends = until(term, changed_at)
        return replace(term, version=version, lasting=False, ends=ends, inviter=None)
    if version <= term.version:
        if not (term.lasting and renews and term.ends):
            return term
        return replace(term, ends=[*term.ends[:-1], max(term.ends[-1], expiry)])
    if term.stolen_at is not None:
        return term
    start = max([changed_at, *(end + K.terms_pause_ms for end in term.final_ends())])
    edges = [*term.ends, start, expiry]
    ends = outline(lambda time: (term.holds(time) or start <= time) and time < expiry, edges)
    return replace(term, version=version, lasting=renews, ends=ends, inviter=None)


def theft(term: Term, since: int) -> Term:
    stolen_at = since if term.stolen_at is None else min(since, term.stolen_at)
    return replace(term, stolen_at=stolen_at, lasting=False, ends=until(term, stolen_at))


def contributes(own: Term, other: Term, time: int) -> bool:
    if own.version < other.version <= time:
        return False
    starts = [start for start, end in own.spans() if start <= time < end]
    if not starts:
        return False
    if own.version > other.version and len(own.spans()) == K.terms_spans:
        return True
    is_readmitted = own.version != other.version and starts[0] <= own.version <= time
    since = own.version if is_readmitted else starts[0]
    return not any(since <= end <= time for end in other.final_ends())


def merge(one: Term, other: Term) -> Term:
    both, version = (one, other), max(one.version, other.version)
    thefts = [term.stolen_at for term in both if term.stolen_at is not None]

    def holds(time: int) -> bool:
        is_stolen = any(since <= time for since in thefts)
        return not is_stolen and (contributes(one, other, time) or contributes(other, one, time))

    names = sorted((term.version, term.name.encode()) for term in both if term.name)
    inviters = [term.inviter for term in both if term.inviter and term.version == version]
    return Term(
        version=version,
        ends=outline(holds, [*one.ends, *other.ends, one.version, other.version, *thefts]),
        name=names[-1][1].decode() if names else None,
        lasting=not thefts and all(term.lasting for term in both if term.version == version),
        stolen_at=min(thefts, default=None),
        inviter=min(inviters, default=None),
    )


def judge(term: Term, date: int) -> Json:
    require(term.stolen_at is None or date < term.stolen_at, "stolen")
    skew = K.terms_skew_ms
    require(any(start - skew <= date <= end + skew for start, end in term.spans()), "outside_term")
    return {"name": term.name}


def fault(record: Json | None, now: int) -> str | None:
    """Why a record does not admit its node now."""
    if record is None:
        return "not_found"
    if record["type"] == "tombstone":
        return "withdrawn"
    if record["issued_at"] > now + K.skew_ms:
        return "not_yet_valid"
    return "expired" if now >= record["expires_at"] else None


def online(entry: Json) -> Json:
    fact = wire.read_tbs(read_map(bytes.fromhex(entry["hex"]))["tbs"], "payload")
    subject = (fact["realm"], fact["publisher"], entry["realm_key"])
    held: dict[str, Json] = {}
    for data in sorted(map(bytes.fromhex, entry["records"]), key=model_records.rank):
        fields, key = model_records.read(data)
        if (fields["realm"], fields["node"], wire.key_id(key).hex()) == subject:
            held[str(fields.get("withdraws", fields["type"]))] = fields
    member = held.get("member")
    refusal = fault(member, entry["now"])
    if fault(held.get("term"), entry["now"]):
        if refusal:
            raise Refused(refusal)
        require("source_name" not in entry, str(fault(held.get("term"), entry["now"])))
        return {"name": None}
    term = Term.of(held["term"])
    require(entry.get("source_name", term.name) == term.name, "not_listed")
    if member and (member["version"] >= term.version or not refusal):
        term = reflect(term, member, True)
    else:
        closed = [span for span in term.spans() if span[1] <= held["term"]["issued_at"]]
        term = replace(term, ends=[time for span in closed for time in span])
    require(bool(term.ends), "outside_term" if term.stolen_at is None else "stolen")
    return judge(term, fact["published_at"])


def find(entry: Json) -> Json:
    _, frame = read_frame(bytes.fromhex(entry["hex"]), "open", entry["capabilities"])
    node, found = Who(entry["seed"]).id, ""
    for record in entry["records"]:
        fields, key = model_records.read(bytes.fromhex(record))
        if model_records.storage_key(fields, key) != frame["key"].hex():
            continue
        if fields["type"] == "term":
            if not entry["capabilities"] & K.terms_bit:
                continue
            realm = Realm(entry, entry["rules"], fields["realm"])
            require(realm.admits(node) or node == wire.node_id(key), "not_allowed")
        found += record
    return {"records": found}


def family(entry: Json) -> Json:
    def read(key: str) -> Json:
        return model_records.read(bytes.fromhex(entry[key]))[0]

    kinds: dict[str, Callable[[], Json]] = {
        "verify": lambda: model_records.family(entry),
        "find": lambda: find(entry),
        "offline": lambda: judge(Term.of(read("hex")), entry["date"]),
        "online": lambda: online(entry),
        "reflect": lambda: reflect(Term.of(read("hex")), read("record"), entry["renews"]).fields(),
        "theft": lambda: theft(Term.of(read("hex")), entry["since"]).fields(),
        "merge": lambda: merge(Term.of(read("hex")), Term.of(read("other"))).fields(),
    }
    return kinds[entry["kind"]]()
