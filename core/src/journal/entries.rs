//! A journal, and the kinds of its entries.

use alloc::boxed::Box;
use alloc::string::ToString;
use alloc::vec::Vec;
use core::fmt::Display;

use super::items::{Beginning, Fact, Seen};
use super::outbox::OutboxEvent;
use super::{CallEntry, ServiceEntry, SubmissionEntry, Submitted, ViewState};
use crate::inbound::queue::HeapQueue;
use crate::latest::{Change, View, ViewId};
use crate::{
    Accepted, ClientLimits, Delivery, Item, NodeId, Notice, Now, Outcome, Subscribe,
    SubscriptionId, Ticket,
};

/// Names the time from one start of a node to its stop.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Run(pub(crate) usize);

/// The requests, results and items of one client, each with the client's time.
#[derive(Debug)]
pub struct Journal {
    /// `None` if the client keeps no journal.
    pub run: Option<Run>,
    /// Oldest first.
    pub entries: Vec<(Now, Entry)>,
}

impl Journal {
    pub(crate) fn new(run: Option<Run>) -> Self {
        let entries = Vec::new();
        Self { run, entries }
    }

    pub(crate) fn is_kept(&self) -> bool {
        self.run.is_some()
    }

    pub(crate) fn write(&mut self, now: Now, entry: impl Into<Option<Entry>>) {
        self.entries.extend(entry.into().map(|entry| (now, entry)));
    }
}

/// One event at a client. Entries about a subscription without `Subscribed` concern a view.
#[derive(Debug)]
#[non_exhaustive]
pub enum Entry {
    /// A station has accepted a subscription.
    Accepted(SubscriptionId),
    /// An item that begins a sequence has taken this place in a reader's queue.
    Begun(SubscriptionId, u64, Beginning),
    /// Something has happened to a call.
    Call(CallEntry),
    /// The application has committed the items that were returned so far.
    Committed(SubscriptionId),
    /// A reader has dropped this verified fact. Its notice may come later.
    Discarded(SubscriptionId, Fact),
    /// Some reader has dropped some fact. A client writes `Discarded` or `Unverified` instead.
    Dropped,
    /// A subscription has ended. Its queue may still have items.
    Ended(SubscriptionId),
    /// The next item is a `lagged`, which replaces what was left in the queue before this place.
    Evicted(SubscriptionId, u64),
    /// An event at the node's outbox in flash.
    Outbox(OutboxEvent),
    /// The client's next publication has a payload of this many bytes.
    Payload(usize),
    /// The client has encoded the position of the last commit.
    Position(SubscriptionId, Vec<u8>),
    /// The client has numbered a publication, or has signed a job again. An announcement has no
    /// ticket.
    Published(Option<Ticket>, Fact),
    /// The application has pulled the item that was returned last, and has thereby consumed it.
    Pulled(SubscriptionId),
    /// A fact with an explicit time to live has entered a reader's queue.
    Queued(SubscriptionId, Fact),
    /// The client has given this epoch to a publication that it had not sent yet.
    Renumbered(Fact, u64),
    /// The client has returned an item to its driver.
    Returned(SubscriptionId, Seen),
    /// A station has served a node.
    Service(ServiceEntry),
    /// A publication has its outcome. One that `close` has given up counts as cancelled.
    Settled(Ticket, Outcome),
    /// The client has started with these limits, and with frames of up to this many bytes.
    Started(Box<ClientLimits>, u32),
    /// Something has happened to a submission.
    Submission(SubmissionEntry),
    /// The application has subscribed.
    Subscribed(SubscriptionId, Box<Subscribe>),
    /// A reader has dropped a publication of this publisher without verifying it.
    Unverified(SubscriptionId, NodeId),
    /// The application has taken a change of a view.
    ViewChanged(ViewId, Change),
    /// A view has told its application that it has no further change.
    ViewDrained(ViewState),
    /// A view has begun a load, while these earlier losses were waiting for its application.
    ViewLoading(ViewId, Vec<Notice>),
    /// The application has opened a view.
    ViewOpened(ViewId, Box<Subscribe>),
    /// A view has taken what has arrived, and has run its timers.
    ViewUpdated(ViewState),
}

impl Entry {
    pub(crate) fn submitted(id: u64, request: Submitted) -> Self {
        Self::Submission(SubmissionEntry::Made(id, request))
    }

    pub(crate) fn passed(id: u64, ticket: Ticket) -> Self {
        Self::Submission(SubmissionEntry::Passed(id, ticket))
    }

    pub(crate) fn settled(id: u64, result: &Result<Accepted, impl Display>) -> Self {
        let result = result.as_ref().map(drop).map_err(ToString::to_string);
        Self::Submission(SubmissionEntry::Settled(id, result))
    }

    pub(crate) fn closed(has_waited: bool) -> Self {
        Self::Submission(SubmissionEntry::Closed(has_waited))
    }

    pub(crate) fn returned(id: SubscriptionId, item: &Item) -> Option<Self> {
        Some(Self::Returned(id, Seen::of(item)?))
    }

    /// Returns `None` for an item that has had no `Returned`.
    pub(crate) fn pulled(id: SubscriptionId, item: &Item) -> Option<Self> {
        Seen::of(item).map(|_| Self::Pulled(id))
    }

    /// Returns `None` unless the view has started a feed in place of `earlier_feed`.
    pub(crate) fn loading(view: &View, earlier_feed: Option<SubscriptionId>) -> Option<Self> {
        let is_new = earlier_feed != Some(view.feed()?);
        is_new.then(|| Self::ViewLoading(view.id, view.peek().1.cloned().collect()))
    }

    pub(crate) fn begun(id: SubscriptionId, queue: &HeapQueue<Item>, item: &Item) -> Option<Self> {
        // This spares most facts the digest of their payload.
        if matches!(item, Item::Fact(fact) if fact.seq() != 1) {
            return None;
        }
        let beginning = Beginning::of(&Seen::of(item)?)?;
        Some(Self::Begun(id, queue.places().end, beginning))
    }

    pub(crate) fn queued(id: SubscriptionId, fact: &Delivery) -> Option<Self> {
        fact.has_ttl.then(|| Self::Queued(id, Fact::of(fact)))
    }
}
