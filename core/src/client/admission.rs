//! Decides which publishers each subscription accepts.
//!
//! A list of nodes is checked directly. Membership of a realm or an organisation is looked up,
//! and the verdict is cached. Only a verified publication can start a lookup.

mod deferred;

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use sha2::{Digest, Sha256};

use self::deferred::DeferredFacts;
pub(super) use self::deferred::{Fate, Waiter, Waiting};
use super::status::SourceStatus;
use crate::action::{Source, SourceQuestion};
use crate::code::{DropReason, SourceRefusal};
use crate::collections::TableKey;
use crate::id::Asked;
use crate::inbound::verdicts::{
    Decision, LinkShare, LookupId, LookupRateLimit, LookupResult, SourceAnswer, VerdictCache,
    VerdictSlot,
};
use crate::limits::{ClientLimits, MemoryReport};
use crate::request::Sources;
use crate::rng::Rng;
use crate::time::{Instant, Now, soonest};
use crate::{AskId, LinkId, NodeId, RealmId, SubscriptionId};

/// Half of the hash of a realm and a source. Only local subscriptions determine its input.
type SourceId = u128;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct VerdictKey {
    publisher: NodeId,
    source: SourceId,
}

impl TableKey for VerdictKey {
    fn prefix(&self) -> [u64; 2] {
        let [low, high] = self.publisher.prefix();
        [low, high ^ self.source as u64]
    }
}

/// Why a subscription does not get a publication.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Rejection {
    /// The source refuses the publisher. This is not a loss.
    Refused(SourceRefusal),
    /// No verdict was available. The reader is notified.
    Dropped(DropReason),
}

impl Rejection {
    pub(super) fn loss(self) -> Option<DropReason> {
        match self {
            Self::Refused(_) => None,
            Self::Dropped(reason) => Some(reason),
        }
    }

    fn of(decision: Decision) -> Option<Self> {
        match decision {
            Decision::Refuse(reason) => Some(Self::Refused(reason)),
            Decision::Drop(dropped) => Some(Self::Dropped(dropped.reason())),
            Decision::Admit(_) | Decision::Ask(_) | Decision::Wait(_) => None,
        }
    }
}

/// The readers that do not get a fact at once.
#[derive(Debug, Default)]
pub(super) struct Withheld {
    pub(super) rejected: Vec<(SubscriptionId, Rejection)>,
    pub(super) waiting: Waiting,
    /// The lookups that the caller must start.
    pub(super) lookups: Vec<NewLookup>,
}

#[derive(Debug)]
pub(super) struct NewLookup {
    pub(super) ask: AskId,
    pub(super) question: SourceQuestion,
    pub(super) deadline: Instant,
}

/// Deferred facts that have stopped waiting, in arrival order.
#[derive(Debug)]
pub(super) struct Released {
    pub(super) waiters: Vec<Waiter>,
    /// `None` if the publisher is admitted.
    pub(super) rejection: Option<Rejection>,
}

#[derive(Debug)]
struct Policy {
    realm: RealmId,
    sources: Sources,
    /// `None` if the sources need no lookup.
    source: Option<SourceId>,
    refused: u64,
}

impl Policy {
    fn key(&self, publisher: NodeId) -> Option<VerdictKey> {
        self.source.map(|source| VerdictKey { publisher, source })
    }

    fn question(&self, publisher: NodeId) -> SourceQuestion {
        let source = match &self.sources {
            Sources::Org(name) => Source::Org(name.clone()),
            _ => Source::Members,
        };
        SourceQuestion {
            realm: self.realm,
            source,
            publisher,
        }
    }
}

type RateLimit = LookupRateLimit<LinkId, Vec<LinkShare<LinkId>>>;

