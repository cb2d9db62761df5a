//! Holds the log of each realm (a namespace of topics): ring buffers in memory, the station's own
//! disk, or a *backbone*, which is an external log that stations share.
//!
//! A station stores each publication once, in the log of its realm. Live delivery, a slow
//! subscriber and a replay are then the same operation: a *cursor*, which is one subscription,
//! reads a [`Log`].
//!
//! `Logs` owns all logs, and finds that of a realm for the coordinator. The settings fix the choice
//! at the start: a `KeptLog` on the station's disk, an `ExternalLog` on a backbone, or else the
//! `Rings`, which all other realms share. If the rings are turned off, those realms have no log and
//! the station refuses them. Kept and external logs are called *durable*. They do no I/O, but
//! return requests for the driver and effects for the coordinator. Each has an equal share of the
//! memory budget, and its own state of failure.

mod doubt;
mod effect;
mod external;
mod interface;
mod kept;
mod losses;
mod milestones;
mod output;
mod piece;
mod rings;
mod room;
mod usage;

use alloc::vec::Vec;

pub(super) use self::effect::Effect;
pub(super) use self::external::{Decoder, ENTRY_OVERHEAD, INVALID_ENTRY};
use self::external::{ExternalLog, Scan};
pub use self::external::{LogState, StreamReader, StreamWriter};
pub(super) use self::interface::{DurableLog, Log};
pub(super) use self::kept::{FrameResult, KeptLog, Stored};
pub use self::kept::{LogReader, LogWriter};
pub(super) use self::output::{Output, OutputCounts};
pub use self::piece::Piece;
pub(super) use self::rings::Rings;
use self::usage::Usage;
use crate::api::limits::{MemoryReport, StationLimits};
use crate::backbone::Request;
use crate::base::rng::Entropy;
use crate::base::settled_clock::EXPIRY_HELD;
use crate::base::time::{Duration, Instant, Now, soonest};
use crate::collections::btree::{BTreeMap, BTreeSet};
use crate::store::KeptRealm;
use crate::store::KeptValues;
use crate::{NodeId, RealmId, WallMs};

/// Which realm has which log.
#[derive(Debug)]
pub(super) struct LogChoice {
    /// The realms with an external log.
    pub(super) external: BTreeSet<RealmId>,
    /// The external logs whose history subscribers may read, and how long each keeps its entries.
    pub(super) history: BTreeMap<RealmId, Duration>,
    /// The realms on the station's own disk.
    pub(super) kept: BTreeMap<RealmId, Stored>,
    /// Whether the station only tries those out, and leaves the mark of a backup in place.
    pub(super) is_drill: bool,
    pub(super) kept_values: BTreeMap<RealmId, KeptValues>,
    /// The longest entry that an external log accepts, in bytes.
    pub(super) max_entry: usize,
    /// A memory limit in bytes, which the logs of one kind divide equally. A log applies its share
    /// separately to its unconfirmed entries, its tail and its pages.
    pub(super) budget: usize,
    /// The bytes that a publisher may add to each external or kept log in a day.
    pub(super) quota: Option<u64>,
    /// Whether all other realms use the rings. Otherwise they have no log, and are refused.
    pub(super) others_in_memory: bool,
}

/// The bytes that the last values of all external logs may use. A station on a backbone has no
/// rings, so they get most of that memory. A small limit leaves them an eighth, like the caches.
fn last_value_bytes(limits: &StationLimits) -> usize {
    const WITHHELD: usize = 32 << 20;
    (limits.ring_bytes / 8).max(limits.ring_bytes.saturating_sub(WITHHELD))
}

/// The log of a realm, found once for each publication.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LogId {
    Rings,
    Kept(usize),
    External(usize),
}

impl LogId {
    /// Whether other stations append to the same log.
    ///
    /// Only the log can then recognise copies. It has each publication in the form that the first
    /// station has received, and a publisher can resend at any of the stations.
    pub(super) fn is_shared(self) -> bool {
        matches!(self, Self::External(_))
    }
}

#[derive(Debug)]
pub(super) struct Logs {
    /// The log of all realms that are kept in memory. They share its limits.
    pub(super) rings: Rings,
    external: Vec<ExternalLog>,
    pub(super) kept: Vec<KeptLog>,
    ids: BTreeMap<RealmId, LogId>,
    /// The log of all other realms.
    others: Option<LogId>,
}

impl Logs {
    pub(super) fn new(
        now: Now,
        choice: &LogChoice,
        limits: &StationLimits,
        entropy: &mut Entropy,
    ) -> Self {
        let open = |&realm: &RealmId| {
            let budget = choice.budget / choice.external.len();
            let age = choice.history.get(&realm);
            let scan =
                age.map(|age| Scan::new(*age, last_value_bytes(limits) / choice.history.len()));
            let (max_entry, usage) = (choice.max_entry, Usage::new(choice.quota));
            ExternalLog::new(now.mono, realm, scan, max_entry, budget, usage, entropy)
        };
        let external = choice.external.iter().map(open).collect();
        let no_values = KeptValues::default();
        let kept = choice.kept.iter().map(|(&realm, stored)| {
            let budget = choice.budget / choice.kept.len();
            KeptLog::new(
                now,
                realm,
                (stored, choice.is_drill),
                choice.kept_values.get(&realm).unwrap_or(&no_values),
                budget,
                Usage::new(choice.quota),
                entropy,
            )
        });
        let external_ids = choice
            .external
            .iter()
            .copied()
            .zip((0..).map(LogId::External));
        let kept_ids = choice.kept.keys().copied().zip((0..).map(LogId::Kept));
        Self {
            rings: Rings::new(limits),
            external,
            kept: kept.collect(),
            ids: external_ids.chain(kept_ids).collect(),
            others: choice.others_in_memory.then_some(LogId::Rings),
        }
    }

