//! Checks restarts from a commit. Committed facts must not repeat, later facts must not be lost,
//! and epochs must not be reused.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::vec::Vec;

use tidings::Instant;
use tidings::Notice;
use tidings::code::GapReason;
use tidings::internal::sim::is_transient;

use super::{Findings, Index, Sequence, StreamSummary, describe};
use crate::commit::Commit;
use crate::run::{Run, StreamItem};
use crate::timing_bounds::TimeBounds;

/// The publications that earlier client runs account for.
#[derive(Debug, Default)]
pub(super) struct CommittedOutput {
    pub(super) given: BTreeSet<u32>,
    /// Publications refused by the source policy.
    refused: BTreeSet<u32>,
    skipped: Vec<(Sequence, u64, u64)>,
    unopened: BTreeSet<(Sequence, u64)>,
    windows: Vec<(i64, i64)>,
    open: bool,
    /// The number of publications reported only as a count.
    pub(super) counted: u64,
    /// The number of notices lost by a slow reader. Their counts are unknown.
    pub(super) lost_notices: u64,
}

/// Whether an interruption is open after `notice`. `None` means no change.
fn is_open(notice: &Notice) -> Option<bool> {
    match notice {
        Notice::Interrupted { .. } => Some(true),
        Notice::Resumed { .. } => Some(false),
        Notice::Gap { reason, .. } => matches!(
            reason,
            GapReason::Lost | GapReason::Expired | GapReason::Restored
        )
        .then_some(false),
        _ => None,
    }
}

impl Run {
    /// Returns the chain of commits that a subscription resumes from, newest first.
    pub(super) fn ancestors(&self, sub: usize) -> impl Iterator<Item = Commit> {
        let after = |of: &Commit| self.subs[of.sub].after;
        core::iter::successors(self.subs[sub].after, after)
    }

    /// Whether a publication reached a client run that this subscription resumes from.
    pub(super) fn came_before(&self, sub: usize, number: u32) -> bool {
        self.ancestors(sub)
            .any(|of| self.arrivals(of.sub).contains_key(&number))
    }

    /// Returns the publications delivered before a commit.
    fn delivered_before(&self, of: Commit) -> impl Iterator<Item = u32> {
        let told = self.subs[of.sub].items[..of.place].iter();
        told.filter_map(|(_, told)| match told {
            StreamItem::Fact { number, .. } => Some(*number),
            StreamItem::Notice(_) => None,
        })
    }

    /// Checks that no committed fact is delivered again.
    pub(super) fn check_commits(
        &self,
        sub: usize,
        sorted: &StreamSummary<'_>,
        index: &Index,
        found: &mut Findings,
    ) {
        if self.subs[sub].after.is_none() || !self.has_large_limits(sub) {
            return;
        }
        let given: BTreeSet<u32> = self
            .ancestors(sub)
            .flat_map(|of| self.delivered_before(of))
            .collect();
        for (_, number, _) in &sorted.facts {
            let Some(of) = self.place_of(*number).filter(|_| given.contains(number)) else {
                continue;
            };
            let ((key, topic, _), _) = of;
            if self
                .ancestors(sub)
                .any(|commit| self.stays_before(commit, of))
            {
                continue;
            }
            // A commit stores the positions of two epochs for each publisher and topic.
            if index.epochs(key, topic).len() <= 2
                && !self.oracle.publications[*number as usize].one
            {
                found.add("commits", || {
                    let named = describe(*number, Some(of));
                    format!("q{sub} got {named}, which was committed before")
                });
            }
        }
    }

