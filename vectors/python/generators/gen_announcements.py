"""announcements.json: when a station sends `advertised` (WIRE.md section 13.4)."""

from cast import BOB, NOW
from family import Family
from gen_records import MINUTE, record, tombstone
from model import judge
from model_announcements import ADVERTISED
from model_records import read, storage_key
from model_station import Json
from model_wire import key_id

RECORDS = 8
ANSWER, ANNOUNCEMENT = ["records"], ["advertised"]


def advertisement(at: int, version: int = 7, life: int = 5 * MINUTE) -> bytes:
    issued_at = NOW + at
    return record("advertisement", version=version, issued_at=issued_at, expires_at=issued_at + life)


KEY = storage_key(*read(advertisement(0)))


class Trace:
    """Each step names the frames that the node must get, as worked out from the rules."""

    def __init__(self, f: Family, bits: int = RECORDS | ADVERTISED) -> None:
        self.family = f
        self.inputs: Json = {"config": {"peer_capabilities": bits}, "steps": []}
        self.wanted: list[list[str]] = []

    def step(self, at: int, out: list[str], **given: object) -> None:
        self.inputs["steps"].append({"at_ms": at, **given})
        self.wanted.append(out)

    def put(self, at: int, data: bytes, out: list[str] | None = None) -> None:
        self.step(at, out or [], put=data.hex())

    def find(self, at: int, out: list[str] | None = None) -> None:
        self.step(at, out or ANSWER, find=KEY)

    def save(self, name: str) -> None:
        steps = judge(self.family.name, self.inputs)["steps"]
        assert [step["out"] for step in steps] == self.wanted, (name, steps)
        self.family.accept(name, self.inputs)


def after_lookup(f: Family, bits: int = RECORDS | ADVERTISED) -> Trace:
    t = Trace(f, bits)
    t.put(0, record("directory"))
    t.put(0, advertisement(0))
    t.find(1000)
    return t


def family() -> Family:
    f = Family("announcements", "WIRE.md section 13.4: a station announces changed distributors.")
    changes(f)
    expiries(f)
    return f


def changes(f: Family) -> None:
    of_bob = record("advertisement", BOB, delegation=record("delegation", node=BOB.id))
    for name, change, out in (
        ("a_new_version", advertisement(2000, version=8), ANNOUNCEMENT),
        ("a_new_distributor", of_bob, ANNOUNCEMENT),
        ("a_new_key", record("directory", version=8, org_key=key_id(BOB.key)), ANNOUNCEMENT),
        ("a_withdrawn_directory", tombstone("directory"), ANNOUNCEMENT),
        ("a_renewal_is_no_change", advertisement(2000), []),
        ("a_copy_is_no_change", advertisement(0), []),
        ("an_older_version_is_no_change", advertisement(2000, version=6), []),
        ("a_renewed_directory_is_no_change", record("directory", issued_at=NOW + 2000), []),
        ("a_member_is_no_change", record("member"), []),
    ):
        t = after_lookup(f)
        t.put(2000, change, out)
        t.save(name)
    t = after_lookup(f)
    t.put(2000, advertisement(2000, version=8), ANNOUNCEMENT)
    t.put(3000, advertisement(3000, version=9))
    t.find(4000)
    t.put(5000, advertisement(5000, version=10), ANNOUNCEMENT)
    t.save("each_lookup_gets_one_announcement")
    t = Trace(f)
    t.find(0)
    t.put(1000, advertisement(1000), ANNOUNCEMENT)
    t.save("the_first_advertisement_follows_an_empty_answer")
    t = Trace(f)
    t.put(0, advertisement(0))
    t.save("nothing_without_a_lookup")
    t = after_lookup(f, RECORDS)
    t.put(2000, advertisement(2000, version=8))
    t.step(6 * MINUTE, [], timeout=True)
    t.save("nothing_without_the_bit")


def expiries(f: Family) -> None:
    for name, renewal, end in (
        ("an_expiry", advertisement(0), 5 * MINUTE),
        ("a_renewal_postpones_the_expiry", advertisement(MINUTE), 6 * MINUTE),
        ("a_short_renewal_hastens_the_expiry", advertisement(MINUTE, life=MINUTE), 2 * MINUTE),
    ):
        t = after_lookup(f)
        t.put(MINUTE, renewal)
        t.step(end - 1, [], timeout=True)
        t.step(end, ANNOUNCEMENT, timeout=True)
        t.save(name)
    t = after_lookup(f)
    t.step(5 * MINUTE, ANNOUNCEMENT, timeout=True)
    t.find(6 * MINUTE, ANSWER + ANNOUNCEMENT)
    t.put(7 * MINUTE, advertisement(7 * MINUTE))
    t.find(7 * MINUTE)
    t.save("an_answer_with_an_expired_advertisement_is_announced_at_once")
