//! Decides which publishers each subscription (a *reader*) accepts.
//!
//! A signature proves who published a fact (a message), but the reader's *sources*, its rule for
//! publishers, decide whether it wants that publisher. A list of nodes is checked directly.
//! Membership of a realm or an organisation needs a lookup, which the coordinator performs and
//! whose verdict is cached here. Only a verified publication can start a lookup, and each realm has
//! a rate limit for them. A publisher's facts wait during its lookup, and are released in arrival
//! order.
//!
//! A refusal is counted, but is not a loss unless the fact is a topic's last value. If a lookup
//! fails or cannot start, the facts are dropped and the reader gets a notice. A reader that
//! withholds credit (uses flow control) is *patient* instead: it keeps the facts in a *hold* and
//! retries, for as long as `postpone` allows. A publisher that the reader has never admitted is a
//! *stranger*. Strangers must not block the reader, so the time, the memory and the credit that
//! their holds take are limited.
//!
//! A fact that was admitted can then wait long for its decryption key. At the end of such a wait, a
//! *review* looks its publisher up again, to learn of a theft of that publisher's key. If that
//! lookup fails or cannot start, the fact is held or dropped as a new one would be.
//!
//! `policies` has each subscription's sources. `deferred` stores the facts that wait. `holds` lets
//! them outlast a lookup, for a reader that withholds credit. `tenures` has the terms (periods of
//! membership) by which the source `invited` judges each fact's date.

mod deferred;
mod holds;
mod policies;
mod rejection;
mod tenures;

use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use self::deferred::{DeferredFacts, Wait};
pub(super) use self::deferred::{Fate, Waiter, Waiting};
use self::holds::{HoldKey, Holds, Standing};
use self::policies::{Policies, SourceId, VerdictKey};
pub(super) use self::rejection::Rejection;
use self::rejection::{RejectionCounts, lookup_of};
pub(super) use self::tenures::Tenure;
use self::tenures::Tenures;
use super::fill_warning::FillWarning;
use super::status::SourceStatus;
use super::types::{Fact, LaneRef, Load};
use crate::api::action::SourceQuestion;
use crate::api::limits::{ClientLimits, MemoryReport};
use crate::base::id::Asked;
use crate::base::rng::Rng;
use crate::base::time::{Duration, Instant, Now, WallMs, soonest};
use crate::code::{DropReason, SourceRefusal};
use crate::collections::btree::BTreeMap;
use crate::crypto::Profile;
use crate::inbound::verdicts::{
    Decision, LookupId, LookupResult, SourceAnswer, VerdictCache, VerdictSlot,
};
use crate::record::Record;
use crate::rules::patience::{Delay, PATIENCE, RETRY_AFTER, Review};
use crate::{AskId, LinkId, NodeId, Notice, SubscriptionId};

/// Once this many facts of new strangers wait, they count in full against the reader's credit. A
/// reader that starts on a large fleet would otherwise read far ahead of its lookups.
const MAX_SPARED: usize = 2048;

/// The result of `decide`, which names the readers that do not get a fact at once.
#[derive(Debug, Default)]
pub(super) struct Ruling {
    pub(super) rejected: Vec<(SubscriptionId, Rejection)>,
    pub(super) waiting: Waiting,
    /// The lookups that the caller must start.
    pub(super) lookups: Vec<NewLookup>,
    /// The term under which some of the other readers admit the fact.
    pub(super) term: Option<Record>,
}

#[derive(Debug)]
pub(super) struct NewLookup {
    pub(super) ask: AskId,
    pub(super) question: SourceQuestion,
    /// Whether the publisher's term answers the question, if it has one.
    pub(super) wants_term: bool,
    /// The name that this term must have. Only records can answer such a lookup.
    pub(super) name: Option<String>,
    pub(super) deadline: Instant,
}

