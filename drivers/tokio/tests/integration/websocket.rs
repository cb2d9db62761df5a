//! The WebSocket listener, over real sockets.

mod vectors;

use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr};
use std::time::Duration;

use proptest::prelude::*;
use proptest::sample::Index;
use proptest::strategy::ValueTree;
use proptest::test_runner::TestRunner;
use tidings::Publish;
use tidings_tokio::{ConnectionLimits, LimitReached, Node, StationServer, WebSocketListener};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};
use tungstenite::protocol::Role;
use tungstenite::{Message, WebSocket};

use crate::common::{TIMEOUT, fact, key, node, open, realm, station, subscribe, up};

const REQUEST: &str = "GET / HTTP/1.1\r\nHost: a\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\
    Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\
    Sec-WebSocket-Protocol: tidings.1\r\n";

fn listener() -> WebSocketListener {
    let listener = WebSocketListener::new(([127, 0, 0, 1], 0).into());
    listener.origin("https://example.com").unwrap()
}

/// A station whose other listener is plain TCP.
async fn start(listener: WebSocketListener, per_address: usize) -> (StationServer, SocketAddr) {
    let mut limits = ConnectionLimits::default();
    (limits.handshakes_per_address, limits.bound_loopback) = (per_address, true);
    let builder = station().configure(|config| config.admit(realm(), tidings::Admission::Open));
    let builder = builder.websocket(listener).connection_limits(limits);
    let station = builder.socket_buffers(32 * 1024).start().await.unwrap();
    let address = station.websocket_addr().unwrap();
    (station, address)
}

/// Sends an upgrade with these further lines. Returns the status, if there is an answer.
async fn upgrade(at: SocketAddr, lines: &str) -> (Option<u16>, TcpStream) {
    let mut stream = TcpStream::connect(at).await.unwrap();
    let request = format!("{REQUEST}{lines}\r\n");
    stream.write_all(request.as_bytes()).await.ok();
    (status(&mut stream).await, stream)
}

async fn status(stream: &mut TcpStream) -> Option<u16> {
    Some(response(stream).await?[9..12].parse().unwrap())
}

/// The status line and the headers.
async fn response(stream: &mut TcpStream) -> Option<String> {
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(timeout(2 * TIMEOUT, stream.read_u8()).await.unwrap().ok()?);
    }
    Some(String::from_utf8(head).unwrap())
}

async fn eventually(mut holds: impl FnMut() -> bool) {
    let wait = async {
        while !holds() {
            sleep(Duration::from_millis(10)).await;
        }
    };
    timeout(TIMEOUT, wait).await.unwrap();
}

/// A node whose TLS stream a bridge copies into WebSocket messages.
async fn bridged_node(station: &StationServer, lines: &str) -> Node {
    let bridge = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = format!("tls://{}@{}", station.id(), bridge.local_addr().unwrap());
    let node = Node::builder(key(2))
        .station(&address)
        .unwrap()
        .start()
        .unwrap();
    let (status, outer) = upgrade(station.websocket_addr().unwrap(), lines).await;
    assert_eq!(status, Some(101));
    let [(mut from_node, mut to_node), (from_station, to_station)] =
        [bridge.accept().await.unwrap().0, outer].map(|stream| {
            let stream = stream.into_std().unwrap();
            stream.set_nonblocking(false).unwrap();
            (stream.try_clone().unwrap(), stream)
        });
    std::thread::spawn(move || {
        let mut messages = WebSocket::from_raw_socket(to_station, Role::Client, None);
        let mut bytes = [0; 10_000];
        while let Ok(count @ 1..) = from_node.read(&mut bytes) {
            messages.send(Message::binary(bytes[..count].to_vec())).ok();
        }
    });
    std::thread::spawn(move || {
        let mut messages = WebSocket::from_raw_socket(from_station, Role::Client, None);
        while let Ok(Message::Binary(bytes)) = messages.read() {
            to_node.write_all(&bytes).ok();
        }
        to_node.shutdown(Shutdown::Both).ok();
    });
    node.connected(1, TIMEOUT).await.unwrap();
    node
}

#[tokio::test]
async fn long_facts_pass_in_both_directions_beside_the_other_listener() {
    let (station, _) = start(listener(), 64).await;
    let page = bridged_node(&station, "Origin: https://example.com\r\n").await;
    let local = up(node(3, &station)).await;
    let text = "long ".repeat(100_000);
    for (topic, from, to) in [("up", &page, &local), ("down", &local, &page)] {
        let mut facts = subscribe(to, open(topic)).await;
        let request = Publish::new(realm(), topic, &text).unwrap();
        from.publish(request).await.unwrap().accepted().unwrap();
        assert!(fact(&mut facts).await.decode::<String>().unwrap() == text);
    }
    station.close().await;
    assert_eq!(station.connection_counts().open, 0);
}

#[tokio::test]
async fn tls_is_required_inside_also_on_loopback() {
    let (station, address) = start(listener(), 64).await;
    let (_, mut stream) = upgrade(address, "").await;
    // A masked binary message, which starts like a plain frame.
    let message = [0x82, 0x85, 0, 0, 0, 0, 0, 0, 0, 9, 0xa4];
    stream.write_all(&message).await.unwrap();
    let not_tls = || station.tls_faults().of(tidings_tokio::TlsFault::NotTls);
    eventually(|| not_tls() == 1).await;
    assert!(station.status().links.is_empty());
}

