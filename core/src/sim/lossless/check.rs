//! Checks that every publication is routed, and reaches every reader once and in order.
//!
//! A loss needs a notice and a cause: a restored backup, a short retention, the expiry of a
//! publication, or a checkpoint without history behind a skipped number.
//!
//! | Excuse | Required sign | Limit |
//! |---|---|---|
//! | `may_lose` | A notice that covers the publication | The retention, or a lost log (mesh.md) |
//! | `is_closed` | `Skipped` | A position without history has no holes (history.md) |
//! | `may_repeat` | `late` in a named mesh | An expired fact can arrive twice (history.md) |
//! | `may_reorder` | `Skipped` or `late` | A fact can arrive late (history.md) |
//! | `may_doubt` | `Gap` | Stations cannot vouch for each other (mesh.md) |
//! | `is_traceless` | None is possible | No peer had read the lost entry (mesh.md) |

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::vec::Vec;

use crate::code::DropReason;
use crate::notice::Notice;
use crate::sim::clock::START;
use crate::sim::findings::Findings;
use crate::sim::trace::describe_notice;
use crate::sim::world::history::{Entry, History, Publication};
use crate::sim::world::scenario::{ReaderPlan, Scenario, Wants};
use crate::wire::MAX_UNREPORTED;
use crate::{Duration, Instant, Outcome, WallMs};

