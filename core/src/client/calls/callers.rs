//! Decides which callers each service accepts, because a station that is not trusted may admit
//! anybody.
//!
//! A service's *sources* are those that a reader has for publishers. A list of nodes is checked
//! directly. The other sources need a lookup, which the coordinator performs and whose verdict is
//! cached here. A verdict is about the present, so no date that a caller has signed can change it.
//!
//! A caller without a current or recent admission is a *stranger*. Strangers share only a part of
//! the rate limit and at most `MAX_STRANGERS` lookups, so a flood of them cannot keep a known
//! caller from renewing its admission. A lookup that fails or cannot start is not cached.
//!
//! Each service has one warning for each of its first `MAX_NAMED` refused callers, and one for
//! each series of failed lookups.

use alloc::collections::VecDeque;
use alloc::string::String;
use alloc::vec::Vec;

use crate::base::rng::Rng;
use crate::call::{RefusedCaller, ServiceId};
use crate::code::SourceRefusal;
use crate::collections::TableKey;
use crate::collections::btree::{BTreeMap, BTreeSet};
use crate::collections::sort;
use crate::inbound::verdicts::{
    Decision, LinkShare, Lookup, LookupId, LookupRateLimit, LookupResult, SourceAnswer,
    VerdictCache, VerdictSlot,
};
use crate::record::{Found, Query, Record, RecordError};
use crate::{ClientLimits, Instant, LinkId, NodeId, Now, RealmId, Source, SourceQuestion, Sources};

/// The most refused callers that the warnings of one service name.
const MAX_NAMED: usize = 64;
/// While this many lookups are open, none starts for a stranger.
const MAX_STRANGERS: usize = 512;
/// The most obsolete verdicts that one timer removes.
const SWEEP_BUDGET: usize = 1 << 16;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct VerdictKey {
    caller: NodeId,
    rule: u64,
}

impl TableKey for VerdictKey {
    fn prefix(&self) -> [u64; 2] {
        let [low, high] = self.caller.prefix();
        [low, high ^ self.rule]
    }
}

#[derive(Debug)]
struct Policy {
    realm: RealmId,
    /// A list of nodes is sorted.
    sources: Sources,
    /// Services with the same realm and sources have the same rule, and so share their verdicts.
    rule: u64,
    /// The callers that a warning has named.
    named: Vec<NodeId>,
    /// Whether a lookup has failed since the last one that admitted a caller.
    is_failing: bool,
    warnings: VecDeque<RefusedCaller>,
}

/// What becomes of a request.
#[derive(Clone, Debug)]
pub(in crate::client) enum Judgement {
    /// The service gets it, with the caller's name.
    Admit(Option<String>),
    /// It waits for a lookup, which is a stranger's if the flag is set.
    Wait(LookupId, bool),
    /// The sources refuse its caller. Without a reason, the lookup has failed or could not start.
    Refuse(Option<SourceRefusal>),
}

/// A lookup that the coordinator must start.
pub(in crate::client) struct NewLookup {
    pub(in crate::client) lookup: Lookup,
    /// What to ask the stations, if the client trusts the realm's key.
    pub(in crate::client) query: Query,
    /// What to ask the driver otherwise.
    pub(in crate::client) question: SourceQuestion,
}

#[derive(Debug)]
pub(in crate::client) struct Callers {
    /// The policy of each service that restricts its callers.
    policies: BTreeMap<ServiceId, Policy>,
    last_rule: u64,
    verdicts: VerdictCache<VerdictKey, Vec<VerdictSlot<VerdictKey>>>,
    rate: LookupRateLimit<LinkId, Vec<LinkShare<LinkId>>>,
    /// The names of the admitted callers. It has at most two entries for each cached verdict.
    names: BTreeMap<VerdictKey, String>,
    /// The open lookups of callers that are no strangers.
    renewals: BTreeSet<LookupId>,
}

