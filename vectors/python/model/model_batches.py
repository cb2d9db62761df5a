"""Batch signatures: WIRE.md section 6.4.

The model splits a tree from the root, at the largest power of two below its size. This gives the
same tree as the level-by-level rule of the specification.
"""

import hashlib

from cast import ALICE, Who
from constants import K
from model_cbor import Refused, enc, walk
from model_station import Json
from model_wire import check_key_and_length, object_shape, signed_bytes, verify_publication


def leaf(tbs: bytes) -> bytes:
    return hashlib.sha256(K.batches_leaf + hashlib.new(K.publication_hash, tbs).digest()).digest()


def node(left: bytes, right: bytes) -> bytes:
    return hashlib.sha256(K.batches_node + left + right).digest()


def left_size(count: int) -> int:
    return 1 << (count - 1).bit_length() - 1


def root_and_paths(leaves: list[bytes]) -> tuple[bytes, list[bytes]]:
    if len(leaves) == 1:
        return leaves[0], [b""]
    half = left_size(len(leaves))
    left, left_paths = root_and_paths(leaves[:half])
    right, right_paths = root_and_paths(leaves[half:])
    return node(left, right), [p + right for p in left_paths] + [p + left for p in right_paths]


def climb(start: bytes, index: int, count: int, path: bytes) -> bytes:
    """Returns the root that `path` leads to, or refuses a path of the wrong length."""
    if count == 1 and not path:
        return start
    if count == 1 or len(path) < 32:
        raise Refused("malformed")
    half, below, top = left_size(count), path[:-32], path[-32:]
    if index < half:
        return node(climb(start, index, half, below), top)
    return node(top, climb(start, index - half, count - half, below))


def message(key: bytes, count: int, root: bytes) -> bytes:
    return bytes(signed_bytes(K.batches_label, key, bytes([count]) + root))


def sign(who: Who, batch: list[bytes]) -> list[Json]:
    """Returns one object per `tbs`. The size of the batch is not checked."""
    root, paths = root_and_paths([leaf(tbs) for tbs in batch])
    signature = who.sign(message(who.key, len(batch), root))
    return [
        {"key": who.key, "tbs": tbs, "signature": signature + bytes([i, len(batch)]) + paths[i]}
        for i, tbs in enumerate(batch)
    ]


def check_count(count: int) -> None:
    if not K.batches_min <= count <= K.batches_max:
        raise Refused("malformed")


def verify(value: Json, now: int) -> Json:
    key, tbs, field = object_shape(value)
    signature, proof = field[: K.signature_bytes], field[K.signature_bytes :]
    check_key_and_length(key, signature)
    out: Json = {}
    signed = None
    if proof:
        if len(proof) < 2 or proof[0] >= proof[1]:
            raise Refused("malformed")
        index, count = proof[:2]
        check_count(count)
        root = climb(leaf(tbs), index, count, proof[2:])
        signed = message(key, count, root)
        out = {"index": index, "count": count, "root": root.hex()}
    _, digest, _ = verify_publication(value | {"signature": signature}, now, signed)
    return out | {"publication_hash": digest.hex()}


def family(entry: Json) -> Json:
    if entry["kind"] == "verify":
        return verify(walk(bytes.fromhex(entry["hex"]))[0], entry["now"])
    check_count(entry["count"])
    objects = b"".join(map(enc, sign(ALICE, [bytes([i]) for i in range(entry["count"])])))
    return {"bytes": len(objects), "sha256": hashlib.sha256(objects).hexdigest()}
