//! The store of a station that keeps the realm, and a copy of all that it has committed.

use tidings::internal::fakes::FAKE_PROFILE;
use tidings::store::{Entry, Event, MemoryStore, Request};
use tidings::wire::Publication;
use tidings::{Now, Station, WallMs};

use crate::input::draft::realm;

/// The bytes before the publication in an entry, in version 1 of the disk log.
const HEADER_BYTES: usize = 17;

/// A committed publication.
#[derive(Debug)]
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
}

impl Disk {
    pub fn new(store: MemoryStore) -> Self {
        Self {
            store,
            is_stalled: false,
            pending: None,
            log: Vec::new(),
        }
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
            let entries = commit.entries.iter();
            self.log
                .extend(entries.filter_map(|(entry, _)| Stored::new(entry)));
        }
        station.handle_store(now, realm(), event);
        true
    }
}
