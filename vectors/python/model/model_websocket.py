"""A station's WebSocket listener: WIRE.md section 8.1 and RFC 6455."""

import base64
import hashlib
import ipaddress

from model_station import Json

MAX_REQUEST, MAX_MESSAGE = 16_384, 131_072
GUID = b"258EAFA5-E914-47DA-95CA-C5AB0DC85B11"
CONTINUATION, TEXT, BINARY, CLOSE, PING, PONG = 0, 1, 2, 8, 9, 10


def judge(entry: Json) -> Json:
    request = entry["request"].replace("{padding}", "x" * entry.get("padding", 0))
    if len(request) > MAX_REQUEST:
        return {"status": 431}
    first, *lines = request.split("\r\n")[:-2]
    pairs = [line.split(":", 1) for line in lines]

    def values(name: str) -> list[str]:
        return [value.strip() for key, value in pairs if key.lower() == name]

    def tokens(name: str) -> list[str]:
        return [token.strip() for value in values(name) for token in value.split(",")]

    method, _, version = first.split(" ")
    if (
        (method, version) != ("GET", "HTTP/1.1")
        or "websocket" not in map(str.lower, tokens("upgrade"))
        or "upgrade" not in map(str.lower, tokens("connection"))
        or values("sec-websocket-version") != ["13"]
        or not values("sec-websocket-key")
        or "tidings.1" not in tokens("sec-websocket-protocol")
        or (entry["trusted"] and not all(map(is_address, tokens("x-forwarded-for")[-1:])))
    ):
        return {"status": 400}
    if any(origin not in entry["origins"] for origin in values("origin")):
        return {"status": 403}
    digest = hashlib.sha1(values("sec-websocket-key")[0].encode() + GUID).digest()
    is_open = stays_open(bytes.fromhex(entry.get("frames", "")))
    return {"status": 101, "accept": base64.b64encode(digest).decode(), "open": is_open}


def is_address(text: str) -> bool:
    try:
        ipaddress.ip_address(text)
    except ValueError:
        return False
    return True


def stays_open(data: bytes) -> bool:
    """Whether the stream goes on after these frames of the dialler."""
    # The bytes of the message in progress.
    begun: int | None = None
    while data:
        is_final, reserved, opcode = data[0] & 0x80, data[0] & 0x70, data[0] & 15
        is_masked, length = data[1] & 0x80, data[1] & 0x7F
        width = {126: 2, 127: 8}.get(length, 0)
        length = int.from_bytes(data[2 : 2 + width], "big") if width else length
        if reserved or not is_masked:
            return False
        if opcode not in (PING, PONG):
            total = (begun or 0) + length
            if opcode != (BINARY if begun is None else CONTINUATION) or total > MAX_MESSAGE:
                return False
            begun = None if is_final else total
        data = data[2 + width + 4 + length :]
    return True