#[derive(Debug)]
pub(super) struct Admission {
    /// The policy of each subscription that restricts its publishers.
    policies: BTreeMap<SubscriptionId, Policy>,
    verdicts: VerdictCache<VerdictKey, Vec<VerdictSlot<VerdictKey>>>,
    /// One for each realm in which a subscription needs lookups.
    rate_limits: BTreeMap<RealmId, RateLimit>,
    pub(super) deferred: DeferredFacts,
    /// The decisions about the current fact. The buffer is reused.
    decisions: Vec<(SourceId, Decision)>,
    max_links: usize,
    refused: [u64; SourceRefusal::ALL.len()],
    dropped: [u64; DropReason::ALL.len()],
}

impl Admission {
    pub(super) fn new(limits: &ClientLimits, rng: &mut Rng) -> Self {
        Self {
            policies: BTreeMap::new(),
            verdicts: VerdictCache::heap(limits.sources, rng),
            rate_limits: BTreeMap::new(),
            deferred: DeferredFacts::new(limits.held_bytes / 4),
            decisions: Vec::new(),
            max_links: limits.links,
            refused: [0; SourceRefusal::ALL.len()],
            dropped: [0; DropReason::ALL.len()],
        }
    }

    pub(super) fn add(&mut self, reader: SubscriptionId, realm: RealmId, sources: Sources) {
        let source = match &sources {
            Sources::Open => return,
            Sources::Nodes(_) => None,
            // No organisation has an empty name.
            Sources::Members => source_id(&realm, ""),
            Sources::Org(name) => source_id(&realm, name),
        };
        if source.is_some() {
            let new = || RateLimit::new(alloc::vec![None; self.max_links]);
            self.rate_limits.entry(realm).or_insert_with(new);
        }
        let policy = Policy {
            realm,
            sources,
            source,
            refused: 0,
        };
        self.policies.insert(reader, policy);
    }

    /// Stops holding facts for a subscription. Returns those that no other reader is waiting for.
    pub(super) fn detach(&mut self, reader: SubscriptionId) -> Released {
        let waiters = self.deferred.remove_reader(reader);
        self.abandon(waiters, DropReason::Unanswered)
    }

    pub(super) fn forget(&mut self, reader: SubscriptionId) {
        if let Some(Policy { realm, .. }) = self.policies.remove(&reader)
            && !self
                .policies
                .values()
                .any(|p| p.realm == realm && p.source.is_some())
        {
            self.rate_limits.remove(&realm);
        }
    }

    /// Whether any subscription needs lookups.
    pub(super) fn uses_lookups(&self) -> bool {
        !self.rate_limits.is_empty()
    }

    /// Returns false if the reader has a list of nodes that lacks the publisher.
    pub(super) fn passes_list(&self, reader: SubscriptionId, publisher: &NodeId) -> bool {
        match self.policies.get(&reader).map(|policy| &policy.sources) {
            Some(Sources::Nodes(nodes)) => nodes.contains(publisher),
            _ => true,
        }
    }

    /// Removes the readers whose list lacks the publisher, and counts the refusals.
    pub(super) fn apply_lists(&mut self, publisher: &NodeId, readers: &mut Vec<SubscriptionId>) {
        readers.retain(|reader| {
            let passes = self.passes_list(*reader, publisher);
            if !passes {
                self.count(*reader, Rejection::Refused(SourceRefusal::NotListed));
            }
            passes
        });
    }

    /// Whether a cached verdict refuses the publisher.
    pub(super) fn is_refused(&self, now: Now, reader: SubscriptionId, publisher: NodeId) -> bool {
        let key = self.policies.get(&reader).and_then(|p| p.key(publisher));
        key.is_some_and(|key| matches!(self.verdicts.verdict(now, &key), Some(Err(_))))
    }

