//! Runs a station whose records survive a restart.

use tidings::Station;
use tidings_common::{RecordStore, StartError};

use crate::{StationHandle, StationServer, StationServerBuilder};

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
        tokio::spawn(write_records(server.handle(), store));
        Ok(server)
    }
}

async fn write_records(handle: StationHandle, mut store: RecordStore) {
    while let Some(writes) = handle.next(Station::poll_record_writes).await {
        let write = tokio::task::spawn_blocking(move || (store.write(&writes).is_ok(), store));
        let Ok((stored, returned)) = write.await else {
            return;
        };
        store = returned;
        handle.with(|station, now| station.handle_records_written(now, stored));
    }
    // Closing syncs the file. On a worker thread, that could stop the runtime's timers.
    tokio::task::spawn_blocking(move || drop(store));
}
