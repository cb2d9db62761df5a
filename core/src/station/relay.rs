//! Routes *anycast* publications, which go to only one subscriber, between stations that share a
//! *backbone*, a log in NATS JetStream. The driver (the I/O layer) carries each one to a station
//! with a worker.
//!
//! Stations on a backbone have no links to each other, and their shared log would deliver to all of
//! them. The relay therefore tells the driver which filters have workers here, and hands it the
//! anycast publications of this station's nodes. It keeps each one until the driver reports a
//! result, with which the station answers the publisher.
//!
//! Only its own station knows a reader that is no worker. So that it can warn, the relay announces
//! the topic of an anycast that has found no worker.
//!
//! The table of jobs keeps its own offers, so for a job the relay only queues the request or the
//! reply. Other stations must not lose a job to a drain. A station that has had a worker is
//! therefore drained only after its driver has answered all that it has received.
//!
//! The relay has no timer, so the driver must also report when no station has answered. At
//! `MAX_UNANSWERED` publications or beyond `max_bytes`, the links of further publishers pause.

use alloc::collections::VecDeque;
use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;

use super::types::{FilterKey, Origin};
use crate::backbone::{Request, Unrouted};
use crate::code::PublishRefusal;
use crate::collections::btree::{BTreeMap, BTreeSet};
use crate::wire::Publication;
use crate::{Duration, Instant, RealmId, call};

/// The most anycast publications without an answer.
const MAX_UNANSWERED: usize = 4096;
/// The most topics that are announced in one `UNROUTED_PERIOD`, each of them once. A publisher must
/// not be able to crowd out the other messages between the stations.
const MAX_UNROUTED: usize = 16;
const UNROUTED_PERIOD: Duration = Duration::from_secs(1);

/// Whether the driver may owe other stations an answer to a job.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Flush {
    #[default]
    Done,
    Needed,
    Requested,
}

#[derive(Debug, Default)]
pub(super) struct Relay {
    /// The realms whose anycast publications the driver carries.
    realms: BTreeSet<RealmId>,
    max_bytes: usize,
    /// The number of workers of each filter.
    filters: BTreeMap<FilterKey, usize>,
    /// The filters whose state differs from what the driver knows.
    changed: BTreeSet<FilterKey>,
    requests: VecDeque<Request>,
    unanswered: BTreeMap<u64, (Origin, Bytes)>,
    last_id: u64,
    bytes: usize,
    /// The topics that were announced in the period that lasts until `unrouted_until`.
    unrouted: Vec<(RealmId, String)>,
    unrouted_until: Instant,
    flush: Flush,
}

impl Relay {
    pub(super) fn new(realms: BTreeSet<RealmId>, max_bytes: usize) -> Self {
        Self {
            realms,
            max_bytes,
            ..Self::default()
        }
    }

    pub(super) fn carries(&self, realm: &RealmId) -> bool {
        self.realms.contains(realm)
    }

    pub(super) fn add_filter(&mut self, key: &FilterKey) {
        if !self.carries(&key.0) {
            return;
        }
        if !call::is_call_topic(&key.1) {
            self.flush = Flush::Needed;
        }
        let count = self.filters.entry(key.clone()).or_default();
        *count += 1;
        if *count == 1 {
            self.toggle(key);
        }
    }

    pub(super) fn remove_filter(&mut self, key: &FilterKey) {
        match self.filters.get_mut(key) {
            Some(count @ 2..) => *count -= 1,
            Some(_) => {
                self.filters.remove(key);
                self.toggle(key);
            }
            None => {}
        }
    }

    /// Notes that a filter has begun or ended. Two changes between polls cancel each other.
    fn toggle(&mut self, key: &FilterKey) {
        if !self.changed.remove(key) {
            self.changed.insert(key.clone());
        }
    }

    /// Whether a publication must wait until earlier ones are answered.
    pub(super) fn is_full(&self) -> bool {
        self.unanswered.len() >= MAX_UNANSWERED || self.bytes > self.max_bytes
    }

    pub(super) fn forward(&mut self, origin: Origin, publication: &Publication<'_>) {
        let bytes = Bytes::copy_from_slice(publication.bytes);
        self.bytes += bytes.len();
        let id = self.request(publication.realm, publication.topic, bytes.clone());
        self.unanswered.insert(id, (origin, bytes));
    }

    /// Asks the driver to carry an anycast, and returns the id of that request.
    pub(super) fn request(&mut self, realm: RealmId, topic: &str, bytes: Bytes) -> u64 {
        self.last_id += 1;
        let (id, topic) = (self.last_id, topic.into());
        self.requests.push_back(Request::Forward {
            id,
            realm,
            topic,
            bytes,
        });
        id
    }

    /// Answers another station's job.
    pub(super) fn reply(&mut self, to: String, result: Result<bool, PublishRefusal>) {
        self.requests.push_back(Request::Reply { to, result });
    }

    /// The last request of a drain, if one is needed.
    pub(super) fn poll_flush(&mut self) -> Option<Request> {
        (self.flush == Flush::Needed).then(|| {
            self.flush = Flush::Requested;
            Request::Flush
        })
    }

    pub(super) fn end_flush(&mut self) {
        self.flush = Flush::Done;
    }

    pub(super) fn is_flushed(&self) -> bool {
        self.flush == Flush::Done
    }

    pub(super) fn settle(&mut self, id: u64) -> Option<(Origin, Bytes)> {
        self.unanswered
            .remove(&id)
            .inspect(|(_, bytes)| self.bytes -= bytes.len())
    }

    /// Tells the other stations of an anycast that has found no worker.
    pub(super) fn announce(&mut self, now: Instant, anycast: Unrouted) {
        if self.unrouted_until <= now {
            self.unrouted.clear();
            self.unrouted_until = now.saturating_add(UNROUTED_PERIOD);
        }
        let key = (anycast.realm, anycast.topic.clone());
        if self.unrouted.len() < MAX_UNROUTED && !self.unrouted.contains(&key) {
            self.unrouted.push(key);
            self.requests.push_back(Request::Unrouted(anycast));
        }
    }

    pub(super) fn poll_request(&mut self) -> Option<Request> {
        let Some(key) = self.changed.pop_first() else {
            return self.requests.pop_front();
        };
        Some(Request::Interest {
            realm: key.0,
            filter: (*key.1).into(),
            active: self.filters.contains_key(&key),
        })
    }

    pub(super) fn memory(&self) -> usize {
        self.bytes + (self.filters.len() + self.unanswered.len()) * 128
    }
}
