//! An endpoint's methods for request and reply: calling the procedures of other nodes, and serving
//! their calls.
//!
//! An `Endpoint` is a complete client without I/O, so these methods never block. The application
//! polls for replies and requests.

use alloc::vec::Vec;

use super::Endpoint;
#[cfg(any(doc, feature = "testbed"))]
use crate::Ready;
use crate::call::{Call, CallError, CallId, RefusedCaller, Request, RequestId, ServiceId};
#[cfg(doc)]
use crate::{Client, endpoint::Step};
use crate::{Now, RealmId, Sources};

/// [Calls](crate::call) between nodes.
impl Endpoint {
    /// Calls a procedure of another node. [`Step::Other`] announces the result with
    /// [`Ready::Call`].
    ///
    /// # Errors
    /// As for [`Client::call`]. Unlike a submission, a call does not wait for a link, so it fails
    /// with [`CallError::NoStation`] before [`Step::Linked`].
    pub fn call(&mut self, now: Now, call: &Call) -> Result<CallId, CallError> {
        self.client_mut().call(now, call)
    }

    /// Takes the result of a call, or returns `None` while the call is open.
    pub fn poll_reply(&mut self, call: CallId) -> Option<Result<Vec<u8>, CallError>> {
        self.client_mut().poll_reply(call)
    }

    /// Abandons a call. Its procedure may still run.
    pub fn cancel_call(&mut self, call: CallId) {
        self.client_mut().cancel_call(call);
    }

    /// Serves a procedure to the default callers of [`Client::serve`]. The node needs no link yet.
    /// [`Step::Other`] announces requests with [`Ready::Service`].
    ///
    /// # Errors
    /// As for [`Client::serve`]. `Closed` also means that the node is finishing.
    pub fn serve(
        &mut self,
        now: Now,
        realm: RealmId,
        procedure: &str,
    ) -> Result<ServiceId, CallError> {
        if self.finishing.is_some() {
            return Err(CallError::Closed);
        }
        self.client_mut().serve(now, realm, procedure)
    }

    /// Like [`serve`](Self::serve), for the callers that `sources` accepts.
    ///
    /// # Errors
    /// As for `serve` and [`Client::serve_from`].
    pub fn serve_from(
        &mut self,
        now: Now,
        realm: RealmId,
        procedure: &str,
        sources: Sources,
    ) -> Result<ServiceId, CallError> {
        if self.finishing.is_some() {
            return Err(CallError::Closed);
        }
        let can_look_up = self.knows_members || self.client().realm_key(realm).is_some();
        if sources.needs_lookups() && !can_look_up {
            return Err(CallError::BadSources);
        }
        self.client_mut().serve_from(now, realm, procedure, sources)
    }

    /// Returns the next warning to log about a service, as [`Client::poll_refused_caller`] does.
    pub fn poll_refused_caller(&mut self, service: ServiceId) -> Option<RefusedCaller> {
        self.client_mut().poll_refused_caller(service)
    }

    /// Returns the next request of a service. [`Ready::Service`] comes again only after this has
    /// returned `None`. After a sleep, call [`poll`](Self::poll) first, which removes the requests
    /// that have expired.
    pub fn poll_request(&mut self, service: ServiceId) -> Option<Request> {
        let request = self.client_mut().poll_request(service);
        log_call!(self.log, took(Ready::Service(service), request.is_some()));
        request
    }

    /// Answers a request with a body or with an error text. The reply waits for a link until its
    /// deadline, but delivery is not confirmed.
    ///
    /// # Errors
    /// As for [`Client::reply`].
    pub fn reply(
        &mut self,
        now: Now,
        request: RequestId,
        result: Result<&[u8], &str>,
    ) -> Result<(), CallError> {
        self.client_mut().reply(now, request, result)
    }

    /// Ends a service. The callers of its unread requests get `NoResponder`, and so do those whose
    /// requests are on their way. Requests that were already taken can still be answered.
    pub fn stop_serving(&mut self, now: Now, service: ServiceId) {
        log_call!(self.log, took(Ready::Service(service), false));
        self.client_mut().stop_serving(now, service);
    }
}
