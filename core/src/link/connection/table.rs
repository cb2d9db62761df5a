//! All connections of one client or station, with their deadlines and counters.
//!
//! The table lets its owner, the client or the station, treat many links as one source of timers
//! and actions. Each connection has at most one registered deadline, which may fire early but not
//! late. The driver gets one `Ready` for a connection's output, and no other until it has drained
//! that output.
//!
//! If a peer sends requests without reading their answers, the table stops reading from it at
//! `max_answers`. The table ends no connection by itself. It returns a timeout or a framing error
//! to the owner, which has its own state to clean up.

use alloc::collections::VecDeque;

use super::runs::{OpenRun, Runs};
use super::{Connection, Ending, NextFrame};
use crate::base::deadlines::Deadlines;
use crate::base::time::{Instant, Now};
use crate::code::CloseReason;
use crate::collections::arena::Arena;
use crate::link::flow::Intake;
use crate::link::{Binding, Link, LinkSettings};
use crate::wire::Frame;
use crate::wire::capability::{FLOW_CONTROL, SLOW_LINKS};
use crate::{LinkError, LinkId, Misuse, NodeId};

/// Per-connection state that has an output queue of its own.
pub(crate) trait PendingOutput {
    fn has_output(&self) -> bool;
}

/// The compact form of the actions that concern a link. A fan-out queues one per link.
#[derive(Clone, Copy, Debug)]
pub(crate) enum LinkAction {
    Ready(LinkId),
    Close(LinkId, CloseReason),
}

/// Totals over all connections, for the owner's status.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ConnectionCounts {
    pub(crate) links_failed: u64,
    pub(crate) key_mismatches: u64,
    pub(crate) stray_pongs: u64,
    pub(crate) unknown_frames: u64,
    pub(crate) clock_jumps: u64,
}

/// A table of connections. Methods ignore a `LinkId` that has been removed.
///
/// A connection ends in three steps. [`stop`](Self::stop) ends its protocol activity,
/// [`request_close`](Self::request_close) asks the driver to close the transport, and
/// [`remove`](Self::remove) follows when the driver reports that the transport is down.
#[derive(Debug)]
pub(crate) struct Connections<T> {
    settings: LinkSettings,
    /// The number of unsent answers at which a connection is paused.
    max_answers: usize,
    table: Arena<LinkId, Connection<T>>,
    deadlines: Deadlines<LinkId>,
    runs: Runs,
    counts: ConnectionCounts,
}

impl<T: PendingOutput> Connections<T> {
    pub(crate) fn new(settings: LinkSettings, max_answers: usize) -> Self {
        Self {
            settings: LinkSettings {
                capabilities: settings.capabilities | FLOW_CONTROL | SLOW_LINKS,
                ..settings
            },
            max_answers,
            table: Arena::default(),
            deadlines: Deadlines::default(),
            runs: Runs::default(),
            counts: ConnectionCounts::default(),
        }
    }

    /// Announces a capability on all later connections.
    pub(crate) fn add_capability(&mut self, bit: u64) {
        self.settings.capabilities |= bit;
    }

    /// Adds an outgoing connection. Its first frame is queued, so the caller marks it ready.
    pub(crate) fn dial(
        &mut self,
        now: Now,
        expected: Option<NodeId>,
        binding: Binding,
        nonce: [u8; 32],
        state: T,
    ) -> Result<LinkId, Misuse> {
        let link = Link::dial(now.mono, self.settings, expected, binding, nonce);
        self.insert(now, link, state)
    }

    /// Adds an incoming connection.
    pub(crate) fn accept(
        &mut self,
        now: Now,
        binding: Binding,
        nonce: [u8; 32],
        state: T,
    ) -> Result<LinkId, Misuse> {
        let link = Link::accept(now.mono, self.settings, binding, nonce);
        self.insert(now, link, state)
    }

    fn insert(
        &mut self,
        now: Now,
        link: Result<Link, LinkError>,
        state: T,
    ) -> Result<LinkId, Misuse> {
        let link = link.map_err(|_| Misuse::LocalNotAllowed)?;
        let id = self.table.insert(Connection::new(now, link, state));
        self.update_deadline(id);
        Ok(id)
    }

    pub(crate) fn get(&self, link: LinkId) -> Option<&Connection<T>> {
        self.table.get(link)
    }

