//! Encodes and decrypts *sealed* publications, whose payload is encrypted for a group so that
//! stations cannot read it (WIRE.md section 6.1).

#[cfg(feature = "alloc")]
use alloc::vec::Vec;
#[cfg(feature = "alloc")]
use core::ops::Range;

use super::decode::payload_bounds;
use super::{Body, Draft, Publication, Sealed, object_len};
#[cfg(feature = "alloc")]
use crate::crypto::Signer;
use crate::crypto::{
    OpenError, PeriodKey, Profile, SEAL_SCHEME, SEAL_TAG, Seal, SealContext, SealError, Subkey,
};
use crate::wire::cbor::{Counter, RoomSink, Simples, Sink, Writer, walk};
#[cfg(feature = "alloc")]
use crate::wire::object::PUBLICATION_LABEL;

/// Where the values of `nonce`, `key_id` and `scheme` begin, counted from the end of `ct`.
#[cfg(feature = "alloc")]
const BEHIND_CT: [usize; 3] = [7, 7 + 12 + 8, 7 + 12 + 8 + 8 + 7];

/// The place of a payload that [`Draft::encode_open_tbs`] has left in the clear.
#[cfg(feature = "alloc")]
#[derive(Debug)]
pub(crate) struct OpenBody(Range<usize>);

#[cfg(feature = "alloc")]
impl OpenBody {
    /// Lets `encrypt` encrypt the payload in place, and fills in its tag and the nonce.
    #[inline]
    pub(crate) fn seal(
        &self,
        encoded: &mut [u8],
        nonce: [u8; 12],
        encrypt: impl FnOnce(&mut [u8]) -> Option<[u8; SEAL_TAG]>,
    ) -> Option<()> {
        let (front, rest) = encoded.split_at_mut_checked(self.0.end)?;
        let (tag, rest) = rest.split_first_chunk_mut()?;
        *rest.get_mut(BEHIND_CT[0]..)?.first_chunk_mut()? = nonce;
        *tag = encrypt(front.get_mut(self.0.start..)?)?;
        Some(())
    }
}

impl Draft<'_> {
    /// Returns the context that the ciphertext is bound to under `key_id`.
    pub fn place(&self, key_id: [u8; 8]) -> SealContext<'_> {
        SealContext {
            realm: self.realm,
            topic: self.topic,
            publisher: self.publisher,
            epoch: self.epoch,
            seq: self.seq,
            published_at: self.published_at,
            key_id,
        }
    }

    /// Appends `tbs` with the payload encrypted. An already sealed body is written unchanged.
    ///
    /// # Errors
    /// [`SealError::TooLong`]. Discard the appended bytes.
    pub fn encode_sealed_tbs<S: RoomSink + ?Sized>(
        &self,
        profile: Profile,
        seal: &Seal<'_>,
        out: &mut S,
    ) -> Result<(), SealError> {
        self.encode_sealed(profile, &seal.key_id, out, |text| {
            let place = self.place(seal.key_id);
            seal.subkey.seal(&place, &seal.entropy, text)
        })
    }

    /// Like [`encode_sealed_tbs`](Self::encode_sealed_tbs), but leaves the encryption to the
    /// result. Returns `None` if the body is sealed already.
    #[cfg(feature = "alloc")]
    pub(crate) fn encode_open_tbs(
        &self,
        profile: Profile,
        key_id: &[u8; 8],
        out: &mut Vec<u8>,
    ) -> Option<OpenBody> {
        let Body::Payload(plain) = self.body else {
            self.encode_tbs(profile, out);
            return None;
        };
        self.encode_before_ct(profile, plain.len() + SEAL_TAG, out);
        let body = OpenBody(out.len()..out.len() + plain.len());
        Writer::new(out).raw(plain).raw(&[0; SEAL_TAG]);
        self.encode_behind_ct(&[0; 12], key_id, out);
        Some(body)
    }

    /// Returns the length of the sealed and signed object.
    pub fn sealed_object_len(&self, profile: Profile) -> usize {
        object_len(self.sealed_tbs_len(profile), 64)
    }

    fn sealed_tbs_len(&self, profile: Profile) -> usize {
        let mut tbs = Counter::default();
        let none = |_: &mut [u8]| Ok(([0; 12], [0; SEAL_TAG]));
        match self.encode_sealed(profile, &[0; 8], &mut tbs, none) {
            Ok(()) | Err(_) => tbs.0,
        }
    }

    /// Appends the sealed and signed object. The payload is copied once and encrypted in place.
    ///
    /// # Errors
    /// Sealing or signing failed. `out` is unchanged.
    #[cfg(feature = "alloc")]
    pub fn sign_sealed(
        &self,
        signer: &dyn Signer,
        seal: &Seal<'_>,
        out: &mut Vec<u8>,
    ) -> Result<(), SealError> {
        let profile = signer.profile();
        let length = self.sealed_tbs_len(profile);
        crate::wire::object::sign_object(out, signer, PUBLICATION_LABEL, length, |out| {
            self.encode_sealed_tbs(profile, seal, out)
        })
    }

    /// `seal` encrypts the payload in place. It is skipped if the sink provides no buffer.
    fn encode_sealed<S: RoomSink + ?Sized>(
        &self,
        profile: Profile,
        key_id: &[u8; 8],
        out: &mut S,
        seal: impl FnOnce(&mut [u8]) -> Result<([u8; 12], [u8; SEAL_TAG]), SealError>,
    ) -> Result<(), SealError> {
        let Body::Payload(plain) = self.body else {
            self.encode_tbs(profile, out);
            return Ok(());
        };
        let len = plain.len().saturating_add(SEAL_TAG);
        self.encode_before_ct(profile, len, out);
        let mut nonce = [0; 12];
        if let Some((text, tag)) = out.room(len).and_then(<[u8]>::split_last_chunk_mut) {
            text.copy_from_slice(plain);
            (nonce, *tag) = seal(text)?;
        }
        self.encode_behind_ct(&nonce, key_id, out);
        Ok(())
    }

    #[inline]
    fn encode_before_ct<S: Sink + ?Sized>(&self, profile: Profile, len: usize, out: &mut S) {
        self.encode_front(profile, out);
        let w = &mut Writer::new(out);
        w.text("sealed").map(4).text("ct").bytes_head(len);
    }

    #[inline]
    fn encode_behind_ct<S: Sink + ?Sized>(&self, nonce: &[u8; 12], key_id: &[u8; 8], out: &mut S) {
        let w = &mut Writer::new(out);
        w.text("nonce").bytes(nonce);
        w.text("key_id").bytes(key_id);
        w.text("scheme").unsigned(SEAL_SCHEME.into());
        self.encode_back(None, out);
    }
}

