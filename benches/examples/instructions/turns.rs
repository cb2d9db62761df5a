//! The turns of a station's endpoint, in which one link is busy and all others are idle.

use std::hint::black_box;
use std::net::Ipv4Addr;

use tidings::crypto::Signer;
use tidings::pump::{self, Pump};
use tidings::station_endpoint::{ConnectionId, Settings, Step};
use tidings::tls::NodeKey;
use tidings::wire::Frame;
use tidings::{
    Binding, Client, ClientConfig, Entropy, Now, Seed, Sources, StationEndpoint, StationRef,
    Subscribe,
};
use tidings_benches::fixtures::{after, after_millis, realm};

use crate::Work;

/// Each turn reads a ping, writes its answer and ends in a wait.
pub(crate) fn turns<S>(count: usize, idle_links: u64, key: fn(u64) -> S) -> Work
where
    S: Signer + 'static,
{
    let settings = Settings::with_signer(NodeKey::new(key(1))).plain();
    let station = StationEndpoint::new(settings, after(0), Entropy::from_os([1; 32]));
    let mut station = station.expect("valid settings");
    let nodes = (0..=idle_links).map(|number| subscribe(&mut station, number, key(number + 2)));
    let busy = Vec::from_iter(nodes)[0];
    let subscriptions = station.station().status().subscriptions;
    assert_eq!(subscriptions as u64, idle_links + 1);

    let mut ping = Vec::new();
    Frame::Ping(&[7; 16]).encode_framed(&mut ping);
    Box::new(move || {
        for turn in 0..count as u64 {
            let now = after_millis(100 + 10 * turn);
            station.received(now, busy, &ping);
            assert!(!finish_turn(&mut station, now).is_empty());
        }
        std::mem::forget(black_box(station));
    })
}

/// Connects a node that subscribes to a topic of its own.
fn subscribe(
    station: &mut StationEndpoint,
    number: u64,
    key: impl Signer + 'static,
) -> ConnectionId {
    let now = after(0);
    let config = ClientConfig::new(key).allow_local(true).station(None);
    let (seed, entropy) = (Seed::new([2; 32]), Entropy::from_os([3; 32]));
    let mut client = Client::new(config.build().expect("valid settings"), seed, entropy, now);
    let request = Subscribe::new(realm(), format!("bench/{number}"), Sources::Open);
    client.subscribe(now, request).expect("a valid request");
    let (mut node, id) = (
        Pump::new(client),
        station.accepted(now, Ipv4Addr::LOCALHOST.into()),
    );
    loop {
        match node.poll(now) {
            pump::Step::Dial(at) => node.connected(now, at, Binding::Local).expect("it dialled"),
            pump::Step::Write(at, bytes) => {
                station.received(now, id, bytes);
                let count = bytes.len();
                node.wrote(now, at, count);
            }
            pump::Step::Wait(_) => match &finish_turn(station, now)[..] {
                [] => return id,
                bytes => node.received(now, StationRef(0), bytes),
            },
            _ => {}
        }
    }
}

/// Returns what the station has written.
fn finish_turn(station: &mut StationEndpoint, now: Now) -> Vec<u8> {
    let mut written = Vec::new();
    loop {
        match station.poll(now) {
            Step::Write(id, bytes) => {
                written.extend_from_slice(bytes);
                let count = bytes.len();
                station.wrote(now, id, count);
            }
            Step::Wait(_) => return written,
            _ => {}
        }
    }
}
