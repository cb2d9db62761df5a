//! Signed objects and their domain separation labels (WIRE.md section 5).

#[cfg(feature = "alloc")]
use alloc::vec::Vec;

use super::cbor::{Counter, Reader, Sink, Writer};
use crate::code::ObjectFault;
use crate::crypto::{Profile, PublicKey, SEPARATOR, SignError, Signer};

/// The signature label for publications.
pub const PUBLICATION_LABEL: &str = "TIDINGS-PUBLICATION-V1";
/// The signature label for the dialling side's handshake proof.
pub const CONNECT_PROOF_LABEL: &str = "TIDINGS-CONNECT-PROOF-V1";
/// The signature label for the accepting side's handshake proof.
pub const HELLO_PROOF_LABEL: &str = "TIDINGS-HELLO-PROOF-V1";
/// The signature label for records.
pub const RECORD_LABEL: &str = "TIDINGS-RECORD-V1";
/// The signature label for requests.
pub const REQUEST_LABEL: &str = "TIDINGS-REQUEST-V1";
/// The signature label for replies.
pub const REPLY_LABEL: &str = "TIDINGS-REPLY-V1";
/// The signature label for grants.
pub const GRANT_LABEL: &str = "TIDINGS-GRANT-V1";

/// A signed object's three parts, not yet verified.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Object<'a> {
    /// The whole map.
    pub bytes: &'a [u8],
    /// The signer's encoded public key.
    pub key: &'a [u8],
    /// The signed bytes ("to be signed").
    pub tbs: &'a [u8],
    /// The signature.
    pub signature: &'a [u8],
}

impl<'a> Object<'a> {
    /// Parses a canonical map of exactly three byte strings: `key`, `tbs` and `signature`.
    ///
    /// # Errors
    /// `malformed` for any other input.
    pub fn parse(bytes: &'a [u8]) -> Result<Self, ObjectFault> {
        Self::split(bytes).ok_or(ObjectFault::Malformed)
    }

    fn split(bytes: &'a [u8]) -> Option<Self> {
        let mut reader = Reader::new(bytes);
        reader.map().filter(|entries| *entries == 3)?;
        let key = reader.field("key")?.bytes()?;
        let tbs = reader.field("tbs")?.bytes()?;
        let signature = reader.field("signature")?.bytes()?;
        // An overlong head or a trailing byte makes the input longer than the canonical form.
        let mut canonical = Counter::default();
        write_parts(&mut canonical, key, tbs, signature);
        (canonical.0 == bytes.len()).then_some(Self {
            bytes,
            key,
            tbs,
            signature,
        })
    }

    /// Checks the lengths of the key and the signature.
    ///
    /// # Errors
    /// `bad_key_form` for the key, `malformed` for the signature.
    #[inline]
    pub(crate) fn key_and_signature(&self) -> Result<(&'a [u8; 32], &'a [u8; 64]), ObjectFault> {
        let key = self.key.try_into().ok().ok_or(ObjectFault::BadKeyForm)?;
        let signature = self.signature.try_into().ok();
        Ok((key, signature.ok_or(ObjectFault::Malformed)?))
    }

    /// Decodes the signer's key.
    ///
    /// # Errors
    /// `bad_key_form`.
    pub fn decode_key(&self, profile: Profile) -> Result<PublicKey, ObjectFault> {
        let bytes = self.key.try_into().ok();
        bytes
            .and_then(|bytes| PublicKey::decode(profile, bytes).ok())
            .ok_or(ObjectFault::BadKeyForm)
    }

    /// Verifies the signature and returns the signer's key.
    ///
    /// # Errors
    /// In order: `bad_key_form`, `malformed` if the signature is not 64 bytes, `signature_invalid`.
    pub fn verify(&self, profile: Profile, label: &str) -> Result<PublicKey, ObjectFault> {
        let key = self.decode_key(profile)?;
        self.verify_with(&key, label)?;
        Ok(key)
    }

    /// Verifies the signature. `key` must be the decoded form of `self.key`.
    pub(crate) fn verify_with(&self, key: &PublicKey, label: &str) -> Result<(), ObjectFault> {
        let signature = self.signature.try_into().ok();
        let signature = signature.ok_or(ObjectFault::Malformed)?;
        match key.verify(label, self.tbs, signature) {
            true => Ok(()),
            false => Err(ObjectFault::SignatureInvalid),
        }
    }

    /// Runs [`verify`](Self::verify), then checks that `tbs` is a canonical map whose `alg` matches
    /// the profile.
    ///
    /// # Errors
    /// Returns the first check that fails.
    pub fn open(&self, profile: Profile, label: &str) -> Result<PublicKey, ObjectFault> {
        let key = self.verify(profile, label)?;
        if super::cbor::check(self.tbs, false).is_err() {
            return Err(ObjectFault::Malformed);
        }
        let mut alg = None;
        let entries = Reader::new(self.tbs).entries();
        let mut entries = entries.ok_or(ObjectFault::Malformed)?;
        while let Some(entry) = entries.next_entry() {
            let (name, value) = entry.ok_or(ObjectFault::Malformed)?;
            if name == b"alg" {
                alg = value.text();
            }
        }
        if alg.ok_or(ObjectFault::Malformed)? != profile.alg() {
            return Err(ObjectFault::AlgMismatch);
        }
        Ok(key)
    }
}

/// Appends the object made of three parts.
pub fn write_object<S: Sink + ?Sized>(
    out: &mut S,
    key: &[u8; 32],
    tbs: &[u8],
    signature: &[u8; 64],
) {
    write_parts(out, key, tbs, signature);
}

fn write_parts<S: Sink + ?Sized>(out: &mut S, key: &[u8], tbs: &[u8], signature: &[u8]) {
    let w = &mut Writer::new(out);
    w.map(3).text("key").bytes(key);
    w.text("tbs").bytes(tbs);
    w.text("signature").bytes(signature);
}

/// Appends a signed object. The `tbs` closure must append exactly `tbs_len` bytes.
#[cfg(feature = "alloc")]
pub(crate) fn sign_object<E: From<SignError>>(
    out: &mut Vec<u8>,
    signer: &dyn Signer,
    label: &str,
    tbs_len: usize,
    tbs: impl FnOnce(&mut Vec<u8>) -> Result<(), E>,
) -> Result<(), E> {
    let mark = out.len();
    let key = signer.public_key();
    let w = &mut Writer::new(out);
    w.map(3).text("key").bytes(&key);
    w.text("tbs").bytes_head(tbs_len);
    let start = out.len();
    let signed = tbs(out).and_then(|()| {
        let written = out.get(start..).unwrap_or_default();
        Ok(sign_tbs(signer, &key, label, written)?)
    });
    match signed {
        Ok(signature) => {
            Writer::new(out).text("signature").bytes(&signature);
            Ok(())
        }
        Err(error) => {
            out.truncate(mark);
            Err(error)
        }
    }
}

/// Signs label ‖ 00 ‖ SHA-384(key) ‖ tbs.
///
/// # Errors
/// When the signer cannot sign.
pub fn sign_tbs(
    signer: &dyn Signer,
    key: &[u8; 32],
    label: &str,
    tbs: &[u8],
) -> Result<[u8; 64], SignError> {
    use sha2::{Digest, Sha384};
    let hash: [u8; 48] = Sha384::digest(key).into();
    signer.sign(&[label.as_bytes(), SEPARATOR, &hash, tbs])
}

#[cfg(test)]
mod tests;
