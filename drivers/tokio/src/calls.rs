//! Calls between nodes, and the key distributor.

use std::time::Duration;

use tidings::RealmId;
use tidings::call::{Call, CallError, ServiceId};
use tidings::distributor::DistributorConfig;
use tidings_common::{ClientRef, OutgoingCall};

use crate::{Distributor, DistributorError, IncomingCall, Node, RemovedFile};

impl Node {
    /// Calls a procedure of another node and waits for the reply. Dropping the future abandons the
    /// call. It does not wait for a link: see [`Node::connected`].
    ///
    /// # Errors
    /// [`CallError`]. After `TimedOut`, the procedure may have run.
    pub async fn call(&self, call: &Call) -> Result<Vec<u8>, CallError> {
        let call = OutgoingCall::start(self.client_ref(), call)?;
        let result = self.next(|client| client.poll_reply(call.id())).await;
        result.unwrap_or(Err(CallError::Closed))
    }

    /// Serves a procedure, and waits until a station passes its calls to this node. Only one
    /// process may serve a realm under this node's key.
    ///
    /// # Errors
    /// As for [`tidings::Client::serve`], or the reason why no station accepted the service in
    /// time.
    pub async fn serve(
        &self,
        realm: RealmId,
        procedure: &str,
        within: Duration,
    ) -> Result<Service, CallError> {
        let id = self.with(|client, now| client.serve(now, realm, procedure))?;
        let service = Service {
            node: self.clone(),
            id,
        };
        let accepted = self.next(|client| client.service_ready(id)?.ok());
        tokio::time::timeout(within, accepted).await.ok();
        service.status().map(|()| service)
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

    fn client_ref(&self) -> ClientRef {
        let node = self.clone();
        ClientRef::new(move |call| node.with(call))
    }
}

/// A procedure that a node serves, also after it reconnects. Dropping the handle ends the service.
#[derive(Debug)]
#[must_use = "dropping the handle ends the service"]
pub struct Service {
    node: Node,
    id: ServiceId,
}

impl Service {
    /// Waits for the next request. Returns `None` once the node has closed. Cancel safe.
    pub async fn next(&self) -> Option<IncomingCall> {
        let request = self
            .node
            .next(|client| client.poll_request(self.id))
            .await?;
        Some(IncomingCall::new(self.node.client_ref(), request))
    }

    /// Whether any station passes calls to this service now.
    ///
    /// # Errors
    /// `NoStation`, `SubscribeRefused` or `Closed`.
    pub fn status(&self) -> Result<(), CallError> {
        let ready = self.node.with(|client, _| client.service_ready(self.id));
        ready.unwrap_or(Err(CallError::NoStation))
    }
}

impl Drop for Service {
    fn drop(&mut self) {
        self.node
            .with(|client, now| client.stop_serving(now, self.id));
    }
}
