//! Starts TLS on a side connection, with the certificates that the shared connection uses.
//! async-nats keeps its own configuration private.

use std::path::Path;
use std::sync::Arc;

use async_nats::Error;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::task::spawn_blocking;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::crypto::{CryptoProvider, aws_lc_rs};
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use tokio_rustls::rustls::{ClientConfig, RootCertStore};

use crate::connection::Connection;

/// The server needs a certificate for `host`.
pub(super) async fn connect<S: AsyncRead + AsyncWrite + Unpin>(
    settings: &Connection,
    host: &str,
    socket: S,
) -> Result<TlsStream<S>, Error> {
    let (name, settings) = (ServerName::try_from(host.to_owned())?, settings.clone());
    let config = spawn_blocking(move || config(&settings)).await??;
    let connector = TlsConnector::from(Arc::new(config));
    Ok(connector.connect(name, socket).await?)
}

fn config(settings: &Connection) -> Result<ClientConfig, Error> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(match &settings.root_certificates {
        Some(file) => certificates(file)?,
        None => rustls_native_certs::load_native_certs().certs,
    });
    let provider = CryptoProvider::get_default().cloned();
    let provider = provider.unwrap_or_else(|| Arc::new(aws_lc_rs::default_provider()));
    let builder = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()?
        .with_root_certificates(roots);
    let Some((chain, key)) = &settings.client_certificate else {
        return Ok(builder.with_no_client_auth());
    };
    // The parser's error could quote the key.
    let key = PrivateKeyDer::from_pem_file(key).or(Err("cannot read the key for TLS"))?;
    Ok(builder.with_client_auth_cert(certificates(chain)?, key)?)
}

fn certificates(file: &Path) -> Result<Vec<CertificateDer<'static>>, Error> {
    let read = CertificateDer::pem_file_iter(file).and_then(Iterator::collect);
    read.map_err(|_| format!("cannot read the certificates in {}", file.display()).into())
}
