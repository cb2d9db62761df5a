//! The store of a station that keeps the realm, its backup, and a copy of all its commits.

use tidings::internal::fakes::FAKE_PROFILE;
use tidings::store::{Entry, Event, MemoryStore, Request};
use tidings::wire::Publication;
use tidings::{Now, Station, WallMs};

use crate::input::draft::realm;

/// The bytes before the publication in an entry, in version 1 of the disk log.
const HEADER_BYTES: usize = 17;

/// A committed publication.
#[derive(Clone, Debug)]
pub struct Stored {
    pub number: u64,
    pub stored_at: WallMs,
    pub expires_at: WallMs,
    pub topic: String,
    pub object: Vec<u8>,
}

impl Stored {
    /// Returns `None` for a marker.
    fn new(entry: &Entry) -> Option<Self> {
        let object = (!entry.topic.is_empty()).then(|| &entry.bytes[HEADER_BYTES..])?;
        let publication = Publication::parse(object, FAKE_PROFILE).expect("it was admitted");
        Some(Self {
            number: entry.number,
            stored_at: entry.stored_at,
            expires_at: publication.expires_at(),
            topic: publication.topic.to_owned(),
            object: object.to_vec(),
        })
    }
}

#[derive(Debug)]
pub struct Disk {
    pub store: MemoryStore,
    /// Whether requests wait.
    pub is_stalled: bool,
    /// The unanswered request. A power cut loses it.
    pub pending: Option<Request>,
    /// Every committed publication in order, including those that the retention has removed.
    pub log: Vec<Stored>,
    /// The number of stations that have started on this disk after the first.
    pub restarts: u8,
    lineage: Lineage,
    /// The number of entries that were ever committed, including those that a restore has lost.
    committed: u64,
    backup: Option<(MemoryStore, Vec<Stored>, Lineage)>,
}

/// How the log has come to be.
#[derive(Clone, Debug, Default)]
struct Lineage {
    /// The serial number of each entry, markers included.
    serials: Vec<u64>,
    /// The last entry of each marked backup that the log descends from.
    holes: Vec<u64>,
}

impl Disk {
    pub fn new(store: MemoryStore) -> Self {
        Self {
            store,
            is_stalled: false,
            pending: None,
            log: Vec::new(),
            restarts: 0,
            lineage: Lineage::default(),
            committed: 0,
            backup: None,
        }
    }

    /// Replaces the backup with a copy of the store.
    pub fn back_up(&mut self) {
        self.backup = Some((self.store.clone(), self.log.clone(), self.lineage.clone()));
    }

    /// Returns to the backup, if there is one. A plain copy of the files lacks the mark.
    pub fn restore(&mut self, is_marked: bool) {
        let Some(backup) = self.backup.clone() else {
            return;
        };
        let is_full = self.store.is_full;
        (self.store, self.log, self.lineage) = backup;
        let contents = self.store.contents();
        if let Some(mark) = contents.mark_copy().filter(|_| is_marked) {
            self.store.is_full = false;
            self.store.serve(Request::Commit(mark));
            self.lineage.holes.push(contents.extent.last);
        }
        self.store.is_full = is_full;
    }

    /// The serial number of the entry at this offset. Unlike an offset, it is never used again.
    pub fn serial(&self, offset: u64) -> Option<u64> {
        match offset.checked_sub(1) {
            Some(index) => self.lineage.serials.get(index as usize).copied(),
            None => Some(0),
        }
    }

    /// The number of entries in the log that were committed no later than this one.
    pub fn entries_until(&self, serial: u64) -> u64 {
        self.lineage.serials.partition_point(|it| *it <= serial) as u64
    }

    /// The entries that the hole of a restore follows, from the oldest to the newest.
    pub fn holes(&self) -> &[u64] {
        &self.lineage.holes
    }

    /// Serves a request or takes the next one, so that the station writes its frames in between.
    /// Returns whether it had work to do.
    pub fn drive(&mut self, station: &mut Station, now: Now) -> bool {
        if !self.is_stalled && self.serve(station, now) {
            return true;
        }
        let Some(request) = station.poll_store(realm()) else {
            return false;
        };
        assert_eq!(self.store.check(&request), Ok(()));
        let before = self.pending.replace(request);
        assert_eq!(before, None, "two requests are unanswered");
        true
    }

    /// Answers the pending request, and returns whether there was one.
    pub fn serve(&mut self, station: &mut Station, now: Now) -> bool {
        let Some(request) = self.pending.take() else {
            return false;
        };
        let event = self.store.serve(request.clone());
        if let (Request::Commit(commit), Event::Committed { is_stored, .. }) = (request, &event)
            && *is_stored
        {
            let first = self.committed + 1;
            self.committed += commit.entries.len() as u64;
            self.lineage.serials.extend(first..=self.committed);
            let entries = commit.entries.iter();
            self.log
                .extend(entries.filter_map(|(entry, _)| Stored::new(entry)));
        }
        station.handle_store(now, realm(), event);
        true
    }
}