/// What follows from the end of a lookup, or from a timer.
#[derive(Debug, Default)]
pub(super) struct Released {
    /// The deferred facts that have stopped waiting, in arrival order.
    pub(super) waiters: Vec<Waiter>,
    /// `None` if the publisher is admitted.
    pub(super) rejection: Option<Rejection>,
    /// The term that an admitted publisher's facts must lie within.
    pub(super) tenure: Option<Arc<Tenure>>,
    /// The readers whose facts go on waiting after a failure.
    pub(super) delays: Vec<(SubscriptionId, Delay)>,
    /// The lanes whose review has ended. It has failed if `rejection` is a loss.
    pub(super) reviewed: Vec<LaneRef>,
    /// The lookups that the caller must start.
    pub(super) lookups: Vec<NewLookup>,
}

/// What the verdict cache says about a publisher.
struct Judgement {
    decision: Decision,
    /// Whether the cache remembers an expired admission.
    was_admitted: bool,
}

/// Where the result for a hold comes from.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Basis {
    /// A lookup has ended.
    Lookup,
    /// No lookup ran, because the cache had a verdict or a limit prevented the lookup.
    Cache,
}

#[derive(Debug)]
pub(super) struct Admission {
    pub(super) policies: Policies,
    verdicts: VerdictCache<VerdictKey, Vec<VerdictSlot<VerdictKey>>>,
    tenures: Tenures,
    pub(super) deferred: DeferredFacts,
    holds: Holds,
    /// The lanes under review, by what they wait for. They keep a hold open, as its facts do.
    reviews: BTreeMap<Wait, Vec<LaneRef>>,
    /// The bytes that one reader keeps for strangers whose lookups have failed.
    max_undecided: usize,
    /// Whether any link is up.
    is_connected: bool,
    /// The decisions about the current fact. The buffer is reused.
    decisions: Vec<(SourceId, Decision)>,
    counts: RejectionCounts,
    warning: FillWarning,
}

impl Admission {
    pub(super) fn new(limits: &ClientLimits, profile: Profile, rng: &mut Rng) -> Self {
        Self {
            policies: Policies::new(limits.links),
            verdicts: VerdictCache::heap(limits.sources, rng),
            tenures: Tenures::new(profile),
            deferred: DeferredFacts::new(limits.held_bytes / 4),
            holds: Holds::default(),
            reviews: BTreeMap::new(),
            max_undecided: limits.held_bytes / 32,
            is_connected: false,
            decisions: Vec::new(),
            counts: RejectionCounts::new(),
            warning: FillWarning::default(),
        }
    }

    /// Stops holding facts for a subscription. Returns those that no other reader is waiting for.
    pub(super) fn detach(&mut self, reader: SubscriptionId) -> Released {
        let waiters = self.deferred.remove_reader(reader);
        self.reviews.retain(|wait, _| match wait {
            Wait::Hold(key) if key.0 == reader => {
                self.holds.close(*key);
                false
            }
            _ => true,
        });
        self.abandon(waiters, DropReason::Unanswered)
    }

    pub(super) fn forget(&mut self, reader: SubscriptionId) {
        self.holds.forget(reader);
        self.policies.remove(reader);
    }

    /// Removes the readers whose list lacks the publisher, and counts the refusals.
    pub(super) fn apply_lists(&mut self, publisher: &NodeId, readers: &mut Vec<SubscriptionId>) {
        readers.retain(|reader| {
            let passes = self.policies.passes_list(*reader, publisher);
            if !passes {
                self.count(*reader, Rejection::Refused(SourceRefusal::NotListed));
            }
            passes
        });
    }

    /// Whether a cached verdict refuses the publisher.
    pub(super) fn is_refused(&self, now: Now, reader: SubscriptionId, publisher: NodeId) -> bool {
        let key = self.policies.get(reader).and_then(|p| p.key(publisher));
        key.is_some_and(|key| matches!(self.verdicts.verdict(now, &key), Some(Err(_))))
    }

    /// Whether a cached verdict admits a fact of this date.
    pub(super) fn admits(&mut self, now: Now, key: HoldKey, date: WallMs) -> bool {
        let cached = self.policies.get(key.0).and_then(|p| p.key(key.1));
        cached.is_some_and(|cached| self.verdicts.verdict(now, &cached) == Some(Ok(())))
            && self.check_term(key, date).is_ok()
    }

