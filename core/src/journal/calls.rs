//! The entries about calls, on both of their sides. They hold the digests of bodies.

use alloc::vec::Vec;

use super::items::Fact;
use crate::NodeId;
use crate::call::{Call, CallError, CallId, Request, RequestId};

/// What has happened to a call, or to its request at the target.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum CallEntry {
    /// The application has called this target with this body.
    Began(CallId, NodeId, u64),
    /// The target has answered the request with a new key, so the caller sends it again.
    Rekeyed(CallId),
    /// The caller has taken the result.
    Ended(CallId, Result<u64, CallError>),
    /// A procedure has taken the request of this caller, with this body.
    Taken(RequestId, NodeId, u64),
    /// The procedure has answered with a body, or has failed.
    Answered(RequestId, Result<u64, CallError>),
}

impl CallEntry {
    pub(crate) fn began(id: CallId, call: &Call) -> Self {
        Self::Began(id, call.target, Fact::digest(&call.body))
    }

    pub(crate) fn ended(id: CallId, result: &Result<Vec<u8>, CallError>) -> Self {
        let digest = result.as_deref().map(Fact::digest);
        Self::Ended(id, digest.map_err(CallError::clone))
    }

    pub(crate) fn taken(request: &Request) -> Self {
        Self::Taken(request.id, request.caller, Fact::digest(&request.body))
    }

    pub(crate) fn answered(id: RequestId, result: Result<&[u8], &str>) -> Self {
        let failed = |text: &str| CallError::Failed(text.into());
        Self::Answered(id, result.map(Fact::digest).map_err(failed))
    }
}
