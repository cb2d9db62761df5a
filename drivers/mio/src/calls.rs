//! Blocking request and reply between nodes: calling a procedure, serving one, and starting the
//! distributor of group keys, which is such a service.

use std::time::{Duration, Instant};

use tidings::call::{Call, CallError};
#[cfg(feature = "files")]
use tidings::distributor::DistributorConfig;
use tidings::{RealmId, Sources};
use tidings_common::OutgoingCall;
use tidings_common::requests::{NodeHandle, OpenService};

#[cfg(feature = "files")]
use crate::{Distributor, DistributorError, RemovedFile};
use crate::{IncomingCall, Node};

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
    /// A node that trusts the realm's key serves only its members. [`tidings::Client::serve`] has
    /// the other defaults, and [`serve_from`](Self::serve_from) names the callers.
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
        self.open_service(realm, procedure, None, within)
    }

    /// Like [`serve`](Self::serve), for the callers that `sources` accepts now. The others get
    /// `NoResponder`, and the service names them in a warning.
    ///
    /// # Errors
    /// As for `serve` and [`tidings::Client::serve_from`].
    pub fn serve_from(
        &self,
        realm: RealmId,
        procedure: &str,
        sources: Sources,
        within: Duration,
    ) -> Result<Service, CallError> {
        self.open_service(realm, procedure, Some(sources), within)
    }

    fn open_service(
        &self,
        realm: RealmId,
        procedure: &str,
        sources: Option<Sources>,
        within: Duration,
    ) -> Result<Service, CallError> {
        #[cfg(feature = "files")]
        tidings_common::node::check_callers(self, realm, sources.as_ref())?;
        let service = OpenService::start(self, realm, procedure, sources)?;
        self.next(within, |client| service.poll_accepted(client));
        service.status().map(|()| Service(service))
    }

    /// Hands out an organisation's group keys until the handle is dropped (feature `files`). The
    /// node must trust the realm's key, and the file must exist: see [`RemovedFile::create`].
    ///
    /// The keys outlast a restart in the folder `FILE.ID.data` beside that file, where `ID` is the
    /// first 16 digits of the node's id. No member gets a key before it is stored. A write that
    /// fails is logged, and repeated every second. The first start needs
    /// [`DistributorConfig::keep_keys`], with the time for which the stations keep facts.
    ///
    /// # Errors
    /// The configuration is invalid, the file cannot be read, or the folder cannot be used.
    #[cfg(feature = "files")]
    pub fn start_distributor(
        &self,
        config: DistributorConfig,
        removed: RemovedFile,
    ) -> Result<Distributor, DistributorError> {
        let store = Distributor::default_store(&self.client_ref(), &removed)?;
        self.start_distributor_with_store(config, removed, store)
    }

    /// Like [`start_distributor`](Self::start_distributor), with the keys in another folder.
    ///
    /// # Errors
    /// As for `start_distributor`.
    #[cfg(feature = "files")]
    pub fn start_distributor_with_store(
        &self,
        config: DistributorConfig,
        removed: RemovedFile,
        store: crate::files::KeyStore,
    ) -> Result<Distributor, DistributorError> {
        let (distributor, writer) =
            Distributor::start_with_store(self.client_ref(), config, removed, store)?;
        let node = self.clone();
        let write_keys = move || {
            while let Some(Some(snapshot)) = node.next(Duration::MAX, |client| writer.poll(client))
            {
                if writer.write(&snapshot).is_none() {
                    std::thread::sleep(tidings_common::KeyWriter::RETRY);
                }
            }
        };
        let thread = std::thread::Builder::new().name("tidings-keys".into());
        let spawned = thread.spawn(write_keys);
        spawned.map_err(|error| DistributorError::Write(error.into()))?;
        Ok(distributor)
    }
}

/// A procedure that a node serves, also after it reconnects. Dropping the handle ends the service.
#[derive(Debug)]
#[must_use = "dropping the handle ends the service"]
pub struct Service(OpenService<Node>);

impl Service {
    /// Waits for the next request. Returns `None` if the timeout expires or the node has closed.
    pub fn next(&self, within: Duration) -> Option<IncomingCall> {
        let (shared, start) = (self.0.node().shared(), Instant::now());
        loop {
            let left = within.saturating_sub(start.elapsed());
            let item = shared.wait(&shared.changed, left, |state| {
                let now = state.driver.connections.now();
                let item = state.client(|client| self.0.next_request(client, now));
                (item.is_some() || state.ended).then_some(item)
            })?;
            if let Some(request) = self.0.incoming(item?) {
                return Some(request);
            }
        }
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
