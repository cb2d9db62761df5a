//! The handle of a running key distributor, for all drivers.
//!
//! A distributor gives the keys of a group of encrypted topics to members who ask for them. It runs
//! inside the core's client. This handle adds the file of removed nodes, which get no keys, so that
//! a removal survives a restart and other processes can make one. A removal takes effect before the
//! file is written, and a restoration only afterwards. If the file fails, the caller therefore gets
//! an error and the node stays removed. A removal that is not in the file lasts only until a
//! restart.

#[cfg(feature = "files")]
pub(crate) mod writer;

use std::collections::BTreeSet;

use tidings::distributor::{DistributorConfig, DistributorSecret, DistributorStatus};
use tidings::{Client, ConfigError, NodeId, Now};

use crate::{ClientRef, DistributorError, RemovedFile};

/// A key distributor that runs on a node. Dropping the handle stops it and wipes its keys.
///
/// Every method except `status` and `set_secrets` blocks on the file of removed nodes.
#[derive(Debug)]
#[must_use = "dropping the handle stops the distributor"]
pub struct Distributor {
    client: ClientRef,
    file: RemovedFile,
    /// The nodes that the file listed when it was last read.
    listed: BTreeSet<NodeId>,
    /// Its writer ends when this is dropped.
    #[cfg(feature = "files")]
    store: Option<std::sync::Arc<crate::files::KeyStore>>,
}

impl Distributor {
    /// Starts a distributor that holds its keys only in memory, for a driver of your own.
    /// Applications use `Node::start_distributor`, which stores them.
    ///
    /// # Errors
    /// The configuration is invalid, or the file cannot be read.
    pub fn start(
        client: ClientRef,
        config: DistributorConfig,
        file: RemovedFile,
    ) -> Result<Self, DistributorError> {
        Self::start_by(client, config, file, Client::start_distributor)
    }

    fn start_by(
        client: ClientRef,
        config: DistributorConfig,
        file: RemovedFile,
        start: impl FnOnce(&mut Client, Now, DistributorConfig) -> Result<(), ConfigError>,
    ) -> Result<Self, DistributorError> {
        let listed = file.read()?;
        let config = config.removed(listed.iter().copied());
        client
            .with(|client, now| start(client, now, config))
            .map_err(DistributorError::Config)?;
        Ok(Self {
            client,
            file,
            listed,
            #[cfg(feature = "files")]
            store: None,
        })
    }

    /// The distributor's readiness and counts. `None` after the node has closed.
    pub fn status(&self) -> Option<DistributorStatus> {
        self.client.with(|client, _| client.distributor_status())
    }

    /// Replaces the secrets that the keys are derived from, as after a rekey.
    ///
    /// # Errors
    /// See [`Client::set_distributor_secrets`].
    pub fn set_secrets(&mut self, secrets: Vec<DistributorSecret>) -> Result<(), DistributorError> {
        self.client
            .with(|client, now| client.set_distributor_secrets(now, secrets))
            .map_err(DistributorError::Config)
    }

    /// Refuses all further pulls of a node, and records that in the file.
    ///
    /// # Errors
    /// The file cannot be updated. The node then stays removed only until a restart.
    pub fn remove(&mut self, node: NodeId) -> Result<(), DistributorError> {
        self.client
            .with(|client, _| client.removed_nodes().map(|removed| removed.insert(node)));
        self.file.set(node, true)?;
        self.reload()
    }

    /// Lets a removed node pull keys again.
    ///
    /// # Errors
    /// The file cannot be updated. The node then stays removed.
    pub fn restore(&mut self, node: NodeId) -> Result<(), DistributorError> {
        self.file.set(node, false)?;
        // This also restores a node whose removal never reached the file.
        self.listed.insert(node);
        self.reload()
    }

    /// Applies the changes that other processes have made to the file.
    ///
    /// # Errors
    /// The file cannot be read. The removed set is then unchanged.
    pub fn reload(&mut self) -> Result<(), DistributorError> {
        let listed = self.file.read()?;
        if listed != self.listed {
            self.client.with(|client, _| {
                if let Some(removed) = client.removed_nodes() {
                    removed.retain(|node| !self.listed.contains(node));
                    removed.extend(&listed);
                }
            });
            self.listed = listed;
        }
        Ok(())
    }
}

impl Drop for Distributor {
    fn drop(&mut self) {
        // The next call wakes the writer, which must then find the store gone.
        #[cfg(feature = "files")]
        drop(self.store.take());
        self.client.with(Client::stop_distributor);
    }
}
