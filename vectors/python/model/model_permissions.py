"""A station's decision about one request: WIRE.md section 12.3, with the fallbacks of 3.1."""

import model_records
import model_wire as wire
from cast import Who
from constants import K
from model_cbor import Refused
from model_frames import read_frame
from model_layout import require
from model_station import Json

# A segment that no rule names.
STRANGE = "?"


def topics_of(pattern: str, longest: int) -> list[list[str]]:
    """Topics that stand for all that a filter matches, up to this many segments."""
    *front, last = [STRANGE if part == "*" else part for part in pattern.split("/")]
    tails = [[STRANGE] * count for count in range(1, longest + 1)] if last == "**" else [[last]]
    return [front + tail for tail in tails]


def matches(pattern: str, topic: list[str]) -> bool:
    """Section 7 without its limits on length."""
    parts = pattern.split("/")
    if topic[0].startswith("_") and parts[0] in ("*", "**"):
        return False
    if parts[-1] == "**":
        parts = parts[:-1] + ["*"] * max(1, len(topic) - len(parts) + 1)
    return len(parts) == len(topic) and all(
        part in ("*", name) for part, name in zip(parts, topic, strict=True)
    )


def covers(outer: str, inner: str) -> bool:
    return all(matches(outer, topic) for topic in topics_of(inner, outer.count("/") + 2))


class Realm:
    """The rules and the records of one realm."""

    def __init__(self, entry: Json, lines: list[str], realm: bytes) -> None:
        self.realm, self.now = realm, entry["now"]
        self.lines = [line.split("/", 3) for line in lines]
        self.records = [bytes.fromhex(record) for record in entry["records"]]

    def rules(self, setting: str, realm: str | None = None) -> list[tuple[str, str]]:
        """The `who` and the filter of each line with this setting."""
        wanted = [setting, self.realm.hex() if realm is None else realm]
        return [(line[2], line[3]) for line in self.lines if line[:2] == wanted]

    def live(self, signer: str, kind: str, **subject: object) -> Json | None:
        """The record that holds about a subject, unless it is a tombstone or has expired."""
        competing = []
        for data in self.records:
            fields, key = model_records.read(data)
            about = {"realm": self.realm, **subject}.items() <= fields.items()
            is_kind = fields.get("withdraws", fields["type"]) == kind
            if about and is_kind and wire.key_id(key).hex() == signer:
                competing.append(data)
        if not competing:
            return None
        fields, _ = model_records.read(max(competing, key=model_records.rank))
        return fields if fields["type"] == kind and self.now < fields["expires_at"] else None

    def is_among(self, who: str, node: bytes) -> bool:
        realm_key = next((key for key, _ in self.rules("trust")), "")
        if who == "members":
            return self.live(realm_key, "member", node=node) is not None
        if who.startswith("org:"):
            org = who.removeprefix("org:")
            directory = self.live(realm_key, "directory", org=org)
            org_key = directory["org_key"].hex() if directory else ""
            return self.live(org_key, "delegation", org=org, node=node) is not None
        if who.startswith("name:"):
            return self.named(who.removeprefix("name:")) == {node}
        return who in ("open", f"node:{node.hex()}")

    def admits(self, node: bytes) -> bool:
        rules = self.rules("admit") or self.rules("admit", "")
        return any(self.is_among(who, node) for who, _ in rules)

    def owners(self, pattern: str, topic: str) -> set[bytes]:
        """The members whose name stands in the topic at the pattern's first `*`."""
        return self.named(topic.split("/")[pattern.split("/").index("*")])

    def named(self, name: str) -> set[bytes]:
        realm_key = self.rules("trust")[0][0]
        nodes = {model_records.read(data)[0].get("node") for data in self.records}
        members = [node for node in nodes if node and self.is_among("members", node)]
        terms = [self.live(realm_key, "term", node=node) for node in members]
        return {term["node"] for term in terms if term and term.get("name") == name}

    def permits(self, setting: str, node: bytes, name: str, has_own: bool = True) -> bool:
        def allows(who: str, outer: str) -> bool:
            if who == "own":
                return has_own and self.owners(outer, name) == {node}
            return self.is_among(who, node)

        rules = self.rules(setting)
        return (
            not rules
            or name.split("/")[0] == "_call"
            or any(covers(outer, name) and allows(who, outer) for who, outer in rules)
        )

    def check_presence(self, node: bytes) -> None:
        """Section 19."""
        require(self.is_among("members", node) and self.admits(node), "not_allowed")
        require(any(self.is_among(who, node) for who, _ in self.rules("presence")), "not_permitted")


def check_subscribe(entry: Json, lines: list[str], frame: Json) -> None:
    realm, node = Realm(entry, lines, frame["realm"]), Who(entry["seed"]).id
    require(realm.admits(node), "not_allowed")
    code = "not_permitted" if entry["capabilities"] & K.permissions_rules_bit else "not_allowed"
    require(realm.permits("may_subscribe", node, frame["filter"]), code)


def check_publish(entry: Json, frame: Json) -> None:
    def code(reason: str) -> str:
        if reason != "not_allowed" and entry["capabilities"] & K.permissions_rules_bit:
            return reason
        has_records = entry["capabilities"] & K.permissions_records_bit
        return "not_allowed" if has_records else "not_the_publisher"

    tbs = wire.read_tbs(frame["publication"]["tbs"], "payload")
    realm, node = Realm(entry, entry["rules"], tbs["realm"]), Who(entry["seed"]).id
    publisher, topic = tbs["publisher"], tbs["topic"]
    require(publisher == node or entry["gateway"], "not_the_publisher")
    require(realm.admits(node) and realm.admits(publisher), code("not_allowed"))
    require(realm.permits("may_publish", publisher, topic), code("not_permitted"))
    for _, pattern in realm.rules("sealed"):
        require("sealed" in tbs or not covers(pattern, topic), code("not_sealed"))


def family(entry: Json) -> Json:
    kind, frame = read_frame(bytes.fromhex(entry["hex"]), "open", entry["capabilities"])
    if kind == "find_presence":
        realm, who = Realm(entry, entry["rules"], frame["realm"]), Who(entry["seed"])
        if (wire.key_id(who.key).hex(), "") not in realm.rules("trust"):
            realm.check_presence(who.id)
        elif entry["capabilities"] & K.presence_activity_bit:
            return {"answer": "activity"}
        return {"answer": "presence"}
    if kind == "publish":
        check_publish(entry, frame)
        return {"answer": "published"}
    check_subscribe(entry, entry["rules"], frame)
    if "later_rules" in entry:
        try:
            check_subscribe(entry, entry["later_rules"], frame)
        except Refused as refused:
            return {"answer": "subscribed", "withdrawn": refused.reason}
    return {"answer": "subscribed"}
