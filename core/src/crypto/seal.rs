//! Payload encryption with ChaCha20-Poly1305: scheme 2 of WIRE.md section 6.1.
//!
//! This *sealing* keeps a payload from the stations that relay it. The members of a group share a
//! key for each period, from which each publisher derives its own subkey, so nonces cannot collide
//! between group members. The associated data binds a ciphertext to its publication.

use core::fmt;

use hkdf::Hkdf;
use sha2::Sha384;
use zeroize::Zeroize;

use super::cipher;
use super::{SEAL_TAG, SignError, sha256};
use crate::topic::MAX_TOPIC_BYTES;
use crate::wire::cbor::{Sink, SliceSink, Writer};
use crate::{NodeId, RealmId, WallMs};

/// The value of `sealed.scheme` for ChaCha20-Poly1305.
pub const SEAL_SCHEME: u8 = 2;

/// The HKDF label for subkeys.
const KEY_LABEL: &str = "TIDINGS-EVENT-KEY-V1";

/// The first item of the associated data.
const AAD_LABEL: &str = "TIDINGS-EVENT-AAD-V1";

/// The longest of the labels that derive subkeys.
const LONGEST_LABEL: usize = KEY_LABEL.len();

/// The longest associated data: array, label, realm, topic, publisher, three numbers, key id.
pub(super) const MAX_AAD: usize =
    1 + 1 + AAD_LABEL.len() + 34 + 3 + MAX_TOPIC_BYTES + 34 + 3 * 9 + 9;

/// A group's key for one period. It is wiped on drop, and `Debug` shows only its id.
pub struct PeriodKey {
    id: [u8; 8],
    secret: [u8; 32],
}

impl PeriodKey {
    /// Creates a key. The caller must wipe its own copy of the secret.
    pub fn new(id: [u8; 8], secret: [u8; 32]) -> Self {
        let secret = zeroize::Zeroizing::new(secret);
        Self {
            id,
            secret: *secret,
        }
    }

    /// Returns the id that publications carry in `sealed.key_id`.
    pub const fn id(&self) -> &[u8; 8] {
        &self.id
    }

    /// The placeholder in an unused slot.
    pub(crate) const EMPTY: Self = Self {
        id: [0; 8],
        secret: [0; 32],
    };

    /// Copies `other` in place, because a move would leave the secret behind.
    pub(crate) fn set(&mut self, other: &Self) {
        self.id = other.id;
        self.secret.copy_from_slice(&other.secret);
    }

    /// Exposes the secret for encoding a distributor's answer.
    pub(crate) fn secret(&self) -> &[u8; 32] {
        &self.secret
    }

    /// Wipes the secret; the id stays.
    pub(crate) fn wipe(&mut self) {
        self.secret.zeroize();
    }

    #[cfg(test)]
    pub(crate) fn is_wiped(&self) -> bool {
        self.secret == [0; 32]
    }

    /// Compares the ids and the secrets. The secret comparison has no early exit.
    pub(crate) fn is_same(&self, other: &Self) -> bool {
        let pairs = self.secret.iter().zip(&other.secret);
        self.id == other.id && pairs.fold(0, |differs, (a, b)| differs | (a ^ b)) == 0
    }
}

impl Drop for PeriodKey {
    fn drop(&mut self) {
        self.wipe();
    }
}

impl fmt::Debug for PeriodKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "PeriodKey({:x})", base16ct::HexDisplay(&self.id))
    }
}

/// The publication fields that a ciphertext is bound to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SealContext<'a> {
    /// The realm.
    pub realm: RealmId,
    /// The topic, at most 512 bytes.
    pub topic: &'a str,
    /// The publisher.
    pub publisher: NodeId,
    /// The start of the publisher's sequence, in Unix microseconds.
    pub epoch: Option<u64>,
    /// The sequence number.
    pub seq: u64,
    /// The time of signing.
    pub published_at: WallMs,
    /// The id of the key period.
    pub key_id: [u8; 8],
}

impl SealContext<'_> {
    /// Appends the associated data.
    pub fn encode_aad<S: Sink + ?Sized>(&self, out: &mut S) {
        let w = &mut Writer::new(out);
        w.array(8).text(AAD_LABEL).bytes(self.realm.as_bytes());
        w.text(self.topic).bytes(self.publisher.as_bytes());
        w.unsigned(self.epoch_number()).unsigned(self.seq);
        w.unsigned(self.published_at.as_millis());
        w.bytes(&self.key_id);
    }

    /// Encodes a missing epoch as 0, which is not a valid epoch.
    fn epoch_number(&self) -> u64 {
        self.epoch.unwrap_or(0)
    }

    /// The numbers from which [`nonce_of`] derives the publication's nonce.
    pub(crate) fn numbers(&self) -> [u64; 3] {
        [self.epoch_number(), self.seq, self.published_at.as_millis()]
    }
}

