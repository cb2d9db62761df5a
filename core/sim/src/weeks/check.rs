//! Checks what each reader was told against what was published, stored and sent to it.
//!
//! | Rule | What must hold |
//! |---|---|
//! | `hole` | A reader that passes numbers of a sequence that it knows gets `Skipped` for them. |
//! | `start` | So does one that is owed a run from number 1, and meets it later. |
//! | `conflict` | Another payload under a number that this run has delivered gives `Conflict`. |
//! | `cause` | Every loss notice is true. |
//! | `once` | No number is delivered twice. |
//! | `order` | Each sequence is in order. Exactly the facts of older epochs or holes are late. |
//! | `ledger` | Every publication from the reader's start on is delivered or reported. |
//! | `tickets` | Every publication is routed. |
//!
//! Each run of a reader is checked together with the entries that its position covers. `scope` has
//! the truth about the log, and the limits that excuse a reader.

mod scope;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;

use tidings::code::DropReason;
use tidings::{Delivery, Duration, Instant};
use tidings::{Notice, SequenceId};

use self::scope::{Scope, Sequence, sequence_of};
use crate::findings::Findings;
use crate::trace::describe_notice;
use crate::world::history::{Entry, History};
use crate::world::scenario::Scenario;

/// A reader has had a notice this long after its cause. A run has no longer bursts of conflicts.
pub(super) const NOTICE_DELAY: Duration = Duration::from_secs(4);

/// Checks a finished run. Returns the number of publications that the readers were owed.
pub(super) fn check(scenario: &Scenario, history: &History, found: &mut Findings) -> u64 {
    for (number, made) in history.publications.iter().enumerate() {
        if !made.is_routed() {
            found.add("tickets", || {
                format!("#{number} was settled as {:?}", made.outcomes)
            });
        }
    }
    let mut owed = 0;
    for (index, stream) in history.streams.iter().enumerate() {
        for run in 0..stream.runs.len() {
            let mut reader = Reader {
                index,
                scope: Scope::new(scenario, history, stream, run),
                known: BTreeMap::new(),
                found,
            };
            for (place, (at, entry)) in stream.entries_after(run).enumerate() {
                // The entries of earlier runs only tell what the reader knows.
                let is_own = place >= stream.runs[run].resumes_at;
                reader.follow(*at, entry, is_own);
            }
            reader.check_conflicts();
            if run + 1 == stream.runs.len() {
                owed += reader.check_ledger();
            }
        }
    }
    owed
}

/// What a reader knows of one sequence.
#[derive(Debug, Default)]
struct Known {
    /// The greatest number that was delivered, or 0.
    edge: u64,
    delivered: BTreeSet<u64>,
    /// The numbers that were delivered before the reader evicted the sequence.
    forgotten: BTreeSet<u64>,
    /// When the current run last delivered each number, and the payload.
    payloads: BTreeMap<u64, (Instant, usize)>,
    skipped: BTreeSet<u64>,
    /// The numbers for which the current run has reported a conflict.
    conflicts: BTreeSet<u64>,
    /// Whether `Resynced` has announced the next fact.
    is_resynced: bool,
    /// Whether the current run gave that notice. An earlier run may have ended before its fact.
    is_resynced_here: bool,
    /// The forgotten numbers that the reader has since reported as skipped, and so waits for.
    reopened: BTreeSet<u64>,
    /// `Resynced` has said that the numbers below this one may be missing.
    resynced_below: u64,
    /// The latest facts and skips are the numbers from 1 to this one. Otherwise it is 0.
    counted_to: u64,
}

impl Known {
    /// Whether `seq` counts up from 1. After an eviction, the reader takes that for a new run.
    fn looks_new(&self, seq: u64) -> bool {
        seq == 1 || seq == self.counted_to + 1
    }

    fn count(&mut self, first: u64, last: u64) {
        self.counted_to = if self.looks_new(first) { last } else { 0 };
    }
}

struct Reader<'a> {
    index: usize,
    scope: Scope<'a>,
    known: BTreeMap<Sequence, Known>,
    found: &'a mut Findings,
}

