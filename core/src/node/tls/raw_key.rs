//! Lets rustls authenticate with a [`NodeKey`] instead of a certificate, by encoding it as a raw
//! public key (RFC 7250).

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;

use rustls::pki_types::SubjectPublicKeyInfoDer;
use rustls::sign::CertifiedKey;
use rustls::{Error, SignatureAlgorithm, SignatureScheme};

use crate::NodeId;
use crate::crypto::{Profile, PublicKey, SignError, Signer};
use crate::tls::{ConfigFault, NodeKey, TlsFault};

/// The SubjectPublicKeyInfo prefix of an Ed25519 key (RFC 8410).
const SPKI_HEAD: [u8; 12] = [
    0x30, 0x2a, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x03, 0x21, 0x00,
];

/// Encodes a key as a SubjectPublicKeyInfo.
pub(crate) fn encode(key: &[u8; 32]) -> Vec<u8> {
    [&SPKI_HEAD[..], key].concat()
}

/// Decodes an Ed25519 key, which must be canonical and not of small order.
pub(crate) fn decode(carried: &[u8]) -> Result<PublicKey, TlsFault> {
    let key = carried
        .strip_prefix(&SPKI_HEAD)
        .and_then(|key| key.try_into().ok())
        .ok_or(TlsFault::BadKeyForm)?;
    PublicKey::decode(Profile::ED25519, key).map_err(|_| TlsFault::BadKeyForm)
}

impl NodeKey {
    /// The key's id, and the form in which rustls presents it.
    pub(crate) fn certified(&self) -> Result<(NodeId, Arc<CertifiedKey>), ConfigFault> {
        if self.profile != Profile::ED25519 {
            return Err(ConfigFault::Profile);
        }
        let key = PublicKey::decode(self.profile, &self.public).or(Err(ConfigFault::BadKeyForm))?;
        let carried = Vec::from([encode(&self.public).into()]);
        let certified = CertifiedKey::new(carried, Arc::new(self.clone()));
        Ok((key.node_id(), Arc::new(certified)))
    }
}

impl rustls::sign::SigningKey for NodeKey {
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn rustls::sign::Signer>> {
        let both = offered.contains(&SignatureScheme::ED25519);
        both.then(|| Box::new(self.clone()) as Box<dyn rustls::sign::Signer>)
    }

    fn public_key(&self) -> Option<SubjectPublicKeyInfoDer<'_>> {
        Some(encode(&self.public).into())
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        SignatureAlgorithm::ED25519
    }
}

impl rustls::sign::Signer for NodeKey {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, Error> {
        match Signer::sign(self, &[message]) {
            Ok(signature) => Ok(signature.to_vec()),
            Err(SignError) => Err(TlsFault::SignerFailed.into()),
        }
    }

    fn scheme(&self) -> SignatureScheme {
        SignatureScheme::ED25519
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::*;
    use crate::crypto::SecretKey;

    #[test]
    fn a_key_is_carried_and_read_again() {
        let key = SecretKey::from_seed([3; 32]);
        let carried = encode(&key.public_key());
        assert_eq!(carried.len(), 44);
        assert_eq!(decode(&carried).unwrap().node_id(), key.node_id());
    }

    #[test]
    fn malformed_and_small_order_keys_are_rejected() {
        let key = SecretKey::from_seed([3; 32]).public_key();
        let mut identity = [0; 32];
        identity[0] = 1;
        let mut not_canonical = [0xff; 32];
        not_canonical[31] = 0x7f;
        let long = [encode(&key), vec![0]].concat();
        let mut other_curve = encode(&key);
        // X25519 instead of Ed25519.
        other_curve[8] = 0x6e;
        let bad = [
            encode(&identity),
            encode(&[0; 32]),
            encode(&not_canonical),
            long,
            other_curve,
            key.to_vec(),
            Vec::new(),
        ];
        for carried in bad {
            assert_eq!(decode(&carried).unwrap_err(), TlsFault::BadKeyForm);
        }
    }
}