impl Callers {
    pub(in crate::client) fn new(limits: &ClientLimits, rng: &mut Rng) -> Self {
        Self {
            policies: BTreeMap::new(),
            last_rule: 0,
            verdicts: VerdictCache::heap(limits.sources, rng),
            rate: LookupRateLimit::new(alloc::vec![None; limits.links]),
            names: BTreeMap::new(),
            renewals: BTreeSet::new(),
        }
    }

    pub(in crate::client) fn add(&mut self, id: ServiceId, realm: RealmId, mut sources: Sources) {
        match &mut sources {
            Sources::Nodes(nodes) => sort::unstable_by_key(nodes, |node| *node),
            // The two differ only for a date in the past.
            Sources::Invited => sources = Sources::Members,
            _ => {}
        }
        let is_same = |it: &&Policy| it.realm == realm && it.sources == sources;
        let same = self.policies.values().find(is_same);
        self.last_rule += 1;
        let policy = Policy {
            realm,
            rule: same.map_or(self.last_rule, |it| it.rule),
            sources,
            named: Vec::new(),
            is_failing: false,
            warnings: VecDeque::new(),
        };
        self.policies.insert(id, policy);
    }

    pub(in crate::client) fn remove(&mut self, id: ServiceId) {
        self.policies.remove(&id);
    }

    /// Judges the caller of a verified request that has come on `link`.
    pub(in crate::client) fn judge(
        &mut self,
        now: Now,
        service: ServiceId,
        (caller, link): (NodeId, LinkId),
    ) -> (Judgement, Option<NewLookup>) {
        let Some(policy) = self.policies.get(&service) else {
            return (Judgement::Admit(None), None);
        };
        if let Sources::Nodes(nodes) = &policy.sources {
            return match nodes.binary_search(&caller) {
                Ok(_) => (Judgement::Admit(None), None),
                Err(_) => (Judgement::Refuse(Some(SourceRefusal::NotListed)), None),
            };
        }
        let (rule, limits) = (policy.rule, *self.verdicts.limits());
        let (key, has_room) = (
            VerdictKey { caller, rule },
            self.verdicts.lookups() < MAX_STRANGERS,
        );
        let mut is_known = false;
        let decision = self.verdicts.judge(now, &key, |known| {
            is_known = known;
            (known || has_room) && self.rate.take(now.mono, &limits, known, link)
        });
        let lookup = match decision {
            Decision::Admit(Some(lookup)) | Decision::Ask(lookup) => Some(lookup),
            _ => None,
        };
        if let Some(lookup) = lookup.filter(|_| is_known) {
            self.renewals.insert(lookup.id);
        }
        let judgement = match decision {
            Decision::Admit(_) => Judgement::Admit(self.names.get(&key).cloned()),
            Decision::Ask(Lookup { id, .. }) | Decision::Wait(id) => {
                // The responder limits the requests that wait.
                self.verdicts.leave(id);
                Judgement::Wait(id, !self.renewals.contains(&id))
            }
            Decision::Refuse(reason) => Judgement::Refuse(Some(reason)),
            Decision::Drop(_) => Judgement::Refuse(None),
        };
        (judgement, lookup.map(|it| policy.lookup(it, caller)))
    }

    /// Leaves the timeout of a lookup to the client's requests for records.
    pub(in crate::client) fn clear_deadline(&mut self, id: LookupId) {
        self.verdicts.clear_deadline(id);
    }

    /// Ends a lookup, and judges the requests that have waited for it. Returns `None` if it has
    /// already ended.
    pub(in crate::client) fn answer(
        &mut self,
        now: Now,
        id: LookupId,
        (answer, name): (SourceAnswer, Option<String>),
    ) -> Option<Judgement> {
        let key = *self.verdicts.key(id)?;
        let result = self.verdicts.answer(now, id, answer)?;
        self.renewals.remove(&id);
        Some(match result {
            LookupResult::Admit => {
                self.admit(key, name.clone());
                Judgement::Admit(name)
            }
            LookupResult::Refuse(reason) => Judgement::Refuse(Some(reason)),
            LookupResult::Drop(_) => Judgement::Refuse(None),
        })
    }

