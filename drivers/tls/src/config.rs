//! The rustls client and server configurations of a node.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use rustls::client::{AlwaysResolvesClientRawPublicKeys, Resumption};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::server::{ClientHello, NoServerSessionStorage, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use rustls::{ClientConfig, ClientConnection, ServerConfig, ServerConnection, version};
use tidings::NodeId;
use tidings::crypto::{Profile, PublicKey, Signer};

use crate::key::encode;
#[cfg(target_family = "wasm")]
use crate::portable::provider;
use crate::session::Session;
use crate::verifier::Verifier;
use crate::{ALPN, NodeKey, TlsFault};

/// Why a key cannot be used for TLS.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ConfigFault {
    /// The public key is not canonical or has small order. Generate a new key.
    BadKeyForm,
    /// The key's profile is not `ed25519`.
    Profile,
    /// The crypto provider was built without TLS 1.3.
    Provider,
}

impl fmt::Display for ConfigFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::BadKeyForm => "the signer's public key is not a well-formed ed25519 key",
            Self::Profile => "TLS needs a signer with the ed25519 profile",
            Self::Provider => "the crypto provider does not support TLS 1.3",
        })
    }
}

impl core::error::Error for ConfigFault {}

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
        if key.profile() != Profile::ED25519 {
            return Err(ConfigFault::Profile);
        }
        let public = Signer::public_key(key);
        let id = PublicKey::decode(Profile::ED25519, &public)
            .map_err(|_| ConfigFault::BadKeyForm)?
            .node_id();
        let carried = CertificateDer::from(encode(&public));
        let certified = Arc::new(CertifiedKey::new(vec![carried], Arc::new(key.clone())));
        let provider = Arc::new(provider);
        let any_peer = Arc::new(Verifier { pin: None });

        let mut client = ClientConfig::builder_with_provider(Arc::clone(&provider))
            .with_protocol_versions(&[&version::TLS13])
            .map_err(|_| ConfigFault::Provider)?
            .dangerous()
            .with_custom_certificate_verifier(any_peer.clone())
            .with_client_cert_resolver(Arc::new(AlwaysResolvesClientRawPublicKeys::new(
                certified.clone(),
            )));
        client.alpn_protocols = vec![ALPN.to_vec()];
        client.resumption = Resumption::disabled();
        client.enable_sni = false;
        client.enable_early_data = false;

        let mut server = ServerConfig::builder_with_provider(provider)
            .with_protocol_versions(&[&version::TLS13])
            .map_err(|_| ConfigFault::Provider)?
            .with_client_cert_verifier(any_peer)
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
        let mut config = self.client.clone();
        let pinned = Arc::new(Verifier { pin: Some(station) });
        config.dangerous().set_certificate_verifier(pinned);
        // rustls requires a server name. It is neither sent nor checked.
        let name = ServerName::from(IpAddr::V4(Ipv4Addr::UNSPECIFIED));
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
