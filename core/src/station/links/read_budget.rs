//! The memory budget for long incoming frames, which drivers buffer until they are complete.
//!
//! Without it, every link could make the driver buffer `max_frame` bytes at once. A link reserves
//! all of a frame beyond `FREE_BYTES` as soon as the length is known, so a frame that has its
//! budget never waits for more. If there is no room, the link pauses. Links receive the budget in
//! the order in which they asked for it.
//!
//! A slow link may keep its share for many minutes, so while other links wait, slow frames may hold
//! only half of the budget. Beyond that, the slowest link ends with `FrameTimeout`. So does a link
//! that holds budget and is paused for `MAX_STALL`.

use crate::api::limits::MemoryReport;
use crate::base::deadlines::Deadlines;
use crate::base::time::{Duration, Instant, soonest};
use crate::collections::btree::BTreeMap;
use crate::link::stall::FRAME_TIMEOUT;
use crate::{LinkError, LinkId};

/// The bytes of each frame that need no budget.
const FREE_BYTES: usize = 64 * 1024;
/// The total time for which a link may be paused while it holds budget.
const MAX_STALL: Duration = Duration::from_secs(30);
/// The interval at which waiting links retry.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);
/// Each time this many more links wait, another interval is added. This keeps retrying cheap.
const LINKS_PER_INTERVAL: usize = 1024;

/// The long frame that one link has begun.
#[derive(Debug, Default)]
struct Reservation {
    bytes: usize,
    /// The position in the queue. `None` once the bytes are granted.
    ticket: Option<u64>,
    /// When the link began to read with the granted bytes.
    reading_since: Option<Instant>,
    /// The link's total paused time when this frame first stalled.
    paused_before: Option<Duration>,
    stall_deadline: Option<Instant>,
}

#[derive(Debug, Default)]
pub(in crate::station) struct ReadBudget {
    limit: usize,
    used: usize,
    reservations: BTreeMap<LinkId, Reservation>,
    queue: BTreeMap<u64, LinkId>,
    /// The number of frames that have had to wait. It also numbers the tickets.
    delayed: u64,
    retry_at: Option<Instant>,
    stalls: Deadlines<LinkId>,
}

impl ReadBudget {
    pub(super) fn new(limit: usize) -> Self {
        Self {
            limit,
            ..Self::default()
        }
    }

    /// Reserves room for a frame of `length` bytes, and returns whether the link may read on.
    pub(super) fn reserve(&mut self, now: Instant, link: LinkId, length: usize) -> bool {
        if length <= FREE_BYTES {
            return true;
        }
        let reservation = self.reservations.entry(link).or_default();
        if reservation.bytes == 0 {
            reservation.bytes = length - FREE_BYTES;
            if self.queue.is_empty() && self.used + reservation.bytes <= self.limit {
                self.used += reservation.bytes;
            } else {
                self.delayed += 1;
                self.queue.insert(self.delayed, link);
                reservation.ticket = Some(self.delayed);
            }
        }
        let granted = reservation.ticket.is_none();
        if granted {
            reservation.reading_since.get_or_insert(now);
        }
        self.schedule_retry(now);
        granted
    }

    /// Ends the reservation of a link, and grants the free room to the next links in the queue.
    pub(super) fn release(&mut self, link: LinkId) {
        let Some(reservation) = self.reservations.remove(&link) else {
            return;
        };
        self.stalls.cancel(reservation.stall_deadline, link);
        if let Some(ticket) = reservation.ticket {
            self.queue.remove(&ticket);
        } else {
            self.used -= reservation.bytes;
        }
        while let Some(first) = self.queue.first_entry()
            && let Some(next) = self.reservations.get_mut(first.get())
            && self.used + next.bytes <= self.limit
        {
            self.used += next.bytes;
            next.ticket = None;
            first.remove();
        }
    }

    /// Limits how long a paused link may hold budget. `paused` is the link's total paused time.
    ///
    /// A pause stops the frame timeout, and a peer can cause one by not reading its answers.
    pub(super) fn check_stall(
        &mut self,
        now: Instant,
        link: LinkId,
        paused: Duration,
    ) -> Result<(), LinkError> {
        let reservation = self.reservations.get_mut(&link);
        let Some(reservation) = reservation.filter(|found| found.ticket.is_none()) else {
            return Ok(());
        };
        let stalled = paused.saturating_sub(*reservation.paused_before.get_or_insert(paused));
        let left = MAX_STALL.saturating_sub(stalled);
        if left.is_zero() {
            return Err(LinkError::FrameTimeout);
        }
        let at = Some(now.saturating_add(left));
        self.stalls
            .advance(link, &mut reservation.stall_deadline, at);
        Ok(())
    }

    /// Returns the link that must end, if others wait while slow frames hold over half the budget.
    ///
    /// It is the one whose frame would be complete last, so a frame that has come far is never
    /// given up for a newer one of the same speed. `received` returns a frame's bytes so far.
    pub(super) fn slowest_in_excess(
        &self,
        now: Instant,
        received: impl Fn(LinkId) -> Option<usize>,
    ) -> Option<LinkId> {
        if self.queue.is_empty() {
            return None;
        }
        let (mut held, mut slowest) = (0, None);
        for (&link, reservation) in &self.reservations {
            let age = now.saturating_since(reservation.reading_since.unwrap_or(now));
            let length = reservation.bytes + FREE_BYTES;
            if age >= FRAME_TIMEOUT
                && let Some(received) = received(link).filter(|received| *received < length)
            {
                let missing = (length - received) as u128;
                let time_left = age.as_millis() * missing / received.max(1) as u128;
                slowest = slowest.max(Some((time_left, link)));
                held += reservation.bytes;
            }
        }
        slowest
            .filter(|_| held > self.limit / 2)
            .map(|(_, link)| link)
    }

    fn schedule_retry(&mut self, now: Instant) {
        if self.retry_at.is_none() && !self.queue.is_empty() {
            let intervals = 1 + self.queue.len() / LINKS_PER_INTERVAL;
            let wait = RETRY_INTERVAL.saturating_mul(intervals as u32);
            self.retry_at = Some(now.saturating_add(wait));
        }
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        soonest(self.retry_at, self.stalls.next())
    }

    /// Renews the retry deadline, and returns a link whose stall must be checked.
    pub(super) fn handle_timeout(&mut self, now: Instant) -> Option<LinkId> {
        self.retry_at.take_if(|at| *at <= now);
        self.schedule_retry(now);
        let link = self.stalls.pop_due(now)?;
        self.reservations.get_mut(&link)?.stall_deadline = None;
        Some(link)
    }

    pub(super) fn timers(&self) -> usize {
        self.stalls.len()
    }

    pub(in crate::station) fn delayed(&self) -> u64 {
        self.delayed
    }

    pub(in crate::station) fn report_memory(&self, report: &mut MemoryReport) {
        let tables = self.reservations.len() * 96 + self.queue.len() * 32;
        report.add("read_bytes", self.used, self.limit, self.used + tables);
    }
}
