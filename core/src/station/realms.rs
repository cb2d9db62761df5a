//! The station's routing table, which finds the subscriptions that match a topic. It holds the open
//! *realms* (namespaces of topics), the filters that are subscribed in them, and their topics'
//! names.
//!
//! An *interest* is one filter with its subscriptions. It *lingers* for `LINGER` after its last
//! subscription ends, so the station keeps recording its topics and a returning subscriber can
//! replay what it missed. Unless it is *pinned* to stay open, a realm opens with its first interest
//! and closes with its last.
//!
//! A position in memory consists of the realm's *run id*, drawn when the realm opens, and an
//! offset. Each interest has a *floor*, below which a replay would be incomplete. The floor rises
//! when a matching topic's ring buffer closes or another station's publications may be missing, so
//! no subscriber resumes across that loss without a gap.
//!
//! At the limits on realms and on the subscribers of a filter, a subscription is refused. If more
//! than `limits.topics` interests linger, some end early, starting with a node that exceeds its
//! share.

mod subscribers;
mod topics;

use alloc::collections::VecDeque;
use alloc::string::String;
use alloc::vec::Vec;
use core::cmp::Reverse;

use self::subscribers::Subscribers;
use self::topics::Topics;
use super::shares::Shares;
use super::status::{RealmInfo, TopicInfo};
use super::types::{
    CursorId, Demand, FilterKey, LINGER, RealmIndex, Recording, Rejection, TopicId, WHOLE_REALM,
    new_run_id,
};
use crate::api::limits::StationLimits;
use crate::base::deadlines::Deadlines;
use crate::base::rng::Entropy;
use crate::base::time::Instant;
use crate::code::SubscribeRefusal;
use crate::collections::arena::ArenaMap;
use crate::collections::btree::{BTreeMap, BTreeSet};
use crate::topic::{self, filter_trie::FilterTrie};
use crate::wire::{Position, Subscribe};
use crate::{NodeId, RealmId, RunId};

/// The most lingering interests of one realm examined to choose one that ends early.
const CUT_SCAN: usize = 64;

/// A lingering interest: when it ends, its realm and its filter.
type LingerKey = (Instant, RealmId, String);

/// A node that has unsubscribed and may resume until the given time.
#[derive(Clone, Copy, Debug)]
struct Departure {
    node: NodeId,
    until: Instant,
}

#[derive(Debug, Default)]
struct Interest {
    subscribers: Subscribers,
    /// How many of the subscribers are workers.
    workers: usize,
    /// The lowest offset from which a resume can be complete.
    floor: u64,
    /// The latest departure. A lingering interest counts against the share of this node.
    last: Option<Departure>,
    /// The latest departure of another node. It takes over if `last` exceeds its share, so one
    /// node cannot end another's recording by briefly subscribing to the same filter.
    previous: Option<Departure>,
    /// Whether the interest stands for a kept realm, and therefore never ends.
    is_kept: bool,
}

impl Interest {
    fn demand(&self) -> Demand {
        match self.subscribers.is_empty() {
            true => Demand::Idle,
            false if self.workers == 0 => Demand::Active,
            false => Demand::Worker,
        }
    }
}

#[derive(Debug)]
struct Realm {
    run_id: RunId,
    /// Increases with every appended publication, every hole and every interest that ends.
    offset: u64,
    topics: Topics,
    /// An exact topic is a filter without wildcards.
    interests: FilterTrie<Interest>,
    /// The subscriptions that also get tallies.
    tallied: Subscribers,
    /// The lingering filters, by the time at which they end.
    lingering: BTreeSet<(Instant, String)>,
    /// The registered deadline. It is early if the first lingering filter was subscribed again.
    deadline: Option<Instant>,
    /// The node whose quota this realm counts against. `None` for a pinned realm.
    opened_by: Option<NodeId>,
}

impl Realm {
    fn new(opened_by: Option<NodeId>, entropy: &mut Entropy) -> Self {
        Self {
            run_id: new_run_id(entropy),
            offset: 0,
            topics: Topics::default(),
            interests: FilterTrie::default(),
            tallied: Subscribers::default(),
            lingering: BTreeSet::new(),
            deadline: None,
            opened_by,
        }
    }
}

