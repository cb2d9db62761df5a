//! The connections of a station's endpoint, and the order in which they get their steps.
//!
//! A station has thousands of idle connections, so nothing here walks over all of them. One joins
//! the queue when the driver or the station has news for it, or when its timer is due. A *visit*
//! gives it one write, and then it goes to the back of the queue.
//!
//! Each accepted connection has a permit of the limiter. Arriving bytes extend no timeout, so a
//! stranger cannot hold a socket by trickling them. A link that the station closes shuts down its
//! sending half, and waits up to a second for the other side. Closing a socket with unread bytes
//! would reset the connection, which can discard the goodbye.

use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::vec::Vec;

use super::limiter::{Limiter, Permit};
use super::table::Table;
use super::{ConnectionId, Interest};
use crate::base::deadlines::Deadlines;
use crate::base::rng::Rng;
use crate::collections::arena::ArenaMap;
use crate::pump::transport::Transport;
use crate::tls::{TlsFault, TlsFaults};
use crate::{Duration, Instant, LinkId, Now, Station};

/// How often a full socket is tried without an event. Linux reports room only when a third of its
/// buffer is free, and until then the station would treat a slow subscriber as stalled.
const WRITE_RETRY: Duration = Duration::from_millis(250);
/// The shortest time before the input of a paused link is tried again without an event.
const INPUT_RETRY: Duration = Duration::from_millis(100);

/// What a visit has found.
pub(super) enum Visit {
    Close,
    Shutdown,
    Watch(Interest),
    Write,
}

#[derive(Debug)]
struct Connection {
    transport: Transport<Station>,
    /// Present if the connection was accepted.
    permit: Option<Permit>,
    since: Instant,
    /// What the driver was last told.
    interest: Interest,
    timer: Option<Instant>,
    is_queued: bool,
    /// Whether the sending half is shut down.
    is_shut: bool,
}

#[derive(Debug)]
pub(super) struct Connections {
    pub(super) limiter: Limiter,
    pub(super) faults: TlsFaults,
    open: Table<Box<Connection>>,
    links: ArenaMap<LinkId, ConnectionId>,
    queue: VecDeque<ConnectionId>,
    timers: Deadlines<ConnectionId>,
}

impl Connections {
    pub(super) fn new(limiter: Limiter, rng: &mut Rng) -> Self {
        Self {
            limiter,
            faults: TlsFaults::default(),
            open: Table::new(rng),
            links: ArenaMap::default(),
            queue: VecDeque::new(),
            timers: Deadlines::default(),
        }
    }

    pub(super) fn insert(
        &mut self,
        now: Instant,
        id: ConnectionId,
        transport: Transport<Station>,
        permit: Option<Permit>,
    ) {
        if let Some(link) = transport.link() {
            self.links.insert(link, id);
        }
        let connection = Connection {
            transport,
            permit,
            since: now,
            interest: Interest::READ,
            timer: None,
            is_queued: false,
            is_shut: false,
        };
        self.open.insert(id, Box::new(connection));
        self.wake(id);
    }

    /// Queues a visit, and returns the connection's transport.
    pub(super) fn wake(&mut self, id: ConnectionId) -> Option<&mut Transport<Station>> {
        let connection = self.open.get_mut(id)?;
        if !core::mem::replace(&mut connection.is_queued, true) {
            self.queue.push_back(id);
        }
        Some(&mut connection.transport)
    }

    pub(super) fn wake_link(&mut self, link: LinkId) -> Option<&mut Transport<Station>> {
        self.wake(*self.links.get(link)?)
    }

    /// Returns whether these bytes have completed the TLS handshake.
    pub(super) fn received(
        &mut self,
        station: &mut Station,
        now: Now,
        id: ConnectionId,
        bytes: &[u8],
    ) -> bool {
        let Some(transport) = self.wake(id) else {
            return false;
        };
        let had_link = transport.link().is_some();
        transport.received(station, now, bytes);
        let Some(link) = transport.link().filter(|_| !had_link) else {
            return false;
        };
        self.links.insert(link, id);
        if let Some(permit) = self.open.get_mut(id).and_then(|it| it.permit.as_mut()) {
            self.limiter.finish_handshake(permit);
        }
        true
    }

