//! One connection of a client or a station, from its TLS handshake to its last write. A *pump* (a
//! client with its link buffers) and a station's endpoint each keep one for every socket.
//!
//! To its owner, a dial lasts until the handshake has ended, and only then is there a link. So each
//! dialled transport ends in exactly one report: a failed dial with its reason, or a link that is
//! down. A transport that fails takes no more input, and has a second to write its alert.
//!
//! In between, it moves bytes between the driver and the link's `LinkIo`, through the TLS session
//! if it has one. If the driver keeps reading while the owner has paused the link, the transport
//! buffers up to `MAX_OVERRUN`, and then closes the link as `slow_reader`.

use alloc::boxed::Box;
use core::fmt::Debug;

use bytes::BytesMut;

use super::cipher::{Cipher, Secured, is_tls_alert};
use super::link_io::{LinkIo, Machine};
use crate::code::CloseReason;
use crate::{
    Binding, Client, Duration, Instant, LinkEvent, LinkId, Misuse, Now, Station, StationRef,
};

/// How long a closing link may take to write its last output.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);
/// The number of bytes that a link accepts while it is paused.
const MAX_OVERRUN: usize = 1 << 20;
/// The reason for the end of a socket, if nothing more is known.
pub(crate) const IO: &str = "io";

/// What a transport tells a client or a station, beyond the bytes of a link.
pub(crate) trait Owner: Machine {
    /// The station that was dialled. A station also has connections that it has accepted.
    type Remote: Copy + Debug + Into<Option<StationRef>>;