/// The changes that peers must learn of. `None` until the station has a peer.
#[derive(Debug)]
struct DemandChanges(Option<VecDeque<(FilterKey, Option<Demand>)>>);

impl DemandChanges {
    fn push(&mut self, realm: RealmId, filter: &str, demand: Option<Demand>) {
        if let Some(queue) = &mut self.0 {
            queue.push_back(((realm, filter.into()), demand));
        }
    }
}

/// All open realms. A method that ends an interest returns the topics that are no longer wanted.
#[derive(Debug)]
pub(super) struct Realms {
    limits: StationLimits,
    table: BTreeMap<RealmId, Realm>,
    /// The number of each subscription in the order of arrival.
    arrivals: ArenaMap<CursorId, u64>,
    last_arrival: u64,
    deadlines: Deadlines<RealmId>,
    lingering: Shares<LingerKey>,
    lingers_cut: u64,
    changes: DemandChanges,
}

impl Realms {
    pub(super) fn new(limits: &StationLimits, pinned: &[RealmId], entropy: &mut Entropy) -> Self {
        let pinned = pinned.iter().map(|id| (*id, Realm::new(None, entropy)));
        Self {
            limits: limits.clone(),
            table: pinned.collect(),
            arrivals: ArenaMap::default(),
            last_arrival: 0,
            deadlines: Deadlines::default(),
            lingering: Shares::default(),
            lingers_cut: 0,
            changes: DemandChanges(None),
        }
    }

    /// Checks the limits on realms and on the subscribers of one filter.
    pub(super) fn check_subscribe(
        &self,
        node: NodeId,
        request: &Subscribe<'_>,
    ) -> Result<(), Rejection<SubscribeRefusal>> {
        use SubscribeRefusal::{TooManyRealms, TooManySubscriptions};
        let limits = &self.limits;
        if self.serves(&request.realm) {
            let used = self.subscriber_count(request);
            return Rejection::check(used, limits.subscribers_per_topic, TooManySubscriptions);
        }
        let openers = || self.table.values().filter_map(|realm| realm.opened_by);
        Rejection::check(openers().count(), limits.subscribed_realms, TooManyRealms)?;
        let own = openers().filter(|opener| *opener == node).count();
        Rejection::check(own, limits.realms_per_node(), TooManyRealms)
    }

    /// The number of subscriptions with exactly the filter of this request.
    pub(super) fn subscriber_count(&self, request: &Subscribe<'_>) -> usize {
        let interest = self.interest(&request.realm, request.filter);
        interest.map_or(0, |interest| interest.subscribers.len())
    }

    /// The subscriptions with exactly this filter.
    pub(super) fn subscribers_of(&self, (id, filter): &FilterKey) -> Vec<CursorId> {
        let interest = self.interest(id, filter);
        interest.map_or_else(Vec::new, |interest| interest.subscribers.iter().collect())
    }

    fn interest(&self, id: &RealmId, filter: &str) -> Option<&Interest> {
        self.table.get(id)?.interests.get(filter)
    }

    /// Adds a subscription, and opens its realm if necessary.
    pub(super) fn subscribe(
        &mut self,
        node: NodeId,
        request: &Subscribe<'_>,
        (cursor, is_worker): (CursorId, bool),
        entropy: &mut Entropy,
    ) {
        let filter = request.filter;
        let realm = self.table.entry(request.realm);
        let realm = realm.or_insert_with(|| Realm::new(Some(node), entropy));
        let interest = realm.interests.entry(filter);
        let before = interest.demand();
        if interest.subscribers.is_empty() {
            if let Some(Departure { node, until }) = interest.last {
                realm.lingering.remove(&(until, filter.into()));
                self.lingering
                    .remove(node, &(until, request.realm, filter.into()));
            } else {
                interest.floor = realm.offset;
            }
        }
        self.last_arrival += 1;
        self.arrivals.insert(cursor, self.last_arrival);
        interest.subscribers.push(self.last_arrival, cursor);
        interest.workers += usize::from(is_worker);
        if interest.demand() != before {
            self.changes
                .push(request.realm, filter, Some(interest.demand()));
        }
    }

