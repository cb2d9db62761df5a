//! Checks that a failed request and a wrong clock cost no entry.
//!
//! A reader may miss a publication for three causes only, and must be told of it: the entry is
//! damaged, it is out of date by the reader's clock, or it is dated long before the reader's
//! interruption. `docs/history.md` states all three.

use alloc::collections::BTreeSet;
use alloc::format;

use tidings::Notice;
use tidings::code::{DropReason, GapReason};
use tidings::wire::SKEW_MS;
use tidings::{Duration, Instant};

use super::AGE;
use crate::findings::Findings;
use crate::trace::describe_notice;
use crate::world::history::{Entry, History, Publication, Stream};
use crate::world::outstanding::may_lack_a_peer;
use crate::world::scenario::{DiskOp, Op, Scenario};

/// A station that starts under a clock that is behind counts from its log's last time. That is
/// at most the length of a run's rounds too early.
const EARLY: Duration = Duration::from_secs(30 * 60);

/// Checks that each entry was removed, but not before its age.
pub(super) fn check_retention(history: &History, found: &mut Findings) {
    for (number, made) in history.publications.iter().enumerate() {
        for stored in &made.stored {
            let age = stored.removed.map(|at| at.saturating_since(stored.at));
            if age.is_none_or(|age| age < AGE - EARLY) {
                found.add("retention", || {
                    format!("#{number} was removed at the age {age:?}")
                });
            }
        }
    }
}

/// Whether the retention has removed every entry.
pub(super) fn is_emptied(history: &History) -> bool {
    let mut entries = history.publications.iter().flat_map(|made| &made.stored);
    entries.all(|stored| stored.removed.is_some())
}

/// Checks the publishers and the readers. Returns the number of owed deliveries.
pub(super) fn check_readers(scenario: &Scenario, history: &History, found: &mut Findings) -> u64 {
    for (number, made) in history.publications.iter().enumerate() {
        if !made.is_routed() || made.stored.is_empty() {
            found.add("tickets", || format!("#{number} was not stored: {made:?}"));
        }
    }
    let check = |(index, reader): (usize, Reader<'_>)| {
        for number in reader.missing() {
            found.add("ledger", || format!("q{index} never got #{number}"));
        }
        if reader.delivered().len() < reader.facts().count() {
            found.add("once", || format!("q{index} got a fact twice"));
        }
        for notice in reader.notices().filter(|notice| !reader.has_cause(notice)) {
            found.add("cause", || {
                format!("q{index}: {} has no cause", describe_notice(notice))
            });
        }
        if !reader.is_caught_up() {
            found.add("liveness", || format!("q{index} has not caught up"));
        }
        reader.owed().count() as u64
    };
    Reader::all(scenario, history).map(check).sum()
}

/// Whether every reader has all that it is owed.
pub(super) fn is_complete(scenario: &Scenario, history: &History) -> bool {
    let mut readers = Reader::all(scenario, history);
    readers.all(|(_, reader)| reader.is_caught_up() && reader.missing().next().is_none())
}

/// Whether the disk has damaged an entry of this publication.
fn is_damaged(history: &History, made: &Publication) -> bool {
    history.ops.iter().any(|(at, op)| {
        let Op::Disk(_, DiskOp::Damage(number)) = *op else {
            return false;
        };
        let mut entries = made.stored.iter();
        entries.any(|stored| stored.number == number && stored.at <= *at)
    })
}

/// Each jump's time, and how many milliseconds the wall clocks are ahead after it.
fn offsets(history: &History) -> impl Iterator<Item = (Instant, i64)> {
    let jumps = history.ops.iter().filter_map(|(at, op)| match op {
        Op::Jump(millis) => Some((*at, *millis)),
        _ => None,
    });
    jumps.scan(0, |ahead, (at, millis)| {
        *ahead += millis;
        Some((at, *ahead))
    })
}

/// The offset of the wall clocks just before `time`.
fn offset_before(history: &History, time: Instant) -> i64 {
    let earlier = offsets(history).take_while(|(at, _)| *at < time);
    earlier.last().map_or(0, |(_, ahead)| ahead)
}

struct Reader<'a> {
    scenario: &'a Scenario,
    history: &'a History,
    stream: &'a Stream,
    started: Instant,
}

impl<'a> Reader<'a> {
    /// The readers that have started, each with its index.
    fn all(scenario: &'a Scenario, history: &'a History) -> impl Iterator<Item = (usize, Self)> {
        let streams = history.streams.iter().enumerate();
        streams.filter_map(move |(index, stream)| {
            let reader = Self {
                scenario,
                history,
                stream,
                started: stream.entries.first()?.0,
            };
            Some((index, reader))
        })
    }

