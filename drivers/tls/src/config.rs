//! The rustls client and server configurations of a node.

use std::sync::Arc;

use rustls::crypto::CryptoProvider;
use rustls::server::{ClientHello, NoServerSessionStorage, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use rustls::{ClientConfig, ClientConnection, ServerConfig, ServerConnection, version};
use tidings::NodeId;

#[cfg(target_family = "wasm")]
use crate::portable::provider;
use crate::session::Session;
use crate::verifier::Verifier;
use crate::{ALPN, ConfigFault, NodeKey, TlsFault, client};

/// The TLS configuration of a node or station. Cloning is cheap.
#[derive(Clone, Debug)]
pub struct Tls {
    id: NodeId,
    client: ClientConfig,
    server: Arc<ServerConfig>,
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
        let (id, certified) = key.certified()?;
        let provider = Arc::new(provider);
        let builder = ClientConfig::builder_with_provider(Arc::clone(&provider));
        let client = client::config(builder, Arc::clone(&certified))?;

        let mut server = ServerConfig::builder_with_provider(provider)
            .with_protocol_versions(&[&version::TLS13])
            .map_err(|_| ConfigFault::Provider)?
            .with_client_cert_verifier(Arc::new(Verifier { pin: None }))
            .with_cert_resolver(Arc::new(RequireAlpn(certified)));
        server.alpn_protocols = vec![ALPN.to_vec()];
        server.session_storage = Arc::new(NoServerSessionStorage {});
        server.send_tls13_tickets = 0;
        server.max_early_data_size = 0;

        Ok(Self {
            id,
            client,
            server: Arc::new(server),
        })
    }

    /// This side's id.
    pub fn id(&self) -> NodeId {
        self.id
    }

    /// Creates a client session that accepts only `station`.
    ///
    /// # Errors
    /// The operating system's random source failed.
    pub fn dial(&self, station: NodeId) -> Result<Session, TlsFault> {
        let (config, name) = client::pinned(&self.client, station);
        let connection = ClientConnection::new(Arc::new(config), name);
        connection
            .map(|connection| Session::new(connection.into(), self.id))
            .map_err(|error| TlsFault::of(&error))
    }

    /// Creates a server session that accepts any node that proves possession of its key.
    ///
    /// # Errors
    /// The operating system's random source failed.
    pub fn accept(&self) -> Result<Session, TlsFault> {
        ServerConnection::new(Arc::clone(&self.server))
            .map(|connection| Session::new(connection.into(), self.id))
            .map_err(|error| TlsFault::of(&error))
    }
}

/// Presents the station's key only to clients that offer ALPN. rustls rejects a wrong protocol, but
/// would accept a client that offers none. Without a key it sends a fatal alert and signs nothing.
#[derive(Debug)]
struct RequireAlpn(Arc<CertifiedKey>);

impl ResolvesServerCert for RequireAlpn {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        hello.alpn().map(|_| Arc::clone(&self.0))
    }

    fn only_raw_public_keys(&self) -> bool {
        true
    }
}

/// The key exchanges and ciphers, best first.
#[cfg(not(target_family = "wasm"))]
fn provider() -> CryptoProvider {
    use rustls::crypto::aws_lc_rs;

    CryptoProvider {
        kx_groups: vec![
            aws_lc_rs::kx_group::X25519MLKEM768,
            aws_lc_rs::kx_group::X25519,
        ],
        ..aws_lc_rs::default_provider()
    }
}