    /// Whether a cached verdict says that the publisher's key was stolen before this date.
    pub(super) fn is_stolen(&mut self, now: Now, key: HoldKey, date: WallMs) -> bool {
        let cached = self.policies.get(key.0).and_then(|p| p.key(key.1));
        let refusal = cached.and_then(|cached| self.verdicts.verdict(now, &cached)?.err());
        refusal.or_else(|| self.check_term(key, date).err()) == Some(SourceRefusal::Stolen)
    }

    /// Opens the lookup that a fact of this date would need, although no fact waits for it.
    pub(super) fn look_up(
        &mut self,
        now: Now,
        key: HoldKey,
        link: LinkId,
        date: WallMs,
    ) -> Option<NewLookup> {
        let mut lookups = Vec::new();
        self.decisions.clear();
        let judgement = self.judge(now, key, link, Some(date), &mut lookups)?;
        if let Ok(lookup) = lookup_of(judgement.decision) {
            self.verdicts.leave(lookup);
        }
        lookups.pop()
    }

    /// Decides on the facts of a lane as on a new fact of this date. If the result is `Pending`,
    /// the lane later appears in `Released::reviewed`. Only a term can show a theft, so other
    /// sources need no review.
    pub(super) fn review(
        &mut self,
        now: Now,
        (lane, link): (LaneRef, LinkId),
        (publisher, date): (NodeId, WallMs),
        lookups: &mut Vec<NewLookup>,
    ) -> Review {
        let key = (lane.subscription, publisher);
        if !self.policies.wants_terms(key.0) {
            return Review::Done;
        }
        self.decisions.clear();
        let wait = match self.holds.get(key) {
            Some(_) => Ok(Wait::Hold(key)),
            None => match self.judge(now, key, link, Some(date), lookups) {
                Some(Judgement { decision, .. }) if !matches!(decision, Decision::Admit(_)) => {
                    self.wait_for(now, (key, link), decision, || true)
                }
                _ => return Review::Done,
            },
        };
        match wait {
            Ok(wait) => {
                self.reviews.entry(wait).or_default().push(lane);
                // The facts stay in their lane, so they take no slot of the lookup.
                self.leave(wait, Load::default());
                Review::Pending
            }
            Err(rejection) => rejection.loss().map_or(Review::Done, Review::Failed),
        }
    }

    /// Returns the rejection that a publication would get even with a valid signature, unless the
    /// signature must be checked anyway.
    pub(super) fn screen(
        &mut self,
        now: Now,
        reader: SubscriptionId,
        publisher: NodeId,
        link: LinkId,
        out_of_date: bool,
    ) -> Option<Rejection> {
        let policy = self.policies.get(reader)?;
        let key = policy.key(publisher)?;
        if out_of_date {
            // An out-of-date publication never starts a lookup.
            return match self.verdicts.verdict(now, &key) {
                Some(verdict) => verdict.err().map(Rejection::Refused),
                None => Some(Rejection::Dropped(DropReason::OutOfDate)),
            };
        }
        let would_name = policy.would_name(&publisher);
        let rejection = if policy.is_patient {
            // The reader waits until a lookup can start, so only a cached refusal stops the fact.
            Rejection::Refused(self.verdicts.verdict(now, &key)?.err()?)
        } else {
            let (limits, (_, rate)) = (*self.verdicts.limits(), self.policies.with_rate(reader)?);
            let may_look_up = |known| rate.has(now.mono, &limits, known, link);
            Rejection::of(self.verdicts.stops(now, &key, may_look_up)?)?
        };
        match rejection {
            // The refusal causes a notice that names the publisher. The signature must be checked
            // first, or a forger could put any name into that notice.
            Rejection::Refused(_) if would_name => None,
            // A publisher with a running lookup may be about to get a lane. That lane needs
            // verified numbers, so the publisher's overflow is not rejected here.
            Rejection::Dropped(DropReason::HoldFull) => None,
            rejection => Some(rejection),
        }
    }

