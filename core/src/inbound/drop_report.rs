//! Merges repeated drops into one notice per reason.
//!
//! A node drops incoming publications when it is overloaded, and a notice for each would fill the
//! reader's queue. The first drop therefore opens a *report*, and later drops for the same reason
//! add to it. The report ends after [`QUIET`] without a drop, or after [`LONGEST`] if the drops
//! continue. Every drop is counted in exactly one report. If the slots run out, a report ends
//! early.

use crate::base::time::{Duration, Instant, Now, WallMs};

/// A report ends after this long without another drop.
pub const QUIET: Duration = Duration::from_secs(1);

/// The maximum duration of a report. Later drops start a new one.
pub const LONGEST: Duration = Duration::from_secs(10);

/// The maximum number of distinct publishers that a report counts.
pub const PUBLISHERS: usize = 8;

/// One slot of the storage of [`DropReports`].
pub type ReportSlot<R> = Option<OpenReport<R>>;

/// A report that is still counting drops.
#[derive(Clone, Copy, Debug)]
pub struct OpenReport<R> {
    dropped: Dropped<R>,
    publishers: [u64; PUBLISHERS],
    started_at: Instant,
    last: Instant,
}

/// A finished report.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Dropped<R> {
    /// Why the facts were dropped.
    pub reason: R,
    /// The exact number of dropped facts.
    pub count: u64,
    /// The number of their publishers. [`PUBLISHERS`] means that many or more.
    pub publishers: u32,
    /// The earliest wall time of a drop.
    pub from: WallMs,
    /// The latest wall time of a drop.
    pub to: WallMs,
}

/// The open drop reports of one subscription, by reason.
///
/// ```
/// use tidings::inbound::drop_report::{DropReports, ReportSlot};
/// use tidings::{Instant, Now, WallMs};
///
/// let slots: [ReportSlot<&str>; 2] = [None; 2];
/// let mut reports = DropReports::new(slots);
/// let at = |ms| Now::new(Instant::from_millis(ms), WallMs::new(ms));
/// assert!(reports.record(at(0), "full", 7, 1).is_none());
/// assert!(reports.record(at(900), "full", 8, 1).is_none());
/// assert_eq!(reports.poll_timeout(), Some(Instant::from_millis(1900)));
/// let dropped = reports.handle_timeout(Instant::from_millis(1900)).unwrap();
/// assert_eq!((dropped.count, dropped.publishers), (2, 2));
/// ```
#[derive(Debug)]
pub struct DropReports<R, S> {
    slots: S,
    reason: core::marker::PhantomData<fn() -> R>,
}

impl<R: Copy + Eq, S: AsRef<[ReportSlot<R>]> + AsMut<[ReportSlot<R>]>> DropReports<R, S> {
    /// Uses one slot per reason. If the slots run out, the report that is due first ends early.
    pub fn new(slots: S) -> Self {
        Self {
            slots,
            reason: core::marker::PhantomData,
        }
    }

    /// Counts dropped facts. `publisher` is any number that identifies their publisher.
    ///
    /// Returns a report that ends as a result: an overdue one for the same reason, or one that was
    /// evicted. Without slots, every call returns its own report.
    pub fn record(
        &mut self,
        now: Now,
        reason: R,
        publisher: u64,
        count: u64,
    ) -> Option<Dropped<R>> {
        let slots = self.slots.as_mut();
        let same = slots
            .iter()
            .position(|slot| slot.is_some_and(|report| report.dropped.reason == reason));
        if let Some(report) = same.and_then(|index| slots[index].as_mut())
            && report.deadline() > now.mono
        {
            report.add(now, publisher, count);
            return None;
        }
        let fresh = OpenReport::begin(now, reason, publisher, count);
        let index = same
            .or_else(|| slots.iter().position(Option::is_none))
            .or_else(|| soonest_end(slots));
        match index {
            Some(index) => slots[index].replace(fresh).map(|report| report.dropped),
            None => Some(fresh.dropped),
        }
    }

    /// Ends the earliest report that is due. Call until it returns `None`.
    pub fn handle_timeout(&mut self, now: Instant) -> Option<Dropped<R>> {
        let slots = self.slots.as_mut();
        let index = soonest_end(slots)?;
        if slots[index]?.deadline() > now {
            return None;
        }
        slots[index].take().map(|report| report.dropped)
    }

    /// Ends the earliest report without waiting for its deadline. Call until it returns `None`.
    pub fn finish(&mut self) -> Option<Dropped<R>> {
        let slots = self.slots.as_mut();
        let index = soonest_end(slots)?;
        slots[index].take().map(|report| report.dropped)
    }

    /// The next deadline.
    pub fn poll_timeout(&self) -> Option<Instant> {
        let slots = self.slots.as_ref();
        Some(slots[soonest_end(slots)?]?.deadline())
    }
}

impl<R: Copy> OpenReport<R> {
    fn begin(now: Now, reason: R, publisher: u64, count: u64) -> Self {
        let mut publishers = [0; PUBLISHERS];
        publishers[0] = publisher;
        Self {
            dropped: Dropped {
                reason,
                count,
                publishers: 1,
                from: now.wall,
                to: now.wall,
            },
            publishers,
            started_at: now.mono,
            last: now.mono,
        }
    }

    fn add(&mut self, now: Now, publisher: u64, count: u64) {
        let dropped = &mut self.dropped;
        dropped.count = dropped.count.saturating_add(count);
        dropped.from = dropped.from.min(now.wall);
        dropped.to = dropped.to.max(now.wall);
        let known = dropped.publishers as usize;
        if known < PUBLISHERS && !self.publishers[..known].contains(&publisher) {
            self.publishers[known] = publisher;
            dropped.publishers += 1;
        }
        self.last = self.last.max(now.mono);
    }

    fn deadline(&self) -> Instant {
        self.last
            .saturating_add(QUIET)
            .min(self.started_at.saturating_add(LONGEST))
    }
}

/// The slot whose report is due first. The lowest index wins a tie.
fn soonest_end<R: Copy>(slots: &[ReportSlot<R>]) -> Option<usize> {
    let deadline = |index: &usize| slots[*index].map(|report| report.deadline());
    (0..slots.len())
        .filter(|index| slots[*index].is_some())
        .min_by_key(deadline)
}

#[cfg(test)]
mod tests;
