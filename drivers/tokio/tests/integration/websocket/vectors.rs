//! Runs `vectors/websocket.jsonl`, which needs a listener and is therefore no family.

use serde_json::{Value, json};

use super::*;

const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../vectors/websocket.jsonl");
/// A masked ping without a payload, and its answer.
const PING: [u8; 6] = [0x89, 0x80, 0, 0, 0, 0];
const PONG: [u8; 2] = [0x8a, 0];

#[tokio::test]
async fn the_listener_passes_the_vectors() {
    let text = std::fs::read_to_string(FILE).unwrap();
    assert!(text.lines().count() > 30);
    for line in text.lines() {
        let entry: Value = serde_json::from_str(line).unwrap();
        assert_eq!(outcome(&entry).await, entry["expect"], "{}", entry["name"]);
    }
}

async fn outcome(entry: &Value) -> Value {
    let mut listener = WebSocketListener::new(([127, 0, 0, 1], 0).into());
    for origin in entry["origins"].as_array().unwrap() {
        listener = listener.origin(origin.as_str().unwrap()).unwrap();
    }
    if entry["trusted"] == true {
        listener = listener.trusted_proxy("127.0.0.1").unwrap();
    }
    let (_station, address) = start(listener, 64).await;
    let mut stream = TcpStream::connect(address).await.unwrap();
    let padding = "x".repeat(entry["padding"].as_u64().unwrap_or(0) as usize);
    let request = entry["request"].as_str().unwrap();
    let request = request.replace("{padding}", &padding);
    stream.write_all(request.as_bytes()).await.unwrap();
    let head = response(&mut stream).await.unwrap();
    let status: u16 = head[9..12].parse().unwrap();
    if status != 101 {
        return json!({ "status": status });
    }
    let header = |name: &str| {
        let mut pairs = head.lines().filter_map(|line| line.split_once(": "));
        pairs.find_map(|(key, value)| key.eq_ignore_ascii_case(name).then_some(value))
    };
    assert_eq!(header("sec-websocket-protocol"), Some("tidings.1"));
    assert_eq!(header("sec-websocket-extensions"), None);
    let open = stays_open(&mut stream, entry["frames"].as_str().unwrap_or("")).await;
    json!({ "status": status, "accept": header("sec-websocket-accept"), "open": open })
}

/// Whether the station answers a ping after the frames, and does not close.
async fn stays_open(stream: &mut TcpStream, hex: &str) -> bool {
    let byte = |at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap();
    let bytes = Vec::from_iter((0..hex.len()).step_by(2).map(byte).chain(PING));
    stream.write_all(&bytes).await.unwrap();
    // The deadline of the TLS handshake would close the stream anyway, but later than this.
    let mut answer = [0; 2];
    let read = timeout(Duration::from_secs(8), stream.read_exact(&mut answer));
    read.await.unwrap().is_ok() && answer == PONG
}
