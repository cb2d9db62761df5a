//! Test cases that every driver (I/O layer) must pass when the other end stops responding but
//! leaves its connection open.
//!
//! The socket reports no error then, so only unanswered keepalive probes reveal the failure. A node
//! (client) must reconnect, and a station (server) must drop the node.

use std::net::{TcpListener, TcpStream};
use std::time::{Duration, Instant};

use tidings::Notice;
use tidings::code::CloseReason;
use tidings::wire::{Frame, Phase, Role};

use crate::Driver;
use crate::kit::{Kit, TIMEOUT, host, id, key, open};
use crate::peer::Peer;

/// The probe interval, long enough for a handshake on a busy machine.
const EVERY: Duration = Duration::from_secs(2);

/// A node detects a frozen station, reports it and reconnects.
pub fn a_station_that_stops_answering_is_left_and_dialled_again<D: Driver>(driver: &D) {
    let kit = Kit::new(driver);
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let at = listener.local_addr().expect("it has an address");
    let scheme = if D::SECURE { "tls" } else { "tcp" };
    let address = format!("{scheme}://{}@{at}", id(1));
    let node = driver
        .start_probing_node(key(2), &[address], EVERY)
        .expect("a node starts");
    let mut facts = driver
        .subscribe(&node, open("stopped/station"))
        .expect("subscribed");
    let (stream, _) = listener.accept().expect("the node dials");
    let mut peer = Peer::new::<D>(stream, Role::Station, 1);
    peer.shake_hands();
    peer.accept_subscription();
    assert!(driver.carried(&mut facts, 1, TIMEOUT), "it is accepted");
    // From here on the station neither reads nor writes.
    let since = Instant::now();
    let notice = kit.notice(&mut facts);
    let Notice::Interrupted { reason, .. } = notice else {
        panic!("an interruption, not {notice:?}");
    };
    assert_eq!(reason, CloseReason::LivenessLost);
    assert!(since.elapsed() >= 2 * EVERY, "{:?}", since.elapsed());
    // The station finds a goodbye in its input, and the node dials again.
    let mut goodbye = None;
    while let Some(body) = peer.read() {
        if let Ok(Frame::Goodbye(said)) = Frame::decode(&body, Phase::Established) {
            goodbye = Some(said.reason);
        }
    }
    assert_eq!(goodbye, Some(CloseReason::LivenessLost));
    let (stream, _) = listener.accept().expect("the node dials again");
    let mut peer = Peer::new::<D>(stream, Role::Station, 1);
    peer.shake_hands();
    peer.accept_subscription();
    assert!(driver.carried(&mut facts, 1, TIMEOUT), "it is accepted");
}

/// A station drops a node that still writes but answers no probes.
pub fn a_node_of_which_one_half_is_gone_is_left_by_its_station<D: Driver>(driver: &D) {
    let settings = Kit::new(driver).settings(1);
    let settings = settings.configure(|config| config.probe_every(EVERY));
    let station = driver
        .start_station(settings)
        .expect("a station starts on a free port");
    let at = host(&driver.station_address(&station));
    let stream = TcpStream::connect(at).expect("the station accepts");
    let mut peer = Peer::new::<D>(stream, Role::Node, 2);
    peer.shake_hands();
    let since = Instant::now();
    let (mut asked, mut answered, mut goodbye) = (0, 0, None);
    while let Some(body) = peer.read() {
        match Frame::decode(&body, Phase::Established) {
            Ok(Frame::Ping(_)) => {
                asked += 1;
                // Sending its own probes does not keep the node's link alive.
                let mut out = Vec::new();
                Frame::Ping(&[asked; 16]).encode_framed(&mut out);
                peer.wire.write(&out);
            }
            Ok(Frame::Pong(_)) => answered += 1,
            Ok(Frame::Goodbye(said)) => goodbye = Some(said.reason),
            other => panic!("nothing else is said: {other:?}"),
        }
    }
    assert_eq!(goodbye, Some(CloseReason::LivenessLost));
    assert_eq!((asked, answered), (2, 2));
    assert!(since.elapsed() >= 2 * EVERY, "{:?}", since.elapsed());
}

/// A node and a station reset a connection whose peer is silent. After a plain close, the kernel
/// would go on sending what it holds, and take the network from the next link.
pub fn a_link_that_is_given_up_is_reset<D: Driver>(driver: &D) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let at = listener.local_addr().expect("it has an address");
    let scheme = if D::SECURE { "tls" } else { "tcp" };
    let address = format!("{scheme}://{}@{at}", id(1));
    let _node = driver
        .start_probing_node(key(2), &[address], EVERY)
        .expect("a node starts");
    let (to_node, _) = listener.accept().expect("the node dials");
    let silent = |stream: &TcpStream, role, key| {
        let stream = stream.try_clone().expect("a second descriptor");
        Peer::new::<D>(stream, role, key).shake_hands();
    };
    silent(&to_node, Role::Station, 1);

    let settings = Kit::new(driver).settings(1);
    let station = driver
        .start_station(settings.configure(|config| config.probe_every(EVERY)))
        .expect("a station starts on a free port");
    let at = host(&driver.station_address(&station));
    let to_station = TcpStream::connect(at).expect("the station accepts");
    silent(&to_station, Role::Node, 2);

    let deadline = Instant::now() + 3 * EVERY + TIMEOUT;
    for (stream, side) in [(to_node, "node"), (to_station, "station")] {
        while stream.take_error().expect("a socket").is_none() {
            assert!(Instant::now() < deadline, "the {side} has sent no reset");
            std::thread::sleep(Duration::from_millis(20));
        }
    }
}
