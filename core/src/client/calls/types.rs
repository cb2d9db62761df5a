//! The limits and types that the modules for calls (requests and replies) share.
//!
//! The caller and the responder both hand their messages to the sender as an `Envelope`.
//! `FrameSink` lets these modules send frames without depending on the client's links.

use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;

use crate::call::{CallError, MessageId, RequestId};
use crate::wire::Frame;
use crate::{Duration, Instant, LinkId, Now, RealmId};

/// The most outgoing calls, and the most incoming requests, that may be open at once.
pub(in crate::client) const MAX_OPEN: usize = 1024;
/// While this many messages wait to be sent on a link, the node takes on no further answers for it.
pub(super) const MAX_UNSENT: usize = 64;
/// How long a target hands out a key, and how long a caller caches it.
pub(in crate::client) const KEY_LIFE: Duration = Duration::from_secs(300);

/// A message that is ready to be signed and sent.
#[derive(Clone, Debug)]
pub(in crate::client) struct Envelope {
    pub(in crate::client) realm: RealmId,
    pub(in crate::client) topic: String,
    pub(in crate::client) payload: Bytes,
    /// Shorter payloads for a link on which `payload` is too large. The longest comes last.
    pub(in crate::client) fallbacks: Vec<Bytes>,
    pub(in crate::client) created: Now,
    pub(in crate::client) ttl_ms: u32,
    pub(in crate::client) kind: Kind,
}

impl Envelope {
    pub(super) fn deadline(&self) -> Instant {
        self.created.mono.saturating_add_millis(self.ttl_ms.into())
    }

    /// Replaces the payload with the next shorter one. Returns false if there is none.
    pub(in crate::client) fn shorten(&mut self) -> bool {
        let Some(shorter) = self.fallbacks.pop() else {
            return false;
        };
        self.payload = shorter;
        true
    }
}

/// Says who learns what has become of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::client) enum Kind {
    /// A caller's message, with its id.
    Question(MessageId),
    /// The reply to a request that one of the application's services has accepted.
    Reply(RequestId),
    /// A key, an immediate refusal or the answer of a distributor. It ends with its links.
    Answer,
}

/// Whether a station cannot take a copy. Any other failure is the end of a link or of the time.
pub(in crate::client) fn is_refusal(error: &CallError) -> bool {
    !matches!(error, CallError::NoStation | CallError::TimedOut)
}

/// The whole milliseconds that remain until the deadline of a call.
pub(in crate::client) fn ttl_until(now: Now, deadline: Instant) -> u32 {
    deadline.saturating_since(now.mono).as_millis() as u32
}

/// The links on which the parts send their frames.
pub(in crate::client) trait FrameSink {
    /// Allocates a request id.
    fn next_id(&mut self, link: LinkId) -> Option<u64>;
    fn send(&mut self, link: LinkId, frame: &Frame<'_>);
    /// Keeps the place of a request whose frame comes from `Sender::sign_reserved`.
    fn reserve(&mut self, link: LinkId, id: u64);
    /// When a link has last brought bytes, and its round trip.
    fn timing(&self, link: LinkId) -> Option<(Instant, Duration)>;
}
