//! Simulates publisher lookups in one run of ten, and checks deliveries against the verdicts.
//!
//! One publisher may be a stranger that no source admits. Another may be revoked while it
//! publishes. A quarter of these runs also commit positions. A separate random stream leaves the
//! base plan unchanged.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use super::START;
use super::check::{ANSWER_TIMEOUT, Sequence};
use super::clock::Clock;
use super::generate::rng;
use super::keys::Keys;
use super::plan::{Fault, Plan, SubscriptionPlan};
use super::run::{End, Run};
use super::trace::{Name, since_start};
use crate::code::SourceRefusal;
use crate::inbound::drop_report::LONGEST;
use crate::inbound::verdicts::{SourceAnswer, SourceLimits};
use crate::{AskId, Duration, Instant, NodeId, Rng, Source, Sources, WallMs};

/// A pending answer, with its due time and subject.
type PendingAnswer = (Instant, AskId, SourceAnswer, LookupSubject);

/// The subject of a lookup, and the host that asks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct LookupSubject {
    pub(super) host: usize,
    pub(super) source: Source,
    pub(super) publisher: NodeId,
}

/// The resolver.
#[derive(Debug, Default)]
pub(super) struct Lookups {
    pub(super) on: bool,
    pub(super) limits: SourceLimits,
    /// The longest answer delay, in milliseconds.
    slow: u64,
    /// Every nth lookup is lost; 0 disables this. The next two fields work the same way.
    loses: u64,
    doubts: u64,
    contradicts: u64,
    /// The longest validity of an admission, in milliseconds.
    records: u64,
    /// A key that is never admitted.
    stranger: Option<u8>,
    /// A key and the time of its revocation.
    revoked: Option<(u8, Instant)>,
    /// Whether faults have ended. Answers are then correct and immediate.
    pub(super) calm: bool,
    names: Vec<NodeId>,
    answers: VecDeque<PendingAnswer>,
    /// The answers that arrived in time, with the expiry of each admission. `None` is a refusal.
    said: Vec<(Instant, LookupSubject, Option<WallMs>)>,
    /// The number of answers already written to the trace.
    traced: usize,
    draws: Option<Rng>,
    asked: u64,
    done: [u64; 5],
}

impl Lookups {
    pub(super) fn draw(plan: &Plan) -> Self {
        let mut all = Self::default();
        if !matches!(plan.seed % 40, 10 | 16 | 20 | 23) {
            return all;
        }
        let mut draw = rng(plan.seed, "lookups");
        all.on = true;
        let mut one_of = |choices: [u64; 4]| choices[draw.below(4) as usize];
        let limits = &mut all.limits;
        limits.max_publishers = one_of([64, 64, 64, 1]) as usize;
        limits.held_per_key = one_of([64, 64, 2, 1]) as u32;
        limits.lookups_per_window = one_of([64, 64, 2, 1]) as u32;
        limits.cache_ttl_ms = one_of([1000, 3000, 10_000, 300_000]);
        limits.refresh_margin_ms = limits.cache_ttl_ms / one_of([3, 10, 10, 1_000_000]);
        limits.refusal_ttl_ms = one_of([0, 500, 2000, 10_000]);
        limits.lookup_timeout_ms = one_of([200, 1000, 1000, 5000]);
        all.slow = one_of([0, 20, 300, 1500]);
        all.loses = one_of([0, 0, 2, 5]);
        all.doubts = one_of([0, 0, 2, 5]);
        all.contradicts = one_of([0, 0, 3, 7]);
        all.records = one_of([500, 5000, 60_000, 1 << 40]);
        let nodes = plan.nodes.len() as u64;
        let stranger = draw.below(2 * nodes);
        all.stranger = (stranger < nodes).then_some(stranger as u8);
        let revoked = draw.below(2 * nodes);
        let at = Instant::from_millis(draw.between(1000, 20_000));
        all.revoked = (revoked < nodes).then_some((revoked as u8, at));
        all.draws = Some(draw);
        all
    }

    /// Records the node id of each key.
    pub(super) fn name(&mut self, keys: &Keys, nodes: usize) {
        self.names = (0..nodes).map(|key| keys.node_id(key)).collect();
    }

    /// Extends admissions by the skew tolerance.
    pub(super) fn allow_for_skew(&mut self) {
        self.records += crate::wire::SKEW_MS;
    }

    /// Returns the source in which a planned subscription looks up publishers, if any.
    pub(super) fn source(&self, slot: usize, wanted: &SubscriptionPlan) -> Option<Source> {
        if !self.on || wanted.sources.is_some() {
            return None;
        }
        Some(match slot % 3 {
            2 => Source::Org("acme".into()),
            _ => Source::Members,
        })
    }