    /// The subscriptions that match a topic. `None` if not even a lingering filter matches.
    pub(super) fn subscribers(&self, id: &RealmId, name: &str) -> Option<Vec<CursorId>> {
        let interests = self.table.get(id)?.interests.matching(name);
        let mut cursors = Vec::new();
        for interest in &interests {
            cursors.reserve(interest.subscribers.len());
            cursors.extend(interest.subscribers.iter());
        }
        (!interests.is_empty()).then_some(cursors)
    }

    /// The subscriptions that match a topic.
    pub(super) fn cursors(&self, id: &RealmId, name: &str) -> Vec<CursorId> {
        let mut cursors = self.subscribers(id, name).unwrap_or_default();
        if topic::is_tally(name) {
            cursors.extend(
                self.table
                    .get(id)
                    .iter()
                    .flat_map(|realm| realm.tallied.iter()),
            );
        }
        cursors
    }

    /// Lets the newest subscription match every tally of its realm.
    pub(super) fn add_tallied(&mut self, id: &RealmId, cursor: CursorId) {
        if let Some(realm) = self.table.get_mut(id)
            && let Some(arrival) = self.arrivals.get(cursor)
        {
            realm.tallied.push(*arrival, cursor);
        }
    }

    pub(super) fn add_topic(&mut self, id: &RealmId, name: &str, topic: TopicId) {
        if let Some(realm) = self.table.get_mut(id) {
            realm.topics.insert(name, topic);
        }
    }

    /// Assigns the offset of a new publication.
    pub(super) fn next_offset(&mut self, id: &RealmId) -> u64 {
        self.table.get_mut(id).map_or(0, |realm| {
            realm.offset += 1;
            realm.offset
        })
    }

    /// Removes a subscription. After the last one, the interest lingers.
    pub(super) fn unsubscribe(
        &mut self,
        now: Instant,
        node: NodeId,
        id: RealmId,
        filter: &str,
        (cursor, is_worker): (CursorId, bool),
    ) -> Vec<TopicId> {
        if let Some(arrival) = self.arrivals.remove(cursor)
            && let Some(realm) = self.table.get_mut(&id)
            && let Some(interest) = realm.interests.get_mut(filter)
        {
            let before = interest.demand();
            interest.subscribers.remove(arrival);
            interest.workers -= usize::from(is_worker);
            realm.tallied.remove(arrival);
            if interest.demand() != before {
                self.changes.push(id, filter, Some(interest.demand()));
            }
            if interest.is_kept {
                return Vec::new();
            }
            let until = now.saturating_add(LINGER);
            let earlier = interest.last.replace(Departure { node, until });
            interest.previous = earlier
                .filter(|other| other.node != node)
                .or(interest.previous);
            if interest.subscribers.is_empty() {
                realm.lingering.insert((until, filter.into()));
                self.lingering.insert(node, (until, id, filter.into()));
            }
        }
        let mut unwanted = Vec::new();
        while self.lingering.len() > self.limits.topics
            && let Some(key) = self
                .linger_above_share()
                .or_else(|| self.linger_in_largest_realm())
        {
            unwanted.extend(self.cut_linger(now, key));
        }
        self.schedule(id);
        unwanted
    }

    /// The oldest lingering interest of the node that exceeds its share the most.
    pub(super) fn linger_above_share(&self) -> Option<LingerKey> {
        let (count, key) = self.lingering.largest_first().next()?;
        (count > self.limits.topics_per_node()).then(|| key.clone())
    }

    /// An old lingering interest in the realm with the most, preferring nodes that have many.
    fn linger_in_largest_realm(&self) -> Option<LingerKey> {
        let realms = self.table.iter();
        let (id, realm) = realms.max_by_key(|(_, realm)| realm.lingering.len())?;
        let count = |filter| {
            Some(
                self.lingering
                    .count(&realm.interests.get(filter)?.last?.node),
            )
        };
        let oldest = realm.lingering.iter().take(CUT_SCAN);
        let (until, filter) = oldest.min_by_key(|(_, filter)| Reverse(count(filter)))?;
        Some((*until, *id, filter.clone()))
    }

