//! Former names, kept so that existing programs compile.

use std::time::Duration;

use tidings_common::Hosted;

use crate::{
    ConnectionCounts, PollDriver, RejectedConnections, StationServer, Subscription, WaitError,
};

#[doc(hidden)]
#[allow(deprecated, reason = "re-exports of the former names")]
pub use tidings_common::{Answers, Crowd, DoorLimits, DoorStatus, Nobody, Table, TurnedAway};

/// The former name of [`PollDriver`].
#[deprecated(note = "renamed to `PollDriver`")]
pub type Driven<M> = PollDriver<M>;

impl<M: Hosted> PollDriver<M> {
    /// The former name of [`connection_counts`](Self::connection_counts).
    #[deprecated(note = "renamed to `connection_counts`")]
    pub fn doors(&self) -> ConnectionCounts {
        self.connection_counts()
    }

    /// The former name of [`rejected_connections`](Self::rejected_connections).
    #[deprecated(note = "renamed to `rejected_connections`")]
    pub fn turned_away(&self) -> Option<RejectedConnections> {
        self.rejected_connections()
    }
}

impl StationServer {
    /// The former name of [`connection_counts`](Self::connection_counts).
    #[deprecated(note = "renamed to `connection_counts`")]
    pub fn doors(&self) -> ConnectionCounts {
        self.connection_counts()
    }

    /// The former name of [`rejected_connections`](Self::rejected_connections).
    #[deprecated(note = "renamed to `rejected_connections`")]
    pub fn turned_away(&self) -> Option<RejectedConnections> {
        self.rejected_connections()
    }
}

impl Subscription {
    /// The former name of [`wait_accepted`](Self::wait_accepted).
    #[deprecated(note = "renamed to `wait_accepted`")]
    pub fn carried(&self, stations: usize, within: Duration) -> Result<usize, WaitError> {
        self.wait_accepted(stations, within)
    }
}
