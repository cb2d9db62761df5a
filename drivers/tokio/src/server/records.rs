//! Runs a station whose records survive a restart.
//!
//! Records are signed statements about membership. One task takes their changes from the station,
//! writes one batch at a time on a blocking thread, and tells the station whether that succeeded.

use std::sync::Arc;

use tidings_common::StartError;
use tidings_store::RecordStore;

use super::host::StationHost;
use super::{StationServer, StationServerBuilder};
use crate::engine::Engine;

impl StationServerBuilder {
    /// Like [`start`](Self::start), with the records in `store`.
    ///
    /// The station acknowledges a record once it is on disk. The store closes shortly after the
    /// station does.
    ///
    /// # Errors
    /// [`StartError`].
    pub async fn start_with_store(
        self,
        mut store: RecordStore,
    ) -> Result<StationServer, StartError> {
        let server = self
            .configure(|config| store.configure(config))
            .start()
            .await?;
        let engine = Arc::clone(&server.engine);
        engine.read(|state| state.host.stores_records = true);
        tokio::spawn(write_records(engine, store));
        Ok(server)
    }
}

async fn write_records(engine: Arc<Engine<StationHost>>, mut store: RecordStore) {
    while let Some(writes) = engine.next_chore(|host| host.record_writes.take()).await {
        let write = tokio::task::spawn_blocking(move || (store.write(&writes).is_ok(), store));
        let Ok((stored, returned)) = write.await else {
            return;
        };
        store = returned;
        engine.with(|state, now| state.host.station.handle_records_written(now, stored));
    }
    // Closing syncs the file. On a worker thread, that could stop the runtime's timers.
    tokio::task::spawn_blocking(move || drop(store));
}
