//! Parsing and resolving station and listen addresses.
//!
//! Plain TCP is limited to loopback, because it is not encrypted. Names are resolved on every
//! connection attempt, so a node can start before its DNS records exist and can follow a station
//! that moves.

use core::fmt;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::thread;

use tidings::NodeId;
use tidings::internal::address::{Fault, split, split_port, split_scheme};
use tidings::tls::{Session, Tls, TlsFault};

use crate::secrets::shown_address;

/// The address of a station: `tls://NODE_ID@HOST:PORT`, or on loopback `tcp://[NODE_ID@]HOST:PORT`.
///
/// Without a scheme, an address with a node id uses TLS and any other uses TCP. Case and
/// surrounding whitespace are ignored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StationAddress {
    /// The address as given.
    text: String,
    /// The host and port to resolve, unless the host is a plain IP address.
    name: Option<(String, u16)>,
    /// Socket addresses in order of preference. For a name, the result of the last lookup.
    pub sockets: Vec<SocketAddr>,
    /// The expected station. Always set for TLS.
    pub pin: Option<NodeId>,
    /// Whether the station uses TLS.
    pub secure: bool,
}

/// The address that a station listens on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ListenAddress {
    /// The socket address. Always a loopback address for plain TCP.
    pub socket: SocketAddr,
    /// Whether the station uses TLS.
    pub secure: bool,
}

/// Why an address was rejected. The address in it lacks any password or key that the text had.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum AddressError {
    /// The part before `@` is not a node id.
    BadNodeId {
        /// The address as given.
        address: String,
    },
    /// The port is not a number from 0 to 65,535.
    BadPort {
        /// The address as given.
        address: String,
    },
    /// A TLS address has no node id.
    MissingNodeId {
        /// The address as given.
        address: String,
    },
    /// There is no port.
    MissingPort {
        /// The address as given.
        address: String,
    },
    /// The same station was configured twice, possibly under different addresses.
    NamedTwice {
        /// The address as given.
        address: String,
        /// The earlier address of that station.
        before: String,
    },
    /// A plain TCP address is not a loopback address.
    NotLoopback {
        /// The address as given.
        address: String,
        /// The IP address that it resolves to.
        resolved: IpAddr,
    },
    /// The host name does not resolve.
    UnknownHost {
        /// The address as given.
        address: String,
    },
    /// The scheme is neither `tls` nor `tcp`.
    UnknownScheme {
        /// The address as given.
        address: String,
    },
    /// A peer's address has no node id.
    MissingPeerId {
        /// The address as given.
        address: String,
    },
}

impl fmt::Display for AddressError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::BadNodeId { address } => write!(
                f,
                "bad node id in {address}: expected 64 hex digits before the @; the station prints its own when it starts"
            ),
            Self::BadPort { address } => {
                write!(
                    f,
                    "bad port in {address}: expected a number from 0 to 65535 after the last colon"
                )
            }
            Self::MissingNodeId { address } => write!(
                f,
                "no node id in {address}: TLS needs the station's id; write tls://NODE_ID@HOST:PORT; \
                 the station prints its own when it starts"
            ),
            Self::MissingPeerId { address } => write!(
                f,
                "no node id in {address}: a station identifies its peers by their ids; write \
                 tls://NODE_ID@HOST:PORT, or tcp://NODE_ID@127.0.0.1:PORT on this host; \
                 `tidings id KEYFILE` prints the id"
            ),
            Self::MissingPort { address } => {
                write!(f, "no port in {address}: add one, such as :7400")
            }
            Self::NamedTwice { address, before } => write!(
                f,
                "{address} and {before} are the same station, and one station counts once; \
                 remove one, or use a host name that resolves to both addresses"
            ),
            Self::NotLoopback { address, resolved } => write!(
                f,
                "{address} is {resolved}, which is not this host: plain TCP is not \
                 encrypted and is limited to loopback; write tls:// there to listen, and \
                 tls://NODE_ID@HOST:PORT to connect"
            ),
            Self::UnknownHost { address } => {
                write!(
                    f,
                    "unknown host in {address}: its name does not resolve; check it, or use an IP address"
                )
            }
            Self::UnknownScheme { address } => {
                write!(
                    f,
                    "unknown scheme in {address}: write tls://NODE_ID@HOST:PORT, or tcp://127.0.0.1:7400 on this host"
                )
            }
        }
    }
}

impl core::error::Error for AddressError {}

