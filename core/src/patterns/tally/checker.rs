//! Finds out whether a reader has missed anything in one realm. It checks the publications
//! (*facts*) that the reader has had against the *tallies*, each publisher's signed lists of what
//! it has sent. Subscriptions and the check of an export both use it.
//!
//! The checker keeps a `Chain` for each publisher, and collects their notices. A chain's *debts*
//! are the facts and tallies that its publisher has listed and the reader still lacks. Before a
//! chain first changes after a commit, the checker copies it, so that a saved position has only
//! what the reader has committed.
//!
//! At the limit on publishers, the checker warns, and forgets the proofs that end first, beginning
//! with those without debts. Forgetting a chain with debts causes `Unproven`. At a limit on debts,
//! it first removes those whose facts have arrived. If too many remain, it stops waiting for them,
//! and the affected chains report their losses at once.

use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::string::String;
use alloc::vec::Vec;

use super::chain::{Chain, Received};
use super::{Demand, Proof, Signed};
use crate::api::limits::fleet::{MEMBERS, SEQUENCES, room_for};
use crate::code::UnprovenReason;
use crate::collections::btree::{TreeMap, TreeSet};
use crate::wire::cbor::{Reader, Writer};
use crate::{NodeId, Notice, WallMs, topic};

/// The most publishers of a subscription.
pub(crate) const MAX_CHAINS: usize = room_for(MEMBERS);
/// The most debts of all publishers. A fleet's tallies may overtake a fact on each of its topics.
const MAX_DEBTS: usize = room_for(SEQUENCES);
/// The most debts of one publisher, because a change after a commit copies them all. A reader's
/// credit admits half as many facts.
const MAX_DEBTS_EACH: usize = 8192;

/// After each input, call [`poll`](Self::poll) until it returns `None`.
#[derive(Debug)]
pub struct Checker {
    filter: String,
    chains: TreeMap<NodeId, Chain>,
    /// When the former members among those publishers left.
    leavings: TreeMap<NodeId, WallMs>,
    limit: usize,
    debts: usize,
    /// The chains that have changed since the last commit, as they were then. `None` stands for a
    /// chain that did not exist yet.
    committed: TreeMap<NodeId, Option<Box<Chain>>>,
    /// The chains that may have a notice.
    pending: TreeSet<NodeId>,
    /// The notices that a position does not cover. They follow those of the chains.
    notices: VecDeque<Notice>,
    /// The percentage of the last warning.
    reported_fill: u8,
}

impl Checker {
    /// Judges the topics of `filter`, for at most `limit` publishers.
    pub fn new(filter: &str, limit: usize) -> Self {
        Self {
            filter: filter.into(),
            chains: TreeMap::new(),
            leavings: TreeMap::new(),
            limit,
            debts: 0,
            committed: TreeMap::new(),
            pending: TreeSet::new(),
            notices: VecDeque::new(),
            reported_fill: 0,
        }
    }

    /// Continues from a position. The reader gets each proof again. The proof of a chain that
    /// cannot be read starts at its next tally.
    pub(crate) fn restore(&mut self, saved: &[u8]) {
        let reader = &mut Reader::new(saved);
        while let Some(chain) = Chain::read(reader)
            && !self.chains.contains_key(&chain.proof().publisher)
        {
            self.insert(chain);
        }
        self.commit();
    }

