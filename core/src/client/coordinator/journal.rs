//! Shows the client's journal and its views to a test's checker.
//!
//! Nothing here changes what the client does, and only the feature `testbed` compiles it.

use super::Client;
use crate::call::Message;
use crate::client::types::Incoming;
use crate::journal::{CallEntry, Entry, Journal, Label, ServiceEntry, ViewState};
use crate::latest::{Change, View, ViewId};
use crate::{Action, ClientConfig, LinkId, Now, Outcome, SubscriptionId, WallMs};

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
        (self.now.wall, self.views.open.items())
    }

    /// The entry for a new reader that shares a subscription which a station has already accepted.
    pub(super) fn shared_acceptance(&self, id: SubscriptionId) -> Option<Entry> {
        (self.upstream.carriers(id) > 0).then_some(Entry::Accepted(id))
    }

    /// The entry for the outcome that the driver is about to take, if the next action is one.
    pub(super) fn next_outcome(&self) -> Option<Entry> {
        match self.actions.front()? {
            Action::Settle { ticket, outcome } => Some(match outcome {
                Outcome::Unknown if self.closed => Entry::Settled(*ticket, Outcome::Cancelled),
                _ => Entry::Settled(*ticket, *outcome),
            }),
            _ => None,
        }
    }

    /// The entry for what `poll_change` returns.
    pub(super) fn change_entry(&self, id: ViewId, change: Option<Change>) -> Option<Entry> {
        Some(match change {
            Some(change) => Entry::ViewChanged(id, change),
            None => Entry::ViewDrained(ViewState::sample(self.view(id)?, self.now.wall, true)?),
        })
    }

    pub(super) fn update_entry(&self, view: &View, is_busy: bool) -> Option<Entry> {
        ViewState::sample(view, self.now.wall, is_busy).map(Entry::ViewUpdated)
    }

    pub(super) fn arrival_entry(&self, incoming: &Incoming) -> Entry {
        Entry::Service(ServiceEntry::Arrived {
            label: Label::of_delivery(&incoming.delivery),
            from: self.links.connections.remote_id(incoming.origin.link),
            cache_ttl_ms: self.config.limits.sources.cache_ttl_ms,
        })
    }

    pub(super) fn link_entry(&self, link: LinkId) -> Option<Entry> {
        let station = self.links.connections.remote_id(link)?;
        Some(Entry::Call(CallEntry::Linked(link, station)))
    }

    pub(super) fn serving_entry(&self) -> Entry {
        Entry::Call(CallEntry::Serving(self.application_services().len()))
    }

    /// The entry for a change in whether `finish` waits for the node's callers.
    pub(super) fn awaiting_entry(&mut self) -> Option<Entry> {
        let awaits = self.calls.was_awaiting.is_some() && self.owes_answers();
        let did = core::mem::replace(self.calls.was_awaiting.as_mut()?, awaits);
        (did != awaits).then_some(Entry::Call(CallEntry::Awaiting(awaits)))
    }

    /// The entry for a message that answers a request with a new key.
    pub(super) fn rekey_entry(&self, message: Message<'_>) -> Option<Entry> {
        let Message::Key { id, .. } = message else {
            return None;
        };
        let call = self.calls.caller.call_of_request(id)?;
        Some(Entry::Call(CallEntry::Rekeyed(call)))
    }
}
