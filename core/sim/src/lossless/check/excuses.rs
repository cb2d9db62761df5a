//! The limits under which a reader may miss a publication, get it late, or get a notice.
//!
//! Each excuse needs a sign in the reader's stream, and a section of the manual states its limit.
//!
//! | Excuse | Required sign | Section |
//! |---|---|---|
//! | `may_lose` | A notice that covers the publication | history.md: History; mesh.md: Kept realms |
//! | `is_backdated` | A `Gap` that covers it | history.md: Wrong clocks |
//! | `is_traceless` | `Skipped`, once its sequence continues | guarantees.md: The end of a run |
//! | `is_closed` | `Skipped` | guarantees.md: Late facts |
//! | `is_overtaken`, `joins_twice` | `Skipped` or `late` | guarantees.md: Late facts |
//! | `is_outdated`, `is_stored_twice` | `late` | guarantees.md: Late facts |
//! | `may_repeat` | `late` in a named mesh | guarantees.md: Facts that arrive twice |
//! | `may_doubt`, `may_doubt_start` | `Gap` or `Skipped` | guarantees.md: Notices without a loss |
//! | `world::outstanding` | `Outstanding` | mesh.md: Outstanding peers |

use tidings::Notice;
use tidings::code::DropReason;
use tidings::internal::sim::MAX_UNREPORTED;
use tidings::{Instant, WallMs};

use super::{LIFETIME, Reader, epoch, has_expired, is_same_sequence, millis};
use crate::clock::START;
use crate::world::history::{Entry, Publication, Stored};
use crate::world::scenario::{Leaving, Op, Wants};

/// The tolerance for rounding errors, in milliseconds.
const ROUNDING: i64 = 2;

