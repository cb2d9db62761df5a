//! Checks that every publication is routed, and reaches every reader once and in order.
//!
//! `excuses` has the limits under which a reader may get less, or a notice.

mod excuses;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::vec::Vec;

use tidings::Notice;
use tidings::code::DropReason;
use tidings::{Duration, Instant, Outcome};

use crate::findings::Findings;
use crate::trace::describe_notice;
use crate::world::history::{Entry, History, Publication, Stored};
use crate::world::outstanding::may_lack_a_peer;
use crate::world::scenario::{Op, ReaderPlan, Scenario, Storage, Wants};

/// How long a publication lives, and how long a lane must be silent before it is forgotten.
const LIFETIME: Duration = Duration::from_secs(600);

/// Checks a finished run. Returns the number of publications that the readers were owed.
pub(super) fn check(scenario: &Scenario, history: &History, found: &mut Findings) -> u64 {
    for (number, made) in history.publications.iter().enumerate() {
        match made.outcomes[..] {
            [(at, Outcome::Routed { .. })] => {
                if scenario.is_kept() && !made.stored.iter().any(|stored| stored.at <= at) {
                    found.add("synced", || {
                        format!("#{number} was routed before it was stored")
                    });
                }
            }
            [(_, Outcome::NoSubscriber)] if !scenario.is_kept() => {}
            ref other => found.add("tickets", || format!("#{number} was settled as {other:?}")),
        }
    }
    check_overtaking(history, found);
    let mut owed = 0;
    for reader in Reader::all(scenario, history) {
        reader.check_facts(found);
        reader.check_notices(found);
        reader.check_traceless(found);
        reader.check_caught_up(found);
        for number in reader.missing() {
            found.add("ledger", || {
                let made = &history.publications[number];
                format!(
                    "q{} never got #{number}, and nothing accounts for it: {made:?}",
                    reader.index
                )
            });
        }
        owed += reader.owed().count() as u64;
    }
    owed
}

/// Checks that the first station to store a publication has the unanswered ones before it.
fn check_overtaking(history: &History, found: &mut Findings) {
    let all = &history.publications;
    for (number, next) in all.iter().enumerate() {
        let Some(first) = next.stored.first() else {
            continue;
        };
        let is_overtaken = |made: &Publication| {
            let mut entries = made.stored.iter().filter(|of| of.station == first.station);
            is_same_sequence(made, next)
                && made.answered_at().is_none_or(|at| at > first.at)
                && !entries.any(|stored| stored.is_before(first))
        };
        if let Some(earlier) = all[..number].iter().position(is_overtaken) {
            found.add("overtaking", || {
                format!("#{number} was stored before the unanswered #{earlier}")
            });
        }
    }
}

/// Whether every reader has all that it is owed.
pub(super) fn is_complete(scenario: &Scenario, history: &History) -> bool {
    Reader::all(scenario, history).all(|reader| reader.is_served() && reader.missing().is_empty())
}

fn millis(at: Instant) -> i64 {
    (at.as_micros() / 1000) as i64
}

fn has_expired(made: &Publication, at: Instant) -> bool {
    at.saturating_since(made.at) > LIFETIME
}

fn epoch(made: &Publication) -> Option<u64> {
    made.place.map(|(epoch, _)| epoch)
}

fn is_same_sequence(one: &Publication, other: &Publication) -> bool {
    (one.node, one.topic, epoch(one)) == (other.node, other.topic, epoch(other))
}

struct Reader<'a> {
    scenario: &'a Scenario,
    history: &'a History,
    index: usize,
    plan: &'a ReaderPlan,
    stations: &'a [usize],
    entries: &'a [(Instant, Entry)],
    /// When a station first accepted the subscription.
    accepted: Option<Instant>,
}

impl<'a> Reader<'a> {
    /// The readers that have started.
    fn all(scenario: &'a Scenario, history: &'a History) -> impl Iterator<Item = Self> {
        let readers = history.streams.iter().enumerate();
        let started = readers.filter(|(_, stream)| stream.id.is_some());
        started.map(move |(index, stream)| {
            let mut entries = stream.entries.iter();
            let accepted = entries.find(|(_, entry)| matches!(entry, Entry::Accepted));
            Self {
                scenario,
                history,
                index,
                plan: &stream.plan,
                stations: &scenario.nodes[stream.plan.node].stations,
                entries: &stream.entries,
                accepted: accepted.map(|(at, _)| *at),
            }
        })
    }

