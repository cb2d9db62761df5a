//! Records which links a station's flow control is holding up, and what the first unanswered
//! publication of each waits for, so that the station can retry the right links when there is room.
//!
//! `Flow` looks a wait up by its link when the link is retried or ends, and by its cause when room
//! appears. `Waiters` keeps both indexes in step, and orders the links of one cause by how long
//! they have waited. A link has at most one wait, so the limit on links bounds the table. `Flow`
//! owns the timers, and decides what happens when a wait runs out.

use super::patience::{MAX_ANYCAST_WAIT, MAX_PEER_ANYCAST_WAIT};
use crate::LinkId;
use crate::base::time::Instant;
use crate::collections::btree::{BTreeMap, BTreeSet};
use crate::station::types::Queue;

/// What a publication waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::station) enum Wait {
    /// A paced subscriber of a queue, for as long as it reads.
    Paced(Queue),
    /// The readers of a queue, until they stall.
    Readers(Queue),
    /// A subscription with room for a node's anycast.
    Worker,
    /// A subscription with room for a peer's anycast.
    WorkerForPeer,
    /// A log that must first store earlier publications.
    Log,
    /// The relay, which must first settle earlier anycasts.
    Relay,
    /// The earlier publications of the same link, which are parked.
    Parked,
}

impl Wait {
    /// When a wait that began at `since` runs out, if it has a deadline of its own.
    pub(super) fn deadline(self, since: Instant) -> Option<Instant> {
        match self {
            Self::Worker => Some(since.saturating_add(MAX_ANYCAST_WAIT)),
            Self::WorkerForPeer => Some(since.saturating_add(MAX_PEER_ANYCAST_WAIT)),
            _ => None,
        }
    }
}

/// Each waiting link, with its wait and the time at which that began.
#[derive(Debug, Default)]
pub(super) struct Waiters {
    by_link: BTreeMap<LinkId, (Wait, Instant)>,
    by_wait: BTreeMap<Wait, BTreeSet<(Instant, LinkId)>>,
}

impl Waiters {
    /// Adds a link that has no wait.
    pub(super) fn insert(&mut self, link: LinkId, wait: Wait, since: Instant) {
        self.by_link.insert(link, (wait, since));
        self.by_wait.entry(wait).or_default().insert((since, link));
    }

    #[inline]
    pub(super) fn remove(&mut self, link: LinkId) -> Option<(Wait, Instant)> {
        let (wait, since) = self.by_link.remove(&link)?;
        let links = self.by_wait.get_mut(&wait)?;
        links.remove(&(since, link));
        if links.is_empty() {
            self.by_wait.remove(&wait);
        }
        Some((wait, since))
    }

    /// Since when a link has waited for the readers of any queue.
    pub(super) fn deferred_since(&self, link: LinkId) -> Option<Instant> {
        let (wait, since) = self.by_link.get(&link)?;
        matches!(wait, Wait::Readers(_)).then_some(*since)
    }

    /// The links with this wait, the longest waiting first.
    pub(super) fn links(&self, wait: Wait) -> impl Iterator<Item = LinkId> {
        let links = self.by_wait.get(&wait).into_iter().flatten();
        links.map(|(_, link)| *link)
    }

    /// When the longest wait of this kind began.
    pub(super) fn oldest(&self, wait: Wait) -> Option<Instant> {
        Some(self.by_wait.get(&wait)?.first()?.0)
    }

    #[inline]
    pub(super) fn count(&self, wait: Wait) -> usize {
        self.by_wait.get(&wait).map_or(0, BTreeSet::len)
    }

    pub(super) fn len(&self) -> usize {
        self.by_link.len()
    }
}
