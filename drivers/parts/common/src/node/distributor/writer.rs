//! Starts a distributor (key server) from the file that stores its keys, and saves its new keys
//! there.
//!
//! A distributor with a store gives out a new key only once it is on disk, so that a restart cannot
//! lose a key that has encrypted messages. The driver takes a snapshot of the keys with
//! `KeyWriter::poll` under its lock, and passes it to `write` outside the lock. If the write fails,
//! it is logged and not confirmed, so `poll` offers a snapshot again.

use std::sync::{Arc, Weak};
use std::time::Duration;

use tidings::Client;
use tidings::distributor::{DistributorConfig, KeySnapshot};
use tidings_store::StateFile;

use super::{Distributor, DistributorError};
use crate::files::KeyStore;
use crate::{ClientRef, RemovedFile};

/// How long a start waits for a distributor that has just stopped, and may still be writing.
const RESTART_TIMEOUT: Duration = Duration::from_secs(2);

impl Distributor {
    /// Opens the store of `Node::start_distributor`. This serves our own drivers, and is not part
    /// of the supported interface.
    #[doc(hidden)]
    pub fn default_store(
        client: &ClientRef,
        file: &RemovedFile,
    ) -> Result<KeyStore, DistributorError> {
        // A mistyped path must not get a folder.
        file.read()?;
        let folder = file.data_folder(client.with(|client, _| client.id()));
        let path = KeyStore::path_in(&folder);
        drop(StateFile::new(&path).and_then(|state| state.lock(RESTART_TIMEOUT)));
        KeyStore::open(folder).map_err(DistributorError::Store)
    }

    /// Starts a distributor for a driver, which must then run the writer.
    #[doc(hidden)]
    pub fn start_with_store(
        client: ClientRef,
        config: DistributorConfig,
        file: RemovedFile,
        store: KeyStore,
    ) -> Result<(Self, KeyWriter), DistributorError> {
        let stored = store.load().map_err(DistributorError::Store)?;
        let stored = stored.as_deref().map(Vec::as_slice);
        let started = Self::start_by(client.clone(), config, file, |client, now, config| {
            client.start_distributor_with_store(now, config, stored)
        });
        let mut distributor = started.map_err(|error| match error {
            DistributorError::Config(error) if error.setting == "stored" => {
                DistributorError::Store(store.refuse("it is of another realm or organisation"))
            }
            other => other,
        })?;
        let store = Arc::downgrade(distributor.store.insert(Arc::new(store)));
        let writer = KeyWriter { client, store };
        // Even a run that ends at once must leave its `keep_keys` for the next.
        if stored.is_none()
            && let Some(first) = writer.client.with(|client, _| client.unstored_keys())
        {
            writer.write(&first);
        }
        Ok((distributor, writer))
    }
}

/// Carries a distributor's snapshots to its store.
#[derive(Clone, Debug)]
pub struct KeyWriter {
    client: ClientRef,
    store: Weak<KeyStore>,
}

impl KeyWriter {
    /// The pause after a write that has failed.
    pub const RETRY: Duration = Duration::from_secs(1);

    /// Returns the next snapshot to write, or `Some(None)` once the distributor has stopped.
    pub fn poll(&self, client: &Client) -> Option<Option<KeySnapshot>> {
        match self.store.strong_count() {
            0 => Some(None),
            _ => client.unstored_keys().map(Some),
        }
    }

    /// Blocks until a snapshot is on disk, and confirms it. Logs a failure, and returns `None`.
    pub fn write(&self, snapshot: &KeySnapshot) -> Option<()> {
        if let Err(error) = self.store.upgrade()?.save(snapshot.as_bytes()) {
            tracing::warn!(target: "tidings", "members get no new key until it is stored: {error}");
            return None;
        }
        self.client
            .with(|client, now| client.keys_stored(now, snapshot));
        Some(())
    }
}