impl<'a> Publication<'a> {
    /// Returns the sealed body and its context, or `None` for an unsealed publication.
    pub fn sealed(&self) -> Option<(Sealed<'a>, SealContext<'a>)> {
        let Body::Sealed(sealed) = self.body else {
            return None;
        };
        let place = SealContext {
            realm: self.realm,
            topic: self.topic,
            publisher: self.publisher,
            epoch: self.epoch,
            seq: self.seq,
            published_at: self.published_at,
            key_id: *sealed.key_id,
        };
        Some((sealed, place))
    }

    /// Decrypts the body into `text` and returns the validated payload.
    ///
    /// `text` must be at least as long as the ciphertext. `subkey` is the publisher's subkey for
    /// the period named by `key_id`. Verify the signature first: any group member can produce a
    /// valid ciphertext.
    ///
    /// # Errors
    /// See [`OpenError`]. The contents of `text` are then unspecified.
    pub fn unseal<'t>(&self, subkey: &Subkey, text: &'t mut [u8]) -> Result<&'t [u8], OpenError> {
        let (sealed, place) = self.sealed().ok_or(OpenError::NotSealed)?;
        sealed.open(subkey, &place, self.options(), text)
    }

    /// Like [`unseal`](Self::unseal), for schemes other than [`SEAL_SCHEME`].
    ///
    /// # Errors
    /// See [`OpenError`]. Always `OtherScheme` without the `aes-gcm` feature.
    #[cfg_attr(
        not(feature = "aes-gcm"),
        expect(unused_variables, reason = "no other scheme is known")
    )]
    pub fn unseal_otherwise<'t>(
        &self,
        period: &PeriodKey,
        text: &'t mut [u8],
    ) -> Result<&'t [u8], OpenError> {
        #[cfg(feature = "aes-gcm")]
        if let Some((sealed, place)) = self.sealed()
            && sealed.scheme == crate::crypto::SEAL_SCHEME_1
        {
            let subkey = crate::crypto::AesSubkey::derive(period, &self.publisher);
            let ct = room_for(&sealed, text)?;
            ct.copy_from_slice(sealed.ct);
            return payload_of(subkey.open(&place, sealed.nonce, ct)?, self.options());
        }
        Err(OpenError::OtherScheme)
    }

    fn options(&self) -> Options {
        [self.one, self.epoch.is_some(), self.ttl_ms.is_some()]
    }
}

/// Whether a publication has the keys `one`, `epoch` and `ttl_ms`. They count towards its limits.
type Options = [bool; 3];

impl<'a> Sealed<'a> {
    /// Finds the body again in a publication that has been parsed, from the place of its `ct`.
    #[cfg(feature = "alloc")]
    #[inline]
    pub(crate) fn at(object: &'a [u8], ct: Range<usize>) -> Option<Self> {
        let (rest, [nonce, key_id, scheme]) = (object.get(ct.end..)?, BEHIND_CT);
        Some(Self {
            ct: object.get(ct)?,
            nonce: rest.get(nonce..)?.first_chunk()?,
            key_id: rest.get(key_id..)?.first_chunk()?,
            scheme: *rest.get(scheme)?,
        })
    }

    /// As [`Publication::unseal`], for a caller that has kept the publication's fields.
    pub(crate) fn open<'t>(
        &self,
        subkey: &Subkey,
        place: &SealContext<'_>,
        options: Options,
        text: &'t mut [u8],
    ) -> Result<&'t [u8], OpenError> {
        if self.scheme != SEAL_SCHEME {
            return Err(OpenError::OtherScheme);
        }
        let text = room_for(self, text)?;
        payload_of(subkey.open_into(place, self.nonce, self.ct, text)?, options)
    }
}

/// Applies the rules for unsealed payloads to the plaintext.
fn payload_of(plain: &[u8], options: Options) -> Result<&[u8], OpenError> {
    walk(plain, Simples::Anywhere, payload_bounds(options)).map_err(|_| OpenError::TagInvalid)?;
    Ok(plain)
}

/// Returns the start of `text`, with the length of the ciphertext.
fn room_for<'t>(sealed: &Sealed<'_>, text: &'t mut [u8]) -> Result<&'t mut [u8], OpenError> {
    let needed = sealed.ct.len();
    text.get_mut(..needed).ok_or(OpenError::TooSmall { needed })
}

#[cfg(test)]
mod tests;