    /// The log of a realm. `None` if the station does not serve the realm.
    #[inline]
    pub(super) fn find(&self, realm: &RealmId) -> Option<LogId> {
        self.ids.get(realm).copied().or(self.others)
    }

    pub(super) fn get(&self, realm: &RealmId) -> Option<&dyn Log> {
        Some(match self.find(realm)? {
            LogId::Rings => &self.rings,
            LogId::Kept(index) => &self.kept[index],
            LogId::External(index) => &self.external[index],
        })
    }

    #[inline]
    pub(super) fn get_mut(&mut self, realm: &RealmId) -> Option<&mut dyn Log> {
        Some(match self.find(realm)? {
            LogId::Rings => &mut self.rings,
            LogId::Kept(index) => &mut self.kept[index],
            LogId::External(index) => &mut self.external[index],
        })
    }

    #[inline]
    pub(super) fn durable(&self, id: Option<LogId>) -> Option<&dyn DurableLog> {
        match id? {
            LogId::Rings => None,
            LogId::Kept(index) => Some(&self.kept[index]),
            LogId::External(index) => Some(&self.external[index]),
        }
    }

    #[inline]
    pub(super) fn durable_mut(&mut self, id: Option<LogId>) -> Option<&mut dyn DurableLog> {
        match id? {
            LogId::Rings => None,
            LogId::Kept(index) => Some(&mut self.kept[index]),
            LogId::External(index) => Some(&mut self.external[index]),
        }
    }

    pub(super) fn kept(&mut self, realm: &RealmId) -> Option<&mut KeptLog> {
        match self.find(realm)? {
            LogId::Kept(index) => self.kept.get_mut(index),
            _ => None,
        }
    }

    pub(super) fn external(&mut self, realm: &RealmId) -> Option<&mut ExternalLog> {
        match self.find(realm)? {
            LogId::External(index) => self.external.get_mut(index),
            _ => None,
        }
    }

    /// The bytes that a publisher has stored in a realm since midnight UTC, as its quota counts
    /// them. `None` if the realm has no durable log.
    pub(super) fn stored_today(
        &self,
        now: WallMs,
        realm: &RealmId,
        publisher: &NodeId,
    ) -> Option<u64> {
        let usage = match self.find(realm)? {
            LogId::Rings => return None,
            LogId::Kept(index) => &self.kept[index].usage,
            LogId::External(index) => &self.external[index].usage,
        };
        Some(usage.stored_today(now, publisher))
    }

    /// The number of external logs that make their publishers wait.
    pub(super) fn full_external(&self) -> usize {
        self.external.iter().filter(|log| log.is_full()).count()
    }

    /// The state of each log that has history.
    pub(super) fn kept_realms(&self) -> Vec<KeptRealm> {
        let external = self.external.iter().filter_map(ExternalLog::status);
        external
            .chain(self.kept.iter().map(KeptLog::status))
            .collect()
    }

    /// Whether every durable log accepts all publications at present.
    pub(super) fn are_available(&self) -> bool {
        self.external.iter().all(ExternalLog::accepts_all)
            && self
                .kept
                .iter()
                .all(|log| log.is_writable() && !log.status().is_full)
    }

    pub(super) fn poll_request(&mut self) -> Option<Request> {
        self.external.iter_mut().find_map(ExternalLog::poll_request)
    }

    #[inline]
    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        let external = self.external.iter().map(ExternalLog::poll_timeout).min();
        self.kept
            .iter()
            .map(KeptLog::poll_timeout)
            .fold(external, soonest)
    }

    pub(super) fn handle_timeout(&mut self, now: Now) -> Vec<Effect> {
        let mut effects = Vec::new();
        for log in &mut self.external {
            log.handle_timeout(now.mono, &mut effects);
        }
        for log in &mut self.kept {
            log.handle_timeout(now, &mut effects);
        }
        effects
    }

    /// Passes a jump of the wall clock to the kept logs. Returns the reason for the jump's
    /// diagnostic: `EXPIRY_HELD` if a log warns that it postpones removals, and otherwise an empty
    /// string.
    pub(super) fn handle_jump(&mut self, now: Now) -> &'static str {
        let mut is_held = false;
        for log in &mut self.kept {
            is_held |= log.check_clock(now);
        }
        if is_held { EXPIRY_HELD } else { "" }
    }

    /// The counters of the external logs, if there are any.
    pub(super) fn counters(&self) -> impl Iterator<Item = (&'static str, u64)> {
        let total =
            |count: fn(&ExternalLog) -> u64| self.external.iter().map(count).reduce(|a, b| a + b);
        let counters = [
            ("backbone_invalid_entries", total(|log| log.invalid_entries)),
            ("backbone_outages", total(|log| log.outages)),
            ("backbone_resets", total(|log| log.resets)),
        ];
        counters
            .into_iter()
            .filter_map(|(name, total)| Some((name, total?)))
    }

    /// Adds one line for the external logs, if there are any. It includes `other_bytes`. The kept
    /// logs get a line too.
    pub(super) fn report_memory(&self, other_bytes: usize, report: &mut MemoryReport) {
        if let count @ 1.. = self.external.len() {
            let bytes: usize = self.external.iter().map(ExternalLog::memory).sum();
            report.add("backbone", count, count, bytes + other_bytes);
        }
        if let count @ 1.. = self.kept.len() {
            let bytes = self.kept.iter().map(KeptLog::memory).sum();
            report.add("kept_realms", count, count, bytes);
        }
    }
}
