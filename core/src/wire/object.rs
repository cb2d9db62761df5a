//! Signs and verifies *objects*, the envelope of publications, records and other signed data
//! (WIRE.md section 5).
//!
//! An object has a public key, the bytes to be signed (`tbs`) and a signature. Each kind is signed
//! under its own label, so that a signature for one kind is never valid for another.

#[cfg(feature = "alloc")]
use alloc::vec::Vec;

use super::BatchProof;
use super::cbor::{Counter, Fields, Reader, Sink, Writer};
use crate::PublicationHash;
use crate::code::ObjectFault;
use crate::crypto::{Profile, PublicKey, SEPARATOR, SignError, Signer};

/// The signature label for publications.
pub const PUBLICATION_LABEL: &str = "TIDINGS-PUBLICATION-V1";
/// The signature label for the root of a batch of publications.
pub const BATCH_LABEL: &str = "TIDINGS-BATCH-V1";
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
/// The label of a context that the requests of one caller share.
pub const SHARED_CONTEXT_LABEL: &str = "TIDINGS-SHARED-CONTEXT-V1";
/// The label of the id by which such requests name their target's key.
pub const SHARED_KEY_LABEL: &str = "TIDINGS-SHARED-KEY-V1";
/// The signature label for grants.
pub const GRANT_LABEL: &str = "TIDINGS-GRANT-V1";
/// The signature label for passes.
pub const PASS_LABEL: &str = "TIDINGS-PASS-V1";

/// A signed object's three parts, not yet verified.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Object<'a> {
    /// The whole map.
    pub bytes: &'a [u8],
    /// The signer's encoded public key.
    pub key: &'a [u8],
    /// The signed bytes ("to be signed").
    pub tbs: &'a [u8],
    /// The signature. In a batch-signed publication, the [`BatchProof`] follows its 64 bytes.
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

    #[cfg_attr(for_speed, inline(always))]
    pub(super) fn split(bytes: &'a [u8]) -> Option<Self> {
        let mut fields = Fields::new(bytes)?;
        let object = Self {
            bytes,
            key: fields.value("key")?.bytes()?,
            tbs: fields.value("tbs")?.bytes()?,
            signature: fields.value("signature")?.bytes()?,
        };
        fields.finish().map(|()| object)
    }

    /// Returns whether anything follows the 64 bytes of the signature.
    #[cfg(feature = "alloc")]
    pub(crate) fn is_batch_signed(&self) -> bool {
        self.signature.len() > 64
    }

    /// The length that the object has with a single signature.
    #[cfg(feature = "alloc")]
    pub(crate) fn single_len(&self) -> usize {
        object_len(self.tbs.len(), 64)
    }

    /// Returns the key and the [`signature_id`](super::Publication::signature_id).
    ///
    /// # Errors
    /// `bad_key_form` for the key, `malformed` for the signature.
    #[cfg(feature = "alloc")]
    #[inline]
    pub(crate) fn key_and_signature_id(&self) -> Result<(&'a [u8; 32], [u8; 64]), ObjectFault> {
        let key = self.key_bytes()?;
        let (signature, batch) = self.signature_parts()?;
        Ok((key, signature_id(signature, batch.map(|at| at.index()))))
    }

    #[inline]
    pub(super) fn key_bytes(&self) -> Result<&'a [u8; 32], ObjectFault> {
        self.key.try_into().map_err(|_| ObjectFault::BadKeyForm)
    }

    #[inline]
    pub(super) fn signature_parts(
        &self,
    ) -> Result<(&'a [u8; 64], Option<BatchProof<'a>>), ObjectFault> {
        use ObjectFault::Malformed;

        match self.signature.split_first_chunk().ok_or(Malformed)? {
            (signature, []) => Ok((signature, None)),
            (signature, proof) => Ok((signature, Some(BatchProof::parse(proof).ok_or(Malformed)?))),
        }
    }

    /// Decodes the signer's key.
    ///
    /// # Errors
    /// `bad_key_form`.
    pub fn decode_key(&self, profile: Profile) -> Result<PublicKey, ObjectFault> {
        PublicKey::decode(profile, self.key_bytes()?).map_err(|_| ObjectFault::BadKeyForm)
    }

    /// Verifies the signature and returns the signer's key.
    ///
    /// A batch signature is accepted under [`PUBLICATION_LABEL`] only.
    ///
    /// # Errors
    /// In order: `bad_key_form`, `malformed` for the form of the signature, `signature_invalid`.
    pub fn verify(&self, profile: Profile, label: &str) -> Result<PublicKey, ObjectFault> {
        let key = self.decode_key(profile)?;
        self.verify_with(&key, label)?;
        Ok(key)
    }

    /// Verifies the signature. `key` must be the decoded form of `self.key`.
    pub(crate) fn verify_with(&self, key: &PublicKey, label: &str) -> Result<(), ObjectFault> {
        let valid = match self.signature_parts()? {
            (signature, None) => key.verify(label, self.tbs, signature),
            (signature, Some(proof)) if label == PUBLICATION_LABEL => {
                let root = proof.root(&PublicationHash::of_tbs(self.tbs));
                proof
                    .signed_root(key.as_bytes(), signature, root)
                    .verify(key)
            }
            (_, Some(_)) => return Err(ObjectFault::Malformed),
        };
        valid.then_some(()).ok_or(ObjectFault::SignatureInvalid)
    }

    /// Runs [`verify`](Self::verify), then checks that `tbs` is a canonical map whose `alg` matches
    /// the profile.
    ///
    /// # Errors
    /// Returns the first check that fails.
    pub fn open(&self, profile: Profile, label: &str) -> Result<PublicKey, ObjectFault> {
        let key = self.verify(profile, label)?;
        self.check_alg(profile)?;
        Ok(key)
    }

    /// Checks that `tbs` is a canonical map whose `alg` matches the profile.
    pub(crate) fn check_alg(&self, profile: Profile) -> Result<(), ObjectFault> {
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
        Ok(())
    }
}

