//! The HTTP request at a station's WebSocket listener. Checks that:
//!
//! - the answer does not depend on how the request is split;
//! - an accepted request offers the subprotocol, and has no origin but the listed one;
//! - only a trusted proxy can name another client.
//!
//! Input: the size of a piece, whose lowest bit selects a proxy as the sender, and the request.

#![no_main]
#![allow(
    dead_code,
    reason = "the listener's modules are private, so they are compiled in whole"
)]

#[path = "../../drivers/tokio/src/websocket/listener.rs"]
mod listener;
#[path = "../../drivers/tokio/src/websocket/refusal.rs"]
mod refusal;
#[path = "../../drivers/tokio/src/websocket/upgrade.rs"]
mod upgrade;

use std::net::IpAddr;

use libfuzzer_sys::fuzz_target;

use self::listener::WebSocketListener;

const ORIGIN: &str = "https://example.com";

fuzz_target!(|data: &[u8]| {
    if let [piece, request @ ..] = data {
        check(1 + usize::from(piece / 2), piece % 2 == 1, request);
    }
});

fn check(piece: usize, is_proxy: bool, request: &[u8]) {
    let listener = WebSocketListener::new(([127, 0, 0, 1], 0).into());
    let listener = listener
        .origin(ORIGIN)
        .unwrap()
        .trusted_proxy("10.0.0.0/8")
        .unwrap();
    let from = IpAddr::from(if is_proxy {
        [10, 0, 0, 1]
    } else {
        [192, 0, 2, 1]
    });
    let parse = |end: usize, seen| {
        let parsed = upgrade::parse(&listener, from, &request[..end], seen).transpose()?;
        Some(
            parsed
                .ok()
                .map(|it| (it.response, it.client, end - it.rest.len())),
        )
    };
    let whole = parse(request.len(), 0);
    let mut starts = (0..request.len()).step_by(piece);
    let split = starts.find_map(|seen| parse(request.len().min(seen + piece), seen));
    // A refusal may wait for the end of a line.
    assert_eq!(whole.clone().flatten(), split.flatten());

    let Some(Some((response, client, length))) = whole else {
        return;
    };
    assert!(response.starts_with(b"HTTP/1.1 101 "));
    assert!(is_proxy || client == from);
    let head = String::from_utf8_lossy(&request[..length]);
    let values = |name: &'static str| {
        let fields = head.lines().skip(1).filter_map(|line| line.split_once(':'));
        fields
            .filter(move |field| field.0.eq_ignore_ascii_case(name))
            .map(|field| field.1.trim())
    };
    let mut protocols = values("sec-websocket-protocol").flat_map(|list| list.split(','));
    assert!(protocols.any(|protocol| protocol.trim() == "tidings.1"));
    for origin in values("origin").map(str::to_lowercase) {
        let rest = origin.strip_prefix(ORIGIN);
        assert!(
            matches!(rest, Some("" | "/" | ":443" | ":443/")),
            "{origin}"
        );
    }
    assert!(client == from || values("x-forwarded-for").count() > 0);
}
