//! Stands in for the outbox, a node's queue of unsent messages on disk, in a build without SQLite.
//!
//! `open` always fails, and the type has no values. The other methods can therefore never run, and
//! exist only so that the steps compile without a `cfg` at each use.

use std::path::Path;
use std::time::Duration;

use tidings::{NodeId, Publish};

use super::wait::{Chosen, DrainLimit};
use super::{Driver, Log};
use crate::files::FileError;
use crate::simulation::TimeSource;
use crate::{ClientRef, EpochFile, NodeError};

#[derive(Debug)]
pub(crate) enum Outbox {}

type Step = fn() -> Option<Result<(), NodeError>>;

impl Outbox {
    pub(crate) fn open(
        _: &Path,
        _: NodeId,
        _: u64,
        _: Option<Duration>,
        _: TimeSource,
    ) -> Result<Self, FileError> {
        let text = "cannot use node.outbox: this program lacks it. enable the feature `outbox` of \
            its tidings driver";
        Err(FileError::new(text))
    }

    pub(super) fn start(&self, _: ClientRef, _: Log) -> std::io::Result<()> {
        match *self {}
    }

    pub(super) fn take_preparation(&self) -> Option<Box<dyn FnOnce() + Send>> {
        match *self {}
    }

    pub(super) fn append(&self, _: &impl Driver, _: Option<&EpochFile>, _: Publish) -> Step {
        match *self {}
    }

    pub(super) fn sync(&self) -> Step {
        match *self {}
    }

    pub(super) fn drain(&self, _: &impl Driver, _: DrainLimit, _: Chosen) -> Step {
        match *self {}
    }

    pub(super) fn stop(&self) -> bool {
        match *self {}
    }
}
