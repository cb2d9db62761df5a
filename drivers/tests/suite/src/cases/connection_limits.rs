//! Test cases that every driver (I/O layer) must pass, so that one host cannot use up the
//! connections of a station (server).
//!
//! The station must limit the handshakes and connections of each IP address, and close a handshake
//! that takes too long. Other addresses must still get in.

use std::io::{ErrorKind, Read, Write};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use socket2::{Domain, Socket, Type};
use tidings::code::HandshakeRefusal;
use tidings::tls::TlsFault;
use tidings::wire::{Frame, Hello, Phase, Role};
use tidings_common::{ConnectionLimits, LimitReached};

use crate::Driver;
use crate::kit::{Kit, TIMEOUT, fails, host, key, until};
use crate::transport::Transport;

/// A source address that ordinary test nodes do not use.
const CROWD: IpAddr = IpAddr::V4(Ipv4Addr::new(127, 0, 0, 2));
/// Concurrent handshakes per address.
const HANDSHAKES: usize = 4;
/// Connections per address, including handshakes.
const LINKS: usize = 6;

fn shares() -> ConnectionLimits {
    let mut limits = ConnectionLimits::default();
    limits.handshakes_per_address = HANDSHAKES;
    limits.links_per_address = LINKS;
    limits.bound_loopback = true;
    limits
}

/// Connects from `source`.
fn from(source: IpAddr, to: SocketAddr) -> TcpStream {
    let socket = Socket::new(Domain::for_address(to), Type::STREAM, None).expect("a socket");
    let source = SocketAddr::new(source, 0);
    socket
        .bind(&source.into())
        .expect("an address of this host");
    socket.connect(&to.into()).expect("the system accepts");
    TcpStream::from(socket)
}

/// Whether the peer closes the connection in time. Received bytes are ignored.
pub(crate) fn ends(mut stream: &TcpStream, within: Duration) -> bool {
    let until = Instant::now() + within;
    let mut bytes = [0; 4096];
    loop {
        let left = until.saturating_duration_since(Instant::now());
        if left.is_zero() {
            return false;
        }
        stream.set_read_timeout(Some(left)).expect("a timeout");
        match stream.read(&mut bytes) {
            Ok(0) => return true,
            Ok(_) => {}
            Err(error) => match error.kind() {
                ErrorKind::WouldBlock | ErrorKind::TimedOut => return false,
                _ => return true,
            },
        }
    }
}

/// Whether the station rejects the connection. Over plain TCP it must send `full` first.
fn is_rejected<D: Driver>(stream: TcpStream) -> bool {
    stream.set_read_timeout(Some(TIMEOUT)).expect("a timeout");
    if D::SECURE {
        return ends(&stream, TIMEOUT);
    }
    let mut wire = Transport::plain(stream);
    let said = wire.frame(4096).expect("it says why");
    let said = Frame::decode(&said, Phase::Challenge);
    let full = Hello::Refused(HandshakeRefusal::Full);
    assert!(
        matches!(&said, Ok(Frame::Hello(hello)) if *hello == full),
        "{said:?}"
    );
    wire.frame(4096).is_none()
}

/// Connections beyond an address's limit are closed immediately. Other addresses are unaffected.
pub fn an_address_has_no_more_than_its_share_and_others_get_in<D: Driver>(driver: &D) {
    let kit = Kit::new(driver);
    let station = driver.start_station(kit.settings(1).connection_limits(shares()));
    let station = station.expect("a station starts on a free port");
    let at = host(&driver.station_address(&station));
    let at: SocketAddr = at.parse().expect("it listens at a number");
    let (share, limit) = match D::SECURE {
        true => (HANDSHAKES, LimitReached::AddressHandshakes),
        false => (LINKS, LimitReached::AddressLinks),
    };
    let mut silent: Vec<TcpStream> = (0..share).map(|_| from(CROWD, at)).collect();
    assert!(is_rejected::<D>(from(CROWD, at)), "one more is closed");
    for stream in &silent {
        assert!(!ends(stream, Duration::from_millis(20)), "others are not");
    }
    let seen = driver.seen(&station);
    assert_eq!(seen.doors.refused(limit), 1);
    assert_eq!((seen.doors.open, seen.doors.addresses), (share, 1));
    until("it is counted", || {
        driver.seen(&station).io.refused_connections >= 1
    });
    let _node = kit.node(2, &[&station]);
    // A closed connection frees its slot, after one second if its handshake failed.
    silent.truncate(1);
    until("they are gone", || driver.seen(&station).doors.open == 2);
    if D::SECURE {
        assert_eq!(driver.seen(&station).doors.handshakes, 1);
        std::thread::sleep(Duration::from_secs(1));
    }
    let again = from(CROWD, at);
    assert!(!ends(&again, Duration::from_millis(200)), "there is room");
    until("both are in", || driver.seen(&station).doors.open == 3);
    drop((silent, again));
    until("all are gone", || driver.seen(&station).doors.open == 1);
}