    pub(super) fn handle_timeout(&mut self, now: Instant) {
        while let Some(id) = self.timers.pop_due(now) {
            self.wake(id);
            if let Some(connection) = self.open.get_mut(id) {
                (connection.timer, connection.transport.is_full) = (None, false);
            }
        }
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.timers.next()
    }

    pub(super) fn pop(&mut self) -> Option<ConnectionId> {
        self.queue.pop_front()
    }

    /// Finds the next step of a connection that has left the queue.
    pub(super) fn visit(
        &mut self,
        station: &mut Station,
        now: Now,
        id: ConnectionId,
    ) -> Option<Visit> {
        let connection = &mut **self.open.get_mut(id)?;
        connection.is_queued = false;
        connection.check_handshake(station, &mut self.limiter, now);
        let transport = &mut connection.transport;
        transport.retry_input(station, now);
        let closing = transport.closing_deadline();
        let is_overdue = closing.is_some_and(|until| until <= now.mono);
        let has_output = !is_overdue && !connection.is_shut && transport.fill(station);
        if is_overdue || closing.is_some() && !has_output && !transport.says_goodbye() {
            let fault = self.remove(id)?.end(station, now);
            if let Some(fault) = fault.and_then(TlsFault::from_text) {
                self.faults.count(fault);
            }
            return Some(Visit::Close);
        }
        if closing.is_some() && !has_output && !core::mem::replace(&mut connection.is_shut, true) {
            self.wake(id);
            return Some(Visit::Shutdown);
        }
        if has_output && !transport.is_full {
            self.wake(id);
            return Some(Visit::Write);
        }
        transport.release_input();
        let interest = Interest {
            read: closing.is_some() || !transport.is_paused(),
            write: has_output,
        };
        let retry_write = has_output.then(|| now.mono.saturating_add(WRITE_RETRY));
        // The station's next deadline may be unrelated to the pause.
        let earliest = now.mono.saturating_add(INPUT_RETRY);
        let retry_input =
            (!interest.read).then(|| station.poll_timeout().unwrap_or(earliest).max(earliest));
        let timers = [
            closing,
            transport.handshake_deadline(),
            retry_write,
            retry_input,
        ];
        self.timers.advance(
            id,
            &mut connection.timer,
            timers.into_iter().flatten().min(),
        );
        (core::mem::replace(&mut connection.interest, interest) != interest)
            .then_some(Visit::Watch(interest))
    }

    /// Removes a connection without telling the station.
    pub(super) fn remove(&mut self, id: ConnectionId) -> Option<Transport<Station>> {
        let connection = *self.open.remove(id)?;
        self.timers.cancel(connection.timer, id);
        if let Some(link) = connection.transport.link() {
            self.links.remove(link);
        }
        if let Some(permit) = connection.permit {
            self.limiter.release(permit);
        }
        Some(connection.transport)
    }

    pub(super) fn output(&self, id: ConnectionId) -> &[u8] {
        self.open.get(id).map_or(&[], |it| it.transport.output())
    }

    pub(super) fn contains(&self, id: ConnectionId) -> bool {
        self.open.get(id).is_some()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.open.is_empty()
    }

    /// The accepted connections that are not links yet.
    pub(super) fn handshakes(&self) -> Vec<ConnectionId> {
        let open = self.open.iter();
        let handshakes =
            open.filter(|(_, it)| it.permit.is_some() && it.transport.link().is_none());
        handshakes.map(|(id, _)| *id).collect()
    }
}

impl Connection {
    /// Ends an overdue TLS handshake, unless the limiter has room for it.
    fn check_handshake(&mut self, station: &mut Station, limiter: &mut Limiter, now: Now) {
        if self
            .transport
            .handshake_deadline()
            .is_none_or(|until| now.mono < until)
        {
            return;
        }
        let permit = self.permit.as_ref();
        match permit.and_then(|it| limiter.extend_handshake(it, self.since, now.mono)) {
            Some(until) => self.transport.extend_handshake(until),
            None => (self.transport).fail(station, now, TlsFault::HandshakeTimeout.text()),
        }
    }
}
