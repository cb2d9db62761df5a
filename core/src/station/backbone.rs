//! A station's side of a backbone: one external log per realm, in place of rings and peers.
//!
//! Live delivery, a slow subscriber and a replay all read the log through a bounded cache. A slow
//! subscriber therefore never holds up a publisher.

mod anycasts;
mod appends;
mod cache;
mod entry;
mod log;
mod reader;
mod resume;
mod subscriptions;
mod types;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;

use self::anycasts::Anycasts;
use self::appends::Origin;
pub(super) use self::entry::Decoder;
use self::log::Log;
pub(super) use self::types::{Effect, Output, Subscriber};
use super::round_robin::RoundRobin;
use super::types::CursorId;
use crate::backbone::Request;
use crate::error::ConfigError;
use crate::limits::{MemoryReport, StationLimits};
use crate::rng::Entropy;
use crate::time::Instant;
use crate::wire::{Position, Publication};
use crate::{RealmId, TopicInfo};

#[derive(Debug)]
pub(super) struct BackboneConfig {
    pub(super) realms: BTreeSet<RealmId>,
    pub(super) max_entry: usize,
}

impl BackboneConfig {
    /// Validates the settings, and returns the longest publication that fits into an entry.
    pub(super) fn max_object(&self) -> Result<usize, ConfigError> {
        let refuse = |setting, must| Err(ConfigError { setting, must });
        if self.realms.is_empty() {
            return refuse("backbone.realms", "at least one realm");
        }
        if self.max_entry < 1024 {
            return refuse("backbone.max_entry", "at least 1024 bytes");
        }
        Ok(self.max_entry - entry::OVERHEAD)
    }
}

/// A station that is not on a backbone has no logs.
#[derive(Debug, Default)]
pub(super) struct Backbone {
    logs: BTreeMap<RealmId, Log>,
    realm_of: BTreeMap<CursorId, RealmId>,
    anycasts: Anycasts,
    /// The bytes that each of these may use over all realms: unconfirmed entries, tails, pages and
    /// anycast publications.
    budget: usize,
}

impl Backbone {
    pub(super) fn new(
        now: Instant,
        config: Option<&BackboneConfig>,
        limits: &StationLimits,
        entropy: &mut Entropy,
    ) -> Self {
        let Some(BackboneConfig { realms, max_entry }) = config else {
            return Self::default();
        };
        let budget = limits.ring_bytes / 8;
        let log = |realm: &RealmId| {
            (
                *realm,
                Log::new(now, *realm, *max_entry, budget / realms.len(), entropy),
            )
        };
        Self {
            logs: realms.iter().map(log).collect(),
            budget,
            ..Self::default()
        }
    }

    #[inline]
    pub(super) fn is_enabled(&self) -> bool {
        !self.logs.is_empty()
    }

    pub(super) fn is_available(&self) -> bool {
        self.logs.values().all(Log::is_available)
    }

    pub(super) fn log(&mut self, realm: &RealmId) -> Option<&mut Log> {
        self.logs.get_mut(realm)
    }

    /// Whether a publication must wait until earlier ones are answered.
    pub(super) fn is_full(&self, publication: &Publication<'_>) -> bool {
        match publication.one {
            true => self.anycasts.is_full(self.budget),
            false => self.logs.get(&publication.realm).is_some_and(Log::is_full),
        }
    }

    /// Takes a verified publication. The station's own publications have no origin.
    pub(super) fn submit(
        &mut self,
        now: Instant,
        origin: Option<Origin>,
        publication: &Publication<'_>,
    ) {
        if let Some(origin) = origin.filter(|_| publication.one) {
            self.anycasts.forward(origin, publication);
        } else if let Some(log) = self.log(&publication.realm) {
            log.append(now, origin, publication.bytes);
        }
    }

    /// Removes a forwarded anycast publication.
    pub(super) fn settle(&mut self, id: u64) -> Option<(Origin, Bytes)> {
        self.anycasts.settle(id)
    }

    pub(super) fn subscribe(
        &mut self,
        now: Instant,
        realm: RealmId,
        cursor: CursorId,
        to: Subscriber,
        resume: Option<Position>,
    ) {
        if let Some(log) = self.logs.get_mut(&realm) {
            self.realm_of.insert(cursor, realm);
            self.anycasts.add_filter((realm, Arc::clone(&to.filter)));
            log.subscribe(now, cursor, to, resume);
        }
    }

    pub(super) fn unsubscribe(&mut self, cursor: CursorId) {
        if let Some(realm) = self.realm_of.remove(&cursor)
            && let Some(to) = self
                .log(&realm)
                .and_then(|log| log.subscriptions.remove(cursor))
        {
            self.anycasts.remove_filter((realm, to.filter));
        }
    }

    /// Whether a subscription on the backbone has yet to receive `subscribed`.
    pub(super) fn is_pending(&self, cursor: CursorId) -> bool {
        let log = self
            .realm_of
            .get(&cursor)
            .and_then(|realm| self.logs.get(realm));
        log.is_some_and(|log| !log.subscriptions.is_accepted(cursor))
    }

    /// A new interest comes before the append whose return accepts its subscription.
    pub(super) fn poll_request(&mut self) -> Option<Request> {
        let mut logs = self.logs.values_mut();
        self.anycasts
            .poll_request()
            .or_else(|| logs.find_map(Log::poll_request))
    }

    /// Serves the subscriptions in `turns` until the output is full.
    pub(super) fn write(&mut self, turns: &mut RoundRobin, mut out: Output<'_>) {
        while let Some(cursor) = turns.first().filter(|_| !out.is_full()) {
            let log = self
                .realm_of
                .get(&cursor)
                .and_then(|realm| self.logs.get_mut(realm));
            match log.is_some_and(|log| log.write(cursor, &mut out)) {
                true => turns.rotate(),
                false => turns.pop(),
            }
        }
    }

    #[inline]
    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.logs.values().map(Log::poll_timeout).min()
    }

    pub(super) fn handle_timeout(&mut self, now: Instant) -> Vec<Effect> {
        let mut effects = Vec::new();
        for log in self.logs.values_mut() {
            log.handle_timeout(now, &mut effects);
        }
        effects
    }

    pub(super) fn describe(&self, realm: &RealmId, topics: &mut [TopicInfo]) {
        if let Some(log) = self.logs.get(realm) {
            log.subscriptions.describe(topics);
        }
    }

    pub(super) fn counters(&self) -> impl Iterator<Item = (&'static str, u64)> {
        let total = |count: fn(&Log) -> u64| self.logs.values().map(count).sum();
        let counters = [
            ("backbone_invalid_entries", total(|log| log.invalid_entries)),
            ("backbone_outages", total(|log| log.outages)),
            ("backbone_resets", total(|log| log.resets)),
        ];
        counters.into_iter().filter(|_| self.is_enabled())
    }

    pub(super) fn report_memory(&self, report: &mut MemoryReport) {
        if self.is_enabled() {
            let logs: usize = self.logs.values().map(Log::memory).sum();
            report.add(
                "backbone",
                self.logs.len(),
                self.logs.len(),
                logs + self.anycasts.memory(),
            );
        }
    }
}