    /// Takes a verified tally. A copy changes nothing.
    pub fn handle_tally(&mut self, signed: &Signed, received: &dyn Received) {
        let publisher = signed.publisher;
        match self.chains.get(&publisher) {
            None => return self.insert(Chain::new(signed)),
            Some(chain) if !chain.wants(signed.id) => return,
            Some(_) => {}
        }
        let ranges = signed.tally.ranges.iter();
        let wanted = ranges.filter(|range| topic::matches(&self.filter, &range.topic));
        let lacking = wanted.filter(|range| received.lacking(publisher, range).is_some());
        let lacking = Vec::from_iter(lacking.cloned());
        self.change(publisher, |chain| {
            chain.add(signed, lacking.into_iter());
            if chain.debts() > MAX_DEBTS_EACH {
                chain.pay_all(received);
                if chain.debts() > nearly_all(MAX_DEBTS_EACH) {
                    chain.review(true);
                }
            }
        });
        if self.debts > MAX_DEBTS {
            self.change_indebted(|chain| chain.pay_all(received));
            if self.debts > nearly_all(MAX_DEBTS) {
                self.change_indebted(|chain| chain.review(true));
            }
        }
    }

    /// Takes what the current term of a publisher with a proof says of its leaving.
    pub(crate) fn handle_leaving(&mut self, publisher: NodeId, left_at: Option<WallMs>) {
        match left_at.filter(|_| self.has_proof(&publisher)) {
            Some(at) => self.leavings.insert(publisher, at),
            None => self.leavings.remove(&publisher),
        };
    }

    /// Reports that the reader has had a fact of this publisher.
    #[inline]
    pub fn handle_fact(&mut self, publisher: NodeId, received: &dyn Received) {
        if self.debts > 0 && (self.chains.get(&publisher)).is_some_and(|it| it.can_pay(received)) {
            self.pending.insert(publisher);
        }
    }

    /// Reports that the reader has had everything that has arrived. A debt is given up at its
    /// second review, or at a final one. `horizon` is the time up to which the stations were read.
    pub fn review(&mut self, is_final: bool, horizon: Option<WallMs>) {
        self.change_indebted(|chain| chain.review(is_final));
        let is_overdue = |chain: &Chain| chain.overdue_at().is_some_and(|at| Some(at) <= horizon);
        for publisher in self.select(is_overdue) {
            self.change(publisher, Chain::handle_overdue);
        }
    }

    /// The first time at which a review may find anything.
    pub(crate) fn review_at(&self) -> Option<WallMs> {
        let overdue = self.chains.values().filter_map(Chain::overdue_at);
        overdue
            .chain((self.debts > 0).then_some(WallMs::new(0)))
            .min()
    }

    /// Queues a notice for each publisher whose proof falls short of `demand`. Call it after a
    /// final review, once there is no further notice.
    pub fn judge(&mut self, demand: &Demand, listed: &[NodeId], received: &dyn Received) {
        let mut all = TreeSet::from_iter(received.publishers());
        all.extend(listed.iter().chain(self.chains.keys()).copied());
        // A station could hide the key that has replaced a former one.
        let has_successor = self.proofs().any(|proof| Some(proof.until) >= demand.until);
        for publisher in all {
            let chain = self.chains.get(&publisher);
            let proof = chain.map(Chain::proof);
            let Some(reason) = demand.shortfall(proof) else {
                continue;
            };
            if reason == UnprovenReason::EndsEarly
                && has_successor
                && let Some((chain, left_at)) = chain.zip(self.leavings.get(&publisher))
                && demand.accepts_end(chain.proof(), chain.patience(), *left_at)
            {
                continue;
            }
            self.notices.push_back(Notice::Unproven {
                publisher,
                reason,
                proof,
            });
        }
    }

    /// Returns the next notice.
    #[inline]
    pub fn poll(&mut self, received: &dyn Received) -> Option<Notice> {
        while let Some(&publisher) = self.pending.first() {
            match self.change(publisher, |chain| chain.poll(received)) {
                Some(Some(notice)) => return Some(notice),
                _ => self.pending.remove(&publisher),
            };
        }
        self.notices.pop_front()
    }

    pub(crate) fn has_proof(&self, publisher: &NodeId) -> bool {
        self.chains.contains_key(publisher)
    }

    /// The proof of each publisher that has tallied.
    pub fn proofs(&self) -> impl Iterator<Item = Proof> {
        self.chains.values().map(Chain::proof)
    }

