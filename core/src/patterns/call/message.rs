//! Encodes and decodes the messages of a *call* (request and reply), and the plaintext of a reply.
//!
//! A call is a request from one node, the *caller*, to another, the *target*. Each of its messages
//! is a CBOR map in the payload of a publication. A caller that lacks the target's public key sends
//! `KeyRequest`, and gets `Key`. It then sends `Request`, and gets `Reply`. The decrypted reply is
//! a `Response`, which has one byte for the status and then the body. `seal.rs` has the encryption.

use alloc::string::String;
use alloc::vec::Vec;

use zeroize::Zeroizing;

use super::{CallError, MAX_BODY, Suite};
use crate::topic;
use crate::wire::cbor::{Fields, Strict, Writer};

/// Pairs a message with its answer. The first 8 bytes name the caller's inbox.
pub(crate) type MessageId = [u8; 16];

/// The payload of a publication that belongs to a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Message<'a> {
    /// Asks the target for its public key.
    KeyRequest {
        /// The id that the answer repeats.
        id: &'a [u8; 16],
        /// The suite of the wanted key.
        suite: Suite,
    },
    /// The target's current public key.
    Key {
        /// The id of the message that this one answers.
        id: &'a [u8; 16],
        /// The key's suite.
        suite: Suite,
        /// The encoded key.
        key: &'a [u8],
    },
    /// An encrypted request.
    Request {
        /// The id that the answer repeats.
        id: &'a [u8; 16],
        /// The suite of the target's key.
        suite: Suite,
        /// The id of the target's key.
        key_id: &'a [u8; 8],
        /// The procedure to call.
        procedure: &'a str,
        /// The encapsulated key.
        enc: &'a [u8],
        /// The ciphertext and its tag.
        ct: &'a [u8],
    },
    /// An encrypted reply.
    Reply {
        /// The id of the request.
        id: &'a [u8; 16],
        /// The nonce.
        nonce: &'a [u8; 12],
        /// The ciphertext and its tag.
        ct: &'a [u8],
    },
}

impl<'a> Message<'a> {
    /// Decodes a payload. Returns `None` for anything but a canonical message of a known suite.
    pub fn decode(payload: &'a [u8]) -> Option<Self> {
        let mut fields = Fields::new(payload)?;
        let ct = fields.optional("ct", Strict::bytes)?;
        let id = fields.required("id", Strict::array)?;
        let enc = fields.optional("enc", Strict::bytes)?;
        let key = fields.optional("key", Strict::bytes)?;
        let kind = fields.required("kind", Strict::text)?;
        let mut suite = || Suite::from_number(fields.required("suite", Strict::uint)?);
        let message = match (kind, ct, enc, key) {
            ("key_request", None, None, None) => Self::KeyRequest {
                id,
                suite: suite()?,
            },
            ("key", None, None, Some(key)) => Self::Key {
                id,
                suite: suite()?,
                key,
            },
            ("request", Some(ct), Some(enc), None) => Self::Request {
                id,
                suite: suite()?,
                key_id: fields.required("key_id", Strict::array)?,
                procedure: fields
                    .required("procedure", Strict::text)
                    .filter(|name| topic::check_topic(name).is_ok())?,
                enc,
                ct,
            },
            ("reply", Some(ct), None, None) => Self::Reply {
                id,
                nonce: fields.required("nonce", Strict::array)?,
                ct,
            },
            _ => return None,
        };
        fields.finish()?;
        Some(message)
    }

    /// Encodes the message as a payload.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        let w = &mut Writer::new(&mut out);
        match *self {
            Self::KeyRequest { id, suite } => {
                w.map(3).text("id").bytes(id);
                w.text("kind").text("key_request");
                w.text("suite").unsigned(suite.number());
            }
            Self::Key { id, suite, key } => {
                w.map(4).text("id").bytes(id).text("key").bytes(key);
                w.text("kind").text("key");
                w.text("suite").unsigned(suite.number());
            }
            Self::Request {
                id,
                suite,
                key_id,
                procedure,
                enc,
                ct,
            } => {
                w.map(7).text("ct").bytes(ct).text("id").bytes(id);
                w.text("enc").bytes(enc).text("kind").text("request");
                w.text("suite").unsigned(suite.number());
                w.text("key_id").bytes(key_id);
                w.text("procedure").text(procedure);
            }
            Self::Reply { id, nonce, ct } => {
                w.map(4).text("ct").bytes(ct).text("id").bytes(id);
                w.text("kind").text("reply").text("nonce").bytes(nonce);
            }
        }
        out
    }
}

/// The plaintext of a reply.
#[derive(Clone, Copy)]
pub(crate) enum Response<'a> {
    Success(&'a [u8]),
    Failure(&'a str),
    NoProcedure,
    Busy,
}

impl Response<'_> {
    pub(crate) fn encode(self) -> Zeroizing<Vec<u8>> {
        let (status, body) = match self {
            Self::Success(body) => (0, body),
            Self::Failure(text) => (1, text.as_bytes()),
            Self::NoProcedure => (2, &[][..]),
            Self::Busy => (3, &[][..]),
        };
        Zeroizing::new([&[status], body].concat())
    }

    /// Decodes a plaintext into the result of its call.
    pub(crate) fn decode(plain: &[u8]) -> Result<Vec<u8>, CallError> {
        Err(match plain {
            _ if plain.len() > 1 + MAX_BODY => CallError::BadReply,
            [0, body @ ..] => return Ok(body.to_vec()),
            [1, text @ ..] => {
                String::from_utf8(text.to_vec()).map_or(CallError::BadReply, CallError::Failed)
            }
            [2] => CallError::NoResponder,
            [3] => CallError::Busy,
            _ => CallError::BadReply,
        })
    }
}