    fn dial_failed(&mut self, now: Now, station: Self::Remote, reason: &'static str);
    fn link_failed(&mut self, _station: Self::Remote, _link: LinkId, _fault: &'static str) {}
}

impl Owner for Client {
    type Remote = StationRef;

    fn dial_failed(&mut self, now: Now, station: StationRef, reason: &'static str) {
        _ = self.handle_dial_failed(now, station, reason);
    }

    fn link_failed(&mut self, station: StationRef, link: LinkId, fault: &'static str) {
        self.handle_transport_fault(station, link, fault);
    }
}

impl Owner for Station {
    type Remote = Option<StationRef>;

    fn dial_failed(&mut self, now: Now, peer: Option<StationRef>, reason: &'static str) {
        // This fails if the peer was removed during the dial.
        _ = peer.map(|peer| self.handle_dial_failed(now, peer, reason));
    }
}

#[derive(Debug)]
pub(crate) struct Transport<M: Owner = Client> {
    pub(crate) station: M::Remote,
    phase: Phase,
    /// With a session, the driver's bytes are TLS records.
    tls: Option<Secured>,
    has_input: bool,
    /// Whether the socket has refused a write since the last wait.
    pub(crate) is_full: bool,
    /// The bytes that arrived during the current pause.
    overrun: usize,
    closing: Option<Closing>,
    /// What has failed below the link.
    fault: Option<&'static str>,
}

#[derive(Debug)]
enum Phase {
    Handshake { until: Instant },
    Up(LinkIo),
}

#[derive(Clone, Copy, Debug)]
struct Closing {
    reason: CloseReason,
    /// Until when the transport may write.
    until: Instant,
    is_announced: bool,
}

impl<M: Owner> Transport<M> {
    /// A transport that is plain, or that the driver secures.
    pub(crate) fn bound(
        owner: &mut M,
        now: Now,
        station: M::Remote,
        binding: Binding,
    ) -> Result<Self, Misuse> {
        let io = link_up(owner, now, station, binding)?;
        Ok(Self::new(station, Phase::Up(io), None))
    }

    pub(crate) fn secured(
        owner: &mut M,
        now: Now,
        station: M::Remote,
        cipher: Result<Box<dyn Cipher>, &'static str>,
        until: Instant,
    ) -> Self {
        let mut transport = Self::new(station, Phase::Handshake { until }, None);
        match cipher {
            Ok(cipher) => {
                transport.tls = Some(Secured::new(cipher));
                transport.received(owner, now, &[]);
            }
            Err(fault) => transport.fail(owner, now, fault),
        }
        transport
    }

    fn new(station: M::Remote, phase: Phase, tls: Option<Secured>) -> Self {
        Self {
            station,
            phase,
            tls,
            has_input: false,
            is_full: false,
            overrun: 0,
            closing: None,
            fault: None,
        }
    }

    pub(crate) fn link(&self) -> Option<LinkId> {
        match &self.phase {
            Phase::Handshake { .. } => None,
            Phase::Up(io) => Some(io.link()),
        }
    }

    pub(crate) fn is_paused(&self) -> bool {
        matches!(&self.phase, Phase::Up(io) if !io.may_read())
    }

    pub(crate) fn handshake_deadline(&self) -> Option<Instant> {
        match self.phase {
            Phase::Handshake { until } if self.closing.is_none() => Some(until),
            _ => None,
        }
    }

    pub(crate) fn extend_handshake(&mut self, deadline: Instant) {
        if let Phase::Handshake { until } = &mut self.phase {
            *until = deadline;
        }
    }

    /// Whether the owner has closed the link, so that its last output says why.
    pub(crate) fn says_goodbye(&self) -> bool {
        self.closing.is_some_and(|it| it.reason != CloseReason::Io)
    }

    /// Frees the input buffer if it is empty.
    pub(crate) fn release_input(&mut self) {
        if let Phase::Up(io) = &mut self.phase
            && io.input().is_empty()
        {
            *io.input() = BytesMut::new();
        }
    }

    pub(crate) fn closing_deadline(&self) -> Option<Instant> {
        self.closing.map(|closing| closing.until)
    }

    pub(crate) fn received(&mut self, owner: &mut M, now: Now, bytes: &[u8]) {
        if self.closing.is_some() {
            return;
        }
        let received = match self.phase {
            Phase::Handshake { .. } => self.shake_hands(owner, now, bytes),
            Phase::Up(_) => self.feed_link(owner, now, bytes),
        };
        self.has_input |= !bytes.is_empty();
        if let Err(fault) = received {
            self.fail(owner, now, fault);
        } else if let Some(tls) = self.tls.as_mut().filter(|tls| tls.cipher.has_ended()) {
            tls.close();
            self.fail(owner, now, IO);
        }
    }

    fn shake_hands(&mut self, owner: &mut M, now: Now, bytes: &[u8]) -> Result<(), &'static str> {
        let (tls, mut early) = (self.tls.as_mut().ok_or(IO)?, BytesMut::new());
        tls.receive(bytes, &mut early)?;
        if let Some(binding) = tls.cipher.binding() {
            let mut io = link_up(owner, now, self.station, binding).or(Err(IO))?;
            *io.input() = early;
            _ = io.handle_read(owner, now);
            self.phase = Phase::Up(io);
        }
        Ok(())
    }

    fn feed_link(&mut self, owner: &mut M, now: Now, bytes: &[u8]) -> Result<(), &'static str> {
        let Phase::Up(io) = &mut self.phase else {
            return Ok(());
        };
        self.overrun = match io.may_read() {
            true => 0,
            false => self.overrun.saturating_add(bytes.len()),
        };
        if self.overrun > MAX_OVERRUN {
            _ = owner.close_link(now, io.link(), CloseReason::SlowReader);
            return Ok(());
        }
        let mut decrypted = Ok(());
        match &mut self.tls {
            Some(tls) => decrypted = tls.receive(bytes, io.input()),
            None if !self.has_input && is_tls_alert(bytes) => return Err("tls_required"),
            None => io.input().extend_from_slice(bytes),
        }
        // After an error the owner reports it and closes the link.
        _ = io.handle_read(owner, now);
        decrypted
    }

