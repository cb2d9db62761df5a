//! Blocking request and reply between nodes: calling a procedure, serving one, and starting the
//! distributor of group keys, which is such a service.

use std::time::Duration;

use tidings::RealmId;
use tidings::call::{Call, CallError};
use tidings::distributor::DistributorConfig;
use tidings_common::OutgoingCall;
use tidings_common::requests::{NodeHandle, OpenService};

use crate::{Distributor, DistributorError, IncomingCall, Node, RemovedFile};

/// # Calls between nodes
impl Node {
    /// Calls a procedure of another node and waits for the reply. It does not wait for a link: see
    /// [`Node::connected`].
    ///
    /// # Errors
    /// [`CallError`]. After `TimedOut`, the procedure may have run.
    pub fn call(&self, call: &Call) -> Result<Vec<u8>, CallError> {
        let call = OutgoingCall::start(self.client_ref(), call)?;
        let result = self.next(Duration::MAX, |client| client.poll_reply(call.id()));
        result.unwrap_or(Err(CallError::Closed))
    }

    /// Serves a procedure, and waits until a station passes its calls to this node. Only one
    /// process may serve a realm under this node's key.
    ///
    /// # Errors
    /// As for [`tidings::Client::serve`], or the reason why no station accepted the service in
    /// time.
    pub fn serve(
        &self,
        realm: RealmId,
        procedure: &str,
        within: Duration,
    ) -> Result<Service, CallError> {
        let service = OpenService::start(self, realm, procedure)?;
        self.next(within, |client| service.poll_accepted(client));
        service.status().map(|()| Service(service))
    }

    /// Hands out an organisation's group keys until the handle is dropped. The node must trust the
    /// realm's key, and the file must exist: see [`RemovedFile::create`].
    ///
    /// # Errors
    /// The configuration is invalid, or the file cannot be read.
    pub fn start_distributor(
        &self,
        config: DistributorConfig,
        removed: RemovedFile,
    ) -> Result<Distributor, DistributorError> {
        Distributor::start(self.client_ref(), config, removed)
    }
}

/// A procedure that a node serves, also after it reconnects. Dropping the handle ends the service.
#[derive(Debug)]
#[must_use = "dropping the handle ends the service"]
pub struct Service(OpenService<Node>);

impl Service {
    /// Waits for the next request. Returns `None` if the timeout expires or the node has closed.
    pub fn next(&self, within: Duration) -> Option<IncomingCall> {
        let shared = self.0.node().shared();
        let request = shared.wait(&shared.changed, within, |state| {
            let now = state.driver.connections.now();
            let request = state.client(|client| self.0.next_request(client, now));
            (request.is_some() || state.ended).then_some(request)
        })?;
        Some(self.0.incoming(request?))
    }

    /// Iterates over the requests, until the node has closed.
    pub fn requests(&self) -> impl Iterator<Item = IncomingCall> {
        std::iter::from_fn(|| self.next(Duration::MAX))
    }

    /// Whether any station passes calls to this service now.
    ///
    /// # Errors
    /// `NoStation`, `SubscribeRefused` or `Closed`.
    pub fn status(&self) -> Result<(), CallError> {
        self.0.status()
    }
}