/// Using more keys does not raise an address's link limit.
pub fn an_address_with_many_keys_has_no_more_links_than_its_share<D: Driver>(driver: &D) {
    let kit = Kit::new(driver);
    let station = driver.start_station(kit.settings(1).connection_limits(shares()));
    let station = station.expect("a station starts on a free port");
    let at = host(&driver.station_address(&station));
    let at: SocketAddr = at.parse().expect("it listens at a number");
    let mut links = Vec::new();
    for part in 0..LINKS as u8 {
        let stream = from(CROWD, at);
        stream.set_read_timeout(Some(TIMEOUT)).expect("a timeout");
        links.push(match D::SECURE {
            true => Transport::secure(stream, Role::Node, 100 + part).0,
            false => Transport::plain(stream),
        });
        let is_in = || driver.seen(&station).status.links.len() == links.len();
        until("it is a link", is_in);
    }
    assert!(is_rejected::<D>(from(CROWD, at)), "one more is closed");
    let seen = driver.seen(&station);
    assert_eq!(seen.doors.refused(LimitReached::AddressLinks), 1);
    assert_eq!((seen.doors.open, seen.doors.handshakes), (LINKS, 0));
    kit.node(2, &[&station]);
}

/// Trickled bytes do not extend the handshake timeout, and the timeout frees the slot.
pub fn a_handshake_that_never_ends_is_closed_in_time_and_its_place_is_free<D: Driver>(driver: &D) {
    let kit = Kit::new(driver);
    let mut one = shares();
    (one.handshakes_per_address, one.links_per_address) = (1, 1);
    let station = driver.start_station(kit.settings(1).connection_limits(one));
    let station = station.expect("a station starts on a free port");
    let at = host(&driver.station_address(&station));
    let at: SocketAddr = at.parse().expect("it listens at a number");
    // TLS allows 10 s plus a second for the alert. The link handshake allows 30 s.
    let (head, (least, most)): (&[u8], _) = match D::SECURE {
        true => (b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03", (9, 24)),
        false => (b"\x00\x00\x02\x00", (29, 44)),
    };
    let mut slow = from(IpAddr::V4(Ipv4Addr::LOCALHOST), at);
    let since = Instant::now();
    for byte in head.iter().chain(std::iter::repeat(&0)) {
        if slow.write_all(&[*byte]).is_err() || ends(&slow, Duration::from_millis(250)) {
            break;
        }
        assert!(since.elapsed() < Duration::from_secs(most + 20), "it ends");
    }
    let took = since.elapsed();
    assert!(took >= Duration::from_secs(least), "{took:?}");
    assert!(took <= Duration::from_secs(most), "{took:?}");
    drop(slow);
    let _inside = kit.node(2, &[&station]);
    if D::SECURE {
        // The station rejects and reports one more connection from that address.
        let address = driver.station_address(&station);
        let node = driver.start_node(key(3), &[address]).expect("it starts");
        fails(driver, &node, TlsFault::Closed.text());
    }
    let seen = driver.seen(&station);
    let timeouts = match D::SECURE {
        true => seen.tls_faults.of(TlsFault::HandshakeTimeout),
        false => seen.counted("links_failed"),
    };
    assert_eq!(timeouts, 1);
}
