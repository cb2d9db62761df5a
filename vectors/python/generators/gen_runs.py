"""runs.json: WIRE.md section 9.13."""

import hashlib
from collections.abc import Iterable, Iterator

from cast import ALICE, BOB, frame
from family import Family
from gen_batches import flip, series
from gen_seal import event
from model_batches import leaf, root_and_paths, sign
from model_cbor import enc
from model_station import Json

INVALID, BAD = "signature_invalid", "bad_field"
Items = list[int | bytes]


def hashed(batch: list[bytes], start: int, level: int) -> Items:
    leaves = [leaf(tbs) for tbs in batch[start : start + 2**level]]
    return [level + 1, root_and_paths(leaves)[0]]


def head(batch: list[bytes]) -> Items:
    return [ALICE.key, sign(ALICE, batch)[0]["signature"][:64], len(batch)]


def whole(tbs: bytes, *step: int) -> Items:
    """A member whose `tbs` is all in the first part."""
    return [0, *step, 1, tbs]


def run_of(batch: list[bytes], indexes: Iterable[int], step: int = 1) -> Items:
    """Cuts each `tbs` into eight equal parts, and uses the largest subtrees."""
    wanted, items, index = set(indexes), head(batch), 0
    before: list[bytes] = []
    while index < len(batch):
        if index in wanted:
            size = -(-len(batch[index]) // 8)
            parts = [batch[index][at * size :][:size] for at in range(8)]
            bits = [at for at in range(8) if not before or parts[at] != before[at]]
            items += [0, *([step] if before else []), sum(2**at for at in bits)]
            items += [parts[at] for at in bits]
            before, index = parts, index + 1
            continue
        level = max(
            level
            for level in range(7)
            if index % 2**level == 0 and not wanted & set(range(index, index + 2**level))
        )
        level = min(level, (len(batch) - 1).bit_length() - 1)
        items += hashed(batch, index, level)
        index += 2**level
    return items


def given(items: Items | bytes, max_frame: int = 2**20, offset: int = 10) -> Json:
    encoded = items if isinstance(items, bytes) else b"".join(map(enc, items))
    body = frame("event_run", id=1, via="direct", offset=offset, publications=encoded)
    return {"hex": enc(body).hex(), "max_frame": max_frame}


def digest(frames: Iterable[Json]) -> str:
    return hashlib.sha256(b"".join(map(enc, frames))).hexdigest()


def family() -> Family:
    f = Family("runs", "WIRE.md section 9.13: the frames for which a run stands.")
    genuine_runs(f)
    answers(f)
    batch = series(7)
    genuine = {"genuine": enc(sign(ALICE, batch)[2]).hex()}
    for name, items, reason in forged(batch):
        f.refuse(name, given(items) | genuine, reason)
    for name, encoded in malformed(batch):
        f.refuse(name, given(encoded), BAD)
    limits(f)
    return f


def genuine_runs(f: Family) -> None:
    """The expected frames come from the signer's objects, without the model of runs."""
    choices: dict[str, tuple[int, list[int]]] = {
        f"all_of_{count}": (count, list(range(count))) for count in (2, 3, 7, 33)
    }
    choices |= {f"only_{index}_of_7": (7, [index]) for index in range(7)}
    choices |= {"middle_of_13": (13, [3, 4, 5, 6]), "ends_of_128": (128, [0, 127])}
    choices |= {"every_ninth_of_65": (65, list(range(1, 65, 9))), "first_of_65": (65, [0])}
    for step, (name, (count, indexes)) in enumerate(choices.items()):
        batch = series(count)
        objects = sign(ALICE, batch)
        events = [
            frame("event", id=1, via="direct", offset=10 + at * step, publication=objects[index])
            for at, index in enumerate(indexes)
        ]
        inputs = given(run_of(batch, indexes, step))
        f.accept(name, inputs, valid=len(indexes), sha256=digest(events))
    batch = [*series(2), event()["tbs"], b"no publication"]
    encoded = b"".join(map(enc, run_of(batch, range(4), 3)))
    body = frame("publish_run", id=5, route="all", publications=encoded)
    publishes = [
        frame("publish", id=5 + 3 * at, route="all", publication=signed)
        for at, signed in enumerate(sign(ALICE, batch))
    ]
    inputs = {"hex": enc(body).hex(), "max_frame": 2**20}
    f.accept("publishes_with_a_sealed_and_a_malformed_one", inputs, valid=3, sha256=digest(publishes))
    smaller = [*hashed(batch, 2, 0), *hashed(batch, 3, 0)]
    items = [*head(batch), *whole(batch[0]), *whole(batch[1], 1), *smaller]
    f.accept("smaller_subtrees_than_necessary", given(items), valid=2)


def answers(f: Family) -> None:
    for name, first, count, subscribers in (
        ("routed", 7, 128, 3),
        ("no_subscriber", 2**53 - 2, 2, 0),
    ):
        body = frame("published_run", id=first, count=count, subscribers=subscribers)
        each = [
            frame("published", id=first + at, outcome=name, subscribers=subscribers)
            for at in range(count)
        ]
        f.accept(f"answers_{name}", {"hex": enc(body).hex(), "max_frame": 512}, sha256=digest(each))
    for name, first, count in (("one", 1, 1), ("129", 1, 129), ("past_2_53", 2**53 - 1, 2)):
        body = frame("published_run", id=first, count=count, subscribers=1)
        f.refuse(f"answers_{name}", {"hex": enc(body).hex(), "max_frame": 512}, BAD)


def listed(members: list[bytes]) -> Items:
    return [*whole(members[0]), *(item for tbs in members[1:] for item in whole(tbs, 1))]


def forged(batch: list[bytes]) -> Iterator[tuple[str, Items, str]]:
    front, (key, signature, _) = head(batch), head(batch)
    assert isinstance(signature, bytes)
    changed, foreign = series(1, first=3)[0], series(7, BOB)[2]
    for name, members, reason in (
        ("changed_member", [*batch[:2], changed, *batch[3:]], INVALID),
        ("missing_member", [*batch[:2], *batch[3:]], BAD),
        ("repeated_member", [*batch[:3], *batch[2:]], BAD),
        ("member_repeated_in_the_place_of_another", [*batch[:3], batch[2], *batch[4:]], INVALID),
        ("reordered_members", [batch[1], batch[0], *batch[2:]], INVALID),
        ("member_of_another_publisher", [*batch[:2], foreign, *batch[3:]], INVALID),
        ("member_of_another_batch", [*batch[:6], series(1, first=9)[0]], INVALID),
    ):
        yield name, front + listed(members), reason
    yield "last_member_missing_with_a_lower_count", [key, signature, 6, *listed(batch[:6])], INVALID
    yield "changed_signature", [key, flip(signature, 0), 7, *listed(batch)], INVALID
    yield "another_key", [BOB.key, signature, 7, *listed(batch)], "key_id_mismatch"
    yield "changed_hash", [*front, *listed(batch[:4]), 3, bytes(32)], INVALID
    moved = [*front, *hashed(batch, 2, 1), *listed(batch[:2]), *hashed(batch, 4, 2)]
    yield "hash_in_the_place_of_its_members", moved, INVALID


def malformed(batch: list[bytes]) -> Iterator[tuple[str, Items | bytes]]:
    front, valid = head(batch), b"".join(map(enc, run_of(batch, [2, 3])))
    rest = [*hashed(batch, 1, 0), *hashed(batch, 2, 1), *hashed(batch, 4, 2)]
    yield "empty", b""
    yield "cut_off", valid[:-1]
    yield "trailing_item", valid + b"\x00"
    yield "long_head", valid[:100] + b"\x18\x07" + valid[101:]
    yield "short_key", [bytes(31), *front[1:], *listed(batch)]
    yield "short_signature", [front[0], bytes(63), 7, *listed(batch)]
    yield "batch_of_1", [*front[:2], 1, *listed(batch[:1])]
    yield "batch_of_129", [*front[:2], 129, 7, bytes(32), 7, bytes(32), *whole(batch[0])]
    yield "no_member", [*front, *hashed(batch, 0, 2), *hashed(batch, 4, 2)]
    yield "hash_of_the_root", [*front, *hashed(batch, 0, 3)]
    yield "unaligned_hash", [*front, *whole(batch[0]), 2, bytes(32), 1, bytes(32), *rest[-2:]]
    yield "short_hash", [*front, *whole(batch[0]), 1, bytes(31), *rest[2:]]
    yield "absurd_level", [*front, 2**53 - 1, bytes(32), *whole(batch[0])]
    yield "ninth_part", [*front, 0, 257, batch[0], b"", *rest]
    yield "part_that_is_no_string", [*front, 0, 1, 5, *rest]
    yield "step_before_the_first_member", [*front, *whole(batch[0], 1), *rest]


def limits(f: Family) -> None:
    batch = series(33)
    items, total = run_of(batch, range(33)), sum(len(enc(one)) for one in sign(ALICE, batch))
    f.accept("expands_to_the_limit", given(items, total), valid=33)
    f.refuse("expands_beyond_the_limit", given(items, total - 1), "frame_too_large")
    pair = series(2)
    f.accept("last_offset", given(run_of(pair, range(2)), offset=2**53 - 2), valid=2)
    f.refuse("offset_past_2_53", given(run_of(pair, range(2)), offset=2**53 - 1), BAD)
    for shared in (1024, 1025):
        batch = [*series(1), bytes(shared), bytes(shared)]
        inputs = given([*head(batch), *listed(batch[:2]), 0, 1, 0])
        if shared == 1024:
            f.accept("shares_1024_bytes", inputs, frames=3, valid=1)
        else:
            f.refuse("shares_1025_bytes", inputs, BAD)