/// The tolerance for rounding errors, in milliseconds.
const ROUNDING: i64 = 2;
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
    let mut owed = 0;
    for reader in Reader::all(scenario, history) {
        reader.check_facts(found);
        reader.check_notices(found);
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

    /// Whether publications can really be lost to this reader.
    fn may_lose(&self) -> bool {
        let may_expire = self.plan.wants == Wants::Nothing && self.history.passed > LIFETIME;
        self.scenario.forgets || self.history.was_restored || may_expire
    }

    /// Whether the reader may be unable to tell that nothing is lost.
    ///
    /// Without history, a position holds only at its own station. Without a name, the stations do
    /// not vouch for each other, and the reader waits two minutes for each.
    fn may_doubt(&self) -> bool {
        self.stations.len() > 1 && (self.plan.wants == Wants::Nothing || !self.scenario.named)
    }

    /// Whether a gap from this time concerns the start of a live stream. Each station begins it at
    /// another moment, so a later one cannot vouch for an earlier one that is lost.
    fn may_doubt_start(&self, from: WallMs) -> bool {
        matches!(self.plan.wants, Wants::Now | Wants::Last)
            && self.stations.len() > 1
            && self
                .accepted
                .is_some_and(|at| from.since(START) <= millis(at))
    }

    /// Whether the publications of a node can reach the reader by paths of different length.
    fn may_reorder(&self, node: usize) -> bool {
        self.scenario.nodes[node].stations.len() > 1 || self.may_lose()
    }

    fn is_owed(&self, made: &Publication) -> bool {
        // No station can report what a restored backup has taken from the only disk that had it.
        let is_traceless = made.stored.iter().all(|stored| stored.is_erased);
        let has_begun = match self.plan.wants {
            Wants::Oldest => made.stored.iter().all(|stored| {
                stored
                    .removed
                    .is_none_or(|at| self.accepted.is_some_and(|accepted| at > accepted))
            }),
            Wants::Since(since) => millis(made.at) >= since as i64,
            Wants::Nothing | Wants::Now | Wants::Last => {
                self.accepted.is_some_and(|at| made.at > at)
            }
        };
        let is_sent = made.is_routed() || !self.scenario.is_kept();
        is_sent && has_begun && !(is_traceless && self.scenario.is_kept()) && self.matches(made)
    }

    fn owed(&self) -> impl Iterator<Item = (usize, &'a Publication)> {
        let all = self.history.publications.iter().enumerate();
        all.filter(|(_, made)| self.is_owed(made))
    }

    /// Whether a notice says that a publication may be missing.
    fn is_reported(&self, made: &Publication) -> bool {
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

    fn skips(&self, notice: &Notice, made: &Publication) -> bool {
        let (Notice::Skipped { of, first, last }, Some((epoch, seq))) = (notice, made.place) else {
            return false;
        };
        self.history.nodes.get(&of.publisher) == Some(&made.node)
            && (of.epoch, self.scenario.topics.number(&of.topic)) == (epoch, made.topic)
            && (*first..=*last).contains(&seq)
    }

    /// The owed publications that are neither delivered nor excused.
    fn missing(&self) -> Vec<usize> {
        let delivered = self.delivered(self.entries.len());
        let may_lose = self.may_lose() || self.may_doubt() && self.plan.wants == Wants::Nothing;
        let missing = self.owed().filter(|(number, made)| {
            !(delivered.contains(number)
                || may_lose && self.is_reported(made)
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
            if !late && !is_repeat && newest.insert((made.node, made.topic), number) > Some(number)
            {
                found.add("order", || {
                    format!("q{index} got #{number} after a later one, not marked late")
                });
            }
        }
    }

    /// Whether the reader may miss that a second station sends a copy. Only a lane recognises that
    /// of an expired publication, and it knows few holes and epochs.
    fn may_repeat(&self, made: &Publication, at: Instant, late: bool) -> bool {
        let own = self
            .history
            .publications
            .iter()
            .filter(|of| of.node == made.node);
        let epochs: BTreeSet<_> = own.filter_map(epoch).collect();
        let has_forgotten = epochs.len() > 2
            || self.has_many_holes()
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

    /// Whether two stations can begin the stream at different publications.
    fn joins_twice(&self) -> bool {
        let has_one_start = self.plan.wants == Wants::Oldest && self.history.passed <= LIFETIME;
        self.stations.len() > 1 && !has_one_start
    }

    fn may_be_late(&self, made: &Publication) -> bool {
        // After a restart, a station may store a resent copy behind later publications.
        let is_stored_twice = made.stored.len() > self.scenario.stations.len();
        // The next epoch can overtake a sequence that is being joined, or be in a checkpoint.
        let is_next = |other: &Publication| other.node == made.node && epoch(other) > epoch(made);
        let is_outdated = (self.has_resumed() || self.plan.wants != Wants::Oldest)
            && self.history.publications.iter().any(is_next);
        self.may_reorder(made.node) || self.joins_twice() || is_stored_twice || is_outdated
    }

    fn has_resumed(&self) -> bool {
        let entries = self.entries.iter();
        let mut starts = entries.filter(|(_, entry)| matches!(entry, Entry::Start));
        starts.nth(1).is_some()
    }

    /// Whether a checkpoint has closed the hole of a skipped publication. History keeps them open.
    fn is_closed(&self, made: &Publication) -> bool {
        self.has_resumed()
            && self.plan.wants == Wants::Nothing
            && self.notices().any(|notice| self.skips(notice, made))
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
        for notice in self.notices() {
            let has_cause = match notice {
                Notice::Gap { from, .. } => {
                    self.may_lose() || self.may_doubt() || self.may_doubt_start(*from)
                }
                Notice::Skipped { of, .. } => {
                    let node = self.history.nodes.get(&of.publisher);
                    node.is_some_and(|node| self.may_reorder(*node))
                        || self.may_doubt()
                        || self.joins_twice()
                }
                Notice::Dropped { reason, .. } => {
                    *reason == DropReason::OutOfDate && self.may_lose()
                }
                // A lane is forgotten when it is silent, or when late facts split too many ranges.
                Notice::Resynced { of } => {
                    let node = self.history.nodes.get(&of.publisher);
                    self.history.passed > LIFETIME
                        || node.is_some_and(|node| self.may_reorder(*node))
                }
                Notice::Outstanding { .. } => self.scenario.stations.len() > 1,
                Notice::CaughtUp => self.plan.wants != Wants::Nothing,
                Notice::Interrupted { .. } | Notice::Resumed { .. } | Notice::Restarted { .. } => {
                    true
                }
                Notice::SubscriptionRefused { reason, .. } => {
                    self.scenario.is_kept() && *reason == crate::code::SubscribeRefusal::Draining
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
                && !(self.may_lose() && self.is_reported(made) || self.is_closed(made))
            {
                found.add("caught_up", || format!("q{index} got it before #{number}"));
            }
            // The last value is that of another publisher, or a later one of this publisher.
            let replaces = |other: &usize| {
                all.get(*other).is_some_and(|of| {
                    of.topic == made.topic && (of.node != made.node || *other > number)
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