    /// Ends a lingering interest early, or charges it to another node that may still resume it.
    pub(super) fn cut_linger(&mut self, now: Instant, key: LingerKey) -> Vec<TopicId> {
        let (_, id, filter) = &key;
        if let Some(realm) = self.table.get_mut(id)
            && let Some(interest) = realm.interests.get_mut(filter)
            && let Some(previous) = interest.previous.take().filter(|other| other.until > now)
            && let Some(last) = &mut interest.last
        {
            self.lingering.remove(last.node, &key);
            last.node = previous.node;
            self.lingering.insert(last.node, key);
            return Vec::new();
        }
        self.lingers_cut += 1;
        self.end_interests(*id, core::slice::from_ref(filter))
    }

    /// Removes lingering interests, and closes the realm if it has no others.
    fn end_interests(&mut self, id: RealmId, filters: &[String]) -> Vec<TopicId> {
        let Some(realm) = self.table.get_mut(&id) else {
            return Vec::new();
        };
        for filter in filters {
            let interest = realm.interests.remove(filter);
            self.changes.push(id, filter, None);
            if let Some(Departure { node, until }) = interest.and_then(|interest| interest.last) {
                realm.lingering.remove(&(until, filter.clone()));
                self.lingering.remove(node, &(until, id, filter.clone()));
            }
            // This puts every earlier position below the floor of a later interest.
            realm.offset += 1;
        }
        let candidates = realm.topics.candidates(filters.iter().map(String::as_str));
        let unwanted = candidates
            .into_iter()
            .filter(|(name, _)| !realm.interests.matches(name));
        let unwanted = unwanted.map(|(_, topic)| topic).collect();
        if realm.interests.is_empty() && realm.opened_by.is_some() {
            self.deadlines.cancel(realm.deadline, id);
            self.table.remove(&id);
        }
        self.schedule(id);
        unwanted
    }

    fn schedule(&mut self, id: RealmId) {
        if let Some(realm) = self.table.get_mut(&id)
            && let Some((first, _)) = realm.lingering.first()
        {
            self.deadlines
                .advance(id, &mut realm.deadline, Some(*first));
        }
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.deadlines.next()
    }

    /// Ends the interests of one realm that have lingered for the full time.
    pub(super) fn handle_timeout(&mut self, now: Instant) -> Vec<TopicId> {
        let due = self.deadlines.pop_due(now);
        let Some((id, realm)) = due.and_then(|id| Some((id, self.table.get_mut(&id)?))) else {
            return Vec::new();
        };
        realm.deadline = None;
        let over = realm.lingering.iter().take_while(|(at, _)| *at <= now);
        let filters: Vec<String> = over.map(|(_, filter)| filter.clone()).collect();
        self.end_interests(id, &filters)
    }

    /// Removes a topic. A matching filter can no longer resume from before `last_offset`.
    pub(super) fn remove_topic(&mut self, id: &RealmId, name: &str, last_offset: u64) {
        if let Some(realm) = self.table.get_mut(id) {
            realm.topics.remove(name);
            realm.interests.change_matching(name, |interest| {
                interest.floor = interest.floor.max(last_offset);
            });
        }
    }

    /// Returns all filters. From now on, [`poll_demand`](Self::poll_demand) returns their changes.
    pub(super) fn track_demand(&mut self) -> Vec<(FilterKey, Demand)> {
        self.changes.0.get_or_insert_default();
        let all = self.table.iter().flat_map(|(id, realm)| {
            let filters = realm.interests.entries(Interest::demand).into_iter();
            filters.map(|(filter, demand)| ((*id, filter.into()), demand))
        });
        all.collect()
    }

    /// Queues the current demand of a filter again, so that peers get its claim again.
    pub(super) fn repeat_demand(&mut self, (id, filter): &FilterKey) {
        if let Some(interest) = self.interest(id, filter) {
            self.changes.push(*id, filter, Some(interest.demand()));
        }
    }

    pub(super) fn poll_demand(&mut self) -> Option<(FilterKey, Option<Demand>)> {
        self.changes.0.as_mut()?.pop_front()
    }

    /// Records a hole that no resume of a filter can cross, and returns the filter's subscriptions.
    pub(super) fn interrupt_filter(&mut self, (id, filter): &FilterKey) -> Vec<CursorId> {
        let offset = self.next_offset(id);
        let interest = self
            .table
            .get_mut(id)
            .and_then(|realm| realm.interests.get_mut(filter));
        interest.map_or_else(Vec::new, |interest| {
            interest.floor = offset;
            interest.subscribers.iter().collect()
        })
    }

