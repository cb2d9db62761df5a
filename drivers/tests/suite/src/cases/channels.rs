//! Test cases that every driver (I/O layer) must pass when a connection cannot be set up, so that
//! the user learns why.
//!
//! The server has the wrong key, nobody listens, or only one side speaks TLS. A further case checks
//! that stalled handshakes delay neither other clients nor the server's shutdown.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::time::{Duration, Instant};

use tidings::tls::TlsFault;
use tidings_common::StationSettings;

use super::connection_limits::ends;
use crate::Driver;
use crate::kit::{Kit, TIMEOUT, fails, host, id, key, numbered, open, until};

/// A node rejects a station whose key differs from the pinned id.
pub fn a_wrong_pin_ends_the_attempt_and_says_so<D: Driver>(driver: &D) {
    let kit = Kit::new(driver);
    let station = kit.station(1);
    let scheme = if D::SECURE { "tls" } else { "tcp" };
    let at = host(&driver.station_address(&station));
    let wrong = format!("{scheme}://{}@{at}", id(9));
    let node = driver.start_node(key(2), &[wrong]).expect("a node starts");
    if !D::SECURE {
        // The link handshake detects the mismatch.
        assert!(!driver.connected(&node, 1, Duration::from_millis(500)));
        return;
    }
    fails(driver, &node, TlsFault::WrongStation.text());
    let refused = || driver.seen(&station).tls_faults.of(TlsFault::Refused) > 0;
    until("the station counts it", refused);
    assert!(driver.seen(&station).status.links.is_empty());
}

/// A refused connection is reported.
pub fn nobody_there_is_said<D: Driver>(driver: &D) {
    let gone = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let at = gone.local_addr().expect("it has an address");
    drop(gone);
    let scheme = if D::SECURE { "tls" } else { "tcp" };
    let address = format!("{scheme}://{}@{at}", id(1));
    let node = driver.start_node(key(2), &[address]);
    let node = node.expect("a node starts");
    fails(driver, &node, "connection_refused");
}

/// Both sides report a mix of TLS and plain TCP. A connection that closes immediately also fails
/// its handshake.
pub fn what_speaks_no_tls_is_said_on_both_sides<D: Driver>(driver: &D) {
    if !D::SECURE {
        return;
    }
    let kit = Kit::new(driver);
    let secure = kit.station(1);
    let plain = StationSettings::new(key(3)).listen("tcp://127.0.0.1:0");
    let plain = driver.start_station(plain.expect("a good address"));
    let plain = plain.expect("a station starts on a free port");
    let at = host(&driver.station_address(&plain));
    let node = driver.start_node(key(2), &[format!("tls://{}@{at}", id(3))]);
    let node = node.expect("a node starts");
    fails(driver, &node, TlsFault::NotTls.text());

    let at = host(&driver.station_address(&secure));
    let mut socket = TcpStream::connect(&at).expect("the station accepts");
    let request = socket.write_all(b"GET / HTTP/1.1\r\n\r\n");
    request.expect("written");
    let mut answer = Vec::new();
    socket.read_to_end(&mut answer).ok();
    assert!(
        !answer.is_empty(),
        "the peer gets a reason before the close"
    );
    drop(socket);
    let counts = |fault| driver.seen(&secure).tls_faults.of(fault) > 0;
    until("it is counted", || counts(TlsFault::NotTls));
    drop(TcpStream::connect(&at).expect("the station accepts"));
    until("it is counted", || counts(TlsFault::Io));
}

/// Stalled handshakes delay neither other peers nor shutdown.
pub fn handshakes_that_never_end_hold_up_neither_others_nor_the_end<D: Driver>(driver: &D) {
    let kit = Kit::new(driver);
    let station = kit.station(1);
    let at = host(&driver.station_address(&station));
    let mut silent: Vec<TcpStream> = (0..50)
        .map(|_| TcpStream::connect(&at).expect("the station accepts"))
        .collect();
    let hello = b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03";
    silent[0].write_all(hello).expect("written");
    let reader = kit.node(2, &[&station]);
    let mut facts = kit.subscribe(&reader, open("shaking/held"), 1);
    for n in 0..10 {
        kit.routed(&reader, numbered("shaking/held", n));
        kit.numbers(&mut facts, n, n + 1);
    }
    let since = Instant::now();
    driver.close_station(station);
    // Shutdown does not wait for the 10 s handshake timeout.
    assert!(since.elapsed() < Duration::from_secs(8));
    for stream in &silent {
        assert!(ends(stream, TIMEOUT), "each is closed");
    }
}