impl Reader<'_> {
    /// Whether publications can really be lost to this reader.
    pub(super) fn may_lose(&self) -> bool {
        let may_expire = self.plan.wants == Wants::Nothing && self.history.passed > LIFETIME;
        let mut ops = self.history.ops.iter();
        let has_lost_station = ops.any(|(_, op)| matches!(op, Op::Retire(_, Leaving::HasCrashed)));
        self.scenario.forgets || self.history.was_restored || may_expire || has_lost_station
    }

    /// Whether a notice says that a publication may be missing.
    pub(super) fn is_reported(&self, made: &Publication) -> bool {
        let stored = made.stored.iter().map(|stored| stored.at).max();
        let (first, last) = (millis(made.at), millis(stored.unwrap_or(made.at)));
        self.timed_notices().any(|(at, notice)| match notice {
            Notice::Gap { from, to, .. } => {
                from.since(START) - ROUNDING <= last && first <= to.since(START) + ROUNDING
            }
            Notice::Skipped { .. } => self.skips(notice, made),
            Notice::Dropped { reason, .. } => {
                *reason == DropReason::OutOfDate && has_expired(made, at)
            }
            _ => false,
        })
    }

    pub(super) fn skips(&self, notice: &Notice, made: &Publication) -> bool {
        let (Notice::Skipped { of, first, last }, Some((epoch, seq))) = (notice, made.place) else {
            return false;
        };
        self.history.nodes.get(&of.publisher) == Some(&made.node)
            && (of.epoch, self.scenario.topics.number(&of.topic)) == (epoch, made.topic)
            && (*first..=*last).contains(&seq)
    }

    /// Whether a publication is dated before the reader's start, by a clock that was turned back.
    pub(super) fn is_backdated(&self, made: &Publication) -> bool {
        let mut earlier = self.history.ops.iter().filter(|(at, _)| *at <= made.at);
        matches!(self.plan.wants, Wants::Since(_))
            && earlier.any(|(_, op)| matches!(op, Op::RestorePublisher(of) if *of == made.node))
    }

    pub(super) fn is_restored(&self, node: usize) -> bool {
        let mut ops = self.history.ops.iter();
        ops.any(|(_, op)| matches!(op, Op::RestorePublisher(of) if *of == node))
    }

    /// Whether a restored backup has taken a publication from the only disk that had it.
    pub(super) fn is_traceless(&self, made: &Publication) -> bool {
        self.scenario.is_kept() && made.stored.iter().all(|stored| stored.is_erased)
    }

    /// Whether a checkpoint has closed the hole of a skipped publication. History keeps them open.
    pub(super) fn is_closed(&self, made: &Publication) -> bool {
        self.has_resumed()
            && self.plan.wants == Wants::Nothing
            && self.notices().any(|notice| self.skips(notice, made))
    }

    fn has_resumed(&self) -> bool {
        let entries = self.entries.iter();
        let mut starts = entries.filter(|(_, entry)| matches!(entry, Entry::Start));
        starts.nth(1).is_some()
    }

    pub(super) fn may_skip(&self, made: &Publication) -> bool {
        self.is_overtaken(made) || self.joins_twice()
    }

    pub(super) fn may_be_late(&self, made: &Publication) -> bool {
        self.may_skip(made) || self.is_stored_twice(made) || self.is_outdated(made)
    }

    /// Whether a station of the reader has stored a later publication of the lane without having
    /// this one. The rule `overtaking` checks that the publisher has not caused that.
    pub(super) fn is_overtaken(&self, made: &Publication) -> bool {
        let all = self.history.publications.iter();
        let later = all.filter(|of| (of.node, of.topic) == (made.node, made.topic));
        let later = later.filter(|of| of.place > made.place);
        let lacks = |next: &Stored| {
            let mut entries = made.stored.iter().filter(|of| of.station == next.station);
            !entries.any(|of| of.is_before(next) && !of.is_erased && of.removed.is_none())
        };
        let mut entries = later.flat_map(|of| &of.stored);
        entries.any(|next| self.stations.contains(&next.station) && lacks(next))
    }

    /// Whether two stations can begin the stream at different publications.
    fn joins_twice(&self) -> bool {
        let has_one_start = self.plan.wants == Wants::Oldest && self.history.passed <= LIFETIME;
        self.stations.len() > 1 && !has_one_start
    }

    /// Whether a restarted station has stored a resent copy behind later publications.
    fn is_stored_twice(&self, made: &Publication) -> bool {
        let count = |station| {
            made.stored
                .iter()
                .filter(|of| of.station == station)
                .count()
        };
        self.stations.iter().any(|station| count(*station) > 1)
    }

    /// Whether the reader can know a greater epoch of the publisher first: from a checkpoint, while
    /// it joins the sequence or waits at a hole, or from before a snapshot.
    pub(super) fn is_outdated(&self, made: &Publication) -> bool {
        let mut all = self.history.publications.iter();
        let is_behind_hole = all
            .any(|of| is_same_sequence(of, made) && of.place < made.place && self.is_overtaken(of));
        let may_be_ahead = self.has_resumed() || self.plan.wants != Wants::Oldest || is_behind_hole;
        let mut all = self.history.publications.iter();
        all.any(|of| {
            of.node == made.node && epoch(of) > epoch(made) && (may_be_ahead || of.at < made.at)
        })
    }

    /// Whether the reader may miss that a second station sends a copy. Only a lane recognises that
    /// of an expired publication, and it knows few holes.
    pub(super) fn may_repeat(&self, made: &Publication, at: Instant, late: bool) -> bool {
        let has_forgotten = self.has_many_holes()
            || self
                .notices()
                .any(|notice| matches!(notice, Notice::Resynced { .. }));
        // Stations without a mesh name each replay everything.
        self.stations.len() > 1
            && has_expired(made, at)
            && (late && has_forgotten || !self.scenario.named)
    }

    fn has_many_holes(&self) -> bool {
        let is_skip = |notice: &&Notice| matches!(notice, Notice::Skipped { .. });
        self.notices().filter(is_skip).count() >= MAX_UNREPORTED
    }

    /// Whether the reader may be unable to tell that nothing is lost.
    ///
    /// Without history, a position holds only at its own station. Without a name, the stations do
    /// not vouch for each other, and the reader waits two minutes for each.
    pub(super) fn may_doubt(&self) -> bool {
        self.stations.len() > 1 && (self.plan.wants == Wants::Nothing || !self.scenario.named)
    }

    /// Whether a gap from this time concerns the start of a live stream. Each station begins it at
    /// another moment, so a later one cannot vouch for an earlier one that is lost.
    pub(super) fn may_doubt_start(&self, from: WallMs) -> bool {
        matches!(self.plan.wants, Wants::Now | Wants::Last)
            && self.stations.len() > 1
            && self
                .accepted
                .is_some_and(|at| from.since(START) <= millis(at))
    }
}
