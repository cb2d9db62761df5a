"""Adds the frames that are unknown without their capability bit to frames.json."""

from functools import partial

import gen_frames
import gen_presence
from cast import NOW, REALM, frame, publication
from constants import K
from family import Family
from model_announcements import ADVERTISED
from model_cbor import enc
from model_frames import FRAMES, WORKER_FORMS, travels
from model_slow_links import SLOW_LINKS
from model_station import Json

CREDIT, HISTORY = 128, 256
RULES, RUNS, PEER_LOGS, TERMS, TALLIES, PASSES = 512, 1024, 2048, 4096, 8192, 16384
PACED: Json = {
    "id": 1,
    "bytes": 65_536,
    "items": 64,
    "paced": "always",
    "realm": REALM,
    "since": 0,
    "filter": "a/**",
}
# The entries of codes that only an implementation with these bits knows.
LATER_CODES = {
    "closed_10.3_not_kept": CREDIT | HISTORY,
    "closed_10.4_not_stored": CREDIT | HISTORY,
    "closed_10.3_no_tallies": CREDIT | TALLIES,
    "closed_10.3_not_permitted": RULES,
    "closed_10.4_not_permitted": RULES,
    "closed_10.4_not_sealed": RULES,
    "closed_10.17_not_allowed": 8 | TERMS,
    "closed_10.4_unconfirmed": K.jobs,
    "closed_10.4_worker_refused": K.jobs,
}
# Each frame's bit, and a value for each of its keys.
EXAMPLES: dict[str, tuple[int, Json]] = {
    "sign_singly": (4, {"id": 2}),
    "interest_single": (4, {"add": [bytes(16)], "remove": [], "to_version": 2, "from_version": 1}),
    "publish_run": (RUNS, {"id": 2, "route": "all", "publications": b"checked later"}),
    "event_run": (RUNS, {"id": 1, "via": "mesh", "offset": 9, "publications": b"checked later"}),
    "published_run": (RUNS, {"id": 2, "count": 100, "subscribers": 1}),
    "put_record": (8, {"id": 3, "record": b"checked later"}),
    "record_stored": (8, {"id": 3, "reason": "superseded"}),
    "find_records": (8, {"id": 4, "key": bytes(range(32))}),
    "records": (8, {"id": 4, "reason": "unavailable", "records": b""}),
    "rules": (RULES, {"digest": bytes(range(32))}),
    "checkpoint": (32, {"id": 1, "position": gen_frames.POSITION}),
    "subscribe_paced": (CREDIT, PACED | {"resume": gen_frames.POSITION, "history": "since"}),
    "subscribe_tallied": (CREDIT | TALLIES, PACED | {"resume": gen_frames.POSITION, "history": "now"}),
    "credit": (CREDIT, {"id": 1, "bytes": 131_072, "items": 128}),
    "caught_up": (CREDIT, {"id": 1}),
    "replayed": (CREDIT | HISTORY, {"id": 1}),
    "outstanding": (PEER_LOGS, {"id": 1, "peers": bytes(range(32))}),
    "log_sync": (PEER_LOGS, {"id": 2}),
    "log_end": (PEER_LOGS, {"id": 2}),
    "pass": (PASSES, {"pass": b"checked later"}),
    "received": (SLOW_LINKS, {"bytes": 62_500}),
    "keepalive": (SLOW_LINKS, {"wall_ms": NOW, "interval_ms": 600_000}),
    "find_presence": (gen_presence.PRESENCE, {"id": 5, "realm": REALM, "cursor": b"opaque"}),
    "presence": (gen_presence.PRESENCE, gen_presence.PAGE),
    "advertised": (ADVERTISED, {}),
    "job_wanted": (K.jobs, {"id": 1}),
    "job_taken": (K.jobs, {"id": 1}),
    "job_returned": (K.jobs, {"id": 1}),
    "job_refused": (K.jobs, {"id": 1}),
    "job_offer": (K.jobs, {"id": 1, "ask": 3, "via": "mesh", "publication": publication(one=1)}),
}


def given(capabilities: int, phase: str, body: bytes) -> Json:
    return {"kind": "body", "phase": phase, "capabilities": capabilities, "hex": body.hex()}


