"""batches.json: WIRE.md section 6.4."""

import hashlib
from collections.abc import Iterator

from cast import ALICE, BOB, NOW, Who, obj, tbs_of
from constants import K
from family import Family
from gen_seal import event
from model_batches import leaf, message, node, root_and_paths, sign
from model_cbor import enc
from model_station import Json

INVALID, MALFORMED = "signature_invalid", "malformed"


def series(count: int, who: Who = ALICE, first: int = 1) -> list[bytes]:
    return [enc(tbs_of(who, seq=first + i, topic="a/b", payload=i)) for i in range(count)]


def flip(data: bytes, at: int) -> bytes:
    return data[:at] + bytes([data[at] ^ 1]) + data[at + 1 :]


def given(value: Json, genuine: Json, now: int = NOW) -> Json:
    return {"kind": "verify", "hex": enc(value).hex(), "genuine": enc(genuine).hex(), "now": now}


def family() -> Family:
    f = Family("batches", "WIRE.md section 6.4: signing batches, and verifying their members.")
    for count in range(2, 129):
        f.accept(f"sign_{count}", {"kind": "sign", "count": count})
    for count in (0, 1, 129, 258):
        f.refuse(f"sign_{count}", {"kind": "sign", "count": count}, MALFORMED)
    members(f)
    batch = sign(ALICE, series(7))
    for name, signature, reason in forged_signatures(batch):
        f.refuse(name, given(batch[2] | {"signature": signature}, batch[2]), reason)
    for name, value, reason in forged_objects(batch):
        f.refuse(name, given(value, batch[2]), reason)
    f.refuse("expired", given(batch[2], batch[0], NOW + 900_001), "expired")
    return f


def members(f: Family) -> None:
    for count, indexes in {2: (0, 1), 5: (0, 3, 4), 7: (2, 6), 65: (64,), 128: (0, 127)}.items():
        batch = sign(ALICE, series(count))
        for index in indexes:
            inputs = given(batch[index], batch[index - 1])
            f.accept(f"member_{index}_of_{count}", inputs, index=index, count=count)
    a, b, c = map(leaf, series(3))
    batch = sign(ALICE, series(3))
    f.accept("odd_node_moves_up", given(batch[2], batch[0]), root=node(node(a, b), c).hex())
    tbs = batch[2]["tbs"]
    single = given(obj(ALICE, tbs, K.publication_label), batch[2])
    f.accept("single_copy", single, publication_hash=hashlib.sha384(tbs).hexdigest())
    sealed, anycast = sign(ALICE, [event()["tbs"], enc(tbs_of(one=1))])
    f.accept("sealed", given(sealed, anycast))
    f.accept("anycast", given(anycast, sealed))


def forged_signatures(batch: list[Json]) -> Iterator[tuple[str, bytes, str]]:
    """Yields other `signature` fields for member 2 of 7, whose path has three nodes."""
    field, tbs = batch[2]["signature"], batch[2]["tbs"]
    signature, proof, path = field[:64], field[64:], field[66:]
    for index in (0, 1, 3, 4, 5, 6, 7, 10, 130, 255):
        reason = INVALID if index < 6 else MALFORMED
        yield f"index_{index}", signature + bytes([index, 7]) + path, reason
    # The counts 5, 6 and 8 lead to the same root. Only the signed count exposes them.
    for count in (0, 1, 2, 3, 4, 5, 6, 8, 9, 128, 135, 255):
        reason = INVALID if 5 <= count <= 8 else MALFORMED
        yield f"count_{count}", signature + bytes([2, count]) + path, reason
    for level in range(3):
        yield f"path_node_{level}_changed", flip(field, 66 + 33 * level), INVALID
    yield "path_reordered", field[:66] + path[32:] + path[:32], INVALID
    for length in (63, 65, 66, 130, 161, 163, 194):
        yield f"signature_of_{length}_bytes", (field + bytes(32))[:length], MALFORMED
    yield "signature_r_changed", flip(field, 0), INVALID
    yield "signature_s_changed", flip(field, 32), INVALID
    yield "proof_removed", signature, INVALID
    yield "proof_of_another_member", batch[3]["signature"], INVALID
    yield "proof_of_another_batch", sign(ALICE, series(7, first=8))[2]["signature"], INVALID
    overlapping = sign(ALICE, series(6) + series(1, first=9))[2]["signature"]
    yield "path_of_an_overlapping_batch", signature + overlapping[64:], INVALID
    yield "signature_of_an_overlapping_batch", overlapping[:64] + proof, INVALID
    yield "same_root_signed_by_another_key", sign(BOB, series(7))[2]["signature"], INVALID
    single = obj(ALICE, tbs, K.publication_label)["signature"]
    yield "single_signature_with_a_proof", single + proof, INVALID
    root, _ = root_and_paths([leaf(member["tbs"]) for member in batch])
    mislabelled = obj(ALICE, b"\x07" + root, K.publication_label)["signature"]
    yield "root_under_the_publication_label", mislabelled + proof, INVALID
    yield "root_without_count", obj(ALICE, root, K.batches_label)["signature"] + proof, INVALID
    yield "tbs_under_the_batch_label", obj(ALICE, tbs, K.batches_label)["signature"], INVALID
    # This tree hashes its first leaf with the prefix of an inner node.
    inner = hashlib.sha256(b"\x01" + hashlib.sha384(tbs).digest()).digest()
    confused = ALICE.sign(message(ALICE.key, 2, node(inner, root)))
    yield "leaf_with_the_inner_prefix", confused + b"\x00\x02" + root, INVALID


def forged_objects(batch: list[Json]) -> Iterator[tuple[str, Json, str]]:
    member, field = batch[2], batch[2]["signature"]
    yield "tbs_of_another_member", member | {"tbs": batch[3]["tbs"]}, INVALID
    yield "tbs_with_another_payload", member | {"tbs": series(1, first=3)[0]}, INVALID
    yield "another_key", member | {"key": BOB.key}, "key_id_mismatch"
    yield "another_publisher", member | {"key": BOB.key, "tbs": series(3, BOB)[2]}, INVALID
    yield "signed_for_another_publisher", sign(ALICE, series(2, BOB))[0], "key_id_mismatch"
    both = member | {"key": bytes(32), "signature": field[:-1]}
    yield "key_form_before_path_length", both, "bad_key_form"
    yield "signed_batch_of_1", sign(ALICE, series(1))[0], MALFORMED
    yield "signed_batch_of_129", sign(ALICE, series(129))[128], MALFORMED
    # The parent of members 2 and 3 is node 1 of 4, and the rest of their path leads to the root.
    left, right = leaf(member["tbs"]), leaf(batch[3]["tbs"])
    shortened = member | {"signature": field[:64] + b"\x01\x04" + field[98:]}
    yield "inner_node_as_leaf", shortened | {"tbs": node(left, right)}, MALFORMED
    yield "inner_children_as_leaf", shortened | {"tbs": left + right}, MALFORMED
    yield "inner_preimage_as_leaf", shortened | {"tbs": b"\x01" + left + right}, MALFORMED
    yield "leaf_in_the_place_of_its_parent", shortened, INVALID
