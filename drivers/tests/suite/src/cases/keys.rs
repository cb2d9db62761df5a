//! A test case that every driver (I/O layer) must pass, so that the other end of a connection
//! cannot have two identities.
//!
//! Each end proves its key twice: in TLS, and then in the protocol's own handshake. Both clients
//! and servers must refuse a peer whose two keys differ.

use std::net::{TcpListener, TcpStream};
use std::time::Duration;

use tidings::LinkError;
use tidings::code::HandshakeRefusal;
use tidings::wire::Role;

use crate::Driver;
use crate::kit::{Kit, host, id, key, until};
use crate::peer::Peer;

/// Stations and nodes refuse a peer that uses different keys for TLS and the link handshake.
pub fn a_second_key_in_the_handshake_is_refused<D: Driver>(driver: &D) {
    let kit = Kit::new(driver);
    let station = kit.station(1);
    let at = host(&driver.station_address(&station));
    let stream = TcpStream::connect(at).expect("the station accepts");
    let mut node = Peer::of_two_keys::<D>(stream, Role::Node, 2, 3);
    let handshake = node.try_handshake();
    if !D::SECURE {
        // Plain TCP has no key to compare with.
        return handshake.expect("an honest handshake");
    }
    let refused = LinkError::RefusedByStation(HandshakeRefusal::NotAccepted);
    assert_eq!(handshake, Err(refused));
    until("the connection ends", || node.read().is_none());
    until("the link ends", || {
        driver.seen(&station).status.links.is_empty()
    });
    assert_eq!(driver.seen(&station).counted("key_mismatches"), 1);

    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let at = listener.local_addr().expect("it has an address");
    let dialling = driver.start_node(key(2), &[format!("tls://{}@{at}", id(1))]);
    let dialling = dialling.expect("a node starts");
    let (stream, _) = listener.accept().expect("the node dials");
    let mut station = Peer::of_two_keys::<D>(stream, Role::Station, 1, 4);
    // A dialler closes without sending a refusal.
    assert_eq!(station.try_handshake(), Err(LinkError::HandshakeTimeout));
    assert!(!driver.connected(&dialling, 1, Duration::from_millis(100)));
}
