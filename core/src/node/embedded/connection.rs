//! An embedded node's connection to its station: dialling, output, pausing and closing.
//!
//! A `Link` has the handshake and the keepalive of one transport. `Connection` outlives the links,
//! and keeps the backoff, the request ids and the time in which the node has not read. Its output
//! holds one frame, so a `pong` or a `goodbye` waits in a field until `flush` finds room.
//!
//! Errors and timeouts of the link are returned to the node, which calls `end`. The driver then
//! gets `Event::Close`. Once it has reported the transport's end, `Event::Dial` follows after a
//! backoff.

use super::config::FOR_HISTORY;
use super::framing::FrameWriter;
use super::{Config, Event};
use crate::code::CloseReason;
use crate::crypto::Signer;
use crate::link::answer_timer::{AnswerTimer, ReadClock, STATION_TIMEOUT};
use crate::link::backoff::Backoff;
use crate::link::{Link, Peer};
use crate::wire::{Frame, Goodbye};
use crate::{Binding, Duration, Instant, LinkError, Now, Rng, soonest};

/// The difference between two wall clocks that a node reports. It exceeds the time of a handshake,
/// and is well below the five minutes at which publications fail.
const REPORTED_SKEW_MS: u64 = 60_000;

/// What a subscription needs to know about the established link.
pub(super) struct Established<'a> {
    pub(super) station: &'a Peer,
    /// Whether both sides have announced what history needs.
    pub(super) has_history: bool,
    /// Whether the station tells workers from other subscriptions.
    pub(super) has_workers: bool,
    /// How far the node's wall clock was ahead of the station's in the handshake.
    pub(super) ahead_ms: i64,
}

pub(super) struct Connection<'a> {
    link: Option<Link>,
    writer: FrameWriter<'a>,
    backoff: Backoff,
    dial_at: Option<Instant>,
    /// A `Close` that the driver has not polled yet.
    close: Option<(CloseReason, Option<LinkError>)>,
    /// Frames that wait for the writer.
    pong: Option<[u8; 16]>,
    goodbye: Option<Goodbye<'static>>,
    /// When the handshake completed.
    since: Option<Now>,
    /// Whether the driver has yet to poll a `ClocksDisagree`.
    owes_skew: bool,
    /// The duration of the last established link.
    uptime: Duration,
    /// Request ids continue across links, so that tickets never repeat.
    next_id: u64,
    /// The first request id of the current link.
    first_id: u64,
    paused_since: Option<Instant>,
    paused_total: Duration,
}

impl<'a> Connection<'a> {
    pub(super) fn new(output: &'a mut [u8], jitter: Rng) -> Self {
        Self {
            link: None,
            writer: FrameWriter::new(output),
            backoff: Backoff::new(jitter),
            dial_at: Some(Instant::ORIGIN),
            close: None,
            pong: None,
            goodbye: None,
            since: None,
            owes_skew: false,
            uptime: Duration::ZERO,
            next_id: 1,
            first_id: 1,
            paused_since: None,
            paused_total: Duration::ZERO,
        }
    }

    pub(super) fn start(
        &mut self,
        now: Instant,
        config: &Config<'_, impl ?Sized>,
        binding: Binding,
        nonce: [u8; 32],
    ) -> Result<(), LinkError> {
        self.discard_output();
        self.link = Some(Link::dial(
            now,
            config.link,
            config.station,
            binding,
            nonce,
        )?);
        (self.dial_at, self.first_id) = (None, self.next_id);
        Ok(())
    }

    /// Ends the link. An established peer gets a `goodbye` if there is a `detail`.
    pub(super) fn end(
        &mut self,
        now: Instant,
        reason: CloseReason,
        error: Option<LinkError>,
        detail: Option<&'static str>,
    ) {
        if let Some(since) = self.since.take() {
            self.uptime = now.saturating_since(since.mono);
            self.goodbye = detail.map(|detail| Goodbye { detail, reason });
        }
        self.pause(now, false);
        (self.link, self.pong, self.owes_skew) = (None, None, false);
        self.close = Some((reason, error));
    }

    /// Schedules the next dial after the transport has ended.
    pub(super) fn redial(&mut self, now: Instant) {
        self.discard_output();
        self.dial_at.get_or_insert_with(|| {
            let uptime = core::mem::take(&mut self.uptime);
            now.saturating_add(self.backoff.after(uptime, false))
        });
    }

    fn discard_output(&mut self) {
        self.writer.advance(usize::MAX);
        (self.close, self.goodbye) = (None, None);
    }

    pub(super) fn has_link(&self) -> bool {
        self.link.is_some()
    }

    /// The station, while the link is established.
    pub(super) fn peer(&self) -> Option<&Peer> {
        self.link.as_ref()?.peer()
    }