    /// Whether a commit stays before a place, because a passing failure has cost an earlier fact of
    /// the same sequence.
    fn stays_before(&self, commit: Commit, (sequence, seq): (Sequence, u64)) -> bool {
        let is_earlier = |place: (Sequence, u64)| place.0 == sequence && place.1 < seq;
        let mut items = self.subs[commit.sub].items[..commit.place].iter();
        let lacked_key = items.any(|(_, item)| match item {
            StreamItem::Notice(Notice::Unopened {
                of, seq, reason, ..
            }) if is_transient(*reason) => {
                self.numbering(of).is_some_and(|of| is_earlier((of, *seq)))
            }
            _ => false,
        });
        let given = BTreeSet::from_iter(self.delivered_before(commit));
        let lacked_verdict = |(number, came): (&u32, &Instant)| {
            *came <= commit.at
                && self.place_of(*number).is_some_and(is_earlier)
                && !given.contains(number)
                && !self.was_refused_by(commit.sub, *number, commit.at)
        };
        lacked_key
            || self.subs[commit.sub].looked_up.is_some()
                && self.arrivals(commit.sub).iter().any(lacked_verdict)
    }

    /// Whether the stream passed `seq` and then reported `Resynced`, both before `place`. The
    /// client then no longer knows whether it delivered `seq`.
    pub(super) fn history_lost(
        &self,
        sorted: &StreamSummary<'_>,
        given: &BTreeSet<u32>,
        numbering: Sequence,
        seq: u64,
        place: usize,
    ) -> bool {
        let beyond = |number: &u32| {
            let of = self.place_of(*number);
            of.is_some_and(|(of, other)| of == numbering && other > seq)
        };
        let reached = |upto: usize| {
            let mut facts = sorted.facts.iter().take_while(|(at, ..)| *at < upto);
            let mut skipped = sorted.skipped.iter().filter(|(at, ..)| *at < upto);
            let mut unopened = sorted.unopened.iter().filter(|(at, ..)| *at < upto);
            facts.any(|(_, number, _)| beyond(number))
                || skipped.any(|(_, of, _, last)| *of == numbering && *last > seq)
                || unopened.any(|(_, of, other)| *of == numbering && *other > seq)
                || given.iter().any(beyond)
        };
        let mut notices = sorted.notices.iter().take_while(|(at, ..)| *at < place);
        notices.any(|(at, _, notice)| match notice {
            Notice::Resynced { of } => self.numbering(of) == Some(numbering) && reached(*at),
            _ => false,
        })
    }

    /// Collects the committed output of the streams that a subscription resumes from.
    pub(super) fn committed_output(&self, sub: usize) -> CommittedOutput {
        let mut done = CommittedOutput::default();
        for of in self.ancestors(sub) {
            done.given.extend(self.delivered_before(of));
            let came = self.arrivals(of.sub).keys();
            let refused = came.filter(|number| self.was_refused_by(of.sub, **number, of.at));
            done.refused.extend(refused);
            let mut sorted = self.summarize_stream(of.sub);
            sorted.notices.retain(|(place, ..)| *place < of.place);
            let mut last = sorted.notices.iter().rev();
            let open = last.find_map(|(.., notice)| is_open(notice));
            done.open |= open == Some(true);
            for (.., notice) in &sorted.notices {
                match notice {
                    Notice::Dropped { count, .. } => done.counted += count,
                    Notice::Lagged {
                        missed, notices, ..
                    } => {
                        done.counted += missed;
                        done.lost_notices += notices;
                    }
                    _ => {}
                }
            }
            done.windows.extend(self.windows(of.sub, &sorted));
            let skipped = sorted.skipped.iter().filter(|(at, ..)| *at < of.place);
            let skipped = skipped.map(|(_, of, first, last)| (*of, *first, *last));
            done.skipped.extend(skipped);
            let unopened = sorted.unopened.iter().filter(|(at, ..)| *at < of.place);
            let unopened = unopened.map(|(_, of, seq)| (*of, *seq));
            done.unopened.extend(unopened);
        }
        done
    }

    /// Returns the seq at which the earlier client runs joined each sequence.
    pub(super) fn committed_joins(&self, sub: usize) -> BTreeMap<Sequence, u64> {
        let mut joined = BTreeMap::new();
        for of in self.ancestors(sub) {
            let sorted = self.summarize_stream(of.sub);
            let facts = sorted.facts.iter().filter(|(.., late)| !late);
            let facts = facts.filter_map(|(place, number, _)| {
                let (numbering, seq) = self.place_of(*number)?;
                Some((*place, numbering, seq))
            });
            for (place, numbering, seq) in facts.chain(sorted.unopened.iter().copied()) {
                if place < of.place {
                    let joined = joined.entry(numbering).or_insert(seq);
                    *joined = (*joined).min(seq);
                }
            }
        }
        joined
    }

