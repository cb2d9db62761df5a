"""A station that tells one node of changed distributors: WIRE.md section 13.4."""

from model_records import rank, read, storage_key
from model_station import Json
from model_wire import key_id

ADVERTISED = 131072
START_MS = 1_790_000_000_000

# The signer and the version of each advertisement that has not expired, and the key that each
# directory names.
View = tuple[set[tuple[bytes, int]], dict[str, bytes | None]]


class Station:
    def __init__(self, config: Json) -> None:
        self.has_bit = bool(config["peer_capabilities"] & ADVERTISED)
        # The record of each storage key and signer.
        self.held: dict[tuple[str, bytes], bytes] = {}
        # The key that the node has looked up, and what was true then.
        self.awaited: tuple[str, View] | None = None
        self.announced = 0
        self.now = START_MS
        self.out: list[str] = []

    def counters(self) -> Json:
        return {"announced": self.announced}

    def step(self, step: Json) -> Json:
        self.now, self.out = START_MS + step["at_ms"], []
        self.compare()
        if "put" in step:
            self.put(bytes.fromhex(step["put"]))
            self.compare()
        if "find" in step:
            self.find(step["find"])
        return {"out": self.out}

    def put(self, data: bytes) -> None:
        fields, key = read(data)
        slot = (storage_key(fields, key), bytes(key_id(key)))
        self.held[slot] = max(data, self.held.get(slot, data), key=rank)

    def find(self, key: str) -> None:
        self.out.append("records")
        found = [fields for fields, _ in self.under(key)]
        if not self.has_bit or any(fields["type"] != "advertisement" for fields in found):
            return
        if any(fields["expires_at"] <= self.now for fields in found):
            self.announce()
        else:
            self.awaited = (key, self.view(key))

    def under(self, key: str) -> list[tuple[Json, bytes]]:
        return [read(data) for (under, _), data in self.held.items() if under == key]

    def view(self, key: str) -> View:
        live = {
            (signer, fields["version"])
            for fields, signer in self.under(key)
            if self.now < fields["expires_at"]
        }
        records = ((under, read(data)[0]) for (under, _), data in self.held.items())
        directories = {
            under: fields.get("org_key")
            for under, fields in records
            if fields.get("withdraws", fields["type"]) == "directory"
        }
        return live, directories

    def compare(self) -> None:
        if self.awaited:
            key, (live, directories) = self.awaited
            live_now, directories_now = self.view(key)
            is_replaced = any(directories_now[under] != old for under, old in directories.items())
            if live_now != live or is_replaced:
                self.announce()

    def announce(self) -> None:
        self.out.append("advertised")
        self.announced += 1
        self.awaited = None
