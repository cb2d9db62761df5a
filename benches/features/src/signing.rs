//! Signs and verifies each message of the second peer, as a careful user of NATS would.
//!
//! The signature follows the payload, which costs NATS less than a header. All clients share one
//! key, so no receiver has to look a key up or decode it again.

use ed25519_dalek::{Signature, Signer, SigningKey, Verifier};

use crate::{Job, Result};

/// The key of a client that signs. Without one, messages pass unchanged.
pub(crate) struct Signing(Option<SigningKey>);

impl Signing {
    pub(crate) fn new(job: &Job) -> Self {
        Self((job.system == "signing").then(|| SigningKey::from_bytes(&[7; 32])))
    }

    pub(crate) fn is_on(&self) -> bool {
        self.0.is_some()
    }

    pub(crate) fn sign(&self, mut payload: Vec<u8>) -> Vec<u8> {
        if let Some(key) = &self.0 {
            payload.extend(key.sign(&payload).to_bytes());
        }
        payload
    }

    /// Returns the payload of a message with a valid signature.
    pub(crate) fn verify<'a>(&self, message: &'a [u8]) -> Result<&'a [u8]> {
        let Some(key) = &self.0 else {
            return Ok(message);
        };
        let (payload, signature) = message.split_last_chunk().ok_or("a message is unsigned")?;
        Verifier::verify(key, payload, &Signature::from_bytes(signature))?;
        Ok(payload)
    }
}
