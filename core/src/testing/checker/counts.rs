//! Which facts a reader's notices may count without naming them.
//!
//! `dropped` and `lagged` give only a count. The journal names each fact that a reader has dropped,
//! and `lagged` has the dates of the facts that it replaces, so a count excuses no other fact.

use alloc::vec::Vec;

use super::Moment;
use super::facts::Number;
use crate::collections::btree::{BTreeMap, BTreeSet};
use crate::journal::Fact;
use crate::{NodeId, Notice, WallMs};

/// What one reader has dropped, with or without a notice so far.
#[derive(Clone, Debug, Default)]
pub(super) struct Drops {
    pub(super) count: u64,
    /// When it has dropped each verified fact. A sealed one is known only by its number.
    verified: Vec<(Number, Moment)>,
    /// The publishers that the unverified publications have claimed.
    unverified: Vec<NodeId>,
}

impl Drops {
    pub(super) fn add(&mut self, at: Moment, fact: &Fact) {
        self.count += 1;
        self.verified.push((fact.number(), at));
    }

    pub(super) fn add_unverified(&mut self, publisher: NodeId) {
        self.count += 1;
        self.unverified.push(publisher);
    }

    pub(super) fn numbers(&self) -> impl Iterator<Item = &Number> {
        self.verified.iter().map(|(number, _)| number)
    }
}

/// The drops of a reader and of those that it resumes, and the notices that it has learnt of.
#[derive(Debug, Default)]
pub(super) struct Counts<'a> {
    /// How many facts the notices count.
    pub(super) total: u64,
    verified: BTreeMap<&'a Number, Moment>,
    unverified: BTreeSet<NodeId>,
    /// The window of each `lagged`.
    lags: Vec<(WallMs, WallMs)>,
    /// Whether a `lagged` has replaced other notices, which may have been about any fact.
    pub(super) has_lost_notices: bool,
}

impl<'a> Counts<'a> {
    pub(super) fn new(all: impl Iterator<Item = &'a Drops>) -> Self {
        let mut counts = Self::default();
        for drops in all {
            for (number, at) in &drops.verified {
                counts.verified.entry(number).or_insert(*at);
            }
            counts.unverified.extend(drops.unverified.iter().copied());
        }
        counts
    }

    pub(super) fn learn(&mut self, notice: &Notice) {
        self.total = self.total.saturating_add(unnamed_count(notice));
        if let Notice::Lagged {
            notices, from, to, ..
        } = notice
        {
            self.lags.push((*from, *to));
            self.has_lost_notices |= *notices > 0;
        }
    }

    /// Whether the fact may be one of those that the notices count.
    pub(super) fn may_include(&self, fact: &Fact) -> bool {
        self.has_lost_notices
            || self.verified.contains_key(&fact.number())
            || self.unverified.contains(&fact.of.publisher)
            || (self.lags.iter()).any(|(from, to)| (*from..=*to).contains(&fact.date))
    }

    /// Whether a verified copy of the fact may have been dropped by `at`.
    pub(super) fn was_dropped(&self, fact: &Fact, at: Moment) -> bool {
        (self.verified.get(&fact.number())).is_some_and(|dropped| !at.precedes(*dropped))
    }
}

/// How many facts a notice reports as missing without naming them.
pub(super) fn unnamed_count(notice: &Notice) -> u64 {
    match notice {
        Notice::Dropped { count, .. } => *count,
        Notice::Lagged { missed, .. } => *missed,
        _ => 0,
    }
}