    fn notices(&self) -> impl Iterator<Item = &'a Notice> {
        self.timed_notices().map(|(_, notice)| notice)
    }

    fn timed_notices(&self) -> impl Iterator<Item = (Instant, &'a Notice)> {
        self.entries.iter().filter_map(|(at, entry)| match entry {
            Entry::Notice(notice) => Some((*at, notice)),
            _ => None,
        })
    }

    /// The publications among the first `count` entries.
    fn delivered(&self, count: usize) -> BTreeSet<usize> {
        let facts = self.entries[..count]
            .iter()
            .filter_map(|(_, entry)| match entry {
                Entry::Fact(number, _) => Some(*number),
                _ => None,
            });
        facts.collect()
    }

    fn matches(&self, made: &Publication) -> bool {
        self.scenario.topics.matches(self.plan.filter, made.topic)
    }

    /// Whether the last subscription is accepted, caught up and not interrupted.
    fn is_served(&self) -> bool {
        let (mut is_accepted, mut is_caught_up, mut is_interrupted) = (false, false, false);
        for (_, entry) in self.entries {
            match entry {
                Entry::Start => (is_accepted, is_caught_up) = (false, false),
                Entry::Accepted => is_accepted = true,
                Entry::Notice(Notice::CaughtUp) => is_caught_up = true,
                Entry::Notice(Notice::Interrupted { .. }) => is_interrupted = true,
                Entry::Notice(Notice::Resumed { .. } | Notice::Gap { .. }) => {
                    is_interrupted = false
                }
                _ => {}
            }
        }
        is_accepted && !is_interrupted && (is_caught_up || self.plan.wants == Wants::Nothing)
    }

    fn is_owed(&self, made: &Publication) -> bool {
        let has_begun = match self.plan.wants {
            Wants::Oldest => made.stored.iter().all(|stored| {
                self.removal(stored)
                    .is_none_or(|at| self.accepted.is_some_and(|accepted| at > accepted))
            }),
            Wants::Since(since) => millis(made.at) >= since as i64,
            Wants::Nothing | Wants::Now | Wants::Last => {
                self.accepted.is_some_and(|at| made.at > at)
            }
        };
        let is_sent = made.is_routed() || !self.scenario.is_kept();
        is_sent && has_begun && !self.is_traceless(made) && self.matches(made)
    }

    /// When the retention has removed an entry, or would have if its station had not retired.
    fn removal(&self, stored: &Stored) -> Option<Instant> {
        let mut ops = self.history.ops.iter();
        let is_retired =
            ops.any(|(_, op)| matches!(op, Op::Retire(of, _) if *of == stored.station));
        match self.scenario.storage {
            Storage::Kept(retention) if is_retired => Some(stored.at.saturating_add(retention.age)),
            _ => stored.removed,
        }
    }

    fn owed(&self) -> impl Iterator<Item = (usize, &'a Publication)> {
        let all = self.history.publications.iter().enumerate();
        all.filter(|(_, made)| self.is_owed(made))
    }

    /// The owed publications that are neither delivered nor excused.
    fn missing(&self) -> Vec<usize> {
        let delivered = self.delivered(self.entries.len());
        let may_lose = self.may_lose() || self.may_doubt() && self.plan.wants == Wants::Nothing;
        let missing = self.owed().filter(|(number, made)| {
            !(delivered.contains(number)
                || (may_lose || self.is_backdated(made)) && self.is_reported(made)
                || self.is_closed(made))
        });
        missing.map(|(number, _)| number).collect()
    }

    fn check_facts(&self, found: &mut Findings) {
        let (index, mut seen, mut newest) = (self.index, BTreeSet::new(), BTreeMap::new());
        for (at, entry) in self.entries {
            let Entry::Fact(number, ref fact) = *entry else {
                continue;
            };
            let (made, late) = (self.history.publications.get(number), fact.late());
            let Some(made) = made.filter(|made| self.matches(made) && !self.is_too_old(made))
            else {
                found.add("unwanted", || {
                    format!("q{index} got #{number}, which it did not ask for")
                });
                continue;
            };
            let is_repeat = !seen.insert(number);
            if is_repeat && !self.may_repeat(made, *at, late) {
                found.add("once", || format!("q{index} got #{number} twice"));
            }
            if self.scenario.is_kept() && !made.stored.iter().any(|stored| stored.at <= *at) {
                found.add("synced", || {
                    format!("q{index} got #{number} before it was stored")
                });
            }
            if late && !self.may_be_late(made) {
                found.add("cause", || {
                    format!("q{index} got #{number} late without a failover")
                });
            }
            if late || is_repeat {
                continue;
            }
            // The runs of a restored publisher have no order if the later one has a lower epoch.
            let epochs: &mut BTreeMap<_, _> = newest.entry((made.node, made.topic)).or_default();
            let is_overtaken = epochs
                .range(epoch(made)..)
                .any(|(_, other)| *other > number);
            epochs.insert(epoch(made), number);
            if is_overtaken {
                found.add("order", || {
                    format!("q{index} got #{number} after a later one, not marked late")
                });
            }
        }
    }

    /// Whether every station stored a publication before the time that the reader asked for.
    fn is_too_old(&self, made: &Publication) -> bool {
        let Wants::Since(since) = self.plan.wants else {
            return false;
        };
        // A time in the future means the present.
        let first = self.entries.first().map(|(at, _)| millis(*at));
        let since = first.unwrap_or(i64::MAX).min(since as i64);
        // A station that takes over starts at a level, which may lie before that time.
        self.stations.len() == 1
            && !self.may_lose()
            && made.stored.iter().all(|stored| millis(stored.at) < since)
    }

    fn check_notices(&self, found: &mut Findings) {
        let all = &self.history.publications;
        for (at, notice) in self.timed_notices() {
            let has_cause = match notice {
                Notice::Gap { from, .. } => {
                    self.may_lose()
                        || self.may_doubt()
                        || self.may_doubt_start(*from)
                        || all.iter().any(|made| self.is_backdated(made))
                }
                Notice::Skipped { .. } => {
                    let mut skipped = all.iter().filter(|made| self.skips(notice, made));
                    self.may_lose() || self.may_doubt() || skipped.all(|made| self.may_skip(made))
                }
                Notice::Dropped { reason, .. } => {
                    *reason == DropReason::OutOfDate && self.may_lose()
                }
                // A lane loses track only when late facts split too many ranges.
                Notice::Resynced { of } => {
                    let node = self.history.nodes.get(&of.publisher);
                    let mut own = all.iter().filter(|made| Some(&made.node) == node);
                    own.any(|made| self.is_overtaken(made))
                }
                Notice::Outstanding { .. } => {
                    may_lack_a_peer(self.scenario, self.history, self.plan.node, at)
                }
                Notice::Delayed { .. } => self.scenario.has_members,
                Notice::CaughtUp => self.plan.wants != Wants::Nothing,
                Notice::Interrupted { .. } | Notice::Resumed { .. } | Notice::Restarted { .. } => {
                    true
                }
                Notice::SubscriptionRefused { reason, .. } => {
                    self.scenario.is_kept() && *reason == tidings::code::SubscribeRefusal::Draining
                }
                // Facts of an old epoch can follow those of a new one through another station.
                Notice::TwoCounters { .. } => self.scenario.stations.len() > 1,
                _ => false,
            };
            if !has_cause {
                found.add("cause", || {
                    format!("q{}: {} has no cause", self.index, describe_notice(notice))
                });
            }
        }
        if !self.is_served() {
            found.add("liveness", || {
                format!("q{} is not served after the faults", self.index)
            });
        }
    }

    /// Checks that a notice covers a traceless publication between two punctual facts.
    fn check_traceless(&self, found: &mut Findings) {
        let all = &self.history.publications;
        let punctual = self.entries.iter().filter_map(|(_, entry)| match entry {
            Entry::Fact(number, fact) if !fact.late() => Some((*number, all.get(*number)?)),
            _ => None,
        });
        let delivered = self.delivered(self.entries.len());
        for (number, made) in all.iter().enumerate() {
            if !self.is_traceless(made) || delivered.contains(&number) || self.is_reported(made) {
                continue;
            }
            let mut own = punctual
                .clone()
                .filter(|(_, of)| is_same_sequence(of, made));
            if own.clone().any(|(other, _)| other < number) && own.any(|(other, _)| other > number)
            {
                found.add("ledger", || {
                    format!("q{} passed over #{number}", self.index)
                });
            }
        }
    }

    /// Checks that each subscription gets `CaughtUp` at most once, and only after its history.
    fn check_caught_up(&self, found: &mut Findings) {
        let (index, mut start) = (self.index, None);
        for (place, (at, entry)) in self.entries.iter().enumerate() {
            match entry {
                Entry::Start => start = Some(*at),
                Entry::Notice(Notice::CaughtUp) => match start.take() {
                    Some(start) => self.check_history(start, place, found),
                    None => found.add("caught_up", || format!("q{index} got it twice")),
                },
                _ => {}
            }
        }
    }

    /// Checks that the first `count` entries have what any station had acknowledged at `start`.
    fn check_history(&self, start: Instant, count: usize, found: &mut Findings) {
        let (index, all, delivered) = (
            self.index,
            &self.history.publications,
            self.delivered(count),
        );
        let is_local = |made: &Publication| {
            self.stations.iter().all(|station| {
                let mut entries = made
                    .stored
                    .iter()
                    .filter(|stored| stored.station == *station);
                entries.any(|stored| {
                    stored.at < start && !stored.is_erased && stored.removed.is_none()
                })
            })
        };
        for (number, made) in all.iter().enumerate() {
            if delivered.contains(&number) || !self.matches(made) {
                continue;
            }
            let was_routed = made.outcomes.iter().any(|(at, _)| *at < start);
            if (was_routed || is_local(made))
                && self.is_owed(made)
                && !((self.may_lose() || self.is_backdated(made)) && self.is_reported(made))
                && !self.is_closed(made)
            {
                found.add("caught_up", || format!("q{index} got it before #{number}"));
            }
            // The last value is that of another publisher, or a later one of this publisher.
            let replaces = |other: &usize| {
                all.get(*other).is_some_and(|of| {
                    let is_later = *other > number || self.is_restored(of.node);
                    of.topic == made.topic && (of.node != made.node || is_later)
                })
            };
            let is_first = self.accepted.is_some_and(|accepted| start <= accepted);
            if self.plan.wants == Wants::Last
                && is_first
                && is_local(made)
                && !delivered.iter().any(replaces)
            {
                found.add("caught_up", || {
                    format!("q{index} got it without a value as new as #{number}")
                });
            }
        }
    }
}
