//! What the simulator needs of the core's inner state, its timers and its handles.

use alloc::vec::Vec;

use crate::code::UnopenedReason;
use crate::collections::arena::{Arena, Handle};
pub use crate::rules::patience::PATIENCE;
pub use crate::station::decision::Decision;
use crate::wire::{Freshness, Object};
use crate::{
    Client, ClientConfig, Delivery, Duration, LinkId, Publish, Station, StationConfig, Subscribe,
    SubscriptionId, Ticket, WallMs,
};

/// The longest wait of a client before it dials again.
pub const MAX_RETRY_WAIT: Duration = crate::client::config::MAX_RETRY_WAIT;
/// The default of [`ClientConfig::order_timeout`].
pub const ORDER_TIMEOUT: Duration = crate::client::config::ORDER_TIMEOUT;
/// The time between a failed lookup of a publisher and its repetition.
pub const RETRY_AFTER: Duration = crate::rules::patience::RETRY_AFTER;
/// The most unreported ranges of a lane that fit into the key `untold` of a position.
pub const MAX_UNREPORTED: usize = crate::wire::MAX_UNREPORTED;

/// Whether a receiver accepts these dates at `wall`.
pub fn is_fresh(wall: WallMs, published_at: WallMs, expires_at: WallMs) -> bool {
    Freshness::at(wall).check(published_at, expires_at).is_ok()
}

/// Whether an object has a batch's signature.
pub fn is_batch_signed(object: &Object<'_>) -> bool {
    object.is_batch_signed()
}

/// Whether the same request for a key may succeed later.
pub fn is_transient(reason: UnopenedReason) -> bool {
    reason.is_passing()
}

/// Whether the publisher gave a fact a time to live.
pub fn has_ttl(fact: &Delivery) -> bool {
    fact.has_ttl
}

/// Whether a subscription shares its request at the stations with no other.
pub fn is_exclusive(request: &Subscribe) -> bool {
    request.is_exclusive()
}

/// A ticket for a publication that has none, such as one of an outbox.
pub fn placeholder_ticket() -> Ticket {
    Ticket::from_parts(0, 0)
}

/// The first subscription that reads the request with this id on a link.
pub fn reader_of(client: &Client, link: LinkId, request: u64) -> Option<SubscriptionId> {
    client.reader_of(link, request)
}

/// Makes a client continue the sequence of `request` after this epoch and number.
pub fn continue_after(client: &mut Client, request: &Publish, last: (u64, u64)) {
    client.continue_after(request, last);
}

/// How many publications of a link's present run frame a client has handled.
pub fn client_run_handled(client: &Client, link: LinkId) -> u8 {
    client.run_handled(link)
}

/// How many publications of a link's present run frame a station has handled.
pub fn station_run_handled(station: &Station, link: LinkId) -> u8 {
    station.run_handled(link)
}

/// The list in which a station records its decisions, unless it is `None`.
pub fn decisions(station: &mut Station) -> &mut Option<Vec<Decision>> {
    &mut station.decisions
}

/// Replaces [`MAX_RETRY_WAIT`] for one client.
pub fn set_max_retry_wait(config: &mut ClientConfig, wait: Duration) {
    config.max_retry_wait = wait;
}

/// Sets whether a station has the capability for credit.
pub fn set_credit(config: &mut StationConfig, has_credit: bool) {
    config.has_credit = has_credit;
}

/// Sets whether a station has the capability for jobs.
pub fn set_jobs(config: &mut StationConfig, has_jobs: bool) {
    config.has_jobs = has_jobs;
}

/// Issues ids of links as a machine does, for a peer that stands in for one.
#[derive(Debug)]
pub struct LinkTable<T>(Arena<LinkId, T>);

impl<T> Default for LinkTable<T> {
    fn default() -> Self {
        Self(Arena::default())
    }
}

impl<T> LinkTable<T> {
    /// Adds a link under a new id.
    pub fn insert(&mut self, link: T) -> LinkId {
        self.0.insert(link)
    }

    /// Removes a link. Its id is never valid again.
    pub fn remove(&mut self, id: LinkId) -> Option<T> {
        self.0.remove(id)
    }

    /// Returns a link.
    pub fn get(&self, id: LinkId) -> Option<&T> {
        self.0.get(id)
    }

    /// Returns a link to change it.
    pub fn get_mut(&mut self, id: LinkId) -> Option<&mut T> {
        self.0.get_mut(id)
    }

    /// Returns all links.
    pub fn iter(&self) -> impl Iterator<Item = (LinkId, &T)> {
        self.0.iter()
    }

    /// Returns all links to change them.
    pub fn iter_mut(&mut self) -> impl Iterator<Item = (LinkId, &mut T)> {
        self.0.iter_mut()
    }
}
