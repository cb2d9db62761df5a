//! The entries about calls, on both of their sides. They hold the digests of bodies.

use alloc::vec::Vec;

use super::items::Fact;
use crate::call::{Call, CallError, CallId, Request, RequestId};
use crate::{Duration, LinkId, NodeId};

/// What has happened to a call, to its request at the target, or to the way between them.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum CallEntry {
    /// The application has called this target with this body and this timeout.
    Began(CallId, NodeId, u64, Duration),
    /// The target has answered the request with a new key, so the caller sends it again.
    Rekeyed(CallId),
    /// The caller has taken the result.
    Ended(CallId, Result<u64, CallError>),
    /// A procedure has taken the request of this caller, with this body.
    Taken(RequestId, NodeId, u64),
    /// The procedure has a valid reply of this many bytes. The client may still refuse it.
    Offered(RequestId, usize),
    /// The procedure has answered with a body, or has failed.
    Answered(RequestId, Result<u64, CallError>),
    /// A station has refused one of the node's answers, or a limit has kept one from a station.
    Refused,
    /// A link to this station carries calls from now on.
    Linked(LinkId, NodeId),
    /// A link has ended.
    Unlinked(LinkId),
    /// `finish` has nothing left to wait for, before the end of its time limit.
    Finished,
    /// The application has this many services from now on.
    Serving(usize),
    /// The node serves, and pauses for at most this long between two dials.
    LongestPause(Duration),
    /// `finish` begins or ceases to wait for the node's callers.
    Awaiting(bool),
}

impl CallEntry {
    pub(crate) fn began(id: CallId, call: &Call) -> Self {
        Self::Began(id, call.target, Fact::digest(&call.body), call.timeout)
    }

    pub(crate) fn ended(id: CallId, result: &Result<Vec<u8>, CallError>) -> Self {
        let digest = result.as_deref().map(Fact::digest);
        Self::Ended(id, digest.map_err(CallError::clone))
    }

    pub(crate) fn taken(request: &Request) -> Self {
        Self::Taken(request.id, request.caller, Fact::digest(&request.body))
    }

    /// The entry for the failure of one copy of an answer, if that is a refusal.
    pub(crate) fn refused(error: &CallError) -> Option<Self> {
        use CallError::{NoResponder, NoStation, TimedOut};
        (!matches!(error, NoResponder | NoStation | TimedOut)).then_some(Self::Refused)
    }

    pub(crate) fn answered(id: RequestId, result: Result<&[u8], &str>) -> Self {
        let failed = |text: &str| CallError::Failed(text.into());
        Self::Answered(id, result.map(Fact::digest).map_err(failed))
    }
}
