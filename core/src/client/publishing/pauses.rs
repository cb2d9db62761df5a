//! The links that have given a passing refusal, and the sequences that wait to try them again.

use alloc::vec::Vec;

use crate::LinkId;
use crate::base::time::Instant;
use crate::client::types::LinkLoad;
use crate::collections::btree::BTreeSet;
use crate::rules::resend::RETRY_AFTER;

/// A link, and the epoch that identifies a sequence.
pub(super) type Pause = (LinkId, u64);

#[derive(Debug, Default)]
pub(super) struct Pauses {
    /// Each entry stems from a refused publication, and lasts until the next retry at least.
    paused: BTreeSet<Pause>,
    retry_at: Option<Instant>,
    /// The links that have accepted nothing since their last passing refusal, by the time of that.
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
            loads.sort_by_key(|load| (load.is_overdue, self.refusing.contains(&load.link)));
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
