//! Diallers without raw public keys.

use alloc::vec;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use rustls::RootCertStore;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::verify_tls13_signature;
use rustls::pki_types::UnixTime;
use rustls::server::ParsedCertificate;
use rustls::{DigitallySignedStruct, Error, SignatureScheme};

use super::*;
use crate::crypto::SignError;

/// Like a standard library without its check of the chain. rustls parses the certificate.
#[derive(Debug)]
struct AnyCertificate;

impl ServerCertVerifier for AnyCertificate {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Err(rustls::PeerIncompatible::Tls12NotOffered.into())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        shown: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = default_provider().signature_verification_algorithms;
        verify_tls13_signature(message, shown, signed, &algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        vec![SignatureScheme::ED25519]
    }
}

fn standard(alpn: &[&[u8]]) -> ClientConfig {
    let mut config = client().with_no_client_auth();
    let verifier = Arc::new(AnyCertificate);
    config.dangerous().set_certificate_verifier(verifier);
    config.alpn_protocols = alpn.iter().map(|name| name.to_vec()).collect();
    config
}

/// Runs a handshake, in which the station gets `piece` bytes at a time.
fn dial(config: ClientConfig, station: &mut Session, piece: usize) -> Result<Connection, TlsFault> {
    let Stage::Open(mut node) = dialler(config).stage else {
        panic!("a dialler starts open");
    };
    while node.wants_write() {
        let mut there = Vec::new();
        node.write_tls(&mut there).unwrap();
        for bytes in there.chunks(piece) {
            station.receive(bytes, &mut BytesMut::new())?;
        }
        let back = sent(station);
        let mut back = &back[..];
        while !back.is_empty() {
            node.read_tls(&mut back).unwrap();
            node.process_new_packets().unwrap();
        }
    }
    Ok(node)
}

#[test]
fn the_exporter_has_zeros_for_a_dialler_without_a_key() {
    for piece in [1, usize::MAX] {
        let mut station = tls(2).accept().unwrap();
        let node = dial(standard(&[ALPN]), &mut station, piece).unwrap();
        let context = [[0; 32], *secret(2).node_id().as_bytes()].concat();
        let exporter = node.export_keying_material([0; 32], b"EXPORTER-tidings-v1", Some(&context));
        let expected = Binding::NodesOnly(exporter.unwrap());
        assert_eq!(station.channel(), Some(expected));
    }
}

#[test]
fn the_certificate_has_the_stations_key_and_is_signed_with_it() {
    let node = dial(standard(&[ALPN]), &mut tls(2).accept().unwrap(), 4096).unwrap();
    let [shown] = node.peer_certificates().unwrap() else {
        panic!("one certificate");
    };
    let parsed = ParsedCertificate::try_from(shown).unwrap();
    let key = parsed.subject_public_key_info();
    assert_eq!(key[12..], secret(2).public_key());
    let mut roots = RootCertStore::empty();
    roots.add(shown.clone()).unwrap();
    let algorithms = default_provider().signature_verification_algorithms.all;
    let now = UnixTime::now();
    rustls::client::verify_server_cert_signed_by_trust_anchor(
        &parsed,
        &roots,
        &[],
        now,
        algorithms,
    )
    .unwrap();
}

#[test]
fn a_certificate_needs_the_protocol_too() {
    for alpn in [&[&b"h2"[..]][..], &[]] {
        let mut station = tls(2).accept().unwrap();
        let fault = dial(standard(alpn), &mut station, 4096).err();
        assert_eq!(fault, Some(TlsFault::WrongAlpn));
        assert!(station.wants_write() && station.channel().is_none());
    }
}

#[test]
fn an_offer_of_a_raw_key_never_leads_to_a_certificate() {
    let mut config = standard(&[ALPN]);
    let own = AlwaysResolvesClientRawPublicKeys::new(Odd::of(1).certified());
    config.client_auth_cert_resolver = Arc::new(own);
    let fault = dial(config, &mut tls(2).accept().unwrap(), 4096).err();
    assert_eq!(fault, Some(TlsFault::NoRawKey));
}

#[test]
fn a_station_signs_its_certificate_once_and_retries_after_a_failure() {
    struct FailsFirst(Arc<AtomicUsize>);
    impl Signer for FailsFirst {
        fn profile(&self) -> Profile {
            Profile::ED25519
        }
        fn public_key(&self) -> [u8; 32] {
            secret(2).public_key()
        }
        fn sign(&self, parts: &[&[u8]]) -> Result<[u8; 64], SignError> {
            match self.0.fetch_add(1, Relaxed) {
                0 => Err(SignError),
                _ => secret(2).sign(parts),
            }
        }
    }
    let calls = Arc::new(AtomicUsize::new(0));
    let station = Tls::new(&NodeKey::new(FailsFirst(Arc::clone(&calls)))).unwrap();
    let attempt = || {
        let fault = dial(standard(&[ALPN]), &mut station.accept().unwrap(), 4096).err();
        (fault, calls.load(Relaxed))
    };
    assert_eq!(attempt(), (Some(TlsFault::SignerFailed), 1));
    assert_eq!(attempt(), (None, 3));
    assert_eq!(attempt(), (None, 4));
}