    /// Decides on a verified fact, once per source, and opens the necessary lookups. Only the
    /// readers that admit the publisher now stay in `readers`.
    ///
    /// `knows` returns whether a reader has admitted the publisher before.
    pub(super) fn decide(
        &mut self,
        now: Now,
        (publisher, link): (NodeId, LinkId),
        date: WallMs,
        readers: &mut Vec<SubscriptionId>,
        knows: impl Fn(SubscriptionId) -> bool,
    ) -> Ruling {
        let mut ruling = Ruling::default();
        self.decisions.clear();
        readers.retain(|&reader| {
            let key = (reader, publisher);
            let wait = match self.holds.get(key) {
                // A later fact must not overtake those in the hold.
                Some(hold) => self.join_hold(key, hold.standing),
                None => match self.judge(now, key, link, Some(date), &mut ruling.lookups) {
                    None => return true,
                    Some(Judgement {
                        decision: Decision::Admit(_),
                        ..
                    }) => match self.check_term(key, date) {
                        Ok(term) => {
                            ruling.term = term.or_else(|| ruling.term.take());
                            return true;
                        }
                        Err(reason) => Err(Rejection::Refused(reason)),
                    },
                    Some(Judgement {
                        decision,
                        was_admitted,
                    }) => {
                        self.wait_for(now, (key, link), decision, || was_admitted || knows(reader))
                    }
                },
            };
            match wait {
                Ok(wait) => ruling.waiting.entry(wait).or_default().push(reader),
                Err(rejection) => ruling.rejected.push((reader, rejection)),
            }
            false
        });
        ruling
    }

    /// Checks the date of an admitted publisher's fact. Returns the term, if the reader has one.
    fn check_term(&mut self, key: HoldKey, date: WallMs) -> Result<Option<Record>, SourceRefusal> {
        let check = |tenure: &Arc<Tenure>| tenure.check(date).map(|()| tenure.signed.clone());
        self.tenure(key).map(check).transpose()
    }

    fn tenure(&mut self, (reader, publisher): HoldKey) -> Option<&Arc<Tenure>> {
        let policy = self.policies.get(reader).filter(|p| p.wants_terms())?;
        self.tenures.get(&policy.key(publisher)?)
    }

    /// Consults the cache about a fact of this `date`, or about a whole hold. Returns `None` if
    /// the reader's sources need no lookup.
    fn judge(
        &mut self,
        now: Now,
        (reader, publisher): HoldKey,
        link: LinkId,
        date: Option<WallMs>,
        lookups: &mut Vec<NewLookup>,
    ) -> Option<Judgement> {
        let (policy, rate) = self.policies.with_rate(reader)?;
        let key = policy.key(publisher)?;
        // Readers with the same source share one decision, so that the cache counts the fact once.
        if let Some((_, decision)) = self.decisions.iter().find(|(id, _)| *id == key.source) {
            return Some(Judgement {
                decision: *decision,
                was_admitted: false,
            });
        }
        let (limits, mut was_admitted) = (*self.verdicts.limits(), false);
        let is_in_doubt = |date| (self.tenures).is_in_doubt(now, &key, date, limits.refusal_ttl_ms);
        if policy.wants_terms() && date.is_some_and(is_in_doubt) {
            self.verdicts.expire(&key);
        }
        let is_patient = policy.is_patient;
        let decision = self.verdicts.judge_with(now, &key, is_patient, |known| {
            was_admitted = known;
            rate.take(now.mono, &limits, known, link)
        });
        if let Decision::Admit(Some(lookup)) | Decision::Ask(lookup) = decision {
            lookups.push(NewLookup {
                ask: AskId::about(Asked::Source, lookup.id.slot, lookup.id.turn),
                question: policy.question(publisher),
                wants_term: policy.wants_terms(),
                name: policy.name(),
                deadline: lookup.deadline,
            });
        }
        self.decisions.push((key.source, decision));
        Some(Judgement {
            decision,
            was_admitted,
        })
    }