    /// Returns the rejection that a publication would get even with a valid signature.
    pub(super) fn screen(
        &mut self,
        now: Now,
        reader: SubscriptionId,
        publisher: NodeId,
        link: LinkId,
        out_of_date: bool,
    ) -> Option<Rejection> {
        let policy = self.policies.get(&reader)?;
        let key = policy.key(publisher)?;
        if out_of_date {
            // An out-of-date publication never starts a lookup.
            return match self.verdicts.verdict(now, &key) {
                Some(verdict) => verdict.err().map(Rejection::Refused),
                None => Some(Rejection::Dropped(DropReason::OutOfDate)),
            };
        }
        let (limits, rate) = (
            *self.verdicts.limits(),
            self.rate_limits.get_mut(&policy.realm)?,
        );
        let may_look_up = |known| rate.has(now.mono, &limits, known, link);
        // A publisher with a running lookup may be about to get a lane. That lane needs verified
        // numbers, so the publisher's overflow is not rejected here.
        Rejection::of(self.verdicts.stops(now, &key, may_look_up)?)
            .filter(|rejection| *rejection != Rejection::Dropped(DropReason::HoldFull))
    }

    /// Decides on a verified fact, once per source, and opens the necessary lookups. Only the
    /// readers that admit the publisher now stay in `readers`.
    pub(super) fn decide(
        &mut self,
        now: Now,
        publisher: NodeId,
        link: LinkId,
        readers: &mut Vec<SubscriptionId>,
    ) -> Withheld {
        let mut withheld = Withheld::default();
        self.decisions.clear();
        readers.retain(|&reader| {
            match self.decide_for(now, reader, publisher, link, &mut withheld.lookups) {
                None | Some(Decision::Admit(_)) => return true,
                Some(Decision::Ask(lookup)) => {
                    withheld.waiting.entry(lookup.id).or_default().push(reader)
                }
                Some(Decision::Wait(id)) => withheld.waiting.entry(id).or_default().push(reader),
                Some(other) => withheld
                    .rejected
                    .extend(Rejection::of(other).map(|r| (reader, r))),
            }
            false
        });
        withheld
    }

    fn decide_for(
        &mut self,
        now: Now,
        reader: SubscriptionId,
        publisher: NodeId,
        link: LinkId,
        lookups: &mut Vec<NewLookup>,
    ) -> Option<Decision> {
        let policy = self.policies.get(&reader)?;
        let key = policy.key(publisher)?;
        if let Some((_, decision)) = self.decisions.iter().find(|(id, _)| *id == key.source) {
            return Some(*decision);
        }
        let (limits, rate) = (
            *self.verdicts.limits(),
            self.rate_limits.get_mut(&policy.realm),
        );
        let may_look_up = |known| rate.is_some_and(|r| r.take(now.mono, &limits, known, link));
        let decision = self.verdicts.judge(now, &key, may_look_up);
        if let Decision::Admit(Some(lookup)) | Decision::Ask(lookup) = decision {
            lookups.push(NewLookup {
                ask: AskId::about(Asked::Source, lookup.id.slot, lookup.id.turn),
                question: policy.question(publisher),
                deadline: lookup.deadline,
            });
        }
        self.decisions.push((key.source, decision));
        Some(decision)
    }

    /// Frees the slots that `decide` reserved for a fact, and returns the readers that were to
    /// wait.
    pub(super) fn cancel(&mut self, waiting: Waiting) -> Vec<SubscriptionId> {
        waiting.keys().for_each(|id| self.verdicts.leave(*id));
        waiting.into_values().flatten().collect()
    }

    pub(super) fn count(&mut self, reader: SubscriptionId, rejection: Rejection) {
        match rejection {
            Rejection::Dropped(reason) => self.dropped[reason as usize] += 1,
            Rejection::Refused(reason) => {
                self.refused[reason as usize] += 1;
                self.policies.entry(reader).and_modify(|p| p.refused += 1);
            }
        }
    }

    /// Applies the driver's answer. Returns `None` if the lookup has already ended.
    pub(super) fn answer(
        &mut self,
        now: Now,
        id: LookupId,
        answer: SourceAnswer,
    ) -> Option<Released> {
        let result = self.verdicts.answer(now, id, answer)?;
        Some(self.release(id, result))
    }

