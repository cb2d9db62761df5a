//! The entries about the publications that an application submits to an endpoint.

use alloc::string::String;

use super::items::Fact;
use crate::rules::resend;
use crate::{Duration, Publish, Ticket};

/// What has happened to a submission. A number counts the submissions of one run.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum SubmissionEntry {
    /// The endpoint has taken it on.
    Made(u64, Submitted),
    /// The endpoint has passed it to its client.
    Passed(u64, Ticket),
    /// The application has got a success, or the text of an error.
    Settled(u64, Result<(), String>),
    /// The endpoint has closed, which fails the submissions that have no result. The flag says
    /// whether `finish` has waited for them first.
    Closed(bool),
}

/// What an application has submitted.
#[derive(Clone, Debug)]
pub struct Submitted {
    /// The topic.
    pub topic: String,
    /// The [digest](Fact::digest) of the payload.
    pub payload: u64,
    /// Whether it is for one subscriber.
    pub is_anycast: bool,
    /// For how long the node keeps trying to send it.
    pub tries_for: Duration,
}

impl Submitted {
    /// The node waits and resends for `timeout`, unless the time to live ends sooner.
    pub(crate) fn of(request: &Publish, timeout: Duration) -> Self {
        Self {
            topic: request.topic.clone(),
            payload: Fact::digest(&request.payload),
            is_anycast: request.one,
            tries_for: resend::duration(timeout, request.ttl_ms().ok().flatten()),
        }
    }
}
