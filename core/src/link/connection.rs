//! Turns the bytes of one connection into frames for its *owner*, a client or a station, so that
//! both share the code for framing, handshakes and timeouts.
//!
//! A [`Connection`] wraps a [`Link`], which has the handshake and the keepalive. It splits the
//! input into frames, and records when its owner pauses reading, so that timeouts can leave that
//! time out. It also has a priority queue, in which handshake frames, probes (pings) and answers go
//! ahead of the owner's other output. Consecutive acceptances of publications can share one frame
//! if the peer supports that. [`Connections`] holds all connections of one owner, with their
//! deadlines.
//!
//! A bad frame or a timeout is returned to the owner as a `LinkError`, and the owner stops the
//! connection with an `Ending`. The connection then queues its last frame, if the peer is to get
//! one, and discards all further input.

mod receipts;
mod runs;
mod slow;
mod table;

use alloc::boxed::Box;
use alloc::vec::Vec;

use self::receipts::Receipts;
pub(crate) use self::runs::OpenRun;
use self::slow::SlowLink;
pub(crate) use self::table::{Connections, LinkAction, PendingOutput};
use super::answer_timer::STATION_TIMEOUT;
use super::traffic::{MIN_ADVANCE, Traffic};
use super::transit::TransitTime;
use crate::LinkError;
use crate::base::time::{Duration, Instant, Now, WallMs, soonest};
use crate::code::{CloseReason, DiagnosticCode, HandshakeRefusal};
use crate::crypto::Signer;
use crate::link::flow::Intake;
use crate::link::{HandshakeStep, Link, PROBE_EVERY, Peer};
use crate::wire::{
    Frame, FrameSplit, Goodbye, MAX_BATCH, NUMBER_LIMIT, PublishedRun, Role, capability, next_frame,
};

/// The largest capacity that an empty priority queue retains, in bytes.
const RETAINED_CAPACITY: usize = 64 * 1024;

/// The clock drift, or the lateness of a deadline, that indicates a suspended process.
const SLEEP_THRESHOLD: Duration = Duration::from_secs(10);

/// Whether the process was suspended between two inputs.
///
/// Either the two clocks drifted apart, or the deadline `due` is long past. A step of the wall
/// clock looks the same as a suspension.
pub(crate) fn slept(before: Now, now: Now, due: impl FnOnce() -> Option<Instant>) -> bool {
    let is_long_past = |time| now.mono.saturating_since(time) > SLEEP_THRESHOLD;
    has_jumped(before, now) || is_long_past(before.mono) && due().is_some_and(is_long_past)
}

/// Whether the wall clock has jumped against the monotonic clock between two inputs.
#[inline]
pub(crate) fn has_jumped(before: Now, now: Now) -> bool {
    let waited = now.mono.saturating_since(before.mono);
    let wall = now.wall.since(before.wall);
    let drift = wall.abs_diff(i64::try_from(waited.as_millis()).unwrap_or(i64::MAX));
    u128::from(drift) > SLEEP_THRESHOLD.as_millis()
}

/// The front of a read buffer.
#[derive(Debug)]
pub(crate) enum NextFrame<'a> {
    /// A complete frame. The caller handles it and then advances the buffer by `taken` bytes.
    Frame { body: &'a [u8], taken: usize },
    /// An incomplete frame of at least `whole` bytes, including its length prefix.
    More { whole: usize },
    /// The connection is paused or closed.
    Stop(Intake),
}

/// The cause that ends a connection.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Ending {
    /// This side closes the connection. An established peer receives a `goodbye`.
    Local(CloseReason),
    /// This side detected an error. The peer receives a `goodbye` or a handshake refusal.
    Error(LinkError),
    /// The peer sent a `goodbye`, or the transport ended. The peer receives nothing.
    Remote(CloseReason),
    /// The peer did not send a frame that it owed. The text is the detail of the `goodbye`.
    Unanswered(&'static str),
}

impl Ending {
    /// On the wire, a frame that has timed out is a `protocol_error`. Its usual cause is an outage
    /// and not a bug, so both sides report it as a loss of liveness.
    pub(crate) fn of_goodbye(goodbye: &Goodbye<'_>) -> Self {
        let error = LinkError::FrameTimeout;
        match (goodbye.reason, goodbye.detail) == (error.code(), error.text()) {
            true => Self::Remote(CloseReason::LivenessLost),
            false => Self::Remote(goodbye.reason),
        }
    }

