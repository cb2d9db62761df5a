//! The store of a kept realm, with faults that a test sets by hand.

use tidings::store::{Event, KeptValues, MemoryStore, Request, Retention};
use tidings::{Now, Station, StationConfig};

use crate::common::realm;

/// A page of this size holds a few entries.
const PAGE_BYTES: usize = 2000;

#[derive(Clone)]
pub(crate) struct Store {
    pub(crate) log: MemoryStore,
    pub(crate) retention: Retention,
    /// Whether requests wait.
    pub(crate) is_stalled: bool,
    /// Whether the disk fails every read.
    pub(crate) is_unreadable: bool,
    pub(crate) commits: usize,
    /// The snapshots of the publishers' counts, of which a start finds the last.
    pub(crate) snapshots: Vec<Vec<u8>>,
}

impl Default for Store {
    fn default() -> Self {
        Self {
            log: MemoryStore::new(7),
            retention: Retention::default(),
            is_stalled: false,
            is_unreadable: false,
            commits: 0,
            snapshots: Vec::new(),
        }
    }
}

impl Store {
    pub(crate) fn open(&self, config: StationConfig) -> StationConfig {
        let (mut log, contents) = (self.log.clone(), self.log.contents());
        let snapshot = self.snapshots.last().cloned().unwrap_or_default();
        let values = KeptValues::default().with_usage(&contents, &snapshot, &mut |request| {
            assert_eq!(log.check(&request), Ok(()));
            log.serve(request)
        });
        config
            .keep(realm(), self.retention, contents)
            .keep_last(realm(), values)
    }

    pub(crate) fn len(&self) -> u64 {
        let extent = self.log.contents().extent;
        extent.last - extent.removed
    }

    /// Answers the next request, and returns whether there was one.
    pub(crate) fn serve(&mut self, now: Now, station: &mut Station) -> bool {
        let request = (!self.is_stalled).then(|| station.poll_store(realm()));
        let Some(mut request) = request.flatten() else {
            return false;
        };
        assert_eq!(self.log.check(&request), Ok(()));
        match &mut request {
            Request::Commit(commit) => {
                self.commits += 1;
                let stored = commit.usage.as_ref().filter(|_| !self.log.is_full);
                self.snapshots.extend(stored.map(|usage| usage.to_vec()));
            }
            Request::Read(read) => read.max_bytes = PAGE_BYTES,
            _ => {}
        }
        let event = match request {
            Request::Read(_) | Request::Locate(_) if self.is_unreadable => Event::ReadFailed,
            request => self.log.serve(request),
        };
        station.handle_store(now, realm(), event);
        true
    }
}