def family() -> Family:
    f: Family = gen_frames.family()
    for kind, (bit, fields) in EXAMPLES.items():
        body, invalid = enc(frame(kind, **fields)), enc(frame(kind, x=1))
        # An entry has no bit above 5 unless its frame needs one, so that fewer can be omitted.
        all_bits = 63 if bit < CREDIT else 511 | bit
        without = {CREDIT: 0, CREDIT | HISTORY: CREDIT, CREDIT | TALLIES: CREDIT}.get(bit, 63 & ~bit)
        f.accept(kind, given(bit, "open", body), known=True)
        f.accept(f"{kind}_with_all_bits", given(all_bits, "open", body), known=True)
        f.accept(f"{kind}_without_its_bit", given(without, "open", body), known=False)
        f.accept(f"{kind}_invalid_without_its_bit", given(0, "open", invalid), known=False)
        gen_frames.faults(f, partial(given, bit), "open", kind, fields, FRAMES[kind])
    answers = {
        "record_stored_accepted": frame("record_stored", id=3),
        "records_none": frame("records", id=4, records=b""),
        "records_found": frame("records", id=4, records=b"checked later"),
    }
    for reason in sorted(travels("10.17")):
        answers[f"closed_10.17_{reason}"] = frame("record_stored", id=3, reason=reason)
    for name, answer in answers.items():
        f.accept(name, given(8, "open", enc(answer)), known=True)
    credit_and_history(f)
    workers(f)
    with_offset = enc(frame("job_offer", **EXAMPLES["job_offer"][1], offset=0))
    f.refuse("job_offer_with_an_offset", given(K.jobs, "open", with_offset), "unknown_field")
    gen_presence.pages(f, partial(given, gen_presence.PRESENCE, "open"))
    with_activity = gen_presence.PRESENCE | gen_presence.ACTIVITY
    gen_presence.activities(f, partial(given, with_activity, "open"))
    with_topics = with_activity | gen_presence.REFUSED_TOPICS
    gen_presence.refused_topics(f, partial(given, with_topics, "open"))
    for count in (0, 8, 9):
        listed = given(PEER_LOGS, "open", enc(frame("outstanding", id=1, peers=bytes(32 * count))))
        if count <= 8:
            f.accept(f"outstanding_{count}_peers", listed, known=True)
        else:
            f.refuse(f"outstanding_{count}_peers", listed, "bad_field")
    return f


def credit_and_history(f: Family) -> None:
    for entry in f.entries:
        if entry["name"] in LATER_CODES:
            entry["capabilities"] = LATER_CODES[entry["name"]]
    lowest, highest = ({"bytes": limit, "items": limit} for limit in (0, gen_frames.TOP))
    variants: dict[str, Json] = {
        "without_optional_keys": {},
        "resume": {"resume": gen_frames.POSITION, "since": NOW},
        "replay": {"paced": "replay"},
        "lowest": lowest,
        "highest": highest | {"id": gen_frames.TOP, "since": gen_frames.TOP},
        "filter_that_breaks_section_7": {"filter": "a//b"},
        **{f"history_{start}": {"history": start} for start in ("now", "since", "last")},
    }
    bodies = {
        f"subscribe_paced_{name}": frame("subscribe_paced", **(PACED | change))
        for name, change in variants.items()
    }
    bodies["credit_lowest"] = frame("credit", id=1, **lowest)
    bodies["credit_highest"] = frame("credit", id=1, **highest)
    for name, body in bodies.items():
        f.accept(name, given(CREDIT, "open", enc(body)), known=True)
    tallied = given(CREDIT | TALLIES, "open", enc(frame("subscribe_tallied", **PACED)))
    f.accept("subscribe_tallied_without_optional_keys", tallied, known=True)
    options = enc(frame("subscribe_paced", **PACED, options={}))
    f.refuse("subscribe_paced_with_options", given(CREDIT, "open", options), "unknown_field")
    checkpoint = enc(frame("checkpoint", **EXAMPLES["checkpoint"][1]))
    f.accept("checkpoint_with_history", given(CREDIT | HISTORY, "open", checkpoint), known=True)
    f.accept("checkpoint_with_only_credit", given(CREDIT, "open", checkpoint), known=False)


def workers(f: Family) -> None:
    """The form for a worker needs its own bit, and the bit of its plain type."""
    for form, kind in WORKER_FORMS.items():
        bit, fields = EXAMPLES.get(kind) or (0, gen_frames.GOOD[kind])
        body = enc(frame(form, **fields))
        f.accept(form, given(K.workers | bit, "open", body), known=True)
        f.accept(f"{form}_without_its_bit", given(63 | bit, "open", body), known=False)
        if bit:
            f.accept(f"{form}_with_only_workers", given(K.workers, "open", body), known=False)
        gen_frames.faults(f, partial(given, K.workers | bit), "open", form, fields, FRAMES[form])
    for kind in ("subscribe_paced", "subscribe_tallied"):
        bare = given(K.workers | EXAMPLES[kind][0], "open", enc(frame(f"{kind}_worker", **PACED)))
        f.accept(f"{kind}_worker_without_optional_keys", bare, known=True)
    other = enc(frame("unsubscribe_worker", id=1))
    f.accept("no_other_type_has_a_worker_form", given(K.workers, "open", other), known=False)
