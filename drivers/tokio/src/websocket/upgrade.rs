//! Parses a browser's HTTP request for a WebSocket, and decides whether to accept it.
//!
//! It checks the origin, and finds the client's real address behind a trusted proxy. It does no
//! I/O.

use std::net::{IpAddr, SocketAddr};

use tungstenite::handshake::machine::TryParse;
use tungstenite::handshake::server::{Request, create_response, write_response};
use tungstenite::http::HeaderValue;
use tungstenite::http::header::{ORIGIN, SEC_WEBSOCKET_PROTOCOL};

use super::listener::WebSocketListener;
use super::refusal::Refusal;

/// The most bytes of a request.
pub(super) const MAX_REQUEST: u64 = 16 * 1024;
const FORWARDED_FOR: &str = "x-forwarded-for";
const SUBPROTOCOL: &str = "tidings.1";
/// The most characters of a refused origin that are logged.
const LOGGED_ORIGIN: usize = 200;

/// An accepted request.
#[derive(Debug)]
pub(super) struct Upgrade {
    pub(super) response: Vec<u8>,
    /// The address to which the limits apply.
    pub(super) client: IpAddr,
    /// Whether the request has an `X-Forwarded-For`.
    pub(super) is_forwarded: bool,
    /// The bytes that followed the request.
    pub(super) rest: Vec<u8>,
}

/// Returns `None` while the request is incomplete. An earlier call has had the first `seen` bytes.
pub(super) fn parse(
    listener: &WebSocketListener,
    from: IpAddr,
    input: &[u8],
    seen: usize,
) -> Result<Option<Upgrade>, Refusal> {
    if input.iter().zip(b"GET ").any(|(byte, own)| byte != own) {
        return Err(Refusal::NoUpgrade);
    }
    // The parser starts over at each call, and it limits the number of lines.
    if !input.iter().skip(seen).any(|byte| *byte == b'\n') {
        return Ok(None);
    }
    let Some((length, request)) = Request::try_parse(input).or(Err(Refusal::NoUpgrade))? else {
        return Ok(None);
    };
    let mut accepted = create_response(&request).or(Err(Refusal::NoUpgrade))?;
    check_origin(listener, &request)?;
    if !entries(&request, SEC_WEBSOCKET_PROTOCOL.as_str()).any(|one| one == SUBPROTOCOL.as_bytes())
    {
        return Err(Refusal::NoSubprotocol);
    }
    let subprotocol = HeaderValue::from_static(SUBPROTOCOL);
    let (headers, mut response) = (accepted.headers_mut(), Vec::new());
    headers.insert(SEC_WEBSOCKET_PROTOCOL, subprotocol);
    write_response(&mut response, &accepted).or(Err(Refusal::NoUpgrade))?;
    Ok(Some(Upgrade {
        response,
        client: client(listener, from, &request)?,
        is_forwarded: request.headers().contains_key(FORWARDED_FOR),
        rest: input.get(length..).unwrap_or_default().to_vec(),
    }))
}

fn check_origin(listener: &WebSocketListener, request: &Request) -> Result<(), Refusal> {
    for origin in request.headers().get_all(ORIGIN) {
        let origin = String::from_utf8_lossy(origin.as_bytes());
        if !listener.allows(&origin) {
            let start = origin.chars().take(LOGGED_ORIGIN);
            return Err(Refusal::Origin(start.collect()));
        }
    }
    Ok(())
}

/// Follows `X-Forwarded-For` from its end, for as long as a trusted proxy wrote the entry.
fn client(
    listener: &WebSocketListener,
    from: IpAddr,
    request: &Request,
) -> Result<IpAddr, Refusal> {
    let (mut client, mut hops) = (from, entries(request, FORWARDED_FOR));
    while listener.trusts(client)
        && let Some(hop) = hops.next_back()
    {
        let hop = String::from_utf8_lossy(hop);
        let with_port = |_| hop.parse().map(|socket: SocketAddr| socket.ip());
        let address = hop.parse().or_else(with_port);
        client = address.or(Err(Refusal::BadForwarding))?;
    }
    Ok(client)
}