/// Mixes the leaf index into a signature that a whole batch shares.
#[inline]
pub(super) fn signature_id(signature: &[u8; 64], index: Option<u8>) -> [u8; 64] {
    let mut id = *signature;
    // The changed byte belongs to R, so the result cannot be another valid signature of the key.
    id[0] ^= index.map_or(0, |index| index + 1);
    id
}

/// Appends the object made of three parts.
pub fn write_object<S: Sink + ?Sized>(
    out: &mut S,
    key: &[u8; 32],
    tbs: &[u8],
    signature: &[u8; 64],
) {
    write_front(out, key, tbs.len());
    Writer::new(out).raw(tbs).text("signature").bytes(signature);
}

/// Appends an object up to the contents of `tbs`.
pub(super) fn write_front<S: Sink + ?Sized>(out: &mut S, key: &[u8; 32], tbs_len: usize) {
    let w = &mut Writer::new(out);
    w.map(3).text("key").bytes(key);
    w.text("tbs").bytes_head(tbs_len);
}

/// Appends the `signature` of a batch-signed object up to its path, which has `path_len` bytes.
#[cfg(feature = "alloc")]
#[inline]
pub(super) fn write_batch_signature<S: Sink + ?Sized>(
    out: &mut S,
    signature: &[u8; 64],
    [index, count]: [usize; 2],
    path_len: usize,
) {
    let w = &mut Writer::new(out);
    w.text("signature")
        .bytes_head(signature.len() + 2 + path_len);
    w.raw(signature).raw(&[index as u8, count as u8]);
}

/// Returns the length of an object whose `tbs` and `signature` have these lengths.
pub(super) fn object_len(tbs_len: usize, signature_len: usize) -> usize {
    let mut length = Counter(tbs_len.saturating_add(signature_len));
    write_front(&mut length, &[0; 32], tbs_len);
    Writer::new(&mut length)
        .text("signature")
        .bytes_head(signature_len);
    length.0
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
    write_front(out, &key, tbs_len);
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