impl Reader<'_> {
    fn follow(&mut self, at: Instant, entry: &Entry, is_own: bool) {
        match entry {
            Entry::Fact(number, fact) => {
                let sequence = sequence_of(&self.scope.history.publications[*number]);
                if is_own {
                    self.check_once(at, sequence, *number, fact);
                    self.check_order(at, sequence, *number, fact);
                    self.check_passed(at, sequence, fact);
                }
                let (known, seq) = (self.known.entry(sequence).or_default(), fact.seq());
                let is_repeat = !known.delivered.insert(seq);
                known.reopened.remove(&seq);
                if core::mem::take(&mut known.is_resynced) || is_repeat {
                    // The reader has forgotten the sequence, and joins it again here.
                    (known.edge, known.resynced_below) = (0, known.resynced_below.max(seq));
                    known.forgotten.append(&mut known.delivered);
                    known.delivered.insert(seq);
                }
                known.edge = known.edge.max(seq);
                known.count(seq, seq);
                known
                    .payloads
                    .extend(is_own.then_some((seq, (at, *number))));
            }
            Entry::Notice(notice) => {
                if is_own && notice.is_loss() && !self.is_true(at, notice) {
                    self.add("cause", format!("{} is false", describe_notice(notice)));
                }
                self.learn(notice, is_own);
            }
            Entry::Start | Entry::Accepted => {}
        }
    }

    fn learn(&mut self, notice: &Notice, is_own: bool) {
        let Some(of) = notice.numbering() else { return };
        let known = self.known.entry(self.scope.sequence(of)).or_default();
        match *notice {
            Notice::Skipped { first, last, .. } => {
                known.skipped.extend(first..=last);
                known.reopened.extend(known.forgotten.range(first..=last));
                known.count(first, last);
            }
            Notice::Conflict { first, last, .. } if is_own => known.conflicts.extend(first..=last),
            Notice::Resynced { .. } => (known.is_resynced, known.is_resynced_here) = (true, is_own),
            _ => {}
        }
    }

    fn check_once(&mut self, at: Instant, sequence: Sequence, number: usize, fact: &Delivery) {
        let (known, seq) = (self.known.entry(sequence).or_default(), fact.seq());
        let is_forgotten = known.is_resynced
            || known.looks_new(seq)
            || seq < known.resynced_below
            || known.reopened.contains(&seq);
        let is_repeat =
            known.delivered.contains(&seq) || known.forgotten.contains(&seq) && seq <= known.edge;
        if is_repeat && !(is_forgotten && self.scope.may_evict(at)) {
            self.add("once", format!("got seq {seq} again, as #{number}"));
        }
        let known = &self.known[&sequence];
        // A number that is signed again can overtake the fact that the notice was for.
        let is_announced = known.is_resynced && known.is_resynced_here;
        if is_announced && seq == 1 && !self.scope.is_signed_again(sequence, seq) {
            self.add(
                "cause",
                format!("got resynced before #{number}, a first fact"),
            );
        }
    }

    fn check_order(&mut self, at: Instant, sequence: Sequence, number: usize, fact: &Delivery) {
        let (key, topic, epoch) = sequence;
        let mut later = self
            .known
            .range((key, topic, epoch + 1)..=(key, topic, u64::MAX));
        let is_outdated = later.any(|(_, known)| known.edge > 0);
        let known = &self.known[&sequence];
        let is_behind = fact.seq() < known.edge;
        // The rule `once` judges a repeat.
        let is_repeat = known.is_resynced
            || known.delivered.contains(&fact.seq())
            || known.forgotten.contains(&fact.seq());
        if is_behind && !is_repeat && !self.scope.is_signed_again(sequence, fact.seq()) {
            self.add("order", format!("got #{number} after a later fact"));
        }
        if fact.late() && !is_behind && !self.scope.has_greater_epoch(sequence, at) {
            self.add(
                "order",
                format!("got #{number} late, in the greatest epoch"),
            );
        }
        if !fact.late() && (is_behind || is_outdated) && !self.scope.may_evict(at) {
            self.add("order", format!("got #{number} without the mark late"));
        }
    }

    /// Checks that the numbers which a fact passes were reported.
    fn check_passed(&mut self, at: Instant, sequence: Sequence, fact: &Delivery) {
        let (known, scope) = (&self.known[&sequence], &self.scope);
        let rule = match known.edge {
            // The notice has a rule of its own.
            _ if known.is_resynced => return,
            0 if scope.owes_from_one(sequence) => "start",
            0 => return,
            _ => "hole",
        };
        let mut passed = known.edge + 1..fact.seq();
        let is_silent = |seq: &u64| {
            !known.skipped.contains(seq)
                && !known.forgotten.contains(seq)
                && !scope.is_dropped(sequence, *seq)
        };
        if let Some(seq) = passed.find(is_silent) {
            let next = fact.seq();
            self.add(
                rule,
                format!("went on to seq {next} of {sequence:?} at {at:?} without {seq}"),
            );
        }
    }

    fn is_true(&self, at: Instant, notice: &Notice) -> bool {
        let scope = &self.scope;
        match notice {
            Notice::Skipped { of, first, last } => {
                (*first..=*last).all(|seq| self.is_missing(at, of, seq))
            }
            Notice::Conflict {
                of, first, last, ..
            } => [first, last]
                .iter()
                .all(|seq| scope.has_two_payloads(scope.sequence(of), **seq, at)),
            Notice::Resynced { .. } => scope.may_evict(at),
            Notice::Gap { .. } => scope.may_have_gap(at),
            Notice::Dropped { reason, .. } => {
                *reason == DropReason::LanesFull && scope.may_drop(at)
            }
            _ => false,
        }
    }

    /// Whether the reader lacks a number that it has a reason to expect, and cannot get it.
    fn is_missing(&self, at: Instant, of: &SequenceId, seq: u64) -> bool {
        let (scope, sequence) = (&self.scope, self.scope.sequence(of));
        let known = self.known.get(&sequence);
        let has_begun_again = |known: &Known| (1..seq.min(known.edge)).contains(&known.counted_to);
        if known.is_some_and(|known| has_begun_again(known) && known.delivered.contains(&seq)) {
            return scope.may_evict(at) && scope.is_signed_again(sequence, 1);
        }
        let lowest = known.and_then(|known| known.delivered.first());
        let is_expected = lowest.is_some_and(|lowest| *lowest < seq)
            || scope.covers(sequence, seq)
            || scope.seems_new(sequence);
        is_expected
            && !known.is_some_and(|known| known.delivered.contains(&seq))
            && (scope.is_out_of_reach(sequence, seq, at)
                || known.is_some_and(|known| known.forgotten.contains(&seq)))
    }

    fn check_conflicts(&mut self) {
        for (at, fact) in self.scope.settled_events() {
            let sequence = sequence_of(&self.scope.history.publications[fact.number as usize]);
            let is_unreported = self.known.get(&sequence).is_some_and(|known| {
                // A fact that is delivered after an eviction is not compared with earlier ones.
                let delivered = known
                    .payloads
                    .get(&fact.seq)
                    .filter(|(time, _)| time <= at || !known.forgotten.contains(&fact.seq));
                delivered.is_some_and(|(_, payload)| *payload != fact.number as usize)
                    && !known.conflicts.contains(&fact.seq)
            });
            let is_excused =
                || self.scope.may_evict(*at) || self.scope.is_dropped(sequence, fact.seq);
            if is_unreported && !is_excused() {
                let (number, seq) = (fact.number, fact.seq);
                self.add(
                    "conflict",
                    format!("was not told that #{number} reuses seq {seq}"),
                );
            }
        }
    }

    /// Returns the number of publications that the reader was owed.
    fn check_ledger(&mut self) -> u64 {
        let mut owed = 0;
        for (number, made) in self.scope.history.publications.iter().enumerate() {
            let Some((_, seq)) = made.place.filter(|_| self.scope.is_owed(made)) else {
                continue;
            };
            owed += 1;
            let sequence = sequence_of(made);
            let is_known = self.known.get(&sequence).is_some_and(|known| {
                known.delivered.contains(&seq)
                    || known.forgotten.contains(&seq)
                    || known.skipped.contains(&seq)
                    || seq < known.resynced_below
            });
            let is_reported = || self.scope.is_in_gap(made) || self.scope.is_dropped(sequence, seq);
            if !is_known && !is_reported() {
                self.add(
                    "ledger",
                    format!("never got #{number}, seq {seq} of {sequence:?}"),
                );
            }
        }
        owed
    }

    fn add(&mut self, rule: &'static str, how: String) {
        let (index, run) = (self.index, self.scope.run_index);
        self.found
            .add(rule, || format!("q{index}, run {run}: {how}"));
    }
}
