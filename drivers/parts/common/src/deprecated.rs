//! Former names, kept so that existing programs compile.

use std::io::{self, Write};
use std::net::IpAddr;

use bytes::BytesMut;
use tidings::pump::Machine;
use tidings::{Binding, Entropy, Instant, Now, Seed};
use tidings_tls::TlsFault;

use crate::{
    Connecting, ConnectionLimiter, ConnectionLimits, ConnectionPermit, Connections, Hosted,
    LimitReached, LinkTask, NodeSettings, Resolver, ResolverThread, Socket, StartError,
    StationSettings, Transport,
};

// A type alias cannot stand for a trait, a unit value or `use Enum::*`.
#[doc(hidden)]
pub use crate::{
    Hosted as Run, LimitReached as Crowd, NoResolver as Nobody, Resolver as Answers, Step as Did,
    timeouts as patience,
};

/// The former name of [`ResolverThread`].
#[deprecated(note = "renamed to `ResolverThread`")]
pub type Answerer = ResolverThread;

/// The former name of [`ReadResult`](crate::ReadResult).
#[deprecated(note = "renamed to `ReadResult`")]
pub type Came = crate::ReadResult;

/// The former name of [`ConnectionLimits`].
#[deprecated(note = "renamed to `ConnectionLimits`")]
pub type DoorLimits = ConnectionLimits;

/// The former name of [`ConnectionCounts`](crate::ConnectionCounts).
#[deprecated(note = "renamed to `ConnectionCounts`")]
pub type DoorStatus = crate::ConnectionCounts;

/// The former name of [`ConnectionLimiter`].
#[deprecated(note = "renamed to `ConnectionLimiter`")]
pub type Doors = ConnectionLimiter;

/// The former name of [`ConnectionPermit`].
#[deprecated(note = "renamed to `ConnectionPermit`")]
pub type Guest = ConnectionPermit;

/// The former name of [`LinkTask`].
#[deprecated(note = "renamed to `LinkTask`")]
pub type Link = LinkTask;

/// The former name of [`Connecting`].
#[deprecated(note = "renamed to `Connecting`")]
pub type Opening<S> = Connecting<S>;

/// The former name of [`Connections`].
#[deprecated(note = "renamed to `Connections`")]
pub type Seats<M, S> = Connections<M, S>;

/// The former name of [`StaticResolver`](crate::StaticResolver).
#[deprecated(note = "renamed to `StaticResolver`")]
pub type Table = crate::StaticResolver;

/// The former name of [`RejectedConnections`](crate::RejectedConnections).
#[deprecated(note = "renamed to `RejectedConnections`")]
pub type TurnedAway = crate::RejectedConnections;

/// The former name of [`WriteResult`](crate::WriteResult).
#[deprecated(note = "renamed to `WriteResult`")]
pub type Went = crate::WriteResult;

/// The former name of [`Transport`].
#[deprecated(note = "renamed to `Transport`")]
pub type Wire<S> = Transport<S>;

/// The former name of [`MAX_READ`](crate::MAX_READ).
#[deprecated(note = "renamed to `MAX_READ`")]
pub const MOST_READ: usize = crate::MAX_READ;

/// The former name of [`generate_seeds`](crate::generate_seeds).
#[deprecated(note = "renamed to `generate_seeds`")]
pub fn draw() -> Result<(Seed, Entropy), StartError> {
    crate::generate_seeds()
}

/// The former name of [`would_block`](crate::would_block).
#[deprecated(note = "renamed to `would_block`")]
pub fn not_now(error: &io::Error) -> bool {
    crate::would_block(error)
}

impl<S: Socket> Connecting<S> {
    /// The former name of [`transport`](Self::transport).
    #[deprecated(note = "renamed to `transport`")]
    pub fn wire(&mut self) -> &mut Transport<S> {
        self.transport()
    }
}

impl ConnectionLimiter {
    /// The former name of [`acquire`](Self::acquire).
    #[deprecated(note = "renamed to `acquire`")]
    pub fn enter(
        &self,
        from: IpAddr,
        handshaking: bool,
        now: Instant,
    ) -> Result<ConnectionPermit, LimitReached> {
        self.acquire(from, handshaking, now)
    }

    /// The former name of [`reject`](Self::reject).
    #[deprecated(note = "renamed to `reject`")]
    pub fn turn_away(to: impl Write) {
        Self::reject(to);
    }
}

impl ConnectionPermit {
    /// The former name of [`finish_handshake`](Self::finish_handshake).
    #[deprecated(note = "renamed to `finish_handshake`")]
    pub fn shaken(&mut self) {
        self.finish_handshake();
    }
}

impl<M: Hosted, S: Socket> Connections<M, S> {
    /// The former name of [`new_token`](Self::new_token).
    #[deprecated(note = "renamed to `new_token`")]
    pub fn number(&mut self) -> usize {
        self.new_token()
    }
}

impl LinkTask {
    /// The former name of [`exchange`](Self::exchange).
    #[deprecated(note = "renamed to `exchange`")]
    pub fn look(&mut self, machine: &mut impl Machine, now: Now, busy: bool) -> bool {
        self.exchange(machine, now, busy)
    }

    /// The former name of [`accepts_input`](Self::accepts_input).
    #[deprecated(note = "renamed to `accepts_input`")]
    pub fn reads(&self) -> bool {
        self.accepts_input()
    }

    /// The former name of [`wants_read`](Self::wants_read).
    #[deprecated(note = "renamed to `wants_read`")]
    pub fn waits(&self) -> bool {
        self.wants_read()
    }

    /// The former name of [`wants_write`](Self::wants_write).
    #[deprecated(note = "renamed to `wants_write`")]
    pub fn writes(&self, transport: &Transport<impl Socket>) -> bool {
        self.wants_write(transport)
    }
}

impl NodeSettings {
    /// The former name of [`resolver`](Self::resolver).
    #[deprecated(note = "renamed to `resolver`")]
    pub fn answers(self, resolver: impl Resolver + 'static) -> Self {
        self.resolver(resolver)
    }

    /// The former name of [`resolver_thread`](Self::resolver_thread).
    #[deprecated(note = "renamed to `resolver_thread`")]
    pub fn answerer(&self) -> ResolverThread {
        self.resolver_thread()
    }
}

impl StationSettings {
    /// The former name of [`connection_limits`](Self::connection_limits).
    #[deprecated(note = "renamed to `connection_limits`")]
    pub fn doors(self, limits: ConnectionLimits) -> Self {
        self.connection_limits(limits)
    }
}

impl<S: Socket> Transport<S> {
    /// The former name of [`handshake`](Self::handshake).
    #[deprecated(note = "renamed to `handshake`")]
    pub fn shake(&mut self, early: &mut BytesMut) -> Result<Option<Binding>, TlsFault> {
        self.handshake(early)
    }

    /// The former name of [`send_alert`](Self::send_alert).
    #[deprecated(note = "renamed to `send_alert`")]
    pub fn leave(&mut self) -> io::Result<()> {
        self.send_alert()
    }

    /// The former name of [`wants_write`](Self::wants_write).
    #[deprecated(note = "renamed to `wants_write`")]
    pub fn owes(&self) -> bool {
        self.wants_write()
    }
}
