"""HPKE (RFC 9180) in base mode with HKDF-SHA256 and ChaCha20-Poly1305, for generating vectors."""

from hashlib import sha3_256, shake_256

import aead
import mlkem

P = 2**255 - 19
BASE_POINT = (9).to_bytes(32, "little")


def x25519(secret: bytes, point: bytes = BASE_POINT) -> bytes:
    """The function of RFC 7748, as a ladder over projective x coordinates."""
    scalar = int.from_bytes(secret, "little") & (2**254 - 8) | 2**254
    u = int.from_bytes(point, "little") % 2**255
    ladder = [(1, 0), (u, 1)]
    for bit in map(int, f"{scalar:b}"):
        (x, z), (s, t) = ladder[bit], ladder[1 - bit]
        ladder[1 - bit] = (x * s - z * t) ** 2 % P, u * (x * t - z * s) ** 2 % P
        ladder[bit] = (x * x - z * z) ** 2 % P, 4 * x * z * (x * x + 486662 * x * z + z * z) % P
    x, z = ladder[0]
    return (x * pow(z, P - 2, P) % P).to_bytes(32, "little")


def extract(suite: bytes, salt: bytes, label: bytes, ikm: bytes) -> bytes:
    return bytes(aead.hkdf_extract("sha256", salt, b"HPKE-v1" + suite + label + ikm))


def expand(suite: bytes, prk: bytes, label: bytes, info: bytes, length: int = 32) -> bytes:
    labelled = length.to_bytes(2) + b"HPKE-v1" + suite + label + info
    return bytes(aead.hkdf_expand("sha256", prk, labelled, length))


class X25519:
    """A key pair of DHKEM(X25519, HKDF-SHA256)."""

    ID, ENC_BYTES = b"\x00\x20", 32

    def __init__(self, ikm: bytes) -> None:
        self.suite = b"KEM" + self.ID
        self.secret = expand(self.suite, extract(self.suite, b"", b"dkp_prk", ikm), b"sk", b"")
        self.public = x25519(self.secret)

    def encapsulate(self, random: bytes) -> tuple[bytes, bytes]:
        enc = x25519(random)
        return self.combine(x25519(random, self.public), enc), enc

    def decapsulate(self, enc: bytes) -> bytes | None:
        dh = x25519(self.secret, enc)
        return self.combine(dh, enc) if any(dh) else None

    def combine(self, dh: bytes, enc: bytes) -> bytes:
        prk = extract(self.suite, b"", b"eae_prk", dh)
        return expand(self.suite, prk, b"shared_secret", enc + self.public)


class XWing:
    """A key pair of X-Wing, which combines ML-KEM-768 and X25519."""

    ID, ENC_BYTES = b"\x64\x7a", 1120

    def __init__(self, ikm: bytes) -> None:
        seed = shake_256(ikm + b"HPKE-v1KEM" + self.ID + b"\x00\x0dDeriveKeyPair\x00\x20")
        expanded = shake_256(seed.digest(32)).digest(96)
        self.lattice, self.curve = expanded[:64], expanded[64:]
        self.public = mlkem.key_pair(self.lattice)[1] + x25519(self.curve)

    def encapsulate(self, random: bytes) -> tuple[bytes, bytes]:
        shared, ciphertext = mlkem.encapsulate(self.public[:-32], sha3_256(random).digest())
        enc = ciphertext + x25519(random)
        return self.combine(shared + x25519(random, self.public[-32:]), enc), enc

    def decapsulate(self, enc: bytes) -> bytes:
        shared = mlkem.decapsulate(self.lattice, enc[:-32])
        return self.combine(shared + x25519(self.curve, enc[-32:]), enc)

    def combine(self, secrets: bytes, enc: bytes) -> bytes:
        return sha3_256(secrets + enc[-32:] + self.public[-32:] + b"\\.//^\\").digest()


class Context:
    """The key schedule. `nonce` belongs to the first message."""

    def __init__(self, kem_id: bytes, shared: bytes, info: bytes) -> None:
        suite = self.suite = b"HPKE" + kem_id + b"\x00\x01\x00\x03"
        context = b"\x00" + extract(suite, b"", b"psk_id_hash", b"")
        context += extract(suite, b"", b"info_hash", info)
        secret = extract(suite, shared, b"secret", b"")
        self.key = expand(suite, secret, b"key", context)
        self.nonce = expand(suite, secret, b"base_nonce", context, 12)
        self.exporter = expand(suite, secret, b"exp", context)

    def export(self, label: bytes) -> bytes:
        return expand(self.suite, self.exporter, b"sec", label)
