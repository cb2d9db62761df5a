//! The links, services and replies of one run, from which rule 11 decides what a caller was owed.

use alloc::vec::Vec;

use crate::call::MAX_TIMEOUT;
use crate::journal::Run;
use crate::{Duration, LinkId, NodeId, WallMs};

/// How long a reply may take on clear paths, and how much longer for each reply before it.
pub(super) const AMPLE_MS: u64 = 5_000;
pub(super) const QUEUED_MS: u64 = 70;

#[derive(Clone, Copy, Debug)]
pub(super) struct Reply {
    pub(super) run: Run,
    pub(super) given: WallMs,
    pub(super) len: usize,
}

#[derive(Debug)]
pub(super) struct Link {
    id: LinkId,
    pub(super) station: NodeId,
    pub(super) from: WallMs,
    pub(super) to: Option<WallMs>,
}

impl Link {
    pub(super) fn covers(&self, from: WallMs, to: WallMs) -> bool {
        self.from <= from && self.to.is_none_or(|end| to <= end)
    }
}

/// What the journal of one run shows beyond single calls.
#[derive(Debug, Default)]
pub(super) struct Timeline {
    pub(super) links: Vec<Link>,
    /// Each with the time until which the node may keep it.
    replies: Vec<(Reply, WallMs)>,
    pub(super) refusals: Vec<WallMs>,
    /// Each change in the number of the application's services.
    pub(super) services: Vec<(WallMs, usize)>,
    /// The longest pause between two dials.
    pub(super) longest_pause: Duration,
    /// When `finish` has begun and ceased to wait for callers.
    pub(super) waits: Vec<(WallMs, Option<WallMs>)>,
    pub(super) finished: Option<WallMs>,
}

impl Timeline {
    pub(super) fn add_link(&mut self, from: WallMs, id: LinkId, station: NodeId) {
        self.links.push(Link {
            id,
            station,
            from,
            to: None,
        });
    }

    pub(super) fn end_link(&mut self, date: WallMs, id: LinkId) {
        if let Some(link) = self.links.iter_mut().rfind(|it| it.id == id) {
            link.to.get_or_insert(date);
        }
    }

    /// The link that has replaced one that ended.
    pub(super) fn link_after(&self, old: &Link) -> Option<&Link> {
        let mut later = self.links.iter().skip_while(|it| !core::ptr::eq(*it, old));
        later.next()?;
        later.find(|it| it.station == old.station)
    }

    pub(super) fn end_wait(&mut self, date: WallMs) {
        if let Some((_, to)) = self.waits.last_mut() {
            *to = Some(date);
        }
    }

    /// Whether a station or a limit has refused one of the node's answers from `from` to `to`.
    pub(super) fn had_refusal(&self, from: WallMs, to: WallMs) -> bool {
        self.refusals.iter().any(|it| (from..=to).contains(it))
    }

    /// The `deadline` is unknown if the caller keeps no journal.
    pub(super) fn add_reply(&mut self, reply: Reply, deadline: Option<WallMs>) {
        let latest = reply.given.saturating_add(MAX_TIMEOUT.as_millis() as u64);
        self.replies.push((reply, deadline.unwrap_or(latest)));
    }

    /// The replies that the node may have held at some time from `from` to `to`.
    pub(super) fn replies_between(&self, from: WallMs, to: WallMs) -> impl Iterator<Item = &Reply> {
        let all = self.replies.iter();
        all.filter_map(move |(reply, end)| (reply.given <= to && from <= *end).then_some(reply))
    }
}
