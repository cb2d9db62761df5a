//! The part of `Latest` that all drivers share. `Latest` gives a program the current value of each
//! topic, without a reading loop.
//!
//! A *view* holds the newest message of each topic under a filter. It lives in the client, and its
//! rules are in [`tidings::latest`]. `Viewing` keeps it open until the drop, and copies values out
//! under the driver's lock.
//!
//! The driver repeats the step `loaded` until the view is live, so that a program does not start
//! with half of the values. The step fails if the group's keys are refused, or if a station refuses
//! the view and the others have connected or had `timeouts::STATION` to do so. It waits up to
//! `wait::patience` for an absent station, a delayed key or a lookup. A later loss is no error:
//! `poll_change` logs it and returns it as a change.

use tidings::code::DropReason::LastRefused;
use tidings::latest::{Change, Obstacle, Status, View, ViewId};
use tidings::{Delivery, Notice, Refusal, Sources, Subscribe};

use super::read::{check_sources, handle_subscribed};
use super::wait::{self, Wait};
use super::{Driver, Subject};
use crate::{NodeError, WaitError, links_up, timeouts};

/// The most refused topics that one warning names.
const MAX_NAMED: usize = 8;

/// A view in a node's client. Dropping this closes it.
#[derive(Debug)]
pub struct Viewing<N: Driver> {
    node: N,
    id: ViewId,
    filter: String,
}

impl<N: Driver> Viewing<N> {
    /// Opens a view without waiting.
    ///
    /// # Errors
    /// The filter or the sources cannot be used.
    pub fn open(node: &N, filter: &str, sources: Sources) -> Result<Self, NodeError> {
        let realm = node.context().realm_of(filter)?;
        check_sources(node, &Subscribe::new(realm, filter, sources.clone()))?;
        let id = node.with_client(|client, now| client.open_view(now, realm, filter, sources));
        let id = id.map_err(NodeError::Refused)?;
        handle_subscribed(node, filter);
        Ok(Self {
            node: node.clone(),
            id,
            filter: filter.to_owned(),
        })
    }

    pub fn id(&self) -> ViewId {
        self.id
    }

    pub fn node(&self) -> &N {
        &self.node
    }

    /// The step that waits until the view is live. A load that advances has no time limit.
    pub fn loaded(&self) -> impl FnMut() -> Option<Result<(), NodeError>> {
        let node = &self.node;
        let (mut wait, limit) = (Wait::default(), wait::patience(node));
        move || {
            let error = match self.with(|view| (view.status(), view.obstacle())) {
                _ if node.is_closed() => NodeError::Wait(WaitError::Ended),
                (Status::Live, _) => return Some(Ok(())),
                (_, Some(Obstacle::Station(reason))) => {
                    // A station that is still connecting may accept the view.
                    let has_all_links =
                        node.lock_client(|client| links_up(client) == client.status().links.len());
                    (has_all_links || wait.elapsed(node.context()) >= timeouts::STATION)
                        .then_some(NodeError::StationRefused(reason))?
                }
                (_, Some(Obstacle::Keys(group, reason))) => {
                    NodeError::Refused(Refusal::Group { group, reason })
                }
                (_, Some(obstacle)) => {
                    let reason = obstacle.text();
                    let log =
                        || self.warn(format_args!("waiting for a key or a lookup ({reason})"));
                    wait.is_over(node.context(), limit, log)
                        .then_some(NodeError::Delayed(reason))?
                }
                (Status::Offline, None) => wait
                    .is_over(node.context(), limit, || wait::log_stations(node, limit))
                    .then(|| wait::unanswered(node))?,
                _ => return None,
            };
            Some(Err(error))
        }
    }

    /// The step that takes the next change. Its result is `None` once the node has closed.
    pub fn poll_change(&self) -> Option<Option<Change>> {
        let is_closed = self.node.is_closed();
        let change = self.node.lock_client(|client| client.poll_change(self.id));
        if let Some(Change::Loss(notice)) = &change {
            self.warn_of_loss(notice);
        }
        (change.is_some() || is_closed).then_some(change)
    }

    fn warn_of_loss(&self, notice: &Notice) {
        if !matches!(notice, Notice::Dropped { reason, .. } if *reason == LastRefused) {
            return self.warn(format_args!("{notice}"));
        }
        let first = |view: &View| Vec::from_iter(view.refused().take(MAX_NAMED).map(String::from));
        let topics = self.with(first);
        self.warn(format_args!("{notice}; refused topics include {topics:?}"));
    }

    pub fn get(&self, topic: &str) -> Option<Delivery> {
        self.with(|view| view.get(topic).cloned())
    }

    pub fn values(&self) -> Vec<Delivery> {
        self.with(|view| view.values().cloned().collect())
    }

    pub fn refused(&self) -> Vec<String> {
        self.with(|view| view.refused().map(String::from).collect())
    }

    pub fn status(&self) -> Status {
        // Killing a node does not close its client, whose view may therefore still look live.
        match self.node.is_closed() {
            true => Status::Offline,
            false => self.with(View::status),
        }
    }

    pub fn obstacle(&self) -> Option<Obstacle> {
        self.with(View::obstacle)
    }

    fn with<T>(&self, read: impl FnOnce(&View) -> T) -> T {
        self.node
            .lock_client(|client| read(client.view(self.id).expect("only `drop` closes the view")))
    }

    fn warn(&self, what: std::fmt::Arguments<'_>) {
        let text = format_args!("reading {:?}: {what}", self.filter);
        self.node.context().log.warn(Subject::Reader, text);
    }
}

impl<N: Driver> Drop for Viewing<N> {
    fn drop(&mut self) {
        self.node
            .with_client(|client, now| client.close_view(now, self.id));
    }
}
