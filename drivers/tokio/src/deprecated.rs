//! Former names, kept so that existing programs compile.

use std::time::Duration;

use crate::{
    ConnectionCounts, ConnectionLimits, NodeBuilder, RejectedConnections, Resolver, StationServer,
    StationServerBuilder, Subscription, WaitError,
};

#[doc(hidden)]
#[allow(deprecated, reason = "re-exports of the former names")]
pub use tidings_common::{Answers, Crowd, DoorLimits, DoorStatus, Nobody, Table, TurnedAway};

/// The former name of [`PUBLISH_TIMEOUT`](crate::PUBLISH_TIMEOUT).
#[deprecated(note = "renamed to `PUBLISH_TIMEOUT`")]
pub const PUBLISH_PATIENCE: Duration = crate::PUBLISH_TIMEOUT;

impl NodeBuilder {
    /// The former name of [`resolver`](Self::resolver).
    #[deprecated(note = "renamed to `resolver`")]
    pub fn answers(self, resolver: impl Resolver + 'static) -> Self {
        self.resolver(resolver)
    }
}

impl StationServerBuilder {
    /// The former name of [`connection_limits`](Self::connection_limits).
    #[deprecated(note = "renamed to `connection_limits`")]
    pub fn doors(self, limits: ConnectionLimits) -> Self {
        self.connection_limits(limits)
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
    pub async fn carried(&mut self, stations: usize, within: Duration) -> Result<usize, WaitError> {
        self.wait_accepted(stations, within).await
    }
}
