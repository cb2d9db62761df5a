//! Simulates publisher lookups in one run of ten.
//!
//! One publisher may be a stranger that no source admits. Another may be revoked while it
//! publishes. A quarter of these runs also commit positions. A separate random stream leaves the
//! base plan unchanged.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use tidings::code::SourceRefusal;
use tidings::inbound::verdicts::{SourceAnswer, SourceLimits};
use tidings::internal::sim::{PATIENCE, RETRY_AFTER};
use tidings::{AskId, Duration, Instant, NodeId, OnFull, Rng, Source, Sources, WallMs};

use super::START;
use super::clock::Clock;
use super::generate::rng;
use super::keys::Keys;
use super::plan::{Fault, Plan, SubscriptionPlan};
use super::report::Tally;
use super::timing_bounds::ANSWER_TIMEOUT;
use super::trace::{Name, Trace, since_start};
use crate::foreign::unknown;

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
    /// The publishers whose records have expired.
    pub(super) lapsed: Vec<NodeId>,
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

    /// A resolver that admits everybody, but may be slow and lose questions.
    pub(super) fn slow(seed: u64) -> Self {
        let mut draw = rng(seed, "lookups");
        let mut one_of = |choices: [u64; 3]| choices[draw.below(3) as usize];
        Self {
            on: true,
            slow: one_of([20, 300, 1500]),
            loses: one_of([0, 0, 5]),
            doubts: one_of([0, 0, 7]),
            records: 1 << 40,
            draws: Some(draw),
            ..Self::default()
        }
    }

    /// Records the node id of each key.
    pub(super) fn name(&mut self, keys: &Keys, nodes: usize) {
        self.names = (0..nodes).map(|key| keys.node_id(key)).collect();
    }

    /// Extends admissions by the skew tolerance.
    pub(super) fn allow_for_skew(&mut self) {
        self.records += tidings::wire::SKEW_MS;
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
        } else if self.lapsed.contains(&about.publisher) {
            SourceAnswer::Refuse(SourceRefusal::Expired)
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
            other => unknown(&other),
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

    /// How long a fact can wait for a verdict. Under `Pause`, it also waits until a lookup can
    /// start.
    pub(super) fn longest_wait(&self, on_full: OnFull) -> Duration {
        let timeout = Duration::from_millis(self.limits.lookup_timeout_ms);
        match on_full {
            OnFull::Pause => PATIENCE + RETRY_AFTER + timeout,
            _ => timeout,
        }
    }

    /// Whether a refusal applied to a fact on arrival or while it waited, no later than `by`. A
    /// suspended host receives its answers when it wakes.
    pub(super) fn refuses(
        &self,
        about: &LookupSubject,
        (came, on_full): (Instant, OnFull),
        by: Instant,
        clock: &Clock,
    ) -> bool {
        // The fact may wait for a signature check and then for a lookup.
        let patience = ANSWER_TIMEOUT + self.longest_wait(on_full);
        let upto = came.saturating_add(patience + clock.slept_since(came));
        let lasts = Duration::from_millis(self.limits.refusal_ttl_ms);
        let mut said = self.answers_for(about).filter(|(_, until)| until.is_none());
        said.any(|(at, _)| {
            at <= upto.min(by) && at.saturating_add(lasts + clock.slept_since(at)) >= came
        })
    }

    /// Whether any answer until `by` was a refusal.
    pub(super) fn has_refused(&self, about: &LookupSubject, by: Instant) -> bool {
        (self.answers_for(about)).any(|(at, until)| at <= by && until.is_none())
    }

    /// Adds the lookup counts to a tally.
    pub(super) fn add_to(&self, tally: &mut Tally) {
        let faults = [
            Fault::LookupsLost,
            Fault::LookupsUnknown,
            Fault::LookupsContradicted,
            Fault::Stranger,
            Fault::Revoked,
        ];
        for (fault, times) in faults.into_iter().zip(self.done) {
            tally.fault(fault, times);
        }
    }

    /// Writes new answers to the trace.
    pub(super) fn trace_answers(&mut self, trace: &mut Trace, keys: &Keys, stations: usize) {
        for (at, about, until) in &self.said[self.traced..] {
            let key = keys.key_of(&about.publisher).unwrap_or_default();
            let until = until.map_or_else(|| "never".into(), since_start);
            let source = &about.source;
            trace.line(
                *at,
                Name::host(about.host, stations),
                format_args!("lookup result for key {key} ({source:?}): until {until}"),
            );
        }
        self.traced = self.said.len();
    }

    /// Returns the source policy of a planned subscription.
    pub(super) fn sources_of(
        &self,
        keys: &Keys,
        slot: usize,
        wanted: &SubscriptionPlan,
    ) -> Sources {
        match self.source(slot, wanted) {
            Some(Source::Org(name)) => Sources::Org(name),
            Some(_) => Sources::Members,
            None => keys.sources(wanted.sources),
        }
    }
}
