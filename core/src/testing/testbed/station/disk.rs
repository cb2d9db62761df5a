//! What a station has stored. Each write succeeds at once.

use crate::collections::btree::BTreeMap;
use crate::record::{Record, RecordSlot};
use crate::store::{MemoryStore, Retention};
use crate::{Now, RealmId, Station, StationConfig, WallMs};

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
    pub(in crate::testing::testbed) fn new(kept: &BTreeMap<RealmId, Retention>, seed: u8) -> Self {
        let log = |(&realm, &retention)| (realm, (retention, MemoryStore::new(seed)));
        Self {
            records: BTreeMap::new(),
            logs: kept.iter().map(log).collect(),
        }
    }

    /// Tells a starting station what the disk has.
    pub(in crate::testing::testbed) fn load(&self, mut config: StationConfig) -> StationConfig {
        for (realm, (retention, store)) in &self.logs {
            config = config.keep(*realm, *retention, store.contents());
        }
        let records = self.records.values().cloned();
        config.store_records(true).stored_records(records)
    }

    /// Answers the station's requests. Returns whether it had any.
    pub(super) fn serve(&mut self, station: &mut Station, now: Now) -> bool {
        let mut has_served = false;
        for (realm, (_, store)) in &mut self.logs {
            if let Some(request) = station.poll_store(*realm) {
                station.handle_store(now, *realm, store.serve(request));
                has_served = true;
            }
        }
        if let Some(writes) = station.poll_record_writes() {
            for slot in &writes.remove {
                self.records.remove(slot);
            }
            let put = writes.put.into_iter();
            self.records.extend(put.map(|it| (it.slot(), it)));
            station.handle_records_written(now, true);
            has_served = true;
        }
        has_served
    }
}
