//! Tracks which membership records each *peer*, another station of the mesh, has received, and
//! which to send next, so that an admission or a revocation reaches every station.
//!
//! The table gives each new record the next *serial* number, and each peer's link goes through
//! those in order, with at most `WINDOW` records unanswered. A new link starts at the beginning,
//! which reconciles two stores after a partition or a restart.
//!
//! If the peer refuses a record for a temporary reason, the station offers it again after
//! `RETRY_INTERVAL_MS`, unless it has been replaced by then. Other refusals are final on that link.
//! The operator learns of a refusal unless the record was merely superseded or expired.

use crate::LinkId;
use crate::base::time::Instant;
use crate::code::RecordRefusal;
use crate::collections::btree::{BTreeMap, BTreeSet};
use crate::record::Record;

/// The maximum number of unanswered records per peer.
const WINDOW: usize = 16;
const RETRY_INTERVAL_MS: u64 = 30_000;

#[derive(Debug, Default)]
struct RecordCursor {
    next: u64,
    /// Whether the peer knows terms.
    takes_terms: bool,
    unanswered: BTreeSet<u64>,
    /// Records that the peer could not take. They move to `due` at `retry_at`.
    refused: BTreeSet<u64>,
    due: BTreeSet<u64>,
    retry_at: Option<Instant>,
}

impl RecordCursor {
    /// Returns the next new record, or else one to retry.
    fn advance<'a>(
        &mut self,
        at_or_after: impl Fn(u64) -> Option<(u64, &'a Record)>,
    ) -> Option<(u64, &'a Record)> {
        while let Some((serial, record)) = at_or_after(self.next) {
            self.next = serial + 1;
            if self.takes_terms || record.term().is_none() {
                return Some((serial, record));
            }
        }
        core::iter::from_fn(|| self.due.pop_first())
            .find_map(|due| at_or_after(due).filter(|(serial, _)| *serial == due))
    }
}

#[derive(Debug, Default)]
pub(in crate::station) struct Sharing {
    cursors: BTreeMap<LinkId, RecordCursor>,
}

impl Sharing {
    pub(in crate::station) fn add_link(&mut self, link: LinkId, takes_terms: bool) {
        self.cursors.entry(link).or_default().takes_terms = takes_terms;
    }

    pub(super) fn has_link(&self, link: LinkId) -> bool {
        self.cursors.contains_key(&link)
    }

    pub(super) fn remove_link(&mut self, link: LinkId) {
        self.cursors.remove(&link);
    }

    /// Returns the next record to send. `at_or_after` finds the first record from a serial onwards.
    pub(super) fn poll<'a>(
        &mut self,
        at_or_after: impl Fn(u64) -> Option<(u64, &'a Record)>,
    ) -> Option<(LinkId, u64, &'a Record)> {
        self.cursors
            .iter_mut()
            .filter(|(_, cursor)| cursor.unanswered.len() < WINDOW)
            .find_map(|(link, cursor)| {
                let (serial, record) = cursor.advance(&at_or_after)?;
                cursor.unanswered.insert(serial);
                Some((*link, serial, record))
            })
    }

    /// Handles a peer's answer. Returns the refusal if the peer still lacks a record that it needs.
    pub(in crate::station) fn handle_answer(
        &mut self,
        now: Instant,
        link: LinkId,
        serial: u64,
        refusal: Option<RecordRefusal>,
    ) -> Option<RecordRefusal> {
        use RecordRefusal::{Expired, NotStored, NotYetValid, StoreFull, Superseded, Unavailable};
        let cursor = self.cursors.get_mut(&link)?;
        if !cursor.unanswered.remove(&serial) {
            return None;
        }
        if let Some(StoreFull | NotStored | Unavailable | NotYetValid) = refusal {
            cursor.refused.insert(serial);
            let at = now.saturating_add_millis(RETRY_INTERVAL_MS);
            cursor.retry_at.get_or_insert(at);
        }
        refusal.filter(|reason| !matches!(reason, Superseded | Expired))
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.cursors
            .values()
            .filter_map(|cursor| cursor.retry_at)
            .min()
    }

    pub(super) fn handle_timeout(&mut self, now: Instant) {
        for cursor in self.cursors.values_mut() {
            if cursor.retry_at.take_if(|at| *at <= now).is_some() {
                cursor.due.append(&mut cursor.refused);
            }
        }
    }
}
