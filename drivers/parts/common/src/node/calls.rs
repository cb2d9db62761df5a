//! The handles through which a program awaits or answers a call (request and reply), in all
//! drivers.
//!
//! A *call* is a request to another node's procedure, with one reply. The client keeps its state,
//! and these handles release that state when the program drops them. They reach the client through
//! `ClientRef`, which hides the driver's type, and which the background threads use too.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use tidings::call::{Call, CallError, CallId, Request, RequestId};
use tidings::{Client, NodeId, Now};

use crate::Hosted;

type Visitor<'a> = &'a mut dyn FnMut(&mut Client, Now);

/// Access to the client of a running node, whatever its driver.
#[derive(Clone)]
pub struct ClientRef(Arc<dyn Fn(Visitor<'_>) + Send + Sync>);

impl ClientRef {
    /// `access` must call its argument once under the driver's lock, and then handle the actions.
    pub fn new(access: impl Fn(Visitor<'_>) + Send + Sync + 'static) -> Self {
        Self(Arc::new(access))
    }

    pub(crate) fn with<R>(&self, call: impl FnOnce(&mut Client, Now) -> R) -> R {
        let (mut call, mut result) = (Some(call), None);
        (self.0)(&mut |client, now| result = call.take().map(|call| call(client, now)));
        result.expect("the driver calls its argument once")
    }
}

impl fmt::Debug for ClientRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ClientRef")
    }
}

/// A call that a driver waits for. Dropping it cancels the call.
#[derive(Debug)]
pub struct OutgoingCall {
    client: ClientRef,
    id: CallId,
}

impl OutgoingCall {
    /// Starts a call with fresh entropy.
    ///
    /// # Errors
    /// As for [`Client::call`].
    pub fn start(client: ClientRef, call: &Call) -> Result<Self, CallError> {
        let id = client.with(|client, now| {
            client.refresh_entropy();
            client.call(now, call)
        })?;
        Ok(Self { client, id })
    }

    /// The id for [`Client::poll_reply`].
    pub fn id(&self) -> CallId {
        self.id
    }
}

impl Drop for OutgoingCall {
    fn drop(&mut self) {
        self.client.with(|client, _| client.cancel_call(self.id));
    }
}

/// A request that awaits its reply. Any thread or task can answer it.
///
/// Dropping it fails the call, so that the caller does not wait for its timeout.
#[derive(Debug)]
#[must_use = "dropping a request fails the call"]
pub struct IncomingCall {
    client: ClientRef,
    request: Request,
    answered: bool,
}

impl IncomingCall {
    /// Wraps a request that a driver has taken from `client`.
    pub fn new(client: ClientRef, request: Request) -> Self {
        Self {
            client,
            request,
            answered: false,
        }
    }

    /// The node that signed the request. The service's sources accept it.
    pub fn caller(&self) -> NodeId {
        self.request.caller
    }

    /// The name under which the caller was invited. Only the sources `Members`, `Invited` and
    /// `Name` look it up, and not for this node's own calls.
    pub fn name(&self) -> Option<&str> {
        self.request.name.as_deref()
    }

    #[doc(hidden)]
    pub fn id(&self) -> RequestId {
        self.request.id
    }

    /// The caller's bytes.
    pub fn body(&self) -> &[u8] {
        &self.request.body
    }

    /// How much longer the caller waits, at most.
    pub fn time_left(&self) -> Duration {
        self.client
            .with(|_, now| self.request.deadline.saturating_since(now.mono))
    }

    /// Sends the reply. Without a link, the node keeps it until the caller's deadline. The node's
    /// `finish` waits until a station has it, but delivery is not confirmed.
    ///
    /// # Errors
    /// `TooLarge`, `TimedOut`, `Closed`, or `NoStation` if 4 MiB of replies already wait for a
    /// link. The call then fails for the caller too.
    pub fn reply(mut self, body: impl AsRef<[u8]>) -> Result<(), CallError> {
        self.answer(Ok(body.as_ref()))
    }

    /// Fails the call. The caller gets [`CallError::Failed`] with this text.
    ///
    /// # Errors
    /// As for [`reply`](Self::reply).
    pub fn fail(mut self, error: &str) -> Result<(), CallError> {
        self.answer(Err(error))
    }

    fn answer(&mut self, result: Result<&[u8], &str>) -> Result<(), CallError> {
        self.client.with(|client, now| {
            client.refresh_entropy();
            client.reply(now, self.request.id, result)
        })?;
        self.answered = true;
        Ok(())
    }
}

impl Drop for IncomingCall {
    fn drop(&mut self) {
        if !self.answered {
            self.answer(Err("the procedure sent no reply")).ok();
        }
    }
}