    /// Finds the queue for a fact whose publisher is not admitted now.
    fn wait_for(
        &mut self,
        now: Now,
        (key, link): (HoldKey, LinkId),
        decision: Decision,
        is_known: impl FnOnce() -> bool,
    ) -> Result<Wait, Rejection> {
        let is_patient = self.policies.get(key.0).is_none_or(|p| p.is_patient);
        let lookup = match lookup_of(decision) {
            Ok(lookup) if !is_patient => return Ok(Wait::Lookup(lookup)),
            Err(rejection) if !is_patient || rejection.loss().is_none() => return Err(rejection),
            // A patient reader opens a hold, even if no lookup could start.
            lookup => lookup.ok(),
        };
        let standing = match is_known() {
            true => Standing::Known,
            false => Standing::New,
        };
        self.holds.open(key, link, standing);
        match lookup {
            Some(lookup) => self.await_lookup(key, lookup),
            None => {
                let at = self.next_window(now, key.0);
                self.holds.retry_at(key, at, Some(now.mono), standing);
            }
        }
        Ok(Wait::Hold(key))
    }

    /// Lets a fact wait in an existing hold, unless its publisher is an undecided stranger and the
    /// reader already keeps `max_undecided` bytes for such publishers.
    fn join_hold(&self, key: HoldKey, standing: Standing) -> Result<Wait, Rejection> {
        let undecided = self.holds.strangers(key.0).undecided;
        match standing == Standing::Undecided && undecided.bytes >= self.max_undecided {
            true => Err(Rejection::Dropped(DropReason::UndecidedSource)),
            false => Ok(Wait::Hold(key)),
        }
    }

    /// Makes a hold wait for a lookup. Credit already limits a hold, so this returns the slot that
    /// the cache has counted towards `held_per_key`.
    fn await_lookup(&mut self, key: HoldKey, lookup: LookupId) {
        self.verdicts.leave(lookup);
        self.holds.await_lookup(key, lookup);
    }

    /// When to retry a lookup that could not start: at the end of the rate limit's window, or after
    /// `RETRY_AFTER` if that is sooner.
    fn next_window(&mut self, now: Now, reader: SubscriptionId) -> Instant {
        let limits = self.verdicts.limits();
        let rate = self.policies.with_rate(reader);
        let end = rate.and_then(|(_, rate)| rate.ends_at(limits));
        let window = Duration::from_millis(limits.window_ms);
        let latest = now.mono.saturating_add(window.min(RETRY_AFTER));
        end.filter(|end| *end > now.mono)
            .map_or(latest, |end| end.min(latest))
    }

    /// Stores a fact for the readers that wait. `fate` is its result with the others.
    pub(super) fn defer(&mut self, now: Now, fact: Fact, waiting: Waiting, fate: Fate) {
        for wait in waiting.keys() {
            if let Wait::Hold(key) = wait {
                self.holds.add(*key, Load::one(fact.delivery.weight()));
            }
        }
        self.deferred.insert(now, fact, waiting, fate);
    }

    /// Whether an earlier fact of the sequence of `fact` waits for a verdict. If so, its release
    /// will close the discarded numbers up to `last`.
    pub(super) fn postpone_closing(
        &mut self,
        reader: SubscriptionId,
        fact: &Fact,
        last: u64,
    ) -> bool {
        let publisher = fact.key.publisher;
        let cached = self.policies.get(reader).and_then(|p| p.key(publisher));
        let lookup = cached.and_then(|key| self.verdicts.lookup(&key));
        let waits = [
            Some(Wait::Hold((reader, publisher))),
            lookup.map(Wait::Lookup),
        ];
        let postpone = |wait| self.deferred.postpone_closing((wait, reader), fact, last);
        waits.into_iter().flatten().find_map(postpone).is_some()
    }

    /// Frees the slots that `decide` reserved for a fact, and returns the readers that were to
    /// wait.
    pub(super) fn cancel(&mut self, waiting: Waiting) -> Vec<SubscriptionId> {
        for wait in waiting.keys() {
            self.leave(*wait, Load::default());
        }
        waiting.into_values().flatten().collect()
    }

    fn leave(&mut self, wait: Wait, load: Load) {
        match wait {
            Wait::Lookup(lookup) => self.verdicts.leave(lookup),
            Wait::Hold(key) => {
                self.holds.subtract(key, load);
                if !self.reviews.contains_key(&wait) {
                    self.holds.close_if_empty(key);
                }
            }
        }
    }

