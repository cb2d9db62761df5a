//! The rules of the *outbox*, in which a publisher's messages (*facts*) wait on a disk until a
//! station has accepted them, so that they survive outages and restarts.
//!
//! This module serves the drivers of this project. It is not part of the public interface.
//!
//! A fact gets its sequence number when it is stored, and is encrypted and signed when it is sent.
//! The store has one *queue* of *rows* for each topic. A driver appends the facts that [`admit`]
//! returns, and runs a [`Sender`], which empties the queues through its [`Request`]s.
//!
//! The rows that a sender has in memory are its *window*. If a row's signature expires before the
//! sender learns of an acceptance, the row is signed again under the same number. The two
//! publications are *twins*. A row that can never be sent is *set aside*, outside its queue.

mod cause;
mod holds;
mod pace;
mod requests;
mod sender;
mod signatures;
mod takeover;
mod tallying;
mod topic_window;

pub use self::cause::{Cause, Unsendable};
pub use self::requests::{Answer, Commit, Held, Load, Queue, QueueId, Request, Row, SetAside};
pub use self::sender::Sender;
pub(crate) use self::signatures::KEPT as KEPT_SIGNATURES;
pub use self::signatures::Signature;
use crate::{Client, Now, Publish, RealmId, Refusal};

/// A fact that may be stored.
#[derive(Clone, Copy, Debug)]
pub struct Fact<'a> {
    pub realm: RealmId,
    pub topic: &'a str,
    /// The length of the topic's prefix that names the group which must seal it, or 0.
    pub group_len: u16,
    pub ttl_ms: Option<u32>,
    pub payload: &'a [u8],
}

/// Whether a request goes through the outbox. An anycast needs a subscriber that is there now.
pub fn takes(request: &Publish) -> bool {
    !request.one && request.publisher.is_none()
}

/// Checks everything about a request that depends on neither links, keys nor the clock.
///
/// # Errors
/// The request is invalid, or the client is closed.
pub fn admit<'a>(client: &Client, request: &'a Publish) -> Result<Fact<'a>, Refusal> {
    Ok(Fact {
        group_len: client.check_storable(request)?.map_or(0, str::len) as u16,
        realm: request.realm,
        topic: &request.topic,
        ttl_ms: request.ttl_ms()?,
        payload: &request.payload,
    })
}

/// The time to live of a fact that is stored now, after its request may have waited.
///
/// # Errors
/// [`Refusal::Expired`].
pub fn ttl_left_ms(request: &Publish, now: Now) -> Result<Option<u32>, Refusal> {
    request.ttl_left_ms(now)
}

/// Whether the client has a link, or with `may_link` could still get one.
pub fn may_send(client: &Client, may_link: bool) -> bool {
    client.has_link() || may_link && client.is_open()
}

/// Takes an epoch above `after` from the client, which will not use it itself.
///
/// # Errors
/// [`Refusal::EpochNotKept`] or [`Refusal::EpochsExhausted`].
pub fn new_epoch(client: &mut Client, now: Now, after: u64) -> Result<u64, Refusal> {
    client.take_epoch(now.wall, after)
}
