//! Queues the requests of calls (request and reply) at the station until the node that serves them,
//! the *target*, grants credit to receive more (WIRE.md section 13.1).
//!
//! If the station refused requests for a busy target, every caller would retry and add to the
//! overload. It therefore holds each request for up to its time to live, and `backlog` decides
//! their order.
//!
//! All requests share `max_bytes`. If `has_room` fails, the station refuses the request as
//! `queue_full`. A held request that expires, or whose target leaves without credit for it, is
//! dropped and counted, and its caller gets no reply. The operator learns of a backlog that lasts
//! for `REPORTED_BACKLOG`.

mod backlog;

use alloc::boxed::Box;

use self::backlog::Backlog;
use super::patience::{REPLY_MARGIN, REPORTED_BACKLOG};
use crate::api::limits::MemoryReport;
use crate::base::time::{Duration, Instant};
use crate::call::MAX_TIMEOUT;
use crate::collections::btree::BTreeMap;
use crate::wire::{Publication, Via};
use crate::{LinkId, NodeId};

/// The memory that a held request needs in addition to its own bytes.
const OVERHEAD: usize = 320;

/// The subscription of a target: its link, and the id of its `subscribe_paced`.
pub(super) type Inbox = (LinkId, u64);

#[derive(Debug)]
pub(in crate::station) struct Request {
    pub(in crate::station) object: Box<[u8]>,
    pub(in crate::station) via: Via,
    caller: NodeId,
    late_at: Instant,
}

impl Request {
    fn weight(&self) -> usize {
        self.object.len() + OVERHEAD
    }
}

/// The bytes of the held requests.
#[derive(Debug, Default)]
struct Load {
    total: usize,
    by_caller: BTreeMap<NodeId, usize>,
}

impl Load {
    fn add(&mut self, request: &Request) {
        self.total += request.weight();
        *self.by_caller.entry(request.caller).or_default() += request.weight();
    }

    fn remove(&mut self, request: &Request) {
        self.total -= request.weight();
        if let Some(bytes) = self.by_caller.get_mut(&request.caller) {
            *bytes -= request.weight();
            if *bytes == 0 {
                self.by_caller.remove(&request.caller);
            }
        }
    }
}

#[derive(Debug)]
struct Queue {
    backlog: Backlog,
    /// The time since which the backlog has not been empty.
    since: Instant,
    is_reported: bool,
}

impl Queue {
    fn is_overdue(&self, now: Instant) -> bool {
        now.saturating_since(self.since) >= REPORTED_BACKLOG
    }
}

#[derive(Debug, Default)]
pub(in crate::station) struct HeldRequests {
    backlogs: BTreeMap<Inbox, Queue>,
    load: Load,
    max_bytes: usize,
    dropped: u64,
}

impl HeldRequests {
    pub(super) fn new(max_bytes: usize) -> Self {
        Self {
            max_bytes,
            ..Self::default()
        }
    }

    /// Whether a request can be held. To keep one caller from taking all the memory, it is refused
    /// once its own requests take as many bytes as remain free.
    pub(in crate::station) fn has_room(&self, request: &Publication<'_>) -> bool {
        let free = self.max_bytes.saturating_sub(self.load.total);
        let own = self.load.by_caller.get(&request.publisher);
        request.bytes.len() + OVERHEAD <= free && own.is_none_or(|own| *own < free)
    }

    /// Holds a request for which there is room. `ttl` counts from now, because the caller's clock
    /// may be minutes off.
    pub(in crate::station) fn push(
        &mut self,
        now: Instant,
        inbox: Inbox,
        publication: &Publication<'_>,
        via: Via,
        ttl: Duration,
    ) {
        let ttl = ttl.min(MAX_TIMEOUT);
        let request = Request {
            object: publication.bytes.into(),
            via,
            caller: publication.publisher,
            late_at: now.saturating_add(ttl - REPLY_MARGIN.min(ttl / 2)),
        };
        self.load.add(&request);
        let queue = self.backlogs.entry(inbox).or_insert_with(|| Queue {
            backlog: Backlog::default(),
            since: now,
            is_reported: false,
        });
        queue.backlog.push(now.saturating_add(ttl), request);
    }

    /// Drops the expired requests of an inbox, and returns the next one if `fits` accepts its
    /// length.
    pub(in crate::station) fn pop(
        &mut self,
        now: Instant,
        inbox: Inbox,
        fits: impl FnOnce(usize) -> bool,
    ) -> Option<Request> {
        let backlog = &mut self.backlogs.get_mut(&inbox)?.backlog;
        while let Some(expired) = backlog.pop_expired(now) {
            self.load.remove(&expired);
            self.dropped += 1;
        }
        if backlog.is_empty() {
            self.backlogs.remove(&inbox);
            return None;
        }
        let request = backlog.pop(now, fits)?;
        self.load.remove(&request);
        Some(request)
    }

    /// Drops the requests of a subscription that has ended.
    pub(in crate::station) fn remove(&mut self, inbox: Inbox) {
        if let Some(queue) = self.backlogs.remove(&inbox) {
            for request in queue.backlog.requests() {
                self.load.remove(request);
                self.dropped += 1;
            }
        }
    }

    #[inline]
    pub(in crate::station) fn is_empty(&self) -> bool {
        self.backlogs.is_empty()
    }

    pub(super) fn contains(&self, inbox: Inbox) -> bool {
        self.backlogs.contains_key(&inbox)
    }

    /// The inboxes on a link for which requests wait.
    pub(in crate::station) fn inboxes(&self, link: LinkId) -> impl Iterator<Item = Inbox> {
        self.backlogs
            .range((link, 0)..=(link, u64::MAX))
            .map(|(inbox, _)| *inbox)
    }

    /// The links of the targets that have been behind for so long that the operator should know.
    pub(in crate::station) fn slow_links(&self, now: Instant) -> impl Iterator<Item = LinkId> {
        let all = self.backlogs.iter();
        all.filter_map(move |((link, _), backlog)| backlog.is_overdue(now).then_some(*link))
    }

    /// Whether the backlog of an inbox has lasted for `REPORTED_BACKLOG`. Returns `true` only once
    /// for each backlog.
    pub(in crate::station) fn take_slow(&mut self, now: Instant, inbox: Inbox) -> bool {
        let overdue = self
            .backlogs
            .get_mut(&inbox)
            .filter(|own| own.is_overdue(now));
        overdue.is_some_and(|backlog| !core::mem::replace(&mut backlog.is_reported, true))
    }

    /// The number of requests that have expired here, or whose subscription has ended.
    pub(in crate::station) fn dropped(&self) -> u64 {
        self.dropped
    }

    pub(in crate::station) fn report_memory(&self, report: &mut MemoryReport) {
        let bytes = self.load.total;
        report.add("request_bytes", bytes, self.max_bytes, bytes);
    }
}
