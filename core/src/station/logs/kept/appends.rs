//! Batches the entries of a kept (persistent) log that wait for a *commit*, a durable write to the
//! disk, and remembers the publishers that wait for an answer.
//!
//! One commit is in flight at a time. Everything that arrives meanwhile shares the next one, so
//! many publications share one write to the disk. `Appends` gives the entries consecutive numbers,
//! and stored times that never fall. The answer to a duplicate, or *copy*, waits too, because its
//! original may not be stored yet.
//!
//! If a commit fails, `abandon` returns its entries and all later ones, and the numbering continues
//! from the store's last entry. There is no limit here: `KeptLog` makes publishers wait when
//! `open_bytes` is too high. `sources.rs` explains *holes*, which mark possible losses, and
//! *horizons*, the times up to which the log is complete.

use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;

use super::format::Encoder;
use super::tail::weight;
use crate::collections::btree::BTreeMap;
use crate::station::types::{Arrival, Origin};
use crate::store::{Entry, Rank};
use crate::wire::Publication;
use crate::{NodeId, WallMs};

/// The entries of one commit.
#[derive(Debug, Default)]
pub(super) struct Staged {
    /// Each entry with its rank, and with the `publish` to answer.
    pub(super) entries: Vec<(Entry, Option<Rank>, Option<Origin>)>,
    /// The copies that arrived while their originals may have been in this commit.
    pub(super) copies: Vec<Origin>,
    /// The earliest horizon of the entries.
    pub(super) horizon: Option<WallMs>,
    bytes: usize,
}

#[derive(Debug)]
pub(super) struct Appends {
    open: Staged,
    in_flight: Staged,
    /// The number of the newest entry.
    last: u64,
    /// The stored time of the newest entry.
    last_at: WallMs,
    encoder: Encoder,
}

impl Appends {
    pub(super) fn new(last: u64, last_at: WallMs) -> Self {
        Self {
            open: Staged::default(),
            in_flight: Staged::default(),
            last,
            last_at,
            encoder: Encoder::default(),
        }
    }

    /// The number of the newest entry, committed or not.
    pub(super) fn last(&self) -> u64 {
        self.last
    }

    /// The stored time of that entry.
    pub(super) fn last_at(&self) -> WallMs {
        self.last_at
    }

    /// The bytes that wait for the next commit.
    pub(super) fn open_bytes(&self) -> usize {
        self.open.bytes
    }

    pub(super) fn has_work(&self) -> bool {
        !self.open.entries.is_empty()
    }

    /// The earliest horizon of the entries that readers cannot read yet.
    pub(super) fn horizon(&self) -> Option<WallMs> {
        self.open
            .horizon
            .into_iter()
            .chain(self.in_flight.horizon)
            .min()
    }

    pub(super) fn push(
        &mut self,
        stamp: WallMs,
        horizon: WallMs,
        (publication, arrival): (&Publication<'_>, Arrival),
        origin: Option<Origin>,
    ) {
        let topic = match self.open.entries.last() {
            Some((last, ..)) if *last.topic == *publication.topic => Arc::clone(&last.topic),
            _ => publication.topic.into(),
        };
        let rank = Rank::of(publication);
        let bytes = self.encoder.publication(horizon, publication, arrival);
        let entry = self.next_entry(stamp, horizon, topic, bytes);
        self.open.entries.push((entry, rank, origin));
    }

    fn next_entry(
        &mut self,
        stamp: WallMs,
        horizon: WallMs,
        topic: Arc<str>,
        bytes: Bytes,
    ) -> Entry {
        self.last += 1;
        self.last_at = self.last_at.max(stamp);
        let entry = Entry {
            number: self.last,
            stored_at: self.last_at,
            topic,
            bytes,
        };
        self.open.bytes += weight(&entry);
        self.open.horizon = Some(self.open.horizon.map_or(horizon, |old| old.min(horizon)));
        entry
    }

    /// Lets a copy wait for the entries that are not committed. Returns `false` if there are none.
    pub(super) fn push_copy(&mut self, origin: Origin) -> bool {
        let mut both = [&mut self.open, &mut self.in_flight].into_iter();
        let latest = both.find(|staged| !staged.entries.is_empty());
        latest.map(|staged| staged.copies.push(origin)).is_some()
    }

    /// Starts a commit, and returns its entries. The `holes` follow the publications.
    pub(super) fn close(
        &mut self,
        stamp: WallMs,
        horizon: WallMs,
        holes: BTreeMap<NodeId, WallMs>,
    ) -> Vec<(Entry, Option<Rank>)> {
        for (peer, from) in holes {
            let bytes = self.encoder.hole(horizon, peer, from);
            let entry = self.next_entry(stamp, horizon, "".into(), bytes);
            self.open.entries.push((entry, None, None));
        }
        self.in_flight = core::mem::take(&mut self.open);
        let entries = self.in_flight.entries.iter();
        entries
            .map(|(entry, rank, _)| (entry.clone(), *rank))
            .collect()
    }

    /// Ends a commit that has succeeded.
    pub(super) fn finish(&mut self) -> Staged {
        core::mem::take(&mut self.in_flight)
    }

    /// Gives up all entries after a failed commit. `last` is the newest entry in the store.
    pub(super) fn abandon(&mut self, last: u64) -> [Staged; 2] {
        self.last = last;
        [&mut self.in_flight, &mut self.open].map(core::mem::take)
    }

    pub(super) fn memory(&self) -> usize {
        self.open.bytes + self.in_flight.bytes
    }
}
