//! What a station has stored.

use crate::collections::btree::BTreeMap;
use crate::record::{Record, RecordSlot};
use crate::store::{Event, MemoryStore, Request, Retention};
use crate::testbed::Setup;
use crate::{RealmId, RecordWrites, StationConfig, WallMs};

/// A copy of a station's records and history, from
/// [`Testbed::backup`](crate::testbed::Testbed::backup).
#[derive(Clone, Debug)]
pub struct Backup(
    pub(in crate::testing::testbed) Disk,
    /// The true time of the copy.
    pub(in crate::testing::testbed) WallMs,
);

#[derive(Clone, Debug)]
pub(in crate::testing::testbed) struct Disk {
    records: BTreeMap<RecordSlot, Record>,
    logs: BTreeMap<RealmId, (Retention, MemoryStore)>,
}

impl Disk {
    /// An empty disk. Each station needs its own `seed`, from which its logs get their id.
    pub(in crate::testing::testbed) fn new(setup: &Setup, seed: u8) -> Self {
        let mut store = MemoryStore::new(seed);
        store.max_work = setup.page_entries.unwrap_or(store.max_work);
        let log = |(&realm, &retention)| (realm, (retention, store.clone()));
        Self {
            records: BTreeMap::new(),
            logs: setup.kept.iter().map(log).collect(),
        }
    }

    /// A copy whose logs have the mark of a backup.
    pub(in crate::testing::testbed) fn marked_copy(&self) -> Self {
        let mut copy = self.clone();
        for (_, store) in copy.logs.values_mut() {
            let mark = store.contents().mark_copy();
            store.serve(Request::Commit(mark.expect("a station wrote the state")));
        }
        copy
    }

    /// Tells a starting station what the disk has.
    pub(in crate::testing::testbed) fn load(&self, mut config: StationConfig) -> StationConfig {
        for (realm, (retention, store)) in &self.logs {
            config = config.keep(*realm, *retention, store.contents());
        }
        let records = self.records.values().cloned();
        config.store_records(true).stored_records(records)
    }

    pub(in crate::testing::testbed) fn records(&self) -> impl Iterator<Item = &Record> {
        self.records.values()
    }

    pub(super) fn serve(&mut self, realm: RealmId, request: Request, fails: bool) -> Event {
        let (_, store) = self.logs.get_mut(&realm).expect("the realm is kept");
        match fails {
            true => failure(store, &request),
            false => store.serve(request),
        }
    }

    pub(super) fn write_records(&mut self, writes: RecordWrites) {
        for slot in &writes.remove {
            self.records.remove(slot);
        }
        let put = writes.put.into_iter();
        self.records.extend(put.map(|it| (it.slot(), it)));
    }
}

fn failure(store: &MemoryStore, request: &Request) -> Event {
    match request {
        Request::Commit(_) => Event::Committed {
            is_stored: false,
            extent: store.contents().extent,
            late: alloc::vec::Vec::new(),
        },
        Request::Locate(_) | Request::Read(_) => Event::ReadFailed,
    }
}
