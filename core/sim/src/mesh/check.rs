//! The rules of a run with a mesh or a backbone.
//!
//! - `ledger`: an admitted publication is delivered, or a gap's window contains its admission.
//!   `Skipped` does not suffice, because it cannot report a publisher's last publication. With
//!   history, a subscription is also owed the earlier publications that the log still has.
//! - `cause`: a gap needs a fault that can lose publications for that subscriber. Together with
//!   `ledger`, this shows that a short partition loses nothing. On a backbone, a resume may fail
//!   only after the log has lost entries.
//! - `stored`: on a backbone, a station answers `routed` only for what the log has stored.
//! - `once`, `order`, `unwanted`, `tickets`: as without a mesh.
//! - `jobs`: a routed job reaches a worker, a refused one none, and an `unknown` needs a fault.
//! - `anycast`: if a station lacks the capability for jobs, a fault may explain the loss of one.
//! - `hop`: a station forwards only what its own nodes submitted, once per link.
//! - `liveness`: after the faults, all links return and new publications arrive.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::vec::Vec;

use tidings::code::GapReason;
use tidings::{Duration, Instant, Notice, OnFull, Outcome};

use super::disruptions::Disruptions;
use crate::findings::Findings;
use crate::world::history::{Entry, History, Publication, Stream};
use crate::world::scenario::Scenario;
use crate::{START, Settings};

/// A connected subscriber gets a publication or its gap within two minutes, plus network delay.
const DEADLINE: Duration = Duration::from_secs(122);

/// The delivery time of each publication in one stream.
type Delivered = BTreeMap<usize, Instant>;

pub(super) struct Checker<'a> {
    pub(super) scenario: &'a Scenario,
    pub(super) settings: Settings,
    pub(super) history: &'a History,
    pub(super) disruptions: &'a Disruptions,
}