    /// Leaves the timeout of a lookup to the built-in resolver.
    pub(super) fn clear_deadline(&mut self, ask: AskId) {
        let (_, slot, turn) = ask.parts_of();
        self.verdicts.clear_deadline(LookupId { slot, turn });
    }

    /// Ends one lookup whose deadline has passed.
    pub(super) fn expire_lookup(&mut self, now: Now) -> Option<Released> {
        let (id, result) = self.verdicts.handle_timeout(now)?;
        Some(self.release(id, result))
    }

    fn release(&mut self, id: LookupId, result: LookupResult) -> Released {
        Released {
            waiters: self.deferred.take_all(id),
            rejection: match result {
                LookupResult::Admit => None,
                LookupResult::Refuse(reason) => Some(Rejection::Refused(reason)),
                LookupResult::Drop(dropped) => Some(Rejection::Dropped(dropped.reason())),
            },
        }
    }

    /// Drops facts while their lookups continue.
    fn abandon(&mut self, waiters: Vec<Waiter>, reason: DropReason) -> Released {
        waiters.iter().for_each(|w| self.verdicts.leave(w.lookup));
        let rejection = Some(Rejection::Dropped(reason));
        Released { waiters, rejection }
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        soonest(self.deferred.poll_timeout(), self.verdicts.poll_timeout())
    }

    /// Handles the earliest timer.
    pub(super) fn handle_timeout(&mut self, now: Now) -> Option<Released> {
        if self.deferred.poll_timeout() != self.poll_timeout() {
            return self.expire_lookup(now);
        }
        let expired = self.deferred.take_expired(now)?;
        Some(self.abandon(expired, DropReason::HoldExpired))
    }

    pub(super) fn sweep(&mut self, now: Now, budget: usize) {
        self.verdicts.sweep(now, budget);
    }

    pub(super) fn needs_sweep(&self) -> bool {
        !self.verdicts.is_empty()
    }

    pub(super) fn refused_for(&self, reader: SubscriptionId) -> u64 {
        self.policies.get(&reader).map_or(0, |p| p.refused)
    }

    pub(super) fn status(&self, now: Now) -> SourceStatus {
        use DropReason::{
            HoldExpired, HoldFull, LookupsFull, Unanswered, UndecidedSource, VerdictsFull,
        };
        let own = |(reason, _): &_| {
            matches!(
                reason,
                HoldExpired | HoldFull | LookupsFull | Unanswered | UndecidedSource | VerdictsFull
            )
        };
        let dropped = DropReason::ALL.iter().copied().zip(self.dropped);
        SourceStatus {
            refused: SourceRefusal::ALL
                .iter()
                .copied()
                .zip(self.refused)
                .collect(),
            dropped: dropped.filter(own).collect(),
            held: self.deferred.len(),
            verdicts: self.verdicts.admitted(now),
            lookups: self.verdicts.lookups(),
        }
    }

    pub(super) fn report_memory(&self, report: &mut MemoryReport, limits: &ClientLimits) {
        let (verdicts, deferred) = (&self.verdicts, &self.deferred);
        let per_realm = |rate: &RateLimit| rate.memory() + 2 * size_of::<(RealmId, RateLimit)>();
        let bytes = self.rate_limits.values().map(per_realm).sum::<usize>()
            + verdicts.memory()
            + self.decisions.capacity() * size_of::<(SourceId, Decision)>();
        report.add("sources", verdicts.len(), verdicts.capacity(), bytes);
        let max_facts = limits.held_facts();
        report.add("source_holds", deferred.len(), max_facts, deferred.memory());
    }
}

fn source_id(realm: &RealmId, name: &str) -> Option<SourceId> {
    let hash = Sha256::new_with_prefix(realm.as_bytes()).chain_update(name);
    let hash: [u8; 32] = hash.finalize().into();
    hash.first_chunk().map(|half| u128::from_le_bytes(*half))
}
