"""websocket.jsonl: upgrades and messages at a station's WebSocket listener."""

import json
from collections.abc import Iterator

from family import HERE
from model_station import Json
from model_websocket import (
    BINARY,
    CLOSE,
    CONTINUATION,
    MAX_MESSAGE,
    MAX_REQUEST,
    PONG,
    TEXT,
    judge,
)

ORIGIN = "https://example.com"
# The key and its answer are the example of RFC 6455 section 1.3.
ACCEPTED = {"status": 101, "accept": "s3pPLMBiTxaQ9kYGzzhZRbK+xOo=", "open": True}
HEADERS = {
    "Host": "station.example",
    "Upgrade": "websocket",
    "Connection": "Upgrade",
    "Sec-WebSocket-Version": "13",
    "Sec-WebSocket-Key": "dGhlIHNhbXBsZSBub25jZQ==",
    "Sec-WebSocket-Protocol": "tidings.1",
}
# The start of a TLS record with a `client_hello`, for whose rest the station waits.
TLS = bytes.fromhex("1603010200010001fc0303")
MASK = bytes.fromhex("37fa213d")


def request(first: str = "GET / HTTP/1.1", **change: str | None) -> str:
    """`None` removes a header."""
    headers = HEADERS | {name.replace("_", "-"): value for name, value in change.items()}
    lines = [f"{name}: {value}" for name, value in headers.items() if value is not None]
    return "\r\n".join([first, *lines, "", ""])


def frame(opcode: int, payload: bytes, flags: int = 0x80) -> bytes:
    masked = bytes(byte ^ MASK[at % 4] for at, byte in enumerate(payload))
    return bytes([flags | opcode, 0x80 | len(payload)]) + MASK + masked


def upgrades() -> Iterator[tuple[str, Json, Json]]:
    for name, text, status in (
        ("the_smallest_upgrade", request(), 101),
        ("the_path_is_ignored", request("GET /any/path?a=1 HTTP/1.1"), 101),
        ("tokens_ignore_case", request(Upgrade="WebSocket", Connection="keep-alive, upgrade"), 101),
        ("one_of_two_subprotocols", request(Sec_WebSocket_Protocol="chat, tidings.1"), 101),
        ("no_extension_is_selected", request(Sec_WebSocket_Extensions="permessage-deflate"), 101),
        ("a_listed_origin", request(Origin=ORIGIN), 101),
        ("another_origin", request(Origin="https://example.org"), 403),
        ("another_scheme", request(Origin="http://example.com"), 403),
        ("another_port", request(Origin=f"{ORIGIN}:8443"), 403),
        ("a_longer_host", request(Origin=f"{ORIGIN}.example.org"), 403),
        ("the_origin_null", request(Origin="null"), 403),
        ("no_subprotocol", request(Sec_WebSocket_Protocol=None), 400),
        ("another_subprotocol", request(Sec_WebSocket_Protocol="tidings.10"), 400),
        ("post", request("POST / HTTP/1.1"), 400),
        ("http_1_0", request("GET / HTTP/1.0"), 400),
        ("no_upgrade", request(Upgrade=None), 400),
        ("no_connection", request(Connection=None), 400),
        ("no_key", request(Sec_WebSocket_Key=None), 400),
        ("version_12", request(Sec_WebSocket_Version="12"), 400),
        ("only_a_proxy_names_a_client", request(X_Forwarded_For="unknown"), 101),
    ):
        yield name, {"request": text}, ACCEPTED if status == 101 else {"status": status}

    for name, client, wanted in (
        ("a_proxy_names_its_client", "192.0.2.1", ACCEPTED),
        ("a_proxy_names_no_address", "unknown", {"status": 400}),
    ):
        yield name, {"request": request(X_Forwarded_For=client), "trusted": True}, wanted

    room = MAX_REQUEST - len(request(Cookie=""))
    padded = request(Cookie="{padding}")
    yield "the_longest_request", {"request": padded, "padding": room}, ACCEPTED
    yield "one_byte_more", {"request": padded, "padding": room + 1}, {"status": 431}


def messages() -> Iterator[tuple[str, Json, Json]]:
    start, rest = frame(BINARY, TLS[:3], 0), frame(CONTINUATION, TLS[3:])
    too_long = b"\x82\xff" + (MAX_MESSAGE + 1).to_bytes(8, "big") + MASK
    for name, data, is_open in (
        ("one_message", frame(BINARY, TLS), True),
        ("a_message_for_each_byte", b"".join(frame(BINARY, bytes([one])) for one in TLS), True),
        ("an_empty_message", frame(BINARY, b""), True),
        ("fragments_around_a_pong", start + frame(PONG, b"") + rest, True),
        ("a_text_message", frame(TEXT, TLS[:5]), False),
        ("a_close_frame", frame(CLOSE, b""), False),
        ("an_unmasked_message", bytes([0x82, len(TLS)]) + TLS, False),
        ("a_compressed_message", frame(BINARY, TLS, 0xC0), False),
        ("a_continuation_of_nothing", frame(CONTINUATION, TLS), False),
        ("the_head_of_a_message_that_is_too_long", too_long, False),
    ):
        yield name, {"request": request(), "frames": data.hex()}, ACCEPTED | {"open": is_open}


def write() -> None:
    lines = []
    for name, given, wanted in (*upgrades(), *messages()):
        entry = {"name": name, "origins": [ORIGIN], "trusted": False, **given}
        assert judge(entry) == wanted, f"websocket: {name}: {judge(entry)}"
        lines.append(json.dumps(entry | {"expect": wanted}) + "\n")
    (HERE / "websocket.jsonl").write_text("".join(lines), encoding="utf-8")