    /// The deferred facts that count against a reader's credit `window`.
    ///
    /// Strangers count for a quarter of it at most. Only if new ones pile up do they count in
    /// full, because the burst of a new member must not be dropped.
    pub(super) fn charged_to(&self, reader: SubscriptionId, window: Load) -> Load {
        let strangers = self.holds.strangers(reader);
        let mut spared = strangers.undecided;
        if strangers.new.bytes < window.bytes / 2 && strangers.new.items < MAX_SPARED {
            spared += strangers.new;
        }
        let mut load = self.deferred.load_of(reader);
        load -= Load {
            items: spared.items.saturating_sub(window.items / 4),
            bytes: spared.bytes.saturating_sub(window.bytes / 4),
        };
        load
    }

    /// Learns whether any link is up. A new link may answer what the others could not.
    pub(super) fn handle_links(&mut self, now: Now, is_connected: bool) {
        self.is_connected = is_connected;
        if is_connected {
            self.holds.retry_all(now.mono);
        }
    }

    pub(super) fn count(&mut self, reader: SubscriptionId, rejection: Rejection) {
        self.counts.add(rejection);
        if rejection.loss().is_none() {
            self.policies.count_refusal(reader);
        }
    }

    /// Applies an answer, which may rest on a term. Returns `None` if the lookup has already ended.
    pub(super) fn answer(
        &mut self,
        now: Now,
        id: LookupId,
        answer: SourceAnswer,
        tenure: Option<Tenure>,
    ) -> Option<Released> {
        let key = *self.verdicts.key(id)?;
        let result = self.verdicts.answer(now, id, answer)?;
        let tenure = tenure
            .filter(|_| result == LookupResult::Admit)
            .map(Arc::new);
        // After a failed refresh, the earlier admission still holds.
        if !matches!(result, LookupResult::Drop(_)) {
            self.tenures.set(key, tenure.clone());
            self.prune_tenures();
        }
        let released = self.release(now, id, result);
        Some(Released { tenure, ..released })
    }

    pub(super) fn poll_warning(&mut self) -> Option<Notice> {
        let (len, limit) = (
            self.verdicts.admissions(),
            self.verdicts.limits().max_publishers,
        );
        self.warning.poll_fleet("max_publishers", len, limit)
    }

    fn prune_tenures(&mut self) {
        let is_cached = |key: &_| self.verdicts.contains(key);
        self.tenures.prune(self.verdicts.len(), is_cached);
    }

    /// Leaves the timeout of a lookup to the built-in resolver.
    pub(super) fn clear_deadline(&mut self, ask: AskId) {
        let (_, slot, turn) = ask.parts_of();
        self.verdicts.clear_deadline(LookupId { slot, turn });
    }

    /// Ends one lookup whose deadline has passed.
    pub(super) fn expire_lookup(&mut self, now: Now) -> Option<Released> {
        let (id, result) = self.verdicts.handle_timeout(now)?;
        Some(self.release(now, id, result))
    }

    /// Applies the result of a lookup to the facts and the holds that have waited for it.
    fn release(&mut self, now: Now, id: LookupId, result: LookupResult) -> Released {
        let mut released = Released {
            waiters: self.deferred.take_all(Wait::Lookup(id)),
            reviewed: self.reviews.remove(&Wait::Lookup(id)).unwrap_or_default(),
            rejection: match result {
                LookupResult::Admit => None,
                LookupResult::Refuse(reason) => Some(Rejection::Refused(reason)),
                LookupResult::Drop(dropped) => Some(Rejection::Dropped(dropped.reason())),
            },
            ..Released::default()
        };
        for key in self.holds.end_lookup(id) {
            self.conclude_hold(now, key, Basis::Lookup, &mut released);
        }
        released
    }

    /// Repeats the lookup of a hold.
    fn retry(&mut self, now: Now, key: HoldKey) -> Option<Released> {
        let (mut released, link) = (Released::default(), self.holds.get(key)?.link);
        self.decisions.clear();
        match self
            .judge(now, key, link, None, &mut released.lookups)?
            .decision
        {
            Decision::Admit(_) => released.tenure = self.tenure(key).cloned(),
            other => match lookup_of(other) {
                Ok(lookup) => {
                    self.await_lookup(key, lookup);
                    return Some(released);
                }
                Err(rejection) => released.rejection = Some(rejection),
            },
        }
        self.conclude_hold(now, key, Basis::Cache, &mut released);
        Some(released)
    }