#[tokio::test]
async fn an_invalid_frame_gets_its_close_code_also_before_tls() {
    let (_station, address) = start(listener(), 64).await;
    let (_, mut stream) = upgrade(address, "").await;
    // A client must mask its frames.
    stream.write_all(&[0x82, 1, 7]).await.unwrap();
    let mut answer = Vec::new();
    let read = timeout(TIMEOUT, stream.read_to_end(&mut answer)).await;
    read.unwrap().unwrap();
    assert_eq!(answer, [0x88, 2, 0x03, 0xea]);
}

#[tokio::test]
async fn an_unlisted_origin_and_an_overlong_request_are_refused() {
    let (station, address) = start(listener(), 64).await;
    let cookie = |total: usize| format!("Cookie: {}\r\n", "a".repeat(total - REQUEST.len() - 12));
    for (lines, expected) in [
        ("Origin: https://example.org\r\n".to_owned(), 403),
        (cookie(16_385), 431),
        (cookie(16_384), 101),
    ] {
        assert_eq!(upgrade(address, &lines).await.0, Some(expected));
    }
    eventually(|| station.io().refused_connections == 3).await;
}

#[tokio::test]
async fn a_listener_that_other_hosts_can_reach_needs_a_rule_for_admission() {
    let everywhere = WebSocketListener::new(([0, 0, 0, 0], 0).into());
    for exposed in [everywhere, listener().trusted_proxy("127.0.0.1").unwrap()] {
        let error = station().websocket(exposed).start().await.unwrap_err();
        assert!(error.to_string().contains("admit: must be set"), "{error}");
    }
    station().websocket(listener()).start().await.unwrap();
}

#[tokio::test]
async fn limits_apply_to_the_client_of_a_trusted_proxy() {
    let (station, address) = start(listener().trusted_proxy("127.0.0.1").unwrap(), 2).await;
    let mut held = Vec::new();
    for (client, expected) in [(1, 101), (1, 101), (1, 429), (2, 101), (2, 101), (3, 101)] {
        let lines = format!("X-Forwarded-For: 198.51.100.9, 192.0.2.{client}\r\n");
        let (status, stream) = upgrade(address, &lines).await;
        assert_eq!(status, Some(expected), "{client}");
        held.push(stream);
    }
    let rejected = station.rejected_connections().unwrap();
    assert_eq!(rejected.limit, LimitReached::AddressHandshakes);
    assert_eq!(rejected.last.to_string(), "192.0.2.1");
    drop(held);
    eventually(|| station.connection_counts().open == 0).await;
    let counts = station.connection_counts();
    assert_eq!((counts.handshakes, counts.addresses), (0, 0));
}

#[tokio::test]
async fn another_peer_cannot_name_a_client() {
    let (station, address) = start(listener().trusted_proxy("10.0.0.1").unwrap(), 1).await;
    let (first, _held) = upgrade(address, "X-Forwarded-For: 192.0.2.1\r\n").await;
    let (second, _) = upgrade(address, "X-Forwarded-For: 192.0.2.2\r\n").await;
    assert_eq!([first, second], [Some(101), None]);
    assert!(station.rejected_connections().unwrap().last.is_loopback());
}

#[tokio::test]
async fn slow_upgrades_count_as_handshakes_and_end_after_ten_seconds() {
    let (station, address) = start(listener(), 2).await;
    let mut silent = TcpStream::connect(address).await.unwrap();
    let mut trickling = TcpStream::connect(address).await.unwrap();
    eventually(|| station.connection_counts().handshakes == 2).await;
    assert_eq!(upgrade(address, "").await.0, None);
    // The whole request would take a minute.
    for byte in REQUEST.bytes() {
        trickling.write_u8(byte).await.unwrap();
        let answer = timeout(Duration::from_millis(350), trickling.peek(&mut [0])).await;
        if answer.is_ok() {
            break;
        }
    }
    assert_eq!(status(&mut trickling).await, Some(408));
    assert_eq!(status(&mut silent).await, Some(408));
    eventually(|| station.connection_counts().open == 0).await;
    assert_eq!(upgrade(address, "").await.0, Some(101));
}

#[tokio::test]
async fn seeded_malformed_upgrades_leave_nothing_behind() {
    const CASES: u64 = 400;
    let (station, address) = start(listener().trusted_proxy("127.0.0.1").unwrap(), 1024).await;
    let valid =
        format!("{REQUEST}Origin: https://example.com\r\nX-Forwarded-For: 192.0.2.1\r\n\r\n");
    let edit = (
        any::<Index>(),
        0..3_usize,
        prop::collection::vec(any::<u8>(), 0..3),
    );
    let (edits, mut runner) = (
        prop::collection::vec(edit, 1..3),
        TestRunner::deterministic(),
    );
    let mut seen = std::collections::BTreeSet::new();
    for _ in 0..CASES {
        let mut request = valid.clone().into_bytes();
        for (at, removed, inserted) in edits.new_tree(&mut runner).unwrap().current() {
            let at = at.index(request.len() - removed);
            request.splice(at..at + removed, inserted);
        }
        let mut stream = TcpStream::connect(address).await.unwrap();
        stream.write_all(&request).await.unwrap();
        stream.shutdown().await.ok();
        seen.insert(status(&mut stream).await);
    }
    assert_eq!(Vec::from_iter(seen), [Some(101), Some(400), Some(403)]);
    eventually(|| station.io().refused_connections == CASES).await;
    assert_eq!(station.connection_counts().open, 0);
    bridged_node(&station, "").await;
}