    /// Handles a lookup. Returns when the answer arrives, or `None` if it is lost.
    pub(super) fn ask(
        &mut self,
        now: Instant,
        ask: AskId,
        about: LookupSubject,
    ) -> Option<Instant> {
        self.asked += 1;
        let hits = |of: u64| !self.calm && of > 0 && self.asked.is_multiple_of(of);
        let (loses, doubts, contradicts) =
            (hits(self.loses), hits(self.doubts), hits(self.contradicts));
        let [lost, doubted, contradicted, strange, revoked] = &mut self.done;
        if loses {
            *lost += 1;
            return None;
        }
        let draws = self.draws.as_mut()?;
        let slow = if self.calm { 0 } else { self.slow };
        let at = now.saturating_add(Duration::from_millis(draws.between(0, slow)));
        let validity = draws.between(1, self.records);
        let is = |key: Option<u8>| {
            let name = key.and_then(|key| self.names.get(usize::from(key)));
            name == Some(&about.publisher)
        };
        let over = self.revoked.filter(|(_, since)| now >= *since);
        let admitted = SourceAnswer::Admit {
            until: START.saturating_add(now.as_micros() / 1000 + validity),
        };
        let answer = if doubts {
            *doubted += 1;
            SourceAnswer::Unknown
        } else if is(self.stranger) {
            *strange += 1;
            SourceAnswer::Refuse(SourceRefusal::NotFound)
        } else if is(over.map(|(key, _)| key)) {
            *revoked += 1;
            SourceAnswer::Refuse(SourceRefusal::Withdrawn)
        } else if contradicts {
            *contradicted += 1;
            SourceAnswer::Refuse(SourceRefusal::NotFound)
        } else {
            admitted
        };
        let place = self.answers.partition_point(|(due, ..)| *due <= at);
        self.answers.insert(place, (at, ask, answer, about));
        Some(at)
    }

    /// Returns the next answer that is due for a host.
    pub(super) fn answer(
        &mut self,
        now: Instant,
        host: usize,
    ) -> Option<(AskId, SourceAnswer, LookupSubject)> {
        let mut answers = self.answers.iter();
        let place = answers.position(|(at, .., about)| *at <= now && about.host == host)?;
        let (_, ask, answer, about) = self.answers.remove(place)?;
        Some((ask, answer, about))
    }

    /// Records an answer that a client accepted at its wall time `wall`.
    pub(super) fn answered(
        &mut self,
        now: Instant,
        wall: WallMs,
        answer: SourceAnswer,
        about: LookupSubject,
    ) {
        let until = match answer {
            SourceAnswer::Admit { until } => Some(until).filter(|until| *until > wall),
            SourceAnswer::Refuse(_) => None,
            SourceAnswer::Unknown => return,
        };
        self.said.push((now, about, until));
    }

    /// Discards the pending answers of a dead host.
    pub(super) fn forget(&mut self, host: usize) {
        self.answers.retain(|(.., about)| about.host != host);
    }

    fn answers_for<'a>(
        &'a self,
        about: &'a LookupSubject,
    ) -> impl Iterator<Item = (Instant, Option<WallMs>)> + 'a {
        let its = self.said.iter().filter(move |(_, of, _)| of == about);
        its.map(|(at, _, until)| (*at, *until))
    }

    /// Whether a fact may be delivered by `now`. Its publisher must have had a valid admission on
    /// arrival, or have been admitted while the fact waited.
    pub(super) fn admits(
        &self,
        about: &LookupSubject,
        came: Instant,
        wall: WallMs,
        now: Instant,
    ) -> bool {
        let lasts = Duration::from_millis(self.limits.cache_ttl_ms);
        let refused = |from: Instant| {
            let mut said = self.answers_for(about);
            // A refusal at the arrival instant may answer the lookup that this fact started.
            said.any(|(at, until)| until.is_none() && at > from && at < came)
        };
        let mut said = self.answers_for(about).filter(|(at, _)| *at <= now);
        said.any(|(at, until)| {
            until.is_some_and(|until| {
                at >= came || at.saturating_add(lasts) > came && until > wall && !refused(at)
            })
        })
    }

    /// Whether a refusal applied to a fact on arrival or while it waited, no later than `by`. A
    /// suspended host receives its answers when it wakes.
    fn refuses(&self, about: &LookupSubject, came: Instant, by: Instant, clock: &Clock) -> bool {
        // The fact may wait for a signature check and then for a lookup.
        let patience = ANSWER_TIMEOUT + Duration::from_millis(self.limits.lookup_timeout_ms);
        let upto = came.saturating_add(patience + clock.slept_since(came));
        let lasts = Duration::from_millis(self.limits.refusal_ttl_ms);
        let mut said = self.answers_for(about).filter(|(_, until)| until.is_none());
        said.any(|(at, _)| {
            at <= upto.min(by) && at.saturating_add(lasts + clock.slept_since(at)) >= came
        })
    }
}

