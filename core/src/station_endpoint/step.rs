//! `Step`, the instruction that a station's endpoint returns to its *driver*, the code that owns
//! the sockets, the clocks and the disk.

use core::fmt;
use core::net::IpAddr;

use super::RejectedConnections;
#[cfg(doc)]
use super::StationEndpoint;
use crate::diagnostic::Diagnostic;
use crate::{Instant, RealmId, RecordWrites, backbone, store};

/// The next thing that the driver of a [`StationEndpoint`] must do.
#[derive(Debug)]
#[must_use = "the driver must carry out every step"]
#[non_exhaustive]
pub enum Step<'a> {
    /// Close this connection's socket, or give up its dial. The station needs no answer.
    Close(ConnectionId),
    /// Open a TCP connection to a peer at this host and port, and give up after about 10 s. Then
    /// call [`StationEndpoint::connected`] or [`StationEndpoint::failed`]. Until then, the station
    /// does not dial that peer again.
    Dial(ConnectionId, &'a str, u16),
    /// The endpoint has closed, and nothing is left to do. Leave the loop.
    Finished,
    /// Log this.
    Report(Report),
    /// Shut down the sending half of this socket, and go on reading. Its `Close` follows when the
    /// other side has closed, or within a second.
    Shutdown(ConnectionId),
    /// Carry out this request, and answer it. The driver may go on polling meanwhile.
    Store(Store),
    /// Sleep until this deadline, until a socket is ready, or until a store has an answer. The
    /// deadline is at most 5 s away. If it has passed, still look at the sockets once.
    Wait(Instant),
    /// From now on, wait for these events on this socket. A new socket starts with
    /// [`Interest::READ`].
    Watch(ConnectionId, Interest),
    /// Write some of these bytes to this socket, and call [`StationEndpoint::wrote`].
    Write(ConnectionId, &'a [u8]),
}

/// Names one connection. The numbers start at 1 and never repeat, so they can be a poller's keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ConnectionId(pub u64);

/// The events on a socket that must end a [`Step::Wait`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Interest {
    /// Whether to read, and to pass the bytes to [`StationEndpoint::received`].
    pub read: bool,
    /// Whether to call [`StationEndpoint::writable`] when the socket has room again.
    pub write: bool,
}

impl Interest {
    /// The interest of a new socket.
    pub const READ: Self = Self {
        read: true,
        write: false,
    };
}

/// What a station needs from its storage. Only the stores in its settings get requests.
#[derive(Debug)]
#[non_exhaustive]
pub enum Store {
    /// A request to the [backbone]. Pass its events to
    /// [`handle_backbone`](crate::Station::handle_backbone).
    Backbone(backbone::Request),
    /// A request to the [log](store) of a [kept](crate::StationConfig::keep) realm. Pass its result
    /// to [`StationEndpoint::log_answered`]. The realm has no other request until then.
    Log(RealmId, store::Request),
    /// Changes of the membership [records](crate::StationConfig::store_records). Apply them
    /// atomically and durably, and call [`StationEndpoint::records_stored`].
    Records(RecordWrites),
}

/// What an operator should know. Reports of one kind come at most every 10 s.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum Report {
    /// This address has nine tenths of the links that it may have.
    CrowdedAddress(IpAddr),
    /// Something has failed or recovered.
    Diagnostic(Diagnostic),
    /// A plain station has rejected a connection from this other host. It reports only the first.
    NotLoopback(IpAddr),
    /// A limit has rejected connections.
    Rejected(RejectedConnections),
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::CrowdedAddress(address) => {
                write!(
                    f,
                    "limit nearly reached for {address}. raise links_per_address"
                )
            }
            Self::Diagnostic(diagnostic) => diagnostic.fmt(f),
            Self::NotLoopback(address) => {
                write!(
                    f,
                    "turned away {address}: a plain station serves only this host. use TLS"
                )
            }
            Self::Rejected(rejected) => rejected.fmt(f),
        }
    }
}
