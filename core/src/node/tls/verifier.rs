//! Authenticates the peer of a TLS handshake by its key, because there are no certificate
//! authorities.
//!
//! The key must be well formed, must be the expected one if the dialler has pinned it, and must
//! have signed the handshake.

use alloc::vec;
use alloc::vec::Vec;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{
    CommonState, DigitallySignedStruct, DistinguishedName, Error, PeerIncompatible, SignatureScheme,
};

use crate::NodeId;
use crate::tls::{ALPN, TlsFault, raw_key};

/// The peer of a finished handshake, provided that it has agreed on the protocol.
pub(crate) fn peer(connection: &CommonState) -> Result<NodeId, TlsFault> {
    check_protocol(connection)?;
    match connection.peer_certificates() {
        Some([shown]) => Ok(raw_key::decode(shown)?.node_id()),
        _ => Err(TlsFault::NoRawKey),
    }
}

pub(crate) fn check_protocol(connection: &CommonState) -> Result<(), TlsFault> {
    match connection.alpn_protocol() {
        Some(ALPN) => Ok(()),
        _ => Err(TlsFault::WrongAlpn),
    }
}

/// Verifies the peer's raw public key, as client or server.
#[derive(Clone, Debug)]
pub(crate) struct Verifier {
    /// The expected peer. `None` accepts any valid key.
    pub(crate) pin: Option<NodeId>,
}

impl Verifier {
    fn judge(&self, carried: &[u8], more: &[CertificateDer<'_>]) -> Result<(), Error> {
        if !more.is_empty() {
            return Err(TlsFault::BadKeyForm.into());
        }
        let key = raw_key::decode(carried)?;
        match self.pin {
            Some(pin) if pin != key.node_id() => Err(TlsFault::WrongStation.into()),
            _ => Ok(()),
        }
    }

    /// Verifies a handshake signature with the core's strict rules.
    fn signed(
        message: &[u8],
        carried: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let key = raw_key::decode(carried)?;
        let good = match <&[u8; 64]>::try_from(signed.signature()) {
            Ok(signature) if signed.scheme == SignatureScheme::ED25519 => {
                key.verify_parts(&[message], signature)
            }
            _ => false,
        };
        match good {
            true => Ok(HandshakeSignatureValid::assertion()),
            false => Err(TlsFault::ProofInvalid.into()),
        }
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.judge(end_entity, intermediates)
            .map(|()| ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Err(PeerIncompatible::Tls12NotOffered.into())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Self::signed(message, cert, dss)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        vec![SignatureScheme::ED25519]
    }

    fn requires_raw_public_keys(&self) -> bool {
        true
    }
}

impl ClientCertVerifier for Verifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.judge(end_entity, intermediates)
            .map(|()| ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Err(PeerIncompatible::Tls12NotOffered.into())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Self::signed(message, cert, dss)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        vec![SignatureScheme::ED25519]
    }

    fn requires_raw_public_keys(&self) -> bool {
        true
    }
}
