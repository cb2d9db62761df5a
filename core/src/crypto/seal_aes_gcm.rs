//! Payload encryption with AES-256-GCM: scheme 1, for interoperation (feature `aes-gcm`).
//!
//! The key derivation labels differ from those of scheme 2 (ChaCha20-Poly1305), so no key serves
//! two ciphers. The associated data omits the epoch (the publisher's run) and the key id. The
//! client therefore only decrypts this scheme, and derives each publisher's subkey on demand.

use core::fmt;

use aes_gcm::aead::AeadInOut;
use aes_gcm::{Aes256Gcm, KeyInit};
use zeroize::Zeroize;

use super::seal::{MAX_AAD, derive_under, wiping_stack};
use super::{OpenError, PeriodKey, SEAL_TAG, SealContext, SealError};
use crate::NodeId;
use crate::topic::MAX_TOPIC_BYTES;
use crate::wire::cbor::{Sink, SliceSink, Writer};

/// The value of `sealed.scheme` for AES-256-GCM.
pub const SEAL_SCHEME_1: u8 = 1;

/// The HKDF label for subkeys.
const KEY_LABEL: &str = "MACULA-E2E-EVENT-V1";

/// The first item of the associated data.
const AAD_LABEL: &str = "MACULA-E2E-EVENT-AAD-V1";

/// One publisher's AES key for one period. It is wiped on drop and hidden from `Debug` output.
pub struct AesSubkey([u8; 32]);

impl AesSubkey {
    /// Derives the subkey with HKDF.
    pub fn derive(period: &PeriodKey, publisher: &NodeId) -> Self {
        let mut subkey = Self([0; 32]);
        derive_under(KEY_LABEL, period, publisher, &mut subkey.0);
        subkey
    }

    /// Appends the associated data.
    pub fn encode_aad<S: Sink + ?Sized>(context: &SealContext<'_>, out: &mut S) {
        let w = &mut Writer::new(out);
        w.array(6).text(AAD_LABEL).bytes(context.realm.as_bytes());
        w.text(context.topic).bytes(context.publisher.as_bytes());
        w.unsigned(context.seq);
        w.unsigned(context.published_at.as_millis());
    }

    /// Encrypts `text` in place and returns the tag. `nonce` must be fresh random bytes.
    ///
    /// # Errors
    /// [`SealError::TooLong`]. `text` is unchanged.
    pub fn seal(
        &self,
        context: &SealContext<'_>,
        nonce: &[u8; 12],
        text: &mut [u8],
    ) -> Result<[u8; SEAL_TAG], SealError> {
        let mut buffer = [0; MAX_AAD];
        let aad = aad(context, &mut buffer).ok_or(SealError::TooLong)?;
        let sealed = wiping_stack(|| {
            self.cipher()
                .encrypt_inout_detached(nonce.into(), aad, text.into())
        });
        sealed.map(Into::into).map_err(|_| SealError::TooLong)
    }

    /// Decrypts `ct`, a ciphertext followed by its tag, in place and returns the plaintext.
    ///
    /// # Errors
    /// [`OpenError::TagInvalid`] if authentication fails. `ct` is unchanged.
    pub fn open<'t>(
        &self,
        context: &SealContext<'_>,
        nonce: &[u8; 12],
        ct: &'t mut [u8],
    ) -> Result<&'t mut [u8], OpenError> {
        let mut buffer = [0; MAX_AAD];
        let aad = aad(context, &mut buffer).ok_or(OpenError::TagInvalid)?;
        let (text, tag) = ct.split_last_chunk_mut().ok_or(OpenError::TagInvalid)?;
        let tag: &[u8; SEAL_TAG] = tag;
        let opened = wiping_stack(|| {
            self.cipher()
                .decrypt_inout_detached(nonce.into(), aad, (&mut *text).into(), tag.into())
        });
        opened.map_err(|_| OpenError::TagInvalid)?;
        Ok(text)
    }

    fn cipher(&self) -> Aes256Gcm {
        Aes256Gcm::new((&self.0).into())
    }

    #[cfg(test)]
    pub(super) fn bytes(&self) -> &[u8; 32] {
        &self.0
    }
}

impl Drop for AesSubkey {
    fn drop(&mut self) {
        self.0.zeroize();
    }
}

impl fmt::Debug for AesSubkey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("AesSubkey")
    }
}

/// Encodes the associated data. Returns `None` if the topic is too long.
fn aad<'b>(context: &SealContext<'_>, buffer: &'b mut [u8; MAX_AAD]) -> Option<&'b [u8]> {
    if context.topic.len() > MAX_TOPIC_BYTES {
        return None;
    }
    let mut sink = SliceSink::new(buffer);
    AesSubkey::encode_aad(context, &mut sink);
    let len = sink.finish().ok()?;
    buffer.get(..len)
}

#[cfg(test)]
mod tests;