    /// Whether an earlier stream accounts for a publication admitted at `at`.
    pub(super) fn is_done(&self, done: &CommittedOutput, number: u32, at: Instant) -> bool {
        let millis = (at.as_micros() / 1000) as i64;
        let inside = |(from, to): &(i64, i64)| (*from..=*to).contains(&millis);
        let place = self.place_of(number);
        let skipped = place.is_some_and(|(numbering, seq)| {
            let mut skipped = done.skipped.iter();
            skipped.any(|(of, first, last)| *of == numbering && (*first..=*last).contains(&seq))
        });
        let unopened = place.is_some_and(|place| done.unopened.contains(&place));
        let known = done.given.contains(&number) || done.refused.contains(&number);
        skipped || unopened || known || done.windows.iter().any(inside)
    }

    /// Returns the publications admitted by stations that carried or resumed the committed stream.
    pub(super) fn owed_since_commit(
        &self,
        sub: usize,
        done: &CommittedOutput,
    ) -> Vec<(usize, u32, Instant)> {
        let this = &self.subs[sub];
        let mut owed = Vec::new();
        let Some(of) = this.after else {
            return owed;
        };
        let earlier = &self.subs[of.sub];
        let holds = self.oracle.holds.iter();
        let mut own = holds.clone().filter(|hold| hold.upstream == this.upstream);
        let accepted = own.any(|hold| hold.accepted.is_some());
        // Losses are undecided until a station has answered the request to resume.
        let decided = this.items.iter().any(|(_, told)| match told {
            StreamItem::Notice(notice) => is_open(notice) == Some(false),
            StreamItem::Fact { .. } => false,
        });
        if done.open
            || done.lost_notices > 0
            || !decided
            || !accepted
            || !self.has_large_limits(sub)
        {
            return owed;
        }
        let arrivals = self.arrivals(of.sub);
        for (index, hold) in holds.enumerate() {
            let carried = hold.upstream == earlier.upstream
                && hold.accepted.is_some_and(|accepted| accepted <= of.at)
                && hold.left.is_none_or(|left| left > of.at);
            let resumes = hold.upstream == this.upstream && hold.resumed;
            if !carried && !resumes {
                continue;
            }
            let since = if resumes { of.at } else { earlier.created };
            let admitted = self.oracle.admitted(hold).iter();
            for (number, at) in admitted.filter(|(_, at)| *at > since) {
                let copy = arrivals
                    .get(number)
                    .is_some_and(|came| *came <= earlier.created);
                if !copy {
                    owed.push((index, *number, *at));
                }
            }
        }
        owed
    }

    /// Bounds the time up to which each earlier stream was read: between its start and its commit.
    ///
    /// Client runs share only the wall clock, so a clock step can shift a window by its size.
    pub(super) fn committed(&self, sub: usize) -> impl Iterator<Item = TimeBounds> {
        let stepped = self.is_stepped(sub);
        self.ancestors(sub).map(move |of| TimeBounds {
            low: match stepped {
                true => Instant::ORIGIN,
                false => self.subs[of.sub].created,
            },
            high: of.at,
        })
    }

    /// Checks that a restarted client uses only epochs above the persisted one.
    pub(super) fn check_epochs(&self, found: &mut Findings) {
        for (number, made) in self.oracle.publications.iter().enumerate() {
            let floor = self.oracle.client_runs[made.client_run].floor;
            if made.fact.is_some_and(|fact| fact.epoch <= floor) {
                found.add("epochs", || {
                    let named = describe(number as u32, self.place_of(number as u32));
                    format!("{named} reuses an epoch at or below {floor}")
                });
            }
        }
    }
}
