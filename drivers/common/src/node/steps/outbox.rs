//! A node's outbox: the steps that store a fact and wait for its sync.
//!
//! The calling thread appends. The thread of `worker` syncs, and runs the core's `Sender`. For an
//! endpoint, `inline` takes the worker's turns within the driver's loop instead.

mod drain;
mod files;
mod host;
pub(crate) mod inline;
mod shared;
mod worker;

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use tidings::{NodeId, Publish, Refusal, outbox};

use self::files::Files;
pub use self::files::{after_fork, before_fork};
use self::host::Host;
use self::shared::Shared;
use super::sending::check_keys;
use super::wait::Wait;
use super::{Log, Subject};
use crate::files::FileError;
use crate::store::outbox_store::{Appended, Cause, Entry, Folder, OutboxStore};
pub use crate::store::outbox_store::{Status, TopicStatus};
use crate::{ClientRef, NodeError};

/// How long a fact waits for the write lock. Only a stopped process holds it for that long.
const LOCK_PATIENCE: Duration = Duration::from_secs(30);

/// Dropping it ends the thread, after a last sync.
#[derive(Debug)]
pub(crate) struct Outbox {
    shared: Arc<Shared>,
    /// The most bytes in use.
    limit: u64,
    /// The count of facts that were set aside, at the start or when a drain last reported it.
    reported: AtomicU64,
    /// What opening has found missing.
    loss: Option<String>,
}

impl Outbox {
    pub(crate) fn open(
        folder: &Path,
        node: NodeId,
        limit: u64,
        tally: Option<Duration>,
    ) -> Result<Self, FileError> {
        let (files, totals, loss) = Files::open(Folder::new(folder), Some(node))?;
        let outbox = Self {
            shared: Arc::new(Shared::new(files)),
            limit,
            reported: totals.set_aside.into(),
            loss,
        };
        if let Some(every) = tally {
            let (files, every) = (&outbox.shared.files, every.as_millis() as u64);
            let result = files.with_worker(|store| store.set_tally(every));
            result.map_err(|cause| files.folder().error(&cause))?;
        }
        Ok(outbox)
    }

    pub(super) fn start(&self, client: ClientRef, log: Log) -> std::io::Result<()> {
        self.log_loss(log);
        worker::start(&self.shared, client, log)
    }

    fn log_loss(&self, log: Log) {
        if let Some(loss) = &self.loss {
            log.warn(Subject::Outbox, format_args!("{loss}"));
        }
    }

    /// The step that stores a fact, so that it survives this process.
    pub(super) fn append(
        &self,
        node: &impl Host,
        request: Publish,
    ) -> impl FnMut() -> Option<Result<(), NodeError>> {
        let (request, mut wait) = (request.covering_group(), Wait::default());
        move || match self.try_append(node, &request) {
            Ok(false) if wait.elapsed() < LOCK_PATIENCE => None,
            Ok(false) => Some(Err(self.error(&Cause::InUse))),
            result => Some(result.map(drop)),
        }
    }

    /// Returns false if another connection has the write lock.
    fn try_append(&self, node: &impl Host, request: &Publish) -> Result<bool, NodeError> {
        let admitted = node.access(|client, now| Ok((outbox::admit(client, request)?, now)));
        let (fact, now) = admitted.map_err(NodeError::Refused)?;
        if fact.group_len > 0 {
            check_keys(node.context())?;
        }
        let mut entry = Entry {
            fact,
            stored_at: now.wall,
            epoch: None,
        };
        loop {
            let append = |store: &mut OutboxStore| {
                let (was_bursting, may_burst) =
                    (store.is_bursting(), self.shared.files.may_burst());
                let appended = store.append(&entry, self.limit, may_burst);
                if matches!(appended, Ok(Appended::Stored)) {
                    self.shared.handle_appended();
                }
                // The thread commits a burst that pauses. Meanwhile it wakes by itself.
                if !was_bursting {
                    self.shared.announce(store.is_bursting());
                }
                appended
            };
            match self.shared.files.with_caller(append) {
                None => return Err(NodeError::Refused(Refusal::Closed)),
                Some(Ok(Appended::Stored)) => return Ok(true),
                Some(Ok(Appended::NeedsEpoch(after))) => {
                    entry.epoch = Some(node.new_epoch(request, after)?);
                }
                Some(Ok(Appended::Full(why))) => {
                    let folder = self.shared.files.folder().path().display();
                    let text = format!("the outbox {folder} is full: {why}, or let it drain");
                    return Err(NodeError::OutboxFull(FileError::new(text)));
                }
                Some(Ok(Appended::HasTtl)) => {
                    return Err(NodeError::Refused(Refusal::TtlWithTallies));
                }
                Some(Err(Cause::InUse)) => return Ok(false),
                Some(Err(cause)) => return Err(self.error(&cause)),
            }
        }
    }

    /// The step that waits until the facts so far would survive a power cut.
    pub(super) fn sync(&self) -> impl FnMut() -> Option<Result<(), NodeError>> {
        let request = self.shared.request_sync();
        move || Some(self.shared.poll_sync(request)?.map_err(NodeError::File))
    }

    /// Lets the thread record the last answers, sync and end. Returns whether it has ended.
    pub(super) fn stop(&self) -> bool {
        self.shared.stop()
    }

    fn error(&self, cause: &Cause) -> NodeError {
        self.shared.files.folder().error(cause).into()
    }
}

impl Drop for Outbox {
    fn drop(&mut self) {
        self.stop();
    }
}

/// Shows what the outbox in `folder` holds. It needs no key, and other processes may have it open.
///
/// # Errors
/// The folder has no usable outbox.
pub fn status(folder: &Path) -> Result<Status, FileError> {
    match Files::peek(folder, OutboxStore::status) {
        Some(status) => Ok(status),
        None => Files::visit(Folder::new(folder), |store| store.status()),
    }
}

/// The node of the outbox in `folder`, if a look that writes nothing finds nothing to send.
pub(crate) fn owner_if_idle(folder: &Path) -> Option<NodeId> {
    Files::peek(folder, OutboxStore::totals)?.owner_if_idle()
}

/// Deletes the waiting facts of a topic, or with `None` those that were set aside. Returns their
/// number.
///
/// # Errors
/// The folder has no usable outbox.
pub fn drop_facts(folder: &Path, topic: Option<&str>) -> Result<u64, FileError> {
    Files::visit(Folder::new(folder), |store| {
        let count = topic.map_or_else(|| store.drop_set_aside(), |it| store.drop_topic(it))?;
        store.shrink().ok();
        store.sync().map(|()| count)
    })
}