/// The entries of a list, which may span several header lines.
fn entries<'r>(request: &'r Request, name: &str) -> impl DoubleEndedIterator<Item = &'r [u8]> {
    let lines = request.headers().get_all(name).into_iter();
    let entries = lines.flat_map(|line| line.as_bytes().split(|byte| *byte == b','));
    entries.map(<[u8]>::trim_ascii)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The key is the example of RFC 6455 section 1.3.
    const HEAD: &str = "GET /any HTTP/1.1\r\nHost: a\r\nUpgrade: websocket\r\n\
        Connection: keep-alive, Upgrade\r\nSec-WebSocket-Version: 13\r\n\
        Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n";
    const PROTOCOL: &str = "Sec-WebSocket-Protocol: other, tidings.1\r\n";

    fn listener() -> WebSocketListener {
        let listener = WebSocketListener::new(([127, 0, 0, 1], 0).into());
        let listener = listener.origin("https://example.com").unwrap();
        listener.trusted_proxy("10.0.0.0/8").unwrap()
    }

    fn decide(from: &str, lines: &str) -> Result<IpAddr, Refusal> {
        let request = format!("{HEAD}{lines}\r\n");
        let parsed = parse(&listener(), from.parse().unwrap(), request.as_bytes(), 0);
        parsed.map(|upgrade| upgrade.unwrap().client)
    }

    #[test]
    fn a_request_gets_the_same_answer_however_it_is_split() {
        let extension = "Sec-WebSocket-Extensions: permessage-deflate\r\n";
        let request = format!("{HEAD}{PROTOCOL}{extension}\r\n");
        let (whole, from) = (format!("{request}rest"), [192, 0, 2, 1].into());
        for cut in 0..request.len() {
            let start = parse(&listener(), from, &whole.as_bytes()[..cut], 0);
            assert!(matches!(start, Ok(None)), "{cut}");
            let upgrade = parse(&listener(), from, whole.as_bytes(), cut);
            let upgrade = upgrade.unwrap().unwrap();
            let response = String::from_utf8(upgrade.response).unwrap();
            assert!(response.starts_with("HTTP/1.1 101 "));
            assert!(response.contains("accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\r\n"));
            assert!(response.contains("protocol: tidings.1\r\n") && !response.contains("deflate"));
            assert_eq!(upgrade.rest, b"rest");
        }
    }

    #[test]
    fn the_subprotocol_is_required() {
        for lines in ["", "Sec-WebSocket-Protocol: tidings.10\r\n"] {
            assert_eq!(decide("192.0.2.1", lines), Err(Refusal::NoSubprotocol));
        }
    }

    #[test]
    fn every_origin_of_a_request_must_be_listed() {
        let with = |origins: &str| decide("192.0.2.1", &format!("{PROTOCOL}{origins}")).err();
        let listed = "Origin: https://example.com\r\n";
        assert_eq!([with(""), with(listed)], [None, None]);
        for other in ["https://example.org", "null", "", "https://é"] {
            let (line, refused) = (format!("Origin: {other}\r\n"), other.to_owned());
            for lines in [
                line.clone(),
                line.clone() + listed,
                format!("{listed}{line}"),
            ] {
                assert_eq!(with(&lines), Some(Refusal::Origin(refused.clone())));
            }
        }
    }

    #[test]
    fn the_client_is_the_last_entry_that_is_no_trusted_proxy() {
        for (from, forwarded, client) in [
            ("192.0.2.1", "198.51.100.1", Some("192.0.2.1")),
            ("192.0.2.1", "nonsense", Some("192.0.2.1")),
            ("10.0.0.1", "198.51.100.1", Some("198.51.100.1")),
            (
                "10.0.0.1",
                "nonsense, 10.0.0.3, 192.0.2.9 , 10.0.0.2",
                Some("192.0.2.9"),
            ),
            (
                "10.0.0.1",
                "192.0.2.8\r\nX-Forwarded-For: 192.0.2.9",
                Some("192.0.2.9"),
            ),
            ("10.0.0.1", "[2001:db8::1]:443", Some("2001:db8::1")),
            ("10.0.0.1", "10.0.0.2", Some("10.0.0.2")),
            ("10.0.0.1", "192.0.2.9, unknown", None),
        ] {
            let lines = format!("{PROTOCOL}X-Forwarded-For: {forwarded}\r\n");
            let client = client.map(|client| client.parse().unwrap());
            assert_eq!(decide(from, &lines), client.ok_or(Refusal::BadForwarding));
        }
        assert_eq!(decide("10.0.0.1", PROTOCOL), Ok([10, 0, 0, 1].into()));
    }
}
