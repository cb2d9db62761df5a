//! Makes a resending client wait before it retries a link that has refused a publication.
//!
//! After a transient refusal, such as `draining`, that sequence (the client's numbered publications
//! on one topic) is paused on that link. Other sequences and other links continue. All pauses share
//! one timer of `RETRY_AFTER`. A pause outlasts the timer while the link still owes answers in the
//! sequence, so that the retry starts with the oldest publication.
//!
//! The link also ranks behind the others until it accepts a publication or ends. Nothing here gives
//! up: a publication that is refused again and again settles at its own deadline.

use alloc::vec::Vec;

use crate::LinkId;
use crate::base::time::Instant;
use crate::client::types::LinkLoad;
use crate::collections::btree::BTreeSet;
use crate::collections::sort;
use crate::rules::resend::RETRY_AFTER;

/// A link, and the epoch that identifies a sequence.
pub(super) type Pause = (LinkId, u64);

#[derive(Debug, Default)]
pub(super) struct Pauses {
    /// Each entry stems from a refused publication, and lasts until the next retry at least.
    paused: BTreeSet<Pause>,
    retry_at: Option<Instant>,
    /// The links that have accepted nothing since their last transient refusal. The one that
    /// refused most recently is last.
    refusing: Vec<LinkId>,
}

impl Pauses {
    pub(super) fn handle_refused(&mut self, now: Instant, link: LinkId, epoch: u64) {
        self.paused.insert((link, epoch));
        self.forgive(link);
        self.refusing.push(link);
        self.retry_at
            .get_or_insert_with(|| now.saturating_add(RETRY_AFTER));
    }

    /// Stops avoiding a link that has accepted a publication or has ended.
    pub(super) fn forgive(&mut self, link: LinkId) {
        self.refusing.retain(|refusing| *refusing != link);
    }

    pub(super) fn contains(&self, link: LinkId, epoch: u64) -> bool {
        self.paused.contains(&(link, epoch))
    }

    /// Orders the refusing links by their last refusal, so that a client tries them in turn.
    pub(super) fn refusal_order(&self, link: LinkId) -> Option<usize> {
        self.refusing.iter().position(|refusing| *refusing == link)
    }

    /// Moves the refusing links behind the others. Overdue links stay last.
    pub(super) fn sort(&self, loads: &mut [LinkLoad]) {
        if !self.refusing.is_empty() {
            sort::by_key(loads, |load| {
                (load.is_overdue, self.refusing.contains(&load.link))
            });
        }
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.retry_at
    }

    /// Ends the pauses, except where the link still owes answers in that sequence. The station is
    /// about to refuse those publications, and newer ones would overtake them.
    pub(super) fn handle_timeout(&mut self, now: Instant, unanswered: impl Iterator<Item = Pause>) {
        self.paused = unanswered
            .filter(|pause| self.paused.contains(pause))
            .collect();
        self.retry_at = (!self.paused.is_empty()).then(|| now.saturating_add(RETRY_AFTER));
    }

    pub(super) fn memory(&self) -> usize {
        2 * (self.paused.len() + self.refusing.len()) * size_of::<Pause>()
    }
}
