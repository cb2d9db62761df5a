//! Shares the core's limiter of incoming connections between a station's threads or tasks.
//!
//! A listener asks for a `ConnectionPermit` for each accepted socket, and keeps it with that
//! socket, so the counts fall however the connection ends.

use std::io::Write;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tidings::Instant;
use tidings::internal::{Limiter, Permit};
pub use tidings::station_endpoint::{
    ConnectionCounts, ConnectionLimits, LimitReached, RejectedConnections,
};

/// Enforces a station's connection limits. Clones share their state.
#[derive(Clone, Debug)]
pub struct ConnectionLimiter(Arc<Mutex<Limiter>>);

impl ConnectionLimiter {
    /// Creates a limiter from validated limits and the maximum total of connections.
    pub fn new(limits: ConnectionLimits, links: usize) -> Self {
        Self::with_reserve(limits, links, 0)
    }

    pub(crate) fn with_reserve(limits: ConnectionLimits, links: usize, reserve: usize) -> Self {
        Self(Arc::new(Mutex::new(Limiter::new(limits, links, reserve))))
    }

    /// Requests a permit for a new connection. `handshaking` is whether it starts with TLS.
    ///
    /// # Errors
    /// The limit that was reached. The caller closes the connection at once.
    pub fn acquire(
        &self,
        from: IpAddr,
        handshaking: bool,
        now: Instant,
    ) -> Result<ConnectionPermit, LimitReached> {
        let permit = self.count(now, |limiter| limiter.acquire(from, handshaking, now))?;
        Ok(ConnectionPermit(self.clone(), Some(permit)))
    }

    /// Like [`acquire`](Self::acquire), for a proxy that names its client later. Until
    /// [`ConnectionPermit::transfer`], only the totals limit the connection.
    #[doc(hidden)]
    pub fn acquire_for_proxy(
        &self,
        from: IpAddr,
        now: Instant,
    ) -> Result<ConnectionPermit, LimitReached> {
        let permit = self.lock().acquire_for_proxy(from, now)?;
        Ok(ConnectionPermit(self.clone(), Some(permit)))
    }

    /// Sends a `full` refusal to a rejected plain TCP peer.
    pub fn reject(mut to: impl Write) {
        to.write_all(&Limiter::refusal()).ok();
    }

    /// Counts open and rejected connections.
    pub fn status(&self) -> ConnectionCounts {
        self.lock().status()
    }

    /// Returns the next report that is due. Call until it returns `None`.
    pub fn report(&self, now: Instant) -> Option<RejectedConnections> {
        self.lock().report(now)
    }

    /// Counts a connection for an address. If that nears its limit, this warns outside the lock.
    fn count<T>(&self, now: Instant, count: impl FnOnce(&mut Limiter) -> T) -> T {
        let mut limiter = self.lock();
        let (counted, crowded) = (count(&mut limiter), limiter.crowded_address(now));
        drop(limiter);
        if let Some(address) = crowded {
            tracing::warn!(
                target: "tidings",
                code = "near_limit",
                reason = "address_links",
                "limit nearly reached for {address}. raise station.connection_limits.links_per_address"
            );
        }
        counted
    }

    /// Ignores poisoning, because no update under this lock can panic.
    fn lock(&self) -> MutexGuard<'_, Limiter> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Counts one connection against the limits until it is dropped. Store it with the socket.
#[derive(Debug)]
#[must_use = "dropping it releases the permit"]
pub struct ConnectionPermit(ConnectionLimiter, Option<Permit>);

impl ConnectionPermit {
    /// Records that the TLS handshake succeeded.
    pub fn finish_handshake(&mut self) {
        if let Some(permit) = &mut self.1 {
            self.0.lock().finish_handshake(permit);
        }
    }

    /// As [`Limiter::extend_handshake`].
    pub(crate) fn extend_handshake(&self, since: Instant, now: Instant) -> Option<Instant> {
        self.0.lock().extend_handshake(self.1.as_ref()?, since, now)
    }

    /// Counts the connection against the address of a proxy's client.
    ///
    /// # Errors
    /// The limit that the client has reached. The permit is unchanged.
    #[doc(hidden)]
    pub fn transfer(&mut self, client: IpAddr, now: Instant) -> Result<(), LimitReached> {
        let transfer = |permit| self.0.count(now, |it| it.transfer(permit, client, now));
        self.1.as_mut().map_or(Ok(()), transfer)
    }
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        if let Some(permit) = self.1.take() {
            self.0.lock().release(permit);
        }
    }
}

#[cfg(test)]
mod tests;