    /// The reason that this side reports.
    pub(crate) fn reason(self) -> CloseReason {
        match self {
            Self::Local(reason) | Self::Remote(reason) => reason,
            Self::Error(LinkError::FrameTimeout) | Self::Unanswered(_) => CloseReason::LivenessLost,
            Self::Error(error) => error.code(),
        }
    }
}

/// One link with its queues, and the state `T` that its owner keeps for it.
#[derive(Debug)]
pub(crate) struct Connection<T> {
    pub(crate) link: Link,
    pub(crate) state: T,
    /// Frames that precede all other output: the handshake, answers, probes and the `goodbye`.
    priority_out: Vec<u8>,
    /// Acceptances of consecutive publications, which will be encoded as one frame after
    /// `priority_out`. Until then, further acceptances can join them.
    accepted: Option<PublishedRun>,
    /// How many frames of the run at the front of the input have been handled.
    run_handled: u8,
    /// The number of answers in `priority_out` and `accepted`.
    queued_answers: usize,
    /// Whether the driver has received `Ready` and has not drained the output yet.
    ready: bool,
    /// Whether the handshake ever completed.
    was_established: bool,
    /// Whether the connection has ended. Only `priority_out` is still sent then.
    closed: bool,
    /// The deadline that is registered in [`Connections`].
    deadline: Option<Instant>,
    since: Now,
    /// The round trip during the handshake.
    round_trip: Duration,
    transit: TransitTime,
    receipts: Receipts,
    /// Present on an established link with the capability `slow_links`.
    slow: Option<Box<SlowLink>>,
    last_received: Option<Now>,
    /// The total length of finished pauses. A silent peer adds nothing here, so a peer cannot
    /// extend its own deadlines.
    paused_total: Duration,
    /// The start of the current pause.
    paused_since: Option<Instant>,
}

impl<T> Connection<T> {
    fn new(now: Now, link: Link, state: T) -> Self {
        let mut connection = Self {
            link,
            state,
            priority_out: Vec::new(),
            accepted: None,
            run_handled: 0,
            queued_answers: 0,
            ready: false,
            was_established: false,
            closed: false,
            deadline: None,
            since: now,
            round_trip: Duration::ZERO,
            transit: TransitTime::new(now),
            receipts: Receipts::new(now.mono),
            slow: None,
            last_received: None,
            paused_total: Duration::ZERO,
            paused_since: None,
        };
        connection.queue_link_frames();
        connection
    }

    /// Whether the handshake is complete and the connection has not ended.
    pub(crate) fn is_live(&self) -> bool {
        self.link.is_up() && !self.closed
    }

    pub(crate) fn peer(&self) -> Option<&Peer> {
        self.link.peer()
    }