    /// Releases the facts of a hold with the result in `released`. If that result is a loss and the
    /// reader can wait for another lookup, the facts stay and a delay is reported instead.
    fn conclude_hold(&mut self, now: Now, key: HoldKey, basis: Basis, released: &mut Released) {
        let loss = released.rejection.and_then(Rejection::loss);
        match loss.and_then(|reason| Some((reason.text(), self.postpone(now, key, basis)?))) {
            Some((reason, since)) => released.delays.push((key.0, Delay { reason, since })),
            None => {
                self.holds.close(key);
                let waiters = self.deferred.take_all(Wait::Hold(key));
                released.waiters.extend(waiters);
                let lanes = self.reviews.remove(&Wait::Hold(key));
                released.reviewed.extend(lanes.unwrap_or_default());
            }
        }
    }

    /// Schedules another lookup for a hold, and returns when its failures began. Returns `None` if
    /// the wait is over.
    fn postpone(&mut self, now: Now, key: HoldKey, basis: Basis) -> Option<Instant> {
        let hold = self.holds.get(key)?;
        let since = hold.since.unwrap_or(now.mono);
        let (since, standing) = match hold.standing {
            Standing::Known => (since, Standing::Known),
            // Without a link, no other facts arrive that a stranger could block. Its time limit
            // therefore starts again.
            _ if !self.is_connected => (now.mono, Standing::New),
            _ if basis == Basis::Lookup => (since, Standing::Undecided),
            standing => (since, standing),
        };
        let at = match basis {
            Basis::Lookup => now.mono.saturating_add(RETRY_AFTER),
            Basis::Cache => self.next_window(now, key.0),
        };
        (standing == Standing::Known || now.mono.saturating_since(since) < PATIENCE).then(|| {
            self.holds.retry_at(key, at, Some(since), standing);
            since
        })
    }

    /// Drops facts while their lookups continue.
    fn abandon(&mut self, waiters: Vec<Waiter>, reason: DropReason) -> Released {
        waiters.iter().for_each(|w| self.leave(w.wait, w.load));
        Released {
            waiters,
            rejection: Some(Rejection::Dropped(reason)),
            ..Released::default()
        }
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        let waits = soonest(self.deferred.poll_timeout(), self.holds.poll_timeout());
        soonest(waits, self.verdicts.poll_timeout())
    }

    /// Handles the earliest timer.
    pub(super) fn handle_timeout(&mut self, now: Now) -> Option<Released> {
        if self.deferred.poll_timeout() == self.poll_timeout() {
            let expired = self.deferred.take_expired(now)?;
            return Some(self.abandon(expired, DropReason::HoldExpired));
        }
        self.expire_lookup(now).or_else(|| {
            let key = self.holds.handle_timeout(now.mono)?;
            self.retry(now, key)
        })
    }

    pub(super) fn sweep(&mut self, now: Now, budget: usize) {
        self.verdicts.sweep(now, budget);
        self.prune_tenures();
    }

    pub(super) fn needs_sweep(&self) -> bool {
        !self.verdicts.is_empty()
    }

    pub(super) fn status(&self, now: Now) -> SourceStatus {
        SourceStatus {
            refused: self.counts.refused(),
            dropped: self.counts.dropped(),
            held: self.deferred.len(),
            verdicts: self.verdicts.admitted(now),
            lookups: self.verdicts.lookups(),
        }
    }

    pub(super) fn report_memory(&self, report: &mut MemoryReport, limits: &ClientLimits) {
        let (verdicts, deferred) = (&self.verdicts, &self.deferred);
        let bytes = self.policies.memory()
            + verdicts.memory()
            + self.tenures.memory()
            + self.decisions.capacity() * size_of::<(SourceId, Decision)>();
        report.add("sources", verdicts.len(), verdicts.capacity(), bytes);
        // `held_per_key` does not limit a hold.
        let max_facts = limits.facts_per_share();
        let bytes = deferred.memory() + self.holds.memory();
        report.add("source_holds", deferred.len(), max_facts, bytes);
    }
}
