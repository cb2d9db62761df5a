//! Encrypts and decrypts TLS records with ChaCha20-Poly1305 (RFC 8446 section 5.2), as a part of
//! the pure-Rust TLS provider.

use alloc::boxed::Box;

use rustls::crypto::cipher::{
    AeadKey, InboundOpaqueMessage, InboundPlainMessage, Iv, MessageDecrypter, MessageEncrypter,
    Nonce, OutboundOpaqueMessage, OutboundPlainMessage, PrefixedPayload, Tls13AeadAlgorithm,
    UnsupportedOperationError, make_tls13_aad,
};
use rustls::{ConnectionTrafficSecrets, ContentType, Error, ProtocolVersion};
use zeroize::Zeroizing;

const KEY_BYTES: usize = 32;
const TAG_BYTES: usize = 16;

pub(super) struct ChaCha20Poly1305;

impl Tls13AeadAlgorithm for ChaCha20Poly1305 {
    fn encrypter(&self, key: AeadKey, iv: Iv) -> Box<dyn MessageEncrypter> {
        Box::new(Direction::new(&key, iv))
    }

    fn decrypter(&self, key: AeadKey, iv: Iv) -> Box<dyn MessageDecrypter> {
        Box::new(Direction::new(&key, iv))
    }

    fn key_len(&self) -> usize {
        KEY_BYTES
    }

    fn extract_keys(
        &self,
        _: AeadKey,
        _: Iv,
    ) -> Result<ConnectionTrafficSecrets, UnsupportedOperationError> {
        Err(UnsupportedOperationError)
    }
}

/// The traffic key of one direction.
struct Direction {
    key: Zeroizing<[u8; KEY_BYTES]>,
    iv: Iv,
}

impl Direction {
    fn new(key: &AeadKey, iv: Iv) -> Self {
        let key = key.as_ref().try_into();
        let key = Zeroizing::new(key.expect("rustls derives `key_len` bytes"));
        Self { key, iv }
    }

    fn nonce(&self, seq: u64) -> [u8; 12] {
        Nonce::new(&self.iv, seq).0
    }
}

impl MessageEncrypter for Direction {
    fn encrypt(
        &mut self,
        plain: OutboundPlainMessage<'_>,
        seq: u64,
    ) -> Result<OutboundOpaqueMessage, Error> {
        let length = self.encrypted_payload_len(plain.payload.len());
        let mut body = PrefixedPayload::with_capacity(length);
        body.extend_from_chunks(&plain.payload);
        body.extend_from_slice(&[plain.typ.into()]);
        let (nonce, header) = (self.nonce(seq), make_tls13_aad(length));
        let tag = tidings_cipher::encrypt(&self.key, nonce, &header, body.as_mut());
        body.extend_from_slice(&tag.ok_or(Error::EncryptError)?);
        // The outer type and version are the same for all protected records.
        let (typ, version) = (ContentType::ApplicationData, ProtocolVersion::TLSv1_2);
        Ok(OutboundOpaqueMessage::new(typ, version, body))
    }

    fn encrypted_payload_len(&self, plain: usize) -> usize {
        plain + size_of::<u8>() + TAG_BYTES
    }
}

impl MessageDecrypter for Direction {
    fn decrypt<'a>(
        &mut self,
        mut record: InboundOpaqueMessage<'a>,
        seq: u64,
    ) -> Result<InboundPlainMessage<'a>, Error> {
        let (nonce, header) = (self.nonce(seq), make_tls13_aad(record.payload.len()));
        let parts = record.payload.split_last_chunk_mut::<TAG_BYTES>();
        let (body, tag) = parts.ok_or(Error::DecryptError)?;
        let length = body.len();
        tidings_cipher::decrypt_in_place(&self.key, nonce, &header, body, tag)
            .ok_or(Error::DecryptError)?;
        record.payload.truncate(length);
        record.into_tls13_unpadded_message()
    }
}
