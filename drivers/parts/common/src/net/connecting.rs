//! TCP connection setup and the TLS handshake, with their timeouts.
//!
//! The core sees a connection only once it can carry frames, so the drivers share this state for
//! the time before. It waits for TCP, and then runs the TLS handshake if the transport has one. The
//! result is the *channel binding*, which ties the link's own handshake to this connection. After a
//! TLS failure, the alert has `timeouts::CLOSE_LINK` to reach the peer, and then the driver gets
//! the failure's code.
//!
//! Arriving bytes extend no timeout, so a peer cannot hold a socket by trickling them. A station
//! lets an overdue handshake go on only while it has room for others, as its limiter decides.

use std::time::Duration;

use bytes::BytesMut;
use tidings::tls::TlsFault;
use tidings::{Binding, DialFailure, Instant, Now};

use crate::{Socket, Transport, dial_failure, timeouts, would_block};

/// A connection that is not yet a link.
///
/// Call [`step`](Self::step) when the socket is ready or the [`deadline`](Self::deadline) passes.
/// Each phase has a timeout, which arriving bytes do not extend.
#[derive(Debug)]
pub struct Connecting<S> {
    transport: Transport<S>,
    /// Link data that arrived with the end of the TLS handshake.
    early: BytesMut,
    connected_at: Option<Instant>,
    tls_timeout: Duration,
    until: Instant,
    /// The TLS failure that is being reported to the peer.
    fault: Option<TlsFault>,
}

impl<S: Socket> Connecting<S> {
    /// Starts with a socket that was just accepted or dialled.
    pub fn new(transport: Transport<S>, now: Now) -> Self {
        Self {
            transport,
            early: BytesMut::new(),
            connected_at: None,
            tls_timeout: timeouts::TLS_HANDSHAKE,
            until: now.mono.saturating_add(timeouts::CONNECT),
            fault: None,
        }
    }

    /// Sets the time for the TLS handshake, from [`Hosted::tls_timeout`](crate::Hosted).
    #[doc(hidden)]
    #[must_use]
    pub fn with_tls_timeout(mut self, timeout: Duration) -> Self {
        self.tls_timeout = timeout;
        self
    }

    /// Advances as far as the socket allows. Returns the channel binding once the link can start.
    ///
    /// # Errors
    /// The connection failed, with a code from [`dial_failure`] or [`TlsFault::text`].
    pub fn step(&mut self, now: Now) -> Result<Option<Binding>, DialFailure> {
        if !self.is_connected() {
            match self.transport.socket().is_connected() {
                Err(error) => return Err(dial_failure(&error)),
                Ok(false) if now.mono >= self.until => return Err("connect_timeout".into()),
                Ok(false) => return Ok(None),
                Ok(true) => {
                    self.connected_at = Some(now.mono);
                    self.until = now.mono.saturating_add(self.tls_timeout);
                }
            }
        }
        if self.fault.is_none() {
            match self.transport.handshake(&mut self.early) {
                Ok(None) if now.mono < self.until => return Ok(None),
                Ok(None) if let Some(until) = self.extension(now) => {
                    self.until = until;
                    return Ok(None);
                }
                Ok(None) => self.fail(now, TlsFault::HandshakeTimeout),
                Ok(opened) => return Ok(opened),
                Err(fault) => self.fail(now, fault),
            }
        }
        match self.transport.send_alert() {
            Err(error) if would_block(&error) && now.mono < self.until => Ok(None),
            Ok(()) | Err(_) => Err(self.fault.unwrap_or(TlsFault::Io).text().into()),
        }
    }

    fn extension(&self, now: Now) -> Option<Instant> {
        let permit = self.transport.permit()?;
        permit.extend_handshake(self.connected_at?, now.mono)
    }

    fn fail(&mut self, now: Now, fault: TlsFault) {
        // A dial that is given up would keep repeating its first message beside the next one.
        if fault == TlsFault::HandshakeTimeout && !self.transport.is_accepted() {
            self.transport.socket().abandon();
        }
        self.fault = Some(fault);
        self.until = now.mono.saturating_add(timeouts::CLOSE_LINK);
    }

    /// Whether the TCP connection is up.
    pub(crate) fn is_connected(&self) -> bool {
        self.connected_at.is_some()
    }

    /// When the current phase times out.
    pub fn deadline(&self) -> Instant {
        self.until
    }

    /// Why the TLS handshake failed, if it did.
    pub fn fault(&self) -> Option<TlsFault> {
        self.fault
    }

    /// The transport to wait on.
    pub fn transport(&mut self) -> &mut Transport<S> {
        &mut self.transport
    }