impl StationAddress {
    /// Creates a TLS client session for this station. Returns `None` for plain TCP.
    ///
    /// # Errors
    /// `WrongStation` if a TLS address has no pin or `tls` is `None`, and the errors of
    /// [`Tls::dial`].
    pub fn session(&self, tls: Option<&Tls>) -> Result<Option<Session>, TlsFault> {
        if !self.secure {
            return Ok(None);
        }
        match (tls, self.pin) {
            (Some(tls), Some(pin)) => tls.dial(pin).map(Some),
            _ => Err(TlsFault::WrongStation),
        }
    }

    /// Parses an address. For plain TCP this blocks to resolve a host name, so that a remote host
    /// is rejected at once.
    ///
    /// # Errors
    /// The address is malformed, or uses plain TCP beyond loopback.
    pub fn parse(text: &str) -> Result<Self, AddressError> {
        let (secure, pin, host, port) = split(text).map_err(|fault| refuse(text, fault))?;
        let (name, sockets) = match host.parse() {
            Ok(ip) => (None, vec![SocketAddr::new(ip, port)]),
            Err(_) if secure => (Some((host.to_owned(), port)), Vec::new()),
            Err(_) => (Some((host.to_owned(), port)), look_up(host, port)),
        };
        require_loopback(text, &sockets, secure)?;
        Ok(Self {
            text: text.to_owned(),
            name,
            sockets,
            pin,
            secure,
        })
    }

    /// The same address for an endpoint, whose driver resolves the host.
    #[cfg(feature = "files")]
    pub(crate) fn for_endpoint(&self) -> tidings::endpoint::Address {
        let (host, port) = self.host_and_port();
        tidings::internal::endpoint::address(host, port, self.pin.filter(|_| self.secure))
    }

    /// What to dial, for a program that makes its own connections.
    #[doc(hidden)]
    pub fn host_and_port(&self) -> (String, u16) {
        // Only the checked result of a lookup keeps a plain link on this host.
        let name = self.name.clone().filter(|_| self.secure);
        let socket = listen_choice(&self.sockets).map(|it| (it.ip().to_string(), it.port()));
        name.or(socket).unwrap_or_default()
    }

    /// Whether each connection attempt needs [`look_up`](Self::look_up) first.
    pub fn is_named(&self) -> bool {
        self.name.is_some()
    }

    /// Resolves the host on a new thread and calls `done` with the addresses or a failure code. If
    /// the thread cannot start, `done` is dropped.
    pub fn look_up(
        &self,
        done: impl FnOnce(Result<Vec<SocketAddr>, &'static str>) + Send + 'static,
    ) {
        let this = self.clone();
        let thread = thread::Builder::new().name("tidings-names".to_owned());
        // A lookup can take half a minute and cannot be cancelled.
        thread.spawn(move || done(this.found())).ok();
    }

    fn found(&self) -> Result<Vec<SocketAddr>, &'static str> {
        let sockets = match &self.name {
            Some((host, port)) => look_up(host, *port),
            None => self.sockets.clone(),
        };
        match require_loopback(&self.text, &sockets, self.secure) {
            Ok(()) if sockets.is_empty() => Err("unknown_host"),
            Ok(()) => Ok(interleave_families(sockets)),
            Err(_) => Err("not_loopback"),
        }
    }

    /// Checks that no address in `before` names the same station. Node ids are compared if both
    /// addresses have one, and otherwise hosts and ports.
    ///
    /// # Errors
    /// [`AddressError::NamedTwice`].
    pub fn is_none_of(&self, before: &[Self]) -> Result<(), AddressError> {
        let same = |other: &&Self| match (self.pin, other.pin) {
            (Some(one), Some(other)) => one == other,
            _ => {
                let same_name = self.name.is_some() && self.name == other.name;
                same_name || self.sockets.iter().any(|one| other.sockets.contains(one))
            }
        };
        match before.iter().find(same) {
            None => Ok(()),
            Some(before) => Err(AddressError::NamedTwice {
                address: self.text.clone(),
                before: before.text.clone(),
            }),
        }
    }
}

impl ListenAddress {
    /// Parses and resolves `[tls://]HOST:PORT` or `tcp://HOST:PORT`.
    ///
    /// # Errors
    /// The address is malformed, does not resolve, or uses plain TCP beyond loopback.
    pub fn parse(text: &str) -> Result<Self, AddressError> {
        let address = || shown_address(text);
        let (secure, host_port) = split_scheme(text).map_err(|fault| refuse(text, fault))?;
        let secure = secure.unwrap_or(true);
        let (host, port) = split_port(host_port).map_err(|fault| refuse(text, fault))?;
        let sockets = look_up(host, port);
        require_loopback(text, &sockets, secure)?;
        match listen_choice(&sockets) {
            Some(socket) => Ok(Self {
                socket: *socket,
                secure,
            }),
            None => Err(AddressError::UnknownHost { address: address() }),
        }
    }
}

