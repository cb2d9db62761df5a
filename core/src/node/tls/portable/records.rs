//! Encrypts and decrypts TLS records with ChaCha20-Poly1305 (RFC 8446 section 5.2), as a part of
//! the pure-Rust TLS provider.

use alloc::boxed::Box;

use chacha20poly1305::{AeadInOut, KeyInit};
use rustls::crypto::cipher::{
    AeadKey, InboundOpaqueMessage, InboundPlainMessage, Iv, MessageDecrypter, MessageEncrypter,
    Nonce, OutboundOpaqueMessage, OutboundPlainMessage, PrefixedPayload, Tls13AeadAlgorithm,
    UnsupportedOperationError, make_tls13_aad,
};
use rustls::{ConnectionTrafficSecrets, ContentType, Error, ProtocolVersion};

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
    cipher: chacha20poly1305::ChaCha20Poly1305,
    iv: Iv,
}

impl Direction {
    fn new(key: &AeadKey, iv: Iv) -> Self {
        let cipher = KeyInit::new_from_slice(key.as_ref()).expect("rustls derives `key_len` bytes");
        Self { cipher, iv }
    }

    fn nonce(&self, seq: u64) -> chacha20poly1305::Nonce {
        Nonce::new(&self.iv, seq).0.into()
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
        let tag = self
            .cipher
            .encrypt_inout_detached(&nonce, &header, body.as_mut().into());
        body.extend_from_slice(&tag.map_err(|_| Error::EncryptError)?);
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
        self.cipher
            .decrypt_inout_detached(&nonce, &header, body.into(), &(*tag).into())
            .map_err(|_| Error::DecryptError)?;
        record.payload.truncate(length);
        record.into_tls13_unpadded_message()
    }
}