    pub(crate) fn get_mut(&mut self, link: LinkId) -> Option<&mut Connection<T>> {
        self.table.get_mut(link)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (LinkId, &Connection<T>)> {
        self.table.iter()
    }

    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = (LinkId, &mut Connection<T>)> {
        self.table.iter_mut()
    }

    /// The identity of the node or station at the other end, if the link is established.
    pub(crate) fn remote_id(&self, link: LinkId) -> Option<NodeId> {
        Some(self.get(link)?.peer()?.id)
    }

    /// Whether the peer of a link has announced [`FLOW_CONTROL`].
    pub(crate) fn has_flow_control(&self, link: LinkId) -> bool {
        self.supports(link, FLOW_CONTROL)
    }

    /// Whether both sides of a link have announced a capability.
    pub(crate) fn supports(&self, link: LinkId, bit: u64) -> bool {
        self.capabilities(link) & bit != 0
    }

    /// The capability bits that both sides of a link have announced.
    pub(crate) fn capabilities(&self, link: LinkId) -> u64 {
        self.get(link)
            .map_or(0, |connection| connection.link.capabilities())
    }

    pub(crate) fn len(&self) -> usize {
        self.table.len()
    }

    pub(crate) fn counts(&self) -> ConnectionCounts {
        self.counts
    }

    /// Returns the frame at the front of `input`.
    ///
    /// Reading pauses if the owner sets `pause`, or if the peer is not reading its answers. The
    /// input of a connection that has ended is discarded.
    pub(crate) fn next_frame<'a>(
        &mut self,
        now: Now,
        link: LinkId,
        pause: bool,
        input: &mut &'a [u8],
    ) -> Result<NextFrame<'a>, LinkError> {
        let Some(connection) = self.table.get_mut(link) else {
            *input = &[];
            return Ok(NextFrame::Stop(Intake::Open));
        };
        let pause = pause || connection.queued_answers >= self.max_answers;
        connection.next_frame(now, pause, input)
    }

    /// Expands the run at the front of a link's input. [`close_run`](Self::close_run) must follow.
    pub(crate) fn open_run(&mut self, link: LinkId, run: &Frame<'_>) -> Result<OpenRun, LinkError> {
        let connection = self.table.get(link).ok_or(LinkError::UnexpectedFrame)?;
        let (handled, max_frame) = (connection.run_handled, connection.link.frame_cap());
        self.runs.open(link, (run, handled), max_frame)
    }

    /// Remembers how far a link has come in its run.
    pub(crate) fn close_run(&mut self, link: LinkId, run: OpenRun) {
        let handled = self.runs.close(link, run);
        if let Some(connection) = self.table.get_mut(link) {
            connection.run_handled = handled;
        }
    }

    /// How many frames of the run at the front of a link's input have been handled.
    #[cfg(feature = "__sim")]
    pub(crate) fn run_handled(&self, link: LinkId) -> u8 {
        self.get(link).map_or(0, |found| found.run_handled)
    }

    /// Frees the buffers for runs.
    pub(crate) fn sweep(&mut self) {
        self.runs = Runs::default();
    }

    /// Handles a frame about the link itself. Any other frame is counted as unknown.
    pub(crate) fn handle_other_frame(&mut self, now: Now, link: LinkId, frame: &Frame<'_>) {
        let Some(connection) = self.table.get_mut(link) else {
            return;
        };
        match *frame {
            Frame::Ping(nonce) => {
                connection.answer(&Frame::Pong(nonce));
                let is_from_node = connection.node_interval().is_some();
                if is_from_node && connection.link.keepalive.handle_node_probe(now.mono) {
                    connection.probe(now);
                }
                connection.add_probe_to_packet(now);
            }
            Frame::Pong(nonce) => {
                self.counts.stray_pongs += u64::from(!connection.handle_pong(now, nonce));
            }
            Frame::Received(bytes) => _ = connection.handle_received(now.mono, bytes),
            Frame::Keepalive { interval_ms, .. } => connection.handle_keepalive(interval_ms),
            _ => self.counts.unknown_frames += 1,
        }
    }

    /// Updates the deadline of a connection and announces its output. Call this after input.
    pub(crate) fn refresh(&mut self, link: LinkId, actions: &mut VecDeque<impl From<LinkAction>>) {
        self.update_deadline(link);
        self.mark_ready(link, actions);
    }

    /// Queues a `Ready` if the connection has output that the driver does not know of.
    pub(crate) fn mark_ready(
        &mut self,
        link: LinkId,
        actions: &mut VecDeque<impl From<LinkAction>>,
    ) {
        if self.get_mut(link).is_some_and(Connection::needs_ready) {
            actions.push_back(LinkAction::Ready(link).into());
        }
    }

    /// Records that the transport accepted `bytes`, and returns the connection.
    #[inline]
    pub(crate) fn handle_written(
        &mut self,
        now: Now,
        link: LinkId,
        bytes: usize,
    ) -> Option<&mut Connection<T>> {
        let connection = self.table.get_mut(link)?;
        let probe_was_queued = connection.link.probe_waits();
        connection.link.handle_written(now, bytes);
        if probe_was_queued && !connection.link.probe_waits() {
            schedule(&mut self.deadlines, link, connection);
        }
        Some(connection)
    }

    /// Ends a connection and returns it for the owner's cleanup. `None` if it had already ended.
    pub(crate) fn stop(&mut self, link: LinkId, ending: Ending) -> Option<&mut Connection<T>> {
        let connection = self.table.get_mut(link).filter(|found| !found.closed)?;
        connection.close(ending);
        self.deadlines.cancel(connection.deadline.take(), link);
        if let Ending::Error(error) = ending {
            self.counts.links_failed += 1;
            self.counts.key_mismatches += u64::from(error == LinkError::KeyMismatch);
        }
        Some(connection)
    }

    /// Asks the driver to send the last frames of a stopped connection and to close it.
    pub(crate) fn request_close(
        &mut self,
        link: LinkId,
        reason: CloseReason,
        actions: &mut VecDeque<impl From<LinkAction>>,
    ) {
        self.mark_ready(link, actions);
        actions.push_back(LinkAction::Close(link, reason).into());
    }

    /// Removes a stopped connection.
    pub(crate) fn remove(&mut self, link: LinkId) -> Option<Connection<T>> {
        self.table.remove(link)
    }

    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        self.deadlines.next()
    }

    /// Handles one due deadline. If a link has timed out, the owner must end it with the error.
    pub(crate) fn handle_timeout(
        &mut self,
        now: Now,
        actions: &mut VecDeque<impl From<LinkAction>>,
    ) -> Option<(LinkId, LinkError)> {
        let link = self.deadlines.pop_due(now.mono)?;
        let connection = self.table.get_mut(link)?;
        connection.deadline = None;
        if let Err(error) = connection.handle_timeout(now) {
            return Some((link, error));
        }
        self.refresh(link, actions);
        None
    }

    /// Probes every peer at once, because the process was suspended.
    pub(crate) fn probe_all(&mut self, now: Now, actions: &mut VecDeque<impl From<LinkAction>>) {
        self.counts.clock_jumps += 1;
        for (link, connection) in self.table.iter_mut() {
            if connection.is_live() {
                connection.link.handle_suspect(now.mono);
                connection.queue_probe(now);
            }
            schedule(&mut self.deadlines, link, connection);
            if connection.needs_ready() {
                actions.push_back(LinkAction::Ready(link).into());
            }
        }
    }

    fn update_deadline(&mut self, link: LinkId) {
        if let Some(connection) = self.table.get_mut(link) {
            schedule(&mut self.deadlines, link, connection);
        }
    }

    /// The number of registered deadlines.
    pub(crate) fn timers(&self) -> usize {
        self.deadlines.len()
    }

    /// Allocated bytes. `of_state` returns the bytes that one `T` has allocated.
    pub(crate) fn memory(&self, of_state: impl Fn(&T) -> usize) -> usize {
        let each = self
            .iter()
            .map(|(_, one)| one.memory() + of_state(&one.state));
        self.table.memory() + self.runs.memory() + each.sum::<usize>()
    }
}

/// Registers the deadline of a connection if it has become earlier.
///
/// A deadline that has become later stays in place and fires early, which saves an update for
/// every frame.
fn schedule<T>(deadlines: &mut Deadlines<LinkId>, link: LinkId, connection: &mut Connection<T>) {
    if !connection.closed {
        let at = connection.poll_timeout();
        deadlines.advance(link, &mut connection.deadline, at);
    }
}