/// Alternates IPv6 and IPv4 addresses, so that a broken family costs one delay (RFC 8305).
fn interleave_families(sockets: Vec<SocketAddr>) -> Vec<SocketAddr> {
    let (mut seen, mut ranked) = ([0; 2], Vec::new());
    for socket in sockets {
        let rank = &mut seen[usize::from(socket.is_ipv6())];
        *rank += 1;
        ranked.push((*rank, socket));
    }
    ranked.sort_by_key(|(rank, _)| *rank);
    ranked.into_iter().map(|(_, socket)| socket).collect()
}

/// Picks the address to listen on. IPv4 loopback is preferred, so that a station on `localhost` is
/// reachable both by that name and at 127.0.0.1.
fn listen_choice(sockets: &[SocketAddr]) -> Option<&SocketAddr> {
    sockets
        .iter()
        .min_by_key(|socket| !(socket.is_ipv4() && socket.ip().is_loopback()))
}

fn refuse(text: &str, fault: Fault) -> AddressError {
    let address = shown_address(text);
    match fault {
        Fault::BadNodeId => AddressError::BadNodeId { address },
        Fault::BadPort => AddressError::BadPort { address },
        Fault::MissingHost => AddressError::UnknownHost { address },
        Fault::MissingNodeId => AddressError::MissingNodeId { address },
        Fault::MissingPort => AddressError::MissingPort { address },
        Fault::UnknownScheme => AddressError::UnknownScheme { address },
    }
}

/// Resolves a host. A failed lookup returns no addresses.
fn look_up(host: &str, port: u16) -> Vec<SocketAddr> {
    let resolve = |host: &str| Vec::from_iter((host, port).to_socket_addrs().into_iter().flatten());
    let Some((Ok(ip), zone)) = host.split_once('%').map(|(ip, zone)| (ip.parse(), zone)) else {
        return resolve(host);
    };
    // glibc accepts an interface's name as the zone only of a link-local address.
    let mut sockets = resolve(&format!("fe80::1%{zone}"));
    for socket in &mut sockets {
        socket.set_ip(IpAddr::V6(ip));
    }
    sockets
}

