//! Tracks the publishers whose facts (messages) a reader keeps across several membership lookups,
//! so that a failed lookup causes no loss.
//!
//! A reader that withholds credit (uses flow control) limits what its stations send, so it need not
//! drop facts when a lookup fails or cannot start. It opens a *hold* for the publisher instead. A
//! hold always waits either for a running lookup or for the time of its retry. It only counts its
//! facts, which `deferred` stores, and `Admission` closes it when nothing waits in it.
//!
//! A *stranger* is a publisher that the reader has never admitted. Strangers must not use up the
//! credit, so this part keeps the total load of their holds for each reader. It enforces no limit
//! itself: `Admission` uses those totals and the time of the first failure to decide when facts are
//! dropped.

use alloc::vec::Vec;

use crate::base::deadlines::Deadlines;
use crate::base::time::Instant;
use crate::client::types::Load;
use crate::collections::btree::{BTreeMap, BTreeSet};
use crate::inbound::verdicts::LookupId;
use crate::{LinkId, NodeId, SubscriptionId};

/// A reader and a publisher.
pub(crate) type HoldKey = (SubscriptionId, NodeId);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Standing {
    /// The reader has admitted the publisher before.
    Known,
    /// A stranger for which no lookup has failed. It may be a new member.
    New,
    /// A stranger that the stations could not decide on.
    Undecided,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Hold {
    /// The link of the first fact, whose share of the lookups the hold uses.
    pub(super) link: LinkId,
    pub(super) standing: Standing,
    /// The time of the first failure.
    pub(super) since: Option<Instant>,
    /// Orders the holds whose retries are due together, so that none is passed over for ever.
    serial: u64,
    lookup: Option<LookupId>,
    retry_at: Option<Instant>,
    load: Load,
}

/// The facts of strangers that wait for one reader.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Strangers {
    pub(super) new: Load,
    pub(super) undecided: Load,
}

#[derive(Debug, Default)]
pub(super) struct Holds {
    holds: BTreeMap<HoldKey, Hold>,
    by_lookup: BTreeMap<LookupId, BTreeSet<HoldKey>>,
    retries: Deadlines<(u64, HoldKey)>,
    opened: u64,
    strangers: BTreeMap<SubscriptionId, Strangers>,
}

impl Holds {
    pub(super) fn get(&self, key: HoldKey) -> Option<Hold> {
        self.holds.get(&key).copied()
    }

    pub(super) fn strangers(&self, reader: SubscriptionId) -> Strangers {
        self.strangers.get(&reader).copied().unwrap_or_default()
    }

    /// Opens an empty hold. The caller then calls `await_lookup` or `retry_at`.
    pub(super) fn open(&mut self, key: HoldKey, link: LinkId, standing: Standing) {
        self.opened += 1;
        let hold = Hold {
            serial: self.opened,
            link,
            standing,
            since: None,
            lookup: None,
            retry_at: None,
            load: Load::default(),
        };
        self.holds.insert(key, hold);
    }

    pub(super) fn add(&mut self, key: HoldKey, load: Load) {
        self.change(key, |hold| hold.load += load);
    }

    pub(super) fn subtract(&mut self, key: HoldKey, load: Load) {
        self.change(key, |hold| hold.load -= load);
    }

    pub(super) fn close_if_empty(&mut self, key: HoldKey) {
        if self.get(key).is_some_and(|hold| hold.load.items == 0) {
            self.close(key);
        }
    }

    pub(super) fn close(&mut self, key: HoldKey) {
        self.change(key, |hold| hold.load = Load::default());
        let Some(hold) = self.holds.remove(&key) else {
            return;
        };
        self.retries.cancel(hold.retry_at, (hold.serial, key));
        if let Some(keys) = hold.lookup.and_then(|id| self.by_lookup.get_mut(&id)) {
            keys.remove(&key);
        }
    }

    pub(super) fn forget(&mut self, reader: SubscriptionId) {
        self.strangers.remove(&reader);
    }

    /// Changes a hold, and keeps the load of the strangers in step.
    fn change(&mut self, key: HoldKey, change: impl FnOnce(&mut Hold)) {
        let Some(hold) = self.holds.get_mut(&key) else {
            return;
        };
        let strangers = self.strangers.entry(key.0).or_default();
        if let Some(load) = strangers.of(hold.standing) {
            *load -= hold.load;
        }
        change(hold);
        if let Some(load) = strangers.of(hold.standing) {
            *load += hold.load;
        }
    }

    pub(super) fn await_lookup(&mut self, key: HoldKey, lookup: LookupId) {
        self.change(key, |hold| hold.lookup = Some(lookup));
        self.by_lookup.entry(lookup).or_default().insert(key);
    }

    /// Returns the holds that have waited for a lookup. The caller closes or retries each.
    pub(super) fn end_lookup(&mut self, lookup: LookupId) -> BTreeSet<HoldKey> {
        self.by_lookup.remove(&lookup).unwrap_or_default()
    }

    /// Schedules the next lookup of a hold whose failures began at `since`.
    pub(super) fn retry_at(
        &mut self,
        key: HoldKey,
        at: Instant,
        since: Option<Instant>,
        standing: Standing,
    ) {
        self.change(key, |hold| {
            (hold.lookup, hold.since, hold.standing) = (None, since, standing);
        });
        if let Some(hold) = self.holds.get_mut(&key) {
            self.retries
                .set((hold.serial, key), &mut hold.retry_at, Some(at));
        }
    }

    /// Makes every retry due. Undecided strangers count as new again, but keep the time of their
    /// first failure, so that new links do not extend their time limit.
    pub(super) fn retry_all(&mut self, now: Instant) {
        let waiting = self.holds.iter().filter(|(_, hold)| hold.lookup.is_none());
        for (key, hold) in waiting.map(|(key, hold)| (*key, *hold)).collect::<Vec<_>>() {
            let standing = match hold.standing {
                Standing::Known => Standing::Known,
                _ => Standing::New,
            };
            self.retry_at(key, now, hold.since, standing);
        }
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.retries.next()
    }

    /// Returns a hold whose retry is due.
    pub(super) fn handle_timeout(&mut self, now: Instant) -> Option<HoldKey> {
        let (_, key) = self.retries.pop_due(now)?;
        self.holds.get_mut(&key)?.retry_at = None;
        Some(key)
    }

    pub(super) fn memory(&self) -> usize {
        // The leaves of a `BTreeMap` are at least half full.
        2 * self.holds.len() * (size_of::<Hold>() + 2 * size_of::<(Instant, HoldKey)>())
    }
}

impl Strangers {
    fn of(&mut self, standing: Standing) -> Option<&mut Load> {
        match standing {
            Standing::Known => None,
            Standing::New => Some(&mut self.new),
            Standing::Undecided => Some(&mut self.undecided),
        }
    }
}
