//! Publishers that wait for room in the anycast queue of a subscriber.
//!
//! One read can hold more publications than the queue, so even an idle worker needs a moment.

use alloc::collections::BTreeMap;

use crate::LinkId;
use crate::time::{Duration, Instant};

/// The longest wait of one publication.
const MAX_WAIT: Duration = Duration::from_secs(1);
/// How long a link does not wait again after it has waited in vain.
const EXEMPTION: Duration = Duration::from_secs(30);

#[derive(Debug, Default)]
pub(super) struct AnycastWaits {
    waiting_until: BTreeMap<LinkId, Instant>,
    exempt_until: BTreeMap<LinkId, Instant>,
}

impl AnycastWaits {
    /// Starts, continues or ends the wait of a link, and returns whether the link waits.
    pub(super) fn defer(&mut self, now: Instant, link: LinkId, is_full: bool) -> bool {
        let waits = is_full
            && self
                .exempt_until
                .get(&link)
                .is_none_or(|until| *until <= now);
        if waits {
            let until = now.saturating_add(MAX_WAIT);
            self.waiting_until.entry(link).or_insert(until);
        } else {
            self.waiting_until.remove(&link);
        }
        waits
    }

    pub(super) fn links(&self) -> impl Iterator<Item = LinkId> {
        self.waiting_until.keys().copied()
    }

    pub(super) fn remove_link(&mut self, link: LinkId) {
        self.waiting_until.remove(&link);
        self.exempt_until.remove(&link);
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.waiting_until.values().min().copied()
    }

    /// Ends one wait that is due, and returns its link.
    pub(super) fn handle_timeout(&mut self, now: Instant) -> Option<LinkId> {
        let (link, _) = self
            .waiting_until
            .extract_if(.., |_, until| *until <= now)
            .next()?;
        self.exempt_until
            .insert(link, now.saturating_add(EXEMPTION));
        Some(link)
    }
}