/// Requires every address of a plain TCP host to be a loopback address.
fn require_loopback(text: &str, sockets: &[SocketAddr], secure: bool) -> Result<(), AddressError> {
    let remote = |socket: &&SocketAddr| !secure && !socket.ip().to_canonical().is_loopback();
    match sockets.iter().find(remote) {
        Some(remote) => Err(AddressError::NotLoopback {
            address: shown_address(text),
            resolved: remote.ip(),
        }),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use std::slice;

    use super::*;

    fn refused(text: &str) -> AddressError {
        StationAddress::parse(text).unwrap_err()
    }

    #[test]
    fn an_error_quotes_neither_a_key_nor_a_password() {
        let secret = "5e".repeat(32);
        for text in [
            format!(r#""key":"tidings-key-v1 ed25519 {secret}","stations":["tcp://127.0.0.1:1"#),
            format!("tidings-key-v1 ed25519 {secret}"),
            format!("nats://ann:{secret}@127.0.0.1:4222"),
            format!("tls://ann:{secret}@127.0.0.1:4222"),
        ] {
            let station = StationAddress::parse(&text).unwrap_err();
            let listener = ListenAddress::parse(&text).unwrap_err();
            let shown = format!("{station} {station:?} {listener} {listener:?}");
            assert!(!shown.contains("5e5e"), "{shown}");
        }
    }

    #[test]
    fn loopback_numbers_are_taken_as_they_are() {
        let four = StationAddress::parse("tcp://127.0.0.1:7400").unwrap();
        assert_eq!(four.sockets, ["127.0.0.1:7400".parse().unwrap()]);
        assert_eq!(four.pin, None);
        let six = StationAddress::parse("tcp://[::1]:7400/").unwrap();
        assert_eq!(six.sockets, ["[::1]:7400".parse().unwrap()]);
        for text in ["127.0.0.1:0", "tcp://127.0.0.1:0", "tls://127.0.0.1:0"] {
            let listen = ListenAddress::parse(text).unwrap();
            assert_eq!(listen.socket, "127.0.0.1:0".parse().unwrap());
            assert_eq!(listen.secure, !text.starts_with("tcp"));
        }
    }

    #[test]
    fn a_node_id_before_the_at_pins() {
        let id = NodeId::new([7; 32]);
        let pinned = StationAddress::parse(&format!("tcp://{id}@127.0.0.1:7400")).unwrap();
        assert_eq!(pinned.pin, Some(id));
    }

    #[test]
    fn each_mistake_has_its_own_answer() {
        assert!(matches!(
            refused("192.0.2.1:7400"),
            AddressError::NotLoopback { .. }
        ));
        assert!(matches!(
            refused("https://127.0.0.1:7400"),
            AddressError::UnknownScheme { .. }
        ));
        assert!(matches!(
            refused("tcp://12@127.0.0.1:1"),
            AddressError::BadNodeId { .. }
        ));
        assert!(matches!(
            refused("tcp://127.0.0.1"),
            AddressError::MissingPort { .. }
        ));
        assert!(matches!(
            refused("tcp://127.0.0.1:"),
            AddressError::MissingPort { .. }
        ));
        assert!(matches!(
            refused("tcp://[::1]"),
            AddressError::MissingPort { .. }
        ));
        assert!(matches!(
            refused("tcp://127.0.0.1:65536"),
            AddressError::BadPort { .. }
        ));
        assert!(matches!(
            refused("tcp://:7400"),
            AddressError::UnknownHost { .. }
        ));
        assert!(matches!(
            ListenAddress::parse("udp://127.0.0.1:1"),
            Err(AddressError::UnknownScheme { .. })
        ));
    }

    #[test]
    fn tls_goes_anywhere_and_names_its_station() {
        let id = NodeId::new([7; 32]);
        let remote = StationAddress::parse(&format!("tls://{id}@192.0.2.1:7400")).unwrap();
        assert_eq!(remote.sockets, ["192.0.2.1:7400".parse().unwrap()]);
        assert_eq!((remote.pin, remote.secure), (Some(id), true));
        for text in ["tls://192.0.2.1:7400", "tls://127.0.0.1:7400"] {
            assert!(matches!(refused(text), AddressError::MissingNodeId { .. }));
        }
        assert!(matches!(
            refused("tls://12@192.0.2.1:7400"),
            AddressError::BadNodeId { .. }
        ));
        assert!(matches!(
            ListenAddress::parse("tcp://0.0.0.0:7400"),
            Err(AddressError::NotLoopback { .. })
        ));
        assert!(ListenAddress::parse("tls://0.0.0.0:7400").is_ok());
    }

    #[test]
    fn names_are_resolved_on_each_dial() {
        let id = NodeId::new([7; 32]);
        let look_up = |text: &str| {
            let (done, told) = std::sync::mpsc::channel();
            let address = StationAddress::parse(text).unwrap();
            assert!(address.is_named(), "{text}");
            address.look_up(move |found| done.send(found).unwrap());
            told.recv().unwrap()
        };
        // A name with an empty label fails without a DNS query.
        let nowhere = Err("unknown_host");
        assert_eq!(
            look_up(&format!("tls://{id}@nowhere..invalid:7400")),
            nowhere
        );
        assert_eq!(look_up("tcp://nowhere..invalid:7400"), nowhere);
        let here = look_up("tcp://localhost:7400").unwrap();
        assert!(
            here.iter().all(|socket| socket.ip().is_loopback()),
            "{here:?}"
        );
        assert!(!here.is_empty() && here.iter().all(|socket| socket.port() == 7400));
        // A name that later resolves to a remote host is rejected.
        let mut moved = StationAddress::parse("tcp://localhost:7400").unwrap();
        (moved.name, moved.sockets) = (None, vec!["192.0.2.1:7400".parse().unwrap()]);
        assert_eq!(moved.found(), Err("not_loopback"));
    }

    #[test]
    fn one_station_is_named_once_by_its_key_or_by_its_place() {
        let [one, other] = [7, 8].map(|part| NodeId::new([part; 32]));
        let twice = |before: &str, address: &str| {
            let [before, address] =
                [before, address].map(|text| StationAddress::parse(text).unwrap());
            let refused = address.is_none_of(slice::from_ref(&before));
            assert_eq!(
                refused.is_err(),
                before.is_none_of(slice::from_ref(&address)).is_err()
            );
            if let Err(refused) = &refused {
                let message = refused.to_string();
                assert!(
                    message.contains(&before.text) && message.contains(&address.text),
                    "{message}"
                );
            }
            refused.is_err()
        };
        let tls = |id: NodeId, place: &str| format!("tls://{id}@{place}");
        assert!(twice(
            &tls(one, "192.0.2.1:7400"),
            &tls(one, "192.0.2.1:7400")
        ));
        assert!(twice(
            &tls(one, "192.0.2.1:7400"),
            &tls(one, "198.51.100.1:9")
        ));
        assert!(twice(
            &tls(one, "a.example:7400"),
            &format!("tcp://{one}@127.0.0.1:1")
        ));
        // Two ids at one address are allowed, so that a station can change its key.
        assert!(!twice(
            &tls(one, "192.0.2.1:7400"),
            &tls(other, "192.0.2.1:7400")
        ));
        assert!(!twice(
            &tls(one, "192.0.2.1:7400"),
            &tls(other, "192.0.2.2:7400")
        ));
        assert!(twice("tcp://127.0.0.1:7400", "tcp://127.0.0.1:7400/"));
        assert!(twice(
            "tcp://127.0.0.1:7400",
            &format!("tcp://{one}@127.0.0.1:7400")
        ));
        assert!(twice(
            "tcp://nowhere..invalid:7400",
            "tcp://nowhere..invalid:7400"
        ));
        assert!(!twice(
            "tcp://nowhere..invalid:7400",
            "tcp://nowhere..invalid:7401"
        ));
        assert!(!twice("tcp://127.0.0.1:7400", "tcp://127.0.0.1:7401"));
        assert!(!twice("tcp://127.0.0.1:7400", "tcp://127.0.0.2:7400"));
    }

    #[test]
    fn plain_tcp_stays_on_this_host() {
        for remote in [
            "192.0.2.1",
            "0.0.0.0",
            "[2001:db8::1]",
            "[::]",
            "[::ffff:192.0.2.1]",
        ] {
            let refused = refused(&format!("tcp://{remote}:7400"));
            assert!(
                matches!(refused, AddressError::NotLoopback { .. }),
                "{remote}"
            );
        }
        assert!(StationAddress::parse("tcp://[::ffff:127.0.0.1]:7400").is_ok());
    }

    #[test]
    fn every_answer_says_what_to_write() {
        for text in [
            "x",
            "tcp://a@127.0.0.1:1",
            "tcp://127.0.0.1",
            "tcp://192.0.2.1:1",
            "tls://192.0.2.1:1",
        ] {
            let message = refused(text).to_string();
            assert!(
                message.contains(text) && message.len() > text.len() + 30,
                "{message}"
            );
        }
    }

    #[test]
    fn the_scheme_is_optional_and_case_is_ignored() {
        let (id, hex) = (Some(NodeId::new([0xab; 32])), "AB".repeat(32));
        for (text, secure, pin) in [
            ("127.0.0.1:7400".to_owned(), false, None),
            (" TCP://127.0.0.1:7400\r\n".to_owned(), false, None),
            (format!("{hex}@127.0.0.1:7400"), true, id),
            (format!("Tls://{hex}@127.0.0.1:7400"), true, id),
        ] {
            let address = StationAddress::parse(&text).unwrap();
            assert_eq!((address.secure, address.pin), (secure, pin), "{text}");
            assert_eq!(address.sockets, ["127.0.0.1:7400".parse().unwrap()]);
        }
        assert!(!ListenAddress::parse(" TCP://127.0.0.1:0").unwrap().secure);
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn an_ipv6_zone_is_an_interface_name_or_number() {
        for host in [
            "[fe80::2%lo]:7400",
            "[fe80::2%1]:7400",
            "[::1%lo]:7400",
            "[::1%1]:7400",
        ] {
            let expected: SocketAddr = host.replace("lo", "1").parse().unwrap();
            let text = format!("tls://{}@{host}", NodeId::new([7; 32]));
            assert_eq!(
                StationAddress::parse(&text).unwrap().found(),
                Ok(vec![expected])
            );
            assert_eq!(ListenAddress::parse(host).unwrap().socket, expected);
        }
    }

    #[test]
    fn only_loopback_names_prefer_ipv4_for_listening() {
        for (texts, chosen) in [
            (["[::1]:1", "127.0.0.1:1"], 1),
            (["[2001:db8::1]:1", "192.0.2.1:1"], 0),
        ] {
            let sockets = texts.map(|text| text.parse().unwrap());
            assert_eq!(listen_choice(&sockets), Some(&sockets[chosen]));
        }
    }

    #[test]
    fn address_families_alternate() {
        let [a, b, c, d] =
            ["[::3]:1", "[::2]:1", "[::1]:1", "127.0.0.1:1"].map(|text| text.parse().unwrap());
        assert_eq!(interleave_families(vec![a, b, c, d]), [a, d, b, c]);
    }
}
