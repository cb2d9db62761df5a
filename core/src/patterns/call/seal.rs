//! The encryption of a call's request and reply.
//!
//! A call is a request from one node, the *caller*, to another, the *target*. The stations that
//! relay it must not be able to read it. So the caller makes a key exchange with the target's
//! `CallKey`, from which both sides derive the keys of the request and of its reply. Decryption
//! fails unless they also agree on the `CallContext`.
//!
//! A request has one of two forms. In the *single* form, it has an exchange of its own. That costs
//! more than all the rest of a call, so in the *shared* form, one `SharedContext` serves many calls
//! of one caller. The form shows in the id by which a request names the target's key.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::fmt;

use sha2::{Digest, Sha256};
use zeroize::Zeroizing;

use super::exchange::{self, Exchange, Secret, Suite, draw};
use crate::crypto::{SEAL_TAG, SEPARATOR, cipher};
use crate::wire::object::{REPLY_LABEL, REQUEST_LABEL, SHARED_CONTEXT_LABEL, SHARED_KEY_LABEL};
use crate::{Entropy, NodeId, RealmId, WallMs};

/// The values to which the encryption of a call is bound.
#[derive(Clone, Copy, Debug)]
pub struct CallContext<'a> {
    /// The realm of the call.
    pub realm: RealmId,
    /// The procedure's name.
    pub procedure: &'a str,
    /// The node that signs the request.
    pub caller: NodeId,
    /// The node that receives it.
    pub target: NodeId,
    /// The request's id.
    pub id: &'a [u8; 16],
    /// The sum of `published_at` and `ttl_ms` of the request's publication.
    pub deadline: WallMs,
}

impl CallContext<'_> {
    /// Only the procedure varies in length, so different values give different bytes.
    fn encode(&self, label: &str) -> Vec<u8> {
        [
            label.as_bytes(),
            SEPARATOR,
            self.realm.as_bytes(),
            self.procedure.as_bytes(),
            self.caller.as_bytes(),
            self.target.as_bytes(),
            self.id,
            &self.deadline.as_millis().to_be_bytes(),
        ]
        .concat()
    }

    /// The `info` of a shared context, which names only the two parties and the key.
    fn shared_info(&self, shared_id: &[u8; 8]) -> Vec<u8> {
        let label = SHARED_CONTEXT_LABEL.as_bytes();
        let (caller, target) = (self.caller.as_bytes(), self.target.as_bytes());
        [label, SEPARATOR, caller, target, shared_id].concat()
    }
}

/// A key pair with which a target decrypts requests.
pub struct CallKey {
    secret: Secret,
    public: Vec<u8>,
    id: [u8; 8],
    shared_id: [u8; 8],
}

impl CallKey {
    /// Derives a key pair from secret random bytes with HPKE's `DeriveKeyPair`.
    pub fn derive(suite: Suite, ikm: &[u8; 32]) -> Self {
        let (secret, public) = Secret::derive(suite, ikm);
        Self {
            secret,
            id: short_hash(&[&public]),
            shared_id: shared_id(&public),
            public,
        }
    }

    /// Returns the encoded public key.
    pub fn public(&self) -> &[u8] {
        &self.public
    }

    /// Returns the id by which requests in the single form name this key.
    pub const fn id(&self) -> [u8; 8] {
        self.id
    }

    /// Returns the id by which requests in the shared form name this key.
    pub const fn shared_id(&self) -> [u8; 8] {
        self.shared_id
    }

    /// Decrypts a request in the single form. Returns its body and the key for the reply.
    pub fn open(
        &self,
        context: &CallContext<'_>,
        enc: &[u8],
        ct: &[u8],
    ) -> Option<(Vec<u8>, ReplyKey)> {
        let mut exchange = self.secret.accept(&context.encode(REQUEST_LABEL), enc)?;
        let body = exchange.next_message(ct)?;
        Some((body, ReplyKey::of_single(&*exchange)?))
    }

    /// Derives the shared context of a request. It serves all requests that have the same caller,
    /// target and `enc`. A wrong `enc` may show only when [`SharedContext::open`] fails.
    pub fn accept(&self, context: &CallContext<'_>, enc: &[u8]) -> Option<SharedContext> {
        let info = context.shared_info(&self.shared_id);
        self.secret.accept(&info, enc).map(SharedContext)
    }
}

impl fmt::Debug for CallKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("CallKey")
    }
}

pub(crate) fn shared_id(public: &[u8]) -> [u8; 8] {
    short_hash(&[SHARED_KEY_LABEL.as_bytes(), SEPARATOR, public])
}

fn short_hash(parts: &[&[u8]]) -> [u8; 8] {
    let hash = Sha256::digest(parts.concat());
    core::array::from_fn(|index| hash[index])
}

pub(crate) struct SealedRequest {
    pub(crate) key_id: [u8; 8],
    pub(crate) enc: Vec<u8>,
    pub(crate) ct: Vec<u8>,
    pub(crate) reply_key: ReplyKey,
}