    fn facts(&self) -> impl Iterator<Item = usize> {
        let entries = self.stream.entries.iter();
        entries.filter_map(|(_, entry)| match entry {
            Entry::Fact(number, _) => Some(*number),
            _ => None,
        })
    }

    fn delivered(&self) -> BTreeSet<usize> {
        self.facts().collect()
    }

    fn notices(&self) -> impl Iterator<Item = &Notice> {
        let entries = self.stream.entries.iter();
        entries.filter_map(|(_, entry)| match entry {
            Entry::Notice(notice) => Some(notice),
            _ => None,
        })
    }

    fn is_caught_up(&self) -> bool {
        self.notices().any(|notice| *notice == Notice::CaughtUp)
    }

    fn owed(&self) -> impl Iterator<Item = (usize, &Publication)> {
        let (topics, filter) = (&self.scenario.topics, self.stream.plan.filter);
        let all = self.history.publications.iter().enumerate();
        all.filter(move |(_, made)| topics.matches(filter, made.topic))
    }

    /// The owed publications that are neither delivered, nor reported with their cause.
    fn missing(&self) -> impl Iterator<Item = usize> {
        let delivered = self.delivered();
        let has_gap = self.notices().any(is_damage_gap);
        let has_drop = self.notices().any(is_date_drop);
        let has_expiry = self.notices().any(is_expiry_gap);
        let missing = self.owed().filter(move |(number, made)| {
            !(delivered.contains(number)
                || has_gap && is_damaged(self.history, made)
                || has_drop && self.may_be_out_of_date(made)
                || has_expiry && self.may_be_misdated(made))
        });
        missing.map(|(number, _)| number)
    }

    /// Whether the reader could get `made` under a clock that was far from the one that dated it.
    fn may_be_out_of_date(&self, made: &Publication) -> bool {
        let mut leads = self.leads(made, self.started.max(made.at), None);
        leads.any(|lead| lead.unsigned_abs() > SKEW_MS)
    }

    /// Whether the reader was interrupted after it had run under a clock that was far ahead of the
    /// one that dated `made`.
    fn may_be_misdated(&self, made: &Publication) -> bool {
        let is_interrupted = |notice: &Notice| matches!(notice, Notice::Interrupted { .. });
        let mut leads = self.leads(made, self.started, Some(made.at));
        self.notices().any(is_interrupted) && leads.any(|lead| lead > SKEW_MS as i64)
    }

    /// How far each clock between `from` and `to` was ahead of the one that dated `made`, in ms.
    fn leads(
        &self,
        made: &Publication,
        from: Instant,
        to: Option<Instant>,
    ) -> impl Iterator<Item = i64> {
        let is_within = move |at| at >= from && to.is_none_or(|to| at <= to);
        let changes = offsets(self.history).filter(move |(at, _)| is_within(*at));
        let dated = offset_before(self.history, made.at);
        let first = offset_before(self.history, from);
        let all = [first].into_iter().chain(changes.map(|(_, ahead)| ahead));
        all.map(move |ahead| ahead - dated)
    }

    fn has_cause(&self, notice: &Notice) -> bool {
        // A station cannot know the topic of a damaged entry.
        let mut all = self.history.publications.iter();
        let has_damage = all.any(|made| is_damaged(self.history, made));
        let has_untimely = self.owed().any(|(_, made)| self.may_be_out_of_date(made));
        let has_misdated = self.owed().any(|(_, made)| self.may_be_misdated(made));
        match notice {
            Notice::CaughtUp | Notice::Interrupted { .. } | Notice::Resumed { .. } => true,
            Notice::Outstanding { .. } => {
                let entries = self.stream.entries.iter();
                let mut own =
                    entries.filter(|(_, of)| matches!(of, Entry::Notice(of) if of == notice));
                let node = self.stream.plan.node;
                own.all(|(at, _)| may_lack_a_peer(self.scenario, self.history, node, *at))
            }
            Notice::Skipped { .. } => has_damage || has_untimely || has_misdated,
            _ if is_expiry_gap(notice) => has_misdated,
            _ if is_date_drop(notice) => has_untimely,
            _ => has_damage && is_damage_gap(notice),
        }
    }
}

fn is_damage_gap(notice: &Notice) -> bool {
    matches!(notice, Notice::Gap { reason, .. } if *reason == GapReason::Damaged)
}

fn is_expiry_gap(notice: &Notice) -> bool {
    matches!(notice, Notice::Gap { reason, .. } if *reason == GapReason::Expired)
}

fn is_date_drop(notice: &Notice) -> bool {
    matches!(notice, Notice::Dropped { reason, .. } if *reason == DropReason::OutOfDate)
}
