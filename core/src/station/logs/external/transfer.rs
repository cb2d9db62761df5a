//! Reads a realm's history out of an external log, and writes one into it, without a station.
//!
//! Backups and uploads use this to move a history between a *backbone* (an external log, such as
//! NATS JetStream) and a *kept* log (one on a station's disk), as a series of `Piece`s. The caller
//! does the I/O, and passes entries or pieces in order.
//!
//! Bad input does not stop a transfer. `StreamReader` turns a missing number, a damaged entry or a
//! false signature into a `Piece::Hole`. `StreamWriter` stores a hole as a *marker*, so the readers
//! of the new log get a gap there. A *heartbeat* is an entry without publications.

use alloc::vec::Vec;

use super::appends::Appends;
use super::entry::{self, Decoder, Recent};
use crate::backbone::Entry;
use crate::crypto::Profile;
use crate::diagnostic::FaultCounts;
use crate::rules::verifier::Verifier;
use crate::station::logs::piece::Piece;
use crate::wire::Publication;
use crate::{RealmId, RunId, Seed, WallMs};

/// The most publishers whose decoded keys a reader keeps.
const PUBLISHERS: usize = 4096;

/// Turns the entries of an external log into pieces. It verifies publications, and drops copies.
#[derive(Debug)]
pub struct StreamReader {
    realm: RealmId,
    /// The number of the previous entry.
    previous: Option<u64>,
    recent: Recent,
    verifier: Verifier,
}

impl StreamReader {
    /// A reader that begins with the log's oldest entry.
    pub fn new(realm: RealmId, seed: &Seed) -> Self {
        Self {
            realm,
            previous: None,
            recent: Recent::default(),
            verifier: Verifier::new(Profile::ED25519, PUBLISHERS, &mut seed.fork("verifier")),
        }
    }

    /// Whether an entry is only a heartbeat or a marker.
    pub fn is_blank(entry: &Entry) -> bool {
        let is_marker = |object: &&[u8]| entry::parse_marker(object).is_some();
        entry::split(&entry.bytes).is_some_and(|objects| objects.iter().all(is_marker))
    }

    /// Returns the pieces of the next entry.
    pub fn read(&mut self, entry: &Entry) -> Vec<Piece> {
        let (time, mut pieces) = (entry.stored_at, Vec::new());
        let mut decoder = Decoder {
            profile: Profile::ED25519,
            batch_signatures: true,
            wall: time,
            faults: &mut FaultCounts::default(),
        };
        let parsed = decoder.decode(self.realm, entry, false, &mut self.recent);
        let previous = self.previous.replace(entry.sequence);
        if previous.is_none() && entry.sequence > 1 {
            pieces.push(Piece::Removed(time));
        }
        let skips = previous.is_some_and(|number| number.saturating_add(1) != entry.sequence);
        if parsed.damaged || skips {
            pieces.push(Piece::Hole(time));
        }
        pieces.extend(parsed.lost_until.map(|until| Piece::Hole(until.min(time))));
        for item in parsed.items.iter().filter(|item| !item.is_copy) {
            pieces.push(match item.verify(&mut self.verifier) {
                Ok(()) => Piece::Publication(time, item.object.clone()),
                Err(_) => Piece::Hole(time),
            });
        }
        pieces
    }
}

/// Turns pieces into the entries of an external log. Publications of one time share an entry.
///
/// The first entry is a heartbeat, because readers notice a marker only as they enter its entry.
#[derive(Debug)]
pub struct StreamWriter {
    appends: Appends,
    /// The stored time of the entries in `appends`. `None` before the first piece.
    time: Option<WallMs>,
    finished: Vec<Entry>,
    count: u64,
    is_cut: bool,
    has_batches: bool,
}

impl StreamWriter {
    /// `writer` is a random value. An entry exceeds `max_entry` bytes only with a single
    /// publication.
    pub fn new(writer: RunId, max_entry: usize) -> Self {
        let mut appends = Appends::new(writer, max_entry);
        appends.begin();
        Self {
            appends,
            time: None,
            finished: Vec::new(),
            count: 0,
            is_cut: false,
            has_batches: false,
        }
    }

    /// Returns the entries of the next pieces. They are numbered from 1.
    pub fn write(&mut self, pieces: &[Piece]) -> Vec<Entry> {
        for piece in pieces {
            if self.time < Some(piece.time()) {
                self.close(self.time.unwrap_or_else(|| piece.time()));
                self.time = Some(piece.time());
            }
            match piece {
                Piece::Removed(time) => {
                    self.is_cut = true;
                    self.appends.begin();
                    self.close(*time);
                }
                Piece::Publication(_, object) => {
                    self.has_batches = self.has_batches || is_batch_signed(object);
                    self.appends.push(None, object);
                }
                Piece::Hole(until) => self.appends.mark(*until),
            }
        }
        if let Some(time) = self.time {
            self.close(time);
        }
        core::mem::take(&mut self.finished)
    }

    /// Returns a heartbeat, which a log needs if it has no pieces.
    pub fn heartbeat(&mut self, now: WallMs) -> Vec<Entry> {
        self.appends.begin();
        self.time = self.time.max(Some(now));
        self.write(&[])
    }

    fn close(&mut self, stored_at: WallMs) {
        for bytes in self.appends.take_all() {
            self.count += 1;
            self.finished.push(Entry {
                sequence: self.count,
                stored_at,
                bytes,
            });
        }
    }

    /// Whether the log must remove its first entry, which tells readers that there was more.
    pub fn is_cut(&self) -> bool {
        self.is_cut
    }

    /// Whether only stations with batch signatures can serve the log.
    pub fn has_batches(&self) -> bool {
        self.has_batches
    }
}

fn is_batch_signed(object: &[u8]) -> bool {
    Publication::parse(object, Profile::ED25519).is_ok_and(|parsed| parsed.batch.is_some())
}