/// Derives a nonce from fresh entropy and a publication's numbers.
///
/// The numbers keep nonces distinct if a restored snapshot repeats the entropy.
pub(crate) fn nonce_of(entropy: &[u8; 32], numbers: [u64; 3]) -> [u8; 12] {
    let mut input = [0; 32 + 3 * 8];
    input[..32].copy_from_slice(entropy);
    input[32..].copy_from_slice(numbers.map(u64::to_be_bytes).as_flattened());
    let hash = sha256(&input);
    core::array::from_fn(|at| hash[at])
}

/// Encrypts a text in place under a nonce and associated data, and returns the tag.
pub(crate) type Encrypt<'a> = dyn Fn([u8; 12], &[u8], &mut [u8]) -> Option<[u8; SEAL_TAG]> + 'a;

/// One publisher's encryption key for one period. It is wiped on drop and hidden from `Debug`
/// output.
pub struct Subkey([u8; 32]);

impl Subkey {
    pub(super) const EMPTY: Self = Self([0; 32]);

    /// Derives the subkey with HKDF. [`SubkeyCache`](super::SubkeyCache) avoids repeating this.
    pub fn derive(period: &PeriodKey, publisher: &NodeId) -> Self {
        let mut subkey = Self::EMPTY;
        subkey.set(period, publisher);
        subkey
    }

    /// Copies the subkey straight to the heap, because a move would leave the secret behind.
    #[cfg(feature = "alloc")]
    pub(crate) fn to_boxed(&self) -> alloc::boxed::Box<Self> {
        let mut copy = alloc::boxed::Box::new(Self::EMPTY);
        copy.0.copy_from_slice(&self.0);
        copy
    }

    /// Derives the subkey in place, because a move would leave the secret behind.
    pub(super) fn set(&mut self, period: &PeriodKey, publisher: &NodeId) {
        wiping_stack(|| derive(KEY_LABEL, &period.secret, publisher, &mut self.0));
    }

    /// Encrypts `text` in place and returns the nonce and the tag.
    ///
    /// `entropy` must be fresh and used for nothing else. The subkey must belong to
    /// `context.publisher`.
    ///
    /// # Errors
    /// [`SealError::TooLong`]. `text` is unchanged.
    pub fn seal(
        &self,
        context: &SealContext<'_>,
        entropy: &[u8; 32],
        text: &mut [u8],
    ) -> Result<([u8; 12], [u8; SEAL_TAG]), SealError> {
        let mut buffer = [0; MAX_AAD];
        let aad = aad(context, &mut buffer).ok_or(SealError::TooLong)?;
        let nonce = nonce_of(entropy, context.numbers());
        Ok((nonce, self.encrypting(|encrypt| encrypt(nonce, aad, text))?))
    }

    /// Sets up the cipher for `work`, which may encrypt many texts, and then wipes the stack.
    pub(crate) fn encrypting<R>(
        &self,
        work: impl FnOnce(&Encrypt<'_>) -> Option<R>,
    ) -> Result<R, SealError> {
        #[cfg(feature = "aws-lc")]
        let run = || cipher::encrypting(&self.0, work);
        #[cfg(not(feature = "aws-lc"))]
        let run = || work(&|nonce, aad, text| cipher::encrypt(&self.0, nonce, aad, text));
        wiping_stack(run).ok_or(SealError::TooLong)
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
        // AWS-LC would erase a ciphertext that it refuses.
        wiping_stack(|| tidings_cipher::decrypt_in_place(&self.0, *nonce, aad, text, tag))
            .ok_or(OpenError::TagInvalid)?;
        Ok(text)
    }

    /// Like [`open`](Self::open), but writes the plaintext to `text`, which is as long as `ct`.
    pub(crate) fn open_into<'t>(
        &self,
        context: &SealContext<'_>,
        nonce: &[u8; 12],
        ct: &[u8],
        text: &'t mut [u8],
    ) -> Result<&'t [u8], OpenError> {
        let mut buffer = [0; MAX_AAD];
        let aad = aad(context, &mut buffer).ok_or(OpenError::TagInvalid)?;
        let (ct, tag) = ct.split_last_chunk().ok_or(OpenError::TagInvalid)?;
        let text = &mut text[..ct.len()];
        wiping_stack(|| cipher::decrypt(&self.0, *nonce, aad, (ct, tag), text))
            .ok_or(OpenError::TagInvalid)?;
        Ok(text)
    }

    pub(super) fn wipe(&mut self) {
        self.0.zeroize();
    }

    /// Exposes the secret, for the saved keys of an export.
    #[doc(hidden)]
    pub fn bytes(&self) -> &[u8; 32] {
        &self.0
    }

    /// Restores a saved subkey. The caller must wipe its own copy.
    #[doc(hidden)]
    pub fn from_bytes(secret: &[u8; 32]) -> Self {
        Self(*secret)
    }
}

