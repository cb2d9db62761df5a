//! The self-signed certificate that carries a station's key (WIRE.md section 8.1).
//!
//! It serves a client whose TLS library offers no raw public keys. Such a client reads only the
//! key. So every other part is a constant, and the certificate is a template in DER (RFC 5280) with
//! places for the key and the signature.

use alloc::vec;
use std::sync::Arc;

use rustls::sign::CertifiedKey;

use crate::crypto::Signer;
use crate::tls::{NodeKey, TlsFault, raw_key};

/// The tag and the length of the `Certificate`, and of its `TBSCertificate`.
const OUTER: &[u8] = b"\x30\x81\xe1";
const SIGNED: &[u8] = b"\x30\x81\x94";
const VERSION_3: &[u8] = b"\xa0\x03\x02\x01\x02";
/// A positive integer of 16 bytes. The other 15 come from the key, because some libraries refuse
/// two certificates with the same issuer and serial number.
const SERIAL_HEAD: &[u8] = b"\x02\x10\x01";
const SERIAL_TAIL: usize = 15;
const ED25519: &[u8] = b"\x30\x05\x06\x03\x2b\x65\x70";
/// `CN=tidings`, as the issuer and as the subject.
const NAME: &[u8] = b"\x30\x12\x31\x10\x30\x0e\x06\x03\x55\x04\x03\x0c\x07tidings";
/// From 1970 to the date that means "no expiry".
const VALIDITY: &[u8] = b"\x30\x20\x17\x0d700101000000Z\x18\x0f99991231235959Z";
/// A bit string of 64 whole bytes.
const SIGNATURE_HEAD: &[u8] = b"\x03\x41\x00";

/// Signs the certificate of `signer`.
pub(crate) fn certified(signer: &NodeKey) -> Result<Arc<CertifiedKey>, TlsFault> {
    let public = signer.public_key();
    let signed = [
        SIGNED,
        VERSION_3,
        SERIAL_HEAD,
        public.split_at(SERIAL_TAIL).0,
        ED25519,
        NAME,
        VALIDITY,
        NAME,
        &raw_key::encode(&public),
    ]
    .concat();
    let signature = signer.sign(&[&signed]).or(Err(TlsFault::SignerFailed))?;
    let certificate = [OUTER, &signed, ED25519, SIGNATURE_HEAD, &signature].concat();
    let chain = vec![certificate.into()];
    Ok(Arc::new(CertifiedKey::new(chain, Arc::new(signer.clone()))))
}