/// Encrypts a request in the single form. Returns `None` if `public` is not a key of the suite.
pub(crate) fn seal_single(
    (suite, public): (Suite, &[u8]),
    context: &CallContext<'_>,
    body: &[u8],
    entropy: &mut Entropy,
) -> Option<SealedRequest> {
    let info = context.encode(REQUEST_LABEL);
    let (enc, mut exchange) = exchange::begin(suite, public, &info, entropy)?;
    Some(SealedRequest {
        key_id: short_hash(&[public]),
        enc,
        ct: exchange.next_message(body)?,
        reply_key: ReplyKey::of_single(&*exchange)?,
    })
}

/// A caller's end of a shared context, with the values by which its requests name it.
#[derive(Debug)]
pub(crate) struct SharedSealer {
    key_id: [u8; 8],
    enc: Vec<u8>,
    shared: SharedContext,
}

impl SharedSealer {
    /// Returns `None` if `public` is not a key of the suite.
    pub(crate) fn new(
        (suite, public): (Suite, &[u8]),
        context: &CallContext<'_>,
        entropy: &mut Entropy,
    ) -> Option<Self> {
        let key_id = shared_id(public);
        let info = context.shared_info(&key_id);
        let (enc, exchange) = exchange::begin(suite, public, &info, entropy)?;
        let shared = SharedContext(exchange);
        Some(Self {
            key_id,
            enc,
            shared,
        })
    }

    /// The nonce is random, because a copy of this process could use the same id and deadline.
    pub(crate) fn seal(
        &self,
        context: &CallContext<'_>,
        body: &[u8],
        entropy: &mut Entropy,
    ) -> Option<SealedRequest> {
        let (request_key, reply_key) = self.shared.keys(context)?;
        let nonce = draw(entropy);
        Some(SealedRequest {
            key_id: self.key_id,
            enc: self.enc.clone(),
            ct: request_key.seal(nonce.to_vec(), &nonce, body),
            reply_key,
        })
    }
}

/// The secret from which the keys of many calls are derived. It is wiped on drop.
pub struct SharedContext(Box<dyn Exchange>);

impl SharedContext {
    /// Decrypts a request in the shared form. Returns its body and the key for the reply.
    pub fn open(&self, context: &CallContext<'_>, ct: &[u8]) -> Option<(Vec<u8>, ReplyKey)> {
        let (request_key, reply_key) = self.keys(context)?;
        let (nonce, ct) = ct.split_first_chunk()?;
        Some((request_key.open(nonce, ct)?, reply_key))
    }

    fn keys(&self, context: &CallContext<'_>) -> Option<(MessageKey, ReplyKey)> {
        let export = |label| MessageKey::export(&*self.0, &context.encode(label));
        Some((export(REQUEST_LABEL)?, ReplyKey(export(REPLY_LABEL)?)))
    }
}

impl fmt::Debug for SharedContext {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SharedContext")
    }
}

/// The key of one reply. It is wiped on drop.
pub struct ReplyKey(MessageKey);

impl ReplyKey {
    fn of_single(exchange: &dyn Exchange) -> Option<Self> {
        MessageKey::export(exchange, REPLY_LABEL.as_bytes()).map(Self)
    }

    /// Encrypts a reply and appends the tag.
    ///
    /// # Panics
    /// If `plain` exceeds the cipher's limit of 256 GiB.
    pub fn seal(&self, nonce: &[u8; 12], plain: &[u8]) -> Vec<u8> {
        self.0.seal(Vec::new(), nonce, plain)
    }

    /// Decrypts a reply.
    pub fn open(&self, nonce: &[u8; 12], ct: &[u8]) -> Option<Vec<u8>> {
        self.0.open(nonce, ct)
    }
}

impl fmt::Debug for ReplyKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ReplyKey")
    }
}

/// Boxed, so that moving a key leaves no copy of it.
struct MessageKey(Box<Zeroizing<[u8; 32]>>);

impl MessageKey {
    fn export(exchange: &dyn Exchange, purpose: &[u8]) -> Option<Self> {
        let mut key = Self(Box::default());
        exchange.export(purpose, &mut key.0)?;
        Some(key)
    }

    /// Appends the ciphertext and its tag to `out`.
    fn seal(&self, mut out: Vec<u8>, nonce: &[u8; 12], plain: &[u8]) -> Vec<u8> {
        let start = out.len();
        out.reserve_exact(plain.len() + SEAL_TAG);
        out.extend_from_slice(plain);
        let tag = cipher::encrypt(&self.0, *nonce, &[], &mut out[start..]);
        out.extend_from_slice(&tag.expect("a body is within the cipher's limit"));
        out
    }

    fn open(&self, nonce: &[u8; 12], ct: &[u8]) -> Option<Vec<u8>> {
        let (ct, tag) = ct.split_last_chunk::<SEAL_TAG>()?;
        let mut text = alloc::vec![0; ct.len()];
        cipher::decrypt(&self.0, *nonce, &[], (ct, tag), &mut text)?;
        Some(text)
    }
}