    #[inline]
    pub(crate) fn commit(&mut self) {
        if !self.committed.is_empty() {
            self.committed.clear();
        }
    }

    /// The chains at the last commit, for [`restore`](Self::restore).
    pub(crate) fn encode_committed(&self) -> Vec<u8> {
        let mut all: TreeMap<_, _> = self.chains.iter().map(|(id, it)| (id, Some(it))).collect();
        all.extend(self.committed.iter().map(|(id, it)| (id, it.as_deref())));
        let mut out = Vec::new();
        for chain in all.into_values().flatten() {
            chain.write(&mut Writer::new(&mut out));
        }
        out
    }

    fn insert(&mut self, chain: Chain) {
        if self.chains.len() >= self.limit {
            self.evict();
        } else if self.chains.len() >= nearly_all(self.limit) {
            self.warn(80);
        }
        let publisher = chain.proof().publisher;
        self.debts += chain.debts();
        self.pending.insert(publisher);
        self.committed.entry(publisher).or_insert(None);
        self.chains.insert(publisher, chain);
    }

    /// Forgets the proofs that end first. Finding them is slow, so it takes a sixteenth at once.
    #[cold]
    fn evict(&mut self) {
        let mut oldest = TreeSet::new();
        for (publisher, chain) in &self.chains {
            oldest.insert((chain.debts() > 0, chain.proof().until, *publisher));
        }
        for (.., publisher) in oldest.into_iter().take(self.limit.div_ceil(16)) {
            self.forget(publisher);
        }
        self.warn(100);
    }

    /// Reports each fill of the table once.
    fn warn(&mut self, fill: u8) {
        if self.reported_fill < fill {
            self.reported_fill = fill;
            let table = "proofs";
            self.notices.push_back(Notice::Warning { table, fill });
        }
    }

    /// The publisher's next tally starts another proof.
    fn forget(&mut self, publisher: NodeId) {
        let Some(chain) = self.chains.remove(&publisher) else {
            return;
        };
        self.leavings.remove(&publisher);
        let proof = Some(chain.proof());
        if chain.debts() > 0 {
            let reason = UnprovenReason::Forgotten;
            self.debts -= chain.debts();
            self.notices.push_back(Notice::Unproven {
                publisher,
                reason,
                proof,
            });
        }
        // A chain that began after the last commit needs no entry any more. Without its removal,
        // `committed` would grow without limit for a reader that never commits.
        if self
            .committed
            .entry(publisher)
            .or_insert_with(|| Some(Box::new(chain)))
            .is_none()
        {
            self.committed.remove(&publisher);
        }
    }

    fn select(&self, wanted: impl Fn(&Chain) -> bool) -> Vec<NodeId> {
        let chains = self.chains.iter().filter(|(_, chain)| wanted(chain));
        chains.map(|(publisher, _)| *publisher).collect()
    }

    fn change_indebted(&mut self, change: impl Fn(&mut Chain)) {
        for publisher in self.select(|chain| chain.debts() > 0) {
            self.change(publisher, &change);
        }
    }

    /// Changes a chain, and keeps its committed state.
    fn change<R>(&mut self, publisher: NodeId, change: impl FnOnce(&mut Chain) -> R) -> Option<R> {
        let chain = self.chains.get_mut(&publisher)?;
        let committed = self.committed.entry(publisher);
        committed.or_insert_with(|| Some(Box::new(chain.clone())));
        self.debts -= chain.debts();
        let result = change(chain);
        self.debts += chain.debts();
        self.pending.insert(publisher);
        Some(result)
    }

    pub(crate) fn memory(&self) -> usize {
        let all = self
            .chains
            .values()
            .chain(self.committed.values().filter_map(Option::as_deref));
        all.map(Chain::memory).sum()
    }
}

/// Four fifths of a limit, rounded up.
const fn nearly_all(limit: usize) -> usize {
    limit - limit / 5
}
