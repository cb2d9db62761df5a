//! `Tls`, the configuration that a node or a station builds once from its key, and then uses to
//! dial or accept each TLS session.

use alloc::boxed::Box;
use std::sync::Arc;

use rustls::crypto::CryptoProvider;
use rustls::{ClientConfig, ClientConnection};

use crate::NodeId;
#[cfg(not(feature = "tls-aws-lc"))]
use crate::tls::portable::provider;
use crate::tls::server::{Hello, Server};
use crate::tls::session::Session;
use crate::tls::{ConfigFault, NodeKey, TlsFault, client};

/// The TLS configuration of a node or station. Cloning is cheap.
#[derive(Clone, Debug)]
pub struct Tls {
    dialler: Dialler,
    server: Arc<Server>,
}

impl Tls {
    /// Creates a configuration that authenticates with `key`.
    ///
    /// # Errors
    /// [`ConfigFault`].
    pub fn new(key: &NodeKey) -> Result<Self, ConfigFault> {
        Self::with_provider(key, provider())
    }

    pub(crate) fn with_provider(
        key: &NodeKey,
        provider: CryptoProvider,
    ) -> Result<Self, ConfigFault> {
        let provider = Arc::new(provider);
        let dialler = Dialler::with_provider(key, Arc::clone(&provider))?;
        let (_, certified) = key.certified()?;
        let server = Arc::new(Server::new(key, certified, provider)?);
        Ok(Self { dialler, server })
    }

    /// This side's id.
    pub fn id(&self) -> NodeId {
        self.dialler.id
    }

    /// Creates a client session that accepts only `station`.
    ///
    /// # Errors
    /// The operating system's random source failed.
    pub fn dial(&self, station: NodeId) -> Result<Session, TlsFault> {
        self.dialler.dial(station)
    }

    /// Creates a server session. It accepts any node that proves possession of its key, and gives
    /// [`Binding::NodesOnly`](crate::Binding::NodesOnly) for a dialler without raw public keys.
    /// In WebAssembly its handshake fails, because the portable provider can only dial.
    ///
    /// # Errors
    /// None at present. [`Session::receive`] reports a failure of the random source.
    pub fn accept(&self) -> Result<Session, TlsFault> {
        let hello = Hello::new(Arc::clone(&self.server));
        Ok(Session::awaiting(Box::new(hello), self.id()))
    }
}

/// The half that dials. An endpoint needs no more, so a page does not download the other.
#[derive(Clone, Debug)]
pub(crate) struct Dialler {
    id: NodeId,
    client: ClientConfig,
}

impl Dialler {
    pub(crate) fn new(key: &NodeKey) -> Result<Self, ConfigFault> {
        Self::with_provider(key, Arc::new(provider()))
    }

    fn with_provider(key: &NodeKey, provider: Arc<CryptoProvider>) -> Result<Self, ConfigFault> {
        let (id, certified) = key.certified()?;
        let client = client::config(ClientConfig::builder_with_provider(provider), certified)?;
        Ok(Self { id, client })
    }

    pub(crate) fn dial(&self, station: NodeId) -> Result<Session, TlsFault> {
        let (config, name) = client::pinned(&self.client, station);
        let connection = ClientConnection::new(Arc::new(config), name);
        connection
            .map(|connection| Session::new(connection.into(), self.id))
            .map_err(|error| TlsFault::of(&error))
    }
}

/// The key exchanges and ciphers, best first.
#[cfg(feature = "tls-aws-lc")]
fn provider() -> CryptoProvider {
    use rustls::crypto::aws_lc_rs;

    CryptoProvider {
        kx_groups: alloc::vec![
            aws_lc_rs::kx_group::X25519MLKEM768,
            aws_lc_rs::kx_group::X25519,
        ],
        ..aws_lc_rs::default_provider()
    }
}
