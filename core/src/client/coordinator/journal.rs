//! Shows the client's journal and its views to a test's checker.
//!
//! Nothing here changes what the client does, and only the feature `testbed` compiles it.

use super::Client;
use crate::journal::{Entry, Journal};
use crate::latest::View;
use crate::{Action, ClientConfig, Now, SubscriptionId, WallMs};

/// The journal of a new client, which begins with its limits.
pub(super) fn begin(now: Now, config: &ClientConfig) -> Journal {
    let mut journal = Journal::new(config.journal);
    if journal.is_kept() {
        let limits = config.limits.clone().into();
        journal.write(now, Entry::Started(limits, config.max_frame));
    }
    journal
}

impl Client {
    /// The client's time and its journal, for `record!`.
    pub(crate) fn journal(&mut self) -> (Now, &mut Journal) {
        (self.now, &mut self.journal)
    }

    /// The open views, and the wall time by which they let values expire.
    pub(crate) fn open_views(&self) -> (WallMs, &[View]) {
        (self.now.wall, &self.views.open)
    }

    /// The entry for a new reader that shares a subscription which a station has already accepted.
    pub(super) fn shared_acceptance(&self, id: SubscriptionId) -> Option<Entry> {
        (self.upstream.carriers(id) > 0).then_some(Entry::Accepted(id))
    }

    /// The entry for the outcome that the driver is about to take, if the next action is one.
    pub(super) fn next_outcome(&self) -> Option<Entry> {
        match self.actions.front()? {
            Action::Settle { ticket, outcome } => {
                Some(Entry::Settled(*ticket, outcome.accepted().is_ok()))
            }
            _ => None,
        }
    }
}