    /// Like [`interrupt_filter`](Self::interrupt_filter), for all filters that match a topic.
    pub(super) fn interrupt_topic(&mut self, id: &RealmId, name: &str) -> Vec<CursorId> {
        let offset = self.next_offset(id);
        if let Some(realm) = self.table.get_mut(id) {
            realm
                .interests
                .change_matching(name, |interest| interest.floor = offset);
        }
        self.subscribers(id, name).unwrap_or_default()
    }

    pub(super) fn pin(&mut self, id: RealmId, entropy: &mut Entropy) {
        let realm = self.table.entry(id);
        realm.or_insert_with(|| Realm::new(None, entropy)).opened_by = None;
    }

    /// Pins a realm, and records all of it for as long as the station runs.
    pub(super) fn keep(&mut self, id: RealmId, entropy: &mut Entropy) {
        self.pin(id, entropy);
        if let Some(realm) = self.table.get_mut(&id) {
            realm.interests.entry(WHOLE_REALM).is_kept = true;
        }
    }

    /// Whether a realm is pinned or has a filter.
    pub(super) fn serves(&self, id: &RealmId) -> bool {
        self.table.contains_key(id)
    }

    pub(super) fn ids(&self) -> impl Iterator<Item = RealmId> {
        self.table.keys().copied()
    }

    pub(super) fn info(&self, id: RealmId) -> Option<RealmInfo> {
        let realm = self.table.get(&id)?;
        Some(RealmInfo {
            id,
            pinned: realm.opened_by.is_none(),
            position: Position {
                run: realm.run_id,
                offset: realm.offset,
            },
            filters: realm.interests.len(),
            topics: realm.topics.len(),
        })
    }

    pub(super) fn list_topics(&self, id: RealmId) -> Vec<TopicInfo> {
        let Some(realm) = self.table.get(&id) else {
            return Vec::new();
        };
        let count = |interest: &Interest| interest.subscribers.len();
        let mut names = BTreeMap::from_iter(realm.interests.entries(count));
        names.extend(
            realm
                .topics
                .starting_with("")
                .map(|(name, _)| (name.into(), 0)),
        );
        let info = |(name, own): (String, usize)| TopicInfo {
            subscribers: match topic::has_wildcard(&name) {
                true => own,
                false => realm.interests.matching(&name).into_iter().map(count).sum(),
            },
            name,
            published: 0,
            retained: 0,
            lag: 0,
        };
        names.into_iter().map(info).collect()
    }

    pub(super) fn len(&self) -> usize {
        self.table.len()
    }

    pub(super) fn interests(&self) -> usize {
        self.table.values().map(|realm| realm.interests.len()).sum()
    }

    pub(super) fn lingers_cut(&self) -> u64 {
        self.lingers_cut
    }

    pub(super) fn timers(&self) -> usize {
        self.deadlines.len()
    }

    pub(super) fn memory(&self) -> usize {
        let topics: usize = self.table.values().map(|realm| realm.topics.memory()).sum();
        self.len() * size_of::<Realm>() + topics
    }

    pub(super) fn interest_memory(&self) -> usize {
        let realms = self.table.values();
        let tries: usize = realms.map(|realm| realm.interests.memory()).sum();
        tries + self.lingering.memory() + self.arrivals.memory()
    }
}

impl RealmIndex for Realms {
    fn recording(&self, (id, filter): &FilterKey) -> Option<Recording> {
        let realm = self.table.get(id)?;
        let (run, offset) = (realm.run_id, realm.offset);
        let topics = realm.topics.matching(filter);
        Some(Recording {
            position: Position { run, offset },
            floor: realm.interests.get(filter)?.floor,
            topics,
        })
    }

    fn topic(&self, id: &RealmId, name: &str) -> Option<TopicId> {
        self.table.get(id)?.topics.get(name)
    }

    fn offset(&self, id: &RealmId) -> u64 {
        self.table.get(id).map_or(0, |realm| realm.offset)
    }
}
