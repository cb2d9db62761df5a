"""ML-KEM-768 (FIPS 203) for generating vectors. It is slow and not constant-time."""

from functools import cache
from hashlib import sha3_256, sha3_512, shake_128, shake_256
from operator import mul

Q, RANK = 3329, 3
Poly = list[int]
ROOTS = [pow(17, 2 * int(f"{i:07b}"[::-1], 2) + 1, Q) for i in range(128)]


@cache
def transform_matrix(inverse: bool) -> list[Poly]:
    if inverse:
        return [[pow(128 * pow(root, j, Q), -1, Q) for root in ROOTS] for j in range(128)]
    return [[pow(root, j, Q) for j in range(128)] for root in ROOTS]


def ntt(poly: Poly, inverse: bool = False) -> Poly:
    """Evaluates the even and the odd coefficients at each root, or interpolates them."""
    halves = poly[::2], poly[1::2]
    return [sum(map(mul, row, half)) % Q for row in transform_matrix(inverse) for half in halves]


def add(*polys: Poly) -> Poly:
    return [sum(column) % Q for column in zip(*polys, strict=True)]


def dot(left: list[Poly], right: list[Poly]) -> Poly:
    total = [0] * 256
    for a, b in zip(left, right, strict=True):
        for i in range(0, 256, 2):
            total[i] += a[i] * b[i] + a[i + 1] * b[i + 1] * ROOTS[i // 2]
            total[i + 1] += a[i] * b[i + 1] + a[i + 1] * b[i]
    return total


def pack(poly: Poly, bits: int) -> bytes:
    return sum(value << bits * i for i, value in enumerate(poly)).to_bytes(32 * bits, "little")


def unpack(data: bytes, bits: int) -> Poly:
    number = int.from_bytes(data, "little")
    return [(number >> at) % (1 << bits) for at in range(0, 8 * len(data), bits)]


def compress(poly: Poly, bits: int) -> bytes:
    return pack([((value << bits) + Q // 2) // Q % (1 << bits) for value in poly], bits)


def decompress(data: bytes, bits: int) -> Poly:
    return [(value * Q + (1 << bits - 1)) >> bits for value in unpack(data, bits)]


def uniform(seed: bytes, row: int, column: int) -> Poly:
    candidates = unpack(shake_128(seed + bytes([column, row])).digest(840), 12)
    return [value for value in candidates if value < Q][:256]


def noise(seed: bytes, counter: int) -> Poly:
    nibbles = unpack(shake_256(seed + bytes([counter])).digest(128), 4)
    return [(nibble & 3).bit_count() - (nibble >> 2).bit_count() for nibble in nibbles]


@cache
def key_pair(seed: bytes) -> tuple[list[Poly], bytes]:
    """Expands the 64-byte seed into the secret vector and the public key."""
    expanded = sha3_512(seed[:32] + bytes([RANK])).digest()
    rho, sigma = expanded[:32], expanded[32:]
    secret = [ntt(noise(sigma, i)) for i in range(RANK)]
    public = b""
    for i in range(RANK):
        row = [uniform(rho, i, j) for j in range(RANK)]
        public += pack(add(dot(row, secret), ntt(noise(sigma, RANK + i))), 12)
    return secret, public + rho


def encapsulate(public: bytes, message: bytes) -> tuple[bytes, bytes]:
    """Returns the shared secret and the ciphertext for 32 random bytes."""
    expanded = sha3_512(message + sha3_256(public).digest()).digest()
    shared, coins = expanded[:32], expanded[32:]
    y = [ntt(noise(coins, i)) for i in range(RANK)]
    ciphertext = b""
    for i in range(RANK):
        column = [uniform(public[-32:], j, i) for j in range(RANK)]
        ciphertext += compress(add(ntt(dot(column, y), inverse=True), noise(coins, RANK + i)), 10)
    t = [unpack(public[384 * i :][:384], 12) for i in range(RANK)]
    v = add(ntt(dot(t, y), inverse=True), noise(coins, 2 * RANK), decompress(message, 1))
    return shared, ciphertext + compress(v, 4)


@cache
def decapsulate(seed: bytes, ciphertext: bytes) -> bytes:
    secret, public = key_pair(seed)
    u = [ntt(decompress(ciphertext[320 * i :][:320], 10)) for i in range(RANK)]
    mask = [-value for value in ntt(dot(secret, u), inverse=True)]
    shared, again = encapsulate(public, compress(add(decompress(ciphertext[-128:], 4), mask), 1))
    return shared if again == ciphertext else shake_256(seed[32:] + ciphertext).digest(32)
