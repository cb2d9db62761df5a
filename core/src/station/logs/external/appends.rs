//! Holds the entries that a station appends to a *backbone*, a shared external log such as NATS
//! JetStream, until it has read them back.
//!
//! A backbone can lose an entry that it has acknowledged. So `Appends` keeps each entry, with the
//! publishers to answer, until `confirm` sees the same bytes in the log. It sends an entry again if
//! its append fails, or if a later one comes back first. Readers drop the resulting copies.
//!
//! Only one append is in flight, so a retry cannot fall behind a later entry. Publications that
//! arrive meanwhile share the next entry. That entry leaves without waiting for the read-back.
//!
//! `ExternalLog` limits the bytes and the time. After an outage or at a full log, it calls
//! `abandon`, and the station closes the waiting publishers' links. Only a *marker*, which records
//! that the log has lost entries, is appended again after that.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use bytes::Bytes;

use super::entry::{self, ENTRY_OVERHEAD, LENGTH_BYTES, MAX_PUBLICATIONS};
use crate::station::types::Origin;
use crate::{LinkId, RunId, WallMs};

/// An entry exceeds this length only if it has a single publication.
const TARGET_BYTES: usize = 256 * 1024;

#[derive(Debug)]
pub(super) struct Unconfirmed {
    pub(super) number: u64,
    /// One element per publication. The station's own publications have no origin.
    pub(super) origins: Vec<Option<Origin>>,
    bytes: Bytes,
    is_sent: bool,
}

#[derive(Debug)]
pub(super) struct Appends {
    writer: RunId,
    /// The longest entry that the log accepts.
    max_entry: usize,
    /// The time for a marker that has not been read back.
    unmarked: Option<WallMs>,
    /// The entry that is being filled. It is empty if none has begun.
    open: Vec<u8>,
    open_number: u64,
    open_origins: Vec<Option<Origin>>,
    closed: VecDeque<Unconfirmed>,
    closed_bytes: usize,
    in_flight: Option<u64>,
}

impl Appends {
    pub(super) fn new(writer: RunId, max_entry: usize) -> Self {
        Self {
            writer,
            max_entry,
            unmarked: None,
            open: Vec::new(),
            open_number: 0,
            open_origins: Vec::new(),
            closed: VecDeque::new(),
            closed_bytes: 0,
            in_flight: None,
        }
    }

    /// Makes sure that another entry is appended, even an empty one. Returns its number.
    pub(super) fn begin(&mut self) -> u64 {
        if self.open.is_empty() {
            self.open_number += 1;
            self.open = entry::begin(self.writer, self.open_number);
        }
        self.open_number
    }

    pub(super) fn push(&mut self, origin: Option<Origin>, object: &[u8]) {
        if self.open_origins.len() == MAX_PUBLICATIONS
            || self.open.len() + LENGTH_BYTES + object.len() > self.max_entry.min(TARGET_BYTES)
        {
            self.close();
        }
        self.begin();
        entry::push(&mut self.open, object);
        self.open_origins.push(origin);
    }

    /// Appends a marker in an entry of its own, and repeats that until one is read back.
    pub(super) fn mark(&mut self, until: WallMs) {
        let until = self.unmarked.map_or(until, |earlier| earlier.max(until));
        self.unmarked = Some(until);
        self.close();
        self.push(None, &entry::marker(until));
        self.close();
    }

    pub(super) fn handle_marked(&mut self, until: WallMs) {
        self.unmarked.take_if(|unmarked| *unmarked <= until);
    }

    /// Begins an entry that tests the log. If a marker has not been read back, it is that marker.
    pub(super) fn begin_again(&mut self) {
        match self.unmarked {
            Some(until) => self.mark(until),
            None => drop(self.begin()),
        }
    }

    pub(super) fn max_object(&self) -> usize {
        self.max_entry.saturating_sub(ENTRY_OVERHEAD)
    }

    /// Changes the limit, and returns the origins of the publications that no longer fit.
    pub(super) fn limit(&mut self, max_entry: usize) -> Vec<Origin> {
        self.max_entry = max_entry;
        self.close();
        let first = self
            .closed
            .iter()
            .position(|entry| entry.bytes.len() > max_entry);
        let mut refused = Vec::new();
        // The later entries are rebuilt too, so that they stay behind.
        for old in self.closed.split_off(first.unwrap_or(self.closed.len())) {
            self.closed_bytes -= old.bytes.len();
            self.begin();
            let objects = entry::split(&old.bytes).unwrap_or_default();
            for (object, origin) in objects.into_iter().zip(old.origins) {
                match object.len() <= self.max_object() {
                    true => self.push(origin, object),
                    false => refused.extend(origin),
                }
            }
            self.close();
        }
        refused
    }

    fn close(&mut self) {
        if !self.open.is_empty() {
            self.closed_bytes += self.open.len();
            self.closed.push_back(Unconfirmed {
                number: self.open_number,
                origins: core::mem::take(&mut self.open_origins),
                bytes: core::mem::take(&mut self.open).into(),
                is_sent: false,
            });
        }
    }

    /// The next entry to append.
    pub(super) fn poll(&mut self) -> Option<Bytes> {
        if self.in_flight.is_some() {
            return None;
        }
        if self.closed.iter().all(|entry| entry.is_sent) {
            self.close();
        }
        let next = self.closed.iter_mut().find(|entry| !entry.is_sent)?;
        (next.is_sent, self.in_flight) = (true, Some(next.number));
        Some(next.bytes.clone())
    }

    pub(super) fn handle_appended(&mut self, stored: bool) {
        if let Some(number) = self.in_flight.take().filter(|_| !stored) {
            self.resend(|other| other == number);
        }
    }

    /// Sends the entries with the selected numbers again.
    pub(super) fn resend(&mut self, select: impl Fn(u64) -> bool) {
        for entry in &mut self.closed {
            entry.is_sent &= !select(entry.number);
        }
    }

    /// Removes the entry with these bytes. The log has lost any that were sent before it.
    pub(super) fn confirm(&mut self, bytes: &[u8]) -> Option<Unconfirmed> {
        let index = self.closed.iter().position(|entry| entry.bytes == bytes)?;
        let confirmed = self.closed.remove(index)?;
        self.closed_bytes -= bytes.len();
        self.resend(|number| number < confirmed.number);
        Some(confirmed)
    }

    /// Gives up all entries, and returns the links that wait for them.
    pub(super) fn abandon(&mut self) -> impl Iterator<Item = LinkId> {
        self.close();
        self.closed_bytes = 0;
        let origins = self.closed.drain(..).flat_map(|entry| entry.origins);
        origins.flatten().map(|(link, _)| link)
    }

    /// Takes all entries, for a writer that reads none of them back.
    pub(super) fn take_all(&mut self) -> impl Iterator<Item = Bytes> {
        self.close();
        self.closed_bytes = 0;
        self.closed.drain(..).map(|entry| entry.bytes)
    }

    pub(super) fn bytes(&self) -> usize {
        self.closed_bytes + self.open.len()
    }
}