    fn admit(&mut self, key: VerdictKey, name: Option<String>) {
        match name {
            Some(name) => self.names.insert(key, name),
            None => self.names.remove(&key),
        };
        self.prune_names();
        for policy in self.policies.values_mut() {
            policy.is_failing &= policy.rule != key.rule || !policy.warnings.is_empty();
        }
    }

    fn prune_names(&mut self) {
        if self.names.len() > 2 * self.verdicts.len() {
            self.names.retain(|key, _| self.verdicts.contains(key));
        }
    }

    /// Queues a warning of a refusal if the service is owed one, and returns whether it is.
    pub(in crate::client) fn warn(&mut self, service: ServiceId, refused: RefusedCaller) -> bool {
        let Some(policy) = self.policies.get_mut(&service) else {
            return false;
        };
        if refused.reason.is_none() {
            if core::mem::replace(&mut policy.is_failing, true) {
                return false;
            }
        } else if policy.named.len() < MAX_NAMED && !policy.named.contains(&refused.caller) {
            policy.named.push(refused.caller);
        } else {
            return false;
        }
        policy.warnings.push_back(refused);
        true
    }

    pub(in crate::client) fn poll_warning(&mut self, service: ServiceId) -> Option<RefusedCaller> {
        self.policies.get_mut(&service)?.warnings.pop_front()
    }

    pub(in crate::client) fn poll_timeout(&self) -> Option<Instant> {
        self.verdicts.poll_timeout()
    }

    /// Returns a lookup that the driver has not answered in time. Call it until it returns `None`.
    ///
    /// It also removes obsolete verdicts. They have no timer, so that an idle service sleeps.
    pub(in crate::client) fn handle_timeout(&mut self, now: Now) -> Option<LookupId> {
        let Some((id, _)) = self.verdicts.handle_timeout(now) else {
            self.verdicts.sweep(now, SWEEP_BUDGET);
            self.prune_names();
            return None;
        };
        self.renewals.remove(&id);
        Some(id)
    }

    pub(super) fn memory(&self) -> usize {
        let named: usize = self.policies.values().map(|it| it.named.len()).sum();
        self.verdicts.memory() + self.rate.memory() + 192 * (self.names.len() + named)
    }
}

impl Policy {
    fn lookup(&self, lookup: Lookup, caller: NodeId) -> NewLookup {
        let realm = self.realm;
        let (query, source) = match &self.sources {
            Sources::Org(org) => (
                Query::Delegate(realm, org.clone(), caller),
                Source::Org(org.clone()),
            ),
            Sources::Name(name) => (Query::Named(realm, caller, name.clone()), Source::Members),
            // The term has the caller's name.
            _ => (Query::Term(realm, caller), Source::Members),
        };
        NewLookup {
            lookup,
            query,
            question: SourceQuestion {
                realm,
                source,
                publisher: caller,
            },
        }
    }
}

/// Turns the records that a lookup has found into a verdict on the present, and the caller's name.
///
/// A term also covers the past, so it admits nobody here. The records beside it must be valid now.
pub(in crate::client) fn answer_of(now: Now, found: &Found) -> (SourceAnswer, Option<String>) {
    let records = match found {
        Ok(records) => records,
        Err(RecordError::Denied(reason)) => return (SourceAnswer::Refuse(*reason), None),
        Err(_) => return (SourceAnswer::Unknown, None),
    };
    let term = records.iter().find_map(Record::term);
    let present = || records.iter().filter(|it| it.term().is_none());
    let answer = match present().map(Record::expires_at).min() {
        _ if term.is_some_and(|it| it.stolen_at.is_some()) => Err(SourceRefusal::Stolen),
        _ if present().any(Record::is_tombstone) => Err(SourceRefusal::Withdrawn),
        None => Err(SourceRefusal::NotFound),
        Some(until) if until <= now.wall => Err(SourceRefusal::Expired),
        _ if present().any(|it| it.check_time(now.wall).is_err()) => {
            Err(SourceRefusal::NotYetValid)
        }
        Some(until) => Ok(SourceAnswer::Admit { until }),
    };
    let name = term.and_then(|it| it.name.clone());
    (answer.unwrap_or_else(SourceAnswer::Refuse), name)
}
