//! What a client writes down for the checker, and what the checker reads from its status.
//!
//! A client keeps a journal only with the feature `testbed`, and only if its settings ask for one.

use alloc::boxed::Box;
use alloc::vec::Vec;

use super::facts::Fact;
use crate::latest::{Change, Status, ViewId};
use crate::{
    Client, ClientConfig, Item, Notice, Now, Subscribe, SubscriptionId, SubscriptionStatus, Ticket,
    WallMs,
};

/// Names the time from one start of a node to its stop.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Run(pub(super) usize);

/// Makes a client keep a journal.
pub fn keep_journal(mut config: ClientConfig, run: Run) -> ClientConfig {
    config.journal = Some(run);
    config
}

/// Takes what a client has written since the last call.
pub fn take_journal(client: &mut Client) -> Journal {
    let journal = client.journal_mut();
    core::mem::replace(journal, Journal::new(journal.run))
}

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

    /// Calls `entry` only if the client keeps a journal.
    #[inline]
    pub(crate) fn write(&mut self, now: Now, entry: impl FnOnce() -> Option<Entry>) {
        if self.run.is_some()
            && let Some(entry) = entry()
        {
            self.entries.push((now, entry));
        }
    }
}

/// One event at a client. Entries about a subscription without `Subscribed` concern a view.
#[derive(Debug)]
#[non_exhaustive]
pub enum Entry {
    /// A station has accepted a subscription.
    Accepted(SubscriptionId),
    /// The application has committed the items that were returned so far.
    Committed(SubscriptionId),
    /// A subscription has dropped a fact. Its notice may come later.
    Dropped,
    /// A subscription has ended. Its queue may still have items.
    Ended(SubscriptionId),
    /// The client has encoded the position of the last commit.
    Position(SubscriptionId, Vec<u8>),
    /// The client has numbered a publication. An announcement has no ticket.
    Published(Option<Ticket>, Fact),
    /// A fact with an explicit time to live has entered a reader's queue.
    Queued(SubscriptionId, Fact),
    /// The client has returned an item to its driver.
    Returned(SubscriptionId, Seen),
    /// A publication has its outcome, which says whether a station has accepted it.
    Settled(Ticket, bool),
    /// The application has subscribed.
    Subscribed(SubscriptionId, Box<Subscribe>),
    /// The application has taken a change of a view.
    ViewChanged(ViewId, Change),
    /// The application has opened a view.
    ViewOpened(ViewId, Box<Subscribe>),
}

/// A copy of an item, without its payload.
#[derive(Clone, Debug)]
#[expect(
    clippy::exhaustive_enums,
    reason = "the checker must handle every case"
)]
pub enum Seen {
    /// A fact.
    Fact {
        /// What its publisher has signed.
        fact: Fact,
        /// Whether it is marked late.
        is_late: bool,
    },
    /// A notice.
    Notice(Box<Notice>),
}

impl Seen {
    /// Returns `None` for the tallies and conflicting facts that only a signed export asks for.
    pub fn of(item: &Item) -> Option<Self> {
        match item {
            Item::Fact(fact) if fact.is_tally() || fact.is_conflicting() => None,
            Item::Fact(fact) => Some(Self::Fact {
                fact: Fact::of(fact),
                is_late: fact.late(),
            }),
            Item::Notice(notice) => Some(Self::Notice(notice.clone())),
        }
    }
}

/// What a client has at one moment.
#[derive(Clone, Debug)]
pub struct State {
    /// The client's run.
    pub run: Run,
    /// Why the client has not settled, if it has not.
    pub unsettled: Option<&'static str>,
    pub(super) views: Vec<ViewState>,
}

/// A view that is live.
#[derive(Clone, Debug)]
pub(super) struct ViewState {
    pub(super) id: ViewId,
    pub(super) clock: WallMs,
    pub(super) values: Vec<Fact>,
    /// The losses that the application has not taken.
    pub(super) losses: Vec<Notice>,
}

impl State {
    pub(super) fn of(run: Run, client: &Client, readers: Vec<SubscriptionId>) -> Self {
        let (mut unsettled, mut views) = (None, Vec::new());
        if !client.is_open() {
            return Self {
                run,
                unsettled,
                views,
            };
        }
        if client.status().unsettled > 0 {
            unsettled = Some("a publication has no result");
        }
        for status in readers.into_iter().filter_map(|id| client.subscription(id)) {
            unsettled = unsettled.or_else(|| reader_wait(&status));
        }
        let (clock, open) = client.open_views();
        for view in open {
            let (values, losses) = view.peek();
            match view.status() {
                Status::Live => views.push(ViewState {
                    id: view.id,
                    clock,
                    values: values.map(Fact::of).collect(),
                    losses: losses.cloned().collect(),
                }),
                Status::Refused => {}
                Status::Loading | Status::Offline => unsettled = Some("a view is not live"),
            }
        }
        Self {
            run,
            unsettled,
            views,
        }
    }
}

fn reader_wait(status: &SubscriptionStatus) -> Option<&'static str> {
    Some(match status {
        _ if status.queued > 0 => "a reader has items that nobody has taken",
        _ if status.carriers == 0 && status.refused.is_some() => return None,
        _ if status.carriers == 0 => "no station serves a reader",
        _ if status.waiting > 0 => "facts wait for a key or a lookup",
        _ if status.held > 0 || status.replaying || status.outstanding > 0 => {
            "a reader is catching up"
        }
        _ => return None,
    })
}