impl Checker<'_> {
    /// Checks every rule, and returns the number of owed deliveries. `recovered` is when all links
    /// were up again after the last fault.
    pub(super) fn check(&self, recovered: Option<Instant>, found: &mut Findings) -> u64 {
        let Some(recovered) = recovered else {
            found.add("liveness", || {
                "not every link came back after the faults ended".into()
            });
            return 0;
        };
        let (mut owed, mut streams) = (0, Vec::new());
        for index in 0..self.history.streams.len() {
            let delivered = self.check_stream(index, found);
            self.check_order(index, found);
            owed += self.check_ledger(index, &delivered, found);
            streams.push(delivered);
        }
        for (number, made) in self.history.publications.iter().enumerate() {
            if made.outcomes.len() != 1 {
                found.add("tickets", || {
                    format!("#{number} was settled {:?}", made.outcomes)
                });
            }
            if self.scenario.has_backbone() && made.is_routed() && made.admitted.is_empty() {
                found.add("stored", || format!("#{number} was routed but not stored"));
            }
            check_hops(number, made, found);
            let got = streams.iter().filter(|stream| stream.contains_key(&number));
            self.check_receivers(number, got.count(), recovered, found);
        }
        owed
    }

    fn wants(&self, sub: &Stream, made: &Publication) -> bool {
        self.scenario.topics.matches(sub.plan.filter, made.topic)
            && (!made.one || self.scenario.workers.contains(&sub.plan.node))
    }

    fn is_spared(&self, node: usize) -> bool {
        let stations = &self.scenario.nodes[node].stations;
        self.disruptions.spared(self.scenario.host(node), stations)
    }

    /// Checks that each item of a stream belongs there.
    fn check_stream(&self, index: usize, found: &mut Findings) -> Delivered {
        let sub = &self.history.streams[index];
        let mut delivered = Delivered::new();
        for (at, entry) in &sub.entries {
            match entry {
                &Entry::Fact(number, _) => {
                    let made = self.history.publications.get(number);
                    if !made.is_some_and(|made| self.wants(sub, made) && !made.admitted.is_empty())
                    {
                        found.add("unwanted", || format!("q{index} got #{number}"));
                    }
                    if delivered.insert(number, *at).is_some() {
                        found.add("once", || format!("q{index} got #{number} twice"));
                    }
                }
                Entry::Notice(notice) if !self.has_cause(sub, *at, notice) => {
                    found.add("cause", || format!("q{index} got {notice:?} at {at:?}"));
                }
                _ => {}
            }
        }
        delivered
    }

    fn has_cause(&self, sub: &Stream, at: Instant, notice: &Notice) -> bool {
        match notice {
            // A node cannot resume at a station that did not carry its subscription before.
            Notice::Gap {
                reason: GapReason::Lost,
                ..
            } if self.scenario.nodes[sub.plan.node].stations.len() > 1 => {
                !self.is_spared(sub.plan.node)
            }
            Notice::Gap { .. } if self.scenario.has_backbone() => {
                self.disruptions.has_log_changed(at)
            }
            Notice::Gap { .. } => {
                let mut stations = self.scenario.nodes[sub.plan.node].stations.iter();
                self.scenario.has_small_limits
                    || stations.any(|station| self.may_lose(sub, *station, at))
            }
            Notice::Interrupted { .. }
            | Notice::Resumed { .. }
            | Notice::SubscriptionRefused { .. } => !self.is_spared(sub.plan.node),
            // A reader that pauses reads the history from its own start.
            Notice::CaughtUp => {
                self.scenario.has_backbone_history() || self.settings.on_full() == OnFull::Pause
            }
            Notice::Ended { .. } => sub.ended.is_some(),
            // A publisher's sequence may take several paths, or lose a number on the way in.
            Notice::Skipped { .. } | Notice::Resynced { .. } => true,
            _ => false,
        }
    }

    /// Whether a subscription may have lost something through one of its stations by `at`.
    fn may_lose(&self, sub: &Stream, station: usize, at: Instant) -> bool {
        let stations = self.scenario.stations.len();
        let peers = || (0..stations).filter(move |peer| *peer != station);
        let mut others = peers().chain([stations + sub.plan.node]);
        if others.any(|other| self.disruptions.is_lossy([station, other], at)) {
            return true;
        }
        // An answer that a peer could not confirm opens a hole for its filter. A node that resumes
        // is affected by any hole in the realm.
        self.history.answers.iter().any(|(by, filter, when)| {
            *by == station
                && *when <= at
                && (*filter == sub.plan.filter || !self.is_spared(sub.plan.node))
                && peers().any(|peer| self.disruptions.is_down([station, peer], *when))
        })
    }

    /// Checks that punctual facts and skipped ranges count each sequence up without a hole.
    fn check_order(&self, index: usize, found: &mut Findings) {
        let mut edges = BTreeMap::new();
        for (_, entry) in &self.history.streams[index].entries {
            let (sequence, first, last) = match entry {
                Entry::Fact(_, fact) if fact.late() || fact.anycast() => continue,
                Entry::Fact(_, fact) => ((fact.publisher(), fact.topic()), fact.seq(), fact.seq()),
                Entry::Start | Entry::Accepted => continue,
                Entry::Notice(notice) => match notice {
                    Notice::Skipped { of, first, last } => {
                        ((of.publisher, &*of.topic), *first, *last)
                    }
                    Notice::Resynced { of } => {
                        edges.remove(&(of.publisher, &*of.topic));
                        continue;
                    }
                    _ => continue,
                },
            };
            if let Some(edge) = edges
                .insert(sequence, last)
                .filter(|edge| first != edge + 1)
            {
                found.add("order", || format!("q{index} got seq {first} after {edge}"));
            }
        }
    }

    fn check_ledger(&self, index: usize, delivered: &Delivered, found: &mut Findings) -> u64 {
        let sub = &self.history.streams[index];
        let mut owed = 0;
        for (number, made) in self.history.publications.iter().enumerate() {
            let Some((_, last)) = made.admitted.last().filter(|_| self.is_owed(sub, made)) else {
                continue;
            };
            let due = sub.accepted.map_or(*last, |accepted| accepted.max(*last));
            let deadline = self
                .is_spared(sub.plan.node)
                .then(|| due.saturating_add(DEADLINE));
            if sub
                .ended
                .is_some_and(|end| deadline.is_none_or(|deadline| end <= deadline))
            {
                continue;
            }
            owed += 1;
            let reported =
                tidings::soonest(delivered.get(&number).copied(), self.gap_for(sub, made));
            if reported.is_none_or(|at| deadline.is_some_and(|deadline| at > deadline)) {
                found.add("ledger", || {
                    format!(
                        "q{index} was owed #{number}, admitted {:?}, accounted for {reported:?}",
                        made.admitted
                    )
                });
            }
        }
        owed
    }

    /// Whether a station of the subscriber's mesh admitted a publication after `subscribed`, or
    /// the subscription's history has it.
    fn is_owed(&self, sub: &Stream, made: &Publication) -> bool {
        let stations = &self.scenario.nodes[sub.plan.node].stations;
        let listed = |(origin, at): &(usize, Instant)| {
            !stations
                .iter()
                .any(|station| self.disruptions.is_removed([*station, *origin], *at))
        };
        let first = made.admitted.first().map(|(_, at)| *at);
        let is_aged_out = made.stored.iter().any(|stored| stored.removed.is_some());
        let is_history = self.scenario.has_backbone_history() && is_in_log(made) && !is_aged_out;
        !made.one
            && self.wants(sub, made)
            && sub
                .accepted
                .is_some_and(|accepted| is_history || first > Some(accepted))
            && made.admitted.iter().any(listed)
            && !self.may_vanish(stations, made)
    }

    /// Whether a rollback may remove a publication without a gap at a node of these stations. The
    /// `order` rule still demands a `Skipped` before the publisher's next publication.
    ///
    /// A station can report only the entries that it had read. It keeps that knowledge in memory,
    /// so a restart after the rollback also loses the gap. guarantees.md states that limit.
    fn may_vanish(&self, stations: &[usize], made: &Publication) -> bool {
        let knows = |station: &usize| {
            let mut witnesses = made.witnesses.iter();
            witnesses.any(|(by, at)| by == station && !self.disruptions.has_restarted(*by, *at))
        };
        self.scenario.has_backbone() && !is_in_log(made) && !stations.iter().all(knows)
    }

    /// Returns the time of the first gap whose window contains an admission of the publication.
    fn gap_for(&self, sub: &Stream, made: &Publication) -> Option<Instant> {
        sub.entries.iter().find_map(|(at, entry)| {
            let Entry::Notice(Notice::Gap { from, to, .. }) = entry else {
                return None;
            };
            // Ages are rounded to milliseconds.
            let window = from.since(START) - 2..=to.since(START) + 2;
            let mut times = made
                .admitted
                .iter()
                .map(|(_, at)| (at.as_micros() / 1000) as i64);
            times.any(|time| window.contains(&time)).then_some(*at)
        })
    }

    /// Compares the outcome of a job with the number of workers that got it.
    fn check_job(&self, number: usize, got: usize, found: &mut Findings) {
        let made = &self.history.publications[number];
        if got > 1 {
            found.add("once", || format!("job #{number} reached {got} workers"));
        }
        let Some(&(at, outcome)) = made.outcomes.first() else {
            return;
        };
        let is_true = match outcome {
            Outcome::Routed { .. } => {
                got > 0 || self.scenario.stations.iter().any(|it| !it.has_jobs)
            }
            Outcome::Unknown => self.disruptions.may_break_link(made.at, at),
            _ => got == 0,
        };
        if !is_true {
            found.add("jobs", || {
                format!("job #{number} was settled {outcome:?}, and reached {got} workers")
            });
        }
    }

    /// Checks the number of subscriptions that got a publication.
    fn check_receivers(&self, number: usize, got: usize, recovered: Instant, found: &mut Findings) {
        let made = &self.history.publications[number];
        if made.one {
            self.check_job(number, got, found);
        }
        let Some(&(origin, at)) = made
            .admitted
            .first()
            .filter(|_| !self.scenario.has_small_limits)
        else {
            return;
        };
        let mut matching = self
            .history
            .streams
            .iter()
            .filter(|sub| self.wants(sub, made));
        if at > recovered {
            let open = matching.filter(|sub| sub.ended.is_none()).count();
            let expected = if made.one { open.min(1) } else { open };
            if got != expected {
                found.add("liveness", || {
                    format!("#{number} reached {got} of {expected} after recovery")
                });
            }
        } else if made.one && got == 0 && made.is_routed() {
            let mut stations = 0..self.scenario.stations.len();
            if matching.all(|sub| sub.ended.is_none() && self.is_spared(sub.plan.node))
                && !stations.any(|peer| self.disruptions.is_lossy([origin, peer], recovered))
            {
                found.add("anycast", || {
                    format!("#{number} was routed and reached no worker")
                });
            }
        }
    }
}

/// Whether the external log has stored a publication, and no rollback has removed it.
fn is_in_log(made: &Publication) -> bool {
    made.stored.iter().any(|stored| !stored.is_erased)
}

fn check_hops(number: usize, made: &Publication, found: &mut Findings) {
    let mut links = BTreeSet::new();
    let senders = made.forwarded.iter().map(|(_, from)| from);
    for from in senders.chain(&made.offered_by) {
        if !made.is_admitted_by(*from) {
            found.add("hop", || format!("s{from} forwarded #{number} from a peer"));
        }
    }
    for (conn, from) in &made.forwarded {
        if !links.insert((conn, from)) {
            found.add("hop", || {
                format!("s{from} sent #{number} twice on link {conn}")
            });
        }
    }
}
