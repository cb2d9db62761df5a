//! Reads a realm's history out of a store on disk, and writes one into a new store, without a
//! running station.
//!
//! Backups and uploads use this to move a history between a station's own (kept) log and a
//! backbone, which is a shared log in NATS JetStream. It travels as a series of `Piece`s. The
//! caller does the I/O: it carries out the reads of a `LogReader`, or the commits of a `LogWriter`.
//! The publications keep their order and their times, but get new numbers.
//!
//! Damage does not stop a transfer. An entry that cannot be read or parsed becomes a *hole*, so the
//! readers of the new log get a notice of loss there. The new log also records up to which time the
//! old one had removed entries.

use alloc::vec::Vec;

use super::appends::Appends;
use super::format::{Content, Kind, LOST, Notes, State};
use crate::collections::btree::BTreeMap;
use crate::crypto::Profile;
use crate::station::logs::doubt::Doubt;
use crate::station::logs::piece::Piece;
use crate::station::types::Arrival;
use crate::store::{Commit, Contents, Entry, Extent, Page, Rank, Read, Retention};
use crate::wire::Publication;
use crate::{NodeId, WallMs};

/// The size of a page, and that of a commit.
const STEP_BYTES: usize = 1 << 20;

/// Turns the pages of a store into pieces.
#[derive(Debug)]
pub struct LogReader {
    extent: Extent,
    notes: Notes,
    /// Everything up to this number has been read.
    after: u64,
    /// Whether damage waits for the next entry, whose time ends its hole.
    is_in_damage: bool,
}

impl LogReader {
    /// Returns `None` if a newer release has written the store.
    pub fn new(contents: &Contents) -> Option<Self> {
        Some(Self {
            extent: contents.extent,
            notes: State::parse(&contents.state)?.notes,
            after: contents.extent.removed,
            is_in_damage: false,
        })
    }

    /// The piece before those of the first page.
    pub fn first_piece(&self) -> Option<Piece> {
        let until = self.notes.times.wall_of(self.extent.removed_at);
        (self.extent.removed > 0).then_some(Piece::Removed(until))
    }

    /// The next read, unless the log has ended.
    pub fn next_read(&self) -> Option<Read> {
        (self.after < self.extent.last).then_some(Read {
            after: self.after,
            until: self.extent.last,
            filter: None,
            last_values: false,
            max_bytes: STEP_BYTES,
        })
    }

    /// Takes the answer to that read.
    pub fn handle_page(&mut self, page: &Page) -> Vec<Piece> {
        self.after = page.through;
        self.is_in_damage |= page.is_damaged;
        let mut pieces = Vec::new();
        for entry in &page.entries {
            let time = self.notes.times.wall_of(entry.stored_at);
            if core::mem::take(&mut self.is_in_damage) {
                pieces.push(Piece::Hole(time));
            }
            pieces.push(match Content::parse(&entry.bytes).map(|found| found.kind) {
                Some(Kind::Publication(stored)) => {
                    Piece::Publication(time, entry.bytes.slice_ref(stored.object))
                }
                Some(Kind::Hole(..)) | None => Piece::Hole(time),
            });
        }
        pieces
    }

    /// The piece after those of the last page.
    pub fn last_piece(&self, now: WallMs) -> Option<Piece> {
        if self.notes.was_unkept || self.notes.copied.is_some() {
            return Some(Piece::Hole(now));
        }
        let end = self.notes.times.wall_of(self.extent.last_at);
        self.is_in_damage.then_some(Piece::Hole(end))
    }

    /// The share of the log that has been read, from 0 to 1.
    pub fn progress(&self) -> f64 {
        let Extent { removed, last, .. } = self.extent;
        self.after.saturating_sub(removed) as f64 / last.saturating_sub(removed).max(1) as f64
    }
}

/// Turns pieces into the commits of an empty store.
#[derive(Debug)]
pub struct LogWriter {
    appends: Appends,
    /// The entries of the next commit, up to its last hole. `appends` has the later ones.
    entries: Vec<(Entry, Option<Rank>)>,
    bytes: usize,
    state: State,
}

impl LogWriter {
    /// The log will remember this retention. The commits do not apply it.
    pub fn new(retention: Retention) -> Self {
        let mut state = State::default();
        state.notes.retention = Some(retention);
        Self {
            appends: Appends::new(0, WallMs::new(0)),
            entries: Vec::new(),
            bytes: 0,
            state,
        }
    }

    /// Adds a piece, and returns the commits that are due.
    pub fn push(&mut self, piece: &Piece) -> Vec<Commit> {
        let time = piece.time();
        self.bytes += size_of::<Entry>();
        match piece {
            Piece::Publication(_, object) => match Publication::parse(object, Profile::ED25519) {
                Ok(publication) => {
                    self.bytes += object.len();
                    self.appends
                        .push(time, time, (&publication, Arrival::Direct), None);
                }
                Err(_) => self.push_loss(time),
            },
            Piece::Hole(_) => self.push_loss(time),
            // A store knows of a removal only if it has removed an entry itself.
            Piece::Removed(_) => {
                self.push_hole(time);
                let (append, mut removal) = (self.flush(), self.flush());
                removal.remove_before = time.saturating_add(1);
                return alloc::vec![append, removal];
            }
        }
        Vec::from_iter((self.bytes >= STEP_BYTES).then(|| self.flush()))
    }

    /// Adds a hole that casts doubt on the last values before it.
    fn push_loss(&mut self, until: WallMs) {
        let doubt = &mut self.state.notes.doubt;
        // Each host of a backbone can mark the same loss, long after it.
        if doubt.is_none_or(|known| known.until < until) {
            let newest = Doubt {
                through: self.appends.last(),
                until,
                is_own: true,
                ..Doubt::default()
            };
            *doubt = Some(newest.after(*doubt));
        }
        self.push_hole(until);
    }

    fn push_hole(&mut self, until: WallMs) {
        // If later entries stand before the hole, nothing shows when it began.
        let from = Some(self.appends.last_at()).filter(|last| *last <= until);
        self.close(
            until,
            BTreeMap::from_iter([(LOST, from.unwrap_or_default())]),
        );
    }

    fn close(&mut self, time: WallMs, holes: BTreeMap<NodeId, WallMs>) {
        self.entries.extend(self.appends.close(time, time, holes));
        self.appends.finish();
    }

    /// Returns the commit of all pieces that have none yet.
    pub fn flush(&mut self) -> Commit {
        self.close(self.appends.last_at(), BTreeMap::new());
        self.bytes = 0;
        Commit {
            entries: core::mem::take(&mut self.entries),
            state: Some(self.state.encode()),
            remove_before: WallMs::new(0),
            max_bytes: u64::MAX,
            usage: None,
        }
    }
}