    /// Passes the input of a paused link in again. Returns whether the owner took any.
    pub(crate) fn retry_input(&mut self, owner: &mut M, now: Now) -> bool {
        match &mut self.phase {
            Phase::Up(io) if !io.may_read() && self.closing.is_none() => {
                let before = io.input().len();
                _ = io.handle_read(owner, now);
                io.input().len() < before
            }
            _ => false,
        }
    }

    /// Gathers the next write unless one is in progress. Returns whether there is output.
    pub(crate) fn fill(&mut self, owner: &mut M) -> bool {
        if self.output().is_empty()
            && let Phase::Up(io) = &mut self.phase
        {
            match (io.fill(owner), &mut self.tls) {
                (true, Some(tls)) => tls.seal(first_chunk(io)),
                (false, Some(tls)) if self.closing.is_some() => tls.close(),
                _ => {}
            }
        }
        !self.output().is_empty()
    }

    pub(crate) fn output(&self) -> &[u8] {
        match (&self.tls, &self.phase) {
            (Some(tls), _) => tls.output(),
            (None, Phase::Up(io)) => first_chunk(io),
            (None, Phase::Handshake { .. }) => &[],
        }
    }

    pub(crate) fn wrote(&mut self, owner: &mut M, now: Now, bytes: usize) {
        self.is_full = bytes == 0;
        let bytes = bytes.min(self.output().len());
        let plain = self.tls.as_mut().map_or(bytes, |tls| tls.wrote(bytes));
        if let Phase::Up(io) = &mut self.phase {
            io.wrote(owner, now, plain);
        }
    }

    /// Starts to close, or replaces the reason with the owner's own.
    pub(crate) fn close(&mut self, now: Now, reason: CloseReason) {
        let closing = Closing {
            reason,
            until: now.mono.saturating_add(FLUSH_TIMEOUT),
            is_announced: false,
        };
        self.closing.get_or_insert(closing).reason = reason;
    }

    /// Starts to close for a reason below the link, unless the transport is closing already.
    pub(crate) fn fail(&mut self, owner: &mut M, now: Now, fault: &'static str) {
        if self.closing.is_some() {
            return;
        }
        self.close(now, CloseReason::Io);
        self.fault = match self.link() {
            // A station at its limit of connections closes before it sends anything.
            None if fault == IO && !self.has_input => Some("closed"),
            None => Some(fault),
            Some(_) if fault == IO => None,
            Some(link) => {
                owner.link_failed(self.station, link, fault);
                Some(fault)
            }
        };
    }

    /// The socket has ended, so nothing more can be written.
    pub(crate) fn handle_lost(&mut self, owner: &mut M, now: Now, fault: &'static str) {
        self.fail(owner, now, fault);
        if let Some(closing) = &mut self.closing {
            closing.until = Instant::ORIGIN;
        }
    }

    /// Returns once why the transport is closing.
    pub(crate) fn announce(&mut self) -> Option<&'static str> {
        let closing = self.closing.as_mut().filter(|it| !it.is_announced)?;
        closing.is_announced = true;
        match self.phase {
            Phase::Handshake { .. } => self.fault,
            Phase::Up(_) => Some(closing.reason.text()),
        }
    }

    /// Tells the owner of the end. Returns what has failed below the link.
    pub(crate) fn end(self, owner: &mut M, now: Now) -> Option<&'static str> {
        let reason = self.closing.map_or(CloseReason::Io, |it| it.reason);
        match self.link() {
            Some(link) => _ = owner.handle_link(now, LinkEvent::Down { link, reason }),
            None => owner.dial_failed(now, self.station, self.fault.unwrap_or(IO)),
        }
        self.fault
    }
}

fn link_up<M: Owner>(
    owner: &mut M,
    now: Now,
    station: M::Remote,
    binding: Binding,
) -> Result<LinkIo, Misuse> {
    let dialled = station.into();
    let link = owner.handle_link(now, LinkEvent::Up { dialled, binding })?;
    Ok(LinkIo::new(link))
}

fn first_chunk(io: &LinkIo) -> &[u8] {
    let mut chunk = [&[][..]];
    io.chunks(&mut chunk);
    chunk[0]
}
