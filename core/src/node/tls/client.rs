//! Builds the rustls configuration of the side that dials.
//!
//! There are no certificate authorities, so each connection can be pinned to the key of the
//! expected station.

use alloc::sync::Arc;
use alloc::vec;

use rustls::client::{AlwaysResolvesClientRawPublicKeys, Resumption};
use rustls::pki_types::{IpAddr, ServerName};
use rustls::sign::CertifiedKey;
use rustls::{ClientConfig, ConfigBuilder, WantsVersions, version};

use crate::NodeId;
use crate::tls::verifier::Verifier;
use crate::tls::{ALPN, ConfigFault};

/// A configuration that accepts any station, until [`pinned`] names one.
pub(crate) fn config(
    builder: ConfigBuilder<ClientConfig, WantsVersions>,
    key: Arc<CertifiedKey>,
) -> Result<ClientConfig, ConfigFault> {
    let mut config = builder
        .with_protocol_versions(&[&version::TLS13])
        .map_err(|_| ConfigFault::Provider)?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(Verifier { pin: None }))
        .with_client_cert_resolver(Arc::new(AlwaysResolvesClientRawPublicKeys::new(key)));
    config.alpn_protocols = vec![ALPN.to_vec()];
    config.resumption = Resumption::disabled();
    config.enable_sni = false;
    config.enable_early_data = false;
    Ok(config)
}

/// The configuration and the server name for one connection to `station`.
pub(crate) fn pinned(
    config: &ClientConfig,
    station: NodeId,
) -> (ClientConfig, ServerName<'static>) {
    let mut config = config.clone();
    let verifier = Arc::new(Verifier { pin: Some(station) });
    config.dangerous().set_certificate_verifier(verifier);
    // rustls requires a server name. It is neither sent nor checked.
    let name = ServerName::IpAddress(IpAddr::V4([0; 4].into()));
    (config, name)
}