impl Drop for Subkey {
    fn drop(&mut self) {
        self.wipe();
    }
}

impl fmt::Debug for Subkey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Subkey")
    }
}

/// The key and randomness for sealing a [`Draft`](crate::wire::Draft).
pub struct Seal<'a> {
    /// The id of the period's key.
    pub key_id: [u8; 8],
    /// The publisher's subkey in that period.
    pub subkey: &'a Subkey,
    /// Fresh random bytes, used for nothing else.
    pub entropy: [u8; 32],
}

impl fmt::Debug for Seal<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Seal")
    }
}

/// The reason sealing failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum SealError {
    /// The signer failed. See [`SignError`].
    Signer,
    /// The topic or the payload is too long.
    TooLong,
}

impl From<SignError> for SealError {
    fn from(_: SignError) -> Self {
        Self::Signer
    }
}

impl fmt::Display for SealError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Signer => "the signer could not sign",
            Self::TooLong => "the topic or the payload is too long to be sealed",
        })
    }
}

impl core::error::Error for SealError {}

/// The reason decryption failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum OpenError {
    /// The body is not encrypted.
    NotSealed,
    /// The body uses a different scheme. Scheme 1 needs the `aes-gcm` feature.
    OtherScheme,
    /// Authentication failed, or the plaintext is not a valid payload (`tag_invalid`).
    TagInvalid,
    /// The buffer is shorter than the ciphertext.
    TooSmall {
        /// The required buffer length in bytes.
        needed: usize,
    },
}

impl fmt::Display for OpenError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NotSealed => "the body is not sealed",
            Self::OtherScheme => "the body is sealed under another scheme",
            Self::TagInvalid => "the ciphertext cannot be decrypted",
            Self::TooSmall { needed } => {
                return write!(f, "the buffer is too small, {needed} bytes are needed");
            }
        })
    }
}

impl core::error::Error for OpenError {}

/// Encodes the associated data. Returns `None` if the topic is too long.
fn aad<'b>(context: &SealContext<'_>, buffer: &'b mut [u8; MAX_AAD]) -> Option<&'b [u8]> {
    if context.topic.len() > MAX_TOPIC_BYTES {
        return None;
    }
    let mut sink = SliceSink::new(buffer);
    context.encode_aad(&mut sink);
    let len = sink.finish().ok()?;
    buffer.get(..len)
}

/// HKDF-SHA-384 with the label as salt, and the label and publisher as info.
fn derive(label: &str, secret: &[u8; 32], publisher: &NodeId, out: &mut [u8; 32]) {
    let mut info = [0; 2 + LONGEST_LABEL + 34];
    let mut sink = SliceSink::new(&mut info);
    Writer::new(&mut sink)
        .array(2)
        .text(label)
        .bytes(publisher.as_bytes());
    let len = sink.finish().expect("a label is short");
    let (mut prk, hkdf) = Hkdf::<Sha384>::extract(Some(label.as_bytes()), secret);
    hkdf.expand(&info[..len], out)
        .expect("32 bytes are less than a block");
    prk.zeroize();
}

/// Derives another scheme's subkey. `label` must fit in `LONGEST_LABEL`.
#[cfg(feature = "aes-gcm")]
pub(super) fn derive_under(
    label: &str,
    period: &PeriodKey,
    publisher: &NodeId,
    out: &mut [u8; 32],
) {
    wiping_stack(|| derive(label, &period.secret, publisher, out));
}

/// Runs `work` and then overwrites the stack that it used. Hashes and ciphers leave copies of their
/// keys there.
pub(super) fn wiping_stack<R>(work: impl FnOnce() -> R) -> R {
    #[inline(never)]
    fn in_own_frame<R>(work: impl FnOnce() -> R) -> R {
        work()
    }

    let result = in_own_frame(work);
    zeroize::zeroize_stack::<4096>();
    result
}

#[cfg(test)]
mod tests;
