//! Chooses the stations (servers) to which a client publishes, and fails over to a healthy one when
//! a station stops answering. It applies to a client that resends its unanswered publications.
//!
//! The client ranks its links (connections to stations), and the first `replication_factor` are the
//! *carriers*. Each carrier gets every publication that still lacks a final answer, oldest first. A
//! link keeps its place until it fails, because a station that takes over in the middle of a
//! topic's messages has to get the earlier ones from other stations.
//!
//! A link has failed if it is marked as overdue, has owed an answer for `SILENT_AFTER`, or has
//! given a temporary refusal. The next `review` moves it behind the healthy links, but it remains a
//! carrier if there are too few of those. When a review finds a new carrier, `reassign.rs` sends it
//! the backlog.

use alloc::vec::Vec;

use super::pauses::Pauses;
use crate::LinkId;
use crate::base::time::{Duration, Instant};
use crate::client::types::LinkLoad;
use crate::collections::sort;

/// How long a link may owe its oldest answer before it loses its place. A station can defer a link
/// for this long.
const SILENT_AFTER: Duration = Duration::from_secs(4);

#[derive(Debug, Default)]
pub(super) struct Carriers {
    /// The established links at the last review, best first.
    ranking: Vec<LinkId>,
}

impl Carriers {
    /// Ranks the established links again. Returns whether a link has become a carrier.
    pub(super) fn review(
        &mut self,
        now: Instant,
        loads: &mut [LinkLoad],
        pauses: &Pauses,
        copies: usize,
    ) -> bool {
        sort::by_key(loads, |load| {
            let waited = load.owes_since.map(|since| now.saturating_since(since));
            let is_silent = waited.is_some_and(|waited| waited >= SILENT_AFTER);
            let refusal = pauses.refusal_order(load.link);
            (load.is_overdue, is_silent, refusal, self.place(load.link))
        });
        let is_new = |load: &LinkLoad| self.place(load.link) >= copies;
        let has_new = loads.iter().take(copies).any(is_new);
        self.ranking.clear();
        self.ranking.extend(loads.iter().map(|load| load.link));
        has_new
    }

    /// Puts the links in the order of the last review.
    pub(super) fn sort(&self, loads: &mut [LinkLoad]) {
        sort::by_key(loads, |load| self.place(load.link));
    }

    /// The number of carriers.
    pub(super) fn len(&self, copies: usize) -> usize {
        self.ranking.len().min(copies)
    }

    fn place(&self, link: LinkId) -> usize {
        let place = self.ranking.iter().position(|ranked| *ranked == link);
        place.unwrap_or(usize::MAX)
    }
}
