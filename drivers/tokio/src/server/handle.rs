//! `StationHandle`, through which another task does I/O for a running station, such as storing its
//! records or its logs.
//!
//! The task waits for the station's next request, and later passes the result back.

use std::fmt;
use std::sync::Arc;

use tidings::{Now, Station};

use super::host::StationHost;
use crate::engine::Engine;

/// Polls and feeds a running [`Station`], for example on behalf of a store or an external log.
///
/// Created by [`StationServer::handle`](super::StationServer::handle). A handle does not keep the
/// station open. Both methods run their closure under the station's lock, so it must not block or
/// call the server. Leave links, actions and timeouts to the driver.
#[derive(Clone)]
pub struct StationHandle(pub(super) Arc<Engine<StationHost>>);

impl StationHandle {
    /// Calls the station and sends the output that results. Any thread may call this.
    pub fn with<R>(&self, call: impl FnOnce(&mut Station, Now) -> R) -> R {
        self.0.with(|state, now| call(&mut state.host.station, now))
    }

    /// Calls `poll` now and after every change, until it returns a value. Returns `None` if the
    /// station has closed and `poll` finds nothing. Cancel safe.
    pub async fn next<R>(&self, mut poll: impl FnMut(&mut Station) -> Option<R>) -> Option<R> {
        self.0.next(|host| poll(&mut host.station)).await
    }
}

impl fmt::Debug for StationHandle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StationHandle").finish_non_exhaustive()
    }
}
