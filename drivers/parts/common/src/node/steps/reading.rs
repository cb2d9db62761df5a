//! The part of a running `Reader` that all drivers share: taking a subscription's items, and
//! committing them so that a later run resumes after them. An item is a *fact* (a verified message)
//! or a *notice* (a report of a possible loss or a change of state).
//!
//! The core's `reader::Reader`, here called `rules`, decides when the stream ends and which notices
//! are errors. This file adds the log and the position file. A driver takes an item with `poll`
//! under its lock, and passes it to `fact` after unlocking, because that may log, lock the client
//! again and write to disk.
//!
//! A program that asks only for facts still learns of trouble. A possible loss, a refusal or a long
//! delay becomes an error, and notices such as `Interrupted` become warnings. The position is saved
//! before a loss is returned, so that a program which exits on it can start again.

use std::task::Poll;

use tidings::reader::{ItemSource, ReadError, Reader};
use tidings::{Delivery, Item, Notice, SubscriptionId};

use super::position::PositionSaver;
use super::{Driver, Log, Subject};
use crate::simulation::TimeSource;
use crate::{ClientRef, NodeError, WaitError};

/// A reader's rules and its position file. Drop it before its subscription, from which the last
/// save takes the position.
#[derive(Debug)]
pub struct Reading {
    pub(super) rules: Reader,
    pub(super) until_now: bool,
    pub(super) saver: Option<PositionSaver>,
    pub(super) client: ClientRef,
    pub(super) filter: String,
    pub(super) log: Log,
    pub(super) clock: TimeSource,
}

impl Reading {
    pub fn id(&self) -> SubscriptionId {
        self.rules.id()
    }

    /// Takes the next item or the end, under the driver's lock. Returns `None` if it must wait.
    #[inline]
    pub fn poll(&mut self, node: &mut impl ItemSource) -> Option<Result<Option<Item>, NodeError>> {
        match self.rules.poll(node) {
            Poll::Ready(next) => Some(next.map_err(node_error)),
            Poll::Pending => None,
        }
    }

    /// Call this when [`poll`](Self::poll) has returned the end, outside the driver's lock.
    ///
    /// # Errors
    /// The node was [abandoned](Driver::is_abandoned), so the reader has missed facts that the
    /// program expects. With `until_now`, the end means that the history was complete.
    #[cold]
    pub fn check_end(&self, node: &impl Driver) -> Result<(), NodeError> {
        match !self.until_now && node.is_abandoned() {
            true => Err(NodeError::Wait(WaitError::Ended)),
            false => Ok(()),
        }
    }

    /// Returns a fact, or `None` for a harmless notice. Call it outside the driver's lock.
    ///
    /// # Errors
    /// The item reports a possible loss, a refusal or a long delay.
    #[inline]
    pub fn fact(&self, item: Item) -> Result<Option<Delivery>, NodeError> {
        match item {
            Item::Fact(fact) => Ok(Some(fact)),
            Item::Notice(notice) => self.check(notice).map(|()| None),
            _ => Ok(None),
        }
    }

    #[cold]
    fn check(&self, notice: Box<Notice>) -> Result<(), NodeError> {
        use Notice::{Delayed, Interrupted, Outstanding, Overdue};
        use Notice::{SourceRefused, TwoCounters, Warning};
        if let Delayed { .. }
        | Interrupted { .. }
        | Outstanding { .. }
        | Overdue { .. }
        | SourceRefused { .. }
        | TwoCounters { .. }
        | Warning { .. } = *notice
        {
            let text = format_args!("reading {:?}: {notice}", self.filter);
            self.log.warn(Subject::Reader, text);
        }
        let checked = self
            .client
            .with(|client, _| self.rules.check(client, notice));
        // The program may exit on this error, and must not meet it again at its next start.
        if let (Err(ReadError::Loss(_)), Some(saver)) = (&checked, &self.saver) {
            saver.save_or_log();
        }
        checked.map_err(node_error)
    }

    /// Commits everything that was read.
    ///
    /// # Errors
    /// The reader does not resume, or its file cannot be written.
    #[inline]
    pub fn commit(&self, node: &impl Driver) -> Result<(), NodeError> {
        let committed = node.lock_client(|client| self.rules.commit(client));
        committed.or(Err(NodeError::NotResuming))?;
        self.saver
            .as_ref()
            .map_or(Ok(()), PositionSaver::handle_commit)
    }

    /// Commits everything that was read, and returns the position.
    ///
    /// # Errors
    /// The reader does not resume.
    pub fn position(&self, node: &impl Driver) -> Result<Vec<u8>, NodeError> {
        let position = node.poll_client(|client, _| client.checkpoint(self.id()));
        self.saver.iter().for_each(PositionSaver::schedule);
        position.or(Err(NodeError::NotResuming))
    }

    /// The position of the last commit, for a driver that stores it in no file.
    ///
    /// # Errors
    /// The reader does not resume.
    pub fn committed(&self, node: &impl Driver) -> Result<Vec<u8>, NodeError> {
        let position = node.poll_client(|client, _| self.rules.committed(client));
        position.or(Err(NodeError::NotResuming))
    }
}

fn node_error(error: ReadError) -> NodeError {
    match error {
        ReadError::Closed => NodeError::Wait(WaitError::Ended),
        ReadError::Delayed(reason) => NodeError::Delayed(reason),
        ReadError::Loss(notice) => NodeError::PossibleLoss(notice),
        ReadError::Refused(reason) => NodeError::StationRefused(reason),
    }
}
