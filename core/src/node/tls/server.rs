//! The station's side of a TLS handshake.
//!
//! The station shows a raw public key if the dialler's `client_hello` offers that, and otherwise a
//! self-signed certificate. It therefore reads the hello first, and then chooses one of two rustls
//! configurations.

use alloc::vec;
use std::fmt;
use std::sync::{Arc, OnceLock};

use rustls::crypto::CryptoProvider;
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{
    AcceptedAlert, Acceptor, CertificateType, ClientHello, NoClientAuth, NoServerSessionStorage,
    ResolvesServerCert,
};
use rustls::sign::CertifiedKey;
use rustls::{Error, ServerConfig, version};

use crate::tls::session::{Greeted, Greeting, Refusal};
use crate::tls::verifier::Verifier;
use crate::tls::{ALPN, ConfigFault, NodeKey, TlsFault, certificate};

/// A station's two rustls configurations.
#[derive(Debug)]
pub(crate) struct Server {
    key: NodeKey,
    raw_keys: Arc<ServerConfig>,
    /// It costs a signature, so it is made when the first dialler needs it.
    certificate: OnceLock<Arc<ServerConfig>>,
}

impl Server {
    pub(crate) fn new(
        key: &NodeKey,
        raw: Arc<CertifiedKey>,
        provider: Arc<CryptoProvider>,
    ) -> Result<Self, ConfigFault> {
        let verifier = Arc::new(Verifier { pin: None });
        let raw_keys = config(provider, verifier, raw).or(Err(ConfigFault::Provider))?;
        Ok(Self {
            key: key.clone(),
            raw_keys,
            certificate: OnceLock::new(),
        })
    }

    fn with_certificate(&self) -> Result<Arc<ServerConfig>, TlsFault> {
        if let Some(made) = self.certificate.get() {
            return Ok(Arc::clone(made));
        }
        let provider = Arc::clone(self.raw_keys.crypto_provider());
        let shown = certificate::certified(&self.key)?;
        let made = config(provider, Arc::new(NoClientAuth), shown);
        let made = made.map_err(|error| TlsFault::of(&error))?;
        Ok(Arc::clone(self.certificate.get_or_init(|| made)))
    }
}

/// Both sides show raw public keys if `verifier` asks for one.
fn config(
    provider: Arc<CryptoProvider>,
    verifier: Arc<dyn ClientCertVerifier>,
    shown: Arc<CertifiedKey>,
) -> Result<Arc<ServerConfig>, Error> {
    let is_raw = verifier.requires_raw_public_keys();
    let mut config = ServerConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&version::TLS13])?
        .with_client_cert_verifier(verifier)
        .with_cert_resolver(Arc::new(RequireAlpn { shown, is_raw }));
    config.alpn_protocols = vec![ALPN.to_vec()];
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    config.max_early_data_size = 0;
    Ok(Arc::new(config))
}

/// Presents the station's key only to clients that offer ALPN. rustls rejects a wrong protocol, but
/// would accept a client that offers none. Without a key it sends a fatal alert and signs nothing.
#[derive(Debug)]
struct RequireAlpn {
    shown: Arc<CertifiedKey>,
    is_raw: bool,
}

impl ResolvesServerCert for RequireAlpn {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        hello.alpn().map(|_| Arc::clone(&self.shown))
    }

    fn only_raw_public_keys(&self) -> bool {
        self.is_raw
    }
}

/// One connection whose `client_hello` is incomplete.
pub(crate) struct Hello {
    server: Arc<Server>,
    acceptor: Acceptor,
}

impl Hello {
    pub(crate) fn new(server: Arc<Server>) -> Self {
        let acceptor = Acceptor::default();
        Self { server, acceptor }
    }
}

impl Greeting for Hello {
    fn read(&mut self, bytes: &mut &[u8]) -> Result<Option<Greeted>, Refusal> {
        if !matches!(self.acceptor.read_tls(bytes), Ok(1..)) {
            return Err(TlsFault::Protocol.into());
        }
        let Some(accepted) = self.acceptor.accept().map_err(refusal)? else {
            return Ok(None);
        };
        let proves_peer = offers_raw_keys(&accepted.client_hello());
        let config = match proves_peer {
            true => Arc::clone(&self.server.raw_keys),
            false => self.server.with_certificate()?,
        };
        let connection = accepted.into_connection(config).map_err(refusal)?;
        Ok(Some(Greeted {
            connection: connection.into(),
            proves_peer,
        }))
    }
}

impl fmt::Debug for Hello {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Hello")
    }
}

/// A dialler that offers them in one direction only is refused, rather than left unauthenticated.
fn offers_raw_keys(hello: &ClientHello<'_>) -> bool {
    let lists = [hello.server_cert_types(), hello.client_cert_types()];
    let mut offered = lists.into_iter().flatten().flatten();
    offered.any(|kind| *kind == CertificateType::RawPublicKey)
}

fn refusal((error, mut alert): (Error, AcceptedAlert)) -> Refusal {
    let mut refusal = Refusal::from(TlsFault::of(&error));
    // This writes to memory and cannot fail.
    alert.write_all(&mut refusal.alert).unwrap_or_default();
    refusal
}