    pub(super) fn established(&self) -> Option<Established<'_>> {
        let station = self.peer()?;
        Some(Established {
            station,
            has_history: self.capabilities() & FOR_HISTORY == FOR_HISTORY,
            has_workers: self.capabilities() & crate::wire::capability::WORKERS != 0,
            ahead_ms: self.since?.wall.since(station.wall?),
        })
    }

    /// The capabilities that both sides have announced.
    pub(super) fn capabilities(&self) -> u64 {
        self.link.as_ref().map_or(0, Link::capabilities)
    }

    /// The end of this link's handshake, by the station's wall clock.
    pub(super) fn station_time(&self) -> Option<Now> {
        Some(Now::new(self.since?.mono, self.peer()?.wall?))
    }

    pub(super) fn handshake(
        &mut self,
        now: Now,
        body: &[u8],
        signer: &dyn Signer,
    ) -> Result<(), LinkError> {
        if let Some(link) = &mut self.link {
            link.handle_frame(now, body, signer)?;
        }
        Ok(())
    }

    pub(super) fn handle_established(&mut self, now: Now) {
        self.since = Some(now);
        let link = self.established();
        self.owes_skew = link.is_some_and(|link| link.ahead_ms.unsigned_abs() > REPORTED_SKEW_MS);
    }

    pub(super) fn owes_skew(&self) -> bool {
        self.owes_skew
    }

    pub(super) fn handle_partial(&mut self, now: Instant, present: bool) {
        if let Some(link) = &mut self.link {
            link.handle_partial(now, present);
        }
    }

    pub(super) fn handle_ping(&mut self, nonce: &[u8; 16]) {
        self.pong = Some(*nonce);
    }

    pub(super) fn handle_pong(&mut self, now: Now, nonce: &[u8; 16]) {
        if let Some(link) = &mut self.link {
            link.handle_pong(now, nonce);
        }
    }

    pub(super) fn owes_pong(&self) -> bool {
        self.pong.is_some()
    }

    /// Checks that the node has used this request id on the current link.
    pub(super) fn check_id(&self, id: u64) -> Result<(), LinkError> {
        let used = (self.first_id..self.next_id).contains(&id);
        used.then_some(()).ok_or(LinkError::UnknownId)
    }

    /// The earliest time at which the station can have sent the frame that arrives now.
    pub(super) fn sent_after(&self) -> Option<Now> {
        let probe = self.link.as_ref()?.answered();
        probe.map(|probe| probe.asked).or(self.since)
    }

    /// Records whether the node has stopped reading.
    pub(super) fn pause(&mut self, now: Instant, paused: bool) {
        self.paused_total = self.clock(now).paused_total;
        self.paused_since = paused.then_some(now);
        if let Some(link) = &mut self.link {
            link.handle_paused(now, paused);
        }
    }

    pub(super) fn clock(&self, now: Instant) -> ReadClock {
        let pause = now.saturating_since(self.paused_since.unwrap_or(now));
        ReadClock {
            now,
            paused_total: self.paused_total.saturating_add(pause),
            is_paused: self.paused_since.is_some(),
        }
    }

    /// Queues the link's next frame if the writer is free.
    pub(super) fn flush(&mut self) {
        if let Some(link) = &mut self.link {
            self.writer.fill(|sink| {
                link.poll_transmit(sink);
            });
        }
        if !self.output().is_empty() {
            return;
        }
        if let Some(nonce) = self.pong.take() {
            self.send(&Frame::Pong(&nonce));
        } else if let Some(goodbye) = self.goodbye.take() {
            self.send(&Frame::Goodbye(goodbye));
        }
    }

    /// The id for the next request.
    pub(super) fn next_id(&self) -> u64 {
        self.next_id
    }

    /// Takes an id that no request will use.
    pub(super) fn skip_id(&mut self) -> u64 {
        self.next_id += 1;
        self.next_id - 1
    }

    /// Queues a frame. The writer must be free.
    pub(super) fn send(&mut self, frame: &Frame<'_>) {
        if let Frame::Publish(_) | Frame::Subscribe(_) | Frame::SubscribePaced(_) = frame {
            self.next_id += 1;
        }
        let bytes = self.writer.fill(|sink| frame.encode_framed_to(sink));
        if let Some(link) = &mut self.link {
            link.handle_queued(bytes);
        }
    }

    /// Lends the output buffer while it is free.
    pub(super) fn spare(&mut self) -> Option<&mut [u8]> {
        self.writer.spare()
    }

    pub(super) fn output(&self) -> &[u8] {
        self.writer.unwritten()
    }

    pub(super) fn handle_written(&mut self, now: Now, bytes: usize) {
        let bytes = self.writer.advance(bytes);
        if let Some(link) = &mut self.link {
            link.handle_written(now, bytes);
        }
    }

    pub(super) fn handle_timeout(&mut self, now: Instant) -> Result<(), LinkError> {
        self.link
            .as_mut()
            .map_or(Ok(()), |link| link.handle_timeout(now))
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        soonest(
            self.dial_at,
            self.link.as_ref().and_then(Link::poll_timeout),
        )
    }

    pub(super) fn poll_event(&mut self, now: Instant) -> Option<Event<'static>> {
        if let Some((reason, error)) = self.close.take() {
            return Some(Event::Close { reason, error });
        }
        if core::mem::take(&mut self.owes_skew) {
            let ahead_ms = self.established()?.ahead_ms;
            return Some(Event::ClocksDisagree { ahead_ms });
        }
        self.dial_at.take_if(|at| *at <= now).map(|_| Event::Dial)
    }
}

/// The wait for a frame that the station owes.
#[derive(Clone, Copy)]
pub(super) struct Deadline {
    timer: AnswerTimer,
    pub(super) at: Instant,
}

impl Deadline {
    pub(super) fn start(clock: ReadClock) -> Self {
        Self {
            timer: AnswerTimer::start(clock),
            at: clock.now.saturating_add(STATION_TIMEOUT),
        }
    }

    /// Returns whether the time is up. A pause in reading extends the wait.
    pub(super) fn has_passed(&mut self, clock: ReadClock) -> bool {
        if clock.now >= self.at {
            self.at = self
                .timer
                .check(clock, self.at, STATION_TIMEOUT)
                .unwrap_or(self.at);
        }
        clock.now >= self.at
    }
}