    fn next_frame<'a>(
        &mut self,
        now: Now,
        pause: bool,
        input: &mut &'a [u8],
    ) -> Result<NextFrame<'a>, LinkError> {
        if self.closed {
            *input = &[];
            let error = self.link.error();
            return error.map_or(Ok(NextFrame::Stop(Intake::Open)), Err);
        }
        let buffered = input.len();
        self.count_input(now.mono, buffered);
        self.pause(now, pause);
        if pause {
            return Ok(NextFrame::Stop(Intake::Paused));
        }
        // The transport must acknowledge this input, and a node's probe can carry that. It goes
        // ahead of the frame, so that its place does not depend on where the input was cut.
        if self.link.settings.role == Role::Node {
            self.add_probe_to_packet(now);
        }
        match next_frame(input, self.link.frame_cap())? {
            FrameSplit::Frame { body, taken } => {
                self.last_received = Some(now);
                self.link.handle_partial(now.mono, false);
                Ok(NextFrame::Frame { body, taken })
            }
            FrameSplit::More(missing) => {
                if let Some(slow) = &mut self.slow {
                    slow.handle_partial(&mut self.link);
                }
                self.link.handle_partial(now.mono, buffered > 0);
                let whole = buffered + missing;
                Ok(NextFrame::More { whole })
            }
        }
    }

    #[inline]
    fn count_input(&mut self, now: Instant, buffered: usize) {
        let new = self.receipts.handle_buffer(now, buffered);
        if let Some(slow) = self.slow.as_mut().filter(|_| new > 0) {
            slow.traffic.handle_arrived(now, new);
        }
    }

    /// Queues a `received` if one is due.
    fn queue_report(&mut self, now: Instant) {
        if self.slow.is_some()
            && let Some(bytes) = self.receipts.take_report(now)
        {
            self.answer(&Frame::Received(bytes));
        }
    }

    /// Handles one handshake frame, and returns whether it established the connection.
    ///
    /// On an accepted connection, `admit` decides whether the verified peer may connect.
    pub(crate) fn handshake(
        &mut self,
        now: Now,
        body: &[u8],
        signer: &dyn Signer,
        admit: impl FnOnce(&Peer) -> Result<(), HandshakeRefusal>,
    ) -> Result<bool, LinkError> {
        let result = match self.link.handle_frame(now, body, signer) {
            Ok(HandshakeStep::Verified(peer)) => match admit(&peer) {
                Ok(()) => self.link.admit(signer),
                Err(refusal) => Err(self.link.refuse(refusal)),
            },
            step => step.map(drop),
        };
        self.queue_link_frames();
        if self.link.is_up() {
            self.establish(now);
        }
        result.map(|()| self.was_established)
    }

    fn establish(&mut self, now: Now) {
        // A dialler has waited for the `challenge` and the `hello`, and its peer for the `connect`.
        let has_dialled = self.peer().is_some_and(|peer| peer.mesh.is_some());
        let round_trips = if has_dialled { 2 } else { 1 };
        self.round_trip = now.mono.saturating_since(self.since.mono) / round_trips;
        self.transit = TransitTime::new(now);
        self.since = now;
        self.was_established = true;
        if self.link.capabilities() & capability::SLOW_LINKS != 0 {
            let traffic = Traffic::new(now.mono, self.round_trip, self.link.frame_cap());
            self.slow = Some(Box::new(SlowLink::new(traffic)));
            let every = self.link.probe_every();
            // A station's interval matters to its peer only if it calls for more frequent reports.
            if self.link.settings.role == Role::Node || every < PROBE_EVERY {
                self.state_interval(now, every);
            }
        }
    }

    fn state_interval(&mut self, now: Now, every: Duration) {
        self.queue(&Frame::Keepalive {
            interval_ms: every.as_millis() as u64,
            wall: now.wall.min(WallMs::new(NUMBER_LIMIT - 1)),
        });
    }

    /// Gives a node's new link a longer [`timeout`](Self::timeout), if it has `slow_links`.
    pub(crate) fn grow(&mut self, now: Now, timeout: Duration) {
        if let Some(slow) = &mut self.slow
            && let Some(every) = slow.grow(now.mono, &mut self.link, timeout)
        {
            self.state_interval(now, every);
        }
    }

    /// How long the peer may be silent while it owes an answer or the rest of a frame.
    pub(crate) fn timeout(&self) -> Duration {
        (self.slow.as_ref()).map_or(STATION_TIMEOUT, |slow| slow.traffic.timeout)
    }

    /// Queues the next probe now, unless one is under way.
    pub(crate) fn probe(&mut self, now: Now) {
        self.link.keepalive.hasten(now.mono);
        self.queue_probe(now);
    }

    /// Whether periodic frames may go early to share a packet.
    pub(crate) fn shares_packets(&self) -> bool {
        self.link.keepalive.shares_packets()
    }

    /// Queues a probe that is nearly due, because a packet is about to leave anyway. Returns
    /// whether the deadline may have changed.
    pub(crate) fn add_probe_to_packet(&mut self, now: Now) -> bool {
        let is_nearly_due = self.link.keepalive.is_nearly_due(now.mono);
        if is_nearly_due {
            self.probe(now);
        }
        is_nearly_due
    }

    /// Handles a `pong`, and returns whether it answers the outstanding probe.
    fn handle_pong(&mut self, now: Now, nonce: &[u8; 16]) -> bool {
        if !self.link.handle_pong(now, nonce) {
            return false;
        }
        self.transit.probe_answered();
        if let (Some(slow), Some(probe)) = (&mut self.slow, self.link.answered())
            && let Some(every) = slow.handle_probe_answered(&mut self.link, probe)
        {
            self.state_interval(now, every);
        }
        true
    }

    /// Handles a `received`, and returns whether it shows that the link advances.
    pub(crate) fn handle_received(&mut self, now: Instant, bytes: u64) -> bool {
        let slow = self.slow.as_mut();
        slow.is_some_and(|slow| slow.handle_received(now, &mut self.link, bytes))
    }

    fn handle_keepalive(&mut self, interval_ms: u64) {
        if let Some(slow) = &mut self.slow {
            let stated = slow.handle_keepalive(&mut self.link, interval_ms);
            self.receipts.handle_peer_interval(stated);
        }
    }

    fn poll_timeout(&self) -> Option<Instant> {
        let report = self.receipts.poll_timeout().filter(|_| self.slow.is_some());
        soonest(self.link.poll_timeout(), report)
    }

    fn handle_timeout(&mut self, now: Now) -> Result<(), LinkError> {
        if let Some(slow) = &mut self.slow {
            slow.extend_deadlines(now.mono, &mut self.link);
        }
        self.link.handle_timeout(now.mono)?;
        self.queue_report(now.mono);
        self.queue_probe(now);
        Ok(())
    }

    /// Records whether a station waits for memory before it reads the rest of a frame.
    pub(crate) fn hold(&mut self, is_holding: bool) {
        self.receipts.is_holding = is_holding;
    }

    /// The traffic of a link with the capability `slow_links`.
    #[inline]
    pub(crate) fn traffic(&self) -> Option<&Traffic> {
        Some(&self.slow.as_ref()?.traffic)
    }

    /// The probe interval that a node has stated, as far as a station follows it.
    pub(crate) fn node_interval(&self) -> Option<Duration> {
        self.slow.as_ref()?.node_interval
    }

    pub(crate) fn round_trip(&self) -> Duration {
        self.round_trip
    }

    /// The bytes that have arrived and have not been consumed.
    pub(crate) fn buffered(&self) -> usize {
        self.receipts.buffered()
    }

    /// Whether a good part of a frame has arrived, and its rest is outstanding.
    pub(crate) fn is_within_long_frame(&self) -> bool {
        self.buffered() as u64 >= MIN_ADVANCE && !self.is_paused()
    }

    /// The number of bytes that have arrived.
    pub(crate) fn arrived(&self) -> u64 {
        self.receipts.received()
    }

    /// When the last byte arrived.
    pub(crate) fn last_arrival(&self) -> Instant {
        self.receipts.arrived_at()
    }

    /// Records whether this side has stopped reading.
    pub(crate) fn pause(&mut self, now: Now, paused: bool) {
        self.link.handle_paused(now.mono, paused);
        if paused {
            self.paused_since.get_or_insert(now.mono);
        } else if let Some(since) = self.paused_since.take() {
            self.paused_total += now.mono.saturating_since(since);
        }
    }

    pub(crate) fn is_paused(&self) -> bool {
        self.paused_since.is_some()
    }

    /// The total time for which reading has been paused.
    pub(crate) fn paused_time(&self, now: Instant) -> Duration {
        let since = self.paused_since.unwrap_or(now);
        self.paused_total
            .saturating_add(now.saturating_since(since))
    }

    /// The earliest time at which the peer can have sent the data that arrives now.
    pub(crate) fn sent_after(&self) -> Now {
        self.transit.sent_after()
    }

    /// When the last frame arrived.
    pub(crate) fn last_received(&self) -> Option<Now> {
        self.last_received
    }

    /// When the handshake completed. Until then, when it began.
    pub(crate) fn since(&self) -> Now {
        self.since
    }

    /// The bytes of the answers that the driver has not taken yet.
    pub(crate) fn unsent_answer_bytes(&self) -> usize {
        self.priority_out.len()
    }

    /// Queues an answer ahead of the owner's other output.
    pub(crate) fn answer(&mut self, frame: &Frame<'_>) {
        if !self.closed {
            self.queue_accepted();
            self.queue(frame);
            self.queued_answers += 1;
        }
    }

    /// Queues the answer to a `publish` that is not refused.
    #[inline]
    pub(crate) fn accept_publish(&mut self, id: u64, subscribers: u64) {
        if let Some(run) = &mut self.accepted
            && (run.id + u64::from(run.count), run.subscribers) == (id, subscribers)
            && usize::from(run.count) < MAX_BATCH
            && self.link.capabilities() & capability::RUNS != 0
        {
            run.count += 1;
        } else if !self.closed {
            self.queue_accepted();
            self.accepted = Some(PublishedRun {
                id,
                count: 1,
                subscribers,
            });
            self.queued_answers += 1;
        }
    }

    #[inline]
    fn queue_accepted(&mut self) {
        match self.accepted.take() {
            Some(run) if run.count == 1 => self.queue(&Frame::Published(run.first())),
            Some(run) => self.queue(&Frame::PublishedRun(run)),
            None => {}
        }
    }

    fn queue(&mut self, frame: &Frame<'_>) {
        let before = self.priority_out.len();
        frame.encode_framed(&mut self.priority_out);
        self.link.handle_queued(self.priority_out.len() - before);
    }

    /// Whether the driver has written everything that was queued here.
    pub(crate) fn is_written(&self) -> bool {
        self.accepted.is_none() && self.link.written() == self.link.queued()
    }

    /// Queues the handshake frames and probes that the link has ready.
    fn queue_link_frames(&mut self) {
        self.queue_accepted();
        while self.link.poll_transmit(&mut self.priority_out) {}
    }

    /// Queues a probe if one is due.
    fn queue_probe(&mut self, now: Now) {
        let before = self.link.probes().sent;
        self.queue_link_frames();
        if self.link.probes().sent != before {
            self.transit.probe_sent(now);
            if let Some(slow) = &mut self.slow {
                slow.handle_probe_queued(&self.link);
            }
        }
    }

    /// Moves the priority frames to `out`, and returns whether there were any.
    ///
    /// The link has counted these bytes. The owner counts all other output with
    /// [`Link::handle_queued`].
    #[inline]
    pub(crate) fn take_priority(&mut self, out: &mut Vec<u8>) -> bool {
        self.queue_accepted();
        if self.priority_out.is_empty() {
            return false;
        }
        out.append(&mut self.priority_out);
        self.queued_answers = 0;
        if self.priority_out.capacity() > RETAINED_CAPACITY {
            self.priority_out = Vec::new();
        }
        true
    }

    /// Marks the connection as closed and queues its last frame.
    fn close(&mut self, ending: Ending) {
        self.queue_accepted();
        let goodbye = match ending {
            Ending::Local(reason) => self.link.is_up().then_some((reason, "")),
            Ending::Error(error) => {
                self.link.fail(error);
                self.queue_link_frames();
                self.was_established.then_some((error.code(), error.text()))
            }
            Ending::Remote(_) => None,
            Ending::Unanswered(detail) => Some((ending.reason(), detail)),
        };
        if let Some((reason, detail)) = goodbye {
            Frame::Goodbye(Goodbye { reason, detail }).encode_framed(&mut self.priority_out);
        }
        self.closed = true;
    }

    /// The code and text under which the end of this connection is reported.
    pub(crate) fn diagnose(&self, reason: CloseReason) -> (DiagnosticCode, &'static str) {
        let code = match reason {
            _ if !self.was_established => DiagnosticCode::HandshakeFailed,
            CloseReason::LivenessLost => DiagnosticCode::LivenessLost,
            CloseReason::ProtocolError => DiagnosticCode::ProtocolError,
            _ => DiagnosticCode::LinkDown,
        };
        (
            code,
            self.link
                .error()
                .map_or_else(|| reason.text(), LinkError::text),
        )
    }

    /// Allocated bytes, without those of `state`.
    pub(crate) fn memory(&self) -> usize {
        self.priority_out.capacity() + self.slow.as_deref().map_or(0, size_of_val)
    }
}

impl<T: PendingOutput> Connection<T> {
    /// Whether the driver needs a `Ready` for this connection. The caller must then queue one.
    #[inline]
    pub(crate) fn needs_ready(&mut self) -> bool {
        let has_priority = self.accepted.is_some() || !self.priority_out.is_empty();
        let needed = !self.ready && (has_priority || self.state.has_output());
        self.ready |= needed;
        needed
    }

    /// Ends a `poll_transmit` call, and returns whether more output follows.
    #[inline]
    pub(crate) fn finish_transmit(&mut self) -> bool {
        let more = self.state.has_output();
        self.ready &= more;
        more
    }
}
