//! Stores the state of an endpoint (a client without I/O) in files, for a custom driver. The
//! endpoint only requests these writes.
//!
//! Its *epochs* tell a publisher's runs apart, so that a restart reuses no sequence number. Its
//! reading *positions* let a subscriber resume where it has stopped.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use tidings::endpoint::{Endpoint, Reservation, Store};
use tidings::internal::endpoint::Plumbing;
use tidings::{Now, Subscribe, SubscriptionId};

use crate::files::FileError;
use crate::files::checkpoint_file::cache_only_small_checkpoints;
use crate::node::steps::position::file_error;
use crate::{CheckpointFile, EpochFile, NodeError, secrets};

/// The files of one [`Endpoint`], from [`open`](super::open). Its calls block for the disk.
#[derive(Debug)]
pub struct Files {
    pub(crate) epochs: Option<Arc<EpochFile>>,
    positions: BTreeMap<SubscriptionId, CheckpointFile>,
}

impl Files {
    pub(super) fn new(epochs: Option<EpochFile>) -> Self {
        Self {
            epochs: epochs.map(Arc::new),
            positions: BTreeMap::new(),
        }
    }

    /// Starts a reader that continues from the position in `file`, and whose
    /// [commits](Endpoint::commit) go there. The first run begins where the request says, and
    /// creates the file once a station has accepted it. A run that dies earlier leaves no position.
    ///
    /// `tidings sub --resume` uses the same format. The file belongs to one filter, and is locked
    /// while the reader lives.
    ///
    /// # Errors
    /// The file or the request cannot be used.
    pub fn resume(
        &mut self,
        node: &mut Endpoint,
        now: Now,
        request: Subscribe,
        file: impl AsRef<Path>,
    ) -> Result<SubscriptionId, NodeError> {
        self.release_ended(node);
        secrets::check(&file.as_ref().to_string_lossy()).map_err(FileError::new)?;
        let (realm, filter, _) = request.parts();
        let mut file = CheckpointFile::open(file.as_ref(), realm, filter).map_err(file_error)?;
        let reader = node.read_with(now, file.resume(request).map_err(file_error)?)?;
        cache_only_small_checkpoints(&mut file);
        self.positions.insert(reader, file);
        Ok(reader)
    }

    /// Carries out a [`Step::Store`](super::Step::Store), and gives the node its answer.
    ///
    /// # Errors
    /// The file cannot be written. The node has been told, so the driver may log this and go on.
    pub fn store(&mut self, node: &mut Endpoint, mut request: Store) -> Result<(), NodeError> {
        let result = match (&mut request, &self.epochs) {
            (Store::Epoch(block), Some(file)) => reserve(file, node, block),
            (Store::Position(reader, position), _)
                if let Some(file) = self.positions.get_mut(reader) =>
            {
                file.save(position).map_err(file_error)
            }
            _ => Err(FileError::new(
                "there is no file for this request. start the reader with Files::resume, or store its position yourself",
            ).into()),
        };
        match result {
            Ok(()) => node.stored(request),
            Err(_) => node.store_failed(request),
        }
        self.release_ended(node);
        result
    }

    fn release_ended(&mut self, node: &Endpoint) {
        self.positions
            .retain(|reader, _| node.stores_position(*reader));
    }
}

fn reserve(
    file: &EpochFile,
    node: &mut Endpoint,
    block: &mut Reservation,
) -> Result<(), NodeError> {
    file.claim_with(|kept| node.client_mut().skip_epochs(kept))?;
    let updated = file.update(|stored| {
        block.raise_above(stored);
        block.bound()
    });
    updated
        .map(drop)
        .map_err(|error| file.describe(error).into())
}