    /// Returns the transport and the link data received so far.
    pub fn into_parts(self) -> (Transport<S>, BytesMut) {
        (self.transport, self.early)
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;
    use crate::net::transport::tests::{Pipe, ends, sessions};
    use crate::{ConnectionLimiter, ConnectionLimits};
    use tidings::WallMs;

    fn second(n: u64) -> Now {
        Now::new(Instant::from_millis(n * 1000), WallMs::new(0))
    }

    #[test]
    fn each_phase_has_its_own_timeout() {
        let (mut here, _there) = ends();
        here.connected = false;
        let (dialling, _) = sessions();
        let mut opening = Connecting::new(Transport::new(here, Some(dialling), None), second(0));
        assert_eq!(opening.step(second(0)), Ok(None));
        assert_eq!(opening.deadline(), second(10).mono);
        assert_eq!(opening.step(second(9)), Ok(None));
        opening.transport().socket().connected = true;
        assert_eq!(opening.step(second(9)), Ok(None));
        assert_eq!(opening.deadline(), second(19).mono);
        assert_eq!(opening.step(second(18)), Ok(None));
        assert_eq!(opening.step(second(19)), Ok(None));
        assert_eq!(opening.fault(), Some(TlsFault::HandshakeTimeout));
        assert_eq!(opening.deadline(), second(20).mono);
        let over = Err(TlsFault::HandshakeTimeout.text());
        assert_eq!(opening.step(second(20)), over.map_err(DialFailure::from));
    }

    #[test]
    fn a_dial_whose_handshake_times_out_is_reset() {
        let ((here, _there), (dialling, _)) = (ends(), sessions());
        let mut opening = Connecting::new(Transport::new(here, Some(dialling), None), second(0));
        for (at, is_abandoned) in [(0, false), (9, false), (10, true)] {
            assert_eq!(opening.step(second(at)), Ok(None));
            assert_eq!(opening.transport().socket().is_abandoned, is_abandoned);
        }
    }

    #[test]
    fn connecting_times_out() {
        let (mut here, _there) = ends();
        here.connected = false;
        let mut opening: Connecting<Pipe> =
            Connecting::new(Transport::new(here, None, None), second(0));
        let almost = Now::new(Instant::from_millis(9_999), WallMs::new(0));
        assert_eq!(opening.step(almost), Ok(None));
        assert_eq!(opening.step(second(10)), Err("connect_timeout".into()));
    }

    /// Returns the second in which a silent peer's handshake has timed out.
    fn timed_out_at(mut opening: Connecting<Pipe>, mut each: impl FnMut(u64)) -> Option<u64> {
        (0..200).find(|n| {
            each(*n);
            assert_eq!(opening.step(second(*n)), Ok(None));
            opening.fault() == Some(TlsFault::HandshakeTimeout)
        })
    }

    #[test]
    fn a_dial_takes_the_timeout_that_its_client_gives() {
        let ((here, _there), (dialling, _)) = (ends(), sessions());
        let opening = Connecting::new(Transport::new(here, Some(dialling), None), second(0));
        let opening = opening.with_tls_timeout(Duration::from_secs(30));
        assert_eq!(timed_out_at(opening, drop), Some(30));
    }

    #[test]
    fn a_station_allows_a_slow_handshake_until_others_need_its_room() {
        // The second in which a crowd comes, whether from the same address, and the end.
        for (crowd_at, is_neighbour, end) in [
            (99, false, 90),
            (0, false, 10),
            (40, false, 40),
            (40, true, 40),
        ] {
            let limiter = ConnectionLimiter::new(ConnectionLimits::default(), 10_000);
            let acquire = |address: u32| {
                let from = Ipv4Addr::from_bits(0xC000_0200 + address).into();
                limiter.acquire(from, true, second(0).mono).ok()
            };
            let ((here, _there), (_, answering)) = (ends(), sessions());
            let transport = Transport::new(here, Some(answering), acquire(0));
            let mut crowd = Vec::new();
            let ended = timed_out_at(Connecting::new(transport, second(0)), |n| {
                let addresses = (1..=10_000).map(|it| if is_neighbour { 0 } else { it });
                crowd.extend(addresses.filter(|_| n == crowd_at).filter_map(acquire));
            });
            assert_eq!(ended, Some(end));
        }
    }

    #[test]
    fn bytes_that_trickle_in_do_not_make_it_last_longer() {
        let (here, mut there) = ends();
        let (_, answering) = sessions();
        let mut opening = Connecting::new(Transport::new(here, Some(answering), None), second(0));
        for n in 0..10 {
            there.say(&[0x16, 3, 1, 2, 0, 1, 0, 1, 252, 3, 3][n..=n]);
            assert_eq!(opening.step(second(n as u64)), Ok(None), "{n}");
        }
        assert_eq!(opening.step(second(10)), Ok(None));
        assert_eq!(opening.fault(), Some(TlsFault::HandshakeTimeout));
    }
}