impl Run {
    /// Adds the lookup counts to the tally.
    pub(super) fn tally_lookups(&mut self) {
        let done = self.net.lookups.done;
        let faults = [
            Fault::LookupsLost,
            Fault::LookupsUnknown,
            Fault::LookupsContradicted,
            Fault::Stranger,
            Fault::Revoked,
        ];
        for (fault, times) in faults.into_iter().zip(done) {
            self.tally.fault(fault, times);
        }
    }

    /// Writes new answers to the trace.
    pub(super) fn trace_answers(&mut self) {
        let stations = self.stations.len();
        for (at, about, until) in &self.net.lookups.said[self.net.lookups.traced..] {
            let key = self.keys.key_of(&about.publisher).unwrap_or_default();
            let until = until.map_or_else(|| "never".into(), since_start);
            let source = &about.source;
            self.trace.line(
                *at,
                Name::host(about.host, stations),
                format_args!("lookup result for key {key} ({source:?}): until {until}"),
            );
        }
        self.net.lookups.traced = self.net.lookups.said.len();
    }

    /// Returns the source policy of a planned subscription.
    pub(super) fn sources_of(&self, slot: usize, wanted: &SubscriptionPlan) -> Sources {
        match self.net.lookups.source(slot, wanted) {
            Some(Source::Org(name)) => Sources::Org(name),
            Some(_) => Sources::Members,
            None => self.keys.sources(wanted.sources),
        }
    }

    /// Returns the lookup that a subscription needs for a publication, if any.
    pub(super) fn about(&self, sub: usize, number: u32) -> Option<LookupSubject> {
        let this = &self.subs[sub];
        let made = self.oracle.publications.get(number as usize)?;
        Some(LookupSubject {
            host: self.oracle.client_runs[this.client_run].host,
            source: this.looked_up.clone()?,
            publisher: self.keys.node_id(usize::from(made.key)),
        })
    }

    /// Whether the source policy had refused a publication by `by`. Such refusals cause no notice.
    pub(super) fn was_refused_by(&self, sub: usize, number: u32, by: Instant) -> bool {
        let client_run = &self.oracle.client_runs[self.subs[sub].client_run];
        let Some(came) = client_run.arrivals.get(&number).filter(|came| **came <= by) else {
            return false;
        };
        let clock = &self.net.hosts[client_run.host].clock;
        let about = self.about(sub, number);
        about.is_some_and(|about| self.net.lookups.refuses(&about, *came, by, clock))
    }

    /// Whether the source policy ever refused a publication.
    pub(super) fn is_refused(&self, sub: usize, number: u32) -> bool {
        self.was_refused_by(sub, number, Instant::from_micros(u64::MAX))
    }

    /// Whether the source policy had refused any publication with this sequence and seq.
    pub(super) fn was_refused(&self, sub: usize, of: Sequence, seq: u64, by: Instant) -> bool {
        if self.subs[sub].looked_up.is_none() {
            return false;
        }
        let mut all = self.numbered(of, seq);
        all.any(|number| self.was_refused_by(sub, number, by))
    }

    /// Whether this seq may be in a drop report that was still open when the reader was killed.
    pub(super) fn may_be_unreported(&self, sub: usize, of: Sequence, seq: u64) -> bool {
        let this = &self.subs[sub];
        let Some((end, End::Crash)) = this.ended.filter(|_| this.looked_up.is_some()) else {
            return false;
        };
        let patience = Duration::from_millis(self.net.lookups.limits.lookup_timeout_ms);
        let arrivals = &self.oracle.client_runs[this.client_run].arrivals;
        let mut came = self
            .numbered(of, seq)
            .filter_map(|number| arrivals.get(&number));
        came.any(|came| came.saturating_add(patience + LONGEST) > end)
    }

    /// Returns the publications with this sequence and seq.
    pub(super) fn numbered(&self, of: Sequence, seq: u64) -> impl Iterator<Item = u32> + '_ {
        let all = 0..self.oracle.publications.len() as u32;
        all.filter(move |number| self.place_of(*number) == Some((of, seq)))
    }

    /// Checks that a delivered fact's publisher had a valid admission.
    pub(super) fn check_verdict(&mut self, now: Instant, sub: usize, number: u32) {
        // After a clock step, the expiry time of a verdict is ambiguous.
        if !self.net.lookups.on || self.clocks_may_differ() {
            return;
        }
        let Some(about) = self.about(sub, number) else {
            return;
        };
        let client_run = &self.oracle.client_runs[self.subs[sub].client_run];
        let came = client_run.arrivals.get(&number).copied().unwrap_or(now);
        let wall = self.net.hosts[about.host].clock.wall(came);
        if !self.net.lookups.admits(&about, came, wall, now) {
            self.violation(
                "verdict",
                alloc::format!("#{number} was delivered to q{sub} without a valid admission"),
            );
        }
    }
}
