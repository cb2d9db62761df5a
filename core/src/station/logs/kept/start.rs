//! Decides where a new subscription starts in a kept (persistent) log, so that a subscriber can
//! resume or read history, and learns of what it can no longer get (WIRE.md sections 9.10 and
//! 9.11).
//!
//! `Start` holds a request until it can be answered. `locate` says whether the store must first
//! find a time or count the missed publications, and `finish` returns the answer and the reader's
//! first place. Both work out the plan again, because the retention can remove entries while the
//! request waits.
//!
//! A resume succeeds only if its position belongs to this log and nothing after it was removed.
//! Otherwise the outcome is `expired`, which the subscriber reports as a gap. A subscription with
//! credit-based flow control (`pacing`) then gets what the log still has, and any other starts at
//! the end. If the retention has removed entries since the time at which a requested history
//! starts, that history begins with a `skipped` frame, which reports the loss. The time 0 asks only
//! for what the log still has, and gives no `skipped`.

use super::reader::{Beginning, View, removed};
use super::sources::EVERYTHING;
use crate::WallMs;
use crate::station::cursor::{Cursor, Pacing, Selection};
use crate::station::logs::losses::OpenLoss;
use crate::station::types::Attached;
use crate::store::{Locate, Located};
use crate::wire::{History, Position, ResumeOutcome};

/// A subscription that has no answer yet.
#[derive(Clone, Debug)]
pub(super) struct Start {
    /// `None` for a peer.
    pub(super) selection: Option<Selection>,
    resume: Option<Position>,
    pacing: Option<Pacing>,
    /// Whether the link understands the run ids of earlier starts.
    knows_run_ids: bool,
    /// The round that the peers must answer, if the subscriber gets `outstanding` frames.
    pub(super) round: Option<u64>,
}

/// What a request amounts to in the log as it is.
#[derive(Clone, Copy, Debug)]
enum Plan {
    Live,
    Resume(Position),
    /// The entries above a number that were stored at or after a time.
    Replay(u64, WallMs),
}

impl Start {
    pub(super) fn new(cursor: &Cursor, resume: Option<Position>, round: Option<u64>) -> Self {
        Self {
            selection: (!cursor.support.is_peer).then(|| cursor.selection()),
            resume,
            pacing: cursor.pacing,
            knows_run_ids: cursor.support.history,
            round,
        }
    }

    fn plan(&self, log: View<'_>) -> Plan {
        let (removed, last) = (log.extent.removed, log.extent.last);
        let Some(resume) = self.resume else {
            let since = self
                .pacing
                .filter(|pacing| pacing.history == Some(History::Since));
            return since.map_or(Plan::Live, |pacing| Plan::Replay(removed, pacing.since));
        };
        let is_usable = self.knows_run_ids || resume.run == log.run_ids.current();
        let shared = log.run_ids.shared_until(resume, last).filter(|_| is_usable);
        match (shared, self.pacing) {
            (Some(shared), _) if shared == resume.offset && shared >= removed => {
                Plan::Resume(resume)
            }
            (_, None) => Plan::Live,
            (Some(shared), Some(_)) => Plan::Replay(shared.max(removed), WallMs::new(0)),
            (None, Some(pacing)) => Plan::Replay(removed, pacing.since),
        }
    }

    /// What the store must find out before the subscription can be answered, if anything.
    pub(super) fn locate(&self, log: View<'_>) -> Option<Locate> {
        let (after, since, filter) = match self.plan(log) {
            Plan::Live => return None,
            Plan::Resume(resume) => (
                resume.offset,
                WallMs::new(0),
                Some(self.selection.clone()?.filter),
            ),
            Plan::Replay(after, since) => (after, since, None),
        };
        let is_needed = filter.is_some() || since > WallMs::new(0);
        (is_needed && after < log.extent.last).then_some(Locate {
            after,
            since: log.times.stored_of(since),
            filter,
        })
    }

    /// The answer, and the place of the reader. `located` is the store's answer to `locate`.
    pub(super) fn finish(
        &self,
        now: WallMs,
        log: View<'_>,
        located: Option<Located>,
    ) -> (Attached, Beginning) {
        let (extent, plan) = (log.extent, self.plan(log));
        let at = |offset| Position {
            run: if self.knows_run_ids {
                log.run_ids.of(offset)
            } else {
                log.run_ids.current()
            },
            offset,
        };
        let mut beginning = Beginning {
            position: at(extent.last),
            since: self.pacing.map_or(extent.removed_at, |pacing| pacing.since),
            counted: None,
            loss: None,
            is_live: false,
            has_gap: self.resume.is_some() && !matches!(plan, Plan::Resume(_)),
            history: self.pacing.and_then(|pacing| pacing.history),
        };
        let mut attached = Attached {
            position: beginning.position,
            resume: match self.resume {
                Some(_) => ResumeOutcome::Expired {
                    oldest: extent.removed + 1,
                },
                None => ResumeOutcome::None,
            },
        };
        match plan {
            Plan::Live => {
                // A peer's backlog can still replace a last value.
                let horizon = log
                    .horizon
                    .filter(|_| beginning.history == Some(History::Last));
                beginning.since = horizon.map_or(now, |horizon| horizon.min(now));
                beginning.is_live = true;
            }
            Plan::Resume(resume) => {
                let counted =
                    located.filter(|found| found.count > 0 && found.until > resume.offset);
                let count = counted.map_or(0, |found| found.count);
                let offset = counted.map_or(resume.offset, |found| found.until.min(extent.last));
                (beginning.position, beginning.counted) = (resume, Some(offset));
                attached.position = Position { offset, ..resume };
                attached.resume = ResumeOutcome::Resumed { count };
            }
            Plan::Replay(after, since) => {
                let after = located.map_or(after, |found| found.after.clamp(after, extent.last));
                (beginning.position, attached.position) = (at(after), at(after));
                let is_cut =
                    since > WallMs::new(0) && extent.removed > 0 && extent.removed_at >= since;
                // After a failed resume, the outcome already gives a gap.
                beginning.loss =
                    (is_cut && self.resume.is_none()).then(|| removed(since, extent.removed_at));
            }
        }
        // A peer that copies from the start cannot obtain what this log has from former peers, or
        // the values that it keeps beyond its entries.
        if self.selection.is_none()
            && beginning.since <= EVERYTHING
            && (log.sources.has_entries_of_former(extent.removed)
                || log.values.has_values_beyond(extent.removed))
        {
            beginning.loss = Some(OpenLoss::unknown(EVERYTHING));
        }
        (attached, beginning)
    }
}
